//! Stop conditions of a process: SIGTERM, Ctrl-C and, optionally, the exit of the parent process.

use std::io::Read as _;

use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::oneshot;

/// Listens for SIGTERM and Ctrl-C. As process 1 of a container, signals without a handler would be ignored.
#[derive(Debug)]
pub struct StopSignals {
    terminate: Signal,
    interrupt: Signal,
}

impl StopSignals {
    /// Starts listening. No signal is lost after this call.
    pub fn listen() -> std::io::Result<Self> {
        Ok(Self { terminate: signal(SignalKind::terminate())?, interrupt: signal(SignalKind::interrupt())? })
    }

    /// Waits for the next signal.
    pub async fn wait(&mut self) {
        tokio::select! {
            _ = self.terminate.recv() => {}
            _ = self.interrupt.recv() => {}
        }
    }

    /// Waits for the next signal or, with `or_parent`, for the parent process to exit.
    pub async fn wait_for(&mut self, or_parent: bool) {
        if or_parent {
            tokio::select! {
                () = self.wait() => {}
                () = stdin_closed() => {}
            }
        } else {
            self.wait().await;
        }
    }
}

/// Waits until standard input is closed, which happens to a pipe whenever the parent exits. Reads on a dedicated
/// thread, because the read cannot be canceled and would block runtime shutdown.
async fn stdin_closed() {
    let (sender, closed) = oneshot::channel::<()>();
    std::thread::spawn(move || {
        let mut ignored = [0; 256];
        while std::io::stdin().read(&mut ignored).is_ok_and(|bytes| bytes > 0) {}
        drop(sender);
    });
    // Nothing is ever sent. This completes when the sender is dropped.
    let _ = closed.await;
}
