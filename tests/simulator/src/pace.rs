//! Measures what a Byzantine validator costs the others. A fault-free network of four runs with the same seed, with and
//! without one Byzantine validator. The chain must keep a fifth of its block rate, and the extra messages, signature
//! checks and memory of the honest validators must stay within limits. Honest batches must be ordered within a few
//! blocks.

use crate::adversary::Behavior;
use crate::campaign::run_scenario;
use crate::leaders::Turns;
use crate::network::{Conditions, Order};
use crate::random::Random;
use crate::scenario::{Ending, Scenario};
use crate::schedule::Schedule;
use crate::world::{LIVENESS_BOUND, Report, Trace};

/// Virtual milliseconds of a run.
const LENGTH: u64 = 60_000;

/// The minimum ratio of the block rates with and without the adversary. A leader that wastes only some turns gets a
/// full timeout after each successful one (T3), which leaves about a quarter of the rate, with random variation.
const PACE_MIN: f64 = 0.2;

/// The maximum factor by which the honest validators' frames and signature checks per block may grow.
const EFFORT_MAX: f64 = 3.0;

/// The maximum fraction of its turns that an honest leader may miss.
const MISSED_MAX: f64 = 0.5;

/// The maximum number of consecutive turns that an honest leader may miss. A missed turn shortens the next timeout
/// (T3), but a leader that knows of the work still meets it.
const MISSED_IN_A_ROW_MAX: u64 = 3;

/// The maximum factor by which the latency of honest payloads may grow after the adversary has become honest.
const WAIT_MAX: f64 = 1.5;

/// The maximum number of unfinalized blocks that an honest node may hold at the end, which covers a few views.
const BLOCKS_KEPT_MAX: u64 = 64;

/// The maximum number of blocks from an honest payload's arrival to the block that orders it, during a flood (D6).
/// Three honest leaders in four would need more blocks than this to order one full quota first.
pub const WAIT_BLOCKS_MAX: u64 = 8;

/// The maximum number of unordered batches that an honest node may hold. It covers one origin's quota of 2,048 (D4),
/// what was fetched for unfinalized blocks, and the honest batches.
pub const BATCHES_KEPT_MAX: usize = 2_560;

/// One comparison.
#[derive(Clone, Debug)]
pub struct Pace {
    /// The adversary's strategies.
    pub behaviors: Vec<Behavior>,
    /// The adversary's node.
    adversary: Option<usize>,
    /// The factor by which the latency of honest payloads grew after the adversary became honest.
    pub waits: f64,
    /// The run without the adversary.
    pub honest: Report,
    /// The run with the adversary.
    pub attacked: Report,
}

/// Returns the scenario of a seed, including its adversary.
pub fn scenario(seed: u64, behaviors: &[Behavior]) -> Scenario {
    let random = &mut Random::new(seed ^ 0x09ac_e000);
    let teases = behaviors.contains(&Behavior::Tease);
    let delay_max = random.between(2, 30);
    let calm = Conditions {
        delay_min: 1,
        delay_max,
        loss: 0,
        duplication: 0,
        spikes: 0,
        spike_max: delay_max,
        order: Order::Kept,
    };
    let powers = vec![10; 4];
    let adversary = random.index(powers.len());
    // A leader can be unaware of work only if other work is rare.
    let payload_interval = if teases { 5_000 } else { 20 };
    Scenario {
        seed,
        byzantine: vec![(adversary, behaviors.to_vec())],
        full_nodes: 0,
        schedule: Schedule::fixed(&powers),
        upgrades: vec![None; powers.len()],
        conditions: calm,
        calm,
        disruptions: Vec::new(),
        disruption_interval: LENGTH,
        payload_interval,
        hostile_accounts: false,
        hostile_owner: None,
        adopts_approval: false,
        expels: false,
        clients_pause: false,
        skews: vec![0; powers.len()],
        drifts: vec![0; powers.len()],
        heal_at: LENGTH,
        low_latency_node: Some(adversary),
        honest_from: None,
        liveness_bound: LIVENESS_BOUND,
        ending: Ending::Convergence,
        powers,
    }
}

/// Runs a seed with and without an adversary that has one strategy.
pub fn compare(seed: u64) -> Pace {
    // Start with the last strategies, so that the search for injected bugs reaches them early.
    let behavior = Behavior::ALL.iter().rev().nth((seed % Behavior::ALL.len() as u64) as usize);
    let behavior = behavior.copied().unwrap_or(Behavior::Silence);
    compare_with(seed, &[behavior])
}

