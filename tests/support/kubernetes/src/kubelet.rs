//! A kubelet that simulates the nodes. Each node reports its keys as the init container does, waits for the genesis and
//! its certificate, and then serves the admin port. As in a real cluster, a volume is tied to the UID of its PVC.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Debug,
    net::Ipv4Addr,
    sync::{Arc, Mutex},
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use bizra_operator::resources::quantity;
use bizra_proto::{
    ceremony::genesis_hash,
    v1::{
        GetStatusRequest, GetStatusResponse, NodeStatus, ProveKeyRequest, ProveKeyResponse, SigningState, SyncState,
        admin_server::{Admin, AdminServer},
    },
};
use ed25519_zebra::SigningKey;
use futures::{
    FutureExt as _, StreamExt as _,
    stream::{BoxStream, select_all},
};
use k8s_openapi::{
    api::core::v1::{ConfigMap, PersistentVolumeClaim, Pod},
    serde::de::DeserializeOwned,
};
use kube::{
    Api, Client, Resource, ResourceExt,
    api::{ListParams, Patch, PatchParams},
    runtime::{WatchStreamExt as _, watcher},
};
use serde_json::{Value, json};
use tokio::{sync::Notify, task::JoinHandle};
use tonic::transport::server::Router;

use crate::{
    identity::{NodeKeys, admin_server, first_status, next_address, prove_key},
    pod_status::{crashed, keys_reported, running, waiting},
};

/// A kubelet for the pods of one namespace.
pub struct Kubelet {
    client: Client,
    namespace: String,
    volumes: Mutex<BTreeMap<String, NodeKeys>>,
    /// Pods whose `node` container exits instead of running, with the exit code and termination message.
    pub failures: Mutex<BTreeMap<String, (i32, String)>>,
    /// Nodes that run but do not report their status.
    pub silent: Mutex<BTreeSet<String>>,
    /// Nodes that falsely report nearly all of the power and the greatest height.
    pub boastful: Mutex<BTreeSet<String>>,
    /// The injected fault of each node, which lasts until the node is reset.
    pub faults: Mutex<BTreeMap<String, Fault>>,
    /// The node name and arguments of each reset that was performed.
    pub resets: Mutex<Vec<(String, Vec<String>)>>,
    /// Percent of the volume in use, by node name.
    pub usage: Mutex<BTreeMap<String, u64>>,
    /// The oldest block, by node name; 1 for the other nodes.
    pub oldest: Mutex<BTreeMap<String, u64>>,
    /// New pods with these names are unschedulable, because the host with their volume is gone.
    pub stranded: Mutex<BTreeSet<String>>,
    /// The largest volume that can be provisioned, in bytes.
    pub capacity_bytes: Mutex<Option<u128>>,
    /// Nodes whose configuration fences them.
    fenced: Mutex<BTreeSet<String>>,
    /// The startup state of each running node, by pod UID.
    started: Mutex<BTreeMap<String, Started>>,
}

/// A fault injected into a simulated node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The node exits because its database is corrupt.
    Corrupt,
    /// The node exits because its keys are missing.
    Keyless,
    /// The node runs but makes no progress.
    Stuck,
}

impl Fault {
    /// The pod's status if this fault makes the node exit, which it then does at every start.
    fn crash(self, pod: &Pod) -> Option<Value> {
        match self {
            Self::Corrupt => Some(crashed(pod, 13, CORRUPT)),
            Self::Keyless => Some(crashed(pod, 14, KEYLESS)),
            Self::Stuck => None,
        }
    }
}

/// The objects that the kubelet reads at the start of a round.
struct Snapshot {
    maps: BTreeMap<String, BTreeMap<String, String>>,
    claims: BTreeMap<String, PersistentVolumeClaim>,
}

impl Snapshot {
    /// Nodes whose configuration fences them.
    fn fenced(&self) -> BTreeSet<String> {
        let is_fenced = |data: &BTreeMap<String, String>| {
            data.get("node.toml").is_some_and(|file| file.contains("signing = \"fenced\""))
        };
        let fenced = self.maps.iter().filter(|(_, data)| is_fenced(data));
        fenced.map(|(name, _)| name.trim_end_matches("-config").to_owned()).collect()
    }

