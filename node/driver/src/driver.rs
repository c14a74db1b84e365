//! The driver: feeds the core, makes what it orders durable, and only then lets anything out.

use std::collections::BTreeMap;

use bizra_simplex::block::CHECKPOINT_INTERVAL;
use bizra_simplex::planted::{Bug, planted};
use bizra_simplex::types::{Digest, Epoch, Height, Millis, Signature, View};
use bizra_simplex::{
    Anchor, Block, Config, Contradiction, Effect, Event, Message, Protocol, Record, SignedVote, State, Timing, Version,
    Vote, VoteKind, Want,
};
use bytes::Bytes;

use crate::batch::Batch;
use crate::bodies::Awaited;
use crate::catch_up::CatchUp;
use crate::data::Data;
use crate::epochs::{self, Early, Rosters};
use crate::execution::Execution;
use crate::forwarding::Forwarding;
use crate::holding::Holding;
use crate::light::cutoff;
use crate::lines::Reminder;
use crate::pacing::Pacing;
use crate::peers::Whom;
use crate::ports::{Change, Disk, DiskError, Keys, PublicKey};
use crate::restart::Restarts;
use crate::roster::Roster;
use crate::signer::Signer;
use crate::signing_record::{BlockWrite, RecordError, SigningRecord};
use crate::turn::Turn;
use crate::wire::PeerMessage;

/// A node as the driver knows it: its number among this node's peers, whatever it may be in an epoch.
pub type NodeIndex = u16;

/// What holds for all epochs.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The chain.
    pub genesis_hash: Digest,
    /// Durations.
    pub timing: Timing,
    /// Blocks from one cut-off height to the next, divisible by [`bizra_simplex::block::CHECKPOINT_INTERVAL`]; `None` if
    /// the validators never change.
    pub epoch_blocks: Option<u64>,
    /// The highest version of the rules this node goes by; what it signals (P1). Less than [`Protocol::LATEST`] makes it a
    /// node that was not upgraded.
    pub supported: Protocol,
    /// The nodes that are known to hold these keys at the start; [`Input::Holder`] tells of others.
    pub nodes: BTreeMap<PublicKey, NodeIndex>,
    /// The restarts of the chain (E6).
    pub restarts: Restarts,
    /// Whether this node may sign at all.
    pub fence: Fence,
}

/// Whether a node may sign at all, by the word of who runs it. Holds for the life of a driver.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Fence {
    /// It may, if it is a validator and nothing else forbids it.
    #[default]
    Open,
    /// It follows and serves the chain and signs neither votes nor batches.
    Closed,
}

impl Settings {
    /// The height whose execution ends an epoch (E1).
    pub(crate) fn cutoff(&self, epoch: Epoch) -> Height {
        cutoff(self.epoch_blocks, epoch)
    }

    /// The bytes that a vote's signature is over: its chain, or what the last restart put in the place of that (E6).
    pub(crate) fn signed_bytes(&self, vote: &Vote) -> Vec<u8> {
        vote.signed_bytes(self.restarts.domain(self.genesis_hash, vote.epoch))
    }
}

/// Something that happened outside.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Input {
    /// Time has passed.
    Tick,
    /// A frame of a peer, decoded.
    Message(NodeIndex, PeerMessage),
    /// A peer has proven that it holds this key, and so holds no other any more; `None` for a peer that is gone.
    Holder(NodeIndex, Option<PublicKey>),
    /// Transactions admitted and verified here, packed for ordering.
    Payload(Bytes),
    /// Answer to [`Output::verify`].
    BatchVerified(Digest, Batch, bool),
}

/// Where a message goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Destination {
    /// To every connected node.
    All,
    /// To one.
    One(NodeIndex),
}

/// What a turn lets out. Everything it rests on is durable.
#[derive(Debug, Default)]
pub struct Output {
    /// Messages, in order.
    pub sends: Vec<(Destination, PeerMessage)>,
    /// Batches of other validators whose transactions are to be checked; the origin's signature is valid. Answer each
    /// with [`Input::BatchVerified`] and the digest that it came with.
    pub verify: Vec<(Digest, Batch)>,
    /// When the next [`Input::Tick`] is due.
    pub wake: Option<Millis>,
    /// Payloads that this node may not send into the chain any more: its key has left the validators, or it is fenced.
    pub returned: Vec<Bytes>,
    /// Contradicting votes of one validator, once for each key and epoch.
    pub evidence: Vec<(SignedVote, SignedVote)>,
    /// Nodes that signed a batch with an invalid transaction in it (D1), or sent a consensus message with an invalid
    /// signature in it; once for each. No honest node does.
    pub blamed: Vec<NodeIndex>,
}

