//! A real S3 server, `SeaweedFS`, with the bucket `ledger`. It sends no telemetry.

use std::net::{Ipv4Addr, TcpStream};
use std::path::PathBuf;
use std::process::Command;

use crate::{Process, free_port, http, named, wait};

/// The bucket.
pub const BUCKET: &str = "s3://ledger";

/// The account `writer` may do anything, and `reader` may only read. Each has its name as key ID and secret.
const IDENTITIES: &str = r#"{"identities": [
    {"name": "writer", "credentials": [{"accessKey": "writer", "secretKey": "writer"}], "actions": ["Read", "List", "Write"]},
    {"name": "reader", "credentials": [{"accessKey": "reader", "secretKey": "reader"}], "actions": ["Read", "List"]}
]}"#;

/// A running server with a temporary data directory.
pub struct S3 {
    command: Command,
    address: (Ipv4Addr, u16),
    filer: u16,
    process: Option<Process>,
    folder: tempfile::TempDir,
}

impl S3 {
    /// Starts a server whose S3 port is at this address of the machine. Its other ports are on loopback.
    pub fn start_at(host: Ipv4Addr) -> Self {
        let (folder, port, filer) = (tempfile::tempdir().unwrap(), free_port(), free_port());
        std::fs::write(folder.path().join("s3.json"), IDENTITIES).unwrap();
        let mut command = Command::new(named("BIZRA_S3"));
        command.current_dir(folder.path()).args(["server", "-s3", "-ip=127.0.0.1", "-ip.bind=127.0.0.1"]);
        command.args(["-master.telemetry=false", "-s3.port.iceberg=0", "-volume.preStopSeconds=0"]);
        command.args(["-master.volumeSizeLimitMB=256", "-volume.max=64"]);
        for (option, file) in
            [("dir", ""), ("s3.config", "s3.json"), ("s3.localSocket", "s3"), ("filer.localSocket", "filer")]
        {
            command.arg(format!("-{option}={}", folder.path().join(file).display()));
        }
        command.args([format!("-s3.ip.bind={host}"), format!("-s3.port={port}"), format!("-filer.port={filer}")]);
        for option in
            ["master.port", "master.port.grpc", "volume.port", "volume.port.grpc", "filer.port.grpc", "s3.port.grpc"]
        {
            command.arg(format!("-{option}={}", free_port()));
        }
        let mut server = Self { command, address: (host, port), filer, process: None, folder };
        server.resume();
        server
    }

    /// Starts the server again, and waits until it stores an object.
    pub fn resume(&mut self) {
        self.process = Some(Process::start(&self.command, &self.folder.path().join("server.log")));
        let is_stored = |(status, _): &(u16, String)| *status == 201;
        let headers = [("Content-Type", "multipart/form-data; boundary=x")];
        let form =
            b"--x\r\nContent-Disposition: form-data; name=\"file\"; filename=\"probe\"\r\n\r\nprobe\r\n--x--\r\n";
        wait("SeaweedFS", || http::post(self.filer, "/buckets/ledger/probe", &headers, form).filter(is_stored));
        wait("its S3 port", || TcpStream::connect(self.address).ok());
    }

    /// The keys of all objects below a directory. They come from the file API, so that no S3 listing is relied on.
    pub fn objects(&self, directory: &str) -> Vec<String> {
        let directory = directory.trim_end_matches('/');
        let listing = self.file_request("GET", &format!("{directory}/?limit=100000"));
        let listing: serde_json::Value = serde_json::from_slice(&listing).unwrap_or_default();
        let below = |entry: &serde_json::Value| {
            let key = entry["FullPath"].as_str().unwrap().trim_start_matches("/buckets/ledger/");
            let is_directory = entry["Mode"].as_u64().unwrap() >> 31 == 1;
            if is_directory { self.objects(key) } else { vec![key.to_owned()] }
        };
        listing["Entries"].as_array().into_iter().flatten().flat_map(below).collect()
    }

    /// Deletes an object.
    pub fn delete(&self, key: &str) {
        self.file_request("DELETE", key);
    }

    fn file_request(&self, method: &str, path: &str) -> Vec<u8> {
        let url = format!("http://127.0.0.1:{}/buckets/ledger/{path}", self.filer);
        let arguments = ["--noproxy", "*", "--request", method, "--header", "Accept: application/json", &url];
        let output = Command::new("curl").args(arguments).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        output.stdout
    }

    /// The CPU time that the running server has used, in seconds.
    pub fn cpu_seconds(&self) -> f64 {
        crate::proc::cpu_seconds(self.process.as_ref().unwrap().pid()).unwrap()
    }

    /// Kills the server with SIGKILL.
    pub fn kill(&mut self) {
        let process = self.process.take().unwrap();
        assert!(Command::new("kill").args(["-KILL", &process.pid().to_string()]).status().unwrap().success());
    }

    /// The settings with which a client authenticates. They name the endpoint, so that it contacts nothing else.
    pub fn settings(&self, account: &str, secret: &str) -> [(&'static str, String); 3] {
        [
            ("AWS_ENDPOINT_URL", format!("http://{}:{}", self.address.0, self.address.1)),
            ("AWS_ACCESS_KEY_ID", account.to_owned()),
            ("AWS_SECRET_ACCESS_KEY", secret.to_owned()),
        ]
    }

    /// Writes those settings to the server's directory for `--bucket-settings`, and returns its path.
    pub fn write_settings(&self, account: &str, secret: &str) -> PathBuf {
        let directory = self.folder.path().join("settings");
        std::fs::create_dir_all(&directory).unwrap();
        for (name, value) in self.settings(account, secret) {
            std::fs::write(directory.join(name), value + "\n").unwrap();
        }
        directory
    }
}