    /// Returns the certificates of a network once they include one for this node.
    fn certificates(&self, network: &str, node: &str) -> Option<&BTreeMap<String, String>> {
        let certificates = self.maps.get(&format!("{network}-certificates"))?;
        certificates.contains_key(&format!("{node}.crt")).then_some(certificates)
    }
}

/// The startup state of a running node. The certificates are updated when they change.
#[derive(Clone)]
struct Started {
    reported: NodeStatus,
    key: SigningKey,
    tls_key: String,
    address: Ipv4Addr,
    certificates: BTreeMap<String, String>,
    /// Stops the server and closes its connections, which would otherwise keep reporting the old certificates.
    stop: Arc<Notify>,
}

impl Kubelet {
    /// Starts a kubelet, which runs until the returned [`AbortOnDrop`] is dropped.
    pub fn start(client: Client, namespace: &str) -> (Arc<Self>, AbortOnDrop) {
        let kubelet = Arc::new(Self {
            client,
            namespace: namespace.to_owned(),
            volumes: Mutex::default(),
            failures: Mutex::default(),
            silent: Mutex::default(),
            boastful: Mutex::default(),
            faults: Mutex::default(),
            resets: Mutex::default(),
            usage: Mutex::default(),
            oldest: Mutex::default(),
            capacity_bytes: Mutex::default(),
            stranded: Mutex::default(),
            fenced: Mutex::default(),
            started: Mutex::default(),
        });
        let task = tokio::spawn(Arc::clone(&kubelet).run());
        (kubelet, AbortOnDrop(task))
    }

    async fn run(self: Arc<Self>) {
        let mut servers: BTreeMap<String, AbortOnDrop> = BTreeMap::new();
        let pods: Api<Pod> = Api::namespaced(self.client.clone(), &self.namespace);
        let mut changes = select_all([
            changes(&pods),
            changes(&Api::<PersistentVolumeClaim>::namespaced(self.client.clone(), &self.namespace)),
            changes(&Api::<ConfigMap>::namespaced(self.client.clone(), &self.namespace)),
        ]);
        loop {
            // List pods first, so that the objects they depend on already exist when those are listed.
            let list = pods.list(&ListParams::default()).await;
            if let (Ok(list), Ok(seen)) = (list, self.read_snapshot().await) {
                *self.fenced.lock().unwrap() = seen.fenced();
                let list = list.items;
                servers.retain(|uid, _| list.iter().any(|pod| pod.uid().as_ref() == Some(uid)));
                for pod in list {
                    // Conflicts and deleted pods are handled in the next round.
                    let _ = self.step(&pods, &pod, &seen, &mut servers).await;
                    self.reload(&pod, &seen, &mut servers).await;
                }
            }
            // Also wake up periodically, because injecting a fault causes no watch event.
            let _ = tokio::time::timeout(Duration::from_millis(500), changes.next()).await;
            tokio::time::sleep(Duration::from_millis(20)).await;
            while changes.next().now_or_never().is_some() {}
        }
    }

    async fn read_snapshot(&self) -> Result<Snapshot, kube::Error> {
        let (client, namespace) = (&self.client, self.namespace.as_str());
        let maps = Api::<ConfigMap>::namespaced(client.clone(), namespace).list(&ListParams::default()).await?;
        let claims = Api::<PersistentVolumeClaim>::namespaced(client.clone(), namespace);
        let claims = claims.list(&ListParams::default()).await?;
        Ok(Snapshot {
            maps: maps.into_iter().map(|map| (map.name_any(), map.data.unwrap_or_default())).collect(),
            claims: claims.into_iter().map(|claim| (claim.name_any(), claim)).collect(),
        })
    }

