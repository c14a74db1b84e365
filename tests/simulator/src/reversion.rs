//! The last phase of a run: any subset of the honest nodes is reverted to snapshots of their volumes (S5).
//!
//! Reverted validators with a third of the power can fork the chain, so the oracle is suspended. These rules remain:
//!
//! * A node that has received one of its lost votes never runs again, not even after a restart without witnesses.
//! * A validator does receive such a vote if a node that was not reverted holds one as the highest of its key.
//! * No node stops with `SignedElsewhere` unless it has lost a vote.

use std::collections::{BTreeMap, BTreeSet};

use bizra_driver::signing_record::SigningRecord;
use bizra_driver::wire::PeerMessage;
use bizra_driver::{Halt, Input, Output};
use bizra_simplex::types::Epoch;
use bizra_simplex::{Certificate, Message, SignedVote, Vote};

use crate::faults::Fault;
use crate::oracle::Violation;
use crate::queue::Scheduled;
use crate::schedule::key_of;
use crate::world::World;

/// The virtual milliseconds between two payloads while the chain runs on after the snapshots.
const PAYLOAD_INTERVAL: u64 = 100;

/// The virtual milliseconds in which a validator must learn of a lost vote. It asks its peers every ten seconds.
const DETECTION_BOUND: u64 = 20_000;

/// The reverted nodes, and the violations of the rules above.
#[derive(Default)]
pub(crate) struct Reversion {
    nodes: BTreeMap<usize, RevertedNode>,
    violations: Vec<Violation>,
}

struct RevertedNode {
    /// The votes that its key signed after the snapshot.
    lost_votes: BTreeSet<Vote>,
    /// The first of them that it received while its record lacked it.
    received: Option<Vote>,
}

impl World {
    /// Runs the phase, and returns its violations.
    pub(crate) fn revert_nodes(&mut self) -> Vec<Violation> {
        let nodes = self.choose_nodes_to_revert();
        for node in &nodes {
            self.nodes[*node].disk.copy();
        }
        for _ in 0..self.random.between(1, 40) {
            let origin = self.random.index(self.nodes.len());
            self.inject_at(origin, &[]);
            self.run_until(self.now + PAYLOAD_INTERVAL);
        }
        if !self.oracle.violations().is_empty() {
            return self.oracle.violations().to_vec();
        }

        self.oracle.suspend();
        self.faults.count(if self.is_quorum_without(&nodes) {
            Fault::RevertedMinority
        } else {
            Fault::RevertedTogether
        });
        let reverted = nodes.iter().map(|node| (*node, self.revert(*node))).collect();
        self.reversion = Some(Reversion { nodes: reverted, violations: Vec::new() });

        // Without witnesses, a reverted quorum starts to sign again, and must stop when they return.
        let isolation = if self.random.chance(500) { self.random.between(100, 4_000) } else { 0 };
        self.start_isolated(&nodes, isolation);
        self.await_detection(&nodes);
        self.start_isolated(&nodes, 500);

        self.reversion.take().map_or_default(|reversion| reversion.violations)
    }

    /// Chooses a random subset, which is often large.
    fn choose_nodes_to_revert(&mut self) -> Vec<usize> {
        let per_thousand = self.random.pick(&[300, 600, 900]);
        let mut chosen = Vec::new();
        for (index, node) in self.nodes.iter().enumerate() {
            if node.adversary.is_none() && !node.disk.is_old() && self.random.chance(per_thousand) {
                chosen.push(index);
            }
        }
        chosen
    }

    fn is_quorum_without(&self, nodes: &[usize]) -> bool {
        let members = self.scenario.schedule.of(Epoch(self.oracle.epochs()));
        let total: u64 = members.iter().map(|(_, power)| power).sum();
        let others: u64 = members.iter().filter(|(node, _)| !nodes.contains(node)).map(|(_, power)| power).sum();
        3 * others > 2 * total
    }

    /// Stops a node and replaces its volume with the snapshot.
    fn revert(&mut self, node: usize) -> RevertedNode {
        self.say(node, || "is reverted".into());
        let votes_of = |record: Option<SigningRecord>| record.iter().flat_map(SigningRecord::votes).copied().collect();
        let signed: BTreeSet<Vote> = votes_of(self.nodes[node].record());

        self.nodes[node].stop();
        self.nodes[node].disk.crash(&mut self.random, &mut self.faults);
        self.nodes[node].disk.use_copy();

        let kept: BTreeSet<Vote> = votes_of(self.nodes[node].record());
        RevertedNode { lost_votes: &signed - &kept, received: None }
    }

    /// Starts the nodes that are down, and cuts all of `nodes` off from the others for a while.
    fn start_isolated(&mut self, nodes: &[usize], milliseconds: u64) {
        self.network.split(nodes.iter().map(|node| 1 << node).sum());
        for node in nodes {
            let delay = self.random.below(300);
            self.schedule(delay, Scheduled::Restart { node: *node });
        }
        self.run_until(self.now + milliseconds);

        self.network.reconnect();
        self.run_until(self.now + 300);
    }

