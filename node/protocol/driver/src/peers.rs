//! Communication with peers: handling their messages, serving their requests, and periodic work.

use bizra_chain::{Batch, PublicKey};
use bizra_simplex::planted::{Bug, planted};
use bizra_simplex::types::{Digest, Height, Millis, View};
use bizra_simplex::{Certificate, Event, Message};

use crate::availability::HELD_MAX;
use crate::driver::{Destination, Driver, Halt, NodeIndex};
use crate::ports::{Disk, Keys};
use crate::wire::{PeerMessage, RANGE_BLOCKS_MAX};

/// The rate-limit window for hints, in milliseconds. At most [`HELD_MAX`] of the missing batches that a peer mentions
/// are requested in one window, because a peer can invent any number of digests.
const HINTS_INTERVAL: u64 = 250;

/// If the network is more than this many blocks ahead, a range is requested even if no certificate shows the gap.
const STATUS_GAP: u64 = 8;

/// The hinted batches that were requested from one peer in the current rate-limit window.
#[derive(Default)]
pub(crate) struct HintWindow {
    start: Millis,
    requested: usize,
}

impl HintWindow {
    /// Returns how many of the `wanted` requests may be sent now, and counts them.
    fn take(&mut self, now: Millis, wanted: usize) -> usize {
        if now >= self.start.plus(HINTS_INTERVAL) {
            *self = Self { start: now, requested: 0 };
        }

        let limit = if planted(Bug::HintsUnbounded) { usize::MAX } else { HELD_MAX };
        let allowed = wanted.min(limit.saturating_sub(self.requested));
        self.requested += allowed;
        allowed
    }
}

impl<D: Disk, K: Keys> Driver<D, K> {
    /// Handles a batch from a peer (D1). The digest does not cover the signature, so any peer can attach a wrong
    /// signature to another validator's batch. Such a copy proves nothing, and is dropped before its digest is recorded
    /// anywhere. If the signature is valid and the batch is not, the origin is blamed.
    pub(crate) fn receive_batch(&mut self, from: NodeIndex, batch: Batch) -> Result<(), Halt> {
        let Some(origin) = self.author(&batch) else {
            return self.receive_batch_of_unknown_author(from, batch);
        };

        let digest = self.digest_of(&batch);
        let Some(acceptance) = self.acceptance(digest, &batch, origin) else {
            // The signature is unchecked, so only the connection shows who is flooding.
            if self.is_origin(from, &batch) {
                self.data.note_dropped(self.now, digest, origin);
            }
            self.data.postpone_fetch(self.now, digest);
            return Ok(self.note_batch(from, digest, &batch)?);
        };

        let is_signed =
            planted(Bug::BatchSignatureUnchecked) || self.keys.verify(&[(origin, digest.0.to_vec(), batch.signature)]);
        if !is_signed {
            return Ok(());
        }
        self.note_batch(from, digest, &batch)?;

        // If a finalized block orders the batch, a quorum has verified these exact bytes.
        if !self.keep_ordered(digest, &batch)? && self.is_orderable(digest, &batch)? {
            self.accept(digest, batch, origin, acceptance);
        }
        Ok(())
    }

    /// Epochs can advance faster than their blocks are executed. If a batch's validators are no longer kept, its digest
    /// in a finalized block authenticates it. Any other such batch may belong to the next epoch.
    fn receive_batch_of_unknown_author(&mut self, from: NodeIndex, batch: Batch) -> Result<(), Halt> {
        if !self.execution.queue().is_empty() {
            let digest = self.digest_of(&batch);
            if self.keep_ordered(digest, &batch)? {
                return Ok(self.note_batch(from, digest, &batch)?);
            }
        }

        self.keep_early(from, batch);
        Ok(())
    }

