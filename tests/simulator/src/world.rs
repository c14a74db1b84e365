//! The simulation loop: takes the earliest event, runs it, and schedules its consequences.

use std::sync::Arc;

use bizra_driver::wire::PeerMessage;
use bizra_driver::{Change, Destination, DiskError, Halt, Input, Output, Signing, Unverified};
use bizra_simplex::block::CHECKPOINT_LAG_MAX;
use bizra_simplex::types::Digest;
use bizra_simplex::{Block, Message, Protocol, Record, VoteKind};
use bytes::Bytes;

use crate::adversary::{Adversary, Sends};
use crate::assets::Coverage;
use crate::audit::Turnover;
use crate::disk::Failure;
use crate::faults::{Fault, Faults};
use crate::keys::KeyBook;
use crate::leaders::Turns;
use crate::links::{Link, Transit};
use crate::network::{Network, Order};
use crate::node::Node;
use crate::oracle::{Oracle, Violation};
use crate::owners::Owners;
use crate::payloads::accepts;
use crate::queue::{Queue, Scheduled};
use crate::random::{Random, fold, fold_bytes};
use crate::reversion::Reversion;
use crate::scenario::{Ending, Scenario};
use crate::store::Store;

/// The number of slow snapshots per thousand.
const SLOW_SNAPSHOTS: u64 = 100;

/// The virtual milliseconds after the fault phase within which all pending work must be complete. It allows for several
/// consecutive Byzantine leaders at the capped timeout of 8 s.
pub const LIVENESS_BOUND: u64 = 60_000;

/// Blocks that every honest node must finalize and execute after the end of faults.
pub const LIVENESS_BLOCKS: u64 = 5;

/// The maximum number of future views for which the specification lets a node keep votes (R4).
const FUTURE_VIEWS_KEPT: u64 = 64;

/// The number of turns after which a run is aborted. Endless messaging between honest nodes is a violation.
const STEPS_MAX: u64 = 2_000_000;

/// Whether events are printed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trace {
    /// Events are only hashed.
    Off,
    /// Each event is printed as one line on standard output.
    Print,
}

/// The result of one run.
#[derive(Clone, Debug)]
pub struct Report {
    /// The seed.
    pub seed: u64,
    /// The violated invariants.
    pub violations: Vec<Violation>,
    /// Hash over every event.
    pub hash: u64,
    /// Turns of drivers.
    pub steps: u64,
    /// Blocks finalized.
    pub blocks: u64,
    /// Finalized blocks that order batches.
    pub loaded_blocks: u64,
    /// Epochs ended.
    pub epochs: u64,
    /// Those of them that ended at an early cut-off.
    pub early_epochs: u64,
    /// Checkpoints at which a change waited, because its owner's budget was exhausted.
    pub unpaid_checkpoints: u64,
    /// Payloads of clients executed.
    pub payloads: u64,
    /// Equivocations of Byzantine validators that were detected.
    pub evidence: u64,
    /// Byzantine validators that final blocks report.
    pub reported: u64,
    /// Activations of a newer version of the protocol.
    pub activations: u64,
    /// How validators changed.
    pub turnover: Turnover,
    /// The cases that the traders' transactions covered.
    pub assets: Coverage,
    /// Virtual milliseconds.
    pub virtual_milliseconds: u64,
    /// Virtual milliseconds from the end of the fault phase until all pending work was complete.
    pub recovery_milliseconds: u64,
    /// Frames that honest nodes sent.
    pub frames: u64,
    /// A Byzantine validator's driver halted, because its signing record disagreed with what it had signed.
    pub exposed: bool,
    /// Signatures that honest nodes verified.
    pub checks: u64,
    /// The largest number of unfinalized blocks that an honest node holds at the end.
    pub blocks_kept: u64,
    /// Turns of each owner's validator.
    pub turns: Vec<Turns>,
    /// Mean virtual milliseconds from a payload's arrival until it was executed.
    pub payload_milliseconds: f64,
    /// The largest number of blocks from an honest payload's arrival to the block that orders it.
    pub longest_wait_blocks: u64,
    /// The largest number of unordered batches that an honest node held.
    pub batches_kept: usize,
    /// How far the time of the last block is ahead of the true time, in milliseconds.
    pub ahead_milliseconds: i64,
    /// Faults injected.
    pub faults: Faults,
}

