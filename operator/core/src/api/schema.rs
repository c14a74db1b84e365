//! Builds the installable CRDs from the derived schemas.
//!
//! This module adds what the derive macros cannot express, for all kinds: bounds for embedded Kubernetes types,
//! list-map keys for conditions, the status default and validation rules for names.

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::CustomResourceExt;
use serde_json::{Map, Value, json};

use super::{BizraNode, Network, NodePool, Validator, bizra_node, label_rules, network, node_pool, validator};

/// Name of an object that a spec refers to: a DNS subdomain.
pub(super) const OBJECT_NAME: &str = r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$";
/// Address of a server, with its port.
pub(super) const ENDPOINT: &str = r"^https?://([^/ :]+|\[[0-9a-fA-F:.]+\]):[0-9]{1,5}$";
/// Key of an entry of a Secret.
pub(super) const SECRET_KEY: &str = r"^[-._a-zA-Z0-9]+$";
/// Default bound for lists that declare none.
const MAX_ITEMS: u64 = 64;
/// Default bound for strings that declare none.
const MAX_LENGTH: u64 = 1024;

/// Stops Argo CD from deleting a CRD that is removed from its source or whose Application is deleted. Deleting a CRD
/// would delete every network.
const ARGO_CD: (&str, &str) = ("argocd.argoproj.io/sync-options", "Prune=false,Delete=false");

/// Description of `status.conditions`.
const CONDITIONS: &str = "Conditions, by type. True is the healthy status, except for these types, which report an abnormal state: Stalled, Reconciling, Degraded, KeyNotInGenesis, Paused, Fenced, Hibernated, Replaced, Jailed, JailedValidator, PowerConcentrated, SettingsIgnored.";

/// Returns the installable CRDs of all kinds.
pub fn definitions() -> Result<Vec<CustomResourceDefinition>, serde_json::Error> {
    Ok(vec![
        definition::<Network>()?,
        definition::<BizraNode>()?,
        definition::<NodePool>()?,
        definition::<Validator>()?,
    ])
}

fn definition<K: CustomResourceExt>() -> Result<CustomResourceDefinition, serde_json::Error> {
    let mut definition = serde_json::to_value(K::crd())?;
    definition["metadata"]["annotations"] = json!({ ARGO_CD.0: ARGO_CD.1 });
    let kind = definition["spec"]["names"]["kind"].as_str().unwrap_or_default().to_owned();

    let columns = match kind.as_str() {
        "Network" => network::COLUMNS,
        "NodePool" => node_pool::COLUMNS,
        "Validator" => validator::COLUMNS,
        _ => bizra_node::COLUMNS,
    };
    let wide = match kind.as_str() {
        "Validator" => validator::WIDE_COLUMNS,
        "BizraNode" => bizra_node::WIDE_COLUMNS,
        _ => &[],
    };
    let usual = columns.iter().map(|(name, type_, path)| json!({"name": name, "type": type_, "jsonPath": path}));
    let wide =
        wide.iter().map(|(name, type_, path)| json!({"name": name, "type": type_, "jsonPath": path, "priority": 1}));
    definition["spec"]["versions"][0]["additionalPrinterColumns"] = usual.chain(wide).collect();

    let schema = &mut definition["spec"]["versions"][0]["schema"]["openAPIV3Schema"];
    // The derived schema includes the long descriptions of embedded Kubernetes types, which would make the CRD too
    // large.
    bound(schema, Origin::Ours);
    label_rules::add(&mut schema["properties"]["spec"]);
    schema["x-kubernetes-validations"] = object_rules(&kind);

    schema["properties"]["status"]["default"] = json!({"observedGeneration": -1});
    schema["properties"]["status"]["properties"]["observedGeneration"]["default"] = json!(-1);
    complete_conditions(&mut schema["properties"]["status"]["properties"]["conditions"]);

    serde_json::from_value(definition)
}

/// Makes the conditions a bounded map by type, with one description for the whole list.
fn complete_conditions(conditions: &mut Value) {
    conditions["x-kubernetes-list-type"] = json!("map");
    conditions["x-kubernetes-list-map-keys"] = json!(["type"]);
    conditions["maxItems"] = json!(32);
    conditions["description"] = json!(CONDITIONS);
    conditions["items"]["properties"]["message"]["maxLength"] = json!(32768);

    for name in ["lastTransitionTime", "message", "observedGeneration", "reason", "status", "type"] {
        if let Some(property) = conditions["items"]["properties"][name].as_object_mut() {
            property.remove("description");
        }
    }
    if let Some(fields) = conditions.as_object_mut() {
        fields.remove("default");
    }
}

