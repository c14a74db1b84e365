//! The operator's command line.

use std::{
    net::{IpAddr, SocketAddr},
    path::{Path, PathBuf},
    process::ExitCode,
    time::Duration,
};

use bizra_monitoring::{LogFormat, logging};
use bizra_proto::port::on_this_host;
use clap::{Args, Parser, Subcommand};
use k8s_openapi::jiff::SignedDuration;
use kube::Client;

use crate::{
    api::{BizraNode, Network, NodePool, Validator, definitions, reference},
    controllers::{Settings, bizra_node::heal::HealingLimits, is_installed},
    default_image,
    ledger::OwnerSeed,
    metrics::Metrics,
    operator::{LEASE, operate},
    probe::PollSettings,
    resources::{node::parse_image, platform::Platform},
    runtime::{Candidate, Leadership, LeaseSettings, unknown_fields},
    server::{Health, router},
};

/// Maximum number of concurrent status requests to nodes.
const PROBE_CONCURRENCY: usize = 32;

const EXAMPLES: &str = "\
Examples:
  bizra-operator run --namespaces team-a,team-b   # Manage the networks in two namespaces
  bizra-operator crds --out crds                  # Write the CRDs
  bizra-operator owner-key demo-v0 < owners.seed  # Print the owner key of a validator";

/// Run BIZRA validator networks on Kubernetes.
#[derive(Parser)]
#[command(name = "bizra-operator", after_help = EXAMPLES)]
#[command(version = bizra_monitoring::version::with_commit())]
pub struct CommandLine {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Run the operator.
    Run(Box<RunArguments>),
    /// Write the CRDs as YAML, one file per kind.
    Crds {
        /// Directory to write to.
        #[arg(long)]
        out: PathBuf,
    },
    /// Write the field reference of the custom resources as Markdown.
    Reference {
        /// File to write.
        #[arg(long)]
        out: PathBuf,
    },
    /// Print the operator's metrics as a Markdown table.
    Metrics,
    /// Print the private key of a generated owner account, in the format that `bizra-node` reads.
    ///
    /// Reads the seed from standard input. The seed is the `owners.seed` entry of the `bizra-owners-…` Secret in the
    /// operator's namespace.
    OwnerKey {
        /// Name of the Validator whose owner key to print.
        validator: String,
    },
}

/// The source of the user and group IDs of pods.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
#[value(rename_all = "PascalCase")]
enum PodIds {
    /// Use the fixed IDs of the image.
    Fixed,
    /// Use the IDs that the cluster assigns to each namespace, as on `OpenShift`.
    Platform,
}

#[derive(Args)]
struct RunArguments {
    /// Comma-separated namespaces to watch; defaults to all namespaces.
    #[arg(long, env = "BIZRA_NAMESPACES", value_delimiter = ',')]
    namespaces: Vec<String>,
    /// Namespace of the operator, which holds its Lease and the CAs of the networks.
    #[arg(long, env = "POD_NAMESPACE", default_value = "bizra-system")]
    operator_namespace: String,
    /// Name of this replica.
    #[arg(long, env = "POD_NAME", default_value = "bizra-operator")]
    identity: String,
    /// Use leader election, so that several replicas can run.
    #[arg(long, env = "BIZRA_LEADER_ELECTION", default_value_t = true, action = clap::ArgAction::Set)]
    leader_election: bool,
    /// Listen address for /healthz, /readyz and /metrics.
    #[arg(long, env = "BIZRA_HTTP_ADDR", default_value = "[::]:8080")]
    http_addr: SocketAddr,
    /// IP address of this pod, used to detect whether the pod network is IPv6.
    #[arg(long, env = "POD_IP")]
    pod_ip: Option<IpAddr>,
    /// Source of the user and group IDs of the pods that the operator creates.
    #[arg(long, env = "BIZRA_POD_IDS", value_enum, default_value = "Fixed")]
    pod_ids: PodIds,
    /// Image for nodes that do not specify one; defaults to the image of this pod, or to `localhost/bizra:dev` without
    /// `--pod-ip`.
    #[arg(long, env = "BIZRA_DEFAULT_NODE_IMAGE")]
    default_node_image: Option<String>,
    /// Comma-separated image pull Secrets for pods whose spec lists none; they must exist in each pod's namespace.
    #[arg(long, env = "BIZRA_DEFAULT_IMAGE_PULL_SECRETS", value_delimiter = ',', value_name = "NAME")]
    default_image_pull_secrets: Vec<String>,
    /// Interval at which heights are written to a status if nothing else changed, in seconds.
    #[arg(long, env = "BIZRA_STATUS_INTERVAL_SECONDS", default_value_t = 60, value_parser = clap::value_parser!(u64).range(1..=3600))]
    status_interval_seconds: u64,
    /// Interval between status requests to each node, in seconds.
    #[arg(long, env = "BIZRA_PROBE_INTERVAL_SECONDS", default_value_t = 5, value_parser = clap::value_parser!(u64).range(1..=300))]
    probe_interval_seconds: u64,
    /// Timeout of a status request to a node, in seconds.
    #[arg(long, env = "BIZRA_PROBE_TIMEOUT_SECONDS", default_value_t = 2, value_parser = clap::value_parser!(u64).range(1..=60))]
    probe_timeout_seconds: u64,
    /// Maximum number of concurrent reconciles per kind.
    #[arg(long, env = "BIZRA_CONCURRENCY", default_value_t = 40, value_parser = clap::value_parser!(u16).range(1..=1000))]
    concurrency: u16,
    /// Time without progress after which a node is repaired, in seconds.
    #[arg(long, env = "BIZRA_STUCK_AFTER_SECONDS", default_value_t = 300, value_parser = clap::value_parser!(u32).range(10..=86_400))]
    stuck_after_seconds: u32,
    /// Minimum time between two repairs of a node, in seconds.
    #[arg(long, env = "BIZRA_REPAIR_COOL_DOWN_SECONDS", default_value_t = 600, value_parser = clap::value_parser!(u32).range(10..=86_400))]
    repair_cool_down_seconds: u32,
    /// Comma-separated age public keys to which the owners' seed is encrypted in a backup.
    #[arg(long, env = "BIZRA_OWNER_SEED_RECIPIENTS", value_delimiter = ',', value_name = "KEY")]
    owner_seed_recipients: Vec<crate::controllers::network::backup::Recipient>,
}

