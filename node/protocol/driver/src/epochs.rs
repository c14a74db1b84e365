//! The links between ordering and execution: checkpoints in headers (H1) and the transition between epochs (E1, E2).

use std::collections::{BTreeMap, VecDeque};

use bizra_chain::{Batch, validators_hash};
use bizra_simplex::block::{CHECKPOINT_INTERVAL, CHECKPOINT_LAG_MAX, EQUIVOCATION_EPOCHS};
use bizra_simplex::planted::{Bug, planted};
use bizra_simplex::schedule::Schedule;
use bizra_simplex::types::{Digest, Epoch, Height};
use bizra_simplex::{Anchor, Block, Boundary, Certificate, Config, Message, Protocol, Record, State};

use crate::availability::Availability;
use crate::driver::{Driver, Halt, NodeIndex, Settings};
use crate::ports::{Disk, DiskError, Keys, Recovered};
use crate::roster::Roster;
use crate::signing_record::SigningRecord;
use crate::wire::PeerMessage;

/// The maximum number of next-epoch messages buffered for one peer (R4). Without the limit, a peer could fill memory
/// with messages for an epoch that may never start. Dropped messages are resent by the peer.
const EARLY_MESSAGES_MAX: usize = 64;

/// The number of previous epochs whose validators are kept. A block can order batches of the preceding epoch and can
/// await execution into the following one. It can also report equivocations from this many epochs (V7).
const EPOCHS_KEPT: u64 = EQUIVOCATION_EPOCHS;

/// The maximum size of the next-epoch batches buffered for one peer, which is what an origin sends in a second under
/// full load. Further batches are dropped and fetched later.
const EARLY_BYTES_MAX: usize = 4 << 20;

/// The same for a current validator, whose send queue delivers this much after an outage.
const EARLY_VALIDATOR_BYTES_MAX: usize = 16 << 20;

/// The next-epoch messages and batches from one peer.
#[derive(Default)]
pub(crate) struct NextEpochBuffer {
    messages: VecDeque<Message>,
    batches: Vec<Batch>,
    bytes: usize,
}

/// The validators of the current and preceding epochs, by epoch.
pub(crate) type Rosters = BTreeMap<Epoch, Roster>;

/// The point from which the core of an epoch starts.
pub(crate) struct EpochStart {
    pub(crate) epoch: Epoch,
    anchor: Anchor,
    anchor_certificate: Option<Certificate>,
}

impl EpochStart {
    /// The beginning of an epoch, after the `last` block of the previous one.
    fn after(last: Block, epoch: Epoch) -> Self {
        Self { epoch, anchor: Anchor::first(last), anchor_certificate: None }
    }
}

fn epoch_of(message: &Message) -> Epoch {
    match message {
        Message::Proposal(proposal) => proposal.block.epoch,
        Message::Vote(signed) => signed.vote.epoch,
        Message::Certificate(certificate) => certificate.vote.epoch,
    }
}

/// Reads the validators of an epoch and of the preceding epochs that are still needed. Returns `None` if they are not
/// known yet.
pub(crate) fn rosters<D: Disk, K: Keys>(
    epoch: Epoch,
    disk: &D,
    keys: &K,
    settings: &Settings,
) -> Result<Option<Rosters>, DiskError> {
    let mut rosters = Rosters::new();
    for number in epoch.0.saturating_sub(EPOCHS_KEPT)..=epoch.0 {
        // E6: an epoch that a restart skipped is not needed, even if its validators were determined.
        if number < epoch.0 && settings.restarts.skips(Epoch(number)) {
            continue;
        }
        let Some((members, version)) = disk.validators(Epoch(number))?.zip(disk.version(Epoch(number))?) else {
            return Ok(None);
        };
        let Some(owners) = disk.owners(Epoch(number))? else { return Ok(None) };
        rosters.insert(Epoch(number), Roster::new(members, owners, version, &settings.nodes, keys.public_key())?);
    }
    Ok(Some(rosters))
}

