//! Payments per second of one process, from its start to its last answer.
//!
//! All programs get the same payments. A released SDK is stopped after [`RELEASED_TIME_MAX`], which favors it: in that
//! time, it can use the requests of one or two whole minutes.

use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::Stdio;
use std::sync::mpsc;
use std::time::{Duration, Instant};

use bizra_test_gateway::Sdk;
use bizra_test_support::KillOnDrop;
use serde_json::{Value, json};

use crate::setup::{Database, RECIPIENT, Setup, expect_applied};
use crate::{Arguments, alternate, spread};

const CASES: [&str; 3] = ["Released, journal", "SQLite", "PostgreSQL"];

const RELEASED_TIME_MAX: Duration = Duration::from_secs(20);
/// Time for the last transactions of a stopped program to be finalized or dropped.
const SETTLING_TIME: Duration = Duration::from_secs(2);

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
    let rate = |run: &Run| run.payments as f64 / run.seconds;
    println!("\nPayments per second with a limit of {limit} requests per minute. Each run is by a new user.\n");
    println!("| SDK | Store | Payments | Requests | Over the limit | Per second | Ratio |");
    println!("|{}", " --- |".repeat(7));
    let mut results = Vec::new();
    for &sdk in &arguments.sdks {
        let rounds: Vec<[Run; 3]> = alternate(arguments.runs, |case| match case {
            0 => observe(setup, |setup| pay_released(setup, sdk, &arguments.released, arguments.payments)),
            _ => observe(setup, |setup| pay(setup, sdk, Database::ALL[case - 1], arguments.payments)),
        });
        for (case, store) in CASES.iter().enumerate() {
            let runs = || rounds.iter().map(|round| &round[case]);
            println!(
                "| {sdk:?} | {store} | {} | {} | {} | {} | {} |",
                spread(runs().map(|run| run.payments as f64), 0),
                spread(runs().map(|run| run.requests as f64), 0),
                runs().map(|run| run.rejected).sum::<u64>(),
                spread(runs().map(rate), 0),
                spread(rounds.iter().map(|round| rate(&round[case]) / rate(&round[0])), 1),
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

/// Counts the requests of a run, which returns its number of payments and its duration.
fn observe(setup: &mut Setup, pay: impl FnOnce(&mut Setup) -> (u64, Duration)) -> Run {
    let before = setup.stack.metrics(0);
    let (payments, took) = pay(setup);
    let after = setup.stack.metrics(0);
    let increase = |name, labels| after.count(name, labels) - before.count(name, labels);
    let requests = increase("envoy_http_downstream_rq_total", &["envoy_http_conn_manager_prefix=\"edge\""]);
    assert!(requests > 0, "the gateway counted no request");
    Run {
        payments,
        seconds: took.as_secs_f64(),
        requests,
        rejected: increase("envoy_cluster_ratelimit_over_limit", &[]),
    }
}

fn pay(setup: &mut Setup, sdk: Sdk, database: Database, payments: u64) -> (u64, Duration) {
    let (store, received) = (setup.new_store(database), setup.received());
    let started = Instant::now();
    let worker = setup.start_worker(sdk, &store);
    worker.pay(RECIPIENT, (1..=payments).map(|number| (number, number)));
    (0..payments).for_each(|_| expect_applied(&worker));
    let took = started.elapsed();
    worker.finish();
    assert_eq!(setup.received() - received, (1..=payments).sum::<u64>());
    (payments, took)
}

fn pay_released(setup: &mut Setup, sdk: Sdk, released: &Path, payments: u64) -> (u64, Duration) {
    let mut command = sdk.command("payer", released, released);
    command.arg(format!("http://{}", setup.stack.gateways[0])).arg(setup.key_file()).arg(RECIPIENT);
    command.arg(payments.to_string()).arg(setup.new_file()).env("BIZRA_TOKEN", setup.new_token());
    let started = Instant::now();
    let mut payer = KillOnDrop(command.stdout(Stdio::piped()).spawn().unwrap());
    let (lines, (sender, answers)) = (BufReader::new(payer.0.stdout.take().unwrap()).lines(), mpsc::channel());
    std::thread::spawn(move || lines.map(|line| sender.send(line)).all(|sent| sent.is_ok()));
    let answer = || answers.recv_timeout(RELEASED_TIME_MAX.checked_sub(started.elapsed())?).ok();
    let (paid, took) = (std::iter::from_fn(answer).take(payments as usize).count() as u64, started.elapsed());
    // A released SDK may give up at the rate limit. Its rate until then counts.
    assert!(paid > 0, "the released {sdk:?} payer made no payment");
    drop(payer);
    std::thread::sleep(SETTLING_TIME);
    (paid, took)
}
