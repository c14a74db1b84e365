//! Reads the state of a namespace, to check whether a final state is reached and to compare two final states.
//!
//! Two runs never end in identical objects, so inherently variable values are masked. UIDs become the names of their
//! objects, so that a reference to the wrong object still shows. Versions, times, addresses, keys and hashes are
//! removed. Any other difference between two runs without a fault is noise, which comparing those runs identifies.

use std::collections::{BTreeMap, BTreeSet};

use bizra_operator::api::{BizraNode, Network, NodePool};
use bizra_test_kubernetes::{compare, incidents::api::Objects};
use k8s_openapi::api::{
    core::v1::{ConfigMap, PersistentVolumeClaim, Pod, Secret, Service},
    networking::v1::NetworkPolicy,
    policy::v1::PodDisruptionBudget,
};
use kube::{
    Api, Client,
    api::{ApiResource, DynamicObject},
};
use serde_json::Value;

pub(crate) use bizra_test_kubernetes::incidents::api::{ClusterState, condition, of, text};

/// Values by path, such as `pods/demo-v0/status/phase`.
pub(crate) type Leaves = BTreeMap<String, Value>;

/// Returns every kind that the operator creates or watches.
pub(crate) fn kinds() -> [ApiResource; 10] {
    [
        ApiResource::erase::<Network>(&()),
        ApiResource::erase::<NodePool>(&()),
        ApiResource::erase::<BizraNode>(&()),
        ApiResource::erase::<Pod>(&()),
        ApiResource::erase::<PersistentVolumeClaim>(&()),
        ApiResource::erase::<ConfigMap>(&()),
        ApiResource::erase::<Service>(&()),
        ApiResource::erase::<NetworkPolicy>(&()),
        ApiResource::erase::<PodDisruptionBudget>(&()),
        ApiResource::erase::<Secret>(&()),
    ]
}

/// Returns the API for a kind, given its plural.
pub(crate) fn api(client: &Client, namespace: &str, plural: &str) -> Api<DynamicObject> {
    let kind = kinds().into_iter().find(|kind| kind.plural == plural).expect("workloads use only listed kinds");
    Api::namespaced_with(client.clone(), namespace, &kind)
}

/// Reads all objects in the namespace.
pub(crate) async fn read(client: &Client, namespace: &str) -> Result<ClusterState, kube::Error> {
    let kinds = kinds();
    let plurals = kinds.each_ref().map(|kind| kind.plural.as_str());
    Objects { client: client.clone(), namespace: namespace.to_owned() }.read_kinds(&plurals).await
}

/// Whether every Network, node and pool reports that its current spec is fully reconciled.
pub(crate) fn is_settled(world: &ClusterState) -> bool {
    let is = |object: &Value, type_: &str, status: &str| ["", status].contains(&condition(object, type_).0);
    ["networks", "bizranodes", "nodepools"].iter().flat_map(|plural| of(world, plural)).all(|object| {
        object.pointer("/status/observedGeneration") == object.pointer("/metadata/generation")
            && condition(object, "Ready").0 == "True"
            && is(object, "UpToDate", "True")
            && is(object, "CertificatesCurrent", "True")
            && is(object, "Reconciling", "False")
            && object.pointer("/status/permit").is_none_or(Value::is_null)
    })
}

/// Field names that are never compared.
const IGNORED_FIELDS: &[&str] = &[
    "clusterIP",
    "clusterIPs",
    "creationTimestamp",
    "generation",
    "height",
    "lag",
    "lastTransitionTime",
    "lastVotedHeight",
    "managedFields",
    "podIP",
    "podIPs",
    "resourceVersion",
    // Part of the Network's status, written together with its height.
    "validatorSet",
    // The clock of a wait. The condition that it waits for is compared.
    "attempt",
    "marks",
    "progressedAt",
    "since",
];

/// Returns the comparable values of a state.
pub(crate) fn masked(world: &ClusterState, namespace: &str) -> Leaves {
    let uids = world.iter().map(|(key, object)| (text(object, "/metadata/uid").to_owned(), key.clone())).collect();
    let mask = Mask { namespace, uids };
    let mut leaves = Leaves::new();
    for (key, object) in world {
        let mut object = object.clone();
        if key.starts_with("poddisruptionbudgets/") {
            // The disruption controller updates the status asynchronously.
            object["status"] = Value::Null;
        }
        if let Some(generation) = object.pointer("/status/observedGeneration").cloned() {
            object["status"]["observedGeneration"] =
                (Some(&generation) == object.pointer("/metadata/generation")).into();
        }
        if let Some(Ok(file)) = object.pointer("/data/genesis.json").and_then(Value::as_str).map(serde_json::from_str) {
            object["data"]["genesis.json"] = file;
        }
        if key.starts_with("secrets/") {
            object["data"] = Value::Null;
        }
        object["metadata"]["uid"] = Value::Null;
        mask.walk(&mask.text(key), &object, &mut leaves);
    }
    leaves
}

