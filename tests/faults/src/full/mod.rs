//! Runs validators on small, real file systems, and checks that a full disk does not halt the chain.

mod member;
mod network;

use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use anyhow::{Context as _, Result};
use bizra_node::configuration::RetentionConfiguration;
use bizra_node::storage::Space;
use bizra_proto::configuration::ARCHIVES_FILE;
use bizra_proto::exit::ExitReason;
use bizra_test_support::devnet::Service;
use bizra_test_support::http;
use bizra_test_support::limits::time_limit;
use clap::{Args, ValueEnum};
use rustix::fs::{FallocateFlags, fallocate};
use serde_json::json;

use crate::network::{STOP_TIMEOUT, configure};
use crate::volume::FileSystem;
use crate::{VALIDATORS, write_json};
use network::SmallNetwork;

/// Longest time between two heights, on idle cores.
const GAP_MAX: Duration = Duration::from_secs(3);

/// How many percentage points the peak usage of the last third of a run may exceed that of the second third.
const RISE_POINTS_MAX: u64 = 5;

/// Name of a file that is not the node's and fills its volume.
const FILLER: &str = "filler";

/// What to test.
#[derive(Clone, Copy, Debug, ValueEnum)]
enum Mode {
    /// Validators keep as much as fits. Every transfer is applied, and disk use is flat.
    Fit,
    /// Validators have default settings and an archive. They prune unasked, with the same result.
    Archive,
    /// Validators have default settings. They reject transfers, and recover after expansion and after pruning.
    Default,
    /// Another file fills one volume. Its validator exits with `VolumeFull`, and returns once it is removed.
    Foreign,
    /// Validators keep as much as fits, but the epochs that they must keep do not fit. They reject transfers, and
    /// recover after expansion.
    Undersized,
    /// One validator floods the others with transactions that pay nothing. Honest transfers keep their rate, the volumes'
    /// growth is bounded, and the others expel it.
    Unfunded,
    /// One validator fills the volumes with transactions that pay their fees, and continues. The others expel it.
    Funded,
}

impl Mode {
    /// Blocks per epoch. A node keeps three to five epochs whatever its retention.
    fn epoch_blocks(self) -> u64 {
        match self {
            Self::Fit | Self::Archive | Self::Default | Self::Foreign => 128,
            Self::Undersized | Self::Unfunded | Self::Funded => 16_384,
        }
    }
}

/// Run validators on small file systems until they are full. Needs root.
#[derive(Args, Clone, Debug)]
pub(crate) struct FullArgs {
    /// The `bizra-node` binary.
    #[arg(long, value_name = "FILE")]
    node: PathBuf,
    /// What to test.
    #[arg(long, value_enum)]
    mode: Mode,
    /// Size of each file system. XFS needs at least 300.
    #[arg(long, value_name = "MIB", default_value_t = 1_024)]
    size: u64,
    /// With pruning, run until each validator has written this many times the size of its file system.
    #[arg(long, value_name = "COUNT", default_value_t = 10)]
    times: u64,
    /// Duration of the flood in the mode `unfunded`.
    #[arg(long, default_value_t = 10)]
    minutes: u64,
    /// The file system. Expanding a mounted ext4 needs the capability `CAP_SYS_RESOURCE`.
    #[arg(long, value_enum, default_value = "xfs")]
    filesystem: FileSystem,
    /// Transfers per second.
    #[arg(long, default_value_t = 4_000)]
    rate: u32,
    /// First port. Each node uses five ports from a range of ten.
    #[arg(long, value_name = "PORT", default_value_t = 27_800)]
    base_port: u16,
    /// Working directory for the volumes.
    #[arg(long, value_name = "DIR", default_value = "target/soak/volumes")]
    work: PathBuf,
    /// File for the results.
    #[arg(long, value_name = "FILE", default_value = "target/soak/full.json")]
    out: PathBuf,
}

/// The checks of a run, and whether each passed.
#[derive(Default)]
struct Verdicts(Vec<(bool, String)>);

impl Verdicts {
    fn check(&mut self, is_good: bool, text: impl Into<String>) {
        let text = text.into();
        println!("{} {text}", if is_good { "ok    " } else { "FAILED" });
        self.0.push((is_good, text));
    }
}

