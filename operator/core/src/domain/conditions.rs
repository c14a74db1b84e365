//! Builds status conditions and derives events from their changes.

use k8s_openapi::{
    apimachinery::pkg::apis::meta::v1::{Condition, Time},
    jiff::Timestamp,
};

use crate::{
    api::{BizraNode, Code, condition},
    runtime::{NewEvent, Severity, WriteError, shorten},
};

/// Maximum length of a condition message, in bytes.
const MESSAGE_MAX_BYTES: usize = 2048;

/// A condition's status.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum ConditionStatus {
    True,
    False,
    Unknown,
}

impl ConditionStatus {
    fn text(self) -> &'static str {
        match self {
            Self::True => "True",
            Self::False => "False",
            Self::Unknown => "Unknown",
        }
    }
}

impl From<bool> for ConditionStatus {
    fn from(value: bool) -> Self {
        if value { Self::True } else { Self::False }
    }
}

/// A machine-readable reason with a human-readable message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reason {
    /// The machine-readable reason.
    pub code: Code,
    /// The current state and, if action is needed, the remedy.
    pub message: String,
}

impl Reason {
    /// Creates a reason.
    pub fn new(code: Code, message: impl Into<String>) -> Self {
        Self { code, message: message.into() }
    }

    /// The first of these faults, with the messages of the other kinds of fault appended, so that none hides another.
    pub fn combined(faults: impl IntoIterator<Item = Self>) -> Option<Self> {
        let mut faults = faults.into_iter();
        let mut all = faults.next()?;
        let mut codes = vec![all.code.clone()];
        for Self { code, message } in faults {
            if !codes.contains(&code) && !all.message.contains(&message) {
                all.message = format!("{}; also, {message}", all.message);
                codes.push(code);
            }
        }
        Some(all)
    }
}

impl From<&Condition> for Reason {
    fn from(condition: &Condition) -> Self {
        Self::new(Code::of(&condition.reason), &condition.message)
    }
}

impl From<Reason> for NewEvent {
    /// Creates a `Normal` event.
    fn from(reason: Reason) -> Self {
        Self { severity: Severity::Normal, reason: reason.code.to_string(), note: reason.message }
    }
}

/// Builds a list of conditions, one per type.
pub struct Conditions<'a> {
    old: &'a [Condition],
    pub(super) generation: i64,
    pub(super) now: Timestamp,
    new: Vec<Condition>,
}

impl<'a> Conditions<'a> {
    /// Starts from the previous conditions, to preserve their transition times.
    pub fn new(old: &'a [Condition], generation: i64, now: Timestamp) -> Self {
        Self { old, generation, now, new: Vec::new() }
    }

    /// Like [`Self::new`], but keeps the previous conditions that are not set again.
    pub fn amending(old: &'a [Condition], generation: i64, now: Timestamp) -> Self {
        Self { old, generation, now, new: old.to_vec() }
    }

    /// The reason of a condition that has been set to this status.
    pub fn reason_if(&self, type_: &str, status: ConditionStatus) -> Option<Reason> {
        find(&self.new, type_).filter(|found| found.status == status.text()).map(Reason::from)
    }

    /// Sets or replaces a condition.
    pub fn set(&mut self, type_: &str, status: ConditionStatus, reason: &Reason) {
        let kept = self.old.iter().find(|old| old.type_ == type_ && old.status == status.text());
        let condition = Condition {
            type_: type_.to_owned(),
            status: status.text().to_owned(),
            reason: reason.code.to_string(),
            message: shorten(&reason.message, MESSAGE_MAX_BYTES),
            observed_generation: Some(self.generation),
            last_transition_time: kept.map_or(Time(self.now), |old| old.last_transition_time.clone()),
        };
        match self.new.iter().position(|known| known.type_ == type_) {
            Some(index) => self.new[index] = condition,
            None => self.new.push(condition),
        }
    }

