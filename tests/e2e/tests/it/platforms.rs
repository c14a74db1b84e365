//! Clusters that put something of their own into every pod.

use std::collections::BTreeMap;

use bizra_e2e::scene::{Scene, SceneError, sample, small_network};
use bizra_operator::api::BizraNode;
use k8s_openapi::{
    NamespaceResourceScope,
    api::{
        admissionregistration::v1beta1::{MutatingAdmissionPolicy, MutatingAdmissionPolicyBinding},
        core::v1::{LimitRange, Pod},
    },
};
use kube::{
    Api, Resource, ResourceExt as _,
    api::{DeleteParams, ListParams, Patch, PatchParams, PostParams},
};
use serde_json::{Value, json};

type Outcome = Result<(), SceneError>;

/// What the cluster's load balancer says of a pod.
const GATE: &str = "test.bizra.io/registered";
/// Name of the policy: it holds for the cluster, so that an interrupted test leaves it behind.
const POLICY: &str = "e2e-mesh";

/// As a mesh does it: a proxy before the first container that prepares the pod, and an agent before the first that works. A load balancer's
/// controller adds the gate.
fn policy(namespace: &str) -> (Value, Value) {
    let container = |kind: &str, name: &str, more: &str| {
        format!(
            "Object.spec.{kind}{{name: '{name}', image: 'localhost/pause:latest', imagePullPolicy: 'IfNotPresent', {more}\
             securityContext: Object.spec.{kind}.securityContext{{allowPrivilegeEscalation: false, runAsNonRoot: true, runAsUser: 1337, \
             capabilities: Object.spec.{kind}.securityContext.capabilities{{drop: ['ALL']}}, \
             seccompProfile: Object.spec.{kind}.securityContext.seccompProfile{{type: 'RuntimeDefault'}}}}}}"
        )
    };
    let proxy = container("initContainers", "mesh-proxy", "restartPolicy: 'Always', ");
    let agent = container("containers", "mesh-agent", "");
    let expression = format!(
        "[JSONPatch{{op: 'add', path: '/spec/initContainers/0', value: {proxy}}}, \
          JSONPatch{{op: 'add', path: '/spec/containers/0', value: {agent}}}, \
          JSONPatch{{op: 'add', path: '/spec/readinessGates', value: [{{'conditionType': '{GATE}'}}]}}]"
    );
    let policy = json!({
        "metadata": {"name": POLICY},
        "spec": {
            "matchConstraints": {"resourceRules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}]},
            "reinvocationPolicy": "Never", "failurePolicy": "Fail",
            "mutations": [{"patchType": "JSONPatch", "jsonPatch": {"expression": expression}}],
        },
    });
    let binding = json!({
        "metadata": {"name": POLICY},
        "spec": {"policyName": POLICY, "matchResources": {"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": namespace}}}},
    });
    (policy, binding)
}

async fn make<K>(api: &Api<K>, object: Value) -> Outcome
where
    K: Resource + Clone + std::fmt::Debug + serde::de::DeserializeOwned + serde::Serialize,
{
    api.create(&PostParams::default(), &serde_json::from_value(object).unwrap()).await?;
    Ok(())
}

fn has_proxy(pod: &Pod) -> bool {
    pod.spec.iter().flat_map(|spec| &spec.containers).any(|container| container.name == "mesh-agent")
}

async fn ids<K>(scene: &Scene) -> Result<BTreeMap<String, Option<String>>, SceneError>
where
    K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>
        + Clone
        + std::fmt::Debug
        + serde::de::DeserializeOwned,
{
    Ok(scene.api::<K>().list(&ListParams::default()).await?.iter().map(|one| (one.name_any(), one.uid())).collect())
}

#[tokio::test]
async fn a_network_runs_beside_the_containers_of_a_mesh_and_waits_for_a_load_balancer() -> Outcome {
    let scene = Scene::start("mesh").await?;
    let policies: Api<MutatingAdmissionPolicy> = Api::all(scene.client.clone());
    let bindings: Api<MutatingAdmissionPolicyBinding> = Api::all(scene.client.clone());
    let _ = bindings.delete(POLICY, &DeleteParams::default()).await;
    let _ = policies.delete(POLICY, &DeleteParams::default()).await;
    let (policy, binding) = policy(&scene.namespace);
    make(&policies, policy).await?;
    make(&bindings, binding).await?;
    let limits = json!({"metadata": {"name": "team"}, "spec": {"limits": [
        {"type": "Container", "default": {"cpu": "500m", "memory": "256Mi"}, "defaultRequest": {"cpu": "10m", "memory": "32Mi"}},
    ]}});
    make(&scene.api::<LimitRange>(), limits).await?;
    let container = |name: &str| {
        json!({
            "name": name, "image": "none",
            "securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}},
        })
    };
    let probe = json!({
        "metadata": {"name": "probe"},
        "spec": {
            "securityContext": {"runAsNonRoot": true, "seccompProfile": {"type": "RuntimeDefault"}},
            "initContainers": [container("first")], "containers": [container("second")],
        },
    });
    let (probe, dry_run) =
        (serde_json::from_value(probe).unwrap(), PostParams { dry_run: true, ..PostParams::default() });
    scene
        .wait("the policy counts", 60, || async {
            let pod = scene.api::<Pod>().create(&dry_run, &probe).await?;
            Ok(if has_proxy(&pod) { Ok(()) } else { Err("it does not yet".to_owned()) })
        })
        .await?;

    let mut network = small_network("mesh-1")?;
    let demo = sample("network-demo")?;
    for field in ["genesis", "service"] {
        network["spec"][field] = demo["spec"][field].clone();
    }
    scene.apply(&network).await?;
    // The chain begins without the load balancer.
    scene.wait_height("demo-v0", 3, 120).await?;
    let pods = scene.api::<Pod>();
    let before = ids::<Pod>(&scene).await?;
    assert_eq!(before.len(), 4);
    for name in before.keys() {
        assert!(has_proxy(&pods.get(name).await?), "{name} was made without the mesh");
        let registered = json!({"status": {"conditions": [{"type": GATE, "status": "True"}]}});
        pods.patch_status(name, &PatchParams::default(), &Patch::Strategic(registered)).await?;
    }
    scene.wait_ready("demo", 120).await?;
    let report = scene.transact("demo", 200, 200).await?;
    assert!(report.contains("\"applied\": 200"), "{report}");
    // What was added is no change that somebody has to take back.
    assert_eq!(ids::<Pod>(&scene).await?, before);
    for node in scene.api::<BizraNode>().list(&ListParams::default()).await? {
        let conditions = node.status.clone().unwrap_or_default().conditions;
        assert!(conditions.iter().any(|one| one.type_ == "UpToDate" && one.status == "True"), "{conditions:?}");
    }
    bindings.delete(POLICY, &DeleteParams::default()).await?;
    policies.delete(POLICY, &DeleteParams::default()).await?;
    scene.remove().await
}
