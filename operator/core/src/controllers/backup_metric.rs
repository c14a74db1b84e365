//! Exports the age of each backup destination. Unlike a node's own metric, it keeps growing while the node is down.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt as _;

use super::{
    Context,
    destination::{Destination, Writer, age},
    saturating_i64,
};
use crate::{
    api::{Activity, Network},
    runtime::key_of,
};

const INTERVAL: Duration = Duration::from_secs(2);

/// Ages in seconds, by namespace, network and URL.
type Ages = BTreeMap<[String; 3], i64>;

/// Updates the gauge forever.
pub(super) async fn export(context: &Context) {
    let gauge = &context.metrics.backup_age;
    let mut exported = Ages::new();
    loop {
        let networks = context.caches.networks.all().into_iter();
        let running = networks.filter(|network| {
            context.manages(Some(network))
                && network.spec.activity != Activity::Hibernated
                && network.status.as_ref().is_some_and(|status| status.genesis_hash.is_some())
        });
        let current: Ages = running.flat_map(|network| ages(context, &network)).collect();

        // The gauge is not reset, because a scrape that misses a series restarts its alert's timer.
        for gone in exported.keys().filter(|series| !current.contains_key(*series)) {
            let _ = gauge.remove_label_values(gone);
        }
        for (series, age) in &current {
            gauge.with_label_values(series).set(*age);
        }

        exported = current;
        tokio::time::sleep(INTERVAL).await;
    }
}

/// Uses the latest polls, because a status can be older than the age at which a backup is behind.
fn ages(context: &Context, network: &Network) -> Ages {
    let (namespace, name) = key_of(network);
    let caches = &context.caches;
    let now = Timestamp::now();

    let pools = caches.pools.of_network(&namespace, &name);
    let mut nodes = caches.nodes.of_network(&namespace, &name);
    nodes.retain(|node| node.spec.template.backup.is_some());
    let pods = nodes.iter().filter_map(|node| caches.pods.last_watched(&key_of(node.as_ref())));
    let pods: Vec<_> = pods.map(Arc::unwrap_or_clone).collect();
    let statuses = pods
        .iter()
        .map(|pod| (pod.name_any(), context.probes.latest(&key_of(pod), &pod.uid().unwrap_or_default())))
        .collect();

    let of_network = (&network.spec.template, network.status.as_ref().and_then(|status| status.backup.as_ref()));
    let of_pools =
        pools.iter().map(|pool| (&pool.spec.template, pool.status.as_ref().and_then(|status| status.backup.as_ref())));
    let of_nodes =
        nodes.iter().map(|node| (&node.spec.template, node.status.as_ref().and_then(|status| status.backup.as_ref())));
    let mut ages = Ages::new();
    for (template, recorded) in [of_network].into_iter().chain(of_pools).chain(of_nodes) {
        let Some(spec) = &template.backup else { continue };
        ages.entry([namespace.clone(), name.clone(), spec.url.clone()]).or_insert_with(|| {
            let writers = Writer::all(nodes.iter().map(Arc::as_ref), &pods, &statuses);
            let status = Destination { spec, writers, recorded, seed_error: None }.status();
            let since = status.map(|status| status.time).or_else(|| network.creation_timestamp());
            since.map_or(0, |since| age(&since, now).map_or(i64::MAX, |age| saturating_i64(age.as_secs())))
        });
    }
    ages
}
