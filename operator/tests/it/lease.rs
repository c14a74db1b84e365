//! Tests leader election on a real Lease: one elector leads, another takes over, and the previous leader notices.

use std::time::Duration;

use bizra_operator::runtime::{Elector, Leadership, LeaseError, LeaseSettings};
use bizra_test_support::{
    cluster::{OPERATOR_NAMESPACE, cluster},
    scenario::{Scenario, eventually},
};
use k8s_openapi::api::coordination::v1::Lease;
use kube::api::{Patch, PatchParams};
use serde_json::json;

const SETTINGS: LeaseSettings = LeaseSettings {
    duration: Duration::from_secs(3),
    renew_deadline: Duration::from_secs(2),
    retry: Duration::from_millis(200),
};

/// Timeouts for a leader that must keep its lease on a busy machine. No test waits for them to expire.
const LONG_LEASE: LeaseSettings =
    LeaseSettings { duration: Duration::from_mins(2), renew_deadline: Duration::from_mins(1), ..SETTINGS };

fn elector(lease: &str, identity: &str, settings: LeaseSettings) -> Elector {
    Elector::new(cluster().operator(), OPERATOR_NAMESPACE, lease, identity, settings)
}

#[tokio::test(flavor = "multi_thread")]
async fn only_one_elector_leads_and_another_takes_over_after_it() {
    let scenario = Scenario::new("lease").await;
    let (mut first, mut second) = (elector("lease-a", "first", LONG_LEASE), elector("lease-a", "second", LONG_LEASE));
    first.acquire().await;
    let leases: kube::Api<Lease> = kube::Api::namespaced(scenario.admin.clone(), OPERATOR_NAMESPACE);
    // Both electors retry at the same interval, so the second one tries about as often as the first one renews.
    let renewals = async {
        for _ in 0..5 {
            let version = || async { leases.get("lease-a").await.unwrap().metadata.resource_version };
            let before = version().await;
            eventually("a renewal", || async { if version().await == before { Err("not yet") } else { Ok(()) } }).await;
        }
    };
    tokio::select! {
        () = second.acquire() => panic!("took a lease that is held"),
        lost = first.renew_until_lost() => panic!("lost: {lost}"),
        () = renewals => {}
    }
    // A released lease is acquired immediately. An abandoned lease is acquired after its duration.
    first.release().await;
    tokio::time::timeout(LONG_LEASE.duration, second.acquire()).await.unwrap();
    let mut third = elector("lease-a", "third", SETTINGS);
    let begun = tokio::time::Instant::now();
    third.acquire().await;
    assert!(begun.elapsed() >= SETTINGS.duration, "acquired the lease while its holder could still be active");
    assert!(matches!(second.renew_until_lost().await, LeaseError::Taken { holder, .. } if holder == "third"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_stops_when_its_lease_is_overwritten() {
    let scenario = Scenario::new("lease-overwritten").await;
    let mut leader = elector("lease-b", "leader", LONG_LEASE);
    leader.acquire().await;
    let leases: kube::Api<Lease> = kube::Api::namespaced(scenario.admin.clone(), OPERATOR_NAMESPACE);
    let patch = Patch::Merge(json!({"spec": {"holderIdentity": "other"}}));
    leases.patch("lease-b", &PatchParams::default(), &patch).await.unwrap();
    assert!(matches!(leader.renew_until_lost().await, LeaseError::Taken { holder, .. } if holder == "other"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lease_is_released_even_if_its_resource_version_has_changed() {
    let scenario = Scenario::new("lease-given-back").await;
    let mut leader = elector("lease-d", "leader", LONG_LEASE);
    leader.acquire().await;
    let leases: kube::Api<Lease> = kube::Api::namespaced(scenario.admin.clone(), OPERATOR_NAMESPACE);
    // Change the resource version, like a renewal whose response was not awaited.
    let patch = Patch::Merge(json!({"metadata": {"annotations": {"example.com/renewed": "once more"}}}));
    leases.patch("lease-d", &PatchParams::default(), &patch).await.unwrap();
    leader.release().await;
    let holder = leases.get("lease-d").await.unwrap().spec.and_then(|spec| spec.holder_identity);
    assert_eq!(holder, None);
}

#[tokio::test]
async fn a_lease_is_renewed_while_the_leaders_runtime_is_blocked_and_released_on_exit() {
    let _scenario = Scenario::new("lease-busy").await;
    let settings = LeaseSettings { renew_deadline: Duration::from_secs(5), ..LONG_LEASE };
    let config = cluster().operator_config();
    let mut leader = Leadership::start(config, OPERATOR_NAMESPACE, "lease-c", "leader", settings).unwrap();
    let tenure = leader.acquired().await.unwrap();
    // Block every other task of this runtime.
    std::thread::sleep(settings.renew_deadline * 2);
    assert!(tenure.lasts(), "the lease was lost while the runtime was blocked");
    let mut next = Elector::new(cluster().operator(), OPERATOR_NAMESPACE, "lease-c", "next", settings);
    let begun = tokio::time::Instant::now();
    tokio::join!(leader.release(), next.acquire());
    assert!(begun.elapsed() < settings.duration, "the lease was not released");
}
