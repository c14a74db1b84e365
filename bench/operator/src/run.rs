//! Measures one operator with one node count on a new cluster, in four phases: ramp-up, idle, growing chains and
//! restart.

use std::{
    path::{Path, PathBuf},
    sync::{Arc, atomic::Ordering},
    time::{Duration, Instant},
};

use bizra_test_kubernetes::cluster::{Additions, Cluster, OPERATOR_TOKEN};
use bizra_test_support::Metrics;
use k8s_openapi::{
    api::rbac::v1::{ClusterRoleBinding, RoleRef, Subject as Bound},
    apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition,
};
use kube::{
    Api, Client,
    api::{ObjectMeta, PostParams},
};
use tokio::signal::unix::{SignalKind, signal};

use crate::{
    audit::{self, Audit, OPERATOR_USER, PEER_USER, Requests},
    ceiling,
    fleet::{self, Progress},
    kubelet::Kubelet,
    nodes::Nodes,
    process::Operator,
};

const PEER_TOKEN: &str = "peer";
/// Delay between the last node becoming ready and the idle measurement, the same as for the other operators.
const SETTLE: Duration = Duration::from_secs(20);
/// One in this many pods is deleted while no operator is running.
const DELETED_SHARE: usize = 100;

/// The operator to measure.
pub(crate) enum Subject {
    /// The BIZRA operator.
    Operator(PathBuf),
    /// A Go operator that manages equivalent resources.
    Peer(PathBuf),
}

/// The node counts, and the duration of each phase in seconds.
#[derive(Clone, Copy)]
pub(crate) struct Size {
    pub(crate) nodes: usize,
    pub(crate) of_network: usize,
    pub(crate) rest: u64,
    pub(crate) moving: u64,
    pub(crate) ceiling: u64,
}

/// The operator's activity during one measurement interval.
pub(crate) struct Interval {
    pub(crate) seconds: f64,
    pub(crate) cpu_seconds: f64,
    pub(crate) requests: Requests,
    pub(crate) reconciles: f64,
    /// Status requests that the nodes served.
    pub(crate) answers: u64,
    /// Resident memory at the end of the interval, in MiB.
    pub(crate) resident: f64,
}

impl Interval {
    pub(crate) fn writes(&self) -> u64 {
        self.requests.writes()
    }
}

/// The results of a run.
pub(crate) struct Outcome {
    pub(crate) is_ours: bool,
    pub(crate) nodes: usize,
    /// The API server's maximum writes per second, before and after the run.
    pub(crate) ceiling: (f64, f64),
    /// Resident memory before any resource was created, in MiB.
    pub(crate) resident_idle: f64,
    /// Peak resident memory before the restart, in MiB.
    pub(crate) resident_peak: f64,
    /// Seconds until every node was ready.
    pub(crate) ready_seconds: f64,
    /// CPU seconds that the API server spent until then, on requests of both the operator and the kubelets.
    pub(crate) api_server_seconds: f64,
    /// The interval from the first object to the end of the settling delay.
    pub(crate) ramp: Interval,
    /// P99 duration of a node reconcile and of a network reconcile, in seconds.
    pub(crate) node_p99: f64,
    pub(crate) network_p99: f64,
    pub(crate) rest: Interval,
    pub(crate) moving: Option<Interval>,
    /// Seconds from the start of the replacement operator until it had run as many node reconciles as there are nodes,
    /// and until the deleted pods were running again.
    pub(crate) reconciled_seconds: f64,
    pub(crate) recovered_seconds: f64,
}

/// Runs one measurement, or returns `None` if interrupted. All child processes have exited when it returns.
pub(crate) fn measure(subject: &Subject, size: Size, log: &Path) -> Option<Outcome> {
    let additions = Additions { tokens: vec![(PEER_TOKEN, PEER_USER)], api_server: Some(audit::arguments) };
    let cluster = Cluster::start(&additions);
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let outcome = runtime.block_on(async {
        tokio::select! {
            outcome = Bench::new(&cluster, subject, size, log).run() => Some(outcome),
            () = interruption() => None,
        }
    });
    drop(runtime);
    cluster.stop();
    outcome
}

async fn interruption() {
    let mut terminated = signal(SignalKind::terminate()).unwrap();
    tokio::select! {
        _ = terminated.recv() => {}
        _ = tokio::signal::ctrl_c() => {}
    }
}

