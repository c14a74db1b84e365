//! Every panel of every dashboard shows something of networks on the cluster. With `PICTURES=folder` the dashboards are drawn there.

use std::time::{Duration, Instant};

use bizra_e2e::{
    process::Process,
    scene::SceneError,
    stage::NETWORK,
    traffic::Traffic,
    volume::Volume,
    watch::{lose, watch, watched_network},
};
use bizra_edge::Client;
use bizra_monitoring_tests::dashboard::{draw, read};
use serde_json::json;

/// What the pictures show.
const SECONDS: u64 = 420;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes minutes; make test-all runs it"]
async fn every_panel_of_every_dashboard_shows_something_of_a_network_on_the_cluster() -> Result<(), SceneError> {
    let scene = watched_network("dashboards").await?;
    scene.apply_readers(json!({"replicas": 1})).await?;
    scene.wait_node_ready("readers-0", 120).await?;
    let prometheus = watch("5s", None).await?;
    let begun = Instant::now();
    let load = Traffic::start(&scene.service_urls(NETWORK, "grpc").await?);
    // One that is refused.
    let address = scene.service_urls(NETWORK, "http").await?.remove(0).replace("http://", "");
    let mut client = Client::new(address.parse().unwrap(), None);
    let headers = [("content-type", "application/octet-stream")];
    let refused = client.ask(http::Method::POST, "/v1/transactions", &headers, "no transaction").await.unwrap();
    assert_eq!(refused.status, 400, "{}", refused.body);

    tokio::time::sleep(Duration::from_secs(90)).await;
    let reader = Process::of_pod(&scene.pod_uid("readers-0").await?, "bizra-node")?;
    Volume::of(&reader).damage_database()?;
    reader.kill()?;
    tokio::time::sleep(Duration::from_mins(1)).await;
    let cordon = lose(&scene, &["demo-v3"]).await?;
    tokio::time::sleep(Duration::from_mins(1)).await;
    drop(cordon);
    tokio::time::sleep(Duration::from_secs(SECONDS).saturating_sub(begun.elapsed())).await;
    load.stop();

    let pictures = std::env::var_os("PICTURES").map(std::path::PathBuf::from);
    let mut empty = Vec::new();
    for name in ["network", "node", "operator"] {
        let dashboard = read(name, &scene.namespace);
        let expressions = dashboard.panels.iter().flat_map(|panel| &panel.targets).map(|(expression, _)| expression);
        let silent = expressions.filter(|expression| prometheus.ask_range(expression, SECONDS).1.is_empty());
        empty.extend(silent.cloned());
        if let Some(folder) = &pictures {
            let picture = draw(&dashboard, &prometheus, SECONDS);
            std::fs::write(folder.join(format!("dashboard-{name}.svg")), picture).unwrap();
        }
    }
    assert!(empty.is_empty(), "these show nothing: {empty:#?}");
    scene.remove().await
}
