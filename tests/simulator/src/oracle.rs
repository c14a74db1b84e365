//! The oracle, which checks what honest nodes send, commit and execute. It implements quorums, hashes and conflicts
//! independently, and shares only plain data types with the core.

mod boundaries;
mod encoding;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use bizra_chain::{Batch, Member};
use bizra_driver::Change;
use bizra_driver::wire::PeerMessage;
use bizra_ledger::Executed;
use bizra_simplex::types::{Digest, Epoch, View};
use bizra_simplex::{Block, Certificate, Message, Protocol, SignedVote, Version, Vote, VoteKind};

use crate::accounts::address;
use crate::allowance_audit::AllowanceAudit;
use crate::assets::AssetAudit;
use crate::audit::{Audit, Turnover};
use crate::balances::Balances;
use crate::cutoff_audit::CutoffAudit;
use crate::keys::KeyBook;
use crate::leaders::{Leaders, Turns};
use crate::ledger::{Ledger, ordered};
use crate::node::EPOCH_START;
use crate::payloads::is_valid_payload;
pub use crate::payloads::{NEWER_PAYLOAD, VALID_PAYLOAD};
use crate::schedule::{Schedule, key_of};
use crate::sent_votes::SentVotes;
use crate::store::{checkpoint, next_state};
use crate::unbonding_audit::UnbondingAudit;
use crate::witness::Witness;
pub use encoding::{batch_digest, block_digest, vote_bytes};

/// A violated invariant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// Virtual milliseconds since the start.
    pub time: u64,
    /// The node at which it was observed.
    pub node: usize,
    /// A description of the violation.
    pub what: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "at {} ms, node {}: {}", self.time, self.node, self.what)
    }
}

/// The oracle's view of one node.
#[derive(Clone, Debug, Default)]
struct Watched {
    /// Height finalized, durable or not.
    tip: u64,
    /// The finalized height that is durable. The node may never fall below it.
    promised: u64,
    executed: u64,
}

/// The most blocks that an epoch may have after the first one that could end it. This allows for the blocks that may
/// use an old checkpoint, and for some more at the heartbeat interval.
const OVERTIME_BLOCKS_MAX: u64 = 160;

/// The virtual milliseconds until the effects of an attack have ended. Votes for future views are kept for 64 views
/// (R4).
const SETTLING: u64 = 12_000;

/// A client's payload.
#[derive(Clone, Debug)]
struct Injected {
    origin: usize,
    /// The time at which its origin received it.
    since: u64,
    /// The height of the chain at that time.
    height: u64,
    /// Its origin holds it, so it must eventually be executed.
    owed: bool,
    executed_at: Option<u64>,
    /// The number of blocks from its arrival to the one that orders it.
    waited_blocks: u64,
}

/// Checks the invariants of one run.
pub struct Oracle {
    schedule: Schedule,
    honest: Vec<bool>,
    keys: Arc<KeyBook>,
    genesis_hash: Digest,
    /// The digest of the first block that any node finalized at each height. Index 0 is the genesis block.
    chain: Vec<Digest>,
    /// The expected state after each height.
    states: Vec<Digest>,
    /// Header of the last block of `chain`.
    last: Block,
    /// The number of blocks in `chain` that order batches.
    loaded: u64,
    /// Height that ordered each executed batch.
    batches: BTreeMap<Digest, u64>,
    nodes: Vec<Watched>,
    witnesses: Vec<Witness>,
    /// The version of each epoch that the chain has determined, and each node's last signal.
    versions: Vec<u32>,
    signals: BTreeMap<usize, u32>,
    /// The leaders' turns and their outcomes.
    leaders: Leaders,
    /// The equivocations that finalized blocks report, as (epoch of the block, node).
    reported: BTreeSet<(u64, usize)>,
    /// The reference ledger, advanced when a block is first executed, and its hash after each height.
    ledger: Ledger,
    ledgers: Vec<u64>,
    audit: Audit,
    cutoffs: CutoffAudit,
    unbonding: UnbondingAudit,
    allowances: AllowanceAudit,
    balances: Balances,
    assets: AssetAudit,
    /// The block from which each epoch starts.
    beginnings: BTreeSet<(u64, Digest)>,
    said: BTreeMap<(usize, u64, u64), SentVotes>,
    payloads: BTreeMap<Vec<u8>, Injected>,
    /// Height of the last block of the epoch before.
    ended: u64,
    /// The number of epochs in `chain` that ended at an early cut-off.
    early_epochs: u64,
    /// The number of blocks at the end of `chain` that repeat their parent's checkpoint.
    repeats: u64,
    /// The highest reading of any honest wall clock, if the run reports them.
    latest_clock: Option<u64>,
    /// More than a third of the power may be faulty, so the invariants need not hold.
    is_suspended: bool,
    violations: Vec<Violation>,
}

