//! Admits each sender's transactions in the order of their nonces. What comes early is held back for a moment and follows what it
//! waits for: a transaction that is ordered before its turn fails for good, and all that was signed after it with it.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use ahash::HashMap;
use bizra_transaction::{Address, TraceId, TransactionId};
use bytes::Bytes;

use super::admission::{Admission, Rejection, Sound};
use super::answers::{AnswerTo, Answers};
use super::pending::PendingSet;
use super::relaying::Outgoing;
use crate::state::Account;

/// How long a transaction waits for the ones before it.
pub(super) const HELD_TIME_MAX: Duration = Duration::from_secs(1);

/// Most transactions held back of one sender, and of all, at most 708 bytes each.
const HELD_PER_SENDER_MAX: usize = 1_024;
const HELD_MAX: usize = 16_384;

/// A transaction that needs nothing but its turn.
pub(super) struct Submission {
    pub(super) bytes: Bytes,
    pub(super) trace: TraceId,
    pub(super) answer: AnswerTo,
    pub(super) sound: Sound,
}

struct Held {
    submission: Submission,
    /// The nonce that was next when it came.
    expected: u64,
    since: Instant,
}

/// What one round works on.
pub(super) struct Round<'a> {
    pub(super) now: Instant,
    pub(super) pending: &'a mut PendingSet,
    pub(super) answers: &'a mut Answers,
    /// Whether validators have the last word.
    pub(super) relays: bool,
    /// What is admitted, in the order in which it leaves.
    pub(super) admitted: Vec<(TraceId, Bytes)>,
    /// What a validator has to admit, in the same order.
    pub(super) outgoing: Vec<Outgoing>,
    /// What is too late by its nonce. It may have become final itself since it was checked, here or through another node.
    pub(super) late: Vec<(TransactionId, AnswerTo, Rejection)>,
}

/// See the module.
#[derive(Default)]
pub(super) struct Sequencer {
    /// By sender, nonce and arrival.
    held: HashMap<Address, BTreeMap<(u64, u64), Held>>,
    count: usize,
    arrivals: u64,
}

impl Sequencer {
    /// True if nothing is held back.
    pub(super) fn is_empty(&self) -> bool {
        self.held.is_empty()
    }

    /// The senders of what is held back.
    pub(super) fn senders(&self) -> Vec<Address> {
        self.held.keys().copied().collect()
    }

    /// Admits, holds back or refuses a transaction, and then admits what waited for it.
    pub(super) fn place(&mut self, submission: Submission, account: &Account, round: &mut Round<'_>) {
        let sender = submission.sound.sender;
        match round.judge(&submission.sound, account) {
            Turn::Early(expected) => self.hold(submission, expected, round),
            turn => {
                round.settle(submission, turn);
                self.follow(&sender, account, round);
            }
        }
    }

    /// Admits what is held back of a sender and has its turn now.
    pub(super) fn follow(&mut self, sender: &Address, account: &Account, round: &mut Round<'_>) {
        while let Some(held) = self.held.get_mut(sender) {
            let next = round.pending.senders().next(sender, account.nonce);
            let Some(first) = held.first_entry().filter(|first| first.key().0 <= next) else { return };
            let submission = first.remove().submission;
            self.count -= 1;
            if held.is_empty() {
                self.held.remove(sender);
            }
            let turn = round.judge(&submission.sound, account);
            round.settle(submission, turn);
        }
    }

    fn hold(&mut self, submission: Submission, expected: u64, round: &mut Round<'_>) {
        let Sound { sender, nonce, .. } = submission.sound;
        if self.count >= HELD_MAX || self.held.get(&sender).map_or(0, BTreeMap::len) >= HELD_PER_SENDER_MAX {
            return round.settle(submission, Turn::Never(Rejection::NonceTooHigh { expected }));
        }
        self.count += 1;
        self.arrivals += 1;
        let held = Held { submission, expected, since: round.now };
        self.held.entry(sender).or_default().insert((nonce, self.arrivals), held);
    }

    /// Refuses what has waited for too long; all of it if there is a reason for that.
    pub(super) fn give_up(&mut self, reason: Option<&Rejection>, round: &mut Round<'_>) {
        let now = round.now;
        let is_over = |held: &Held| reason.is_some() || now.saturating_duration_since(held.since) >= HELD_TIME_MAX;
        for (sender, held) in &mut self.held {
            for (_, Held { submission, expected, .. }) in held.extract_if(.., |_, held| is_over(held)) {
                self.count -= 1;
                let expected = round.pending.senders().next(sender, expected);
                let rejection = reason.cloned().unwrap_or(Rejection::NonceTooHigh { expected });
                round.settle(submission, Turn::Never(rejection));
            }
        }
        self.held.retain(|_, held| !held.is_empty());
    }
}

/// What is to become of a transaction.
enum Turn {
    /// Its nonce is the next one.
    Now,
    /// The same bytes are pending already.
    Again,
    /// Its nonce is above the next one, which is this.
    Early(u64),
    Never(Rejection),
}

impl Round<'_> {
    fn judge(&self, sound: &Sound, account: &Account) -> Turn {
        let Sound { id, sender, nonce, fee, cost, .. } = *sound;
        if self.pending.contains(&id) {
            return Turn::Again;
        }
        let senders = self.pending.senders();
        if senders.is_taken(&sender, nonce) {
            return Turn::Never(Rejection::NonceTaken { nonce });
        }
        let next = senders.next(&sender, account.nonce);
        if nonce < next {
            return Turn::Never(Rejection::NonceTooLow { expected: next });
        }
        // Money may be on its way to who has something pending; for the fees of all that it must be there.
        let covers = |cost: Option<u64>| cost.is_some_and(|cost| cost <= account.balance);
        let alone = !senders.has_pending(&sender);
        if !covers(senders.fees(&sender).checked_add(fee)) || alone && !covers(cost) {
            return Turn::Never(Rejection::InsufficientBalance { balance: account.balance });
        }
        if nonce > next { Turn::Early(next) } else { Turn::Now }
    }

    fn settle(&mut self, submission: Submission, turn: Turn) {
        let Submission { bytes, trace, answer, sound } = submission;
        let Sound { id, sender, nonce, .. } = sound;
        let result = match turn {
            Turn::Now if self.relays => {
                self.pending.insert(&sound, None);
                self.outgoing.push(Outgoing { id, sender, nonce, trace, bytes });
                return self.answers.relay(id, answer);
            }
            Turn::Again if self.answers.is_relayed(&id) => return self.answers.relay(id, answer),
            Turn::Now => {
                self.pending.insert(&sound, answer.sink());
                self.admitted.push((trace, bytes));
                Ok(())
            }
            Turn::Again => self.pending.join(&id, answer.sink()),
            Turn::Never(rejection @ Rejection::NonceTooLow { .. }) => return self.late.push((id, answer, rejection)),
            Turn::Early(expected) => Err(Rejection::NonceTooHigh { expected }),
            Turn::Never(rejection) => Err(rejection),
        };
        self.answers.answer(answer, Admission { id: Some(id), result });
    }
}
