//! Metrics of consensus.

use bizra_monitoring::Registry;
use prometheus::{Histogram, IntCounter, IntCounterVec, IntGauge, IntGaugeVec};

use crate::snapshot::SnapshotMetrics;

/// Prometheus metrics of the driver thread.
#[derive(Clone)]
pub struct ConsensusMetrics {
    pub(super) finalized_height: IntGauge,
    pub(super) view: IntGauge,
    pub(super) unordered_batches: IntGauge,
    pub(super) turns: IntCounter,
    pub(super) turn_seconds: Histogram,
    pub(super) seal_seconds: Histogram,
    pub(super) syncs: IntCounter,
    pub(super) record_syncs: IntCounter,
    pub(super) malformed_frames: IntCounter,
    pub(super) evidence: IntCounter,
    pub(super) stored_bytes: IntCounterVec,
    pub(super) allowances: IntGaugeVec,
    pub(super) restricted_members: IntGauge,
    pub(super) protocol_version: IntGauge,
    pub(super) supported_version: IntGauge,
    pub(super) newer_power: IntGauge,
    pub(super) clock_jump: IntGauge,
    pub(super) time_ahead: IntGauge,
    pub(crate) snapshots: SnapshotMetrics,
}

impl ConsensusMetrics {
    /// Registers the metrics.
    pub fn new(registry: &Registry) -> Result<Self, prometheus::Error> {
        let seconds = prometheus::exponential_buckets(0.000_1, 2.0, 16)?;

        let snapshots = SnapshotMetrics {
            made_height: registry
                .gauge("bizra_snapshot_made_height", "Height of the last snapshot that this node created.")?,
            failures: registry.counter(
                "bizra_snapshot_failures_total",
                "Snapshots that could not be created. Without its snapshot, a node cannot vote to end an epoch.",
            )?,
            damaged: registry.counter(
                "bizra_snapshot_damaged_total",
                "Stored snapshots that were found damaged. Each is deleted, and created again if its state is kept.",
            )?,
        };

        Ok(Self {
            finalized_height: registry
                .gauge("bizra_consensus_finalized_height", "Height of the last finalized block.")?,
            view: registry.gauge("bizra_consensus_view", "Current view.")?,
            unordered_batches: registry
                .gauge("bizra_consensus_unordered_batches", "Verified batches not ordered yet.")?,
            turns: registry.counter("bizra_consensus_turns_total", "Turns (iterations) of the consensus driver.")?,
            turn_seconds: registry.histogram(
                "bizra_consensus_turn_seconds",
                "Duration of one driver turn, including disk syncs.",
                &seconds,
            )?,
            seal_seconds: registry.histogram(
                "bizra_ledger_seal_seconds",
                "Time to seal, write and sync one checkpoint.",
                &seconds,
            )?,
            syncs: registry.counter("bizra_consensus_syncs_total", "Driver turns that waited for a database sync.")?,
            record_syncs: registry.counter(
                "bizra_consensus_record_syncs_total",
                "Syncs of the signing record, counted separately from database syncs.",
            )?,
            malformed_frames: registry
                .counter("bizra_consensus_malformed_frames_total", "Peer frames that could not be decoded.")?,
            evidence: registry
                .counter("bizra_consensus_evidence_total", "Equivocations (pairs of conflicting votes) observed.")?,
            protocol_version: registry
                .gauge("bizra_consensus_protocol_version", "Protocol version of the current epoch.")?,
            supported_version: registry.gauge(
                "bizra_consensus_supported_protocol_version",
                "Highest protocol version that this binary supports.",
            )?,
            newer_power: registry.gauge(
                "bizra_consensus_newer_protocol_power",
                "Voting power that signals a version newer than this binary supports. Above two thirds, upgrade it.",
            )?,
            clock_jump: registry.gauge(
                "bizra_consensus_clock_jump_seconds",
                "How far the clock has jumped ahead of the time that this node gives its blocks.",
            )?,
            time_ahead: registry.gauge(
                "bizra_consensus_time_ahead_seconds",
                "How far the last finalized block is dated ahead of the clock; 0 up to one minute.",
            )?,
            stored_bytes: registry.counter_vec(
                "bizra_member_stored_bytes_total",
                "Bytes of the ordered batches, which every node stores, by the owner of the validator that sent them.",
                &["owner"],
            )?,
            allowances: registry.gauge_vec(
                "bizra_member_allowance",
                "Skipped transactions that each member may still order, by owner, as of the last checkpoint.",
                &["owner"],
            )?,
            restricted_members: registry.gauge(
                "bizra_consensus_restricted_members",
                "Members whose batches this node refuses, because they are overdrawn or too many were dropped.",
            )?,
            snapshots,
        })
    }
}
