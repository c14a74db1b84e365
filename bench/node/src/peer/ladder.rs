//! Chooses the next rate to offer. The search climbs fixed rates (rungs) until the network is overloaded, then bisects.

/// Bisection stops when the next rate is within this percentage of the lower bound.
const RESOLUTION_PERCENT: u32 = 10;

/// Rates between two rungs are multiples of this.
const ROUND: u32 = 100;

/// The result of offering one rate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    /// The network finalized all transactions within the latency limit.
    InTime,
    /// The network finalized all transactions, but exceeded the latency limit.
    Late,
    /// The network did not keep up.
    Overloaded,
}

/// The state of the rate search for one network.
#[derive(Debug)]
pub(super) struct Ladder {
    rungs: Vec<u32>,
    climbed: usize,
    refinements: u32,
    outcomes: Vec<(u32, Outcome)>,
}

impl Ladder {
    /// `refinements` is the maximum number of rates to try between rungs.
    pub(super) const fn new(rungs: Vec<u32>, refinements: u32) -> Self {
        Self { rungs, climbed: 0, refinements, outcomes: Vec::new() }
    }

    /// Returns the next rate to offer, or `None` when the search is complete.
    pub(super) fn next(&self) -> Option<u32> {
        let overloaded = self.outcomes.iter().any(|(_, outcome)| *outcome == Outcome::Overloaded);
        if !overloaded && let Some(rung) = self.rungs.get(self.climbed) {
            return Some(*rung);
        }
        if self.refinements == 0 {
            return None;
        }
        // Search for the latency limit first, then for the overload limit.
        self.between(|outcome| outcome == Outcome::InTime)
            .or_else(|| self.between(|outcome| outcome != Outcome::Overloaded))
    }

    /// Records the outcome of the rate that [`Ladder::next`] returned.
    pub(super) fn record(&mut self, rate: u32, outcome: Outcome) {
        if self.rungs.get(self.climbed) == Some(&rate) {
            self.climbed += 1;
        } else {
            self.refinements = self.refinements.saturating_sub(1);
        }
        self.outcomes.push((rate, outcome));
    }

    /// Returns the midpoint between the highest good rate and the lowest bad rate above it.
    fn between(&self, good: fn(Outcome) -> bool) -> Option<u32> {
        let rates = |wanted: bool| {
            let matching = self.outcomes.iter().filter(move |(_, outcome)| good(*outcome) == wanted);
            matching.map(|(rate, _)| *rate).collect::<Vec<_>>()
        };
        let low = rates(true).into_iter().max().unwrap_or(0);
        let high = rates(false).into_iter().filter(|rate| *rate > low).min()?;
        let middle = (low + (high - low) / 2) / ROUND * ROUND;
        (middle > low + low * RESOLUTION_PERCENT / 100 && middle < high).then_some(middle)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Searches a simulated network that meets the latency limit up to `in_time` and keeps up to `keeps_up`.
    fn climb(rungs: &[u32], refinements: u32, in_time: u32, keeps_up: u32) -> Vec<u32> {
        let mut ladder = Ladder::new(rungs.to_vec(), refinements);
        let mut rates = Vec::new();
        while let Some(rate) = ladder.next() {
            let outcome = match rate {
                _ if rate <= in_time => Outcome::InTime,
                _ if rate <= keeps_up => Outcome::Late,
                _ => Outcome::Overloaded,
            };
            ladder.record(rate, outcome);
            rates.push(rate);
        }
        rates
    }

    #[test]
    fn it_climbs_until_the_network_does_not_keep_up() {
        assert_eq!(climb(&[1_000, 2_000, 4_000, 8_000], 0, 1_000, 3_000), [1_000, 2_000, 4_000]);
        assert_eq!(climb(&[1_000, 2_000], 2, 9_000, 9_000), [1_000, 2_000]);
    }

    #[test]
    fn it_bisects_the_latency_limit_and_then_the_overload_limit() {
        assert_eq!(climb(&[1_000, 2_000, 4_000], 2, 3_200, 3_200), [1_000, 2_000, 4_000, 3_000, 3_500]);
        assert_eq!(climb(&[1_000, 2_000, 4_000], 2, 1_000, 2_000), [1_000, 2_000, 4_000, 1_500, 1_200]);
        assert_eq!(climb(&[1_000, 2_000, 4_000], 3, 1_950, 2_000), [1_000, 2_000, 4_000, 1_500, 1_700, 3_000]);
    }

    #[test]
    fn a_failure_at_the_first_rung_tries_a_lower_rate() {
        assert_eq!(climb(&[2_000, 4_000], 1, 1_500, 1_500), [2_000, 1_000]);
    }
}