impl Oracle {
    /// Creates an oracle for these validators. It checks only the honest nodes.
    pub fn new(
        schedule: Schedule,
        honest: Vec<bool>,
        keys: Arc<KeyBook>,
        genesis_hash: Digest,
        genesis: &Block,
    ) -> Self {
        let nodes = vec![Watched::default(); honest.len()];
        let witnesses = vec![Witness::default(); honest.len()];
        let versions = vec![schedule.first().version().0];
        let ledger = Ledger::genesis(&schedule, Arc::clone(&keys), genesis_hash);
        Self {
            versions,
            signals: BTreeMap::new(),
            leaders: Leaders::new(),
            ledgers: vec![ledger.hash()],
            audit: Audit::new(&schedule, &ledger),
            cutoffs: CutoffAudit::new(&schedule, &ledger),
            unbonding: UnbondingAudit::new(&schedule),
            allowances: AllowanceAudit::new(schedule.overdrafts().iter().map(|(owner, debt)| (address(*owner), *debt))),
            balances: Balances::new(&ledger),
            assets: AssetAudit::new(genesis_hash, &ledger),
            ledger,
            reported: BTreeSet::new(),
            schedule,
            honest,
            keys,
            genesis_hash,
            chain: vec![block_digest(genesis)],
            states: vec![Digest::default()],
            last: genesis.clone(),
            loaded: 0,
            batches: BTreeMap::new(),
            nodes,
            witnesses,
            beginnings: BTreeSet::from([(0, block_digest(genesis))]),
            said: BTreeMap::new(),
            payloads: BTreeMap::new(),
            ended: 0,
            early_epochs: 0,
            repeats: 0,
            latest_clock: None,
            is_suspended: false,
            violations: Vec::new(),
        }
    }

    /// Returns the violations found so far.
    pub fn violations(&self) -> &[Violation] {
        &self.violations
    }

    /// Returns the highest height that any honest node has finalized.
    pub fn height(&self) -> u64 {
        self.chain.len() as u64 - 1
    }

    /// Returns the number of finalized blocks that order batches.
    pub fn loaded(&self) -> u64 {
        self.loaded
    }

    /// Returns the number of epochs whose last block an honest node has finalized.
    pub fn epochs(&self) -> u64 {
        self.last.epoch.0 + u64::from(self.last.boundary.is_some())
    }

    /// Returns the number of those epochs that ended at an early cut-off.
    pub fn early_epochs(&self) -> u64 {
        self.early_epochs
    }

    /// Returns the number of checkpoints at which a change waited, because its owner's budget was exhausted.
    pub fn unpaid_checkpoints(&self) -> u64 {
        self.cutoffs.unpaid_checkpoints()
    }

    /// Height a node has finalized.
    pub fn tip(&self, node: usize) -> u64 {
        self.nodes[node].tip
    }

    /// Records a violation.
    pub fn accuse(&mut self, time: u64, node: usize, what: impl Into<String>) {
        if !self.is_suspended {
            self.violations.push(Violation { time, node, what: what.into() });
        }
    }

    /// Ends the checks, because the run is about to exceed the faults that the protocol tolerates.
    pub(crate) fn suspend(&mut self) {
        self.is_suspended = true;
    }

    /// Returns true if the node's key made the vote's signature.
    pub(crate) fn is_vote_of(&self, node: usize, signed: &SignedVote) -> bool {
        self.keys.verify(node, &vote_bytes(self.genesis_hash, &signed.vote), signed.signature)
    }

