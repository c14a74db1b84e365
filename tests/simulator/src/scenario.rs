//! The scenario that a seed defines: the participants, the possible faults, and when the faults end.

use crate::adversary::Behavior;
use crate::network::{Conditions, Order};
use crate::random::Random;
use crate::schedule::Schedule;
use crate::world::LIVENESS_BOUND;
use bizra_proto::policy::{Admission, Policy};
use bizra_simplex::Protocol;

/// A random event that affects nodes or links during the fault phase.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Disruption {
    /// One node loses power.
    Crash,
    /// One node loses power during one of its next commits.
    CrashInCommit,
    /// One node loses power during its next send.
    CrashInSend,
    /// One process is killed while its machine keeps running. In half of the cases, the machine loses power soon
    /// afterward.
    Kill,
    /// All nodes lose power.
    CrashOfAll,
    /// One disk becomes slow.
    SlowDisk,
    /// One of the next writes or syncs of a node fails.
    WriteError,
    /// One of the next reads of a node fails.
    ReadError,
    /// The wall clock of one node jumps.
    ClockStep,
    /// One node pauses.
    Pause,
    /// The network splits into two parts.
    Partition,
    /// One node can either not send or not receive.
    OneWayPartition,
    /// One node loses its database and keeps its signing record.
    LoseDatabase,
    /// One node is started from an old copy of its volume.
    OldVolume,
    /// All partitions end.
    Reconnect,
}

const DISRUPTIONS: [Disruption; 15] = [
    Disruption::Crash,
    Disruption::CrashInCommit,
    Disruption::CrashInSend,
    Disruption::Kill,
    Disruption::CrashOfAll,
    Disruption::SlowDisk,
    Disruption::WriteError,
    Disruption::ReadError,
    Disruption::ClockStep,
    Disruption::Pause,
    Disruption::Partition,
    Disruption::OneWayPartition,
    Disruption::LoseDatabase,
    Disruption::OldVolume,
    Disruption::Reconnect,
];

/// How a run ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    /// All nodes have caught up.
    Convergence,
    /// Some of them are then reverted to snapshots.
    Reversion,
}

/// The longest delay in a local network, in milliseconds.
pub(crate) const LOCAL_DELAY_MAX: u64 = 3;

/// The shortest fault phase of a long run, in virtual milliseconds.
const LONG_RUN_MIN: u64 = 300_000;

/// Of a thousand networks that would have a fixed set and no full node, this many have eras with room for several early
/// cut-offs (E9).
const LONG_ERAS: u64 = 450;

/// The number of networks in a thousand whose owners expel members, and whose Byzantine owners begin overdrawn.
const EXPELLING: u64 = 500;
const OVERDRAWN: u64 = 150;

/// The largest initial debt of an owner, in transactions.
const OVERDRAFT_MAX: u64 = 3_000;

/// The parameters of one run.
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "each is an independent option")]
pub struct Scenario {
    /// The seed it came from.
    pub seed: u64,
    /// Power of each validator.
    pub powers: Vec<u64>,
    /// The strategies of each Byzantine validator, by index. Together they hold less than a third of the power.
    pub byzantine: Vec<(usize, Vec<Behavior>)>,
    /// The number of nodes that are not validators at the start.
    pub full_nodes: usize,
    /// The validators of each epoch.
    pub schedule: Schedule,
    /// When each node gets the binary of the latest version, in virtual milliseconds; `None` if it has it from the
    /// start.
    pub upgrades: Vec<Option<u64>>,
    /// The network conditions during the fault phase.
    pub conditions: Conditions,
    /// The network conditions after the fault phase.
    pub calm: Conditions,
    /// The disruptions that may occur.
    pub disruptions: Vec<Disruption>,
    /// The mean time between two disruptions, in milliseconds.
    pub disruption_interval: u64,
    /// Mean time between two payloads while clients are busy, in milliseconds.
    pub payload_interval: u64,
    /// Whether clients pause occasionally.
    pub clients_pause: bool,
    /// Whether hostile account holders and traders send transactions.
    pub hostile_accounts: bool,
    /// The owner that keeps changing its validator. Its node is honest, and so is the last node, which it also uses.
    pub hostile_owner: Option<usize>,
    /// Whether honest owners vote for admission by approval once the protocol version allows it.
    pub adopts_approval: bool,
    /// Whether honest owners vote to expel members.
    pub expels: bool,
    /// Wall clock error of each node, in milliseconds.
    pub skews: Vec<i64>,
    /// The rate error of each node's clocks, in parts per million.
    pub drifts: Vec<i64>,
    /// When faults end, in virtual milliseconds.
    pub heal_at: u64,
    /// A node with a lower latency to all others than they have to each other.
    pub low_latency_node: Option<usize>,
    /// The time from which the Byzantine validators behave honestly.
    pub honest_from: Option<u64>,
    /// The virtual milliseconds after the fault phase within which all pending work must be complete.
    pub liveness_bound: u64,
    /// What follows once that work is complete.
    pub ending: Ending,
}

