//! Measures the API server's maximum write rate.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};

use k8s_openapi::api::core::v1::ConfigMap;
use kube::{
    Api, Client,
    api::{ObjectMeta, PostParams},
};

/// Number of concurrent clients, each with a separate connection.
const CLIENTS: usize = 8;

/// Creates 256-byte `ConfigMap`s as fast as possible and returns the rate per second.
pub(crate) async fn measure(client: impl Fn() -> Client, round: &'static str, time: Duration) -> f64 {
    let written = Arc::new(AtomicU64::new(0));
    let started = Instant::now();
    let tasks = (0..CLIENTS).map(|writer| {
        let (written, maps) = (Arc::clone(&written), Api::<ConfigMap>::namespaced(client(), "default"));
        async move {
            let mut number = 0_u64;
            while started.elapsed() < time {
                let map = ConfigMap {
                    metadata: ObjectMeta {
                        name: Some(format!("ceiling-{round}-{writer}-{number}")),
                        ..ObjectMeta::default()
                    },
                    data: Some(BTreeMap::from([("data".to_owned(), "x".repeat(256))])),
                    ..ConfigMap::default()
                };
                maps.create(&PostParams::default(), &map).await.expect("the API server accepts a ConfigMap");
                written.fetch_add(1, Ordering::Relaxed);
                number += 1;
            }
        }
    });
    futures::future::join_all(tasks).await;
    written.load(Ordering::Relaxed) as f64 / started.elapsed().as_secs_f64()
}
