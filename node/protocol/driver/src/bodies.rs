//! The life cycle of batches (D1–D4, H1): which ones a leader lists, whether a block's bodies allow a vote, and how a
//! finalized block is executed.

use bizra_chain::{Batch, PublicKey};
use bizra_simplex::planted::{Bug, planted};
use bizra_simplex::types::{Digest, Height, Millis, Signature, ValidatorIndex, View};
use bizra_simplex::{Block, Certificate, Config, Event, Verdict};
use bytes::Bytes;

use crate::availability::{HELD_MAX, Unconfirmed};
use crate::block_time::acceptable_from;
use crate::data::Bodies;
use crate::driver::{Destination, Driver, Fence, Halt};
use crate::ports::{Change, Disk, DiskError, Keys};
use crate::wire::PeerMessage;

/// A block that waits for its bodies, its checkpoint or its time.
pub(crate) struct PendingBlock {
    pub(crate) block: Block,
    pub(crate) leader: ValidatorIndex,
    /// H4: the wall-clock time for which the verdict waits, unless a quorum votes for the block first.
    not_before: Option<u64>,
}

/// The state on which the verdicts on pending blocks depend.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct DecisionInputs {
    store_version: u64,
    sealed: Height,
    snapshot_root: Option<Digest>,
}

impl<D: Disk, K: Keys> Driver<D, K> {
    /// Selects the batches for a new block, and asks peers whether they hold those that may not be listed yet (D4).
    pub(crate) fn select(&mut self, view: View, ancestors: &[Block]) -> Vec<Digest> {
        let Config { me: Some(me), validators, .. } = self.core.config() else { return Vec::new() };

        let mut unconfirmed = Unconfirmed::default();
        let may_name = |digest, batch: &Batch| {
            !self.is_restricted(batch.epoch, batch.origin)
                && self.availability.may_name(digest, batch, validators, &mut unconfirmed)
        };
        let chosen = self.data.select(self.now, view, ancestors, may_name);

        let request = self.availability.next_request(&unconfirmed, *me);
        if !request.is_empty() {
            self.turn.send(Destination::All, PeerMessage::FetchHeld(request));
        }
        chosen
    }

    pub(crate) fn commit(&mut self, blocks: Vec<Block>, certificate: Certificate) {
        for block in &blocks {
            self.keep_certified(&block.batches);
        }
        self.data.order(&blocks);
        let data = &self.data;
        self.availability.ordered(&blocks, |digest| data.get(*digest));

        let height = self.core.anchor().height();
        self.undecided.retain(|_, pending| pending.block.height > height);
        self.execution.enqueue(&blocks);
        self.requests.pushes.note_finalized(&blocks);
        self.cancel_fetches();
        self.turn.finalize(blocks, certificate);

        // A peer cannot use anything from the next epoch until it has the end of this one.
        if self.core.is_over() {
            self.forward();
        }

        // More finalized blocks may be available.
        self.catch_up.expedite_range(self.now);
    }

    /// Cancels the requests for bodies that no block waits for.
    fn cancel_fetches(&mut self) {
        self.data
            .retain_fetches(self.undecided.values().map(|pending| &pending.block).chain(self.execution.upcoming()));
    }

    /// Checks D3 and V7 against the finalized ancestors, then waits for the block's bodies. The core checks the
    /// unfinalized ancestors.
    pub(crate) fn await_bodies(&mut self, block: Block, leader: ValidatorIndex) -> Result<(), Halt> {
        if self.orders_again(&block)? || !self.verify_reports(&block)? {
            self.turn.push_event(Event::Checked(block.digest(), Verdict::Invalid));
            return Ok(());
        }

        let parent_time = self.core.block(block.parent).map_or(0, |parent| parent.time_milliseconds);
        let not_before = Some(acceptable_from(block.time_milliseconds, parent_time, self.core.config().protocol));
        self.undecided.insert(block.digest(), PendingBlock { block, leader, not_before });
        self.decided_with = None;
        Ok(())
    }