    /// Sets `Stalled` and clears `Reconciling`. Flux would report an object with both as still in progress.
    pub fn set_stalled(&mut self, reason: &Reason) {
        self.set(
            condition::RECONCILING,
            ConditionStatus::False,
            &Reason::new(Code::Stalled, "see the Stalled condition"),
        );
        self.set(condition::STALLED, ConditionStatus::True, reason);
    }

    /// Sets `Reconciling` and `Stalled`.
    pub fn set_progress(&mut self, progress: &ReconcileProgress<'_>) {
        let ReconcileProgress { ready, reason, is_done, behind, failure, stalled, suspended_by } = progress;
        if let Some(stalled) = stalled {
            self.set_stalled(stalled);
            return;
        }

        let (condition_status, reconciling) = match (failure, suspended_by) {
            (Some(failure), _) => (ConditionStatus::True, &Reason::new(Code::WriteFailed, failure.clone())),
            // An object that is paused or hibernated on request is not progressing toward anything.
            (None, Some(suspended_by)) => (ConditionStatus::False, *suspended_by),
            // Everything is ready but not yet up to date: a rolling update is in progress.
            (None, None) if *ready && behind.is_some() => (ConditionStatus::True, behind.unwrap_or(reason)),
            (None, None) if *ready && *is_done => {
                (ConditionStatus::False, &Reason::new(Code::AsSpecified, "the object matches its spec"))
            }
            (None, None) => (ConditionStatus::from(!ready), *reason),
        };

        self.set(condition::RECONCILING, condition_status, reconciling);
        self.clear_stalled();
    }

    /// Sets `Stalled` to false.
    pub fn clear_stalled(&mut self) {
        let not_stalled = Reason::new(Code::NotStalled, "no manual action is required");
        self.set(condition::STALLED, ConditionStatus::False, &not_stalled);
    }

    /// Returns the conditions.
    pub fn finish(self) -> Vec<Condition> {
        self.new
    }
}

/// The reason for a write that the API server rejected. Retrying does not help; manual action is required.
pub fn refused(error: &WriteError) -> Reason {
    let code = if matches!(error, WriteError::Replacement(_)) { Code::PodRejected } else { Code::WriteRefused };
    Reason::new(code, format!("{error}; change the spec, or the rule that rejects it"))
}

/// The reason of the first of these nodes that keeps an outdated pod because its replacement is rejected.
pub fn rejected_pod<'a>(nodes: impl IntoIterator<Item = &'a BizraNode>) -> Option<Reason> {
    let mut stalls = nodes.into_iter().filter_map(|node| reported_by(node, condition::STALLED));
    stalls.find(|reason| reason.code == Code::PodRejected)
}

/// The reason of a node's condition, with the node's name in the message, if it is true for the node's current spec.
pub fn reported_by(node: &BizraNode, type_: &str) -> Option<Reason> {
    let status = node.current_status()?;
    let found = find(&status.conditions, type_).filter(|found| found.status == "True")?;
    Some(Reason::new(Code::of(&found.reason), format!("{}: {}", node.metadata.name.as_deref()?, found.message)))
}

/// The reconciliation progress of an object of any kind.
pub struct ReconcileProgress<'a> {
    /// Whether the object is ready.
    pub ready: bool,
    /// Why the object is or is not ready.
    pub reason: &'a Reason,
    /// The plan had no steps.
    pub is_done: bool,
    /// Why part of the object does not match the current spec yet.
    pub behind: Option<&'a Reason>,
    /// A failure that a retry may resolve.
    pub failure: Option<String>,
    /// A problem that requires manual action.
    pub stalled: Option<&'a Reason>,
    /// The override, such as a pause, that suspends reconciliation.
    pub suspended_by: Option<&'a Reason>,
}

/// The condition of a type.
pub fn find<'a>(conditions: &'a [Condition], type_: &str) -> Option<&'a Condition> {
    conditions.iter().find(|condition| condition.type_ == type_)
}

/// True if the condition exists and is true.
pub fn is_true(conditions: &[Condition], type_: &str) -> bool {
    find(conditions, type_).is_some_and(|condition| condition.status == "True")
}

