//! Merge patches for the status of a node's pod, one for each step that a kubelet reports.

use std::net::Ipv4Addr;

use k8s_openapi::api::core::v1::Pod;
use serde_json::{Value, json};

fn done() -> Value {
    json!({"terminated": {"exitCode": 0}})
}

fn container(name: &str, state: &Value, ready: bool) -> Value {
    json!({
        "name": name, "state": state, "ready": ready, "restartCount": 0,
        "image": "localhost/bizra:dev", "imageID": "",
    })
}

/// The init container `key` has written this report, and the pod waits for the genesis.
pub fn keys_reported(pod: &Pod, report: &str) -> Value {
    let specified = pod.spec.as_ref().unwrap().init_containers.as_ref().unwrap();
    let has = |name: &str| specified.iter().any(|container| container.name == name);
    let mut init = vec![container("key", &json!({"terminated": {"exitCode": 0, "message": report}}), true)];
    let mut status = json!({"phase": "Pending"});
    if has("genesis") {
        init.push(container("genesis", &json!({"running": {}}), false));
    } else {
        status["containerStatuses"] = json!([container("node", &json!({"running": {}}), false)]);
        status["containerStatuses"][0]["started"] = json!(false);
    }
    if has("reset") {
        init.push(container("reset", &done(), true));
    }
    status["initContainerStatuses"] = json!(init);
    status
}

/// The init containers have finished. The pod keeps its key report.
fn initialized(pod: &Pod, phase: &str, node: &Value) -> Value {
    let mut init = json!(pod.status.as_ref().and_then(|status| status.init_container_statuses.as_ref()));
    if let Some(second) = init.get_mut(1) {
        second["state"] = done();
    }
    json!({"phase": phase, "initContainerStatuses": init, "containerStatuses": [node]})
}

/// The node is ready at this address.
pub fn running(pod: &Pod, address: Ipv4Addr) -> Value {
    let mut status = initialized(pod, "Running", &container("node", &json!({"running": {}}), true));
    status["containerStatuses"][0]["started"] = json!(true);
    status["podIP"] = json!(address);
    status["podIPs"] = json!([{"ip": address}]);
    status["conditions"] = json!([{"type": "Ready", "status": "True"}]);
    status
}

/// The node's container cannot start.
pub(crate) fn waiting(pod: &Pod, reason: &str, message: &str) -> Value {
    initialized(pod, "Pending", &container("node", &json!({"waiting": {"reason": reason, "message": message}}), false))
}

/// The node is in a crash loop.
pub(crate) fn crashed(pod: &Pod, code: i32, message: &str) -> Value {
    let mut status = waiting(pod, "CrashLoopBackOff", "back-off");
    let container = &mut status["containerStatuses"][0];
    container["restartCount"] = json!(5);
    container["lastState"] = json!({"terminated": {"exitCode": code, "message": message, "reason": "Error"}});
    status
}
