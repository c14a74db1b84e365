//! Decides which validators a network should have now, while it scales toward `spec.validators`. Performs no I/O.
//!
//! Genesis validators exist from the start. Other validators join, and all leave, through the saga of their
//! `Validator`, one at a time: the next change starts only when every validator is ready. A node is deleted once its
//! `Validator` is gone and it has no power left. Its stake stays reserved, so that it can join again at any time.

use bizra_proto::ceremony::decode_hex;
use kube::ResourceExt as _;

use super::{
    ceremony::{Ceremony, wanted_names},
    observe::Observed,
    owners,
};
use crate::{
    api::{Code, Network, Validator, condition},
    controllers::validator::replacement,
    domain::{
        conditions::{Reason, find, is_true},
        ownership::{Ownership, ownership},
        quorum::{Census, Verdict},
    },
    probe::ReportedStatus,
    resources::names,
    runtime::named,
};

/// The desired nodes and Validators of a network, and the next scaling step.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Membership {
    /// Names of the desired `BizraNode`s, by ordinal.
    pub nodes: Vec<String>,
    /// Names of the desired `Validator`s, by ordinal.
    pub validators: Vec<String>,
    /// The `Validator` that is to leave the chain now.
    pub leaves: Option<String>,
    /// The node of the `Validator` that is leaving the chain, or is to leave it now.
    pub departing: Option<String>,
    /// The `BizraNode` to delete.
    pub node_to_delete: Option<String>,
    /// Why scaling is not complete yet.
    pub waiting: Option<Reason>,
}

/// Decides the membership. `census` comes from the same observation, and is present if the chain exists.
pub fn decide(network: &Network, observed: &Observed, ceremony: &Ceremony, census: Option<&Census>) -> Membership {
    let wanted = wanted_names(network);
    let view = View { network, observed, census };
    match (ceremony, census) {
        (Ceremony::Done { genesis, .. }, Some(census)) if owners::can_scale(network, genesis) => {
            let in_genesis = |name: &str| genesis.validators.iter().any(|validator| validator.name == name);
            view.of_chain(wanted, &in_genesis, census)
        }
        // There is no genesis yet, so the number can change freely.
        (Ceremony::Waiting(_) | Ceremony::Compose(_) | Ceremony::Export(_), _) => {
            let node_to_delete = view.surplus(&wanted).last().cloned();
            Membership { nodes: wanted, node_to_delete, ..Membership::default() }
        }
        _ => Membership { nodes: wanted, ..Membership::default() },
    }
}

struct View<'a> {
    network: &'a Network,
    observed: &'a Observed,
    census: Option<&'a Census>,
}

