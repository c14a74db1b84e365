//! Evaluates the observed state of a network and lists its problems, most severe first.
//!
//! `evaluate` takes a Network, its [`Node`]s and the state of the [`Operator`], which the caller has read. It returns
//! a [`NetworkHealth`] with a [`Verdict`]. This module also describes the risks in a network's backup and admission
//! policy.

use std::fmt;

use bizra_simplex::Thresholds;
use serde::Serialize;
use serde_with::skip_serializing_none;

use super::{members::MemberMetrics, node_metrics::NodeMetrics};
use bizra_operator::{
    api::{Admission, BizraNode, Network, QuorumStatus, condition},
    domain::{
        conditions::{find, is_true},
        quorum,
    },
};

/// A node and two samples of its metrics.
#[derive(Clone, Debug)]
pub struct Node {
    /// The object from the API server.
    pub object: BizraNode,
    /// Two samples taken about a second apart, or the reason why the node could not be queried.
    pub samples: Result<[NodeMetrics; 2], String>,
}

/// State of the operator that manages the network.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Operator {
    /// An operator holds the lease.
    Leading,
    /// No operator is active; the text says since when, or why.
    Absent(String),
    /// The state cannot be determined, for this reason.
    Unknown(String),
}

/// Overall health of a network.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub enum Verdict {
    /// The network is healthy.
    Well,
    /// The network has a problem.
    Trouble,
    /// No node responded, so it is unknown whether blocks are produced.
    Unknown,
}

/// The status of a network, as the plugin shows it.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct NetworkHealth {
    /// Namespace and name.
    pub network: String,
    /// The chain ID.
    pub chain_id: String,
    /// Overall health.
    pub verdict: Verdict,
    /// Problems, most severe first, and facts that could not be determined.
    pub troubles: Vec<String>,
    /// Highest height that any node has finalized.
    pub height: Option<u64>,
    /// Voting power.
    pub power: Option<Power>,
    /// All nodes.
    pub nodes: Vec<NodeSample>,
    /// The nodes of other clusters, as the operator last reported them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub members: Vec<bizra_operator::api::RemoteNodeStatus>,
}

impl NetworkHealth {
    /// The latest metrics of a node, if it has responded.
    pub(super) fn metrics_of(&self, name: &str) -> Option<&NodeMetrics> {
        self.nodes.iter().find(|node| node.name == name)?.latest_metrics.as_ref()
    }

    /// The most pessimistic of the nodes' reports on the consortium: the one that excludes the most power.
    pub(super) fn member_metrics(&self) -> Option<&MemberMetrics> {
        let views = self.nodes.iter().filter_map(|node| node.latest_metrics.as_ref()?.members.as_ref());
        views.max_by_key(|view| view.excluded_power)
    }
}

/// Voting power of a network.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Power {
    /// Power that is in sync and able to vote.
    pub ready: u64,
    /// Power of all validators.
    pub total: u64,
}

impl Power {
    /// Whether the ready validators form a quorum.
    pub(super) fn has_quorum(self) -> bool {
        self.is_quorum_without(0)
    }

    /// Whether a quorum remains if ready validators with power `lost` also go down.
    pub(super) fn is_quorum_without(self, lost: u64) -> bool {
        Thresholds::of(self.total).is_quorum(self.ready.saturating_sub(lost))
    }
}

impl fmt::Display for Power {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { ready, total } = self;
        write!(formatter, "validators with power {ready} of {total} are in sync and able to vote")
    }
}

/// The result of querying a node.
#[skip_serializing_none]
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct NodeSample {
    /// Name of the node.
    pub name: String,
    /// The latest sample.
    #[serde(rename = "says")]
    pub latest_metrics: Option<NodeMetrics>,
    /// Why there is no sample.
    pub error: Option<String>,
    /// True if the operator last reported the node as ready, and not as a full node.
    #[serde(skip)]
    pub was_ready_to_vote: bool,
}