/// Runs a seed with and without an adversary that has these strategies.
pub fn compare_with(seed: u64, behaviors: &[Behavior]) -> Pace {
    let with = scenario(seed, behaviors);
    let reforms = Scenario { honest_from: Some(LENGTH / 2), ..with.clone() };
    let without = Scenario { byzantine: Vec::new(), ..reforms.clone() };
    let adversary = with.low_latency_node;
    let [honest, attacked, reformed] = [without, with, reforms].map(|scenario| run_scenario(scenario, Trace::Off));
    let waits = reformed.payload_milliseconds / honest.payload_milliseconds;
    // The latency is not meaningful if the adversary's driver halted and does not return, or if payloads are so rare
    // that the heartbeat dominates it.
    let is_meaningful = !reformed.exposed && !behaviors.contains(&Behavior::Tease);
    let waits = if is_meaningful { waits } else { 1.0 };
    Pace { behaviors: behaviors.to_vec(), adversary, honest, attacked, waits }
}

impl Pace {
    /// Returns the ratio of the block rates with and without the adversary.
    pub fn share(&self) -> f64 {
        let pace = |report: &Report| report.blocks as f64 / report.virtual_milliseconds as f64;
        pace(&self.attacked) / pace(&self.honest)
    }

    /// Returns the factors by which the honest validators' frames and signature checks per block grew.
    pub fn efforts(&self) -> (f64, f64) {
        let times = |of: fn(&Report) -> u64| {
            let each = |report: &Report| of(report) as f64 / report.blocks.max(1) as f64;
            each(&self.attacked) / each(&self.honest)
        };
        (times(|report| report.frames), times(|report| report.checks))
    }

    /// The largest share of its turns that an honest leader loses.
    pub fn missed(&self) -> f64 {
        self.honest_turns()
            .map(|turns| turns.missed as f64 / (turns.led + turns.missed).max(1) as f64)
            .fold(0.0, f64::max)
    }

    fn honest_turns(&self) -> impl Iterator<Item = &Turns> {
        self.attacked
            .turns
            .iter()
            .enumerate()
            .filter(|(owner, _)| Some(*owner) != self.adversary)
            .map(|(_, turns)| turns)
    }

    /// Returns the violations of both runs and every limit that was exceeded.
    pub fn violations(&self) -> Vec<String> {
        let mut found: Vec<String> = [&self.honest, &self.attacked]
            .iter()
            .flat_map(|report| &report.violations)
            .map(ToString::to_string)
            .collect();
        let (share, (sent, checked)) = (self.share(), self.efforts());
        let mut report_violation = |what: String| found.push(format!("{:?}: {what}", self.behaviors));
        if share < PACE_MIN {
            report_violation(format!("liveness: {share:.2} of the block rate without an adversary"));
        }
        if sent > EFFORT_MAX || checked > EFFORT_MAX {
            report_violation(format!(
                "R4: for a block, {sent:.1} times as many frames and {checked:.1} times as many checks"
            ));
        }
        if self.missed() > MISSED_MAX {
            report_violation(format!("liveness: an honest leader loses {:.2} of its turns", self.missed()));
        }
        if let Some(turns) = self.honest_turns().find(|turns| turns.missed_in_a_row > MISSED_IN_A_ROW_MAX) {
            report_violation(format!("liveness: an honest leader loses {} turns in a row", turns.missed_in_a_row));
        }
        if self.waits > WAIT_MAX {
            report_violation(format!("liveness: after the attack, payloads wait {:.1} times as long", self.waits));
        }
        if self.behaviors.contains(&Behavior::Flood) && self.attacked.longest_wait_blocks > WAIT_BLOCKS_MAX {
            report_violation(format!("D6: an honest payload waits for {} blocks", self.attacked.longest_wait_blocks));
        }
        if self.attacked.batches_kept > BATCHES_KEPT_MAX {
            report_violation(format!("D4: an honest node holds {} unordered batches", self.attacked.batches_kept));
        }
        if self.attacked.blocks_kept > BLOCKS_KEPT_MAX {
            report_violation(format!("R4: {} blocks above the last final one", self.attacked.blocks_kept));
        }
        found
    }
}
