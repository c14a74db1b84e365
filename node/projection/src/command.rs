//! The command line of `bizra-projection`: parses arguments, selects a store and runs the projection.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use bizra_monitoring::{LogFormat, logging};
use bizra_proto::ceremony::{Genesis, genesis_hash};
use bizra_proto::port::on_this_host;
use bizra_proto::text;
use bizra_simplex::types::Digest;
use clap::{Args, Parser, Subcommand};
use tonic::transport::Server;

use crate::kafka::{Kafka, KafkaSettings};
use crate::monitoring::{self, Metrics};
use crate::postgres::{Generation, Postgres, PostgresSink};
use crate::run::run;
use crate::sink::{Sink, SinkError, within};
use crate::source::Source;
use crate::tls::TlsFiles;
#[cfg(feature = "all-stores")]
use crate::{cassandra::Cassandra, mongodb::MongoDb, redis::Redis};

const EXAMPLES: &str = "\
Examples:
  export BIZRA_DATABASE=postgres://user:password@host/database
  bizra-projection postgres --node http://full-node:7200 --genesis genesis.json
  bizra-projection rebuild --node http://full-node:7200 --genesis genesis.json --monitoring 127.0.0.1:7501
  bizra-projection kafka --node http://full-node:7200 --genesis genesis.json --properties client.properties";

/// Write the finalized blocks of a BIZRA chain to a database, and keep it up to date.
#[derive(Parser, Clone, Debug)]
#[command(after_help = EXAMPLES)]
#[command(version = bizra_monitoring::version::with_commit())]
pub struct CommandLine {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand, Clone, Debug)]
enum Command {
    /// Continuously write blocks, transactions, accounts and validators to PostgreSQL.
    Postgres(PostgresArgs),
    /// Rebuild the PostgreSQL tables in a new schema, and switch readers to it once it has caught up.
    Rebuild(PostgresArgs),
    /// Continuously write all events to Kafka topics.
    Kafka(KafkaArgs),
    /// Continuously write block statistics to Cassandra.
    Cassandra(StoreArgs),
    /// Continuously update one document per validator in MongoDB.
    #[command(name = "mongodb")]
    MongoDb(StoreArgs),
    /// Continuously cache the last hour of blocks and receipts in Redis.
    Redis(StoreArgs),
    /// Print the projection's metrics as a Markdown table.
    Metrics,
}

#[derive(Args, Clone, Debug)]
struct ChainArgs {
    /// gRPC address of an archive full node. May be repeated.
    #[arg(long = "node", value_name = "URL", required = true, env = "BIZRA_NODES", value_delimiter = ',')]
    nodes: Vec<String>,
    /// Path to the chain's genesis file.
    #[arg(long, value_name = "FILE", env = "BIZRA_GENESIS")]
    genesis: PathBuf,
    /// Address on which to serve `/livez`, `/readyz` and `/metrics`.
    #[arg(long, value_name = "ADDRESS", env = "BIZRA_MONITORING", default_value = "127.0.0.1:7500")]
    monitoring: SocketAddr,
    /// Time after which an operation on the store is abandoned and retried on a new connection.
    #[arg(long, value_name = "SECONDS", env = "BIZRA_TIMEOUT", default_value_t = 60, value_parser = clap::value_parser!(u32).range(1..))]
    timeout: u32,
}

#[derive(Args, Clone, Debug)]
struct TlsArgs {
    /// PEM file of CA certificates to trust in addition to the system's. Ignored if the file does not exist. For
    /// Cassandra, and for Kafka with --bootstrap-servers, an existing file also enables TLS.
    #[arg(long, value_name = "FILE", env = "BIZRA_CA")]
    ca: Option<PathBuf>,
    /// PEM file of the client certificate, for a store that requires mutual TLS.
    #[arg(long, value_name = "FILE", env = "BIZRA_CERTIFICATE", requires = "key")]
    certificate: Option<PathBuf>,
    /// PEM file of the client certificate's key.
    #[arg(long, value_name = "FILE", env = "BIZRA_CERTIFICATE_KEY", requires = "certificate")]
    key: Option<PathBuf>,
}

impl From<TlsArgs> for TlsFiles {
    fn from(TlsArgs { ca, certificate, key }: TlsArgs) -> Self {
        Self { ca, identity: certificate.zip(key) }
    }
}

#[derive(Args, Clone, Debug)]
struct StoreArgs {
    #[command(flatten)]
    chain: ChainArgs,
    /// Connection URL: `postgres://user:password@host/database?sslmode=verify-full`,
    /// `cassandra://user:password@host,host/keyspace`, `mongodb://user:password@host/database?tls=true` or
    /// `rediss://user:password@host`.
    #[arg(long, value_name = "URL", env = "BIZRA_DATABASE", hide_env_values = true)]
    database: String,
    #[command(flatten)]
    tls: TlsArgs,
}

