//! Planned changes to a network under load. They affect one validator at a time and do not interrupt clients.

use std::{collections::BTreeMap, time::Duration};

use anyhow::Result;
use bizra_e2e::{
    hosts::{Cordon, Hosts},
    process::Process,
    scenario::Scenario,
    testbed::{NETWORK, Testbed, VALIDATORS},
    volume::Volume,
};
use bizra_operator::api::Network;
use k8s_openapi::api::core::v1::{Node, Pod};
use kube::{Api, ResourceExt as _, api::ListParams};
use serde_json::json;

/// The image that every host has loaded.
pub(crate) fn loaded_image() -> String {
    std::env::var("BIZRA_IMAGE").unwrap_or_else(|_| "localhost/bizra:dev".to_owned())
}

/// Name and tag of that image.
pub(crate) fn image() -> (String, String) {
    let image = loaded_image();
    let (name, tag) = image.rsplit_once(':').expect("BIZRA_IMAGE has a tag");
    (name.to_owned(), tag.to_owned())
}

/// Tags an image that is present on every host as a version of the product's image.
async fn tag(scenario: &Scenario, from: &str, tag: &str) -> Result<()> {
    let hosts = Api::<Node>::all(scenario.client.clone()).list(&ListParams::default()).await?;
    let hosts: Vec<String> = hosts.iter().map(kube::ResourceExt::name_any).collect();
    Hosts::embedded()?.tag_image(&hosts, from, &format!("{}:{tag}", image().0)).await
}

/// Returns the UID, image and restart count of every pod.
pub(crate) async fn pods(scenario: &Scenario) -> Result<BTreeMap<String, (String, String, i32)>> {
    let mut pods = BTreeMap::new();
    for pod in scenario.api::<Pod>().list(&ListParams::default()).await? {
        let uid = pod.uid().unwrap_or_default();
        let spec = pod.spec.as_ref().unwrap();
        let image = spec.containers[0].image.clone().unwrap_or_default();
        let statuses = pod.status.as_ref().and_then(|status| status.container_statuses.clone()).unwrap_or_default();
        pods.insert(pod.name_any(), (uid, image, statuses.iter().map(|status| status.restart_count).sum()));
    }
    Ok(pods)
}

/// Waits until the rollout is complete and the network is Ready.
pub(crate) async fn wait_rolled(testbed: &Testbed, seconds: u64) -> Result<()> {
    testbed
        .scenario
        .wait("the rollout is complete", seconds, || async {
            let network = testbed.scenario.api::<Network>().get(NETWORK).await?;
            let generation = network.metadata.generation;
            let status = network.status.unwrap_or_default();
            let is = |type_: &str| status.conditions.iter().any(|c| c.type_ == type_ && c.status == "True");
            let done = Some(status.observed_generation) == generation
                && is("UpToDate")
                && is("Ready")
                && status.permit.is_none()
                && status.rollout.good_revision == status.revision;
            Ok(if done { Ok(()) } else { Err(format!("{:?} {:?}", status.conditions, status.permit)) })
        })
        .await
}

pub(crate) async fn change_image(testbed: &mut Testbed, to: &str) -> Result<()> {
    let (repository, _) = image();
    let before = pods(&testbed.scenario).await?;
    testbed.begin();
    // With the default deadline, so that a slow machine does not cause a rollback.
    testbed.change(json!({ "image": { "repository": repository, "tag": to }, "updateDeadlineSeconds": null })).await?;
    wait_rolled(testbed, 240).await?;
    testbed.end(&format!("rolling change to {to}")).await?;
    let after = pods(&testbed.scenario).await?;
    for validator in VALIDATORS {
        assert_eq!(after[validator].1, format!("{repository}:{to}"));
        assert_ne!(after[validator].0, before[validator].0, "{validator} was not recreated");
    }
    Ok(())
}

/// A new image reaches every validator, one at a time.
pub(crate) async fn upgrade(testbed: &mut Testbed) -> Result<()> {
    let (repository, present) = image();
    tag(&testbed.scenario, &format!("{repository}:{present}"), "next").await?;
    change_image(testbed, "next").await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "waits for the update deadline; make test-all runs it"]
