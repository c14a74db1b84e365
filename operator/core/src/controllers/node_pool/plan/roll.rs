//! Chooses a pool's template, and the nodes whose turn it is.
//!
//! At most `maxUnavailable` working nodes are updating or soaking at a time, so a broken revision reaches no more than
//! that. A node that its kubelet reports as not running has nothing to lose and is updated immediately.

use std::{cmp::Reverse, collections::BTreeSet};

use k8s_openapi::jiff::SignedDuration;

use super::{Member, Planner};
use crate::{
    api::{Code, ImageSpec, Network, NodeTemplate, condition},
    domain::{
        conditions::find,
        ownership::{Ownership, ownership},
        rollout::{self, Failure, Rollout},
        soak::{self, Candidate, Rule},
    },
    resources::node::{complete_image, image_reference, in_existing_notation, retained_image, settled_image},
};

impl Member<'_> {
    /// The node as the soak sees it, if it has a pod.
    fn candidate(&self) -> Option<Candidate<'_>> {
        Some(Candidate { node: self.node, pod: self.pod?, is_in_sync: self.is_in_place() && self.runs() })
    }

    /// True if the node still runs its previous pod, for example because a budget blocks the eviction. It has not tried
    /// its revision then, and reports the cause itself.
    fn runs_previous_pod(&self) -> bool {
        let up_to_date = self.node.status.as_ref().and_then(|status| find(&status.conditions, condition::UP_TO_DATE));
        self.runs() && up_to_date.is_some_and(|found| found.status != "True")
    }

    /// True if another template costs no further availability: the node is down, or its restart is already due.
    fn is_out_of_service(&self) -> bool {
        !self.is_in_place() && (!self.runs() || self.runs_previous_pod())
    }

    /// True if the node may take any time to sync with a working template: it is new, or it is catching up.
    fn may_be_slow(&self) -> bool {
        self.node.status.as_ref().is_none_or(|status| {
            let ready = find(&status.conditions, condition::READY);
            status.power.is_none() || ready.is_some_and(|ready| ready.reason == Code::CatchingUp)
        })
    }
}

