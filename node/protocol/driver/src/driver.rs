//! The driver: feeds events to the core, makes the resulting changes durable, and only then releases any output.
//!
//! The node calls [`Driver::turn`] with the time and a list of [`Input`]s. One *turn* has these steps:
//!
//! 1. Handle the inputs.
//! 2. Run the core, write its records to the disk, and sign its votes. Repeat while that yields new events.
//! 3. Run the timers, and request missing blocks and bodies.
//! 4. Return an [`Output`], or a [`Halt`] if the node must stop.
//!
//! The driver reads no clock and opens no socket, so the simulator runs the same code as a node.

use std::collections::BTreeMap;

use bizra_chain::light::{Check, cutoff_max};
use bizra_chain::{Attested, Batch, BlockResult, PublicKey, Restarts};
use bizra_simplex::planted::{Bug, planted};
use bizra_simplex::types::{Digest, Epoch, Height, Millis, View};
use bizra_simplex::{
    Certificate, Config, ConflictingVotes, Effect, Event, Message, Protocol, Record, SignedVote, State, Timing,
    Version, Vote, VoteKind, Want,
};
use bytes::Bytes;

use crate::alignment::Alignment;
use crate::attestations::Collection;
use crate::availability::Availability;
use crate::block_time::LeaderClock;
use crate::bodies::{DecisionInputs, PendingBlock};
use crate::catch_up::CatchUp;
use crate::data::BatchStore;
use crate::epochs::{self, NextEpochBuffer, Rosters};
use crate::execution::{Executable, Execution};
use crate::forwarding::Forwarding;
use crate::lost_blocks::LostBlocks;
use crate::origin_queues::Reminder;
use crate::pacing::{LoadInputs, Pacing};
use crate::peers::HintWindow;
use crate::ports::{Change, Disk, DiskError, Keys};
use crate::requests::Requests;
use crate::restrictions::Restrictions;
use crate::roster::Roster;
use crate::signer::Signer;
use crate::signing_record::{BlockWrite, RecordError, SigningRecord};
use crate::turn::Turn;
use crate::versions::Versions;
use crate::wire::PeerMessage;

/// Batches are numbered from the startup time in milliseconds, shifted by this many bits. The numbers of a process are
/// therefore above those of its predecessors.
const SEQUENCE_BITS_PER_MILLISECOND: u32 = 20;

/// A node's number among this node's peers. It is independent of the node's validator index in any epoch.
pub type NodeIndex = u16;

/// Settings that apply to all epochs.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The hash that identifies the chain.
    pub genesis_hash: Digest,
    /// The protocol durations.
    pub timing: Timing,
    /// The number of blocks between scheduled cut-offs, divisible by [`bizra_simplex::block::CHECKPOINT_INTERVAL`]. It
    /// is `None` if the validator set never changes.
    pub epoch_blocks: Option<u64>,
    /// The protocol versions that this node supports and signals.
    pub versions: Versions,
    /// The nodes known to hold these keys at startup. [`Input::Holder`] reports later changes.
    pub nodes: BTreeMap<PublicKey, NodeIndex>,
    /// The restarts of the chain (E6).
    pub restarts: Restarts,
    /// Whether this node may sign at all.
    pub fence: Fence,
    /// When this node verifies the transactions in batches.
    pub verification: Verification,
    /// The load from which batches and views follow one clock (T6), in payload bytes per second.
    pub aligned_from_bytes: usize,
}

/// When a node verifies the transactions in other nodes' batches (D5).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verification {
    /// While it is a validator. Otherwise it relies on the quorum that has certified a block with the batch.
    AsValidator,
    /// Also as a full node, and also if a finalized block orders the batch before it arrives.
    Always,
}

/// Whether the node's administrator allows it to sign. The value is fixed for the lifetime of a driver.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Fence {
    /// The node may sign if it is a validator and no other rule forbids it.
    #[default]
    Open,
    /// The node follows and serves the chain, but signs neither votes nor batches.
    Closed,
}

