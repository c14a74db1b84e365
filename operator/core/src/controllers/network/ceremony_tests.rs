#![allow(clippy::unwrap_used, clippy::panic)]
use super::*;
use crate::controllers::fixtures::{claim_of, deleting, endowed, genesis_map, network, pod_of, report, seed};

const NOW: u64 = 1;

fn reports() -> Vec<KeyReport> {
    (1..=4).map(|seed| report(seed, "demo-1", None)).collect()
}

fn pods(reports: &[KeyReport]) -> Vec<Pod> {
    (0..).zip(reports).map(|(ordinal, report)| pod_of(ordinal, Some(report))).collect()
}

fn claims() -> Vec<PersistentVolumeClaim> {
    (0..4).map(claim_of).collect()
}

fn composed(network: &Network, reports: &[KeyReport]) -> GenesisFile {
    let claims: Vec<_> = (0..).zip(reports).map(|(ordinal, _)| claim_of(ordinal)).collect();
    match assess(network, None, &pods(reports), &claims, Some(&seed()), NOW) {
        Ceremony::Compose(file) => file,
        other => panic!("{other:?}"),
    }
}

/// The reports of nodes with these protocol versions. A released node reports none.
fn reports_of(versions: &[Option<u32>]) -> Vec<KeyReport> {
    let noted = |(seed, version): (u8, &Option<u32>)| {
        version.iter().copied().fold(report(seed, "demo-1", None), KeyReport::with_protocol_version)
    };
    (1..).zip(versions).map(noted).collect()
}

fn stall_code(ceremony: Ceremony) -> String {
    match ceremony {
        Ceremony::Stalled(reason) => reason.code.to_string(),
        other => format!("not stalled: {other:?}"),
    }
}

#[test]
fn a_genesis_is_composed_when_every_validator_has_proven_its_key() {
    let reports = reports();
    let genesis = composed(&network("demo-1"), &reports).genesis;
    let keys: Vec<&String> = genesis.validators.iter().map(|validator| &validator.public_key).collect();
    assert!(keys.iter().copied().eq(reports.iter().map(|report| &report.public_key)));
    // Each validator has its own owner account and the stake for its power. Spare validators have their stake as a
    // balance.
    let owner = |ordinal| seed().owner(&names::validator("demo", ordinal)).address().to_string();
    for (ordinal, validator) in (0..).zip(&genesis.validators) {
        assert_eq!((validator.owner.clone(), validator.stake.as_deref()), (Some(owner(ordinal)), Some("1000")));
        assert_eq!(validator.granted_power(&genesis.parameters), Some(0));
    }
    let spare: Vec<String> = genesis.accounts.iter().map(|account| account.address.clone()).collect();
    assert_eq!(spare, (4..20).map(owner).collect::<Vec<_>>());
    assert!(genesis.accounts.iter().all(|account| account.balance == "1000"));
}

#[test]
fn a_chain_starts_at_the_newest_version_of_all_nodes_and_with_the_policy_if_that_version_has_one() {
    use bizra_proto::policy::Admission;

    let (network, latest) = (network("demo-1"), Protocol::LATEST.version().0);
    let start = |versions: &[Option<u32>]| {
        let file = composed(&network, &reports_of(versions));
        (file.genesis.parameters.protocol_version, file.policy)
    };
    assert_eq!(start(&[Some(latest); 4]), (latest, Policy { admission: Admission::Approval, minimum_fee: 1 }));
    assert_eq!(start(&[Some(latest + 1); 4]).0, latest, "the operator must be able to verify the chain");
    assert_eq!(start(&[Some(4), Some(3), Some(4), Some(4)]), (3, Policy::default()));
    assert_eq!(start(&[Some(4), Some(4), Some(4), Some(4), None]), (2, Policy::default()), "a released full node");
}

