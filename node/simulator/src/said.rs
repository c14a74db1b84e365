//! What an honest key has said of one view, and what it may not say after that: an independent reading of V1 to V3.

use bizra_simplex::types::{Digest, Epoch, View};
use bizra_simplex::{Vote, VoteKind};

/// No block has it.
const STRANGER: Digest = Digest([0xff; 32]);

/// The votes of one key in one view.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Said {
    proposed: Option<Digest>,
    notarized: Option<Digest>,
    nullified: bool,
    finalized: Option<Digest>,
}

impl Said {
    pub(crate) fn note(&mut self, vote: &Vote) {
        match vote.kind {
            VoteKind::Propose => self.proposed = Some(vote.digest),
            VoteKind::Notarize => self.notarized = Some(vote.digest),
            VoteKind::Nullify => self.nullified = true,
            VoteKind::Finalize => self.finalized = Some(vote.digest),
        }
    }

    /// True if the vote was said before.
    pub(crate) fn repeats(&self, vote: &Vote) -> bool {
        match vote.kind {
            VoteKind::Propose => self.proposed == Some(vote.digest),
            VoteKind::Notarize => self.notarized == Some(vote.digest),
            VoteKind::Nullify => self.nullified,
            VoteKind::Finalize => self.finalized == Some(vote.digest),
        }
    }

    pub(crate) fn is_contradicted_by(&self, vote: &Vote) -> bool {
        let other = |known: Option<Digest>| known.is_some_and(|known| known != vote.digest);
        match vote.kind {
            VoteKind::Propose => other(self.proposed),
            VoteKind::Notarize => other(self.notarized) || (self.nullified && self.notarized.is_none()),
            VoteKind::Nullify => self.finalized.is_some(),
            VoteKind::Finalize => other(self.finalized) || self.nullified,
        }
    }

    /// One vote of each kind that would be a contradiction.
    pub(crate) fn contradictions(&self, epoch: Epoch, view: View) -> impl Iterator<Item = Vote> {
        let rivals = [
            (VoteKind::Propose, STRANGER),
            (VoteKind::Notarize, STRANGER),
            (VoteKind::Nullify, Digest::default()),
            (VoteKind::Finalize, STRANGER),
        ];
        let rivals = rivals.map(|(kind, digest)| Vote { epoch, view, kind, digest });
        rivals.into_iter().filter(|vote| self.is_contradicted_by(vote))
    }
}
