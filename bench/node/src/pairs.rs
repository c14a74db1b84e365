//! Statistics for paired measurements, in which both halves of a pair are exposed to the same noise.

/// Formats the mean relative difference of the second value from the first, with twice its standard error. Needs at
/// least two pairs.
pub fn difference(pairs: &[[f64; 2]]) -> String {
    let logarithms = pairs.iter().map(|[first, second]| (second / first).ln());
    let count = pairs.len() as f64;
    let mean = logarithms.clone().sum::<f64>() / count;
    let variance = logarithms.map(|logarithm| (logarithm - mean).powi(2)).sum::<f64>() / (count - 1.0);
    let error = mean.exp() * (variance / count).sqrt();
    format!("{:+.1} % ± {:.1} (two standard errors, {count} pairs)", 100.0 * mean.exp_m1(), 200.0 * error)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn noise_common_to_a_pair_does_not_count_as_error() {
        assert!(difference(&[[10.0, 5.0], [300.0, 150.0]]).starts_with("-50.0 % ± 0.0 "));
        assert!(difference(&[[100.0, 101.0], [100.0, 103.0]]).starts_with("+2.0 % ± 2.0 "));
    }
}