impl Settings {
    /// The highest possible cut-off of an epoch (E1).
    pub(crate) fn cutoff_max(&self, epoch: Epoch) -> Height {
        cutoff_max(self.epoch_blocks, epoch)
    }

    /// Returns the bytes that a vote's signature covers. The domain is the genesis hash, or that of the last restart
    /// (E6).
    pub(crate) fn signed_bytes(&self, vote: &Vote) -> Vec<u8> {
        vote.signed_bytes(self.restarts.domain(self.genesis_hash, vote.epoch))
    }

    /// The same for an attestation (H5).
    pub(crate) fn attested_bytes(&self, result: &BlockResult) -> Vec<u8> {
        result.signed_bytes(self.restarts.domain(self.genesis_hash, result.epoch))
    }
}

/// An external event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Input {
    /// Time has passed.
    Tick,
    /// A decoded message from a peer.
    Message(NodeIndex, PeerMessage),
    /// A new connection to a peer is open.
    Connected(NodeIndex),
    /// A peer has proven that it holds this key, which replaces any key that it held before. `None` means that the peer
    /// is gone.
    Holder(NodeIndex, Option<PublicKey>),
    /// Transactions admitted and verified here, packed for ordering.
    Payload(Bytes),
    /// The response to [`Output::verify`].
    BatchVerified(Digest, Batch, bool),
    /// The effects of the blocks up to this height are readable. A crash may lose them.
    Executed(Height),
    /// An executed block has receipts, and this result (H5).
    Result(BlockResult),
    /// The effects and checkpoints up to this executed height are written. It is required for each checkpoint and for
    /// the last block of each epoch, including one that a restart ends (E6).
    Sealed(Height),
}

/// Where a message goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Destination {
    /// To every connected node.
    All,
    /// To one node.
    One(NodeIndex),
}

/// A batch whose transactions must be verified (D5).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unverified {
    /// Its digest.
    pub digest: Digest,
    /// The batch.
    pub batch: Batch,
    /// The protocol version of the batch's own epoch, which determines the valid kinds of transaction (D1). It may be
    /// lower than that of the current epoch.
    pub protocol: Protocol,
}

/// The result of a turn. Everything that it depends on is durable.
#[derive(Debug, Default)]
pub struct Output {
    /// Messages, in order.
    pub sends: Vec<(Destination, PeerMessage)>,
    /// Batches from other validators whose transactions must be verified. The origin's signature is already verified.
    /// Respond to each with [`Input::BatchVerified`] and the same digest.
    pub verify: Vec<Unverified>,
    /// Finalized blocks to execute, with consecutive heights. Respond with [`Input::Executed`] and [`Input::Sealed`].
    pub execute: Vec<Executable>,
    /// The results that a quorum has attested, each once (H5).
    pub attested: Vec<Attested>,
    /// When the next [`Input::Tick`] is due.
    pub wake: Option<Millis>,
    /// Payloads that this node may no longer submit, because its key has left the validator set, the node is fenced, or
    /// its owner is overdrawn (D10).
    pub returned: Vec<Bytes>,
    /// Conflicting votes of one validator, reported once for each key and epoch.
    pub evidence: Vec<(SignedVote, SignedVote)>,
    /// Nodes that signed a batch with an invalid transaction (D1) or sent a consensus message with an invalid
    /// signature, with one entry for each offense. An honest node does neither.
    pub blamed: Vec<NodeIndex>,
}