/// Conditions that exist only in an abnormal state, each with the reason of the event for its removal.
const ABNORMAL: [(&str, Code); 8] = [
    (condition::DEGRADED, Code::Recovered),
    (condition::SETTINGS_IGNORED, Code::SettingsApplied),
    (condition::PAUSED, Code::Resumed),
    (condition::FENCED, Code::FenceLifted),
    (condition::HIBERNATED, Code::Woken),
    (condition::POWER_CONCENTRATED, Code::PowerSpread),
    (condition::REPLACED, Code::ReplacementOver),
    (condition::JAILED_VALIDATOR, Code::JailingsAcknowledged),
];

/// Reasons of a node that is starting normally. They appear only in the status: events for them would be half of all
/// writes during the initial provisioning.
const STARTUP_STEPS: [Code; 8] = [
    Code::VolumePending,
    Code::PodMissing,
    Code::PodPending,
    Code::KeyPending,
    Code::WaitingForGenesis,
    Code::Unasked,
    Code::Starting,
    Code::CatchingUp,
];

/// True if the object is not ready only because of a normal startup step.
pub fn is_startup_step(ready: Option<&Condition>) -> bool {
    ready.is_some_and(|ready| ready.status != "True" && STARTUP_STEPS.contains(&Code::of(&ready.reason)))
}

/// Returns the events for a change in the status or reason of `Ready` and the abnormal conditions. Moving between
/// startup steps emits no event, but falling back from ready does.
pub fn condition_events(old: &[Condition], new: &[Condition]) -> Vec<NewEvent> {
    let main = [condition::READY, condition::STALLED, condition::QUORUM_SAFE, condition::KEY_NOT_IN_GENESIS];
    let main = main.into_iter().filter_map(|type_| main_event(find(old, type_), find(new, type_)?));
    let abnormal =
        ABNORMAL.into_iter().filter_map(|(type_, cleared)| abnormal_event(find(old, type_), find(new, type_), cleared));
    main.chain(abnormal).collect()
}

fn has_changed(before: Option<&Condition>, now: &Condition) -> bool {
    before.is_none_or(|before| before.status != now.status || before.reason != now.reason)
}

/// The event for `Ready`, `Stalled`, `QuorumSafe` or `KeyNotInGenesis`.
fn main_event(before: Option<&Condition>, now: &Condition) -> Option<NewEvent> {
    if !has_changed(before, now) {
        return None;
    }

    let type_ = now.type_.as_str();
    let is_abnormal_if_true = matches!(type_, condition::STALLED | condition::KEY_NOT_IN_GENESIS);
    // Every object starts without `Ready` and `QuorumSafe`, so only their loss is a warning.
    let was_unmet = !is_abnormal_if_true && before.is_none_or(|before| before.status != "True");
    if was_unmet && type_ == condition::READY && is_startup_step(Some(now)) {
        return None;
    }

    let is_healthy = (now.status == "True") != is_abnormal_if_true;
    // A condition that starts out healthy emits no event.
    if is_healthy && before.is_none() && type_ != condition::READY {
        return None;
    }

    let severity = if is_healthy || was_unmet { Severity::Normal } else { Severity::Warning };
    Some(NewEvent { severity, reason: now.reason.clone(), note: now.message.clone() })
}