/// Evaluates the health of a network.
pub(super) fn evaluate(network: &Network, nodes: &[Node], operator: &Operator) -> NetworkHealth {
    let metadata = &network.metadata;
    let status = network.status.clone().unwrap_or_default();
    let samples: Vec<&[NodeMetrics; 2]> = nodes.iter().filter_map(|node| node.samples.as_ref().ok()).collect();
    let members = status.peering.as_ref().map_or_default(|peering| peering.members.clone());
    let power = sampled_power(&samples).or_else(|| reported_power(&status.quorum));

    let mut troubles = Vec::new();
    let mut verdict = Verdict::Well;
    let hibernated = is_true(&status.conditions, condition::HIBERNATED);
    if hibernated {
        troubles.push("the network is hibernated: spec.activity is Hibernated".to_owned());
    } else if samples.is_empty() {
        troubles.push(no_response(nodes));
        verdict = Verdict::Unknown;
    } else if let Some(problem) = quorum_problem(&samples, power) {
        troubles.push(problem);
        verdict = Verdict::Trouble;
    }

    if !hibernated {
        for node in nodes {
            if let Some(problem) = node_problem(node, !samples.is_empty()) {
                troubles.push(problem);
                verdict = verdict.max(Verdict::Trouble);
            }
        }
    }
    if let Some(problem) = samples.iter().find_map(|[_, now]| now.members.as_ref()?.describe_exclusion()) {
        troubles.push(problem);
        verdict = verdict.max(Verdict::Trouble);
    }
    for type_ in [condition::STALLED, condition::DEGRADED, condition::JAILED_VALIDATOR, condition::PAUSED] {
        if let Some(condition) = find(&status.conditions, type_).filter(|condition| condition.status == "True") {
            troubles.push(format!("{type_}: {}", condition.message));
            verdict = verdict.max(if type_ == condition::PAUSED { Verdict::Well } else { Verdict::Trouble });
        }
    }

    match operator {
        Operator::Leading => {}
        Operator::Absent(why) => {
            troubles
                .push(format!("no operator is active: {why}. Repairs, updates and certificate renewals are suspended"));
            verdict = verdict.max(Verdict::Trouble);
        }
        Operator::Unknown(why) => troubles.push(format!("cannot determine whether an operator is active: {why}")),
    }

    // These are not faults, so they do not change the verdict.
    troubles.extend(policy_risk(network));
    troubles.extend(update_in_progress(network));

    let sampled_height = samples.iter().map(|[_, now]| now.height).max();
    let name =
        [metadata.namespace.as_deref().unwrap_or_default(), metadata.name.as_deref().unwrap_or_default()].join("/");
    NetworkHealth {
        network: name,
        chain_id: network.spec.chain_id.clone(),
        verdict,
        troubles,
        height: sampled_height.or(status.height.and_then(|height| u64::try_from(height).ok())),
        power,
        nodes: nodes.iter().map(latest_sample).collect(),
        members,
    }
}

fn latest_sample(node: &Node) -> NodeSample {
    let was_ready = node.object.status.as_ref().is_some_and(|status| is_true(&status.conditions, condition::READY));
    NodeSample {
        name: node.object.metadata.name.clone().unwrap_or_default(),
        latest_metrics: node.samples.as_ref().ok().map(|[_, now]| now.clone()),
        error: node.samples.as_ref().err().cloned(),
        was_ready_to_vote: was_ready && !quorum::is_full_node(&node.object),
    }
}

/// The power that the nodes report, if any of them knows the total.
fn sampled_power(samples: &[&[NodeMetrics; 2]]) -> Option<Power> {
    let latest = || samples.iter().map(|[_, now]| now);
    let total = latest().filter_map(|now| now.total_power).max().filter(|total| *total > 0)?;
    let local = latest().filter(|now| now.ready).filter_map(|now| now.power).fold(0, u64::saturating_add);

    // A validator with peering also counts those of the other clusters.
    let ready = latest().filter_map(|now| now.available_power).fold(local, u64::max);
    Some(Power { ready, total })
}

/// Explains why there are no samples.
fn no_response(nodes: &[Node]) -> String {
    let mut why: Vec<&str> = nodes.iter().filter_map(|node| node.samples.as_ref().err()).map(String::as_str).collect();
    why.dedup();
    let why = if why.is_empty() { "the network has no nodes".to_owned() } else { why.join(", ") };
    format!(
        "no node could be queried ({why}): block production is unknown, and the values shown are from the operator's last status"
    )
}

