//! Compares two builds of the node by running both at the same time under the same load, which this build generates.
//! If the builds sign different transactions, a third network shows what that costs.
//!
//! Consecutive runs differ by more than most changes gain. Concurrent runs see the same machine noise, but the machine
//! must be able to carry both loads.

use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};
use bizra_test_support::devnet::Devnet;
use bizra_test_support::pairs::{Rounds, Variant, compare};
use clap::Args;

use crate::figures::{BYTES, CPU, P50};
use crate::load::Run;
use crate::nodes::{self, launcher};
use crate::report::{print_header, print_run};
use crate::{Arguments, Mode};

const WARM_UP_SECONDS: u32 = 2;

/// Compare with another build of the node, running both at the same time.
#[derive(Args, Clone, Debug)]
pub(crate) struct AgainstArguments {
    /// The other `bizra-node` binary.
    #[arg(value_name = "FILE")]
    other: PathBuf,
    /// Also run this build under the load that the other binary generates.
    #[arg(long)]
    other_load: bool,
}

/// The programs of one network.
struct Programs<'a> {
    node: &'a Path,
    load: &'a Path,
}

/// Compares the node named in `arguments` with another build.
pub(crate) fn run(arguments: &Arguments, mode: Mode, own: &AgainstArguments) -> Result<()> {
    let this = arguments.node.as_path();
    let other = own.other.as_path();
    println!("{}: {} against {}", mode.name(), this.display(), other.display());
    print_header();

    let mut builds = vec![
        Variant::new("other", Programs { node: other, load: this }),
        Variant::new("this", Programs { node: this, load: this }),
    ];
    builds.extend(own.other_load.then(|| Variant::new("other load", Programs { node: this, load: other })));
    let rounds = Rounds::Alternating(arguments.runs);
    compare(&builds, rounds, |builds| measure(arguments, mode, builds), &[CPU, BYTES, P50])?;
    Ok(())
}

/// Measures one run of each build, on new networks.
fn measure(arguments: &Arguments, mode: Mode, builds: &[&Variant<Programs>]) -> Result<Vec<Run>> {
    let mut networks = Vec::new();
    for (build, slot) in builds.iter().zip(0..) {
        let load = Arguments { node: build.settings.load.to_owned(), ..arguments.clone() };
        networks.push((nodes::start(launcher(arguments, build.settings.node, slot), mode), load));
    }

    load_at_once(&networks, WARM_UP_SECONDS)?;
    let runs = load_at_once(&networks, arguments.duration)?;

    for (build, run) in builds.iter().zip(&runs) {
        print_run(&build.name, run);
    }
    ensure!(runs.iter().all(Run::all_applied), "this machine cannot run all networks at this rate; lower --rate");
    Ok(runs)
}

fn load_at_once(networks: &[(Devnet, Arguments)], seconds: u32) -> Result<Vec<Run>> {
    std::thread::scope(|scope| {
        let mut loads = Vec::new();
        for (network, arguments) in networks {
            loads.push(scope.spawn(move || Run::measure(arguments, network, arguments.rate, seconds)));
        }
        loads.into_iter().map(|load| load.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))).collect()
    })
}
