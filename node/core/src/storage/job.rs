//! Runs slow work on the database, such as a sort or a compaction, on a temporary thread.

use std::thread::JoinHandle;

use super::StorageError;
use crate::supervision;

/// A thread whose result has not been collected yet, or none. Dropping this waits for the thread, so that it does not
/// keep the database open.
#[derive(Default)]
pub(crate) struct Job(Option<(&'static str, JoinHandle<Result<(), StorageError>>)>);

impl Job {
    /// Starts `work` on a thread called `name`.
    pub(crate) fn start(
        name: &'static str,
        work: impl FnOnce() -> Result<(), StorageError> + Send + 'static,
    ) -> Result<Self, StorageError> {
        let thread = supervision::temporary_thread(name, work)
            .map_err(|error| StorageError::Failed(format!("cannot start the {name} thread: {error}")))?;
        Ok(Self(Some((name, thread))))
    }

    /// True until the result is collected.
    pub(crate) fn is_pending(&self) -> bool {
        self.0.is_some()
    }

    /// Collects the result if the thread has ended.
    pub(crate) fn poll(&mut self) -> Result<(), StorageError> {
        let has_ended = self.0.as_ref().is_some_and(|(_, thread)| thread.is_finished());
        if has_ended { self.wait() } else { Ok(()) }
    }

    /// Waits for the thread, and collects its result.
    pub(crate) fn wait(&mut self) -> Result<(), StorageError> {
        let Some((name, thread)) = self.0.take() else { return Ok(()) };
        thread.join().unwrap_or_else(|_| Err(StorageError::Failed(format!("the {name} thread panicked"))))
    }
}

impl Drop for Job {
    fn drop(&mut self) {
        // Work that failed is repeated after the database is opened again.
        let _ = self.wait();
    }
}