/// The reason why the driver cannot continue. The node must stop. No output of the failed turn has been released.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Halt {
    /// S2: no retry after a failed write or sync.
    #[error(transparent)]
    Disk(#[from] DiskError),
    /// S3: the signing record is unusable or rejects the votes.
    #[error(transparent)]
    Record(#[from] RecordError),
    /// S5: the key has signed a vote that its record lacks.
    #[error(
        "this key has signed a vote in view {1} of epoch {0} that is not in the signing record, so the data directory was \
         reverted or the key was copied: stop every copy, and follow docs/runbooks/signed-elsewhere.md"
    )]
    SignedElsewhere(Epoch, View),
    /// P3: this node does not support the epoch's protocol version.
    #[error(
        "epoch {epoch} requires protocol version {needed}, but this node supports at most {supported}: upgrade the node"
    )]
    UpgradeRequired {
        /// The epoch that the node would have to enter.
        epoch: Epoch,
        /// The epoch's protocol version.
        needed: Version,
        /// The highest version that this node supports.
        supported: Version,
    },
    /// H1: a quorum finalized a state that differs from the one this node computed.
    #[error(
        "a quorum vouches for another state at height {0} than the one executed here: rebuild the database from peers"
    )]
    Diverged(Height),
}

/// The signing state that the node reports in its status.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Signing {
    /// A full node.
    NotAValidator,
    /// The node is querying its peers for the last view in which its key signed.
    Locked,
    /// The node may sign.
    Allowed,
    /// The node is configured not to sign ([`Fence::Closed`]).
    Fenced,
}

/// The consensus logic of one node, without I/O.
pub struct Driver<D, K> {
    pub(crate) core: State,
    pub(crate) disk: D,
    pub(crate) keys: K,
    pub(crate) settings: Settings,
    pub(crate) rosters: Rosters,
    pub(crate) turn: Turn,
    pub(crate) signer: Signer,
    pub(crate) lost_blocks: LostBlocks,
    pub(crate) catch_up: CatchUp,
    pub(crate) requests: Requests,
    pub(crate) execution: Execution,
    pub(crate) pacing: Pacing,
    pub(crate) alignment: Alignment,
    pub(crate) data: BatchStore,
    pub(crate) availability: Availability,
    pub(crate) restrictions: Restrictions,
    /// Messages and batches of the next epoch, by sender.
    pub(crate) early: BTreeMap<NodeIndex, NextEpochBuffer>,
    /// The rate limit of each peer's hints.
    pub(crate) hinted: BTreeMap<NodeIndex, HintWindow>,
    /// Blocks that need their bodies before this node can vote.
    pub(crate) undecided: BTreeMap<Digest, PendingBlock>,
    pub(crate) forwarding: Forwarding,
    /// The attestations of the blocks that no finalized header covers yet.
    pub(crate) attestations: BTreeMap<Height, Collection>,
    /// Equivocations that a block may still report (V7), by signing key and epoch.
    pub(crate) evidence: BTreeMap<(PublicKey, Epoch), ConflictingVotes>,
    pub(crate) next_sequence: u64,
    pub(crate) reminder: Reminder,
    pub(crate) leader_clock: LeaderClock,
    core_timer: Option<Millis>,
    /// The state with which `undecided` was last examined. It is `None` after a block is added.
    pub(crate) decided_with: Option<DecisionInputs>,
    pub(crate) now: Millis,
    pub(crate) wall_milliseconds: u64,
}

