//! The driver's talk with peers: answering, asking, and everything that time alone brings.

use bizra_simplex::planted::{Bug, planted};
use bizra_simplex::types::{Height, ValidatorIndex, View};
use bizra_simplex::{Certificate, Event, Message, SignedVote};

use crate::batch::Batch;
use crate::driver::{Destination, Driver, Halt, NodeIndex};
use crate::holding::HELD_MAX;
use crate::ports::{Disk, Keys, PublicKey};
use crate::startup::Answer;
use crate::wire::PeerMessage;

/// Finalised blocks that wait for their bodies (R4): with more, no further range is asked for. A peer that serves blocks and
/// withholds their bodies would fill the memory.
const WAITING_BLOCKS_MAX: usize = 4_096;

/// A peer that names batches which this node lacks is asked for [`HELD_MAX`] of them at most within so many milliseconds. It can name any
/// number that nobody has.
const HINTS_INTERVAL: u64 = 250;

/// A network this many blocks ahead is asked for a range even if no certificate shows the gap.
const STATUS_GAP: u64 = 8;

impl<D: Disk, K: Keys> Driver<D, K> {
    /// The digest does not cover the signature, so anybody can put a wrong one under somebody else's batch: that says
    /// nothing about the batch, and is dropped before the digest is remembered in any way. What passes is the origin's
    /// own word, and if it is invalid the origin is to blame (D1).
    pub(crate) fn receive_batch(&mut self, from: NodeIndex, batch: Batch) -> Result<(), Halt> {
        let Some(origin) = self.author(&batch) else {
            // Epochs may follow each other faster than their blocks are executed: the digest that a final block names vouches for a batch
            // whose validators are not kept any more.
            let digest = (!self.execution.queue().is_empty()).then(|| self.digest_of(&batch));
            match digest.filter(|digest| self.awaits_execution(*digest)) {
                Some(digest) => self.keep(digest, batch),
                None => self.keep_early(from, batch),
            }
            return Ok(());
        };
        let digest = self.digest_of(&batch);
        if !self.data.wants(digest, &batch) {
            return Ok(());
        }
        if !planted(Bug::BatchSignatureUnchecked) && !self.keys.verify(&[(origin, digest.0.to_vec(), batch.signature)])
        {
            return Ok(());
        }
        if self.awaits_execution(digest) {
            // A finalised block orders it: a quorum has verified these very bytes.
            self.keep(digest, batch);
        } else if batch.fits(self.core.config().epoch) && !self.is_ordered(digest)? {
            self.data.start_check(digest, &batch);
            self.turn.request_verification(digest, batch);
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
                if self.network_height().0 > self.core.anchor().height().0 + STATUS_GAP {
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
                // Who asks is about to name them, and hands them out: nobody else is troubled, and only so often.
                let asked = self.hinted.entry(from).or_default();
                if self.now >= asked.0.plus(HINTS_INTERVAL) {
                    *asked = (self.now, 0);
                }
                let bound = if planted(Bug::HintsUnbounded) { usize::MAX } else { HELD_MAX };
                let room = bound.saturating_sub(asked.1);
                asked.1 += lacking.len().min(room);
                for digest in lacking.into_iter().take(room) {
                    self.turn.send(Destination::One(from), PeerMessage::FetchBatch(digest));
                }
                if !held.is_empty() {
                    self.turn.send(Destination::One(from), PeerMessage::Held(held));
                }
            }
            PeerMessage::Held(digests) => {
                if let Some(from) = self.roster().and_then(|roster| roster.validator(from)) {
                    self.holding.note(from, &digests);
                }
            }
            // S5: answered also while this node asks itself, so that a full restart does not wait in a circle.
            PeerMessage::FetchHighestVote(key) => {
                // Who asks has just started: it should not sign before it knows how far the others are.
                self.turn.send(Destination::One(from), PeerMessage::Status(self.core.anchor().height()));
                let highest = self.signer.highest_vote(key);
                self.turn.send(Destination::One(from), PeerMessage::HighestVote(key, highest));
            }
            PeerMessage::HighestVote(key, highest) => self.take_answer(from, key, highest)?,
            // Of snapshots the driver knows nothing: the node serves and takes them beside it.
            PeerMessage::FetchBoundaries(_)
            | PeerMessage::Boundaries(..)
            | PeerMessage::FetchManifest(_)
            | PeerMessage::Manifest(..)
            | PeerMessage::FetchChunk(..)
            | PeerMessage::Chunk(..) => {}
        }
        Ok(())
    }

