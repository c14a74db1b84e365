//! What a jailing stops. A validator that signed two conflicting votes was run by somebody twice, and that may have been this
//! operator's doing: its node is fenced, and of its own accord the operator changes nobody else until a person has looked.
//! Pure.
//!
//! A Validator's status tells of its jailing; the Network keeps it, so that it outlives the Validator. A jailed key never votes
//! again, so its fence is never lifted: it goes with the key.
//!
//! Fences must not stop the chain: those that nobody has ordered are of less than a third of the power together, and leave a quorum in
//! sync. What is beyond is left to a person, and told.

use std::collections::BTreeSet;

use bizra_proto::v1::NodeStatus;
use kube::ResourceExt as _;

use super::network::observe::Observed;
use crate::{
    api::{BizraNode, Jailing, Network, Signing, Validator},
    domain::{conditions::Reason, quorum::Census},
};

/// Most jailings a status keeps, by its schema.
const JAILINGS_MAX: usize = 64;

/// Reason of what stands still.
pub const WORD: &str = "JailedValidator";

/// Why a node is left to sign.
const WITHHELD: &str = "too little voting power would remain to finalize blocks; to fence it anyway, set spec.signing of the BizraNode to Fenced";

/// The jailings that the Network's status is to hold: what it holds, unless nobody can need it any more, and what Validators
/// tell beyond that.
pub fn known(network: &Network, observed: &Observed) -> Vec<Jailing> {
    let told: Vec<Jailing> = observed.validators.iter().filter_map(of_validator).collect();
    let is_needed = |jailing: &Jailing| {
        !is_acknowledged(network, jailing)
            || told.iter().any(|told| told.id == jailing.id)
            || observed.nodes.iter().any(|node| has_key(node, None, &jailing.public_key))
    };
    let mut known = network.status.as_ref().map(|status| status.jailings.clone()).unwrap_or_default();
    known.retain(is_needed);
    let new = told.iter().filter(|told| known.iter().all(|known| known.id != told.id));
    let new: Vec<Jailing> = new.cloned().collect();
    known.extend(new);
    known.truncate(JAILINGS_MAX);
    known
}

fn of_validator(validator: &Validator) -> Option<Jailing> {
    let status = validator.status.as_ref()?;
    let (public_key, height) = (status.public_key.clone()?, status.jailed_at?);
    let (validator, node) = (validator.name_any(), validator.spec.node_ref.name.clone());
    let id = format!("{public_key}@{height}");
    Some(Jailing { id, validator, node, public_key, height, fence_withheld: false })
}

/// The same jailings, with the fence withheld from those whose nodes the chain cannot do without. One that was fenced stays so.
pub fn bounded(
    mut jailings: Vec<Jailing>,
    network: &Network,
    observed: &Observed,
    census: Option<&Census>,
) -> Vec<Jailing> {
    let noted = network.status.as_ref().map(|status| status.jailings.as_slice()).unwrap_or_default();
    let is_fenced = |jailing: &Jailing| noted.iter().any(|noted| noted.id == jailing.id && !noted.fence_withheld);
    let mut fenced: BTreeSet<String> =
        jailings.iter().filter(|jailing| is_fenced(jailing)).flat_map(|jailing| holders(jailing, observed)).collect();
    for jailing in jailings.iter_mut().filter(|jailing| !is_fenced(jailing)) {
        let mut nodes = holders(jailing, observed);
        if nodes.is_empty() {
            // Nobody has said yet that it has the key.
            nodes.insert(jailing.node.clone());
        }
        jailing.fence_withheld = !census.is_some_and(|census| census.may_be_fenced(&nodes, &fenced));
        if !jailing.fence_withheld {
            fenced.append(&mut nodes);
        }
    }
    jailings
}

/// Names of the nodes that have the jailed key, as far as anything is known of their keys.
fn holders(jailing: &Jailing, observed: &Observed) -> BTreeSet<String> {
    let has_it = |node: &&BizraNode| {
        let said = observed.words.get(&node.name_any()).and_then(|word| word.status());
        has_key(node, said, &jailing.public_key)
    };
    observed.nodes.iter().filter(has_it).map(kube::ResourceExt::name_any).collect()
}

/// What is known of the key from before counts as well.
fn has_key(node: &BizraNode, said: Option<&NodeStatus>, key: &str) -> bool {
    let known = node.status.as_ref().and_then(|status| status.public_key.as_deref());
    [known, said.map(|said| said.public_key.as_str())].contains(&Some(key))
}

fn is_acknowledged(network: &Network, jailing: &Jailing) -> bool {
    network.spec.acknowledged_jailings.contains(&jailing.id)
}

/// Why nothing is changed of the operator's own accord, if one of these jailings waits for a person.
pub fn standstill(network: &Network, jailings: &[Jailing]) -> Option<Reason> {
    let waiting: Vec<&Jailing> = jailings.iter().filter(|jailing| !is_acknowledged(network, jailing)).collect();
    let Jailing { validator, node, fence_withheld, .. } = waiting.first()?;
    let is_fenced = if *fence_withheld { format!("is not fenced, because {WITHHELD}") } else { "is fenced".to_owned() };
    let ids: Vec<&str> = waiting.iter().map(|jailing| jailing.id.as_str()).collect();
    let message = format!(
        "Validator {validator} is jailed for signing two conflicting votes; its node {node} {is_fenced}; changes to other validators are suspended: find out why the key signed twice, then add to spec.acknowledgedJailings: {}",
        ids.join(", ")
    );
    Some(Reason::new(WORD, message))
}

/// The same by what the Network's status holds.
pub fn standstill_of(network: &Network) -> Option<Reason> {
    standstill(network, network.status.as_ref().map(|status| status.jailings.as_slice()).unwrap_or_default())
}

/// The jailing of this node's key, if it is noted.
fn jailing_of<'a>(node: &BizraNode, network: Option<&'a Network>, said: Option<&NodeStatus>) -> Option<&'a Jailing> {
    let jailings = &network?.status.as_ref()?.jailings;
    jailings.iter().find(|jailing| has_key(node, said, &jailing.public_key))
}

/// Why a node may sign although its key is jailed.
pub fn withheld(node: &BizraNode, network: Option<&Network>, said: Option<&NodeStatus>) -> Option<Reason> {
    let Jailing { height, .. } = jailing_of(node, network, said).filter(|jailing| jailing.fence_withheld)?;
    let message =
        format!("the chain jailed the node's key at height {height}, but the node is not fenced: {WITHHELD}");
    Some(Reason::new("FenceWithheld", message))
}

/// Why a node is to sign nothing: it was told so, or the chain has jailed its key. A node that may have such a key is fenced until it says
/// that it has another.
pub fn fence(node: &BizraNode, network: Option<&Network>, said: Option<&NodeStatus>) -> Option<Reason> {
    if node.spec.signing == Signing::Fenced {
        return Some(Reason::new("Fenced", "signing is disabled because spec.signing is Fenced"));
    }
    let Jailing { height, validator, .. } =
        jailing_of(node, network, said).filter(|jailing| !jailing.fence_withheld)?;
    let message = format!(
        "signing is disabled because the chain jailed the node's key (Validator {validator}) at height {height}; this key can never vote again"
    );
    Some(Reason::new("Jailed", message))
}

#[cfg(test)]
#[path = "jailings_tests.rs"]
mod tests;
