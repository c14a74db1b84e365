//! Queries the ledger on several nodes at once.

use std::{collections::BTreeMap, time::Duration};

use bizra_proto::ceremony::decode_hex;
use bizra_proto::v1::{
    self, GetAccountRequest, GetChainRequest, GetTransactionRequest, GetValidatorRequest, GetValidatorSetRequest,
    ProveKeyRequest, SubmitRequest, admin_client::AdminClient, assets_client::AssetsClient,
    ledger_client::LedgerClient,
};
use bizra_simplex::{
    Thresholds,
    types::{Digest, Signature},
};
use bizra_transaction::{Address, KeyList, KeyProof, TransactionId};
use futures::{StreamExt as _, stream::FuturesUnordered};
use tonic::{Code, Status, transport::Channel};

use super::{Funds, OwnerView, read_capacity, read_policy};

/// Timeout of a request to a node.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);

/// Time for the other nodes to finalize a block that one node already has.
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// Maximum length of the reason of a rejection, as in a Validator's status.
const REJECTION_MAX_BYTES: usize = 64;

/// Why a query failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LedgerError {
    /// Too few nodes are available.
    #[error("too few nodes are in sync and responding; nodes with more than a third of the power are needed")]
    TooFew,
    /// The responses disagree.
    #[error("nodes with more than a third of the power do not agree yet")]
    NoAgreement,
    /// A node failed to prove its key.
    #[error("node {node} did not prove its key: {why}")]
    NoProof {
        /// The node.
        node: String,
        /// The cause.
        why: String,
    },
}

/// A node that can be queried.
#[derive(Clone)]
pub struct LedgerNode {
    /// Its name.
    pub name: String,
    /// The voting power of the key that it has proven.
    pub power: u64,
    /// Power of the whole validator set.
    pub total_power: u64,
    /// A lower bound of its finalized height.
    pub height: u64,
    /// An authenticated connection to the node.
    pub channel: Channel,
}

/// What to read about an owner.
#[derive(Clone, Copy, Debug)]
pub struct OwnerQuery<'a> {
    /// The owner's account.
    pub owner: Address,
    /// A transaction whose receipt is needed.
    pub transaction: Option<TransactionId>,
    /// Other owners whose validators are needed.
    pub candidates: &'a [Address],
}

/// The ledger, as a network's nodes report it.
pub struct Ledger {
    voters: Vec<LedgerNode>,
}

fn total_power(voters: &[LedgerNode]) -> u64 {
    voters.iter().map(|voter| voter.total_power).max().unwrap_or(0)
}

/// Returns the highest height that nodes with more than a third of the power have finalized, and those nodes. The state
/// at that height is final.
fn witnesses(mut voters: Vec<LedgerNode>) -> Result<(u64, Vec<LedgerNode>), LedgerError> {
    voters.retain(|voter| voter.power > 0 && voter.height > 0);
    let heights = voters.iter().map(|voter| (voter.height, voter.power));
    let height = Thresholds::of(total_power(&voters)).reached(heights).ok_or(LedgerError::TooFew)?;
    voters.retain(|voter| voter.height >= height);
    Ok((height, voters))
}

/// The response on which more than a third of the power agrees.
pub fn agreed<T: PartialEq>(responses: Vec<(u64, T)>, total: u64) -> Result<T, LedgerError> {
    let mut counted: Vec<(u128, T)> = Vec::new();
    for (power, response) in responses {
        match counted.iter_mut().find(|(_, known)| *known == response) {
            Some((sum, _)) => *sum += u128::from(power),
            None => counted.push((power.into(), response)),
        }
    }
    let found = counted.into_iter().find(|(power, _)| Thresholds::of(total).includes_honest(*power));
    found.map(|(_, response)| response).ok_or(LedgerError::NoAgreement)
}

/// The weight of one node, and the total, with which a majority of `nodes` counts as more than a third. A member of a
/// chain across clusters may have less than a third of the power, so it trusts the majority of its own validators.
pub fn majority_weights(nodes: usize) -> (u64, u64) {
    (2, 3 * nodes as u64)
}

impl Ledger {
    /// Creates a client that accepts what a majority of these nodes report, regardless of their power.
    pub fn of_own_nodes(mut nodes: Vec<LedgerNode>) -> Self {
        let weights = majority_weights(nodes.len());
        for node in &mut nodes {
            (node.power, node.total_power) = weights;
        }
        Self::new(nodes)
    }

