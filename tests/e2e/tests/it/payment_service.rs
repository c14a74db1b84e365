//! The sample with the payment service as a sidecar pays once, although its pod is deleted in between.

use std::net::SocketAddr;

use anyhow::{Context as _, Result, ensure};
use bizra_e2e::{
    process::Process,
    scenario::{Scenario, from_root, sample, small_network},
    testbed::NETWORK,
};
use k8s_openapi::api::{
    apps::v1::StatefulSet,
    core::v1::{Pod, Secret},
};
use kube::api::{DeleteParams, PostParams};
use serde_json::{Value, json};

use crate::changes::image;

const POD: &str = "shop-0";
const TOKEN: &str = "a-token-that-only-this-test-uses";
const RECIPIENT: &str = "bizra132yw8ht5p8cetl2jmvknewjawt9xwzdlrk2pyxlnwjyqrdq0dawq5dznpm";

/// Creates the sample with the account of the demo. The test takes the place of the application.
async fn create_shop(scenario: &Scenario) -> Result<()> {
    let key = std::fs::read_to_string(from_root("config/samples/demo-account.key"))?;
    for (name, file, content) in [("shop-key", "service.key", key.as_str()), ("shop-token", "service.token", TOKEN)] {
        let secret = serde_json::from_value(json!({"metadata": {"name": name}, "stringData": {file: content}}))?;
        scenario.api::<Secret>().create(&PostParams::default(), &secret).await?;
    }

    let mut shop = sample("payment-service")?;
    let (repository, tag) = image();
    let pod = &mut shop["spec"]["template"]["spec"];
    pod["initContainers"][0]["image"] = format!("{repository}:{tag}").into();
    // The Service could lead to a validator that the test pauses.
    let node = scenario.pod("demo-v0").await?.status.and_then(|status| status.pod_ip).context("demo-v0 has no IP")?;
    let node = SocketAddr::new(node.parse()?, bizra_proto::port::GRPC);
    pod["initContainers"][0]["env"][0]["value"] = format!("http://{node}").into();
    pod["containers"][0]["image"] = "localhost/pause:latest".into();
    pod["containers"][0]["imagePullPolicy"] = "IfNotPresent".into();
    scenario.api::<StatefulSet>().create(&PostParams::default(), &serde_json::from_value(shop)?).await?;
    Ok(())
}

/// Waits until a pod other than `previous_uid` is ready, and returns its UID.
async fn wait_for_pod(scenario: &Scenario, previous_uid: &str) -> Result<String> {
    let is_ready = || async {
        let pod = scenario.pod(POD).await?;
        let is_new = pod.metadata.uid.as_deref() != Some(previous_uid);
        Ok(if is_new && bizra_e2e::operator::is_ready(&pod) { Ok(()) } else { Err(format!("{:?}", pod.status)) })
    };
    scenario.wait("the application's pod is ready", 120, is_ready).await?;
    scenario.pod_uid(POD).await
}

/// Calls the service from the pod's network, like its application, and returns the body of the response.
async fn call(pod_uid: &str, path: &str, arguments: &[&str]) -> Result<Value> {
    let network = Process::of_pod(pod_uid, "bizra-node")?.network_namespace();
    let mut curl = tokio::process::Command::new("nsenter");
    curl.arg(format!("--net={}", network.display())).args(["curl", "--silent", "--show-error", "--noproxy", "*"]);
    curl.args(["--oauth2-bearer", TOKEN]).args(arguments).arg(format!("http://127.0.0.1:7600{path}"));

    let output = curl.output().await?;
    serde_json::from_slice(&output.stdout).with_context(|| format!("{output:?}"))
}

async fn request_payment(pod_uid: &str, key: &str, amount: &str) -> Result<Value> {
    let header = format!("Idempotency-Key: {key}");
    let body = json!({"recipient": RECIPIENT, "asset": 0, "amount": amount}).to_string();
    call(pod_uid, "/v1/payments?waitMilliseconds=3000", &["--header", &header, "--data", &body]).await
}

/// Repeats a request until the payment is applied, and returns it.
async fn pay(scenario: &Scenario, pod_uid: &str, key: &str, amount: &str) -> Result<Value> {
    let is_applied = || async {
        let response = request_payment(pod_uid, key, amount).await?;
        Ok(if response["state"] == "Applied" { Ok(()) } else { Err(response.to_string()) })
    };
    scenario.wait(&format!("{key} is applied"), 60, is_applied).await?;
    call(pod_uid, &format!("/v1/payments/{key}"), &[]).await
}

/// Stops the chain. It continues when the result is dropped.
async fn halt_chain(scenario: &Scenario) -> Result<Vec<Process>> {
    let mut paused = Vec::new();
    for validator in ["demo-v2", "demo-v3"] {
        let mut process = Process::of_pod(&scenario.pod_uid(validator).await?, "bizra-node")?;
        process.pause()?;
        paused.push(process);
    }
    Ok(paused)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes minutes; make test-all runs it"]
async fn a_sidecar_pays_once_although_its_pod_is_deleted() -> Result<()> {
    let scenario = Scenario::start("payment-service").await?;
    let mut network = small_network("payment-service-1")?;
    network["spec"]["genesis"] = sample("network-demo")?["spec"]["genesis"].take();
    scenario.apply(&network).await?;
    scenario.wait_ready(NETWORK, 120).await?;

    create_shop(&scenario).await?;
    let first_pod = wait_for_pod(&scenario, "").await?;
    let finished = pay(&scenario, &first_pod, "finished", "1").await?;

    let halted = halt_chain(&scenario).await?;
    let interrupted = request_payment(&first_pod, "interrupted", "10").await?;
    ensure!(interrupted["title"] == "OutcomeUnknown", "{interrupted}");
    let open = call(&first_pod, "/v1/open-payments", &[]).await?;
    ensure!(open["payments"][0]["key"] == "interrupted", "{open}");

    scenario.api::<Pod>().delete(POD, &DeleteParams::default().grace_period(1)).await?;
    let has_exited =
        || async { Ok(Process::of_pod(&first_pod, "bizra-node").map_or(Ok(()), |_| Err("it runs".into()))) };
    scenario.wait("the sidecar has exited", 30, has_exited).await?;
    drop(halted);

    let second_pod = wait_for_pod(&scenario, &first_pod).await?;
    assert_eq!(pay(&scenario, &second_pod, "finished", "1").await?, finished);
    pay(&scenario, &second_pod, "interrupted", "10").await?;
    // Payments are applied in order, so a repetition of an earlier one would precede this one.
    let last = pay(&scenario, &second_pod, "last", "100").await?;

    scenario.wait_height("demo-v0", last["height"].as_u64().context("no height")?, 30).await?;
    assert_eq!(scenario.query("demo-v0", &format!("/v1/accounts/{RECIPIENT}")).await?["balance"], "111");
    scenario.remove().await
}