impl View<'_> {
    fn validator(&self, name: &str) -> Option<&Validator> {
        let is_ours = |validator: &&Validator| ownership(&validator.metadata, self.network) == Ownership::Ours;
        self.observed.validators.iter().filter(is_ours).find(|validator| validator.name_any() == name)
    }

    fn has_node(&self, name: &str) -> bool {
        let is_ours = |metadata| ownership(metadata, self.network) == Ownership::Ours;
        self.observed.nodes.iter().any(|node| node.name_any() == name && is_ours(&node.metadata))
    }

    fn has_volume(&self, name: &str) -> bool {
        self.observed.claims.iter().any(|claim| claim.name_any() == names::claim(name))
    }

    /// Names of the existing nodes and Validators that are not desired, by ordinal.
    fn surplus(&self, wanted: &[String]) -> Vec<String> {
        let network = self.network.name_any();
        let nodes = self.observed.nodes.iter().map(kube::ResourceExt::name_any);
        let validators = self.observed.validators.iter().map(kube::ResourceExt::name_any);
        let mut surplus: Vec<(i32, String)> = nodes
            .chain(validators)
            .filter(|name| self.has_node(name) || self.validator(name).is_some())
            .filter(|name| !wanted.contains(name))
            .filter_map(|name| Some((names::validator_ordinal(&network, &name)?, name)))
            .collect();
        surplus.sort();
        surplus.dedup();
        surplus.into_iter().map(|(_, name)| name).collect()
    }

    /// Power of the validator with this name, whichever node has it.
    fn power(&self, name: &str) -> u128 {
        let powers = self.census.into_iter().flat_map(Census::powers);
        let powers = powers.filter(|(node, _)| self.validator(name).is_some() || !self.has_retired_key(node));
        powers.filter(|(node, _)| *node == name || names::is_replacement(name, node)).map(|(_, power)| power).sum()
    }

    /// True if the node does not respond and the verified set lacks its key. A replaced node loses its `Replaced`
    /// condition with its Validator, and cannot start on its lost volume to correct its last known power.
    fn has_retired_key(&self, node: &str) -> bool {
        let status = named(&self.observed.nodes, node).and_then(|node| node.status.as_ref());
        let key: Option<[u8; 32]> = status.and_then(|status| decode_hex(status.public_key.as_deref()?));
        self.observed.statuses.get(node).and_then(ReportedStatus::status).is_none()
            && self.observed.proven.as_ref().zip(key).is_some_and(|(set, key)| set.power(&key).is_none())
    }

    /// Why this validator is not ready, if it is not.
    fn not_ready(&self, name: &str) -> Option<Reason> {
        let Some(validator) = self.validator(name) else {
            return Some(Reason::new(Code::ValidatorPending, format!("Validator {name} is being created")));
        };
        let conditions = validator.status.as_ref().map_or_default(|status| status.conditions.as_slice());
        let is_leaving = validator.metadata.deletion_timestamp.is_some();
        if is_true(conditions, condition::READY) && !is_leaving {
            return None;
        }
        let message = find(conditions, condition::READY).map_or("no status yet", |ready| ready.message.as_str());
        let code = if is_leaving { Code::ScalingDown } else { Code::ScalingUp };
        let what = if is_leaving { "is leaving" } else { "is not active yet" };
        Some(Reason::new(code, format!("Validator {name} {what}: {message}")))
    }

    /// True if the Validator exists and is being deleted.
    fn is_leaving(&self, name: &str) -> bool {
        self.validator(name).is_some_and(|validator| validator.metadata.deletion_timestamp.is_some())
    }

    /// True if the node exists, but its validator has no power and is not ready.
    fn is_joining(&self, name: &str) -> bool {
        self.has_node(name) && self.power(name) == 0 && self.not_ready(name).is_some()
    }

    fn may_leave(&self, name: &str, census: &Census) -> Verdict {
        // The quorum does not depend on a validator that has not joined yet.
        if self.power(name) == 0 {
            return Verdict::Safe;
        }
        let node = self.validator(name).map_or(name, replacement::current_node);
        let stopped = self.network.status.as_ref().and_then(|status| Some(status.permit.as_ref()?.node.as_str()));
        census.may_leave_during_restart(node, stopped)
    }

    fn of_chain(&self, wanted: Vec<String>, in_genesis: &dyn Fn(&str) -> bool, census: &Census) -> Membership {
        let surplus = self.surplus(&wanted);
        // A node with a volume may already be a validator of a Network that was deleted and recreated. The quorum may
        // depend on it, so it must start without waiting for one.
        let is_due = |name: &String| {
            in_genesis(name) || self.has_node(name) || self.validator(name).is_some() || self.has_volume(name)
        };
        let (mut nodes, later): (Vec<String>, Vec<String>) = wanted.into_iter().partition(is_due);
        let mut validators = nodes.clone();
        let mut membership = Membership::default();

        let mut others = nodes.iter().chain(&surplus).filter(|name| self.validator(name).is_some());
        let leaving = others.clone().find(|name| self.is_leaving(name));
        let next_to_leave = surplus.iter().rev().find(|name| self.validator(name).is_some());
        let joining = nodes.iter().find(|name| self.is_joining(name));
        let terminating = leaving.and_then(|name| self.validator(name));

        // One change at a time: the one in progress, or else a removal, or else an addition.
        if let Some(name) = leaving.or(joining) {
            membership.waiting = self.not_ready(name);
        } else if let Some(name) = next_to_leave {
            match self.may_leave(name, census) {
                Verdict::Safe => {
                    membership.leaves = Some(name.clone());
                    membership.waiting = Some(Reason::new(Code::ScalingDown, format!("removing Validator {name}")));
                }
                Verdict::NotNow(reason) | Verdict::NotWithoutOthers(reason) | Verdict::Never(reason) => {
                    membership.waiting = Some(reason);
                }
            }
        } else if let Some(next) = later.first() {
            let not_ready = others.find_map(|name| self.not_ready(name));
            if not_ready.is_none() {
                nodes.push(next.clone());
                validators.push(next.clone());
            }
            let joins = || Reason::new(Code::ScalingUp, format!("adding Validator {next}"));
            membership.waiting = Some(not_ready.unwrap_or_else(joins));
        }

        let departing = terminating.or_else(|| self.validator(membership.leaves.as_ref()?));
        membership.departing = departing.map(|validator| replacement::current_node(validator).to_owned());

        // The node of a departing validator is managed normally until its Validator is gone.
        for name in surplus.into_iter().rev() {
            if self.validator(&name).is_some() {
                nodes.push(name);
            } else if self.power(&name) > 0 {
                let message = format!(
                    "{name} exceeds spec.validators and has no Validator, but is kept because it still has voting power"
                );
                membership.waiting.get_or_insert(Reason::new(Code::StillVotes, message));
                nodes.push(name);
            } else if membership.node_to_delete.is_none() {
                membership.node_to_delete = Some(name);
            }
        }
        Membership { nodes, validators, ..membership }
    }
}

#[cfg(test)]
#[path = "membership_tests.rs"]
mod tests;
