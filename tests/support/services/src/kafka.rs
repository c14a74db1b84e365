//! A Kafka broker.

use std::net::{Ipv4Addr, TcpStream};
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use bizra_proto::v1;
use bizra_test_support::certificates::PrivateCa;
use bizra_test_support::{Process, free_port, named, wait};
use prost::Message as _;
use rdkafka::consumer::{BaseConsumer, Consumer as _};
use rdkafka::message::{Headers as _, Message as _, OwnedMessage};
use rdkafka::{ClientConfig, Offset, TopicPartitionList};

use crate::kill;

/// The cluster ID with which the broker's storage is formatted.
const CLUSTER: &str = "bizratestsAAAAAAAAAAAA";

/// The timeout for broker requests. This limit only detects a hang.
const REQUEST_TIMEOUT: Duration = Duration::from_mins(1);

/// The password of the user `writer` of a secured broker.
pub const SCRAM_PASSWORD: &str = "ledger";

/// A single broker that is also its own controller.
pub struct Kafka {
    chain: &'static str,
    host: Ipv4Addr,
    port: u16,
    tls_port: u16,
    scram_port: u16,
    process: Option<Process>,
    folder: tempfile::TempDir,
}

fn java(class: &str) -> Command {
    let mut command = Command::new("java");
    command.args(["-Xms64m", "-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp"]);
    command.arg(named("BIZRA_KAFKA").join("*")).arg(class);
    command
}

impl Kafka {
    /// Starts an empty broker on loopback for the topics of `chain`.
    pub fn start(chain: &'static str) -> Self {
        Self::start_at(Ipv4Addr::LOCALHOST, chain)
    }

    /// Like [`Self::start`], but listens on `host`.
    pub fn start_at(host: Ipv4Addr, chain: &'static str) -> Self {
        Self::start_with(host, chain, "")
    }

    /// Starts a broker that recompresses with zstd and enforces ACLs. Its TLS listener requires a certificate from
    /// `clients`. Only plaintext clients have permissions.
    pub fn start_secured(chain: &'static str, clients: &PrivateCa) -> Self {
        let settings = format!(
            "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:ANONYMOUS
compression.type=zstd
listener.name.ssl.ssl.client.auth=required
ssl.truststore.type=PEM
ssl.truststore.location={}
",
            clients.file().display()
        );
        Self::start_with(Ipv4Addr::LOCALHOST, chain, &settings)
    }

    fn start_with(host: Ipv4Addr, chain: &'static str, more: &str) -> Self {
        let (port, tls_port, scram_port, controller) = (free_port(), free_port(), free_port(), free_port());
        let folder = tempfile::tempdir().unwrap();
        let own = rcgen::generate_simple_self_signed([host.to_string()]).unwrap();
        std::fs::write(folder.path().join("ca.crt"), own.cert.pem()).unwrap();
        let store = folder.path().join("server.pem");
        std::fs::write(&store, own.signing_key.serialize_pem() + &own.cert.pem()).unwrap();
        let settings = format!(
            "process.roles=broker,controller
node.id=1
controller.quorum.voters=1@127.0.0.1:{controller}
listeners=PLAINTEXT://{host}:{port},SSL://{host}:{tls_port},SASL_SSL://{host}:{scram_port},CONTROLLER://127.0.0.1:{controller}
advertised.listeners=PLAINTEXT://{host}:{port},SSL://{host}:{tls_port},SASL_SSL://{host}:{scram_port}
sasl.enabled.mechanisms=SCRAM-SHA-512
listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
ssl.keystore.type=PEM
ssl.keystore.location={}
controller.listener.names=CONTROLLER
inter.broker.listener.name=PLAINTEXT
listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_SSL:SASL_SSL,CONTROLLER:PLAINTEXT
log.dirs={}
num.network.threads=1
num.io.threads=2
background.threads=2
offsets.topic.replication.factor=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
log.cleaner.dedupe.buffer.size=2097152
auto.create.topics.enable=false
{more}",
            store.display(),
            folder.path().join("data").display()
        );
        let mut broker = Self { chain, host, port, tls_port, scram_port, folder, process: None };
        std::fs::write(broker.settings(), settings).unwrap();
        let mut format = java("kafka.tools.StorageTool");
        let user = format!("SCRAM-SHA-512=[name=writer,password={SCRAM_PASSWORD}]");
        let output =
            format.args(["format", "-t", CLUSTER, "--add-scram", &user, "-c"]).arg(broker.settings()).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        broker.resume();
        broker
    }

