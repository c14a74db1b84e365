//! Payments per second of one process, from its start to its last answer.
//!
//! The gateway counts requests per minute, so a run of a few seconds is a burst that can use a whole minute's requests.
//! The rate that the limit sustains is calculated from the requests that the gateway counted.

use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};

use bizra_edge::Sdk;
use bizra_test_support::KillOnDrop;
use serde_json::{Value, json};

use crate::setup::{Database, RECIPIENT, Setup, expect_applied};
use crate::{Arguments, alternate, spread};

const CASES: [&str; 3] = ["Released, journal", "SQLite", "PostgreSQL"];

#[derive(Default)]
struct Run {
    payments: u64,
    seconds: f64,
    requests: u64,
    /// The requests that exceeded the rate limit.
    rejected: u64,
}

pub(crate) fn measure(setup: &mut Setup, arguments: &Arguments) -> Vec<Value> {
    let limit = setup.requests_per_minute;
    // A released SDK needs up to three requests for a payment. Over the limit, it would wait for the next clock minute.
    let released_payments = (arguments.payments / 10).min(limit * 3 / 10);
    let measured = |run: &Run| run.payments as f64 / run.seconds;
    let sustained =
        |run: &Run| measured(run).min(run.payments as f64 / (run.requests - run.rejected) as f64 * limit as f64 / 60.0);
    println!("\nPayments per second with a limit of {limit} requests per minute. Each run is a burst by a new user.");
    println!("The sustained rate is calculated: the measured rate, or less if its requests would exceed the limit.\n");
    println!("| SDK | Store | Payments | Requests | Over the limit | Measured | Ratio | Sustained | Ratio |");
    println!("|{}", " --- |".repeat(9));
    let mut results = Vec::new();
    for &sdk in &arguments.sdks {
        let rounds: Vec<[Run; 3]> = alternate(arguments.runs, |case| match case {
            0 => observe(setup, released_payments, |setup, count| pay_released(setup, sdk, &arguments.released, count)),
            _ => observe(setup, arguments.payments, |setup, count| pay(setup, sdk, Database::ALL[case - 1], count)),
        });
        for (case, store) in CASES.iter().enumerate() {
            let runs = || rounds.iter().map(|round| &round[case]);
            let with_ratio = |rate: &dyn Fn(&Run) -> f64| {
                let ratios = rounds.iter().map(|round| rate(&round[case]) / rate(&round[0]));
                format!("{} | {}", spread(runs().map(rate), 0), spread(ratios, 1))
            };
            println!(
                "| {sdk:?} | {store} | {} | {} | {} | {} | {} |",
                rounds[0][case].payments,
                spread(runs().map(|run| run.requests as f64), 0),
                runs().map(|run| run.rejected).sum::<u64>(),
                with_ratio(&measured),
                with_ratio(&sustained),
            );
            results.extend(runs().map(|run| {
                json!({
                    "sdk": format!("{sdk:?}"), "store": store, "requestsPerMinute": limit, "payments": run.payments,
                    "seconds": run.seconds, "requests": run.requests, "rejected": run.rejected,
                })
            }));
        }
    }
    results
}

/// Counts the requests of a run, and checks that the amounts from 1 to `payments` have arrived.
fn observe(setup: &mut Setup, payments: u64, pay: impl FnOnce(&mut Setup, u64) -> Duration) -> Run {
    let (received, before) = (setup.received(), setup.stack.metrics(0));
    let seconds = pay(setup, payments).as_secs_f64();
    assert_eq!(setup.received() - received, (1..=payments).sum::<u64>());
    let after = setup.stack.metrics(0);
    let increase = |name, labels| after.count(name, labels) - before.count(name, labels);
    let requests = increase("envoy_http_downstream_rq_total", &["envoy_http_conn_manager_prefix=\"edge\""]);
    assert!(requests > 0, "the gateway counted no request");
    Run { payments, seconds, requests, rejected: increase("envoy_cluster_ratelimit_over_limit", &[]) }
}

fn pay(setup: &mut Setup, sdk: Sdk, database: Database, payments: u64) -> Duration {
    let store = setup.new_store(database);
    let started = Instant::now();
    let worker = setup.start_worker(sdk, &store);
    worker.pay(RECIPIENT, (1..=payments).map(|number| (number, number)));
    (0..payments).for_each(|_| expect_applied(&worker));
    let took = started.elapsed();
    worker.finish();
    took
}

fn pay_released(setup: &mut Setup, sdk: Sdk, released: &Path, payments: u64) -> Duration {
    let mut command = sdk.command("payer", released, released);
    command.arg(format!("http://{}", setup.stack.gateways[0])).arg(setup.key_file()).arg(RECIPIENT);
    command.arg(payments.to_string()).arg(setup.new_file()).env("BIZRA_TOKEN", setup.new_token());
    let started = Instant::now();
    let mut payer = KillOnDrop(command.stdout(Stdio::piped()).spawn().unwrap());
    let last = BufReader::new(payer.0.stdout.as_mut().unwrap()).lines().nth(payments as usize - 1);
    let took = started.elapsed();
    assert!(last.is_some() && payer.0.wait().unwrap().success(), "the released {sdk:?} payer failed");
    took
}
