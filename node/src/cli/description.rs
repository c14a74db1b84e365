//! Describes a transaction for someone who is about to sign it or rely on it.

use bizra_transaction::{AnyAction, AnyTransaction, Ballot, Operation};
use serde_json::{Value, json};

use super::output::OutputArgs;
use super::termination::CliError;

/// A JSON name and its value.
pub(super) type Field = (&'static str, Value);

/// Prints the fields of a transaction, and then `more`.
pub(super) fn print(transaction: &AnyTransaction<'_>, more: Vec<Field>, output: OutputArgs) -> Result<(), CliError> {
    let fields: Vec<Field> = fields(transaction).into_iter().chain(more).collect();
    let document: serde_json::Map<_, _> =
        fields.iter().map(|(name, value)| ((*name).to_owned(), value.clone())).collect();
    output.print(&document, |_| {
        let lines = fields.iter().filter(|(_, value)| !value.is_null()).map(|(name, value)| {
            // A memo could otherwise imitate other lines or control the terminal.
            let text = value.as_str().map_or_else(|| value.to_string(), |text| text.escape_debug().to_string());
            format!("{name:<14}{text}")
        });
        lines.collect::<Vec<_>>().join("\n")
    })
}

fn fields(AnyTransaction { sender, terms, action, .. }: &AnyTransaction<'_>) -> Vec<Field> {
    let text = |value: &dyn ToString| json!(value.to_string());
    let mut fields =
        vec![("kind", json!(action.name())), ("chainId", text(&terms.chain)), ("sender", json!(sender.to_bech32m()))];
    fields.extend(match action {
        AnyAction::Transfer { recipient, amount, memo } => vec![
            ("recipient", json!(recipient.to_bech32m())),
            ("amount", text(amount)),
            ("memo", json!((!memo.is_empty()).then(|| hex::encode(memo)))),
            ("memoText", json!(crate::memo::text(memo))),
        ],
        AnyAction::Operation(operation) => match &**operation {
            Operation::ReserveStake { amount } | Operation::ReleaseStake { amount } => vec![("amount", text(amount))],
            Operation::RegisterValidator { name } => vec![("nodeName", json!(name))],
            Operation::DeregisterValidator | Operation::DeactivateValidator => Vec::new(),
            Operation::ActivateValidator(proof) | Operation::RotateConsensusKey(proof) => {
                vec![("consensusKey", json!(hex::encode(proof.public_key)))]
            }
            Operation::ReportEquivocation(report) => vec![("consensusKey", json!(hex::encode(report.public_key)))],
            Operation::UpdateParameters(parameters) => vec![("parameters", json!(parameters))],
        },
        AnyAction::Ballot(Ballot::ApproveValidator { owner, power_max }) => {
            vec![("owner", json!(owner.to_bech32m())), ("powerMax", text(power_max))]
        }
        AnyAction::Ballot(Ballot::UpdatePolicy(policy)) => vec![("policy", json!(policy))],
    });
    fields.extend([
        ("fee", text(&terms.fee)),
        ("nonce", json!(terms.nonce)),
        ("expiryHeight", json!(terms.expiry_height)),
    ]);
    fields
}
