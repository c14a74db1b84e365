//! Checks a plan against the chain. A probably mistyped recipient is an error, and so is what would stop the whole
//! payout. What would fail single rows is a warning.

use std::collections::{BTreeSet, HashMap, HashSet};

use bizra_client::{Asset, Client, ClientError, retry};
use bizra_proto::capacity::Capacity;
use bizra_transaction::Address;
use futures::{StreamExt as _, TryStreamExt as _, stream};

use super::input::Row;
use super::plan::{Plan, State};
use super::{id, refusal};
use crate::arguments::Entered;
use crate::output::progress;
use crate::signing::keyring::{Keyring, current_keys};
use crate::signing::review;
use crate::termination::CliError;

const CONCURRENT_QUERIES: usize = 64;
/// From this many recipients on, their review takes noticeable time.
const MANY_RECIPIENTS: usize = 1_000;

pub(super) struct Checks<'a> {
    pub(super) client: &'a Client,
    pub(super) keys: &'a Keyring,
    pub(super) plan: &'a Plan,
    /// `None` for the coin.
    pub(super) asset: Option<Asset>,
}

/// The sender's costs, in base units of the coin.
#[derive(Default)]
pub(super) struct Costs {
    pub(super) fees: u64,
    /// The charge for each recipient that the ledger does not have yet.
    entry: u64,
    /// What is left for these charges.
    spare: u64,
    /// The entries that the ledger can still take, if it reports them.
    free_entries: Option<u64>,
}

