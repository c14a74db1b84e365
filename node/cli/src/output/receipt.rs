//! Prints the receipt of a transaction.

use std::time::Duration;

use bizra_client::{Client, action_to_json, v1};
use bizra_node::description::{Cost, Description, KnownAssets, escape, fields, title};
use bizra_node::state::Failure;
use bizra_transaction::{AnyAction, AnyTransaction, FeeClass, Instruction, PartyAction, SigningRules, TransactionId};
use serde::Serialize;
use serde_json::Value;

use super::description;
use super::summary::Summary;
use super::{OutputArgs, OutputFormat, progress};
use crate::termination::CliError;

/// The longest wait for the events that have the numbers of new assets.
const EVENTS_TIMEOUT: Duration = Duration::from_secs(10);
/// The longest wait for the event that has the cost. The receipt is complete without it.
const COST_TIMEOUT: Duration = Duration::from_secs(3);

/// A transaction, as it is printed.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Receipt {
    id: String,
    /// `Admitted`, `Applied` or `Failed`.
    status: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    height: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    index: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    failure: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    transaction: Option<String>,
    /// In hex.
    #[serde(skip_serializing_if = "Option::is_none")]
    memo: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    failed_action: Option<u32>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    actions: Vec<Value>,
    /// The numbers of the assets that it created.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    created_assets: Vec<u32>,
    /// Their codes and issuers.
    #[serde(skip)]
    titles: Vec<String>,
    /// What the transaction does, as `tx show` prints it.
    #[serde(skip_serializing_if = "Option::is_none")]
    description: Option<Value>,
    /// The paragraphs that follow the outcome in the text form.
    #[serde(skip)]
    details: Vec<String>,
}

impl Receipt {
    /// The status of a transaction that a node has admitted for ordering.
    pub(crate) fn admitted(id: &impl ToString) -> Self {
        Self { id: id.to_string(), status: "Admitted", ..Self::default() }
    }

    /// Describes a finalized transaction, and looks up the assets that it created.
    async fn finalized(receipt: bizra_client::Receipt, client: &Client) -> Self {
        let bizra_client::Receipt { id, height, index, failure, failed_action, transaction } = receipt;
        let actions = match AnyTransaction::decode_any(&transaction).map(|decoded| decoded.action) {
            Ok(AnyAction::Atomic { actions, .. }) => actions,
            _ => Vec::new(),
        };
        let created = |action: &PartyAction| match action.instruction {
            Instruction::CreateAsset(definition) if failure.is_none() => Some(title(definition.code, action.party)),
            _ => None,
        };
        let titles: Vec<_> = actions.iter().filter_map(created).collect();
        Self {
            id: id.to_string(),
            status: if failure.is_none() { "Applied" } else { "Failed" },
            height: Some(height),
            index: Some(index),
            failure,
            memo: bizra_node::util::memo::of(&transaction).map(hex::encode),
            transaction: Some(hex::encode(transaction)).filter(|transaction| !transaction.is_empty()),
            failed_action,
            actions: actions.iter().map(action_to_json).collect(),
            created_assets: created_assets(client, id, height, titles.len()).await,
            titles,
            ..Self::default()
        }
    }

    /// The receipt of a submitted transaction. A terminal also shows what the transaction did, and what it cost.
    pub(crate) async fn submitted(receipt: bizra_client::Receipt, client: &Client, output: OutputArgs) -> Self {
        let mut shown = Self::finalized(receipt.clone(), client).await;
        if output.is_for_person()
            && let Ok(transaction) = AnyTransaction::decode_any(&receipt.transaction)
        {
            let assets = description::known_assets(Some(client), &transaction.action).await;
            shown.details.push(summary(&receipt, &transaction, &assets, client).await);
        }
        shown
    }

    /// The receipt with the transaction's summary and its raw fields, unless the node has pruned the transaction.
    pub(crate) async fn described(receipt: bizra_client::Receipt, client: &Client, output: OutputArgs) -> Self {
        let mut shown = Self::finalized(receipt.clone(), client).await;
        let Ok(transaction) = AnyTransaction::decode_any(&receipt.transaction) else { return shown };

        let assets = description::known_assets(Some(client), &transaction.action).await;
        let fields = fields(&transaction);
        match output.output {
            OutputFormat::Json => shown.description = Some(description::document(&fields, &assets)),
            OutputFormat::Text => {
                let summary = summary(&receipt, &transaction, &assets, client).await;
                shown.details = vec![summary, description::text(&fields, &assets)];
            }
        }
        shown
    }

    /// The failure, with the index and the kind of the failing action.
    fn cause(&self) -> Option<String> {
        let failure = escape(self.failure.as_ref()?);
        let Some(index) = self.failed_action else { return Some(failure) };
        let kind = self.actions.get(index as usize).and_then(|action| action["kind"].as_str());
        Some(format!("{failure} in action {index}{}", kind.map_or_default(|kind| format!(" ({kind})"))))
    }

    fn text(&self) -> String {
        let outcome = match (self.height, self.cause()) {
            (None, _) => format!("{} {}", self.id, self.status),
            (Some(height), None) => format!("{} {} at height {height}", self.id, self.status),
            (Some(height), Some(cause)) => format!("{} {} at height {height}: {cause}", self.id, self.status),
        };
        let created = self.created_assets.iter().zip(&self.titles);
        std::iter::once(outcome)
            .chain(created.map(|(asset, title)| format!("\ncreated asset {asset}: {title}")))
            .collect()
    }

