//! The node's status. Consensus updates it between driver iterations, and other components read it without calling
//! consensus.
//!
//! Clients can use a node while it is current, which tolerates the short lags of a busy node. The readiness probe, the
//! gRPC health service, queries and the mempool all follow that state. Only counts of voting power use the sync state.

use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use bizra_proto::v1::{Freshness, NodeStatus, SigningState, SnapshotProgress, SyncState};
use tokio::sync::watch;

use super::freshness::Signals;
use crate::supervision;

/// A driver that has not completed an iteration for this long is stuck: an idle chain produces one block per second,
/// and the longest view timer is 8 s.
const STALLED_AFTER: Duration = Duration::from_mins(2);

/// An older status does not show that the node is current.
const STATUS_LIFETIME: Duration = Duration::from_secs(10);

/// Interval at which [`StatusHandle::follow`] checks whether the status has expired.
const EXPIRY_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Fills in the status fields that are computed on demand.
type OnDemandFields = Box<dyn Fn(&mut NodeStatus) + Send + Sync>;

/// The shared status. Cheap to clone; all clones share one value.
#[derive(Clone)]
pub struct StatusHandle {
    sender: Arc<watch::Sender<Published>>,
    on_demand: Arc<OnceLock<OnDemandFields>>,
    signals: watch::Sender<Signals>,
}

#[derive(Clone, Debug)]
struct Published {
    status: NodeStatus,
    /// `None` until the driver's first iteration, which a long recovery may delay.
    last_update: Option<Instant>,
}

impl Published {
    fn check_age(&self, age_max: Duration) -> Result<(), String> {
        match self.last_update.map(|update| update.elapsed()) {
            Some(silent) if silent > age_max => Err(format!("the driver has been stuck for {} s", silent.as_secs())),
            _ => Ok(()),
        }
    }

    /// Applies `read` to the status, whose freshness is unconfirmed once it has expired.
    fn read_with_expiry<T>(&self, read: impl Fn(&NodeStatus) -> T) -> T {
        if self.check_age(STATUS_LIFETIME).is_ok() {
            return read(&self.status);
        }
        read(&NodeStatus { freshness: Freshness::Unconfirmed.into(), ..self.status.clone() })
    }
}

impl StatusHandle {
    /// Creates a status in the `Starting` state, with the fields known from the configuration and the genesis.
    pub fn new(mut initial: NodeStatus) -> Self {
        env!("CARGO_PKG_VERSION").clone_into(&mut initial.version);
        initial.set_sync_state(SyncState::Starting);
        let sender = Arc::new(watch::Sender::new(Published { status: initial, last_update: None }));
        Self { sender, on_demand: Arc::default(), signals: watch::Sender::default() }
    }

    /// Sets the function with which [`Self::complete`] fills in the certificate and volume fields. Only the first call
    /// has an effect.
    pub fn set_on_demand_fields(&self, on_demand: impl Fn(&mut NodeStatus) + Send + Sync + 'static) {
        let _ = self.on_demand.set(Box::new(on_demand));
    }

    /// Updates the status after a driver iteration. Cheap and callable from any thread. This is also the driver's
    /// heartbeat, so call it at least every few seconds.
    pub fn update(&self, change: impl FnOnce(&mut NodeStatus)) {
        self.sender.send_modify(|published| {
            change(&mut published.status);
            published.last_update = Some(Instant::now());
        });
    }

    /// Returns the current status without the certificate and volume fields.
    pub fn current(&self) -> NodeStatus {
        self.sender.borrow().status.clone()
    }

    /// Returns the height of the latest finalized block.
    pub fn finalized_height(&self) -> u64 {
        self.sender.borrow().status.finalized_height
    }

    /// Returns the protocol version of the current epoch, or 0 until consensus has started.
    pub fn protocol_version(&self) -> u32 {
        self.sender.borrow().status.protocol_version
    }

    /// Returns the current status including the certificate and volume fields.
    pub fn complete(&self) -> NodeStatus {
        let mut status = self.current();
        if let Some(on_demand) = self.on_demand.get() {
            on_demand(&mut status);
        }
        status
    }

    /// Records what another component has learned about the chain, for the next update.
    pub(crate) fn signal(&self, change: impl FnOnce(&mut Signals)) {
        self.signals.send_modify(change);
    }

    pub(crate) fn signals(&self) -> Signals {
        *self.signals.borrow()
    }