impl Checks<'_> {
    /// Fails unless the payer and the sponsor can make all new payments.
    pub(super) async fn payer(&self) -> Result<Costs, CliError> {
        let Self { client, keys, plan, asset } = *self;
        // Open payments are signed already, and learning their outcomes must always be possible.
        if !plan.has_new_rows() {
            return Ok(Costs::default());
        }

        self.signing_keys().await?;

        // In this order, a payment that is applied in between is not counted against the balance twice.
        let balance = self.balance().await?;
        let sender = client.account(keys.sender).await?;
        let is_due = |state: &State| match state {
            State::Open { nonce } => *nonce >= Some(sender.nonce),
            state => *state == State::New,
        };
        let (count, total) = plan.rows(is_due).fold((0_u64, 0), |(count, total), row| (count + 1, total + row.amount));
        if total > balance {
            let [total, balance] = [total, balance].map(|units| plan.currency.format(units));
            return Err(CliError::Failed(format!("the payout needs {total}, but the payer has {balance}; fund it")));
        }

        let chain = client.chain().await?;
        let fees = count.saturating_mul(chain.policy.as_ref().map_or(0, |policy| policy.minimum_fee));
        let pays_from_same_balance = asset.is_none() && keys.sender == plan.payer;
        let needed = fees.saturating_add(if pays_from_same_balance { total } else { 0 });
        // The ledger does not know a sender that has never held the coin.
        let least = needed.max((sender.nonce == 0).into());
        if least > sender.balance {
            return Err(CliError::Failed(format!(
                "{} has {} base units of the coin, and needs at least {least} including fees; fund it, or use --sponsor",
                keys.sender.to_bech32m(),
                sender.balance
            )));
        }

        let capacity = chain.capacity.as_ref().and_then(|capacity| Capacity::try_from(capacity).ok());
        let capacity = capacity.unwrap_or_default();
        let entry = if asset.is_some() { capacity.entry_price.get() } else { capacity.account_charge() };
        let free_entries = chain.entries.map(|used| capacity.entries_max.get().saturating_sub(used));
        Ok(Costs { fees, entry, spare: sender.balance - needed, free_entries })
    }

    /// A stored payment with too few signatures would hold up all later ones.
    async fn signing_keys(&self) -> Result<(), CliError> {
        for account in BTreeSet::from([self.keys.account, self.keys.sender]) {
            let list = current_keys(self.client, account).await?;
            if !list.accepts(&self.keys.signers()) {
                let account = account.to_bech32m();
                let threshold = list.threshold();
                return Err(CliError::Failed(format!(
                    "{account} needs {threshold} of the keys that `keys show` lists; pass each with --key"
                )));
            }
        }
        Ok(())
    }

    /// Fails if the payer cannot spend its balance.
    async fn balance(&self) -> Result<u64, CliError> {
        let Some(asset) = self.asset else { return Ok(self.client.account(self.plan.payer).await?.balance) };
        let holding = self.client.holding(self.plan.currency.id, self.plan.payer, None).await?.value;
        let obstacle = if asset.paused {
            "the asset is paused; its administrator must run `asset resume`"
        } else if holding.frozen {
            "the payer is frozen; the asset's controller must run `asset unfreeze`"
        } else if asset.definition.powers.allowlist && !holding.allowed {
            "the payer is not on the allowlist; the asset's controller must run `asset allow`"
        } else {
            return Ok(holding.balance);
        };
        Err(CliError::failed(obstacle))
    }

    /// Reviews each recipient of a new payment once. One without a checksum is never skipped.
    pub(super) async fn recipients(&self, costs: &Costs, skips_checksummed: bool) -> Result<Vec<String>, CliError> {
        let mut seen = HashSet::new();
        let due = self.plan.new_rows().filter(|row| !(skips_checksummed && row.is_checksummed));
        let rows: Vec<_> = due.filter(|row| seen.insert(row.recipient)).collect();
        if rows.len() >= MANY_RECIPIENTS {
            progress(format_args!("checking {} recipients", rows.len()));
        }

        let is_short = |recipients: usize| costs.entry.saturating_mul(recipients as u64) > costs.spare;
        let exceeds_capacity = |recipients: usize| costs.free_entries.is_some_and(|free| recipients as u64 > free);
        let must_count = is_short(rows.len()) || exceeds_capacity(rows.len());

        let asset = self.asset.map(|asset| (self.plan.currency.id, asset));
        let review = |(number, entered): (usize, Entered)| async move {
            let is_new = must_count && retry(|| self.is_new(entered.address)).await?;
            let found = review::recipient(self.client, self.plan.payer, asset, entered).await?;
            Ok::<_, ClientError>((number, is_new, found))
        };
        let entered = |row: &Row| (row.number, Entered { address: row.recipient, is_checksummed: row.is_checksummed });
        let entered: Vec<_> = rows.into_iter().map(entered).collect();
        let mut reviews = stream::iter(entered).map(review).buffered(CONCURRENT_QUERIES);

        let unchecked = |error| {
            CliError::Failed(format!(
                "cannot check the recipients: {error}; try again, or pass --skip-recipient-checks"
            ))
        };
        let mut warnings = Vec::new();
        let mut mistakes = Vec::new();
        let mut new = 0;
        while let Some((number, is_new, found)) = reviews.try_next().await.map_err(unchecked)? {
            mistakes.extend(found.mistake.map(|mistake| format!("row {number}: {mistake}")));
            warnings.extend(found.warnings.iter().map(|warning| format!("row {number}: {warning}")));
            if is_new {
                new += 1;
            }
        }

        if !mistakes.is_empty() {
            return Err(refusal("some recipients may be mistyped", mistakes));
        }

        if exceeds_capacity(new) {
            let warning = "rows may fail with AccountLimitReached: the ledger has no room for all new recipients; ask \
                           the validators' owners to vote for a higher limit";
            warnings.insert(0, warning.to_owned());
        }
        if is_short(new) {
            let Costs { entry, spare, .. } = costs;
            let warning = format!(
                "rows may fail with EntryChargeUnpaid: up to {new} recipients are new and cost {entry} of the coin each, \
                 but the sender has {spare} left; fund it, or use --sponsor"
            );
            warnings.insert(0, warning);
        }
        Ok(warnings)
    }

    /// An emptied holding also looks new.
    async fn is_new(&self, recipient: Address) -> Result<bool, ClientError> {
        Ok(if self.asset.is_some() {
            let holding = self.client.holding(self.plan.currency.id, recipient, None).await?.value;
            holding == bizra_client::Holding::empty(holding.asset)
        } else {
            let account = self.client.account(recipient).await?;
            (account.balance, account.nonce) == (0, 0)
        })
    }
}

/// Warns about new rows that are valid, but can lead to a second payment.
pub(super) fn rows(plan: &Plan) -> Vec<String> {
    let fragile = plan.new_rows().find(|row| id::is_fragile(&row.key)).map(|Row { number, id, .. }| {
        format!("row {number}: a spreadsheet may reformat IDs such as {id:?}; keep the column formatted as text")
    });
    let mut warnings = Vec::from_iter(fragile);

    let mut seen = HashMap::new();
    for row in plan.rows(|state| matches!(state, State::Paid { .. } | State::Open { .. })) {
        seen.insert((row.recipient, row.amount, &row.reference), row.number);
    }
    for row in plan.new_rows() {
        if let Some(other) = seen.insert((row.recipient, row.amount, &row.reference), row.number) {
            warnings.push(format!("row {}: it differs from row {other} only in its ID, and is paid too", row.number));
        }
    }
    warnings
}

#[cfg(test)]
#[path = "checks_tests.rs"]
mod tests;