impl<D: Disk, K: Keys> Driver<D, K> {
    /// Resumes from the state on disk. `record` is the opened signing record, or `None` for a node that never votes.
    /// `wall_milliseconds` is the wall-clock time, which is used to number this node's batches above earlier ones.
    pub fn start(
        settings: Settings,
        mut disk: D,
        keys: K,
        record: Option<SigningRecord>,
        now: Millis,
        wall_milliseconds: u64,
    ) -> Result<(Self, Output), Halt> {
        let recovered = disk.recover()?;
        let queue = Execution::read_queue(&disk, recovered.executed, recovered.anchor.height())?;

        let (start, rosters) = epochs::resume(&recovered, &disk, &keys, &settings)?;
        let epoch = start.epoch;
        let roster = rosters.get(&epoch).ok_or_else(|| DiskError::Corrupt("no validators".to_owned()))?;
        let protocol = epochs::protocol(epoch, &disk, &settings)?;
        let core = epochs::core(start, roster, &settings, protocol, record.as_ref(), recovered.records);

        let lost_blocks = LostBlocks::find(record.as_ref(), &settings.restarts, &core);
        let signer = Signer::new(record, settings.fence, core.config(), recovered.highest_votes, wall_milliseconds);
        let execution = Execution::recover(&disk, recovered.executed, queue)?;
        let mut driver = Self {
            alignment: Alignment::new(settings.aligned_from_bytes, now),
            core,
            disk,
            keys,
            settings,
            rosters,
            turn: Turn::new(),
            signer,
            lost_blocks,
            catch_up: CatchUp::new(now),
            requests: Requests::new(),
            execution,
            pacing: Pacing::default(),
            data: BatchStore::default(),
            availability: Availability::default(),
            restrictions: Restrictions::default(),
            early: BTreeMap::new(),
            hinted: BTreeMap::new(),
            undecided: BTreeMap::new(),
            forwarding: Forwarding::default(),
            attestations: BTreeMap::new(),
            evidence: recovered.evidence.into_iter().map(|(key, report)| ((key, report.of().0), report)).collect(),
            next_sequence: wall_milliseconds << SEQUENCE_BITS_PER_MILLISECOND,
            reminder: Reminder::default(),
            leader_clock: LeaderClock::new(now, wall_milliseconds),
            core_timer: None,
            decided_with: None,
            now,
            wall_milliseconds,
        };

        driver.stop_if_signed_elsewhere()?;
        driver.restrictions.update(now, Height(0), driver.disk.overdrawn());
        driver.restore_batches(recovered.batches)?;
        driver.forget_old_evidence();

        driver.begin();
        let output = driver.turn(now, wall_milliseconds, [])?;
        Ok((driver, output))
    }

    /// Fills the batch store at startup with the unordered batches and the bodies of the upcoming blocks.
    fn restore_batches(&mut self, unordered: Vec<Batch>) -> Result<(), DiskError> {
        for batch in unordered.into_iter().filter(|_| !planted(Bug::UnorderedBatchLost)) {
            let digest = self.digest_of(&batch);
            let author = self.author(&batch);
            self.data.hold(self.now, digest, batch, author);
        }

        self.load_bodies()?;
        self.drop_expired_batches(self.core.config().epoch);
        Ok(())
    }

    /// Starts a new core, at startup and in each epoch.
    pub(crate) fn begin(&mut self) {
        self.core_timer = None;
        self.pacing.reset();
        self.turn.push_event(Event::Started);
        self.release_signing();
    }

    /// Returns the validators of the current epoch.
    pub(crate) fn roster(&self) -> Option<&Roster> {
        self.rosters.get(&self.core.config().epoch)
    }

    /// Handles inputs, makes their consequences durable, and returns the output that may leave the node.
    pub fn turn(
        &mut self,
        now: Millis,
        wall_milliseconds: u64,
        inputs: impl IntoIterator<Item = Input>,
    ) -> Result<Output, Halt> {
        self.now = self.now.max(now);
        self.wall_milliseconds = wall_milliseconds;
        self.leader_clock.advance(self.now, wall_milliseconds, self.core.anchor().block.time_milliseconds);
        self.alignment.advance(self.now);

        for input in inputs {
            self.handle(input)?;
        }
        self.execution.compare(&self.disk)?;
        self.release_signing();

        // Signed votes and a new epoch give the core further events.
        loop {
            self.settle()?;
            let signed = self.flush()?;
            let is_new_epoch = self.enter_next_epoch()?;
            if !is_new_epoch && signed.is_empty() {
                break;
            }
            for vote in signed {
                self.turn.push_event(Event::Signed(vote));
            }
        }

        self.lost_blocks.forget_recovered(&self.core);
        self.execution.unload(&mut self.data);
        self.notify_leader();
        self.timers();
        let range_due = self.request_range();
        let bodies_due = self.request_bodies();

        let deadlines = [
            range_due,
            bodies_due,
            self.core_timer,
            self.alignment.due(),
            self.forwarding.due(),
            self.reminder.next(),
            self.next_time_accepted(),
            self.signer.next_query(),
            Some(self.catch_up.next_status()),
        ];
        let wake = deadlines.into_iter().flatten().min();
        Ok(self.turn.finish(wake))
    }

