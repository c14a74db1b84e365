//! What a change gains: two builds of the node under the same load, that of this build, at the same time.
//!
//! Runs one after the other differ by more than most changes gain. Side by side both meet the same machine, which has to carry both loads.

use std::path::Path;

use bizra_bench::pairs::difference;

use crate::devnet::Devnet;
use crate::load::Run;
use crate::report::{print_header, print_run};
use crate::{Arguments, BenchError, Mode};

/// From the first port of one network to that of the other.
const PORTS_APART: u16 = 100;

/// Holds the node of the arguments against another one.
pub(crate) fn compare(arguments: &Arguments, mode: Mode, other: &Path) -> Result<(), BenchError> {
    println!("{}: {} against {}", mode.name(), arguments.node.display(), other.display());
    print_header();
    let mut pairs = Vec::new();
    // One pair has no spread.
    for index in 0..arguments.runs.max(2) as usize {
        // Each is the first to start in turn.
        let mut nodes = [other, &arguments.node];
        nodes.rotate_left(index % 2);
        let mut pair = measure(arguments, mode, nodes)?;
        pair.rotate_left(index % 2);
        print_run("other", &pair[0]);
        print_run("this", &pair[1]);
        if !pair.iter().all(Run::all_applied) {
            return Err(BenchError::Load(
                "this machine cannot carry two networks at this rate; lower --rate".to_owned(),
            ));
        }
        pairs.push(pair);
    }
    let line = |what: &str, figure: fn(&Run) -> f64| {
        let figures: Vec<_> = pairs.iter().map(|pair| pair.each_ref().map(figure)).collect();
        println!("  {what}: {}", difference(&figures));
    };
    line("processor time of validators", Run::cpu_per_transaction);
    line("bytes written", Run::bytes_per_transaction);
    line("p50", |run| run.number("/latencyMilliseconds/p50"));
    Ok(())
}

/// One run of each node, on new networks.
fn measure(arguments: &Arguments, mode: Mode, nodes: [&Path; 2]) -> Result<[Run; 2], BenchError> {
    let &Arguments { accounts, base_port, rate, duration, .. } = arguments;
    let folder = || tempfile::tempdir().map_err(|error| BenchError::Io("temporary directory".to_owned(), error));
    let folders = [folder()?, folder()?];
    let start = |side: usize, port| Devnet::start(nodes[side], accounts, port, mode, folders[side].path());
    let networks = [start(0, base_port)?, start(1, base_port + PORTS_APART)?];
    let both = |rate, seconds| {
        let run = |side: usize| Run::measure(&arguments.node, &networks[side], accounts, rate, seconds);
        std::thread::scope(|scope| {
            let second = scope.spawn(|| run(1));
            Ok([run(0)?, second.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))?])
        })
    };
    // Fills caches and connections.
    both(rate, 2)?;
    both(rate, duration)
}
