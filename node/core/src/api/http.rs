//! The REST queries. Amounts are decimal strings, bytes are lower-case hex, and errors are problem details.
//!
//! A handler parses its path and query string, calls the query of [`Api`] that gRPC uses too, and converts the result
//! to a `*Body` type. The `OpenAPI` document is generated from the handlers' attributes and from those types, so their
//! comments are part of the published reference.

use std::time::Duration;

use axum::Json;
use axum::extract::rejection::{PathRejection, QueryRejection};
use axum::extract::{Path, Query, State};
use bizra_ledger::Probation;
use bizra_proto::parameters::Parameters;
use bizra_proto::v1;
use bizra_simplex::Checkpoint;
use bizra_transaction::{Address, AddressError, TransactionId};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::Api;
use super::problem::Problem;
use super::queries::{FinalizedBlock, FinalizedTransaction, QueryError, WAIT_MAX};
use super::{CapacityBody, PolicyBody, PowerLimitBody};
use crate::block_store::BlockView;
use crate::state::{InclusionProof, OwnerState};
use crate::util::hexadecimal;

/// Maximum blocks in one response.
const BLOCKS_MAX: u64 = 100;
const BLOCKS_DEFAULT: u64 = 20;

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct TransactionQuery {
    /// Time to wait for the transaction to be finalized. Defaults to 0. Values above 30,000 count as 30,000.
    #[serde(default)]
    wait_milliseconds: u64,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct TransactionBody {
    /// ID of the transaction.
    id: String,
    /// Height of the block that executed the transaction.
    height: u64,
    /// Position among the transactions that the block executed.
    index: u32,
    /// `Applied` or `Failed`.
    status: &'static str,
    /// Reason for the failure, such as `InsufficientBalance`. Null if the transaction was applied.
    failure: Option<&'static str>,
    /// Index, from 0, of the action at which an atomic transaction failed. Omitted otherwise.
    #[serde(skip_serializing_if = "Option::is_none")]
    failed_action: Option<u8>,
    /// ID of the transaction's trace.
    trace_id: String,
    /// The signed transaction, in hex. Null if this node does not store it.
    transaction: Option<String>,
    /// The memo, in hex. Omitted if it is empty, or if this node does not store the transaction.
    #[serde(skip_serializing_if = "Option::is_none")]
    memo: Option<String>,
}

/// Get the receipt of a finalized transaction.
#[utoipa::path(
    get,
    path = "/v1/transactions/{id}",
    params(("id" = String, Path, description = "64 hex digits", pattern = "^(0x)?[0-9a-fA-F]{64}$"), TransactionQuery),
    responses((status = 200, description = "The receipt", body = TransactionBody), Problem),
)]
pub(super) async fn transaction(
    State(api): State<Api>,
    id: Result<Path<String>, PathRejection>,
    query: Result<Query<TransactionQuery>, QueryRejection>,
) -> Result<Json<TransactionBody>, Problem> {
    let id = path_id(id)?;
    let Query(query) = query.map_err(|rejection| Problem::bad_request(rejection.body_text()))?;
    let wait = Duration::from_millis(query.wait_milliseconds).min(WAIT_MAX);
    Ok(Json(api.transaction(id, wait).await?.into()))
}

impl From<FinalizedTransaction> for TransactionBody {
    fn from(FinalizedTransaction { receipt, encoded }: FinalizedTransaction) -> Self {
        Self {
            id: receipt.id.to_string(),
            height: receipt.height,
            index: receipt.index,
            status: receipt.failure.map_or("Applied", |_| "Failed"),
            failure: receipt.failure.map(crate::state::Failure::reason),
            failed_action: receipt.failed_action,
            trace_id: receipt.trace.to_string(),
            memo: encoded.as_deref().and_then(crate::util::memo::of).map(hex::encode),
            transaction: encoded.map(hex::encode),
        }
    }
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[allow(missing_docs, reason = "a comment would become part of the OpenAPI document")]
pub struct AccountBody {
    /// Address of the account.
    pub address: String,
    /// Balance, in base units.
    pub balance: String,
    /// Number of nonces that the account's transactions have consumed.
    pub nonce: u64,
    /// The nonce to use for the next transaction. Omitted if a height was requested.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_nonce: Option<u64>,
    /// Height that the response refers to.
    pub height: u64,
}

/// `?height=`: the executed height to query. Defaults to the latest.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub(super) struct HeightQuery {
    /// Executed height to query. Defaults to the latest.
    height: Option<u64>,
}