    /// Checks the changes that a node committed in one turn.
    pub fn committed(&mut self, time: u64, node: usize, changes: &[Change]) {
        self.witnesses[node].turn();
        for change in changes {
            if let Some(certificate) = self.witnesses[node].committed(change) {
                self.certificate(time, node, certificate);
            }
            match change {
                Change::Finalize(blocks, certificate) => self.finalized(time, node, blocks, certificate),
                Change::Batch(digest, batch) => {
                    if !is_valid_payload(&batch.payload, self.version(batch.epoch).unwrap_or_default()) {
                        self.accuse(time, node, format!("D5: stores the invalid batch {digest:?}"));
                    }
                }
                Change::Record(_) | Change::Forget(_) | Change::Evidence(..) | Change::HighestVote(..) => {}
            }
        }
    }

    fn finalized(&mut self, time: u64, node: usize, blocks: &[Block], certificate: &Certificate) {
        for block in blocks {
            let digest = block_digest(block);
            let tip = self.nodes[node].tip;
            if block.height.0 != tip + 1 {
                self.accuse(time, node, format!("finalized height {} after {tip}", block.height));
                return;
            }
            if self.chain[tip as usize] != block.parent {
                self.accuse(time, node, format!("block {} does not follow the finalized block {tip}", block.height));
            }
            match self.chain.get(block.height.0 as usize) {
                None => {
                    self.header(time, node, block);
                    self.chain.push(digest);
                    self.states.push(next_state(self.states[tip as usize], digest));
                    self.last = block.clone();
                    self.loaded += u64::from(!block.batches.is_empty());
                    if block.boundary.is_some() {
                        self.overtime(time, node, block);
                        self.early_epochs += u64::from(!self.schedule.ends_era(block.checkpoint.height));
                        self.beginnings.insert((block.epoch.0 + 1, digest));
                    }
                }
                Some(known) if *known == digest => {}
                Some(known) => {
                    let what = format!("agreement: block {} is {digest:?}, elsewhere {known:?}", block.height);
                    self.accuse(time, node, what);
                }
            }
            self.nodes[node].tip = block.height.0;
        }
        let last = blocks.last().map(block_digest);
        if certificate.vote.kind != VoteKind::Finalize || last != Some(certificate.vote.digest) {
            self.accuse(time, node, "the certificate does not finalize the committed block");
        }
        if blocks.iter().any(|block| block.epoch != certificate.vote.epoch) {
            self.accuse(time, node, format!("a certificate of epoch {} for blocks of another", certificate.vote.epoch));
        }
        self.certificate(time, node, certificate);
    }

    /// Checks that a certificate that a node stores is valid (R1).
    fn certificate(&mut self, time: u64, node: usize, certificate: &Certificate) {
        let signers: BTreeSet<u16> = certificate.signatures.iter().map(|(signer, _)| signer.0).collect();
        let bytes = vote_bytes(self.genesis_hash, &certificate.vote);
        let epoch = certificate.vote.epoch;
        let sound = certificate.signatures.iter().all(|(signer, mark)| {
            self.schedule.node(epoch, signer.0).is_some_and(|node| self.keys.verify(node, &bytes, *mark))
        });
        let members = self.schedule.of(epoch);
        let power: u128 =
            signers.iter().filter_map(|signer| members.get(usize::from(*signer))).map(|m| u128::from(m.1)).sum();
        let total: u128 = members.iter().map(|(_, power)| u128::from(*power)).sum();
        if !sound || power * 3 <= total * 2 {
            self.accuse(time, node, format!("a certificate with power {power} of {total}, signatures valid: {sound}"));
        }
    }

