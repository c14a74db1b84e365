//! The status that the simulated kubelet reports for a pod in each stage.

use std::net::Ipv4Addr;

use k8s_openapi::{api::core::v1::Pod, jiff::Timestamp};
use serde_json::{Value, json};

use crate::{
    incidents::api::{items, text},
    stages::Stage,
};

/// How much a status says.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Detail {
    /// A strategic merge patch with all containers, conditions and times.
    Full,
    /// A merge patch without the times of containers. Restores and chain restarts never begin. A pod that crashes is
    /// `Pending`, keeps its conditions, and has restarted often enough to count as a crash loop.
    Brief,
}

/// The status of a pod in this stage. `report` returns the key report, unless the pod already has one.
pub fn status(
    pod: &Value,
    stage: &Stage,
    detail: Detail,
    address: Option<Ipv4Addr>,
    report: impl Fn() -> String,
) -> Value {
    let (now, is_full) = (Timestamp::now().to_string(), detail == Detail::Full);
    let (is_started, is_ready) = (*stage >= Stage::Running, *stage == Stage::Ready);
    let condition = |type_: &str| {
        let status = if is_ready { "True" } else { "False" };
        let same =
            items(&pod["status"]["conditions"]).iter().find(|one| one["type"] == type_ && one["status"] == status);
        same.cloned().unwrap_or_else(|| json!({"type": type_, "status": status, "lastTransitionTime": now}))
    };
    if *stage == Stage::Unreachable {
        // The node lifecycle controller changes nothing else.
        return json!({"conditions": [condition("Ready")]});
    }
    if *stage == Stage::Unschedulable {
        return json!({"conditions": [{
            "type": "PodScheduled", "status": "False", "reason": "Unschedulable", "lastTransitionTime": now,
            "message": "0/3 nodes are available: 3 node(s) had volume node affinity conflict. preemption: not helpful.",
        }]});
    }
    let (init, time) = (items(&pod["spec"]["initContainers"]), is_full.then_some(&now));
    let waits_in_init = *stage == Stage::WaitingForGenesis && init.iter().any(|spec| spec["name"] == "genesis");
    let container = |spec: &Value, is_init: bool| {
        let waiting = |reason: &str| json!({"waiting": {"reason": reason, "message": spec["image"]}});
        let mut status = json!({
            "name": spec["name"], "image": spec["image"], "imageID": "", "restartCount": 0, "ready": is_ready,
        });
        if is_full || (!is_init && (is_started || *stage == Stage::WaitingForGenesis)) {
            status["started"] = json!(!is_init && is_started);
        }
        status["state"] = match (stage, text(spec, "/name")) {
            (Stage::PullFailed, "key") => waiting("ImagePullBackOff"),
            (Stage::Mounting | Stage::PullFailed, _) => waiting("PodInitializing"),
            (_, "node") if waits_in_init => waiting("PodInitializing"),
            (Stage::WaitingForGenesis, "genesis") => json!({"running": {"startedAt": time}}),
            (_, "key") => {
                let reported = pod.pointer("/status/initContainerStatuses/0/state/terminated").cloned();
                json!({"terminated": reported.unwrap_or_else(|| json!({"exitCode": 0, "message": report()}))})
            }
            _ if is_init => json!({"terminated": {"exitCode": 0}}),
            (Stage::NodePullFailed, _) => waiting("ErrImagePull"),
            (Stage::Crashing(code, message), _) => {
                let exit = json!({"exitCode": code, "message": message, "reason": "Error", "finishedAt": time});
                status["restartCount"] = json!(if is_full { 2 } else { 5 });
                status["lastState"] = json!({"terminated": exit});
                waiting("CrashLoopBackOff")
            }
            _ => json!({"running": {"startedAt": time}}),
        };
        status
    };
    let has_run = is_started || (is_full && matches!(stage, Stage::Crashing(..)));
    let mut status = json!({"phase": if has_run { "Running" } else { "Pending" }});
    let init = init.iter().filter(|spec| is_full || matches!(text(spec, "/name"), "key" | "genesis" | "reset"));
    status["initContainerStatuses"] = init.map(|spec| container(spec, true)).collect();
    if is_full || !waits_in_init {
        status["containerStatuses"] =
            items(&pod["spec"]["containers"]).iter().map(|spec| container(spec, false)).collect();
    }
    match (detail, stage) {
        (Detail::Full, _) => status["conditions"] = json!([condition("Ready"), condition("ContainersReady")]),
        (_, Stage::Ready) => status["conditions"] = json!([{"type": "Ready", "status": "True"}]),
        (_, Stage::Running) => status["conditions"] = json!([condition("Ready")]),
        _ => {}
    }
    if let Some(ip) = address {
        status["podIP"] = json!(ip);
        status["podIPs"] = if is_full { json!([{"ip": ip}, {"$patch": "replace"}]) } else { json!([{"ip": ip}]) };
    }
    status
}

/// The init container `key` has written this report, and the pod waits for the genesis.
pub fn keys_reported(pod: &Pod, report: &str) -> Value {
    status(&json!(pod), &Stage::WaitingForGenesis, Detail::Brief, None, || report.to_owned())
}

/// The node is ready at this address. The pod keeps its key report.
pub fn running(pod: &Pod, address: Ipv4Addr) -> Value {
    status(&json!(pod), &Stage::Ready, Detail::Brief, Some(address), String::new)
}