pub(super) fn height(query: Result<Query<HeightQuery>, QueryRejection>) -> Result<Option<u64>, Problem> {
    let Query(HeightQuery { height }) = query.map_err(|rejection| Problem::bad_request(rejection.body_text()))?;
    Ok(height)
}

/// Get the balance and nonces of an account. An account that never received funds has a balance of zero.
#[utoipa::path(
    get,
    path = "/v1/accounts/{address}",
    params(("address" = String, Path, description = "Bech32m, or 64 hex digits", pattern = "^((0x)?[0-9a-fA-F]{64}|bizra1[02-9ac-hj-np-z]{58})$"), HeightQuery),
    responses((status = 200, description = "The account at the height given in the response", body = AccountBody), Problem),
)]
pub(super) async fn account(
    State(api): State<Api>,
    address: Result<Path<String>, PathRejection>,
    query: Result<Query<HeightQuery>, QueryRejection>,
) -> Result<Json<AccountBody>, Problem> {
    let address = path_address(address)?;
    let wanted = height(query)?;
    let (account, height) = api.account(address, wanted).await?;
    let next_nonce = wanted.is_none().then(|| api.next_nonce(&address, &account));
    let balance = account.balance.to_string();
    Ok(Json(AccountBody { address: address.to_string(), balance, nonce: account.nonce, next_nonce, height }))
}

