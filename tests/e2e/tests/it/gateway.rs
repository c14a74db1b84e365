//! Clients behind a gateway: payments go on, and become final once, whatever dies between them and the chain.

use bizra_e2e::{
    operator::is_ready,
    payments::{self, Payments},
    process::Process,
    scene::{Scene, SceneError, small_network},
    stage::{NETWORK, VALIDATORS},
};
use bizra_operator::api::{Network, NodePool};
use k8s_openapi::api::{apps::v1::Deployment, core::v1::Pod};
use kube::{
    ResourceExt as _,
    api::{DeleteParams, ListParams, Patch, PatchParams},
};
use serde_json::{Value, json};

type Outcome = Result<(), SceneError>;

/// Waits until the pool has that many nodes in sync.
async fn scale(scene: &Scene, replicas: i32) -> Outcome {
    let patch = Patch::Merge(json!({"spec": {"replicas": replicas}}));
    scene.api::<NodePool>().patch("readers", &PatchParams::default(), &patch).await?;
    scene
        .wait(&format!("the pool has {replicas} nodes in sync"), 180, || async {
            let status = scene.api::<NodePool>().get("readers").await?.status.unwrap_or_default();
            let is_there = (status.replicas, status.ready_replicas) == (replicas, replicas);
            Ok(if is_there { Ok(()) } else { Err(format!("{status:?}")) })
        })
        .await
}

async fn wait_deployed(scene: &Scene, name: &str) -> Outcome {
    scene
        .wait(&format!("{name} is complete"), 90, || async {
            let deployment = scene.api::<Deployment>().get(name).await?;
            let wanted = deployment.spec.replicas;
            let status = deployment.status.unwrap_or_default();
            let is_there = status.available_replicas == wanted && status.updated_replicas == wanted;
            Ok(if is_there { Ok(()) } else { Err(format!("{status:?}")) })
        })
        .await
}

/// Kills every pod of a Deployment, one after the other, each when the ones before are replaced.
async fn kill_all(scene: &Scene, app: &str) -> Outcome {
    let selector = ListParams::default().labels(&format!("app.kubernetes.io/name={app}"));
    let now = DeleteParams { grace_period_seconds: Some(0), ..DeleteParams::default() };
    let pods = scene.api::<Pod>();
    let all = pods.list(&selector).await?.items;
    for pod in &all {
        pods.delete(&pod.name_any(), &now).await?;
        // The Deployment's status does not know yet.
        scene
            .wait(&format!("{} is replaced", pod.name_any()), 90, || async {
                let others = pods.list(&selector).await?.items;
                let ready = others.iter().filter(|other| other.uid() != pod.uid() && is_ready(other)).count();
                Ok(if ready == all.len() { Ok(()) } else { Err(format!("{ready} of {} are ready", all.len())) })
            })
            .await?;
    }
    Ok(())
}

async fn kill_node(scene: &Scene, node: &str) -> Outcome {
    let restarts = async || {
        let containers = scene.pod(node).await?.status.and_then(|status| status.container_statuses).unwrap_or_default();
        Ok::<_, SceneError>(containers.first().map(|container| (container.restart_count, container.ready)))
    };
    let before = restarts().await?.unwrap_or_default().0;
    Process::of_pod(&scene.pod_uid(node).await?, "bizra-node")?.kill()?;
    let is_restarted = || async {
        let now = restarts().await?;
        Ok(if now.is_some_and(|(count, ready)| count > before && ready) { Ok(()) } else { Err(format!("{now:?}")) })
    };
    scene.wait(&format!("{node} has restarted"), 90, is_restarted).await?;
    scene.wait_node_ready(node, 90).await
}