    pub(crate) fn receive(&mut self, from: NodeIndex, message: PeerMessage) -> Result<(), Halt> {
        self.check_own_votes(&message)?;

        match message {
            PeerMessage::Consensus(message) => self.receive_consensus(from, message),
            PeerMessage::Batch(batch) => self.receive_batch(from, batch)?,
            PeerMessage::Block(block) => self.turn.push_event(Event::Fetched(block)),
            PeerMessage::Range(blocks, certificate) => self.receive_range(from, blocks, certificate),
            PeerMessage::Status(height) => self.receive_status(from, height),
            PeerMessage::FetchBlock(digest) => self.serve_block(from, digest)?,
            PeerMessage::FetchView(view) => self.serve_view(from, view),
            PeerMessage::FetchBatch(digest) => self.serve_batch(from, digest)?,
            PeerMessage::FetchRange(height) => self.serve_range(from, height)?,
            PeerMessage::Evidence(first, second) => self.receive_evidence(first, second),
            PeerMessage::Attestations(height, signatures) => self.receive_attestations(from, height, signatures),
            PeerMessage::FetchHeld(digests) => self.serve_held(from, digests),
            PeerMessage::Held(digests) => {
                if let Some(from) = self.roster().and_then(|roster| roster.validator(from)) {
                    self.availability.note(from, &digests);
                }
            }
            PeerMessage::FetchHighestVote(key) => self.serve_highest_vote(from, key),
            PeerMessage::HighestVote(key, highest) => self.note_highest_vote_response(from, key, highest),
            // The node serves and downloads snapshots outside the driver.
            PeerMessage::FetchBoundaries(_)
            | PeerMessage::Boundaries(..)
            | PeerMessage::FetchManifest(_)
            | PeerMessage::FetchManifestPage(..)
            | PeerMessage::Manifest(..)
            | PeerMessage::FetchChunk(..)
            | PeerMessage::Chunk(..)
            | PeerMessage::Retained(_) => {}
        }
        Ok(())
    }

    fn receive_status(&mut self, from: NodeIndex, height: Height) {
        let own = self.core.anchor().height();
        self.catch_up.note_height(self.now, from, height, own);

        let is_behind = self.network_height().0 > own.0 + STATUS_GAP;
        if is_behind || (height > own && self.knows_later_blocks(own)) {
            self.catch_up.want_range(self.now);
        }
    }

    /// R2: sends a block from the core or from the finalized chain.
    fn serve_block(&mut self, to: NodeIndex, digest: Digest) -> Result<(), Halt> {
        let block = match self.core.block(digest) {
            Some(block) => Some(block.clone()),
            None => match self.disk.height_of(digest)? {
                Some(height) => self.disk.finalized_block(height)?,
                None => None,
            },
        };

        if let Some(block) = block {
            self.turn.send(Destination::One(to), PeerMessage::Block(block));
        }
        Ok(())
    }

    /// D2: sends a batch from memory or from disk.
    fn serve_batch(&mut self, to: NodeIndex, digest: Digest) -> Result<(), Halt> {
        let batch = match self.data.get(digest) {
            Some(batch) => Some(batch.clone()),
            None => self.disk.batch(digest)?,
        };

        if let Some(batch) = batch.filter(|_| !planted(Bug::BatchNotServed)) {
            self.turn.send(Destination::One(to), PeerMessage::Batch(batch));
        }
        Ok(())
    }

    /// D4: reports which of these batches are held, and requests the others.
    fn serve_held(&mut self, to: NodeIndex, digests: Vec<Digest>) {
        let (held, lacking): (Vec<_>, Vec<_>) =
            digests.into_iter().partition(|digest| self.data.get(*digest).is_some());
        self.request_hinted(to, lacking);
        if !held.is_empty() {
            self.turn.send(Destination::One(to), PeerMessage::Held(held));
        }
    }

    /// S5: a node responds even while its own query is open, so that a restart of all nodes cannot deadlock.
    fn serve_highest_vote(&mut self, to: NodeIndex, key: PublicKey) {
        // The sender has just started, and should not sign before it knows the network's height.
        self.report_height(Destination::One(to));
        self.catch_up.note_query(self.now, to);

        let highest = self.signer.highest_vote(key);
        self.turn.send(Destination::One(to), PeerMessage::HighestVote(key, highest));
    }

    /// Requests batches that a peer is about to order. It serves them, so they are requested once, only from it, and
    /// with a rate limit. During a catch-up, hints are outdated or name batches that are on their way.
    fn request_hinted(&mut self, from: NodeIndex, mut lacking: Vec<Digest>) {
        lacking.retain(|digest| !self.data.knows(*digest));
        let is_behind = self.execution.is_behind() || self.reported_height(from).0 > self.executed().0 + STATUS_GAP;
        if is_behind || self.catch_up.is_delayed(self.now, from) || self.requests.pushes.may_have_backlog(self.now) {
            return;
        }

        let allowed = self.hinted.entry(from).or_default().take(self.now, lacking.len());
        for digest in lacking.into_iter().take(allowed) {
            self.turn.send(Destination::One(from), PeerMessage::FetchBatch(digest));
        }
    }

