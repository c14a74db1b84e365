//! What is under way to validators, and who has it: decisions only, no connections and no clock.
//!
//! One validator at a time has all of a sender's transactions, so that they keep their order; which one, the sender's address decides, so
//! that all nodes choose alike. If it gets nowhere with them, the next one gets the whole run, in the order of the nonces. Handing a
//! transaction over twice does no harm: it is ordered once.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use ahash::HashMap;
use bizra_transaction::{Address, TransactionId};
use sha2::{Digest as _, Sha256};

use crate::mempool::{Answer, Outgoing, Rejection};

/// A client hears within this time whether its transaction is admitted; it is less than the deadline of its request.
const ANSWER_TIME_MAX: Duration = Duration::from_millis(2_500);

/// A validator has admitted a transaction, and it is not final after this time: the next one gets it as well.
const FINALITY_PATIENCE: Duration = Duration::from_secs(2);

/// Before a run is handed to the next validator; longer each time.
const PAUSE_FIRST: Duration = Duration::from_millis(25);
const PAUSE_MAX: Duration = Duration::from_secs(2);

/// A validator, by its consensus key.
pub(super) type Key = [u8; 32];

struct Flying {
    outgoing: Outgoing,
    since: Instant,
    admitted: bool,
    /// What the last validator said that may say otherwise in a moment.
    refused: Option<Rejection>,
}

/// All that is under way of one sender.
struct Run {
    /// By nonce.
    flying: BTreeMap<u64, Flying>,
    holder: Holder,
    /// Validators that have had it before.
    turns: u32,
    /// Those in a row that got nowhere with it.
    vain: u32,
}

/// Who has a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Holder {
    Validator(Key, Instant),
    /// Nobody until then.
    Pause(Instant),
}

/// See the module.
#[derive(Default)]
pub(super) struct Runs {
    validators: Vec<Key>,
    senders: HashMap<Address, Run>,
    ids: HashMap<TransactionId, (Address, u64)>,
    /// What is to be sent now, in this order.
    sends: Vec<(Key, Outgoing)>,
    answers: Vec<Answer>,
}

impl Run {
    fn pause(&mut self, now: Instant) {
        if let Holder::Validator(..) = self.holder {
            let pause = PAUSE_FIRST.saturating_mul(1 << self.vain.min(16)).min(PAUSE_MAX);
            self.holder = Holder::Pause(now + pause);
            self.turns = self.turns.wrapping_add(1);
            self.vain = self.vain.saturating_add(1);
        }
    }

    fn patience(&self) -> Duration {
        FINALITY_PATIENCE.saturating_mul(1 << self.vain.min(4))
    }
}

impl Runs {
    /// Who can be reached now.
    pub(super) fn set_validators(&mut self, validators: Vec<Key>) {
        self.validators = validators;
    }

    /// What has to be sent, in order, and what clients are told.
    pub(super) fn take(&mut self) -> (Vec<(Key, Outgoing)>, Vec<Answer>) {
        (std::mem::take(&mut self.sends), std::mem::take(&mut self.answers))
    }

    /// True if nothing is under way.
    pub(super) fn is_empty(&self) -> bool {
        self.ids.is_empty()
    }

    /// Everything that is under way.
    pub(super) fn ids(&self) -> Vec<TransactionId> {
        self.ids.keys().copied().collect()
    }

    /// A transaction that a validator has to admit.
    pub(super) fn add(&mut self, outgoing: Outgoing, now: Instant) {
        let Outgoing { id, sender, nonce, .. } = outgoing;
        let run = self.senders.entry(sender).or_insert_with(|| {
            let holder = first(&self.validators, &sender, 0).map(|key| Holder::Validator(key, now));
            Run { flying: BTreeMap::new(), holder: holder.unwrap_or(Holder::Pause(now)), turns: 0, vain: 0 }
        });
        if let Holder::Validator(key, _) = run.holder {
            self.sends.push((key, outgoing.clone()));
        }
        let flying = Flying { outgoing, since: now, admitted: false, refused: None };
        self.ids.insert(id, (sender, nonce));
        if let Some(Flying { outgoing: former, .. }) = run.flying.insert(nonce, flying)
            && former.id != id
        {
            self.ids.remove(&former.id);
        }
    }

