//! The atomic actions that change accounts: payments of the coin, and key changes.

use bizra_transaction::{Address, KeyList, RECORD_UNITS};

use super::require;
use super::stage::Stage;
use crate::account_keys::decode_keys;
use crate::account_limit::Purpose;
use crate::accounts::Account;
use crate::execution::supply_exceeded;
use crate::failure::Failure;
use crate::validator::{Domain, Entries, EntryKey, OperationError};

impl<E: Entries> Stage<'_, '_, E> {
    pub(super) fn pay_coin(&mut self, party: Address, recipient: Address, amount: u64) -> Result<(), OperationError> {
        let mut payer = self.account(party);
        payer.balance = payer.balance.checked_sub(amount).ok_or(Failure::InsufficientBalance)?;
        if amount == 0 || party == recipient {
            return Ok(());
        }

        self.set_account(party, payer);

        // An emptied account with a nonce or keys stays in the state.
        let leaves_empty_account = payer.balance == 0 && payer != Account::default();
        if leaves_empty_account {
            self.charge_emptied()?;
        }

        let mut paid = self.open_account(recipient, Purpose::Account(recipient))?;
        paid.balance = paid.balance.checked_add(amount).ok_or_else(supply_exceeded)?;
        self.set_account(recipient, paid);
        Ok(())
    }

    pub(super) fn set_keys(
        &mut self,
        party: Address,
        keys: &KeyList,
        signers: &[Address],
    ) -> Result<(), OperationError> {
        let entry = EntryKey::of(Domain::Keys, party);
        let current = decode_keys(party, self.record(&entry)?)?;

        // A mistyped key could otherwise lock the account permanently.
        let is_proven = |key: &Address| current.keys().contains(key) || signers.contains(key);
        require(keys.keys().iter().all(is_proven), Failure::NewKeyUnsigned)?;

        let account = self.account(party);
        let added = keys.keys().len().saturating_sub(current.keys().len());
        if account.has_keys {
            self.lengthen_keys(party, added)?;
        } else {
            let is_rotation = added == 0 && account != Account::default();
            let purpose = if is_rotation { Purpose::Rotation(party) } else { Purpose::Keys(party) };
            self.charge(RECORD_UNITS, purpose)?;
            let account = self.open_account(party, purpose)?;
            self.set_account(party, Account { has_keys: true, ..account });
        }

        self.set_record(entry, keys.encode());
        Ok(())
    }
}
