//! A wallet that pays each ID once by its tag alone. Neither its store nor its nonces matter for that.
//!
//! It works in *rounds*. A round reads the account's list of tags, answers the IDs that are in it, and signs the others
//! on top of it. A round that does not finish is simply followed by another, whose transactions compete with the first's.

use std::collections::BTreeMap;

use bizra_ledger::{Failure, Receipt};
use bizra_transaction::{
    Address, AnyAction, AnyTransaction, AssetId, Instruction, SigningRules, Tag, TagHead, TagLink,
};
use bytes::Bytes;

use super::network::Network;
use super::{ACCOUNT, amount, recipient, tag};
use crate::drafts::{Draft, key_of};
use crate::random::Random;

/// The blocks after which a round without progress is given up, and the longest random pause that follows.
const ROUND_BLOCKS: u64 = 4;
const PAUSE_MAX_BLOCKS: u64 = 8;

/// What a caller wants for an ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Wish {
    Pay,
    Cancel,
}

/// The outcome of an ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Answer {
    Applied,
    Failed,
    Canceled,
}

impl Answer {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Applied => "applied",
            Self::Failed => "failed",
            Self::Canceled => "canceled",
        }
    }

    /// Returns the outcome of an ID if this transaction, with this proven receipt, has appended its tag.
    fn of(id: u64, transaction: &[u8], receipt: Receipt) -> Option<Self> {
        let decoded = AnyTransaction::decode_any(transaction).ok()?;
        let has_tag = decoded.tag().is_some_and(|link| link.account == ACCOUNT && link.tag == tag(id));
        if !has_tag || !receipt.failure.is_none_or(Failure::appends_tag) {
            return None;
        }

        let is_cancellation = match decoded.action {
            AnyAction::Atomic { actions, .. } => matches!(actions[0].instruction, Instruction::Pay { amount: 0, .. }),
            action => matches!(action, AnyAction::Transfer { amount: 0, .. }),
        };
        Some(if is_cancellation { Self::Canceled } else { receipt.failure.map_or(Self::Applied, |_| Self::Failed) })
    }
}

/// What outlives a wallet's process.
#[derive(Clone, Default)]
pub(super) struct Store {
    /// The account's list, as far as the node has shown it. It may be false.
    tags: Vec<Tag>,
    open: BTreeMap<u64, Wish>,
}

pub(super) struct Wallet {
    pub(super) store: Store,
    sender: Address,
    random: Random,
    /// The transactions of the current round, by ID.
    sent: BTreeMap<u64, Bytes>,
    /// The height from which the next round may begin.
    next_round: u64,
}

impl Wallet {
    pub(super) fn new(sender: Address, store: Store, seed: u64) -> Self {
        Self { store, sender, random: Random::new(seed), sent: BTreeMap::new(), next_round: 0 }
    }

    pub(super) fn call(&mut self, id: u64, wish: Wish) {
        self.store.open.insert(id, wish);
    }

    pub(super) fn is_idle(&self) -> bool {
        self.store.open.is_empty()
    }

    /// Returns the IDs that have got their outcomes.
    pub(super) fn turn(&mut self, network: &mut Network) -> Vec<(u64, Answer)> {
        let mut answers = Vec::new();
        for (id, transaction) in &self.sent {
            let answer = network.proven_receipt(transaction).and_then(|receipt| Answer::of(*id, transaction, receipt));
            answers.extend(answer.map(|answer| (*id, answer)));
        }
        self.close(&answers);

        let height = network.chain.height();
        if self.is_idle() || (height < self.next_round && !self.sent.is_empty()) {
            return answers;
        }
        self.next_round = height + ROUND_BLOCKS + self.random.below(PAUSE_MAX_BLOCKS);

        self.download(network);
        let found = self.look_up(network);
        self.close(&found);
        self.sign(network);
        [answers, found].concat()
    }

    fn close(&mut self, answers: &[(u64, Answer)]) {
        for (id, _) in answers {
            self.store.open.remove(id);
            self.sent.remove(id);
        }
    }

    /// The wallet computes the head itself, so it covers exactly the tags that the wallet knows.
    fn head(&self) -> TagHead {
        self.store.tags.iter().copied().fold(TagHead::default(), TagHead::after)
    }

    /// Reads the tags that the store lacks. If they do not lead to the node's head, one of the two parts is false.
    fn download(&mut self, network: &mut Network) {
        let listing = network.tags(self.store.tags.len());
        self.store.tags.extend(listing.tags);
        if self.head() != listing.head {
            self.store.tags = network.tags(0).tags;
        }
    }

    /// Finds the outcomes of the open IDs whose tags are in the list.
    fn look_up(&self, network: &mut Network) -> Vec<(u64, Answer)> {
        let mut outcome_of = |id: u64| {
            let position = self.store.tags.iter().position(|known| *known == tag(id))?;
            let transaction = network.tagged_transaction(position)?;
            Answer::of(id, &transaction, network.proven_receipt(&transaction)?)
        };
        self.store.open.keys().filter_map(|id| Some((*id, outcome_of(*id)?))).collect()
    }

    /// Sends a transaction for each open ID whose tag is not in the list.
    fn sign(&mut self, network: &mut Network) {
        self.sent.clear();
        let mut previous = self.head();
        let first_nonce = network.nonce(self.sender);
        let rules = SigningRules { protocol_version: 8, minimum_fee: 1, entry_price: std::num::NonZeroU64::MIN };

        let new = self.store.open.iter().filter(|(id, _)| !self.store.tags.contains(&tag(**id)));
        for (nonce, (id, wish)) in (first_nonce..).zip(new) {
            let payment = Instruction::Pay { asset: AssetId::COIN, recipient: recipient(*id), amount: amount(*id) };
            let mut draft = Draft { nonce, ..Draft::next(self.sender, &network.chain) };
            if *wish == Wish::Pay {
                draft.action = AnyAction::Atomic { actions: vec![payment.by(ACCOUNT)], memo: &[] };
            }

            let link = TagLink { account: ACCOUNT, previous, tag: tag(*id) };
            previous = link.head();
            draft.tag = Some(link);
            draft.signers.push(key_of(ACCOUNT, &network.chain));
            draft.fee = rules.default_tagged_fee(self.sender, ACCOUNT, &draft.action);
            self.sent.insert(*id, network.send(&draft));
        }
    }
}