    fn handle(&mut self, input: Input) -> Result<(), Halt> {
        match input {
            Input::Tick => self.turn.push_event(Event::Tick),
            Input::Message(from, message) => self.receive(from, message)?,
            Input::Connected(node) => self.query_highest_vote(Destination::One(node)),
            Input::Holder(node, key) => self.note_holder(node, key),
            Input::Payload(payload) => self.add_payload(payload),
            Input::BatchVerified(digest, batch, valid) => self.batch_verified(digest, batch, valid)?,
            Input::Executed(height) => {
                self.execution.note_executed(height, &mut self.data);
                self.restrictions.update(self.now, height, self.disk.overdrawn());
            }
            Input::Result(result) => self.attest(result),
            Input::Sealed(height) => self.execution.note_sealed(self.now, &self.disk, height)?,
        }
        Ok(())
    }

    /// Runs the core and processes batches until only the write remains.
    fn settle(&mut self) -> Result<(), Halt> {
        let finalized = self.core.anchor().height();
        loop {
            while let Some(event) = self.turn.next_event() {
                for effect in self.core.step(self.now, event) {
                    self.apply(effect)?;
                }
            }

            if self.core.anchor().height() > finalized {
                self.drop_surplus();
            }
            self.decide()?;
            self.execute()?;
            self.report_work()?;

            if !self.turn.has_events() {
                return Ok(());
            }
        }
    }

    /// T6: returns the number of other validators that send a batch at each tick, or `None` if the load is low.
    pub fn aligned_peers(&self) -> Option<usize> {
        let own = self.keys.public_key();
        Some(self.alignment.origins()?.filter(|origin| Some(**origin) != own).count())
    }

    /// Notifies the core when work begins or ceases to wait for a block.
    fn report_work(&mut self) -> Result<(), DiskError> {
        let inputs = LoadInputs { data_version: self.data.version(), best_tip: self.core.best_tip() };
        if !self.pacing.is_stale(inputs) {
            return Ok(());
        }

        let best_chain = if self.data.unordered_count() > 0 { self.core.best_chain() } else { Vec::new() };
        let work = self.data.work(&best_chain);
        let has_batches = !work.is_empty();
        let is_paused = has_batches && self.is_paused(&best_chain)?;
        let awaits_tick = self.alignment.waits(self.now, &work);

        if let Some(event) = self.pacing.update(inputs, has_batches, is_paused || awaits_tick) {
            self.turn.push_event(event);
        }
        Ok(())
    }

    /// Returns true if the work that the core knows of has ended, and notifies it.
    ///
    /// If a view takes longer than the minimum view time, the next leader asks for a block in the step that notarizes
    /// the parent. It cannot know yet that the parent orders the work.
    fn withdraw_work(&mut self) -> Result<bool, DiskError> {
        let had_work = self.pacing.has_work();
        self.report_work()?;
        Ok(had_work && !self.pacing.has_work())
    }

    /// S4: syncs the database and the signing record once, then releases messages and signs votes. The two syncs run in
    /// parallel, except for finalize votes. Returns the signed votes.
    fn flush(&mut self) -> Result<Vec<SignedVote>, Halt> {
        let votes = self.turn.take_votes();
        self.persist(&votes)?;
        self.turn.release_messages();

        let Some(me) = self.core.config().me else { return Ok(Vec::new()) };
        let signed = votes.into_iter().map(|vote| {
            let signature = self.keys.sign(&self.settings.signed_bytes(&vote));
            SignedVote { vote, signer: me, signature }
        });
        Ok(signed.collect())
    }