/// Get the proof that a transaction was executed, against the receipts root of a checkpoint.
#[utoipa::path(
    get,
    path = "/v1/transactions/{id}/proof",
    params(("id" = String, Path, description = "64 hex digits", pattern = "^(0x)?[0-9a-fA-F]{64}$")),
    responses((status = 200, description = "The transaction's inclusion proof", body = InclusionProof), Problem),
)]
pub(super) async fn proof(
    State(api): State<Api>,
    id: Result<Path<String>, PathRejection>,
) -> Result<Json<InclusionProof>, Problem> {
    let id = path_id(id)?;
    Ok(Json(api.proof(id).await?))
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct ValidatorBody {
    /// Address of the owner.
    owner: String,
    /// Whether the account has registered a validator.
    registered: bool,
    /// Name of the validator's node. Null if no validator is registered.
    node_name: Option<String>,
    /// `Inactive`, `Active` or `Jailed`. Null if no validator is registered.
    status: Option<&'static str>,
    /// Public consensus key. Null before the first activation.
    consensus_key: Option<String>,
    /// Power granted by the genesis, in addition to the power from stake.
    granted_power: Option<String>,
    /// Height of the last activation, deactivation, key rotation or jailing.
    queued_at: Option<u64>,
    /// Reserved stake, in base units.
    reserved_stake: String,
    /// Stake that was released but is not paid out yet.
    unbonding: Vec<UnbondingBody>,
    /// Leader turns since the last scheduled cut-off that added a block to the chain.
    turns_led: u64,
    /// Leader turns since the last scheduled cut-off that were missed.
    turns_missed: u64,
    /// The approved power limit under admission by approval. 0 if the owner is not approved.
    power_limit: String,
    /// Whether the validator has joined the set and has not led a finalized block yet.
    on_probation: bool,
    /// Whether the validator was deactivated because it missed all its turns on probation.
    probation_failed: bool,
    /// The number of skipped transactions that the validator may still order. Other validators refuse its batches while
    /// this is negative.
    allowance: i64,
    /// This owner's votes for power limits that have not taken effect yet.
    approvals: Vec<PowerLimitBody>,
    /// This owner's vote for a policy that has not taken effect yet.
    policy_vote: Option<PolicyBody>,
    /// The same for a capacity.
    #[serde(skip_serializing_if = "Option::is_none")]
    capacity_vote: Option<CapacityBody>,
    /// Height that the response refers to.
    height: u64,
}

#[derive(Serialize, ToSchema)]
pub(super) struct UnbondingBody {
    /// Earliest epoch in which a stake transaction of the owner pays out the amount. It rises by one with each epoch
    /// that ends early before then.
    epoch: u64,
    /// Amount, in base units.
    amount: String,
}

/// Get an account's stake and validator.
#[utoipa::path(
    get,
    path = "/v1/validators/{owner}",
    params(("owner" = String, Path, description = "Address of the owner: Bech32m, or 64 hex digits", pattern = "^((0x)?[0-9a-fA-F]{64}|bizra1[02-9ac-hj-np-z]{58})$"), HeightQuery),
    responses((status = 200, description = "The validator", body = ValidatorBody), Problem),
)]
pub(super) async fn validator(
    State(api): State<Api>,
    owner: Result<Path<String>, PathRejection>,
    query: Result<Query<HeightQuery>, QueryRejection>,
) -> Result<Json<ValidatorBody>, Problem> {
    let owner = path_address(owner)?;
    let (state, height) = api.validator(owner, height(query)?).await?;

    let unbonding = state.unbonding().into_iter();
    let OwnerState { validator, stake, turns, standing, ballots, allowances, .. } = state;
    let approval =
        |(owner, limit): (Address, u64)| PowerLimitBody { owner: owner.to_string(), power_max: limit.to_string() };
    Ok(Json(ValidatorBody {
        owner: owner.to_string(),
        registered: validator.is_some(),
        status: validator.as_ref().map(|validator| validator.status.name()),
        consensus_key: validator.as_ref().and_then(|validator| validator.consensus_key).map(hex::encode),
        granted_power: validator.as_ref().map(|validator| validator.granted_power.to_string()),
        queued_at: validator.as_ref().map(|validator| validator.queued_at),
        node_name: validator.map(|validator| validator.name),
        reserved_stake: stake.reserved.to_string(),
        unbonding: unbonding.map(|part| UnbondingBody { epoch: part.epoch, amount: part.amount.to_string() }).collect(),
        turns_led: turns.led,
        turns_missed: turns.missed,
        power_limit: standing.power_limit.to_string(),
        on_probation: standing.probation == Probation::Serving,
        probation_failed: standing.probation == Probation::Failed,
        allowance: allowances.of(owner),
        approvals: ballots.approvals.into_iter().map(approval).collect(),
        policy_vote: ballots.policy.map(|policy| v1::Policy::from(policy).into()),
        capacity_vote: ballots.capacity.map(|capacity| v1::Capacity::from(capacity).into()),
        height,
    }))
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct ValidatorSetBody {
    /// Epoch in which this set validates.
    epoch: u64,
    /// Height whose state determined the set.
    cutoff: u64,
    /// Protocol version of the epoch.
    protocol_version: u32,
    /// Hash of the set, as in `nextValidators` of the previous epoch's last block.
    hash: String,
    /// The validators, in index order.
    members: Vec<MemberBody>,
}

/// A member of a validator set.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct MemberBody {
    /// Address of the owner.
    pub owner: String,
    /// Name of the validator's node.
    pub node_name: String,
    /// Public consensus key.
    pub consensus_key: String,
    /// Voting power.
    pub power: String,
    /// Reputation as a leader, in units of 1/1024.
    pub reputation: u32,
    /// Leader turns that added a block to the chain, in the last era that had ended at the set's cut-off.
    pub turns_led: u64,
    /// Leader turns that were missed, in the last era that had ended at the set's cut-off.
    pub turns_missed: u64,
}

impl From<v1::ValidatorSetMember> for MemberBody {
    fn from(member: v1::ValidatorSetMember) -> Self {
        Self {
            owner: hex::encode(member.owner),
            node_name: member.node_name,
            consensus_key: hex::encode(member.consensus_key),
            power: member.power.to_string(),
            reputation: member.reputation,
            turns_led: member.turns_led,
            turns_missed: member.turns_missed,
        }
    }
}

/// A number in a path, or `latest`.
pub(super) fn number_or_latest(path: Result<Path<String>, PathRejection>, what: &str) -> Result<Option<u64>, Problem> {
    let Path(text) = path.map_err(|rejection| Problem::bad_request(rejection.body_text()))?;
    if text == "latest" {
        return Ok(None);
    }
    text.parse().map(Some).map_err(|_| Problem::bad_request(format!("{what} must be a number or `latest`")))
}

