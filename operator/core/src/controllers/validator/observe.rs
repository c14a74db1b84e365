//! Reads a validator's owner, its node, and their state on the chain.

use std::{collections::BTreeSet, sync::Arc};

use bizra_proto::{
    ceremony::{Genesis, decode_hex},
    v1::SyncState,
};
use bizra_transaction::{Address, TransactionId};
use k8s_openapi::{
    api::core::v1::{ConfigMap, PersistentVolumeClaim, Pod, Secret},
    jiff::Timestamp,
};
use kube::{Api, ResourceExt as _};
use tonic::transport::Channel;

use super::{
    ballots,
    funding::{self, Spare},
    plan::has_finalizer,
    replacement::{self, RelatedResources},
};
use crate::{
    api::{BizraNode, Code, Network, Validator, ValidatorStatus},
    controllers::{
        Context, ReconcileError, Source,
        network::{genesis_of, owners},
        reading,
    },
    domain::{
        conditions::Reason,
        ownership::{Ownership, ownership},
        quorum,
    },
    ledger::{Ledger, LedgerError, LedgerNode, OwnerKey, OwnerQuery, OwnerView},
    probe::ReportedStatus,
    resources::names,
    runtime::{find, named},
};

/// All inputs to the plan, and the connections that execute it.
pub struct Observed {
    /// Time of the observation.
    pub now: Timestamp,
    /// The validator's Network, if it exists.
    pub network: Option<Network>,
    /// The genesis of its chain, if it can be read.
    pub genesis: Option<Genesis>,
    /// The status reported by the node whose key is to vote.
    pub reported: ReportedStatus,
    /// A connection to that node.
    pub channel: Option<Channel>,
    /// The owner's key, or why it is unavailable. Read only periodically while the known address is sufficient.
    pub owner: Option<Result<OwnerKey, Reason>>,
    /// An older Validator with the same account.
    pub older_duplicate: Option<String>,
    /// Every Validator of the network, including this one.
    pub peers: Vec<Arc<Validator>>,
    /// The account's state on the chain. `None` while the account is unknown.
    pub view: Option<Result<OwnerView, LedgerError>>,
    /// The spare owners that can fund the owner. Read only if the plan needs them.
    pub spares: Option<Vec<Spare>>,
    /// True if this operator has just started and has not polled every node yet.
    pub is_early: bool,
    /// The client for ledger queries and submissions.
    pub ledger: Ledger,
    /// The validator's nodes, and the resources with their names.
    pub related: RelatedResources,
}

impl Observed {
    /// The owner's address: the one recorded in the status, or else the key's.
    pub fn address(&self, validator: &Validator) -> Option<Address> {
        address_of(validator, self.owner.as_ref())
    }
}

/// True if the account can no longer change: it has sent a transaction, this object holds the stake of its activated
/// validator, or it is the only possible owner. Until then, a wrong Secret can be corrected.
fn is_bound(validator: &Validator) -> bool {
    let acted = |status: &ValidatorStatus| {
        status.transaction.is_some()
            || !status.history.is_empty()
            || (status.public_key.is_some() && has_finalizer(validator))
    };
    validator.spec.owner.is_none() || validator.status.as_ref().is_some_and(acted)
}

fn address_of(validator: &Validator, owner: Option<&Result<OwnerKey, Reason>>) -> Option<Address> {
    let known = known_address(validator);
    let of_key = || Some(owner?.as_ref().ok()?.address());
    if is_bound(validator) { known.or_else(of_key) } else { of_key().or(known) }
}

/// The owner's address in the status. The operator records only addresses whose keys it has read.
pub fn known_address(validator: &Validator) -> Option<Address> {
    let address = validator.status.as_ref()?.address.as_deref()?;
    decode_hex(address).map(Address)
}