    /// Succeeds if the node's state is current. Otherwise returns the reason.
    pub(crate) fn check_current(&self) -> Result<(), String> {
        let published = self.sender.borrow();
        published.check_age(STATUS_LIFETIME)?;
        check_current(&published.status)
    }

    /// Returns a channel that tracks a value derived from the status. If the driver is stuck, `read` sees a node that
    /// is not current. Keep the receiver until the node stops.
    pub(crate) fn follow<T: PartialEq + Send + Sync + 'static>(
        &self,
        read: impl Fn(&NodeStatus) -> T + Send + Sync + 'static,
    ) -> watch::Receiver<T> {
        let status = Arc::clone(&self.sender);
        let mut updates = status.subscribe();
        let (sender, receiver) = watch::channel(status.borrow().read_with_expiry(&read));
        tokio::spawn(supervision::permanent("status-watch", async move {
            while !sender.is_closed() {
                let _ = tokio::time::timeout(EXPIRY_CHECK_INTERVAL, updates.changed()).await;
                let value = status.borrow().read_with_expiry(&read);
                if *sender.borrow() != value {
                    sender.send_replace(value);
                }
            }
        }));
        receiver
    }

    /// Waits until a status passes the test.
    pub async fn wait_for(&self, test: impl Fn(&NodeStatus) -> bool) -> NodeStatus {
        let mut receiver = self.sender.subscribe();
        match receiver.wait_for(|published| test(&published.status)).await {
            Ok(published) => published.status.clone(),
            // Unreachable, because `self` holds the sender.
            Err(_) => self.current(),
        }
    }

    /// Succeeds if the node is current and, for a validator, able to vote. Otherwise returns the reason.
    pub fn readiness(&self) -> Result<(), String> {
        let published = self.sender.borrow();
        published.check_age(STATUS_LIFETIME)?;
        readiness(&published.status)
    }

    /// Like [`is_in_sync_and_ready`], and false if the driver is stuck.
    pub(crate) fn is_in_sync_and_ready(&self) -> bool {
        self.sender.borrow().read_with_expiry(is_in_sync_and_ready)
    }

    /// Succeeds unless the driver has started and then stopped iterating.
    pub fn liveness(&self) -> Result<(), String> {
        self.sender.borrow().check_age(STALLED_AFTER)
    }
}

/// Like [`StatusHandle::readiness`], for a given status. Inside [`StatusHandle::wait_for`], use only this function:
/// reading the handle again there can deadlock with a writer that waits for the first read to finish.
pub fn readiness(status: &NodeStatus) -> Result<(), String> {
    check_current(status)?;
    match status.signing_state() {
        SigningState::Allowed | SigningState::NotAValidator => Ok(()),
        // Fencing does not affect a node that would not vote anyway.
        SigningState::Fenced if status.power == 0 => Ok(()),
        SigningState::Fenced => Err("fenced: signing is disabled in the configuration".to_owned()),
        SigningState::Locked | SigningState::Unspecified => {
            Err("waiting for a quorum to report the last view that this key signed".to_owned())
        }
        SigningState::Refused => Err("this key was seen signing elsewhere and must be rotated".to_owned()),
    }
}

/// True if the node's power counts toward a quorum that must continue without another validator. Unlike readiness, this
/// ends as soon as the node lags.
pub(crate) fn is_in_sync_and_ready(status: &NodeStatus) -> bool {
    status.sync_state() == SyncState::InSync && readiness(status).is_ok()
}

fn check_current(status: &NodeStatus) -> Result<(), String> {
    if status.freshness() == Freshness::Current { Ok(()) } else { Err(sync_fault(status)) }
}

/// Explains why a node is not current.
fn sync_fault(status: &NodeStatus) -> String {
    match (status.sync_state(), status.snapshot) {
        _ if status.unavailable_height > 0 => unavailable_block(status.unavailable_height),
        (SyncState::CatchingUp, Some(SnapshotProgress { height: 0, epoch, .. })) => {
            format!("verifying epoch boundaries to find a snapshot: at epoch {epoch}")
        }
        (SyncState::CatchingUp, Some(SnapshotProgress { height, chunks, chunks_total, .. })) => {
            format!("fetching the snapshot at height {height}: {chunks} of {chunks_total} chunks")
        }
        _ if status.behind_signing_record && status.network_height <= status.finalized_height => format!(
            "the database is behind the signing record: this key has voted for blocks above height {}, and too few \
             peers report them; connect a node that has them, or follow docs/runbooks/database-corrupt.md",
            status.finalized_height
        ),
        _ if status.freshness() == Freshness::Unconfirmed => format!(
            "cannot confirm that height {} is current: too few validators reach this node, or no upstream peer is \
             current; check the peers and the connections from them",
            status.executed_height
        ),
        (SyncState::CatchingUp, None) => {
            format!("catching up: at height {} of {}", status.executed_height, status.network_height)
        }
        // The power is known once the database is open.
        _ if status.total_power > 0 => {
            "starting: too few peers have reported their height; if this lasts, check the connections to them"
                .to_owned()
        }
        _ => "starting".to_owned(),
    }
}

