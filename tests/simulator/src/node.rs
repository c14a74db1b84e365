//! One simulated machine: a volume that outlives its process, and the process while it runs.

use std::sync::Arc;

use bizra_chain::Restarts;
use bizra_driver::signing_record::{Binding, Moment, RecordError, SigningRecord};
use bizra_driver::{Driver, Fence, Halt, Input, Output, Settings, Verification, Versions};
use bizra_simplex::types::{Digest, Epoch, Height, Millis};
use bizra_simplex::{Block, Protocol, Timing, Vote, VoteKind};

use crate::adversary::Adversary;
use crate::disk::SimulatedDisk;
use crate::keys::{KeyBook, NodeKeys};
use crate::ledger::Ledger;
use crate::scenario::Scenario;
use crate::schedule::key_of;
use crate::stages::Stages;
use crate::store::Store;

/// Wall clock at virtual time 0, in milliseconds since 1970.
pub(crate) const EPOCH_START: i64 = 1_700_000_000_000;

/// The denominator of rates in parts per million.
const MILLION: i64 = 1_000_000;

/// The errors of a machine's clocks.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Clocks {
    /// The offset of the wall clock, in milliseconds.
    pub(crate) skew: i64,
    /// The rate error of all its clocks, in parts per million.
    pub(crate) drift: i64,
}

/// A machine.
pub(crate) struct Node {
    settings: Settings,
    binding: Binding,
    votes: bool,
    keys: NodeKeys,
    pub(crate) disk: SimulatedDisk,
    pub(crate) driver: Option<Driver<SimulatedDisk, NodeKeys>>,
    /// Counts the starts, so that events meant for an earlier process are ignored.
    pub(crate) incarnation: u64,
    pub(crate) adversary: Option<Adversary>,
    /// Inputs that wait until the process has time.
    pub(crate) inbox: Vec<Input>,
    /// A turn for the inbox is already scheduled in this millisecond.
    pub(crate) turn_scheduled: bool,
    /// The time until which a sync or a pause keeps the process busy. Its pending output is released then.
    pub(crate) busy: Option<u64>,
    pub(crate) pending: Output,
    pub(crate) stages: Stages,
    pub(crate) wake: Option<u64>,
    pub(crate) slow_until: u64,
    pub(crate) slow_milliseconds: u64,
    pub(crate) clocks: Clocks,
    /// The latest cut-off for which this process has started a snapshot.
    pub(crate) snapshots: Option<Height>,
    /// The latest epoch in which the oracle has asked this process what it would sign.
    pub(crate) examined: Option<Epoch>,
    /// Power fails during its next send.
    pub(crate) dies_sending: bool,
    /// Votes up to this view depend on a database that was lost.
    excused: Moment,
    /// The finalize votes among them whose blocks the database still lacks (S7).
    lost_votes: Vec<Vote>,
}

impl Node {
    pub(crate) fn new(
        index: usize,
        scenario: &Scenario,
        book: Arc<KeyBook>,
        genesis: &Block,
        genesis_hash: Digest,
    ) -> Self {
        let (nodes, schedule) = (scenario.nodes(), &scenario.schedule);
        let clocks = Clocks { skew: scenario.skews[index], drift: scenario.drifts[index] };
        let settings = Settings {
            genesis_hash,
            timing: Timing::default(),
            epoch_blocks: schedule.blocks(),
            versions: Versions::LATEST,
            nodes: (0..nodes).map(|node| (key_of(node), node as u16)).collect(),
            restarts: Restarts::default(),
            fence: Fence::Open,
            verification: if index % 3 == 2 { Verification::Always } else { Verification::AsValidator },
            aligned_from_bytes: scenario.aligned_from_bytes(),
        };
        let votes = schedule.ever(index);
        let public_key = key_of(index).0;
        let ledger = Ledger::genesis(schedule, Arc::clone(&book), genesis_hash);
        let binding = Binding { genesis_hash, volume: Digest(public_key), public_key };
        let keys = NodeKeys::new(book, index, votes);
        let disk = SimulatedDisk::new(genesis.clone(), ledger, schedule.blocks(), SigningRecord::create(&binding));
        if scenario.behaviors(index).is_some() {
            disk.ignore_overdrafts();
        }
        Self {
            disk,
            settings,
            binding,
            votes,
            keys: if scenario.behaviors(index).is_some() { keys.byzantine() } else { keys },
            driver: None,
            incarnation: 0,
            adversary: None,
            inbox: Vec::new(),
            turn_scheduled: false,
            busy: None,
            pending: Output::default(),
            stages: Stages::default(),
            wake: None,
            slow_until: 0,
            slow_milliseconds: 0,
            clocks,
            snapshots: None,
            examined: None,
            dies_sending: false,
            excused: Moment::default(),
            lost_votes: Vec::new(),
        }
    }

