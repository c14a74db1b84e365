//! Tests what separates tenants: the chart's admission policies, and the cache budget of a namespace.

use bizra_operator::api::{BizraNode, Network, NodePool, condition};
use bizra_test_kubernetes::{
    cluster::{OPERATOR_NAMESPACE, cluster},
    scenario::{Scenario, eventually},
};
use k8s_openapi::api::{
    admissionregistration::v1::{ValidatingAdmissionPolicy, ValidatingAdmissionPolicyBinding},
    apps::v1::Deployment,
    core::v1::{ConfigMap, Pod},
};
use kube::{
    Api, Client, Resource,
    api::{ApiResource, DynamicObject, ListParams, Patch, PatchParams, PostParams},
};
use serde_json::{Value, json};

use crate::{
    platforms::change,
    scoped::{CHART, helm, of_kind, rendered_in},
};

/// Creates the chart's policies for the operator of the test cluster, limited to the scenario's namespace.
async fn install_policies(scenario: &Scenario) {
    let values = [
        "admissionPolicy.enabled=true",
        "admissionPolicy.warnings=Disabled",
        "admissionPolicy.imageRepositories={registry.example.com:5000/ledger/*}",
        "admissionPolicy.secrets={store-*,tls}",
        "admissionPolicy.serviceAccounts={ledger}",
        "admissionPolicy.tokenAudiences={store.example}",
        "admissionPolicy.inheritedAnnotations={example.com/*}",
    ];
    let objects = tokio::task::block_in_place(|| rendered_in(OPERATOR_NAMESPACE, CHART.as_ref(), &values));
    for policy in of_kind(&objects, "ValidatingAdmissionPolicy") {
        let policies = Api::<ValidatingAdmissionPolicy>::all(scenario.admin.clone());
        policies.create(&PostParams::default(), &serde_json::from_value(policy.clone()).unwrap()).await.unwrap();
    }
    for mut binding in of_kind(&objects, "ValidatingAdmissionPolicyBinding").cloned() {
        let own = json!({"matchLabels": {"kubernetes.io/metadata.name": scenario.namespace}});
        binding["spec"]["matchResources"] = json!({"namespaceSelector": own});
        let bindings = Api::<ValidatingAdmissionPolicyBinding>::all(scenario.admin.clone());
        bindings.create(&PostParams::default(), &serde_json::from_value(binding).unwrap()).await.unwrap();
    }
}

/// Creates an object named `trial` in a dry run, and returns the API server's objection, or an empty string.
async fn objection<K: Resource<DynamicType = ()>>(client: &Client, scenario: &Scenario, spec: &Value) -> String {
    let resource = ApiResource::erase::<K>(&());
    let api = Api::<DynamicObject>::namespaced_with(client.clone(), &scenario.namespace, &resource);
    let object = DynamicObject::new("trial", &resource).data(json!({"spec": spec}));
    let created = api.create(&PostParams { dry_run: true, ..PostParams::default() }, &object).await;
    created.err().map_or_default(|error| error.to_string())
}

/// Returns `base` with the fields of `more`.
fn with(mut base: Value, more: &Value) -> Value {
    base.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    base
}

fn assert_objection(objection: &str, expected: &str, spec: &Value) {
    assert!(objection.contains(expected) && objection.is_empty() == expected.is_empty(), "{spec}: {objection}");
}

fn projection(secret: &str) -> Value {
    json!({"name": "sql", "sink": "PostgreSQL", "secret": {"name": secret}})
}

/// A pod that the policy admits, with these fields added to its spec and to its container.
fn pod(spec: &Value, container: &Value) -> Value {
    let base =
        json!({"name": "a", "image": "localhost/bizra:dev", "securityContext": {"allowPrivilegeEscalation": false}});
    with(json!({"automountServiceAccountToken": false, "containers": [with(base, container)]}), spec)
}

