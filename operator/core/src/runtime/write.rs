//! Single writes to the API server. Each write is safe to repeat or to lose: names are deterministic, a repeated create
//! fails with `AlreadyExists`, and deletes and patches carry the UID and version of the observed object.

use std::fmt::Debug;

use k8s_openapi::{
    api::core::v1::{Pod, ResourceQuota},
    apimachinery::pkg::apis::meta::v1::OwnerReference,
    serde::de::DeserializeOwned,
};
use kube::{
    Api, Client, Resource, ResourceExt,
    api::{
        ApiResource, DeleteParams, DynamicObject, ListParams, Patch, PatchParams, PostParams, Preconditions,
        PropagationPolicy,
    },
    core::Status,
};
use serde::Serialize;
use serde_json::{Value, json};

use super::{
    cache::{ObjectKey, PendingWrite},
    compare::covers,
    quota,
    stamp::{APPLIED, MANAGED_BY, MANAGER, short_hash},
};
use crate::planted::{self, Bug};

/// Identifies an object.
#[derive(Clone, Debug, PartialEq)]
pub struct Target {
    resource: ApiResource,
    namespace: String,
    name: String,
}

impl Target {
    /// Identifies `object`.
    pub fn of<K: Resource<DynamicType = ()>>(object: &K) -> Self {
        Self {
            resource: ApiResource::erase::<K>(&()),
            namespace: object.namespace().unwrap_or_default(),
            name: object.name_any(),
        }
    }

    /// Kind and name, for messages.
    pub fn describe(&self) -> String {
        format!("{} {}/{}", self.resource.kind, self.namespace, self.name)
    }

    /// Kind of the object.
    pub fn kind(&self) -> &str {
        &self.resource.kind
    }

    /// Name of the object.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Namespace and name.
    pub fn key(&self) -> ObjectKey {
        (self.namespace.clone(), self.name.clone())
    }

    fn api(&self, client: &Client) -> Api<DynamicObject> {
        Api::namespaced_with(client.clone(), &self.namespace, &self.resource)
    }
}

/// An object to be written.
#[derive(Clone, Debug, PartialEq)]
pub struct Manifest {
    /// The object to write to.
    pub target: Target,
    /// The whole object.
    pub body: Value,
}

impl Manifest {
    /// Turns a typed object into a manifest.
    pub fn of<K: Resource<DynamicType = ()> + Serialize>(object: &K) -> Result<Self, serde_json::Error> {
        let target = Target::of(object);
        let mut body = serde_json::to_value(object)?;
        body["apiVersion"] = json!(target.resource.api_version);
        body["kind"] = json!(target.resource.kind);
        Ok(Self { target, body })
    }

    /// Annotates the manifest with its own hash, so that the removal of a field is also detected.
    #[must_use]
    pub fn stamped(mut self) -> Self {
        let hash = short_hash(self.body.to_string().as_bytes());
        self.body["metadata"]["annotations"][APPLIED] = json!(hash);
        self
    }
}

/// One write.
#[derive(Clone, Debug, PartialEq)]
pub enum Write {
    /// Server-side apply with force: the object is ours.
    Apply(Manifest),
    /// Creates the object. An existing object is left unchanged.
    Create(Manifest),
    /// Replaces the status of an object that must still have the manifest's version.
    Status(Manifest),
    /// JSON merge patch of an object that must still have this UID and, if given, this version.
    Merge {
        /// What to patch.
        target: Target,
        /// The patch, without preconditions.
        patch: Value,
        /// UID that the object must have.
        uid: String,
        /// Version the object must have.
        resource_version: Option<String>,
    },
    /// Deletes the object with this UID and version, and then its dependents. A Deployment remains until its pods are
    /// gone.
    Delete {
        /// What to delete.
        target: Target,
        /// UID that the object must have.
        uid: String,
        /// Version the object must have.
        resource_version: Option<String>,
    },
    /// Evicts the pod with this UID and, if given, this version, subject to its disruption budget.
    Evict {
        /// The pod.
        target: Target,
        /// UID that the pod must have.
        uid: String,
        /// Version it must have.
        resource_version: Option<String>,
    },
}

impl Write {
    /// The verb and target, for logs.
    pub fn describe(&self) -> String {
        match self {
            Self::Apply(manifest) => format!("apply {}", manifest.target.describe()),
            Self::Create(manifest) => format!("create {}", manifest.target.describe()),
            Self::Status(manifest) => format!("update the status of {}", manifest.target.describe()),
            Self::Merge { target, .. } => format!("patch {}", target.describe()),
            Self::Delete { target, .. } => format!("delete {}", target.describe()),
            Self::Evict { target, .. } => format!("evict {}", target.describe()),
        }
    }

