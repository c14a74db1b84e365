//! The task that delivers a sender's open payments, whichever wallet has stored them.

use std::sync::Arc;
use std::time::{Duration, Instant};

use super::record::Record;
use super::steps::{self, Fault, Round};
use super::{Blocker, GROUP_MAX, PayError, Shared, waiters};

const PAUSE_MIN: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(2);
/// How often an idle wallet looks for payments that another has left.
const IDLE_POLL: Duration = Duration::from_secs(1);
/// How long payments are held up before the first warning, and between warnings.
const WARNING_INTERVAL: Duration = Duration::from_secs(15);

pub(super) async fn run(shared: Arc<Shared>) {
    shared.wake.notified().await;
    let mut courier = Courier { shared: &shared, window: GROUP_MAX, must_replay: true };
    let (mut pause, mut quiet_since) = (PAUSE_MIN, Instant::now());
    loop {
        shared.chain.client.route.pace().await;
        let attempt = Instant::now();
        let round = courier.attempt().await.unwrap_or_else(|fault| {
            let blocker =
                Blocker { nonce: None, id: None, reason: "RequestFailed".to_owned(), detail: fault.to_string() };
            Round { blocker: Some(blocker), needs_user: !fault.is_transient(), ..Round::default() }
        });
        shared.waiters.set_blocker(round.blocker.clone());
        let Some(blocker) = round.blocker.filter(|_| !round.has_progress) else {
            (pause, quiet_since) = (PAUSE_MIN, Instant::now());
            if !round.has_progress {
                let _ = tokio::time::timeout(IDLE_POLL, shared.wake.notified()).await;
            }
            continue;
        };
        if round.needs_user {
            shared.waiters.release(&blocker, attempt);
        }
        if quiet_since.elapsed() >= WARNING_INTERVAL {
            tracing::warn!(sender = %shared.issuer.sender, "payments are held up by {blocker}");
            quiet_since = Instant::now();
        }
        tokio::time::sleep(PAUSE_MIN).await;
        let _ = tokio::time::timeout(pause.saturating_sub(attempt.elapsed()), shared.wake.notified()).await;
        pause = PAUSE_MAX.min(pause * 2);
    }
}

struct Courier<'a> {
    shared: &'a Shared,
    /// The most records in a round.
    window: usize,
    /// True if the chain may lack payments that have an outcome.
    must_replay: bool,
}

impl Courier<'_> {
    async fn attempt(&mut self) -> Result<Round, Fault> {
        let Shared { store, issuer, .. } = self.shared;
        let open = store.open_records(issuer.sender, self.window).await?;
        let last_nonce = open.get(self.window - 1).and_then(|record| record.nonce).unwrap_or(u64::MAX);
        let round = self.deliver(open).await;
        self.window = match round {
            Err(Fault::Node(_)) => self.window.div_ceil(2),
            _ => GROUP_MAX.min(self.window * 2),
        };
        // Another wallet may have stored outcomes, even if this one cannot reach a node.
        let ids = self.shared.waiters.ids_through(last_nonce);
        let stored = store.get(issuer.account, &ids).await?;
        for id in &ids {
            let lost = || Some(Err(PayError::unknown(id, waiters::NOT_STORED)));
            if let Some(result) = stored.get(id).map_or_else(lost, waiters::result) {
                self.shared.waiters.answer(id, &result);
            }
        }
        round
    }

    async fn deliver(&mut self, open: Vec<Record>) -> Result<Round, Fault> {
        let replay = if self.must_replay { self.replay().await? } else { Round::default() };
        let round = steps::deliver(self.shared, open).await?;
        self.must_replay = round.has_gap || !round.has_progress && (replay.has_progress || replay.blocker.is_some());
        Ok(if replay.blocker.is_some() && !round.has_progress { replay } else { round })
    }

    /// Delivers the finished payments whose nonces the chain has not used, as after its restore from a backup.
    async fn replay(&self) -> Result<Round, Fault> {
        let Shared { store, issuer, chain, .. } = self.shared;
        let read = |nonce| store.records_from(issuer.sender, nonce, self.window);
        if read(chain.snapshot().account.nonce).await?.iter().all(|record| record.is_open) {
            return Ok(Round::default());
        }
        let snapshot = chain.refresh(Duration::ZERO).await?;
        let records = read(snapshot.account.nonce).await?;
        let mut changed = Vec::new();
        for record in &records {
            // The newest version must have the effect that the outcome states.
            let reason = record.body.outcome.as_ref().and_then(|outcome| outcome.reason.as_deref());
            let version = match (record.applied(), reason, record.cancels()) {
                (Some(applied), _, Some(_)) => applied.clone(),
                (_, Some(reason), None) => issuer.cancel(record, reason, &snapshot).await?,
                _ => continue,
            };
            let mut record = record.clone();
            record.add(version);
            changed.push(record);
        }
        if changed.is_empty() {
            return steps::deliver(self.shared, records).await;
        }
        store.update(&changed).await?;
        Ok(Round { has_progress: true, ..Round::default() })
    }
}
