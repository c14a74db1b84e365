//! The rules of tags (A10), on a chain in memory.

#![allow(clippy::unwrap_used)]

use std::num::NonZeroU64;

use bizra_proto::capacity::Capacity;
use bizra_proto::parameters::Parameters;
use bizra_proto::policy::{Admission, Policy};
use bizra_simplex::Protocol;
use bizra_transaction::{
    AnyAction, AssetId, Ballot, ChainId, Envelope, Instruction, Terms, TransactionId, UnsignedTransaction,
};

use super::*;
use crate::testing::{Genesis, MemoryChain};
use crate::{LeaderRecord, Member};

const SHOP: Address = Address([0x51; 32]);
const SPONSOR: Address = Address([0x52; 32]);
const CUSTOMER: Address = Address([0x53; 32]);
const POLICY: Policy = Policy { admission: Admission::Approval, minimum_fee: 1 };

fn chain_at(protocol: Protocol) -> MemoryChain {
    let leader_record = LeaderRecord::default();
    let founder = Member { owner: SPONSOR, name: "v0".to_owned(), consensus_key: [1; 32], power: 1, leader_record };
    let genesis = Genesis {
        founders: vec![(founder, 0)],
        balances: vec![(SHOP, 100), (SPONSOR, 100)],
        parameters: Parameters { protocol_version: protocol.version().0, ..Parameters::default() },
        policy: POLICY,
        ..Genesis::default()
    };
    MemoryChain::new(genesis).unwrap()
}

/// A transaction with the sender's next nonce.
struct Draft {
    sender: Address,
    signers: Vec<Address>,
    fee: u64,
    action: AnyAction<'static>,
}

impl Draft {
    fn payment(sender: Address, payer: Address, amount: u64) -> Self {
        let actions = vec![Instruction::Pay { asset: AssetId::COIN, recipient: SPONSOR, amount }.by(payer)];
        Self { sender, signers: vec![sender, payer], fee: 1, action: AnyAction::Atomic { actions, memo: &[] } }
    }

    fn unsigned(&self, chain: &MemoryChain) -> UnsignedTransaction {
        let nonce = chain.account(self.sender).nonce;
        let terms = Terms { chain: ChainId::new("demo-1").unwrap(), nonce, fee: self.fee, expiry_height: 999 };
        let envelope = Envelope::new(chain.genesis_hash(), self.signers.iter().copied());
        UnsignedTransaction::format_2(self.sender, &terms, &envelope, &self.action).unwrap()
    }

    /// Returns the failure, or `None` if the transaction was skipped.
    fn try_run(&self, link: TagLink, chain: &mut MemoryChain) -> Option<Result<(), Failure>> {
        let bytes = self.unsigned(chain).with_tag(link).unwrap().assemble(|_| Some([0; 64])).unwrap();
        chain.execute(&chain.next_block(), &[&bytes]).unwrap();
        Some(chain.receipts().get(&TransactionId::of(&bytes))?.failure.map_or(Ok(()), Err))
    }

    fn run(&self, link: TagLink, chain: &mut MemoryChain) -> Result<(), Failure> {
        self.try_run(link, chain).unwrap()
    }
}

fn next_link(account: Address, id: &str, chain: &MemoryChain) -> TagLink {
    TagLink { account, previous: chain.tags(account).head, tag: Tag::of(account, id) }
}

fn adopt(capacity: Capacity, chain: &mut MemoryChain) {
    let vote = Draft { action: AnyAction::Ballot(Ballot::UpdatePolicy(POLICY)), ..Draft::payment(SPONSOR, SPONSOR, 0) };
    let bytes = vote.unsigned(chain).with_capacity(Some(capacity)).unwrap().assemble(|_| Some([0; 64])).unwrap();
    chain.end_epoch(&chain.next_block(), &[&bytes]).unwrap();
    assert_eq!(chain.registry().capacity(), capacity);
}

#[test]
fn a_tag_is_appended_even_if_the_action_fails_but_only_after_the_current_head() {
    let mut chain = chain_at(Protocol::V8);
    let first = next_link(SHOP, "first", &chain);
    assert_eq!(Draft::payment(SHOP, SHOP, 10).run(first, &mut chain), Ok(()));

    let second = next_link(SHOP, "second", &chain);
    assert_eq!(second.previous, first.head());
    assert_eq!(Draft::payment(SHOP, SHOP, 500).run(second, &mut chain), Err(Failure::InsufficientBalance));

    // Neither another nonce nor another sender repeats a tag.
    assert_eq!(Draft::payment(SHOP, SHOP, 10).run(first, &mut chain), Err(Failure::TagStale));
    assert_eq!(Draft::payment(SPONSOR, SHOP, 10).run(second, &mut chain), Err(Failure::TagStale));
    assert_eq!(chain.tags(SHOP), TagList { count: 2, head: second.head(), last: second.tag });
    assert_eq!(chain.account(SHOP), Account { balance: 87, nonce: 3, has_keys: false });
}

#[test]
fn a_tag_needs_the_keys_of_its_account() {
    let mut chain = chain_at(Protocol::V8);
    let link = next_link(SHOP, "order", &chain);
    let squatter = Draft::payment(SPONSOR, SPONSOR, 0);
    assert_eq!(squatter.run(link, &mut chain), Err(Failure::TagRefused));
    assert_eq!(chain.tags(SHOP), TagList::default());

    assert_eq!(Draft { signers: vec![SPONSOR, SHOP], ..squatter }.run(link, &mut chain), Ok(()));
    assert_eq!(chain.tags(SHOP).count, 1);
}

#[test]
fn the_fee_pays_for_the_list_of_an_account_that_could_leave_the_state() {
    let mut chain = chain_at(Protocol::V8);
    adopt(Capacity { entry_price: NonZeroU64::new(7).unwrap(), ..Capacity::DEFAULT }, &mut chain);
    let mut cost_of = |fee, account, amount, expected| {
        let fees_before = chain.fees();
        let link = next_link(account, "any", &chain);
        assert_eq!(Draft { fee, ..Draft::payment(SPONSOR, account, amount) }.run(link, &mut chain), expected);
        chain.fees() - fees_before
    };

    assert_eq!(cost_of(6, CUSTOMER, 0, Err(Failure::TagRefused)), 1);
    assert_eq!(cost_of(9, CUSTOMER, 5, Err(Failure::InsufficientBalance)), 7);
    assert_eq!(cost_of(9, CUSTOMER, 0, Ok(())), 1);
    assert_eq!(cost_of(9, SPONSOR, 0, Ok(())), 1);
}

#[test]
fn a_full_ledger_takes_the_first_tag_only_of_an_account_with_a_nonce() {
    let mut chain = chain_at(Protocol::V8);
    adopt(Capacity { entries_max: NonZeroU64::new(3).unwrap(), ..Capacity::DEFAULT }, &mut chain);
    let mut first_tag =
        |sender, account| Draft::payment(sender, account, 0).run(next_link(account, "a", &chain), &mut chain);

    assert_eq!(first_tag(SPONSOR, CUSTOMER), Ok(()));
    assert_eq!(first_tag(SPONSOR, SHOP), Err(Failure::TagRefused));
    assert_eq!(first_tag(SHOP, SHOP), Ok(()));
}

#[test]
fn an_older_version_skips_a_transaction_with_a_tag() {
    let mut chain = chain_at(Protocol::V7);
    assert_eq!(Draft::payment(SHOP, SHOP, 1).try_run(next_link(SHOP, "a", &chain), &mut chain), None);
}