/// The complete state of one run.
pub struct World {
    pub(crate) scenario: Scenario,
    pub(crate) random: Random,
    pub(crate) now: u64,
    pub(crate) queue: Queue,
    pub(crate) network: Network,
    pub(crate) links: Vec<Link>,
    pub(crate) nodes: Vec<Node>,
    pub(crate) oracle: Oracle,
    pub(crate) faults: Faults,
    pub(crate) trace: Trace,
    pub(crate) hash: u64,
    pub(crate) steps: u64,
    pub(crate) evidence: u64,
    frames: u64,
    batches_kept: usize,
    exposed: bool,
    pub(crate) payloads: u64,
    /// Whether clients are currently sending. They alternate between sending and pausing.
    pub(crate) clients_busy: bool,
    pub(crate) healed: bool,
    /// The node that will next start with stale state.
    pub(crate) behind: Option<usize>,
    /// The node whose incoming messages are blocked for a while as soon as it may sign.
    pub(crate) deafens: Option<usize>,
    /// The node whose volume has been copied.
    pub(crate) copied: Option<usize>,
    /// The owners, which request validator changes.
    pub(crate) owners: Owners,
    /// The last phase of the run, once it has begun.
    pub(crate) reversion: Option<Reversion>,
}

impl World {
    /// Creates the initial state of a run.
    pub fn new(mut scenario: Scenario, trace: Trace) -> Self {
        scenario.schedule = scenario.schedule.fresh_copy();
        let mut random = Random::new(scenario.seed);
        let book = KeyBook::new(&mut random, scenario.nodes());
        let genesis_hash = Digest([(scenario.seed % 251) as u8; 32]);
        let genesis = Block::genesis(genesis_hash, 1_000);
        let count = scenario.nodes();
        let (mut nodes, mut upgrades) = (Vec::with_capacity(count), Vec::new());
        for index in 0..count {
            let (book, schedule) = (Arc::clone(&book), &scenario.schedule);
            let mut node = Node::new(index, &scenario, Arc::clone(&book), &genesis, genesis_hash);
            if let Some(binary) = scenario.upgrades.get(index).copied().flatten() {
                node.install(schedule.first());
                upgrades.push((index, binary));
            }
            node.adversary = scenario
                .behaviors(index)
                .map(|behaviors| Adversary::new(index, count, book, schedule.clone(), genesis_hash, behaviors));
            nodes.push(node);
        }
        let honest = nodes.iter().map(|node| node.adversary.is_none()).collect();
        let oracle = Oracle::new(scenario.schedule.clone(), honest, book, genesis_hash, &genesis);
        let mut network = Network::new(count, scenario.conditions);
        network.low_latency_node = scenario.low_latency_node;
        let mut faults = Faults::default();
        scenario.skews.iter().filter(|skew| **skew != 0).for_each(|_| faults.count(Fault::ClockSkew));
        scenario.drifts.iter().filter(|drift| **drift != 0).for_each(|_| faults.count(Fault::ClockDrift));
        let mut queue = Queue::default();
        for (node, at) in upgrades {
            queue.push(at, Scheduled::Upgrade { node });
        }
        Self {
            scenario,
            random,
            now: 0,
            queue,
            network,
            links: (0..count).map(|_| Link::default()).collect(),
            nodes,
            oracle,
            faults,
            trace,
            hash: 0,
            steps: 0,
            evidence: 0,
            frames: 0,
            batches_kept: 0,
            exposed: false,
            payloads: 0,
            clients_busy: true,
            healed: false,
            behind: None,
            deafens: None,
            copied: None,
            owners: Owners::default(),
            reversion: None,
        }
    }