/// Returns the point from which a node continues at startup, and the validators that it needs there.
pub(crate) fn resume<D: Disk, K: Keys>(
    recovered: &Recovered,
    disk: &D,
    keys: &K,
    settings: &Settings,
) -> Result<(EpochStart, Rosters), DiskError> {
    let last = &recovered.anchor.block;

    // Start in the next epoch if the effects of this one's last block are written. An earlier release may have entered
    // it sooner, and left records of it.
    let is_written = recovered.executed >= last.height || !recovered.records.is_empty();
    if is_written
        && let Some(next) = settings.restarts.after(last)
        && let Some(rosters) = rosters(next, disk, keys, settings)?
    {
        return Ok((EpochStart::after(last.clone(), next), rosters));
    }

    let unknown = || DiskError::Corrupt(format!("the validators of epoch {} are missing", last.epoch));
    let rosters = rosters(last.epoch, disk, keys, settings)?.ok_or_else(unknown)?;
    let start = EpochStart {
        epoch: last.epoch,
        anchor: recovered.anchor.clone(),
        anchor_certificate: recovered.anchor_certificate.clone(),
    };
    Ok((start, rosters))
}

/// P3: returns the epoch's protocol if this node supports it. Otherwise the node halts here, before it signs or
/// executes anything under unknown rules.
pub(crate) fn protocol<D: Disk>(epoch: Epoch, disk: &D, settings: &Settings) -> Result<Protocol, Halt> {
    let unknown = || DiskError::Corrupt(format!("the version of epoch {epoch} is missing"));
    let needed = disk.version(epoch)?.ok_or_else(unknown)?;

    let supported = settings.versions.supported;
    let halt = Halt::UpgradeRequired { epoch, needed, supported: supported.version() };
    let known = Protocol::known(needed).filter(|known| *known <= supported);
    known.or_else(|| planted(Bug::VersionIgnored).then_some(supported)).ok_or(halt)
}

/// Creates the core of an epoch from recovered state.
pub(crate) fn core(
    start: EpochStart,
    roster: &Roster,
    settings: &Settings,
    protocol: Protocol,
    record: Option<&SigningRecord>,
    mut records: Vec<Record>,
) -> State {
    let EpochStart { epoch, anchor, anchor_certificate } = start;

    // Drop the blocks left over from an epoch that a restart ended.
    records.retain(|record| !matches!(record, Record::Block(block) if block.epoch != epoch));
    let (restarted_at, end) = settings.restarts.end(epoch);
    records.extend(end);

    let config = Config {
        epoch,
        cutoff_max: settings.cutoff_max(epoch),
        restarted_at,
        validators: roster.set.clone(),
        me: roster.me.filter(|_| record.is_some()),
        timing: settings.timing,
        protocol,
        signals: settings.versions.signal(protocol),
    };
    let safety = record.map_or_default(|record| record.safety(epoch));
    State::recover(config, anchor, anchor_certificate, records, safety)
}

impl<D: Disk, K: Keys> Driver<D, K> {
    /// Passes a consensus message to the core. A message of a later epoch indicates that this node is behind, and is
    /// buffered if it belongs to the next epoch.
    pub(crate) fn receive_consensus(&mut self, from: NodeIndex, message: Message) {
        let present = self.core.config().epoch;
        let epoch = epoch_of(&message);
        if epoch <= present {
            self.turn.push_message(from, message);
            return;
        }

        if !self.core.is_over() {
            self.catch_up.want_range(self.now);
        }
        if epoch == present.next() {
            let kept = &mut self.early.entry(from).or_default().messages;
            kept.push_back(message);
            if kept.len() > EARLY_MESSAGES_MAX {
                kept.pop_front();
            }
        }
    }