async fn an_image_rolls_out_and_back_and_a_broken_one_stops_at_one_validator() -> Result<()> {
    let mut testbed = Testbed::start("upgrade", |_| {}).await?;
    let (repository, present) = image();
    upgrade(&mut testbed).await?;

    // This image exists but does not contain the node binary.
    tag(&testbed.scenario, "localhost/pause:latest", "broken").await?;
    let before = pods(&testbed.scenario).await?;
    testbed.begin();
    testbed
        .change(json!({ "image": { "repository": repository, "tag": "broken" }, "updateDeadlineSeconds": 10 }))
        .await?;
    testbed.scenario.wait_condition(NETWORK, "Stalled", "RolledBack", 150).await?;
    let status = testbed.scenario.api::<Network>().get(NETWORK).await?.status.unwrap_or_default();
    let failed = status.rollout.failed_revision.expect("a rollback records the failed revision");
    assert!(failed.message.contains("bizra-node"), "the message lacks the cause: {}", failed.message);
    testbed.scenario.wait_node_ready(&failed.node, 90).await?;
    let after = pods(&testbed.scenario).await?;
    assert_eq!(after[&failed.node].1, format!("{repository}:next"));
    for validator in VALIDATORS.into_iter().filter(|validator| *validator != failed.node) {
        assert_eq!(after[validator], before[validator], "{validator} was touched");
    }
    testbed.end("broken image, rolled back").await?;

    // The rollout resumes automatically with a working spec.
    change_image(&mut testbed, &present).await?;
    testbed.finish().await
}

/// Waits until the `UpToDate` condition has this reason and its message contains the tag and `with`. Returns the
/// message.
async fn wait_canary(testbed: &Testbed, tag: &str, reason: &str, with: &str) -> Result<String> {
    let read_message = || async {
        let status = testbed.scenario.api::<Network>().get(NETWORK).await?.status.unwrap_or_default();
        let found = status.conditions.into_iter().find(|condition| condition.type_ == "UpToDate");
        anyhow::Ok(found.filter(|found| found.reason == reason).map_or_default(|found| found.message))
    };
    let is_expected = |message: &str| message.contains(&format!(":{tag}")) && message.contains(with);
    testbed
        .scenario
        .wait(&format!("{reason} for {tag}"), 120, || async {
            let message = read_message().await?;
            Ok(if is_expected(&message) { Ok(()) } else { Err(message) })
        })
        .await?;
    read_message().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "waits for soak times; make test-all runs it"]