    /// Runs the scenario to its end.
    pub fn run(mut self) -> Report {
        for node in 0..self.nodes.len() {
            let delay = self.random.below(300);
            self.schedule(delay, Scheduled::Restart { node });
            if self.nodes[node].adversary.is_some() {
                self.schedule(delay, Scheduled::Attack { node });
                if let Some(at) = self.scenario.honest_from {
                    self.schedule_at(at, Scheduled::Repentance { node });
                }
            }
        }
        self.schedule(500, Scheduled::Payload);
        if !self.scenario.disruptions.is_empty() {
            self.schedule(1_000, Scheduled::Disruption);
        }
        self.run_until(self.scenario.heal_at);
        self.heal();
        let healed_at = self.now;
        let target = self.oracle.height() + LIVENESS_BLOCKS;
        let mut converged = false;
        while !converged && self.now < healed_at + self.scenario.liveness_bound && self.oracle.violations().is_empty() {
            self.run_until(self.now + 250);
            let (lagging, owed) = self.oracle.lagging(target);
            converged = lagging.is_empty() && owed == 0 && self.unreported().is_none();
        }
        if !converged && self.oracle.violations().is_empty() {
            let (lagging, owed) = self.oracle.lagging(target);
            for (node, executed) in lagging {
                let tip = self.oracle.tip(node);
                let what = format!("liveness: finalized {tip}, executed {executed}, but {target} was due");
                self.oracle.accuse(self.now, node, what);
            }
            if let Some((node, what)) = self.unreported() {
                self.oracle.accuse(self.now, node, what);
            }
            if owed > 0 {
                self.oracle.accuse(self.now, 0, format!("liveness: {owed} payloads were never executed"));
            }
        }

        let report = self.report(healed_at);
        if self.scenario.ending == Ending::Convergence || !report.violations.is_empty() {
            return report;
        }
        let violations = self.revert_nodes();
        Report { violations, hash: fold(report.hash, self.hash), faults: self.faults, ..report }
    }

    fn report(&self, healed_at: u64) -> Report {
        let honest = || self.nodes.iter().filter(|node| node.adversary.is_none());
        let kept = honest().filter_map(|node| Some(node.driver.as_ref()?.core().best_tip().2 as u64));
        Report {
            frames: self.frames,
            exposed: self.exposed,
            checks: honest().map(Node::signatures_checked).sum(),
            blocks_kept: kept.max().unwrap_or_default(),
            turns: self.oracle.turns(),
            payload_milliseconds: self.oracle.payload_milliseconds(self.scenario.honest_from),
            longest_wait_blocks: self.oracle.longest_wait_blocks(),
            batches_kept: self.batches_kept,
            ahead_milliseconds: self.oracle.ahead_milliseconds(self.now),
            seed: self.scenario.seed,
            violations: self.oracle.violations().to_vec(),
            hash: fold(self.hash, self.oracle.height()),
            steps: self.steps,
            blocks: self.oracle.height(),
            loaded_blocks: self.oracle.loaded(),
            epochs: self.oracle.epochs(),
            early_epochs: self.oracle.early_epochs(),
            unpaid_checkpoints: self.oracle.unpaid_checkpoints(),
            payloads: self.oracle.payloads_executed(),
            evidence: self.evidence,
            reported: self.oracle.reported(),
            turnover: self.oracle.turnover().clone(),
            assets: self.oracle.assets().coverage.clone(),
            activations: u64::from(self.oracle.last_version() - self.scenario.schedule.first().version().0),
            virtual_milliseconds: self.now,
            recovery_milliseconds: self.now - healed_at,
            faults: self.faults.clone(),
        }
    }

    /// V7: returns an honest validator that holds an equivocation that the chain does not report.
    fn unreported(&self) -> Option<(usize, String)> {
        let knowing = |(index, node): (usize, &Node)| {
            let driver = node.driver.as_ref().filter(|_| node.adversary.is_none() && node.is_validator())?;
            let now = driver.core().config().epoch;
            let tells = driver.core().config().protocol >= Protocol::V2;
            let (key, epoch) = driver
                .evidence()
                .find(|(key, _)| tells && !node.disk.with(|store| store.ledger.is_reported(*key, now)))?;
            Some((index, format!("liveness: the equivocation of {key:?} in epoch {epoch} was never reported")))
        };
        self.nodes.iter().enumerate().find_map(knowing)
    }

