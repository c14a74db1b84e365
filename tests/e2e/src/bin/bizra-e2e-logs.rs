//! Sends every log line of the product's pods to a real `OpenSearch`, as a log collector would. Runs until SIGTERM,
//! then exits with 1 if a line was rejected or was not JSON, or if no line was accepted.
#![allow(clippy::unwrap_used, clippy::expect_used, reason = "test support code panics on failure")]

use std::{
    collections::HashMap,
    fs::{self, File},
    io::{Read as _, Seek as _, SeekFrom},
    path::{Path, PathBuf},
    process::ExitCode,
    time::Duration,
};

use bizra_test_services::OpenSearch;
use bizra_test_support::http::Client;
use http::Method;
use serde_json::Value;
use tokio::signal::unix::{SignalKind, signal};

/// The product's containers. Other containers are third-party software or print command output.
const CONTAINERS: [&str; 6] = ["node", "key", "genesis", "reset", "operator", "projection"];

/// A container log file in the kubelet's format.
#[derive(Default)]
struct Log {
    read: u64,
    /// The beginning of a line that the kubelet has split into parts.
    partial: String,
}

impl Log {
    /// Returns the lines that were added since the previous call.
    fn lines(&mut self, path: &Path) -> std::io::Result<Vec<String>> {
        let (mut file, mut text) = (File::open(path)?, String::new());
        file.seek(SeekFrom::Start(self.read))?;
        file.read_to_string(&mut text)?;
        let whole = text.rfind('\n').map_or(0, |end| end + 1);
        self.read += whole as u64;
        let mut lines = Vec::new();
        for line in text[..whole].lines() {
            // The fields are the time, the stream, the full or partial flag, and the text.
            let mut parts = line.splitn(4, ' ').skip(2);
            let (part, text) = (parts.next().unwrap_or_default(), parts.next().unwrap_or_default());
            self.partial += text;
            if part == "F" {
                lines.push(std::mem::take(&mut self.partial));
            }
        }
        Ok(lines)
    }
}

/// Returns the log files of the product's containers on all hosts of the embedded cluster.
fn files(cluster: &Path) -> Vec<PathBuf> {
    let directory = |path: PathBuf| fs::read_dir(path).into_iter().flatten().flatten().map(|entry| entry.path());
    let hosts = directory(cluster.join("nodes"));
    let containers = hosts.flat_map(|host| directory(host.join("var-log/pods"))).flat_map(directory);
    let is_ours = |container: &PathBuf| {
        let name = container.file_name().unwrap_or_default().to_string_lossy();
        CONTAINERS.contains(&&*name) || name.starts_with("restart-")
    };
    containers
        .filter(is_ours)
        .flat_map(directory)
        .filter(|path| path.extension().is_some_and(|end| end == "log"))
        .collect()
}

#[tokio::main]
async fn main() -> ExitCode {
    let cluster = PathBuf::from(std::env::args().nth(1).expect("usage: bizra-e2e-logs <cluster directory>"));
    let mut stop = signal(SignalKind::terminate()).unwrap();
    let server = tokio::task::spawn_blocking(OpenSearch::start).await.unwrap();
    let mut client = Client::new(server.address.parse().unwrap(), None);
    let (mut logs, mut accepted, mut rejected) = (HashMap::<PathBuf, Log>::new(), 0, 0);
    let mut is_last = false;
    while !is_last {
        is_last = tokio::time::timeout(Duration::from_secs(1), stop.recv()).await.is_ok();
        for path in files(&cluster) {
            // The file may have been deleted with its pod.
            let Ok(lines) = logs.entry(path.clone()).or_default().lines(&path) else { continue };
            if lines.is_empty() {
                continue;
            }
            let body: String = lines.iter().flat_map(|line| ["{\"index\":{}}\n", line, "\n"]).collect();
            let headers = [("content-type", "application/x-ndjson")];
            let response = client.ask(Method::POST, "/bizra/_bulk", &headers, body).await.unwrap();
            let items = response.json()["items"].as_array().cloned().unwrap_or_default();
            let errors: Vec<&Value> =
                items.iter().map(|item| &item["index"]["error"]).filter(|error| !error.is_null()).collect();
            // A line that is not JSON fails the whole request.
            let count = if items.is_empty() { lines.len() } else { errors.len() };
            if count > 0 {
                eprintln!(
                    "{}: {count} lines rejected: {}",
                    path.display(),
                    errors.first().map_or(response.body.clone(), ToString::to_string)
                );
            }
            for (line, _) in lines.iter().zip(&items).filter(|(_, item)| !item["index"]["error"].is_null()) {
                eprintln!("  {line}");
            }
            // Print exit reasons, which would otherwise be lost with the pod.
            for line in lines.iter().filter(|line| line.contains(r#""message":"stopped: "#)) {
                eprintln!("{}: {line}", path.display());
            }
            accepted += lines.len() - count;
            rejected += count;
        }
    }
    println!("OpenSearch accepted {accepted} lines and rejected {rejected}");
    ExitCode::from(u8::from(rejected > 0 || accepted == 0))
}
