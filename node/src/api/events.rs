//! Converts events from their gRPC form to JSON.

use std::time::Duration;

use bizra_proto::v1;
use serde_json::{Map, Value};

use super::assets::bodies::{DefinitionBody, KeysBody, RolesBody};
use super::http::MemberBody;

/// Interval between heartbeats on a stream. It is shorter than common proxy idle timeouts.
pub(super) const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(10);

/// The largest integer that JavaScript represents exactly.
const EXACT_MAX: u64 = (1 << 53) - 1;

/// Returns a JSON number, or a decimal string if JavaScript would round the number.
fn exact(number: u64) -> Value {
    if number > EXACT_MAX { number.to_string().into() } else { number.into() }
}

/// Converts an event to JSON: camel-case names, bytes in lower-case hex, amounts as decimal strings. Unset fields are
/// omitted.
pub fn event_json(event: &v1::Event) -> Value {
    // Destructure exhaustively, so that a new field causes a compile error here.
    let v1::Event {
        height,
        index,
        r#type,
        trace_id,
        transaction_id,
        account,
        recipient,
        amount,
        fee,
        nonce,
        failure,
        node_name,
        consensus_key,
        block_hash,
        parent_hash,
        epoch,
        time_milliseconds,
        batches,
        transactions,
        failed,
        validators_hash,
        validators,
        total_power,
        waiting,
        parameters,
        transaction_index,
        kind,
        memo,
        expiry_height,
        proposer,
        view,
        skipped_views,
        signalled_version,
        skipped,
        members,
        matures_in_epoch,
        reserved_amount,
        power_limit,
        policy,
        action,
        asset,
        holder,
        definition,
        roles,
        paused,
        allowed,
        frozen,
        keys,
    } = event;
    let mut fields = Map::new();
    let mut put = |name: &str, value: Value| drop(fields.insert(name.to_owned(), value));
    put("height", (*height).into());
    put("index", (*index).into());
    put("type", r#type.as_str().into());
    for (name, bytes) in [
        ("traceId", trace_id),
        ("transactionId", transaction_id),
        ("account", account),
        ("recipient", recipient),
        ("consensusKey", consensus_key),
        ("blockHash", block_hash),
        ("parentHash", parent_hash),
        ("validatorsHash", validators_hash),
        ("memo", memo),
        ("holder", holder),
    ] {
        if !bytes.is_empty() {
            put(name, hex::encode(bytes).into());
        }
    }
    for (name, text) in [("failure", failure), ("nodeName", node_name), ("kind", kind)] {
        if !text.is_empty() {
            put(name, text.as_str().into());
        }
    }
    let amounts = [("amount", amount), ("fee", fee), ("totalPower", total_power), ("reservedAmount", reserved_amount)];
    for (name, amount) in amounts {
        if let Some(amount) = amount {
            put(name, amount.to_string().into());
        }
    }
    for (name, number) in [
        ("nonce", nonce),
        ("epoch", epoch),
        ("timeMilliseconds", time_milliseconds),
        ("expiryHeight", expiry_height),
        ("view", view),
        ("skippedViews", skipped_views),
        ("maturesInEpoch", matures_in_epoch),
    ] {
        if let Some(number) = number {
            put(name, exact(*number));
        }
    }
    for (name, count) in [
        ("transactionIndex", transaction_index),
        ("action", action),
        ("asset", asset),
        ("batches", batches),
        ("transactions", transactions),
        ("failed", failed),
        ("skipped", skipped),
        ("validators", validators),
        ("proposer", proposer),
        ("signalledVersion", signalled_version),
    ] {
        if let Some(count) = count {
            put(name, (*count).into());
        }
    }
    for (name, value) in [
        ("paused", serde_json::json!(paused)),
        ("allowed", serde_json::json!(allowed)),
        ("frozen", serde_json::json!(frozen)),
        ("definition", serde_json::json!(definition.clone().map(DefinitionBody::from))),
        ("roles", serde_json::json!(roles.clone().map(RolesBody::from))),
        ("keys", serde_json::json!(keys.clone().map(KeysBody::from))),
    ] {
        if !value.is_null() {
            put(name, value);
        }
    }
    if !waiting.is_empty() {
        put("waiting", waiting.iter().map(hex::encode).collect());
    }
    if !members.is_empty() {
        put("members", members.iter().map(|member| serde_json::json!(MemberBody::from(member.clone()))).collect());
    }
    if let Some(limit) = power_limit {
        put("powerLimit", serde_json::json!(super::PowerLimitBody::from(limit.clone())));
    }
    if let Some(policy) = policy {
        put("policy", serde_json::json!(super::PolicyBody::from(policy.clone())));
    }
    if let Some(parameters) = parameters {
        put(
            "parameters",
            serde_json::json!({
                "epochBlocks": parameters.epoch_blocks,
                "unbondingEpochs": parameters.unbonding_epochs,
                "stakePerPower": exact(parameters.stake_per_power),
                "slashPerMille": parameters.slash_per_mille,
                "protocolVersion": parameters.protocol_version,
            }),
        );
    }
    Value::Object(fields)
}
