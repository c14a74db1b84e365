//! Finds the highest throughput of a subject, which may finalize less when it is overloaded.

use super::ladder::Outcome;

/// The next load to try, 15% higher.
pub(super) const fn raise(rate: u32) -> u32 {
    rate.saturating_add((rate / 20).saturating_mul(3)).saturating_add(1)
}

/// Raises the load from `rate` until the subject is overloaded, and returns the run with the highest throughput.
pub(super) fn climb<R, E>(
    mut rate: u32,
    throughput: impl Fn(&R) -> f64,
    mut measure: impl FnMut(u32) -> Result<(R, Outcome), E>,
) -> Result<R, E> {
    let (mut best, mut outcome) = measure(rate)?;
    while outcome != Outcome::Overloaded {
        rate = raise(rate);
        let run;
        (run, outcome) = measure(rate)?;
        if throughput(&run) > throughput(&best) {
            best = run;
        }
    }
    Ok(best)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_peak_is_the_best_run_whether_or_not_overload_lowers_the_throughput() {
        for (overloaded, expected) in [(1_500, raise(2_000)), (2_500, 2_500)] {
            let measure = |rate| {
                Ok::<_, ()>(if rate <= 2_500 { (rate, Outcome::Late) } else { (overloaded, Outcome::Overloaded) })
            };
            assert_eq!(climb(2_000, |run| f64::from(*run), measure), Ok(expected));
        }
    }
}