    async fn step(
        self: &Arc<Self>,
        pods: &Api<Pod>,
        pod: &Pod,
        seen: &Snapshot,
        servers: &mut BTreeMap<String, AbortOnDrop>,
    ) -> Result<(), kube::Error> {
        let name = pod.name_any();
        let claims: Api<PersistentVolumeClaim> = Api::namespaced(self.client.clone(), &self.namespace);
        let Some(claim) = seen.claims.get(&format!("{name}-data")) else { return Ok(()) };
        let volume_id = claim.uid().unwrap();
        self.provision(&claims, claim).await?;
        let phase = pod.status.as_ref().and_then(|status| status.phase.clone()).unwrap_or_default();
        let reported = pod
            .status
            .as_ref()
            .and_then(|status| status.init_container_statuses.as_ref())
            .is_some_and(|statuses| !statuses.is_empty());
        if !reported && self.stranded.lock().unwrap().contains(&name) {
            return self.mark_unschedulable(pods, pod).await;
        }
        if !reported {
            let arguments = pod.spec.as_ref().unwrap().init_containers.as_ref().unwrap()[0].args.clone().unwrap();
            if arguments.contains(&"--replace-refused".to_owned()) {
                self.faults.lock().unwrap().remove(&name);
                let volume = NodeKeys::new(&format!("{volume_id} {}", arguments.last().unwrap()));
                self.volumes.lock().unwrap().insert(volume_id.clone(), volume);
                self.resets.lock().unwrap().push((name.clone(), arguments.clone()));
            }
            let report = self.report(&volume_id, &arguments[4]);
            let init = pod.spec.as_ref().unwrap().init_containers.as_ref().unwrap();
            if let Some(reset) = init.iter().find(|container| container.name == "reset") {
                self.faults.lock().unwrap().remove(&name);
                self.resets.lock().unwrap().push((name.clone(), reset.args.clone().unwrap()));
            }
            return patch(pods, pod, keys_reported(pod, &report)).await;
        }
        let fault = self.faults.lock().unwrap().get(&name).copied();
        if let Some(status) = fault.and_then(|fault| fault.crash(pod)) {
            servers.remove(&pod.uid().unwrap());
            return patch(pods, pod, status).await;
        }
        if phase != "Pending" {
            return if fault == Some(Fault::Stuck) { self.mark_unready(pods, pod).await } else { Ok(()) };
        }
        let image = pod.spec.as_ref().unwrap().containers[0].image.clone().unwrap();
        if image.ends_with(":broken") {
            return patch(pods, pod, waiting(pod, "ErrImagePull", "no such image")).await;
        }
        let network = &pod.labels()["bizra.io/network"];
        let genesis = seen.maps.get(&format!("{network}-genesis")).and_then(|data| data.get("genesis.json"));
        let (Some(genesis), Some(certificates)) = (genesis, seen.certificates(network, &name)) else { return Ok(()) };
        let (genesis, certificates) = (genesis.clone(), certificates.clone());

        let hash = hex::encode(genesis_hash(genesis.as_bytes()));
        let (key, tls_key) = {
            let mut volumes = self.volumes.lock().unwrap();
            // A pod that was listed just before its deletion can be paired with the PVC of its successor.
            let Some(volume) = volumes.get_mut(&volume_id) else { return Ok(()) };
            assert!(volume.pinned.as_ref().is_none_or(|pinned| *pinned == hash), "{name} was given another genesis");
            volume.pinned = Some(hash);
            (volume.key, volume.tls_key.serialize_pem())
        };
        let failure = self.failures.lock().unwrap().get(&name).cloned();
        if let Some((code, message)) = failure {
            return patch(pods, pod, crashed(pod, code, &message)).await;
        }
        let address = next_address();
        let reported = NodeStatus { total_power: 4, ..first_status(&name, &key, &genesis) };
        let started = Started { reported, key, tls_key, address, certificates, stop: Arc::default() };
        let Some(router) = self.prepare(&started) else { return Ok(()) };
        let uid = pod.uid().unwrap();
        self.started.lock().unwrap().insert(uid.clone(), started.clone());
        servers.insert(uid, serve(router, &started));
        patch(pods, pod, running(pod, address)).await
    }

