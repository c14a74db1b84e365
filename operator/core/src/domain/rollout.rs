//! Decides which template each node of a group should have: the desired one, or the last good one after a failure.
//! Performs no I/O.
//!
//! A group is the validators of a Network or the nodes of a pool. Its controller decides whose turn it is. A revision
//! becomes the good one when a node has passed the [`soak`] with it.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::ResourceExt as _;

use super::{
    conditions::Reason,
    soak::{self, Candidate, Rule, Soak},
};
use crate::{
    api::{
        BizraNode, Code, FailedRevision, ImageSpec, NodeTemplate, PodMetadataSpec, RolloutRecord, SOAKS_MAX, SoakStatus,
    },
    planted::{self, Bug},
    resources::{labels, pod, revision},
    runtime::shorten,
};

/// Maximum length of the message of a failed revision, in bytes.
const MESSAGE_MAX_BYTES: usize = 512;

/// The revisions of one group.
#[derive(Clone, Debug, PartialEq)]
pub struct Rollout {
    /// The desired template.
    pub wanted: NodeTemplate,
    /// Its revision.
    pub target: String,
    /// The latest revision that a node has proven.
    pub good: Option<String>,
    /// The failure of the target.
    pub failed: Option<FailedRevision>,
    /// The nodes that are proving the target.
    pub soaks: Vec<SoakStatus>,
    templates: BTreeMap<String, NodeTemplate>,
}

/// A node on which the target has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    node: String,
    message: String,
}

impl Failure {
    /// A node that has missed its deadline in this state.
    pub fn late(node: &str, state: &str) -> Self {
        Self { node: node.to_owned(), message: format!("not in sync by the deadline; {state}") }
    }

    fn restarted(node: &str, cause: &str) -> Self {
        Self { node: node.to_owned(), message: format!("its container restarted during the soak; {cause}") }
    }
}

/// The revision that a node's controller has given it. A user may have edited the node since.
pub fn assigned(node: &BizraNode) -> Result<String, serde_json::Error> {
    let recorded = pod::annotation(&node.metadata, labels::TEMPLATE_REVISION);
    recorded.map_or_else(|| revision::of_template(&node.spec.template), |recorded| Ok(recorded.to_owned()))
}

/// The recorded template, if it is that of the good revision. An older operator advances only the revision.
pub fn good_template(record: &RolloutRecord) -> Option<NodeTemplate> {
    let template = serde_json::from_str(record.good_template.as_ref()?).ok()?;
    let is_good = revision::of_template(&template).ok() == record.good_revision;
    (is_good && !planted::is(Bug::GoodTemplateForgotten)).then_some(template)
}

/// The fields of a template that the scheduler reads. All fields are listed, so that a new one must be classified.
fn placement(template: &NodeTemplate) -> impl PartialEq {
    let NodeTemplate {
        resources,
        node_selector,
        tolerations,
        affinity,
        host_spread,
        topology_spread_constraints,
        priority_class_name,
        pod: PodMetadataSpec { labels, annotations: _ },
        image: _,
        protocol_version_limit: _,
        image_pull_secrets: _,
        storage: _,
        retention: _,
        archive: _,
        backup: _,
        restore: _,
        log: _,
        service_account_name: _,
    } = template;
    (
        resources,
        node_selector,
        tolerations,
        affinity,
        host_spread,
        topology_spread_constraints,
        priority_class_name,
        labels,
    )
}