/// Describes a chain that has halted or is close to halting. There must be at least one sample.
fn quorum_problem(samples: &[&[NodeMetrics; 2]], power: Option<Power>) -> Option<String> {
    // An isolated node also counts stalled seconds, so the chain has halted only if every node reports a stall.
    let is_halted = samples.iter().all(|[before, now]| {
        now.network_height == before.network_height && now.stalled_seconds > before.stalled_seconds
    });
    if is_halted {
        let detail = power.map_or_else(String::new, |power| format!("; {power}, more than two thirds are needed"));
        return Some(format!("THE CHAIN IS HALTED{detail}"));
    }

    let power = power?;
    let largest = samples.iter().filter_map(|[_, now]| now.power).max().unwrap_or(0);
    if !power.has_quorum() {
        Some(format!("TOO FEW VALIDATORS CAN VOTE: {power}, more than two thirds are needed"))
    } else if !power.is_quorum_without(largest) {
        Some(format!("one more validator down stops the chain: {power}"))
    } else {
        None
    }
}

/// Checks that a network with a backup could be restored from it.
pub(super) fn backup_risks(network: &Network) -> Vec<String> {
    if network.spec.template.backup.is_none() {
        return Vec::new();
    }
    let Some(status) = &network.status else { return Vec::new() };

    let mut risks = Vec::new();
    if network.spec.genesis_hash.is_none()
        && let Some(hash) = &status.genesis_hash
    {
        risks.push(format!(
            "spec.genesisHash is unset, so this spec would start an empty chain in a new cluster; set it to {hash}"
        ));
    }
    if let Some(current) = find(&status.conditions, condition::BACKUP_CURRENT)
        && current.status == "False"
    {
        risks.push(format!("the backup is not current ({}): {}", current.reason, current.message));
    }
    risks
}

/// What a rolling update is doing or waiting for. A stalled one is reported as such.
fn update_in_progress(network: &Network) -> Option<String> {
    let conditions = &network.status.as_ref()?.conditions;
    let outdated = find(conditions, condition::UP_TO_DATE).filter(|up_to_date| up_to_date.status == "False")?;
    let is_stalled = is_true(conditions, condition::STALLED);
    (!is_stalled).then(|| format!("an update is in progress ({}): {}", outdated.reason, outdated.message))
}

/// Describes a chain that admits validators by stake, or whose policy differs from the spec.
pub(super) fn policy_risk(network: &Network) -> Option<String> {
    let status = network.status.as_ref()?;
    let difference = find(&status.conditions, condition::POLICY_APPLIED).filter(|applied| applied.status == "False");
    let difference = difference.map(|applied| applied.message.as_str());
    if status.admission != Some(Admission::Stake) {
        return difference.map(str::to_owned);
    }
    let remedy = match network.spec.admission {
        Admission::Stake => "set spec.admission to Approval",
        Admission::Approval => difference.unwrap_or("see the PolicyApplied condition"),
    };
    Some(format!(
        "any account that reserves a stake can join the validator set, and a funded attacker can halt the chain; {remedy}"
    ))
}

/// The power that the operator last reported.
fn reported_power(quorum: &QuorumStatus) -> Option<Power> {
    let ready = quorum.ready_power.parse().ok()?;
    let total = quorum.total_power.parse().ok()?;
    (total > 0).then_some(Power { ready, total })
}