async fn authors_are_limited(scenario: &Scenario) {
    let image = |repository| json!({"repository": repository, "tag": "1"});
    let (other, owner) = (image("example.com/other"), json!({"name": "owner"}));
    let issuer = json!({"issuer": "https://id", "audiences": ["bizra"], "jwksUri": "https://id/keys"});
    for (more, expected) in [
        (json!({"image": image("registry.example.com:5000/ledger/node")}), ""),
        (json!({"image": image("localhost/bizra-other")}), "image localhost/bizra-other is not allowed"),
        (json!({"image": image("registry-example.com:5000/ledger/node")}), "admissionPolicy.imageRepositories"),
        (json!({"gateway": {"image": other}}), "image example.com/other"),
        (json!({"gateway": {"rateLimit": {"image": other}}}), "image example.com/other"),
        (json!({"gateway": {"rateLimit": {"redisImage": other}}}), "image example.com/other"),
        (json!({"projections": [projection("owner")]}), "Secret owner is not allowed"),
        (json!({"gateway": {"tls": {"secret": {"name": "tls-other"}}}}), "Secret tls-other is not allowed"),
        (json!({"projections": [with(projection("tls"), &json!({"caSecret": {"name": "store-ca"}}))]}), ""),
        (json!({"projections": [with(projection("tls"), &json!({"caSecret": owner}))]}), "Secret owner"),
        (json!({"projections": [with(projection("tls"), &json!({"certificateSecret": owner}))]}), "Secret owner"),
        (json!({"gateway": {"authentication": with(issuer, &json!({"caSecret": owner}))}}), "Secret owner"),
        (json!({"gateway": {"rateLimit": {"redisAddress": "redis:1", "redisPasswordSecret": owner}}}), "Secret owner"),
        (
            json!({"gateway": {"rateLimit": {"redisAddress": "redis:1", "redisTls": {"caSecret": owner}}}}),
            "Secret owner",
        ),
        (json!({"backup": {"url": "s3://ledger", "secret": {"name": "store-bucket"}}}), ""),
        (json!({"backup": {"url": "s3://ledger", "secret": owner}}), "Secret owner"),
        (json!({"backup": {"url": "s3://ledger", "serviceAccountName": "admin"}}), "service account admin"),
        (json!({"inheritedMetadata": {"annotations": {"example.com/team": "a"}}}), ""),
        (json!({"inheritedMetadata": {"annotations": {"sidecar.example/inject": "a"}}}), "inheritedAnnotations"),
        (json!({"serviceAccountName": "admin"}), "service account admin"),
        (json!({"gateway": {"serviceAccountName": "admin"}}), "service account admin"),
        (
            json!({"projections": [with(projection("tls"), &json!({"serviceAccountName": "admin"}))]}),
            "service account admin",
        ),
    ] {
        let spec = with(json!({"chainId": "demo-1"}), &more);
        assert_objection(&objection::<Network>(&scenario.admin, scenario, &spec).await, expected, &spec);
    }
    let spec = json!({"networkRef": {"name": "demo"}, "image": other});
    assert_objection(&objection::<NodePool>(&scenario.admin, scenario, &spec).await, "image example.com", &spec);
    assert_objection(&objection::<BizraNode>(&scenario.admin, scenario, &spec).await, "image example.com", &spec);
}

async fn only_a_full_node_with_a_bucket_gets_a_cloud_token(scenario: &Scenario) {
    let pods = Api::<Pod>::namespaced(cluster().operator(), &scenario.namespace);
    let token = |audience: &str| json!({"serviceAccountToken": {"audience": audience, "path": "token"}});
    for (component, bucket, sources, expected) in [
        ("full-node", "true", json!([token("store.example")]), ""),
        ("full-node", "true", json!([token("")]), "tokenAudiences"),
        ("full-node", "true", json!([token("store.example"), {"secret": {"name": "owner"}}]), "tokenAudiences"),
        ("full-node", "false", json!([token("store.example")]), "a volume must be"),
        ("validator", "true", json!([token("store.example")]), "a volume must be"),
    ] {
        let spec = pod(
            &json!({"serviceAccountName": "ledger", "volumes": [{"name": "a", "projected": {"sources": sources}}]}),
            &json!({}),
        );
        let labels = json!({"app.kubernetes.io/component": component, "bizra.io/bucket": bucket});
        let object = json!({"metadata": {"name": "backup", "labels": labels}, "spec": spec});
        let dry_run = PostParams { dry_run: true, ..PostParams::default() };
        let created = pods.create(&dry_run, &serde_json::from_value(object.clone()).unwrap()).await;
        assert_objection(&created.err().map_or_default(|error| error.to_string()), expected, &object);
    }
}

/// Changes a pod as a workload identity webhook does: every container gets a projected token and its path.
fn with_token(mut pod: Value, (volume, variable, audience): (&str, &str, &str)) -> Pod {
    let push = |list: &mut Value, item| list.as_array_mut().unwrap().push(item);
    let token = json!({"serviceAccountToken": {"audience": audience, "expirationSeconds": 86400, "path": "token"}});
    push(&mut pod["spec"]["volumes"], json!({"name": volume, "projected": {"defaultMode": 420, "sources": [token]}}));
    let directory = format!("/var/run/secrets/{volume}");
    for list in ["initContainers", "containers"] {
        for container in pod["spec"][list].as_array_mut().unwrap() {
            push(&mut container["env"], json!({"name": variable, "value": format!("{directory}/token")}));
            push(&mut container["volumeMounts"], json!({"name": volume, "mountPath": directory, "readOnly": true}));
        }
    }
    serde_json::from_value(pod).unwrap()
}

