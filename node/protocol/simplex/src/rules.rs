//! The protocol rules, which derive effects from the current state. They run until none of them has anything left to
//! do.

use std::ops::Bound;

use crate::block::Block;
use crate::certificate::Certificate;
use crate::event::{Effect, Message, Record, Verdict, Want};
use crate::planted::{Bug, planted};
use crate::proposal::Proposal;
use crate::round::Round;
use crate::safety::Safety;
use crate::state::{State, WALK_BLOCKS_MAX};
use crate::tree::{Anchor, Path, Reach, Tree};
use crate::types::{Digest, Millis, Signature, ValidatorIndex, View};
use crate::vote::{SignedVote, Vote, VoteKind};

/// This node resends its votes for this many of the latest views. Certificates settle the older ones.
const RESEND_VIEWS_MAX: usize = 16;

/// The result of evaluating a proposal.
enum Evaluation {
    /// Vote for it.
    Valid,
    /// Something is still missing.
    Undecided,
    /// It can never be valid.
    Invalid,
}

/// The parent on which a block of a given view may be built.
enum Parent {
    /// This block, which was notarized or finalized in this view.
    At(View, Digest),
    /// Unknown until the certificate of this view is held.
    Missing(View),
}

impl State {
    pub(crate) fn advance(&mut self) {
        // The loop terminates, because each pass advances the anchor or the view.
        while !self.is_over() && (self.commit() || self.enter_next_view()) {}
        if !self.is_over() {
            self.propose();
            self.examine();
            self.send_recorded_votes();
            self.notarize();
            self.finalize();
            self.nullify_when_due();
        }
        self.resend_when_due();
        self.arm_timer();
    }

    fn vote(&self, view: View, kind: VoteKind, digest: Digest) -> Vote {
        Vote { epoch: self.config.epoch, view, kind, digest }
    }

    fn may_sign(&self, vote: &Vote) -> bool {
        self.signing_allowed && self.safety.may_sign(vote)
    }

    /// V5: this is the only place that signs a new vote.
    fn sign(&mut self, vote: Vote) {
        self.safety.sign(&vote);
        self.effects.push(Effect::Sign(vote));
    }

    fn want(&mut self, want: Want, hint: Option<ValidatorIndex>) {
        if self.wanted.insert(want) {
            self.effects.push(Effect::Fetch(want, hint));
        }
    }

    /// T1: a finalization makes its block and all ancestors final. While the highest finalization has missing
    /// ancestors, a lower one, such as one from a range, advances the anchor toward it.
    fn commit(&mut self) -> bool {
        let mut up_to = Some(View(u64::MAX));
        while let Some(finalization) = up_to.and_then(|view| self.finalization(view)) {
            let Vote { view, digest, .. } = finalization.vote;
            let lowest = match self.tree.path(digest) {
                Path::Complete(blocks) if !blocks.is_empty() => {
                    let Some(certificate) = self.finalization(view).cloned() else { return false };
                    self.finalized(blocks, certificate);
                    return true;
                }
                // All finalizations down to that view are missing the same block.
                Path::Missing(gap) => gap.below.map_or(view, |below| below.min(view)),
                // A foreign path means that two finalized blocks have the same height, so more than a third of the
                // power is Byzantine. The only safe action is to stay at the anchor. The driver sees the certificate in
                // the records.
                Path::Complete(_) | Path::Foreign => view,
            };
            up_to = lowest.previous();
        }

        self.ask_for_ancestors();
        false
    }

    /// Returns the highest finalization up to a view. E6: no block above the restart block becomes final, and the
    /// restart block is also final with only its notarization.
    fn finalization(&self, up_to: View) -> Option<&Certificate> {
        self.rounds.range(..=up_to).rev().find_map(|(_, round)| self.finalization_in(round))
    }

