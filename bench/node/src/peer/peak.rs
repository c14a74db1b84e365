//! Finds the highest throughput of a subject, which may finalize less when it is overloaded.

use super::ladder::Outcome;

/// The next load to try, 15% higher.
pub(super) const fn raise(rate: u32) -> u32 {
    rate.saturating_add((rate / 20).saturating_mul(3)).saturating_add(1)
}

/// Raises the load from `rate` until the subject is overloaded, or lowers it until the subject keeps up. Returns the run
/// with the highest throughput.
pub(super) fn find<R, E>(
    mut rate: u32,
    throughput: impl Fn(&R) -> f64,
    mut measure: impl FnMut(u32) -> Result<(R, Outcome), E>,
) -> Result<R, E> {
    let (mut best, first) = measure(rate)?;
    let descends = first == Outcome::Overloaded;
    loop {
        rate = if descends { lower(rate) } else { raise(rate) };
        // No run finalizes more than it offers.
        if descends && f64::from(rate) <= throughput(&best) {
            return Ok(best);
        }
        let (run, outcome) = measure(rate)?;
        if throughput(&run) > throughput(&best) {
            best = run;
        }
        if (outcome == Outcome::Overloaded) != descends {
            return Ok(best);
        }
    }
}

/// Roughly the inverse of [`raise`].
const fn lower(rate: u32) -> u32 {
    rate / 23 * 20
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The peak of a subject that keeps up with `capacity`, and finalizes `overloaded` per second above it.
    fn peak(first: u32, capacity: u32, overloaded: u32) -> Result<u32, ()> {
        let measure =
            |rate| Ok(if rate <= capacity { (rate, Outcome::Late) } else { (overloaded, Outcome::Overloaded) });
        find(first, |run| f64::from(*run), measure)
    }

    #[test]
    fn the_peak_is_the_best_run_whether_or_not_overload_lowers_the_throughput() {
        assert_eq!(peak(2_000, 2_500, 1_500), Ok(raise(2_000)));
        assert_eq!(peak(2_000, 2_500, 2_500), Ok(2_500));
    }

    #[test]
    fn a_round_that_starts_overloaded_lowers_the_load() {
        assert_eq!(peak(3_000, 2_500, 1_500), Ok(lower(lower(3_000))));
        assert_eq!(peak(3_000, 2_500, 2_500), Ok(2_500));
        assert_eq!(peak(3_000, 0, 0), Ok(0));
    }
}
