//! Runs the servers that need little setup: Redis, MongoDB, Cassandra and `OpenSearch`.

use std::net::{Ipv4Addr, TcpStream};
use std::process::Command;
use std::time::{Duration, Instant};

use bizra_test_support::certificates::PrivateCa;
use bizra_test_support::{Process, free_port, named, wait};

use crate::kill;

/// Only detects a hang. Cassandra takes half a minute to start on a busy machine.
const START_TIMEOUT: Duration = Duration::from_mins(5);

/// A server on loopback with a temporary data directory.
pub struct Server {
    command: Command,
    port: u16,
    process: Option<Process>,
    folder: tempfile::TempDir,
}

impl Server {
    fn start(folder: tempfile::TempDir, port: u16, command: Command) -> Self {
        let mut server = Self { command, port, folder, process: None };
        server.resume();
        server
    }

    /// Starts the server again and waits until it accepts connections.
    pub fn resume(&mut self) {
        let log = self.folder.path().join("server.log");
        self.process = Some(Process::start(&self.command, &log));
        let started = Instant::now();
        while TcpStream::connect((Ipv4Addr::LOCALHOST, self.port)).is_err() {
            let logged = || std::fs::read_to_string(&log).unwrap_or_default();
            assert!(
                started.elapsed() < START_TIMEOUT,
                "{} does not start: {}",
                self.command.get_program().display(),
                logged()
            );
            std::thread::sleep(Duration::from_millis(50));
        }
    }

    /// Kills the server with SIGKILL.
    pub fn kill(&mut self) {
        kill("-KILL", &self.process.as_ref().unwrap().pid().to_string());
        self.process = None;
    }

    /// Returns the address for clients.
    pub fn address(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }
}

/// Starts Redis with append-only persistence. With a CA, it requires mutual TLS and has a certificate for `localhost`.
pub fn redis(ca: Option<&PrivateCa>) -> Server {
    redis_with(|command, port| {
        let Some(ca) = ca else {
            command.args(["--port", port]);
            return;
        };
        let own = ca.issue("localhost");
        command.args(["--port", "0", "--tls-port", port, "--tls-ca-cert-file"]).arg(ca.file());
        command.arg("--tls-cert-file").arg(own.certificate).arg("--tls-key-file").arg(own.key);
    })
}

/// Starts Redis with the arguments that `listen` adds for a port.
pub fn redis_with(listen: impl FnOnce(&mut Command, &str)) -> Server {
    let (folder, port) = (tempfile::tempdir().unwrap(), free_port());
    let mut command = Command::new(named("BIZRA_EDGE_BIN").join("redis-server"));
    command.args(["--bind", "127.0.0.1", "--appendonly", "yes", "--save", "", "--dir"]).arg(folder.path());
    listen(&mut command, &port.to_string());
    Server::start(folder, port, command)
}

/// Starts MongoDB without replication. With a CA, it requires mutual TLS and has a certificate for `localhost`.
pub fn mongodb(ca: Option<&PrivateCa>) -> Server {
    let (folder, port) = (tempfile::tempdir().unwrap(), free_port());
    let mut command = Command::new(named("BIZRA_MONGODB").join("mongod"));
    command.args(["--bind_ip", "127.0.0.1", "--port", &port.to_string(), "--wiredTigerCacheSizeGB", "0.25"]);
    command.arg("--unixSocketPrefix").arg(folder.path()).arg("--dbpath").arg(folder.path());
    if let Some(ca) = ca {
        command.args(["--tlsMode", "requireTLS", "--tlsCAFile"]).arg(ca.file());
        command.arg("--tlsCertificateKeyFile").arg(ca.issue("localhost").combined);
    }
    Server::start(folder, port, command)
}

/// Internal Java packages that Cassandra accesses.
const EXPORTS: [&str; 9] = [
    "java.base/jdk.internal.misc",
    "java.base/jdk.internal.ref",
    "java.base/sun.nio.ch",
    "java.management.rmi/com.sun.jmx.remote.internal.rmi",
    "java.rmi/sun.rmi.registry",
    "java.rmi/sun.rmi.server",
    "java.rmi/sun.rmi.transport.tcp",
    "java.sql/java.sql",
    "jdk.unsupported/sun.misc",
];
const OPENS: [&str; 19] = [
    "java.base/java.io",
    "java.base/java.lang",
    "java.base/java.lang.module",
    "java.base/java.lang.reflect",
    "java.base/java.math",
    "java.base/java.net",
    "java.base/java.nio",
    "java.base/java.util",
    "java.base/java.util.concurrent",
    "java.base/java.util.concurrent.atomic",
    "java.base/jdk.internal.loader",
    "java.base/jdk.internal.math",
    "java.base/jdk.internal.module",
    "java.base/jdk.internal.ref",
    "java.base/jdk.internal.reflect",
    "java.base/jdk.internal.util.jar",
    "java.base/sun.nio.ch",
    "jdk.compiler/com.sun.tools.javac.file",
    "jdk.management/com.sun.management.internal",
];