impl Scenario {
    /// The scenario of a seed.
    pub fn new(seed: u64) -> Self {
        Self::draw(seed, 500)
    }

    /// The load from which nodes wait for the batches of a tick (T6). Simulated payloads are tiny, so one scenario in
    /// twelve counts any load as high.
    pub(crate) fn aligned_from_bytes(&self) -> usize {
        if self.seed % 12 == 9 { 1 } else { bizra_driver::ALIGNED_FROM_BYTES }
    }

    /// Like [`Self::new`], but never a long run with few faults. Most bugs appear sooner when faults are frequent.
    pub fn with_frequent_faults(seed: u64) -> Self {
        Self::draw(seed, 0)
    }

    /// Returns true for a long run with few faults.
    pub fn is_long_running(&self) -> bool {
        self.heal_at >= LONG_RUN_MIN
    }

    fn draw(seed: u64, steady_per_thousand: u64) -> Self {
        let random = &mut Random::new(seed ^ 0x5ce0_a210);
        // Some networks run for a long time with few faults, to expose bugs that need many views.
        let steady = random.chance(steady_per_thousand);
        // The number of messages is quadratic in the number of nodes, so most long runs are small.
        let count = if steady && random.chance(950) { 4 } else { random.pick(&[4, 4, 4, 4, 5, 6, 7]) };
        let equal = random.chance(750);
        let powers: Vec<u64> = (0..count).map(|_| if equal { 10 } else { random.between(5, 15) }).collect();
        let byzantine = byzantine(random, seed, &powers, steady);
        let full_nodes = usize::from(random.chance(if steady { 20 } else { 150 }));
        // Use either short epochs, in which owners change the validators, or no epochs. A node that joins later is a
        // full node until then.
        let epoch_blocks = if random.chance(500) { Some(random.pick(&[16, 32, 32, 64])) } else { None };
        // Use a separate generator, so that the other seeds do not depend on this kind of network.
        let early = &mut Random::new(seed ^ 0xea71_7000);
        let has_long_eras = epoch_blocks.is_none() && full_nodes == 0 && early.chance(LONG_ERAS);
        let long_eras = if steady { [96, 128, 256, 256] } else { [96, 96, 96, 128] };
        let epoch_blocks = if has_long_eras { Some(early.pick(&long_eras)) } else { epoch_blocks };
        let more = if steady && random.chance(700) && !has_long_eras { 1 } else { 2 };
        let full_nodes = full_nodes + if epoch_blocks.is_some() { more } else { 0 };
        let schedule = match epoch_blocks {
            Some(blocks) => Schedule::repeated(blocks, &powers),
            None => Schedule::fixed(&powers),
        };
        let heal_at = if steady { random.between(LONG_RUN_MIN, 1_200_000) } else { random.between(20_000, 60_000) };
        // Half of the networks with epochs start with an old version and are upgraded one node at a time. The last node
        // may be late.
        let old = schedule.blocks().is_some() && random.chance(500);
        let late = random.chance(700).then(|| random.index(count));
        let upgrade = |random: &mut Random, node: usize| {
            let horizon = heal_at.min(60_000);
            let latest = if late == Some(node) { horizon } else { horizon / 4 };
            (old && (late == Some(node) || random.chance(700))).then(|| random.between(latest / 2, latest))
        };
        let upgrades = (0..count + full_nodes).map(|node| upgrade(random, node)).collect();
        // Use a separate generator, so that the other parameters of a seed do not depend on the policy.
        let governance = &mut Random::new(seed ^ 0x0a99_70a1);
        let admission = governance.pick(&[Admission::Stake, Admission::Approval]);
        let policy = Policy { admission, minimum_fee: governance.below(2) };
        let old_versions: &[Protocol] =
            if has_long_eras { &[Protocol::V6, Protocol::V7] } else { &[Protocol::V1, Protocol::V1, Protocol::V4] };
        let first = if old { governance.pick(old_versions) } else { Protocol::LATEST };
        let schedule =
            schedule.beginning_with(first).with_policy(if first >= Protocol::V4 { policy } else { Policy::default() });
        // Some networks are local, so views are fast and the hundreds of slots in a signing record wrap around.
        let local = random.chance(120);
        let distant = !local && random.chance(100);
        // A few networks are slower than the base timeout, so proposals arrive in time only after a backoff.
        let remote = !steady && !local && !distant && random.chance(60);
        let delay_min = if remote {
            1_100
        } else if local {
            0
        } else {
            random.between(0, if distant { 150 } else { 20 })
        };
        let delay_max = delay_min
            + if remote {
                600
            } else if local {
                LOCAL_DELAY_MAX
            } else {
                random.between(1, 60)
            };
        let order = if random.chance(600) { Order::Mixed } else { Order::Kept };
        let calm = Conditions { delay_min, delay_max, loss: 0, duplication: 0, spikes: 0, spike_max: delay_max, order };
        let sometimes = |random: &mut Random, most: u64| if random.chance(400) { random.between(1, most) } else { 0 };
        let conditions = Conditions {
            loss: sometimes(random, 200),
            duplication: sometimes(random, 100),
            spikes: sometimes(random, 50),
            spike_max: delay_max + random.between(50, 3_000),
            ..calm
        };
        // Each seed omits some kinds of disruption. This produces rare combinations that a uniform mix would hide.
        let disruptions: Vec<Disruption> = DISRUPTIONS.into_iter().filter(|_| random.chance(600)).collect();
        let wrong_clocks = random.chance(200);
        let skew =
            |random: &mut Random| if wrong_clocks { random.between(0, 600_000).cast_signed() - 300_000 } else { 0 };
        let skews = (0..count + full_nodes).map(|_| skew(random)).collect();
        // Quartz clocks are off by at most hundreds of parts per million, but virtual machines are sometimes off by far
        // more.
        let drift = if random.chance(250) { random.pick(&[500, 500, 50_000]) } else { 0 };
        let drifts =
            (0..count + full_nodes).map(|_| random.between(0, 2 * drift).cast_signed() - drift.cast_signed()).collect();
        let mut scenario = Self {
            seed,
            powers,
            byzantine,
            full_nodes,
            schedule,
            upgrades,
            conditions,
            calm,
            disruptions,
            disruption_interval: random.pick(if local {
                &[4_000, 10_000, 20_000]
            } else {
                &[300, 1_500, 4_000, 10_000, 20_000]
            }),
            clients_pause: true,
            hostile_accounts: true,
            hostile_owner: None,
            expels: false,
            adopts_approval: admission == Admission::Approval,
            payload_interval: if local { 20 } else { random.pick(&[20, 100, 400, 2_000]) },
            skews,
            drifts,
            heal_at,
            low_latency_node: None,
            honest_from: None,
            liveness_bound: if remote { 10 * LIVENESS_BOUND } else { LIVENESS_BOUND },
            ending: Ending::Reversion,
        };

        // Use a separate generator, so that the other parameters of a seed do not depend on the variant.
        let variant = &mut Random::new(seed ^ 0x7a21_a275);
        if steady {
            scenario.make_long_running(random);
        } else if remote && variant.chance(500) {
            scenario.double_calm_delays();
        } else if !remote && variant.chance(150) {
            scenario.tear_writes();
        }
        if has_long_eras {
            scenario.attack_early_cutoffs(early);
        }

        let version_8 = &mut Random::new(seed ^ 0xa110_0a8c);
        scenario.expels = version_8.chance(EXPELLING);
        if first == Protocol::LATEST && version_8.chance(OVERDRAWN) {
            scenario.overdraw_byzantine_owners(version_8);
        }
        scenario
    }

