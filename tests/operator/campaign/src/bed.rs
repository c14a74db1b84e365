//! The test bed for one plan: a namespace with a dedicated operator and simulated nodes.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};

use bizra_test_kubernetes::{
    cluster::{OPERATOR_NAMESPACE, cluster},
    launcher::Launcher,
    simulation::Background,
    task::AbortOnDrop,
};
use futures::FutureExt as _;
use k8s_openapi::api::{
    core::v1::Namespace,
    rbac::v1::{Role, RoleBinding},
    storage::v1::StorageClass,
};
use kube::{
    Api, Client, Resource, ResourceExt as _,
    api::{DeleteParams, ListParams, ObjectMeta, PostParams},
};
use serde::{Serialize, de::DeserializeOwned};

use crate::{
    plan::{Mode, Plan},
    proxy::{Proxy, StaleView},
    reference::Reference,
    run::{DELAY, Run},
    watchdog,
    workload::Workload,
    world::{self, ClusterState, Leaves},
};

/// The operator is idle after this long without a write.
const QUIET: Duration = Duration::from_millis(700);
/// The idle period at the end of a reference run. It is longer than the operator's delay before it reconciles a changed
/// object again.
const FINAL_QUIET: Duration = Duration::from_secs(3);
/// Interval between reads of the namespace.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Timeout for the operator to reach a target state without a fault.
const TIMEOUT: Duration = Duration::from_mins(6);

/// The trace and final state of one run without a fault.
pub(crate) struct Recording {
    pub leaves: Leaves,
    pub created: BTreeMap<String, usize>,
    pub deleted: BTreeMap<String, usize>,
    pub writes: Vec<String>,
    pub events: Vec<String>,
}

/// The result of a plan.
pub(crate) enum Outcome {
    /// The run reached the reference state, this long after the fault.
    Converged(Duration),
    /// The run reached the reference state, but never reached the injection point.
    Unmet,
    /// The run failed. Holds the problems found and the log of writes.
    Failed(Vec<String>, Vec<String>),
}

struct TestBed<'a> {
    workload: &'a Workload,
    run: Arc<Run>,
    simulation: Background,
    watchdog: AbortOnDrop,
    counts_voters: Arc<AtomicBool>,
    proxy: Arc<Proxy>,
    operator: AbortOnDrop,
}

/// Runs a workload without a fault.
pub(crate) async fn record(workload: &Workload) -> Result<Recording, String> {
    let mut bed = TestBed::new(workload, Mode::Calm, None).await?;
    let before = bed.begin().await?;
    bed.settle("the final state", FINAL_QUIET, |now| (workload.is_end)(&before, now)).await?;
    if workload.ends_with_restart {
        bed.restart(None);
        bed.settle("the final state after a restart", FINAL_QUIET, |now| (workload.is_end)(&before, now)).await?;
    }
    bed.check()?;
    let world = bed.read().await?;
    let leaves = world::masked(&world, &bed.run.namespace);
    let passage = {
        let seen = bed.run.seen();
        let (created, deleted) = (seen.created.clone(), seen.deleted.clone());
        Recording { leaves, created, deleted, writes: seen.writes.clone(), events: seen.events.clone() }
    };
    bed.end().await;
    Ok(passage)
}

/// Runs a plan.
pub(crate) async fn attempt(workload: &Workload, plan: &Plan, reference: &Reference, timeout: Duration) -> Outcome {
    let mut bed = match TestBed::new(workload, plan.mode, plan.place.clone()).await {
        Ok(bed) => bed,
        Err(why) => return Outcome::Failed(vec![why], Vec::new()),
    };
    let outcome = bed.converge(reference, timeout).await;
    let log = bed.run.seen().log.clone();
    bed.end().await;
    match outcome {
        Ok(Some(after)) => Outcome::Converged(after),
        Ok(None) => Outcome::Unmet,
        Err(why) => Outcome::Failed(why, log),
    }
}