/// Why a driver cannot go on. The node stops; nothing of the failed turn was let out.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Halt {
    /// S2: no retry after a failed write or sync.
    #[error(transparent)]
    Disk(#[from] DiskError),
    /// S3: the record refuses.
    #[error(transparent)]
    Record(#[from] RecordError),
    /// S5: another copy of the key has signed.
    #[error(
        "a peer holds a vote of this key in view {1} of epoch {0} that the signing record does not know: rotate the key"
    )]
    SignedElsewhere(Epoch, View),
    /// P3: the rules of the epoch are not known here.
    #[error(
        "epoch {epoch} goes by version {needed} of the protocol and this node knows {supported} at most: upgrade the node"
    )]
    UpgradeRequired {
        /// The epoch it would have to enter.
        epoch: Epoch,
        /// The version of its rules.
        needed: Version,
        /// The highest version this node goes by.
        supported: Version,
    },
    /// H1: a quorum vouches for another state than the one executed here.
    #[error(
        "a quorum vouches for another state at height {0} than the one executed here: rebuild the database from peers"
    )]
    Diverged(Height),
}

/// Whether this node may sign, for its status.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Signing {
    /// A full node.
    NotAValidator,
    /// Asking peers which view this key signed last.
    Locked,
    /// May sign.
    Allowed,
    /// Told not to sign ([`Fence::Closed`]).
    Fenced,
}

/// One node without its I/O.
pub struct Driver<D, K> {
    pub(crate) core: State,
    pub(crate) disk: D,
    pub(crate) keys: K,
    pub(crate) settings: Settings,
    pub(crate) rosters: Rosters,
    pub(crate) turn: Turn,
    pub(crate) signer: Signer,
    pub(crate) catch_up: CatchUp,
    pub(crate) execution: Execution,
    pub(crate) pacing: Pacing,
    pub(crate) data: Data,
    pub(crate) holding: Holding,
    /// What came of the next epoch, by sender.
    pub(crate) early: BTreeMap<NodeIndex, Early>,
    /// When a peer was last asked for batches that it had named, and for how many.
    pub(crate) hinted: BTreeMap<NodeIndex, (Millis, usize)>,
    /// Blocks whose bodies are awaited for a vote.
    pub(crate) undecided: BTreeMap<Digest, Awaited>,
    pub(crate) forwarding: Forwarding,
    /// Contradictions that a block may still report (V7), by the key that signed both votes and the epoch.
    pub(crate) evidence: BTreeMap<(PublicKey, Epoch), Contradiction>,
    pub(crate) next_sequence: u64,
    pub(crate) reminder: Reminder,
    core_timer: Option<Millis>,
    /// What the undecided blocks were last examined with: bodies, executed height and snapshot. `None` if a block is new.
    pub(crate) decided_with: Option<(u64, Height, Option<Digest>)>,
    pub(crate) now: Millis,
    pub(crate) wall_milliseconds: u64,
}