#[derive(Args, Clone, Debug)]
struct PostgresArgs {
    #[command(flatten)]
    store: StoreArgs,
    /// Serve account history to nodes over gRPC on this address. Pass the address to the nodes as `--history`.
    #[arg(long, value_name = "ADDRESS", env = "BIZRA_LISTEN")]
    listen: Option<SocketAddr>,
    /// Drop the oldest transactions when transactions use more than this much database disk space. 0 keeps them all.
    #[arg(long, value_name = "GIB", env = "BIZRA_KEEP_GIB", default_value_t = 50)]
    keep_gib: u32,
}

#[derive(Args, Clone, Debug)]
struct KafkaArgs {
    #[command(flatten)]
    chain: ChainArgs,
    /// File of librdkafka client properties: `bootstrap.servers=kafka-0:9092`, and any TLS and SASL settings.
    #[arg(long, value_name = "FILE", env = "BIZRA_PROPERTIES", required_unless_present = "bootstrap_servers")]
    properties: Option<PathBuf>,
    /// Brokers, as `host:port,host:port`. The security protocol then follows from --user and the TLS options, and a
    /// missing properties file is ignored.
    #[arg(long, value_name = "ADDRESSES", env = "BIZRA_BOOTSTRAP_SERVERS")]
    bootstrap_servers: Option<String>,
    /// Directory with the files of a Strimzi user: `sasl.jaas.config`, or `user.crt` and `user.key`.
    #[arg(long, value_name = "DIR", env = "BIZRA_KAFKA_USER", requires = "bootstrap_servers")]
    user: Option<PathBuf>,
    #[command(flatten)]
    tls: TlsArgs,
}

impl CommandLine {
    /// Runs the command until it completes, fails or receives a termination signal.
    pub fn run(self) -> ExitCode {
        logging::start(LogFormat::Json);
        logging::start_queue();
        let code = self.run_to_end();
        logging::flush();
        code
    }

    fn run_to_end(self) -> ExitCode {
        let runtime = match tokio::runtime::Builder::new_multi_thread().enable_all().build() {
            Ok(runtime) => runtime,
            Err(error) => return failed(&error),
        };

        // Interrupting a write is safe: the next start resumes after the last completed write.
        let result = runtime.block_on(async {
            tokio::select! {
                result = self.command.run() => result,
                () = terminated() => Ok(()),
            }
        });
        match result {
            Ok(()) => ExitCode::SUCCESS,
            Err(error) => failed(&*error),
        }
    }
}

/// Kubernetes reads a container's termination message from this file, and the operator reports it.
const TERMINATION_LOG: &str = "/dev/termination-log";

fn failed(error: &(impl std::fmt::Display + ?Sized)) -> ExitCode {
    tracing::error!("stopped: {error}");
    if Path::new(TERMINATION_LOG).exists() {
        // A failed write is harmless, because the message is also in the log.
        let _ = std::fs::write(TERMINATION_LOG, error.to_string());
    }
    ExitCode::FAILURE
}

async fn terminated() {
    let terminate = tokio::signal::unix::signal(tokio::signal::unix::SignalKind::terminate());
    let Ok(mut terminate) = terminate else { return std::future::pending().await };
    tokio::select! {
        _ = terminate.recv() => {}
        _ = tokio::signal::ctrl_c() => {}
    }
}

#[cfg(not(feature = "all-stores"))]
const STORE_NOT_BUILT: &str = "this development build has no Cassandra, MongoDB or Redis client; use a release image, \
    or build with `make build` or `make image`, which enable the Cargo feature `all-stores`";

type AnyError = Box<dyn std::error::Error + Send + Sync>;

impl ChainArgs {
    fn timeout(&self) -> Duration {
        Duration::from_secs(self.timeout.into())
    }

    /// Reads the genesis and builds the block source.
    fn source(&self) -> Result<(Genesis, Source), String> {
        let path = self.genesis.display();
        let file = text::read_bytes(&self.genesis, text::LEDGER_FILE_MAX_BYTES)
            .map_err(|error| format!("cannot read {path}: {error}"))?;
        let genesis = Genesis::parse(&file).map_err(|error| format!("{path}: {error}"))?;

        let source = Source {
            nodes: self.nodes.clone(),
            chain_id: genesis.chain_id.clone(),
            genesis_hash: Digest(genesis_hash(&file)),
        };
        Ok((genesis, source))
    }
}

