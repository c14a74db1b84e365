//! Tests an installation limited to named namespaces: the chart's RBAC permissions are sufficient and apply nowhere
//! else.

use std::{path::Path, process::Command};

use bizra_operator::{
    api::{Network, condition},
    controllers::is_installed,
};
use bizra_test_kubernetes::{cluster::cluster, scenario::Scenario};
use k8s_openapi::api::{
    core::v1::{Namespace, Pod, Secret},
    rbac::v1::{Role, RoleBinding},
};
use kube::{
    Api,
    api::{ListParams, ObjectMeta, PostParams},
};
use serde_json::{Value, json};

pub(crate) const CHART: &str = "../../../charts/bizra-operator";

/// The namespace of the installation.
const OWN: &str = "bizra-scoped";

/// Returns a command for the Helm binary in `BIZRA_HELM`, or else the one that comes with the test cluster.
/// It has no cluster until the caller selects one.
pub(crate) fn helm() -> Command {
    let default = || bizra_test_support::named("BIZRA_CLUSTER_BIN").join("helm").into();
    let mut helm = Command::new(std::env::var_os("BIZRA_HELM").unwrap_or_else(default));
    helm.env("KUBECONFIG", "/dev/null");
    helm
}

/// Runs a command that must succeed, and returns its output.
fn output_of(command: &mut Command) -> String {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

/// Runs Helm against the test cluster, and returns its output.
pub(crate) async fn run_helm(arguments: &[&str]) -> String {
    let mut command = helm();
    command.args(arguments).env("KUBECONFIG", cluster().folder().join("kubeconfig"));
    tokio::task::spawn_blocking(move || output_of(&mut command)).await.unwrap()
}

/// Returns the objects that the chart renders with these values.
fn template(values: &[&str]) -> Vec<Value> {
    rendered(CHART.as_ref(), values)
}

fn rendered(chart: &Path, values: &[&str]) -> Vec<Value> {
    rendered_in(OWN, chart, values)
}

/// Returns the objects of a release named `bizra-operator` in this namespace.
pub(crate) fn rendered_in(namespace: &str, chart: &Path, values: &[&str]) -> Vec<Value> {
    objects_from(
        helm()
            .args(["template", "bizra-operator"])
            .arg(chart)
            .args(["--namespace", namespace])
            .args(values.iter().flat_map(|value| ["--set", value])),
    )
}

/// Runs `helm template`, and returns the objects that it prints.
pub(crate) fn objects_from(template: &mut Command) -> Vec<Value> {
    let text = output_of(template);
    let documents = text.split("\n---").map(|document| serde_yaml_ng::from_str::<Value>(document).unwrap());
    documents.filter(|document| !document.is_null()).collect()
}

pub(crate) fn of_kind<'a>(objects: &'a [Value], kind: &'a str) -> impl Iterator<Item = &'a Value> {
    objects.iter().filter(move |object| object["kind"] == kind)
}

#[test]
fn no_installation_grants_wildcards_privilege_escalation_or_foreign_secrets() {
    const OWNERS: &str = "bizra-operator-owners";
    for (values, cluster_roles, cluster_bindings) in [(vec![], 2, 1), (vec!["watchNamespaces={one,two}"], 0, 0)] {
        let objects = template(&values);
        assert_eq!(of_kind(&objects, "ClusterRole").count(), cluster_roles);
        assert_eq!(of_kind(&objects, "ClusterRoleBinding").count(), cluster_bindings);
        // The chart binds the role for owner keys only in the watched namespaces. Elsewhere, an administrator must bind
        // it.
        let bindings = of_kind(&objects, "ClusterRoleBinding").chain(of_kind(&objects, "RoleBinding"));
        let owners: Vec<&Value> = bindings.filter(|binding| binding["roleRef"]["name"] == OWNERS).collect();
        let places: Vec<_> = owners.iter().filter_map(|binding| binding["metadata"]["namespace"].as_str()).collect();
        assert_eq!(places, if values.is_empty() { vec![] } else { vec!["one", "two"] });
        assert_eq!(owners.len(), places.len(), "the role for owner keys is bound cluster-wide");
        let roles: Vec<&Value> = of_kind(&objects, "ClusterRole").chain(of_kind(&objects, "Role")).collect();
        assert_eq!(roles.len(), if values.is_empty() { 3 } else { 5 });
        for role in roles {
            if role["metadata"]["name"] == OWNERS {
                assert_eq!(role["rules"], json!([{"apiGroups": [""], "resources": ["secrets"], "verbs": ["get"]}]));
                continue;
            }
            let granted = role["rules"].to_string();
            for forbidden in ["*", "escalate", "bind\"", "impersonate", "exec", "attach", "portforward", "proxy"] {
                assert!(!granted.contains(forbidden), "{forbidden} in {granted}");
            }
            let own = role["kind"] == "Role" && role["metadata"]["namespace"] == OWN;
            assert!(own || !granted.contains("secrets"), "secrets outside of the operator's namespace: {granted}");
        }
        assert_eq!(of_kind(&objects, "NetworkPolicy").count(), 1);
    }
    assert_eq!(of_kind(&template(&["networkPolicy.enabled=false"]), "NetworkPolicy").count(), 0);
}

#[test]
fn the_chart_sets_no_user_id_on_a_platform_that_assigns_them() {
    let deployment =
        |values: &[&str]| of_kind(&template(values), "Deployment").next().unwrap()["spec"]["template"]["spec"].clone();
    let pod_ids = |pod: &Value| {
        let variables = pod["containers"][0]["env"].as_array().unwrap().clone();
        variables
            .into_iter()
            .find(|variable| variable["name"] == "BIZRA_POD_IDS")
            .map(|variable| variable["value"].clone())
    };
    let (fixed, platform) = (deployment(&[]), deployment(&["podIds=Platform"]));
    assert_eq!((&fixed["securityContext"]["runAsUser"], pod_ids(&fixed)), (&json!(65532), None));
    assert_eq!(
        (&platform["securityContext"]["runAsUser"], pod_ids(&platform)),
        (&Value::Null, Some(json!("Platform")))
    );
    assert_eq!(fixed["nodeSelector"], json!({"kubernetes.io/os": "linux"}));
}

#[test]
fn the_pods_of_the_chart_and_the_kustomization_opt_out_of_service_meshes() {
    let hash = format!("genesisHash={}", "ab".repeat(32));
    let verification = ["name=demo", "url=s3://ledger/prod", "secretName=bucket", &hash];
    let verification = verification.map(|value| format!("backupVerifications[0].{value}")).join(",");
    let objects = template(&[&verification, "podLabels.team=a", "podAnnotations.team=b"]);
    let operator = &of_kind(&objects, "Deployment").next().unwrap()["spec"]["template"]["metadata"];
    let job = &of_kind(&objects, "CronJob").next().unwrap()["spec"]["jobTemplate"]["spec"]["template"]["metadata"];
    let kustomized: Value =
        serde_yaml_ng::from_str(include_str!("../../../../config/operator/deployment.yaml")).unwrap();

    for pod in [operator, job, &kustomized["spec"]["template"]["metadata"]] {
        assert_eq!(pod["labels"]["sidecar.istio.io/inject"], "false", "{pod}");
        assert_eq!(pod["labels"]["istio.io/dataplane-mode"], "none", "{pod}");
        assert_eq!(pod["annotations"]["linkerd.io/inject"], "disabled", "{pod}");
    }
    assert_eq!(operator["labels"]["team"], "a");
    assert_eq!(operator["annotations"]["team"], "b");
}

#[test]
fn pull_secrets_apply_to_other_namespaces_only_on_request() {
    let defaults = |values: &str| {
        let objects = template(&[values]);
        let pod = &of_kind(&objects, "Deployment").next().unwrap()["spec"]["template"]["spec"];
        let mut variables = pod["containers"][0]["env"].as_array().unwrap().iter();
        let found = variables.find(|variable| variable["name"] == "BIZRA_DEFAULT_IMAGE_PULL_SECRETS");
        found.map(|variable| variable["value"].clone())
    };
    assert_eq!(defaults("imagePullSecrets[0].name=a"), None);
    assert_eq!(defaults("defaultImagePullSecrets[0].name=a,defaultImagePullSecrets[1].name=b"), Some(json!("a,b")));
}

#[test]
fn the_operator_survives_a_drain_and_its_security_contexts_can_be_overridden() {
    let objects = template(&["podSecurityContext.runAsUser=1000", "securityContext.readOnlyRootFilesystem=false"]);
    let deployment = &of_kind(&objects, "Deployment").next().unwrap()["spec"];
    let budget = &of_kind(&objects, "PodDisruptionBudget").next().unwrap()["spec"];
    assert_eq!((&deployment["replicas"], &budget["maxUnavailable"]), (&json!(2), &json!(1)));
    assert_eq!(budget["selector"], deployment["selector"]);
    let pod = &deployment["template"]["spec"];
    assert_eq!(
        (&pod["securityContext"]["runAsUser"], &pod["securityContext"]["runAsNonRoot"]),
        (&json!(1000), &json!(true))
    );
    let container =
        json!({"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}, "readOnlyRootFilesystem": false});
    assert_eq!(pod["containers"][0]["securityContext"], container);
    // `helm upgrade --reuse-values` from an earlier chart has none of the newer values.
    let earlier =
        ["podDisruptionBudget=null", "admissionPolicy=null", "podSecurityContext=null", "securityContext=null"];
    assert_eq!(template(&earlier), template(&[]));
}

/// Collects a `--set` argument with another value than the default for each leaf of the values' schema.
fn other_values(path: &str, schema: &Value, default: &Value, found: &mut Vec<String>) {
    if let Some(properties) = schema["properties"].as_object() {
        for (name, inner) in properties.iter().filter(|(name, _)| *name != "global") {
            other_values(format!("{path}.{name}").trim_start_matches('.'), inner, &default[name], found);
        }
        return;
    }
    let choice = schema["enum"].as_array().and_then(|choices| choices.last()?.as_str());
    let assignment = match (path, schema["type"].as_str()) {
        ("image.digest", _) => format!("=sha256:{}", "0".repeat(64)),
        ("imagePullSecrets" | "defaultImagePullSecrets", _) => "[0].name=other".to_owned(),
        ("ownerSeedRecipients", _) => format!("[0]=age1{}", "q".repeat(58)),
        ("backupVerifications", _) => format!(
            "[0].name=other,{path}[0].url=s3://other,{path}[0].secretName=other,{path}[0].genesisHash={}",
            "a".repeat(64)
        ),
        ("admissionPolicy.actions", _) => "={Warn}".to_owned(),
        ("admissionPolicy.enabled", _) => "=false".to_owned(),
        _ if choice.is_some() => format!("={}", choice.unwrap()),
        (_, Some("boolean")) => format!("={}", default != true),
        (_, Some("string")) => "=other".to_owned(),
        (_, Some("object")) => ".other=other".to_owned(),
        (_, Some("array")) if schema["items"]["type"] == "object" => "[0].other=other".to_owned(),
        (_, Some("array")) => if schema["items"]["type"] == "integer" { "={1}" } else { "={other}" }.to_owned(),
        _ => format!("={}", default.as_u64().unwrap_or(0) + 1),
    };
    found.push(format!("{path}{assignment}"));
}

#[test]
#[ignore = "renders the chart once for each value; make test-all runs it"]
fn every_chart_value_changes_what_is_installed() {
    let read = |file: &str| -> Value {
        serde_yaml_ng::from_slice(&std::fs::read(Path::new(CHART).join(file)).unwrap()).unwrap()
    };
    let mut values = Vec::new();
    other_values("", &read("values.schema.json"), &read("values.yaml"), &mut values);
    assert!(values.len() > 40, "{values:?}");
    let everything = ["metrics.mode=Enabled", "admissionPolicy.enabled=true"];
    let unchanged = template(&everything);
    values.retain(|value| template(&[everything[0], everything[1], value]) == unchanged);
    assert_eq!(values, ["metrics.serviceMonitor.enabled=true"], "only this value is implied by metrics.mode");
}

#[test]
fn prometheus_objects_are_rendered_only_when_enabled_and_have_the_configured_labels() {
    const KINDS: [&str; 3] = ["PodMonitor", "PrometheusRule", "ServiceMonitor"];
    let monitoring_objects = |values: &[&str]| -> Vec<Value> {
        template(values).into_iter().filter(|object| KINDS.iter().any(|kind| object["kind"] == *kind)).collect()
    };
    assert_eq!(monitoring_objects(&[]), [] as [Value; 0], "the cluster lacks the Prometheus CRDs");
    let objects = monitoring_objects(&[
        "metrics.mode=Enabled",
        "metrics.labels.release=kps",
        "metrics.docsUrl=https://docs.example.com/",
    ]);
    assert_eq!(objects.len(), KINDS.len() + 1, "nodes and gateways each have a PodMonitor");
    assert!(objects.iter().all(|object| object["metadata"]["labels"]["release"] == "kps"), "{objects:?}");
    let rules = of_kind(&objects, "PrometheusRule").next().unwrap().to_string();
    assert!(rules.contains("https://docs.example.com/runbooks/chain-halted.md") && rules.contains("vector(0.0316)"));
    // The older setting, which predates node monitoring, still works.
    assert_eq!(monitoring_objects(&["metrics.serviceMonitor.enabled=true", "metrics.mode=Disabled"]).len(), 1);
}

#[test]
fn release_artifacts_name_the_image_and_need_no_editing() {
    const VERSION: &str = env!("CARGO_PKG_VERSION");
    let out = tempfile::tempdir().unwrap();
    let image = format!("registry.example.com/bizra@sha256:{}", "0123456789abcdef".repeat(4));
    let release = |image: &str, version: &str| {
        let mut release = Command::new("../../../scripts/release.sh");
        release.env("IMAGE", image).env("VERSION", version).env("OUT", out.path()).env("PARTS", "no");
        release.env("DOWNLOADS", "https://example.com/files/");
        release.env("PROGRAMS", bizra_test_support::program("kubectl-bizra").parent().unwrap());
        release.output().unwrap()
    };
    let refused = release("registry.example.com/bizra:latest", VERSION);
    assert!(!refused.status.success() && String::from_utf8_lossy(&refused.stderr).contains("by its digest"));
    let refused = release(&image, "0.0.1");
    assert!(!refused.status.success() && String::from_utf8_lossy(&refused.stderr).contains("the programs report"));
    let done = release(&image, VERSION);
    assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
    let manifest = std::fs::read_to_string(out.path().join("install.yaml")).unwrap();
    assert_eq!(manifest.matches(&image).count(), 1);
    assert!(!manifest.contains("BIZRA_DEFAULT_NODE_IMAGE"), "nodes must follow the operator's image");
    let chart = out.path().join(format!("bizra-operator-{VERSION}.tgz"));
    let objects = rendered(&chart, &[]);
    let pod = &of_kind(&objects, "Deployment").next().unwrap()["spec"]["template"]["spec"]["containers"][0];
    assert_eq!(pod["image"], json!(image));
    assert_eq!(of_kind(&objects, "CustomResourceDefinition").count(), 4);
    let sums = Command::new("sha256sum").args(["--check", "SHA256SUMS"]).current_dir(out.path()).output().unwrap();
    assert!(sums.status.success());

    let krew = std::fs::read_to_string(out.path().join("krew.yaml")).unwrap();
    let krew: Value = serde_yaml_ng::from_str(&krew).unwrap();
    let platform = &krew["spec"]["platforms"][0];
    let archive = platform["uri"].as_str().unwrap().strip_prefix("https://example.com/files/").unwrap();
    let sums = std::fs::read_to_string(out.path().join("SHA256SUMS")).unwrap();
    assert!(sums.contains(&format!("{}  {archive}", platform["sha256"].as_str().unwrap())), "{krew}");
    for program in ["kubectl-bizra", "bizra-node"] {
        let file = archive.replace("kubectl-bizra", program);
        let unpacked = Command::new("tar").args(["--extract", "--file", &file]).current_dir(out.path()).status();
        assert!(unpacked.unwrap().success());
        let output = Command::new(out.path().join(program)).arg("--version").output().unwrap();
        assert!(output.status.success() && String::from_utf8_lossy(&output.stdout).contains(VERSION), "{output:?}");
    }
    let page = std::fs::read_to_string(out.path().join("kubectl-bizra.1")).unwrap();
    assert!(page.contains("doctor"), "{page}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_chart_installs_under_any_name_alongside_other_releases() {
    // The CRDs already exist and belong to no release.
    let _scenario = Scenario::new("releases").await;
    let notes = run_helm(&["install", "one", CHART, "--namespace", "releases"]).await;
    assert!(notes.contains("were there before this release"), "{notes}");
    // Install the same name in another namespace, and another name in the same namespace.
    run_helm(&["install", "one", CHART, "--namespace", "releases-two", "--create-namespace"]).await;
    let values = "--set=watchNamespaces={releases},metrics.mode=Disabled,metrics.labels.release=kps";
    // Values that are reused from ea1cc75 have no dashboards.
    let more = format!("--set=metrics.dashboards=null,image.tag=v3,image.digest=sha256:{}", "0".repeat(64));
    let notes = run_helm(&["install", "two", CHART, "--namespace", "releases", values, &more]).await;
    assert!(notes.contains("image.tag has no effect"), "{notes}");
    assert!(notes.contains("values under metrics have no effect"), "{notes}");
    run_helm(&["upgrade", "one", CHART, "--namespace", "releases-two"]).await;
    for (release, namespace) in [("one", "releases-two"), ("two", "releases"), ("one", "releases")] {
        run_helm(&["uninstall", release, "--namespace", namespace]).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_operator_with_permissions_in_one_namespace_runs_a_network_only_there() {
    let scenario = Scenario::new("scoped").await;
    let other = Scenario::new("scoped-other").await;
    let _simulation = scenario.simulation();
    let namespace = Namespace {
        metadata: ObjectMeta { name: Some(OWN.to_owned()), ..ObjectMeta::default() },
        ..Namespace::default()
    };
    Api::<Namespace>::all(scenario.admin.clone()).create(&PostParams::default(), &namespace).await.unwrap();
    let values = format!("watchNamespaces={{{}}}", scenario.namespace);
    let objects = tokio::task::spawn_blocking(move || template(&[&values])).await.unwrap();
    for object in of_kind(&objects, "Role") {
        let api = Api::<Role>::namespaced(scenario.admin.clone(), object["metadata"]["namespace"].as_str().unwrap());
        api.create(&PostParams::default(), &serde_json::from_value(object.clone()).unwrap()).await.unwrap();
    }
    for object in of_kind(&objects, "RoleBinding") {
        let namespace = object["metadata"]["namespace"].as_str().unwrap();
        let api = Api::<RoleBinding>::namespaced(scenario.admin.clone(), namespace);
        api.create(&PostParams::default(), &serde_json::from_value(object.clone()).unwrap()).await.unwrap();
    }

    let client = cluster().acting_as(&format!("system:serviceaccount:{OWN}:bizra-operator"));
    assert!(is_installed::<Network>(&client, std::slice::from_ref(&scenario.namespace)).await);
    assert!(!is_installed::<Network>(&client, &[]).await, "the operator has cluster-wide permissions");
    for namespace in [&scenario.namespace, &other.namespace] {
        let secrets = Api::<Secret>::namespaced(client.clone(), namespace);
        assert!(secrets.list(&ListParams::default()).await.is_err(), "secrets of {namespace}");
    }
    assert!(Api::<Pod>::namespaced(client.clone(), &other.namespace).list(&ListParams::default()).await.is_err());

    let mut launcher = scenario.launcher();
    OWN.clone_into(&mut launcher.settings.operator_namespace);
    let _operator = launcher.start(client);
    scenario.create_network("demo", json!({"chainId": "demo-1"})).await;
    other.create_network("demo", json!({"chainId": "demo-1"})).await;
    scenario.wait_for_condition("demo", condition::READY, "True", None).await;
    let untouched = other.api::<Network>().get("demo").await.unwrap();
    assert_eq!(untouched.status.map(|status| status.observed_generation), Some(-1), "an unwatched Network changed");
}
