//! Tracks the transactions in flight to validators. This module only makes decisions; it has no I/O and no clock.
//!
//! A sender's pending transactions form a run. One validator at a time holds the whole run, so that the transactions
//! stay in order. The sender's address selects the validator, so that all nodes choose the same one. If that validator
//! makes no progress, the next one gets the whole run in nonce order. Sending a transaction twice is harmless, because
//! it is ordered once.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use ahash::HashMap;
use bizra_transaction::{Address, TransactionId};
use sha2::{Digest as _, Sha256};

use crate::mempool::{Answer, Outgoing, Rejection};

/// A client gets its admission result within this time, which is shorter than the request deadline.
const ANSWER_TIME_MAX: Duration = Duration::from_millis(2_500);

/// If an admitted transaction is not final after this time, it is also sent to the next validator.
const FINALITY_TIMEOUT: Duration = Duration::from_secs(2);

/// Initial backoff before a run moves to the next validator. It grows with each attempt.
const PAUSE_FIRST: Duration = Duration::from_millis(25);
const PAUSE_MAX: Duration = Duration::from_secs(2);

/// A validator, by its consensus key.
pub(super) type Key = [u8; 32];

struct InFlight {
    outgoing: Outgoing,
    since: Instant,
    admitted: bool,
    /// The last retryable rejection from a validator.
    refused: Option<Rejection>,
}

/// All in-flight transactions of one sender.
struct Run {
    /// By nonce.
    in_flight: BTreeMap<u64, InFlight>,
    holder: Holder,
    /// Number of validators that held the run before.
    turns: u32,
    /// Number of consecutive validators that made no progress with it.
    failed_attempts: u32,
}

/// The current holder of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Holder {
    Validator(Key, Instant),
    /// No validator holds the run until this time.
    Pause(Instant),
}

/// The runs of all senders, and the queued transactions and admission results.
#[derive(Default)]
pub(super) struct Runs {
    validators: Vec<Key>,
    senders: HashMap<Address, Run>,
    ids: HashMap<TransactionId, (Address, u64)>,
    /// Transactions to send now, in this order.
    sends: Vec<(Key, Outgoing)>,
    answers: Vec<Answer>,
}

impl Run {
    fn pause(&mut self, now: Instant) {
        if let Holder::Validator(..) = self.holder {
            let pause = PAUSE_FIRST.saturating_mul(1 << self.failed_attempts.min(16)).min(PAUSE_MAX);
            self.holder = Holder::Pause(now + pause);
            self.turns = self.turns.wrapping_add(1);
            self.failed_attempts = self.failed_attempts.saturating_add(1);
        }
    }

    fn finality_timeout(&self) -> Duration {
        FINALITY_TIMEOUT.saturating_mul(1 << self.failed_attempts.min(4))
    }
}

impl Runs {
    /// Sets the validators that are currently reachable.
    pub(super) fn set_validators(&mut self, validators: Vec<Key>) {
        self.validators = validators;
    }

    /// Takes the transactions to send, in order, and the admission results for clients.
    pub(super) fn take(&mut self) -> (Vec<(Key, Outgoing)>, Vec<Answer>) {
        (std::mem::take(&mut self.sends), std::mem::take(&mut self.answers))
    }

    /// Returns true if no transaction is in flight.
    pub(super) fn is_empty(&self) -> bool {
        self.ids.is_empty()
    }

    /// Returns the IDs of all transactions in flight.
    pub(super) fn ids(&self) -> Vec<TransactionId> {
        self.ids.keys().copied().collect()
    }

    /// Adds a transaction that needs admission by a validator.
    pub(super) fn add(&mut self, outgoing: Outgoing, now: Instant) {
        let Outgoing { id, sender, nonce, .. } = outgoing;
        let run = self.senders.entry(sender).or_insert_with(|| {
            let holder = first(&self.validators, &sender, 0).map(|key| Holder::Validator(key, now));
            Run {
                in_flight: BTreeMap::new(),
                holder: holder.unwrap_or(Holder::Pause(now)),
                turns: 0,
                failed_attempts: 0,
            }
        });
        if let Holder::Validator(key, _) = run.holder {
            self.sends.push((key, outgoing.clone()));
        }
        let in_flight = InFlight { outgoing, since: now, admitted: false, refused: None };
        self.ids.insert(id, (sender, nonce));
        if let Some(InFlight { outgoing: previous, .. }) = run.in_flight.insert(nonce, in_flight)
            && previous.id != id
        {
            self.ids.remove(&previous.id);
        }
    }