    /// H1, E1: checks the header of a newly finalized block against the chain below it.
    fn header(&mut self, time: u64, node: usize, block: &Block) {
        let (named, before) = (block.checkpoint, self.last.checkpoint);
        let height = named.height.0;
        let own = self.states.get(height as usize).map(|state| checkpoint(named.height, *state));
        let in_order = height == before.height.0 || height == before.height.0 + 16;
        if height >= block.height.0 || !in_order || (height > 0 && own != Some(named)) {
            self.accuse(time, node, format!("block {} has checkpoint {named:?} after {before:?}", block.height));
        }
        if !block.batches.is_empty() && block.height.0 - height.min(block.height.0) > 64 {
            self.accuse(
                time,
                node,
                format!("block {} orders batches too far above its checkpoint {height}", block.height),
            );
        }
        self.repeats = if height == before.height.0 { self.repeats + 1 } else { 0 };
        if self.repeats == OVERTIME_BLOCKS_MAX + 16 {
            self.accuse(time, node, format!("H1: {} blocks have repeated checkpoint {height}", self.repeats));
        }
        if block.time_milliseconds < self.last.time_milliseconds {
            self.accuse(time, node, format!("H4: block {} is earlier than its parent", block.height));
        }
        // Without readings, allow for the largest simulated clock error.
        let clock = self.latest_clock.unwrap_or(EPOCH_START.cast_unsigned() + time + 600_000);
        let allowed = if self.version(block.epoch) >= Some(4) { 5_000 } else { 3_600_000 };
        if block.time_milliseconds > (clock + allowed).max(self.last.time_milliseconds) {
            self.accuse(time, node, format!("H4: block {} is over {allowed} ms ahead of all clocks", block.height));
        }
        if block.epoch.0 != self.epochs() {
            let what = format!("block {} is of epoch {}, not {}", block.height, block.epoch, self.epochs());
            self.accuse(time, node, what);
        }
        let above = if block.epoch == self.last.epoch { self.last.view.0 } else { 0 };
        if block.view.0 <= above || !self.leaders.leads(block, &self.schedule) {
            let (height, view, maker) = (block.height, block.view, block.proposer);
            self.accuse(
                time,
                node,
                format!("T2: block {height} of view {view} by {maker}, which is not the leader of that view"),
            );
        }
        for what in self.boundary_violations(block) {
            self.accuse(time, node, what);
        }
        self.reports(time, node, block);
    }

    /// The version of an epoch, as signals in the chain have decided it.
    fn version(&self, epoch: Epoch) -> Option<u32> {
        self.versions.get(usize::try_from(epoch.0).ok()?).copied()
    }

    /// P1, P2: records a finalized block's version signal, and determines the next version at a cut-off.
    fn signal(&mut self, block: &Block) {
        if let Some(maker) = self.schedule.node(block.epoch, block.proposer.0) {
            self.signals.insert(maker, block.signals.0);
        }
        let ending = Epoch(self.versions.len() as u64 - 1);
        if Some(block.height) != self.schedule.cutoff(ending) {
            return;
        }
        let mut version = self.versions.last().copied().unwrap_or_default();
        // Only Byzantine validators signal nonexistent versions, and they do not have two thirds of the power.
        for candidate in version + 1..=Protocol::LATEST.version().0 {
            let agreed = [ending, ending.next()].into_iter().all(|epoch| {
                let members = self.schedule.of(epoch);
                let total: u64 = members.iter().map(|(_, power)| power).sum();
                let says = |node: &usize| self.signals.get(node).is_some_and(|signal| *signal >= candidate);
                let power: u64 = members.iter().filter(|(node, _)| says(node)).map(|(_, power)| power).sum();
                power * 3 > total * 2
            });
            if agreed {
                version = candidate;
            }
        }
        self.versions.push(version);
        let stays: BTreeSet<usize> = self.schedule.of(ending.next()).iter().map(|(node, _)| *node).collect();
        self.signals.retain(|node, _| stays.contains(node));
    }