async fn the_backup_pod_is_admitted_with_each_workload_identity(scenario: &Scenario) {
    let pods = Api::<Pod>::namespaced(cluster().operator(), &scenario.namespace);
    let copy = async |name| {
        let mut pod = json!(eventually(name, || async { pods.get_opt(name).await.unwrap().ok_or("no pod") }).await);
        pod["metadata"] = json!({"name": "trial", "labels": pod["metadata"]["labels"]});
        pod["spec"]["volumes"][0]["persistentVolumeClaim"]["claimName"] = json!("trial-data");
        pod["spec"].as_object_mut().unwrap().entry("serviceAccountName").or_insert(json!("default"));
        pod
    };
    let (writer, validator) = (copy("demo-backup-0").await, copy("demo-v0").await);
    let labels = [&writer, &validator].map(|pod| pod["metadata"]["labels"]["azure.workload.identity/use"].as_str());
    assert_eq!(labels, [Some("true"), None]);
    for (webhook, expected) in [
        (("aws-iam-token", "AWS_WEB_IDENTITY_TOKEN_FILE", "sts.amazonaws.com"), ""),
        (("eks-pod-identity-token", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", "pods.eks.amazonaws.com"), ""),
        (("azure-identity-token", "AZURE_FEDERATED_TOKEN_FILE", "api://AzureADTokenExchange"), ""),
        (("api", "TOKEN_FILE", "https://kubernetes.default.svc"), "tokenAudiences"),
        (("api", "TOKEN_FILE", ""), "tokenAudiences"),
    ] {
        for (pod, expected) in [(&writer, expected), (&validator, "a volume must be")] {
            let dry_run = PostParams { dry_run: true, ..PostParams::default() };
            let created = pods.create(&dry_run, &with_token(pod.clone(), webhook)).await;
            assert_objection(&created.err().map_or_default(|error| error.to_string()), expected, &json!(webhook));
        }
    }
}

async fn the_operator_is_limited(scenario: &Scenario) {
    let (operator, none) = (cluster().operator(), json!({}));
    let volume = |source: Value| pod(&json!({"volumes": [with(json!({"name": "a"}), &source)]}), &none);
    let variable = |name| json!({"env": [{"name": "A", "valueFrom": {"secretKeyRef": {"name": name, "key": "a"}}}]});
    let capable =
        json!({"securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"add": ["SYS_ADMIN"]}}});
    let init = json!({"initContainers": [{"name": "b", "image": "other:1"}]});
    // The objections to the pod of a node and to a Deployment.
    for (spec, expected) in [
        (pod(&none, &none), ["", ""]),
        (volume(json!({"secret": {"secretName": "tls"}})), ["may not use a Secret", ""]),
        (volume(json!({"secret": {"secretName": "owner"}})), ["may not use a Secret", "Secret owner"]),
        (pod(&none, &variable("owner")), ["may not use a Secret", "Secret owner"]),
        (pod(&none, &json!({"envFrom": [{"secretRef": {"name": "owner"}}]})), ["envFrom"; 2]),
        (volume(json!({"projected": {"sources": [{"secret": {"name": "owner"}}]}})), ["a volume must be"; 2]),
        (volume(json!({"hostPath": {"path": "/data"}})), ["a volume must be"; 2]),
        (volume(json!({"persistentVolumeClaim": {"claimName": "other-data"}})), ["a volume must be"; 2]),
        (pod(&init, &none), ["image other:1"; 2]),
        (pod(&json!({"serviceAccountName": "admin"}), &none), ["service account admin"; 2]),
        (pod(&json!({"automountServiceAccountToken": true}), &none), ["token"; 2]),
        (pod(&json!({"hostPID": true}), &none), ["privileges"; 2]),
        (pod(&none, &capable), ["privileges"; 2]),
    ] {
        assert_objection(&objection::<Pod>(&operator, scenario, &spec).await, expected[0], &spec);
        let labels = json!({"a": "b"});
        let deployment =
            json!({"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": spec}});
        assert_objection(&objection::<Deployment>(&operator, scenario, &deployment).await, expected[1], &spec);
        assert_objection(&objection::<Pod>(&scenario.admin, scenario, &spec).await, "", &spec);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_admission_policies_admit_a_network_and_nothing_outside_their_lists() {
    let scenario = Scenario::new("tenants").await;
    let _simulation = scenario.simulation();
    let earlier = json!({"chainId": "earlier-1", "reconciliation": "Paused", "projections": [projection("owner")]});
    scenario.create_network("earlier", earlier.clone()).await;
    install_policies(&scenario).await;
    eventually("the policies take effect", || async {
        let of_pod =
            objection::<Pod>(&cluster().operator(), &scenario, &pod(&json!({"hostPID": true}), &json!({}))).await;
        let of_spec = objection::<Network>(&scenario.admin, &scenario, &earlier).await;
        if of_pod.is_empty() || of_spec.is_empty() { Err("not yet") } else { Ok(()) }
    })
    .await;
    authors_are_limited(&scenario).await;
    the_operator_is_limited(&scenario).await;
    only_a_full_node_with_a_bucket_gets_a_cloud_token(&scenario).await;

    // A Network that predates the policy can be labeled, but its Secret cannot be combined with another image.
    let (networks, parameters) = (scenario.api::<Network>(), PatchParams::default());
    networks.patch("earlier", &parameters, &Patch::Merge(json!({"metadata": {"labels": {"a": "b"}}}))).await.unwrap();
    networks.patch("earlier", &parameters, &Patch::Merge(json!({"spec": {"image": {"tag": "2"}}}))).await.unwrap_err();

    let _operator = scenario.operator();
    let gateway = json!({"tls": {"secret": {"name": "tls"}}, "serviceAccountName": "ledger"});
    let backup = json!({"url": "az://ledger", "secret": {"name": "store-bucket"}, "serviceAccountName": "ledger"});
    let spec =
        json!({"chainId": "demo-1", "backup": backup, "gateway": gateway, "projections": [projection("store-sql")]});
    scenario.create_network("demo", spec).await;
    scenario.wait_for_condition("demo", condition::READY, "True", None).await;
    Box::pin(the_backup_pod_is_admitted_with_each_workload_identity(&scenario)).await;
    eventually("the gateway and the projection are deployed", || async {
        let deployments = scenario.api::<Deployment>().list(&ListParams::default()).await.unwrap().items.len();
        if deployments == 4 { Ok(()) } else { Err(deployments.to_string()) }
    })
    .await;
}

#[test]
fn the_chart_rejects_the_audience_of_the_api_server() {
    let values = "admissionPolicy.enabled=true,admissionPolicy.tokenAudiences={https://kubernetes.default.svc}";
    let output = helm().args(["template", CHART, "--set", values]).output().unwrap();
    assert!(String::from_utf8_lossy(&output.stderr).contains("is an audience of the API server"));
}

#[test]
fn the_chart_rejects_lists_for_a_policy_that_is_not_enabled() {
    let output = helm().args(["template", CHART, "--set", "admissionPolicy.secrets={tls}"]).output().unwrap();
    assert!(String::from_utf8_lossy(&output.stderr).contains("set admissionPolicy.enabled=true"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "writes 9 MiB to the API server; make test-all runs it"]
async fn a_network_runs_in_a_namespace_that_exceeds_its_cache_budget() {
    let scenario = Scenario::new("budget").await;
    let _simulation = scenario.simulation();
    // The operator lists objects by name, so the later and smaller ones fill what the large ones leave of the budget.
    let sizes = std::iter::repeat_n(1_000_000, 8).chain((7..20).rev().map(|exponent| 1 << exponent));
    for (number, size) in sizes.enumerate() {
        let metadata = json!({"name": format!("filler-{number:02}"), "labels": {"bizra.io/network": "other"}});
        let filler = serde_json::from_value(json!({"metadata": metadata, "data": {"a": "x".repeat(size)}})).unwrap();
        scenario.api::<ConfigMap>().create(&PostParams::default(), &filler).await.unwrap();
    }
    let _operator = scenario.operator();
    scenario.create_network("demo", json!({"chainId": "demo-1"})).await;
    scenario.wait_for_condition("demo", condition::READY, "True", None).await;
    change(&scenario, json!({"serviceAccountName": "ledger"})).await;
    scenario.wait_for_condition("demo", condition::UP_TO_DATE, "False", None).await;
    scenario.wait_for_condition("demo", condition::UP_TO_DATE, "True", None).await;
}
