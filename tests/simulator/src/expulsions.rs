//! Honest owners that vote to expel a member (E4), also while another is jailed or already expelled. Their ordinary
//! votes approve it again later.

use bizra_ledger::ValidatorStatus;
use bizra_proto::policy::Admission;
use bizra_transaction::Ballot;

use crate::accounts::{account_of, address, ballot};
use crate::faults::Fault;
use crate::world::World;

/// The number of such votes per thousand blocks.
const VOTES: u64 = 25;

/// The same while a jailed member waits for its cut-off, so that both coincide.
const VOTES_AFTER_JAILING: u64 = 500;

impl World {
    /// Returns the current number of votes per thousand blocks.
    pub(crate) fn expulsion_votes(&self) -> u64 {
        let members = self.oracle.ledger().latest().into_iter().flat_map(|set| &set.members);
        let mut owners = members.filter_map(|member| account_of(member.owner));
        if owners.any(|owner| self.is_jailed(owner)) { VOTES_AFTER_JAILING } else { VOTES }
    }

    fn is_jailed(&self, owner: usize) -> bool {
        self.oracle.ledger().validator(owner).is_some_and(|validator| validator.status == ValidatorStatus::Jailed)
    }

    /// Lets all honest owners of members vote to expel one member.
    pub(crate) fn expel(&mut self) {
        let Some(node) = self.entry_node().filter(|_| !self.healed) else { return };
        let ledger = self.oracle.ledger();
        let Some(latest) = ledger.latest().filter(|_| ledger.policy().admission == Admission::Approval) else { return };

        let members = latest.members.iter().filter_map(|member| account_of(member.owner));
        let members: Vec<usize> = members.filter(|owner| *owner < self.nodes.len()).collect();
        let is_byzantine = |owner: &usize| self.nodes[*owner].adversary.is_some();

        // Without an honest member, a Byzantine one that can still vote or return could reach a third of the power.
        let is_anyone_dispensable = (0..self.nodes.len()).filter(is_byzantine).all(|owner| self.is_jailed(owner));
        let targets = members.iter().copied().filter(|owner| is_anyone_dispensable || is_byzantine(owner));
        let targets: Vec<usize> = targets.collect();
        let voters: Vec<usize> = members.iter().copied().filter(|owner| !is_byzantine(owner)).collect();
        if targets.is_empty() || !self.takes_ballots(node) {
            return;
        }

        self.faults.count(Fault::ExpulsionVote);
        let vote = Ballot::ApproveValidator { owner: address(self.random.pick(&targets)), power_max: 0 };
        for voter in voters {
            if self.is_idle(voter) {
                self.say(voter, || format!("votes {vote:?}"));
                self.submit(voter, node, u64::MAX, |nonce, until| ballot(voter, nonce, until, &vote));
            }
        }
    }
}
