//! Describes a transaction for someone who is about to sign it or rely on it.

use bizra_client::action_to_json;
use bizra_transaction::{Address, AnyAction, AnyTransaction, AssetId, Ballot, Instruction, Operation, PartyAction};
use serde_json::{Value, json};

use super::asset::title;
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
        let lines = fields.iter().flat_map(|(name, value)| match &transaction.action {
            AnyAction::Atomic { actions, .. } if *name == "actions" => {
                actions.iter().enumerate().flat_map(action_lines).collect()
            }
            _ => lines(name, value),
        });
        lines.collect::<Vec<_>>().join("\n")
    })
}

/// Formats a field, with one line for each element of a list.
fn lines(name: &str, value: &Value) -> Vec<String> {
    match value {
        Value::Null => Vec::new(),
        Value::Array(values) => values.iter().flat_map(|value| lines(name, value)).collect(),
        // A memo could otherwise imitate other lines or control the terminal.
        Value::String(text) => vec![format!("{name:<14}{}", text.escape_debug())],
        _ => vec![format!("{name:<14}{value}")],
    }
}

/// Formats every field of the action's JSON form, so that the text cannot omit one.
fn action_lines((index, action): (usize, &PartyAction)) -> Vec<String> {
    let mut document = action_to_json(action);
    match action.instruction {
        Instruction::CreateAsset(definition) => document["code"] = json!(title(definition.code, action.party)),
        Instruction::Pay { asset: AssetId::COIN, .. } => document["asset"] = json!("0 (the coin)"),
        _ => {}
    }
    let heading = format!("action {index:<7}{} by {}", action.instruction.name(), action.party.to_bech32m());
    let fields = document.as_object().into_iter().flatten().filter(|(name, _)| *name != "kind" && *name != "party");
    let flat = fields.flat_map(|field| field.1.as_object().map_or(vec![field], |inner| inner.iter().collect()));
    let details = flat.flat_map(|(name, value)| lines(name, value)).map(|line| format!("  {line}"));
    std::iter::once(heading).chain(details).collect()
}

fn fields(AnyTransaction { sender, terms, action, envelope, .. }: &AnyTransaction<'_>) -> Vec<Field> {
    let text = |value: &dyn ToString| json!(value.to_string());
    let mut fields =
        vec![("kind", json!(action.name())), ("chainId", text(&terms.chain)), ("sender", json!(sender.to_bech32m()))];
    fields.extend(match action {
        AnyAction::Transfer { recipient, amount, .. } => {
            vec![("recipient", json!(recipient.to_bech32m())), ("amount", text(amount))]
        }
        AnyAction::Atomic { actions, .. } => vec![("actions", actions.iter().map(action_to_json).collect())],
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
    if let AnyAction::Transfer { memo, .. } | AnyAction::Atomic { memo, .. } = action {
        fields.push(("memo", json!((!memo.is_empty()).then(|| hex::encode(memo)))));
        fields.push(("memoText", json!(bizra_node::memo::text(memo))));
    }
    fields.extend([
        ("fee", text(&terms.fee)),
        ("nonce", json!(terms.nonce)),
        ("expiryHeight", json!(terms.expiry_height)),
    ]);
    if let Some(envelope) = envelope {
        fields.push(("genesisHash", text(&envelope.genesis_hash)));
        fields.push(("signers", envelope.signers.iter().map(Address::to_bech32m).collect()));
    }
    fields
}
