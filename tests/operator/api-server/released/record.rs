//! `record-resources COMMIT DIRECTORY`: runs a released operator with its own CRDs and simulated nodes, and prints the
//! objects that it writes. `record.sh` runs it, and `it/released.rs` reads the result, which has these fields:
//!
//! | Field | Contents |
//! | --- | --- |
//! | `objects` | The objects of a healthy Network in the namespace `released-COMMIT`, by plural and name |
//! | `secrets` | The Secrets in the operator's namespace at that time; their keys are test data |
//! | `samples` | Each version of a custom resource that has a field which no earlier one of its kind had |
//!
//! Every release gets the same specs. Its CRDs drop the fields that it does not have.

#![allow(clippy::unwrap_used, clippy::expect_used)]

use std::{
    collections::BTreeSet,
    path::Path,
    sync::{Arc, Mutex},
};

use bizra_test_kubernetes::{
    cluster::{Additions, Cluster, OPERATOR_NAMESPACE, OPERATOR_TOKEN, define_all, start_addon},
    incidents::api::{ClusterState, Objects, Request, condition, items, of, text},
    scenario::eventually,
    simulation::{Background, Damage},
    task::AbortOnDrop,
};
use bizra_test_support::free_port;
use serde_json::{Value, json};

const CUSTOM: [&str; 4] = ["networks", "nodepools", "bizranodes", "validators"];
const ACCOUNT: &str = "8a88e3dd7409f195fd52db2d3cba5d72ca6709bf1d94121bf3748801b40f6f5c";

/// Keeps the versions of custom resources that show new fields.
#[derive(Default)]
struct Samples {
    fields: BTreeSet<String>,
    objects: Vec<Value>,
}

impl Samples {
    fn offer(&mut self, object: Value) {
        let known = self.fields.len();
        for part in ["spec", "status"] {
            self.add_fields(&format!("{}.{part}", text(&object, "/kind")), &object[part]);
        }
        if self.fields.len() > known {
            self.objects.push(without_managers(object));
        }
    }

    fn add_fields(&mut self, path: &str, value: &Value) {
        self.fields.insert(path.to_owned());
        for item in items(value) {
            self.add_fields(path, item);
        }
        for (name, field) in value.as_object().into_iter().flatten() {
            self.add_fields(&format!("{path}.{name}"), field);
        }
    }
}

fn without_managers(mut object: Value) -> Value {
    object["metadata"].as_object_mut().unwrap().remove("managedFields");
    object
}

/// A released operator's namespace.
struct Recorder {
    api: Objects,
    simulation: Background,
    samples: Arc<Mutex<Samples>>,
}

impl Recorder {
    async fn create(&self, kind: &str, name: &str, spec: Value) {
        let object = json!({"apiVersion": "bizra.io/v1alpha1", "kind": kind, "metadata": {"name": name}, "spec": spec});
        self.api.send(vec![Request::create(&format!("{}s", kind.to_lowercase()), object)]).await;
    }

    async fn change_network(&self, spec: Value) {
        self.api.send(vec![Request::patch("networks/demo", json!({ "spec": spec }))]).await;
    }

    /// Waits until the objects pass the test. The annotation makes the operator reconcile without its periodic delay.
    async fn wait_until(&self, what: &str, test: impl Fn(&ClusterState) -> bool) {
        eprintln!("waiting until {what}");
        eventually(what, || async {
            let state = self.api.read_kinds(&[&CUSTOM[..], &["persistentvolumeclaims"]].concat()).await.unwrap();
            if test(&state) {
                return Ok(());
            }

            let note = json!({"metadata": {"annotations": {"test.bizra.io/height": self.simulation.lock().height().to_string()}}});
            self.api.send(["networks/demo", "bizranodes/demo-v1"].map(|key| Request::patch(key, note.clone())).into()).await;
            tokio::time::sleep(std::time::Duration::from_secs(1)).await;
            let reasons = state.iter().map(|(key, object)| format!("{key}: {}", condition(object, "Ready").1));
            Err(reasons.collect::<Vec<_>>().join(", "))
        })
        .await;
    }

    /// Waits until the Network is at its spec, and all its objects are ready.
    async fn wait_until_ready(&self) {
        self.wait_until("the network is ready", |state| {
            let network = &state["networks/demo"];
            let is_ready = |object: &&Value| condition(object, "Ready").0 == "True";
            network["status"]["observedGeneration"] == network["metadata"]["generation"]
                && network["status"]["goodRevision"] == network["status"]["revision"]
                && is_ready(&network)
                && of(state, "validators").filter(is_ready).count() == 4
                && of(state, "bizranodes").chain(of(state, "nodepools")).all(|object| is_ready(&object))
        })
        .await;
    }

    async fn wait_for_field(&self, field: &str) {
        self.wait_until(&format!("{field} is set"), |_| self.samples.lock().unwrap().fields.contains(field)).await;
    }

