//! What traces cost: two chains, of which one sends spans to a real Jaeger on the same processors, get more than they can take at once.
//!
//! The load records its trace, so that every block has spans, not one in a hundred. From one second to the next a machine's speed changes by more
//! than traces cost. So the chains take turns many times a second, each with all processors while the other one is stopped.
//!
//! With `CONTROL=1` neither sends spans: what differs then is the error of the method.
#![allow(clippy::unwrap_used, reason = "a bench that cannot go on stops and says where")]

use std::io::{BufRead as _, BufReader};
use std::process::{Child, ChildStderr, Stdio};
use std::time::{Duration, Instant};

use bizra_bench::pairs::difference;
use bizra_monitoring_tests::Jaeger;
use bizra_projections::Chain;
use rustix::process::{Pid, Signal, kill_process};

/// Offered for a second; it has to be more than the machine finalises.
const RATE: u32 = 40_000;
/// Pairs of runs on the same chains. Those of a process are alike by chance, too.
const PAIRS_A_START: usize = 5;
/// Far less than the timers of a view.
const TURN: Duration = Duration::from_millis(25);

/// A chain with its load.
struct Run {
    load: Child,
    complaints: BufReader<ChildStderr>,
    nodes: Vec<u32>,
    /// Of all its turns.
    time: Duration,
}

impl Run {
    /// Stops the load when it has signed everything.
    fn prepare(chain: &Chain, rate: u32, trace: &str) -> Self {
        let mut load = chain.load_command(rate, 2_000, 1);
        load.args(["--drain", "120"]).env("TRACEPARENT", format!("00-{trace}-b7ad6b7169203331-01"));
        let mut load = load.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
        let mut complaints = BufReader::new(load.stderr.take().unwrap());
        let begins = (&mut complaints).lines().any(|line| line.unwrap().starts_with("submitting"));
        // Until it has started its clock.
        std::thread::sleep(Duration::from_millis(10));
        send(load.id(), Signal::STOP);
        let run = Self { load, complaints, nodes: chain.processes(), time: Duration::ZERO };
        assert!(begins, "the load did not start");
        run
    }

    fn signal(&self, signal: Signal) {
        for process in self.nodes.iter().chain(&[self.load.id()]) {
            send(*process, signal);
        }
    }

    /// Lets it work for a turn; false if all is final.
    fn take_turn(&mut self) -> bool {
        if let Some(status) = self.load.try_wait().unwrap() {
            assert!(status.success(), "{}", std::io::read_to_string(&mut self.complaints).unwrap());
            return false;
        }
        let begun = Instant::now();
        self.signal(Signal::CONT);
        std::thread::sleep(TURN);
        self.signal(Signal::STOP);
        self.time += begun.elapsed();
        true
    }
}

impl Drop for Run {
    fn drop(&mut self) {
        let _ = self.load.kill();
        let _ = self.load.wait();
        for node in &self.nodes {
            send(*node, Signal::CONT);
        }
    }
}

/// Who has ended needs none.
fn send(process: u32, signal: Signal) {
    let _ = kill_process(Pid::from_raw(process.cast_signed()).unwrap(), signal);
}

/// The number in a variable of the environment.
fn setting(name: &str, default: u32) -> u32 {
    std::env::var(name).map_or(default, |number| number.parse().unwrap())
}

/// Transactions a second of each chain under this trace.
fn throughputs(chains: &[Chain; 2], trace: &str) -> [f64; 2] {
    let rate = setting("RATE", RATE);
    let mut runs = std::thread::scope(|scope| {
        let runs = chains.each_ref().map(|chain| scope.spawn(move || Run::prepare(chain, rate, trace)));
        runs.map(|run| run.join().unwrap())
    });
    // Until all of both loads is due.
    std::thread::sleep(Duration::from_millis(1_200));
    for run in &runs {
        run.signal(Signal::STOP);
    }
    while runs.each_mut().map(Run::take_turn).contains(&true) {}
    runs.map(|run| f64::from(rate) / run.time.as_secs_f64())
}

fn main() {
    let jaeger = Jaeger::start();
    let collector = (setting("CONTROL", 0) == 0).then(|| jaeger.collector());
    let mut pairs = Vec::new();
    for start in 0..setting("STARTS", 10) as usize {
        // Each is the first to start, and to have its turn, every other time.
        let mut collectors = [None, collector.as_deref()];
        collectors.rotate_left(start % 2);
        let chains = collectors.map(Chain::start_traced);
        for _ in 0..PAIRS_A_START {
            let trace = format!("1{:031x}", pairs.len());
            let mut pair = throughputs(&chains, &trace);
            pair.rotate_left(start % 2);
            if collector.is_some() {
                bizra_test_support::wait("spans in Jaeger", || (!jaeger.spans(&trace).is_empty()).then_some(()));
            }
            println!("{:.0} a second without traces, {:.0} on the other chain", pair[0], pair[1]);
            pairs.push(pair);
        }
    }
    let other = if collector.is_some() { "with traces" } else { "of the control" };
    println!("throughput {other}: {}; aim: within 2 %", difference(&pairs));
}
