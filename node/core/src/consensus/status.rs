//! Reads the node's status and its gauges from the driver.

use bizra_driver::{Driver, Signing};
use bizra_proto::v1::{PeerStatus, SigningState, SnapshotProgress};
use bizra_simplex::Protocol;
use bizra_simplex::types::Height;

use super::disk::NodeDisk;
use super::executor::LedgerSummary;
use super::keys::NodeKeys;
use super::metrics::ConsensusMetrics;
use crate::history::Summary;
use crate::monitoring::StatusHandle;
use crate::monitoring::freshness::{Assessment, Observation};
use crate::p2p::NetworkHandle;
use crate::snapshot::Progress;

/// `restart_height` is that of the last pinned restart. It proves that the chain has come this far, even if all
/// validators that the node reaches have empty databases.
pub(super) fn observe(
    driver: &Driver<NodeDisk, NodeKeys>,
    restart_height: Height,
    status: &StatusHandle,
    snapshot: Option<Progress>,
) -> Observation {
    let config = driver.core().config();
    let own = config.me.and_then(|me| Some((driver.core().anchor().height(), config.validators.power(me)?.0)));
    Observation {
        executed: driver.executed().0,
        network_height: driver.network_height().max(restart_height).0,
        knows_network: driver.knows_network(),
        is_behind_record: driver.is_behind_record(),
        reports: driver.validator_reports().into_iter().chain(own).map(|(height, power)| (height.0, power)).collect(),
        total_power: config.validators.total().0,
        is_downloading_snapshot: snapshot.is_some_and(Progress::is_downloading),
        signals: status.signals(),
    }
}

/// The parts of the status that do not come from the driver.
pub(super) struct StatusUpdate<'a> {
    /// The highest protocol version that this node supports.
    pub(super) supported: Protocol,
    pub(super) ledger: &'a LedgerSummary,
    pub(super) assessment: Assessment,
    pub(super) snapshot: Option<Progress>,
    pub(super) history: &'a Summary,
}

pub(super) fn publish(
    driver: &Driver<NodeDisk, NodeKeys>,
    update: &StatusUpdate<'_>,
    network: &NetworkHandle,
    status: &StatusHandle,
    metrics: &ConsensusMetrics,
) {
    let &StatusUpdate { supported, ledger, assessment, snapshot, history } = update;
    let &LedgerSummary { policy, capacity, newer_power, .. } = ledger;
    let core = driver.core();
    let anchor = core.anchor();

    metrics.finalized_height.set(anchor.height().0.cast_signed());
    metrics.view.set(core.view().0.cast_signed());
    metrics.unordered_batches.set((driver.unordered_batches() as u64).cast_signed());
    metrics.restricted_members.set((driver.restricted_owners().len() as u64).cast_signed());
    metrics.protocol_version.set(i64::from(core.config().protocol.version().0));
    metrics.supported_version.set(i64::from(supported.version().0));
    metrics.newer_power.set(newer_power.cast_signed());

    let peers = network.peers();
    status.update(|status| {
        status.epoch = core.config().epoch.0;
        status.view = core.view().0;
        status.finalized_height = anchor.height().0;
        status.finalized_hash = anchor.digest.to_string();
        status.network_height = assessment.network_height;
        status.executed_height = driver.executed().0;
        status.oldest_height = history.oldest_height;
        status.archived_height = history.archived_height;
        status.unavailable_height = history.unavailable_height.unwrap_or(0);
        status.last_voted_height = driver.last_voted().0;

        status.protocol_version = core.config().protocol.version().0;
        status.supported_protocol_version = supported.version().0;
        status.newer_protocol_power = newer_power;
        status.policy = Some(policy.into());
        status.capacity = Some(capacity.into());
        status.total_power = core.config().validators.total().0;
        status.power = core.config().me.and_then(|me| core.config().validators.power(me)).map_or(0, |power| power.0);

        status.set_sync_state(assessment.sync_state);
        status.set_freshness(assessment.freshness);
        status.behind_signing_record = driver.is_behind_record();
        status.snapshot = snapshot.map(|Progress { epoch, height, chunks, chunks_total }| SnapshotProgress {
            height,
            chunks,
            chunks_total,
            epoch,
        });
        status.set_signing_state(match driver.signing() {
            Signing::NotAValidator => SigningState::NotAValidator,
            Signing::Locked => SigningState::Locked,
            Signing::Allowed => SigningState::Allowed,
            Signing::Fenced => SigningState::Fenced,
        });

        status.peers = peers
            .into_iter()
            .map(|peer| PeerStatus {
                node_name: peer.name,
                connected: peer.connected,
                finalized_height: driver.reported_height(peer.id.0).0,
                public_key: peer.public_key.map_or_default(hex::encode),
            })
            .collect();
    });
}
