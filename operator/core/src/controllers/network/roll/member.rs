//! The state of one node in a Network's rollout.

use k8s_openapi::{api::core::v1::Pod, apimachinery::pkg::apis::meta::v1::Condition};
use kube::ResourceExt as _;

use crate::{
    api::{BizraNode, Code, ImageSpec, Network, Repair, RepairAction, condition},
    controllers::{bizra_node::heal::is_used, network::observe::Observed},
    domain::{
        conditions::find,
        hosts::{self, Loss},
        ownership::{Ownership, ownership},
        quorum::{self, Census, VotingState},
        rollout::{self, Rollout},
        soak::Candidate,
    },
    planted::{self, Bug},
    resources::{labels, node::image_reference, pod, revision},
    runtime::named,
};

/// A node as the rollout sees it.
pub(super) struct Member<'a> {
    pub name: String,
    pub node: &'a BizraNode,
    pub pod: Option<&'a Pod>,
    /// The Network's node through which this one gets its template: itself, or the node that it has replaced and
    /// copies. `None` if a user or a pool sets the template.
    pub source: Option<&'a BizraNode>,
    /// Revision of its assigned template.
    pub assigned: String,
    /// False until a replacement has copied the assigned template.
    has_template: bool,
    loss: Option<Loss>,
    pub voting_state: VotingState,
    /// True if the node has no power in the census, and the Network does not set its template.
    pub is_outside_quorum: bool,
}

impl Member<'_> {
    /// True if the Network has given this node the revision.
    pub(super) fn was_given(&self, revision: &str) -> bool {
        self.source.is_some() && self.assigned == revision
    }

    /// The revision that this node should end up on.
    pub(super) fn destination(&self, rollout: &Rollout) -> String {
        self.source.map_or(self.assigned.as_str(), |_| rollout.destination(&self.assigned)).to_owned()
    }

    /// The loss of the node's host, unless the rollout may be its cause or its remedy. Such a node cannot test a
    /// revision, and a permit would delay its replacement.
    pub(super) fn unrelated_loss(&self, rollout: &Rollout) -> Option<&Loss> {
        self.loss.as_ref().filter(|loss| {
            !loss.is_certain
                || (self.pod_is_current() == Some(true)
                    && rollout.keeps_placement(&self.node.spec.template, &self.destination(rollout)))
        })
    }

    pub(super) fn pod_uid(&self) -> String {
        self.pod.and_then(kube::ResourceExt::uid).unwrap_or_default()
    }

    /// Whether its pod has this image already, or would be created with it.
    pub(super) fn runs_image(&self, image: &ImageSpec) -> bool {
        let assigned = image_reference(&self.node.spec.template.image);
        self.pod.and_then(pod::image).unwrap_or(&assigned) == image_reference(image)
    }

    /// True if the status of the `BizraNode` describes its current spec.
    pub(super) fn has_seen_spec(&self) -> bool {
        self.node.current_status().is_some()
    }

    /// Whether the pod matches the `BizraNode`. `None` if that is not known yet or there is no pod.
    pub(super) fn pod_is_current(&self) -> Option<bool> {
        let status = self.node.status.as_ref().filter(|_| self.has_seen_spec())?;
        let desired = status.revision.as_deref()?;
        let pod = self.pod.filter(|pod| pod.metadata.deletion_timestamp.is_none())?;
        Some(self.has_template && pod::annotation(&pod.metadata, labels::REVISION) == Some(desired))
    }

    /// True if the node runs its assigned revision and is in sync.
    pub(super) fn is_in_place(&self) -> bool {
        let takes_part = match self.voting_state {
            VotingState::InSync => true,
            // A full node or a fenced node only needs to be in sync. If the pod is not running yet, the status may
            // describe the previous pod.
            VotingState::NotVoting => {
                self.pod.is_some_and(quorum::container_runs)
                    && self.ready().is_some_and(|ready| {
                        ready.status == "True" || matches!(Code::of(&ready.reason), Code::Fenced | Code::Jailed)
                    })
            }
            VotingState::Unknown => false,
        };
        takes_part && self.pod_is_current() == Some(true)
    }

    /// The node as the soak sees it, if it has a pod.
    pub(super) fn candidate(&self) -> Option<Candidate<'_>> {
        Some(Candidate { node: self.node, pod: self.pod?, is_in_sync: self.is_in_place() })
    }

    /// The repair that the node's controller has recorded and needs a permit for.
    pub(super) fn awaited_repair(&self) -> Option<&Repair> {
        let repair = self.node.status.as_ref()?.repair.as_ref()?;
        let pod = self.pod.filter(|pod| pod.metadata.deletion_timestamp.is_none())?;
        (Some(&repair.pod_uid) == pod.uid().as_ref() && !quorum::is_full_node(self.node)).then_some(repair)
    }

    /// True from the time that the node's database is discarded until it is in sync again.
    pub(super) fn is_resyncing(&self) -> bool {
        let repair = self.node.status.as_ref().and_then(|status| status.repair.as_ref());
        let repair = repair.filter(|repair| repair.action != RepairAction::Restart);
        repair.is_some_and(|repair| self.pod.is_none_or(|pod| is_used(repair, pod)))
            && !quorum::is_full_node(self.node)
            && !self.is_in_place()
    }

    pub(super) fn ready(&self) -> Option<&Condition> {
        find(&self.node.status.as_ref()?.conditions, condition::READY)
    }

    pub(super) fn last_seen(&self) -> String {
        self.ready()
            .map_or_else(|| "no status reported".to_owned(), |ready| format!("{}: {}", ready.reason, ready.message))
    }
}

/// The network's nodes, except those that were replaced.
pub(super) fn members<'a>(
    network: &Network,
    observed: &'a Observed,
    census: Option<&Census>,
) -> Result<Vec<Member<'a>>, serde_json::Error> {
    let of_network = observed.nodes.iter().filter(|node| node.spec.network_ref.name == network.name_any());
    of_network.filter(|node| !quorum::is_replaced(node)).map(|node| member(node, network, observed, census)).collect()
}

fn member<'a>(
    node: &'a BizraNode,
    network: &Network,
    observed: &'a Observed,
    census: Option<&Census>,
) -> Result<Member<'a>, serde_json::Error> {
    let name = node.name_any();
    let replaced =
        pod::annotation(&node.metadata, labels::REPLACES).filter(|_| !planted::is(Bug::GoodTemplateForgotten));
    let source = replaced.map_or(Some(node), |replaced| named(&observed.nodes, replaced));
    let source = source.filter(|source| ownership(&source.metadata, network) == Ownership::Ours);

    let assigned = source.map_or_else(|| revision::of_template(&node.spec.template), rollout::assigned)?;
    let has_template = match source.filter(|source| source.spec.template != node.spec.template) {
        Some(source) => revision::of_template(&source.spec.template)? == revision::of_template(&node.spec.template)?,
        None => true,
    };

    let pod = named(&observed.pods, &name);
    let is_powerless = census.is_some_and(|census| census.powers().all(|(voter, _)| voter != name));
    Ok(Member {
        pod,
        loss: pod.and_then(|pod| hosts::loss(node, pod, &observed.claims)),
        voting_state: census.map_or(VotingState::NotVoting, |census| census.voting_state(&name)),
        is_outside_quorum: source.is_none() && is_powerless,
        assigned,
        has_template,
        name,
        node,
        source,
    })
}
