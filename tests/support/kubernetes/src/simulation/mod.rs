//! Everything below Kubernetes' control plane for one namespace: hosts, volumes, kubelets, node processes and their
//! chain. It advances in rounds. Watched objects enter, and the writes of kubelets and the provisioner leave.
//!
//! Each node reports its keys as the init container does, waits for the genesis and its certificate, and then serves
//! the admin port. As in a real cluster, a volume is tied to the UID of its PVC. The [`Mode`] decides the rest.

mod admin_port;
mod background;
mod backoff;
mod chain;
mod faults;
mod hosts;
mod kubelet;
mod leaks;
mod nodes;
mod server;
mod status;
mod volumes;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use bizra_ledger::Member;
use bizra_operator::ledger::OwnerKey;

pub use self::{
    background::Background,
    chain::Key,
    faults::{Damage, Faults},
    nodes::Process,
    volumes::{KEY_SEED, Volume},
};
use self::{chain::Chain, hosts::HostState, leaks::Kills};
use crate::{
    incidents::api::{ClusterState, Request},
    stages::Stages,
};

/// How much of a cluster exists.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Mode {
    /// Kubernetes schedules pods to simulated hosts with local volumes. The nodes of one network sync, vote and
    /// execute transactions. The test runs the rounds, and injects faults into the hosts.
    #[default]
    Scheduled,
    /// There is no scheduler, no host and no chain. The nodes of any number of networks run as soon as they can, and
    /// their height grows with time. [`Background`] runs the rounds, and the test injects [`Faults`].
    Unscheduled,
    /// Like [`Self::Unscheduled`], but the nodes of one network sync, vote and execute transactions.
    UnscheduledChain,
}

impl Mode {
    fn has_chain(self) -> bool {
        self != Self::Unscheduled
    }
}

/// The actual state of a run.
#[derive(Default)]
pub struct Simulation {
    namespace: String,
    mode: Mode,
    /// The objects that the next round acts on.
    pub objects: ClusterState,
    /// The injected faults.
    pub faults: Faults,
    /// The newest protocol version that the nodes support, if they are older than this build.
    pub protocol_version: Option<u32>,
    /// The node name and arguments of each reset that was performed.
    pub resets: Vec<(String, Vec<String>)>,
    /// Every host that has ever existed.
    hosts: BTreeMap<String, HostState>,
    /// The volumes that still exist, by the UID of their PVC.
    pub volumes: BTreeMap<String, Volume>,
    /// The running nodes, by the UID of their pod.
    pub processes: BTreeMap<String, Process>,
    stages: Stages,
    /// The containers that have run out of memory, by the UID of their pod.
    kills: BTreeMap<String, Kills>,
    /// The UIDs of all PVCs that ever got a volume on a host.
    provisioned: BTreeSet<String>,
    chain: Option<Chain>,
    rounds: u64,
}

/// A handle to the simulation.
#[derive(Clone)]
pub struct Shared(Arc<Mutex<Simulation>>);

impl Shared {
    /// Creates an empty simulation.
    pub fn new(namespace: &str, mode: Mode) -> Self {
        Self(Arc::new(Mutex::new(Simulation { namespace: namespace.to_owned(), mode, ..Simulation::default() })))
    }

    /// Gives access to the simulation. Its nodes do not respond meanwhile.
    pub fn lock(&self) -> MutexGuard<'_, Simulation> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs one round and returns its writes.
    pub fn round(&self) -> Vec<Request> {
        let mut simulation = self.lock();
        let objects = std::mem::take(&mut simulation.objects);
        let mut requests = simulation.run_provisioner(&objects);
        requests.extend(simulation.run_kubelets(&objects, self));
        simulation.run_nodes(&objects);
        simulation.rounds += 1;
        requests.extend(backoff::retries(&objects, simulation.rounds));
        simulation.objects = objects;
        requests
    }
}

impl Simulation {
    /// The active validator set.
    pub fn members(&self) -> &[Member] {
        self.chain.as_ref().map_or(&[], Chain::members)
    }

    /// The height of the chain.
    pub fn height(&self) -> u64 {
        self.chain.as_ref().map_or(0, |chain| chain.ledger.height())
    }

    /// Number of epochs that a validator change has ended early.
    pub fn early_epochs(&self) -> u64 {
        self.chain.as_ref().map_or(0, |chain| chain.epoch() - chain.ledger.registry().era().unwrap())
    }

    /// Makes the next block report two conflicting votes of the member that this node runs for.
    pub fn equivocate(&mut self, node: &str) {
        let process = self.processes.values().find(|process| process.name == node).unwrap();
        self.chain.as_mut().unwrap().equivocate(&self.volumes[&process.volume].keys.key);
    }

    /// Submits a transaction that releases the whole stake of an owner.
    pub fn release_stake(&mut self, owner: &OwnerKey) {
        self.chain.as_mut().unwrap().release_stake(owner);
    }

    /// The stake that an owner has reserved, in base units.
    pub fn reserved_stake(&self, owner: &OwnerKey) -> u64 {
        self.chain.as_ref().map_or(0, |chain| chain.ledger.validator(owner.address()).reserved_stake)
    }

    /// Whether the keys that satisfy the predicate have more than two thirds of the power.
    pub fn is_quorum(&self, counts: impl Fn(&Key) -> bool) -> bool {
        let members = self.members().iter();
        let counted: u64 = members.clone().filter(|member| counts(&member.consensus_key)).map(|one| one.power).sum();
        3 * counted > 2 * members.map(|member| member.power).sum::<u64>()
    }

    /// The nodes that run and are in sync.
    pub fn synced(&self) -> impl Iterator<Item = &Process> {
        self.processes.values().filter(|process| process.is_synced)
    }

    /// Whether a node with this key is able to vote.
    pub fn votes(&self, key: &Key) -> bool {
        self.synced().any(|process| process.key == *key)
    }

    /// Whether this key is in the active validator set.
    pub fn has_power(&self, key: &Key) -> bool {
        self.members().iter().any(|member| member.consensus_key == *key)
    }
}
