//! Compares the throughput of coin transfers with that of asset payments, with and without tags. The loads take turns on new
//! networks, and each offers more than the machine can finalize.

use std::path::Path;

use anyhow::Result;
use bizra_test_support::pairs::{Figure, Rounds, Variant, compare, in_turns, to_json};

use crate::load::{Run, load_command};
use crate::nodes::{self, launcher};
use crate::report::{print_header, print_run};
use crate::{Arguments, Mode, write};

const FIGURES: [Figure<Measured>; 1] = [Figure::new("payments per second", |one| one.payments_per_second)];

struct Load<'a> {
    node: &'a Path,
    /// Asset payments in each transaction, or `None` for coin transfers.
    payments: Option<u32>,
    has_tags: bool,
}

struct Measured {
    run: Run,
    payments_per_second: f64,
}

/// `other` is another build of the node, with which the coin transfers are compared.
pub(crate) fn run(arguments: &Arguments, other: Option<&Path>) -> Result<()> {
    let node = &arguments.node;
    let mut loads = Vec::new();
    loads.extend(other.map(|node| Variant::new("other", Load { node, payments: None, has_tags: false })));
    loads.extend([
        Variant::new("coin", Load { node, payments: None, has_tags: false }),
        Variant::new("coin, tag", Load { node, payments: None, has_tags: true }),
        Variant::new("asset", Load { node, payments: Some(1), has_tags: false }),
        Variant::new("asset, tag", Load { node, payments: Some(1), has_tags: true }),
        Variant::new("16 each", Load { node, payments: Some(16), has_tags: false }),
    ]);

    print_header();
    let rounds = Rounds::Alternating(arguments.runs);
    let all = compare(&loads, rounds, in_turns(|load| measure(arguments, load)), &FIGURES)?;
    write(&arguments.out, "assets", &to_json(&all, |one| one.run.json()))
}

fn measure(arguments: &Arguments, load: &Variant<Load>) -> Result<Measured> {
    let Load { node, payments, has_tags } = load.settings;
    let network = nodes::start(launcher(arguments, node, 0), Mode::Signed);

    // Full transactions saturate the network at a lower rate.
    let rate = if payments > Some(1) { arguments.rate / 2 } else { arguments.rate };
    let mut command = load_command(arguments, &network, rate, arguments.duration);
    command.args(["--drain", "120"]).args(payments.map(|count| format!("--asset-payments={count}")));
    command.args(has_tags.then_some("--tags"));
    let run = Run::of(command, rate, || nodes::watch(&network))?;
    print_run(&load.name, &run);
    run.require_applied()?;

    Ok(Measured { payments_per_second: run.throughput() * f64::from(payments.unwrap_or(1)), run })
}
