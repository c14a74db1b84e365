//! Collects what the owners need to restart a chain that has permanently lost a third of its power: the public keys of
//! all nodes and the reports of the surviving nodes. Both are read from the volumes of a hibernated network.

use std::{
    path::Path,
    time::{Duration, Instant},
};

use bizra_proto::{
    ceremony::{Genesis, GenesisValidator, KeyReport},
    exit::Termination,
};
use futures::future::join_all;
use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolumeClaim, Pod};
use kube::{
    Api, Client, ResourceExt as _,
    api::{DeleteParams, LogParams, PostParams},
};
use serde_json::Value;

use super::{
    ask::{networks, nodes_of},
    folder::OutputDir,
    order::CommandError,
    wait::until,
};
use crate::{
    api::{Activity, BizraNode, ImageSpec, Network},
    domain::{
        key_report::{self, KeyReading},
        quorum,
    },
    resources::{
        genesis,
        labels::Component,
        names, node as node_builder,
        platform::Platform,
        pod::{Inputs, NODE_CONTAINER},
        survey,
    },
};

/// The result of reading a node's volume.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Surveyed {
    /// The node.
    pub name: String,
    /// Last known voting power; 0 for a full node, and for a later node that has never reported its power.
    pub power: u64,
    /// The height that the node's report attests, or why there is no report.
    pub height: Result<u64, String>,
    /// Whether its key was reported.
    pub has_key: bool,
}

/// The output of a survey pod.
struct SurveyOutput {
    key: Option<Box<KeyReport>>,
    report: Result<String, String>,
}

/// Reads the volumes of all nodes of a hibernated network into a new directory. The directory contains `genesis.json`,
/// a key report `NODE.json` for each node, and `NODE.report.json` for each node that has the chain.
pub async fn survey(
    client: &Client,
    (namespace, network): (&str, &str),
    folder: &Path,
    timeout: Duration,
) -> Result<Vec<Surveyed>, CommandError> {
    let (networks, nodes) = networks(client, Some(namespace), Some(network)).await?;
    let Some(network) = networks.first() else { return Ok(Vec::new()) };
    if network.spec.activity != Activity::Hibernated {
        return Err(CommandError::Refused(format!(
            "Network {0} is running, so the state of its nodes can still change; hibernate it first: kubectl patch --namespace {namespace} bnet {0} --type merge --patch '{{\"spec\":{{\"activity\":\"Hibernated\"}}}}'",
            network.name_any(),
        )));
    }
    let map = Api::<ConfigMap>::namespaced(client.clone(), namespace).get(&names::genesis(&network.name_any())).await?;
    let folder = OutputDir::create(folder)?;
    let file = map.data.unwrap_or_default().remove(genesis::FILE).unwrap_or_default();
    folder.write(genesis::FILE, &file)?;
    let founders = Genesis::parse(file.as_bytes()).map(|genesis| genesis.validators).unwrap_or_default();

    let nodes: Vec<&BizraNode> = nodes_of(network, &nodes).collect();
    let image = node_builder::settled_image(nodes.iter().copied()).unwrap_or_default();
    // Start all pods at once, so that volumes that are provisioned now land on different hosts.
    let output = join_all(nodes.iter().map(|node| read(client, network, node, &image, timeout))).await;
    let mut surveyed = Vec::new();
    for (node, output) in nodes.iter().zip(output) {
        let name = node.name_any();
        let output = match output {
            Err(CommandError::Refused(why)) => SurveyOutput { key: None, report: Err(why) },
            output => output?,
        };
        if let Some(key) = &output.key {
            folder.write(&format!("{name}.json"), &serde_json::to_string_pretty(key).unwrap_or_default())?;
        }
        let height = match output.report {
            Ok(report) => {
                folder.write(&format!("{name}.report.json"), &report)?;
                let report: Value = serde_json::from_str(&report).unwrap_or_default();
                report["height"].as_u64().ok_or_else(|| "its report cannot be parsed".to_owned())
            }
            Err(why) => Err(why),
        };
        let power = last_power(node, &founders);
        surveyed.push(Surveyed { name, power, height, has_key: output.key.is_some() });
    }
    Ok(surveyed)
}

/// The power in a node's status, or else in the genesis. A node that neither names must not become a validator.
fn last_power(node: &BizraNode, founders: &[GenesisValidator]) -> u64 {
    let reported = node.status.as_ref().and_then(|status| status.power.as_ref()?.parse().ok());
    let of_genesis = || founders.iter().find(|validator| validator.name == node.name_any())?.power();
    reported.or_else(of_genesis).unwrap_or(0)
}

