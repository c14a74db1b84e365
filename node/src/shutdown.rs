//! The signal that stops the tasks of a node.

use tokio::sync::watch;

/// Resolves when shutdown is requested.
pub(crate) async fn stopped(mut stopping: watch::Receiver<bool>) {
    // An error means that the sender was dropped, so the node is gone.
    let _ = stopping.wait_for(|stop| *stop).await;
}
