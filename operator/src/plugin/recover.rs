//! Collects what the owners need to restart a chain that has permanently lost a third of its power: the public keys of
//! all nodes and the reports of the surviving nodes. Both are read from the volumes of a hibernated network.
//!
//! The keys on a restored volume can never sign again. They are set aside, and the node gets new ones. A backup node
//! with an empty volume first restores its backup, and the validators later get the chain from it.

use std::{
    path::Path,
    time::{Duration, Instant},
};

use bizra_proto::{
    ceremony::KeyReport,
    exit::{ExitReason, Termination},
};
use futures::future::join_all;
use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolumeClaim, Pod};
use kube::{
    Api, Client, ResourceExt as _,
    api::{DeleteParams, LogParams, PostParams},
};
use serde::Deserialize;

use super::{
    ask::{networks, nodes_of},
    folder::OutputDir,
    order::CommandError,
    wait::until,
};
use crate::{
    api::{Activity, BizraNode, ImageSpec, Network, RestoreSpec},
    domain::{
        key_report::{self, KeyReading},
        quorum,
    },
    resources::{
        backup::Buckets,
        genesis,
        labels::{self, Component},
        names, node as node_builder,
        platform::Platform,
        pod::{self, DatabaseAction, Inputs, NODE_CONTAINER, PodRepair},
        pull_secrets, survey,
    },
};

const RESTORE_WARNING: &str = "\
The data is a restored copy, so blocks that were finalized later are lost, and their receipts are void.
Continue only if the original validators can never run again (docs/backup.md).

";

const MEMBER_STEPS: &str = "\
to the member that coordinates the restart. It holds only public data.
The restart document needs the keys and reports of all members (docs/consortium.md#restart-a-halted-chain).
";

/// Settings of a survey.
#[derive(Clone, Copy, Debug)]
pub struct SurveyOptions {
    /// Maximum time to wait for each volume, apart from a restore.
    pub timeout: Duration,
    /// The highest block that a backup node restores.
    pub until: Option<u64>,
    /// Receives the progress of a restore.
    pub progress: fn(&str),
}

/// The result of reading all volumes.
pub struct Survey {
    /// The result for each node.
    pub nodes: Vec<Surveyed>,
    /// Those results as text, followed by the command that drafts the restart if it needs no other cluster.
    pub text: String,
    /// The remaining steps.
    pub next_steps: String,
}

/// The result of reading a node's volume.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Surveyed {
    /// The node.
    pub name: String,
    /// The name under which it validates, which differs for a replacement node. Its key report has this name.
    pub validator: String,
    /// Its power in the new validator set; 0 for a full node.
    pub power: u64,
    /// Whether it has the chain but not the key that voted on it, as a restored volume does.
    pub is_restored: bool,
    /// The height that the node's report attests, or why there is no report.
    pub height: Result<u64, String>,
    /// Whether its key was reported.
    pub has_key: bool,
}

/// The output of a survey pod.
struct SurveyOutput {
    key: Option<Box<KeyReport>>,
    report: Result<String, String>,
    /// Whether the node rejected the keys on its volume.
    is_refused: bool,
}

/// The fields of a node's report that the plugin reads.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Report {
    height: u64,
    public_key: String,
    validators: Vec<ReportedValidator>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ReportedValidator {
    name: String,
    public_key: String,
    power: u64,
}

/// What a survey pod does with keys that the node rejects.
#[derive(Clone, Copy, PartialEq, Eq)]
enum RefusedKeys {
    Keep,
    Replace,
}

