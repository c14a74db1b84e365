//! A disk that can lose unsynced writes. Reads see everything that was written. A crash keeps the synced data and a
//! prefix of the later database commits, each of which is atomic. The signing record's write in flight leaves any mix
//! of new, old and garbled blocks.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;

use bizra_chain::{Batch, Member, PublicKey};
use bizra_driver::signing_record::{BLOCK_BYTES, BlockWrite};
use bizra_driver::{Change, Disk, DiskError, Executable, Owner, Recovered};
use bizra_simplex::types::{Digest, Epoch, Height};
use bizra_simplex::{Block, Certificate, Checkpoint, Version};

use crate::faults::{Fault, Faults};
use crate::ledger::Ledger;
use crate::random::Random;
use crate::store::{Effects, Store, Written};

/// One commit whose sync is not known to have finished.
#[derive(Debug)]
struct Commit {
    changes: Vec<Written>,
    signing: Vec<BlockWrite>,
    sync: bool,
}

#[derive(Debug)]
struct Inner {
    /// What reads see.
    live: Store,
    /// The data that is certain to survive a crash.
    durable: Store,
    journal: Vec<Commit>,
    /// The scheduled failure, and the number of operations of its kind that come first.
    failing: Option<(Failure, u64)>,
    /// The changes committed since the oracle last took them.
    seen: Vec<Change>,
    /// The validator sets that the process has read since the oracle last took them.
    named: Vec<(Epoch, Vec<Member>)>,
    syncs: u64,
    /// An old copy of the volume, and the real volume while the copy replaces it.
    copy: Option<Store>,
    aside: Option<Store>,
    /// The height of a checkpoint whose receipts root is wrong.
    divergence: Option<Height>,
    /// A Byzantine validator sends and lists batches whatever the allowances are.
    ignores_overdrafts: bool,
}

/// The ways in which an operation can fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Failure {
    /// Power fails inside a commit.
    Power,
    /// A write or sync fails.
    Write,
    /// A read fails.
    Read,
}

/// A handle on a node's volume, which outlives the node's process.
#[derive(Clone, Debug)]
pub(crate) struct SimulatedDisk(Rc<RefCell<Inner>>);

impl SimulatedDisk {
    /// A new volume with a fresh signing record.
    pub(crate) fn new(genesis: Block, ledger: Ledger, epoch_blocks: Option<u64>, record: Vec<BlockWrite>) -> Self {
        let mut store = Store::new(genesis, ledger, epoch_blocks);
        for (index, block) in record {
            if block.iter().any(|byte| *byte != 0) {
                store.write((index, block));
            }
        }
        Self(Rc::new(RefCell::new(Inner {
            live: store.clone(),
            durable: store,
            journal: Vec::new(),
            failing: None,
            seen: Vec::new(),
            named: Vec::new(),
            syncs: 0,
            copy: None,
            aside: None,
            divergence: None,
            ignores_overdrafts: false,
        })))
    }

    /// Hides from the driver that any owner is overdrawn.
    pub(crate) fn ignore_overdrafts(&self) {
        self.0.borrow_mut().ignores_overdrafts = true;
    }

    /// Schedules a failure after `after` further operations of its kind.
    pub(crate) fn fail(&self, failure: Failure, after: u64) {
        self.0.borrow_mut().failing = Some((failure, after));
    }

    /// Cancels the scheduled failure.
    pub(crate) fn disarm(&self) {
        self.0.borrow_mut().failing = None;
    }

    /// Takes the failure that occurred, if any.
    pub(crate) fn take_failure(&self) -> Option<Failure> {
        self.0.borrow_mut().failing.take_if(|(_, after)| *after == u64::MAX).map(|(failure, _)| failure)
    }

    /// Takes the number of syncs requested since the last call.
    pub(crate) fn take_syncs(&self) -> u64 {
        std::mem::take(&mut self.0.borrow_mut().syncs)
    }

    /// Takes the changes committed since the last call.
    pub(crate) fn take_seen(&self) -> Vec<Change> {
        std::mem::take(&mut self.0.borrow_mut().seen)
    }

    /// Takes the validator sets that the process has read since the last call.
    pub(crate) fn take_named(&self) -> Vec<(Epoch, Vec<Member>)> {
        std::mem::take(&mut self.0.borrow_mut().named)
    }