    /// Begins after a flood of the Byzantine validators, whose debts some runs repay.
    fn overdraw_byzantine_owners(&mut self, random: &mut Random) {
        let debt = |random: &mut Random| random.between(1, OVERDRAFT_MAX).cast_signed();
        let overdrafts = self.byzantine.iter().map(|(owner, _)| (*owner, -debt(random))).collect();
        self.schedule = self.schedule.clone().with_overdrafts(overdrafts);
    }

    /// Lets the Byzantine validators misplace boundaries, and usually adds a hostile owner.
    fn attack_early_cutoffs(&mut self, random: &mut Random) {
        for (_, behaviors) in &mut self.byzantine {
            // Most other strategies soon get a validator jailed.
            if random.chance(400) {
                behaviors.clear();
            }
            behaviors.push(Behavior::MisplaceBoundary);
        }

        let honest: Vec<usize> = (0..self.powers.len()).filter(|node| self.behaviors(*node).is_none()).collect();
        self.hostile_owner = random.chance(750).then(|| random.pick(&honest));
    }

    /// Makes the links so slow after the fault phase that nothing is finalized unless the timeout doubles repeatedly.
    fn double_calm_delays(&mut self) {
        self.calm.delay_min *= 2;
        self.calm.delay_max *= 2;
    }