impl Rollout {
    /// Continues from a status. `nodes` hold the group's templates.
    pub fn resume<'a>(
        record: &RolloutRecord,
        wanted: NodeTemplate,
        nodes: impl Iterator<Item = &'a BizraNode>,
    ) -> Result<Self, serde_json::Error> {
        let target = revision::of_template(&wanted)?;
        let earlier = record.good_revision.clone().filter(|good| *good != target);
        let mut templates = BTreeMap::new();
        templates.extend(earlier.and_then(|good| Some((good, good_template(record)?))));
        for template in nodes.map(|node| &node.spec.template).filter(|template| **template != wanted) {
            templates.insert(revision::of_template(template)?, template.clone());
        }
        templates.insert(target.clone(), wanted.clone());
        let mut failed = record.failed_revision.clone().filter(|failed| failed.revision == target);
        if let Some(failed) = &mut failed {
            failed.rolled_back_to.take_if(|good| !templates.contains_key(good));
        }
        let soaks = record.soaks.iter().filter(|soak| soak.revision == target).cloned().collect();
        Ok(Self { wanted, target, good: record.good_revision.clone(), failed, soaks, templates })
    }

    /// Notes what the group's nodes, each with its assigned revision, have proven. Returns a restart during the soak,
    /// unless the rollback has begun. The caller decides whether to roll back.
    pub fn note_nodes(&mut self, rule: &Rule, nodes: &[(&str, Candidate<'_>)]) -> Option<Failure> {
        // Without a template to return to, as in a new network, a soak would protect nothing.
        if rule.is_off() || !self.is_on_trial() || self.good_template().is_none() {
            self.soaks.clear();
            for (revision, candidate) in nodes.iter().filter(|(_, candidate)| candidate.is_in_sync) {
                self.note_proven(&candidate.node.name_any(), revision);
            }
            return None;
        }

        let on_trial = nodes.iter().filter(|(revision, _)| *revision == self.target);
        let candidates: Vec<Candidate<'_>> = on_trial.map(|(_, candidate)| *candidate).take(SOAKS_MAX).collect();
        let failure = self.note_soaks(rule, &candidates);
        if self.rollback().is_some() { None } else { failure }
    }

    /// Advances the soaks of the nodes that have the target. A restart on one node outweighs a proof by another.
    fn note_soaks(&mut self, rule: &Rule, candidates: &[Candidate<'_>]) -> Option<Failure> {
        let mut soaks = Vec::new();
        let mut passed = Vec::new();
        let mut failure = None;
        for candidate in candidates {
            let Some(mut status) = self.soak_of(candidate) else { continue };
            match rule.apply(candidate, status.restarts) {
                Soak::NotRunning => {}
                Soak::Until(end) => status.ends_at = Some(Time(end)),
                Soak::Passed => passed.push(status.node.clone()),
                Soak::Restarted(cause) => failure = Some(Failure::restarted(&status.node, &cause)),
            }
            soaks.push(status);
        }
        self.soaks = soaks;
        if failure.is_some() {
            return failure;
        }

        // A rollout that has only stopped continues with the soak of the late node.
        let is_back = |node: &str| candidates.iter().any(|one| one.is_in_sync && one.node.name_any() == node);
        self.failed.take_if(|failed| failed.rolled_back_to.is_none() && is_back(&failed.node));

        let target = self.target.clone();
        for node in passed {
            self.note_proven(&node, &target);
        }
        if !self.is_on_trial() {
            self.soaks.clear();
        }
        None
    }

    /// The soak of the node's pod, without its end. `None` until that pod has been in sync, so that earlier restarts do
    /// not count.
    fn soak_of(&self, candidate: &Candidate<'_>) -> Option<SoakStatus> {
        if candidate.pod.metadata.deletion_timestamp.is_some() {
            return None;
        }
        let pod_uid = candidate.pod.uid()?;
        let known = self.soaks.iter().find(|soak| soak.pod_uid == pod_uid).map(|soak| soak.restarts);
        let restarts = known.or_else(|| candidate.is_in_sync.then(|| candidate.restarts()))?;
        Some(SoakStatus {
            node: candidate.node.name_any(),
            revision: self.target.clone(),
            pod_uid,
            restarts,
            ends_at: None,
        })
    }

    fn note_proven(&mut self, node: &str, revision: &str) {
        if revision == self.target {
            self.failed.take_if(|failed| failed.node == node);
        }
        // A revision that is being rolled back must not displace the template that the nodes return to.
        let advances = revision == self.target && self.rollback().is_none();
        if advances || (self.good_template().is_none() && self.templates.contains_key(revision)) {
            self.good = Some(revision.to_owned());
        }
    }

    /// The soak that the other nodes wait for.
    pub fn awaited_soak(&self) -> Option<Reason> {
        soak::awaited(&self.soaks).filter(|_| self.failed.is_none())
    }

    /// Forgets the failure of a node that has left the group. Its host may have been the cause.
    pub fn retry_without(&mut self, has_left: impl Fn(&str) -> bool) {
        self.failed.take_if(|failed| has_left(&failed.node));
    }

    /// Stops the rollout until the node is in sync, in a new pod if it has restarted.
    pub fn stop(&mut self, failure: Failure) {
        self.failed = Some(self.failed_revision(failure));
    }

    /// Stops the rollout, and rolls back unless the target is proven.
    pub fn fail(&mut self, failure: Failure) {
        let rolls_back = self.is_on_trial() && self.good_template().is_some();
        let rolled_back_to = if rolls_back { self.good.clone() } else { None };
        self.failed = Some(FailedRevision { rolled_back_to, ..self.failed_revision(failure) });
    }

    fn failed_revision(&self, Failure { node, message }: Failure) -> FailedRevision {
        let message = shorten(&message, MESSAGE_MAX_BYTES);
        FailedRevision { revision: self.target.clone(), node, message, rolled_back_to: None }
    }

    /// True if an earlier revision is proven and the target is not.
    pub fn is_on_trial(&self) -> bool {
        self.good.as_ref().is_some_and(|good| *good != self.target)
    }

    /// The revision to which the nodes with the target return.
    pub fn rollback(&self) -> Option<&str> {
        self.failed.as_ref()?.rolled_back_to.as_deref()
    }

    /// The revision that a node with this revision should end up on.
    pub fn destination<'a>(&'a self, assigned: &'a str) -> &'a str {
        match self.failed {
            None => &self.target,
            Some(_) if assigned == self.target => self.rollback().unwrap_or(assigned),
            Some(_) => assigned,
        }
    }

    fn good_template(&self) -> Option<&NodeTemplate> {
        self.templates.get(self.good.as_ref()?)
    }

    /// The image of the good revision.
    pub fn good_image(&self) -> Option<&ImageSpec> {
        self.good_template().map(|template| &template.image)
    }

    /// The template for a node that gets or keeps a revision. If the node was edited and no other has that revision,
    /// the edit stays until the node's turn.
    pub fn template(&self, node: &BizraNode, revision: &str) -> NodeTemplate {
        self.with_storage(self.templates.get(revision).unwrap_or(&node.spec.template))
    }

    /// True if the scheduler treats this template, the given revision and the good one alike.
    pub fn keeps_placement(&self, template: &NodeTemplate, revision: &str) -> bool {
        let mut others = self.templates.get(revision).into_iter().chain(self.good_template());
        others.all(|other| placement(other) == placement(template))
    }

    /// The template for a node that does not exist yet.
    pub fn initial_template(&self) -> NodeTemplate {
        self.with_storage(self.good_template().unwrap_or(&self.wanted))
    }

    /// Storage settings change no pod, so they never wait for a rollout.
    fn with_storage(&self, template: &NodeTemplate) -> NodeTemplate {
        NodeTemplate { storage: self.wanted.storage.clone(), ..template.clone() }
    }

    /// Why the rollout has stopped.
    pub fn failure(&self) -> Option<Reason> {
        let FailedRevision { revision, node, message, rolled_back_to } = self.failed.as_ref()?;
        let (code, what) = match rolled_back_to {
            Some(good) => (Code::RolledBack, format!("the rollout reverted to revision {good}")),
            None => (Code::RollStopped, "no further nodes are updated".to_owned()),
        };
        let message = format!("revision {revision} failed on {node} ({message}); {what}; change the spec to continue");
        Some(Reason::new(code, message))
    }

    /// What the status must keep.
    pub fn record(&self) -> RolloutRecord {
        let good_template = self.good_template().and_then(|template| {
            let mut fields = serde_json::to_value(template).ok()?;
            fields.as_object_mut()?.remove("storage");
            Some(fields.to_string())
        });
        RolloutRecord {
            good_revision: self.good.clone(),
            good_template,
            failed_revision: self.failed.clone(),
            soaks: self.soaks.clone(),
        }
    }
}

/// The Event for a soak that has started or passed between two statuses.
pub fn soak_event(old: &RolloutRecord, new: &RolloutRecord) -> Option<Reason> {
    if let Some(passed) = old.soaks.iter().find(|soak| new.good_revision.as_ref() == Some(&soak.revision)) {
        return Some(Reason::new(Code::RevisionProven, format!("revision {} has passed its soak", passed.revision)));
    }

    let is_running = new.failed_revision.is_none() && new.soaks.iter().any(|soak| soak.ends_at.is_some());
    soak::awaited(&new.soaks).filter(|awaited| is_running && soak::awaited(&old.soaks).as_ref() != Some(awaited))
}
