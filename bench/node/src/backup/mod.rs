//! Benchmarks of the backup, with a real S3 server: what it costs a running chain, and how long a restore takes.

pub(crate) mod cost;
pub(crate) mod restore;

use std::path::Path;
use std::process::Command;

use bizra_test_support::s3::{BUCKET, S3};
use bizra_test_support::{wait, wait_for_count};

use crate::BenchError;
use crate::nodes::Nodes;

/// Starts the nodes with these names, of which the last writes a backup to `bucket`. `arguments` must make `devnet`
/// create the nodes.
fn start(node: &Path, arguments: &[&str], names: &[&str], bucket: Option<&S3>) -> Result<Nodes, BenchError> {
    let mut nodes = Nodes::create(node, arguments)?;
    for name in names {
        let mut run = Command::new(node);
        run.arg("run");
        if let Some(bucket) = bucket.filter(|_| names.last() == Some(name)) {
            run.args(["--backup", &backup_url(&nodes)]).envs(bucket.settings("writer", "writer"));
        }
        nodes.start(name, &mut run);
    }
    nodes.wait_ready();
    Ok(nodes)
}

fn backup_url(nodes: &Nodes) -> String {
    format!("{BUCKET}/{}", nodes.folder().file_name().unwrap_or_default().display())
}

/// Waits until the backup of the node `writer` reaches the first node's current height.
fn wait_for_backup(nodes: &Nodes, writer: usize) {
    let height = wait("the height", || nodes.count(0, "bizra_finalized_height"));
    wait_for_count("the backup", height, || nodes.count(writer, "bizra_backup_height"));
}
