//! Starts etcd, kube-apiserver and kube-controller-manager from `BIZRA_CLUSTER_BIN`, once for all tests.
//!
//! `BIZRA_KUBERNETES` overrides the directory of the Kubernetes programs, to test another version.

use std::{
    path::{Path, PathBuf},
    process::Command,
    sync::{
        OnceLock,
        atomic::{AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};

use bizra_operator::api::definitions;
use k8s_openapi::{
    api::{
        core::v1::Namespace,
        rbac::v1::{ClusterRole, ClusterRoleBinding, Role, RoleBinding},
    },
    apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition,
};
use kube::{
    Api, Client, Config, Resource,
    api::{ObjectMeta, Patch, PatchParams, PostParams},
    config::AuthInfo,
};
use serde::de::DeserializeOwned;
use tonic::codegen::http::Request;

use bizra_test_support::{HANG_TIMEOUT, Process, free_port, named, repository};

const ADMIN_TOKEN: &str = "admin";
/// The bearer token of the operator's service account.
pub const OPERATOR_TOKEN: &str = "operator";
/// The namespace that the operator is installed in.
pub const OPERATOR_NAMESPACE: &str = "bizra-system";

/// A running control plane. Its processes exit with this process, because each is the child of a shell that waits for
/// its standard input to close.
pub struct Cluster {
    port: u16,
    folder: PathBuf,
    guards: Vec<Process>,
}

/// Optional additions to the standard test cluster.
#[derive(Default)]
pub struct Additions {
    /// Bearer tokens and their user names. The users have no permissions until a role is bound to them.
    pub tokens: Vec<(&'static str, &'static str)>,
    /// Writes any required files to the cluster's directory and returns additional API server arguments.
    pub api_server: Option<fn(&Path) -> Vec<String>>,
}

static CLUSTER: OnceLock<Cluster> = OnceLock::new();

/// Returns the shared cluster, which starts on first use.
pub fn cluster() -> &'static Cluster {
    CLUSTER.get_or_init(|| std::thread::spawn(|| Cluster::start(&Additions::default())).join().unwrap())
}

impl Cluster {
    /// Returns a client with all permissions.
    pub fn admin(&self) -> Client {
        Client::try_from(self.config(ADMIN_TOKEN)).unwrap()
    }

    /// Returns a client with exactly the operator's RBAC permissions.
    pub fn operator(&self) -> Client {
        Client::try_from(self.operator_config()).unwrap()
    }

    /// Returns the operator's client configuration.
    pub fn operator_config(&self) -> Config {
        self.config(OPERATOR_TOKEN)
    }

    /// Returns the directory with the logs. It is removed when the cluster stops.
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// Returns a kubeconfig that uses this token.
    pub fn kubeconfig(&self, token: &str) -> String {
        kubeconfig(self.port, token)
    }

    /// Stops the processes and waits until they have exited.
    pub fn stop(self) {
        drop(self.guards);
    }

    /// Returns a client that impersonates this service account.
    pub fn acting_as(&self, user: &str) -> Client {
        let mut config = self.config(ADMIN_TOKEN);
        config.auth_info.impersonate = Some(user.to_owned());
        config.auth_info.impersonate_groups = Some(vec!["system:serviceaccounts".to_owned()]);
        Client::try_from(config).unwrap()
    }

    fn config(&self, token: &str) -> Config {
        let mut config = Config::new(format!("https://127.0.0.1:{}", self.port).parse().unwrap());
        // The server's certificate is self-signed.
        config.default_retry = false;
        config.accept_invalid_certs = true;
        config.auth_info = AuthInfo { token: Some(token.to_owned().into()), ..AuthInfo::default() };
        config
    }

    /// Starts a dedicated cluster. Must not be called from within an async runtime.
    pub fn start(additions: &Additions) -> Self {
        Self::start_with(additions, &[])
    }

    /// Starts a dedicated cluster that also schedules pods, binds volumes, runs Deployments and enforces quotas. The
    /// caller provides hosts and volumes. Must not be called from within an async runtime.
    pub fn start_with_scheduler() -> Self {
        // No controller would remove the taint of a new host.
        let api_server = |_: &Path| vec!["--disable-admission-plugins=TaintNodesByCondition".to_owned()];
        let controllers = "--controllers=persistentvolume-binder-controller,deployment-controller,replicaset-controller,resourcequota-controller";
        let additions = Additions { api_server: Some(api_server), ..Additions::default() };
        let mut cluster = Self::start_with(&additions, &[controllers, "--kube-api-qps=200"]);
        let kubeconfig = format!("--kubeconfig={}/kubeconfig", cluster.folder.display());
        let arguments = [kubeconfig.as_str(), "--leader-elect=false", "--secure-port=0"];
        cluster.guards.push(start_program(&cluster.folder, &kubernetes_programs(), "kube-scheduler", &arguments));
        cluster
    }

    fn start_with(additions: &Additions, controller_arguments: &[&str]) -> Self {
        static STARTED: AtomicUsize = AtomicUsize::new(0);
        let binaries = named("BIZRA_CLUSTER_BIN");
        let kubernetes = kubernetes_programs();
        let number = STARTED.fetch_add(1, Ordering::SeqCst);
        let folder = std::env::temp_dir().join(format!("api-server-{}-{number}", std::process::id()));
        std::fs::create_dir_all(&folder).unwrap();
        let (etcd, etcd_peer, port) = (free_port(), free_port(), free_port());

        let service = format!("system:serviceaccount:{OPERATOR_NAMESPACE}:bizra-operator");
        let mut tokens = format!(
            "{ADMIN_TOKEN},admin,admin,\"system:masters\"\n{OPERATOR_TOKEN},{service},{service},\"system:serviceaccounts\"\n"
        );
        let more = additions.tokens.iter();
        tokens.extend(more.map(|(token, user)| format!("{token},{user},{user},\"system:serviceaccounts\"\n")));
        std::fs::write(folder.join("tokens.csv"), tokens).unwrap();
        let key = rcgen::KeyPair::generate().unwrap();
        std::fs::write(folder.join("service-account.key"), key.serialize_pem()).unwrap();
        std::fs::write(folder.join("service-account.pub"), key.public_key_pem()).unwrap();
        std::fs::write(folder.join("kubeconfig"), kubeconfig(port, ADMIN_TOKEN)).unwrap();

        let mut guards = vec![start_program(
            &folder,
            &binaries,
            "etcd",
            &[
                &format!("--data-dir={}/etcd", folder.display()),
                &format!("--listen-client-urls=http://127.0.0.1:{etcd}"),
                &format!("--advertise-client-urls=http://127.0.0.1:{etcd}"),
                &format!("--listen-peer-urls=http://127.0.0.1:{etcd_peer}"),
                &format!("--initial-advertise-peer-urls=http://127.0.0.1:{etcd_peer}"),
                &format!("--initial-cluster=default=http://127.0.0.1:{etcd_peer}"),
                "--unsafe-no-fsync",
            ],
        )];
        let mut arguments = vec![
            format!("--etcd-servers=http://127.0.0.1:{etcd}"),
            "--bind-address=127.0.0.1".to_owned(),
            "--advertise-address=127.0.0.1".to_owned(),
            format!("--secure-port={port}"),
            format!("--cert-dir={}", folder.display()),
            "--service-cluster-ip-range=10.0.0.0/16".to_owned(),
            format!("--token-auth-file={}/tokens.csv", folder.display()),
            "--authorization-mode=RBAC".to_owned(),
            "--service-account-issuer=https://kubernetes.default.svc".to_owned(),
            format!("--service-account-key-file={}/service-account.pub", folder.display()),
            format!("--service-account-signing-key-file={}/service-account.key", folder.display()),
            // No controller creates the default service accounts in this cluster.
            "--disable-admission-plugins=ServiceAccount".to_owned(),
            "--endpoint-reconciler-type=none".to_owned(),
        ];
        arguments.extend(additions.api_server.map_or_default(|more| more(&folder)));
        let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
        guards.push(start_program(&folder, &kubernetes, "kube-apiserver", &arguments));
        let mut cluster = Self { port, folder, guards };
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(cluster.prepare());
        let folder = cluster.folder.clone();
        let standard: &[&str] = &[
            &format!("--kubeconfig={}/kubeconfig", folder.display()),
            "--leader-elect=false",
            "--bind-address=127.0.0.1",
            &format!("--secure-port={}", free_port()),
            &format!("--cert-dir={}", folder.display()),
            "--controllers=garbage-collector-controller,namespace-controller,persistentvolumeclaim-protection-controller,disruption-controller,horizontal-pod-autoscaler-controller",
            "--horizontal-pod-autoscaler-sync-period=1s",
        ];
        let arguments = [standard, controller_arguments].concat();
        cluster.guards.push(start_program(&folder, &kubernetes, "kube-controller-manager", &arguments));
        cluster
    }

    /// Waits for the API server and installs what `config/default` installs, except the Deployment.
    async fn prepare(&self) {
        let folder = &self.folder;
        let client = self.admin();
        let started = Instant::now();
        // The controller manager exits if the server is not healthy within ten seconds, and it is not restarted.
        while !is_healthy(&client).await {
            assert!(
                started.elapsed() < HANG_TIMEOUT,
                "the API server did not start; see the logs in {}",
                folder.display()
            );
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
        // The system roles are created shortly after the server starts.
        let namespaces: Api<Namespace> = Api::all(client.clone());
        let namespace = Namespace {
            metadata: ObjectMeta { name: Some(OPERATOR_NAMESPACE.to_owned()), ..ObjectMeta::default() },
            ..Namespace::default()
        };
        while namespaces.create(&PostParams::default(), &namespace).await.is_err() {
            assert!(started.elapsed() < HANG_TIMEOUT, "no namespace could be created");
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
        for definition in definitions().unwrap() {
            define(&client, &definition).await;
        }
        for document in std::fs::read_to_string(repository().join("config/operator/rbac.yaml")).unwrap().split("---\n")
        {
            let value: serde_json::Value = serde_yaml_ng::from_str(document).unwrap();
            match value["kind"].as_str().unwrap() {
                "ClusterRole" => create::<ClusterRole>(&Api::all(client.clone()), &value).await,
                "ClusterRoleBinding" => create::<ClusterRoleBinding>(&Api::all(client.clone()), &value).await,
                "Role" => create::<Role>(&Api::namespaced(client.clone(), OPERATOR_NAMESPACE), &value).await,
                "RoleBinding" => {
                    create::<RoleBinding>(&Api::namespaced(client.clone(), OPERATOR_NAMESPACE), &value).await;
                }
                other => panic!("config/operator/rbac.yaml has a {other}"),
            }
        }
    }
}

fn kubernetes_programs() -> PathBuf {
    let other_version = std::env::var_os("BIZRA_KUBERNETES").filter(|directory| !directory.is_empty());
    other_version.map_or_else(|| named("BIZRA_CLUSTER_BIN"), PathBuf::from)
}

async fn is_healthy(client: &Client) -> bool {
    let request = Request::get("/healthz").body(Vec::new()).unwrap();
    client.request_text(request).await.is_ok()
}

async fn create<K>(api: &Api<K>, value: &serde_json::Value)
where
    K: Resource + Clone + DeserializeOwned + serde::Serialize + std::fmt::Debug,
{
    api.create(&PostParams::default(), &serde_json::from_value(value.clone()).unwrap()).await.unwrap();
}

fn kubeconfig(port: u16, token: &str) -> String {
    format!(
        "apiVersion: v1\nkind: Config\ncurrent-context: test\ncontexts: [{{name: test, context: {{cluster: test, user: test}}}}]\nclusters: [{{name: test, cluster: {{server: \"https://127.0.0.1:{port}\", insecure-skip-tls-verify: true}}}}]\nusers: [{{name: test, user: {{token: {token}}}}}]\n"
    )
}

/// Starts the program `name` from the directory `binaries`. Its log is in `folder`, which is removed when it exits.
fn start_program(folder: &Path, binaries: &Path, name: &str, arguments: &[&str]) -> Process {
    let program = binaries.join(name);
    assert!(program.exists(), "{} is missing; run `make test`, which provides it", program.display());
    Process::start_disposable(Command::new(program).args(arguments), &folder.join(format!("{name}.log")), folder)
}

/// Starts a program that uses the cluster, such as another controller. Its log is in a temporary directory.
pub fn start_addon(name: &str, variables: &[(&str, &str)], program: &Path, arguments: &[&str]) -> Process {
    let folder = std::env::temp_dir().join(format!("{name}-{}-{}", std::process::id(), free_port()));
    std::fs::create_dir_all(&folder).unwrap();
    let mut command = Command::new(program);
    command.args(arguments).envs(variables.iter().copied());
    Process::start_disposable(&command, &folder.join(format!("{name}.log")), &folder)
}

/// Applies the CRDs in a directory.
pub async fn define_all(client: &Client, directory: &Path) {
    for file in std::fs::read_dir(directory).unwrap() {
        let path = file.unwrap().path();
        if path.to_string_lossy().ends_with("bizra.io.yaml") {
            define(client, &serde_yaml_ng::from_str(&std::fs::read_to_string(path).unwrap()).unwrap()).await;
        }
    }
}

/// Applies a CRD and waits until it is established.
pub async fn define(client: &Client, definition: &CustomResourceDefinition) {
    let api: Api<CustomResourceDefinition> = Api::all(client.clone());
    let name = definition.metadata.name.clone().unwrap();
    let parameters = PatchParams::apply("test").force();
    let applied = api.patch(&name, &parameters, &Patch::Apply(definition)).await;
    applied.expect("the API server accepts the generated CRDs");
    loop {
        let live = api.get(&name).await.unwrap();
        let conditions = live.status.and_then(|status| status.conditions).unwrap_or_default();
        assert!(
            !conditions.iter().any(|condition| condition.type_ == "NonStructuralSchema"),
            "{name} is not structural: {conditions:?}"
        );
        if conditions.iter().any(|condition| condition.type_ == "Established" && condition.status == "True") {
            break;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}
