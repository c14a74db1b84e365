//! Payments per second of one process, from its start to its last answer. All SDKs get the same payments.

use std::time::Instant;

use anyhow::Result;
use bizra_test_gateway::Sdk;
use bizra_test_support::pairs::{Figure, Rounds, Variant, compare, in_turns};
use serde_json::{Value, json};

use crate::Arguments;
use crate::setup::{Database, RECIPIENT, Setup, expect_applied};

const FIGURES: [Figure<Run>; 3] = [
    Figure::new("payments per second", |run| run.payments as f64 / run.seconds),
    Figure::new("requests", |run| run.requests as f64),
    Figure::new("requests over the limit", |run| run.rejected as f64),
];

struct Run {
    payments: u64,
    seconds: f64,
    requests: u64,
    /// The requests that exceeded the rate limit.
    rejected: u64,
}

pub(crate) fn measure(setup: &mut Setup, arguments: &Arguments) -> Result<Vec<Value>> {
    let limit = setup.requests_per_minute;
    println!("\nThroughput with a limit of {limit} requests per minute. Each run is by a new user.");
    let stores = Database::ALL.map(|database| Variant::new(format!("{database:?}"), database));
    let mut results = Vec::new();
    for &sdk in &arguments.sdks {
        println!("{sdk:?}:");
        let load = in_turns(|store| Ok(pay(setup, sdk, store.settings, arguments.payments)));
        let all = compare(&stores, Rounds::Alternating(arguments.runs), load, &FIGURES)?;

        for series in &all {
            results.extend(series.runs.iter().map(|run| {
                json!({
                    "sdk": format!("{sdk:?}"), "store": series.name, "requestsPerMinute": limit,
                    "payments": run.payments, "seconds": run.seconds,
                    "requests": run.requests, "rejected": run.rejected,
                })
            }));
        }
    }
    Ok(results)
}

/// Makes the payments with a new account and store, and counts their requests at the gateway.
fn pay(setup: &mut Setup, sdk: Sdk, database: Database, payments: u64) -> Run {
    let total: u64 = (1..=payments).sum();
    // Each payment has a fee of 1.
    let key_file = setup.new_account(total + payments);
    let before = setup.stack.metrics(0);
    let store = setup.new_store(database);
    let received = setup.received();

    let started = Instant::now();
    let worker = setup.start_worker(sdk, &key_file, &store);
    worker.pay(RECIPIENT, (1..=payments).map(|number| (number, number)));
    (0..payments).for_each(|_| expect_applied(&worker));
    let seconds = started.elapsed().as_secs_f64();
    worker.finish();
    assert_eq!(setup.received() - received, total);

    let after = setup.stack.metrics(0);
    let increase = |name, labels| after.count(name, labels) - before.count(name, labels);
    let requests = increase("envoy_http_downstream_rq_total", &["envoy_http_conn_manager_prefix=\"edge\""]);
    assert!(requests > 0, "the gateway counted no request");
    Run { payments, seconds, requests, rejected: increase("envoy_cluster_ratelimit_over_limit", &[]) }
}