/// Runs a pod that reads the volume of a node, then deletes the pod.
async fn read(
    client: &Client,
    network: &Network,
    node: &BizraNode,
    image: &ImageSpec,
    timeout: Duration,
) -> Result<SurveyOutput, CommandError> {
    let (namespace, name) = (node.namespace().unwrap_or_default(), node.name_any());
    let pods = Api::<Pod>::namespaced(client.clone(), &namespace);
    let claims = Api::<PersistentVolumeClaim>::namespaced(client.clone(), &namespace);
    let started = Instant::now();
    let mut volume_id = String::new();
    let timeout_message = |why: &str| format!("{name}: {why}");
    until((started, timeout), timeout_message, async || {
        if pods.get_opt(&name).await?.is_some() {
            return Ok(Some("its pod has not terminated".to_owned()));
        }
        // Delete a pod left over from an interrupted survey.
        if pods.get_opt(&survey::name(&name)).await?.is_some() {
            pods.delete(&survey::name(&name), &DeleteParams::default()).await?;
            return Ok(Some("the pod of a previous survey has not terminated".to_owned()));
        }
        let claim = claims.get_opt(&names::claim(&name)).await?;
        let Some(claim) = claim.filter(|claim| claim.metadata.deletion_timestamp.is_none()) else {
            return Ok(Some("it has no PVC, and no operator has created one".to_owned()));
        };
        volume_id = claim.uid().unwrap_or_default();
        Ok(None)
    })
    .await?;

    let image = node_builder::complete_image(&node.spec.template.image, image);
    let build = |gives_ids| {
        let inputs = Inputs {
            namespace: &namespace,
            chain_id: &network.spec.chain_id,
            volume_id: &volume_id,
            config: "",
            image: &image,
            component: if quorum::is_full_node(node) { Component::FullNode } else { Component::Validator },
            history: None,
            traces: None,
            restarts: &[],
            platform: Platform { gives_ids, ..Platform::default() },
            repair: None,
        };
        survey::pod(node, &name, &inputs).map_err(|error| CommandError::Refused(error.to_string()))
    };
    match pods.create(&PostParams::default(), &build(false)?).await {
        // A cluster that assigns user and group IDs rejects pods that set their own.
        Err(kube::Error::Api(status)) if status.code == 403 => {
            pods.create(&PostParams::default(), &build(true)?).await?;
        }
        created => drop(created?),
    }
    let name = survey::name(&name);
    let output = wait_for_output(&pods, &name, (&volume_id, &network.spec.chain_id), (started, timeout)).await;
    pods.delete(&name, &DeleteParams::default()).await?;
    output
}

/// Waits for a pod to terminate and reads its output.
async fn wait_for_output(
    pods: &Api<Pod>,
    name: &str,
    (volume_id, chain_id): (&str, &str),
    time: (Instant, Duration),
) -> Result<SurveyOutput, CommandError> {
    let mut pod = Pod::default();
    let timeout_message = |why: &str| format!("its volume cannot be read: {why}");
    until(time, timeout_message, async || {
        pod = pods.get(name).await?;
        let status = pod.status.clone().unwrap_or_default();
        let phase = status.phase.unwrap_or_default();
        let why = status.conditions.into_iter().flatten().find_map(|condition| condition.message);
        let has_ended = matches!(phase.as_str(), "Succeeded" | "Failed");
        Ok((!has_ended).then(|| format!("pod {name} is {phase}: {}", why.unwrap_or_default())))
    })
    .await?;
    let key = match key_report::read(&pod, volume_id, chain_id) {
        KeyReading::Reported(report) => Some(report),
        KeyReading::Absent | KeyReading::Invalid(_) => None,
    };
    if let Some(why) = refusal(&pod) {
        return Ok(SurveyOutput { key, report: Err(why) });
    }
    let node = LogParams { container: Some(NODE_CONTAINER.to_owned()), ..LogParams::default() };
    Ok(SurveyOutput { key, report: Ok(pods.logs(name, &node).await?) })
}

/// The error message of the first failed container.
fn refusal(pod: &Pod) -> Option<String> {
    let status = pod.status.as_ref()?;
    let mut containers =
        status.init_container_statuses.iter().flatten().chain(status.container_statuses.iter().flatten());
    let failed = containers
        .find_map(|container| container.state.as_ref()?.terminated.as_ref().filter(|ended| ended.exit_code != 0))?;
    let message = failed.message.clone().unwrap_or_default();
    let parsed = serde_json::from_str::<Termination>(&message).map(|termination| termination.message);
    Some(parsed.unwrap_or(message))
}

/// Formats each node's result and the command to run next.
pub fn show(folder: &Path, surveyed: &[Surveyed]) -> String {
    let line = |node: &Surveyed| match &node.height {
        Ok(height) => format!("{}: height {height}\n", node.name),
        Err(why) => format!("{}: no report: {why}\n", node.name),
    };
    let folder = folder.display();
    let draft = format!("bizra-node recover draft --genesis {folder}/{} --out {folder}/restart.json", genesis::FILE);
    let validators = surveyed.iter().filter(|node| node.power > 0 && node.has_key);
    let validators = validators.map(|node| format!("--validator {folder}/{}.json:{}", node.name, node.power));
    let reports = surveyed.iter().filter(|node| node.height.is_ok());
    let reports = reports.map(|node| format!("{folder}/{}.report.json", node.name));
    let command: Vec<String> = [draft].into_iter().chain(validators).chain(reports).collect();
    format!("{}\n{}\n", surveyed.iter().map(line).collect::<String>(), command.join(" \\\n  "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::controllers::fixtures;

    #[test]
    fn a_node_that_never_reported_its_power_has_that_of_the_genesis_or_none() {
        let mut founders = fixtures::genesis(&[fixtures::report(1, "demo-1", None)]).validators;
        founders[0].power = "7".to_owned();
        assert_eq!(last_power(&fixtures::node(0), &founders), 7);
        assert_eq!(last_power(&fixtures::node(4), &founders), 0);
        let mut departed = fixtures::node(0);
        departed.status.get_or_insert_default().power = Some("0".to_owned());
        assert_eq!(last_power(&departed, &founders), 0);
    }
}
