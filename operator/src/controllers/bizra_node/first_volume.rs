//! Batches the live reads that precede the creation of a full node's first volume. Full nodes are created by the
//! hundred and all need the same Network and genesis, so concurrent reconciles share one read. It starts after each of
//! them has made its plan, so it is as fresh as a separate read would be.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError, Weak},
    time::Duration,
};

use k8s_openapi::api::core::v1::ConfigMap;
use kube::{Api, ResourceExt as _, api::ListParams};
use tokio::sync::OnceCell;

use super::{observe::Observed, plan::Plan};
use crate::{
    api::{BizraNode, Network},
    controllers::{Context, ReconcileError, reading},
    resources::names,
    runtime::{ObjectKey, key_of, workers::aside},
};

/// A shared read starts when no caller has joined for this long, or after `GATHER_TIMES_MAX` such intervals.
const GATHER_TIME: Duration = Duration::from_millis(200);
const GATHER_TIMES_MAX: u32 = 5;
/// Maximum number of a namespace's nodes that a shared read covers. The others do their own live reads.
const NODES_MAX: u32 = 500;

/// The result of one shared live read.
struct Look {
    network: Option<Network>,
    genesis: Option<ConfigMap>,
    /// Resource versions of nodes, by name.
    versions: BTreeMap<String, String>,
}

/// Shared reads that have not started yet, by network.
#[derive(Default)]
pub(in crate::controllers) struct Looks(Mutex<BTreeMap<ObjectKey, Weak<OnceCell<Look>>>>);

impl Looks {
    /// Returns the result of a `read` that starts after this call, whether this caller or another one runs it.
    async fn share<E>(
        &self,
        network: &ObjectKey,
        read: impl Future<Output = Result<Look, E>>,
    ) -> Result<Arc<OnceCell<Look>>, E> {
        let open = || self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let look = {
            let mut open = open();
            let look = open.get(network).and_then(Weak::upgrade).unwrap_or_default();
            open.insert(network.clone(), Arc::downgrade(&look));
            look
        };
        let begin = || async {
            for _ in 0..GATHER_TIMES_MAX {
                let sharing = Arc::strong_count(&look);
                tokio::time::sleep(GATHER_TIME).await;
                if Arc::strong_count(&look) <= sharing {
                    break;
                }
            }
            open().remove(network);
            read.await
        };
        look.get_or_try_init(begin).await?;
        Ok(look)
    }
}

/// True if the plan only creates a full node's first volume and live reads confirm its inputs. If the PVC exists after
/// all, the create request detects that.
pub(super) async fn is_confirmed(
    context: &Context,
    node: &BizraNode,
    observed: &Observed,
    plan: &Plan,
) -> Result<bool, ReconcileError> {
    let Some(network) = &observed.network else { return Ok(false) };
    let is_new = node.status.as_ref().is_none_or(|status| status.volume_id.is_none() && status.public_key.is_none());
    let makes_it = observed.claim.is_none() && observed.pod.is_none() && plan.steps.len() == 1;
    if !(observed.follows(node) && is_new && makes_it) {
        return Ok(false);
    }
    let key = key_of(network);
    let look = aside(context.looks.share(&key, Box::pin(read(context, &key)))).await?;
    Ok(look.get().is_some_and(|look| look.confirms(node, observed) && context.looks_after(look.network.as_ref())))
}

impl Look {
    fn confirms(&self, node: &BizraNode, observed: &Observed) -> bool {
        // Ignore the resource version: the status changes constantly while nodes are being added.
        let orders = |network: &Network| {
            (network.uid(), network.metadata.generation, network.metadata.deletion_timestamp.is_some())
        };
        let version = |genesis: &ConfigMap| genesis.resource_version();
        self.versions.get(&node.name_any()) == node.metadata.resource_version.as_ref()
            && self.network.as_ref().map(orders) == observed.network.as_ref().map(orders)
            && self.genesis.as_ref().map(version) == observed.genesis.as_ref().map(version)
    }
}

async fn read(context: &Context, (namespace, network): &ObjectKey) -> Result<Look, ReconcileError> {
    let (client, genesis) = (&context.client, names::genesis(network));
    let nodes = async {
        let api = Api::<BizraNode>::namespaced(client.clone(), namespace);
        let listed = api.list_metadata(&ListParams::default().limit(NODES_MAX)).await;
        listed.map_err(|source| ReconcileError::Observe { what: "the BizraNodes", source })
    };
    let (network, genesis, nodes) = futures::try_join!(
        reading::get(client, namespace, network, "the Network"),
        reading::get(client, namespace, &genesis, "the genesis"),
        nodes,
    )?;
    context.metrics.cache_reads.with_label_values(&["live"]).inc_by(3);
    let versions = nodes.into_iter().filter_map(|node| node.metadata.name.zip(node.metadata.resource_version));
    Ok(Look { network, genesis, versions: versions.collect() })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
    use tokio::sync::Notify;

    use super::*;
    use crate::controllers::fixtures::{node, node_observed, now};

    fn look(version: &str) -> Look {
        let Observed { network, genesis, .. } = node_observed();
        Look { network, genesis, versions: [("demo-v0".to_owned(), version.to_owned())].into() }
    }

    #[test]
    fn any_change_that_the_cache_missed_fails_the_confirmation() {
        let (mut node, observed) = (node(0), node_observed());
        node.metadata.resource_version = Some("7".to_owned());
        assert!(look("7").confirms(&node, &observed));
        let changes: [fn(&mut Look); 7] = [
            |live| live.versions.clear(),
            |live| *live = look("8"),
            |live| live.network = None,
            |live| live.network.as_mut().unwrap().metadata.uid = Some("another".to_owned()),
            |live| live.network.as_mut().unwrap().metadata.generation = Some(99),
            |live| live.network.as_mut().unwrap().metadata.deletion_timestamp = Some(Time(now())),
            |live| live.genesis.get_or_insert_default().metadata.resource_version = Some("99".to_owned()),
        ];
        for (number, change) in changes.into_iter().enumerate() {
            let mut live = look("7");
            change(&mut live);
            assert!(!live.confirms(&node, &observed), "change {number}");
        }
    }

    #[tokio::test]
    async fn only_callers_that_join_before_the_read_starts_share_it() {
        let (looks, begun) = (Looks::default(), Notify::new());
        let share = async |version: &str| {
            let read = async {
                begun.notify_one();
                tokio::time::sleep(GATHER_TIME).await;
                Ok::<_, ()>(look(version))
            };
            looks.share(&ObjectKey::default(), read).await.unwrap().get().unwrap().versions["demo-v0"].clone()
        };
        let late = async {
            begun.notified().await;
            share("3").await
        };
        assert_eq!(<[String; 3]>::from(futures::join!(share("1"), share("2"), late)), ["1", "1", "3"]);
        assert!(looks.0.lock().unwrap().is_empty());
    }

    #[tokio::test]
    async fn a_steady_stream_of_callers_shares_a_read_without_delaying_it_forever() {
        let looks = Looks::default();
        let share = async |number: u32| {
            tokio::time::sleep(GATHER_TIME / 4 * number).await;
            let read = async { Ok::<_, ()>(look(&number.to_string())) };
            looks.share(&ObjectKey::default(), read).await.unwrap().get().unwrap().versions["demo-v0"] == "0"
        };
        let has_first = futures::future::join_all((0..8 * GATHER_TIMES_MAX).map(share)).await;
        assert!(has_first[..8].iter().all(|has| *has) && has_first.last() == Some(&false), "{has_first:?}");
    }
}