    pub(crate) fn schedule(&mut self, delay: u64, scheduled: Scheduled) {
        self.schedule_at(self.now + delay, scheduled);
    }

    fn schedule_at(&mut self, time: u64, scheduled: Scheduled) {
        self.queue.push(time, scheduled);
    }

    pub(crate) fn note(&mut self, code: u64, node: usize, detail: u64) {
        for number in [self.now, code, node as u64, detail] {
            self.hash = fold(self.hash, number);
        }
    }

    pub(crate) fn say(&self, node: usize, what: impl FnOnce() -> String) {
        if self.trace == Trace::Print {
            println!("{:>7} {node} {}", self.now, what());
        }
    }

    pub(crate) fn run_until(&mut self, end: u64) {
        while self.oracle.violations().is_empty()
            && let Some((time, scheduled)) = self.queue.pop(end)
        {
            self.now = time;
            self.happen(scheduled);
        }
        self.now = self.now.max(end);
    }

    fn happen(&mut self, scheduled: Scheduled) {
        match scheduled {
            Scheduled::Frame(transit) => self.enter_link(transit),
            Scheduled::Link { node } => self.advance_link(node),
            Scheduled::RepairLink { node } => self.links[node].repair(),
            Scheduled::Wake { node, incarnation } => {
                let sleeper = &mut self.nodes[node];
                if sleeper.incarnation == incarnation && sleeper.wake == Some(self.now) {
                    sleeper.wake = None;
                    self.note(2, node, 0);
                    self.give(node, Input::Tick);
                }
            }
            Scheduled::Turn { node } => {
                self.nodes[node].turn_scheduled = false;
                self.turn(node);
            }
            Scheduled::Release { node } => {
                if self.nodes[node].busy == Some(self.now) {
                    self.nodes[node].busy = None;
                    self.nodes[node].disk.synced();
                    let output = std::mem::take(&mut self.nodes[node].pending);
                    self.release(node, output);
                    self.turn(node);
                }
            }
            Scheduled::Verified { node, incarnation, batch: Unverified { digest, batch, protocol } } => {
                // Check what the production verifier checks: the origin's signature and the transactions.
                if self.nodes[node].incarnation == incarnation {
                    let valid = self.oracle.is_signed(&batch) && accepts(&batch.payload, protocol);
                    if self.nodes[node].adversary.is_none() {
                        self.oracle.judged(self.now, node, &batch, valid);
                    }
                    self.give(node, Input::BatchVerified(digest, batch, valid));
                }
            }
            Scheduled::Execute { node, incarnation } if self.nodes[node].incarnation == incarnation => {
                self.execute(node);
            }
            Scheduled::Seal { node, incarnation } if self.nodes[node].incarnation == incarnation => self.seal(node),
            Scheduled::Snapshot { node, incarnation, cutoff } => {
                if self.nodes[node].incarnation == incarnation && self.nodes[node].is_up() {
                    self.note(10, node, cutoff.0);
                    self.nodes[node].disk.make_snapshot(cutoff);
                    self.give(node, Input::Tick);
                }
            }
            Scheduled::Restart { node } => self.start(node),
            Scheduled::PowerLoss { node } => self.crash(node),
            Scheduled::Kill { node } => self.kill(node),
            Scheduled::Upgrade { node } => self.upgrade(node),
            Scheduled::Reconnect => self.network.reconnect(),
            Scheduled::Deafen { node } => self.deafen(node),
            Scheduled::OldVolume { node } if self.copied == Some(node) && !self.healed => self.old_volume(node),
            Scheduled::OldVolume { .. } | Scheduled::Execute { .. } | Scheduled::Seal { .. } => {}
            Scheduled::Disruption => self.disrupt(),
            Scheduled::Payload => self.inject(),
            Scheduled::Order => self.order(),
            Scheduled::HostileChange => self.hostile_change(),
            Scheduled::Expulsion => self.expel(),
            Scheduled::HostileRequest => self.hostile_request(),
            Scheduled::TraderRequest => self.trader_request(),
            Scheduled::Repentance { node } => {
                if let Some(adversary) = &mut self.nodes[node].adversary {
                    adversary.become_honest();
                }
            }
            Scheduled::Attack { node } => {
                if self.nodes[node].adversary.as_ref().is_some_and(|adversary| adversary.forgets(&mut self.random)) {
                    self.faults.count(Fault::Amnesia);
                    self.nodes[node].forget_everything();
                    self.schedule(10, Scheduled::Restart { node });
                }
                if let Some(adversary) = &mut self.nodes[node].adversary {
                    let sends = adversary.act(&mut self.random, &mut self.faults);
                    self.transmit(node, sends);
                    let delay = self.random.between(50, 500);
                    self.schedule(delay, Scheduled::Attack { node });
                }
            }
        }
    }