    fn settings(&self) -> PathBuf {
        self.folder.path().join("server.properties")
    }

    /// Starts the broker again.
    pub fn resume(&mut self) {
        let mut command = java("kafka.Kafka");
        command.arg(self.settings());
        self.process = Some(Process::start(&command, &self.folder.path().join("server.log")));
        wait("Kafka", || TcpStream::connect((self.host, self.port)).ok());
    }

    /// Kills the broker with SIGKILL.
    pub fn kill(&mut self) {
        kill("-KILL", &self.process.as_ref().unwrap().pid().to_string());
        self.process = None;
    }

    /// Returns the plaintext address for clients.
    pub fn address(&self) -> String {
        format!("{}:{}", self.host, self.port)
    }

    /// Returns the address for clients that use TLS.
    pub fn tls_address(&self) -> String {
        format!("{}:{}", self.host, self.tls_port)
    }

    /// Returns the address for clients that use SCRAM over TLS.
    pub fn scram_address(&self) -> String {
        format!("{}:{}", self.host, self.scram_port)
    }

    /// Grants these principals the permissions that the manual lists.
    pub fn allow_topics(&self, principals: &[&str]) {
        let mut command = java("org.apache.kafka.tools.AclCommand");
        command.args(["--bootstrap-server", &self.address(), "--add", "--topic", &self.topic("")]);
        command.args(["--resource-pattern-type", "prefixed"]);
        command.args(principals.iter().flat_map(|principal| ["--allow-principal", principal]));
        let operations = ["Create", "Describe", "Read", "Write"].map(|operation| ["--operation", operation]);
        let output = command.args(operations.concat()).output().unwrap();
        assert!(output.status.success(), "{output:?}");
    }

    /// Writes a client properties file and returns its path.
    pub fn client(&self) -> PathBuf {
        let path = self.folder.path().join("client.properties");
        std::fs::write(&path, format!("bootstrap.servers={}\n", self.address())).unwrap();
        path
    }

    /// Returns the path of the CA certificate.
    pub fn ca(&self) -> PathBuf {
        self.folder.path().join("ca.crt")
    }

    /// Returns the properties of a TLS client that reads the CA certificate from the path `ca`.
    pub fn tls_settings(&self, ca: &str) -> String {
        let address = self.tls_address();
        format!("bootstrap.servers={address}\r\nsecurity.protocol=ssl\r\nssl.ca.location={ca}\r\n")
    }

    /// Writes the TLS client properties in UTF-16, as `>` does in Windows PowerShell, and returns the path.
    pub fn client_with_tls(&self) -> PathBuf {
        let path = self.folder.path().join("tls.properties");
        let settings = format!("\u{feff}{}", self.tls_settings(&self.ca().display().to_string()));
        std::fs::write(&path, settings.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<u8>>()).unwrap();
        path
    }

    /// Returns the full name of one of the chain's topics.
    pub fn topic(&self, name: &str) -> String {
        format!("bizra.{}.{name}", self.chain)
    }

    /// Returns all records in a partition of one of the chain's topics.
    pub fn records(&self, topic: &str, partition: i32) -> Vec<OwnedMessage> {
        let topic = self.topic(topic);
        let mut config = ClientConfig::new();
        config.set("bootstrap.servers", self.address()).set("group.id", "test");
        let consumer: BaseConsumer = config.create().unwrap();
        let Ok((first, end)) = consumer.fetch_watermarks(&topic, partition, REQUEST_TIMEOUT) else { return Vec::new() };
        let mut place = TopicPartitionList::new();
        place.add_partition_offset(&topic, partition, Offset::Offset(first)).unwrap();
        consumer.assign(&place).unwrap();
        (first..end).map(|_| consumer.poll(REQUEST_TIMEOUT).unwrap().unwrap().detach()).collect()
    }

    /// Like [`Self::records`], but returns the event position from each record's header, and its payload.
    pub fn read(&self, topic: &str, partition: i32) -> Vec<(String, Vec<u8>)> {
        let read = |message: OwnedMessage| {
            let id = message.headers().unwrap().iter().find(|header| header.key == "ce_id").unwrap().value.unwrap();
            (String::from_utf8(id.to_vec()).unwrap(), message.payload().unwrap().to_vec())
        };
        self.records(topic, partition).into_iter().map(read).collect()
    }

    /// Returns the height up to which all events are published, or 0 if none are.
    pub fn progress(&self) -> u64 {
        self.read("progress", 0).last().map_or(0, |(_, last)| v1::TopicProgress::decode(&**last).unwrap().height)
    }
}