#[test]
fn a_released_node_gets_a_genesis_without_new_fields() {
    let mut network = network("demo-1");
    network.spec.minimum_fee = Some("5".to_owned());
    let file = composed(&network, &reports_of(&[Some(4), Some(4), None, Some(4)]));
    let map = genesis::config_map("demo", "default", &file).unwrap();
    let written: serde_json::Value = serde_json::from_str(&map.data.unwrap()[genesis::FILE]).unwrap();
    let fields: BTreeSet<&str> = written.as_object().unwrap().keys().map(String::as_str).collect();
    assert_eq!(fields, ["version", "chainId", "timeMilliseconds", "validators", "accounts", "parameters"].into());
    // The first release knows exactly these parameters, and accepts these values.
    let parameters = serde_json::json!({
        "epochBlocks": 10_240, "unbondingEpochs": 1_024, "stakePerPower": 1_000, "slashPerMille": 50, "protocolVersion": 2,
    });
    assert_eq!(written["parameters"], parameters);
}

#[test]
fn a_genesis_with_a_minimum_fee_funds_the_owners_and_stays_valid_when_the_policy_changes() {
    let mut network = network("demo-1");
    network.spec.minimum_fee = Some("5".to_owned());
    let file = composed(&network, &reports_of(&[Some(4); 4]));
    let balances: Vec<&str> = file.genesis.accounts.iter().map(|account| account.balance.as_str()).collect();
    assert_eq!(balances, [vec!["80"; 4], vec!["1080"; 16]].concat());
    let map = genesis::config_map("demo", "default", &file).unwrap();
    (network.spec.admission, network.spec.minimum_fee) = (crate::api::Admission::Stake, Some("0".to_owned()));
    assert_eq!(genesis_of(&network, &map).map(|(genesis, _)| genesis), Ok(file.genesis));
}

#[test]
fn a_bech32m_account_is_written_in_hex_and_one_with_a_typo_stalls_the_ceremony() {
    let (address, mut network) = (bizra_transaction::Address([9; 32]), network("demo-1"));
    network.spec.genesis.accounts = vec![GenesisAccountSpec { address: address.to_bech32m(), balance: "7".to_owned() }];
    let file = composed(&network, &reports());
    assert_eq!(file.genesis.accounts[0].address, address.to_string());
    let map = genesis::config_map("demo", "default", &file).unwrap();
    assert_eq!(genesis_of(&network, &map).map(|(genesis, _)| genesis), Ok(file.genesis));
    network.spec.genesis.accounts[0].address.replace_range(6..7, "q");
    let ceremony = assess(&network, None, &pods(&reports()), &claims(), Some(&seed()), NOW);
    assert!(matches!(&ceremony, Ceremony::Stalled(reason) if reason.message.contains("typo")), "{ceremony:?}");
}

#[test]
fn no_genesis_without_the_seed_of_the_owners() {
    let ceremony = assess(&network("demo-1"), None, &pods(&reports()), &claims(), None, NOW);
    assert_eq!(ceremony, Ceremony::Waiting(Vec::new()));
}

#[test]
fn the_ceremony_waits_for_the_last_key() {
    let mut pods = pods(&reports());
    pods[2] = pod_of(2, None);
    let waiting = assess(&network("demo-1"), None, &pods, &claims(), Some(&seed()), NOW);
    assert_eq!(waiting, Ceremony::Waiting(vec!["demo-v2".to_owned()]));
    pods[2] = deleting(pod_of(2, Some(&reports()[2])));
    let waiting = assess(&network("demo-1"), None, &pods, &claims(), Some(&seed()), NOW);
    assert_eq!(waiting, Ceremony::Waiting(vec!["demo-v2".to_owned()]));
}

#[test]
fn a_report_of_another_volume_does_not_count() {
    let mut claims = claims();
    claims[1].metadata.uid = Some("volume-new".to_owned());
    let waiting = assess(&network("demo-1"), None, &pods(&reports()), &claims, Some(&seed()), NOW);
    assert_eq!(waiting, Ceremony::Waiting(vec!["demo-v1".to_owned()]));
}