struct Mask<'a> {
    namespace: &'a str,
    /// Object keys by UID.
    uids: BTreeMap<String, String>,
}

impl Mask<'_> {
    fn walk(&self, path: &str, value: &Value, leaves: &mut Leaves) {
        match value {
            Value::Object(fields) => {
                for (key, value) in fields.iter().filter(|(key, _)| !IGNORED_FIELDS.contains(&key.as_str())) {
                    self.walk(&format!("{path}/{}", self.text(key)), value, leaves);
                }
            }
            Value::Array(items) => {
                for (index, value) in items.iter().enumerate() {
                    // Conditions have no order.
                    let name = value["type"].as_str().map_or_else(|| index.to_string(), str::to_owned);
                    self.walk(&format!("{path}/{name}"), value, leaves);
                }
            }
            Value::Null => {}
            Value::String(value) => drop(leaves.insert(path.to_owned(), self.text(value).into())),
            value => drop(leaves.insert(path.to_owned(), value.clone())),
        }
    }

    fn text(&self, text: &str) -> String {
        let certificates = text.matches("-----BEGIN ").count();
        if certificates > 0 {
            return format!("<{certificates} PEM>");
        }
        if is_time(text) {
            return "<time>".to_owned();
        }
        let text = text.replace(self.namespace, "<namespace>");
        let is_word = |letter: char| letter.is_ascii_alphanumeric() || letter == '-';
        let mut masked = String::new();
        let mut rest = text.as_str();
        while !rest.is_empty() {
            let end = rest.find(|letter| !is_word(letter)).unwrap_or(rest.len());
            let (word, after) = rest.split_at(end);
            masked.push_str(&self.word(word));
            let next = after.find(is_word).unwrap_or(after.len());
            masked.push_str(&after[..next]);
            rest = &after[next..];
        }
        masked
    }

    fn word(&self, word: &str) -> String {
        let parts: Vec<&str> = word.split('-').collect();
        let is_hex = |part: &str| part.bytes().all(|digit| digit.is_ascii_hexdigit());
        if parts.iter().map(|part| part.len()).eq([8, 4, 4, 4, 12]) && parts.iter().all(|part| is_hex(part)) {
            return self.uids.get(word).map_or_else(|| "<uid>".to_owned(), |key| format!("<uid of {key}>"));
        }
        let masked = parts.iter().map(|part| if part.len() >= 12 && is_hex(part) { "<hex>" } else { part });
        masked.collect::<Vec<_>>().join("-")
    }
}

fn is_time(text: &str) -> bool {
    text.len() >= 20 && text.ends_with('Z') && text.parse::<k8s_openapi::jiff::Timestamp>().is_ok()
}

/// Returns the paths at which two final states differ.
pub(crate) fn noise(one: &Leaves, other: &Leaves) -> BTreeSet<String> {
    compare::differences(one, other).into_keys().collect()
}

/// Describes the differences from the expected state, ignoring noise.
pub(crate) fn differences(expected: &Leaves, found: &Leaves, noise_paths: &BTreeSet<String>) -> Vec<String> {
    let all = compare::differences(expected, found).into_iter();
    all.filter(|(path, _)| !noise_paths.contains(path)).map(|(_, line)| line).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn end(uid: &str, owner: &str, phase: &str) -> Leaves {
        let claim = json!({"metadata": {"uid": uid, "resourceVersion": uid[..4], "labels": {"hash": uid[24..]}}});
        let pod = json!({
            "metadata": {"annotations": {"volume": owner, "made": "2026-01-01T00:00:00Z"}, "namespace": "ns-1"},
            "status": {"phase": phase, "conditions": [{"type": "Ready", "status": "True", "lastTransitionTime": uid}]},
        });
        masked(
            &ClusterState::from([("persistentvolumeclaims/a".to_owned(), claim), ("pods/a".to_owned(), pod)]),
            "ns-1",
        )
    }

    #[test]
    fn variable_values_are_masked_but_a_wrong_reference_is_not() {
        let (one, two) = ("0a77b7c6-0000-4000-8000-0123456789ab", "1a77b7c6-0000-4000-8000-0123456789cd");
        assert_eq!(end(one, one, "Running"), end(two, two, "Running"));
        let nothing = BTreeSet::new();
        let wrong = differences(&end(one, one, "Running"), &end(two, one, "Running"), &nothing);
        assert_eq!(
            wrong,
            [r#"pods/a/metadata/annotations/volume: "<uid of persistentvolumeclaims/a>" has become "<uid>""#]
        );
        let wrong = differences(&end(one, one, "Running"), &end(one, one, "Pending"), &nothing);
        assert_eq!(wrong, [r#"pods/a/status/phase: "Running" has become "Pending""#]);
        let noise_paths = noise(&end(one, one, "Running"), &end(one, one, "Pending"));
        assert_eq!(
            differences(&end(one, one, "Running"), &end(one, one, "Failed"), &noise_paths),
            Vec::<String>::new()
        );
    }
}
