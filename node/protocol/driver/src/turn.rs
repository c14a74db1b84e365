//! The queues of one turn: events for the core, changes and votes to persist, and messages that wait for them (S2, S4).
//!
//! A message enters the [`Output`] only through [`Turn::release_messages`], which the driver calls after the writes
//! that the message depends on.

use std::collections::VecDeque;

use bizra_chain::Attested;
use bizra_simplex::planted::{Bug, planted};
use bizra_simplex::types::{Digest, Millis};
use bizra_simplex::{Block, Certificate, Event, Message, Record, SignedVote, Token, Vote, VoteKind};
use bytes::Bytes;

use crate::driver::{Destination, NodeIndex, Output, Unverified};
use crate::execution::Executable;
use crate::ports::Change;
use crate::signing_record::VOTES_PER_SLOT_MAX;
use crate::wire::PeerMessage;

/// Everything that the driver collects during a turn.
pub(crate) struct Turn {
    events: VecDeque<Event>,
    /// Results of the signature checks that the core requested.
    verified: VecDeque<Event>,
    /// The sender of each [`Event::Received`] in `events`, in the same order.
    senders: VecDeque<NodeIndex>,
    /// The sender of the message that the core is processing.
    current_sender: Option<NodeIndex>,
    changes: Vec<Change>,
    to_sign: Vec<Vote>,
    held_back: Vec<(Destination, PeerMessage)>,
    /// The next write must be synced, even if no vote depends on it.
    must_sync: bool,
    /// Something was committed since the last sync.
    unsynced: bool,
    output: Output,
}

impl Turn {
    pub(crate) fn new() -> Self {
        Self {
            events: VecDeque::new(),
            verified: VecDeque::new(),
            senders: VecDeque::new(),
            current_sender: None,
            changes: Vec::new(),
            to_sign: Vec::new(),
            held_back: Vec::new(),
            // The writes of the previous process may not be durable, so they are synced before anything depends on
            // them.
            must_sync: !planted(Bug::StartNotSynced),
            unsynced: true,
            output: Output::default(),
        }
    }

    /// Queues an event for the core. Use [`Self::push_message`] for a peer's message, which records the sender.
    pub(crate) fn push_event(&mut self, event: Event) {
        debug_assert!(!matches!(event, Event::Received(_)), "a message needs its sender");
        self.events.push_back(event);
    }

    /// Queues a peer's message for the core.
    pub(crate) fn push_message(&mut self, from: NodeIndex, message: Message) {
        self.senders.push_back(from);
        self.events.push_back(Event::Received(message));
    }

    /// Queues the result of a signature check. An invalid signature is blamed on the sender of the current message:
    /// votes come from their signer, and certificates and proposals come from a node that has verified them.
    pub(crate) fn push_verified(&mut self, token: Token, valid: bool) {
        if !valid {
            self.output.blamed.extend(self.current_sender);
        }
        self.verified.push_back(Event::Verified(token, valid));
    }

    /// Takes the next event for the core. Results of signature checks come before further messages, so that only the
    /// first of many copies of a certificate is verified.
    pub(crate) fn next_event(&mut self) -> Option<Event> {
        let event = if planted(Bug::CopiesChecked) && !self.events.is_empty() {
            self.events.pop_front()
        } else {
            self.verified.pop_front().or_else(|| self.events.pop_front())
        }?;
        self.current_sender = if matches!(event, Event::Received(_)) { self.senders.pop_front() } else { None };
        Some(event)
    }

    pub(crate) fn has_events(&self) -> bool {
        !self.events.is_empty()
    }

    /// Queues a change that needs no sync unless a vote depends on it.
    pub(crate) fn push_change(&mut self, change: Change) {
        self.changes.push(change);
    }

    /// Queues a record of the core (R1, R2). A certificate forces a sync. A block does not, because only a vote can
    /// depend on it, and the vote forces a sync.
    pub(crate) fn persist(&mut self, record: Record) {
        self.must_sync |= matches!(record, Record::Certificate(_));
        self.changes.push(Change::Record(record));
    }

