//! Classifies an object's status after an edit, and checks the API server's rejections.

use kube::core::Status;
use serde_json::Value;

use crate::{schema::Leaf, values::Category};

/// The outcome of an edit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Ending {
    /// The API server rejected the edit and named the field.
    Refused,
    /// The object is ready.
    Ready,
    /// The object is inactive on request: paused, hibernated or fenced.
    Resting(String),
    /// The object needs a user's action, for this reason.
    Stalled(String),
    /// The object is not ready, or the operator cannot apply its changes, for this reason.
    Waiting(String),
}

impl Ending {
    pub(crate) fn label(&self) -> &'static str {
        match self {
            Self::Refused => "refused",
            Self::Ready => "ready",
            Self::Resting(_) => "resting",
            Self::Stalled(_) => "stalled",
            Self::Waiting(_) => "waiting",
        }
    }

    /// Returns the condition's reason, or an empty string.
    pub(crate) fn reason(&self) -> &str {
        match self {
            Self::Refused | Self::Ready => "",
            Self::Resting(reason) | Self::Stalled(reason) | Self::Waiting(reason) => reason,
        }
    }
}

/// The status that an object reports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ReportedStatus {
    /// The status is not for the current spec, or lacks a reason.
    Missing(String),
    /// The conditions report both that reconciliation is complete and that it is not.
    Contradiction(String),
    /// The object has reached a final outcome.
    Final(Ending),
    /// Reconciliation is in progress.
    InProgress(Ending),
}

/// Reads an object's conditions.
pub(crate) fn reported_status(object: &Value) -> ReportedStatus {
    let status = &object["status"];
    let (generation, seen) = (&object["metadata"]["generation"], &status["observedGeneration"]);
    if seen != generation {
        return ReportedStatus::Missing(format!(
            "the status is for generation {seen}, but the spec is at {generation}"
        ));
    }
    let find =
        |type_: &str| status["conditions"].as_array().into_iter().flatten().find(|reported| reported["type"] == type_);
    let text = |condition: &Value, key: &str| condition[key].as_str().unwrap_or_default().to_owned();
    let (Some(ready), Some(stalled), Some(reconciling)) = (find("Ready"), find("Stalled"), find("Reconciling")) else {
        return ReportedStatus::Missing("a condition is missing".to_owned());
    };
    for reported in [ready, stalled, reconciling] {
        if text(reported, "reason").is_empty() || text(reported, "message").is_empty() {
            return ReportedStatus::Missing(format!("{} has no reason or no message", reported["type"]));
        }
    }
    let is_true = |condition: &Value| condition["status"] == "True";
    match (is_true(stalled), is_true(reconciling), is_true(ready)) {
        (true, ..) => ReportedStatus::Final(Ending::Stalled(text(stalled, "reason"))),
        (false, false, true) => match find("UpToDate").filter(|reported| reported["status"] == "False") {
            Some(behind) if text(reconciling, "reason") != "Paused" => {
                let (reason, message) = (text(reconciling, "reason"), text(behind, "message"));
                ReportedStatus::Contradiction(format!(
                    "Ready=True and Reconciling=False ({reason}), but UpToDate=False: {message}"
                ))
            }
            _ => ReportedStatus::Final(Ending::Ready),
        },
        (false, false, false) => ReportedStatus::Final(Ending::Resting(text(ready, "reason"))),
        (false, true, true) => ReportedStatus::InProgress(Ending::Waiting(text(reconciling, "reason"))),
        (false, true, false) => ReportedStatus::InProgress(Ending::Waiting(text(ready, "reason"))),
    }
}

/// Checks the rejection of a value of this category. Only a validation rule may reject a valid value.
pub(crate) fn check_rejection(refusal: &Status, leaf: &Leaf, sort: Category) -> Result<(), String> {
    match fault_of(refusal, leaf) {
        Some(fault) => Err(fault),
        None if sort == Category::Sound && leaf.rules.is_empty() => {
            Err(format!("a valid value was rejected: {}", refusal.message))
        }
        None => Ok(()),
    }
}