/// Get the validator set of an epoch.
#[utoipa::path(
    get,
    path = "/v1/validator-sets/{epoch}",
    params(("epoch" = String, Path, description = "An epoch, or `latest`", pattern = "^([0-9]{1,19}|latest)$")),
    responses((status = 200, description = "Members of the epoch, with their power", body = ValidatorSetBody), Problem),
)]
pub(super) async fn validator_set(
    State(api): State<Api>,
    epoch: Result<Path<String>, PathRejection>,
) -> Result<Json<ValidatorSetBody>, Problem> {
    let set = api.validator_set(number_or_latest(epoch, "an epoch")?).await?;
    let hash = set.hash().to_string();
    let members = set.members.into_iter().map(|member| v1::ValidatorSetMember::from(member).into()).collect();
    Ok(Json(ValidatorSetBody { epoch: set.epoch, cutoff: set.cutoff, protocol_version: set.version, hash, members }))
}

#[derive(Serialize, ToSchema)]
pub(super) struct CheckpointBody {
    /// Height of the checkpoint, a multiple of 16.
    height: u64,
    /// Commitment to the ledger state at this height.
    state: String,
    /// Merkle root over the blocks since the previous checkpoint.
    receipts: String,
}

impl From<Checkpoint> for CheckpointBody {
    fn from(checkpoint: Checkpoint) -> Self {
        Self {
            height: checkpoint.height.0,
            state: checkpoint.state.to_string(),
            receipts: checkpoint.receipts.to_string(),
        }
    }
}

/// Get the state commitment at a checkpoint height, which is a multiple of 16.
#[utoipa::path(
    get,
    path = "/v1/checkpoints/{height}",
    params(("height" = String, Path, description = "A height, or `latest`", pattern = "^([0-9]{1,19}|latest)$")),
    responses((status = 200, description = "The state root and the receipts root", body = CheckpointBody), Problem),
)]
pub(super) async fn checkpoint(
    State(api): State<Api>,
    height: Result<Path<String>, PathRejection>,
) -> Result<Json<CheckpointBody>, Problem> {
    Ok(Json(api.checkpoint(number_or_latest(height, "a height")?).await?.into()))
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub(super) struct BlocksQuery {
    /// Height of the first block. If unset, the latest blocks are listed.
    from: Option<u64>,
    /// Maximum number of blocks, from 1 to 100. Defaults to 20.
    #[param(minimum = 1, maximum = 100)]
    limit: Option<u64>,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct BlockBody {
    /// Height of the block.
    height: u64,
    /// Hash of the block's header.
    hash: String,
    /// Hash of the previous block.
    parent_hash: String,
    /// Block time, in milliseconds since the Unix epoch.
    time_milliseconds: u64,
    /// Hashes of the transaction batches that the block orders.
    batches: Vec<String>,
    /// Number of transactions that the block executed.
    transactions: u32,
    /// View of the certificate that finalized this block or one of its descendants.
    view: u64,
    /// Epoch of the block.
    epoch: u64,
    /// The executed state that the header attests.
    checkpoint: CheckpointBody,
    /// Hash of the next epoch's validator set. Null except in the last block of an epoch.
    next_validators: Option<String>,
    /// Index of the proposer in the epoch's validator set.
    proposer: u16,
    /// View in which the block was proposed.
    proposed_view: u64,
}

impl From<FinalizedBlock> for BlockBody {
    fn from(FinalizedBlock { block: BlockView { header, hash, view }, transactions }: FinalizedBlock) -> Self {
        Self {
            height: header.height.0,
            hash: hash.to_string(),
            parent_hash: header.parent.to_string(),
            time_milliseconds: header.time_milliseconds,
            batches: header.batches.iter().map(ToString::to_string).collect(),
            transactions,
            view,
            epoch: header.epoch.0,
            checkpoint: header.checkpoint.into(),
            next_validators: header.boundary.map(|next| next.validators.to_string()),
            proposer: header.proposer.0,
            proposed_view: header.view.0,
        }
    }
}

#[derive(Serialize, ToSchema)]
pub(super) struct BlocksBody {
    /// Consecutive finalized blocks.
    blocks: Vec<BlockBody>,
}

/// List consecutive finalized blocks. Without `from`, list the latest ones.
#[utoipa::path(get, path = "/v1/blocks", params(BlocksQuery), responses((status = 200, description = "Finalized blocks", body = BlocksBody), Problem))]
pub(super) async fn blocks(
    State(api): State<Api>,
    query: Result<Query<BlocksQuery>, QueryRejection>,
) -> Result<Json<BlocksBody>, Problem> {
    let Query(query) = query.map_err(|rejection| Problem::bad_request(rejection.body_text()))?;
    let limit = query.limit.unwrap_or(BLOCKS_DEFAULT);
    if !(1..=BLOCKS_MAX).contains(&limit) {
        return Err(Problem::bad_request(format!("limit must be 1 to {BLOCKS_MAX}")));
    }

    let blocks = api.blocks(query.from, limit).await?.into_iter().map(BlockBody::from).collect();
    Ok(Json(BlocksBody { blocks }))
}

/// Get a finalized block.
#[utoipa::path(
    get,
    path = "/v1/blocks/{height}",
    params(("height" = String, Path, description = "A height, or `latest`", pattern = "^([0-9]{1,19}|latest)$")),
    responses((status = 200, description = "The block", body = BlockBody), Problem),
)]
pub(super) async fn block(
    State(api): State<Api>,
    height: Result<Path<String>, PathRejection>,
) -> Result<Json<BlockBody>, Problem> {
    let block = match number_or_latest(height, "a height")? {
        Some(height) => api.block(height).await?,
        None => api.blocks(None, 1).await?.pop().ok_or(QueryError::NotYet("no block is finalized yet"))?,
    };
    Ok(Json(block.into()))
}

