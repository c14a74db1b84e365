//! The current CRDs and operator read the objects that released operators wrote. `released/record.rs` describes them.

use std::process::Command;

use bizra_operator::{
    api::{BizraNode, Network, NodePool, Validator, condition},
    resources::{labels, names},
};
use bizra_test_kubernetes::{
    cluster::OPERATOR_NAMESPACE,
    incidents::api::{ClusterState, Objects, Request, items, name, of, text, uid},
    scenario::Scenario,
    simulation::{Background, KEY_SEED},
};
use bizra_test_support::repository;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::{Value, json};

const RECORDINGS: &str = "tests/operator/api-server/released";

/// The recorded kinds. Each refers only to the UIDs of earlier ones, except in a status.
const PLURALS: [&str; 7] =
    ["networks", "nodepools", "validators", "bizranodes", "persistentvolumeclaims", "configmaps", "secrets"];

#[derive(Deserialize)]
struct Recording {
    objects: ClusterState,
    secrets: ClusterState,
    samples: Vec<Value>,
}

/// Returns the commits of the recorded releases.
fn releases() -> Vec<String> {
    let files = std::fs::read_dir(repository().join(RECORDINGS)).unwrap().map(|file| file.unwrap().file_name());
    let commits: Vec<_> = files.filter_map(|file| Some(file.to_str()?.strip_suffix(".json.gz")?.to_owned())).collect();
    assert!(!commits.is_empty(), "{RECORDINGS} has no recording");
    commits
}

fn recording(commit: &str) -> Recording {
    let file = repository().join(format!("{RECORDINGS}/{commit}.json.gz"));
    let output = Command::new("gzip").arg("-dc").arg(file).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    serde_json::from_slice(&output.stdout).unwrap()
}

/// Returns the paths of the values in `before` that `now` lacks or has changed. Later versions may add fields.
fn losses(path: &str, before: &Value, now: &Value) -> Vec<String> {
    match before {
        Value::Object(fields) => {
            fields.iter().flat_map(|(name, field)| losses(&format!("{path}.{name}"), field, &now[name])).collect()
        }
        Value::Array(list) if list.len() == items(now).len() => {
            list.iter().zip(items(now)).flat_map(|(before, now)| losses(&format!("{path}[]"), before, now)).collect()
        }
        _ if before == now => Vec::new(),
        _ => vec![format!("{path}: {before} has become {now}")],
    }
}

fn assert_keeps(what: &str, before: &Value, now: &Value, pointers: &[&str]) {
    for pointer in pointers {
        let [before, now] = [before, now].map(|object| object.pointer(pointer).unwrap_or(&Value::Null));
        let lost = if before.is_null() { Vec::new() } else { losses(pointer, before, now) };
        assert!(lost.is_empty(), "{what}: {lost:#?}");
    }
}

/// Returns the object as the operator would write it after reading it.
fn through_types(object: &Value) -> Value {
    fn convert<K: DeserializeOwned + Serialize>(object: &Value) -> Value {
        serde_json::to_value(serde_json::from_value::<K>(object.clone()).unwrap()).unwrap()
    }
    match text(object, "/kind") {
        "Network" => convert::<Network>(object),
        "NodePool" => convert::<NodePool>(object),
        "BizraNode" => convert::<BizraNode>(object),
        "Validator" => convert::<Validator>(object),
        other => panic!("{other} is no custom resource"),
    }
}

/// Creates an object without its status, and returns it as the API server has stored it.
async fn create(api: &Objects, plural: &str, object: &Value) -> Value {
    let mut object = object.clone();
    for field in ["uid", "resourceVersion", "creationTimestamp", "generation"] {
        object["metadata"].as_object_mut().unwrap().remove(field);
    }
    object["metadata"]["namespace"] = json!(api.namespace);

    let key = format!("{plural}/{}", name(&object));
    api.send(vec![Request::create(plural, object)]).await;
    api.list(&key).await.unwrap()
}

