//! The provisioner of volumes. With a scheduler, a volume is created on the host that the scheduler selects, and is
//! destroyed with that host or with its PVC. Without one, a PVC is bound as soon as its pod exists.

use bizra_operator::runtime::quantity;
use serde_json::{Value, json};

use super::{HostState, Key, Mode, Simulation};
use crate::{
    identity::{NodeKeys, public_key},
    incidents::api::{ClusterState, Request, name, of, text, uid},
};

const CLAIMS: &str = "persistentvolumeclaims";
const SELECTED_HOST: &str = "volume.kubernetes.io/selected-node";
/// An annotation with the UID of an earlier PVC, whose consensus key this PVC's volume then has.
pub const KEY_SEED: &str = "test.bizra.io/key-seed";

/// The contents of a volume.
pub struct Volume {
    /// The plural and name of its PVC.
    pub claim: String,
    /// Its host, or an empty string without a scheduler.
    pub host: String,
    /// The public consensus key.
    pub key: Key,
    pub(super) keys: NodeKeys,
    /// The first block that it holds.
    pub oldest: u64,
    /// The last block that it holds, or 0.
    pub height: u64,
}

impl Volume {
    fn new(claim: &Value, host: &str) -> Self {
        let keys = NodeKeys::new(claim["metadata"]["annotations"][KEY_SEED].as_str().unwrap_or(uid(claim)));
        let key = public_key(&keys.key);
        Self { claim: format!("{CLAIMS}/{}", name(claim)), host: host.to_owned(), key, keys, oldest: 1, height: 0 }
    }

    pub(super) fn replace_keys(&mut self, keys: NodeKeys) {
        self.key = public_key(&keys.key);
        self.keys = keys;
    }

    fn is_claimed(&self, id: &str, objects: &ClusterState) -> bool {
        objects.get(&self.claim).is_some_and(|claim| uid(claim) == id)
    }
}

impl Simulation {
    pub(super) fn run_provisioner(&mut self, objects: &ClusterState) -> Vec<Request> {
        match self.mode {
            Mode::Scheduled => self.provision_on_hosts(objects),
            Mode::Unscheduled | Mode::UnscheduledChain => self.provision_without_hosts(objects),
        }
    }

    /// Binds the PVC of each pod with the requested capacity, as a storage driver does.
    fn provision_without_hosts(&mut self, objects: &ClusterState) -> Vec<Request> {
        // Kubernetes protects only the PVCs of scheduled pods, so a running node can outlast its PVC.
        let is_in_use = |id: &str| self.processes.values().any(|process| process.volume == id);
        self.volumes.retain(|id, volume| volume.is_claimed(id, objects) || is_in_use(id));

        let mut requests = Vec::new();
        for claim in of(objects, "pods").filter_map(|pod| objects.get(&format!("{CLAIMS}/{}-data", name(pod)))) {
            self.volumes.entry(uid(claim).to_owned()).or_insert_with(|| Volume::new(claim, ""));

            let size = &claim["spec"]["resources"]["requests"];
            let wanted = quantity::bytes(text(size, "/storage"));
            let fits = self.faults.capacity_bytes.is_none_or(|capacity_bytes| wanted <= Some(capacity_bytes));
            if fits && claim["status"]["capacity"] != *size {
                requests.push(Request::status(CLAIMS, claim, &json!({"phase": "Bound", "capacity": size})));
            }
        }
        requests
    }

    fn provision_on_hosts(&mut self, objects: &ClusterState) -> Vec<Request> {
        self.volumes.retain(|id, volume| volume.is_claimed(id, objects) && self.hosts[&volume.host] != HostState::Lost);

        let mut requests = Vec::new();
        for claim in of(objects, CLAIMS) {
            let size = &claim["spec"]["resources"]["requests"];
            let status = &claim["status"];
            if status["phase"] == "Bound" && status["capacity"] != *size && self.volumes.contains_key(uid(claim)) {
                requests.push(Request::status(CLAIMS, claim, &json!({"capacity": size})));
            }
            if let Some(host) = claim["metadata"]["annotations"][SELECTED_HOST].as_str()
                && !self.provisioned.contains(uid(claim))
            {
                requests.push(self.provision(claim, host));
            }
        }
        requests
    }

    fn provision(&mut self, claim: &Value, host: &str) -> Request {
        if !self.is_up(host) {
            // This asks the scheduler for another host.
            let version = &claim["metadata"]["resourceVersion"];
            return Request::patch(
                &format!("{CLAIMS}/{}", name(claim)),
                json!({"metadata": {"resourceVersion": version, "annotations": {SELECTED_HOST: null}}}),
            );
        }

        let id = uid(claim);
        self.volumes.insert(id.to_owned(), Volume::new(claim, host));
        self.provisioned.insert(id.to_owned());

        let on_host = json!({"key": "kubernetes.io/hostname", "operator": "In", "values": [host]});
        let spec = json!({
            "capacity": claim["spec"]["resources"]["requests"],
            "accessModes": claim["spec"]["accessModes"],
            "storageClassName": claim["spec"]["storageClassName"],
            "claimRef": {"namespace": self.namespace, "name": name(claim), "uid": id},
            "csi": {"driver": "local.example.test", "volumeHandle": id},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [on_host]}]}},
        });
        Request::create("persistentvolumes", json!({"metadata": {"name": id}, "spec": spec}))
    }
}
