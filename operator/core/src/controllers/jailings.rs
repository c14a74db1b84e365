//! Decides how the operator reacts to a jailing. Performs no I/O.
//!
//! A validator that signed two conflicting votes was probably running twice, possibly because of this operator. Its
//! node is therefore fenced, and the operator initiates no changes to other validators until a person acknowledges the
//! jailing.
//!
//! A Validator's status reports the jailing, and the Network records it so that it outlives the Validator. A jailed key
//! never votes again, so the fence remains for as long as the node has that key.
//!
//! Fencing must not halt the chain. Automatic fences together cover less than a third of the power and leave a quorum
//! in sync. Any further fence is withheld, reported and left to a person.

use std::collections::BTreeSet;

use bizra_proto::v1::NodeStatus;
use kube::ResourceExt as _;

use super::{network::observe::Observed, validator::replacement};
use crate::{
    api::{BizraNode, Code, Jailing, Network, Signing, Validator},
    domain::{conditions::Reason, quorum::Census},
};

/// Maximum number of jailings that the status schema allows.
const JAILINGS_MAX: usize = 64;

/// Explains why a node is not fenced.
const WITHHELD: &str = "too little voting power would remain to finalize blocks; to fence it anyway, set spec.signing of the BizraNode to Fenced";

/// The jailings to record in the Network's status: the existing ones that are still needed, and new ones reported by
/// Validators.
pub fn known(network: &Network, observed: &Observed) -> Vec<Jailing> {
    let reported: Vec<Jailing> = observed.validators.iter().filter_map(of_validator).collect();
    let is_needed = |jailing: &Jailing| {
        !is_acknowledged(network, jailing)
            || reported.iter().any(|reported| reported.id == jailing.id)
            || observed.nodes.iter().any(|node| has_key(node, None, &jailing.public_key))
    };

    let mut known = network.status.as_ref().map_or_default(|status| status.jailings.clone());
    known.retain(is_needed);
    let new = reported.iter().filter(|reported| known.iter().all(|known| known.id != reported.id));
    let new: Vec<Jailing> = new.cloned().collect();
    known.extend(new);
    known.truncate(JAILINGS_MAX);
    known
}

fn of_validator(validator: &Validator) -> Option<Jailing> {
    let status = validator.status.as_ref()?;
    let public_key = status.public_key.clone()?;
    let height = status.jailed_at?;
    Some(Jailing {
        id: format!("{public_key}@{height}"),
        validator: validator.name_any(),
        node: replacement::current_node(validator).to_owned(),
        public_key,
        height,
        fence_withheld: false,
    })
}

/// Withholds the fence from jailings whose nodes the chain needs for a quorum. An existing fence is never withdrawn.
pub fn bounded(
    mut jailings: Vec<Jailing>,
    network: &Network,
    observed: &Observed,
    census: Option<&Census>,
) -> Vec<Jailing> {
    let recorded = network.status.as_ref().map_or_default(|status| status.jailings.as_slice());
    let is_fenced =
        |jailing: &Jailing| recorded.iter().any(|recorded| recorded.id == jailing.id && !recorded.fence_withheld);
    let mut fenced: BTreeSet<String> =
        jailings.iter().filter(|jailing| is_fenced(jailing)).flat_map(|jailing| holders(jailing, observed)).collect();

    for jailing in jailings.iter_mut().filter(|jailing| !is_fenced(jailing)) {
        let mut nodes = holders(jailing, observed);
        if nodes.is_empty() {
            // No node has reported this key yet.
            nodes.insert(jailing.node.clone());
        }
        jailing.fence_withheld = !census.is_some_and(|census| census.may_be_fenced(&nodes, &fenced));
        if !jailing.fence_withheld {
            fenced.append(&mut nodes);
        }
    }
    jailings
}

/// Names of the nodes known to have the jailed key.
fn holders(jailing: &Jailing, observed: &Observed) -> BTreeSet<String> {
    let holds_key = |node: &&BizraNode| {
        let polled = observed.statuses.get(&node.name_any()).and_then(|reported| reported.status());
        has_key(node, polled, &jailing.public_key)
    };
    observed.nodes.iter().filter(holds_key).map(kube::ResourceExt::name_any).collect()
}

/// Checks both the polled key and the key recorded in the status.
fn has_key(node: &BizraNode, polled: Option<&NodeStatus>, key: &str) -> bool {
    let known = node.status.as_ref().and_then(|status| status.public_key.as_deref());
    [known, polled.map(|polled| polled.public_key.as_str())].contains(&Some(key))
}

fn is_acknowledged(network: &Network, jailing: &Jailing) -> bool {
    network.spec.acknowledged_jailings.contains(&jailing.id)
}

/// The reason to suspend automatic changes, if any of these jailings is unacknowledged.
pub fn suspension(network: &Network, jailings: &[Jailing]) -> Option<Reason> {
    let waiting: Vec<&Jailing> = jailings.iter().filter(|jailing| !is_acknowledged(network, jailing)).collect();
    let Jailing { validator, node, fence_withheld, .. } = waiting.first()?;
    let is_fenced = if *fence_withheld { format!("is not fenced, because {WITHHELD}") } else { "is fenced".to_owned() };
    let ids: Vec<&str> = waiting.iter().map(|jailing| jailing.id.as_str()).collect();
    let message = format!(
        "Validator {validator} is jailed for signing two conflicting votes; its node {node} {is_fenced}; changes to other validators are suspended: find out why the key signed twice, then add to spec.acknowledgedJailings: {}",
        ids.join(", ")
    );
    Some(Reason::new(Code::JailedValidator, message))
}

/// Like [`suspension`], for the jailings in the Network's status.
pub fn suspension_of(network: &Network) -> Option<Reason> {
    suspension(network, network.status.as_ref().map_or_default(|status| status.jailings.as_slice()))
}

/// The recorded jailing of this node's key, if any.
fn jailing_of<'a>(node: &BizraNode, network: Option<&'a Network>, polled: Option<&NodeStatus>) -> Option<&'a Jailing> {
    let jailings = &network?.status.as_ref()?.jailings;
    jailings.iter().find(|jailing| has_key(node, polled, &jailing.public_key))
}

/// Why a node may sign although its key is jailed.
pub fn withheld(node: &BizraNode, network: Option<&Network>, polled: Option<&NodeStatus>) -> Option<Reason> {
    let Jailing { height, .. } = jailing_of(node, network, polled).filter(|jailing| jailing.fence_withheld)?;
    let message = format!("the chain jailed the node's key at height {height}, but the node is not fenced: {WITHHELD}");
    Some(Reason::new(Code::FenceWithheld, message))
}

/// Why a node must not sign: its spec fences it, or the chain has jailed its key. A node that may have a jailed key
/// stays fenced until it reports a different one.
pub fn fence(node: &BizraNode, network: Option<&Network>, polled: Option<&NodeStatus>) -> Option<Reason> {
    if node.spec.signing == Signing::Fenced {
        return Some(Reason::new(Code::Fenced, "signing is disabled because spec.signing is Fenced"));
    }
    let Jailing { height, validator, .. } =
        jailing_of(node, network, polled).filter(|jailing| !jailing.fence_withheld)?;
    let message = format!(
        "signing is disabled because the chain jailed the node's key (Validator {validator}) at height {height}; this key can never vote again"
    );
    Some(Reason::new(Code::Jailed, message))
}

#[cfg(test)]
#[path = "jailings_tests.rs"]
mod tests;