    fn finalization_in<'a>(&self, round: &'a Round) -> Option<&'a Certificate> {
        let of_restart = round.notarization.as_ref().filter(|certificate| self.config.finalizes(certificate));
        let certificate = round.finalization.as_ref().or(of_restart)?;

        let digest = certificate.vote.digest;
        let is_allowed = self.tree.get(digest).is_none_or(|block| self.config.may_finalize(block.height, digest));
        is_allowed.then_some(certificate)
    }

    /// Returns the views above the highest finalization. Lower views are settled even while their blocks are missing,
    /// so votes in them have no effect.
    fn open_rounds(&self) -> impl Iterator<Item = (&View, &Round)> {
        let settled = self.finalization(View(u64::MAX)).map_or(self.tree.anchor.view, Certificate::view);
        self.rounds.range((Bound::Excluded(settled), Bound::Unbounded))
    }

    fn ask_for_ancestors(&mut self) {
        let Some(highest) = self.finalization(View(u64::MAX)).cloned() else { return };
        let Reach::Missing(gap) = self.tree.reach(highest.vote.digest) else { return };

        if let Some(block) = self.tree.get(highest.vote.digest)
            && block.height.0.saturating_sub(self.tree.anchor.height().0) > WALK_BLOCKS_MAX
        {
            self.effects.push(Effect::CatchUp(block.height));
        } else {
            let signer = highest.signatures.first().map(|(signer, _)| *signer);
            self.want(Want::Block(gap.digest), signer);
        }
    }

    fn finalized(&mut self, blocks: Vec<Block>, certificate: Certificate) {
        let Some(last) = blocks.last().cloned() else { return };
        let view = certificate.view();

        self.tree.advance(Anchor { view, digest: certificate.vote.digest, block: last });
        self.rounds = self.rounds.split_off(&view.next());
        self.safety.close(view);
        self.pacing.block_finalized();

        // The rules request blocks again if they are still missing. Blocks of dead branches may not be available from
        // any peer.
        self.wanted.retain(|want| matches!(want, Want::View(wanted) if *wanted > view));

        self.anchor_certificate = Some(certificate.clone());
        self.effects.push(Effect::Commit(blocks, certificate));
    }

    /// T1: a notarization or nullification of v, or a finalization, enters v+1.
    fn enter_next_view(&mut self) -> bool {
        let certified = self
            .rounds
            .iter()
            .rev()
            .find(|(_, round)| round.certificates().next().is_some())
            .map_or(self.tree.anchor.view, |(view, _)| *view);
        let next = certified.next();
        // This also covers the largest possible view, which has no successor.
        if next <= self.view {
            return false;
        }

        self.update_timeouts(certified);
        self.view = next;
        self.entered = self.now;
        self.build_requested = None;
        true
    }

    /// T3: updates the timeouts from the outcome of the views from the current one up to `certified`.
    fn update_timeouts(&mut self, certified: View) {
        let took = self.now.0.saturating_sub(self.timer_start().0);
        for (view, round) in self.rounds.range(self.view..=certified) {
            let leader = self.config.validators.leader(*view);
            if round.justification().is_some() {
                let timed_out = self.safety.votes(*view).nullified;
                self.pacing.view_notarized(leader, timed_out);
                if *view == self.view && !timed_out {
                    self.pacing.record_view_duration(took);
                }
            } else if round.nullification.is_some() {
                self.pacing.view_nullified(leader);
            }
        }
    }

    /// The highest view below `view` whose block may be built upon, with a nullification held for each view between.
    fn parent_below(&self, view: View) -> Parent {
        let anchor = &self.tree.anchor;
        let mut at = view;
        while let Some(below) = at.previous().filter(|below| *below > anchor.view) {
            let Some(round) = self.rounds.get(&below) else { return Parent::Missing(below) };
            if let Some(certificate) = round.justification() {
                return Parent::At(below, certificate.vote.digest);
            }
            if round.nullification.is_none() {
                return Parent::Missing(below);
            }
            at = below;
        }
        Parent::At(anchor.view, anchor.digest)
    }

    /// Succeeds if this block was notarized or finalized in a view below `view` and every view in between is nullified.
    /// Otherwise returns a view whose certificate is missing.
    fn is_base(&self, digest: Digest, view: View) -> Result<(), View> {
        let anchor = &self.tree.anchor;
        let mut at = view;
        while let Some(below) = at.previous().filter(|below| *below > anchor.view) {
            let round = self.rounds.get(&below);
            if round.and_then(Round::justification).is_some_and(|held| held.vote.digest == digest) {
                return Ok(());
            }

            let is_nullified = round.is_some_and(|round| round.nullification.is_some());
            if !is_nullified && !planted(Bug::GapNotNullified) {
                return Err(below);
            }
            at = below;
        }

        if digest == anchor.digest || planted(Bug::ParentUnchecked) {
            return Ok(());
        }
        // The block belongs to a view that was also nullified.
        Err(self.tree.get(digest).map_or(view, |block| block.view))
    }

    /// T2, T4: the leader requests the contents of a block once the parent is known and the proposal is due.
    fn propose(&mut self) {
        let view = self.view;
        if !self.signing_allowed || !self.leads() {
            return;
        }

        let votes = self.safety.votes(view);
        let has_acted = votes.proposed.is_some() || votes.nullified || self.build_requested == Some(view);
        if has_acted || self.now < self.proposal_due() {
            return;
        }

        match self.parent_below(view) {
            Parent::At(parent_view, parent) => self.build_on(parent_view, parent),
            Parent::Missing(missing) => {
                let leader = self.config.validators.leader(missing);
                self.want(Want::View(missing), Some(leader));
            }
        }
    }

    /// Returns true if this node is the leader of the current view.
    fn leads(&self) -> bool {
        self.config.me == Some(self.config.validators.leader(self.view))
    }

    /// Requests the contents of the current view's block, once all ancestors are held.
    fn build_on(&mut self, parent_view: View, parent: Digest) {
        let mut ancestors = match self.tree.path(parent) {
            Path::Complete(ancestors) => ancestors,
            Path::Missing(gap) => return self.want(Want::Block(gap.digest), None),
            Path::Foreign => return,
        };

        let view = self.view;
        self.build_requested = Some(view);

        // E2: the last block of an epoch has no child. It is proposed again until a view finalizes it.
        match ancestors.pop_if(|block| block.boundary.is_some() && !planted(Bug::PastTheBoundary)) {
            Some(last_of_epoch) => self.propose_block(view, parent_view, last_of_epoch),
            None => self.effects.push(Effect::Build { view, parent, ancestors }),
        }
    }

    /// Returns the time from which the current leader may propose (T4). The previous proposal arrived before this view
    /// was entered. A later one is for a future view, and must not let a Byzantine leader delay this view until it is
    /// nullified.
    fn proposal_due(&self) -> Millis {
        let timing = &self.config.timing;
        let has_work = self.work_since.is_some();
        let interval = if has_work { timing.min_view_milliseconds } else { timing.heartbeat_milliseconds };
        self.last_proposal.min(self.entered).plus(interval)
    }

    /// Handles the response to [`Effect::Build`]: adjusts the driver's contents to the parent and proposes the block.
    pub(crate) fn built(&mut self, view: View, mut block: Block) {
        if view != self.view || self.build_requested != Some(view) {
            return;
        }

        let Parent::At(parent_view, expected) = self.parent_below(view) else { return };
        let Some(parent) = self.tree.get(block.parent) else { return };
        if expected != block.parent {
            // A better parent has become known in the meantime, so build again.
            self.build_requested = None;
            return;
        }

        block.height = parent.height.next();
        block.time_milliseconds = block.time_milliseconds.max(parent.time_milliseconds);

        // H1: a leader that lags in execution repeats the parent's checkpoint.
        if block.checkpoint.height <= parent.checkpoint.height {
            block.checkpoint = parent.checkpoint;
            // E1: the parent would have ended the epoch if its checkpoint were the cut-off.
            block.boundary = None;
        }

        // V7: keep only as many reports as the epoch's version allows.
        block.equivocations.truncate(self.config.protocol.rules().equivocations_max());
        if !block.may_order() {
            block.batches.clear();
        }

        if block.is_well_formed(self.config.cutoff_max, self.config.protocol) {
            self.propose_block(view, parent_view, block);
        }
    }

    /// V1: proposes at most once in a view. The proposal is recorded before it is signed, and notarized in the same
    /// turn.
    fn propose_block(&mut self, view: View, parent_view: View, block: Block) {
        let digest = block.digest();
        let vote = self.vote(view, VoteKind::Propose, digest);
        if !self.may_sign(&vote) {
            return;
        }

        let proposal = Proposal {
            view,
            parent_view,
            justification: self.justification(parent_view),
            block: block.clone(),
            // `publish_proposal` sets the signature.
            signature: Signature([0; 64]),
        };
        self.last_proposal = self.now;

        if self.tree.insert(digest, block.clone()) {
            self.effects.push(Effect::Persist(Record::Block(block)));
        }
        self.rounds.entry(view).or_default().propose(digest, proposal);
        self.sign(vote);
    }

    /// Proof that the block of `parent_view` may be built upon; `None` at the beginning of an epoch.
    fn justification(&self, parent_view: View) -> Option<Certificate> {
        if parent_view == self.tree.anchor.view {
            return self.anchor_certificate.clone();
        }
        self.rounds.get(&parent_view).and_then(|round| round.justification().cloned())
    }

    /// Broadcasts this node's proposal once it is signed.
    pub(crate) fn publish_proposal(&mut self, signed: &SignedVote) {
        let Some(proposal) = self.rounds.get_mut(&signed.vote.view).and_then(|round| round.proposal.as_mut()) else {
            return;
        };
        if proposal.vote() == signed.vote {
            proposal.signature = signed.signature;
            let proposal = proposal.clone();
            self.effects.push(Effect::Broadcast(Message::Proposal(proposal)));
        }
    }

    /// Asks the driver to check the blocks that this node might vote for.
    fn examine(&mut self) {
        for (view, digest) in self.unexamined_blocks() {
            let leader = self.config.validators.leader(view);
            match self.tree.path(digest) {
                Path::Complete(path) => self.request_check(digest, path, leader),
                Path::Missing(gap) => self.want(Want::Block(gap.digest), Some(leader)),
                Path::Foreign => {}
            }
        }
    }

    /// Returns the blocks that still need a check, with their views: notarized blocks, the current proposal, and the
    /// blocks of recorded votes that are not sent yet.
    fn unexamined_blocks(&self) -> Vec<(View, Digest)> {
        let of_rounds = self.open_rounds().filter_map(|(view, round)| {
            let notarized = round.notarization.as_ref().map(|certificate| certificate.vote.digest);
            let proposed = round.proposed.filter(|_| *view == self.view);
            notarized.or(proposed).map(|digest| (*view, digest))
        });
        let of_unsent_votes = self
            .unsent_votes
            .iter()
            .filter(|vote| vote.kind != VoteKind::Nullify && is_open(&self.safety, vote))
            .map(|vote| (vote.view, vote.digest));

        of_rounds.chain(of_unsent_votes).filter(|(_, digest)| !self.tree.is_examined(*digest)).collect()
    }

    /// Requests the check of the block with this digest, which is the last of `path`.
    fn request_check(&mut self, digest: Digest, mut path: Vec<Block>, leader: ValidatorIndex) {
        if !self.tree.request_check(digest) {
            return;
        }
        let Some(block) = path.pop() else { return };

        // The driver checks the ancestors up to the current anchor, so those above it must be checked now. By the time
        // of the vote, one of them may be final and would escape both checks.
        if repeats_ancestor(&block, &path) {
            self.tree.set_verdict(digest, Verdict::Invalid);
        } else {
            self.effects.push(Effect::Check { block, leader });
        }
    }

    /// R3, D2: resends a recorded vote once its block's bodies are held. The signing record may be ahead of the
    /// database, because both are synced in parallel. A crash between the two syncs leaves an unsent vote for bodies
    /// that were never stored.
    fn send_recorded_votes(&mut self) {
        let anchor = self.tree.anchor.view;
        self.unsent_votes.retain(|vote| vote.view > anchor);

        let ready = self.unsent_votes.extract_if(.., |vote| is_open(&self.safety, vote) && is_backed(&self.tree, vote));
        self.effects.extend(ready.map(Effect::Sign));
    }

    /// V1, V4, D2: notarize the leader's block once its parent is certified, the gap nullified and its bodies held.
    fn notarize(&mut self) {
        let view = self.view;
        let Some(digest) = self.rounds.get(&view).and_then(|round| round.proposed) else { return };
        let vote = self.vote(view, VoteKind::Notarize, digest);
        if !self.may_sign(&vote) || self.safety.votes(view).notarized.is_some() {
            return;
        }

        let Some(proposal) = self.rounds.get(&view).and_then(|round| round.proposal.clone()) else { return };
        match self.evaluate(&proposal) {
            Evaluation::Valid => self.sign(vote),
            Evaluation::Undecided => {}
            // The leader proposed a block that can never be valid, so there is no reason to wait for the timeout.
            Evaluation::Invalid => {
                self.rounds.entry(view).or_default().unsound = true;
                self.nullify(view);
            }
        }
    }

    fn evaluate(&mut self, proposal: &Proposal) -> Evaluation {
        let digest = proposal.vote().digest;
        let reach = self.tree.reach(digest);
        if matches!(reach, Reach::Foreign) || proposal.block.height <= self.tree.anchor.height() {
            return Evaluation::Invalid;
        }

        // V4: the leader's signature covers the block but not the rest of the proposal. Any peer could change the
        // parent view, so it is looked up locally. E2: a repeated proposal is justified by its own notarization.
        if planted(Bug::EnvelopeBlamed) && proposal.parent_view < self.tree.anchor.view {
            return Evaluation::Invalid;
        }
        let is_repeated = proposal.view != proposal.block.view;
        let base = if is_repeated { digest } else { proposal.block.parent };
        if let Err(missing) = self.is_base(base, proposal.view) {
            let leader = self.config.validators.leader(proposal.view);
            self.want(Want::View(missing), Some(leader));
            return Evaluation::Undecided;
        }

        if matches!(reach, Reach::Missing(_)) {
            return Evaluation::Undecided;
        }
        let Some(parent) = self.tree.get(proposal.block.parent) else { return Evaluation::Undecided };

        // E2: the last block of this epoch has no valid child.
        let parent_ends_epoch = parent.boundary.is_some() && parent.epoch == self.config.epoch;
        if (parent_ends_epoch && !planted(Bug::PastTheBoundary)) || !proposal.block.follows(parent) {
            return Evaluation::Invalid;
        }

        match self.verdict(digest) {
            Some(Verdict::Held) => Evaluation::Valid,
            Some(Verdict::Invalid) => Evaluation::Invalid,
            None => Evaluation::Undecided,
        }
    }

    /// V2, D2: finalize every block whose notarization is held, unless its view was nullified.
    fn finalize(&mut self) {
        let votes: Vec<Vote> =
            self.open_rounds().filter_map(|(view, round)| self.finalize_vote(*view, round)).collect();
        for vote in votes {
            self.sign(vote);
        }
    }

    /// Returns the finalize vote of a view, if it is new and may be signed now.
    fn finalize_vote(&self, view: View, round: &Round) -> Option<Vote> {
        let proposed = round.proposal.as_ref().filter(|_| planted(Bug::FinalizeWithoutNotarization));
        let notarized = round.notarization.as_ref().map(|certificate| certificate.vote.digest);
        let digest = notarized.or(proposed.map(|proposal| proposal.vote().digest))?;
        let vote = self.vote(view, VoteKind::Finalize, digest);

        let is_new = self.safety.votes(view).finalized.is_none();
        let is_held = self.tree.verdict(digest) == Some(Verdict::Held);
        (is_new && is_held && self.may_sign(&vote)).then_some(vote)
    }

    /// V3: votes to nullify a view.
    fn nullify(&mut self, view: View) {
        let vote = self.vote(view, VoteKind::Nullify, Digest::default());
        if !self.safety.votes(view).nullified && self.may_sign(&vote) {
            self.sign(vote);
        }
    }

    /// Returns the time at which the current view's timer starts (T4).
    fn timer_start(&self) -> Millis {
        let idle = self.entered.plus(self.config.timing.heartbeat_milliseconds);
        self.work_since.map_or(idle, |since| self.entered.max(since).min(idle))
    }

    /// Returns the time at which the current view times out (T3, T4).
    fn nullify_due(&self) -> Millis {
        let leader = self.config.validators.leader(self.view);
        self.timer_start().plus(self.pacing.timeout(&self.config.timing, leader))
    }

    fn nullify_when_due(&mut self) {
        if self.signing_allowed && self.now >= self.nullify_due() {
            self.nullify(self.view);
        }
    }

    /// R3: at every resend interval, resends this node's unfinalized votes, the highest certificate, the last
    /// finalization and open requests.
    fn resend_when_due(&mut self) {
        if self.now < self.next_resend || planted(Bug::NoResend) {
            return;
        }
        self.next_resend = self.now.plus(self.config.timing.resend_milliseconds);

        if let Some(me) = self.config.me {
            let mut messages = self.sent_votes(me);

            // Include the last finalization. Without it a peer cannot execute, and a peer that has not executed a
            // header's checkpoint cannot vote for that header (H1).
            let highest = self.rounds.values().rev().find_map(|round| round.certificates().next());
            let certificates = highest.into_iter().chain(&self.anchor_certificate);
            messages.extend(certificates.cloned().map(Message::Certificate));

            self.effects.extend(messages.into_iter().map(Effect::Broadcast));
        }

        self.repeat_wants();
    }

    /// Returns the proposals and votes that this node has sent in the latest unfinalized views, newest view first.
    fn sent_votes(&self, me: ValidatorIndex) -> Vec<Message> {
        let mut messages = Vec::new();
        for (view, votes) in self.safety.views_above(self.tree.anchor.view).rev().take(RESEND_VIEWS_MAX) {
            let Some(round) = self.rounds.get(&view) else { continue };
            for (kind, digest) in votes.votes() {
                messages.extend(self.sent_vote(round, self.vote(view, kind, digest), me));
            }
        }
        messages
    }

    /// Returns the message that carries a recorded vote, if this node has sent it.
    fn sent_vote(&self, round: &Round, vote: Vote, me: ValidatorIndex) -> Option<Message> {
        // A peer may have echoed the vote before this node may sign, or before it holds the bodies again.
        let was_sent = self.signing_allowed && !self.unsent_votes.contains(&vote);
        let signed = round.vote(&vote, me).filter(|signed| was_sent && signed.vote == vote)?;

        if vote.kind == VoteKind::Propose {
            let proposal = round.proposal.as_ref().filter(|proposal| proposal.vote() == vote)?;
            Some(Message::Proposal(proposal.clone()))
        } else {
            Some(Message::Vote(signed))
        }
    }

    fn repeat_wants(&mut self) {
        // Drop requests that are satisfied or obsolete. The rules request again whatever is still missing.
        let wanted = std::mem::take(&mut self.wanted);
        for want in wanted {
            let is_missing = match want {
                Want::Block(digest) => self.tree.get(digest).is_none(),
                Want::View(view) => {
                    view > self.tree.anchor.view
                        && self.rounds.get(&view).is_none_or(|round| round.certificates().next().is_none())
                }
            };
            // If a view's notarization is held but its nullification is the missing one, the rules request it again.
            if is_missing {
                self.want(want, None);
            }
        }
    }

    fn arm_timer(&mut self) {
        let mut at = self.next_resend;
        if self.signing_allowed && !self.is_over() {
            let proposal_due = self.leads().then(|| self.proposal_due());
            let deadlines = [Some(self.nullify_due()), proposal_due].into_iter().flatten();
            // Anything that is already due has just been tried, and now waits for an event instead of a timer.
            at = deadlines.filter(|due| *due > self.now).fold(at, Millis::min);
        }

        if self.timer != Some(at) {
            self.timer = Some(at);
            self.effects.push(Effect::SetTimer(at));
        }
    }
}

/// V1 from the peers' perspective: a vote for a block is not resent if this node has since nullified the view.
fn is_open(safety: &Safety, vote: &Vote) -> bool {
    vote.kind == VoteKind::Nullify || !safety.votes(vote.view).nullified
}

/// Returns true if this node holds everything that it needs to send the vote (D2).
fn is_backed(tree: &Tree, vote: &Vote) -> bool {
    match vote.kind {
        VoteKind::Nullify => true,
        VoteKind::Propose => tree.holds(vote.digest),
        VoteKind::Notarize | VoteKind::Finalize => tree.verdict(vote.digest) == Some(Verdict::Held),
    }
}

/// D3, V7: returns true if the block repeats a batch or a report of one of these ancestors.
fn repeats_ancestor(block: &Block, ancestors: &[Block]) -> bool {
    let shares_batch = |ancestor: &Block| ancestor.batches.iter().any(|batch| block.batches.contains(batch));
    let repeats_batch = !planted(Bug::AncestorBatchRepeated) && ancestors.iter().any(shares_batch);
    repeats_batch || ancestors.iter().any(|ancestor| block.reports_again(ancestor))
}