impl FullArgs {
    fn bytes(&self) -> u64 {
        self.size << 20
    }

    /// Runs the test. Returns `true` if no check failed.
    pub(crate) fn run(&self, interrupted: &AtomicBool) -> Result<bool> {
        let (mut network, mut verdicts) = (SmallNetwork::make(self, interrupted)?, Verdicts::default());
        match self.mode {
            Mode::Fit => {
                (0..VALIDATORS).try_for_each(|node| keep_what_fits(&network, node))?;
                self.overwrite(&mut network, &mut verdicts)?;
            }
            Mode::Archive => {
                let archive = network.add_full_node();
                configure(&network.devnet, archive, |configuration| configuration.sync.snapshot = false)?;
                let list = network.devnet.configuration_file(0).with_file_name(ARCHIVES_FILE);
                std::fs::write(&list, network.devnet.name(archive)).with_context(|| list.display().to_string())?;
                self.overwrite(&mut network, &mut verdicts)?;
                let has_first_block = http::is_ok(network.devnet.port(archive, Service::Rest), "/v1/blocks/1");
                verdicts.check(has_first_block, "the archive has the first block");
            }
            Mode::Default => self.fill_and_recover(&mut network, &mut verdicts)?,
            Mode::Foreign => fill_with_another_file(&mut network, &mut verdicts)?,
            Mode::Unfunded => member::flood_without_coin(self, &mut network, &mut verdicts)?,
            Mode::Funded => member::flood_with_coin(self, &mut network, &mut verdicts)?,
            Mode::Undersized => {
                (0..VALIDATORS).try_for_each(|node| keep_what_fits(&network, node))?;
                network.start()?;
                fill_with_transfers(&network, &mut verdicts)?;
                network.volumes.iter().try_for_each(|volume| volume.grow(2 * self.bytes()))?;
                recovers(&network, &mut verdicts, "the volumes were expanded")?;
            }
        }
        let seen = network.seen();
        let gap_max = time_limit(GAP_MAX);
        let text = format!("longest gap between blocks: {:.1?} (at most {gap_max:?})", seen.longest_gap);
        verdicts.check(seen.longest_gap <= gap_max, text);
        verdicts.check(
            network.verify(network.validators().end - 1)?,
            "the last running validator's database passes `verify`",
        );
        let listed: Vec<_> = verdicts.0.iter().map(|(good, text)| json!({ "good": good, "text": text })).collect();
        let usage: Vec<_> = seen.used_percent.iter().step_by(10).collect();
        let document = json!({ "mebibytes": self.size, "rate": self.rate, "verdicts": listed, "usedPercent": usage });
        write_json(&self.out, &document)?;
        Ok(verdicts.0.iter().all(|(is_good, _)| *is_good))
    }

    /// Writes many times the size of the volumes.
    fn overwrite(&self, network: &mut SmallNetwork<'_>, verdicts: &mut Verdicts) -> Result<()> {
        network.start()?;
        let (mut offered, mut applied) = (0, 0);
        let wanted = (self.times * self.bytes()) as f64;
        let written_bytes = |node| network.devnet.usage(node).map_or(0.0, |usage| usage.written_bytes);
        while offered == applied && (0..VALIDATORS).any(|node| written_bytes(node) < wanted) {
            let round = network.load()?;
            (offered, applied) = (offered + round.offered, applied + round.applied);
        }
        let text = format!("{applied} of {offered} transfers applied while writing {} times the size", self.times);
        verdicts.check(applied == offered, text);
        let (seen, oldest) = (network.seen(), network.oldest(0));
        verdicts.check(oldest > 1, format!("the first validator keeps heights {oldest} to {}", seen.height));
        let thirds = seen.used_percent.chunks(seen.used_percent.len().div_ceil(3).max(1));
        let peaks: Vec<u64> = thirds.filter_map(|third| third.iter().copied().max()).collect();
        let is_flat = matches!(peaks[..], [_, second, last] if last <= second + RISE_POINTS_MAX);
        verdicts.check(is_flat, format!("peak usage in each third of the run: {peaks:?} %"));
        Ok(())
    }