    /// Runs until no witness holds a vote that a running validator's record lacks.
    fn await_detection(&mut self, nodes: &[usize]) {
        let deadline = self.now + DETECTION_BOUND;
        while let Some(node) = nodes.iter().copied().find(|node| self.is_undetected(*node, nodes)) {
            if self.now >= deadline {
                return self.accuse_in_reversion(node, "S5: keeps running although a peer holds a lost vote".into());
            }
            self.run_until(self.now + 500);
        }
    }

    fn is_undetected(&self, node: usize, reverted: &[usize]) -> bool {
        let is_witness = |peer: &usize| {
            !reverted.contains(peer) && self.nodes[*peer].adversary.is_none() && self.nodes[*peer].is_up()
        };
        let highest_vote = |peer: usize| self.nodes[peer].disk.with(|store| store.highest_vote(key_of(node)));
        let mut held = (0..self.nodes.len()).filter(is_witness).filter_map(highest_vote);
        self.nodes[node].is_validator() && held.any(|vote| self.is_missing_from_record(node, &vote))
    }

    /// A reverted node may sign a lost vote again, or run on until its floor covers the vote.
    fn is_missing_from_record(&self, node: usize, vote: &Vote) -> bool {
        let record = self.nodes[node].record();
        record.is_some_and(|record| (vote.epoch, vote.view) > record.floor() && !record.contains(vote))
    }

    /// Notes whether a reverted node is about to receive one of its lost votes.
    pub(crate) fn note_lost_votes(&mut self, node: usize) {
        let Some(reverted) = self.reversion.as_ref().and_then(|reversion| reversion.nodes.get(&node)) else { return };
        let Some(driver) = &self.nodes[node].driver else { return };

        let config = driver.core().config();
        let is_own = |signed: &SignedVote| signed.vote.epoch == config.epoch && Some(signed.signer) == config.me;
        let mut votes = self.nodes[node].inbox.iter().flat_map(|input| votes_in(input, is_own));
        let received = votes.find(|signed| {
            reverted.lost_votes.contains(&signed.vote)
                && self.oracle.is_vote_of(node, signed)
                && self.is_missing_from_record(node, &signed.vote)
        });

        if let Some(reverted) = self.reversion.as_mut().and_then(|reversion| reversion.nodes.get_mut(&node)) {
            reverted.received = reverted.received.or(received.map(|signed| signed.vote));
        }
    }

    /// Checks the result of a node's start or turn in this phase.
    pub(crate) fn check_reversion(&mut self, node: usize, result: &Result<Output, Halt>) {
        let Some(reversion) = &self.reversion else { return };
        let reverted = reversion.nodes.get(&node);
        let received = reverted.and_then(|reverted| reverted.received);
        let has_lost_votes = reverted.is_some_and(|reverted| !reverted.lost_votes.is_empty());

        match (result, received) {
            (Ok(_), Some(vote)) => self.accuse_in_reversion(node, format!("S5: runs after it has received {vote:?}")),
            (Err(halt @ Halt::SignedElsewhere(..)), _) if !has_lost_votes && !self.is_earlier_copy(node) => {
                self.accuse_in_reversion(node, format!("an honest node stopped: {halt}"));
            }
            _ => {}
        }
    }

    /// Returns true for a node that still runs on an old copy of its volume from the fault phase.
    fn is_earlier_copy(&self, node: usize) -> bool {
        let is_reverted = self.reversion.as_ref().is_some_and(|reversion| reversion.nodes.contains_key(&node));
        self.nodes[node].disk.is_old() && !is_reverted
    }

    fn accuse_in_reversion(&mut self, node: usize, what: String) {
        if let Some(reversion) = self.reversion.as_mut().filter(|reversion| reversion.violations.is_empty()) {
            reversion.violations.push(Violation { time: self.now, node, what });
        }
    }
}

/// Returns the votes in an input that its receiver can recognize as its own.
fn votes_in(input: &Input, is_own: impl Fn(&SignedVote) -> bool) -> Vec<SignedVote> {
    let Input::Message(_, message) = input else { return Vec::new() };
    let mut votes: Vec<SignedVote> = match message {
        PeerMessage::HighestVote(_, highest) => return highest.iter().copied().collect(),
        PeerMessage::Consensus(Message::Vote(vote)) => vec![*vote],
        PeerMessage::Consensus(Message::Proposal(proposal)) => {
            proposal.justification.iter().flat_map(Certificate::votes).collect()
        }
        PeerMessage::Consensus(Message::Certificate(certificate)) | PeerMessage::Range(_, certificate) => {
            certificate.votes().collect()
        }
        _ => Vec::new(),
    };
    votes.retain(is_own);
    votes
}