/// Reads the volumes of all nodes of a hibernated network into a new directory. The directory contains `genesis.json`,
/// a key report `NODE.json` for each node or its replacement, and `NODE.report.json` for each node that has the chain.
pub async fn survey(
    client: &Client,
    (namespace, network): (&str, &str),
    folder: &Path,
    options: SurveyOptions,
) -> Result<Survey, CommandError> {
    let network = &Api::<Network>::namespaced(client.clone(), namespace).get(network).await?;
    if network.spec.activity != Activity::Hibernated {
        return Err(CommandError::Refused(format!(
            "Network {0} is running, so the state of its nodes can still change; hibernate it first: kubectl patch --namespace {namespace} bnet {0} --type merge --patch '{{\"spec\":{{\"activity\":\"Hibernated\"}}}}'",
            network.name_any(),
        )));
    }
    let nodes = all_nodes(client, network, options.timeout).await?;
    let map = Api::<ConfigMap>::namespaced(client.clone(), namespace).get(&names::genesis(&network.name_any())).await?;
    let (path, folder) = (folder, OutputDir::create(folder)?);
    let file = map.data.unwrap_or_default().remove(genesis::FILE).unwrap_or_default();
    folder.write(genesis::FILE, &file)?;

    let nodes: Vec<&BizraNode> = nodes_of(network, &nodes).collect();
    let image = node_builder::settled_image(nodes.iter().copied()).unwrap_or_default();
    let read_node = async |node: &BizraNode| {
        let mut output = read(client, network, node, &image, RefusedKeys::Keep, options).await;
        if output.as_ref().is_ok_and(|output| output.is_refused) {
            output = read(client, network, node, &image, RefusedKeys::Replace, options).await;
        }
        match output {
            Err(CommandError::Refused(why)) => Ok(SurveyOutput { key: None, report: Err(why), is_refused: false }),
            output => output,
        }
    };
    // Start all pods at once, so that volumes that are provisioned now land on different hosts.
    let outputs = join_all(nodes.iter().map(|node| read_node(node))).await;
    let outputs = outputs.into_iter().collect::<Result<Vec<_>, _>>()?;
    let surveyed = summarize(&nodes, &outputs);
    for ((node, output), Surveyed { name, validator, .. }) in nodes.iter().zip(&outputs).zip(&surveyed) {
        if let Some(key) = output.key.as_ref().filter(|_| serves(node, &nodes)) {
            folder.write(&format!("{validator}.json"), &serde_json::to_string_pretty(key).unwrap_or_default())?;
        }
        if let Ok(report) = &output.report {
            folder.write(&format!("{name}.report.json"), report)?;
        }
    }
    // A draft from one member's nodes would remove all other members from the chain.
    let (text, next_steps) = if network.spec.peering.is_some() {
        (results(&surveyed), format!("\nSend {} {MEMBER_STEPS}", path.display()))
    } else {
        (show(path, &surveyed), next_steps(network, path))
    };
    Ok(Survey { nodes: surveyed, text, next_steps })
}

/// Lists the nodes of the namespace, once the operator has created those of a Network that was just applied.
async fn all_nodes(client: &Client, network: &Network, timeout: Duration) -> Result<Vec<BizraNode>, CommandError> {
    let (name, mut nodes) = (network.name_any(), Vec::new());
    let timeout_message = |why: &str| format!("the operator has not created {why}; see kubectl describe bnet {name}");
    until((Instant::now(), timeout), timeout_message, async || {
        nodes = networks(client, network.namespace().as_deref(), Some(&name)).await?.1;
        let has_backup = nodes_of(network, &nodes).any(|node| node.spec.template.backup.is_some());
        Ok(match nodes_of(network, &nodes).next() {
            None => Some("the nodes".to_owned()),
            Some(_) => (network.spec.template.backup.is_some() && !has_backup).then(|| "the backup node".to_owned()),
        })
    })
    .await?;
    Ok(nodes)
}

/// The commands that follow the draft.
fn next_steps(network: &Network, folder: &Path) -> String {
    let (name, namespace, folder) = (network.name_any(), network.namespace().unwrap_or_default(), folder.display());
    let map = format!("{name}-restart-{}", network.spec.restarts.len() + 1);
    let restarts = [&network.spec.restarts[..], std::slice::from_ref(&map)].concat();
    let patch = serde_json::json!({"spec": {"restarts": restarts, "activity": "Running"}});
    format!(
        "\nThe draft prints the document's hash. Once the owners agree, sign it with --key or --seed, and start the chain:\n\n\
         bizra-node recover sign --document {folder}/restart.json --genesis {folder}/genesis.json --seed FILE --hash HASH\n\
         kubectl --namespace {namespace} create configmap {map} --from-file=restart.json={folder}/restart.json\n\
         kubectl --namespace {namespace} patch bnet {name} --type merge --patch '{patch}'\n"
    )
}