    /// Reserves the votes in the signing record, and writes them together with the turn's changes.
    fn persist(&mut self, votes: &[Vote]) -> Result<(), Halt> {
        let signing = self.signer.reserve(votes, &self.core)?;
        let needs_durable_data = self.turn.votes_need_sync(votes);
        let needs_sync = self.turn.must_sync() || !signing.is_empty() || needs_durable_data;
        let mut changes = self.turn.take_changes();

        // S5: other validators' votes wait for the next write, and force one only when the status is due.
        let highest_votes_due = self.signer.has_unwritten_votes() && self.catch_up.next_status() <= self.now;
        if changes.is_empty() && !needs_sync && !highest_votes_due {
            return Ok(());
        }
        changes.extend(self.signer.take_unwritten_votes());

        let sync = needs_sync && !planted(Bug::VoteBeforeSync);
        let signing = if planted(Bug::RecordNotWritten) { Vec::new() } else { signing };

        // A recorded finalize vote permanently forbids nullifying its view (V3). If a crash kept the vote but lost the
        // only copy of its notarization, the view might never end. The database is therefore synced first.
        let finalizes = votes.iter().any(|vote| vote.kind == VoteKind::Finalize);
        let is_database_first = finalizes && needs_durable_data && !signing.is_empty();
        if is_database_first && !planted(Bug::FinalizeBeforeNotarization) {
            self.write(changes, Vec::new(), sync)?;
            self.write(Vec::new(), signing, sync)?;
        } else {
            self.write(changes, signing, sync)?;
        }

        self.turn.note_written(sync);
        Ok(())
    }

    pub(crate) fn write(
        &mut self,
        changes: Vec<Change>,
        signing: Vec<BlockWrite>,
        sync: bool,
    ) -> Result<(), DiskError> {
        match self.disk.commit(changes, signing, sync) {
            Err(DiskError::Failed(_)) if planted(Bug::WriteErrorIgnored) => Ok(()),
            result => result,
        }
    }

    /// R1: sends the deferred certificates.
    pub(crate) fn forward(&mut self) {
        for certificate in self.forwarding.take() {
            self.turn.send(Destination::All, PeerMessage::Consensus(Message::Certificate(certificate)));
        }
    }

    /// R1: sends a certificate to the leader of the following view without delay, unless that leader has proposed or
    /// its view has ended. A leader that did not sign the certificate may also lack the block that it must build on.
    fn send_to_next_leader(&mut self, certificate: &Certificate) {
        let Config { me, validators, .. } = self.core.config();
        let view = certificate.view().next();
        let leader = validators.leader(view);
        let awaits_proposal = view == self.core.view() && self.core.proposed(view).is_none() && !self.core.is_over();
        if !awaits_proposal || me.is_none_or(|me| me == leader) {
            return;
        }

        let Some(to) = self.roster().and_then(|roster| roster.node(leader)).map(Destination::One) else { return };
        self.turn.send(to, PeerMessage::Consensus(Message::Certificate(certificate.clone())));

        let has_signed = certificate.signatures.iter().any(|(signer, _)| *signer == leader);
        if let Some(block) = self.core.block(certificate.vote.digest).filter(|_| !has_signed) {
            self.turn.send(to, PeerMessage::Block(block.clone()));
        }
    }