    pub(crate) fn deliver(&mut self, &Transit { from, to, incarnation, ref frame, .. }: &Transit) {
        // With a single connection, queued frames are sent in order over the next connection. With many connections,
        // they are lost.
        let is_lost = self.network.conditions.order == Order::Mixed && self.nodes[to].incarnation != incarnation;
        if is_lost || !self.nodes[to].is_up() {
            return;
        }
        self.note(1, to, fold_bytes(from as u64, frame));
        let Ok(mut message) = PeerMessage::decode(frame.clone()) else { return };
        self.say(to, || format!("<- {from} {message:?}"));
        let is_from_accomplice = self.nodes[from].adversary.is_some();
        if let Some(adversary) = &mut self.nodes[to].adversary {
            let sends = adversary.hear(&mut self.random, &mut self.faults, frame, &message, is_from_accomplice);
            message = Adversary::hears(message);
            self.transmit(to, sends);
        }
        // Messages that arrive together are handled in one turn, as in the production runtime.
        self.nodes[to].inbox.push(Input::Message(from as u16, message));
        if !std::mem::replace(&mut self.nodes[to].turn_scheduled, true) {
            self.schedule(0, Scheduled::Turn { node: to });
        }
    }

    pub(crate) fn give(&mut self, node: usize, input: Input) {
        self.nodes[node].inbox.push(input);
        self.turn(node);
    }

    /// Runs a turn for a node's waiting inputs, unless the node is busy.
    fn turn(&mut self, node: usize) {
        if self.nodes[node].busy.is_some() || self.nodes[node].inbox.is_empty() {
            return;
        }
        self.note_lost_votes(node);
        if let Some(result) = self.nodes[node].turn(self.now) {
            self.steps += 1;
            if self.steps == STEPS_MAX {
                self.oracle.accuse(self.now, node, format!("liveness: {STEPS_MAX} turns without completing the run"));
            }
            self.after_turn(node, result);
        }
    }

    pub(crate) fn start(&mut self, node: usize) {
        if self.nodes[node].is_up() {
            return;
        }
        let (height, digest, executed) = self.nodes[node].disk.with(Store::tip);
        self.note(3, node, height.0);
        self.say(node, || format!("starts at {height}, executed {executed}"));
        if self.nodes[node].adversary.is_none() {
            self.oracle.restarted(self.now, node, (height.0, digest), executed.0);
            if let Some(vote) = self.nodes[node].unfounded_vote() {
                self.oracle.accuse(self.now, node, format!("V2: recorded {vote:?} but lost its notarization"));
            }
        }
        if self.behind.take_if(|behind| *behind == node).is_some() && self.random.chance(700) {
            let delay = self.random.between(0, 700);
            if delay.is_multiple_of(2) {
                self.schedule(delay, Scheduled::Deafen { node });
            } else {
                self.deafens = Some(node);
            }
        }
        let result = self.nodes[node].start(self.now);
        self.after_turn(node, result);
    }