    /// Creates all four kinds, and lets the operator grow a volume.
    async fn create_network(&self) {
        let class =
            json!({"metadata": {"name": "growing"}, "provisioner": "test.bizra.io/none", "allowVolumeExpansion": true});
        self.api.send(vec![Request::create("storageclasses", class)]).await;

        let growth = json!({"thresholdPercent": 80, "stepPercent": 50, "limit": "3Gi", "coolDownSeconds": 10});
        let parameters = json!({"epochBlocks": 64, "unbondingEpochs": 100, "stakePerPower": 500, "slashPerMille": 20});
        let spec = json!({
            "chainId": "demo-1",
            "genesis": {"accounts": [{"address": ACCOUNT, "balance": "1000000"}], "parameters": parameters},
            "storage": {"className": "growing", "size": "2048Mi", "autoGrow": growth},
            "resources": {"requests": {"cpu": "0.5"}, "limits": {"memory": "1024Mi"}},
            "pod": {"labels": {"example.com/team": "ledger"}, "annotations": {"example.com/note": "März"}},
            "inheritedMetadata": {"labels": {"example.com/cost": "17"}, "annotations": {"example.com/owner": "ops"}},
            "tolerations": [{"key": "dedicated", "operator": "Exists", "effect": "NoSchedule"}],
            "hostSpread": "Preferred",
            "log": "info",
            "updateSoakSeconds": 0,
        });
        self.create("Network", "demo", spec).await;
        self.create("NodePool", "readers", json!({"networkRef": {"name": "demo"}, "replicas": 1})).await;
        self.create("BizraNode", "watcher", json!({"networkRef": {"name": "demo"}})).await;
        self.wait_until_ready().await;

        self.simulation.lock().faults.usage_percent.insert("demo-v1".to_owned(), 85);
        self.wait_until("a volume has grown", |state| {
            text(&state["persistentvolumeclaims/demo-v1-data"], "/status/capacity/storage") == "3Gi"
        })
        .await;
        self.simulation.lock().faults.usage_percent.clear();
        self.wait_until_ready().await;
    }

    /// Causes the states that have further status fields.
    async fn cause_incidents(&self) {
        self.change_network(json!({"validators": 5})).await;
        self.wait_until("the fifth validator is active", |state| {
            state.get("validators/demo-v4").is_some_and(|validator| condition(validator, "Ready").0 == "True")
        })
        .await;

        self.simulation.lock().faults.damage.insert("demo-v1".to_owned(), Damage::Corrupt);
        self.wait_for_field("BizraNode.status.repair").await;
        self.wait_for_field("Network.status.permit").await;

        self.simulation.lock().equivocate("demo-v2");
        self.wait_for_field("Network.status.jailings").await;

        self.change_network(json!({
            "backup": {"url": "s3://ledger/prod", "secret": {"name": "bucket"}},
            "projections": [{"name": "sql", "sink": "PostgreSQL", "secret": {"name": "store"}}],
            "gateway": {
                "tls": {"secret": {"name": "tls"}},
                "authentication": {"issuer": "https://id.example", "audiences": ["bizra"], "jwksUri": "https://id.example/keys"},
                "rateLimit": {"requestsPerMinute": 500},
            },
            "peering": {"advertiseAddress": "{node}.example:7101", "allowedCIDRs": ["192.0.2.0/24"]},
            "members": [{"owner": ACCOUNT, "powerMax": 1}],
            "capacity": {"entryPrice": "2"},
            "minimumFee": "1",
            "retention": {"blocks": 100_000},
            "image": {"repository": "localhost/bizra", "tag": "next"},
        }))
        .await;
        self.wait_until("the operator has read the last change", |state| {
            let network = &state["networks/demo"];
            network["status"]["observedGeneration"] == network["metadata"]["generation"]
        })
        .await;
    }
}

async fn record(cluster: &Cluster, commit: &str, released: &Path) -> Value {
    let api = Objects { client: cluster.admin(), namespace: format!("released-{commit}") };
    define_all(&api.client, &released.join("crds")).await;
    api.send(vec![Request::create("/api/v1/namespaces", json!({"metadata": {"name": api.namespace}}))]).await;

    let samples = Arc::new(Mutex::new(Samples::default()));
    let _watches = CUSTOM.map(|plural| {
        let api = api.clone();
        let samples = Arc::clone(&samples);
        let offer =
            move |_, object: Option<Value>| object.into_iter().for_each(|one| samples.lock().unwrap().offer(one));
        AbortOnDrop(tokio::spawn(async move { api.watch(plural, offer).await }))
    });

    let kubeconfig = cluster.folder().join("operator.kubeconfig");
    std::fs::write(&kubeconfig, cluster.kubeconfig(OPERATOR_TOKEN)).unwrap();
    let line = format!(
        "run --http-addr=127.0.0.1:{} --namespaces={} --leader-election=false --probe-interval-seconds=1",
        free_port(),
        api.namespace
    );
    let arguments: Vec<&str> = line.split(' ').collect();
    let variables = [("KUBECONFIG", kubeconfig.to_str().unwrap())];
    let _operator = start_addon("released-operator", &variables, &released.join("bizra-operator"), &arguments);

    let simulation = Background::with_chain(cluster.admin(), &api.namespace);
    let recorder = Recorder { api, simulation, samples };
    recorder.create_network().await;
    let read = async |api: Objects, plurals: &[&str]| -> ClusterState {
        let state = api.read_kinds(plurals).await.unwrap();
        state.into_iter().map(|(key, object)| (key, without_managers(object))).collect()
    };
    let plurals = [&CUSTOM[..], &["persistentvolumeclaims", "configmaps", "secrets", "services"]].concat();
    let objects = read(recorder.api.clone(), &plurals).await;
    let secrets =
        read(Objects { client: cluster.admin(), namespace: OPERATOR_NAMESPACE.to_owned() }, &["secrets"]).await;

    recorder.cause_incidents().await;
    json!({"objects": objects, "secrets": secrets, "samples": recorder.samples.lock().unwrap().objects})
}

fn main() {
    let [_, commit, released] = std::env::args().collect::<Vec<_>>().try_into().expect("a commit and a directory");

    // Release 0.1.0 cannot start if the API server offers streaming lists but its etcd is too old for them.
    let api_server = |_: &Path| vec!["--feature-gates=WatchList=false".to_owned()];
    let cluster = Cluster::start(&Additions { api_server: Some(api_server), ..Additions::default() });
    let recording = tokio::runtime::Runtime::new().unwrap().block_on(record(&cluster, &commit, Path::new(&released)));
    cluster.stop();
    println!("{recording:#}");
}
