//! Checks that the chain survives failures and maintenance.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;

use super::{Gap, Observed, Surroundings, manual, require, require_none, require_seen, seen};
use bizra_operator::{
    api::{BizraNode, HostSpread, NodeTemplate},
    domain::{hosts, placement::with_a_third, quorum},
    resources::pod,
};

/// The smallest number of validators that tolerates a failure while another validator restarts.
const VALIDATORS_MIN: usize = 7;

fn nodes(observed: &Observed) -> impl Iterator<Item = &BizraNode> {
    observed.nodes.iter().filter(|node| !quorum::is_replaced(node))
}

fn voters(observed: &Observed) -> impl Iterator<Item = &BizraNode> {
    nodes(observed).filter(|node| power(node) > 0)
}

fn power(node: &BizraNode) -> u128 {
    node.status.as_ref().and_then(|status| status.power.as_ref()?.parse().ok()).unwrap_or(0)
}

/// Requires a setting of the Network, and then of the nodes, because pools and added validators have their own specs.
fn require_setting<'a>(
    observed: &Observed,
    nodes: impl Iterator<Item = &'a BizraNode>,
    problem: &str,
    is_set: fn(&NodeTemplate) -> bool,
) -> Result<(), Gap> {
    require(is_set(&observed.network.spec.template), problem)?;
    require_none(nodes.filter(|node| !is_set(&node.spec.template)).map(ResourceExt::name_any), problem)
}

pub(super) fn validators(observed: &Observed, _: &Surroundings) -> Result<(), Gap> {
    let spec = &observed.network.spec;
    let count = voters(observed).count().max(usize::try_from(spec.validators).unwrap_or(0));
    if count < VALIDATORS_MIN && spec.peering.is_some() {
        return manual(&format!("check that all members together run at least {VALIDATORS_MIN} validators"));
    }
    require(
        count >= VALIDATORS_MIN,
        format!(
            "{count} validators tolerate no failure during an upgrade; set spec.validators to {VALIDATORS_MIN} or more"
        ),
    )
}

/// The chain does not show which owners belong to one organization.
pub(super) fn members(observed: &Observed, _: &Surroundings) -> Result<(), Gap> {
    if observed.network.spec.peering.is_none() {
        return Ok(());
    }
    manual("check that the consortium has at least five members, so that it tolerates a failure after an expulsion")
}

pub(super) fn host_spread(observed: &Observed, _: &Surroundings) -> Result<(), Gap> {
    let problem = "validators may share a host; set spec.hostSpread to Required";
    require_setting(observed, voters(observed), problem, |template| template.host_spread == HostSpread::Required)
}

/// Takes the zones from the hosts, because pods have a zone label only from Kubernetes 1.35.
pub(super) fn zones(observed: &Observed, _: &Surroundings) -> Result<(), Gap> {
    let pods: BTreeMap<String, &Pod> = seen(&observed.pods)?.iter().map(|pod| (pod.name_any(), pod)).collect();
    let all_hosts = seen(&observed.hosts)?;
    let zone_of = |pod: &Pod| -> Option<String> {
        all_hosts.iter().find(|host| host.name_any() == hosts::host(pod))?.labels().get(pod::ZONE).cloned()
    };

    let status = observed.network.status.clone().unwrap_or_default();
    let total: u128 = status.quorum.total_power.parse().unwrap_or(0);
    require_seen(total > 0, "the operator has not reported the voting power yet")?;

    let powers: Vec<(&str, u128)> =
        voters(observed).map(|node| (node.metadata.name.as_deref().unwrap_or_default(), power(node))).collect();
    require_none(
        with_a_third(powers.iter().copied(), total, &pods, "zone", zone_of),
        "a zone outage would halt the chain; use at least four zones, and set spec.topologySpreadConstraints",
    )?;

    let placed = powers.iter().filter(|(name, _)| pods.get(*name).copied().and_then(zone_of).is_some());
    let local: u128 = status.peering.and_then(|peering| peering.local_power.parse().ok()).unwrap_or(total);
    require_seen(
        placed.map(|(_, power)| *power).sum::<u128>() >= local,
        &format!("some validators do not run on a host with the label {}", pod::ZONE),
    )
}

pub(super) fn priority(observed: &Observed, _: &Surroundings) -> Result<(), Gap> {
    let problem = "other workloads can preempt validators; set spec.priorityClassName";
    require_setting(observed, voters(observed), problem, |template| template.priority_class_name.is_some())
}

pub(super) fn volumes(observed: &Observed, _: &Surroundings) -> Result<(), Gap> {
    let problem = "the volumes can fill up; set spec.retention.fit or spec.storage.autoGrow";
    require_setting(observed, nodes(observed), problem, |template| {
        template.retention.as_ref().is_some_and(|retention| retention.fit) || template.storage.auto_grow.is_some()
    })
}

pub(super) fn resources(observed: &Observed, _: &Surroundings) -> Result<(), Gap> {
    let problem = "the default CPU and memory are sized for evaluation; set both in spec.resources";
    require_setting(observed, nodes(observed), problem, |template| {
        let Some(resources) = &template.resources else { return false };
        let is_set = |name: &str| resources.requests.iter().chain(&resources.limits).any(|set| set.contains_key(name));
        is_set("cpu") && is_set("memory")
    })
}

pub(super) fn image(observed: &Observed, _: &Surroundings) -> Result<(), Gap> {
    let problem = "a tag can later refer to another image; set spec.image.digest";
    require_setting(observed, nodes(observed), problem, |template| template.image.digest.is_some())
}

pub(super) fn operator_replicas(_: &Observed, surroundings: &Surroundings) -> Result<(), Gap> {
    let replicas = seen(&surroundings.operators)?.iter().map(|operator| i64::from(operator.spec.replicas.unwrap_or(1)));
    require(
        replicas.sum::<i64>() >= 2,
        "the operator has no standby to recreate evicted pods; set the chart value replicas to 2",
    )
}