    fn after_turn(&mut self, node: usize, result: Result<Output, Halt>) {
        let honest = self.nodes[node].adversary.is_none();
        let seen = self.nodes[node].disk.take_seen();
        let named = self.nodes[node].disk.take_named();
        if honest {
            self.oracle.clock_shows(self.nodes[node].wall(self.now));
            self.oracle.committed(self.now, node, &seen);
            for (epoch, members) in named {
                self.oracle.named(self.now, node, epoch, &members);
            }
            if let Some(driver) = &self.nodes[node].driver {
                let config = driver.core().config();
                self.oracle.runs(self.now, node, config.epoch, config.protocol.version());
                if self.deafens == Some(node) && driver.signing() == Signing::Allowed {
                    self.deafen(node);
                }
            }
            if seen.iter().any(|change| matches!(change, Change::Forget(_))) {
                self.note_held(node);
            }
            self.check_memory(node);
        } else {
            self.misuse_certificates(node, &seen);
        }
        self.make_snapshots(node);
        let syncs = self.nodes[node].disk.take_syncs();
        if honest {
            self.check_bounds(node);
        }
        self.check_reversion(node, &result);
        match result {
            Ok(output) => {
                if honest {
                    self.check_stages(node);
                    self.check_lost_blocks(node, &output);
                }
                let slow = self.now < self.nodes[node].slow_until;
                let longest = if slow { self.nodes[node].slow_milliseconds } else { 2 };
                let delay: u64 = (0..syncs).map(|_| self.random.between(0, longest)).sum();
                if delay == 0 {
                    // A turn without a sync may depend on unsynced writes of a killed process.
                    if syncs > 0 {
                        self.nodes[node].disk.synced();
                    }
                    self.release(node, output);
                } else {
                    self.nodes[node].pending = output;
                    self.busy_until(node, self.now + delay);
                }
            }
            Err(Halt::Disk(DiskError::Failed(_))) => {
                // After a failed write, the data in flight may or may not be on disk, as after a crash (S2).
                self.faults.count(match self.nodes[node].disk.take_failure() {
                    Some(Failure::Write) => Fault::WriteError,
                    Some(Failure::Read) => Fault::ReadError,
                    Some(Failure::Power) | None => Fault::CrashInCommit,
                });
                self.lose_power(node);
            }
            Err(Halt::SignedElsewhere(..)) if self.reversion.is_some() => self.nodes[node].stop(),
            Err(Halt::SignedElsewhere(..)) if self.nodes[node].disk.put_back() => {
                // S5 detected the old copy, because peers have seen a vote that it lacks. The real volume is restored.
                self.nodes[node].stop();
                // The blocks and payloads that it received in the meantime were on the discarded copy.
                self.oracle.starts_over(node);
                self.note_held(node);
                self.schedule(500, Scheduled::Restart { node });
            }
            Err(Halt::UpgradeRequired { epoch, needed, supported }) if honest => {
                // P3: the node waits for its upgrade. The payloads that it received last may never be sent.
                self.faults.count(Fault::OldBinary);
                self.note(9, node, epoch.0);
                self.say(node, || format!("stops: epoch {epoch} needs version {needed}, supports {supported}"));
                if supported >= needed || supported != self.nodes[node].supported().version() {
                    self.oracle.accuse(
                        self.now,
                        node,
                        format!("stopped at version {needed} although it supports {supported}"),
                    );
                }
                self.oracle.runs(self.now, node, epoch, needed);
                self.nodes[node].stop();
                self.note_held(node);
            }
            Err(Halt::Diverged(height)) if self.nodes[node].disk.divergence() == Some(height) => {
                self.nodes[node].disk.set_divergence(None);
                self.stop(node);
                self.schedule(10, Scheduled::Restart { node });
            }
            Err(halt) if honest => {
                self.oracle.accuse(self.now, node, format!("an honest node stopped: {halt}"));
                self.nodes[node].stop();
            }
            // The Byzantine validator's driver halted because of its own faults. The adversary continues without it.
            Err(_) => {
                self.exposed = true;
                self.nodes[node].stop();
            }
        }
    }

    /// Lets an adversary react to the certificates of its driver's turn.
    fn misuse_certificates(&mut self, node: usize, changes: &[Change]) {
        for change in changes {
            if let Change::Record(Record::Certificate(certificate)) = change
                && let Some(adversary) = &mut self.nodes[node].adversary
            {
                let sends = adversary.certified(&mut self.random, &mut self.faults, certificate);
                self.transmit(node, sends);
            }
        }
    }

