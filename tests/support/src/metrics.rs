//! Scrapes metrics, and computes their sums and quantiles.

use bizra_monitoring::samples::{self, Sample};

use crate::http;

/// A page of metrics.
#[derive(Debug, Default)]
pub struct Metrics(pub String);

impl Metrics {
    /// Reads `/metrics` on a loopback port. Returns `None` if the server does not respond.
    pub fn scrape(port: u16) -> Option<Self> {
        http::get(port, "/metrics").map(|(_, text)| Self(text))
    }

    /// Returns the value of a metric without labels.
    pub fn value(&self, name: &str) -> Option<f64> {
        samples::value(&self.0, name)
    }

    /// Returns [`Self::sum`] as an integer, for counters and for gauges that count.
    #[expect(clippy::cast_sign_loss, reason = "counts are not negative")]
    pub fn count(&self, name: &str, labels: &[&str]) -> u64 {
        self.sum(name, labels) as u64
    }

    fn matching<'a>(&'a self, name: &'a str, labels: &[&str]) -> impl Iterator<Item = Sample<'a>> {
        samples::of(&self.0, name).filter(move |sample| labels.iter().all(|label| sample.labels.contains(label)))
    }

    /// Returns the sum of all samples of a metric whose labels contain all of `labels`.
    pub fn sum(&self, name: &str, labels: &[&str]) -> f64 {
        self.matching(name, labels).filter_map(Sample::value::<f64>).sum()
    }

    /// Returns the upper bound of the histogram bucket that contains the quantile `share`, or zero if there are no
    /// observations.
    pub fn quantile(&self, name: &str, labels: &[&str], share: f64) -> f64 {
        let name = format!("{name}_bucket");
        let mut buckets: Vec<(f64, f64)> = Vec::new();
        for sample in self.matching(&name, labels) {
            let (Some(bound), Some(count)) = (sample.label("le"), sample.value::<f64>()) else { continue };
            let bound = bound.parse().unwrap_or(f64::INFINITY);
            match buckets.iter_mut().find(|(known, _)| known.total_cmp(&bound).is_eq()) {
                Some((_, sum)) => *sum += count,
                None => buckets.push((bound, count)),
            }
        }
        buckets.sort_by(|one, other| one.0.total_cmp(&other.0));
        let total = buckets.last().map_or(0.0, |(_, count)| *count);
        buckets.iter().find(|(_, count)| total > 0.0 && *count >= total * share).map_or(0.0, |(bound, _)| *bound)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quantile_is_the_bound_of_its_bucket_over_all_series() {
        let metrics = Metrics(
            "t_bucket{kind=\"A\",le=\"0.1\"} 90\nt_bucket{kind=\"A\",le=\"1\"} 99\nt_bucket{kind=\"A\",le=\"+Inf\"} 100\n\
             t_bucket{kind=\"B\",le=\"0.1\"} 0\nt_bucket{kind=\"B\",le=\"1\"} 0\nt_bucket{kind=\"B\",le=\"+Inf\"} 100\n\
             t_count{kind=\"A\"} 100\n"
                .to_owned(),
        );
        assert!((metrics.quantile("t", &["kind=\"A\""], 0.99) - 1.0).abs() < 1e-9);
        assert!(metrics.quantile("t", &[], 0.99).is_infinite());
        assert!((metrics.sum("t_count", &[]) - 100.0).abs() < 1e-9);
        assert!(metrics.quantile("absent", &[], 0.5).abs() < 1e-9);
    }
}