    /// Replaces the disruptions with frequent power failures, which tear writes to the signing record.
    fn tear_writes(&mut self) {
        self.disruptions = vec![Disruption::CrashInCommit, Disruption::CrashOfAll];
        self.disruption_interval = 300;
    }

    /// Converts the scenario to a long run with few faults.
    fn make_long_running(&mut self, random: &mut Random) {
        let conditions = &mut self.conditions;
        conditions.loss = conditions.loss.min(3);
        conditions.duplication = conditions.duplication.min(3);
        conditions.spikes = conditions.spikes.min(3);
        self.disruption_interval = random.pick(&[15_000, 30_000, 60_000]);
        self.payload_interval = random.pick(&[200, 400]);
    }

    /// Number of nodes of all kinds.
    pub fn nodes(&self) -> usize {
        self.powers.len() + self.full_nodes
    }

    /// Returns a node's strategies if it is Byzantine.
    pub fn behaviors(&self, node: usize) -> Option<&[Behavior]> {
        self.byzantine.iter().find(|(index, _)| *index == node).map(|(_, behaviors)| &behaviors[..])
    }
}

/// Chooses Byzantine validators below a third of the power.
fn byzantine(random: &mut Random, seed: u64, powers: &[u64], steady: bool) -> Vec<(usize, Vec<Behavior>)> {
    let total: u64 = powers.iter().sum();
    let mut chosen: Vec<(usize, Vec<Behavior>)> = Vec::new();
    // Without Byzantine validators, the chain continues while a node is down, which then has a lot to catch up on.
    if random.chance(400) {
        return chosen;
    }
    // Use separate generators, so that the seeds that tests refer to keep their meaning.
    let later = &mut Random::new(seed ^ 0x57a2_7e00);
    let latest = &mut Random::new(seed ^ 0x1a7e_5700);
    let floods = &mut Random::new(seed ^ 0x0f10_0d00);
    let accusations = &mut Random::new(seed ^ 0x0acc_05e0);
    let mut power = 0;
    let first = random.index(powers.len());
    for step in 0..powers.len() {
        let node = (first + step) % powers.len();
        if 3 * (power + powers[node]) < total {
            power += powers[node];
            let mut has = |behavior: &Behavior| match behavior {
                Behavior::MisplaceBoundary => false,
                Behavior::Starve => later.chance(450),
                Behavior::Twist
                | Behavior::Copy
                | Behavior::InventBatches
                | Behavior::InventBranches
                | Behavior::Tease => {
                    // These strategies send so many messages that a long run would take too long.
                    !steady && latest.chance(100)
                }
                Behavior::Flood => !steady && floods.chance(100),
                Behavior::Accuse => accusations.chance(450),
                _ => random.chance(450),
            };
            chosen.push((node, Behavior::ALL.iter().copied().filter(|behavior| has(behavior)).collect()));
        }
    }
    chosen
}