/// The name under which the chain knows a node.
fn validator_name(node: &BizraNode) -> String {
    pod::annotation(&node.metadata, labels::REPLACES).map_or_else(|| node.name_any(), str::to_owned)
}

/// True unless a newer node is taking over from this one.
fn serves(node: &BizraNode, nodes: &[&BizraNode]) -> bool {
    let rank = |node: &BizraNode| (validator_name(node) != node.name_any(), node.creation_timestamp(), node.name_any());
    !nodes.iter().any(|other| validator_name(other) == validator_name(node) && rank(other) > rank(node))
}

/// Evaluates the nodes' outputs. Powers come from the highest report, because restored objects have no status.
fn summarize(nodes: &[&BizraNode], outputs: &[SurveyOutput]) -> Vec<Surveyed> {
    let parse = |output: &SurveyOutput| {
        let report = output.report.as_ref().map_err(Clone::clone)?;
        serde_json::from_str::<Report>(report).map_err(|_| "its report cannot be parsed".to_owned())
    };
    let reports: Vec<Result<Report, String>> = outputs.iter().map(parse).collect();
    let best = reports.iter().flatten().max_by_key(|report| report.height);
    let summary = |((node, output), report): ((&&BizraNode, &SurveyOutput), &Result<Report, String>)| {
        let validator = validator_name(node);
        let member = best.and_then(|best| best.validators.iter().find(|member| member.name == validator));
        let member = member.filter(|_| serves(node, nodes));
        let has_other_key = |(member, report): (&ReportedValidator, &Report)| member.public_key != report.public_key;
        Surveyed {
            name: node.name_any(),
            validator,
            power: member.map_or(0, |member| member.power),
            is_restored: member.zip(report.as_ref().ok()).is_some_and(has_other_key),
            height: report.as_ref().map(|report| report.height).map_err(Clone::clone),
            has_key: output.key.is_some(),
        }
    };
    nodes.iter().zip(outputs).zip(&reports).map(summary).collect()
}

/// Runs a pod that reads the volume of a node, then deletes the pod.
async fn read(
    client: &Client,
    network: &Network,
    node: &BizraNode,
    image: &ImageSpec,
    refused_keys: RefusedKeys,
    options: SurveyOptions,
) -> Result<SurveyOutput, CommandError> {
    // A backup node restores its own backup if its volume is empty.
    let restore = node.spec.template.backup.as_ref().map(RestoreSpec::from);
    let timeout = options.timeout;
    let (namespace, name) = (node.namespace().unwrap_or_default(), node.name_any());
    let pods = Api::<Pod>::namespaced(client.clone(), &namespace);
    let claims = Api::<PersistentVolumeClaim>::namespaced(client.clone(), &namespace);
    let configs = Api::<ConfigMap>::namespaced(client.clone(), &namespace);
    let started = Instant::now();
    let (mut volume_id, mut inherited_secrets) = (String::new(), Vec::new());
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
        let Some(config) = configs.get_opt(&names::config(&name)).await? else {
            return Ok(Some("it has no ConfigMap, and no operator has created one".to_owned()));
        };
        inherited_secrets = pull_secrets::recorded(&config);
        volume_id = claim.uid().unwrap_or_default();
        Ok(None)
    })
    .await?;

    let image = node_builder::complete_image(&node.spec.template.image, image);
    let (order, replaces_keys) = (format!("recover-{volume_id}"), refused_keys == RefusedKeys::Replace);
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
            traces_ca: None,
            // The documents of earlier restarts are set aside with the keys, and an empty volume has none.
            restarts: if replaces_keys || restore.is_some() { &network.spec.restarts } else { &[] },
            buckets: Buckets { backup: None, restore: restore.as_ref(), until: options.until },
            platform: Platform { gives_ids, ..Platform::default() },
            repair: replaces_keys.then_some(PodRepair {
                replaces: &order,
                database: DatabaseAction::Keep,
                replaces_keys,
                keeps_history: true,
            }),
        };
        let mut reader = survey::pod(node, &name, &inputs).map_err(|error| CommandError::Refused(error.to_string()))?;
        pull_secrets::inherit(reader.spec.as_mut(), &inherited_secrets);
        Ok::<_, CommandError>(reader)
    };
    match pods.create(&PostParams::default(), &build(false)?).await {
        // A cluster that assigns user and group IDs rejects pods that set their own.
        Err(kube::Error::Api(status)) if status.code == 403 => {
            pods.create(&PostParams::default(), &build(true)?).await?;
        }
        created => drop(created?),
    }
    let name = survey::name(&name);
    let output = async {
        let mut started = started;
        if restore.is_some() {
            started = follow_restore(&pods, &name, (started, timeout), options.progress).await?;
        }
        wait_for_output(&pods, &name, (&volume_id, &network.spec.chain_id), (started, timeout)).await
    };
    let output = output.await;
    pods.delete(&name, &DeleteParams::default()).await?;
    output
}