/// Starts a single Cassandra node with minimal resources. With a CA, it also accepts mutual TLS, and has a certificate
/// for `localhost`.
pub fn cassandra(ca: Option<&PrivateCa>) -> Server {
    let tls = ca.map(|ca| {
        format!(
            "client_encryption_options: {{enabled: true, optional: true, require_client_auth: true, keystore: {}, truststore: {},
  ssl_context_factory: {{class_name: org.apache.cassandra.security.PEMBasedSslContextFactory}}}}",
            ca.issue("localhost").combined.display(),
            ca.file().display()
        )
    });
    let (folder, port, storage, jmx) = (tempfile::tempdir().unwrap(), free_port(), free_port(), free_port());
    let path = folder.path().display().to_string();
    let settings = format!(
        "cluster_name: tests
num_tokens: 4
partitioner: org.apache.cassandra.dht.Murmur3Partitioner
data_file_directories: [{path}/data]
commitlog_directory: {path}/commitlog
saved_caches_directory: {path}/saved_caches
hints_directory: {path}/hints
cdc_raw_directory: {path}/cdc
commitlog_sync: periodic
commitlog_sync_period: 10000ms
commitlog_segment_size: 8MiB
endpoint_snitch: SimpleSnitch
seed_provider: [{{class_name: org.apache.cassandra.locator.SimpleSeedProvider, parameters: [{{seeds: \"127.0.0.1:{storage}\"}}]}}]
listen_address: 127.0.0.1
rpc_address: 127.0.0.1
storage_port: {storage}
native_transport_port: {port}
concurrent_reads: 4
concurrent_writes: 4
concurrent_counter_writes: 2
native_transport_max_threads: 8
memtable_heap_space: 32MiB
memtable_offheap_space: 32MiB
file_cache_size: 32MiB
networking_cache_size: 16MiB
key_cache_size: 4MiB
counter_cache_size: 0MiB
auto_snapshot: false
allocate_tokens_for_local_replication_factor: 1
{}",
        tls.unwrap_or_default()
    );
    std::fs::write(folder.path().join("cassandra.yaml"), settings).unwrap();
    let log = "<configuration><appender name=\"out\" class=\"ch.qos.logback.core.ConsoleAppender\"><encoder><pattern>%level %msg%n</pattern></encoder></appender>
        <root level=\"WARN\"><appender-ref ref=\"out\"/></root></configuration>";
    std::fs::write(folder.path().join("logback.xml"), log).unwrap();
    let jars = named("BIZRA_CASSANDRA");
    let agent = std::fs::read_dir(&jars).unwrap().map(|jar| jar.unwrap().path());
    let mut agent = agent.filter(|jar| jar.file_name().unwrap().to_string_lossy().starts_with("jamm-"));
    let mut command = Command::new(named("BIZRA_CASSANDRA_JAVA"));
    command.args(EXPORTS.map(|package| format!("--add-exports={package}=ALL-UNNAMED")));
    command.args(OPENS.map(|package| format!("--add-opens={package}=ALL-UNNAMED")));
    command.args(["-Xms128m", "-Xmx320m", "-Xss512k", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"]);
    command.args(["-XX:MaxDirectMemorySize=128m", "-XX:+ExitOnOutOfMemoryError", "-Djdk.attach.allowAttachSelf=true"]);
    command.arg(format!("-javaagent:{}", agent.next().unwrap().display()));
    command.arg(format!("-Dcassandra.config=file://{path}/cassandra.yaml"));
    command
        .arg(format!("-Dlogback.configurationFile={path}/logback.xml"))
        .arg(format!("-Dcassandra.storagedir={path}"));
    command.arg(format!("-Dcassandra.jmx.local.port={jmx}"));
    command.args([
        "-Dcassandra-foreground=yes",
        "-Dcassandra.skip_wait_for_gossip_to_settle=0",
        "-Dcassandra.ring_delay_ms=1",
    ]);
    command.arg("-cp").arg(jars.join("*")).arg("org.apache.cassandra.service.CassandraDaemon");
    Server::start(folder, port, command)
}

/// A single `OpenSearch` node.
pub struct OpenSearch {
    /// The address for clients.
    pub address: String,
    _process: Process,
    _folder: tempfile::TempDir,
}

impl OpenSearch {
    /// Starts the node. It ignores the configured HTTP port, picks a free one above 9200 and logs it.
    pub fn start() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let settings = folder.path().join("node_1/config");
        std::fs::create_dir_all(&settings).unwrap();
        // The test must not depend on the free disk space of the machine.
        let text =
            format!("transport.port: {}\ncluster.routing.allocation.disk.threshold_enabled: false\n", free_port());
        std::fs::write(settings.join("opensearch.yml"), text).unwrap();
        let mut command = Command::new("java");
        command.args(["-Xms128m", "-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp"]);
        command.arg(named("BIZRA_OPENSEARCH").join("*")).arg("org.codelibs.opensearch.runner.OpenSearchRunner");
        command.args(["-numOfNode", "1", "-basePath"]).arg(folder.path());
        let log = folder.path().join("server.log");
        let process = Process::start(&command, &log);
        let address = wait("OpenSearch", || {
            let logged = std::fs::read_to_string(&log).ok()?;
            let line = logged.lines().find(|line| line.contains("HttpServerTransport] publish_address"))?;
            Some(line.split_once('{')?.1.split_once('}')?.0.to_owned())
        });
        Self { address, _folder: folder, _process: process }
    }
}
