//! A dedicated namespace for one test, with helpers to apply a Network, wait for conditions and clean up.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, anyhow};
use bizra_operator::api::{BizraNode, Network, NodePool};
use bizra_plugin::{fetch::query_health, health::NetworkHealth};
use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::core::v1::{ConfigMap, Namespace, PersistentVolumeClaim, Pod};
use kube::api::{Api, DeleteParams, ListParams, ObjectMeta, Patch, PatchParams, PostParams};
use kube::{Client, Resource, ResourceExt as _};
use serde_json::json;

/// How often a condition is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The limit for a wait that takes at most this many seconds on an idle machine. It only detects a hang.
pub fn hang_limit(seconds: u64) -> Duration {
    Duration::from_secs(seconds * 4)
}

/// The error of a wait that has reached the [`hang_limit`] of `seconds`.
pub(crate) fn timeout_error(what: &str, seconds: u64, seen: &str) -> anyhow::Error {
    anyhow!("timed out after {} s waiting until {what}; last seen: {seen}", hang_limit(seconds).as_secs())
}

/// Label on a scenario's namespace that holds the ID of the process that created it.
const PROCESS: &str = "bizra.io/test-process";

/// A test's dedicated namespace.
pub struct Scenario {
    /// The Kubernetes client.
    pub client: Client,
    /// The namespace.
    pub namespace: String,
}

impl Scenario {
    /// Creates a namespace with the restricted Pod Security level, after deleting any that an interrupted test left
    /// under the same name.
    pub async fn start(name: &str) -> Result<Self> {
        Self::start_with(crate::kubeconfig::client().await?, name).await
    }

    /// Like [`Self::start`], in the cluster of this client.
    pub async fn start_with(client: Client, name: &str) -> Result<Self> {
        let scenario = Self { client, namespace: format!("e2e-{name}") };
        scenario.remove().await?;
        scenario.remove_failed().await?;
        let namespace = Namespace {
            metadata: ObjectMeta {
                name: Some(scenario.namespace.clone()),
                labels: Some(
                    [
                        ("pod-security.kubernetes.io/enforce".to_owned(), "restricted".to_owned()),
                        (PROCESS.to_owned(), std::process::id().to_string()),
                    ]
                    .into(),
                ),
                ..ObjectMeta::default()
            },
            ..Namespace::default()
        };
        Api::<Namespace>::all(scenario.client.clone()).create(&PostParams::default(), &namespace).await?;
        Ok(scenario)
    }

    /// Deletes the namespaces that failed tests of earlier processes left behind, because their networks would compete
    /// for CPU.
    async fn remove_failed(&self) -> Result<()> {
        let namespaces = Api::<Namespace>::all(self.client.clone());
        let others = format!("{PROCESS},{PROCESS}!={}", std::process::id());
        for left in namespaces.list(&ListParams::default().labels(&others)).await? {
            // Do not wait for the deletion.
            let _ = namespaces.delete(&left.name_any(), &DeleteParams::default()).await;
        }
        Ok(())
    }

    /// Removes the namespace and waits until it is gone.
    pub async fn remove(&self) -> Result<()> {
        let namespaces = Api::<Namespace>::all(self.client.clone());
        match namespaces.delete(&self.namespace, &DeleteParams::default()).await {
            Ok(_) => {}
            Err(kube::Error::Api(status)) if status.code == 404 => return Ok(()),
            Err(error) => return Err(error.into()),
        }
        self.wait("the namespace is gone", 120, || async {
            Ok(match namespaces.get_opt(&self.namespace).await? {
                None => Ok(()),
                Some(left) => Err(format!("{:?}", left.status)),
            })
        })
        .await
    }

    /// Objects of one kind in the namespace.
    pub fn api<K>(&self) -> Api<K>
    where
        K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>,
    {
        Api::namespaced(self.client.clone(), &self.namespace)
    }

    /// Applies a manifest strictly, as `kubectl apply --server-side` does.
    pub async fn apply(&self, network: &serde_json::Value) -> Result<Network, kube::Error> {
        let name = network.pointer("/metadata/name").and_then(|name| name.as_str()).unwrap_or("demo");
        let parameters = PatchParams { field_manager: Some("e2e".to_owned()), force: true, ..PatchParams::default() }
            .validation_strict();
        self.api::<Network>().patch(name, &parameters, &Patch::Apply(network)).await
    }

