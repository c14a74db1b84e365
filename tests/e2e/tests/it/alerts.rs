//! A real Prometheus, set up as the page on monitoring says, and a real Alertmanager watch networks on the cluster. Nothing alerts while all is
//! well and under load; then things break that a person has to mend, each brings its alert in time, and that goes when they are mended.

use std::time::{Duration, Instant, SystemTime};

use bizra_e2e::{
    operator,
    process::Process,
    scene::{Scene, SceneError},
    stage::NETWORK,
    traffic::Traffic,
    volume::Volume,
    watch::{lose, roomy_storage, watch, watched_network},
};
use bizra_monitoring_tests::{Alertmanager, Prometheus};
use bizra_operator::{
    api::{BizraNode, Network},
    certificates::{Authority, NodeNames},
    resources::{config_map, names},
};
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::{
    Api, ResourceExt as _,
    api::{Patch, PatchParams},
};
use serde_json::json;

type Outcome = Result<(), SceneError>;

/// How often everything is looked at, as is usual.
const INTERVAL: &str = "15s";
/// Until a change is scraped, judged and told.
const DELAY: Duration = Duration::from_secs(75);
/// An alert that looks at five minutes goes after those.
const GONE: Duration = Duration::from_mins(8);

const DAY: u64 = 86_400;

/// An alert that has to come: its name, a label of it, and after how many minutes by the rules.
type Expected<'a> = (&'a str, (&'a str, &'a str), u64);

/// Whoever watches.
struct Watch {
    alertmanager: Alertmanager,
    _prometheus: Prometheus,
}

impl Watch {
    async fn start() -> Result<Self, SceneError> {
        let alertmanager = Alertmanager::start();
        let prometheus = watch(INTERVAL, Some(&alertmanager)).await?;
        Ok(Self { alertmanager, _prometheus: prometheus })
    }

    fn has(&self, (name, (label, value), _): &Expected<'_>) -> bool {
        self.alertmanager.alerts().iter().any(|alert| alert["alertname"] == *name && alert[label] == *value)
    }

    /// Waits until all have come, each in its time.
    async fn come(&self, since: Instant, expected: &[Expected<'_>]) {
        let mut missing = expected.to_vec();
        while !missing.is_empty() {
            tokio::time::sleep(Duration::from_secs(5)).await;
            let took = since.elapsed();
            missing.retain(|alert| {
                let has_come = self.has(alert);
                if has_come {
                    println!("{} came after {} s; the rule says {} min", alert.0, took.as_secs(), alert.2);
                }
                let latest = Duration::from_mins(alert.2) + DELAY;
                assert!(has_come || took < latest, "no {alert:?} after {took:?}: {:#?}", self.alertmanager.alerts());
                !has_come
            });
        }
    }

    /// Waits until all have gone.
    async fn go(&self, alerts: &[Expected<'_>]) {
        let since = Instant::now();
        let mut left = alerts.to_vec();
        while !left.is_empty() {
            tokio::time::sleep(Duration::from_secs(5)).await;
            left.retain(|alert| {
                let is_there = self.has(alert);
                if !is_there {
                    println!("{} went {} s after the end of its reason", alert.0, since.elapsed().as_secs());
                }
                assert!(!is_there || since.elapsed() < GONE, "{alert:?} stays");
                is_there
            });
        }
    }
}

/// Gives a node a certificate that ends in five days.
async fn age_certificate(scene: &Scene, node: &str) -> Outcome {
    let network = scene.api::<Network>().get(NETWORK).await?;
    let secrets = Api::<Secret>::namespaced(scene.client.clone(), operator::NAMESPACE);
    let secret = secrets.get(&names::authority(&network.uid().unwrap(), 1)).await?;
    let parts = secret.data.unwrap_or_default().into_iter().map(|(name, part)| (name, part.0)).collect();
    let authority = Authority::from_data(&parts).unwrap();
    let request = scene.api::<BizraNode>().get(node).await?.status.unwrap().certificate_request.unwrap();
    let made = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs() - 85 * DAY;
    let called = NodeNames { node, network: NETWORK, namespace: &scene.namespace };
    let certificate = authority.sign(&request, &called, Duration::from_secs(90 * DAY), made).unwrap();
    let patch = json!({"data": {config_map::certificate_key(node): certificate}});
    let maps = scene.api::<ConfigMap>();
    maps.patch(&names::certificates(NETWORK), &PatchParams::default(), &Patch::Merge(patch)).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "half an hour and QUIET minutes; make test-all runs it"]
async fn each_fault_brings_its_alert_in_time_and_nothing_else_does() -> Outcome {
    let quiet: u64 = std::env::var("QUIET").ok().and_then(|minutes| minutes.parse().ok()).unwrap_or(60);
    let (steady, halting) = (watched_network("alerts-steady").await?, watched_network("alerts-halting").await?);
    steady.apply_readers(json!({"replicas": 1, "storage": roomy_storage()})).await?;
    steady.wait_node_ready("readers-0", 120).await?;
    let watch = Watch::start().await?;

    let load = Traffic::start(&steady.service_urls(NETWORK, "grpc").await?);
    let end = Instant::now() + Duration::from_mins(quiet);
    while Instant::now() < end {
        tokio::time::sleep(Duration::from_secs(15)).await;
        let alerts = watch.alertmanager.alerts();
        assert!(alerts.is_empty(), "{:?} before the end of the quiet time: {alerts:#?}", end - Instant::now());
    }
    println!("no alert in {quiet} min, {} transactions applied", load.tally().applied);
    load.stop();

    let (first, second) = (steady.namespace.as_str(), halting.namespace.as_str());
    let begun = Instant::now();
    let cordons = [lose(&halting, &["demo-v1", "demo-v2"]).await?, lose(&steady, &["demo-v3"]).await?];
    let volume = Volume::of(&Process::of_pod(&steady.pod_uid("readers-0").await?, "bizra-node")?);
    volume.leave(4)?;
    let faults = [
        ("BizraChainUnavailable", ("namespace", second), 0),
        ("BizraQuorumLost", ("namespace", second), 5),
        ("BizraChainNoMargin", ("namespace", first), 5),
        ("BizraVolumeFilling", ("pod", "readers-0"), 10),
    ];
    watch.come(begun, &faults).await;
    drop(cordons);
    volume.drain()?;
    watch.go(&faults).await;

    let begun = Instant::now();
    operator::scale(&steady, 0).await?;
    age_certificate(&steady, "readers-0").await?;
    let faults =
        [("BizraCertificateExpiring", ("pod", "readers-0"), 10), ("BizraOperatorAbsent", ("severity", "warning"), 15)];
    // A changed map reaches its pods within a minute and a half.
    watch.come(begun + Duration::from_secs(90), &faults).await;
    operator::scale(&steady, 1).await?;
    watch.go(&faults).await;
    halting.remove().await?;
    steady.remove().await
}