    /// Handles a validator's admission result.
    pub(super) fn handle_response(&mut self, from: Key, (id, result): Answer, now: Instant) {
        let Some(&(sender, nonce)) = self.ids.get(&id) else { return };
        let Some(run) = self.senders.get_mut(&sender) else { return };
        let has_it = matches!(run.holder, Holder::Validator(key, _) if key == from);
        let Some(in_flight) = run.in_flight.get_mut(&nonce) else { return };
        match result {
            Ok(()) => {
                if !std::mem::replace(&mut in_flight.admitted, true) {
                    self.answers.push((id, Ok(())));
                }
            }
            // The run has since moved to another validator.
            Err(_) if !has_it => {}
            Err(rejection) if rejection.is_transient() => {
                in_flight.refused = Some(rejection);
                run.pause(now);
            }
            // Another validator admitted a copy, which is pending or final.
            Err(_) if in_flight.admitted => {}
            Err(rejection) => {
                self.answers.push((id, Err(rejection)));
                self.forget(&id, now);
            }
        }
    }

    /// Handles the loss of the connection to a validator.
    pub(super) fn lose(&mut self, key: Key, now: Instant) {
        for run in self.senders.values_mut() {
            if matches!(run.holder, Holder::Validator(holder, _) if holder == key) {
                run.pause(now);
            }
        }
    }

    /// Stops tracking a transaction that is final or has expired.
    pub(super) fn end(&mut self, id: &TransactionId, now: Instant) {
        let Some((sender, nonce)) = self.ids.get(id) else { return };
        let in_flight = self.senders.get(sender).and_then(|run| run.in_flight.get(nonce));
        if in_flight.is_some_and(|in_flight| !in_flight.admitted) {
            self.answers.push((*id, Ok(())));
        }
        self.forget(id, now);
    }

    fn forget(&mut self, id: &TransactionId, now: Instant) {
        let Some((sender, nonce)) = self.ids.remove(id) else { return };
        let Some(run) = self.senders.get_mut(&sender) else { return };
        run.in_flight.remove(&nonce);
        // The holder is making progress.
        if let Holder::Validator(_, since) = &mut run.holder {
            (*since, run.failed_attempts) = (now, 0);
        }
        if run.in_flight.is_empty() {
            self.senders.remove(&sender);
        }
    }

    /// Reassigns the runs that are due, and rejects transactions whose admission timed out.
    pub(super) fn turn(&mut self, now: Instant) {
        let mut late = Vec::new();
        for (sender, run) in &mut self.senders {
            late.extend(
                run.in_flight
                    .values()
                    .filter(|in_flight| !in_flight.admitted && now >= in_flight.since + ANSWER_TIME_MAX)
                    .map(|in_flight| {
                        (in_flight.outgoing.id, Err(in_flight.refused.clone().unwrap_or(Rejection::Unavailable)))
                    }),
            );
            if matches!(run.holder, Holder::Validator(_, since) if now >= since + run.finality_timeout()) {
                run.pause(now);
            }
            if matches!(run.holder, Holder::Pause(until) if now >= until)
                && let Some(key) = first(&self.validators, sender, run.turns)
            {
                run.holder = Holder::Validator(key, now);
                self.sends.extend(run.in_flight.values().map(|in_flight| (key, in_flight.outgoing.clone())));
            }
        }
        for answer in late {
            self.forget(&answer.0, now);
            self.answers.push(answer);
        }
    }
}