/// Payments a second, and full nodes at first and at the most.
async fn play(name: &str, rate: u32, few: i32, many: i32) -> Outcome {
    let scene = Scene::start(name).await?;
    let chain_id = format!("{name}-1");
    let image = json!({"repository": "localhost/bizra-edge", "tag": "dev"});
    let mut network = small_network(&chain_id)?;
    network["spec"]["genesis"] = json!({"accounts": payments::accounts()});
    network["spec"]["service"] = json!({"type": "NodePort", "backends": "FullNodes"});
    scene.apply(&network).await?;
    scene.apply_readers(json!({"replicas": few, "hostSpread": "Preferred"})).await?;
    scene.wait_ready(NETWORK, 120).await?;
    scale(&scene, few).await?;

    // The gateway comes to a network that is in use: until it serves, clients are answered by the nodes.
    let urls = scene.service_urls(NETWORK, "http").await?;
    let addresses: Vec<_> = urls.iter().map(|url| url.trim_start_matches("http://").parse().unwrap()).collect();
    let payments = Payments::start(&chain_id, &addresses, rate)?;
    network["spec"]["gateway"] = json!({
        "image": image,
        "resources": {"requests": {"cpu": "0.05", "memory": "128Mi"}},
        "rateLimit": {"image": image, "redisImage": image, "requestsPerMinute": 10_000_000},
    });
    scene.apply(&network).await?;
    scene.wait_condition(NETWORK, "GatewayReady", "Serving", 90).await?;
    for deployment in ["demo-gateway", "demo-ratelimit", "demo-redis"] {
        wait_deployed(&scene, deployment).await?;
    }
    scene
        .wait("clients meet the gateway", 30, || async {
            let mut client = bizra_edge::Client::new(addresses[0], None);
            let answer = client.ask(http::Method::GET, "/v1/chain", &[], "").await.map_err(SceneError::Unexpected)?;
            Ok(if answer.header("x-trace-id").is_empty() { Err("a node answers".to_owned()) } else { Ok(()) })
        })
        .await?;

    scale(&scene, many).await?;
    for node in 0..many {
        kill_node(&scene, &format!("readers-{node}")).await?;
    }
    kill_node(&scene, VALIDATORS[0]).await?;
    if many > few {
        for validator in &VALIDATORS[1..] {
            kill_node(&scene, validator).await?;
        }
    }
    kill_all(&scene, "bizra-gateway").await?;
    kill_all(&scene, "bizra-redis").await?;
    kill_all(&scene, "bizra-rate-limit").await?;
    scale(&scene, few).await?;

    // And it goes again, and nobody is left without an answer.
    let without = Patch::Merge(json!({"spec": {"gateway": Value::Null}}));
    scene.api::<Network>().patch(NETWORK, &PatchParams::default(), &without).await?;
    scene
        .wait("nothing is left of the gateway", 60, || async {
            let left = scene.names::<Deployment>().await?;
            Ok(if left.is_empty() { Ok(()) } else { Err(left.join(", ")) })
        })
        .await?;
    let before = payments.taken();
    scene
        .wait("payments go on without it", 30, || async {
            let more = payments.taken() - before;
            Ok(if more > u64::from(rate) { Ok(()) } else { Err(format!("{more} more")) })
        })
        .await?;
    let tally = payments.finish(&scene, VALIDATORS[0]).await?;
    println!(
        "{} payments taken and final, each once; {} attempts repeated, the longest payment {:.2} s; no answer to questions for {:.2} s at most",
        tally.taken,
        tally.repeated,
        tally.longest.as_secs_f64(),
        tally.blind.as_secs_f64()
    );
    assert!(tally.queries_failed * 4 < tally.queries_served, "more than a fifth of the queries failed: {tally:?}");
    scene.remove().await
}

#[tokio::test(flavor = "multi_thread")]
async fn payments_go_on_and_are_final_once_whatever_dies_behind_a_gateway() -> Outcome {
    play("gateway", 100, 2, 2).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes ten minutes and six full nodes; make test-all runs it"]
async fn a_pool_grows_and_shrinks_under_500_payments_a_second_while_every_part_is_killed_once() -> Outcome {
    play("service", 500, 2, 6).await
}
