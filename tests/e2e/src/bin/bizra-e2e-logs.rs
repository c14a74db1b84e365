//! Puts every line that the product's pods write while it runs into a real `OpenSearch`, as collectors of logs do. Ends with SIGTERM: with 1 if a
//! line was refused, or was no JSON.
#![allow(clippy::unwrap_used, clippy::expect_used, reason = "a test that cannot go on ends")]

use std::{
    collections::HashMap,
    fs::{self, File},
    io::{Read as _, Seek as _, SeekFrom},
    path::{Path, PathBuf},
    process::ExitCode,
    time::Duration,
};

use bizra_edge::Client;
use bizra_projections::OpenSearch;
use http::Method;
use serde_json::Value;
use tokio::signal::unix::{SignalKind, signal};

/// Containers of the product. Others beside them are not ours, or print what somebody has asked them.
const CONTAINERS: [&str; 6] = ["node", "key", "genesis", "reset", "operator", "projection"];

/// A file of a container's log, as the kubelet keeps it.
#[derive(Default)]
struct Log {
    read: u64,
    /// The beginning of a line that the kubelet has written in parts.
    begun: String,
}

impl Log {
    /// The lines that came since the last look.
    fn lines(&mut self, path: &Path) -> std::io::Result<Vec<String>> {
        let (mut file, mut text) = (File::open(path)?, String::new());
        file.seek(SeekFrom::Start(self.read))?;
        file.read_to_string(&mut text)?;
        let whole = text.rfind('\n').map_or(0, |end| end + 1);
        self.read += whole as u64;
        let mut lines = Vec::new();
        for line in text[..whole].lines() {
            // Time, stream, whether it is the whole line, and the line.
            let mut parts = line.splitn(4, ' ').skip(2);
            let (part, text) = (parts.next().unwrap_or_default(), parts.next().unwrap_or_default());
            self.begun += text;
            if part == "F" {
                lines.push(std::mem::take(&mut self.begun));
            }
        }
        Ok(lines)
    }
}

/// The log files of our containers on all hosts of the embedded cluster.
fn files(cluster: &Path) -> Vec<PathBuf> {
    let folder = |path: PathBuf| fs::read_dir(path).into_iter().flatten().flatten().map(|entry| entry.path());
    let hosts = folder(cluster.join("nodes"));
    let containers = hosts.flat_map(|host| folder(host.join("var-log/pods"))).flat_map(folder);
    let is_ours = |container: &PathBuf| {
        let name = container.file_name().unwrap_or_default().to_string_lossy();
        CONTAINERS.contains(&&*name) || name.starts_with("restart-")
    };
    containers
        .filter(is_ours)
        .flat_map(folder)
        .filter(|path| path.extension().is_some_and(|end| end == "log"))
        .collect()
}

#[tokio::main]
async fn main() -> ExitCode {
    let cluster = PathBuf::from(std::env::args().nth(1).expect("usage: bizra-e2e-logs <folder of the cluster>"));
    let mut stop = signal(SignalKind::terminate()).unwrap();
    let server = tokio::task::spawn_blocking(OpenSearch::start).await.unwrap();
    let mut client = Client::new(server.address.parse().unwrap(), None);
    let (mut logs, mut taken, mut refused) = (HashMap::<PathBuf, Log>::new(), 0, 0);
    let mut is_last = false;
    while !is_last {
        is_last = tokio::time::timeout(Duration::from_secs(1), stop.recv()).await.is_ok();
        for path in files(&cluster) {
            // Gone with its pod.
            let Ok(lines) = logs.entry(path.clone()).or_default().lines(&path) else { continue };
            if lines.is_empty() {
                continue;
            }
            let body: String = lines.iter().flat_map(|line| ["{\"index\":{}}\n", line, "\n"]).collect();
            let headers = [("content-type", "application/x-ndjson")];
            let answer = client.ask(Method::POST, "/bizra/_bulk", &headers, body).await.unwrap();
            let items = answer.json()["items"].as_array().cloned().unwrap_or_default();
            let errors: Vec<&Value> =
                items.iter().map(|item| &item["index"]["error"]).filter(|error| !error.is_null()).collect();
            // Of a line that is no JSON, the answer to all is an error.
            let count = if items.is_empty() { lines.len() } else { errors.len() };
            if count > 0 {
                eprintln!(
                    "{}: {count} lines refused: {}",
                    path.display(),
                    errors.first().map_or(answer.body.clone(), ToString::to_string)
                );
            }
            for (line, _) in lines.iter().zip(&items).filter(|(_, item)| !item["index"]["error"].is_null()) {
                eprintln!("  {line}");
            }
            // Why a program stopped is gone with its pod.
            for line in lines.iter().filter(|line| line.contains(r#""message":"stopped: "#)) {
                eprintln!("{}: {line}", path.display());
            }
            taken += lines.len() - count;
            refused += count;
        }
    }
    println!("OpenSearch took {taken} lines and refused {refused}");
    ExitCode::from(u8::from(refused > 0 || taken == 0))
}
