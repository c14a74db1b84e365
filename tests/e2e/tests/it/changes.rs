//! Planned changes of a network that is in use: one validator at a time, and clients notice nothing.

use std::{collections::BTreeMap, time::Duration};

use bizra_e2e::{
    hosts::{Cordon, Hosts},
    process::Process,
    scene::{Scene, SceneError},
    stage::{NETWORK, Stage, VALIDATORS},
    volume::Volume,
};
use bizra_operator::api::Network;
use k8s_openapi::api::core::v1::{Node, Pod};
use kube::{Api, ResourceExt as _, api::ListParams};
use serde_json::json;

type Outcome = Result<(), SceneError>;

/// Name and tag of the image that the operator was installed with.
fn image() -> (String, String) {
    let image = std::env::var("BIZRA_IMAGE").unwrap_or_else(|_| "localhost/bizra:dev".to_owned());
    let (name, tag) = image.rsplit_once(':').expect("BIZRA_IMAGE has a tag");
    (name.to_owned(), tag.to_owned())
}

/// Makes a tag of the product's image from another image that is on every host.
async fn tag(scene: &Scene, from: &str, tag: &str) -> Outcome {
    let hosts = Api::<Node>::all(scene.client.clone()).list(&ListParams::default()).await?;
    let hosts: Vec<String> = hosts.iter().map(kube::ResourceExt::name_any).collect();
    Hosts::embedded()?.name_image(&hosts, from, &format!("{}:{tag}", image().0)).await
}

/// Uid, image and restarts of every validator's pod.
async fn pods(scene: &Scene) -> Result<BTreeMap<String, (String, String, i32)>, SceneError> {
    let mut pods = BTreeMap::new();
    for pod in scene.api::<Pod>().list(&ListParams::default()).await? {
        let uid = pod.uid().unwrap_or_default();
        let spec = pod.spec.as_ref().unwrap();
        let image = spec.containers[0].image.clone().unwrap_or_default();
        let statuses = pod.status.as_ref().and_then(|status| status.container_statuses.clone()).unwrap_or_default();
        pods.insert(pod.name_any(), (uid, image, statuses.iter().map(|status| status.restart_count).sum()));
    }
    Ok(pods)
}

/// Waits until every validator is as the spec asks, and everything is well.
async fn wait_rolled(stage: &Stage, seconds: u64) -> Outcome {
    stage
        .scene
        .wait("the change has gone round", seconds, || async {
            let network = stage.scene.api::<Network>().get(NETWORK).await?;
            let generation = network.metadata.generation;
            let status = network.status.unwrap_or_default();
            let is = |type_: &str| status.conditions.iter().any(|c| c.type_ == type_ && c.status == "True");
            let done = Some(status.observed_generation) == generation
                && is("UpToDate")
                && is("Ready")
                && status.permit.is_none()
                && status.good_revision == status.revision;
            Ok(if done { Ok(()) } else { Err(format!("{:?} {:?}", status.conditions, status.permit)) })
        })
        .await
}

async fn change_image(stage: &mut Stage, to: &str) -> Outcome {
    let (repository, _) = image();
    let before = pods(&stage.scene).await?;
    stage.begin();
    // With the default deadline, so that a slow machine does not cause a rollback.
    stage.change(json!({ "image": { "repository": repository, "tag": to }, "updateDeadlineSeconds": null })).await?;
    wait_rolled(stage, 240).await?;
    stage.end(&format!("rolling change to {to}")).await?;
    let after = pods(&stage.scene).await?;
    for validator in VALIDATORS {
        assert_eq!(after[validator].1, format!("{repository}:{to}"));
        assert_ne!(after[validator].0, before[validator].0, "{validator} was not made anew");
    }
    Ok(())
}

/// A new image reaches every validator, one at a time.
pub(crate) async fn upgrade(stage: &mut Stage) -> Outcome {
    let (repository, present) = image();
    tag(&stage.scene, &format!("{repository}:{present}"), "next").await?;
    change_image(stage, "next").await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "waits for the update deadline; make test-all runs it"]