    /// Polls `check` until it succeeds, at most for the [`hang_limit`] of `seconds`. A failing `check` describes what
    /// it observed.
    pub async fn wait<F, L>(&self, what: &str, seconds: u64, check: F) -> Result<()>
    where
        F: Fn() -> L,
        L: Future<Output = Result<Result<(), String>>>,
    {
        let deadline = Instant::now() + hang_limit(seconds);
        loop {
            let seen = match check().await {
                Ok(Ok(())) => return Ok(()),
                Ok(Err(seen)) => seen,
                Err(error) => format!("{error:#}"),
            };
            if Instant::now() >= deadline {
                return Err(timeout_error(what, seconds, &seen));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Waits until the Network is Ready for its current generation.
    pub async fn wait_ready(&self, network: &str, seconds: u64) -> Result<()> {
        self.wait(&format!("network {network} is ready"), seconds, || async {
            let network = self.api::<Network>().get(network).await?;
            let generation = network.metadata.generation;
            let status = network.status.unwrap_or_default();
            let current = Some(status.observed_generation) == generation;
            let ready = status.conditions.iter().any(|c| c.type_ == "Ready" && c.status == "True");
            Ok(if current && ready { Ok(()) } else { Err(format!("{status:?}")) })
        })
        .await
    }

    /// Waits until a condition of the Network is true with this reason, and returns its message.
    pub async fn wait_condition(&self, network: &str, type_: &str, reason: &str, seconds: u64) -> Result<String> {
        let api = self.api::<Network>();
        let find = |network: &Network| {
            let conditions = network.status.as_ref().map_or_default(|status| status.conditions.clone());
            conditions.into_iter().find(|c| c.type_ == type_ && c.status == "True" && c.reason == reason)
        };
        self.wait(&format!("network {network} has {type_}/{reason}"), seconds, || async {
            let network = api.get(network).await?;
            Ok(find(&network).map(|_| ()).ok_or_else(|| format!("{:?}", network.status)))
        })
        .await?;
        let network = api.get(network).await?;
        Ok(find(&network).map_or_default(|condition| condition.message))
    }

    /// Applies the pool `readers` of small full nodes for the network `demo`. `settings` overrides fields of its spec.
    pub async fn apply_readers(&self, settings: serde_json::Value) -> Result<()> {
        let mut pool = sample("nodepool-readers")?;
        pool["metadata"]["name"] = "readers".into();
        pool["spec"]["networkRef"]["name"] = "demo".into();
        let network = small_network("")?;
        for field in ["storage", "resources"] {
            pool["spec"][field] = network["spec"][field].clone();
        }
        for (field, value) in settings.as_object().into_iter().flatten() {
            pool["spec"][field] = value.clone();
        }
        let parameters = PatchParams::apply("e2e").force().validation_strict();
        self.api::<NodePool>().patch("readers", &parameters, &Patch::Apply(&pool)).await?;
        Ok(())
    }

    /// Returns what `kubectl bizra status` reports for the network `demo`.
    pub async fn health(&self) -> Result<NetworkHealth> {
        let mut networks = query_health(&self.client, Some(&self.namespace), Some("demo")).await?;
        Ok(networks.remove(0))
    }

    /// Names of all objects of a kind.
    pub async fn names<K>(&self) -> Result<Vec<String>>
    where
        K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>
            + Clone
            + std::fmt::Debug
            + serde::de::DeserializeOwned,
    {
        let list = self.api::<K>().list(&ListParams::default()).await?;
        let mut names: Vec<String> = list.iter().map(kube::ResourceExt::name_any).collect();
        names.sort();
        Ok(names)
    }

    /// Deletes the Network and waits until it, its nodes and its pods are gone.
    pub async fn wait_deleted(&self, network: &str) -> Result<()> {
        self.api::<Network>().delete(network, &DeleteParams::default()).await?;
        self.wait("nodes, pods and the network are gone", 90, || async {
            let networks = self.names::<Network>().await?;
            let nodes = self.names::<BizraNode>().await?;
            let pods = self.names::<Pod>().await?;
            let left = [networks, nodes, pods].concat();
            Ok(if left.is_empty() { Ok(()) } else { Err(left.join(", ")) })
        })
        .await
    }

    /// Returns the PVCs and the genesis, which outlive a Network.
    pub async fn retained(&self) -> Result<(Vec<String>, Option<ConfigMap>)> {
        let claims = self.names::<PersistentVolumeClaim>().await?;
        let maps = self.api::<ConfigMap>().list(&ListParams::default()).await?;
        Ok((claims, maps.into_iter().find(|map| map.name_any().ends_with("-genesis"))))
    }
}

/// Resolves a path relative to the repository root.
pub fn from_root(path: &str) -> PathBuf {
    bizra_test_support::repository().join(path)
}

/// The first object of a sample of `config/samples/`, as JSON.
pub fn sample(name: &str) -> Result<serde_json::Value> {
    let path = from_root(&format!("config/samples/{name}.yaml"));
    let text = std::fs::read_to_string(&path).with_context(|| path.display().to_string())?;
    let first = text.split("\n---\n").next().unwrap_or_default();
    serde_yaml_ng::from_str(first).with_context(|| path.display().to_string())
}

/// The smallest sample with settings that make tests cheap.
pub fn small_network(chain_id: &str) -> Result<serde_json::Value> {
    let mut network = sample("network-smallest")?;
    network["metadata"]["name"] = json!("demo");
    network["spec"]["chainId"] = json!(chain_id);
    network["spec"]["storage"] = json!({ "size": "1Gi" });
    network["spec"]["updateSoakSeconds"] = json!(5);
    network["spec"]["resources"] = json!({ "requests": { "cpu": "50m" }, "limits": { "memory": "512Mi" } });
    Ok(network)
}