/// Rereads the validator. Returns `None` if it was deleted or recreated.
pub async fn validator(
    context: &Context,
    source: Source,
    validator: &Validator,
) -> Result<Option<Validator>, ReconcileError> {
    let namespace = validator.namespace().unwrap_or_default();
    let name = validator.name_any();
    let live: Option<Validator> = reading::one(context, source, &namespace, &name, "the Validator").await?;
    Ok(live.filter(|live| live.uid() == validator.uid()))
}

/// Reads all inputs to the plan.
pub async fn observe(context: &Context, source: Source, validator: &Validator) -> Result<Observed, ReconcileError> {
    let namespace = validator.namespace().unwrap_or_default();
    let of = &validator.spec.network_ref.name;
    let network: Option<Network> = reading::one(context, source, &namespace, of, "the Network").await?;

    // Read only the nodes to query and the resources named after this validator's nodes. Full nodes are irrelevant.
    let validators = context.caches.validators.of_network(&namespace, of);
    let validator_nodes: BTreeSet<&str> =
        validators.iter().flat_map(|validator| replacement::nodes(validator.as_ref())).collect();
    let queried = queried_nodes(context, validator, &validator_nodes);
    let is_selected = |name: &str| queried.contains(name) || replacement::matters(validator, name);
    let nodes: Vec<BizraNode> =
        reading::some_of_network(context, source, &namespace, of, "the BizraNodes", is_selected).await?;
    let pods: Vec<Pod> = reading::some_of_network(context, source, &namespace, of, "the pods", is_selected).await?;

    // Secrets are not watched, so only a periodic read notices a lost key before it is needed.
    let rereads_key = source == Source::Live || context.is_owner_check_due(&validator.uid().unwrap_or_default());
    let knows_owner = known_address(validator).is_some() && is_bound(validator);
    let owner =
        if knows_owner && !rereads_key { None } else { Some(owner(context, validator, network.as_ref()).await?) };

    let has_peering = network.as_ref().is_some_and(|network| network.spec.peering.is_some());
    let ledger = ledger(context, &nodes, &pods, has_peering.then_some(&validator_nodes));
    let is_early = nodes
        .iter()
        .filter_map(|node| connection(context, node, &pods))
        .any(|node| node.reported == ReportedStatus::Unasked);
    let target = named(&nodes, replacement::target_node(validator)).and_then(|node| connection(context, node, &pods));
    let Connection { reported, channel } = target.unwrap_or_else(Connection::not_running);

    let address = address_of(validator, owner.as_ref());
    let older_duplicate = address.and_then(|address| older_duplicate(context, &namespace, validator, address));
    let view = match address {
        Some(address) => Some(owner_view(&ledger, validator, address, network.as_ref(), &validators).await),
        None => None,
    };

    let of_node = |claim: &str| names::node_of_claim(claim).is_some_and(|node| replacement::matters(validator, node));
    let claims: Vec<PersistentVolumeClaim> =
        reading::some_of_network(context, source, &namespace, of, "the PVCs", of_node).await?;
    let genesis: Option<ConfigMap> =
        reading::if_watched(context, Source::Cache, &namespace, &names::genesis(of), "the genesis").await?;
    let genesis = network.as_ref().zip(genesis).and_then(|(network, genesis)| genesis_of(network, &genesis).ok());
    let genesis = genesis.map(|(genesis, _)| genesis);
    let founders = genesis.iter().flat_map(|genesis| &genesis.validators);
    let genesis_keys = founders.filter_map(|founder| decode_hex(&founder.public_key)).collect();
    let related = RelatedResources { genesis_keys, ..RelatedResources::of(validator, nodes, pods, claims) };
    Ok(Observed {
        now: Timestamp::now(),
        network,
        genesis,
        reported,
        channel,
        owner,
        older_duplicate,
        peers: validators,
        view,
        spares: None,
        ledger,
        related,
        is_early,
    })
}

