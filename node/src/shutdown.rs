//! The signal that stops the tasks of a node.

use tokio::sync::watch;

/// Resolves when the node is told to stop.
pub(crate) async fn stopped(mut stopping: watch::Receiver<bool>) {
    // An error means the sender is gone, and the node with it.
    let _ = stopping.wait_for(|stop| *stop).await;
}