#[test]
fn a_key_that_is_not_proven_or_not_distinct_stalls() {
    let mut forged = reports();
    forged[0].proof_of_possession = forged[1].proof_of_possession.clone();
    let ceremony = assess(&network("demo-1"), None, &pods(&forged), &claims(), Some(&seed()), NOW);
    assert_eq!(stall_code(ceremony), "InvalidKeyReport");
    let mut double = reports();
    double[0] = double[1].clone();
    let ceremony = assess(&network("demo-1"), None, &pods(&double), &claims(), Some(&seed()), NOW);
    assert_eq!(stall_code(ceremony), "InvalidGenesis");
}

#[test]
fn an_existing_genesis_is_authoritative() {
    let map = genesis_map(&reports());
    let Ceremony::Done { hash, .. } = assess(&network("demo-1"), Some(&map), &[], &claims(), Some(&seed()), NOW) else {
        panic!("not done")
    };
    let pinned: Vec<KeyReport> = (1..=4).map(|seed| report(seed, "demo-1", Some(&hash))).collect();
    let ceremony = assess(&network("demo-1"), Some(&map), &pods(&pinned), &claims(), Some(&seed()), NOW);
    assert!(matches!(ceremony, Ceremony::Done { .. }));
}

#[test]
fn a_pinned_genesis_is_never_replaced() {
    let hash = "a".repeat(64);
    let mut pinned = reports();
    pinned[3].genesis_hash = Some(hash.clone());
    let ceremony = assess(&network("demo-1"), None, &pods(&pinned), &claims(), Some(&seed()), NOW);
    assert_eq!(stall_code(ceremony), "GenesisLost");
    pinned[0].genesis_hash = Some("b".repeat(64));
    let ceremony = assess(&network("demo-1"), None, &pods(&pinned), &claims(), Some(&seed()), NOW);
    assert_eq!(stall_code(ceremony), "DataFromAnotherChain");
    let map = genesis_map(&reports());
    let ceremony = assess(&network("demo-1"), Some(&map), &pods(&pinned), &claims(), Some(&seed()), NOW);
    assert_eq!(stall_code(ceremony), "DataFromAnotherChain");
    // A retained PVC shows the pinned genesis even before its pod runs.
    let mut labeled = claims();
    labeled[0].metadata.annotations.get_or_insert_default().insert(labels::GENESIS_HASH.to_owned(), hash);
    let ceremony = assess(&network("demo-1"), None, &[], &labeled, Some(&seed()), NOW);
    assert_eq!(stall_code(ceremony), "GenesisLost");
}

#[test]
fn data_of_another_chain_is_refused() {
    let ceremony = assess(&network("demo-2"), None, &[], &claims(), Some(&seed()), NOW);
    assert_eq!(stall_code(ceremony), "DataFromAnotherChain");
    let map = genesis_map(&reports());
    let ceremony = assess(&network("demo-2"), Some(&map), &[], &[], Some(&seed()), NOW);
    assert_eq!(stall_code(ceremony), "DataFromAnotherChain");
    let mut more = network("demo-1");
    more.spec.genesis.spare_validators = 3;
    let ceremony = assess(&more, Some(&endowed(&reports())), &[], &[], None, NOW);
    assert_eq!(stall_code(ceremony), "DataFromAnotherChain");
}

#[test]
fn the_number_of_validators_is_fixed_only_if_they_have_no_owners() {
    let mut more = network("demo-1");
    more.spec.validators = 5;
    let ceremony = assess(&more, Some(&genesis_map(&reports())), &[], &[], None, NOW);
    assert_eq!(stall_code(ceremony), "ValidatorsFixed");
    let ceremony = assess(&more, Some(&endowed(&reports())), &[], &[], None, NOW);
    assert!(matches!(ceremony, Ceremony::Done { .. }), "{ceremony:?}");
}