    /// Creates a client that queries these nodes.
    pub fn new(voters: Vec<LedgerNode>) -> Self {
        Self { voters }
    }

    /// Returns the state of an owner and the outcome of a transaction.
    pub async fn owner(&self, query: OwnerQuery<'_>) -> Result<OwnerView, LedgerError> {
        let (height, voters) = witnesses(self.voters.clone())?;
        let request = move |channel| query_owner(channel, query, height);
        agreed_with_retry(total_power(&voters), || query_all(voters.clone(), request)).await
    }

    /// Returns the funds of these accounts at the same height as [`Self::owner`]. Omits accounts that have set other keys.
    pub async fn funds(&self, accounts: &[Address]) -> Result<BTreeMap<Address, Funds>, LedgerError> {
        let (height, voters) = witnesses(self.voters.clone())?;
        let request = move |channel| query_funds(channel, accounts, height);
        agreed(query_all(voters.clone(), request).await, total_power(&voters))
    }

    /// Submits a signed transaction to every available node. Returns the reason if nodes with more than a third of the
    /// power reject it alike. Use [`Self::owner`] to find out whether it was applied.
    pub async fn submit(&self, transaction: &[u8]) -> Option<String> {
        let responses = query_all(self.voters.clone(), |channel| submit_to(channel, transaction)).await;
        agreed_rejection(responses, total_power(&self.voters))
    }
}

/// Returns the node's reason for rejecting the transaction, which is empty if it has admitted it.
async fn submit_to(channel: Channel, transaction: &[u8]) -> Result<String, Status> {
    let request = SubmitRequest { transactions: vec![transaction.to_vec().into()] };
    let admissions = LedgerClient::new(channel).submit(request).await?.into_inner().admissions;
    Ok(admissions.into_iter().next().map_or_default(|admission| admission.rejection))
}

/// The rejection on which more than a third of the power agrees, so that no single node can write to a status.
fn agreed_rejection(mut responses: Vec<(u64, String)>, total: u64) -> Option<String> {
    responses.retain(|(_, rejection)| (1..=REJECTION_MAX_BYTES).contains(&rejection.len()));
    agreed(responses, total).ok()
}

/// Repeats a query once if enough nodes respond but they disagree. The validator sets and the policy are not read at
/// the query's height, so correct nodes differ when an epoch ends between their responses.
async fn agreed_with_retry<T, F>(total: u64, mut query: impl FnMut() -> F) -> Result<T, LedgerError>
where
    T: PartialEq,
    F: Future<Output = Vec<(u64, T)>>,
{
    let responses = query().await;
    // A retry would only double the timeout of nodes that do not respond.
    agreed(responses.iter().map(|(power, _)| (*power, ())).collect(), total)?;
    if let Ok(response) = agreed(responses, total) {
        return Ok(response);
    }
    tokio::time::sleep(RETRY_DELAY).await;
    agreed(query().await, total)
}

/// The power and response of each node that responds in time.
async fn query_all<T, F>(voters: Vec<LedgerNode>, request: impl Fn(Channel) -> F) -> Vec<(u64, T)>
where
    F: Future<Output = Result<T, Status>>,
{
    let mut requests: FuturesUnordered<_> = voters
        .into_iter()
        .map(|LedgerNode { name, power, channel, .. }| {
            let response = tokio::time::timeout(REQUEST_TIMEOUT, request(channel));
            async move {
                let failed = |status: &Status| tracing::debug!(node = name, %status, "a ledger request failed");
                Some((power, response.await.ok()?.inspect_err(failed).ok()?))
            }
        })
        .collect();
    let mut responses = Vec::new();
    while let Some(response) = requests.next().await {
        responses.extend(response);
    }
    responses
}

