#![allow(clippy::unwrap_used)]
use serde_json::json;

use super::*;
use crate::{
    controllers::fixtures::{network, network_observed, node},
    probe::ReportedStatus,
};

/// The condition of a network whose backup node reports a block of this age, after `change`.
fn reason(age_seconds: i64, change: impl FnOnce(&mut v1::BackupStatus)) -> Reason {
    let spec: BackupSpec = serde_json::from_value(json!({"url": "s3://ledger/prod"})).unwrap();
    let (mut network, mut observed, mut writer) = (network("demo-1"), network_observed(), node(0));
    network.spec.template.backup = Some(spec.clone());
    writer.labels_mut().insert(labels::POOL.to_owned(), names::backup(&network.name_any()));
    let time_milliseconds = (observed.now.as_millisecond() - 1000 * age_seconds).cast_unsigned();
    let mut backup = v1::BackupStatus { height: 7, time_milliseconds, has_owner_seed: true, ..Default::default() };
    change(&mut backup);
    let status = v1::NodeStatus { backup: Some(backup), ..Default::default() };
    observed.statuses.insert(writer.name_any(), ReportedStatus::Status(Box::new(status)));
    observed.nodes = vec![writer];
    let (status, reason) = condition(&network, &spec, &observed);
    assert_eq!(status == ConditionStatus::True, reason.code == "BackupWritten");
    reason
}

#[test]
fn a_backup_is_current_only_with_a_recent_block_and_the_seed() {
    assert_eq!(reason(119, |_| {}).code, "BackupWritten");
    assert_eq!(reason(121, |_| {}).code, "BackupLagging");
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
fn a_recipient_is_a_public_key_of_either_kind() {
    let identity = age::pq::Identity::generate();
    let recipient: Recipient = identity.to_public().to_string().parse().unwrap();
    let seed = OwnerSeed::parse(&"07".repeat(32)).unwrap();
    let encrypted = encrypt(&seed, &[recipient]).unwrap();
    assert_eq!(age::decrypt(&identity, encrypted.as_bytes()).unwrap(), seed.to_hex().as_bytes());
    let classic = "age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p";
    assert_eq!(classic.parse::<Recipient>().unwrap().text(), classic);
    assert!(classic[1..].parse::<Recipient>().unwrap_err().contains("age-keygen -y"));
}