impl Planner<'_> {
    /// Nodes without an explicit image keep the default that they were created with, so an operator upgrade restarts no
    /// pods.
    pub(super) fn default_image(&self, network: &Network, default: &ImageSpec) -> ImageSpec {
        let nodes = self.observed.nodes.iter();
        let of_network = nodes.clone().filter(|node| ownership(&node.metadata, network) == Ownership::Ours);
        let of_pool = nodes.filter(|node| ownership(&node.metadata, self.pool) == Ownership::Ours);
        let settled = settled_image(of_network).or_else(|| settled_image(of_pool));
        settled.or_else(|| retained_image(&self.observed.claims)).unwrap_or_else(|| default.clone())
    }

    /// The image that a validator has proven. Until one has, this is the image that the validators have.
    fn proven_image(&self, network: &Network) -> Option<ImageSpec> {
        let good = network.status.as_ref().and_then(|status| rollout::good_template(&status.rollout));
        let validator = self.observed.nodes.iter().find(|node| ownership(&node.metadata, network) == Ownership::Ours);
        good.map(|template| template.image).or_else(|| Some(validator?.spec.template.image.clone()))
    }

    /// Advances the rollout. Image fields that the pool leaves unset come from the Network.
    pub(super) fn rollout(
        &self,
        network: &Network,
        members: &[Member<'_>],
        default_image: &ImageSpec,
    ) -> Result<Rollout, serde_json::Error> {
        let newest = complete_image(&network.spec.template.image, default_image);
        let proven = self.proven_image(network).unwrap_or_else(|| newest.clone());
        let is_canary = network.spec.canary.as_ref().is_some_and(|canary| canary.pool == self.name)
            && image_reference(&newest) != image_reference(&proven);
        let own = &self.pool.spec.template;
        let image = complete_image(&own.image, if is_canary { &newest } else { &proven });
        let nodes = members.iter().map(|member| member.node);
        let wanted = in_existing_notation(NodeTemplate { image, ..own.clone() }, nodes.clone());
        let record = self.pool.status.as_ref().map_or_default(|status| status.rollout.clone());

        let mut rollout = Rollout::resume(&record, wanted, nodes)?;
        rollout.retry_without(|node| members.iter().all(|member| member.name != node));
        let nodes: Vec<_> =
            members.iter().filter_map(|member| Some((member.assigned.as_str(), member.candidate()?))).collect();
        let restart = rollout.note_nodes(&Rule::of_updates(network, self.observed.now), &nodes);

        // The Network reads its canary's failure from the pods, so they keep the image.
        let may_roll_back = rollout.is_on_trial() && !is_canary;
        if let Some(restart) = restart {
            if may_roll_back {
                rollout.fail(restart);
            } else {
                rollout.stop(restart);
            }
        } else if let Some(late) = self.overdue(network, members, &rollout) {
            let failure = Failure::late(&late.name, &late.not_ready_reason());
            let mut outdated = members.iter().filter(|member| member.assigned != rollout.target).peekable();
            if may_roll_back && !late.may_be_slow() {
                rollout.fail(failure);
            } else if outdated.peek().is_some() && !outdated.any(Member::is_out_of_service) {
                // Those nodes are updated first, because one of them may be the late node's replacement.
                rollout.stop(failure);
            }
        }
        Ok(rollout)
    }

    /// A node that has missed its deadline with the target, preferably one that has no reason to be slow.
    fn overdue<'m>(&self, network: &Network, members: &'m [Member<'m>], rollout: &Rollout) -> Option<&'m Member<'m>> {
        if rollout.rollback().is_some() || self.plan.hibernated.is_some() {
            return None;
        }

        let now = self.observed.now;
        let deadline = SignedDuration::from_secs(i64::from(network.spec.update_deadline_seconds));
        // No revision can sync without a quorum, so the deadline of a running node counts from its return.
        let has_had_quorum = soak::quorum_since(network).is_some_and(|since| since < now - deadline);
        let is_late = |member: &&Member<'_>| {
            let is_trying = member.assigned == rollout.target && !member.is_in_place() && !member.runs_previous_pod();
            is_trying && member.late_for(now) > deadline && (has_had_quorum || !member.runs())
        };
        members.iter().filter(is_late).min_by_key(|member| member.may_be_slow())
    }

    /// Names of the nodes that get another template now.
    pub(super) fn nodes_to_update<'m>(&mut self, members: &'m [Member<'_>], rollout: &Rollout) -> BTreeSet<&'m str> {
        let target = &rollout.target;
        let mut to_update = BTreeSet::new();
        let (current, mut outdated): (Vec<&Member<'_>>, Vec<&Member<'_>>) =
            members.iter().partition(|member| member.assigned == rollout.destination(&member.assigned));
        if let Some(failure) = rollout.failure() {
            self.plan.stalled.get_or_insert(failure);
            // A revision that is rolled back has reached only the nodes of its trial.
            return outdated.iter().map(|member| member.name.as_str()).collect();
        }
        if outdated.is_empty() {
            return to_update;
        }

        if self.plan.hibernated.is_some() {
            // No node is running that could test the new template.
            self.wait(Code::Hibernated, format!("revision {target} will be rolled out when the network resumes"));
            return to_update;
        }

        let late: Vec<&Member<'_>> = current.iter().copied().filter(|member| !member.is_in_place()).collect();
        let bound = usize::try_from(self.pool.spec.max_unavailable).unwrap_or(1).max(1);
        let mut unavailable = members.iter().filter(|member| !member.is_in_place()).count();
        let soak = rollout.awaited_soak();
        let mut on_trial = if soak.is_some() { current.len() } else { late.len() };

        // Unhealthy nodes first, then the highest ordinal.
        outdated.sort_by_key(|member| (member.is_in_place(), Reverse(member.ordinal)));
        for member in outdated {
            match (member.is_in_place(), member.is_out_of_service()) {
                (false, true) => {}
                (false, false) if on_trial < bound => on_trial += 1,
                (true, _) if unavailable < bound && on_trial < bound => {
                    unavailable += 1;
                    on_trial += 1;
                }
                _ => continue,
            }
            to_update.insert(member.name.as_str());
        }

        let message = if let Some(member) = late.first() {
            format!("waiting for {} to be in sync with revision {target}: {}", member.name, member.not_ready_reason())
        } else if let Some(soak) = soak.filter(|_| to_update.is_empty()) {
            soak.message
        } else {
            let names = to_update.iter().copied().collect::<Vec<_>>().join(", ");
            format!("updating to revision {target}: {names}")
        };
        self.wait(Code::RollingUpdate, message);
        to_update
    }
}