    /// Starts the snapshots of newly sealed eras. A slow snapshot models a large state and is slow on all nodes.
    fn make_snapshots(&mut self, node: usize) {
        let begun = self.nodes[node].snapshots;
        let wanted = self.nodes[node].disk.with(Store::snapshots_to_make);
        for cutoff in wanted.into_iter().filter(|cutoff| Some(*cutoff) > begun) {
            self.nodes[node].snapshots = Some(cutoff);
            let era = self.scenario.schedule.blocks().map_or(0, |blocks| cutoff.0 / blocks - 1);
            // Use a separate generator, so that all nodes draw the same values.
            let random = &mut Random::new(self.scenario.seed ^ (era << 32) ^ 0x5a4b_5107);
            let slow = !self.healed && random.chance(SLOW_SNAPSHOTS);
            // Older versions drop validators that still vote when several cut-offs pass. With the shortest epochs, that
            // many cut-offs fit within the allowed checkpoint lag.
            let version = self.nodes[node].disk.with(|store| Some(store.ledger.set_at_cutoff(cutoff.0)?.version));
            let is_new = version >= Some(Protocol::V3.version().0);
            let slow = slow && (is_new || self.scenario.schedule.blocks() >= Some(CHECKPOINT_LAG_MAX));
            let longest = if is_new { 16_000 } else { 8_000 };
            let delay = if slow { random.between(4_000, longest) } else { random.between(0, 100) };
            if slow {
                self.faults.count(Fault::SlowSnapshot);
            }
            let incarnation = self.nodes[node].incarnation;
            self.schedule(delay, Scheduled::Snapshot { node, incarnation, cutoff });
        }
    }

    pub(crate) fn busy_until(&mut self, node: usize, time: u64) {
        let until = self.nodes[node].busy.map_or(time, |busy| busy.max(time));
        self.nodes[node].busy = Some(until);
        self.schedule_at(until, Scheduled::Release { node });
    }

    /// Releases a turn's output, now that it is durable.
    fn release(&mut self, node: usize, output: Output) {
        let Output { sends, verify, execute, wake, returned, evidence, blamed, attested: _ } = output;
        if self.nodes[node].adversary.is_none() {
            for payload in &returned {
                self.oracle.returned(payload);
            }
            self.oracle.promised(self.now, node, self.nodes[node].disk.durable_height());
            for (_, message) in &sends {
                self.oracle.sent(self.now, node, message);
                self.check_bodies(node, message);
            }
            for (first, second) in &evidence {
                self.evidence += 1;
                self.may_report(*first, *second);
                self.oracle.evidence(self.now, node, first, second);
            }
            for culprit in blamed.into_iter().map(usize::from) {
                if self.nodes[culprit].adversary.is_none() {
                    self.oracle.accuse(
                        self.now,
                        node,
                        format!("blames honest node {culprit} for an invalid batch or signature"),
                    );
                }
            }
        }
        let mut frames = if let Some(adversary) = &mut self.nodes[node].adversary {
            let sends = adversary.twist(&mut self.random, &mut self.faults, sends);
            self.transits(node, sends)
        } else {
            let frames = self.frames(node, &sends);
            self.frames += frames.len() as u64;
            frames
        };
        if self.nodes[node].dies_sending && frames.len() > 1 {
            frames.truncate(self.random.index(frames.len()));
            self.route(frames);
            self.faults.count(Fault::CrashInSend);
            return self.crash(node);
        }
        self.route(frames);
        self.dispatch(node, execute);
        let incarnation = self.nodes[node].incarnation;
        for batch in verify {
            let delay = self.random.between(0, 5);
            self.schedule(delay, Scheduled::Verified { node, incarnation, batch });
        }
        if let Some(wake) = wake {
            let at = self.nodes[node].moment(wake.0).max(self.now + 1);
            if self.nodes[node].wake.replace(at) != Some(at) {
                self.schedule_at(at, Scheduled::Wake { node, incarnation });
            }
        }
    }