    /// A validator has answered.
    pub(super) fn hear(&mut self, from: Key, (id, result): Answer, now: Instant) {
        let Some(&(sender, nonce)) = self.ids.get(&id) else { return };
        let Some(run) = self.senders.get_mut(&sender) else { return };
        let has_it = matches!(run.holder, Holder::Validator(key, _) if key == from);
        let Some(flying) = run.flying.get_mut(&nonce) else { return };
        match result {
            Ok(()) => {
                if !std::mem::replace(&mut flying.admitted, true) {
                    self.answers.push((id, Ok(())));
                }
            }
            // The next one has it by now.
            Err(_) if !has_it => {}
            Err(rejection) if rejection.is_passing() => {
                flying.refused = Some(rejection);
                run.pause(now);
            }
            // The copy that another one has admitted is on its way, or final.
            Err(_) if flying.admitted => {}
            Err(rejection) => {
                self.answers.push((id, Err(rejection)));
                self.forget(&id, now);
            }
        }
    }

    /// A validator cannot be reached any more.
    pub(super) fn lose(&mut self, key: Key, now: Instant) {
        for run in self.senders.values_mut() {
            if matches!(run.holder, Holder::Validator(holder, _) if holder == key) {
                run.pause(now);
            }
        }
    }

    /// Nobody waits for this one any more: it is final, or its time has run out.
    pub(super) fn end(&mut self, id: &TransactionId, now: Instant) {
        let Some((sender, nonce)) = self.ids.get(id) else { return };
        let flying = self.senders.get(sender).and_then(|run| run.flying.get(nonce));
        if flying.is_some_and(|flying| !flying.admitted) {
            self.answers.push((*id, Ok(())));
        }
        self.forget(id, now);
    }

    fn forget(&mut self, id: &TransactionId, now: Instant) {
        let Some((sender, nonce)) = self.ids.remove(id) else { return };
        let Some(run) = self.senders.get_mut(&sender) else { return };
        run.flying.remove(&nonce);
        // The holder gets on with them.
        if let Holder::Validator(_, since) = &mut run.holder {
            (*since, run.vain) = (now, 0);
        }
        if run.flying.is_empty() {
            self.senders.remove(&sender);
        }
    }

    /// Hands on what is due, and answers those who have waited for long enough.
    pub(super) fn turn(&mut self, now: Instant) {
        let mut late = Vec::new();
        for (sender, run) in &mut self.senders {
            late.extend(
                run.flying
                    .values()
                    .filter(|flying| !flying.admitted && now >= flying.since + ANSWER_TIME_MAX)
                    .map(|flying| (flying.outgoing.id, Err(flying.refused.clone().unwrap_or(Rejection::Unavailable)))),
            );
            if matches!(run.holder, Holder::Validator(_, since) if now >= since + run.patience()) {
                run.pause(now);
            }
            if matches!(run.holder, Holder::Pause(until) if now >= until)
                && let Some(key) = first(&self.validators, sender, run.turns)
            {
                run.holder = Holder::Validator(key, now);
                self.sends.extend(run.flying.values().map(|flying| (key, flying.outgoing.clone())));
            }
        }
        for answer in late {
            self.forget(&answer.0, now);
            self.answers.push(answer);
        }
    }
}