async fn a_new_image_goes_round_and_back_and_a_broken_one_stops_at_one_validator() -> Outcome {
    let mut stage = Stage::start("upgrade", |_| {}).await?;
    let (repository, present) = image();
    upgrade(&mut stage).await?;

    // An image that is there but in which there is no node.
    tag(&stage.scene, "localhost/pause:latest", "broken").await?;
    let before = pods(&stage.scene).await?;
    stage.begin();
    stage
        .change(json!({ "image": { "repository": repository, "tag": "broken" }, "updateDeadlineSeconds": 10 }))
        .await?;
    stage.scene.wait_condition(NETWORK, "Stalled", "RolledBack", 150).await?;
    let status = stage.scene.api::<Network>().get(NETWORK).await?.status.unwrap_or_default();
    let failed = status.failed_revision.expect("a roll-back says of what");
    assert!(failed.message.contains("bizra-node"), "it does not say why: {}", failed.message);
    stage.scene.wait_node_ready(&failed.node, 90).await?;
    let after = pods(&stage.scene).await?;
    assert_eq!(after[&failed.node].1, format!("{repository}:next"));
    for validator in VALIDATORS.into_iter().filter(|validator| *validator != failed.node) {
        assert_eq!(after[validator], before[validator], "{validator} was touched");
    }
    stage.end("broken image, rolled back").await?;

    // A spec that works goes on by itself.
    change_image(&mut stage, &present).await?;
    stage.finish().await
}

/// Waits until the canary has an image, and for the message that says what has become of it.
async fn wait_canary(stage: &Stage, tag: &str, reason: &str, with: &str) -> Result<String, SceneError> {
    let told = || async {
        let status = stage.scene.api::<Network>().get(NETWORK).await?.status.unwrap_or_default();
        let found = status.conditions.into_iter().find(|condition| condition.type_ == "UpToDate");
        Ok::<_, SceneError>(found.filter(|found| found.reason == reason).map(|found| found.message).unwrap_or_default())
    };
    let is_said = |message: &str| message.contains(&format!(":{tag}")) && message.contains(with);
    stage
        .scene
        .wait(&format!("{reason} for {tag}"), 120, || async {
            let message = told().await?;
            Ok(if is_said(&message) { Ok(()) } else { Err(message) })
        })
        .await?;
    told().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "waits for soak times; make test-all runs it"]
