//! Describes the other nodes, and why any of them is not available.

use std::collections::BTreeSet;
use std::time::Instant;

use bizra_proto::v1::{Availability, NodeStatus, PeeringNode, PeeringStatus};

use super::Key;
use super::contact::Contact;
use super::links::Links;
use super::state::State;
use crate::monitoring::status::is_in_sync_and_ready;

pub(super) fn describe(state: &State, own: &NodeStatus, now: Instant) -> PeeringStatus {
    let validators = state.membership.voting.iter().flat_map(|set| &set.members).map(|member| member.consensus_key);
    let mut keys: BTreeSet<Key> = validators.chain(state.book.records().map(|record| record.key)).collect();
    keys.remove(&state.own_key);
    let links = Links::new(state, now);
    let excluded = links.excluded();
    let mut nodes: Vec<PeeringNode> = keys.iter().map(|key| node(state, &links, &excluded, key, now)).collect();
    nodes.sort_by(|one, other| one.node_name.cmp(&other.node_name));

    let own_power = if is_in_sync_and_ready(own) { state.membership.power(&state.own_key) } else { 0 };
    let available = nodes.iter().filter(|node| node.availability() == Availability::Available);
    let seed_failures = || state.seeds.iter().filter_map(|(address, seed)| Some((address, seed.failure.as_ref()?)));
    let mut failures =
        seed_failures().map(|(_, failure)| failure).chain(state.contacts.values().filter_map(Contact::failure));
    let authorization = state.book.get(&state.own_key).and_then(|record| record.advertisement.authorization.as_ref());
    PeeringStatus {
        addresses: state.settings.addresses.clone(),
        seed_errors: seed_failures().map(|(address, failure)| (address.clone(), failure.message.clone())).collect(),
        authorization_expiry_seconds: authorization.map_or(0, |authorization| authorization.expiry_seconds),
        authorization_error: state.authorization_error.unwrap_or_default().to_owned(),
        available_power: available.map(|node| node.power).fold(own_power, u64::saturating_add),
        not_authorized: failures.any(|failure| failure.concerns_authorization),
        nodes,
    }
}

fn node(state: &State, links: &Links<'_>, excluded: &[Key], key: &Key, now: Instant) -> PeeringNode {
    let member = state.membership.members().find(|member| member.consensus_key == *key);
    let advertisement = state.book.get(key).map(|record| &record.advertisement);
    let contact = state.contacts.get(key).cloned().unwrap_or_default();
    let availability = contact.availability(now);

    let error = match (availability, contact.failure()) {
        (Availability::Available, _) => "",
        (Availability::Stopping, _) => "it is about to stop",
        (Availability::NotReady, _) => "it is starting, catching up or fenced",
        (Availability::NoInbound, _) => {
            "its heartbeats do not arrive; check this node's addresses, firewall and inbound bandwidth"
        }
        (_, Some(failure)) => &failure.message,
        _ if advertisement.is_none() => "no peer has sent its address",
        _ => "it has not responded to a heartbeat",
    };

    let owner = member.map(|member| member.owner).or_else(|| Some(advertisement?.authorization.as_ref()?.owner));
    let name = member.map(|member| &member.name).or(advertisement.map(|advertisement| &advertisement.name));
    let mut warnings = links.faults(key);
    if links.is_blocking(key) {
        warnings.push("it blocks this node's shutdown".to_owned());
    }
    PeeringNode {
        node_name: name.cloned().unwrap_or_default(),
        public_key: hex::encode(key),
        owner: owner.map_or_default(|owner| owner.to_string()),
        power: state.membership.power(key),
        addresses: advertisement.map_or_default(|advertisement| advertisement.addresses.clone()),
        availability: availability.into(),
        finalized_height: contact.report(now).map_or(0, |report| report.height),
        error: error.to_owned(),
        clock_offset_milliseconds: contact.report(now).and_then(|report| report.clock_offset_milliseconds),
        broken_links: links.broken(key).map(|other| hex::encode(other.consensus_key)).collect(),
        excluded: excluded.contains(key),
        warning: warnings.join("; "),
    }
}