/// The validator that has a sender's transactions after `turns` others. Without one of them, only its senders go elsewhere
/// (rendezvous hashing).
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

    /// Who is sent what, as nonces.
    fn sent(runs: &mut Runs) -> (Vec<Key>, Vec<u64>) {
        let (sends, answers) = runs.take();
        assert!(answers.is_empty(), "{answers:?}");
        let mut keys: Vec<_> = sends.iter().map(|(key, _)| *key).collect();
        keys.dedup();
        (keys, sends.iter().map(|(_, outgoing)| outgoing.nonce).collect())
    }

    #[test]
    fn one_validator_has_a_senders_run_and_the_next_gets_all_of_it_in_order() {
        let (mut runs, now) = runs();
        (0..3).for_each(|nonce| runs.add(outgoing(nonce), now));
        let (holders, nonces) = sent(&mut runs);
        assert_eq!((holders.len(), nonces), (1, vec![0, 1, 2]));
        runs.hear(holders[0], (outgoing(0).id, Ok(())), now);
        assert_eq!(runs.take().1, [(outgoing(0).id, Ok(()))]);
        runs.lose(holders[0], now);
        runs.add(outgoing(3), now);
        assert_eq!(sent(&mut runs), (vec![], vec![]), "nothing is sent while no validator holds the run");
        runs.turn(now + PAUSE_MAX);
        let (next, nonces) = sent(&mut runs);
        assert_eq!(nonces, [0, 1, 2, 3]);
        assert_ne!(next, holders);
        // What the former one still says counts only if it is good.
        runs.hear(holders[0], (outgoing(1).id, Err(Rejection::Busy)), now);
        runs.hear(holders[0], (outgoing(1).id, Ok(())), now);
        runs.hear(next[0], (outgoing(0).id, Err(Rejection::NonceTooLow { expected: 1 })), now);
        assert_eq!(runs.take().1, [(outgoing(1).id, Ok(()))], "the first was admitted before");
    }

    #[test]
    fn a_final_refusal_is_the_answer_and_a_passing_one_only_at_the_end() {
        let (mut runs, now) = runs();
        runs.add(outgoing(0), now);
        runs.add(outgoing(1), now);
        let (holders, _) = sent(&mut runs);
        let poor = Rejection::InsufficientBalance { balance: 1 };
        runs.hear(holders[0], (outgoing(0).id, Err(poor.clone())), now);
        runs.hear(holders[0], (outgoing(1).id, Err(Rejection::Busy)), now);
        assert_eq!(runs.take().1, [(outgoing(0).id, Err(poor))]);
        runs.turn(now + PAUSE_FIRST);
        assert_eq!(sent(&mut runs).1, [1]);
        runs.turn(now + ANSWER_TIME_MAX);
        assert_eq!(runs.take().1, [(outgoing(1).id, Err(Rejection::Busy))]);
        assert!(runs.ids().is_empty() && runs.senders.is_empty());
    }

    #[test]
    fn what_is_admitted_and_not_final_goes_to_others_until_it_is() {
        let (mut runs, now) = runs();
        runs.add(outgoing(0), now);
        let (first, _) = sent(&mut runs);
        runs.hear(first[0], (outgoing(0).id, Ok(())), now);
        runs.take();
        runs.turn(now + FINALITY_PATIENCE / 2);
        assert_eq!(sent(&mut runs).1, [0; 0]);
        runs.turn(now + FINALITY_PATIENCE);
        runs.turn(now + FINALITY_PATIENCE + PAUSE_FIRST);
        let (second, nonces) = sent(&mut runs);
        assert!(second != first && nonces == [0]);
        runs.end(&outgoing(0).id, now);
        assert!(runs.take().1.is_empty() && runs.senders.is_empty());
    }

    #[test]
    fn without_a_validator_it_waits_and_is_then_refused() {
        let now = Instant::now();
        let mut runs = Runs::default();
        runs.add(outgoing(0), now);
        runs.turn(now);
        assert_eq!(sent(&mut runs).1, [0; 0]);
        runs.turn(now + ANSWER_TIME_MAX);
        assert_eq!(runs.take().1, [(outgoing(0).id, Err(Rejection::Unavailable))]);
    }

    #[test]
    fn when_a_validator_goes_only_its_senders_move() {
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
