//! Compares the outcomes of the traders' transactions, and the state after them, with the [`Model`].

use std::collections::BTreeMap;
use std::fmt::Debug;

use bizra_chain::Batch;
use bizra_ledger::{Asset, Domain, Effect, EntryKey, Executed, Holding, Moment};
use bizra_simplex::Version;
use bizra_simplex::types::Digest;
use bizra_transaction::{AnyTransaction, AssetId, KeyList};

use super::coverage::Coverage;
use super::model::{Account, Model, Outcome};
use crate::accounts::{TRADERS, address};
use crate::ledger::{Ledger, ordered};

/// The audit state of one chain.
pub(crate) struct AssetAudit {
    pub(super) model: Model,
    pub(crate) coverage: Coverage,
}

impl AssetAudit {
    pub(crate) fn new(genesis_hash: Digest, ledger: &Ledger) -> Self {
        let account = |number| Account { coins: ledger.account(number).balance.into(), ..Account::default() };
        let accounts = TRADERS.map(|number| (address(number), account(number))).collect();
        // No simulated vote changes the minimum fee.
        let model = Model { genesis_hash, minimum_fee: ledger.policy().minimum_fee, accounts, ..Model::default() };
        Self { model, coverage: Coverage::default() }
    }

    /// Checks the block that the ledger executed last, and returns the violations.
    pub(crate) fn block(
        &mut self,
        version: Version,
        batches: &[Batch],
        executed: &Executed,
        ledger: &Ledger,
    ) -> Vec<String> {
        let mut differences = Differences { height: ledger.height(), found: Vec::new() };
        let mut has_traders = false;
        for (place, ordered) in batches.iter().filter_map(ordered).enumerate() {
            let Ok(transaction) = AnyTransaction::decode_any(ordered.bytes) else { continue };
            if !self.model.accounts.contains_key(&transaction.sender) {
                continue;
            }
            let (expected, next) = self.model.after(&transaction, version, ledger.height());
            self.coverage.record(&transaction, &expected, &self.model, &next);
            differences.compare("the outcome", &transaction.action, &outcome(executed, place), &Some(expected));
            (self.model, has_traders) = (next, true);
        }
        if has_traders {
            self.compare_accounts(ledger, &mut differences);
            self.compare_assets(ledger, &mut differences);
            let count = u128::from(ledger.used_accounts()) + self.model.entry_units();
            differences.compare("A5: the count", &"accounts", &executed.account_count.map(u128::from), &Some(count));
        }
        differences.found
    }

    fn compare_accounts(&self, ledger: &Ledger, differences: &mut Differences) {
        for (address, expected) in &self.model.accounts {
            let stored = ledger.account_at(*address);
            let stored = (u128::from(stored.balance), stored.nonce, stored.has_keys);
            differences.compare(
                "the account",
                address,
                &stored,
                &(expected.coins, expected.nonce, expected.keys.is_some()),
            );
            let keys = ledger.entry(&EntryKey::of(Domain::Keys, *address)).and_then(KeyList::decode);
            let keys = keys.map(|list| (usize::from(list.threshold()), list.keys().to_vec()));
            differences.compare("the key list", address, &keys, &expected.keys);
        }
    }

    fn compare_assets(&self, ledger: &Ledger, differences: &mut Differences) {
        // The scan also finds holdings that the model does not have.
        let mut totals: BTreeMap<AssetId, (usize, u128)> = BTreeMap::new();
        for holding in ledger.entries(Domain::Holding).flat_map(Holding::decode) {
            let (count, units) = totals.entry(holding.asset).or_default();
            *count += 1;
            *units += u128::from(holding.balance);
        }
        for (id, expected) in &self.model.assets {
            let (held, supply) = (totals.remove(id).unwrap_or_default(), expected.supply());
            differences.compare("the number and sum of holdings", id, &held, &(expected.holdings.len(), supply));
            let stored = ledger.entry(&Asset::key(*id)).and_then(|bytes| Asset::decode(bytes).ok());
            let stored = stored.map(|asset| (u128::from(asset.supply), asset.paused, asset.issuer, asset.definition));
            differences.compare(
                "the asset",
                id,
                &stored,
                &Some((supply, expected.paused, expected.issuer, expected.definition)),
            );
            for (holder, held) in &expected.holdings {
                let stored = ledger.entry(&Holding::key(*id, *holder)).and_then(|bytes| Holding::decode(bytes).ok());
                let stored = stored.map(|holding| (u128::from(holding.balance), holding.allowed, holding.frozen));
                differences.compare(
                    "the holding",
                    &(id, holder),
                    &stored,
                    &Some((held.units, held.allowed, held.frozen)),
                );
            }
        }
        differences.compare("the list of holdings", &"unknown assets", &totals, &BTreeMap::new());
        differences.compare("the count", &"assets", &ledger.entries(Domain::Asset).count(), &self.model.assets.len());
    }
}

/// The differences between the ledger and the model after one block.
struct Differences {
    height: u64,
    found: Vec<String>,
}

impl Differences {
    fn compare<T: PartialEq + Debug>(&mut self, what: &str, subject: &dyn Debug, actual: &T, expected: &T) {
        if actual != expected {
            self.found
                .push(format!("{what} is {actual:?}, not {expected:?}, for {subject:?} at height {}", self.height));
        }
    }
}

/// Returns the outcome that the ledger reported for the transaction at this place in the block.
fn outcome(executed: &Executed, place: usize) -> Option<Outcome> {
    let Some((receipt, _)) = executed.receipts.iter().find(|(_, at)| *at == place) else {
        return executed.skipped.iter().find(|(at, ..)| *at == place).map(|(.., skip)| Outcome::Skipped(*skip));
    };
    if let Some(failure) = receipt.failure {
        return Some(Outcome::Failed(failure, receipt.failed_action));
    }
    let (mut charged, mut created) = (0, Vec::new());
    for (_, effect) in executed.effects.iter().filter(|(moment, _)| *moment == Moment::With(receipt.index)) {
        match *effect {
            Effect::EntriesCharged { amount } => charged += u128::from(amount),
            Effect::AssetCreated { asset } => created.push(asset),
            // The comparison of the balances covers it.
            Effect::FeePaid { .. } => {}
            _ => return None,
        }
    }
    Some(Outcome::Applied(charged, created))
}
