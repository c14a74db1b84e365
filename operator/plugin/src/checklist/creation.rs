//! Checks the settings that are hard or impossible to change after the network is created.

use std::{collections::BTreeSet, sync::LazyLock};

use bizra_proto::parameters::TRUST_PERIOD_RECOMMENDED;
use bizra_simplex::{Protocol, Timing};
use ed25519_zebra::{SigningKey, VerificationKeyBytes};
use kube::ResourceExt as _;

use super::{Gap, Observed, Outcome, Surroundings, require, require_none, require_seen, seen};
use crate::health::policy_risk;
use bizra_operator::{
    api::{Admission, Network},
    domain::history,
};

/// The chain IDs of current and released samples.
const SAMPLE_CHAIN_IDS: [&str; 7] = ["demo-1", "ledger-1", "public-1", "reports-1", "small-1", "starter-1", "trade-1"];

/// Two idle epochs of this many blocks leave time to replace a key within 15 minutes.
const SHORT_EPOCH_BLOCKS: u64 = 256;

/// The address of `config/samples/demo-account.key`.
const DEMO_ACCOUNT: &str = "e113373b87318adacf87f55553c3f447aa5f2e7226229c515133360e93dd0c02";

/// Public keys whose private keys are published. Tests and examples use seeds that repeat one byte.
static WELL_KNOWN_KEYS: LazyLock<BTreeSet<String>> = LazyLock::new(|| {
    let public_key = |byte: u8| <[u8; 32]>::from(VerificationKeyBytes::from(&SigningKey::from([byte; 32])));
    (0..=u8::MAX).map(public_key).map(hex::encode).chain([DEMO_ACCOUNT.to_owned()]).collect()
});

pub(super) fn chain_id(observed: &Observed, surroundings: &Surroundings) -> Result<(), Gap> {
    let id = observed.network.spec.chain_id.as_str();
    let risk = "so transactions can be replayed between chains; create the network with a unique spec.chainId";
    require(!SAMPLE_CHAIN_IDS.contains(&id), format!("{id} is the ID of a sample, {risk}"))?;
    // The members of a consortium share one chain.
    let hash = |network: &Network| network.status.as_ref().and_then(|status| status.genesis_hash.clone());
    let twins = seen(&surroundings.other_networks)?
        .iter()
        .filter(|other| other.spec.chain_id == id && hash(other).is_some() && hash(other) != hash(&observed.network))
        .map(|other| format!("{}/{}", other.namespace().unwrap_or_default(), other.name_any()));
    require_none(twins, &format!("another chain has the same ID, {risk}"))
}

pub(super) fn accounts(observed: &Observed, surroundings: &Surroundings) -> Result<(), Gap> {
    let spec = &observed.network.spec;
    let declared = spec.genesis.accounts.iter().filter_map(|account| account.of_genesis().ok());
    let mut keys: BTreeSet<String> = declared.map(|account| account.address).collect();
    if let Ok(genesis) = &surroundings.genesis {
        keys.extend(genesis.accounts.iter().map(|account| account.address.clone()));
        keys.extend(genesis.validators.iter().map(|validator| validator.public_key.clone()));
        keys.extend(genesis.validators.iter().filter_map(|validator| validator.owner.clone()));
    }

    require_none(
        keys.into_iter().filter(|key| WELL_KNOWN_KEYS.contains(key)),
        "the genesis has a well-known key, with which anyone can sign; create the network with keys from `bizra-node keygen`",
    )?;
    require(
        spec.genesis.external || !spec.genesis.accounts.is_empty(),
        "no client account is funded, and the coin cannot be issued later; create the network with spec.genesis.accounts",
    )?;
    seen(&surroundings.genesis)?;
    Ok(())
}

pub(super) fn trust_period(_: &Observed, surroundings: &Surroundings) -> Result<(), Gap> {
    let period = seen(&surroundings.genesis)?.parameters.unbonding_period(Timing::default().min_view_milliseconds);
    require(
        period >= TRUST_PERIOD_RECOMMENDED,
        format!(
            "a light client needs a new anchor after {} minutes; create the network without spec.genesis.parameters, or run light clients more often and waive this item",
            period.as_secs() / 60
        ),
    )
}

pub(super) fn epochs(observed: &Observed, surroundings: &Surroundings) -> Result<(), Gap> {
    let parameters = &seen(&surroundings.genesis)?.parameters;
    let reported = observed.nodes.iter().filter_map(|node| node.status.as_ref()?.protocol_version);
    let version = reported.fold(parameters.protocol_version.into(), i64::max);
    let needed = Protocol::V7.version().0;
    let blocks = parameters.epoch_blocks;
    require(
        version >= needed.into() || blocks <= SHORT_EPOCH_BLOCKS,
        format!(
            "the chain runs protocol version {version}, in which replacing a lost or stolen key takes up to two epochs of {blocks} blocks; set spec.image to an image that supports version {needed}, and remove spec.protocolVersionLimit"
        ),
    )
}

pub(super) fn admission(observed: &Observed, _: &Surroundings) -> Result<(), Gap> {
    let network = &observed.network;
    if let Some(risk) = policy_risk(network) {
        return Err(Gap(Outcome::Unmet, risk));
    }
    require(
        network.spec.admission == Admission::Approval,
        "any funded account can add validators; set spec.admission to Approval",
    )?;
    let is_reported = network.status.as_ref().is_some_and(|status| status.admission.is_some());
    require_seen(is_reported, "the nodes have not reported the chain's policy yet")
}

pub(super) fn fee(observed: &Observed, _: &Surroundings) -> Result<(), Gap> {
    let network = &observed.network;
    let in_force = network.status.as_ref().and_then(|status| status.minimum_fee.as_deref());
    require(
        network.spec.minimum_fee.as_deref().or(in_force) != Some("0"),
        "an account holder can fill the chain at no cost; set spec.minimumFee",
    )
}

pub(super) fn archive(observed: &Observed, _: &Surroundings) -> Result<(), Gap> {
    require(
        history::keepers(observed.nodes.iter()).iter().any(|keeper| keeper.is_archive),
        "no archive keeps the full history; create a NodePool with `archive: true`",
    )
}