    /// The verb, for metrics.
    pub fn verb(&self) -> &'static str {
        match self {
            Self::Apply(_) => "apply",
            Self::Create(_) => "create",
            Self::Status(_) => "update",
            Self::Merge { .. } => "patch",
            Self::Delete { .. } => "delete",
            Self::Evict { .. } => "evict",
        }
    }

    /// The object that is written.
    pub fn target(&self) -> &Target {
        match self {
            Self::Apply(manifest) | Self::Create(manifest) | Self::Status(manifest) => &manifest.target,
            Self::Merge { target, .. } | Self::Delete { target, .. } | Self::Evict { target, .. } => target,
        }
    }

    /// True if the write expands a volume.
    pub fn grows_a_volume(&self) -> bool {
        let Self::Merge { target, patch, .. } = self else { return false };
        target.kind() == "PersistentVolumeClaim" && patch.pointer("/spec/resources/requests/storage").is_some()
    }

    /// True if the write gives an object a new owner.
    pub fn adopts(&self) -> bool {
        matches!(self, Self::Merge { patch, .. } if patch.pointer("/metadata/ownerReferences").is_some())
    }

    /// True if the write creates an object of this kind.
    pub fn creates(&self, kind: &str) -> bool {
        matches!(self, Self::Create(manifest) if manifest.target.kind() == kind)
    }

    /// True for a deletion or an eviction.
    pub fn removes(&self) -> bool {
        matches!(self, Self::Delete { .. } | Self::Evict { .. })
    }

    /// Deletes `object` as it was observed.
    pub fn delete<K: Resource<DynamicType = ()>>(object: &K) -> Self {
        Self::Delete {
            target: Target::of(object),
            uid: object.uid().unwrap_or_default(),
            resource_version: object.resource_version(),
        }
    }

    /// Evicts `pod`. Only the UID is a precondition, because the kubelet updates the status constantly.
    pub fn evict(pod: &Pod) -> Self {
        Self::Evict { target: Target::of(pod), uid: pod.uid().unwrap_or_default(), resource_version: None }
    }

    /// Evicts `pod` only as it was observed.
    pub fn evict_unchanged(pod: &Pod) -> Self {
        Self::Evict {
            target: Target::of(pod),
            uid: pod.uid().unwrap_or_default(),
            resource_version: pod.resource_version(),
        }
    }

    /// Patches a pod. Only the UID is a precondition, because the kubelet updates the status constantly.
    pub fn merge_pod(pod: &Pod, patch: Value) -> Self {
        Self::Merge { target: Target::of(pod), patch, uid: pod.uid().unwrap_or_default(), resource_version: None }
    }

    /// Adds an owner to `object` as it was observed. The tool that restored the object manages its fields, so an apply
    /// could never remove one. The write therefore resets the field managers, and removes the stamp so that the next
    /// apply claims the fields.
    pub fn adopt<K: Resource<DynamicType = ()>>(object: &K, owner: OwnerReference) -> Self {
        let others = object.owner_references().iter().filter(|other| other.uid != owner.uid).cloned();
        let mut owners: Vec<OwnerReference> = others.collect();
        owners.push(owner);
        let manager = json!({
            "manager": MANAGER, "operation": "Apply", "apiVersion": K::api_version(&()), "fieldsType": "FieldsV1",
            "fieldsV1": {"f:metadata": {"f:labels": {format!("f:{}", MANAGED_BY): {}}}},
        });
        let metadata = json!({"ownerReferences": owners, "managedFields": [manager], "annotations": {APPLIED: null}});
        Self::merge(object, json!({"metadata": metadata}))
    }

    /// Patches `object` as it was observed.
    pub fn merge<K: Resource<DynamicType = ()>>(object: &K, patch: Value) -> Self {
        Self::Merge {
            target: Target::of(object),
            patch,
            uid: object.uid().unwrap_or_default(),
            resource_version: object.resource_version(),
        }
    }
}

/// The outcome of a write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WriteOutcome {
    /// The object was written.
    Written,
    /// Another writer was first, or the object was deleted or replaced. The caller must observe again.
    Superseded,
    /// The disruption budget blocks the eviction, or the storage class does not allow the expansion. Holds the API
    /// server's message.
    Refused(String),
}

/// The outcome of a write, and the change that the cache must see before it is used for planning again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Done {
    /// The outcome.
    pub outcome: WriteOutcome,
    /// The pending write for the cache of this kind.
    pub pending_write: PendingWrite,
}

