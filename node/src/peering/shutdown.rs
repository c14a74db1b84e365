//! Requests a [reservation](super::reservation), for the operator or after SIGTERM.

use std::time::{Duration, Instant};

use bizra_proto::v1::maintenance_server::Maintenance;
use bizra_proto::v1::{PrepareShutdownRequest, PrepareShutdownResponse, SigningState};
use tokio::time::{sleep, timeout};
use tonic::{Request, Response, Status};

use super::Peering;
use super::reservation::Shortfall;
use super::state::State;

/// How long a request waits for responses.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
/// Nodes whose requests collide repeat them after a random time up to this.
const RETRY_MAX_MILLISECONDS: u32 = 1_000;

/// Withdraws the request when the attempt ends or is canceled.
struct Requesting<'a>(&'a Peering);

impl Drop for Requesting<'_> {
    fn drop(&mut self) {
        self.0.with(|state| state.reservation.withdraw());
    }
}

fn try_take(state: &mut State) -> Result<(), Shortfall> {
    let (now, State { reservation, membership, contacts, own_key, .. }) = (Instant::now(), state);
    reservation.try_take(&membership.powers(), own_key, |key| contacts.get(key)?.answer(now), now)
}

impl Peering {
    /// Makes one attempt to reserve this node's shutdown.
    pub async fn reserve_shutdown(&self) -> Result<(), Shortfall> {
        let _only_attempt = self.0.attempt.lock().await;
        if !matches!(self.0.status.current().signing_state(), SigningState::Allowed | SigningState::NotAValidator) {
            // The quorum does not count on a node that may not sign.
            self.with(|state| state.reservation.seize(Instant::now()));
            return Ok(());
        }
        let mut answered = self.0.answered.subscribe();
        let requested_at = self.with(|state| {
            let now = Instant::now();
            state.reservation.request(now);
            now
        });
        let _requesting = Requesting(self);
        self.0.urged.send_replace(());
        let is_decided = |state: &mut State| {
            let mut answers = state.contacts.values().filter_map(|contact| contact.answer(Instant::now()));
            answers.all(|answer| answer.sent_at > requested_at)
                || !matches!(try_take(state), Err(Shortfall::Now { .. }))
        };
        let _ = timeout(REQUEST_TIMEOUT, answered.wait_for(|()| self.with(is_decided))).await;
        self.with(try_take)
    }

    /// Returns when the chain can spare this node, or when `peering.shutdown_wait_seconds` have passed.
    pub async fn wait_until_spared(&self) {
        let seconds = self.with(|state| state.settings.shutdown_wait_seconds);
        let reserve = async {
            let mut is_first = true;
            while let Err(shortfall @ Shortfall::Now { .. }) = self.reserve_shutdown().await {
                if std::mem::take(&mut is_first) {
                    tracing::warn!(seconds, "delaying the shutdown: {shortfall}");
                }
                sleep(Duration::from_millis((getrandom::u32().unwrap_or(0) % RETRY_MAX_MILLISECONDS).into())).await;
            }
        };
        if timeout(Duration::from_secs(seconds), reserve).await.is_err() {
            tracing::warn!("stopping without a reservation; the chain may halt until a validator returns");
        }
        self.with(|state| state.reservation.seize(Instant::now()));
    }
}

/// The gRPC service `Maintenance`.
pub struct ShutdownService(pub Option<Peering>);

#[tonic::async_trait]
impl Maintenance for ShutdownService {
    async fn prepare_shutdown(
        &self,
        _: Request<PrepareShutdownRequest>,
    ) -> Result<Response<PrepareShutdownResponse>, Status> {
        let peering =
            self.0.as_ref().ok_or_else(|| Status::failed_precondition("the node has no [peering] section"))?;
        match peering.reserve_shutdown().await {
            Ok(()) => Ok(Response::new(PrepareShutdownResponse {})),
            Err(shortfall @ Shortfall::Now { .. }) => Err(Status::unavailable(shortfall.to_string())),
            Err(shortfall @ Shortfall::Always) => Err(Status::failed_precondition(shortfall.to_string())),
        }
    }
}