/// Validation rules that read more than the spec: the status, or the name, which becomes part of host names.
fn object_rules(kind: &str) -> Value {
    let longest = match kind {
        "Network" => 40,
        // Leaves space for the ordinal.
        "NodePool" => 59,
        _ => 63,
    };

    let mut rules = json!([
        {
            "rule": format!("size(self.metadata.name) <= {longest}"),
            "message": format!("a {kind}'s name becomes part of host names and may have at most {longest} characters; choose a shorter one"),
        },
        {
            "rule": "self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')",
            "message": format!("a {kind}'s name is used as a host name; choose one that starts with a letter and contains only a-z, 0-9 and '-'"),
        },
    ]);

    if kind == "BizraNode"
        && let Some(rules) = rules.as_array_mut()
    {
        rules.push(json!({
            "rule": "!(self.metadata.name in ['ca', 'operator-ca'])",
            "message": "this name is reserved for CA certificates; choose another name",
        }));
    }
    if kind == "Network"
        && let Some(rules) = rules.as_array_mut()
    {
        // Applies only to updates, so that a manifest that lists jailings from another cluster can be applied to a new
        // one.
        rules.push(json!({
            "rule": "!has(self.spec.acknowledgedJailings) || self.spec.acknowledgedJailings.all(id, (has(oldSelf.spec.acknowledgedJailings) && id in oldSelf.spec.acknowledgedJailings) || (has(self.status) && has(self.status.jailings) && self.status.jailings.exists(jailing, jailing.id == id)))",
            "message": "a jailing cannot be acknowledged in advance; add only IDs that are listed in status.jailings",
        }));
        rules.push(json!({
            "rule": "!has(oldSelf.spec.genesisHash) || (has(self.spec.genesisHash) && (self.spec.genesisHash == oldSelf.spec.genesisHash || (has(self.status) && has(self.status.genesisHash) && self.spec.genesisHash == self.status.genesisHash)))",
            "fieldPath": ".spec.genesisHash",
            "message": "spec.genesisHash cannot change once it is set, except to status.genesisHash; set it back, or delete the Network (its data is kept by default) and create it again",
        }));
    }
    rules
}

/// The origin of a schema's descriptions.
#[derive(Clone, Copy, PartialEq)]
enum Origin {
    Ours,
    Kubernetes,
}

/// Fields of the spec that are embedded Kubernetes types.
pub(super) const EMBEDDED: [&str; 7] =
    ["affinity", "topologySpreadConstraints", "tolerations", "resources", "clients", "monitoring", "traces"];

/// Bounds lists, strings and integers, drops formats that the API server does not support, and removes the descriptions
/// of embedded Kubernetes types.
fn bound(schema: &mut Value, origin: Origin) {
    let Some(fields) = schema.as_object_mut() else { return };
    match fields.get("type").and_then(Value::as_str) {
        Some("array") => {
            fields.entry("maxItems").or_insert_with(|| json!(MAX_ITEMS));
        }
        Some("string") if !fields.contains_key("enum") && !fields.contains_key("format") => {
            fields.entry("maxLength").or_insert_with(|| json!(MAX_LENGTH));
        }
        // The API server does not enforce this format, and the operator cannot read an object with a larger number.
        Some("integer") if fields.get("format") == Some(&json!("int32")) => {
            fields.entry("minimum").or_insert_with(|| json!(i32::MIN));
            fields.entry("maximum").or_insert_with(|| json!(i32::MAX));
        }
        Some("object") if fields.contains_key("additionalProperties") => {
            fields.entry("maxProperties").or_insert_with(|| json!(MAX_ITEMS));
        }
        _ => {}
    }
    if fields.get("x-kubernetes-int-or-string") == Some(&json!(true)) {
        fields.entry("maxLength").or_insert_with(|| json!(32));
    }

    if origin == Origin::Kubernetes {
        fields.remove("description");
    } else if let Some(Value::String(text)) = fields.get_mut("description") {
        *text = on_one_line(text);
    }

    // Without `nullable`, the API server drops nulls, so `has()` is true only for fields that have a value.
    fields.remove("nullable");
    if fields.get("default") == Some(&Value::Null) {
        fields.remove("default");
    }

    for key in ["items", "additionalProperties"] {
        if let Some(inner) = fields.get_mut(key) {
            bound(inner, origin);
        }
    }
    if let Some(Value::Object(properties)) = fields.get_mut("properties") {
        bound_properties(properties, origin);
    }
}

fn bound_properties(properties: &mut Map<String, Value>, origin: Origin) {
    for (name, property) in properties {
        if matches!(name.as_str(), "apiVersion" | "kind" | "metadata") {
            continue;
        }
        let description = property.get("description").cloned();
        let embedded = EMBEDDED.contains(&name.as_str());
        bound(property, if embedded { Origin::Kubernetes } else { origin });
        // Keep this crate's description of the field even if its type comes from Kubernetes.
        if embedded
            && origin == Origin::Ours
            && let Some(Value::String(text)) = description
        {
            property["description"] = json!(on_one_line(&text));
        }
    }
}

/// Joins the wrapped lines of a doc comment.
fn on_one_line(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
#[path = "schema_tests.rs"]
mod tests;