struct Bench<'a> {
    cluster: &'a Cluster,
    subject: &'a Subject,
    size: Size,
    admin: Client,
    nodes: Arc<Nodes>,
    kubelet: Arc<Kubelet>,
    audit: Audit,
    kubeconfig: PathBuf,
    log: &'a Path,
}

impl<'a> Bench<'a> {
    fn new(cluster: &'a Cluster, subject: &'a Subject, size: Size, log: &'a Path) -> Self {
        let (token, user) = match subject {
            Subject::Operator(_) => (OPERATOR_TOKEN, OPERATOR_USER),
            Subject::Peer(_) => (PEER_TOKEN, PEER_USER),
        };
        let kubeconfig = cluster.folder().join("kubeconfig.operator");
        std::fs::write(&kubeconfig, cluster.kubeconfig(token)).unwrap();
        let (admin, nodes) = (cluster.admin(), Nodes::new());
        let kubelet = Kubelet::start(admin.clone(), Arc::clone(&nodes));
        let audit = Audit::of(user, cluster.folder());
        Self { cluster, subject, size, admin, nodes, kubelet, audit, kubeconfig, log }
    }

    fn is_ours(&self) -> bool {
        matches!(self.subject, Subject::Operator(_))
    }

    async fn run(mut self) -> Outcome {
        let Size { nodes, of_network, rest, moving, ceiling, .. } = self.size;
        let label = if self.is_ours() { "bizra" } else { "Go peer" };
        eprintln!("{label}, {nodes} nodes: measuring the API server's capacity");
        let window = Duration::from_secs(ceiling);
        let ceiling_before = ceiling::measure(|| self.cluster.admin(), "before", window).await;
        if !self.is_ours() {
            self.install_peer().await;
        }
        let mut operator = self.start();
        tokio::time::sleep(Duration::from_secs(5)).await;
        operator.check();
        let resident_idle = operator.resident();

        eprintln!("{label}, {nodes} nodes: creating the nodes");
        let before = self.mark(&operator);
        let api_server_before = self.api_server_seconds().await;
        let started = Instant::now();
        let progress = if self.is_ours() {
            let progress = Progress::of_nodes(&self.admin, nodes);
            let (admin, simulated) = (self.admin.clone(), Arc::clone(&self.nodes));
            tokio::spawn(async move { fleet::create_networks(&admin, &simulated, nodes, of_network).await });
            progress
        } else {
            let progress = Progress::of_members(&self.admin, nodes);
            fleet::create_fleets(&self.admin, nodes, of_network).await;
            progress
        };
        progress.all_ready(|| operator.check()).await;
        let ready_seconds = started.elapsed().as_secs_f64();
        let api_server_seconds = self.api_server_seconds().await - api_server_before;
        tokio::time::sleep(SETTLE).await;
        let ramp = self.interval(&operator, &before);
        let metrics = operator.metrics();
        let p99 = |kind: &str, controller: &str| {
            let (name, label) = if self.is_ours() {
                ("bizra_operator_reconcile_seconds", format!("kind=\"{kind}\""))
            } else {
                ("controller_runtime_reconcile_time_seconds", format!("controller=\"{controller}\""))
            };
            metrics.quantile(name, &[&label], 0.99)
        };
        let (node_p99, network_p99) = (p99("BizraNode", "member"), p99("Network", "fleet"));

        eprintln!("{label}, {nodes} nodes: idle");
        let before = self.mark(&operator);
        tokio::time::sleep(Duration::from_secs(rest)).await;
        let rest = self.interval(&operator, &before);
        let moving = if moving > 0 && self.is_ours() {
            eprintln!("{label}, {nodes} nodes: growing the chains");
            self.nodes.moving.store(true, Ordering::Relaxed);
            let before = self.mark(&operator);
            tokio::time::sleep(Duration::from_secs(moving)).await;
            let moving = self.interval(&operator, &before);
            self.nodes.moving.store(false, Ordering::Relaxed);
            Some(moving)
        } else {
            None
        };
        operator.check();
        let resident_peak = operator.resident_peak();

        eprintln!("{label}, {nodes} nodes: restarting the operator");
        // Kill the operator instead of stopping it, so that its lease has to expire.
        drop(operator);
        let infix = if self.is_ours() { "-f" } else { "p" };
        let deleted = fleet::delete_pods(&self.admin, (nodes / DELETED_SHARE).max(1), infix).await;
        let (reconciled_seconds, recovered_seconds) = self.restart(&progress, deleted).await;
        let ceiling_after = ceiling::measure(|| self.cluster.admin(), "after", window).await;
        Outcome {
            is_ours: self.is_ours(),
            nodes,
            ceiling: (ceiling_before, ceiling_after),
            resident_idle,
            resident_peak,
            ready_seconds,
            api_server_seconds,
            ramp,
            node_p99,
            network_p99,
            rest,
            moving,
            reconciled_seconds,
            recovered_seconds,
        }
    }

