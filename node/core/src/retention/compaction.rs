//! Runs the compaction that ends a round of pruning under disk pressure.
//!
//! It rewrites all retained receipts at low priority, which can take many minutes on a busy node. It therefore has its own
//! thread, so that the configured retention keeps freeing space meanwhile.

use std::thread::JoinHandle;

use crate::storage::StorageError;
use crate::supervision;

/// At most one running compaction. Dropping this waits for it, so that its thread does not keep the database open.
#[derive(Default)]
pub(super) struct Compaction(Option<JoinHandle<Result<(), StorageError>>>);

impl Compaction {
    pub(super) fn start(
        compact: impl FnOnce() -> Result<(), StorageError> + Send + 'static,
    ) -> Result<Self, StorageError> {
        let thread = supervision::temporary_thread("compaction", compact)
            .map_err(|error| StorageError::Failed(format!("cannot start a thread for a compaction: {error}")))?;
        Ok(Self(Some(thread)))
    }

    pub(super) fn is_running(&self) -> bool {
        self.0.is_some()
    }

    /// Returns the result of a compaction that has ended, once.
    pub(super) fn take_result(&mut self) -> Option<Result<(), StorageError>> {
        let ended = self.0.take_if(|thread| thread.is_finished())?;
        Some(ended.join().unwrap_or_else(|_| Err(StorageError::Failed("a compaction panicked".to_owned()))))
    }
}

impl Drop for Compaction {
    fn drop(&mut self) {
        if let Some(thread) = self.0.take() {
            // The next process compacts again if the volume is still short of space.
            let _ = thread.join();
        }
    }
}