    /// Serves the new certificates when they change, as real nodes do without a restart.
    async fn reload(self: &Arc<Self>, pod: &Pod, seen: &Snapshot, servers: &mut BTreeMap<String, AbortOnDrop>) {
        let uid = pod.uid().unwrap();
        let Some(mut started) = self.started.lock().unwrap().get(&uid).cloned() else { return };
        let certificates = seen.certificates(&pod.labels()["bizra.io/network"], &pod.name_any());
        if let Some(certificates) = certificates.filter(|now| **now != started.certificates) {
            started.certificates.clone_from(certificates);
            let Some(router) = self.prepare(&started) else { return };
            std::mem::take(&mut started.stop).notify_one();
            self.started.lock().unwrap().insert(uid.clone(), started.clone());
            if let Some(AbortOnDrop(former)) = servers.get_mut(&uid) {
                // The old server must exit before its address can be reused.
                let _ = tokio::time::timeout(Duration::from_secs(5), former).await;
            }
            servers.insert(uid, serve(router, &started));
        }
    }

    /// Builds the admin server, if the node accepts its certificates.
    fn prepare(self: &Arc<Self>, started: &Started) -> Option<Router> {
        let Started { reported, key, tls_key, certificates, .. } = started;
        let (mut server, reported) = admin_server(reported, tls_key, certificates)?;
        Some(server.add_service(AdminServer::new(FakeNode { reported, key: *key, kubelet: Arc::clone(self) })))
    }

    /// Binds a PVC with the requested capacity, as a storage driver does.
    async fn provision(
        &self,
        claims: &Api<PersistentVolumeClaim>,
        claim: &PersistentVolumeClaim,
    ) -> Result<(), kube::Error> {
        let requests = claim.spec.as_ref().and_then(|spec| spec.resources.as_ref()?.requests.clone());
        if claim.status.as_ref().and_then(|status| status.capacity.clone()) == requests {
            return Ok(());
        }
        let wanted = requests.as_ref().and_then(|requests| quantity::bytes(&requests.get("storage")?.0));
        if self
            .capacity_bytes
            .lock()
            .unwrap()
            .is_some_and(|capacity_bytes| wanted.is_some_and(|wanted| wanted > capacity_bytes))
        {
            return Ok(());
        }
        let status = json!({"status": {"phase": "Bound", "capacity": requests}});
        claims.patch_status(&claim.name_any(), &PatchParams::default(), &Patch::Merge(status)).await.map(drop)
    }

    /// Marks a pod as unschedulable, as the scheduler does when the host with its volume is gone.
    async fn mark_unschedulable(&self, pods: &Api<Pod>, pod: &Pod) -> Result<(), kube::Error> {
        if pod.status.as_ref().is_some_and(|status| status.conditions.is_some()) {
            return Ok(());
        }
        let scheduled = json!({
            "type": "PodScheduled", "status": "False", "reason": "Unschedulable",
            "message": "0/3 nodes are available: 3 node(s) had volume node affinity conflict. preemption: not helpful.",
            "lastTransitionTime": k8s_openapi::jiff::Timestamp::now().to_string(),
        });
        patch(pods, pod, json!({"conditions": [scheduled]})).await
    }

    /// Marks the pod of a stalled node as not ready, as its readiness probe would.
    async fn mark_unready(&self, pods: &Api<Pod>, pod: &Pod) -> Result<(), kube::Error> {
        let conditions = pod.status.as_ref().and_then(|status| status.conditions.as_ref());
        if conditions.into_iter().flatten().any(|condition| condition.type_ == "Ready" && condition.status == "False") {
            return Ok(());
        }
        let now = k8s_openapi::jiff::Timestamp::now().to_string();
        let unready = json!({"conditions": [{"type": "Ready", "status": "False", "lastTransitionTime": now}]});
        patch(pods, pod, unready).await
    }

    /// Returns the key report that the init container `key` writes to its termination log.
    fn report(&self, volume_id: &str, chain_id: &str) -> String {
        let mut volumes = self.volumes.lock().unwrap();
        volumes.entry(volume_id.to_owned()).or_insert_with(|| NodeKeys::new(volume_id)).report(chain_id)
    }
}