impl<D: Disk, K: Keys> Driver<D, K> {
    /// Takes up where the disk left off. `record` is the signing record of a node with a key, already opened; `None` for
    /// one that never votes. `wall_milliseconds` is the time of day, used to number this node's batches after earlier ones.
    pub fn start(
        settings: Settings,
        mut disk: D,
        keys: K,
        record: Option<SigningRecord>,
        now: Millis,
        wall_milliseconds: u64,
    ) -> Result<(Self, Output), Halt> {
        let recovered = disk.recover()?;
        let last = &recovered.anchor.block;
        let queue = Execution::read_queue(&disk, recovered.executed, last.height)?;
        // An epoch whose last block is final and executed far enough is left behind at once.
        let next = match settings.restarts.after(last) {
            Some(next) => epochs::rosters(next, &disk, &keys, &settings)?.map(|rosters| (next, rosters)),
            None => None,
        };
        let (epoch, rosters, anchor) = if let Some((next, rosters)) = next {
            (next, rosters, (Anchor::first(last.clone()), None))
        } else {
            let rosters = epochs::rosters(last.epoch, &disk, &keys, &settings)?;
            let unknown = || DiskError::Corrupt(format!("the validators of epoch {} are missing", last.epoch));
            (last.epoch, rosters.ok_or_else(unknown)?, (recovered.anchor.clone(), recovered.anchor_certificate))
        };
        let roster = rosters.get(&epoch).ok_or_else(|| DiskError::Corrupt("no validators".to_owned()))?;
        let protocol = epochs::protocol(epoch, &disk, &settings)?;
        let core = epochs::core(epoch, roster, (&settings, protocol), record.as_ref(), anchor, recovered.records);
        let signer = Signer::new(record, settings.fence, core.config(), recovered.highest_votes, wall_milliseconds);
        let execution = Execution::recover(&disk, recovered.executed, queue)?;
        let mut driver = Self {
            core,
            disk,
            keys,
            settings,
            rosters,
            turn: Turn::new(),
            signer,
            catch_up: CatchUp::new(now),
            execution,
            pacing: Pacing::default(),
            data: Data::default(),
            holding: Holding::default(),
            early: BTreeMap::new(),
            hinted: BTreeMap::new(),
            undecided: BTreeMap::new(),
            forwarding: Forwarding::default(),
            evidence: recovered.evidence.into_iter().map(|(key, told)| ((key, told.of().0), told)).collect(),
            next_sequence: wall_milliseconds << 20,
            reminder: Reminder::default(),
            core_timer: None,
            decided_with: None,
            now,
            wall_milliseconds,
        };
        for batch in recovered.batches.into_iter().filter(|_| !planted(Bug::UnorderedBatchLost)) {
            let (digest, author) = (driver.digest_of(&batch), driver.author(&batch));
            driver.data.hold(now, digest, batch, author);
        }
        for block in driver.execution.queue().clone() {
            driver.load_bodies(&block)?;
        }
        driver.leave_behind(epoch);
        driver.forget_old_evidence();
        driver.begin();
        let output = driver.turn(now, wall_milliseconds, [])?;
        Ok((driver, output))
    }

    /// The core is new: at the start, and in each epoch.
    pub(crate) fn begin(&mut self) {
        self.core_timer = None;
        self.pacing.reset();
        self.turn.push_event(Event::Started);
        self.release_signing();
    }

    /// The validators of the present epoch.
    pub(crate) fn roster(&self) -> Option<&Roster> {
        self.rosters.get(&self.core.config().epoch)
    }

    /// Handles inputs, makes everything durable that follows from them, and returns what may leave the node.
    pub fn turn(
        &mut self,
        now: Millis,
        wall_milliseconds: u64,
        inputs: impl IntoIterator<Item = Input>,
    ) -> Result<Output, Halt> {
        self.now = self.now.max(now);
        self.wall_milliseconds = wall_milliseconds;
        for input in inputs {
            match input {
                Input::Tick => self.turn.push_event(Event::Tick),
                Input::Message(from, message) => self.receive(from, message)?,
                Input::Holder(node, key) => self.note_holder(node, key),
                Input::Payload(payload) => self.add_payload(payload),
                Input::BatchVerified(digest, batch, valid) => self.batch_verified(digest, batch, valid)?,
            }
        }
        self.release_signing();
        loop {
            self.settle()?;
            let (signed, executed) = self.flush()?;
            self.execution.note_applied(&self.disk, &executed)?;
            let entered = self.enter_next_epoch()?;
            let may_decide = !executed.is_empty() && !self.undecided.is_empty();
            if signed.is_empty() && !entered && !may_decide {
                break;
            }
            for vote in signed {
                self.turn.push_event(Event::Signed(vote));
            }
        }
        self.tell_leader();
        self.timers();
        let wake = [
            self.core_timer,
            self.forwarding.due(),
            self.data.next_fetch(),
            self.reminder.next(),
            self.signer.next_query(),
            self.catch_up.range_due(),
            Some(self.catch_up.next_status()),
        ]
        .into_iter()
        .flatten()
        .min();
        Ok(self.turn.finish(wake))
    }

    /// Runs core and data until nothing is left to do but to write.
    fn settle(&mut self) -> Result<(), Halt> {
        loop {
            while let Some(event) = self.turn.next_event() {
                for effect in self.core.step(self.now, event) {
                    self.apply(effect)?;
                }
            }
            self.decide()?;
            self.execute();
            self.report_work()?;
            if !self.turn.has_events() {
                return Ok(());
            }
        }
    }

