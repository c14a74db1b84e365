//! Simulates the kubelets of all pods. For each pod it reports keys like the first init container, waits for the
//! genesis and the certificate, and then starts the node. This takes two status writes per pod; a real kubelet makes a
//! few more.

use std::{
    collections::{BTreeMap, HashMap, HashSet},
    net::Ipv4Addr,
    sync::{Arc, Mutex},
};

use bizra_operator::resources::{config_map, genesis, labels, names};
use bizra_proto::v1::NodeStatus;
use bizra_test_kubernetes::{
    identity::{NodeKeys, first_status},
    pod_status::{keys_reported, running},
};
use futures::{StreamExt as _, pin_mut};
use k8s_openapi::api::core::v1::{ConfigMap, Pod};
use kube::{
    Api, Client, ResourceExt,
    api::{Patch, PatchParams},
    runtime::{WatchStreamExt as _, watcher},
};
use serde_json::{Value, json};
use tokio::sync::Semaphore;

use crate::nodes::Nodes;

/// Label of the pods of the Go operator; they have no keys to report.
pub(crate) const PEER_LABEL: &str = "peer.bizra.io/member";
/// Maximum concurrent status writes across all kubelets.
const WRITES_MAX: usize = 16;

/// The simulated kubelets.
pub(crate) struct Kubelet {
    client: Client,
    nodes: Arc<Nodes>,
    volumes: Mutex<HashMap<String, Arc<NodeKeys>>>,
    writes: Semaphore,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// Mounted documents, by network.
    documents: HashMap<String, Documents>,
    /// Pods that have reported their keys and wait for documents, by network.
    waiting: HashMap<String, Vec<Pod>>,
    /// UIDs of pods that have reported their keys, and of running pods.
    reported: HashSet<String>,
    running: HashSet<String>,
}

#[derive(Clone, Default)]
struct Documents {
    genesis: Option<Arc<String>>,
    certificates: Arc<BTreeMap<String, String>>,
}

/// The documents that a node needs to run.
struct Ready {
    genesis: Arc<String>,
    certificate: String,
    operator_ca: String,
}

impl Documents {
    fn of(&self, node: &str) -> Option<Ready> {
        Some(Ready {
            genesis: self.genesis.clone()?,
            certificate: self.certificates.get(&config_map::certificate_key(node))?.clone(),
            operator_ca: self.certificates.get(config_map::OPERATOR_AUTHORITY)?.clone(),
        })
    }
}

/// Returns the address of the nodes of a network, whose name must be `n<number>`.
pub(crate) fn address_of(network: &str) -> Ipv4Addr {
    let number: u16 = network.trim_start_matches('n').parse().unwrap_or(0);
    let process = u8::try_from(std::process::id() % 100).unwrap_or(0) + 100;
    let [high, low] = (number + 1).to_be_bytes();
    Ipv4Addr::new(127, process, high, low)
}

impl Kubelet {
    /// Starts the simulation, which continues until the runtime shuts down.
    pub(crate) fn start(client: Client, nodes: Arc<Nodes>) -> Arc<Self> {
        let kubelet = Arc::new(Self {
            client,
            nodes,
            volumes: Mutex::default(),
            writes: Semaphore::new(WRITES_MAX),
            state: Mutex::default(),
        });
        let documents = watcher::Config::default().labels(&format!("{},!{}", labels::NETWORK, labels::NODE));
        tokio::spawn(Arc::clone(&kubelet).watch_documents(documents));
        tokio::spawn(Arc::clone(&kubelet).watch_pods(watcher::Config::default().labels(labels::NODE)));
        tokio::spawn(Arc::clone(&kubelet).watch_pods(watcher::Config::default().labels(PEER_LABEL)));
        kubelet
    }

    /// Returns the number of pods started so far.
    pub(crate) fn started_count(&self) -> usize {
        self.state.lock().unwrap().running.len()
    }

    async fn watch_documents(self: Arc<Self>, config: watcher::Config) {
        let events = watcher(Api::<ConfigMap>::all(self.client.clone()), config).default_backoff().applied_objects();
        pin_mut!(events);
        while let Some(event) = events.next().await {
            let Ok(map) = event else { continue };
            let Some(network) = map.labels().get(labels::NETWORK).cloned() else { continue };
            let (name, mut data) = (map.name_any(), map.data.unwrap_or_default());
            let waiting = {
                let mut state = self.state.lock().unwrap();
                let documents = state.documents.entry(network.clone()).or_default();
                if name == names::genesis(&network) {
                    documents.genesis = data.remove(genesis::FILE).map(Arc::new);
                } else if name == names::certificates(&network) {
                    documents.certificates = Arc::new(data);
                }
                state.waiting.remove(&network).unwrap_or_default()
            };
            for pod in waiting {
                self.step(pod);
            }
        }
    }