    /// Completes every sync requested so far.
    pub(crate) fn synced(&self) {
        let inner = &mut *self.0.borrow_mut();
        let Some(last) = inner.journal.iter().rposition(|commit| commit.sync) else { return };
        for commit in inner.journal.drain(..=last) {
            commit.changes.iter().for_each(|change| inner.durable.apply(change));
            commit.signing.into_iter().for_each(|write| inner.durable.write(write));
        }
    }

    /// Simulates a power failure and decides which writes survive.
    pub(crate) fn crash(&self, random: &mut Random, faults: &mut Faults) {
        let inner = &mut *self.0.borrow_mut();
        inner.failing = None;
        inner.seen.clear();
        let journal = std::mem::take(&mut inner.journal);
        // Commits are sequential: none is written before the previous one's sync has finished.
        let finished = random.between(0, journal.iter().filter(|commit| commit.sync).count() as u64);
        let mut syncs = 0;
        let mut database_ended = false;
        for commit in journal {
            if syncs < finished {
                syncs += u64::from(commit.sync);
                commit.changes.iter().for_each(|change| inner.durable.apply(change));
                commit.signing.into_iter().for_each(|write| inner.durable.write(write));
                continue;
            }
            for write in commit.signing {
                // Both files are written in parallel, so either may be ahead of the other.
                tear(&mut inner.durable, write, random, faults);
            }
            database_ended |= random.chance(500);
            if database_ended {
                faults.count(Fault::LostWrites);
            } else {
                commit.changes.iter().for_each(|change| inner.durable.apply(change));
            }
            if commit.sync {
                break;
            }
        }
        inner.reload();
    }

    /// Executes the next block in memory. Returns the effects if they must be written.
    pub(crate) fn execute(&self, executable: &Executable) -> Option<Rc<Effects>> {
        self.0.borrow_mut().live.execute(executable)
    }

    /// Writes effects without a sync.
    pub(crate) fn seal(&self, effects: Rc<Effects>) {
        let (inner, change) = (&mut *self.0.borrow_mut(), Written::Effects(effects));
        inner.live.apply(&change);
        inner.journal.push(Commit { changes: vec![change], signing: Vec::new(), sync: false });
    }

    /// Discards the unwritten effects, as when a process exits.
    pub(crate) fn lose_effects(&self) {
        self.0.borrow_mut().live.lose_effects();
    }

    /// Makes the checkpoint at this height differ from every other node's, or none.
    pub(crate) fn set_divergence(&self, height: Option<Height>) {
        self.0.borrow_mut().divergence = height;
    }

    pub(crate) fn divergence(&self) -> Option<Height> {
        self.0.borrow().divergence
    }

    /// Corrupts one copy of a slot. The other copy must be sufficient.
    pub(crate) fn rot(&self, random: &mut Random) -> bool {
        let inner = &mut *self.0.borrow_mut();
        let slots: Vec<u64> = inner.durable.signing.keys().copied().filter(|index| *index >= 2).collect();
        if slots.is_empty() {
            return false;
        }
        let index = random.pick(&slots);
        let twin = bizra_driver::signing_record::SLOTS;
        let other = if index >= 2 + twin { index - twin } else { index + twin };
        // A slot whose copies differ is already torn. Corrupting it would be a second fault in the same place.
        let sound = inner.durable.signing.contains_key(&other)
            && inner.durable.signing.get(&index) == inner.durable.signing.get(&other);
        if let Some(block) = inner.durable.signing.get_mut(&index).filter(|_| sound) {
            Arc::make_mut(block)[random.index(BLOCK_BYTES)] ^= 1 << random.below(8);
            inner.reload();
        }
        sound
    }

    /// Deletes the database but keeps the signing record. Call it while the node is down.
    pub(crate) fn lose_database(&self) {
        let inner = &mut *self.0.borrow_mut();
        inner.durable.lose_database();
        inner.reload();
    }

    /// Copies the volume as it is now; returns the height the copy is at.
    pub(crate) fn copy(&self) -> Height {
        let inner = &mut *self.0.borrow_mut();
        let (height, ..) = inner.durable.tip();
        inner.copy = Some(inner.durable.clone());
        height
    }