/// Parameters of the ledger.
#[derive(ToSchema)]
#[schema(rename_all = "camelCase")]
#[allow(dead_code, reason = "describes a type of a crate without this library")]
struct ParametersBody {
    /// Number of blocks in an era, from one scheduled cut-off to the next. A validator change ends an epoch earlier.
    epoch_blocks: u64,
    /// Number of eras from the release of stake to its payout.
    unbonding_epochs: u32,
    /// Base units of reserved stake for one unit of voting power.
    stake_per_power: u64,
    /// Thousandths of its stake that an equivocating validator loses.
    slash_per_mille: u16,
    /// Newest protocol version that the validators have adopted. Each validator set states its epoch's version.
    protocol_version: u32,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct ChainBody {
    /// ID of the chain, which every transaction must name.
    chain_id: String,
    /// Hash of the genesis.
    genesis_hash: String,
    /// Height of the last finalized block on this node.
    finalized_height: u64,
    /// Hash of that block.
    finalized_hash: String,
    /// Number of transactions executed since the genesis, including failed ones.
    transactions: u64,
    /// Oldest height that this node can serve.
    oldest_height: u64,
    /// The ledger parameters currently in effect.
    #[schema(value_type = ParametersBody)]
    parameters: Parameters,
    /// The policy currently in effect.
    policy: PolicyBody,
    /// The capacity currently in effect.
    capacity: CapacityBody,
    /// Entries in use, if the chain counts them.
    entries: Option<String>,
    /// Protocol version of the current epoch, which signers follow.
    protocol_version: u32,
}

/// Get the chain's identity and this node's finalized height.
#[utoipa::path(get, path = "/v1/chain", responses((status = 200, description = "The status of the chain", body = ChainBody), Problem))]
pub(super) async fn chain(State(api): State<Api>) -> Result<Json<ChainBody>, Problem> {
    let chain = api.chain().await?;
    Ok(Json(ChainBody {
        chain_id: chain.id,
        genesis_hash: chain.genesis_hash.to_string(),
        finalized_height: chain.height.0,
        finalized_hash: chain.hash.to_string(),
        transactions: chain.transactions,
        oldest_height: chain.oldest,
        parameters: chain.parameters,
        policy: v1::Policy::from(chain.policy).into(),
        capacity: v1::Capacity::from(chain.capacity).into(),
        entries: chain.entries.map(|count| count.to_string()),
        protocol_version: chain.protocol_version,
    }))
}

fn path_id(path: Result<Path<String>, PathRejection>) -> Result<TransactionId, Problem> {
    let Path(text) = path.map_err(|rejection| Problem::bad_request(rejection.body_text()))?;
    hexadecimal::parse(&text)
        .map(TransactionId)
        .ok_or_else(|| Problem::bad_request("a transaction id must be 64 hex digits"))
}

pub(super) fn path_address(path: Result<Path<String>, PathRejection>) -> Result<Address, Problem> {
    let Path(text) = path.map_err(|rejection| Problem::bad_request(rejection.body_text()))?;
    text.parse().map_err(|error: AddressError| Problem::bad_request(error.to_string()))
}
