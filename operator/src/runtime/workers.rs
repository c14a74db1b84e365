//! The workers of one kind. A reconciliation has one while it works, and leaves it to others while it waits for a watch or for a look that
//! it shares.

use std::{cell::Cell, pin::pin, sync::Arc, task::Poll};

use futures::poll;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// For each worker so many reconciliations may have begun. Those that wait hold what they have read.
const BEGUN_PER_WORKER: usize = 4;

tokio::task_local! {
    /// Empty while the task has stepped aside.
    static WORKER: Cell<Option<OwnedSemaphorePermit>>;
}

/// See the module.
pub(crate) struct Workers {
    free: Arc<Semaphore>,
    count: usize,
}

impl Workers {
    /// So many, all free.
    pub(crate) fn new(count: usize) -> Self {
        Self { free: Arc::new(Semaphore::new(count)), count }
    }

    /// Most reconciliations that may have begun, at work or aside.
    pub(crate) fn begun_max(&self) -> usize {
        self.count * BEGUN_PER_WORKER
    }

    /// Waits for a worker, in the order of asking.
    pub(crate) async fn take(&self) -> Worker {
        // The semaphore is never closed.
        Worker(Arc::clone(&self.free).acquire_owned().await.ok())
    }
}

/// One of them; free again when dropped.
pub(crate) struct Worker(Option<OwnedSemaphorePermit>);

impl Worker {
    /// Does the work.
    pub(crate) fn run<F: Future>(self, work: F) -> impl Future<Output = F::Output> {
        WORKER.scope(Cell::new(self.0), work)
    }
}

/// Waits without the task's worker, if it has one, and then for a worker again. What is ready at once costs no place in the queue.
pub(crate) async fn aside<T>(waiting: impl Future<Output = T>) -> T {
    let mut waiting = pin!(waiting);
    if let Poll::Ready(result) = poll!(&mut waiting) {
        return result;
    }
    let Ok(Some(worker)) = WORKER.try_with(Cell::take) else { return waiting.await };
    let free = Arc::clone(worker.semaphore());
    drop(worker);
    let result = waiting.await;
    let worker = free.acquire_owned().await.ok();
    WORKER.with(|place| place.set(worker));
    result
}

#[cfg(test)]
mod tests {
    use futures::{FutureExt as _, channel::oneshot};

    use super::*;

    #[tokio::test]
    async fn who_waits_leaves_the_worker_to_another_and_goes_on_only_with_one() {
        let (workers, (tell, told)) = (Workers::new(1), oneshot::channel());
        let first = workers.take().await;
        assert!(workers.take().now_or_never().is_none());
        let mut first = Box::pin(first.run(async {
            let news = aside(told).await;
            (news, workers.take().now_or_never().is_none())
        }));
        assert!(poll!(&mut first).is_pending());
        let second = workers.take().now_or_never();
        assert!(second.is_some() && tell.send(7).is_ok());
        assert!(poll!(&mut first).is_pending());
        drop(second);
        assert_eq!(first.await, (Ok(7), true));
        assert!(workers.take().now_or_never().is_some());
    }

    #[tokio::test]
    async fn who_need_not_wait_keeps_the_worker() {
        let workers = Workers::new(1);
        let first = workers.take().await;
        let mut second = Box::pin(workers.take());
        assert!(poll!(&mut second).is_pending());
        assert_eq!(first.run(aside(async { 7 })).now_or_never(), Some(7));
    }
}
