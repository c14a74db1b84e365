//! Detects hosts and zones that hold too much voting power. Performs no I/O.
//!
//! When a host or zone fails, all its validators fail. If they hold a third of the power, no block is finalized until
//! some recover. Hosts come from the pods' bindings. Zones come from pod labels, which Kubernetes sets from version
//! 1.35. Without those labels only hosts are checked, because reading Kubernetes Nodes would need cluster-wide RBAC
//! permissions.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;

use crate::{
    domain::{conditions::Reason, quorum::Census},
    resources::pod,
};

/// Maximum number of validators that a message lists per host or zone.
const NAMES_MAX: usize = 4;

/// Validators that share a failure domain.
#[derive(Default)]
struct Place<'a> {
    power: u128,
    validators: Vec<&'a str>,
}

/// Reports the hosts and zones that hold at least a third of the power, if any.
pub fn concentration(census: &Census, pods: &[Pod]) -> Option<Reason> {
    let by_name: BTreeMap<String, &Pod> = pods.iter().map(|pod| (pod.name_any(), pod)).collect();
    let host_of = |pod: &'_ Pod| pod.spec.as_ref().and_then(|spec| spec.node_name.clone());
    let zone_of = |pod: &'_ Pod| pod::label(&pod.metadata, pod::ZONE).map(str::to_owned);
    let hosts = with_a_third(census, &by_name, "host", host_of);
    let zones = with_a_third(census, &by_name, "zone", zone_of);
    let word = match (hosts.is_empty(), zones.is_empty()) {
        (true, true) => return None,
        (false, _) => "HostHoldsThird",
        (true, false) => "ZoneHoldsThird",
    };
    let places: Vec<String> = hosts.into_iter().chain(zones).collect();
    let message = format!(
        "losing one of these would remove at least a third of the voting power and halt the chain until it recovers: {}; spread the validators over more hosts (spec.hostSpread: Required) and at least four zones",
        places.join("; ")
    );
    Some(Reason::new(word, message))
}

/// Describes each host or zone that holds at least a third of the power, sorted by name.
fn with_a_third(
    census: &Census,
    pods: &BTreeMap<String, &Pod>,
    what: &str,
    place_of: impl Fn(&Pod) -> Option<String>,
) -> Vec<String> {
    let mut places: BTreeMap<String, Place<'_>> = BTreeMap::new();
    for (name, power) in census.powers() {
        let Some(place) = pods.get(name).and_then(|pod| place_of(pod)) else { continue };
        let place = places.entry(place).or_default();
        place.power += power;
        place.validators.push(name);
    }
    let total = census.total();
    places.retain(|_, place| place.power * 3 >= total);
    let told = places.into_iter().map(|(name, mut place)| {
        place.validators.sort_unstable();
        let more = place.validators.len().saturating_sub(NAMES_MAX);
        place.validators.truncate(NAMES_MAX);
        let validators = place.validators.join(", ");
        let more = if more > 0 { format!(" and {more} more") } else { String::new() };
        format!("{what} {name} with power {} of {total} ({validators}{more})", place.power)
    });
    told.collect()
}

#[cfg(test)]
#[path = "placement_tests.rs"]
mod tests;