/// A write failed.
#[derive(Debug, thiserror::Error)]
pub enum WriteError {
    /// The API server rejected the write or was unreachable.
    #[error("failed to {what}: {}", explain(.source))]
    Api {
        /// The attempted write.
        what: String,
        /// Why it failed.
        #[source]
        source: kube::Error,
    },
    /// The dry run of a pod's replacement failed.
    #[error("the pod is kept, because its replacement cannot be created: {}", explain(.0))]
    Replacement(#[source] kube::Error),
}

/// The API server's message, without the dump of its response that kube adds.
fn explain(error: &kube::Error) -> String {
    match error {
        kube::Error::Api(status) => status.message.clone(),
        other => other.to_string(),
    }
}

impl WriteError {
    /// True if the same write will be rejected until the write or a rule of the API server changes. A terminating
    /// namespace rejects all writes but needs no manual action, so it does not count.
    pub fn is_refusal(&self) -> bool {
        let (Self::Api { source, .. } | Self::Replacement(source)) = self;
        let kube::Error::Api(status) = source else { return false };
        let mut causes = status.details.iter().flat_map(|details| &details.causes);
        let is_terminating = causes.any(|cause| cause.reason == "NamespaceTerminating");
        // For some seconds after a CRD is installed, the admission of owner references does not know its kind.
        let is_kind_unknown = status.message.contains("cannot find RESTMapping");

        matches!(status.code, 400 | 403 | 422) && !is_terminating && !is_kind_unknown
    }
}

/// Executes one write. After a failure the object's state is unknown, so the cache must record [`PendingWrite::Unknown`].
pub async fn execute(client: &Client, write: &Write) -> Result<Done, WriteError> {
    let written = |object: DynamicObject| match object.metadata.resource_version {
        Some(version) => PendingWrite::Version { version, is_report: false },
        None => PendingWrite::Unknown,
    };
    let object = |manifest: &Manifest| {
        serde_json::from_value::<DynamicObject>(manifest.body.clone())
            .map_err(|error| WriteError::Api { what: write.describe(), source: kube::Error::SerdeError(error) })
    };

    let result = match write {
        Write::Apply(manifest) => {
            let parameters = PatchParams::apply(MANAGER).force();
            let api = manifest.target.api(client);
            api.patch(&manifest.target.name, &parameters, &Patch::Apply(&manifest.body)).await.map(written)
        }
        Write::Create(manifest) => {
            let parameters = PostParams { field_manager: Some(MANAGER.to_owned()), ..PostParams::default() };
            manifest.target.api(client).create(&parameters, &object(manifest)?).await.map(written)
        }
        Write::Status(manifest) => {
            let api = manifest.target.api(client);
            api.replace_status(&manifest.target.name, &PostParams::default(), &object(manifest)?).await.map(written)
        }
        Write::Merge { target, patch, uid, resource_version } => {
            let mut patch = patch.clone();
            patch["metadata"]["uid"] = json!(uid);
            if let Some(version) = resource_version {
                patch["metadata"]["resourceVersion"] = json!(version);
            }
            let parameters = PatchParams { field_manager: Some(MANAGER.to_owned()), ..PatchParams::default() };
            target.api(client).patch(&target.name, &parameters, &Patch::Merge(&patch)).await.map(written)
        }
        Write::Delete { target, uid, resource_version } => {
            let awaits = target.kind() == "Deployment";
            let parameters = DeleteParams {
                propagation_policy: Some(if awaits {
                    PropagationPolicy::Foreground
                } else {
                    PropagationPolicy::Background
                }),
                preconditions: (!planted::is(Bug::DeletionUnbound))
                    .then(|| Preconditions { uid: Some(uid.clone()), resource_version: resource_version.clone() }),
                ..DeleteParams::default()
            };
            target.api(client).delete(&target.name, &parameters).await.map(|_| PendingWrite::End { uid: uid.clone() })
        }
        Write::Evict { target, uid, resource_version } => {
            let mut preconditions = if planted::is(Bug::EvictionUnbound) { json!({}) } else { json!({"uid": uid}) };
            if let Some(version) = resource_version {
                preconditions["resourceVersion"] = json!(version);
            }
            // `Api::evict` sends `delete_options`, which the API server does not recognize, so it would lose the
            // preconditions.
            let eviction = json!({
                "apiVersion": "policy/v1",
                "kind": "Eviction",
                "metadata": {"name": target.name, "namespace": target.namespace},
                "deleteOptions": {"preconditions": preconditions},
            });
            let pods: Api<Pod> = Api::namespaced(client.clone(), &target.namespace);
            let parameters = PostParams::default();
            let evicted = pods.create_subresource::<Value, Value>("eviction", &target.name, &parameters, &eviction);
            evicted.await.map(|_| PendingWrite::End { uid: uid.clone() })
        }
    };

    classify(write, result)
}

/// Distinguishes the rejections that a plan expects from failures.
fn classify(write: &Write, result: Result<PendingWrite, kube::Error>) -> Result<Done, WriteError> {
    // Another writer was first, so the object must be read again.
    let superseded = Ok(Done { outcome: WriteOutcome::Superseded, pending_write: PendingWrite::Unknown });
    match result {
        Ok(pending_write) => Ok(Done { outcome: WriteOutcome::Written, pending_write }),
        // 429 may also be an overloaded API server, and 500 is returned if two budgets cover the pod; either way the
        // eviction is tried again later.
        Err(kube::Error::Api(status)) if matches!(status.code, 429 | 500) && matches!(write, Write::Evict { .. }) => {
            Ok(Done {
                outcome: WriteOutcome::Refused(rejection_message(&status)),
                pending_write: PendingWrite::Unknown,
            })
        }
        // No other patch of a PVC can be forbidden, so its storage class does not allow expansion.
        Err(kube::Error::Api(status)) if matches!(status.code, 403 | 422) && write.grows_a_volume() => Ok(Done {
            outcome: WriteOutcome::Refused(rejection_message(&status)),
            pending_write: PendingWrite::Unknown,
        }),
        // 409 is a conflict or `AlreadyExists`. A 404 is what a delete wanted, and a patch must observe again.
        Err(kube::Error::Api(status)) if status.code == 409 => superseded,
        Err(kube::Error::Api(status)) if status.code == 404 && is_on_existing(write) => superseded,
        Err(source) => Err(WriteError::Api { what: write.describe(), source }),
    }
}

/// Checks with a dry run that the API server would accept this pod once the existing pod with its name is gone.
pub async fn check_replacement(client: &Client, pod: &Pod) -> Result<(), WriteError> {
    let pods: Api<Pod> = Api::namespaced(client.clone(), &pod.namespace().unwrap_or_default());
    let Err(error) = pods.create(&PostParams { dry_run: true, ..PostParams::default() }, pod).await else {
        return Ok(());
    };
    let is_accepted = match &error {
        // The name is checked after validation and admission.
        kube::Error::Api(status) if status.code == 409 => true,
        kube::Error::Api(status) if status.code == 403 => {
            let fits = Box::pin(fits_quotas(client, pod, &status.message)).await;
            fits.inspect_err(|error| tracing::warn!(%error, "the pod is kept: cannot check the quotas"))
                .unwrap_or(false)
        }
        _ => false,
    };
    if is_accepted { Ok(()) } else { Err(WriteError::Replacement(error)) }
}

/// True if the pod was rejected only because a quota still counts the existing pod, whose resources are not cached.
async fn fits_quotas(client: &Client, pod: &Pod, rejection: &str) -> Result<bool, kube::Error> {
    let namespace = pod.namespace().unwrap_or_default();
    let quotas = Api::<ResourceQuota>::namespaced(client.clone(), &namespace).list(&ListParams::default()).await?;
    let existing = Api::<Pod>::namespaced(client.clone(), &namespace).get(&pod.name_any()).await?;
    Ok(quota::admits_replacement(&quotas.items, rejection, &existing, pod))
}

/// The API server's reason for a rejection. The causes name the disruption budget.
fn rejection_message(status: &Status) -> String {
    let causes = status.details.iter().flat_map(|details| &details.causes).map(|cause| cause.message.as_str());
    let parts: Vec<&str> =
        std::iter::once(status.message.as_str()).chain(causes).filter(|part| !part.is_empty()).collect();
    parts.join(" ")
}

fn is_on_existing(write: &Write) -> bool {
    matches!(write, Write::Status(_) | Write::Merge { .. } | Write::Delete { .. } | Write::Evict { .. })
}

/// True only if the API server reports that the object does not exist.
pub fn is_not_found(error: &kube::Error) -> bool {
    matches!(error, kube::Error::Api(status) if status.code == 404)
}

/// Returns the apply that makes `live` match `desired`, or `None` if it already matches.
pub fn needs_apply<K>(live: Option<&K>, desired: &K) -> Result<Option<Write>, serde_json::Error>
where
    K: Resource<DynamicType = ()> + Serialize + DeserializeOwned + Debug,
{
    let manifest = Manifest::of(desired)?.stamped();
    if let Some(live) = live
        && covers(&Manifest::of(live)?.body, &manifest.body)
    {
        return Ok(None);
    }
    Ok(Some(Write::Apply(manifest)))
}
