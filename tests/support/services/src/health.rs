//! Reads what a projection reports about itself.

use bizra_test_support::{Metrics, http, wait};

/// Waits until the projection with this monitoring port names this cause for not being ready.
pub fn wait_for_cause(port: u16, cause: &str) {
    let names_it = |text: String| text.split_once("\ncause: ").is_some_and(|(_, found)| found.contains(cause));
    wait(&format!("the cause {cause:?}"), || names_it(http::get(port, "/readyz")?.1).then_some(()));
}

/// Waits until the gauges on which the alert depends show that the store has not been written for several seconds.
pub fn wait_for_lag(port: u16) {
    wait("the lag to grow", || {
        let metrics = Metrics::scrape(port)?;
        let lags = ["bizra_projection_lag_seconds", "bizra_projection_lag_blocks"].map(|name| metrics.value(name));
        lags.iter().all(|lag| *lag > Some(3.0)).then_some(())
    });
}