    /// Signatures checked by all of its processes.
    pub(crate) fn signatures_checked(&self) -> u64 {
        self.keys.checked()
    }

    /// Returns true if the node is running and is a validator in its current epoch.
    pub(crate) fn is_validator(&self) -> bool {
        self.driver.as_ref().is_some_and(|driver| driver.core().config().me.is_some())
    }

    pub(crate) fn is_up(&self) -> bool {
        self.driver.is_some()
    }

    /// Its own clock, in milliseconds since the start.
    fn clock(&self, now: u64) -> u64 {
        (now.cast_signed() + now.cast_signed() * self.clocks.drift / MILLION).cast_unsigned()
    }

    /// Returns the virtual time at which the node's clock shows `clock`.
    pub(crate) fn moment(&self, clock: u64) -> u64 {
        let rate = (MILLION + self.clocks.drift).cast_unsigned();
        if self.clocks.drift == 0 { clock } else { clock.saturating_mul(MILLION.cast_unsigned()).div_ceil(rate) + 1 }
    }

    pub(crate) fn wall(&self, now: u64) -> u64 {
        (EPOCH_START + self.clock(now).cast_signed() + self.clocks.skew).cast_unsigned()
    }

    /// Wipes the volume, including the signing record. This never happens to an honest node.
    pub(crate) fn forget_everything(&mut self) {
        self.stop();
        self.disk.wipe(SigningRecord::create(&self.binding));
    }

    /// Deletes the database but keeps the signing record. Call it while the node is down.
    pub(crate) fn lose_database(&mut self) {
        self.disk.lose_database();
        let recorded = self.record().map(|record| record.latest());
        self.excused = self.excused.max(recorded.unwrap_or_default());
    }

    fn record_of(&self, store: &Store) -> Result<SigningRecord, RecordError> {
        SigningRecord::open(&self.binding, &store.signing_file())
    }

    /// Reads the signing record as it is now.
    pub(crate) fn record(&self) -> Option<SigningRecord> {
        self.disk.with(|store| self.record_of(store).ok())
    }

    /// Returns a recorded finalize vote whose notarization is missing from a database that was not lost.
    pub(crate) fn unfounded_vote(&self) -> Option<Vote> {
        self.disk.with(|store| store.unfounded(&self.record_of(store).ok()?, self.excused))
    }

    /// Returns true while the database lacks a block that the key voted to finalize before the database was lost. It
    /// is never true for a node that has lost none.
    pub(crate) fn lacks_voted_blocks(&mut self) -> bool {
        self.lost_votes.retain(|vote| !self.disk.with(|store| store.explains(vote)));
        !self.lost_votes.is_empty()
    }

    /// Returns the latest epoch and view in the signing record of the volume's copy.
    pub(crate) fn copied_until(&self) -> Option<Moment> {
        self.disk.with_copy(|store| self.record_of(store).ok().map(|record| record.latest()))?
    }

    /// Sets the highest version that the node supports from its next start.
    pub(crate) fn install(&mut self, supported: Protocol) {
        self.settings.versions = Versions::up_to(supported);
    }

    /// Returns the highest version that the node supports.
    pub(crate) fn supported(&self) -> Protocol {
        self.settings.versions.supported
    }

    /// Starts a process from what the disk holds.
    pub(crate) fn start(&mut self, now: u64) -> Result<Output, Halt> {
        self.incarnation += 1;
        self.snapshots = None;
        self.examined = None;
        let record = self.votes.then(|| self.disk.with(|store| self.record_of(store))).transpose()?;
        let votes = record.iter().flat_map(SigningRecord::votes).filter(|vote| vote.kind == VoteKind::Finalize);
        self.lost_votes = votes.filter(|vote| (vote.epoch, vote.view) <= self.excused).copied().collect();
        let (settings, disk, keys) = (self.settings.clone(), self.disk.clone(), self.keys.clone());
        let (clock, wall) = (Millis(self.clock(now)), self.wall(now));
        let (driver, output) = Driver::start(settings, disk, keys, record, clock, wall)?;
        self.driver = Some(driver);
        Ok(output)
    }

    /// Ends the process.
    pub(crate) fn stop(&mut self) {
        self.driver = None;
        self.inbox.clear();
        self.busy = None;
        self.pending = Output::default();
        self.stages = Stages::default();
        self.disk.lose_effects();
        self.wake = None;
        self.dies_sending = false;
    }

    /// Runs one turn with all waiting inputs.
    pub(crate) fn turn(&mut self, now: u64) -> Option<Result<Output, Halt>> {
        let (clock, wall) = (Millis(self.clock(now)), self.wall(now));
        let driver = self.driver.as_mut()?;
        Some(driver.turn(clock, wall, self.inbox.drain(..)))
    }
}
