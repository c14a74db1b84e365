//! Four validators on small file systems, a load generator, and a thread that watches the chain and the volumes.

use std::ops::Range;
use std::path::Path;
use std::process::Command;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use bizra_node::storage::Space;
use bizra_node_cli::commands::payments::load::{Summary, genesis_accounts};
use bizra_test_support::devnet::{Devnet, Service};
use bizra_test_support::http;

use super::FullArgs;
use crate::leftovers::Leftovers;
use crate::network::{self, STOP_TIMEOUT};
use crate::volume::GrowingVolume;
use crate::{VALIDATORS, check_interrupt, load};

const ACCOUNTS: u32 = 2_000;

/// Duration of one run of the load generator, in seconds.
const ROUND_SECONDS: u32 = 10;

/// Timeout for anything that must happen.
const TIMEOUT: Duration = Duration::from_mins(3);

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// What the watching thread has seen.
#[derive(Clone, Default)]
pub(super) struct Seen {
    pub(super) height: u64,
    pub(super) longest_gap: Duration,
    /// The usage of the fullest volume at each poll.
    pub(super) used_percent: Vec<u64>,
}

pub(super) struct SmallNetwork<'a> {
    arguments: &'a FullArgs,
    interrupted: &'a AtomicBool,
    pub(super) devnet: Devnet,
    /// The nodes that take part.
    pub(super) nodes: Range<usize>,
    pub(super) volumes: Vec<GrowingVolume>,
    seen: Arc<Mutex<Seen>>,
    // Declared last, so that the volumes are unmounted after the nodes are killed.
    leftovers: Leftovers,
}

impl<'a> SmallNetwork<'a> {
    /// Creates the volumes and the files of the network. No node runs yet.
    pub(super) fn make(arguments: &'a FullArgs, interrupted: &'a AtomicBool) -> Result<Self> {
        let work = crate::absolute(&arguments.work)?;
        let mut leftovers = Leftovers::begin(&work.with_extension("leftovers"))?;
        let root = work.join("network");
        leftovers.folder(&root)?;
        crate::sudo::create_folder(&root)?;

        let mut volumes = Vec::new();
        for folder in network::data_folders(&root) {
            volumes.push(GrowingVolume::make(&folder, arguments.filesystem, arguments.bytes(), &mut leftovers)?);
        }

        let mut accounts = genesis_accounts("bizra", ACCOUNTS, 1 << 40);
        accounts.push(super::member::genesis_account());
        let devnet =
            network::create(&arguments.node, &root, arguments.base_port, arguments.mode.epoch_blocks(), accounts);
        let nodes = devnet.validators();
        Ok(Self { arguments, interrupted, devnet, nodes, volumes, seen: Arc::default(), leftovers })
    }

    /// Adds the devnet's full node, on the host's file system, and returns its number.
    pub(super) fn add_full_node(&mut self) -> usize {
        self.nodes = self.devnet.nodes();
        VALIDATORS
    }

    /// The validators that take part.
    pub(super) fn validators(&self) -> Range<usize> {
        0..self.nodes.end.min(VALIDATORS)
    }

    /// Starts all nodes, waits until they are ready, and begins to watch.
    pub(super) fn start(&mut self) -> Result<()> {
        self.nodes.clone().try_for_each(|node| self.launch(node))?;
        self.nodes.clone().try_for_each(|node| self.wait_ready(node))?;
        let devnet = &self.devnet;
        let watched: Vec<_> =
            devnet.validators().map(|node| (devnet.port(node, Service::Rest), devnet.node_folder(node))).collect();
        let seen = Arc::downgrade(&self.seen);
        std::thread::spawn(move || {
            let mut advanced = Instant::now();
            while let Some(seen) = seen.upgrade() {
                let height = watched.iter().filter_map(|(port, _)| height(*port)).max().unwrap_or(0);
                let mut seen = lock(&seen);
                seen.used_percent.extend(watched.iter().filter_map(|(_, path)| used_percent(path)).max());
                seen.longest_gap = seen.longest_gap.max(advanced.elapsed());
                if height > seen.height {
                    (seen.height, advanced) = (height, Instant::now());
                }
                drop(seen);
                std::thread::sleep(POLL_INTERVAL);
            }
        });
        Ok(())
    }

