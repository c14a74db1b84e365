//! The chain as the wallets see it: through a node that delays and loses transactions, and that lies.
//!
//! The node cannot forge a proof, so a receipt that it shows is true. It can withhold one, or show that of another
//! transaction.

use bizra_ledger::testing::MemoryChain;
use bizra_ledger::{Failure, Receipt};
use bizra_transaction::{Address, AnyTransaction, Tag, TagHead, TransactionId};
use bytes::Bytes;

use super::{ACCOUNT, IDS, tag};
use crate::drafts::Draft;
use crate::random::Random;

/// The most blocks for which the faulty node holds a transaction back.
const DELAY_MAX_BLOCKS: u64 = 12;

/// What the node says about the account's tags.
pub(super) struct Listing {
    /// The tags from the requested position on.
    pub(super) tags: Vec<Tag>,
    /// The head of the whole list.
    pub(super) head: TagHead,
}

pub(super) struct Network {
    pub(super) chain: MemoryChain,
    random: Random,
    is_faulty: bool,
    /// Each transaction on its way, with the height of its block.
    pending: Vec<(u64, Bytes)>,
    /// The transactions that have appended the account's tags, in order.
    tagged: Vec<(Tag, Bytes)>,
}

impl Network {
    pub(super) fn new(chain: MemoryChain, seed: u64) -> Self {
        Self { chain, random: Random::new(seed), is_faulty: true, pending: Vec::new(), tagged: Vec::new() }
    }

    pub(super) fn calm_down(&mut self) {
        self.is_faulty = false;
    }

    fn misbehaves(&mut self, per_thousand: u64) -> bool {
        self.is_faulty && self.random.chance(per_thousand)
    }

    pub(super) fn send(&mut self, draft: &Draft) -> Bytes {
        let bytes = draft.encode(&self.chain);
        let delay = if self.misbehaves(100) { self.random.between(2, DELAY_MAX_BLOCKS) } else { 1 };
        if !self.misbehaves(20) {
            self.pending.push((self.chain.height() + delay, bytes.clone()));
        }
        bytes
    }

    pub(super) fn execute_block(&mut self) -> Result<(), String> {
        let block = self.chain.next_block();
        let due = self.pending.extract_if(.., |(height, _)| *height <= block.height.0);
        let due: Vec<Bytes> = due.map(|(_, bytes)| bytes).collect();
        let count_before = self.chain.tags(ACCOUNT).count;
        self.chain
            .execute(&block, &due.iter().map(AsRef::as_ref).collect::<Vec<_>>())
            .map_err(|error| error.to_string())?;

        let mut included: Vec<_> = due.iter().filter_map(|bytes| Some((self.receipt(bytes)?, bytes))).collect();
        included.retain(|(receipt, _)| {
            receipt.height == block.height.0 && receipt.failure.is_none_or(Failure::appends_tag)
        });
        included.sort_by_key(|(receipt, _)| receipt.index);
        included.dedup_by_key(|(receipt, _)| receipt.index);

        let tag_of = |bytes: &Bytes| Some((AnyTransaction::decode_any(bytes).ok()?.tag()?.tag, bytes.clone()));
        let appended: Vec<_> = included.into_iter().filter_map(|(_, bytes)| tag_of(bytes)).collect();
        if count_before + appended.len() as u64 != self.chain.tags(ACCOUNT).count {
            return Err(format!("the receipts of block {} do not match its tags", block.height));
        }
        self.tagged.extend(appended);
        Ok(())
    }

    fn receipt(&self, transaction: &[u8]) -> Option<Receipt> {
        self.chain.receipts().get(&TransactionId::of(transaction)).copied()
    }

    /// The receipt of a transaction, unless the node withholds its proof.
    pub(super) fn proven_receipt(&mut self, transaction: &[u8]) -> Option<Receipt> {
        self.receipt(transaction).filter(|_| !self.misbehaves(100))
    }

    pub(super) fn nonce(&mut self, sender: Address) -> u64 {
        let error = if self.misbehaves(50) { self.random.below(5).cast_signed() - 2 } else { 0 };
        self.chain.account(sender).nonce.saturating_add_signed(error)
    }

    /// Lists the tags from a position on. A liar changes the list, and gives the head that fits its version.
    pub(super) fn tags(&mut self, from: usize) -> Listing {
        let mut all: Vec<Tag> = self.tagged.iter().map(|(tag, _)| *tag).collect();
        if self.misbehaves(200) && from < all.len() {
            let position = from + self.random.index(all.len() - from);
            match self.random.below(4) {
                0 => drop(all.remove(position)),
                1 => all.truncate(position),
                2 => all.swap(from, position),
                _ => all.insert(position, tag(self.random.between(1, IDS))),
            }
        }

        let head = all.iter().copied().fold(TagHead::default(), TagHead::after);
        Listing { tags: all.into_iter().skip(from).collect(), head }
    }

    /// The transaction that has appended the tag at a position. A liar shows another.
    pub(super) fn tagged_transaction(&mut self, position: usize) -> Option<Bytes> {
        let position = if self.misbehaves(100) { self.random.index(position + 1) } else { position };
        self.tagged.get(position).map(|(_, bytes)| bytes.clone())
    }
}