/// Explains why a node cannot get the next block that it needs.
pub fn unavailable_block(height: u64) -> String {
    format!(
        "cannot catch up: no connected peer keeps block {height}; add a peer that keeps it, or discard this node's \
         history: with `retention.archive = false` and `sync.snapshot = true`, it continues from a snapshot"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ready_is_current_and_able_to_vote() {
        let status = StatusHandle::new(NodeStatus::default());
        assert_eq!(status.readiness(), Err("starting".to_owned()));
        status.update(|status| status.set_freshness(Freshness::Current));
        assert!(status.readiness().is_err(), "nothing is known about signing yet");
        for (state, ready) in [
            (SigningState::NotAValidator, true),
            (SigningState::Locked, false),
            (SigningState::Allowed, true),
            (SigningState::Refused, false),
        ] {
            status.update(|status| status.set_signing_state(state));
            assert_eq!(status.readiness().is_ok(), ready, "{state:?}");
        }
        status.update(|status| status.set_signing_state(SigningState::Fenced));
        assert!(status.readiness().is_ok(), "a full node has nothing to vote with");
        status.update(|status| status.power = 1);
        assert!(status.readiness().is_err_and(|reason| reason.contains("fenced")));
        status.update(|status| {
            status.power = 0;
            status.set_freshness(Freshness::Behind);
            status.set_sync_state(SyncState::CatchingUp);
            (status.executed_height, status.finalized_height, status.network_height) = (7, 19, 19);
        });
        assert_eq!(status.readiness(), Err("catching up: at height 7 of 19".to_owned()));
    }

    fn validator_in_sync() -> StatusHandle {
        let status = StatusHandle::new(NodeStatus::default());
        status.update(|status| {
            status.set_signing_state(SigningState::Allowed);
            status.set_freshness(Freshness::Current);
            status.set_sync_state(SyncState::InSync);
        });
        status
    }

    #[test]
    fn a_short_lag_leaves_a_node_ready_but_removes_it_from_the_quorum_count() {
        let status = validator_in_sync();
        assert!(status.is_in_sync_and_ready());
        status.update(|status| status.set_sync_state(SyncState::CatchingUp));
        assert_eq!((status.readiness(), status.check_current()), (Ok(()), Ok(())));
        assert!(!status.is_in_sync_and_ready());
    }

    #[tokio::test]
    async fn followers_learn_without_an_update_that_the_driver_is_stuck() {
        let status = validator_in_sync();
        let mut is_ready = status.follow(|status| readiness(status).is_ok());
        assert!(*is_ready.borrow());

        // Time passes without a notification.
        status.sender.send_if_modified(|published| {
            published.last_update = Instant::now().checked_sub(2 * STATUS_LIFETIME);
            false
        });
        let hang = Duration::from_mins(1);
        assert!(tokio::time::timeout(hang, is_ready.wait_for(|is_ready| !is_ready)).await.is_ok());
        assert!(!status.is_in_sync_and_ready());

        status.update(|_| {});
        assert!(tokio::time::timeout(hang, is_ready.wait_for(|is_ready| *is_ready)).await.is_ok());
    }

    #[test]
    fn neither_a_starting_node_nor_one_with_a_stuck_driver_is_current() {
        let status = StatusHandle::new(NodeStatus::default());
        assert_eq!(status.check_current(), Err("starting".to_owned()));
        status.update(|status| status.set_freshness(Freshness::Current));
        assert_eq!(status.check_current(), Ok(()));
        status.sender.send_modify(|published| published.last_update = Instant::now().checked_sub(2 * STATUS_LIFETIME));
        for result in [status.check_current(), status.readiness()] {
            assert!(result.is_err_and(|reason| reason.contains("stuck")));
        }
    }

    #[test]
    fn a_node_that_still_opens_its_storage_is_alive() {
        assert_eq!(StatusHandle::new(NodeStatus::default()).liveness(), Ok(()));
    }
}