    fn apply(&mut self, effect: Effect) -> Result<(), Halt> {
        match effect {
            Effect::Verify(token, votes) => {
                let valid = self.verify(&votes);
                if valid {
                    for vote in &votes {
                        self.note_highest(vote);
                    }
                }
                self.turn.push_verified(token, valid);
            }
            Effect::Sign(vote) => self.turn.push_vote(vote),
            Effect::Persist(record) => {
                self.note_nullification(&record);
                self.turn.persist(record);
            }
            Effect::Broadcast(Message::Certificate(certificate)) => {
                if certificate.vote.kind != VoteKind::Nullify {
                    self.send_to_next_leader(&certificate);
                }
                if let Some(certificate) = self.forwarding.defer(self.now, certificate) {
                    self.turn.send(Destination::All, PeerMessage::Consensus(Message::Certificate(certificate)));
                }
            }
            Effect::Broadcast(message) => self.turn.send(Destination::All, PeerMessage::Consensus(message)),
            Effect::Build { view, parent, ancestors } => {
                if !self.withdraw_work()? {
                    self.build(view, parent, &ancestors)?;
                }
            }
            // D2, D3, H1, V7.
            Effect::Check { block, leader } => self.await_bodies(block, leader)?,
            Effect::Fetch(want, hint) => {
                let message = match want {
                    Want::Block(digest) => PeerMessage::FetchBlock(digest),
                    Want::View(view) => PeerMessage::FetchView(view),
                };
                if let Some(peer) = self.choose_peer(hint) {
                    self.turn.send(Destination::One(peer), message);
                }
            }
            Effect::CatchUp(_) => self.catch_up.want_range(self.now),
            Effect::Commit(blocks, certificate) => self.commit(blocks, certificate),
            Effect::SetTimer(at) => self.core_timer = Some(at),
            // V6.
            Effect::Evidence(first, second) => {
                if let Some(key) = self.roster().and_then(|roster| roster.key(first.signer)) {
                    self.accuse(key, ConflictingVotes::new(first, second));
                }
            }
        }
        Ok(())
    }

    /// Verifies votes of the current epoch.
    pub(crate) fn verify(&self, votes: &[SignedVote]) -> bool {
        let checks: Option<Vec<Check>> = votes.iter().map(|vote| self.signature_check(vote)).collect();
        checks.is_some_and(|checks| self.keys.verify(&checks))
    }

    /// Returns `None` if the signer is not a validator of the current epoch.
    fn signature_check(&self, vote: &SignedVote) -> Option<Check> {
        let key = self.roster()?.key(vote.signer)?;
        Some((key, self.signed_bytes(vote), vote.signature))
    }

    pub(crate) fn signed_bytes(&self, vote: &SignedVote) -> Vec<u8> {
        self.settings.signed_bytes(&vote.vote)
    }

    /// S5: every node keeps the highest signed vote that it has seen from each key.
    fn note_highest(&mut self, vote: &SignedVote) {
        if let Some(key) = self.roster().and_then(|roster| roster.key(vote.signer)) {
            self.signer.note_vote(key, vote);
        }
    }

    /// D4: the origins of the batches in a nullified view become suspects, unless the leader caused the failure.
    fn note_nullification(&mut self, record: &Record) {
        if let Record::Certificate(certificate) = record
            && certificate.vote.kind == VoteKind::Nullify
            && !self.core.leader_is_to_blame(certificate.view())
            && let Some(block) = self.core.proposed(certificate.view())
        {
            let data = &self.data;
            self.availability.nullified(block, |digest| data.get(*digest));
        }
    }

    /// Returns the core for inspection.
    pub fn core(&self) -> &State {
        &self.core
    }

    /// Returns the disk for inspection.
    pub fn disk(&self) -> &D {
        &self.disk
    }

    /// Consumes the driver and returns its disk, for example to restart from it.
    pub fn into_disk(self) -> D {
        self.disk
    }

    /// Height up to which blocks are executed.
    pub fn executed(&self) -> Height {
        self.execution.executed()
    }

    /// Returns true while the driver waits for [`Input::Executed`] or for a checkpoint's [`Input::Sealed`].
    pub fn is_executing(&self) -> bool {
        self.execution.is_in_progress()
    }

    /// Returns the recently reported height and the power of the other validators.
    pub fn validator_reports(&self) -> Vec<(Height, u64)> {
        self.with_power(self.catch_up.heights(self.now))
    }