    /// Prints the receipt. Returns an error if the transaction failed.
    pub(crate) fn print(self, output: OutputArgs) -> Result<(), CliError> {
        output.print(&self, Self::text)?;
        // Scripts read standard output as one line.
        if !self.details.is_empty() {
            progress(self.details.join("\n\n"));
        }
        let Some(cause) = self.cause() else { return Ok(()) };
        let remedy = self.failure.as_deref().and_then(remedy).map_or_default(|remedy| format!("; {remedy}"));
        Err(CliError::Failed(format!("the transaction failed: {cause}{remedy}")))
    }
}

async fn summary(
    receipt: &bizra_client::Receipt,
    transaction: &AnyTransaction<'_>,
    assets: &KnownAssets,
    client: &Client,
) -> String {
    let mut summary = Summary::of_outcome(&Description::of(transaction, assets), receipt.failure.as_deref());
    match tokio::time::timeout(COST_TIMEOUT, cost(client, receipt, transaction)).await {
        Ok(Some(cost)) => summary.add("total cost", cost.sentence()),
        Ok(None) | Err(_) => summary.add("total cost", "unknown, because the node did not send the block's events"),
    }
    summary.to_string()
}

/// Events state only the total. If the signed fee is a cap, the chain's minimum says which part of that is the fee.
async fn cost(client: &Client, receipt: &bizra_client::Receipt, transaction: &AnyTransaction<'_>) -> Option<Cost> {
    let total = paid(client, receipt).await?;
    let can_create_entries = receipt.failure.is_none() && FeeClass::of(&transaction.action) == FeeClass::Payment;
    if !can_create_entries {
        return Some(Cost { fee: total, entry_charge: 0 });
    }

    let rules = SigningRules::of(&client.chain().await.ok()?);
    Some(Cost::applied(rules.reserved_fee(transaction.terms.fee), total))
}

/// Reads what the sender paid from the events, because a receipt does not state the entry charge.
async fn paid(client: &Client, receipt: &bizra_client::Receipt) -> Option<u64> {
    let from = Some(v1::EventPosition { height: receipt.height, index: 0 });
    let types = ["TransactionApplied", "TransactionFailed"].map(str::to_owned).to_vec();
    let mut events = client.events(v1::SubscribeRequest { from, types, ..Default::default() }).await.ok()?;
    loop {
        let event = events.next().await.ok()?.filter(|event| event.height == receipt.height)?;
        if event.transaction_id == receipt.id.0 {
            return Some(event.fee.unwrap_or(0));
        }
    }
}

/// Reads the numbers of `count` new assets from the events. It only warns if it cannot, because an error would suggest
/// repeating a transaction that was applied.
async fn created_assets(client: &Client, id: TransactionId, height: u64, count: usize) -> Vec<u32> {
    let mut assets = Vec::new();
    if count == 0 {
        return assets;
    }

    let read = async {
        let from = Some(v1::EventPosition { height, index: 0 });
        let types = vec!["AssetCreated".to_owned()];
        let mut events = client.events(v1::SubscribeRequest { from, types, ..Default::default() }).await.ok()?;
        while assets.len() < count {
            let event = events.next().await.ok()??;
            if event.transaction_id == id.0 {
                assets.extend(event.asset);
            }
        }
        Some(())
    };

    if tokio::time::timeout(EVENTS_TIMEOUT, read).await != Ok(Some(())) {
        progress("warning: cannot read the new asset's number from the node's events; find it with `asset list`");
    }
    assets
}

pub(crate) fn remedy(reason: &str) -> Option<&'static str> {
    Some(match Failure::ALL.into_iter().find(|failure| failure.reason() == reason)? {
        Failure::PartyUnauthorized => "sign with enough of the party's keys, which `keys show` lists",
        Failure::UnknownAsset => "use a number that `asset list` shows",
        Failure::RoleRequired => {
            "act as the account that has the role in `asset show`; a chain can also limit asset creation to validators' owners"
        }
        Failure::PowerDisabled => "the asset was created without this power, and cannot gain it",
        Failure::AssetPaused => "the asset's administrator must run `asset resume` first",
        Failure::HolderFrozen => "the asset's controller must unfreeze the payer or the recipient first",
        Failure::HolderNotAllowed => "the asset's controller must allow both the payer and the recipient first",
        Failure::AccountLimitReached => {
            "the ledger is full, apart from its reserves; the owners can vote for a higher limit"
        }
        Failure::NotAValidator => "vote with the key of an owner that `validator set` lists",
        Failure::CapExceeded => "mint less; `asset show` has the supply and the cap",
        Failure::NewKeyUnsigned => "sign with every added key too",
        Failure::EntryChargeUnpaid => {
            "new accounts, holdings, assets and key lists cost the coin, so fund the sender, and sign a --fee that covers \
             their price"
        }
        Failure::TagStale => "another transaction has appended a tag first; read the account's tags again",
        Failure::TagRefused => {
            "sign with enough keys of the tag's account; its first tag also needs room, and a fee of the entry price"
        }
        _ => return None,
    })
}
