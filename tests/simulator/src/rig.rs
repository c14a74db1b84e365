//! Production drivers on simulated disks without a [`crate::World`], for runs that schedule every event themselves.
//! Only this module and [`crate::node`] construct drivers.

use std::sync::Arc;

use bizra_chain::Restarts;
use bizra_driver::signing_record::{Binding, BlockWrite, SigningRecord};
use bizra_driver::{Change, Driver, Fence, Halt, Input, Output, Settings, Verification, Versions};
use bizra_simplex::types::{Digest, Epoch, Millis};
use bizra_simplex::{Block, Timing};

use crate::disk::SimulatedDisk;
use crate::keys::{KeyBook, NodeKeys};
use crate::ledger::Ledger;
use crate::oracle::Oracle;
use crate::random::Random;
use crate::schedule::{Schedule, key_of};
use crate::store::Store;

/// Wall clock at virtual time 0, in milliseconds since 1970.
const WALL_START: u64 = 1_700_000_000_000;

pub(crate) const GENESIS_HASH: Digest = Digest([7; 32]);

/// The setup that all runs of one size share. It is built once, because a signing record has two megabytes to create
/// and read.
pub(crate) struct Rig {
    settings: Settings,
    schedule: Schedule,
    ledger: Ledger,
    genesis: Block,
    book: Arc<KeyBook>,
    volumes: Vec<(Vec<BlockWrite>, SigningRecord)>,
}

/// A process of a validator on its own disk.
pub(crate) struct Participant {
    driver: Driver<SimulatedDisk, NodeKeys>,
    disk: SimulatedDisk,
    wall: u64,
}

impl Rig {
    /// Creates a rig with `validators` of equal power.
    pub(crate) fn new(validators: usize, timing: Timing) -> Result<Self, Halt> {
        Self::of(Schedule::fixed(&vec![1; validators]), timing)
    }

    /// Creates a rig for a schedule whose validators are the same in every epoch.
    pub(crate) fn of(schedule: Schedule, timing: Timing) -> Result<Self, Halt> {
        let validators = schedule.of(Epoch(0)).len();
        let nodes = (0..validators).map(|node| (key_of(node), node as u16)).collect();
        let settings = Settings {
            genesis_hash: GENESIS_HASH,
            timing,
            epoch_blocks: schedule.blocks(),
            versions: Versions::LATEST,
            nodes,
            restarts: Restarts::default(),
            fence: Fence::Open,
            verification: Verification::AsValidator,
            aligned_from_bytes: bizra_driver::ALIGNED_FROM_BYTES,
        };
        let volume = |node: usize| {
            let public_key = key_of(node).0;
            let binding = Binding { genesis_hash: GENESIS_HASH, volume: Digest(public_key), public_key };
            let blocks = SigningRecord::create(&binding);
            let file: Vec<_> = blocks.iter().map(|(_, block)| block.clone()).collect();
            let record = SigningRecord::open(&binding, &file)?;
            let written = blocks.into_iter().filter(|(_, block)| block.iter().any(|byte| *byte != 0));
            Ok((written.collect(), record))
        };
        let book = KeyBook::new(&mut Random::new(1), validators);
        Ok(Self {
            settings,
            ledger: Ledger::genesis(&schedule, Arc::clone(&book), GENESIS_HASH),
            schedule,
            genesis: Block::genesis(GENESIS_HASH, 1_000),
            book,
            volumes: (0..validators).map(volume).collect::<Result<_, Halt>>()?,
        })
    }

    /// Returns an oracle for these validators.
    pub(crate) fn oracle(&self, honest: Vec<bool>) -> Oracle {
        Oracle::new(self.schedule.clone(), honest, Arc::clone(&self.book), GENESIS_HASH, &self.genesis)
    }

    /// Starts an honest validator on an empty disk.
    pub(crate) fn boot(&self, validator: usize, now: Millis) -> Result<(Participant, Output), Halt> {
        self.boot_with(validator, self.keys(validator), now, 0)
    }

    /// Returns the keys of an honest validator.
    pub(crate) fn keys(&self, validator: usize) -> NodeKeys {
        NodeKeys::new(Arc::clone(&self.book), validator, true)
    }

    /// Like [`Self::boot`], with these keys and a wall clock that is `skew` milliseconds ahead.
    pub(crate) fn boot_with(
        &self,
        validator: usize,
        keys: NodeKeys,
        now: Millis,
        skew: u64,
    ) -> Result<(Participant, Output), Halt> {
        let (written, record) = self.volumes[validator].clone();
        let disk = SimulatedDisk::new(self.genesis.clone(), self.ledger.clone(), self.schedule.blocks(), written);
        let wall = WALL_START + skew;
        let (settings, wall_now) = (self.settings.clone(), wall + now.0);
        let (driver, output) = Driver::start(settings, disk.clone(), keys, Some(record), now, wall_now)?;
        disk.synced();
        Ok((Participant { driver, disk, wall }, output))
    }
}

impl Participant {
    /// Runs one turn, and those that execution causes. Syncs, execution and snapshots complete instantly.
    pub(crate) fn turn(&mut self, now: u64, inputs: Vec<Input>) -> Result<Output, Halt> {
        let mut output = self.driver.turn(Millis(now), self.wall + now, inputs)?;
        self.disk.synced();
        let mut responses = Vec::new();
        for executable in &output.execute {
            responses.push(Input::Executed(executable.block.height));
            if let Some(effects) = self.disk.execute(executable) {
                self.disk.seal(effects);
                responses.push(Input::Sealed(executable.block.height));
            }
        }
        for epoch in self.disk.with(Store::snapshots_to_make) {
            self.disk.make_snapshot(epoch);
        }
        if !responses.is_empty() {
            let Output { sends, verify, execute, wake, returned, evidence, blamed, attested: _ } =
                self.turn(now, responses)?;
            output.sends.extend(sends);
            output.verify.extend(verify);
            output.execute.extend(execute);
            output.returned.extend(returned);
            output.evidence.extend(evidence);
            output.blamed.extend(blamed);
            output.wake = wake;
        }
        Ok(output)
    }

    /// Takes the changes that were committed since the last call.
    pub(crate) fn take_seen(&self) -> Vec<Change> {
        self.disk.take_seen()
    }

    /// Height of the last finalized block that is synced.
    pub(crate) fn durable_height(&self) -> u64 {
        self.disk.durable_height()
    }

    /// Returns the current view.
    pub(crate) fn view(&self) -> u64 {
        self.driver.core().view().0
    }
}