fn serve(router: Router, started: &Started) -> AbortOnDrop {
    let (address, stop) = ((started.address, bizra_proto::port::ADMIN).into(), Arc::clone(&started.stop));
    let serving = router.serve_with_shutdown(address, async move { stop.notified().await });
    AbortOnDrop(tokio::spawn(async move { drop(serving.await) }))
}

/// The termination message of a node with a corrupt database.
const CORRUPT: &str = r#"{"reason":"DatabaseCorrupt","message":"the database is damaged"}"#;
const KEYLESS: &str = r#"{"reason":"SigningRecordRefused","message":"there is no signer folder"}"#;

/// Returns a stream that yields whenever an object of this kind changes.
fn changes<K>(api: &Api<K>) -> BoxStream<'static, ()>
where
    K: Resource<DynamicType = ()> + Clone + DeserializeOwned + Debug + Send + 'static,
{
    watcher(api.clone(), watcher::Config::default()).default_backoff().map(drop).boxed()
}

async fn patch(pods: &Api<Pod>, pod: &Pod, status: Value) -> Result<(), kube::Error> {
    // As with a real kubelet, the UID keeps this status off a successor that has the same name.
    let patch = Patch::Merge(json!({"metadata": {"uid": pod.uid()}, "status": status}));
    pods.patch_status(&pod.name_any(), &PatchParams::default(), &patch).await.map(drop)
}

/// A simulated node whose height grows with time. It is in sync unless a fault is injected.
struct FakeNode {
    reported: NodeStatus,
    key: SigningKey,
    kubelet: Arc<Kubelet>,
}

#[tonic::async_trait]
impl Admin for FakeNode {
    async fn get_status(
        &self,
        _: tonic::Request<GetStatusRequest>,
    ) -> Result<tonic::Response<GetStatusResponse>, tonic::Status> {
        if self.kubelet.silent.lock().unwrap().contains(&self.reported.node_name) {
            return Err(tonic::Status::unavailable("the test silenced this node"));
        }
        let height = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis() as u64 / 100 % 1_000_000;
        let name = &self.reported.node_name;
        let mut reported = NodeStatus {
            finalized_height: height,
            network_height: height,
            last_voted_height: height,
            oldest_height: self.kubelet.oldest.lock().unwrap().get(name).copied().unwrap_or(1),
            ..self.reported.clone()
        };
        if let Some(percent) = self.kubelet.usage.lock().unwrap().get(name) {
            (reported.volume_total_bytes, reported.volume_free_bytes) = (1 << 30, (1 << 30) / 100 * (100 - percent));
            // A real node's reserve is at least an eighth of such a volume.
            reported.volume_low = *percent > 88;
        }
        if self.kubelet.boastful.lock().unwrap().contains(name) {
            reported.set_signing_state(SigningState::Allowed);
            (reported.power, reported.total_power, reported.finalized_height) = (1 << 62, (1 << 62) + 4, 1 << 62);
        }
        if self.kubelet.fenced.lock().unwrap().contains(name) {
            reported.set_signing_state(SigningState::Fenced);
        }
        if self.kubelet.faults.lock().unwrap().get(name) == Some(&Fault::Stuck) {
            reported.set_sync_state(SyncState::CatchingUp);
            reported.finalized_height = 1;
        }
        Ok(tonic::Response::new(GetStatusResponse { status: Some(reported) }))
    }

    async fn prove_key(
        &self,
        request: tonic::Request<ProveKeyRequest>,
    ) -> Result<tonic::Response<ProveKeyResponse>, tonic::Status> {
        if self.kubelet.fenced.lock().unwrap().contains(&self.reported.node_name) {
            return Err(tonic::Status::failed_precondition("the node signs nothing"));
        }
        Ok(tonic::Response::new(prove_key(&self.key, &request.into_inner(), 0)))
    }
}

/// Aborts a task when dropped.
pub struct AbortOnDrop(pub JoinHandle<()>);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.abort();
    }
}
