//! What a liar costs the others. A calm network of four runs twice with one seed: once with honest validators only, and once with a
//! liar. The chain must keep a fifth of its pace, and the honest ones may say, check and keep only so much more.

use crate::adversary::Behaviour;
use crate::campaign::run_scenario;
use crate::leaders::Turns;
use crate::network::{Order, Weather};
use crate::random::Random;
use crate::scenario::Scenario;
use crate::schedule::Schedule;
use crate::world::{LIVENESS_BOUND, Report, Trace};

/// Virtual milliseconds of a run.
const LENGTH: u64 = 60_000;

/// The chain's pace with a liar is at least this share of its pace without one. Who wastes only some of its turns is given a whole
/// timeout after each that it has used (T3): by chance that leaves a little more or less than a quarter.
const PACE_MIN: f64 = 0.2;

/// How many times as much the honest ones may send, and check, for a block.
const EFFORT_MAX: f64 = 3.0;

/// An honest leader may lose this share of its turns at most.
const MISSED_MAX: f64 = 0.5;

/// And so many in a row. A lost turn shortens the next one's timeout (T3), which a leader that knows of the work does not miss.
const MISSED_IN_A_ROW_MAX: u64 = 3;

/// How many times as long payloads of honest ones may wait when the liar has begun to say the truth.
const WAIT_MAX: f64 = 1.5;

/// Unfinalised blocks that an honest node may still hold in the end: those of some views.
const BLOCKS_KEPT_MAX: u64 = 64;

/// One comparison.
#[derive(Clone, Debug)]
pub struct Pace {
    /// What the liar does.
    pub behaviours: Vec<Behaviour>,
    /// Which one it is.
    liar: Option<usize>,
    /// How many times as long payloads of honest ones wait when the liar has begun to say the truth.
    pub waits: f64,
    /// Without it.
    pub honest: Report,
    /// With it.
    pub lied: Report,
}

/// The scenario of a seed, with its liar.
fn scenario(seed: u64, behaviours: &[Behaviour]) -> Scenario {
    let random = &mut Random::new(seed ^ 0x09ac_e000);
    let teases = behaviours.contains(&Behaviour::Tease);
    let delay_max = random.between(2, 30);
    let calm = Weather {
        delay_min: 1,
        delay_max,
        loss: 0,
        duplication: 0,
        spikes: 0,
        spike_max: delay_max,
        order: Order::Kept,
    };
    let powers = vec![10; 4];
    let liar = random.index(powers.len());
    // Only where nobody else has work a leader may not know of any.
    let payload_interval = if teases { 5_000 } else { 20 };
    Scenario {
        seed,
        byzantine: vec![(liar, behaviours.to_vec())],
        full_nodes: 0,
        schedule: Schedule::fixed(&powers),
        upgrades: vec![None; powers.len()],
        weather: calm,
        calm,
        troubles: Vec::new(),
        trouble_interval: LENGTH,
        payload_interval,
        clients_pause: false,
        skews: vec![0; powers.len()],
        drifts: vec![0; powers.len()],
        heal_at: LENGTH,
        swift: Some(liar),
        repent_at: None,
        liveness_bound: LIVENESS_BOUND,
        powers,
    }
}

/// Runs a seed with a liar of one habit, and without.
pub fn compare(seed: u64) -> Pace {
    // The latest ones first: who looks for a planted bug need not wait for them.
    let habit = Behaviour::ALL.iter().rev().nth((seed % Behaviour::ALL.len() as u64) as usize);
    let habit = habit.copied().unwrap_or(Behaviour::Silence);
    compare_with(seed, &[habit])
}

/// Runs a seed with a liar of these habits, and without.
pub fn compare_with(seed: u64, behaviours: &[Behaviour]) -> Pace {
    let with = scenario(seed, behaviours);
    let repents = Scenario { repent_at: Some(LENGTH / 2), ..with.clone() };
    let without = Scenario { byzantine: Vec::new(), ..repents.clone() };
    let liar = with.swift;
    let [honest, lied, repented] = [without, with, repents].map(|scenario| run_scenario(scenario, Trace::Off));
    let waits = repented.payload_milliseconds / honest.payload_milliseconds;
    // Who is exposed does not come back; and where payloads are rare, each waits for a heartbeat or does not.
    let is_telling = !repented.exposed && !behaviours.contains(&Behaviour::Tease);
    let waits = if is_telling { waits } else { 1.0 };
    Pace { behaviours: behaviours.to_vec(), liar, honest, lied, waits }
}

impl Pace {
    /// The chain's pace with the liar, by that without.
    pub fn share(&self) -> f64 {
        let pace = |report: &Report| report.blocks as f64 / report.virtual_milliseconds as f64;
        pace(&self.lied) / pace(&self.honest)
    }

    /// How many times as much the honest ones sent and checked for a block.
    pub fn efforts(&self) -> (f64, f64) {
        let times = |of: fn(&Report) -> u64| {
            let each = |report: &Report| of(report) as f64 / report.blocks.max(1) as f64;
            each(&self.lied) / each(&self.honest)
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
        self.lied.turns.iter().enumerate().filter(|(owner, _)| Some(*owner) != self.liar).map(|(_, turns)| turns)
    }

    /// What a liar must not be able to do.
    pub fn complaints(&self) -> Vec<String> {
        let mut found: Vec<String> =
            [&self.honest, &self.lied].iter().flat_map(|report| &report.violations).map(ToString::to_string).collect();
        let (share, (sent, checked)) = (self.share(), self.efforts());
        let mut complain = |what: String| found.push(format!("{:?}: {what}", self.behaviours));
        if share < PACE_MIN {
            complain(format!("liveness: {share:.2} of the pace without a liar"));
        }
        if sent > EFFORT_MAX || checked > EFFORT_MAX {
            complain(format!("R4: for a block, {sent:.1} times as many frames and {checked:.1} times as many checks"));
        }
        if self.missed() > MISSED_MAX {
            complain(format!("liveness: an honest leader loses {:.2} of its turns", self.missed()));
        }
        if let Some(turns) = self.honest_turns().find(|turns| turns.missed_in_a_row > MISSED_IN_A_ROW_MAX) {
            complain(format!("liveness: an honest leader loses {} turns in a row", turns.missed_in_a_row));
        }
        if self.waits > WAIT_MAX {
            complain(format!("liveness: afterwards payloads wait {:.1} times as long", self.waits));
        }
        if self.lied.blocks_kept > BLOCKS_KEPT_MAX {
            complain(format!("R4: {} blocks above the last final one", self.lied.blocks_kept));
        }
        found
    }
}