    /// V7: checks that a finalized block's reports are valid, new, and allowed by the epoch's version.
    fn reports(&mut self, time: u64, node: usize, block: &Block) {
        let version = self.version(block.epoch).unwrap_or_default();
        if block.signals.0 < version || (version < 2 && !block.equivocations.is_empty()) {
            self.accuse(time, node, format!("block {} violates the rules of version {version}", block.height));
        }
        for report in &block.equivocations {
            self.evidence(time, node, &report.first, &report.second);
            let epoch = report.first.vote.epoch;
            let Some(signer) = self.schedule.node(epoch, report.first.signer.0) else { continue };
            let sound = [report.first, report.second]
                .iter()
                .all(|vote| self.keys.verify(signer, &vote_bytes(self.genesis_hash, &vote.vote), vote.signature));
            // A validator that was spared, because a third of the power would have been punished, may be reported in a
            // later epoch.
            let named = block.checkpoint.height.0;
            let punished = self.ledger.punished(key_of(signer)).is_some_and(|height| height <= named);
            let new = self.reported.insert((block.epoch.0, signer)) && !punished;
            let in_time = epoch <= block.epoch && epoch.0 + 2 >= block.epoch.0;
            if !sound || !new || !in_time || report.first.vote == report.second.vote {
                let what = format!("block {} reports {signer}, signed: {sound}, new: {new}: {report:?}", block.height);
                self.accuse(time, node, what);
            }
        }
    }

    /// Checks the version that an honest node runs in an epoch.
    pub fn runs(&mut self, time: u64, node: usize, epoch: Epoch, version: Version) {
        if self.version(epoch) != Some(version.0) {
            let decided = self.version(epoch);
            self.accuse(time, node, format!("version {version} in epoch {epoch}, where {decided:?} was decided"));
        }
    }

    /// The version of the last epoch that the chain has decided upon.
    pub fn last_version(&self) -> u32 {
        self.versions.last().copied().unwrap_or_default()
    }

    /// Returns a node's reputation in an epoch, in units of 1/1024.
    pub fn share(&self, epoch: Epoch, node: usize) -> u64 {
        let index = self.schedule.index(epoch, node).map(usize::from);
        let owner = index.and_then(|index| self.schedule.owners(epoch).get(index).copied());
        owner.map_or(1024, |owner| self.leaders.share(epoch, owner))
    }

    /// Byzantine validators that final blocks report.
    pub fn reported(&self) -> u64 {
        self.reported.iter().map(|(_, node)| *node).collect::<BTreeSet<_>>().len() as u64
    }

    /// Checks a block that a node executes.
    pub fn executed(&mut self, time: u64, node: usize, block: &Block, batches: &[Batch]) {
        let height = block.height.0;
        let before = std::mem::replace(&mut self.nodes[node].executed, height);
        if height != before + 1 || height > self.nodes[node].tip {
            self.accuse(
                time,
                node,
                format!("executed height {height} after {before}, finalized {}", self.nodes[node].tip),
            );
        }
        if self.chain.get(height as usize) != Some(&block_digest(block)) {
            self.accuse(time, node, format!("executed a block at {height} that is not the finalized one"));
        }
        if height == self.ledger.height() + 1 {
            self.settle(time, node, block, batches);
        }
        if batches.len() != block.batches.len() {
            self.accuse(time, node, format!("executed {} of {} batches", batches.len(), block.batches.len()));
        }
        for (digest, batch) in block.batches.iter().zip(batches) {
            if *digest != batch_digest(self.genesis_hash, batch) {
                self.accuse(time, node, format!("executed a different batch instead of {digest:?} at {height}"));
            }
            if batch.epoch > block.epoch || batch.epoch.next() < block.epoch {
                self.accuse(time, node, format!("block {height} orders a batch of epoch {}", batch.epoch));
            }
            let origin = self.schedule.node(batch.epoch, batch.origin.0);
            if !origin.is_some_and(|origin| self.keys.verify(origin, &digest.0, batch.signature)) {
                self.accuse(time, node, format!("executed a batch that its origin {} did not sign", batch.origin));
            }
            match self.batches.insert(*digest, height) {
                Some(earlier) if earlier != height => {
                    self.accuse(time, node, format!("batch {digest:?} is ordered at {earlier} and at {height}"));
                }
                _ => {}
            }
            self.payload(time, node, height, batch);
        }
    }