async fn query_owner(channel: Channel, query: OwnerQuery<'_>, height: u64) -> Result<OwnerView, Status> {
    let keys = query_keys(channel.clone(), query.owner, height).await?;
    let mut ledger = LedgerClient::new(channel);
    let address = query.owner.0.to_vec();
    let account = ledger.get_account(GetAccountRequest { address: address.clone(), height }).await?.into_inner();
    let validator = ledger.get_validator(GetValidatorRequest { owner: address, height }).await?.into_inner();

    let mut candidates = BTreeMap::new();
    for &owner in query.candidates {
        let request = GetValidatorRequest { owner: owner.0.to_vec(), height };
        candidates.insert(owner, ledger.get_validator(request).await?.into_inner());
    }

    let chain = ledger.get_chain(GetChainRequest {}).await?.into_inner();
    let policy = read_policy(chain.policy.as_ref()).ok_or_else(|| Status::unimplemented("unknown admission mode"))?;
    let capacity = read_capacity(chain.capacity.as_ref()).ok_or_else(|| Status::unimplemented("unknown capacity"))?;
    let genesis_hash = Digest(decode_hex(&chain.genesis_hash).ok_or_else(|| Status::internal("invalid genesis hash"))?);

    let set = ledger.get_validator_set(GetValidatorSetRequest { epoch: None }).await?.into_inner();
    let before = match set.epoch.checked_sub(1) {
        Some(epoch) => match ledger.get_validator_set(GetValidatorSetRequest { epoch: Some(epoch) }).await {
            // A restart of the chain skips epochs.
            Err(status) if status.code() == Code::NotFound => v1::GetValidatorSetResponse::default(),
            found => found?.into_inner(),
        },
        None => v1::GetValidatorSetResponse::default(),
    };

    let receipt = match query.transaction {
        Some(id) => query_receipt(&mut ledger, id, height).await?,
        None => None,
    };

    Ok(OwnerView {
        height,
        balance: account.balance,
        nonce: account.nonce,
        keys,
        genesis_hash,
        validator,
        set,
        before,
        receipt,
        policy,
        capacity,
        candidates,
    })
}

async fn query_funds(channel: Channel, accounts: &[Address], height: u64) -> Result<BTreeMap<Address, Funds>, Status> {
    let mut ledger = LedgerClient::new(channel.clone());
    let mut funds = BTreeMap::new();
    for &address in accounts {
        if query_keys(channel.clone(), address, height).await?.is_none() {
            let request = GetAccountRequest { address: address.0.to_vec(), height };
            let account = ledger.get_account(request).await?.into_inner();
            funds.insert(address, Funds { balance: account.balance, nonce: account.nonce });
        }
    }
    Ok(funds)
}

/// The receipt of a transaction that was finalized at or below this height.
async fn query_receipt(
    ledger: &mut LedgerClient<Channel>,
    id: TransactionId,
    height: u64,
) -> Result<Option<v1::Receipt>, Status> {
    let request = GetTransactionRequest { transaction_id: id.0.to_vec(), wait_milliseconds: 0 };
    match ledger.get_transaction(request).await {
        // Other nodes may not have a receipt above this height yet.
        Ok(found) => Ok(found.into_inner().receipt.filter(|receipt| receipt.height <= height)),
        Err(status) if status.code() == Code::NotFound => Ok(None),
        Err(status) => Err(status),
    }
}

async fn query_keys(channel: Channel, owner: Address, height: u64) -> Result<Option<KeyList>, Status> {
    let request = v1::GetAccountKeysRequest { address: owner.0.to_vec(), height };
    let reported = match AssetsClient::new(channel).get_account_keys(request).await {
        // An earlier node version cannot have executed a key change. It must agree with newer nodes.
        Err(status) if status.code() == Code::Unimplemented => return Ok(None),
        response => response?.into_inner().keys,
    };
    let list = reported.and_then(read_keys).ok_or_else(|| Status::internal("invalid key list"))?;
    Ok((list != KeyList::initial(owner)).then_some(list))
}

fn read_keys(list: v1::AccountKeys) -> Option<KeyList> {
    let keys = list.keys.into_iter().map(|key| key.try_into().ok().map(Address)).collect::<Option<_>>()?;
    KeyList::new(list.threshold.try_into().ok()?, keys).ok()
}