    /// D1: returns the protocol of the epoch in which a batch was created, which is the current or the previous one.
    /// All nodes thus reach the same verdict, whichever version they support and in whichever epoch they get the batch.
    pub(crate) fn protocol_of(&self, batch: &Batch) -> Protocol {
        if planted(Bug::BatchVersionIgnored) {
            return self.settings.versions.supported;
        }
        // Versions never decrease (P2), so a node that runs the current epoch knows those of earlier ones.
        let protocol = self.rosters.get(&batch.epoch).and_then(|roster| Protocol::known(roster.version));
        protocol.unwrap_or(self.core.config().protocol)
    }

    /// Buffers a batch of the next epoch until its validators are known. The first node to enter an epoch sends batches
    /// immediately, and a dropped batch would leave a gap in its origin's sequence.
    pub(crate) fn keep_early(&mut self, from: NodeIndex, batch: Batch) {
        if batch.epoch != self.core.config().epoch.next() {
            return;
        }

        let is_validator = self.roster().is_some_and(|roster| roster.validator(from).is_some());
        let limit = if is_validator { EARLY_VALIDATOR_BYTES_MAX } else { EARLY_BYTES_MAX };

        let kept = self.early.entry(from).or_default();
        let bytes = batch.bytes();
        if kept.bytes + bytes <= limit {
            kept.bytes += bytes;
            kept.batches.push(batch);
        }
    }

    /// Returns this epoch's cut-off if it is sealed and a header with this checkpoint reaches it (E1, E9). For a sealed
    /// checkpoint, `None` means that the epoch continues.
    pub(crate) fn reached_cutoff(&self, checkpoint: Height) -> Result<Option<Height>, DiskError> {
        let cutoff = self.disk.cutoff(self.core.config().epoch)?;
        Ok(cutoff.filter(|cutoff| *cutoff <= checkpoint.min(self.execution.sealed())))
    }

    /// Returns the snapshot root for this epoch's last block (E1), or `None` until that snapshot is complete. The root is
    /// zero if the block names no snapshot.
    pub(crate) fn snapshot_root(&self, cutoff: Height) -> Result<Option<Digest>, DiskError> {
        let epoch = self.core.config().epoch;
        let schedule = self.settings.epoch_blocks.map(|epoch_blocks| Schedule { epoch_blocks });
        match schedule.and_then(|schedule| self.settings.restarts.named_snapshot(schedule, epoch, cutoff)) {
            Some(height) => self.disk.snapshot(height),
            None => Ok(Some(Digest::default())),
        }
    }

    /// Returns the boundary for this epoch's sealed cut-off, once the snapshot that it names is complete (E1).
    pub(crate) fn boundary(&self, cutoff: Height) -> Result<Option<Boundary>, DiskError> {
        let next = self.core.config().epoch.next();
        let members = self.disk.validators(next)?;
        let version = self.disk.version(next)?;
        let snapshot = self.snapshot_root(cutoff)?;
        match (members, version, snapshot) {
            (Some(members), Some(version), Some(snapshot)) => {
                Ok(Some(Boundary { validators: validators_hash(next, &members), snapshot, version }))
            }
            _ => Ok(None),
        }
    }

    /// Returns true while ordering is paused, because the next checkpoint is not sealed or the epoch waits for the
    /// snapshot that its last block needs (H1, E1). Blocks are then proposed at the heartbeat interval. At full speed
    /// they would pass one cut-off after another.
    pub(crate) fn is_paused(&self, best_chain: &[Block]) -> Result<bool, DiskError> {
        let tip = best_chain.last().unwrap_or(&self.core.anchor().block);
        let checkpoint = tip.checkpoint.height.0;
        if tip.height.0.saturating_sub(checkpoint) < CHECKPOINT_LAG_MAX {
            return Ok(false);
        }

        let next = Height(checkpoint.saturating_add(CHECKPOINT_INTERVAL));
        Ok(match self.reached_cutoff(next)? {
            Some(cutoff) => self.boundary(cutoff)?.is_none() && !planted(Bug::PauseForgotten),
            None => self.execution.sealed() < next && !planted(Bug::LagNotPaused),
        })
    }