    /// Audits funds and validators when a block is executed for the first time.
    fn settle(&mut self, time: u64, node: usize, block: &Block, batches: &[Batch]) {
        let executed = self.ledger.execute(block_digest(block), block, batches);
        self.ledgers.push(self.ledger.hash());
        let mut found = self.audit.block(&self.ledger);
        let version = self.ledger.version(block.epoch).unwrap_or_default();
        found.extend(self.balances.block(version, block, batches, &self.ledger));
        if let Some(executed) = executed {
            found.extend(self.assets.block(version, batches, &executed, &self.ledger));
            found.extend(self.cutoffs.block(version, block, &executed, &self.ledger));
            if version >= Version(8) {
                found.extend(self.audit_allowances(block, batches, &executed));
            }
        }
        if let Some(set) = self.ledger.set_at_cutoff(block.height.0) {
            let is_bad = |node: usize| !self.honest.get(node).copied().unwrap_or(false);
            found.extend(self.audit.cutoff(set, &self.ledger, is_bad));
            self.schedule.name(set);
        }
        found.extend(self.unbonding.block(&self.ledger));
        self.leaders.count(block, &self.schedule);
        self.signal(block);
        for what in found {
            self.accuse(time, node, what);
        }
    }

    /// D8, D10: checks the block that the ledger has just executed.
    fn audit_allowances(&mut self, block: &Block, batches: &[Batch], executed: &Executed) -> Vec<String> {
        let mut found = Vec::new();
        let mut transactions = Vec::new();
        for batch in batches {
            let Some(&owner) = self.schedule.owners(batch.epoch).get(usize::from(batch.origin.0)) else { continue };
            found.extend(self.allowances.batch(address(owner), block.height.0));
            transactions.extend(ordered(batch).map(|transaction| (address(owner), transaction)));
        }

        // No simulated vote changes the minimum fee.
        let minimum_fee = self.ledger.policy().minimum_fee;
        found.extend(self.allowances.block(
            block.height.0,
            minimum_fee,
            &transactions,
            executed,
            self.ledger.allowances(),
        ));
        found
    }

    /// Checks an honest node's ledger against the reference at the same height.
    pub(crate) fn holds(&mut self, time: u64, node: usize, ledger: &Ledger) {
        let height = ledger.height();
        if self.ledgers.get(height as usize).is_some_and(|hash| *hash != ledger.hash()) {
            self.accuse(time, node, format!("its ledger differs from the reference after height {height}"));
        }
        if let Some(error) = ledger.broken() {
            self.accuse(time, node, format!("its ledger failed after height {height}: {error}"));
        }
    }

    /// Checks the validator set that an honest node read for an epoch.
    pub(crate) fn named(&mut self, time: u64, node: usize, epoch: Epoch, members: &[Member]) {
        let seats = self.schedule.of(epoch);
        let same = |(member, seat): (&Member, &(usize, u64))| (member.key, member.power.0) == (key_of(seat.0), seat.1);
        if members.len() != seats.len() || !members.iter().zip(seats.iter()).all(same) {
            self.accuse(time, node, format!("E1: uses {members:?} as the validators of epoch {epoch}, not {seats:?}"));
        }
    }

    /// Returns the ledger after the last block that any node has executed.
    pub(crate) fn ledger(&self) -> &Ledger {
        &self.ledger
    }

    pub(crate) fn assets(&self) -> &AssetAudit {
        &self.assets
    }

    /// How the validators have changed.
    pub fn turnover(&self) -> &Turnover {
        self.audit.turnover()
    }

    /// Returns true if the origin signed the batch.
    pub fn is_signed(&self, batch: &Batch) -> bool {
        let digest = batch_digest(self.genesis_hash, batch);
        let origin = self.schedule.node(batch.epoch, batch.origin.0);
        origin.is_some_and(|origin| self.keys.verify(origin, &digest.0, batch.signature))
    }

    /// D1: checks that an honest node's verdict on a batch is the one under the version of the batch's epoch.
    pub fn judged(&mut self, time: u64, node: usize, batch: &Batch, valid: bool) {
        let version = self.version(batch.epoch).unwrap_or_default();
        if valid != (self.is_signed(batch) && is_valid_payload(&batch.payload, version)) {
            self.accuse(time, node, format!("D1: a batch of version {version} is judged valid: {valid}"));
        }
    }

    /// Records the reading of an honest node's wall clock.
    pub fn clock_shows(&mut self, wall_milliseconds: u64) {
        self.latest_clock = self.latest_clock.max(Some(wall_milliseconds));
    }