    async fn api_server_seconds(&self) -> f64 {
        let request = http::Request::get("/metrics").body(Vec::new()).unwrap();
        Metrics(self.admin.request_text(request).await.unwrap()).sum("process_cpu_seconds_total", &[])
    }

    fn start(&self) -> Operator {
        match self.subject {
            Subject::Operator(program) => Operator::start(program, &self.kubeconfig, self.log),
            Subject::Peer(program) => Operator::start_peer(program, &self.kubeconfig, self.log),
        }
    }

    /// Starts the replacement operator. Returns the seconds until it had run as many node reconciles as there are nodes
    /// (its metrics do not identify the nodes), and the seconds until the deleted pods were running again.
    async fn restart(&self, progress: &Progress, deleted: usize) -> (f64, f64) {
        let wanted = self.kubelet.started_count() + deleted;
        let mut operator = self.start();
        let mut reconciled = None;
        let mut recovered = None;
        while reconciled.is_none() || recovered.is_none() {
            operator.check();
            let seconds = operator.age().as_secs_f64();
            assert!(seconds < 900.0, "the replacement operator did not recover within 15 minutes");
            if reconciled.is_none() && reconciliations(&operator.metrics()).0 >= self.size.nodes as f64 {
                reconciled = Some(seconds);
            }
            if recovered.is_none() && self.kubelet.started_count() >= wanted {
                recovered = Some(seconds);
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        progress.all_ready(|| operator.check()).await;
        (reconciled.unwrap_or_default(), recovered.unwrap_or_default())
    }

    /// Marks the start of an interval.
    fn mark(&mut self, operator: &Operator) -> Mark {
        self.audit.since();
        let (of_nodes, of_others) = reconciliations(&operator.metrics());
        Mark {
            at: Instant::now(),
            cpu_seconds: operator.cpu_seconds(),
            reconciles: of_nodes + of_others,
            answers: self.nodes.answered.load(Ordering::Relaxed),
        }
    }

    fn interval(&mut self, operator: &Operator, since: &Mark) -> Interval {
        let (of_nodes, of_others) = reconciliations(&operator.metrics());
        Interval {
            seconds: since.at.elapsed().as_secs_f64(),
            cpu_seconds: operator.cpu_seconds() - since.cpu_seconds,
            requests: self.audit.since(),
            reconciles: of_nodes + of_others - since.reconciles,
            answers: self.nodes.answered.load(Ordering::Relaxed) - since.answers,
            resident: operator.resident(),
        }
    }

    /// Installs the Go operator's CRDs and makes it a cluster administrator.
    async fn install_peer(&self) {
        let text = include_str!("../peer/crds.yaml");
        for document in text.split("---\n") {
            let definition: CustomResourceDefinition = serde_yaml_ng::from_str(document).unwrap();
            Api::all(self.admin.clone()).create(&PostParams::default(), &definition).await.unwrap();
        }
        let binding = ClusterRoleBinding {
            metadata: ObjectMeta { name: Some("peer".to_owned()), ..ObjectMeta::default() },
            role_ref: RoleRef {
                api_group: Some("rbac.authorization.k8s.io".to_owned()),
                kind: "ClusterRole".to_owned(),
                name: "cluster-admin".to_owned(),
            },
            subjects: Some(vec![Bound { kind: "User".to_owned(), name: PEER_USER.to_owned(), ..Bound::default() }]),
        };
        Api::all(self.admin.clone()).create(&PostParams::default(), &binding).await.unwrap();
        // The API server needs a moment to serve new CRDs.
        tokio::time::sleep(Duration::from_secs(3)).await;
    }
}

struct Mark {
    at: Instant,
    cpu_seconds: f64,
    reconciles: f64,
    answers: u64,
}

/// Returns the reconcile counts of nodes and of their owners.
fn reconciliations(metrics: &Metrics) -> (f64, f64) {
    let ours = |kind: &str| metrics.sum("bizra_operator_reconciliations_total", &[&format!("kind=\"{kind}\"")]);
    let peers = |name: &str| metrics.sum("controller_runtime_reconcile_total", &[&format!("controller=\"{name}\"")]);
    (ours("BizraNode") + peers("member"), ours("Network") + peers("fleet"))
}
