//! A network whose chain is also in a database and on topics of somebody else's.

use std::net::{IpAddr, Ipv4Addr, UdpSocket};

use bizra_e2e::{
    scene::{Scene, SceneError, small_network},
    stage::NETWORK,
};
use bizra_operator::api::Network;
use bizra_projections::{Kafka, PASSWORD, Postgres};
use k8s_openapi::api::{apps::v1::Deployment, core::v1::Secret};
use kube::api::{Patch, PatchParams};
use serde_json::{Value, json};
use tokio_postgres::NoTls;

type Outcome = Result<(), SceneError>;

/// An address of this machine that pods reach: the one from which it reaches their hosts.
fn own_address(of_a_host: &str) -> Ipv4Addr {
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).unwrap();
    socket.connect(of_a_host).unwrap();
    match socket.local_addr().unwrap().ip() {
        IpAddr::V4(address) => address,
        IpAddr::V6(_) => unreachable!("a socket of the fourth version"),
    }
}

async fn apply_secret(scene: &Scene, name: &str, data: Value) -> Outcome {
    let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": data});
    scene.api::<Secret>().patch(name, &PatchParams::apply("e2e").force(), &Patch::Apply(&secret)).await?;
    Ok(())
}

async fn tell(scene: &Scene, url: &str, ca: &str) -> Outcome {
    apply_secret(scene, "chain-store", json!({"url": format!("{url}?sslmode=require"), "ca.crt": ca})).await
}

/// Waits until the network says this of its projections.
async fn wait_said(scene: &Scene, reason: &str, words: &str) -> Outcome {
    scene
        .wait(&format!("the condition says {reason}: {words}"), 120, || async {
            let status = scene.api::<Network>().get(NETWORK).await?.status.unwrap_or_default();
            let said = status.conditions.into_iter().find(|condition| condition.type_ == "ProjectionsReady");
            let is_said = said.as_ref().is_some_and(|said| said.reason == reason && said.message.contains(words));
            Ok(if is_said { Ok(()) } else { Err(format!("{said:?}")) })
        })
        .await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_chain_is_in_a_database_as_soon_as_the_password_is_right() -> Outcome {
    let scene = Scene::start("read-models").await?;
    let mut network = small_network("read-models-1")?;
    network["spec"]["service"] = json!({"type": "NodePort"});
    network["spec"]["projections"] = json!([{
        "name": "sql", "sink": "PostgreSQL", "secret": {"name": "chain-store"},
        "resources": {"requests": {"cpu": "0.02", "memory": "64Mi"}},
    }]);
    scene.apply(&network).await?;
    scene.wait_ready(NETWORK, 120).await?;
    wait_said(&scene, "Failing", "chain-store").await?;

    let hosts = scene.service_urls(NETWORK, "http").await?;
    let address = own_address(hosts[0].trim_start_matches("http://"));
    let database = tokio::task::block_in_place(|| Postgres::start_at(address));
    let ca = std::fs::read_to_string(database.ca()).unwrap();
    tell(&scene, &database.url().replace(PASSWORD, "wrong"), &ca).await?;
    wait_said(&scene, "Failing", "password authentication failed").await?;

    tell(&scene, &database.url(), &ca).await?;
    wait_said(&scene, "NoFullNode", "NodePool").await?;
    scene.apply_readers(json!({"replicas": 1})).await?;
    wait_said(&scene, "InSync", "all projections").await?;

    let (client, connection) = tokio_postgres::connect(&database.url(), NoTls).await.unwrap();
    tokio::spawn(connection);
    let sql = network["spec"]["projections"][0].clone();
    let kafka = tokio::task::block_in_place(|| Kafka::start_at(address, "read-models-1"));
    let settings = kafka.tls_settings("/etc/bizra/store/ca.crt");
    let authority = std::fs::read_to_string(kafka.ca()).unwrap();
    apply_secret(&scene, "brokers", json!({"client.properties": settings, "ca.crt": authority})).await?;
    let topics = json!({
        "name": "events", "sink": "Kafka", "secret": {"name": "brokers"}, "resources": sql["resources"],
    });
    let both = Patch::Merge(json!({"spec": {"projections": [sql, topics]}}));
    scene.api::<Network>().patch(NETWORK, &PatchParams::default(), &both).await?;
    scene
        .wait("the topics have the chain", 90, || async {
            let height = tokio::task::block_in_place(|| kafka.progress());
            Ok(if height > 10 { Ok(()) } else { Err(format!("they are at height {height}")) })
        })
        .await?;

    let whole = "SELECT count(*), max(height), (SELECT height FROM bizra.watermark) FROM bizra.blocks";
    let row = client.query_one(whole, &[]).await.unwrap();
    let heights: [i64; 3] = [row.get(0), row.get(1), row.get(2)];
    assert!(heights[0] > 10 && heights == [heights[0]; 3], "{heights:?}");

    let history = format!("/v1/accounts/{}/transactions", "07".repeat(32));
    scene
        .wait("the full node knows what accounts did", 60, || async {
            let answer = scene.ask("readers-0", &history).await;
            let is_known = answer.as_ref().is_ok_and(|answer| answer["height"].as_i64() >= Some(heights[0]));
            Ok(if is_known { Ok(()) } else { Err(format!("{answer:?}")) })
        })
        .await?;

    let without = Patch::Merge(json!({"spec": {"projections": Value::Null}}));
    scene.api::<Network>().patch(NETWORK, &PatchParams::default(), &without).await?;
    scene
        .wait("nothing is left of the projection", 60, || async {
            let left = scene.names::<Deployment>().await?;
            Ok(if left.is_empty() { Ok(()) } else { Err(left.join(", ")) })
        })
        .await?;
    scene.remove().await
}
