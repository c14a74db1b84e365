//! Tests the objects of a backup, and a restore's import of the genesis, on a real API server.

use bizra_operator::{
    api::{Network, NodePool, condition},
    resources::labels,
};
use bizra_plugin::restore::import;
use bizra_test_kubernetes::{
    cluster::OPERATOR_NAMESPACE,
    scenario::{Scenario, eventually},
};
use k8s_openapi::api::{
    batch::v1::CronJob,
    core::v1::{ConfigMap, Pod, Secret},
    networking::v1::NetworkPolicy,
};
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube::{
    Api, ResourceExt as _,
    api::{ListParams, Patch, PatchParams, PostParams},
};
use serde_json::{Value, json};

use crate::scoped::{CHART, of_kind, rendered_in};

pub(crate) async fn change(scenario: &Scenario, spec: Value) -> Result<Network, kube::Error> {
    scenario.api().patch("demo", &PatchParams::default(), &Patch::Merge(json!({"spec": spec}))).await
}

async fn seeds(scenario: &Scenario) -> Vec<Secret> {
    let own = format!("{},{}={}", labels::OWNERS, labels::NETWORK_NAMESPACE, scenario.namespace);
    let secrets = Api::namespaced(scenario.admin.clone(), OPERATOR_NAMESPACE);
    secrets.list(&ListParams::default().labels(&own)).await.unwrap().items
}