    /// R4: checks that a node keeps votes only for a bounded number of future views, and records its batches.
    fn check_bounds(&mut self, node: usize) {
        let Some(driver) = &self.nodes[node].driver else { return };
        self.batches_kept = self.batches_kept.max(driver.unordered_batches());
        let (view, kept) = (driver.core().view().0, driver.core().highest_view_kept().0);
        if kept > view + FUTURE_VIEWS_KEPT {
            self.oracle.accuse(self.now, node, format!("R4: keeps votes of view {kept} in view {view}"));
        }
    }

    /// S3: checks a core as soon as it is restored from the signing record. A random run would rarely bring it back to
    /// a view in which it has voted.
    fn check_memory(&mut self, node: usize) {
        let Node { driver: Some(driver), disk, examined, .. } = &mut self.nodes[node] else { return };
        let epoch = driver.core().config().epoch;
        // An old copy is exempt, because it learns of its later votes from peers (S5).
        if examined.replace(epoch) != Some(epoch) && !disk.is_old() {
            self.oracle.remembers(self.now, node, epoch, |vote| driver.core().safety().may_sign(vote));
        }
    }

    /// D2: checks that a node that votes for a block has all its bodies synced to disk, and that it
    /// notarizes only what it has sealed (H1).
    fn check_bodies(&mut self, node: usize, message: &PeerMessage) {
        let PeerMessage::Consensus(Message::Vote(signed)) = message else { return };
        let Some(driver) = &self.nodes[node].driver else { return };
        if !matches!(signed.vote.kind, VoteKind::Notarize | VoteKind::Finalize) {
            return;
        }
        let block = driver.core().block(signed.vote.digest);
        if let Some(digest) = block.and_then(|block| self.nodes[node].disk.lacks(block)) {
            self.oracle.accuse(self.now, node, format!("voted {:?} without {digest:?} on disk", signed.vote));
        }
        let is_unsealed = |block: &Block| block.checkpoint.height > self.nodes[node].disk.with(Store::sealed);
        if signed.vote.kind == VoteKind::Notarize && block.is_some_and(is_unsealed) {
            self.oracle.accuse(self.now, node, format!("H1: voted {:?} before sealing its checkpoint", signed.vote));
        }
    }

    fn frames(&self, from: usize, sends: &[(Destination, PeerMessage)]) -> Vec<Transit> {
        let driver = self.nodes[from].driver.as_ref().filter(|_| !self.network.always_pushes);
        let mut frames = Vec::new();
        for (to, message) in sends {
            self.say(from, || format!("-> {to:?} {message:?}"));
            let frame = message.encode();
            match to {
                Destination::All => {
                    let is_push = matches!(message, PeerMessage::Batch(_));
                    let gets = |to: &usize| !is_push || driver.is_none_or(|driver| driver.pushes_to(*to as u16));
                    let all = (0..self.nodes.len()).filter(gets).filter_map(|to| self.transit(from, to, frame.clone()));
                    frames.extend(all.map(|transit| Transit { is_push, ..transit }));
                }
                Destination::One(to) => frames.extend(self.transit(from, usize::from(*to), frame)),
            }
        }
        frames
    }

    fn transit(&self, from: usize, to: usize, frame: Bytes) -> Option<Transit> {
        let incarnation = self.nodes.get(to).filter(|_| to != from)?.incarnation;
        Some(Transit { from, to, incarnation, frame, is_push: false })
    }

    fn transits(&self, from: usize, sends: Sends) -> Vec<Transit> {
        sends.into_iter().filter_map(|(to, frame)| self.transit(from, to, frame)).collect()
    }

    fn transmit(&mut self, from: usize, sends: Sends) {
        self.route(self.transits(from, sends));
    }

    fn route(&mut self, transits: Vec<Transit>) {
        for transit in transits {
            let arrivals = self.network.route(&mut self.random, &mut self.faults, self.now, transit.from, transit.to);
            for arrival in arrivals.into_iter().flatten() {
                self.schedule_at(arrival, Scheduled::Frame(transit.clone()));
            }
        }
    }
}