    /// Returns whether a header matches the local execution, or `None` until execution has progressed far enough.
    pub(crate) fn check_header(&self, block: &Block) -> Result<Option<bool>, DiskError> {
        let Some(own) = self.execution.checkpoint_at(&self.disk, block.checkpoint.height)? else {
            return Ok(planted(Bug::VoteBeforeSeal).then_some(true));
        };
        if planted(Bug::StateNotCompared) {
            return Ok(Some(true));
        }

        if own != block.checkpoint {
            return Ok(Some(false));
        }
        match (self.reached_cutoff(own.height)?, block.boundary) {
            (None, None) => Ok(Some(true)),
            (Some(cutoff), Some(named)) => Ok(self.boundary(cutoff)?.map(|own| own == named)),
            (None, Some(_)) | (Some(_), None) => Ok(Some(false)),
        }
    }

    /// E2: enters the next epoch once the effects of this epoch's last block are written. A node that restarts needs
    /// them to find the validators of the later blocks. Returns false if that is not yet the case.
    pub(crate) fn enter_next_epoch(&mut self) -> Result<bool, Halt> {
        let is_written = self.execution.sealed() >= self.core.anchor().height() || planted(Bug::EpochBeforeSeal);
        if !self.core.is_over() || !is_written {
            return Ok(false);
        }

        let last = self.core.anchor().block.clone();
        let Some(next) = self.settings.restarts.after(&last) else { return Ok(false) };
        let Some(rosters) = rosters(next, &self.disk, &self.keys, &self.settings)? else {
            return Ok(false);
        };
        let Some(roster) = rosters.get(&next) else { return Ok(false) };
        self.check_boundary(&last, next)?;
        let protocol = protocol(next, &self.disk, &self.settings)?;

        let ended = self.core.config().epoch;
        let start = EpochStart::after(last, next);
        let mut core = core(start, roster, &self.settings, protocol, self.signer.record(), Vec::new());
        core.remember(&self.core, |index| roster.index(self.roster()?.key(index)?));
        self.core = core;
        self.signer.enter_epoch(ended, self.settings.fence, self.core.config());
        self.rosters = rosters;

        self.undecided.clear();
        self.forget_old_evidence();
        self.availability = Availability::default();
        self.drop_expired_batches(next);
        self.review_parked();
        self.push_own_batches();

        // The following blocks can be verified now.
        self.catch_up.expedite_range(self.now);
        self.begin();
        self.receive_early()?;
        Ok(true)
    }

    /// E1: fails if the `last` block of this epoch describes the `next` one differently than the local state does.
    fn check_boundary(&self, last: &Block, next: Epoch) -> Result<(), Halt> {
        let validators = self.disk.validators(next)?.map(|members| validators_hash(next, &members));
        let version = self.disk.version(next)?;
        let snapshot = self.snapshot_root(last.checkpoint.height)?;

        // A node that is catching up need not wait for a snapshot whose root a quorum has already finalized.
        let agrees = last.boundary.is_some_and(|boundary| {
            validators == Some(boundary.validators)
                && version == Some(boundary.version)
                && snapshot.is_none_or(|root| root == boundary.snapshot)
        });
        let is_restart = self.settings.restarts.beginning(next).is_some();
        if agrees || is_restart { Ok(()) } else { Err(Halt::Diverged(last.height)) }
    }

    /// Handles the blocks, messages and batches that arrived before their epoch began.
    fn receive_early(&mut self) -> Result<(), Halt> {
        self.receive_early_range();

        let early = std::mem::take(&mut self.early);
        for (from, NextEpochBuffer { messages, batches, .. }) in early {
            for message in messages {
                self.receive(from, PeerMessage::Consensus(message))?;
            }
            for batch in batches {
                self.receive_batch(from, batch)?;
            }
        }
        Ok(())
    }
}
