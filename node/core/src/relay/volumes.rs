//! Decides when the mempool rejects submissions for lack of disk space.
//!
//! Every validator stores the batches of all the others, so rejecting its own clients does not protect a validator. A
//! validator therefore keeps a relay stream open to each other one, on which that one reports a low volume. It rejects
//! submissions as soon as the validators with free space are no quorum. A faulty minority cannot cause that. It then
//! also limits what it accepts from each other validator, so that a hostile one cannot use up the reserve (D10).

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bizra_proto::v1::RelayResponse;
use bizra_simplex::Thresholds;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

use super::run_stream;
use super::runs::Key;
use crate::mempool::TransactionPool;
use crate::p2p::{Connector, NetworkHandle, PeerId};
use crate::state::LedgerReader;
use crate::supervision;
use crate::volume::VolumeState;

/// Pause before a stream is opened again. Nodes of the first release have no relay, and fail every time.
const REOPEN_PAUSE: Duration = Duration::from_secs(5);

/// What [`guard_volumes`] needs.
pub struct VolumeGuard {
    /// The pool that rejects submissions.
    pub pool: TransactionPool,
    /// Provides the validator set.
    pub ledger: LedgerReader,
    /// Provides the connected peers.
    pub network: NetworkHandle,
    /// Connects to validators.
    pub connector: Connector,
    /// This node's consensus key.
    pub key: Key,
    /// This node's volume.
    pub volume: watch::Receiver<VolumeState>,
}

/// Reevaluates the volumes after each measurement of this node's own, until the measurements end.
pub async fn guard_volumes(VolumeGuard { pool, ledger, network, connector, key, mut volume }: VolumeGuard) {
    let mut reports: HashMap<Key, Report> = HashMap::new();
    let mut others_were_low = false;
    while volume.changed().await.is_ok() {
        let reader = ledger.clone();
        let set = tokio::task::spawn_blocking(move || reader.validator_set(None)).await;
        // The mempool reports a ledger that cannot be read.
        let members = set.ok().and_then(Result::ok).flatten().map_or_default(|set| set.members);
        let mut powers: HashMap<Key, u64> = members.iter().map(|member| (member.consensus_key, member.power)).collect();
        if !powers.contains_key(&key) {
            // The validators decide about the transactions that this node relays.
            powers.clear();
        }

        let peers = network.peers().into_iter().filter(|peer| peer.connected);
        let peers: HashMap<Key, PeerId> = peers.filter_map(|peer| Some((peer.public_key?, peer.id))).collect();
        reports.retain(|key, _| powers.contains_key(key) && peers.contains_key(key));
        for (key, peer) in peers.into_iter().filter(|(key, _)| powers.contains_key(key)) {
            reports.entry(key).or_insert_with(|| Report::follow(connector.clone(), peer));
        }

        let is_short_with = |own_is_low: bool| {
            let is_low = |member: &Key| match reports.get(member) {
                _ if *member == key => Some(own_is_low),
                report => report.map(|report| report.is_low.load(Ordering::Relaxed)),
            };
            endangers_quorum(powers.iter().map(|(key, power)| (*power, is_low(key))))
        };
        let own_is_low = volume.borrow().is_low;
        let others_are_low = is_short_with(false);
        if others_are_low && !others_were_low {
            tracing::warn!("the volumes of too many other validators are nearly full; rejecting submissions");
        }
        others_were_low = others_are_low;
        pool.set_volume_low(others_are_low || own_is_low);
        pool.set_short_of_space(is_short_with(own_is_low));
    }
}

/// True if some validators are low on space, and the chain would halt without them. Each validator is given by its
/// power and by whether its volume is low, which is unknown if it is not connected.
fn endangers_quorum(validators: impl Iterator<Item = (u64, Option<bool>)>) -> bool {
    let mut total = 0_u128;
    let mut low = 0_u128;
    let mut healthy = 0_u128;
    for (power, is_low) in validators {
        total += u128::from(power);
        match is_low {
            Some(true) => low += u128::from(power),
            Some(false) => healthy += u128::from(power),
            None => {}
        }
    }
    low > 0 && !Thresholds::of(total).is_quorum(healthy)
}

/// What one validator last reported. Dropping this closes the stream.
struct Report {
    is_low: Arc<AtomicBool>,
    _task: JoinSet<()>,
}

impl Report {
    fn follow(connector: Connector, peer: PeerId) -> Self {
        let is_low = Arc::<AtomicBool>::default();
        let mut task = JoinSet::new();
        let reported = Arc::clone(&is_low);
        task.spawn(supervision::temporary("volume-report", async move {
            loop {
                // The stream stays open as long as its sender exists.
                let (_sender, requests) = mpsc::unbounded_channel();
                let note = |response: RelayResponse| reported.store(response.volume_low, Ordering::Relaxed);
                run_stream(&connector, peer, requests, note).await;
                reported.store(false, Ordering::Relaxed);
                tokio::time::sleep(REOPEN_PAUSE).await;
            }
        }));
        Self { is_low, _task: task }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn submissions_stop_only_if_the_quorum_depends_on_a_validator_that_is_low() {
        let (low, fine, absent) = (Some(true), Some(false), None);
        let equal = |volumes: [Option<bool>; 4]| endangers_quorum(volumes.into_iter().map(|volume| (1, volume)));
        assert!(!equal([fine, fine, fine, low]), "one validator could be lying");
        assert!(equal([fine, fine, low, low]));
        assert!(equal([fine, fine, absent, low]));
        assert!(!equal([fine, fine, absent, absent]), "disk space is not the problem");
        assert!(endangers_quorum([(2, fine), (1, low)].into_iter()));
    }
}
