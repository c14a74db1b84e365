//! An independent implementation of the transfer rules for client accounts. Clients only send transfers, and are paid
//! only by other clients.

use std::collections::{BTreeMap, BTreeSet};

use bizra_chain::Batch;
use bizra_simplex::{Block, Version};
use bizra_transaction::{Action, Address, Transaction};

use crate::accounts::{CLIENTS, address};
use crate::ledger::{Ledger, PAYLOAD_HEADER};
use crate::oracle::VALID_PAYLOAD;

/// The expected state of the client accounts.
pub(crate) struct Balances {
    /// The balance and nonce of every client.
    balances: BTreeMap<Address, (u64, u64)>,
    /// The transactions ordered under versions 1 and 2, in which the same bytes never take effect again.
    seen: BTreeSet<Vec<u8>>,
}

impl Balances {
    pub(crate) fn new(ledger: &Ledger) -> Self {
        let purse = |number| (address(number), (ledger.account(number).balance, ledger.account(number).nonce));
        Self { balances: CLIENTS.map(purse).collect(), seen: BTreeSet::new() }
    }

    /// Applies a block's transfers, and returns a violation for each account that differs in the ledger (D1).
    pub(crate) fn block(&mut self, version: Version, block: &Block, batches: &[Batch], ledger: &Ledger) -> Vec<String> {
        for batch in batches {
            let bytes = batch.payload.get(PAYLOAD_HEADER..).unwrap_or_default();
            if batch.payload.first() == Some(&VALID_PAYLOAD)
                && let Ok(transaction) = Transaction::decode(bytes)
                && !self.seen.contains(bytes)
            {
                self.pay(version, block.height.0, ledger.policy().minimum_fee, &transaction);
                if version < Version(3) {
                    self.seen.insert(bytes.to_vec());
                }
            }
        }
        let differs = |number: &usize| {
            let account = ledger.account(*number);
            self.balances.get(&address(*number)) != Some(&(account.balance, account.nonce))
        };
        let tell = |number: usize| {
            let (has, owed) = (ledger.account(number), self.balances.get(&address(number)));
            format!("D1: client {number} has {has:?} after height {}, and should have {owed:?}", block.height)
        };
        CLIENTS.filter(differs).map(tell).collect()
    }

    fn pay(&mut self, version: Version, height: u64, minimum_fee: u64, transaction: &Transaction<'_>) {
        let Action::Transfer { recipient, amount, .. } = transaction.action else { return };
        let (sender, terms) = (transaction.sender, &transaction.terms);
        let Some(&(money, nonce)) = self.balances.get(&sender) else { return };
        let fee = if version >= Version(8) { minimum_fee } else { terms.fee };
        if height > terms.expiry_height || nonce != terms.nonce || money < fee {
            return;
        }
        let pays = money - fee >= amount;
        if pays || version >= Version(3) {
            self.balances.insert(sender, (money - fee - if pays { amount } else { 0 }, nonce + 1));
        }
        if pays && let Some(purse) = self.balances.get_mut(&recipient) {
            purse.0 += amount;
        }
    }
}
