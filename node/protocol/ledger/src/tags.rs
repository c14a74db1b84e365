//! The lists of tags, with which the ledger lets an account pay each ID once (A10).
//!
//! The state holds only a summary of each list. A transaction appends its tag before its actions run, and whether or not
//! they succeed, so that a sender can predict the heads of the transactions that it has not sent yet.

use bizra_simplex::planted::{Bug, planted};
use bizra_transaction::{Address, Tag, TagHead, TagLink};

use crate::account_keys::is_authorized;
use crate::accounts::{Account, BlockAccounts};
use crate::execution::{ExecutionContext, Step};
use crate::failure::Failure;
use crate::fee::FeeMeter;
use crate::stored::{Fields, StorageError};
use crate::validator::{Domain, Entries, EntryKey, OperationError};

/// What the state holds of an account's tags. The default is the empty list, which has no entry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TagList {
    /// The number of tags.
    pub count: u64,
    /// The hash over all of them.
    pub head: TagHead,
    /// The latest tag. With it, the entry's earlier values are the whole list, and nodes need no other index.
    pub last: Tag,
}

impl TagList {
    /// The key of an account's entry.
    pub fn key(account: Address) -> EntryKey {
        EntryKey::of(Domain::Tags, account)
    }

    /// Reads an entry, or its absence.
    pub fn decode(stored: Option<&[u8]>) -> Result<Self, StorageError> {
        let Some(bytes) = stored else { return Ok(Self::default()) };
        Self::read(Fields(bytes)).ok_or_else(|| StorageError::Corrupt("a list of tags cannot be decoded".to_owned()))
    }

    fn read(mut fields: Fields<'_>) -> Option<Self> {
        let list = Self { count: fields.u64()?, head: TagHead(fields.take()?), last: Tag(fields.take()?) };
        fields.end().map(|()| list)
    }

    fn encode(self) -> Vec<u8> {
        [&self.count.to_be_bytes()[..], &self.head.0, &self.last.0].concat()
    }
}

/// A tag that the ledger has accepted. It is written once the transaction is sure to be included.
#[must_use]
pub(crate) struct AcceptedTag {
    account: Address,
    list: TagList,
}

impl AcceptedTag {
    pub(crate) fn write(self, entries: &mut impl Entries) -> Result<(), StorageError> {
        entries.set(TagList::key(self.account), Some(self.list.encode()))
    }
}

/// Decides whether a transaction appends its tag. `sender` already reflects the nonce and the fee. A failure changes
/// nothing.
pub(crate) fn accept<E: Entries>(
    link: TagLink,
    step: &Step,
    sender: &mut Account,
    meter: &mut FeeMeter,
    accounts: &mut BlockAccounts,
    context: &ExecutionContext<'_, E>,
) -> Result<AcceptedTag, OperationError> {
    let entries = &*context.turn.entries;
    let slot = accounts.slot(&link.account);
    let is_sender = slot == step.sender;
    let account = if is_sender { *sender } else { accounts.get(slot) };

    let signers = step.signers(&link.account);
    let has_signed = is_sender || is_authorized(link.account, account, signers, |key| entries.get(key))?;
    if !has_signed && !planted(Bug::TagUnauthorized) {
        return Err(Failure::TagRefused.into());
    }

    let list = TagList::decode(entries.get(&TagList::key(link.account))?.as_deref())?;
    if list.head != link.previous {
        return Err(Failure::TagStale.into());
    }

    // The account limit bounds the lists of accounts that never leave the state.
    let is_permanent = account.nonce > 0 || account.has_keys;
    if list.count == 0 && !is_permanent {
        charge_entry(&mut sender.balance, meter, accounts, context)?;
    }

    let list = TagList { count: list.count + 1, head: link.head(), last: link.tag };
    Ok(AcceptedTag { account: link.account, list })
}

/// Finds room for a new list, and takes its price from the fee.
fn charge_entry<E: Entries>(
    sender_balance: &mut u64,
    meter: &mut FeeMeter,
    accounts: &mut BlockAccounts,
    context: &ExecutionContext<'_, E>,
) -> Result<(), Failure> {
    let capacity = context.registry.capacity();
    let is_full = context.account_count(accounts).is_some_and(|count| count >= capacity.entries_max.get());
    if is_full || meter.take(capacity.entry_price.get(), sender_balance).is_err() {
        return Err(Failure::TagRefused);
    }

    accounts.count_entries(1);
    Ok(())
}

#[cfg(all(test, feature = "testing"))]
#[path = "tags_tests.rs"]
mod tests;