/// Serves the monitoring endpoints while `project` runs.
async fn with_monitoring(
    listen: SocketAddr,
    source: &Source,
    project: impl AsyncFnOnce(Metrics) -> Result<(), AnyError>,
) -> Result<(), AnyError> {
    let metrics = Metrics::new()?;
    let serving = monitoring::serve(listen, metrics.clone());
    tokio::select! {
        result = project(metrics.clone()) => result,
        never = metrics.follow_height(source) => match never {},
        served = serving => Err(format!("cannot serve on {listen}: {:?}", served.err()).into()),
    }
}

/// Keeps a store up to date with the chain until a fatal error occurs.
async fn follow_chain<S: Sink, F: Future<Output = Result<S, SinkError>>>(
    chain: &ChainArgs,
    source: &Source,
    open: impl Fn() -> F,
) -> Result<(), AnyError> {
    with_monitoring(chain.monitoring, source, async |metrics| {
        Box::pin(run(source, chain.timeout(), open, &metrics, |_, _| false)).await?;
        Ok(())
    })
    .await
}

impl Command {
    async fn run(self) -> Result<(), AnyError> {
        match self {
            Self::Postgres(arguments) => Box::pin(arguments.run(Generation::Current)).await,
            Self::Rebuild(arguments) => Box::pin(arguments.run(Generation::Next)).await,
            Self::Kafka(KafkaArgs { chain, properties, bootstrap_servers, user, tls }) => {
                let (genesis, source) = chain.source()?;
                let settings = KafkaSettings { properties, bootstrap_servers, user, files: tls.into() };
                let kafka = Kafka::new(settings, &genesis.chain_id, source.genesis_hash);
                follow_chain(&chain, &source, || kafka.open()).await
            }
            #[cfg(feature = "all-stores")]
            Self::Cassandra(StoreArgs { chain, database, tls }) => {
                let (_, source) = chain.source()?;
                let cassandra = Cassandra::new(&database, tls.into(), source.genesis_hash);
                follow_chain(&chain, &source, || cassandra.open()).await
            }
            #[cfg(feature = "all-stores")]
            Self::MongoDb(StoreArgs { chain, database, tls }) => {
                let (genesis, source) = chain.source()?;
                let mongodb = MongoDb::new(&database, tls.into(), genesis, source.genesis_hash);
                follow_chain(&chain, &source, || mongodb.open()).await
            }
            #[cfg(feature = "all-stores")]
            Self::Redis(StoreArgs { chain, database, tls }) => {
                let (genesis, source) = chain.source()?;
                let redis = Redis::new(&database, tls.into(), &genesis.chain_id, source.genesis_hash);
                follow_chain(&chain, &source, || redis.open(&source)).await
            }
            #[cfg(not(feature = "all-stores"))]
            Self::Cassandra(_) | Self::MongoDb(_) | Self::Redis(_) => Err(STORE_NOT_BUILT.into()),
            Self::Metrics => {
                print!("{}", Metrics::new()?.table());
                Ok(())
            }
        }
    }
}

/// The end of a rebuild waits for readers and drops many tables, so it may take this many times the usual timeout.
const PUBLISH_TIMEOUTS: u32 = 10;

const BYTES_PER_GIB: u64 = 1 << 30;

impl PostgresArgs {
    async fn run(self, generation: Generation) -> Result<(), AnyError> {
        let Self { store, listen, keep_gib } = self;
        let (genesis, source) = store.chain.source()?;
        let timeout = store.chain.timeout();
        let keep_bytes = u64::from(keep_gib) * BYTES_PER_GIB;
        let postgres = Postgres::new(&store.database, store.tls.into(), genesis, source.genesis_hash, keep_bytes)?;

        let history_server = async {
            match listen.filter(|_| generation == Generation::Current) {
                Some(listen) => {
                    Server::builder().add_routes(postgres.reader().into_routes()).serve(on_this_host(listen)).await
                }
                None => std::future::pending().await,
            }
        };

        let writing = with_monitoring(store.chain.monitoring, &source, async |metrics| {
            let open = || postgres.open(generation);
            let is_done = |sink: &PostgresSink, finalized: u64| {
                generation == Generation::Next && sink.position().height >= finalized
            };
            loop {
                let rebuilt = run(&source, timeout, open, &metrics, is_done).await?;
                if within(PUBLISH_TIMEOUTS * timeout, rebuilt.publish()).await? {
                    return Ok(());
                }
            }
        });

        tokio::select! {
            result = writing => result,
            served = history_server => Ok(served?),
        }
    }
}