    async fn watch_pods(self: Arc<Self>, config: watcher::Config) {
        let events = watcher(Api::<Pod>::all(self.client.clone()), config).default_backoff().applied_objects();
        pin_mut!(events);
        while let Some(event) = events.next().await {
            if let Ok(pod) = event {
                self.step(pod);
            }
        }
    }

    /// Starts the next step for a pod, unless it is already in progress.
    fn step(self: &Arc<Self>, pod: Pod) {
        let uid = pod.uid().unwrap();
        let mut state = self.state.lock().unwrap();
        if state.running.contains(&uid) {
            return;
        }
        let Some(network) = pod.labels().get(labels::NETWORK).cloned() else {
            state.running.insert(uid);
            drop(state);
            let kubelet = Arc::clone(self);
            tokio::spawn(async move { kubelet.patch(&pod, running(&pod, Ipv4Addr::LOCALHOST)).await });
            return;
        };
        let status = pod.status.as_ref();
        let init = status.and_then(|status| status.init_container_statuses.clone());
        if init.as_ref().is_none_or(Vec::is_empty) {
            if state.reported.insert(uid) {
                drop(state);
                let kubelet = Arc::clone(self);
                tokio::spawn(async move { kubelet.report(&pod).await });
            }
            return;
        }
        let documents = state.documents.get(&network).cloned().unwrap_or_default();
        let Some(ready) = documents.of(&pod.name_any()) else {
            state.waiting.entry(network).or_default().push(pod);
            return;
        };
        state.running.insert(uid);
        drop(state);
        let kubelet = Arc::clone(self);
        tokio::spawn(async move { kubelet.run(&pod, &network, &ready).await });
    }

    async fn report(&self, pod: &Pod) {
        let init = pod.spec.as_ref().unwrap().init_containers.as_ref().unwrap();
        let arguments = init[0].args.as_ref().unwrap();
        let after = |flag: &str| {
            let place = arguments.iter().position(|argument| argument == flag).unwrap();
            arguments[place + 1].clone()
        };
        let report = self.volume(&after("--volume-id")).report(&after("--chain-id"));
        let mut status = keys_reported(pod, &report);
        if init.len() == 1 {
            // The node's own container waits for the genesis.
            status["phase"] = json!("Running");
        }
        self.patch(pod, status).await;
    }

    async fn run(&self, pod: &Pod, network: &str, ready: &Ready) {
        let volume = self.volume(&pod.annotations()[labels::VOLUME_ID]);
        let status = first_status(&pod.name_any(), &volume.key, &ready.genesis);
        // The benchmark does not cover governance.
        let status = NodeStatus { protocol_version: 0, policy: None, ..status };
        self.nodes.run(status, &volume.key, &ready.certificate, &volume.tls_key, &ready.operator_ca);
        self.patch(pod, running(pod, address_of(network))).await;
    }

    /// Returns the keys on the volume of a PVC, and creates them on first use.
    fn volume(&self, claim_uid: &str) -> Arc<NodeKeys> {
        let mut volumes = self.volumes.lock().unwrap();
        Arc::clone(volumes.entry(claim_uid.to_owned()).or_insert_with(|| Arc::new(NodeKeys::new(claim_uid))))
    }

    /// Patches the status of a pod. A pod that was deleted in the meantime is ignored.
    async fn patch(&self, pod: &Pod, status: Value) {
        let _permit = self.writes.acquire().await.unwrap();
        let pods: Api<Pod> = Api::namespaced(self.client.clone(), &pod.namespace().unwrap());
        let patch = Patch::Merge(json!({ "status": status }));
        match pods.patch_status(&pod.name_any(), &PatchParams::default(), &patch).await {
            Ok(_) => {}
            Err(kube::Error::Api(answer)) if answer.code == 404 => {}
            Err(error) => panic!("the status of pod {} cannot be written: {error}", pod.name_any()),
        }
    }
}