    /// Reads the copy, if there is one.
    pub(crate) fn with_copy<T>(&self, read: impl FnOnce(&Store) -> T) -> Option<T> {
        self.0.borrow().copy.as_ref().map(read)
    }

    /// Replaces the volume with the old copy. Call it while the node is down.
    pub(crate) fn use_copy(&self) {
        let inner = &mut *self.0.borrow_mut();
        if let Some(old) = inner.copy.take() {
            inner.aside = Some(std::mem::replace(&mut inner.durable, old));
            inner.reload();
        }
    }

    /// Returns true while an old copy is in the place of the volume.
    pub(crate) fn is_old(&self) -> bool {
        self.0.borrow().aside.is_some()
    }

    /// Restores the real volume. Returns false if it was not replaced.
    pub(crate) fn put_back(&self) -> bool {
        let inner = &mut *self.0.borrow_mut();
        let Some(volume) = inner.aside.take() else { return false };
        inner.journal.clear();
        inner.durable = volume;
        inner.reload();
        true
    }

    /// A batch of the block that would not survive a crash.
    pub(crate) fn lacks(&self, block: &Block) -> Option<Digest> {
        let durable = &self.0.borrow().durable;
        block.batches.iter().find(|digest| !durable.batches.contains_key(*digest)).copied()
    }

    /// Resets the volume to its initial state.
    pub(crate) fn wipe(&self, record: Vec<BlockWrite>) {
        let inner = &mut *self.0.borrow_mut();
        inner.journal.clear();
        inner.seen.clear();
        inner.failing = None;
        inner.durable.lose_database();
        inner.durable.signing.clear();
        for (index, block) in record.into_iter().filter(|(_, block)| block.iter().any(|byte| *byte != 0)) {
            inner.durable.write((index, block));
        }
        inner.reload();
    }

    /// A read by the process, which may fail.
    fn read<T>(&self, read: impl FnOnce(&Store) -> T) -> Result<T, DiskError> {
        let inner = &mut *self.0.borrow_mut();
        if inner.fails(Failure::Read) {
            return Err(DiskError::Failed("a read failed".into()));
        }
        Ok(read(&inner.live))
    }

    /// Completes and syncs the snapshot of a scheduled cut-off.
    pub(crate) fn make_snapshot(&self, cutoff: Height) {
        let inner = &mut *self.0.borrow_mut();
        inner.live.make_snapshot(cutoff);
        inner.durable.make_snapshot(cutoff);
    }

    /// Height of the last finalized block that would survive a crash.
    pub(crate) fn durable_height(&self) -> u64 {
        self.with_durable(Store::tip).0.0
    }

    /// Reads what would survive a crash.
    pub(crate) fn with_durable<T>(&self, read: impl FnOnce(&Store) -> T) -> T {
        read(&self.0.borrow().durable)
    }

    /// Reads what is on the disk now.
    pub(crate) fn with<T>(&self, read: impl FnOnce(&Store) -> T) -> T {
        read(&self.0.borrow().live)
    }
}

/// Decides the outcome for one block of a write in flight.
fn tear(store: &mut Store, (index, block): BlockWrite, random: &mut Random, faults: &mut Faults) {
    match random.below(10) {
        0..4 => store.write((index, block)),
        4..8 => faults.count(Fault::LostSigningBlock),
        _ => {
            faults.count(Fault::TornSigningBlock);
            let mut torn = store.signing.get(&index).map_or([0; BLOCK_BYTES], |block| **block);
            if random.chance(500) {
                // The front of the new block over the rest of the old one.
                let cut = random.index(120);
                torn[..cut].copy_from_slice(&block[..cut]);
            } else {
                for byte in &mut torn[..64] {
                    *byte = random.number() as u8;
                }
            }
            store.write((index, Arc::new(torn)));
        }
    }
}

impl Inner {
    /// Replaces what reads see with the durable data.
    fn reload(&mut self) {
        self.live = self.durable.clone();
        self.live.lose_effects();
    }

    /// Counts an operation, and returns true if it is the one that fails. The failure is kept until it is taken.
    fn fails(&mut self, kind: Failure) -> bool {
        match &mut self.failing {
            Some((failure, after)) if *failure == kind && *after != u64::MAX => {
                *after = after.wrapping_sub(1);
                *after == u64::MAX
            }
            _ => false,
        }
    }
}

