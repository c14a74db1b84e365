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

/// Formats the median of each side, and the median and range of the second value's ratio to the first. Needs a pair.
pub fn ratios(pairs: &[[f64; 2]]) -> String {
    let summary = |figure: fn(&[f64; 2]) -> f64| {
        let mut values: Vec<f64> = pairs.iter().map(figure).collect();
        values.sort_by(f64::total_cmp);
        let last = values.len() - 1;
        (values[last / 2].midpoint(values[last.div_ceil(2)]), values[0], values[last])
    };
    let ((first, ..), (second, ..)) = (summary(|pair| pair[0]), summary(|pair| pair[1]));
    let (median, least, most) = summary(|[first, second]| second / first);
    format!("{second:.1} against {first:.1}; ratio {median:.2} ({least:.2} to {most:.2}, {} pairs)", pairs.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn noise_common_to_a_pair_does_not_count_as_error() {
        assert!(difference(&[[10.0, 5.0], [300.0, 150.0]]).starts_with("-50.0 % ± 0.0 "));
        assert!(difference(&[[100.0, 101.0], [100.0, 103.0]]).starts_with("+2.0 % ± 2.0 "));
    }

    #[test]
    fn one_disturbed_pair_does_not_move_the_median() {
        let pairs = [[10.0, 8.0], [10.0, 90.0], [20.0, 14.0], [20.0, 12.0]];
        assert_eq!(ratios(&pairs), "13.0 against 15.0; ratio 0.75 (0.60 to 9.00, 4 pairs)");
    }
}
