//! Chooses the rate of a soak that has none. It is a constant share of the signatures that the CPUs can verify, and so
//! follows the speed of the machine, which may drop under sustained load.

use std::time::Duration;

use super::samples::Sample;

/// Share of all CPUs, in thousandths, that the validators' bare signature checks use at the default rate. This gives
/// 10,000 transfers per second on two CPUs if a check takes 8.6 µs.
const CHECKS_PER_MILLE: u128 = 172;

/// Number of samples whose median estimates the machine's speed.
const PACE_SAMPLES: usize = 30;

/// Returns the rate that [`CHECKS_PER_MILLE`] gives on this machine, rounded down to a multiple of 100.
pub(super) fn usual(validators: usize, check_microseconds: f64) -> u32 {
    let check = Duration::from_secs_f64(check_microseconds / 1e6).as_nanos();
    let processors = std::thread::available_parallelism().map_or(1, std::num::NonZero::get) as u128;
    let checks = CHECKS_PER_MILLE * processors * 1_000_000 / check.max(1);
    (checks / validators as u128 / 100 * 100).max(100) as u32
}

/// Returns the initial rate, reduced by the factor by which signature checks have slowed since the start.
pub(super) fn at_pace(first: u32, samples: &[Sample]) -> u32 {
    let median = |samples: &[Sample]| {
        let mut checks: Vec<f64> = samples.iter().map(|sample| sample.check_microseconds).collect();
        checks.sort_by(f64::total_cmp);
        checks.get(checks.len() / 2).copied().unwrap_or(1.0)
    };
    let last = samples.len().saturating_sub(PACE_SAMPLES);
    let slower = median(&samples[last..]) / median(&samples[..samples.len().min(PACE_SAMPLES)]);
    // Divide as a `Duration` to avoid a float cast that could lose the sign.
    Duration::from_secs(first.into()).div_f64(slower.max(1.0)).as_secs() as u32
}

#[cfg(test)]
mod tests {
    use super::super::samples::generate;
    use super::*;

    #[test]
    fn the_load_follows_a_machine_that_slows_down() {
        let mut samples = generate(|_| 1e8, |_| 1e8, |second| second);
        assert_eq!(at_pace(6_000, &samples), 6_000);
        for sample in &mut samples[900..] {
            sample.check_microseconds = 37.5;
        }
        assert_eq!(at_pace(6_000, &samples), 4_000);
        assert_eq!(at_pace(6_000, &samples[..910]), 6_000);
    }
}
