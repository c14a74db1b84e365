//! Computes `status.peering` and the `PeeringReady` condition. Performs no I/O.

use bizra_proto::v1::{self, Availability};
use bizra_transaction::Address;
use kube::ResourceExt as _;

use super::{ceremony::Ceremony, observe::Observed};
use crate::{
    api::{BizraNode, Code, Network, PeeringStatus, RemoteNodeStatus},
    domain::{
        conditions::{ConditionStatus, Reason},
        quorum,
        remote::{RemoteView, reporters},
    },
    resources::{labels, names},
    runtime::shorten,
};

/// Maximum length of each list in the status.
const ENTRIES_MAX: usize = 128;
const MESSAGE_MAX_BYTES: usize = 512;
/// The length of a DNS label.
const NAME_MAX_BYTES: usize = 63;

fn nodes<'a>(network: &Network, observed: &'a Observed) -> Vec<&'a BizraNode> {
    observed.nodes.iter().filter(|node| node.spec.network_ref.name == network.name_any()).collect()
}

/// The other clusters' nodes, if the network has peering.
pub(super) fn remote(network: &Network, observed: &Observed) -> Option<RemoteView> {
    network.spec.peering.as_ref().map(|_| RemoteView::of(&nodes(network, observed), &observed.statuses))
}

fn checksummed(address: &str) -> String {
    address.parse::<Address>().map_or_default(|address| address.to_bech32m())
}

fn remote_node(node: &v1::PeeringNode) -> RemoteNodeStatus {
    RemoteNodeStatus {
        name: shorten(&node.node_name, NAME_MAX_BYTES),
        owner: checksummed(&node.owner),
        power: node.power.to_string(),
        state: node.availability().name().to_owned(),
        message: shorten(if node.error.is_empty() { &node.warning } else { &node.error }, MESSAGE_MAX_BYTES),
    }
}

pub(super) fn status(
    network: &Network,
    observed: &Observed,
    ceremony: &Ceremony,
    remote: &RemoteView,
    local_power: u128,
) -> PeeringStatus {
    let nodes = nodes(network, observed);
    let mut addresses: Vec<_> = nodes.iter().filter_map(|node| node.status.as_ref()?.peering_address.clone()).collect();
    // A replacement follows the node whose address it shares.
    addresses.dedup();

    let member_file = if let Ceremony::Export(file) = ceremony { Some(file) } else { None };
    let offered = member_file.iter().flat_map(|file| &file.genesis.validators).filter_map(|one| one.owner.as_ref());
    let validators =
        observed.validators.iter().filter(|validator| validator.spec.network_ref.name == network.name_any());
    let owners = offered.chain(validators.filter_map(|validator| validator.status.as_ref()?.address.as_ref()));

    PeeringStatus {
        addresses: addresses.into_iter().take(ENTRIES_MAX).collect(),
        owners: owners.take(ENTRIES_MAX).map(|owner| checksummed(owner)).collect(),
        local_power: local_power.to_string(),
        remote_power_in_sync: remote.available_power().to_string(),
        members: remote.nodes.iter().take(ENTRIES_MAX).map(remote_node).collect(),
        member_file: member_file.and_then(|file| file.to_json().ok()),
    }
}

/// The condition describes this cluster's side. Another member's outage does not make it false while some are
/// connected.
pub(super) fn condition(network: &Network, observed: &Observed, status: &PeeringStatus) -> (ConditionStatus, Reason) {
    let fault = |code, message: String| (ConditionStatus::False, Reason::new(code, message));
    let nodes = nodes(network, observed);

    let is_validator = |node: &BizraNode| {
        let name = node.annotations().get(labels::REPLACES).cloned().unwrap_or_else(|| node.name_any());
        !quorum::is_replaced(node) && names::validator_ordinal(&network.name_any(), &name).is_some()
    };
    let lacks_address = |node: &BizraNode| node.status.as_ref().is_none_or(|status| status.peering_address.is_none());
    if let Some(node) = nodes.iter().find(|node| is_validator(node) && lacks_address(node)) {
        let name = node.name_any();
        let remedy =
            "if the cluster has no load balancers, change spec.peering.type or set spec.peering.advertiseAddress";
        return fault(Code::AddressNotAssigned, format!("the peering Service of {name} has no address yet; {remedy}"));
    }

    let reporters = reporters(&nodes, &observed.statuses);
    let mut reports = reporters.iter().filter_map(|(name, status)| Some((name, status.peering.as_ref()?)));
    if let Some((code, message)) = reports.find_map(|(name, report)| diagnose(name, report, status)) {
        return fault(code, message);
    }
    if reporters.is_empty() {
        return (ConditionStatus::Unknown, no_reporter());
    }
    (
        ConditionStatus::True,
        Reason::new(Code::Connected, "the validators are connected to the other members that are running"),
    )
}

/// The reason for conditions that need a view of the other clusters.
pub(super) fn no_reporter() -> Reason {
    Reason::new(
        Code::NoLocalValidator,
        "no validator of this cluster responds, so the state of the other members is unknown",
    )
}

/// Why a node is connected to no other cluster, if that is so.
fn diagnose(name: &str, report: &v1::PeeringStatus, status: &PeeringStatus) -> Option<(Code, String)> {
    let is_remote = |node: &&v1::PeeringNode| status.members.iter().any(|member| member.name == node.node_name);
    let seen: Vec<Availability> = report.nodes.iter().filter(is_remote).map(v1::PeeringNode::availability).collect();
    let is_connected = seen.iter().any(|state| !matches!(state, Availability::Unreachable | Availability::NoInbound));
    let has_nothing_to_reach = seen.is_empty() && report.seed_errors.is_empty();
    if is_connected || has_nothing_to_reach {
        return None;
    }

    let first_error = report.seed_errors.values().chain(report.nodes.iter().map(|node| &node.error)).next();
    let cause = shorten(first_error.map_or("", String::as_str), MESSAGE_MAX_BYTES);
    Some(if seen.contains(&Availability::NoInbound) {
        let addresses = report.addresses.join(", ");
        let remedy = "check the load balancer, the firewalls and spec.peering.ingressCIDRs";
        (
            Code::NoInboundConnections,
            format!("{name} reaches other members, but none connects to it at {addresses}; {remedy}"),
        )
    } else if report.not_authorized {
        let owners = status.owners.join(", ");
        (
            Code::NotAuthorized,
            format!("the other members reject {name}; ask them to list {owners} in spec.members ({cause})"),
        )
    } else {
        (Code::SeedsUnreachable, format!("{name} reaches no other member; check spec.peering.seeds ({cause})"))
    })
}
