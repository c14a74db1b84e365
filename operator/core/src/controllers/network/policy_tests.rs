#![allow(clippy::unwrap_used)]
use serde_json::json;

use super::*;
use crate::{
    api::{Admission, Reconciliation},
    controllers::fixtures::{network, network_observed, now},
    probe::ReportedStatus,
};

/// Four validators that report this version and these policies. The operator has the first `keys` owner keys.
fn observed(protocol_version: u32, policies: [Option<Policy>; 4], keys: usize) -> Observed {
    let mut observed = network_observed();
    for (ordinal, policy) in policies.into_iter().enumerate() {
        let (name, policy) = (format!("demo-v{ordinal}"), policy.map(Into::into));
        let polled = NodeStatus { power: 1, total_power: 4, protocol_version, policy, ..NodeStatus::default() };
        observed.statuses.insert(name.clone(), ReportedStatus::Status(Box::new(polled)));
        let has_key = if ordinal < keys { "True" } else { "False" };
        let signs = json!({
            "type": "KeyReplaceable", "status": has_key, "reason": "", "message": "", "lastTransitionTime": now(),
        });
        let validator = json!({
            "metadata": {"name": name},
            "spec": {"networkRef": {"name": "demo"}, "nodeRef": {"name": name}, "stake": "1000"},
            "status": {"power": "1", "conditions": [signs]},
        });
        observed.validators.push(serde_json::from_value(validator).unwrap());
    }
    observed
}

fn reported(network: &Network, observed: &Observed) -> String {
    let (condition_status, reason) = condition(network, observed, in_force(observed));
    format!("{condition_status:?}/{}: {}", reason.code, reason.message)
}

#[test]
fn a_difference_from_the_spec_is_reported_with_its_cause_and_remedy() {
    let mut network = network("demo-1");
    let (approval, stake) = (Some(network.spec.policy(0)), Some(Policy::default()));
    let command = "must each run: bizra-node validator approve-policy --admission approval --minimum-fee 0";
    let with = |version, policies, keys| reported(&network, &observed(version, policies, keys));
    for (reported, start, remedy) in [
        (with(4, [approval; 4], 4), "True/PolicyInForce", "admission by Approval"),
        (with(3, [None, stake, None, stake], 4), "False/ProtocolTooOld", "set spec.image"),
        (with(4, [stake; 4], 3), "False/Approving", "with the next validator set"),
        (with(4, [stake; 4], 2), "False/AwaitingApproval", command),
    ] {
        assert!(reported.starts_with(start) && reported.contains(remedy), "{start}: {reported}");
    }
    network.spec.reconciliation = Reconciliation::Paused;
    assert!(reported(&network, &observed(4, [stake; 4], 4)).starts_with("False/Paused"));
    network.spec.admission = Admission::Stake;
    assert!(reported(&network, &observed(3, [None; 4], 4)).starts_with("True/"));
}

#[test]
fn an_unset_minimum_fee_accepts_the_one_in_force() {
    let mut network = network("demo-1");
    for fee in [0, 1, 7] {
        let observed = observed(4, [Some(network.spec.policy(fee)); 4], 4);
        let reported = reported(&network, &observed);
        assert!(reported.starts_with("True/") && reported.ends_with(&format!("minimum fee of {fee}")), "{reported}");
        assert!(!in_force(&observed).unwrap().needs_votes(&network.spec));
    }

    let free = observed(4, [Some(network.spec.policy(0)); 4], 4);
    network.spec.minimum_fee = Some("1".to_owned());
    assert!(reported(&network, &free).starts_with("False/Approving"));
}

#[test]
fn a_capacity_that_differs_from_the_spec_needs_version_6_and_votes() {
    let mut network = network("demo-1");
    let policies = [Some(network.spec.policy(0)); 4];
    network.spec.capacity = serde_json::from_value(json!({})).unwrap();
    assert!(reported(&network, &observed(5, policies, 4)).starts_with("True/"));
    network.spec.capacity = serde_json::from_value(json!({"entryPrice": "7"})).unwrap();
    for (version, start, remedy) in [
        (5, "False/ProtocolTooOld", "requires protocol version 6"),
        (6, "False/AwaitingApproval", "--minimum-fee 0 --entry-price 7 --entries-max 10000000 --asset-creators anyone"),
    ] {
        let reported = reported(&network, &observed(version, policies, 2));
        assert!(reported.starts_with(start) && reported.contains(remedy), "{reported}");
    }
    network.status = serde_json::from_value(json!({"admission": "Approval", "minimumFee": "0"})).unwrap();
    assert!(reported(&network, &network_observed()).starts_with("Unknown/"));
}

#[test]
fn one_validator_cannot_hide_admission_by_stake() {
    let (approval, stake) = (Some(network("demo-1").spec.policy(0)), Some(Policy::default()));
    assert_eq!(in_force(&observed(4, [approval, stake, stake, stake], 4)).map(|in_force| in_force.policy), stake);
}

#[test]
fn pool_nodes_cannot_outvote_the_only_validator_of_a_member() {
    let (approval, stake) = (Some(network("demo-1").spec.policy(0)), Some(Policy::default()));
    let mut observed = network_observed();
    observed.nodes.clear();
    for (name, policy, power) in [("demo-v0", stake, 1), ("readers-0", approval, 0), ("readers-1", approval, 0)] {
        let labels = if power == 0 { json!({crate::resources::labels::POOL: "readers"}) } else { json!({}) };
        let node = json!({"metadata": {"name": name, "labels": labels}, "spec": {"networkRef": {"name": "demo"}}});
        observed.nodes.push(serde_json::from_value(node).unwrap());
        let (policy, peering) = (policy.map(Into::into), Some(bizra_proto::v1::PeeringStatus::default()));
        let sync_state = SyncState::InSync.into();
        let polled = NodeStatus { power, total_power: 4, policy, peering, sync_state, ..NodeStatus::default() };
        observed.statuses.insert(name.to_owned(), ReportedStatus::Status(Box::new(polled)));
    }
    assert_eq!(in_force(&observed).map(|in_force| in_force.policy), stake);
}

#[test]
fn silent_nodes_leave_the_condition_unchanged_until_the_spec_changes() {
    let mut network = network("demo-1");
    let differs = json!({
        "type": "PolicyApplied", "status": "False", "reason": "ProtocolTooOld", "message": "upgrade",
        "observedGeneration": 1, "lastTransitionTime": now(),
    });
    let status = json!({"admission": "Stake", "minimumFee": "0", "conditions": [differs]});
    network.status = Some(serde_json::from_value(status).unwrap());
    assert_eq!(reported(&network, &network_observed()), "False/ProtocolTooOld: upgrade");
    network.metadata.generation = Some(2);
    assert!(reported(&network, &network_observed()).starts_with("Unknown/"));
    network.spec.admission = Admission::Stake;
    assert!(reported(&network, &network_observed()).starts_with("True/"));
}