    /// Notifies the core if the amount of work that waits to be ordered has changed.
    fn report_work(&mut self) -> Result<(), DiskError> {
        let inputs = (self.data.version(), self.core.best_tip());
        if !self.pacing.is_stale(inputs) {
            return Ok(());
        }
        let best_chain = if self.data.unordered_count() > 0 { self.core.best_chain() } else { Vec::new() };
        let waiting = self.data.work(&best_chain);
        let paused = waiting.is_some() && self.is_paused(&best_chain)?;
        for event in self.pacing.update(inputs, waiting, paused) {
            self.turn.push_event(event);
        }
        Ok(())
    }

    /// S4: one database sync and one signer sync, in parallel but for finalize votes, then signatures and messages. Says what was signed and executed.
    fn flush(&mut self) -> Result<(Vec<SignedVote>, Vec<Block>), Halt> {
        let votes = self.turn.take_votes();
        let signing = self.signer.reserve(&votes, &self.core)?;
        let promises = self.turn.votes_need_sync(&votes);
        let executed: Vec<Block> = self.turn.executed_blocks().cloned().collect();
        let mut changes = self.turn.take_changes();
        // S5: votes of others are worth no write of their own while another is near.
        let votes_due = self.signer.has_unwritten_votes() && self.catch_up.next_status() <= self.now;
        if !changes.is_empty() || !signing.is_empty() || promises || self.turn.must_sync() || votes_due {
            changes.extend(self.signer.take_unwritten_votes());
            let sync = self.turn.must_sync() || !signing.is_empty() || promises;
            let sync = sync && !planted(Bug::VoteBeforeSync);
            let signing = if planted(Bug::RecordNotWritten) { Vec::new() } else { signing };
            // A recorded finalize forbids to nullify its view for ever (V3). If a crash kept it and lost the notarization it
            // rests on, and nobody else had that, the view might never end: the database goes first.
            let finalizes = votes.iter().any(|vote| vote.kind == VoteKind::Finalize);
            if finalizes && promises && !signing.is_empty() && !planted(Bug::FinalizeBeforeNotarization) {
                self.write(changes, Vec::new(), sync)?;
                self.write(Vec::new(), signing, sync)?;
            } else {
                self.write(changes, signing, sync)?;
            }
            self.turn.note_written(sync);
        }
        self.turn.release_messages();
        let Some(me) = self.core.config().me else { return Ok((Vec::new(), executed)) };
        let signed = votes
            .into_iter()
            .map(|vote| {
                let signature = self.keys.sign(&self.settings.signed_bytes(&vote));
                SignedVote { vote, signer: me, signature }
            })
            .collect();
        Ok((signed, executed))
    }

    fn write(&mut self, changes: Vec<Change>, signing: Vec<BlockWrite>, sync: bool) -> Result<(), DiskError> {
        match self.disk.commit(changes, signing, sync) {
            Err(DiskError::Failed(_)) if planted(Bug::WriteErrorIgnored) => Ok(()),
            result => result,
        }
    }