/// Names of the nodes that are asked for the chain's state: those that have power or serve a Validator.
fn queried_nodes(context: &Context, validator: &Validator, validator_nodes: &BTreeSet<&str>) -> BTreeSet<String> {
    let namespace = validator.namespace().unwrap_or_default();
    let nodes = context.caches.nodes.of_network(&namespace, &validator.spec.network_ref.name);
    let queried = nodes.iter().filter(|node| {
        validator_nodes.contains(node.metadata.name.as_deref().unwrap_or_default())
            || quorum::has_power(node)
            || ownership(&node.metadata, validator) == Ownership::Ours
    });
    queried.map(|node| node.name_any()).collect()
}

/// The client for the nodes that respond. With peering, it uses only `own_validators` that are in sync.
fn ledger(context: &Context, nodes: &[BizraNode], pods: &[Pod], own_validators: Option<&BTreeSet<&str>>) -> Ledger {
    let mut voters = Vec::new();
    for node in nodes {
        let Some(Connection { reported, channel: Some(channel) }) = connection(context, node, pods) else { continue };
        let Some(polled) = reported.status() else { continue };
        let name = node.name_any();
        if own_validators.is_none_or(|own| polled.sync_state() == SyncState::InSync && own.contains(name.as_str())) {
            voters.push(LedgerNode {
                name,
                power: polled.power,
                total_power: polled.total_power,
                height: polled.finalized_height,
                channel,
            });
        }
    }
    if own_validators.is_some() { Ledger::of_own_nodes(voters) } else { Ledger::new(voters) }
}

/// A node's latest status, and the channel to it.
struct Connection {
    reported: ReportedStatus,
    channel: Option<Channel>,
}

impl Connection {
    fn not_running() -> Self {
        Self { reported: ReportedStatus::Unknown("its container is not running".to_owned()), channel: None }
    }
}

/// Returns `None` unless the node's container is running.
fn connection(context: &Context, node: &BizraNode, pods: &[Pod]) -> Option<Connection> {
    let pod = named(pods, &node.name_any()).filter(|pod| quorum::container_runs(pod))?;
    let key = (node.namespace().unwrap_or_default(), node.name_any());
    let uid = pod.uid()?;
    Some(Connection { reported: context.probes.latest(&key, &uid), channel: context.probes.channel(&key, &uid) })
}

/// Reads the owner's account, the receipt of its pending transaction, and the records of the owners it may vote on.
async fn owner_view(
    ledger: &Ledger,
    validator: &Validator,
    owner: Address,
    network: Option<&Network>,
    peers: &[Arc<Validator>],
) -> Result<OwnerView, LedgerError> {
    let pending = validator.status.as_ref().and_then(|status| status.transaction.as_ref());
    let transaction = pending.and_then(|pending| decode_hex(&pending.id)).map(TransactionId);

    let mut candidates: Vec<Address> = ballots::candidates(peers).map(|(owner, _)| owner).collect();
    if let Some(network) = network {
        candidates.extend(ballots::members(network, peers).map(|(owner, _)| owner));
    }
    ledger.owner(OwnerQuery { owner, transaction, candidates: &candidates }).await
}

/// Adds the spare owners to the observation. Without the seed there are none.
pub async fn add_spares(
    context: &Context,
    validator: &Validator,
    observed: &mut Observed,
) -> Result<(), ReconcileError> {
    let Some((network, genesis)) = observed.network.as_ref().zip(observed.genesis.as_ref()) else { return Ok(()) };
    let seed = owners::read(context, network).await?.and_then(|secret| owners::seed(&secret).ok());
    let keys = seed.map_or_default(|seed| funding::spare_keys(validator, genesis, &observed.peers, &seed));

    let addresses: Vec<Address> = keys.iter().map(OwnerKey::address).collect();
    match observed.ledger.funds(&addresses).await {
        Ok(funds) => {
            let spare = |key: OwnerKey| Some(Spare { funds: *funds.get(&key.address())?, key });
            observed.spares = Some(keys.into_iter().filter_map(spare).collect());
        }
        Err(error) => observed.view = Some(Err(error)),
    }
    Ok(())
}