/// The event for one of the [`ABNORMAL`] conditions. `cleared` is the reason for its removal.
fn abnormal_event(before: Option<&Condition>, now: Option<&Condition>, cleared: Code) -> Option<NewEvent> {
    let Some(now) = now else {
        return Some(NewEvent::from(Reason::new(cleared, format!("the {} condition has cleared", before?.type_))));
    };
    if !has_changed(before, now) {
        return None;
    }

    let is_fault = matches!(
        now.type_.as_str(),
        condition::DEGRADED | condition::SETTINGS_IGNORED | condition::POWER_CONCENTRATED | condition::JAILED_VALIDATOR
    );
    let severity = if is_fault { Severity::Warning } else { Severity::Normal };
    Some(NewEvent { severity, reason: now.reason.clone(), note: now.message.clone() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_transition_time_is_kept_until_the_status_changes() {
        let early = Timestamp::from_second(1).unwrap_or_default();
        let late = Timestamp::from_second(2).unwrap_or_default();
        let mut first = Conditions::new(&[], 1, early);
        first.set(condition::READY, ConditionStatus::False, &Reason::new(Code::PodMissing, "no pod"));
        let first = first.finish();
        let mut second = Conditions::new(&first, 1, late);
        second.set(condition::READY, ConditionStatus::False, &Reason::new(Code::Starting, "starting"));
        let second = second.finish();
        assert_eq!(second[0].last_transition_time, Time(early));
        let mut third = Conditions::new(&second, 1, late);
        third.set(condition::READY, ConditionStatus::True, &Reason::new(Code::InSync, "in sync"));
        let third = third.finish();
        assert_eq!(third[0].last_transition_time, Time(late));
        assert_eq!(condition_events(&second, &third).len(), 1);
        assert_eq!(condition_events(&third, &third), Vec::new());
    }

    #[test]
    fn a_missing_quorum_is_a_warning_only_after_there_was_one() {
        let mut old = Vec::new();
        let mut step = |status, code| {
            let mut conditions = Conditions::new(&old, 1, Timestamp::default());
            conditions.set(condition::QUORUM_SAFE, status, &Reason::new(code, "m"));
            let new = conditions.finish();
            let warns = condition_events(&old, &new).iter().any(|event| event.severity == Severity::Warning);
            old = new;
            warns
        };

        assert!(!step(ConditionStatus::Unknown, Code::NoGenesis));
        assert!(!step(ConditionStatus::False, Code::NoQuorum));
        assert!(!step(ConditionStatus::True, Code::QuorumInSync));
        assert!(step(ConditionStatus::False, Code::NoQuorum));
    }

    #[test]
    fn a_ready_but_outdated_object_is_reconciling() {
        let (ready, rolling) = (Reason::new(Code::AllValidatorsReady, "m"), Reason::new(Code::RollingUpdate, "m"));
        let summarize = |behind, suspended_by| {
            let mut conditions = Conditions::new(&[], 1, Timestamp::default());
            let (failure, stalled) = (None, None);
            let progress = ReconcileProgress {
                ready: true,
                reason: &ready,
                is_done: true,
                behind,
                failure,
                stalled,
                suspended_by,
            };
            conditions.set_progress(&progress);
            let conditions = conditions.finish();
            find(&conditions, condition::RECONCILING)
                .map_or_default(|found| format!("{}/{}", found.status, found.reason))
        };
        assert_eq!(summarize(None, None), "False/AsSpecified");
        assert_eq!(summarize(Some(&rolling), None), "True/RollingUpdate");
        assert_eq!(summarize(Some(&rolling), Some(&Reason::new(Code::Paused, "m"))), "False/Paused");
    }

    #[test]
    fn startup_steps_emit_no_events_but_faults_and_regressions_do() {
        let summarize = |conditions: &[Condition], condition_status, code: &str| {
            let mut next = Conditions::new(conditions, 1, Timestamp::default());
            next.set(condition::READY, condition_status, &Reason::new(Code::of(code), ""));
            let next = next.finish();
            let reasons: Vec<String> =
                condition_events(conditions, &next).into_iter().map(|event| event.reason).collect();
            (reasons, next)
        };
        let none = Vec::<String>::new();
        let (first, pending) = summarize(&[], ConditionStatus::False, "VolumePending");
        assert_eq!(first, none);
        let (next, pending) = summarize(&pending, ConditionStatus::Unknown, "Unasked");
        assert_eq!(next, none);
        assert_eq!(summarize(&pending, ConditionStatus::False, "Unschedulable").0, ["Unschedulable"]);
        let (up, ready) = summarize(&pending, ConditionStatus::True, "InSync");
        assert_eq!(up, ["InSync"]);
        assert_eq!(summarize(&ready, ConditionStatus::False, "CatchingUp").0, ["CatchingUp"]);
    }
}
