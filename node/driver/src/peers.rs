//! Communication with peers: serving requests, sending requests, and periodic work.

use bizra_simplex::planted::{Bug, planted};
use bizra_simplex::types::{Height, ValidatorIndex, View};
use bizra_simplex::{Certificate, Event, Message, SignedVote};

use crate::availability::HELD_MAX;
use crate::batch::Batch;
use crate::driver::{Destination, Driver, Halt, NodeIndex, Unverified};
use crate::ports::{Disk, Keys, PublicKey};
use crate::startup::LockOutcome;
use crate::wire::PeerMessage;

/// No further range is requested while this many finalized blocks wait for their bodies (R4). Otherwise a peer that
/// serves blocks but withholds their bodies could fill memory.
const WAITING_BLOCKS_MAX: usize = 4_096;

/// The rate-limit window for hints, in milliseconds. At most [`HELD_MAX`] of the missing batches that a peer mentions
/// are requested in one window, because a peer can invent any number of digests.
const HINTS_INTERVAL: u64 = 250;

/// If the network is more than this many blocks ahead, a range is requested even if no certificate shows the gap.
const STATUS_GAP: u64 = 8;

impl<D: Disk, K: Keys> Driver<D, K> {
    /// Handles a batch from a peer (D1). The digest does not cover the signature, so any peer can attach a wrong
    /// signature to another validator's batch. Such a copy proves nothing, and is dropped before its digest is recorded
    /// anywhere. If the signature is valid and the batch is not, the origin is blamed.
    pub(crate) fn receive_batch(&mut self, from: NodeIndex, batch: Batch) -> Result<(), Halt> {
        let Some(origin) = self.author(&batch) else {
            // Epochs can advance faster than their blocks are executed. If a batch's validators are no longer kept, its
            // digest in a finalized block authenticates it.
            let digest = (!self.execution.queue().is_empty()).then(|| self.digest_of(&batch));
            match digest.filter(|digest| self.awaits_execution(*digest)) {
                Some(digest) => self.keep(digest, batch),
                None => self.keep_early(from, batch),
            }
            return Ok(());
        };
        let digest = self.digest_of(&batch);
        let waiting = self.undecided.values().map(|awaited| &awaited.block).chain(self.execution.queue());
        if !self.data.wants(self.now, digest, &batch, origin, waiting) {
            return Ok(());
        }
        if !planted(Bug::BatchSignatureUnchecked) && !self.keys.verify(&[(origin, digest.0.to_vec(), batch.signature)])
        {
            return Ok(());
        }
        if self.awaits_execution(digest) {
            // A finalized block orders the batch, so a quorum has verified these exact bytes.
            self.keep(digest, batch);
        } else if batch.fits(self.core.config().epoch) && !self.is_ordered(digest)? {
            let protocol = self.protocol_of(&batch);
            self.data.start_check(self.now, digest, &batch, origin);
            self.turn.request_verification(Unverified { digest, batch, protocol });
        }
        Ok(())
    }