impl Disk for SimulatedDisk {
    fn recover(&mut self) -> Result<Recovered, DiskError> {
        self.0.borrow_mut().live.ledger.reopen();
        self.read(Store::recover)
    }

    fn commit(&mut self, changes: Vec<Change>, signing: Vec<BlockWrite>, sync: bool) -> Result<(), DiskError> {
        let inner = &mut *self.0.borrow_mut();
        let power_fails = inner.fails(Failure::Power);
        let write_fails = inner.fails(Failure::Write);
        // Either the write or the following sync fails. In the second case, the data may have reached the disk.
        let reached = !write_fails || changes.len().is_multiple_of(2);
        if reached {
            let observed = changes.iter().filter(|change| !matches!(change, Change::HighestVote(..)));
            inner.seen.extend(observed.cloned());
        }
        let changes: Vec<Written> = changes.into_iter().map(Written::from).collect();
        if write_fails {
            if reached {
                inner.journal.push(Commit { changes, signing, sync });
            }
            return Err(DiskError::Failed("a write or sync failed".into()));
        }
        for change in &changes {
            inner.live.apply(change);
        }
        for write in &signing {
            inner.live.write(write.clone());
        }
        inner.syncs += u64::from(sync);
        inner.journal.push(Commit { changes, signing, sync });
        if power_fails { Err(DiskError::Failed("power failed".into())) } else { Ok(()) }
    }

    fn finalized_block(&self, height: Height) -> Result<Option<Block>, DiskError> {
        self.read(|store| store.block(height).cloned())
    }

    fn height_of(&self, block: Digest) -> Result<Option<Height>, DiskError> {
        self.read(|store| store.height_of(block))
    }

    fn finalization(&self, height: Height) -> Result<Option<Certificate>, DiskError> {
        self.read(|store| store.finalization(height).cloned())
    }

    fn batch(&self, digest: Digest) -> Result<Option<Batch>, DiskError> {
        self.read(|store| store.batches.get(&digest).cloned())
    }

    fn is_ordered(&self, batch: Digest) -> Result<bool, DiskError> {
        self.read(|store| store.is_ordered(batch))
    }

    fn checkpoint(&self, height: Height) -> Result<Option<Checkpoint>, DiskError> {
        let is_wrong = self.divergence() == Some(height);
        let falsify = |own| if is_wrong { Checkpoint { receipts: Digest::default(), ..own } } else { own };
        self.read(|store| store.checkpoint(height).map(falsify))
    }

    fn validators(&self, epoch: Epoch) -> Result<Option<Vec<Member>>, DiskError> {
        let members = self.read(|store| store.ledger.voters(epoch))?;
        self.0.borrow_mut().named.extend(members.clone().map(|members| (epoch, members)));
        Ok(members)
    }

    fn owners(&self, epoch: Epoch) -> Result<Option<Vec<Owner>>, DiskError> {
        let owners =
            |store: &Store| Some(store.ledger.set(epoch.0)?.members.iter().map(|it| Owner(it.owner.0)).collect());
        Ok(self.with(owners))
    }

    fn overdrawn(&self) -> Vec<Owner> {
        if self.0.borrow().ignores_overdrafts {
            return Vec::new();
        }
        self.with(|store| store.ledger.allowances().overdrawn().map(|owner| Owner(owner.0)).collect())
    }

    // The driver polls this and the snapshot in most turns. If they could fail, few read errors would hit other reads.
    fn cutoff(&self, epoch: Epoch) -> Result<Option<Height>, DiskError> {
        Ok(self.with(|store| store.cutoff(epoch)))
    }

    fn snapshot(&self, cutoff: Height) -> Result<Option<Digest>, DiskError> {
        Ok(self.with(|store| store.snapshot(cutoff)))
    }

    fn version(&self, epoch: Epoch) -> Result<Option<Version>, DiskError> {
        self.read(|store| store.ledger.version(epoch))
    }

    fn is_reported(&self, key: PublicKey, epoch: Epoch) -> Result<bool, DiskError> {
        self.read(|store| store.ledger.is_reported(key, epoch))
    }
}