/// Describes what is wrong with a rejection, if anything. It must give a reason and name the field or one of its
/// parents.
fn fault_of(refusal: &Status, leaf: &Leaf) -> Option<String> {
    if !matches!(refusal.code, 400 | 422) {
        return Some(format!("rejected with code {}: {}", refusal.code, refusal.message));
    }
    let place = leaf.place();
    let causes = refusal.details.as_ref().map_or_default(|details| details.causes.as_slice());
    let is_named = causes.iter().any(|cause| {
        let field = without_indices(&cause.field);
        let around = place.strip_prefix(&field).is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '[']));
        let whole = field == "spec" && !cause.message.contains(leaf.top());
        // The error for a number that overflows its format has the path only in its message.
        let is_in_message = without_indices(&cause.message).contains(&place);
        !cause.message.is_empty() && (is_in_message || (around && !whole) || field.starts_with(&place))
    });
    let is_named = is_named || (refusal.code == 400 && refusal.message.contains(leaf.name()));
    (!is_named).then(|| format!("the rejection does not name the field: {}", refusal.message))
}

/// Removes indices, so that `a[3].b` equals `a[].b`.
fn without_indices(field: &str) -> String {
    let mut kept = String::new();
    let mut is_inside = false;
    for letter in field.chars() {
        is_inside = (is_inside || letter == '[') && letter != ']';
        if !is_inside || letter == '[' {
            kept.push(letter);
        }
    }
    kept
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::schema::{leaves, specs};

    fn object(ready: &str, reconciling: &str, stalled: &str, message: &str) -> Value {
        let condition =
            |type_, status| json!({"type": type_, "status": status, "reason": "Because", "message": message});
        let conditions =
            [condition("Ready", ready), condition("Reconciling", reconciling), condition("Stalled", stalled)];
        json!({"metadata": {"generation": 2}, "status": {"observedGeneration": 2, "conditions": conditions}})
    }

    #[test]
    fn only_a_status_with_a_reason_for_the_current_spec_counts() {
        let because = || "Because".to_owned();
        assert_eq!(reported_status(&object("True", "False", "False", "m")), ReportedStatus::Final(Ending::Ready));
        assert_eq!(
            reported_status(&object("True", "False", "True", "m")),
            ReportedStatus::Final(Ending::Stalled(because()))
        );
        assert_eq!(
            reported_status(&object("False", "False", "False", "m")),
            ReportedStatus::Final(Ending::Resting(because()))
        );
        assert_eq!(
            reported_status(&object("Unknown", "True", "False", "m")),
            ReportedStatus::InProgress(Ending::Waiting(because()))
        );
        assert_eq!(
            reported_status(&object("True", "True", "False", "m")),
            ReportedStatus::InProgress(Ending::Waiting(because()))
        );
        assert!(
            matches!(reported_status(&object("False", "True", "False", "")), ReportedStatus::Missing(_)),
            "no message"
        );
        let mut behind = object("True", "False", "False", "m");
        let conditions = behind["status"]["conditions"].as_array_mut().unwrap();
        conditions.push(json!({"type": "UpToDate", "status": "False", "reason": "RollingUpdate", "message": "m"}));
        assert!(matches!(reported_status(&behind), ReportedStatus::Contradiction(_)));
        let mut old = object("True", "False", "False", "m");
        old["metadata"]["generation"] = json!(3);
        assert!(matches!(reported_status(&old), ReportedStatus::Missing(_)), "status of an earlier spec");
    }

    #[test]
    fn a_rejection_names_the_field_or_a_parent() {
        let all: Vec<Leaf> = specs().iter().flat_map(|(kind, spec)| leaves(kind, spec)).collect();
        let leaf = |place: &str| all.iter().find(|leaf| leaf.place() == place).unwrap();
        let refusal = |code: u16, field: &str, message: &str| -> Status {
            let causes = json!([{"reason": "FieldValueInvalid", "message": message, "field": field}]);
            serde_json::from_value(json!({"code": code, "message": message, "details": {"causes": causes}})).unwrap()
        };
        let fault = |code, field, place| fault_of(&refusal(code, field, "wrong"), leaf(place));
        assert_eq!(fault(422, "spec.tolerations[3].key", "spec.tolerations[].key"), None);
        assert_eq!(fault(422, "spec.image", "spec.image.tag"), None);
        assert_eq!(fault(422, "spec.pod.labels.a/b", "spec.pod.labels"), None);
        assert!(fault(422, "spec.imagePullSecrets", "spec.image.tag").is_some());
        assert!(fault(422, "spec", "spec.image.tag").is_some(), "everything is in the spec");
        assert_eq!(fault_of(&refusal(422, "spec", "the chainId cannot change"), leaf("spec.chainId")), None);
        assert!(fault(500, "spec.image.tag", "spec.image.tag").is_some());
        assert!(fault_of(&refusal(422, "spec.image.tag", ""), leaf("spec.image.tag")).is_some(), "no reason");
    }
}