/// Passes on the log of a pod's restore, which may take any time. Returns the time at which it has ended.
async fn follow_restore(
    pods: &Api<Pod>,
    name: &str,
    time: (Instant, Duration),
    progress: fn(&str),
) -> Result<Instant, CommandError> {
    let timeout_message = |why: &str| format!("its restore does not begin: {why}");
    until(time, timeout_message, async || {
        let status = pods.get(name).await?.status.unwrap_or_default();
        let mut init = status.init_container_statuses.into_iter().flatten();
        let state = init.find(|container| container.name == pod::RESTORE_CONTAINER).and_then(|one| one.state);
        let has_begun = state.is_some_and(|state| state.waiting.is_none()) || status.phase.as_deref() == Some("Failed");
        Ok((!has_begun).then(|| format!("see kubectl describe pod {name}")))
    })
    .await?;
    let container = Some(pod::RESTORE_CONTAINER.to_owned());
    let mut shown = 0;
    loop {
        let status = pods.get(name).await?.status.unwrap_or_default();
        let log = pods.logs(name, &LogParams { container: container.clone(), ..LogParams::default() }).await;
        for line in log.unwrap_or_default().lines().skip(shown) {
            progress(&format!("{name}: {line}"));
            shown += 1;
        }
        let mut init = status.init_container_statuses.iter().flatten();
        if !init.any(|container| container.state.as_ref().is_some_and(|state| state.running.is_some())) {
            return Ok(Instant::now());
        }
        tokio::time::sleep(Duration::from_secs(2)).await;
    }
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
    if let Some((reason, why)) = refusal(&pod) {
        return Ok(SurveyOutput {
            key,
            report: Err(why),
            is_refused: reason == Some(ExitReason::SigningRecordRefused),
        });
    }
    let node = LogParams { container: Some(NODE_CONTAINER.to_owned()), ..LogParams::default() };
    Ok(SurveyOutput { key, report: Ok(pods.logs(name, &node).await?), is_refused: false })
}

/// The exit reason and the error message of the first failed container.
fn refusal(pod: &Pod) -> Option<(Option<ExitReason>, String)> {
    let status = pod.status.as_ref()?;
    let mut containers =
        status.init_container_statuses.iter().flatten().chain(status.container_statuses.iter().flatten());
    let failed = containers
        .find_map(|container| container.state.as_ref()?.terminated.as_ref().filter(|ended| ended.exit_code != 0))?;
    let message = failed.message.clone().unwrap_or_default();
    let parsed = serde_json::from_str::<Termination>(&message).map(|termination| termination.message);
    Some((ExitReason::from_code(failed.exit_code), parsed.unwrap_or(message)))
}