/// Asks a node to prove that its consensus key is to belong to this owner.
pub async fn prove_key(node: &str, channel: Channel, owner: Address) -> Result<KeyProof, LedgerError> {
    let refused = |why: String| LedgerError::NoProof { node: node.to_owned(), why };
    let mut client = AdminClient::new(channel);
    let requests = client.prove_key(ProveKeyRequest { owner: owner.0.to_vec() });
    let response =
        tokio::time::timeout(REQUEST_TIMEOUT, requests).await.map_err(|_| refused("no response".to_owned()))?;
    let response = response.map_err(|status| refused(status.message().to_owned()))?.into_inner();
    read_proof(response).filter(|proof| proof.is_valid(owner)).ok_or_else(|| refused("the proof is invalid".to_owned()))
}

fn read_proof(response: v1::ProveKeyResponse) -> Option<KeyProof> {
    Some(KeyProof {
        public_key: response.public_key.try_into().ok()?,
        height: response.height,
        block: Digest(response.block.try_into().ok()?),
        signature: Signature(response.signature.try_into().ok()?),
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use tonic::transport::Endpoint;

    use super::*;

    fn voter(power: u64, height: u64) -> LedgerNode {
        let channel = Endpoint::from_static("http://127.0.0.1:1").connect_lazy();
        LedgerNode { name: "n".to_owned(), power, total_power: 4, height, channel }
    }

    #[tokio::test]
    async fn the_height_is_one_that_more_than_a_third_has_finalized() {
        let chosen = |voters: &[(u64, u64)]| {
            let voters = voters.iter().map(|&(power, height)| voter(power, height)).collect();
            witnesses(voters).map(|(height, nodes)| (height, nodes.len()))
        };
        assert_eq!(chosen(&[(1, 9), (1, 8), (1, 7), (1, 6)]), Ok((8, 2)));
        assert_eq!(chosen(&[(1, 9), (1, 8), (1, 8)]), Ok((8, 3)));
        assert_eq!(
            chosen(&[(0, u64::MAX), (1, 9), (1, 8)]),
            Ok((8, 2)),
            "a node without power does not affect the height"
        );
        assert_eq!(chosen(&[(1, 9)]), Err(LedgerError::TooFew));
        assert_eq!(chosen(&[(0, 9), (0, 9), (0, 9)]), Err(LedgerError::TooFew), "full nodes are not witnesses");
        assert_eq!(chosen(&[(1, 0), (1, 0)]), Err(LedgerError::TooFew));
    }

    #[tokio::test]
    async fn a_query_is_repeated_once_if_an_epoch_ends_between_two_responses() {
        let (split, same) = (vec![(1, "old"), (1, "new")], vec![(1, "new"); 2]);
        for (rounds, expected) in [
            (vec![same.clone()], Ok("new")),
            (vec![split.clone(), same], Ok("new")),
            (vec![split; 2], Err(LedgerError::NoAgreement)),
            (vec![vec![(1, "new")]], Err(LedgerError::NoAgreement)),
        ] {
            let mut rounds = rounds.into_iter();
            assert_eq!(agreed_with_retry(4, || std::future::ready(rounds.next().unwrap())).await, expected);
        }
    }

    #[test]
    fn majority_weights_need_more_than_half_of_the_nodes() {
        for (nodes, needed) in [(1, 1), (2, 2), (3, 2), (4, 3), (5, 3)] {
            let (weight, total) = majority_weights(nodes);
            assert_eq!((1..=nodes).find(|count| agreed(vec![(weight, ()); *count], total).is_ok()), Some(needed));
        }
    }

    #[test]
    fn a_rejection_counts_once_more_than_a_third_of_the_power_gives_the_same_reason() {
        let rejection = |reasons: [&str; 4]| agreed_rejection(reasons.map(|reason| (1, reason.to_owned())).into(), 4);
        assert_eq!(rejection(["", "", "VolumeLow", "VolumeLow"]).as_deref(), Some("VolumeLow"));
        assert_eq!(rejection(["", "", "Busy", "VolumeLow"]), None);
        assert_eq!(rejection([&"x".repeat(REJECTION_MAX_BYTES + 1); 4]), None, "the status could not hold it");
    }

    #[test]
    fn one_byzantine_node_cannot_decide_the_result() {
        assert_eq!(agreed(vec![(1, "lie"), (1, "truth"), (1, "truth")], 4), Ok("truth"));
        assert_eq!(agreed(vec![(1, "lie"), (1, "truth")], 4), Err(LedgerError::NoAgreement));
        assert_eq!(agreed(vec![(2, "truth")], 4), Ok("truth"));
    }
}