    fn fill_and_recover(&self, network: &mut SmallNetwork<'_>, verdicts: &mut Verdicts) -> Result<()> {
        // This validator always has free space, so it must reject transfers for the sake of the others.
        let roomy = VALIDATORS - 1;
        network.volumes[roomy].grow(2 * self.bytes())?;
        network.start()?;
        fill_with_transfers(network, verdicts)?;
        network.volumes[..roomy].iter().try_for_each(|volume| volume.grow(self.bytes() / 4 * 5))?;
        recovers(network, verdicts, "the volumes were expanded")?;

        fill_with_transfers(network, verdicts)?;
        let space = Space::of(network.volumes[0].path())?;
        fill(network.volumes[0].path(), space.working_bytes() / 2)?;
        exits_as_full(network, verdicts, 0, "a validator whose reserve is used up")?;
        for node in 0..VALIDATORS {
            network.devnet.stop_within(node, STOP_TIMEOUT);
            keep_what_fits(network, node)?;
            network.launch(node)?;
            network.wait_ready(node)?;
        }
        recovers(network, verdicts, "retention was enabled")
    }
}

fn keep_what_fits(network: &SmallNetwork<'_>, node: usize) -> Result<()> {
    configure(&network.devnet, node, |configuration| configuration.retention = RetentionConfiguration::FIT)
}

/// Sends transfers until none is applied any more. Pruning fails the check, because the volumes would never fill.
fn fill_with_transfers(network: &SmallNetwork<'_>, verdicts: &mut Verdicts) -> Result<()> {
    let mut round = network.load()?;
    while round.applied > 0 && network.oldest(0) <= 1 {
        round = network.load()?;
    }
    let is_clear = round.rejected.get("VolumeLow") == Some(&round.offered);
    verdicts.check(is_clear, format!("of {} transfers, all validators rejected {:?}", round.offered, round.rejected));
    verdicts.check(network.oldest(0) <= 1, "nothing was pruned");
    network.wait_blocks(10)
}

fn recovers(network: &SmallNetwork<'_>, verdicts: &mut Verdicts, cause: &str) -> Result<()> {
    let has_space = |node| network.devnet.metric(node, "bizra_volume_low").is_some_and(|is_low| is_low < 1.0);
    network.wait("free space on every volume", || network.nodes.clone().all(has_space))?;
    // The validators report to each other within a second or two.
    network.wait_blocks(3)?;
    let round = network.load()?;
    let text = format!("{} of {} transfers applied after {cause}", round.applied, round.offered);
    verdicts.check(round.applied == round.offered, text);
    Ok(())
}

fn fill_with_another_file(network: &mut SmallNetwork<'_>, verdicts: &mut Verdicts) -> Result<()> {
    let node = VALIDATORS - 1;
    network.start()?;
    network.load()?;
    let filler = fill(network.volumes[node].path(), 0)?;
    exits_as_full(network, verdicts, node, "a validator whose volume was filled")?;
    // Closing the database has freed its preallocated space.
    fill(network.volumes[node].path(), 0)?;
    network.launch(node)?;
    exits_as_full(network, verdicts, node, "its next process")?;
    network.wait_blocks(5)?;
    std::fs::remove_file(&filler).with_context(|| filler.display().to_string())?;
    network.launch(node)?;
    network.wait_ready(node)?;
    recovers(network, verdicts, "the file was removed")
}

fn exits_as_full(network: &SmallNetwork<'_>, verdicts: &mut Verdicts, node: usize, subject: &str) -> Result<()> {
    network.wait(&format!("{subject} to exit"), || !network.devnet.is_running(node))?;
    let is_full = network.devnet.exit_code(node).and_then(ExitReason::from_code) == Some(ExitReason::VolumeFull);
    let termination = network.devnet.termination(node);
    verdicts.check(is_full, format!("{subject} exited with {termination:?}"));
    Ok(())
}

/// Allocates a file until at most `rest_bytes` of the volume are free, and returns its path.
fn fill(volume: &Path, rest_bytes: u64) -> Result<PathBuf> {
    let path = volume.join(FILLER);
    let (file, mut end) = (File::create(&path).with_context(|| path.display().to_string())?, 0);
    for step in [1 << 20, 4 << 10] {
        while Space::of(volume).is_ok_and(|space| space.free_bytes >= rest_bytes + step)
            && fallocate(&file, FallocateFlags::empty(), end, step).is_ok()
        {
            end += step;
        }
    }
    Ok(path)
}