/// Formats each node's result.
fn results(surveyed: &[Surveyed]) -> String {
    let line = |node: &Surveyed| match &node.height {
        Ok(height) if node.is_restored => format!("{}: height {height}, with new keys\n", node.name),
        Ok(height) => format!("{}: height {height}\n", node.name),
        Err(why) => format!("{}: no report: {why}\n", node.name),
    };
    surveyed.iter().map(line).collect()
}

/// Formats each node's result and the command to run next.
fn show(folder: &Path, surveyed: &[Surveyed]) -> String {
    let folder = folder.display();
    let draft = format!("bizra-node recover draft --genesis {folder}/{} --out {folder}/restart.json", genesis::FILE);
    let validators = surveyed.iter().filter(|node| node.power > 0 && node.has_key);
    let validators = validators.map(|node| format!("--validator {folder}/{}.json:{}", node.validator, node.power));
    let reports = surveyed.iter().filter(|node| node.height.is_ok());
    let reports = reports.map(|node| format!("{folder}/{}.report.json", node.name));
    let power = |is_counted: &dyn Fn(&&Surveyed) -> bool| -> u128 {
        surveyed.iter().filter(is_counted).map(|node| u128::from(node.power)).sum()
    };
    let has_copy = |node: &Surveyed| node.is_restored || (node.power == 0 && node.height.is_ok());
    let is_restore =
        surveyed.iter().any(has_copy) && power(&|node| node.height.is_ok() && !node.is_restored) * 3 < power(&|_| true);
    let flag = is_restore.then(|| "--may-lose-finality".to_owned());
    let command: Vec<String> = [draft].into_iter().chain(flag).chain(validators).chain(reports).collect();
    let height = surveyed.iter().filter_map(|node| node.height.as_ref().ok()).max().filter(|_| is_restore);
    let warning = height.map(|height| format!("The chain will resume after height {height}. {RESTORE_WARNING}"));
    let warning = warning.unwrap_or_default();
    format!("{}\n{warning}{}\n", results(surveyed), command.join(" \\\n  "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::controllers::fixtures;

    /// Surveys `demo-v0`, its replacement and `demo-v1`. The chain has registered the keys `a` and `b`.
    fn command(keys: [&str; 3]) -> String {
        let mut replacement = fixtures::node(0);
        replacement.metadata.name = Some("demo-v0-r1".to_owned());
        replacement.annotations_mut().insert(labels::REPLACES.to_owned(), "demo-v0".to_owned());
        let validators = serde_json::json!([
            {"name": "demo-v0", "publicKey": "a", "power": 3}, {"name": "demo-v1", "publicKey": "b", "power": 2},
        ]);
        let outputs = keys.map(|key| SurveyOutput {
            key: Some(Box::new(fixtures::report(1, "demo-1", None))),
            report: Ok(serde_json::json!({"height": 9, "publicKey": key, "validators": validators}).to_string()),
            is_refused: false,
        });
        show(Path::new("d"), &summarize(&[&fixtures::node(0), &replacement, &fixtures::node(1)], &outputs))
    }

    #[test]
    fn each_validator_is_drafted_once_with_the_name_and_power_that_the_chain_knows() {
        let command = command(["retired", "a", "b"]);
        let validators: Vec<&str> = command.lines().filter_map(|line| line.split("--validator ").nth(1)).collect();
        assert_eq!(validators, ["d/demo-v0.json:3 \\", "d/demo-v1.json:2 \\"]);
        assert!(command.contains("d/demo-v0-r1.report.json") && !command.contains("--may-lose-finality"), "{command}");
    }

    #[test]
    fn restored_volumes_are_drafted_with_a_warning_unless_a_third_of_the_power_survives() {
        assert!(!command(["x", "y", "b"]).contains("--may-lose-finality"));
        let command = command(["x", "y", "z"]);
        assert!(command.contains("--may-lose-finality") && command.contains(RESTORE_WARNING), "{command}");
    }
}