    /// Who is who follows from what peers prove: of two that hold one key, the one that proved it last is its holder.
    pub(crate) fn note_holder(&mut self, node: NodeIndex, key: Option<PublicKey>) {
        let nodes = &mut self.settings.nodes;
        if key.is_some_and(|key| nodes.get(&key) == Some(&node)) {
            return;
        }
        nodes.retain(|_, holder| *holder != node);
        if let Some(key) = key {
            nodes.insert(key, node);
        }
        // What it said before, it said as somebody else.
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
        // Up to the range's length or the end of its epoch, and on until a finalization proves what was collected.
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

    fn take_answer(&mut self, from: NodeIndex, key: PublicKey, highest: Option<SignedVote>) -> Result<(), Halt> {
        if self.core.config().me.is_none() || self.signer.record().is_none() {
            return Ok(());
        }
        let Some(from) = self.roster().and_then(|roster| roster.validator(from)) else { return Ok(()) };
        if key == self.signer.stamp() {
            self.signer.note_present(from);
            return Ok(());
        }
        // A claim counts only with the vote itself, whatever index the key had when it signed.
        let sound = |vote: SignedVote| self.keys.verify(&[(key, self.signed_bytes(&vote), vote.signature)]);
        if self.keys.public_key() != Some(key) || highest.is_some_and(|vote| !sound(vote)) {
            return Ok(());
        }
        match self.signer.answer(from, highest, self.core.config()) {
            Answer::Wait => {}
            Answer::Open => self.release_signing(),
            Answer::Elsewhere(vote) => return Err(Halt::SignedElsewhere(vote.vote.epoch, vote.vote.view)),
        }
        Ok(())
    }

    /// Lets the core sign once the peers have answered (S5) and this node is where they are: what it would say far below
    /// helps nobody, and after the loss of a database the record alone would stand between it and an old view.
    pub(crate) fn release_signing(&mut self) {
        let behind = self.network_height().0 > self.core.anchor().height().0 + STATUS_GAP;
        if !behind && self.signer.release() {
            self.turn.push_event(Event::SigningAllowed);
        }
    }

    /// While a snapshot is on its way, the blocks below it are not asked for.
    pub fn pause_ranges(&mut self, paused: bool) {
        self.catch_up.pause_ranges(paused);
    }

    /// Everything that time alone brings.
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
            let peer = self.choose_peer(hint.filter(|_| attempts == 0), Whom::Ahead);
            if let Some(peer) = peer {
                self.turn.send(Destination::One(peer), PeerMessage::FetchBatch(digest));
            }
        }
        if self.catch_up.range_due().is_some_and(|due| due <= self.now) {
            let behind = self.network_height() > self.core.anchor().height();
            self.catch_up.note_range_requested(self.now, behind);
            let next = self.core.anchor().height().next();
            // Blocks come faster than bodies: what cannot be executed yet is not added to. And what follows the last block
            // of an epoch proves nothing to this node before it has executed enough to know who validates then.
            let room = self.execution.queue().len() < WAITING_BLOCKS_MAX && !self.core.is_over();
            if let Some(peer) = self.choose_peer(None, Whom::Ahead).filter(|_| room) {
                self.turn.send(Destination::One(peer), PeerMessage::FetchRange(next));
            }
        }
    }

    /// Returns the hinted peer if there is one, and otherwise picks one of the candidates.
    pub(crate) fn choose_peer(&mut self, hint: Option<ValidatorIndex>, whom: Whom) -> Option<NodeIndex> {
        let height = self.core.anchor().height();
        let behind = whom == Whom::Ahead && self.network_height() > height;
        let roster = self.roster()?;
        let me = roster.me;
        let node = |index: ValidatorIndex| roster.node(index).filter(|_| Some(index) != me);
        if let Some(hinted) = hint.and_then(node) {
            return Some(hinted);
        }
        let mut others: Vec<NodeIndex> = roster.set.indices().filter_map(node).collect();
        if others.is_empty() {
            // Far behind, all validators of this epoch may have other keys by now: any peer is better than none.
            let own = self.keys.public_key();
            others = self.settings.nodes.iter().filter(|(key, _)| Some(**key) != own).map(|(_, node)| *node).collect();
        }
        if behind {
            // Validators with more than a third of the power say that they are ahead, so an honest one is among them.
            others.retain(|node| self.reported_height(*node) > height);
        }
        self.catch_up.pick(&others)
    }
}

/// Who is asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Whom {
    /// Any validator.
    Anyone,
    /// While this node is behind, only those that say they have what it lacks.
    Ahead,
}