async fn an_image_that_crashes_hangs_or_dies_late_in_the_canary_reaches_no_validator_and_a_good_one_does() -> Outcome {
    let mut stage = Stage::start("canary", |network| {
        network["spec"]["updateDeadlineSeconds"] = json!(40);
        // Long enough that what is done to the canary falls into it on a busy machine, too.
        network["spec"]["canary"] = json!({ "pool": "readers", "soakSeconds": 60 });
    })
    .await?;
    stage.scene.apply_readers(json!({ "replicas": 1 })).await?;
    stage.scene.wait_node_ready("readers-0", 120).await?;
    let (repository, present) = image();
    for good in ["hangs", "dies", "good"] {
        tag(&stage.scene, &format!("{repository}:{present}"), good).await?;
    }
    tag(&stage.scene, "localhost/pause:latest", "crashes").await?;
    let validators = async |stage: &Stage| {
        let mut pods = pods(&stage.scene).await?;
        pods.retain(|name, _| VALIDATORS.contains(&name.as_str()));
        Ok::<_, SceneError>(pods)
    };
    let before = validators(&stage).await?;
    let give = async |stage: &Stage, tag: &str| {
        stage.change(json!({ "image": { "repository": image().0, "tag": tag } })).await?;
        wait_canary(stage, tag, "WaitingForCanary", "").await
    };
    let node = async |stage: &Stage| {
        let uid = stage.scene.pod_uid("readers-0").await?;
        Process::of_pod(&uid, "bizra-node")
    };

    stage.begin();
    stage.change(json!({ "image": { "repository": repository, "tag": "crashes" } })).await?;
    println!("{}", wait_canary(&stage, "crashes", "CanaryFailed", "").await?);
    give(&stage, "hangs").await?;
    wait_canary(&stage, "hangs", "WaitingForCanary", "the validator rollout starts at").await?;
    let mut hung = node(&stage).await?;
    hung.pause()?;
    println!("{}", wait_canary(&stage, "hangs", "CanaryFailed", "").await?);
    drop(hung);
    give(&stage, "dies").await?;
    wait_canary(&stage, "dies", "WaitingForCanary", "the validator rollout starts at").await?;
    tokio::time::sleep(Duration::from_secs(10)).await;
    node(&stage).await?.kill()?;
    println!("{}", wait_canary(&stage, "dies", "CanaryFailed", "").await?);
    assert_eq!(validators(&stage).await?, before, "a validator was touched");
    stage.end("images that fail in the canary").await?;

    stage.change(json!({ "canary": { "soakSeconds": 15 } })).await?;
    change_image(&mut stage, "good").await?;
    stage.finish().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes minutes; make test-all runs it"]
async fn a_canary_that_diverges_is_not_repaired_and_its_image_reaches_no_validator() -> Outcome {
    let canary = json!({ "pool": "readers", "soakSeconds": 15 });
    let stage = Stage::start("diverges", |network| network["spec"]["canary"] = canary).await?;
    let (scene, (repository, present)) = (&stage.scene, image());
    scene.apply_readers(json!({ "replicas": 1 })).await?;
    scene.wait_node_ready("readers-0", 120).await?;
    tag(scene, &format!("{repository}:{present}"), "diverges").await?;
    let before = pods(scene).await?;

    let mut sound = Process::of_pod(&scene.pod_uid("readers-0").await?, "bizra-node")?;
    sound.pause()?;
    Volume::of(&sound).falsify_balances().await?;
    stage.change(json!({ "image": { "repository": repository, "tag": "diverges" } })).await?;
    let is_evicted = || async {
        let ends = scene.pod("readers-0").await?.metadata.deletion_timestamp;
        Ok(ends.map(drop).ok_or_else(String::new))
    };
    scene.wait("the canary is evicted", 60, is_evicted).await?;
    sound.kill()?;
    println!("{}", wait_canary(&stage, "diverges", "CanaryFailed", "another state").await?);
    let diverged = scene.pod_uid("readers-0").await?;
    tokio::time::sleep(Duration::from_secs(20)).await;
    let after = pods(scene).await?;
    assert_eq!(after["readers-0"].0, diverged, "a repair hides that the image diverges");
    for validator in VALIDATORS {
        assert_eq!(after[validator], before[validator], "{validator} was touched");
    }

    stage.change(json!({ "image": { "repository": repository, "tag": present } })).await?;
    scene.wait_node_ready("readers-0", 150).await?;
    stage.finish().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "one more rolling change; make test-all runs it"]
async fn changed_resources_and_pod_labels_go_round() -> Outcome {
    let mut stage = Stage::start("resources", |_| {}).await?;
    let before = pods(&stage.scene).await?;
    stage.begin();
    stage
        .change(json!({
            "resources": { "requests": { "cpu": "60m" }, "limits": { "memory": "640Mi" } },
            "pod": { "labels": { "team": "ledger" } },
        }))
        .await?;
    wait_rolled(&stage, 240).await?;
    stage.end("rolling change of resources and labels").await?;
    for validator in VALIDATORS {
        let pod = stage.scene.pod(validator).await?;
        assert_ne!(pod.uid().unwrap_or_default(), before[validator].0);
        assert_eq!(pod.labels().get("team").map(String::as_str), Some("ledger"));
        let resources = pod.spec.unwrap().containers[0].resources.clone().unwrap();
        assert_eq!(resources.requests.unwrap()["memory"].0, "640Mi");
    }
    stage.finish().await
}

/// Drains a host as an administrator does; gives what kubectl said if it did not succeed.
async fn drain(host: &str, seconds: u32) -> (Cordon, Result<(), String>) {
    let line = ["drain", host, "--ignore-daemonsets", "--delete-emptydir-data", &format!("--timeout={seconds}s")]
        .map(str::to_owned);
    let cordon = Cordon::of(host);
    let run = tokio::process::Command::new("kubectl").args(line).output().await.expect("kubectl runs");
    let said = format!("{}{}", String::from_utf8_lossy(&run.stdout), String::from_utf8_lossy(&run.stderr));
    (cordon, if run.status.success() { Ok(()) } else { Err(said) })
}

/// Draining a host evicts one validator, and the disruption budget blocks the eviction of a second one.
pub(crate) async fn drain_two_hosts(stage: &mut Stage) -> Outcome {
    let (first, second) = ("demo-v1", "demo-v2");
    let hosts = (stage.scene.host_of(first).await?, stage.scene.host_of(second).await?);
    let uids = (stage.scene.pod_uid(first).await?, stage.scene.pod_uid(second).await?);
    stage.begin();
    let (drained, outcome) = drain(&hosts.0, 240).await;
    assert_eq!(outcome, Ok(()));
    stage
        .scene
        .wait("the evicted validator waits for its host", 60, || async {
            let pod = stage.scene.pod(first).await?;
            let waits =
                pod.uid().unwrap_or_default() != uids.0 && pod.spec.is_some_and(|spec| spec.node_name.is_none());
            Ok(if waits { Ok(()) } else { Err("it runs elsewhere, or is not back".to_owned()) })
        })
        .await?;

    // The budget keeps the second voter where it is.
    let (also_drained, outcome) = drain(&hosts.1, 10).await;
    let said = outcome.expect_err("two of four validators were taken down");
    assert!(said.contains("disruption budget"), "{said}");
    assert_eq!(stage.scene.pod_uid(second).await?, uids.1);
    stage.end("drain of a host, with another one attempted").await?;

    let before = stage.before(first);
    stage.begin();
    drop(also_drained);
    drop(drained);
    stage.recovers(&before, bizra_e2e::witness::Process::New, 90).await?;
    stage.end("drained host is back").await.map(drop)
}