    pub(crate) fn receive(&mut self, from: NodeIndex, message: PeerMessage) -> Result<(), Halt> {
        match message {
            PeerMessage::Consensus(message) => self.receive_consensus(from, message),
            PeerMessage::Batch(batch) => self.receive_batch(from, batch)?,
            PeerMessage::Block(block) => self.turn.push_event(Event::Fetched(block)),
            PeerMessage::Range(blocks, certificate) => self.turn.push_event(Event::Range(blocks, certificate)),
            PeerMessage::Status(height) => {
                self.catch_up.note_height(from, height);
                let own = self.core.anchor().height();
                if self.network_height().0 > own.0 + STATUS_GAP || (height > own && self.precedes_restart(own)) {
                    self.catch_up.want_range(self.now);
                }
            }
            // R2.
            PeerMessage::FetchBlock(digest) => {
                let block = match self.core.block(digest) {
                    Some(block) => Some(block.clone()),
                    None => match self.disk.height_of(digest)? {
                        Some(height) => self.disk.finalized_block(height)?,
                        None => None,
                    },
                };
                if let Some(block) = block {
                    self.turn.send(Destination::One(from), PeerMessage::Block(block));
                }
            }
            PeerMessage::FetchView(view) => self.serve_view(from, view),
            // D2.
            PeerMessage::FetchBatch(digest) => {
                let batch = match self.data.get(digest) {
                    Some(batch) => Some(batch.clone()),
                    None => self.disk.batch(digest)?,
                };
                if let Some(batch) = batch.filter(|_| !planted(Bug::BatchNotServed)) {
                    self.turn.send(Destination::One(from), PeerMessage::Batch(batch));
                }
            }
            PeerMessage::FetchRange(height) => self.serve_range(from, height)?,
            PeerMessage::Evidence(first, second) => self.receive_evidence(first, second),
            // D4.
            PeerMessage::FetchHeld(digests) => {
                let (held, lacking): (Vec<_>, Vec<_>) =
                    digests.into_iter().partition(|digest| self.data.get(*digest).is_some());
                // The sender is about to order these batches and serves them, so request them only from it, with a rate
                // limit.
                let asked = self.hinted.entry(from).or_default();
                if self.now >= asked.0.plus(HINTS_INTERVAL) {
                    *asked = (self.now, 0);
                }
                let bound = if planted(Bug::HintsUnbounded) { usize::MAX } else { HELD_MAX };
                let allowance = bound.saturating_sub(asked.1);
                asked.1 += lacking.len().min(allowance);
                for digest in lacking.into_iter().take(allowance) {
                    self.turn.send(Destination::One(from), PeerMessage::FetchBatch(digest));
                }
                if !held.is_empty() {
                    self.turn.send(Destination::One(from), PeerMessage::Held(held));
                }
            }
            PeerMessage::Held(digests) => {
                if let Some(from) = self.roster().and_then(|roster| roster.validator(from)) {
                    self.availability.note(from, &digests);
                }
            }
            // S5: a node responds even while its own query is open, so that a restart of all nodes cannot deadlock.
            PeerMessage::FetchHighestVote(key) => {
                // The sender has just started, and should not sign before it knows the network's height.
                self.turn.send(Destination::One(from), PeerMessage::Status(self.core.anchor().height()));
                let highest = self.signer.highest_vote(key);
                self.turn.send(Destination::One(from), PeerMessage::HighestVote(key, highest));
            }
            PeerMessage::HighestVote(key, highest) => self.handle_highest_vote(from, key, highest)?,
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
        let mut ended = false;
        // Stop at the maximum range length or the end of the epoch, but continue until a finalization covers the
        // blocks.
        while height <= top && !ended && (proven.is_none() || (blocks.len() as u64) < crate::wire::RANGE_BLOCKS_MAX) {
            let Some(block) = self.disk.finalized_block(height)? else { break };
            ended = self.settings.restarts.after(&block).is_some();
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

    fn handle_highest_vote(
        &mut self,
        from: NodeIndex,
        key: PublicKey,
        highest: Option<SignedVote>,
    ) -> Result<(), Halt> {
        if self.core.config().me.is_none() || self.signer.record().is_none() {
            return Ok(());
        }
        let Some(from) = self.roster().and_then(|roster| roster.validator(from)) else { return Ok(()) };
        if key == self.signer.stamp() {
            self.signer.note_present(from);
            return Ok(());
        }
        // A response counts only if the vote has a valid signature of this key, whichever index the key had then.
        let valid = |vote: SignedVote| self.keys.verify(&[(key, self.signed_bytes(&vote), vote.signature)]);
        if self.keys.public_key() != Some(key) || highest.is_some_and(|vote| !valid(vote)) {
            return Ok(());
        }
        match self.signer.answer(from, highest, self.core.config()) {
            LockOutcome::Wait => {}
            LockOutcome::Open => self.release_signing(),
            LockOutcome::Elsewhere(vote) => return Err(Halt::SignedElsewhere(vote.vote.epoch, vote.vote.view)),
        }
        Ok(())
    }

    /// Allows the core to sign once the peers have responded (S5) and this node has caught up. Votes from far behind
    /// are useless, and after the loss of a database only the signing record would keep the node from signing in an old
    /// view.
    pub(crate) fn release_signing(&mut self) {
        let behind = self.network_height().0 > self.core.anchor().height().0 + STATUS_GAP;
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
        let reported = self.catch_up.heights().filter(|(node, _)| self.catch_up.upstreams.contains(node));
        reported.map(|(_, height)| height).max().filter(|_| self.core.config().me.is_none())
    }

    /// Runs the periodic work that is due.
    pub(crate) fn timers(&mut self) {
        if self.signer.ask_now(self.now)
            && let Some(key) = self.keys.public_key()
        {
            self.turn.send(Destination::All, PeerMessage::FetchHighestVote(self.signer.stamp()));
            self.turn.send(Destination::All, PeerMessage::FetchHighestVote(key));
        }
        self.remind();
        if self.forwarding.due().is_some_and(|due| due <= self.now) {
            self.forward();
        }
        if self.catch_up.take_status(self.now, self.core.config().timing.resend_milliseconds) {
            self.turn.send(Destination::All, PeerMessage::Status(self.core.anchor().height()));
        }
        for (digest, attempts, hint) in self.data.due_fetches(self.now) {
            let peer = self.choose_peer(hint.filter(|_| attempts == 0), Candidates::Ahead);
            if let Some(peer) = peer {
                self.turn.send(Destination::One(peer), PeerMessage::FetchBatch(digest));
            }
        }
        if self.catch_up.range_due().is_some_and(|due| due <= self.now) {
            let own = self.core.anchor().height();
            self.catch_up.note_range_requested(self.now, self.network_height() > own || self.precedes_restart(own));
            let next = own.next();
            // Blocks arrive faster than bodies, so do not add to a full execution queue. Blocks after the end of an
            // epoch cannot be verified until this node has executed enough to know the next validators.
            let has_capacity = self.execution.queue().len() < WAITING_BLOCKS_MAX && !self.core.is_over();
            if let Some(peer) = self.choose_peer(None, Candidates::Ahead).filter(|_| has_capacity) {
                self.turn.send(Destination::One(peer), PeerMessage::FetchRange(next));
            }
        }
    }

    /// True if a pinned restart proves that the chain has later blocks. Only a full node may still have them, and the
    /// validators that could vouch for their height may be gone.
    fn precedes_restart(&self, height: Height) -> bool {
        self.settings.restarts.last().is_some_and(|restart| height < restart.block.height)
    }

    /// Returns the hinted peer if there is one, and otherwise picks one of the candidates.
    pub(crate) fn choose_peer(&mut self, hint: Option<ValidatorIndex>, candidates: Candidates) -> Option<NodeIndex> {
        let height = self.core.anchor().height();
        let behind = candidates == Candidates::Ahead && self.network_height() > height;
        let roster = self.roster()?;
        let me = roster.me;
        let node = |index: ValidatorIndex| roster.node(index).filter(|_| Some(index) != me);
        if let Some(hinted) = hint.and_then(node) {
            return Some(hinted);
        }
        let mut others: Vec<NodeIndex> = roster.set.indices().filter_map(node).collect();
        if others.is_empty() {
            // If this node is far behind, all validators of its epoch may have rotated their keys. Fall back to any
            // peer.
            let own = self.keys.public_key();
            others = self.settings.nodes.iter().filter(|(key, _)| Some(**key) != own).map(|(_, node)| *node).collect();
        }
        let executed = self.executed();
        if candidates == Candidates::Ahead && self.precedes_restart(executed) {
            let ahead = self.catch_up.heights().filter(|(_, height)| *height > executed);
            let ahead: Vec<NodeIndex> = ahead.map(|(node, _)| node).collect();
            if !ahead.is_empty() {
                others = ahead;
            }
        }
        if candidates == Candidates::Ahead && !self.catch_up.sources.is_empty() {
            others.clone_from(&self.catch_up.sources);
        }
        if behind {
            // Validators with more than a third of the power report that they are ahead, so at least one of them is
            // honest.
            others.retain(|node| self.reported_height(*node) > height);
        }
        self.catch_up.pick(&others)
    }
}

/// The peers that are eligible for a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Candidates {
    /// Any validator.
    Any,
    /// While this node is behind, only the peers that report a greater height.
    Ahead,
}