/// Describes a node's problem. A failed query alone is reported only if other nodes respond.
fn node_problem(node: &Node, others_respond: bool) -> Option<String> {
    let name = node.object.metadata.name.as_deref().unwrap_or_default();
    let conditions = node.object.status.as_ref().map_or(&[][..], |status| &status.conditions);
    let operator_note = find(conditions, condition::DEGRADED)
        .or_else(|| find(conditions, condition::READY).filter(|ready| ready.status != "True"))
        .map_or_default(|condition| format!("; the operator reports: {}", condition.message));
    match &node.samples {
        Err(_) if !others_respond && operator_note.is_empty() => None,
        Err(error) => Some(format!("{name} cannot be queried: {error}{operator_note}")),
        Ok([_, now]) if now.signing.as_deref() == Some("Fenced") && now.power != Some(0) => {
            Some(format!("{name} is fenced and signs nothing{operator_note}"))
        }
        Ok([_, now]) if !now.ready && now.height < now.network_height => {
            Some(format!("{name} is catching up, at {} of {}{operator_note}", now.height, now.network_height))
        }
        Ok([_, now]) if !now.ready => Some(format!("{name} is not in sync, or not able to vote{operator_note}")),
        Ok(_) => None,
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use k8s_openapi::jiff::Timestamp;

    use super::*;
    use crate::show::show;
    use bizra_operator::controllers::fixtures;

    fn sample(height: u64) -> NodeMetrics {
        NodeMetrics {
            height,
            network_height: height,
            ready: true,
            power: Some(100),
            total_power: Some(400),
            signing: Some("Allowed".to_owned()),
            stalled_seconds: Some(0.0),
            certificate_not_after_seconds: Some(60 * 86_400),
            volume_used: Some(0.31),
            version: Some("0.1.0".to_owned()),
            ..NodeMetrics::default()
        }
    }

    /// Four validators that finalize a block between their two samples.
    fn healthy_nodes() -> Vec<Node> {
        (0..4).map(|index| Node { object: fixtures::node(index), samples: Ok([sample(41), sample(42)]) }).collect()
    }

    /// Evaluates the healthy nodes, with `change` applied to each.
    fn health(change: impl Fn(usize, &mut Node)) -> NetworkHealth {
        let mut nodes = healthy_nodes();
        nodes.iter_mut().enumerate().for_each(|(index, node)| change(index, node));
        evaluate(&fixtures::network("demo-1"), &nodes, &Operator::Leading)
    }

    fn of(index: usize, change: impl Fn(&mut Node)) -> NetworkHealth {
        health(|at, node| {
            if at == index {
                change(node);
            }
        })
    }

    #[test]
    fn a_healthy_network_reports_no_problems() {
        let health = health(|_, _| {});
        assert_eq!((health.verdict, health.power), (Verdict::Well, Some(Power { ready: 400, total: 400 })));
        let text = "default/demo: healthy\n\
                    chain demo-1, height 42, power in sync 400 of 400\n\
                    \n\
                    NODE     POWER  READY  HEIGHT  BEHIND  SIGNING  VOLUME  CERTIFICATE\n\
                    demo-v0  100    yes    42      0       Allowed  31 %    60 d\n";
        assert!(show(&health, Timestamp::UNIX_EPOCH).starts_with(text), "{}", show(&health, Timestamp::UNIX_EPOCH));
    }

    #[test]
    fn links_clocks_and_traffic_of_members_are_shown_and_a_broken_link_prevents_a_restart() {
        let metrics = r#"bizra_peering_validator_power{cause="",key="0b",state="Available",validator="b-v0"} 100
bizra_peering_excluded_power 100
bizra_peering_broken_link{key="0b",peer="c-v0",peer_key="0c",validator="b-v0"} 1
bizra_peering_clock_offset_seconds{key="0b",owner="b",validator="b-v0"} -600
bizra_member_served_bytes_total{owner="b"} 3145728
bizra_member_stored_bytes_total{owner="b"} 1048576"#;
        let mut health = of(0, |node| node.samples.as_mut().unwrap()[1].members = MemberMetrics::parse(metrics));
        let member = serde_json::json!({"name": "b-v0", "owner": "b", "power": "100", "state": "Available"});
        health.members.push(serde_json::from_value(member).unwrap());
        let text = show(&health, Timestamp::UNIX_EPOCH);
        for part in ["UNHEALTHY", "b-v0 reports no connection to c-v0", "Available  -600 s  3 MiB   1 MiB   b"] {
            assert!(text.contains(part), "{text}");
        }
        assert!(super::super::maintenance::check_quorum_without(&health, "demo-v0").unwrap_err().contains("c-v0"));
    }

    #[test]
    fn one_unavailable_node_is_reported_with_its_effect_on_the_quorum() {
        let gone = of(1, |node| node.samples = Err("there is no pod".to_owned()));
        let fenced = of(1, |node| {
            for sample in node.samples.as_mut().unwrap() {
                (sample.ready, sample.signing) = (false, Some("Fenced".to_owned()));
            }
        });
        let behind = of(1, |node| {
            for sample in node.samples.as_mut().unwrap() {
                (sample.ready, sample.height) = (false, 7);
            }
        });
        for (health, why) in [
            (gone, "demo-v1 cannot be queried: there is no pod"),
            (fenced, "demo-v1 is fenced and signs nothing"),
            (behind, "demo-v1 is catching up, at 7 of 42"),
        ] {
            assert_eq!(health.verdict, Verdict::Trouble);
            assert!(health.troubles[0].starts_with("one more validator down stops the chain"), "{health:?}");
            assert_eq!(health.troubles[1], why);
        }
    }

    #[test]
    fn the_chain_is_halted_only_if_every_node_reports_a_stall() {
        let stall = |node: &mut Node| {
            let [before, now] = node.samples.as_mut().unwrap();
            (now.height, now.network_height, before.stalled_seconds, now.stalled_seconds) =
                (41, 41, Some(9.0), Some(10.0));
        };
        let halted = health(
            |index, node| if index < 2 { stall(node) } else { node.samples = Err("it does not respond".to_owned()) },
        );
        assert!(halted.troubles[0].starts_with("THE CHAIN IS HALTED; validators with power 200 of 400"), "{halted:?}");
        // A single isolated node.
        let cut_off = of(2, stall);
        assert!(cut_off.troubles.iter().all(|problem| !problem.contains("IS HALTED")), "{cut_off:?}");
    }

    #[test]
    fn health_is_unknown_if_no_node_responds() {
        let health = health(|_, node| node.samples = Err("permission denied".to_owned()));
        assert_eq!((health.verdict, health.power, health.height), (Verdict::Unknown, None, None));
        assert_eq!(health.troubles.len(), 1, "once for all nodes: {health:?}");
        let text = show(&health, Timestamp::UNIX_EPOCH);
        assert!(
            text.starts_with("default/demo: UNKNOWN\nchain demo-1, last known height ?, power in sync ?\n"),
            "{text}"
        );
    }

    #[test]
    fn admission_by_stake_is_shown_with_its_remedy_but_is_not_a_fault() {
        let nodes = healthy_nodes();
        let shown = |wanted, in_force: &str, applied: &str| {
            let mut network = fixtures::network("demo-1");
            network.spec.admission = wanted;
            let applied = serde_json::json!({
                "type": "PolicyApplied", "status": applied, "reason": "", "message": "upgrade",
                "lastTransitionTime": fixtures::now(),
            });
            let status = serde_json::json!({"admission": in_force, "conditions": [applied]});
            network.status = Some(serde_json::from_value(status).unwrap());
            let health = evaluate(&network, &nodes, &Operator::Leading);
            assert_eq!(health.verdict, Verdict::Well);
            health.troubles.concat()
        };
        assert_eq!(shown(Admission::Approval, "Approval", "True"), "");
        assert_eq!(shown(Admission::Stake, "Approval", "False"), "upgrade");
        assert!(shown(Admission::Approval, "Stake", "False").ends_with("can halt the chain; upgrade"));
        assert!(shown(Admission::Stake, "Stake", "True").ends_with("; set spec.admission to Approval"));
    }

    /// Four healthy validators of a Network that has this condition.
    fn with_condition(type_: &str, status: &str, reason: &str, message: &str) -> NetworkHealth {
        let nodes = healthy_nodes();
        let condition = serde_json::json!({
            "type": type_, "status": status, "reason": reason, "message": message,
            "lastTransitionTime": fixtures::now(),
        });
        let mut network = fixtures::network("demo-1");
        network.status = Some(serde_json::from_value(serde_json::json!({"conditions": [condition]})).unwrap());
        evaluate(&network, &nodes, &Operator::Leading)
    }

    #[test]
    fn a_soak_is_shown_with_its_end_but_is_not_a_fault() {
        let health = with_condition("UpToDate", "False", "Soaking", "until noon");
        assert_eq!(health.verdict, Verdict::Well);
        assert_eq!(health.troubles, ["an update is in progress (Soaking): until noon"]);
    }

    #[test]
    fn a_degraded_network_is_unhealthy_although_every_node_is_in_sync() {
        let health = with_condition("Degraded", "True", "NoClientEndpoint", "no client can use Service demo-api");
        assert_eq!(health.verdict, Verdict::Trouble);
        assert_eq!(health.troubles, ["Degraded: no client can use Service demo-api"]);
    }

    #[test]
    fn an_absent_operator_is_a_problem_but_an_unknown_one_is_not() {
        let nodes = healthy_nodes();
        let verdict_of = |operator| evaluate(&fixtures::network("demo-1"), &nodes, &operator).verdict;
        assert_eq!(verdict_of(Operator::Absent("it is gone".to_owned())), Verdict::Trouble);
        assert_eq!(verdict_of(Operator::Unknown("permission denied".to_owned())), Verdict::Well);
    }
}
