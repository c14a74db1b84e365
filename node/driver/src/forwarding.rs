//! R1: which certificates are forwarded, and when.
//!
//! Votes go to everybody, so that nearly everybody makes each certificate by itself, and a proposal carries its parent's. Who lacks one
//! all the same is helped as much by a later one. So certificates wait for a moment, and only the newest leave.

use bizra_simplex::types::{Epoch, Millis, View};
use bizra_simplex::{Certificate, VoteKind};

/// Longest wait of a certificate, in milliseconds: a tenth of a view's first timeout.
const DELAY: u64 = 100;

/// Certificates that wait.
#[derive(Default)]
pub(crate) struct Forwarding {
    due: Option<Millis>,
    notarization: Option<Certificate>,
    finalization: Option<Certificate>,
}

fn rank(certificate: &Certificate) -> (Epoch, View) {
    (certificate.vote.epoch, certificate.view())
}

impl Forwarding {
    /// Lets a certificate wait, or gives it back: no later one stands for a nullification (V4).
    pub(crate) fn defer(&mut self, now: Millis, certificate: Certificate) -> Option<Certificate> {
        let place = match certificate.vote.kind {
            VoteKind::Notarize => &mut self.notarization,
            VoteKind::Finalize => &mut self.finalization,
            VoteKind::Propose | VoteKind::Nullify => return Some(certificate),
        };
        if place.as_ref().is_none_or(|waiting| rank(waiting) < rank(&certificate)) {
            *place = Some(certificate);
        }
        // Counted from the first: later ones do not put it off.
        self.due.get_or_insert(now.plus(DELAY));
        None
    }

    /// When what waits has to leave.
    pub(crate) fn due(&self) -> Option<Millis> {
        self.due
    }

    /// Takes the newest finalization, and the newest notarization if that is above it.
    pub(crate) fn take(&mut self) -> impl Iterator<Item = Certificate> + use<> {
        let Self { notarization, finalization, .. } = std::mem::take(self);
        let notarization = notarization.filter(|newest| Some(rank(newest)) > finalization.as_ref().map(rank));
        finalization.into_iter().chain(notarization)
    }
}
