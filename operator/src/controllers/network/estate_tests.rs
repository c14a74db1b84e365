#![allow(clippy::unwrap_used)]
use k8s_openapi::{
    api::core::v1::{ConfigMap, Secret},
    apimachinery::pkg::apis::meta::v1::Time,
    jiff::SignedDuration,
};

use super::*;
use crate::{
    api::{GenesisAccountSpec, NetworkStatus},
    controllers::fixtures::{claim_of, deleting, genesis_map, network, network_observed, now, owners, report},
    resources::{claim, genesis},
};

fn targets(estate: &RetainedResources) -> Vec<String> {
    estate.deletions.iter().map(|deletion| deletion.target().name().to_owned()).collect()
}

fn kept(estate: &RetainedResources) -> &str {
    estate.kept.as_ref().map_or("", |kept| &kept.message)
}

fn genesis_of_four() -> ConfigMap {
    genesis_map(&(1..=4).map(|seed| report(seed, "demo-1", None)).collect::<Vec<_>>())
}

fn hash_of(genesis: &ConfigMap) -> String {
    genesis::hash(&genesis.data.as_ref().unwrap()[genesis::FILE])
}

fn pinned_claim(ordinal: i32, hash: &str) -> PersistentVolumeClaim {
    let mut claim = claim_of(ordinal);
    claim::set_genesis(&mut claim, hash);
    claim
}

fn relabelled(mut claim: PersistentVolumeClaim, key: &str, value: Option<&str>) -> PersistentVolumeClaim {
    let all_labels = claim.metadata.labels.as_mut().unwrap();
    all_labels.remove(key);
    all_labels.extend(value.map(|value| (key.to_owned(), value.to_owned())));
    claim
}

/// A network with all its retained resources: four volumes, the owners' seed and the genesis.
fn whole() -> Observed {
    let genesis = genesis_of_four();
    let claims = (0..4).map(|ordinal| pinned_claim(ordinal, &hash_of(&genesis))).collect();
    Observed { claims, owners: Some(owners()), genesis: Some(genesis), ..network_observed() }
}

#[test]
fn all_data_of_its_own_chain_is_deleted_and_a_crash_resumes_with_the_rest() {
    let seed = owners().name_any();
    let all = ["demo-v0-data", "demo-v1-data", "demo-v2-data", "demo-v3-data", &seed, "demo-genesis"];
    for done in 0..=all.len() {
        let mut observed = whole();
        observed.claims.drain(..done.min(4));
        // A pod still uses it.
        observed.claims.extend((done > 0).then(|| deleting(pinned_claim(0, &hash_of(&genesis_of_four())))));
        observed.owners = observed.owners.filter(|_| done < 5);
        observed.genesis = observed.genesis.filter(|_| done < 6);
        let estate = judge(&network("demo-1"), &observed);
        assert_eq!((targets(&estate), kept(&estate)), (all[done..].iter().map(ToString::to_string).collect(), ""));
    }
}

#[test]
fn data_of_another_chain_is_kept_and_the_delete_command_is_reported() {
    let mut observed = whole();
    observed.owners = None;
    let own = relabelled(claim_of(4), labels::CHAIN_ID, Some("demo-2"));
    observed.claims.push(own);
    let estate = judge(&network("demo-2"), &observed);
    assert_eq!(targets(&estate), ["demo-v4-data"]);
    let told = kept(&estate);
    assert!(told.contains("data of chain demo-1"), "{told}");
    let claims = (0..4).map(|ordinal| format!("persistentvolumeclaim/demo-v{ordinal}-data"));
    let names = claims.collect::<Vec<_>>().join(" ");
    assert!(told.ends_with(&format!(": kubectl --namespace default delete {names} configmap/demo-genesis")), "{told}");
}

#[test]
fn another_chain_with_the_same_id_is_distinguished_by_its_genesis() {
    let mut mistaken = network("demo-1");
    mistaken.spec.genesis.accounts = vec![GenesisAccountSpec { address: "ab".repeat(32), balance: "1".to_owned() }];
    let mut observed = whole();
    // A PVC whose node had not recorded the genesis yet.
    observed.claims[3] = claim_of(3);
    assert_eq!(targets(&judge(&mistaken, &observed)), Vec::<String>::new());

    // Its file is lost, and may be in a backup.
    observed.genesis = None;
    assert_eq!(targets(&judge(&network("demo-1"), &observed)), Vec::<String>::new());
    // This Network has run that very chain.
    let mut own = network("demo-1");
    own.status = Some(NetworkStatus { genesis_hash: Some(hash_of(&genesis_of_four())), ..NetworkStatus::default() });
    assert_eq!(targets(&judge(&own, &observed)).len(), 5);
}

#[test]
fn a_volume_of_an_unknown_chain_and_a_copied_volume_are_kept() {
    let mut copy = claim_of(1);
    copy.metadata.name = Some("demo-v1-backup".to_owned());
    let claims = vec![relabelled(claim_of(0), labels::CHAIN_ID, None), copy, claim_of(2)];
    let estate = judge(&network("demo-1"), &Observed { claims, ..network_observed() });
    assert_eq!(targets(&estate), ["demo-v2-data"]);
    assert!(kept(&estate).contains("persistentvolumeclaim/demo-v0-data persistentvolumeclaim/demo-v1-backup"));
}

#[test]
fn a_preexisting_seed_is_deleted_only_with_its_own_genesis() {
    let at = |days: i64| -> Option<Time> { Some(Time(now() + SignedDuration::from_hours(24 * days))) };
    let seed_goes = |genesis: Option<i64>| {
        let mut ends = network("demo-1");
        ends.metadata.creation_timestamp = at(2);
        let mut seed: Secret = owners();
        seed.metadata.creation_timestamp = at(0);
        let made = |days| {
            let mut genesis = genesis_of_four();
            genesis.metadata.creation_timestamp = at(days);
            genesis
        };
        let observed = Observed { owners: Some(seed), genesis: genesis.map(made), ..network_observed() };
        targets(&judge(&ends, &observed)).iter().any(|name| name.starts_with("bizra-owners-"))
    };
    assert!(seed_goes(Some(1)), "the Network has continued that chain");
    assert!(!seed_goes(Some(3)), "it has begun another one with it");
    assert!(!seed_goes(None));
}

#[test]
fn the_suggested_command_fits_in_an_event() {
    let claims = (0..31).map(claim_of).collect();
    let estate = judge(&network("demo-2"), &Observed { claims, ..network_observed() });
    assert!(kept(&estate).ends_with("persistentvolumeclaim/demo-v7-data (and 23 more)"), "{}", kept(&estate));
}