impl<'a> TestBed<'a> {
    async fn new(workload: &'a Workload, mode: Mode, place: Option<(String, usize)>) -> Result<Self, String> {
        static NUMBER: AtomicUsize = AtomicUsize::new(0);
        let namespace = format!("campaign-{:05}", NUMBER.fetch_add(1, Ordering::SeqCst));
        let admin = tokio::task::spawn_blocking(|| cluster().admin()).await.unwrap();
        create_namespace(&admin, &namespace).await.map_err(|error| format!("cannot create the namespace: {error}"))?;
        let run = Arc::new(Run::new(admin.clone(), namespace.clone(), (mode, place), workload.may_delete_volumes));
        let simulation = Background::start(admin, &namespace);
        let counts_voters = Arc::new(AtomicBool::new(false));
        let watchdog = watchdog::watch(&run, &counts_voters);
        let (proxy, operator) = start(&run, None);
        Ok(Self { workload, run, simulation, watchdog, counts_voters, proxy, operator })
    }

    async fn read(&self) -> Result<ClusterState, String> {
        let mut tries = 0;
        loop {
            match world::read(&self.run.admin, &self.run.namespace).await {
                Ok(world) => return Ok(world),
                // The API server has just started or is busy.
                Err(_) if tries < 20 => tries += 1,
                Err(error) => return Err(format!("cannot read the namespace: {error}")),
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Sets up the initial state and applies the change. Returns the state before the change.
    async fn begin(&self) -> Result<ClusterState, String> {
        let run = &self.run;
        let failed = |error: kube::Error| format!("the user's change failed: {error}");
        for change in &self.workload.initial {
            change.execute(&run.admin, &run.namespace, &self.simulation).await.map_err(failed)?;
            self.settle("the initial state", QUIET, world::is_settled).await?;
        }
        let before = self.read().await?;
        run.arm().await.map_err(failed)?;
        self.counts_voters.store(self.workload.voters_stay, Ordering::SeqCst);
        self.workload.change.execute(&run.admin, &run.namespace, &self.simulation).await.map_err(failed)?;
        Ok(before)
    }

    /// Waits until the predicate holds and the operator has stopped writing.
    async fn settle(&self, what: &str, quiet: Duration, holds: impl Fn(&ClusterState) -> bool) -> Result<(), String> {
        let started = Instant::now();
        let mut holds_since = None;
        while started.elapsed() < TIMEOUT {
            tokio::time::sleep(POLL_INTERVAL).await;
            self.check()?;
            if !holds(&self.read().await?) {
                holds_since = None;
                continue;
            }
            let since = *holds_since.get_or_insert_with(Instant::now);
            if since.elapsed() >= quiet && self.is_quiet(quiet) {
                return Ok(());
            }
        }
        let world = self.read().await?;
        let conditions: Vec<String> = ["networks", "bizranodes", "nodepools"]
            .iter()
            .flat_map(|plural| world::of(&world, plural))
            .map(|one| format!("{}: {:?}", world::text(one, "/metadata/name"), world::condition(one, "Ready")))
            .collect();
        let seen = self.run.seen();
        let latest = seen.log.iter().rev().take(5).cloned().collect::<Vec<_>>();
        Err(format!("{what} was not reached within {} s; {conditions:?}; latest writes: {latest:?}", TIMEOUT.as_secs()))
    }

    fn is_quiet(&self, quiet: Duration) -> bool {
        self.run.seen().last_write.is_none_or(|at| at.elapsed() >= quiet)
    }

    /// Checks that no invariant was violated and no background task has exited.
    fn check(&self) -> Result<(), String> {
        let tasks = [
            ("simulation", self.simulation.has_exited()),
            ("watchdog", self.watchdog.0.is_finished()),
            ("operator", self.operator.0.is_finished()),
        ];
        for (name, has_exited) in tasks {
            if has_exited {
                return Err(format!("the {name} exited; see its output above"));
            }
        }
        self.run.seen().violations.first().map_or(Ok(()), |violation| Err(violation.clone()))
    }

    /// Returns the stale view, if any, that the successor of a crashed operator sees at first.
    fn stale_view(&self) -> Option<StaleView> {
        let seen = self.run.seen();
        let version = match self.run.mode() {
            Mode::Rewound => seen.version_at_hit.clone(),
            Mode::RewoundFar => seen.version_at_change.clone(),
            _ => return None,
        };
        Some(StaleView { version, until: Instant::now() + DELAY })
    }

    /// Replaces the operator with a new one.
    fn restart(&mut self, stale_view: Option<StaleView>) {
        self.run.seen().ignores_events = true;
        (self.proxy, self.operator) = start(&self.run, stale_view);
    }

    /// Waits until the state matches the reference and the operator is idle. Returns `None` if the fault was never
    /// injected. The timeout counts from the last progress toward the reference, so that it detects only a hang.
    async fn converge(&mut self, reference: &Reference, timeout: Duration) -> Result<Option<Duration>, Vec<String>> {
        let before = self.begin().await.map_err(|why| vec![why])?;
        let mut is_ended = !self.workload.ends_with_restart;
        let mut deadline = Instant::now() + timeout;
        let mut fewest_differences = usize::MAX;
        let mut reached: Option<Instant> = None;
        let mut fault_over: Option<Instant> = None;
        loop {
            if self.proxy.died.notified().now_or_never().is_some() {
                let stale_view = self.stale_view();
                self.restart(stale_view);
                fault_over = Some(Instant::now());
                deadline = Instant::now() + timeout;
            }
            self.check().map_err(|why| vec![why])?;
            let world = self.read().await.map_err(|why| vec![why])?;
            if !is_ended && self.is_over() && (self.workload.is_end)(&before, &world) && self.is_quiet(QUIET) {
                is_ended = true;
                self.restart(None);
            }
            let mut wrong =
                world::differences(&reference.leaves, &world::masked(&world, &self.run.namespace), &reference.noise);
            {
                let seen = self.run.seen();
                wrong.extend(count_mismatches("created", &reference.created, &seen.created));
                wrong.extend(count_mismatches("deleted", &reference.deleted, &seen.deleted));
            }
            if !is_ended {
                wrong.push("the final state was not reached".to_owned());
            }
            if wrong.len() < fewest_differences {
                fewest_differences = wrong.len();
                deadline = Instant::now() + timeout;
            }
            if !wrong.is_empty() {
                reached = None;
            }
            if wrong.is_empty() && self.is_over() {
                let since = *reached.get_or_insert_with(Instant::now);
                if since.elapsed() >= QUIET && self.is_quiet(QUIET) {
                    let hit_at = self.run.seen().hit_at;
                    let is_met = hit_at.is_some() || self.run.mode() == Mode::Calm;
                    let from = fault_over.or(hit_at);
                    return Ok(
                        is_met.then(|| from.map_or(Duration::ZERO, |from| since.saturating_duration_since(from)))
                    );
                }
            }
            if Instant::now() > deadline {
                if wrong.is_empty() {
                    wrong.push("the operator never became idle".to_owned());
                }
                return Err(wrong);
            }
            if tokio::time::timeout(POLL_INTERVAL, self.proxy.died.notified()).await.is_ok() {
                // Restore the notification, which the top of the loop handles.
                self.proxy.died.notify_one();
            }
        }
    }

    /// Whether no fault is in effect.
    fn is_over(&self) -> bool {
        let seen = self.run.seen();
        let Some(hit_at) = seen.hit_at else { return true };
        match self.run.mode() {
            Mode::Held | Mode::Rewound | Mode::RewoundFar => hit_at.elapsed() > DELAY,
            Mode::Missed => seen.has_relisted,
            _ => true,
        }
    }

    /// Stops all tasks. The namespace is deleted in the background.
    async fn end(self) {
        let Self { run, operator, simulation, watchdog, .. } = self;
        drop((operator, simulation, watchdog));
        let namespaces: Api<Namespace> = Api::all(run.admin.clone());
        // The cluster ends with this process, so a failed deletion does not matter.
        let _ = namespaces.delete(&run.namespace, &DeleteParams::background()).await;
    }
}

fn count_mismatches(
    what: &str,
    expected: &BTreeMap<String, Option<usize>>,
    found: &BTreeMap<String, usize>,
) -> Vec<String> {
    let kinds = expected.keys().chain(found.keys()).collect::<std::collections::BTreeSet<_>>();
    let count_mismatches = kinds.into_iter().filter_map(|kind| {
        // `None` marks a count that also varies without a fault.
        let wanted = expected.get(kind).copied().unwrap_or(Some(0))?;
        let found = found.get(kind).copied().unwrap_or(0);
        (wanted != found).then(|| format!("{what} {found} {kind} instead of {wanted}"))
    });
    count_mismatches.collect()
}

fn start(run: &Arc<Run>, stale_view: Option<StaleView>) -> (Arc<Proxy>, AbortOnDrop) {
    let proxy = Proxy::new(run, cluster().operator(), stale_view);
    // No behavior may depend on the periodic reconcile.
    let operator = start_operator(proxy.client(), &run.namespace, Duration::from_mins(30), Duration::from_millis(300));
    (proxy, operator)
}

/// Starts an operator for one namespace.
pub(crate) fn start_operator(
    client: Client,
    namespace: &str,
    status_interval: Duration,
    poll_interval: Duration,
) -> AbortOnDrop {
    let mut launcher = Launcher::new(namespace);
    // Use a separate namespace, so that the operators of other plans do not garbage-collect its contents.
    namespace.clone_into(&mut launcher.settings.operator_namespace);
    launcher.settings.status_interval = status_interval;
    launcher.polling.interval = poll_interval;
    launcher.start(client)
}

/// Creates a namespace in which the operator has the same permissions as in its own, and in which volumes can be
/// expanded.
pub(crate) async fn create_namespace(admin: &Client, name: &str) -> Result<(), kube::Error> {
    let namespace = Namespace {
        metadata: ObjectMeta { name: Some(name.to_owned()), ..ObjectMeta::default() },
        ..Namespace::default()
    };
    Api::<Namespace>::all(admin.clone()).create(&PostParams::default(), &namespace).await?;
    let class = StorageClass {
        metadata: ObjectMeta {
            name: Some("grows".to_owned()),
            annotations: Some([("storageclass.kubernetes.io/is-default-class".to_owned(), "true".to_owned())].into()),
            ..ObjectMeta::default()
        },
        provisioner: "test.bizra.io/none".to_owned(),
        allow_volume_expansion: Some(true),
        ..StorageClass::default()
    };
    match Api::<StorageClass>::all(admin.clone()).create(&PostParams::default(), &class).await {
        // Another plan has already created it.
        Err(kube::Error::Api(status)) if status.code == 409 => {}
        other => drop(other?),
    }
    copy::<Role>(admin, name).await?;
    copy::<RoleBinding>(admin, name).await
}

/// Copies all objects of kind `K` from the operator's namespace.
async fn copy<K>(admin: &Client, namespace: &str) -> Result<(), kube::Error>
where
    K: Resource<Scope = k8s_openapi::NamespaceResourceScope, DynamicType = ()>
        + Clone
        + DeserializeOwned
        + Serialize
        + std::fmt::Debug,
{
    let own: Api<K> = Api::namespaced(admin.clone(), OPERATOR_NAMESPACE);
    for mut object in own.list(&ListParams::default()).await? {
        *object.meta_mut() = ObjectMeta { name: Some(object.name_any()), ..ObjectMeta::default() };
        Api::<K>::namespaced(admin.clone(), namespace).create(&PostParams::default(), &object).await?;
    }
    Ok(())
}