/// Returns the validator that holds a sender's run after `turns` others. Uses rendezvous hashing, so removing a
/// validator moves only its own senders.
fn first(validators: &[Key], sender: &Address, turns: u32) -> Option<Key> {
    let score = |key: &Key| <[u8; 32]>::from(Sha256::new().chain_update(sender.0).chain_update(key).finalize());
    let mut ranked: Vec<_> = validators.iter().map(|key| (score(key), *key)).collect();
    ranked.sort_unstable();
    ranked.get(turns as usize % validators.len().max(1)).map(|(_, key)| *key)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use bizra_transaction::TraceId;
    use bytes::Bytes;

    use super::*;

    const SENDER: Address = Address([9; 32]);

    fn outgoing(nonce: u64) -> Outgoing {
        let id = TransactionId([nonce as u8 + 1; 32]);
        Outgoing { id, sender: SENDER, nonce, trace: TraceId::default(), bytes: Bytes::new() }
    }

    fn runs() -> (Runs, Instant) {
        let mut runs = Runs::default();
        runs.set_validators((1..=4).map(|key| [key; 32]).collect());
        (runs, Instant::now())
    }

    /// Returns the recipients and the nonces of the queued transactions.
    fn sent(runs: &mut Runs) -> (Vec<Key>, Vec<u64>) {
        let (sends, answers) = runs.take();
        assert!(answers.is_empty(), "{answers:?}");
        let mut keys: Vec<_> = sends.iter().map(|(key, _)| *key).collect();
        keys.dedup();
        (keys, sends.iter().map(|(_, outgoing)| outgoing.nonce).collect())
    }

    #[test]
    fn one_validator_holds_a_run_and_the_next_gets_all_of_it_in_order() {
        let (mut runs, now) = runs();
        (0..3).for_each(|nonce| runs.add(outgoing(nonce), now));
        let (holders, nonces) = sent(&mut runs);
        assert_eq!((holders.len(), nonces), (1, vec![0, 1, 2]));
        runs.handle_response(holders[0], (outgoing(0).id, Ok(())), now);
        assert_eq!(runs.take().1, [(outgoing(0).id, Ok(()))]);
        runs.lose(holders[0], now);
        runs.add(outgoing(3), now);
        assert_eq!(sent(&mut runs), (vec![], vec![]), "nothing is sent while no validator holds the run");
        runs.turn(now + PAUSE_MAX);
        let (next, nonces) = sent(&mut runs);
        assert_eq!(nonces, [0, 1, 2, 3]);
        assert_ne!(next, holders);
        // From the previous holder, only successful admissions count.
        runs.handle_response(holders[0], (outgoing(1).id, Err(Rejection::Busy)), now);
        runs.handle_response(holders[0], (outgoing(1).id, Ok(())), now);
        runs.handle_response(next[0], (outgoing(0).id, Err(Rejection::NonceTooLow { expected: 1 })), now);
        assert_eq!(runs.take().1, [(outgoing(1).id, Ok(()))], "the first was admitted before");
    }

    #[test]
    fn a_permanent_rejection_is_returned_at_once_and_a_retryable_one_on_timeout() {
        let (mut runs, now) = runs();
        runs.add(outgoing(0), now);
        runs.add(outgoing(1), now);
        let (holders, _) = sent(&mut runs);
        let poor = Rejection::InsufficientBalance { balance: 1 };
        runs.handle_response(holders[0], (outgoing(0).id, Err(poor.clone())), now);
        runs.handle_response(holders[0], (outgoing(1).id, Err(Rejection::Busy)), now);
        assert_eq!(runs.take().1, [(outgoing(0).id, Err(poor))]);
        runs.turn(now + PAUSE_FIRST);
        assert_eq!(sent(&mut runs).1, [1]);
        runs.turn(now + ANSWER_TIME_MAX);
        assert_eq!(runs.take().1, [(outgoing(1).id, Err(Rejection::Busy))]);
        assert!(runs.ids().is_empty() && runs.senders.is_empty());
    }

    #[test]
    fn an_admitted_transaction_is_resent_until_it_is_final() {
        let (mut runs, now) = runs();
        runs.add(outgoing(0), now);
        let (first, _) = sent(&mut runs);
        runs.handle_response(first[0], (outgoing(0).id, Ok(())), now);
        runs.take();
        runs.turn(now + FINALITY_TIMEOUT / 2);
        assert_eq!(sent(&mut runs).1, [0; 0]);
        runs.turn(now + FINALITY_TIMEOUT);
        runs.turn(now + FINALITY_TIMEOUT + PAUSE_FIRST);
        let (second, nonces) = sent(&mut runs);
        assert!(second != first && nonces == [0]);
        runs.end(&outgoing(0).id, now);
        assert!(runs.take().1.is_empty() && runs.senders.is_empty());
    }

    #[test]
    fn without_a_validator_a_transaction_times_out() {
        let now = Instant::now();
        let mut runs = Runs::default();
        runs.add(outgoing(0), now);
        runs.turn(now);
        assert_eq!(sent(&mut runs).1, [0; 0]);
        runs.turn(now + ANSWER_TIME_MAX);
        assert_eq!(runs.take().1, [(outgoing(0).id, Err(Rejection::Unavailable))]);
    }

    #[test]
    fn removing_a_validator_moves_only_its_senders() {
        let validators: Vec<Key> = (1..=4).map(|key| [key; 32]).collect();
        for seed in 0..100 {
            let sender = Address([seed; 32]);
            let holder = first(&validators, &sender, 0).unwrap();
            let left: Vec<Key> = validators.iter().filter(|key| **key != validators[0]).copied().collect();
            let next = first(&left, &sender, 0).unwrap();
            assert!(next == holder || holder == validators[0]);
        }
    }
}
