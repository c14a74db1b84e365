#![allow(clippy::unwrap_used)]
use k8s_openapi::api::core::v1::{ConfigMap, Pod};
use serde_json::{Value, json};

use super::{observe::Observed, plan::plan};
use crate::{
    api::{BizraNode, SecretReference},
    controllers::fixtures::{claim_of, container, default_image, node, node_observed, written},
    resources::pull_secrets,
    runtime::{Cached as _, Write},
};

fn secrets(names: &[&str]) -> Vec<SecretReference> {
    names.iter().map(|&name| SecretReference { name: name.to_owned() }).collect()
}

/// A node with a PVC, whose Network and operator have these pull Secrets.
fn world(of_network: &[&str], of_operator: &[&str]) -> Observed {
    let default_pull_secrets = of_operator.iter().map(|&name| name.to_owned()).collect();
    let mut observed = Observed { claim: Some(claim_of(0)), default_pull_secrets, ..node_observed() };
    observed.network.as_mut().unwrap().spec.template.image_pull_secrets = secrets(of_network);
    observed
}

fn write_of(kind: &str, node: &BizraNode, observed: &Observed) -> Option<Write> {
    let steps = plan(node, observed, &default_image()).unwrap().steps;
    steps.into_iter().map(|step| step.write).find(|write| write.target().kind() == kind)
}

fn new_pod(node: &BizraNode, observed: &Observed) -> Pod {
    written(&write_of("Pod", node, observed).unwrap())
}

#[test]
fn a_pod_has_the_pull_secrets_of_its_node_or_else_its_network_or_else_the_operator() {
    let listed =
        |node: &BizraNode, observed: &Observed| json!(new_pod(node, observed).spec.unwrap().image_pull_secrets);
    let (mut node, both) = (node(0), world(&["network"], &["operator"]));
    assert_eq!(listed(&node, &world(&[], &[])), Value::Null, "those of the service account apply");
    assert_eq!(listed(&node, &world(&[], &["operator"])), json!([{"name": "operator"}]));
    assert_eq!(listed(&node, &both), json!([{"name": "network"}]));
    node.spec.template.image.repository = Some("other.example.com/bizra".to_owned());
    assert_eq!(listed(&node, &both), json!([{"name": "operator"}]));
    node.spec.template.image_pull_secrets = secrets(&["node"]);
    assert_eq!(listed(&node, &both), json!([{"name": "node"}]));
}

#[test]
fn an_inherited_pull_secret_replaces_only_a_pod_that_cannot_start_without_it() {
    let (node, before, after) = (node(0), world(&[], &[]), world(&["network"], &[]));
    for (created_in, phase, reason, is_replaced) in [
        (&before, "Pending", "ImagePullBackOff", true),
        (&before, "Pending", "ErrImagePull", true),
        (&before, "Pending", "PodInitializing", false),
        (&before, "Running", "ImagePullBackOff", false),
        (&after, "Pending", "ImagePullBackOff", false),
    ] {
        let mut pod = new_pod(&node, created_in);
        let waiting = container("key", &json!({"waiting": {"reason": reason}}));
        pod.status = serde_json::from_value(json!({"phase": phase, "initContainerStatuses": [waiting]})).unwrap();
        pod.prune();
        let eviction = Write::evict_unchanged(&pod);
        let plan = plan(&node, &Observed { pod: Some(pod), ..after.clone() }, &default_image()).unwrap();
        assert_eq!(plan.steps.iter().any(|step| step.write == eviction), is_replaced, "{phase} {reason}");
        assert_eq!((plan.up_to_date, plan.eviction.is_some()), (Some(true), false), "{phase} {reason}");
    }
}

#[test]
fn the_inherited_pull_secrets_are_recorded_for_the_plugin_until_they_are_removed() {
    let config: ConfigMap = written(&write_of("ConfigMap", &node(0), &world(&[], &["a", "b"])).unwrap());
    assert_eq!(pull_secrets::recorded(&config), ["a", "b"]);
    let removed = Observed { config: Some(config), ..world(&[], &[]) };
    let config: ConfigMap = written(&write_of("ConfigMap", &node(0), &removed).unwrap());
    assert_eq!(json!(config.metadata.annotations)["bizra.io/image-pull-secrets"], "");
    assert_eq!(pull_secrets::recorded(&config), Vec::<String>::new());
}
