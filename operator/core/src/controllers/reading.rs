//! The controllers' read path. Reversible plans are made from caches. A plan with an irreversible step (a genesis, a
//! permit, an eviction, a deletion, a new volume or a recreated pod) is recomputed from live reads before it is executed.
//! Every read reflects this process's own writes: if a cache is behind, the read goes to the API server.

use std::{collections::BTreeMap, fmt::Debug, sync::Arc, time::Duration};

use k8s_openapi::{NamespaceResourceScope, api::core::v1::Pod, serde::de::DeserializeOwned};
use kube::{Api, Client, Resource, ResourceExt as _, api::ListParams};

use super::{Context, ReconcileError, caches::CachedKind};
use crate::{
    domain::quorum::PodSummary,
    resources::labels,
    runtime::{Cached as _, Lookup, WatchTimeouts, find, key_of, named, workers::without_slot},
};

/// How long a read waits for a watch to deliver this process's write before it queries the API server. Watches lag when
/// the API server is overloaded, and more reads would not help then.
const CATCH_UP_TIMEOUTS: WatchTimeouts =
    WatchTimeouts { silence: Duration::from_millis(500), lag: Duration::from_secs(5) };

/// Where to read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source {
    /// From the watch caches, where that is sufficient.
    Cache,
    /// From the API server.
    Live,
}

/// Reads one object.
pub(super) async fn one<K: CachedKind>(
    context: &Context,
    source: Source,
    namespace: &str,
    name: &str,
    what: &'static str,
) -> Result<Option<K>, ReconcileError> {
    read(context, source, namespace, name, what, K::IS_CREATE_ONLY).await
}

/// Reads one object and trusts a cache miss. Use it when a false miss overwrites nothing: either the object is created
/// elsewhere and the watch will deliver it, or a create request would detect it.
pub(super) async fn if_watched<K: CachedKind>(
    context: &Context,
    source: Source,
    namespace: &str,
    name: &str,
    what: &'static str,
) -> Result<Option<K>, ReconcileError> {
    read(context, source, namespace, name, what, true).await
}

async fn read<K: CachedKind>(
    context: &Context,
    source: Source,
    namespace: &str,
    name: &str,
    what: &'static str,
    trusts_miss: bool,
) -> Result<Option<K>, ReconcileError> {
    let cache = K::cache(&context.caches);
    let key = (namespace.to_owned(), name.to_owned());

    if source == Source::Cache {
        let mut lookup = cache.lookup(&key);
        if matches!(lookup, Lookup::Behind) && without_slot(cache.catch_up(&key, CATCH_UP_TIMEOUTS)).await {
            lookup = cache.lookup(&key);
        }
        let found = match lookup {
            Lookup::Known(object) => Some(Some(Arc::unwrap_or_clone(object))),
            Lookup::Gone => Some(None),
            Lookup::Absent if trusts_miss => Some(None),
            Lookup::Absent | Lookup::Behind => None,
        };
        if let Some(found) = found {
            context.metrics.cache_reads.with_label_values(&["cached"]).inc();
            return Ok(found);
        }
    }

    context.metrics.cache_reads.with_label_values(&["live"]).inc();
    let before = cache.before();
    let mut live = get::<K>(&context.client, namespace, name, what).await?;
    if let Some(live) = &mut live {
        live.prune();
    }
    cache.learn(&key, live.as_ref(), before);
    Ok(live)
}

/// Reads all objects of a network.
pub(super) async fn of_network<K: CachedKind>(
    context: &Context,
    source: Source,
    namespace: &str,
    network: &str,
    what: &'static str,
) -> Result<Vec<K>, ReconcileError> {
    some_of_network(context, source, namespace, network, what, |_| true).await
}

/// Reads all objects of a network, and any others with these names. Only for our own kinds, whose watches and lists are
/// unfiltered.
pub(super) async fn of_network_or_named<K: CachedKind>(
    context: &Context,
    source: Source,
    namespace: &str,
    network: &str,
    names: &[String],
    what: &'static str,
) -> Result<Vec<K>, ReconcileError> {
    if source == Source::Live {
        let is_selected = |object: &K| object.network() == Some(network) || names.contains(&object.name_any());
        return live(context, namespace, "", what, is_selected).await;
    }

    let mut objects: Vec<K> = of_network(context, source, namespace, network, what).await?;
    for name in names {
        if named(&objects, name).is_none() {
            objects.extend(if_watched(context, source, namespace, name, what).await?);
        }
    }
    Ok(objects)
}

