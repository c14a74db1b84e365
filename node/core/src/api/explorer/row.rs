//! Describes a finalized transaction for a list, from its bytes or from a row of the read model.

use bizra_ledger::events::Position;
use bizra_proto::v1;
use bizra_transaction::{Address, AnyAction, AnyTransaction, AssetId, Instruction, PartyAction, TransactionId};

use super::markup::address_in;
use crate::description::{Amount, Cost, Description, KnownAssets, Part, Sentence, Unit, assets_of, reference};
use crate::event_store::ExecutedTransaction;
use crate::state::{AtHeight, LedgerReader};
use crate::storage::StorageError;

/// A finalized transaction.
pub(super) struct Row {
    /// In hex.
    pub(super) id: String,
    pub(super) position: Position,
    pub(super) time_milliseconds: u64,
    pub(super) sender: Option<Address>,
    pub(super) failure: Option<String>,
    pub(super) reference: Option<String>,
    pub(super) cost: Cost,
    /// At least one.
    pub(super) lines: Vec<Line>,
}

/// One action of a transaction.
pub(super) struct Line {
    pub(super) kind: String,
    pub(super) funds: Option<Funds>,
    /// Empty if only the read model has the transaction.
    pub(super) sentence: Sentence,
}

/// The funds that an action moves.
#[derive(Clone, Copy)]
pub(super) struct Funds {
    /// `None` for a mint.
    pub(super) payer: Option<Address>,
    /// `None` for a burn.
    pub(super) recipient: Option<Address>,
    pub(super) amount: Amount,
}

impl Funds {
    fn of(&PartyAction { party, ref instruction }: &PartyAction, assets: &KnownAssets) -> Option<Self> {
        let funds = |payer, recipient, asset, units| Self { payer, recipient, amount: assets.amount(asset, units) };
        match *instruction {
            Instruction::Pay { asset, recipient, amount } => Some(funds(Some(party), Some(recipient), asset, amount)),
            Instruction::Mint { asset, recipient, amount } => Some(funds(None, Some(recipient), asset, amount)),
            Instruction::Burn { asset, amount } => Some(funds(Some(party), None, asset, amount)),
            Instruction::Clawback { asset, holder, recipient, amount } => {
                Some(funds(Some(holder), Some(recipient), asset, amount))
            }
            Instruction::CreateAsset(_)
            | Instruction::SetHolder { .. }
            | Instruction::SetAsset { .. }
            | Instruction::SetKeys(_) => None,
        }
    }
}

impl Line {
    pub(super) fn names(&self, account: Address) -> bool {
        let is_party = self.funds.is_some_and(|funds| [funds.payer, funds.recipient].contains(&Some(account)));
        is_party || self.sentence.0.contains(&Part::Account(account))
    }
}

pub(super) fn decode(executed: &ExecutedTransaction) -> Result<AnyTransaction<'_>, StorageError> {
    AnyTransaction::decode_any(&executed.encoded)
        .map_err(|error| StorageError::Corrupt(format!("transaction {} is invalid: {error}", executed.position)))
}

impl Row {
    /// Describes a transaction, and adds the assets that it names to `assets`.
    pub(super) fn of(
        executed: &ExecutedTransaction,
        ledger: &LedgerReader,
        assets: &mut KnownAssets,
    ) -> Result<Self, StorageError> {
        let transaction = decode(executed)?;
        for id in assets_of(&transaction.action) {
            if !assets.0.contains_key(&id)
                && let AtHeight::Found(Some(asset), _) = ledger.asset(id, None)?
            {
                assets.0.insert(id, asset);
            }
        }

        let Description { sentences, reference, .. } = Description::of(&transaction, assets);
        let lines = kinds_and_funds(&transaction, assets).into_iter().zip(sentences);
        let fee = executed.paid_fee.unwrap_or(transaction.terms.fee);
        Ok(Self {
            id: TransactionId::of(&executed.encoded).to_string(),
            position: executed.position,
            time_milliseconds: executed.time_milliseconds,
            sender: Some(transaction.sender),
            failure: executed.failure.map(|failure| failure.reason().to_owned()),
            reference,
            cost: Cost { fee, entry_charge: executed.entry_charge },
            lines: lines.map(|((kind, funds), sentence)| Line { kind: kind.to_owned(), funds, sentence }).collect(),
        })
    }
}

fn kinds_and_funds(transaction: &AnyTransaction<'_>, assets: &KnownAssets) -> Vec<(&'static str, Option<Funds>)> {
    let of_action = |action: &PartyAction| (action.instruction.name(), Funds::of(action, assets));
    match transaction.action {
        AnyAction::Atomic { ref actions, .. } => actions.iter().map(of_action).collect(),
        AnyAction::Transfer { recipient, amount, .. } => {
            vec![of_action(&Instruction::Pay { asset: AssetId::COIN, recipient, amount }.by(transaction.sender))]
        }
        AnyAction::Operation(_) | AnyAction::Ballot(_) => vec![(transaction.action.name(), None)],
    }
}

impl From<&v1::AccountTransaction> for Row {
    fn from(stored: &v1::AccountTransaction) -> Self {
        let sender = address_in(&stored.sender);
        let line = |kind: &str, funds| Line { kind: kind.to_owned(), funds, sentence: Sentence::default() };
        let payment_line = |payment: &v1::AccountPayment| {
            let amount = payment.unit.as_ref().map_or(Unit::COIN, Unit::from).amount(payment.amount);
            let funds = Funds { payer: address_in(&payment.payer), recipient: address_in(&payment.recipient), amount };
            line(&payment.kind, Some(funds))
        };

        let mut lines: Vec<Line> = stored.payments.iter().map(payment_line).collect();
        if lines.is_empty() {
            let transfer = address_in(&stored.recipient).zip(stored.amount).map(|(recipient, units)| Funds {
                payer: sender,
                recipient: Some(recipient),
                amount: Unit::COIN.amount(units),
            });
            lines.push(line(&stored.kind, transfer));
        }

        let v1::TransactionPlace { height, index } = stored.place.unwrap_or_default();
        Self {
            id: hex::encode(&stored.transaction_id),
            position: Position { height, index },
            time_milliseconds: stored.time_milliseconds,
            sender,
            failure: Some(stored.failure.clone()).filter(|failure| !failure.is_empty()),
            reference: reference(&stored.memo),
            cost: Cost { fee: stored.fee, entry_charge: 0 },
            lines,
        }
    }
}