    pub(super) fn launch(&mut self, node: usize) -> Result<()> {
        self.leftovers.start_node(&mut self.devnet, node)
    }

    pub(super) fn wait_ready(&self, node: usize) -> Result<()> {
        self.wait(&format!("node {node} to be ready"), || !self.devnet.is_running(node) || self.devnet.is_ready(node))?;
        self.require_running(node)
    }

    fn require_running(&self, node: usize) -> Result<()> {
        let devnet = &self.devnet;
        ensure!(devnet.is_running(node), "{} exited: {:?}", devnet.name(node), devnet.termination(node));
        Ok(())
    }

    pub(super) fn wait(&self, what: &str, is_done: impl Fn() -> bool) -> Result<()> {
        let deadline = Instant::now() + TIMEOUT;
        while !is_done() {
            check_interrupt(self.interrupted)?;
            ensure!(Instant::now() <= deadline, "timed out waiting for {what}");
            std::thread::sleep(POLL_INTERVAL);
        }
        Ok(())
    }

    /// Waits until the chain has grown by this many blocks.
    pub(super) fn wait_blocks(&self, blocks: u64) -> Result<()> {
        let height = self.seen().height + blocks;
        self.wait(&format!("height {height}"), || lock(&self.seen).height >= height)
    }

    pub(super) fn seen(&self) -> Seen {
        lock(&self.seen).clone()
    }

    /// Sends one round of transfers to the validators that take part. Fails if a node has exited.
    pub(super) fn load(&self) -> Result<Summary> {
        let options = format!("--rate={} --accounts={ACCOUNTS} --duration={ROUND_SECONDS}", self.arguments.rate);
        let mut load = load::parse(&network::grpc_ports(&self.devnet)[self.validators()], &options)?;
        // The largest transfers fill a volume fastest.
        load.memo_bytes = bizra_transaction::MEMO_MAX_BYTES as u16;
        let summary = tokio::runtime::Runtime::new()?.block_on(load.measure());
        check_interrupt(self.interrupted)?;
        self.nodes.clone().try_for_each(|node| self.require_running(node))?;
        let summary = summary?;
        let used = self.volumes.iter().filter_map(|volume| used_percent(volume.path())).collect::<Vec<_>>();
        println!(
            "height {}, oldest {}, applied {} of {}, rejected {:?}, volumes {used:?} % full",
            self.seen().height,
            self.oldest(0),
            summary.applied,
            summary.offered,
            summary.rejected
        );
        Ok(summary)
    }

    /// The oldest height that a node keeps, or 0 if it does not respond.
    pub(super) fn oldest(&self, node: usize) -> u64 {
        self.devnet.chain_number(node, "oldestHeight").unwrap_or(0)
    }

    /// Stops a node and runs `bizra-node verify` on its database.
    pub(super) fn verify(&mut self, node: usize) -> Result<bool> {
        let has_stopped = self.devnet.stop_within(node, STOP_TIMEOUT);
        let mut command = Command::new(&self.arguments.node);
        command.arg("verify").arg("--data-dir").arg(self.volumes[node].path());
        command.arg("--genesis").arg(self.devnet.genesis_file()).arg("--work-dir").arg(self.devnet.folder());
        let output = command.output().context("bizra-node verify")?;
        if !output.status.success() {
            println!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
        }
        Ok(has_stopped && output.status.success())
    }
}

fn lock(seen: &Mutex<Seen>) -> MutexGuard<'_, Seen> {
    seen.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A node that is starting accepts connections but does not respond, which must not look like a gap.
fn height(port: u16) -> Option<u64> {
    let (_, body) = http::get_within(port, "/v1/chain", 2 * POLL_INTERVAL)?;
    serde_json::from_str::<serde_json::Value>(&body).ok()?["finalizedHeight"].as_u64()
}

fn used_percent(path: &Path) -> Option<u64> {
    let Space { total_bytes, free_bytes } = Space::of(path).ok()?;
    (100 * (total_bytes - free_bytes)).checked_div(total_bytes)
}