    /// D3: returns true if a finalized block orders one of this block's batches.
    fn orders_again(&self, block: &Block) -> Result<bool, DiskError> {
        for batch in &block.batches {
            if !planted(Bug::BatchOrderedTwice) && self.is_ordered(*batch)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// H4: ends the wait of the blocks whose time has come or is accepted by a quorum.
    fn accept_times(&mut self) {
        for (digest, pending) in &mut self.undecided {
            let is_over = |from: &mut u64| *from <= self.wall_milliseconds || self.core.is_certified(*digest);
            if pending.not_before.take_if(is_over).is_some() {
                self.decided_with = None;
            }
        }
    }

    /// Returns when the time of the next waiting block becomes acceptable.
    pub(crate) fn next_time_accepted(&self) -> Option<Millis> {
        let first = self.undecided.values().filter_map(|pending| pending.not_before).min()?;
        Some(self.now.plus(first.saturating_sub(self.wall_milliseconds)))
    }

    /// Returns true if a finalized block orders the batch, including a block finalized in this turn.
    pub(crate) fn is_ordered(&self, batch: Digest) -> Result<bool, DiskError> {
        Ok(self.turn.orders(batch) || self.disk.is_ordered(batch)?)
    }

    /// Returns true if a new block of the current epoch may order the batch (D3).
    pub(crate) fn is_orderable(&self, digest: Digest, batch: &Batch) -> Result<bool, DiskError> {
        Ok(batch.fits(self.core.config().epoch) && !self.is_ordered(digest)?)
    }

    /// D2, H1: returns a verdict to the core for each pending block whose bodies and checkpoint can now be checked.
    pub(crate) fn decide(&mut self) -> Result<(), Halt> {
        if self.undecided.is_empty() {
            return Ok(());
        }
        self.accept_times();
        self.keep_notarized();

        let sealed = self.execution.sealed();
        let snapshot_root = match self.reached_cutoff(sealed)? {
            Some(cutoff) => self.snapshot_root(cutoff)?,
            None => None,
        };
        let inputs = DecisionInputs { store_version: self.data.version(), sealed, snapshot_root };
        if self.decided_with == Some(inputs) {
            return Ok(());
        }
        self.decided_with = Some(inputs);

        let mut decided = Vec::new();
        for (digest, pending) in &self.undecided {
            let verdict = match self.data.examine(self.now, &pending.block) {
                Bodies::Held if pending.not_before.is_some() => continue,
                Bodies::Held => match self.check_header(&pending.block)? {
                    Some(true) => Verdict::Held,
                    Some(false) => Verdict::Invalid,
                    None => continue,
                },
                Bodies::Invalid => Verdict::Invalid,
                Bodies::Missing => continue,
            };
            decided.push((*digest, verdict));
        }

        for (digest, verdict) in decided {
            self.undecided.remove(&digest);
            if verdict == Verdict::Invalid {
                self.cancel_fetches();
            }
            self.turn.push_event(Event::Checked(digest, verdict));
        }
        Ok(())
    }

    /// Hands finalized blocks whose bodies are held to the executor, in order.
    pub(crate) fn execute(&mut self) -> Result<(), DiskError> {
        self.load_bodies()?;
        while let Some(executable) = self.execution.dispatch(&self.data) {
            self.turn.request_execution(executable);
        }
        Ok(())
    }

    /// Reads the bodies of the upcoming blocks from disk, and marks the others as missing.
    pub(crate) fn load_bodies(&mut self) -> Result<(), DiskError> {
        for block in self.execution.take_unloaded() {
            for &digest in &block.batches {
                if self.data.get(digest).is_some() {
                    continue;
                }
                if let Some(batch) = self.disk.batch(digest)? {
                    let author = self.author(&batch);
                    self.data.hold(self.now, digest, batch, author);
                } else {
                    self.data.fetch(digest, self.now);
                }
            }
            self.data.order(&[block]);
        }
        Ok(())
    }

    /// Takes a body that a queued block orders, unless it waits on disk already. Returns false if no such block does.
    pub(crate) fn keep_ordered(&mut self, digest: Digest, batch: &Batch) -> Result<bool, DiskError> {
        let Some(block) = self.execution.block_ordering(digest) else { return Ok(false) };
        if self.execution.is_loaded(block) || self.disk.batch(digest)?.is_none() {
            self.keep_or_verify_late(digest, batch.clone());
        }
        Ok(true)
    }

    pub(crate) fn digest_of(&self, batch: &Batch) -> Digest {
        batch.digest(self.settings.genesis_hash)
    }

    /// Returns the key of a batch's origin, if the validators of its epoch are still kept.
    pub(crate) fn author(&self, batch: &Batch) -> Option<PublicKey> {
        self.rosters.get(&batch.epoch)?.key(batch.origin)
    }

    /// Packs admitted transactions into a batch and broadcasts it once.
    pub(crate) fn add_payload(&mut self, payload: Bytes) {
        let Config { me, epoch, .. } = *self.core.config();
        let Some(origin) = me.filter(|me| self.settings.fence == Fence::Open && !self.is_restricted(epoch, *me)) else {
            self.turn.return_payload(payload);
            return;
        };

        let sequence = self.next_sequence;
        self.next_sequence += 1;
        let mut batch = Batch { epoch, origin, sequence, payload, signature: Signature([0; 64]) };
        let digest = self.digest_of(&batch);
        batch.signature = self.keys.sign(&digest.0);

        self.turn.send(Destination::All, PeerMessage::Batch(batch.clone()));
        self.keep(digest, batch);
    }

    /// Announces this node's batches that remain unordered, so that peers that lack them fetch them.
    pub(crate) fn remind(&mut self) {
        let Some(own) = self.keys.public_key() else { return };
        let late = self.reminder.take(self.now, self.data.queues(), own);
        if !late.is_empty() {
            self.turn.send(Destination::All, PeerMessage::FetchHeld(late));
        }
    }

    /// Announces pending batches to a leader whose last view was nullified, so that it can fetch those it lacks. An
    /// origin may have withheld a batch from this leader alone, while the timers of all other validators are running.
    pub(crate) fn notify_leader(&mut self) {
        let view = (self.core.config().epoch, self.core.view());
        if !self.pacing.should_notify(view) || planted(Bug::LeaderNotTold) {
            return;
        }

        let leader = self.core.suspected_leader().and_then(|leader| self.roster()?.node(leader));
        if let Some(leader) = leader {
            self.pacing.note_notified(view);
            let digests = self.data.queues().fronts(HELD_MAX);
            self.turn.send(Destination::One(leader), PeerMessage::FetchHeld(digests));
        }
    }

    /// Broadcasts this node's unordered batches again. If the node no longer votes, peers will not request them from
    /// it.
    pub(crate) fn push_own_batches(&mut self) {
        let Some(own) = self.keys.public_key() else { return };
        for batch in self.data.queues().digests_of(own).filter_map(|digest| self.data.get(digest).cloned()) {
            self.turn.send(Destination::All, PeerMessage::Batch(batch));
        }
    }

    pub(crate) fn keep(&mut self, digest: Digest, batch: Batch) {
        let author = self.author(&batch);
        let is_new = self.data.hold(self.now, digest, batch.clone(), author);
        if !is_new {
            return;
        }

        self.availability.arrived(digest, &batch);
        if let Some(author) = author {
            self.alignment.note_batch(self.now, author, batch.payload.len());
        }
        self.turn.push_change(Change::Batch(digest, batch));

        // The block may have been finalized before its body arrived.
        if let Some(block) = self.execution.block_ordering(digest) {
            self.data.order(std::slice::from_ref(block));
            self.execution.touch(block.height);
        }
    }
}