/// The name of an older Validator with the same account and network.
fn older_duplicate(context: &Context, namespace: &str, validator: &Validator, address: Address) -> Option<String> {
    let age = |validator: &Validator| (validator.creation_timestamp(), validator.uid());
    let others = context.caches.validators.of_network(namespace, &validator.spec.network_ref.name);
    let same = |other: &Validator| known_address(other) == Some(address) && other.uid() != validator.uid();
    others.iter().find(|other| same(other) && age(other) < age(validator)).map(|other| other.name_any())
}

/// Builds the command that lets the operator read Secrets in this namespace. The API server's error names the
/// operator's service account, and the chart names the role after it.
fn how_to_allow(refusal: &str, namespace: &str) -> String {
    let account = refusal.split("system:serviceaccount:").nth(1).and_then(|rest| rest.split('"').next());
    let Some((operator, account)) = account.and_then(|account| account.split_once(':')) else {
        return format!("the operator is not allowed to read Secrets in this namespace: {refusal}");
    };
    format!(
        "the operator is not allowed to read Secrets in this namespace; to grant access, run: kubectl create rolebinding {account}-owners --clusterrole={account}-owners --serviceaccount={operator}:{account} --namespace {namespace}"
    )
}

/// Reads the owner's key. Secrets are read individually, on demand, and never cached.
pub async fn owner(
    context: &Context,
    validator: &Validator,
    network: Option<&Network>,
) -> Result<Result<OwnerKey, Reason>, ReconcileError> {
    let Some(wanted) = &validator.spec.owner else { return generated(context, validator, network).await };

    let name = &wanted.secret_name;
    let namespace = validator.namespace().unwrap_or_default();
    let api = Api::<Secret>::namespaced(context.client.clone(), &namespace);
    let secret = match find(&api, name).await {
        Ok(Some(secret)) => secret,
        Ok(None) => {
            let message =
                format!("Secret {name} does not exist; create it with the owner's key under {}", wanted.secret_key);
            return Ok(Err(Reason::new(Code::SecretMissing, message)));
        }
        Err(kube::Error::Api(status)) if status.code == 403 => {
            return Ok(Err(Reason::new(Code::SecretsForbidden, how_to_allow(&status.message, &namespace))));
        }
        Err(source) => return Err(ReconcileError::Observe { what: "the owner's Secret", source }),
    };
    Ok(OwnerKey::read(&secret, &wanted.secret_key)
        .map_err(|error| Reason::new(Code::SecretMalformed, format!("Secret {name} is invalid: {error}"))))
}

/// The key of an operator-generated owner, derived from the Validator's name.
async fn generated(
    context: &Context,
    validator: &Validator,
    network: Option<&Network>,
) -> Result<Result<OwnerKey, Reason>, ReconcileError> {
    let Some(network) = network else {
        return Ok(Err(Reason::new(Code::NetworkMissing, "the Network does not exist")));
    };
    let Some(secret) = owners::read(context, network).await? else {
        let namespace = &context.settings.operator_namespace;
        let name = owners::name_of(network);
        let message =
            format!("Secret {namespace}/{name} with the owners' seed does not exist; restore it from a backup");
        return Ok(Err(Reason::new(Code::OwnersMissing, message)));
    };
    Ok(owners::seed(&secret).map(|seed| seed.owner(&validator.name_any())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_forbidden_secret_read_suggests_the_rolebinding_command() {
        let refusal =
            r#"secrets "owner" is forbidden: User "system:serviceaccount:bizra-system:bizra" cannot get resource"#;
        let message = how_to_allow(refusal, "ledger");
        let command = "kubectl create rolebinding bizra-owners --clusterrole=bizra-owners --serviceaccount=bizra-system:bizra --namespace ledger";
        assert!(message.ends_with(command), "{message}");
        assert!(how_to_allow("no", "ledger").ends_with("no"));
    }
}