    /// Queues finalized blocks and forces a sync.
    pub(crate) fn finalize(&mut self, blocks: Vec<Block>, certificate: Certificate) {
        self.changes.push(Change::Finalize(blocks, certificate));
        self.must_sync = true;
    }

    /// Returns true if a finalized block that is not written yet orders the batch.
    pub(crate) fn orders(&self, batch: Digest) -> bool {
        self.changes.iter().any(|change| match change {
            Change::Finalize(blocks, _) => blocks.iter().any(|block| block.batches.contains(&batch)),
            _ => false,
        })
    }

    /// Queues a block for the executor and forces a sync. Clients learn of its effects, so the block and its bodies
    /// must be durable first.
    pub(crate) fn request_execution(&mut self, executable: Executable) {
        self.output.execute.push(executable);
        let trusts_predecessor = planted(Bug::StartNotSynced) && self.changes.is_empty();
        self.must_sync |= !planted(Bug::ExecutedBeforeSync) && !trusts_predecessor;
    }

    /// Queues a vote, which is reserved, synced and signed at the end of the turn (S2).
    pub(crate) fn push_vote(&mut self, vote: Vote) {
        self.to_sign.push(vote);
    }

    /// Takes as many votes as fit one slot of the signing record (S3). The rest waits for the next flush of this turn.
    pub(crate) fn take_votes(&mut self) -> Vec<Vote> {
        let fitting = self.to_sign.len().min(VOTES_PER_SLOT_MAX);
        self.to_sign.drain(..fitting).collect()
    }

    /// Returns true if these votes depend on data that is not synced yet (D2). A vote that is already in the signing
    /// record needs no slot, but its bodies may have arrived in this turn or a recent one.
    pub(crate) fn votes_need_sync(&self, votes: &[Vote]) -> bool {
        votes.iter().any(|vote| vote.kind != VoteKind::Nullify) && (self.unsynced || !self.changes.is_empty())
    }

    /// Returns true if the next write must be synced regardless of any vote.
    pub(crate) fn must_sync(&self) -> bool {
        self.must_sync
    }

    /// Takes the queued changes. After writing them, call [`Self::note_written`].
    pub(crate) fn take_changes(&mut self) -> Vec<Change> {
        std::mem::take(&mut self.changes)
    }

    /// Records that a write succeeded, and whether it was synced.
    pub(crate) fn note_written(&mut self, synced: bool) {
        self.must_sync = false;
        self.unsynced = !synced;
    }

    /// Queues a message. It is held back until the pending changes are written.
    pub(crate) fn send(&mut self, to: Destination, message: PeerMessage) {
        self.held_back.push((to, message));
    }

    /// Moves the queued messages to the output.
    pub(crate) fn release_messages(&mut self) {
        self.output.sends.append(&mut self.held_back);
    }

    /// Requests a check of the transactions in a batch (D5).
    pub(crate) fn request_verification(&mut self, batch: Unverified) {
        self.output.verify.push(batch);
    }

    /// Returns a payload that this node may not submit.
    pub(crate) fn return_payload(&mut self, payload: Bytes) {
        self.output.returned.push(payload);
    }

    /// Reports two conflicting votes of one validator.
    pub(crate) fn report_evidence(&mut self, votes: (SignedVote, SignedVote)) {
        self.output.evidence.push(votes);
    }

    /// Reports a block whose result a quorum has attested (H5).
    pub(crate) fn report_attested(&mut self, attested: Attested) {
        self.output.attested.push(attested);
    }

    /// Reports a node that signed an invalid batch (D1).
    pub(crate) fn blame(&mut self, node: NodeIndex) {
        self.output.blamed.push(node);
    }

    /// Ends the turn and returns its output. `wake` is the time at which the next tick is due.
    pub(crate) fn finish(&mut self, wake: Option<Millis>) -> Output {
        self.release_messages();
        self.output.wake = wake;
        std::mem::take(&mut self.output)
    }
}