async fn write_status(api: &Objects, key: &str, object: &Value) {
    if let Some(status) = object.get("status") {
        api.send(vec![Request::patch(&format!("{key}/status"), json!({ "status": status }))]).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_crds_and_the_operators_types_keep_every_field_of_released_resources() {
    for commit in &releases() {
        let scenario = Scenario::new(&format!("samples-{commit}")).await;
        let api = Objects { client: scenario.admin, namespace: scenario.namespace };
        let samples = recording(commit).samples;
        for kind in ["Network", "NodePool", "BizraNode", "Validator"] {
            let has_status = |sample: &Value| sample["kind"] == kind && sample["status"]["conditions"].is_array();
            assert!(samples.iter().any(has_status), "{commit} has no {kind}");
        }

        for (number, sample) in samples.iter().enumerate() {
            // The types omit default values, which the CRD restores.
            let mut written = through_types(sample);
            // Without owners, the garbage collector leaves it alone.
            written["metadata"] = json!({"name": format!("sample{number}")});

            let plural = format!("{}s", text(sample, "/kind").to_lowercase());
            let key = format!("{plural}/{}", name(&create(&api, &plural, &written).await));
            write_status(&api, &key, &written).await;
            let what = format!("{plural}/{} of {commit}", name(sample));
            assert_keeps(&what, sample, &api.list(&key).await.unwrap(), &["/spec", "/status"]);
        }
    }
}

/// Replaces the recorded UIDs, and the names that derive from them, with those of the objects that were created again.
#[derive(Default)]
struct NewIds(Vec<(String, String)>);

impl NewIds {
    fn add(&mut self, old: &str, new: &str) {
        self.0.push((old.to_owned(), new.to_owned()));
        self.0.push((names::authority(old, 1), names::authority(new, 1)));
    }

    fn apply(&self, object: &Value) -> Value {
        self.0.iter().fold(object.to_string(), |text, (old, new)| text.replace(old, new)).parse().unwrap()
    }
}

/// Creates the recorded objects in the scenario's namespace, and returns them with their new UIDs.
async fn restore(api: &Objects, recording: &Recording) -> ClusterState {
    let mut ids = NewIds::default();
    for plural in PLURALS {
        for recorded in of(&recording.objects, plural) {
            let mut object = ids.apply(recorded);
            if plural == "persistentvolumeclaims" {
                object["metadata"]["annotations"][KEY_SEED] = json!(uid(recorded));
            }
            ids.add(uid(recorded), uid(&create(api, plural, &object).await));
        }
    }
    let operators = Objects { client: api.client.clone(), namespace: OPERATOR_NAMESPACE.to_owned() };
    for secret in recording.secrets.values() {
        create(&operators, "secrets", &ids.apply(secret)).await;
    }

    let mut restored = ClusterState::new();
    for plural in PLURALS {
        for object in of(&recording.objects, plural).map(|recorded| ids.apply(recorded)) {
            let key = format!("{plural}/{}", name(&object));
            write_status(api, &key, &object).await;
            restored.insert(key, object);
        }
    }
    restored
}

/// Returns the data of the Secrets that the operator keeps for the Networks of a namespace.
async fn operator_secrets(api: &Objects) -> Vec<Value> {
    let operators = Objects { client: api.client.clone(), namespace: OPERATOR_NAMESPACE.to_owned() };
    let all = operators.read_kinds(&["secrets"]).await.unwrap();
    let own = all.values().filter(|secret| secret["metadata"]["labels"][labels::NETWORK_NAMESPACE] == api.namespace);
    own.map(|secret| secret["data"].clone()).collect()
}

/// The pods are not recorded, so the operator starts each node again from its PVC.
async fn resume(commit: &str) {
    let scenario = Scenario::new(&format!("released-{commit}")).await;
    let api = Objects { client: scenario.admin.clone(), namespace: scenario.namespace.clone() };
    let mut recording = recording(commit);
    // The simulated chain begins again at the genesis, so it lacks the epoch that the released operator had verified.
    recording.objects.get_mut("networks/demo").unwrap()["status"].as_object_mut().unwrap().remove("validatorSet");
    let before = restore(&api, &recording).await;
    let secrets = operator_secrets(&api).await;
    assert_eq!(secrets.len(), 2, "the CAs and the owners' seed");

    let _simulation = Background::with_chain(scenario.admin.clone(), &scenario.namespace);
    let _operator = scenario.operator();
    // The recorded conditions are true as well, so the nodes must have responded first.
    let nodes: Vec<&str> = of(&before, "bizranodes").map(name).collect();
    scenario.wait_for_probes(nodes.len() as u64, 3).await;
    scenario.reconcile("demo").await;
    for node in nodes {
        scenario.wait_for_node(node, condition::READY, "True", "InSync").await;
    }
    scenario.wait_for_condition("demo", condition::READY, "True", None).await;

    let now = api.read_kinds(&PLURALS).await.unwrap();
    for (key, before) in &before {
        let kept: &[&str] = match key.split_once('/').unwrap() {
            ("networks", _) => &["/spec", "/status/genesisHash"],
            ("nodepools", _) => &["/spec"],
            ("validators", _) => &["/spec", "/status/address", "/status/node"],
            ("bizranodes", _) => &["/spec", "/status/publicKey", "/status/genesisHash", "/status/volumeId"],
            ("persistentvolumeclaims", _) => &["/spec", "/metadata/annotations", "/metadata/labels"],
            (_, "demo-genesis") => &["/data"],
            _ => &[],
        };
        let now = now.get(key).unwrap_or_else(|| panic!("{key} of {commit} is gone"));
        assert_keeps(&format!("{key} of {commit}"), before, now, &[kept, &["/metadata/uid"]].concat());
    }
    assert_eq!(operator_secrets(&api).await, secrets);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_operator_resumes_the_network_of_each_release_with_its_genesis_keys_and_volumes() {
    futures::future::join_all(releases().iter().map(|commit| resume(commit))).await;
}