/// Waits until the operator exports such an age for the backup. A missing series counts as 0.
async fn wait_for_age(scenario: &Scenario, seconds: std::ops::Range<u64>) {
    eventually(&format!("an age of {seconds:?} s"), || async {
        let age = scenario.operator_metrics().count("bizra_operator_backup_age_seconds", &["s3://ledger/prod"]);
        seconds.contains(&age).then_some(()).ok_or("another age")
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_backup_node_gets_the_bucket_and_validators_are_not_restarted_for_it() {
    let scenario = Scenario::new("backup").await;
    let _simulation = scenario.simulation();
    let _operator = scenario.operator();
    scenario.create_network("demo", json!({"chainId": "demo-1"})).await;
    let revision = scenario.wait_for_condition("demo", condition::READY, "True", None).await.status.unwrap().revision;
    let bucket = json!({"url": "s3://ledger/prod", "secret": {"name": "bucket"}});
    for (spec, objection) in [
        (json!({"restore": bucket}), "validators get no access"),
        (json!({"backup": {"url": "s3://ledger"}}), "needs credentials"),
        (json!({"backup": {"url": "s3://ledger", "serviceAccountName": "default"}}), "a separate account"),
        (json!({"backup": {"url": "az://ledger", "serviceAccountName": "a"}}), "AZURE_STORAGE_ACCOUNT_NAME"),
        (json!({"backup": {"url": "file:///etc", "secret": {"name": "bucket"}}}), "spec.backup.url"),
    ] {
        let error = change(&scenario, spec).await.unwrap_err().to_string();
        assert!(error.contains(objection), "{error}");
    }

    change(&scenario, json!({"backup": bucket})).await.unwrap();
    scenario.wait_for_node("demo-backup-0", condition::UP_TO_DATE, "True", "RevisionCurrent").await;
    // The simulated nodes write no backup.
    let network = scenario.wait_for_condition("demo", condition::BACKUP_CURRENT, "False", Some("BackupNodeDown")).await;
    assert_eq!(network.status.unwrap().revision, revision);
    for pod in scenario.api::<Pod>().list(&ListParams::default()).await.unwrap() {
        let has_secret = pod.spec.iter().flat_map(|spec| spec.volumes.iter().flatten()).any(|one| one.secret.is_some());
        let access = [has_secret, pod.labels().contains_key(labels::BUCKET)];
        assert_eq!(access, [pod.name_any() == "demo-backup-0"; 2], "{}", pod.name_any());
    }
    let backups =
        async || scenario.api::<ConfigMap>().get("demo-v0-config").await.unwrap().data.unwrap().remove("backups");
    eventually("the validators delay pruning", || async {
        backups().await.filter(|names| names == "demo-backup-0").ok_or("no")
    })
    .await;
    scenario.api::<NetworkPolicy>().get("demo-backup").await.unwrap();

    // Without a writer, the age is that of the last recorded block.
    let time = Timestamp::now() - SignedDuration::from_hours(1);
    let recorded = json!({"url": bucket["url"], "height": 7, "blockHash": "", "time": time, "snapshotHeight": 0});
    let patch = Patch::Merge(json!({"status": {"backup": recorded}}));
    scenario.api::<Network>().patch_status("demo", &PatchParams::default(), &patch).await.unwrap();
    wait_for_age(&scenario, 3600..7200).await;

    change(&scenario, json!({"backup": null})).await.unwrap();
    wait_for_age(&scenario, 0..1).await;
    eventually("the backup's objects are deleted", || async {
        let has_pool = scenario.api::<NodePool>().get_opt("demo-backup").await.unwrap().is_some();
        let has_policy = scenario.api::<NetworkPolicy>().get_opt("demo-backup").await.unwrap().is_some();
        let is_listed = backups().await.is_some_and(|names| !names.is_empty());
        if has_pool || has_policy || is_listed { Err(format!("{has_pool}, {has_policy}, {is_listed}")) } else { Ok(()) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_declared_chain_waits_for_its_imported_genesis_and_seed() {
    let (lost, bundle) = (Scenario::new("backup-lost").await, tempfile::tempdir().unwrap());
    let _simulation = lost.simulation();
    let _lost_operator = lost.operator();
    lost.create_network("demo", json!({"chainId": "demo-1"})).await;
    let hash = lost.wait_for_condition("demo", condition::READY, "True", None).await.status.unwrap().genesis_hash;
    let (genesis, seed) = (lost.genesis("demo").await, seeds(&lost).await.remove(0).data.unwrap());

    let scenario = Scenario::new("backup-new").await;
    let _operator = scenario.operator();
    scenario.create_network("demo", json!({"chainId": "demo-1", "genesisHash": hash})).await;
    scenario.wait_for_condition("demo", condition::STALLED, "True", Some("GenesisMissing")).await;
    assert!(change(&scenario, json!({"genesisHash": null})).await.unwrap_err().to_string().contains("cannot change"));

    let write = |name: &str, content: &[u8]| std::fs::write(bundle.path().join(name), content).unwrap();
    let import = async |network| {
        let imported = import(&scenario.admin, &scenario.namespace, network, OPERATOR_NAMESPACE, bundle.path()).await;
        imported.map(drop).map_err(|error| error.to_string())
    };
    write("genesis.json", genesis.as_bytes());
    write("owners.age", b"");
    assert!(import("other").await.unwrap_err().contains("must keep its name"));
    assert!(import("demo").await.unwrap_err().contains("age --decrypt"));
    write("owners.seed", &[b'7'; 64]);
    assert!(import("demo").await.unwrap_err().contains("is not the seed"));
    let maps = scenario.api::<ConfigMap>();
    assert!(seeds(&scenario).await.is_empty() && maps.get_opt("demo-genesis").await.unwrap().is_none());

    write("owners.seed", &[&seed["owners.seed"].0[..], b"\r\n"].concat());
    import("demo").await.unwrap();
    import("demo").await.unwrap();
    scenario.wait_for_condition("demo", condition::STALLED, "False", None).await;
    assert_eq!(
        (scenario.genesis("demo").await, seeds(&scenario).await.remove(0).data.unwrap()),
        (genesis.clone(), seed)
    );
    write("genesis.json", (genesis + "\n").as_bytes());
    assert!(import("demo").await.unwrap_err().contains("exists with other content"));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_chart_schedules_a_verification() {
    let scenario = Scenario::new("backup-verification").await;
    let hash = format!("genesisHash={}", "ab".repeat(32));
    let values = [
        "name=demo",
        "url=az://ledger/prod",
        "secretName=bucket",
        "serviceAccountName=reader",
        "podLabels.team=a",
        &hash,
    ];
    let values = values.map(|value| format!("backupVerifications[0].{value}"));
    let render = || rendered_in(&scenario.namespace, CHART.as_ref(), &values.each_ref().map(String::as_str));
    let job = of_kind(&tokio::task::block_in_place(render), "CronJob").next().unwrap().clone();
    let pod = &job["spec"]["jobTemplate"]["spec"]["template"];
    assert_eq!(["azure.workload.identity/use", "team"].map(|key| &pod["metadata"]["labels"][key]), ["true", "a"]);
    assert_eq!(pod["spec"]["containers"][0]["env"], json!([{"name": "BIZRA_BACKUP_MAX_AGE", "value": "3600"}]));
    let arguments = &pod["spec"]["containers"][0]["args"];
    assert_eq!(
        (&arguments[0], &arguments[4]),
        (&json!("az://ledger/prod"), &json!("--bucket-settings=/etc/bizra/bucket"))
    );
    scenario.api::<CronJob>().create(&PostParams::default(), &serde_json::from_value(job).unwrap()).await.unwrap();
}
