#![allow(clippy::unwrap_used)]
use serde_json::json;

use super::*;
use crate::controllers::{
    bizra_node,
    fixtures::{self, backup_pod, backup_spec, default_image, now},
    node_pool,
};

const URL: &str = "s3://ledger/prod";

/// The response of a node whose backup ends with a block of this age, after `change`.
fn response(age_seconds: i64, change: impl FnOnce(&mut v1::BackupStatus)) -> ReportedStatus {
    let mut backup = v1::BackupStatus {
        earliest_height: 3,
        height: 7,
        time_milliseconds: (now().as_millisecond() - 1000 * age_seconds).cast_unsigned(),
        checked_milliseconds: 10,
        has_owner_seed: true,
        ..Default::default()
    };
    change(&mut backup);
    ReportedStatus::Status(Box::new(v1::NodeStatus { backup: Some(backup), ..Default::default() }))
}

/// Evaluates a spec with `url`, given the responses of pods that write to [`URL`].
fn evaluate(
    url: &str,
    responses: &[ReportedStatus],
    recorded: Option<&BackupStatus>,
) -> (Option<BackupStatus>, Reason) {
    let (node, pod) = (fixtures::node(0), backup_pod("demo-v0", URL));
    let writers = responses.iter().map(|one| Writer { node: &node, pod: Some(&pod), reported: Some(one) }).collect();
    let destination = Destination { spec: &backup_spec(url), writers, recorded, seed_error: None };
    let (status, reason) = destination.condition(None, &[], now());
    assert_eq!(status == ConditionStatus::True, reason.code == "BackupWritten");
    (destination.status(), reason)
}

fn reason(age_seconds: i64, change: impl FnOnce(&mut v1::BackupStatus)) -> Reason {
    evaluate(URL, &[response(age_seconds, change)], None).1
}

#[test]
fn a_backup_is_current_only_with_a_recent_block_and_the_seed() {
    assert_eq!(reason(119, |_| {}).code, "BackupWritten");
    assert_eq!(reason(121, |_| {}).code, "BackupLagging");
    assert_eq!(reason(-5, |_| {}).code, "BackupWritten");
    assert!(reason(-3_600, |_| {}).message.contains("dated in the future"));
    assert_eq!(reason(0, |backup| backup.height = 0).code, "BackupLagging");
    assert_eq!(reason(0, |backup| backup.has_owner_seed = false).code, "OwnerSeedNotBackedUp");
    assert_eq!(reason(0, |backup| backup.set_fault(BackupFault::OtherChain)).code, "GenesisMismatch");
    assert_eq!(reason(0, |backup| backup.set_fault(BackupFault::Gap)).code, "BackupLagging");
}

#[test]
fn a_repeated_upload_error_keeps_its_cause_and_does_not_change_the_status() {
    let rejected = |duration: &str, id: &str| {
        reason(0, |backup| {
            backup.set_fault(BackupFault::UploadFailed);
            backup.error = format!("PUT failed in {duration}, 403 SignatureDoesNotMatch<RequestId>{id}</RequestId>");
        })
    };
    let first = rejected("1.2ms", "a");
    assert_eq!(first.code, "UploadRejected");
    assert!(first.message.contains("403 SignatureDoesNotMatch"), "{}", first.message);
    assert_eq!(first.message, rejected("3s", "b").message);
}

#[test]
fn a_range_stands_until_the_bucket_is_found_empty_or_the_url_changes() {
    let full = || response(0, |_| {});
    let empty = |checked| response(0, |backup| (backup.height, backup.checked_milliseconds) = (0, checked));
    let recorded = evaluate(URL, &[full()], None).0.unwrap();
    assert_eq!((recorded.earliest_height, recorded.height), (Some(3), 7));
    for (url, responses, stands, code) in [
        (URL, vec![], true, "BackupNodeDown"),
        (URL, vec![empty(0)], true, "BackupLagging"),
        (URL, vec![empty(11)], false, "BackupLagging"),
        (URL, vec![full(), empty(11)], false, "BackupLagging"),
        (URL, vec![full(), empty(9)], true, "BackupWritten"),
        ("s3://other", vec![full()], false, "BackupNodeDown"),
    ] {
        let (status, reason) = evaluate(url, &responses, Some(&recorded));
        assert_eq!((status.as_ref(), reason.code.as_str()), (stands.then_some(&recorded), code), "{responses:?}");
    }
}

#[test]
fn an_older_image_reports_a_range_without_its_start() {
    let older = response(0, |backup| (backup.earliest_height, backup.checked_milliseconds) = (0, 0));
    let (status, reason) = evaluate(URL, &[older], None);
    assert_eq!((status.unwrap().earliest_height, reason.code), (None, Code::BackupWritten));
}

#[test]
fn a_pool_reports_its_destination_across_a_restart_of_the_operator() {
    let mut pool = fixtures::pool(&json!({"backup": {"url": URL}}));
    let mut observed = fixtures::pool_observed(&pool, 0..1);
    observed.pods = vec![backup_pod("readers-0", URL)];
    for (reported, expected) in [
        (response(0, |_| {}), "True"),
        (ReportedStatus::Unasked, "True"),
        (ReportedStatus::Unknown(String::new()), "False"),
    ] {
        observed.statuses.insert("readers-0".to_owned(), reported);
        let plan = node_pool::plan::plan(&pool, &observed, &default_image()).unwrap();
        let status = node_pool::report::status(&pool, &observed, &plan, None);
        assert_eq!(find(&status.conditions, condition::BACKUP_CURRENT).unwrap().status, expected);
        assert_eq!(status.backup.as_ref().unwrap().height, 7);
        pool.status = Some(status);
    }
}

#[test]
fn a_node_reports_its_destination() {
    let (mut node, mut observed) = (fixtures::node(0), fixtures::node_observed());
    node.spec.template.backup = Some(backup_spec(URL));
    (observed.pod, observed.reported) = (Some(backup_pod("demo-v0", URL)), response(0, |_| {}));
    let plan = bizra_node::plan::plan(&node, &observed, &default_image()).unwrap();
    let status = bizra_node::report::status(&node, &observed, &plan, None);
    assert_eq!(find(&status.conditions, condition::BACKUP_CURRENT).unwrap().status, "True");
    assert_eq!(status.backup.unwrap().url.unwrap(), URL);
}