    /// Returns how far the time of the last block is ahead of the true time, in milliseconds.
    pub fn ahead_milliseconds(&self, time: u64) -> i64 {
        self.last.time_milliseconds.cast_signed() - EPOCH_START - time.cast_signed()
    }

    fn payload(&mut self, time: u64, node: usize, height: u64, batch: &Batch) {
        let origin = self.schedule.node(batch.epoch, batch.origin.0).unwrap_or(usize::MAX);
        if !is_valid_payload(&batch.payload, self.version(batch.epoch).unwrap_or_default()) {
            self.accuse(time, node, format!("executed an invalid payload of {origin} at {height}"));
        }
        // A Byzantine validator may batch any payload, including those of other origins. The ledger skips duplicates.
        if !self.honest.get(origin).copied().unwrap_or(false) {
            return;
        }
        match self.payloads.get_mut(&batch.payload[..]) {
            Some(injected) if injected.origin == origin => {
                if injected.executed_at.is_none() {
                    injected.executed_at = Some(time);
                    injected.waited_blocks = height.saturating_sub(injected.height);
                }
            }
            _ => self.accuse(time, node, format!("executed a payload at {height} that no client gave to {origin}")),
        }
    }

    /// Records that a client submitted a payload to a node.
    pub fn injected(&mut self, time: u64, payload: Vec<u8>, origin: usize) {
        let height = self.height();
        let injected = Injected { origin, since: time, height, owed: true, executed_at: None, waited_blocks: 0 };
        self.payloads.insert(payload, injected);
    }

    /// Records which payloads `origin` still holds after a crash. Its other payloads no longer have to be executed.
    pub fn survived(&mut self, origin: usize, holds: &BTreeSet<Vec<u8>>) {
        for (payload, injected) in &mut self.payloads {
            injected.owed &= injected.origin != origin || holds.contains(payload);
        }
    }

    /// Records that a node returned this payload to its submitter without ordering it.
    pub fn returned(&mut self, payload: &[u8]) {
        if let Some(injected) = self.payloads.get_mut(payload) {
            injected.owed = false;
        }
    }

    /// S2: checks that everything a node has finalized, which clients may have seen, would survive a power failure.
    /// `durable` is the height that would survive.
    pub fn promised(&mut self, time: u64, node: usize, durable: u64) {
        let tip = self.tip(node);
        if durable < tip {
            self.accuse(time, node, format!("durability: {tip} is final, and only {durable} is synced"));
        }
        self.nodes[node].promised = tip;
    }

    /// Records that a node will start from another volume, so its earlier durable height no longer applies.
    pub fn starts_over(&mut self, node: usize) {
        self.nodes[node].promised = 0;
    }

    /// Checks the state from which a node starts.
    pub fn restarted(&mut self, time: u64, node: usize, tip: (u64, Digest), executed: u64) {
        let promised = self.nodes[node].promised;
        if tip.0 < promised {
            self.accuse(time, node, format!("durability: {promised} was final, after the restart {} is", tip.0));
        }
        if self.chain.get(tip.0 as usize) != Some(&tip.1) || executed > tip.0 {
            self.accuse(time, node, format!("restarted at {} (executed {executed}) off the chain", tip.0));
        }
        self.witnesses[node].restarted(tip.0);
        // The unsynced writes of a killed process are visible, but may still be lost.
        self.nodes[node] = Watched { tip: tip.0, promised, executed };
    }