    /// Updates the mapping from keys to peers. If two peers hold the same key, the one that proved it last is the
    /// holder.
    pub(crate) fn note_holder(&mut self, node: NodeIndex, key: Option<PublicKey>) {
        let nodes = &mut self.settings.nodes;
        if key.is_some_and(|key| nodes.get(&key) == Some(&node)) {
            return;
        }

        nodes.retain(|_, holder| *holder != node);
        if let Some(key) = key {
            nodes.insert(key, node);
        }

        // Discard what the peer sent under its previous identity.
        self.catch_up.remove_peer(node);
        self.early.remove(&node);
        self.hinted.remove(&node);

        for roster in self.rosters.values_mut() {
            roster.locate(&self.settings.nodes);
        }
    }

    fn serve_view(&mut self, from: NodeIndex, view: View) {
        let anchor_view = self.core.anchor().view;
        let certificates: Vec<Certificate> = if view <= anchor_view {
            self.core.anchor_certificate().cloned().into_iter().collect()
        } else {
            self.core.certificates(view).cloned().collect()
        };
        for certificate in certificates {
            self.turn.send(Destination::One(from), PeerMessage::Consensus(Message::Certificate(certificate)));
        }
    }

    fn serve_range(&mut self, to: NodeIndex, from: Height) -> Result<(), Halt> {
        let mut blocks = Vec::new();
        let mut proven = None;
        let top = self.core.anchor().height();
        let mut height = Height(from.0.max(1));
        let mut has_epoch_ended = false;

        while height <= top && !has_epoch_ended {
            // A range exceeds its maximum length until a finalization covers the blocks.
            let is_full = blocks.len() as u64 >= RANGE_BLOCKS_MAX;
            if is_full && proven.is_some() {
                break;
            }

            let Some(block) = self.disk.finalized_block(height)? else { break };
            has_epoch_ended = self.settings.restarts.after(&block).is_some();
            blocks.push(block);
            if let Some(certificate) = self.disk.finalization(height)? {
                proven = Some((blocks.len(), certificate));
            }
            height = height.next();
        }

        if let Some((count, certificate)) = proven.filter(|_| !planted(Bug::RangeNotServed)) {
            blocks.truncate(count);
            self.turn.send(Destination::One(to), PeerMessage::Range(blocks, certificate));
        }
        Ok(())
    }

    /// Allows the core to sign once the peers have responded (S5) and this node has caught up. Votes from far behind
    /// are useless, and after the loss of a database only the signing record would keep the node from signing in an old
    /// view.
    pub(crate) fn release_signing(&mut self) {
        // Expired reports count, because a node that loses its peers is no less behind.
        let reached = self.believable_height(self.catch_up.last_heights());
        let behind = reached.0 > self.core.anchor().height().0 + STATUS_GAP;
        if !behind && self.signer.release() {
            self.turn.push_event(Event::SigningAllowed);
        }
    }

    /// Pauses or resumes range requests. The blocks below a snapshot are not requested while it is being downloaded.
    pub fn pause_ranges(&mut self, paused: bool) {
        self.catch_up.pause_ranges(paused);
    }

    /// Names the peers to ask for missing blocks and bodies instead of the validators, some of which have pruned them.
    /// An empty list restores the default.
    pub fn set_sources(&mut self, sources: Vec<NodeIndex>) {
        self.catch_up.sources = sources;
    }

    /// Names the peers whose reported height counts as the network's while this node is not a validator.
    pub fn set_upstreams(&mut self, upstreams: Vec<NodeIndex>) {
        self.catch_up.upstreams = upstreams;
    }

    /// The greatest height that an upstream peer has reported, unless this node is a validator.
    pub(crate) fn upstream_height(&self) -> Option<Height> {
        if self.core.config().me.is_some() {
            return None;
        }
        let reported = self.catch_up.heights(self.now).filter(|(node, _)| self.catch_up.upstreams.contains(node));
        reported.map(|(_, height)| height).max()
    }

    /// Runs the periodic work that is due.
    pub(crate) fn timers(&mut self) {
        self.query_peers_when_due();
        self.remind();
        if self.forwarding.due().is_some_and(|due| due <= self.now) {
            self.forward();
        }
        if self.catch_up.take_status(self.now, self.core.config().timing.resend_milliseconds) {
            self.report_height(Destination::All);
        }
    }

    /// True if a pinned restart proves that the chain has later blocks. Only a full node may still have them, and the
    /// validators that could vouch for their height may be gone.
    pub(crate) fn precedes_restart(&self, height: Height) -> bool {
        self.settings.restarts.last().is_some_and(|restart| height < restart.block.height)
    }
}
