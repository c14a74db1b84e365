//! The projection loop: reads blocks from the source, converts them to rows and writes them to the store.

use std::future::Future;
use std::time::{Duration, Instant};

use bizra_ledger::events::WholeBlock;
use tokio::sync::mpsc;
use tokio::task::{JoinError, JoinSet};

use crate::monitoring::Metrics;
use crate::sink::{self, Sink, SinkError, Tip, within};
use crate::source::{Source, SourceError};

/// Blocks read ahead of the store.
const BLOCKS_AHEAD: usize = 64;

/// Maximum number of blocks, and approximate maximum batch bytes, per write. Each write takes the blocks that arrived
/// during the previous one. Up to three writes are in memory, each several times the size of its batches: one in
/// progress, one queued and one being prepared.
const BLOCKS_PER_WRITE: usize = 300;
const BYTES_PER_WRITE: usize = 4 << 20;

/// Delay before retrying an unavailable store.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Interval between maintenance rounds.
const MAINTENANCE_INTERVAL: Duration = Duration::from_mins(1);

/// Why a projection ended.
#[derive(Debug, thiserror::Error)]
pub enum ProjectionError {
    /// The source cannot provide the blocks.
    #[error(transparent)]
    Source(#[from] SourceError),
    /// The store rejected a write.
    #[error(transparent)]
    Sink(#[from] SinkError),
    /// A task panicked or was canceled.
    #[error("a projection task failed: {0}")]
    Panicked(#[from] JoinError),
}

/// Writes blocks to the store that `open` returns, until `is_done` returns true or an error requires manual action.
/// Reopens the store after a transient error, or if an operation takes longer than `timeout`.
pub async fn run<S: Sink, F: Future<Output = Result<S, SinkError>>>(
    source: &Source,
    timeout: Duration,
    open: impl Fn() -> F,
    metrics: &Metrics,
    is_done: impl Fn(&S, u64) -> bool,
) -> Result<S, ProjectionError> {
    loop {
        let ended = match within(timeout, open()).await {
            Ok(sink) => session(source, timeout, sink, metrics, &is_done).await,
            Err(error) => Err(error.into()),
        };
        match ended {
            Err(ProjectionError::Sink(error @ (SinkError::Unavailable(_) | SinkError::Overtaken))) => {
                tracing::warn!("cannot write to the store, retrying: {error}");
                metrics.failed(&error);
                tokio::time::sleep(RETRY_DELAY).await;
            }
            ended => return ended,
        }
    }
}

/// The rows of a run of blocks, and the last of those blocks.
type Prepared<S> = (<S as Sink>::Rows, Tip);

/// Takes the available blocks, up to the limit of one write, and converts them to rows.
async fn prepare<S: Sink>(
    chain_id: String,
    mut blocks: mpsc::Receiver<WholeBlock>,
    prepared: mpsc::Sender<Prepared<S>>,
) -> Result<(), ProjectionError> {
    while let Some(first) = blocks.recv().await {
        let mut size = sink::payload_bytes(&first);
        let mut last = Tip::from(&first);
        let mut taken = vec![first];
        while taken.len() < BLOCKS_PER_WRITE
            && size < BYTES_PER_WRITE
            && let Ok(next) = blocks.try_recv()
        {
            size += sink::payload_bytes(&next);
            last = Tip::from(&next);
            taken.push(next);
        }

        let rows = tokio::task::block_in_place(|| S::rows(&chain_id, &taken))?;
        if prepared.send((rows, last)).await.is_err() {
            break;
        }
    }
    Ok(())
}

async fn session<S: Sink>(
    source: &Source,
    timeout: Duration,
    mut sink: S,
    metrics: &Metrics,
    is_done: &impl Fn(&S, u64) -> bool,
) -> Result<S, ProjectionError> {
    let position = sink.position();
    tracing::info!(height = position.height, "opened the store");
    metrics.opened(position);

    let (sender, blocks) = mpsc::channel(BLOCKS_AHEAD);
    let (prepared_sender, mut prepared) = mpsc::channel::<Prepared<S>>(1);
    let following = source.clone();
    // Dropping the set at the end of the session aborts these tasks.
    let mut ahead: JoinSet<Result<(), ProjectionError>> = JoinSet::new();
    ahead.spawn(async move { Ok(following.follow(position, &sender).await?) });
    ahead.spawn(prepare::<S>(source.chain_id.clone(), blocks, prepared_sender));

    let mut maintained = Instant::now();
    while let Some((rows, last)) = prepared.recv().await {
        let started = Instant::now();
        let written = within(timeout, sink.write(rows, last)).await;
        metrics.rows.inc_by(written.map_err(|error| error.because(sink.retried_error()))?);
        metrics.write_seconds.observe(started.elapsed().as_secs_f64());
        metrics.wrote(&last);

        if is_done(&sink, last.finalized_height) {
            return Ok(sink);
        }
        if maintained.elapsed() >= MAINTENANCE_INTERVAL {
            maintained = Instant::now();
            within(timeout, sink.maintain()).await?;
            let samples = within(timeout, sink.sample()).await?;
            if let Some(differing) = source.compare(sink.position().height, &samples).await {
                metrics.compared.inc_by(samples.len() as u64);
                metrics.differing.inc_by(differing as u64);
            }
        }
    }

    // The channel closed while this task was still receiving, so a producer must have failed.
    while let Some(ended) = ahead.join_next().await {
        ended??;
    }
    Ok(sink)
}