    /// Checks a message that an honest node sends.
    pub fn sent(&mut self, time: u64, node: usize, message: &PeerMessage) {
        let (vote, signature) = match message {
            PeerMessage::Consensus(Message::Vote(signed))
                if self.schedule.node(signed.vote.epoch, signed.signer.0) == Some(node) =>
            {
                (signed.vote, signed.signature)
            }
            PeerMessage::Consensus(Message::Proposal(proposal)) => {
                let digest = block_digest(&proposal.block);
                let kind = VoteKind::Propose;
                (Vote { epoch: proposal.block.epoch, view: proposal.view, kind, digest }, proposal.signature)
            }
            PeerMessage::Consensus(Message::Vote(signed)) if self.is_vote_of(node, signed) => {
                return self.accuse(
                    time,
                    node,
                    format!("E1: votes in an epoch in which it is not that validator: {signed:?}"),
                );
            }
            _ => return,
        };
        if !self.keys.verify(node, &vote_bytes(self.genesis_hash, &vote), signature) {
            self.accuse(time, node, format!("sent a vote with a wrong signature: {vote:?}"));
        }
        let said = self.said.entry((node, vote.epoch.0, vote.view.0)).or_default();
        let (repeated, conflict) = (said.repeats(&vote), said.is_contradicted_by(&vote));
        said.note(&vote);
        if conflict {
            self.accuse(time, node, format!("equivocates with {vote:?}"));
        }
        let begins = |digest| self.beginnings.contains(&(vote.epoch.0, digest));
        let lack = if repeated { None } else { self.witnesses[node].lacks(&vote, begins) };
        if let Some(lack) = lack {
            self.accuse(time, node, format!("{lack}: {vote:?}"));
        }
    }

    /// S3: checks that an honest node that starts in an epoch would refuse every vote that conflicts with one it sent
    /// in that epoch.
    pub fn remembers(&mut self, time: u64, node: usize, epoch: Epoch, would_sign: impl Fn(&Vote) -> bool) {
        let views = self.said.range((node, epoch.0, 0)..=(node, epoch.0, u64::MAX));
        let allowed = views.flat_map(|((.., view), said)| said.equivocations(epoch, View(*view))).find(would_sign);
        if let Some(vote) = allowed {
            self.accuse(time, node, format!("S3: would equivocate with {vote:?}"));
        }
    }

    /// Checks evidence that a node reports.
    pub fn evidence(&mut self, time: u64, node: usize, first: &SignedVote, second: &SignedVote) {
        let signer = self.schedule.node(first.vote.epoch, first.signer.0).unwrap_or(usize::MAX);
        if first.signer != second.signer
            || first.vote.epoch != second.vote.epoch
            || self.honest.get(signer).copied().unwrap_or(true)
        {
            self.accuse(time, node, format!("evidence against honest node {signer}: {first:?} {second:?}"));
        }
    }

    /// Turns of each owner's validator since the genesis.
    pub fn turns(&self) -> Vec<Turns> {
        let owners = self.leaders.all_turns.keys().next_back().map_or(0, |last| last + 1);
        (0..owners).map(|owner| self.leaders.all_turns.get(&owner).copied().unwrap_or_default()).collect()
    }

    /// Returns the mean virtual milliseconds from a payload's arrival to its execution. If `after` is given, only
    /// payloads that arrived at least [`SETTLING`] later count.
    pub fn payload_milliseconds(&self, after: Option<u64>) -> f64 {
        let from = after.map_or(0, |after| after + SETTLING);
        let executed = self.payloads.values().filter_map(|payload| Some((payload.since, payload.executed_at?)));
        let waits: Vec<u64> = executed.filter(|(since, _)| *since >= from).map(|(since, at)| at - since).collect();
        waits.iter().sum::<u64>() as f64 / waits.len().max(1) as f64
    }

    /// D6: returns the largest number of blocks from an honest payload's arrival to the block that orders it.
    pub fn longest_wait_blocks(&self) -> u64 {
        self.payloads.values().map(|payload| payload.waited_blocks).max().unwrap_or_default()
    }

    /// Returns the honest nodes that have not executed up to `height`, and the number of required payloads that no node
    /// has executed.
    pub fn lagging(&self, height: u64) -> (Vec<(usize, u64)>, usize) {
        let honest = |node: &usize| self.honest[*node];
        let nodes = (0..self.nodes.len()).filter(honest).map(|node| (node, self.nodes[node].executed));
        let owed = self.payloads.values().filter(|payload| payload.owed && payload.executed_at.is_none()).count();
        (nodes.filter(|(_, executed)| *executed < height).collect(), owed)
    }

    /// Payloads of honest nodes executed.
    pub fn payloads_executed(&self) -> u64 {
        self.payloads.values().filter(|payload| payload.executed_at.is_some()).count() as u64
    }
}