    /// R1: sends the certificates that wait.
    pub(crate) fn forward(&mut self) {
        for certificate in self.forwarding.take() {
            self.turn.send(Destination::All, PeerMessage::Consensus(Message::Certificate(certificate)));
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
                if let Some(certificate) = self.forwarding.defer(self.now, certificate) {
                    self.turn.send(Destination::All, PeerMessage::Consensus(Message::Certificate(certificate)));
                }
            }
            Effect::Broadcast(message) => self.turn.send(Destination::All, PeerMessage::Consensus(message)),
            // D3, D4, H1, E1, V7.
            Effect::Build { view, parent, ancestors } => {
                let batches = self.select(&ancestors);
                let named = self.core.block(parent).map(|block| block.checkpoint.height).unwrap_or_default();
                let next = Height(named.0.saturating_add(CHECKPOINT_INTERVAL));
                let boundary = self.boundary()?;
                // While the snapshot is being made, the chain goes on with the checkpoint that its parent names.
                let waits = boundary.is_none() && next >= self.core.config().cutoff;
                let checkpoint =
                    if waits { None } else { self.execution.checkpoint_at(&self.disk, next)? }.unwrap_or_default();
                let contradictions = self.reportable(&ancestors)?;
                let time_milliseconds = self.wall_milliseconds;
                self.turn.push_event(Event::Built {
                    view,
                    parent,
                    batches,
                    time_milliseconds,
                    checkpoint,
                    boundary,
                    contradictions,
                });
            }
            // D2, D3, H1, V7.
            Effect::Check { block, leader } => {
                self.await_bodies(block, leader)?;
            }
            Effect::Fetch(want, hint) => {
                let message = match want {
                    Want::Block(digest) => PeerMessage::FetchBlock(digest),
                    Want::View(view) => PeerMessage::FetchView(view),
                };
                if let Some(peer) = self.choose_peer(hint, Whom::Anyone) {
                    self.turn.send(Destination::One(peer), message);
                }
            }
            Effect::CatchUp(_) => self.catch_up.want_range(self.now),
            Effect::Commit(blocks, certificate) => self.commit(blocks, certificate),
            Effect::SetTimer(at) => self.core_timer = Some(at),
            // V6.
            Effect::Evidence(first, second) => {
                if let Some(key) = self.roster().and_then(|roster| roster.key(first.signer)) {
                    self.accuse(key, Contradiction::new(first, second));
                }
            }
        }
        Ok(())
    }

    /// Checks votes of the present epoch.
    pub(crate) fn verify(&self, votes: &[SignedVote]) -> bool {
        let check =
            |vote: &SignedVote| Some((self.roster()?.key(vote.signer)?, self.signed_bytes(vote), vote.signature));
        let checks: Option<Vec<(PublicKey, Vec<u8>, Signature)>> = votes.iter().map(check).collect();
        checks.is_some_and(|checks| self.keys.verify(&checks))
    }

    pub(crate) fn signed_bytes(&self, vote: &SignedVote) -> Vec<u8> {
        self.settings.signed_bytes(&vote.vote)
    }

    /// S5: everyone keeps the highest signed vote seen of each key.
    fn note_highest(&mut self, vote: &SignedVote) {
        if let Some(key) = self.roster().and_then(|roster| roster.key(vote.signer)) {
            self.signer.note_vote(key, vote);
        }
    }

    /// D4: batches of a nullified view make their origins suspect, unless its leader is to blame.
    fn note_nullification(&mut self, record: &Record) {
        if let Record::Certificate(certificate) = record
            && certificate.vote.kind == VoteKind::Nullify
            && !self.core.leader_is_to_blame(certificate.view())
            && let Some(block) = self.core.proposed(certificate.view())
        {
            let data = &self.data;
            self.holding.nullified(block, |digest| data.get(*digest));
        }
    }

    /// The core, to look at.
    pub fn core(&self) -> &State {
        &self.core
    }

    /// The disk, to look at.
    pub fn disk(&self) -> &D {
        &self.disk
    }

    /// Gives the disk back, for instance to start again from it.
    pub fn into_disk(self) -> D {
        self.disk
    }

    /// Height up to which blocks are executed.
    pub fn executed(&self) -> Height {
        self.execution.executed()
    }

    /// Highest finalised height that at least one honest validator must have, by what they report; at least the own.
    pub fn network_height(&self) -> Height {
        let validators = &self.core.config().validators;
        let power_of = |node: NodeIndex| validators.power(self.roster()?.validator(node)?);
        let mut reported: Vec<(Height, u64)> =
            self.catch_up.heights().filter_map(|(node, height)| Some((height, power_of(node)?.0))).collect();
        reported.sort_unstable_by(|left, right| right.cmp(left));
        let mut power = 0_u128;
        let believable = reported.into_iter().find(|(_, more)| {
            power += u128::from(*more);
            3 * power > u128::from(validators.total().0)
        });
        believable.map_or(Height(0), |(height, _)| height).max(self.core.anchor().height())
    }

    /// True if enough validators have reported their height for [`Self::network_height`] to mean something: more than a
    /// third of the power, this node included.
    pub fn knows_network(&self) -> bool {
        let Config { validators, me, .. } = self.core.config();
        let heard = self.catch_up.heights().filter_map(|(node, _)| self.roster()?.validator(node)).chain(*me);
        let power: u128 = heard.filter_map(|index| validators.power(index)).map(|power| u128::from(power.0)).sum();
        3 * power > u128::from(validators.total().0)
    }

    /// Last finalised height a peer has reported.
    pub fn reported_height(&self, node: NodeIndex) -> Height {
        self.catch_up.height(node)
    }

    /// Whether this node may sign.
    pub fn signing(&self) -> Signing {
        self.signer.status()
    }

    /// Height of the latest block this node notarized or finalized; 0 if none since the start.
    pub fn last_voted(&self) -> Height {
        self.signer.last_voted()
    }

    /// Verified batches that no finalised block orders yet.
    pub fn unordered_batches(&self) -> usize {
        self.data.unordered_count()
    }
}
