//! The sync loop of the simulated kubelet. The caller decides how far each pod gets.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::incidents::api::{ClusterState, of, uid};

/// How far a pod has come.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stage {
    /// The host with its volume is gone.
    Unschedulable,
    /// Its host does not respond.
    Unreachable,
    /// A volume is missing.
    Mounting,
    /// The image of the first init container cannot be pulled.
    PullFailed,
    /// The keys are reported, and the genesis or the certificate is missing.
    WaitingForGenesis,
    /// The image of the node's container cannot be pulled.
    NodePullFailed,
    /// The node exits at every start, with this code and termination message.
    Crashing(i32, String),
    /// The node runs, but fails its readiness probe.
    Running,
    /// The node is ready.
    Ready,
}

/// The stage that each pod last reported, by its UID.
pub type Stages = BTreeMap<String, Stage>;

/// Passes each pod and its previous stage to `run`, which returns `None` for a pod that no kubelet runs. Returns the
/// pods whose stage has changed.
pub fn sync_pods<'a>(
    stages: &mut Stages,
    objects: &'a ClusterState,
    mut run: impl FnMut(&Value, Option<&Stage>) -> Option<Stage>,
) -> Vec<(&'a Value, Stage)> {
    let (before, mut changed) = (std::mem::take(stages), Vec::new());
    for pod in of(objects, "pods") {
        let previous = before.get(uid(pod));
        let Some(stage) = run(pod, previous) else { continue };
        if previous != Some(&stage) {
            changed.push((pod, stage.clone()));
        }
        stages.insert(uid(pod).to_owned(), stage);
    }
    changed
}