type Failure = Box<dyn std::error::Error + Send + Sync>;

impl CommandLine {
    /// Runs the command until it completes, fails or receives a stop signal.
    pub fn run(self) -> ExitCode {
        let result = match self.command {
            Command::Crds { out } => write_definitions(&out),
            Command::Reference { out } => write_reference(&out),
            Command::Metrics => write_metrics(),
            Command::OwnerKey { validator } => write_owner_key(&validator),
            Command::Run(arguments) => run(*arguments),
        };
        let code = match result {
            Ok(()) => ExitCode::SUCCESS,
            // Only `run` sets up logging. Log collectors reject lines that are not JSON, and this line is the most
            // important one.
            Err(error) if tracing::enabled!(tracing::Level::ERROR) => {
                tracing::error!("stopped: {error}");
                ExitCode::FAILURE
            }
            Err(error) => {
                logging::print(format_args!("error: {error}"));
                ExitCode::FAILURE
            }
        };
        logging::flush();
        code
    }
}

fn write_definitions(out: &Path) -> Result<(), Failure> {
    std::fs::create_dir_all(out)?;
    for definition in definitions()? {
        let name = definition.metadata.name.clone().unwrap_or_default();
        let path = out.join(format!("{name}.yaml"));
        std::fs::write(&path, serde_yaml_ng::to_string(&definition)?)?;
        println!("{}", path.display());
    }
    Ok(())
}

fn write_reference(out: &Path) -> Result<(), Failure> {
    std::fs::write(out, reference()?)?;
    println!("{}", out.display());
    Ok(())
}

fn write_metrics() -> Result<(), Failure> {
    print!("{}", Metrics::new()?.table());
    Ok(())
}

fn write_owner_key(validator: &str) -> Result<(), Failure> {
    let text = zeroize::Zeroizing::new(std::io::read_to_string(std::io::stdin())?);
    let seed = OwnerSeed::parse(&text).ok_or("standard input is not a valid seed; expected 64 lowercase hex digits")?;
    println!("{}", *seed.owner(validator).to_hex());
    Ok(())
}

#[tokio::main]
async fn run(arguments: RunArguments) -> Result<(), Failure> {
    logging::start(LogFormat::Json);
    logging::start_queue();
    let mut config = kube::Config::infer().await?;
    // A rejected write is planned again instead of being retried.
    config.default_retry = false;
    let client = Client::try_from(config.clone())?;

    let metrics = Metrics::new()?;
    let health = Health::new(metrics.clone());
    let listener = tokio::net::TcpListener::bind(on_this_host(arguments.http_addr)).await?;
    let server = tokio::spawn(axum::serve(listener, router(health.clone())).into_future());

    tokio::select! {
        result = lead(client, config, arguments, metrics, health) => result,
        result = server => Ok(result??),
    }
}