/// Reads the objects of a network whose names match `is_selected`. In a network of a hundred nodes, most are irrelevant
/// to a given validator.
pub(super) async fn some_of_network<K: CachedKind>(
    context: &Context,
    source: Source,
    namespace: &str,
    network: &str,
    what: &'static str,
    is_selected: impl Fn(&str) -> bool,
) -> Result<Vec<K>, ReconcileError> {
    if source == Source::Live {
        let selector = if K::SELECTOR.is_empty() { String::new() } else { format!("{}={network}", labels::NETWORK) };
        let is_selected = |object: &K| object.network() == Some(network) && is_selected(&object.name_any());
        return live(context, namespace, &selector, what, is_selected).await;
    }

    context.metrics.cache_reads.with_label_values(&["cached"]).inc();
    let cache = K::cache(&context.caches);
    let objects = cache.some_of_network(namespace, network, &is_selected).into_iter();
    let mut objects: Vec<K> = objects.map(Arc::unwrap_or_clone).collect();

    // Objects that this process wrote are read individually if the watch has not delivered them in time.
    for key in cache.behind(namespace).into_iter().filter(|key| is_selected(&key.1)) {
        let position = objects.iter().position(|object| key_of(object) == key);
        let now = one::<K>(context, source, namespace, &key.1, what).await?;
        let now = now.filter(|object| object.network() == Some(network));
        match (position, now) {
            (Some(index), Some(now)) => objects[index] = now,
            (Some(index), None) => drop(objects.remove(index)),
            (None, Some(now)) => objects.push(now),
            (None, None) => {}
        }
    }

    objects.sort_by_key(kube::ResourceExt::name_any);
    Ok(objects)
}

/// The matching objects from one live list, pruned as in the cache.
async fn live<K: CachedKind>(
    context: &Context,
    namespace: &str,
    selector: &str,
    what: &'static str,
    is_selected: impl Fn(&K) -> bool,
) -> Result<Vec<K>, ReconcileError> {
    context.metrics.cache_reads.with_label_values(&["live"]).inc();
    let mut objects = list::<K>(&context.client, namespace, selector, what).await?;
    objects.retain_mut(|object| {
        object.prune();
        is_selected(object)
    });
    Ok(objects)
}

/// A cached summary of every pod of a network, by name.
pub(super) async fn pod_summaries(
    context: &Context,
    namespace: &str,
    network: &str,
) -> Result<BTreeMap<String, PodSummary>, ReconcileError> {
    let cache = &context.caches.pods;
    let mut summaries = cache.summaries_of_network(namespace, network);
    for (_, name) in cache.behind(namespace) {
        let now: Option<Pod> = one(context, Source::Cache, namespace, &name, "the pods").await?;
        match now.filter(|pod| pod.network() == Some(network)) {
            Some(now) => drop(summaries.insert(name, now.summary())),
            None => drop(summaries.remove(&name)),
        }
    }
    Ok(summaries)
}

/// Reads one object live.
pub(super) async fn get<K>(
    client: &Client,
    namespace: &str,
    name: &str,
    what: &'static str,
) -> Result<Option<K>, ReconcileError>
where
    K: Resource<Scope = NamespaceResourceScope, DynamicType = ()> + Clone + DeserializeOwned + Debug,
{
    let api = Api::<K>::namespaced(client.clone(), namespace);
    find(&api, name).await.map_err(|source| ReconcileError::Observe { what, source })
}

/// Reads all objects of a namespace live, in one consistent list.
pub(super) async fn list_all<K>(client: &Client, namespace: &str, what: &'static str) -> Result<Vec<K>, ReconcileError>
where
    K: Resource<Scope = NamespaceResourceScope, DynamicType = ()> + Clone + DeserializeOwned + Debug,
{
    list(client, namespace, "", what).await
}

/// Reads all objects with these labels live, in one consistent list.
pub(super) async fn list<K>(
    client: &Client,
    namespace: &str,
    labels: &str,
    what: &'static str,
) -> Result<Vec<K>, ReconcileError>
where
    K: Resource<Scope = NamespaceResourceScope, DynamicType = ()> + Clone + DeserializeOwned + Debug,
{
    Api::<K>::namespaced(client.clone(), namespace)
        .list(&ListParams::default().labels(labels))
        .await
        .map(|list| list.items)
        .map_err(|source| ReconcileError::Observe { what, source })
}