    fn with_power(&self, heights: impl Iterator<Item = (NodeIndex, Height)>) -> Vec<(Height, u64)> {
        let power_of = |node: NodeIndex| self.core.config().validators.power(self.roster()?.validator(node)?);
        heights.filter_map(|(node, height)| Some((height, power_of(node)?.0))).collect()
    }

    /// Returns the highest finalized height that, according to the validators' reports, at least one honest validator
    /// has reached, or that an upstream peer reports. It is never below this node's own height.
    pub fn network_height(&self) -> Height {
        self.believable_height(self.catch_up.heights(self.now))
    }

    /// Like [`Self::network_height`], for the given reports.
    pub(crate) fn believable_height(&self, heights: impl Iterator<Item = (NodeIndex, Height)>) -> Height {
        let reached = self.core.config().validators.thresholds().reached(self.with_power(heights));
        let believable = reached.max(self.upstream_height());
        believable.unwrap_or_default().max(self.core.anchor().height())
    }

    /// Returns true if [`Self::network_height`] is meaningful: validators with more than a third of the power,
    /// including this node, or an upstream peer have reported their height in the last ten seconds.
    pub fn knows_network(&self) -> bool {
        let Config { validators, me, .. } = self.core.config();
        let heard = self.catch_up.heights(self.now).filter_map(|(node, _)| self.roster()?.validator(node)).chain(*me);
        let power: u128 = heard.filter_map(|index| validators.power(index)).map(|power| u128::from(power.0)).sum();
        validators.thresholds().includes_honest(power) || self.upstream_height().is_some()
    }

    /// Last finalized height a peer has reported.
    pub fn reported_height(&self, node: NodeIndex) -> Height {
        self.catch_up.height(node)
    }

    /// Returns false if a broadcast batch should not be sent to this peer. A peer that is far behind may be unable to
    /// keep it, and needs its bandwidth to catch up.
    pub fn pushes_to(&self, node: NodeIndex) -> bool {
        !self.catch_up.is_lagging(node)
    }

    /// Whether this node may sign.
    pub fn signing(&self) -> Signing {
        self.signer.status()
    }

    /// Returns the height of the latest block that this node voted to notarize or finalize, or 0 if there is none since
    /// startup.
    pub fn last_voted(&self) -> Height {
        self.signer.last_voted()
    }

    /// Returns the number of verified batches that no finalized block orders yet.
    pub fn unordered_batches(&self) -> usize {
        self.data.unordered_count()
    }
}

#[cfg(test)]
mod tests {
    use bizra_chain::Restart;
    use bizra_simplex::Block;

    use super::*;

    #[test]
    fn votes_are_signed_in_the_domain_of_their_epoch() {
        let (genesis_hash, timing, supported) = (Digest([1; 32]), Timing::default(), Protocol::LATEST);
        let mut restarts = Restarts::default();
        let block = Block { epoch: Epoch(2), height: Height(40), ..Block::genesis(genesis_hash, 0) };
        let vote = Vote { epoch: block.epoch, view: View(1), kind: VoteKind::Notarize, digest: block.digest() };
        let certificate = Certificate { vote, signatures: Vec::new() };
        restarts.push(Restart { block, certificate, epoch: Epoch(5), validators: Vec::new(), domain: Digest([7; 32]) });
        let settings = Settings {
            genesis_hash,
            timing,
            epoch_blocks: None,
            versions: Versions::up_to(supported),
            nodes: BTreeMap::new(),
            restarts,
            fence: Fence::Open,
            verification: Verification::AsValidator,
            aligned_from_bytes: crate::ALIGNED_FROM_BYTES,
        };
        for (epoch, domain) in [(2, genesis_hash), (4, genesis_hash), (5, Digest([7; 32])), (6, Digest([7; 32]))] {
            let vote = Vote { epoch: Epoch(epoch), view: View(1), kind: VoteKind::Nullify, digest: Digest::default() };
            assert_eq!(settings.signed_bytes(&vote), vote.signed_bytes(domain), "epoch {epoch}");
        }
    }
}