/// Waits for the CRDs and then for leadership, and runs the operator while it is the leader. Releases leadership on a
/// stop signal.
async fn lead(
    client: Client,
    config: kube::Config,
    arguments: RunArguments,
    metrics: Metrics,
    health: Health,
) -> Result<(), Failure> {
    let node_image = match (&arguments.default_node_image, arguments.pod_ip) {
        (Some(image), _) => image.clone(),
        (None, Some(_)) => default_image::of_pod(&client, &arguments.operator_namespace, &arguments.identity).await?,
        (None, None) => default_image::DEVELOPMENT.to_owned(),
    };

    let begin = async {
        wait_for_kinds(&client, &arguments.namespaces).await;
        wait_for_fields(&client, &metrics, &health).await?;
        health.set_not_ready(None);
        if !arguments.leader_election {
            return Ok(None);
        }
        tracing::info!(identity = %arguments.identity, "waiting for leadership");
        let candidate = Candidate { identity: arguments.identity.clone(), namespaces: arguments.namespaces.clone() };
        let mut leadership =
            Leadership::start(config, &arguments.operator_namespace, LEASE, candidate, LeaseSettings::default())?;
        let tenure = leadership.acquired().await?;
        Ok::<_, Failure>(Some((leadership, tenure)))
    };
    let leadership = tokio::select! {
        leadership = begin => leadership?,
        () = stop_signal() => return Ok(()),
    };
    metrics.leader.set(1);
    tracing::info!(identity = %arguments.identity, "leading");

    let polling = PollSettings {
        interval: Duration::from_secs(arguments.probe_interval_seconds),
        timeout: Duration::from_secs(arguments.probe_timeout_seconds),
        concurrency: PROBE_CONCURRENCY,
    };
    let settings = arguments.settings(&node_image);

    let Some((mut leadership, tenure)) = leadership else {
        return Ok(operate(client, &arguments.identity, settings, polling, metrics, stop_signal()).await?);
    };

    let client = tenure.fence(client);
    let operating = operate(client, &arguments.identity, settings, polling, metrics, stop_signal());
    let lost = tokio::select! {
        result = operating => {
            leadership.release().await;
            return Ok(result?);
        }
        lost = leadership.lost() => lost,
    };
    // Another replica may already have taken over the work in progress, so the process exits.
    Err(lost.into())
}

impl RunArguments {
    /// The settings of the controllers.
    fn settings(&self, node_image: &str) -> Settings {
        let pull_secrets = self.default_image_pull_secrets.iter().map(|name| name.trim().to_owned());
        Settings {
            operator_namespace: self.operator_namespace.clone(),
            default_image: parse_image(node_image),
            default_pull_secrets: pull_secrets.filter(|name| !name.is_empty()).collect(),
            status_interval: Duration::from_secs(self.status_interval_seconds),
            namespaces: self.namespaces.clone(),
            concurrency: self.concurrency,
            owner_seed_recipients: self.owner_seed_recipients.clone(),
            platform: Platform {
                gives_ids: self.pod_ids == PodIds::Platform,
                is_ipv6: self.pod_ip.is_some_and(|address| address.is_ipv6()),
            },
            healing: HealingLimits {
                stuck_after: SignedDuration::from_secs(i64::from(self.stuck_after_seconds)),
                cool_down: SignedDuration::from_secs(i64::from(self.repair_cool_down_seconds)),
            },
        }
    }
}

async fn wait_for_kinds(client: &Client, namespaces: &[String]) {
    while !(is_installed::<Network>(client, namespaces).await
        && is_installed::<BizraNode>(client, namespaces).await
        && is_installed::<NodePool>(client, namespaces).await
        && is_installed::<Validator>(client, namespaces).await)
    {
        tracing::warn!("cannot list the bizra.io custom resources yet; install crds/ or check the role bindings");
        tokio::time::sleep(Duration::from_secs(2)).await;
    }
}

/// Waits until the installed CRDs are current. Older CRDs would drop fields that this operator writes.
async fn wait_for_fields(client: &Client, metrics: &Metrics, health: &Health) -> Result<(), Failure> {
    let definitions = definitions()?;
    loop {
        let unknown = match unknown_fields(client, &definitions).await {
            Ok(unknown) => unknown,
            Err(error) => {
                tracing::warn!(%error, "cannot determine whether the CRDs are current");
                return Ok(());
            }
        };
        metrics.definitions_current.set(i64::from(unknown.is_empty()));
        if unknown.is_empty() {
            return Ok(());
        }

        let what = format!(
            "the CRDs are older than this operator and lack {}; apply the CRDs of this version: kubectl apply --server-side -k crds",
            unknown.join(", ")
        );
        tracing::warn!("{what}");
        health.set_not_ready(Some(what));
        tokio::time::sleep(Duration::from_secs(5)).await;
    }
}

async fn stop_signal() {
    let terminated = async {
        match tokio::signal::unix::signal(tokio::signal::unix::SignalKind::terminate()) {
            Ok(mut signal) => drop(signal.recv().await),
            Err(error) => {
                tracing::warn!(%error, "cannot install the SIGTERM handler");
                std::future::pending::<()>().await;
            }
        }
    };
    tokio::select! {
        () = terminated => {}
        _ = tokio::signal::ctrl_c() => {}
    }
}