async fn an_image_that_crashes_hangs_or_dies_late_in_the_canary_reaches_no_validator_and_a_good_one_does() -> Result<()>
{
    let mut testbed = Testbed::start("canary", |network| {
        network["spec"]["updateDeadlineSeconds"] = json!(40);
        // Long enough for the injected faults to occur during the soak, even on a busy machine.
        network["spec"]["canary"] = json!({ "pool": "readers", "soakSeconds": 60 });
    })
    .await?;
    testbed.scenario.apply_readers(json!({ "replicas": 1 })).await?;
    testbed.scenario.wait_node_ready("readers-0", 120).await?;
    let (repository, present) = image();
    for good in ["hangs", "dies", "good"] {
        tag(&testbed.scenario, &format!("{repository}:{present}"), good).await?;
    }
    tag(&testbed.scenario, "localhost/pause:latest", "crashes").await?;
    let validators = async |testbed: &Testbed| {
        let mut pods = pods(&testbed.scenario).await?;
        pods.retain(|name, _| VALIDATORS.contains(&name.as_str()));
        anyhow::Ok(pods)
    };
    let before = validators(&testbed).await?;
    let roll_out = async |testbed: &Testbed, tag: &str| {
        testbed.change(json!({ "image": { "repository": image().0, "tag": tag } })).await?;
        wait_canary(testbed, tag, "WaitingForCanary", "").await
    };
    let node = async |testbed: &Testbed| {
        let uid = testbed.scenario.pod_uid("readers-0").await?;
        Process::of_pod(&uid, "bizra-node")
    };

    testbed.begin();
    testbed.change(json!({ "image": { "repository": repository, "tag": "crashes" } })).await?;
    println!("{}", wait_canary(&testbed, "crashes", "CanaryFailed", "").await?);
    roll_out(&testbed, "hangs").await?;
    wait_canary(&testbed, "hangs", "WaitingForCanary", "the validator rollout starts at").await?;
    let mut hung = node(&testbed).await?;
    hung.pause()?;
    println!("{}", wait_canary(&testbed, "hangs", "CanaryFailed", "").await?);
    drop(hung);
    roll_out(&testbed, "dies").await?;
    wait_canary(&testbed, "dies", "WaitingForCanary", "the validator rollout starts at").await?;
    tokio::time::sleep(Duration::from_secs(10)).await;
    node(&testbed).await?.kill()?;
    println!("{}", wait_canary(&testbed, "dies", "CanaryFailed", "").await?);
    assert_eq!(validators(&testbed).await?, before, "a validator was touched");
    testbed.end("images that fail in the canary").await?;

    testbed.change(json!({ "canary": { "soakSeconds": 15 } })).await?;
    change_image(&mut testbed, "good").await?;
    testbed.finish().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes minutes; make test-all runs it"]
async fn a_canary_that_diverges_is_not_repaired_and_its_image_reaches_no_validator() -> Result<()> {
    let canary = json!({ "pool": "readers", "soakSeconds": 15 });
    let testbed = Testbed::start("diverges", |network| network["spec"]["canary"] = canary).await?;
    let (scenario, (repository, present)) = (&testbed.scenario, image());
    scenario.apply_readers(json!({ "replicas": 1 })).await?;
    scenario.wait_node_ready("readers-0", 120).await?;
    tag(scenario, &format!("{repository}:{present}"), "diverges").await?;
    let before = pods(scenario).await?;

    let mut process = Process::of_pod(&scenario.pod_uid("readers-0").await?, "bizra-node")?;
    process.pause()?;
    Volume::of(&process).falsify_balances().await?;
    testbed.change(json!({ "image": { "repository": repository, "tag": "diverges" } })).await?;
    let is_evicted = || async {
        let ends = scenario.pod("readers-0").await?.metadata.deletion_timestamp;
        Ok(ends.map(drop).ok_or_else(String::new))
    };
    scenario.wait("the canary is evicted", 60, is_evicted).await?;
    process.kill()?;
    println!("{}", wait_canary(&testbed, "diverges", "CanaryFailed", "another state").await?);
    let diverged = scenario.pod_uid("readers-0").await?;
    tokio::time::sleep(Duration::from_secs(20)).await;
    let after = pods(scenario).await?;
    assert_eq!(after["readers-0"].0, diverged, "a repair hides that the image diverges");
    for validator in VALIDATORS {
        assert_eq!(after[validator], before[validator], "{validator} was touched");
    }

    testbed.change(json!({ "image": { "repository": repository, "tag": present } })).await?;
    scenario.wait_node_ready("readers-0", 150).await?;
    testbed.finish().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "an additional rolling update; make test-all runs it"]
async fn changed_resources_and_pod_labels_roll_out() -> Result<()> {
    let mut testbed = Testbed::start("resources", |_| {}).await?;
    let before = pods(&testbed.scenario).await?;
    testbed.begin();
    testbed
        .change(json!({
            "resources": { "requests": { "cpu": "60m" }, "limits": { "memory": "640Mi" } },
            "pod": { "labels": { "team": "ledger" } },
        }))
        .await?;
    wait_rolled(&testbed, 240).await?;
    testbed.end("rolling change of resources and labels").await?;
    for validator in VALIDATORS {
        let pod = testbed.scenario.pod(validator).await?;
        assert_ne!(pod.uid().unwrap_or_default(), before[validator].0);
        assert_eq!(pod.labels().get("team").map(String::as_str), Some("ledger"));
        let resources = pod.spec.unwrap().containers[0].resources.clone().unwrap();
        assert_eq!(resources.requests.unwrap()["memory"].0, "640Mi");
    }
    testbed.finish().await
}

/// Drains a host with `kubectl drain`. Returns the output as an error if the drain fails.
pub(crate) async fn drain(host: &str, seconds: u32) -> (Cordon, Result<(), String>) {
    let line = ["drain", host, "--ignore-daemonsets", "--delete-emptydir-data", &format!("--timeout={seconds}s")]
        .map(str::to_owned);
    let cordon = Cordon::of(host);
    let run = tokio::process::Command::new("kubectl").args(line).output().await.expect("kubectl runs");
    let output = format!("{}{}", String::from_utf8_lossy(&run.stdout), String::from_utf8_lossy(&run.stderr));
    (cordon, if run.status.success() { Ok(()) } else { Err(output) })
}

/// Draining a host evicts one validator, and the disruption budget blocks the eviction of a second one.
pub(crate) async fn drain_two_hosts(testbed: &mut Testbed) -> Result<()> {
    let (first, second) = ("demo-v1", "demo-v2");
    let hosts = (testbed.scenario.host_of(first).await?, testbed.scenario.host_of(second).await?);
    let uids = (testbed.scenario.pod_uid(first).await?, testbed.scenario.pod_uid(second).await?);
    testbed.begin();
    let (drained, outcome) = drain(&hosts.0, 240).await;
    assert_eq!(outcome, Ok(()));
    testbed
        .scenario
        .wait("the evicted validator waits for its host", 60, || async {
            let pod = testbed.scenario.pod(first).await?;
            let waits =
                pod.uid().unwrap_or_default() != uids.0 && pod.spec.is_some_and(|spec| spec.node_name.is_none());
            Ok(if waits { Ok(()) } else { Err("the pod is scheduled or has not been recreated".to_owned()) })
        })
        .await?;

    // The disruption budget blocks the eviction of the second validator.
    let (also_drained, outcome) = drain(&hosts.1, 10).await;
    let output = outcome.expect_err("two of four validators were taken down");
    assert!(output.contains("disruption budget"), "{output}");
    assert_eq!(testbed.scenario.pod_uid(second).await?, uids.1);
    testbed.end("drain of a host, with another one attempted").await?;

    let before = testbed.baseline(first);
    testbed.begin();
    drop(also_drained);
    drop(drained);
    testbed.recovers(&before, bizra_e2e::monitor::ExpectedProcess::New, 90).await?;
    testbed.end("drained host is back").await.map(drop)
}
