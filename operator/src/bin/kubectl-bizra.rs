//! The `kubectl bizra` plugin. `kubectl` finds it by name in the `PATH`.

use std::{
    io::{IsTerminal as _, Write as _},
    path::{Path, PathBuf},
    process::ExitCode,
    time::{Duration, Instant},
};

use bizra_operator::plugin::{
    NetworkHealth, QueryError, Verdict, ask,
    complete::complete,
    doctor::{Findings, doctor},
    logs::{Line, Selection, logs},
    order::{CommandError, fence, restart, unfence},
    recover,
    report::{ReportError, report},
    show,
    top::pace,
    wait::{Goal, wait},
};
use clap::{Args, CommandFactory as _, Parser, Subcommand, ValueEnum};
use k8s_openapi::jiff::Timestamp;
use kube::{
    Client, Config,
    config::{KubeConfigOptions, KubeconfigError},
};
use serde::Serialize;

const EXAMPLES: &str = "\
Examples:
  kubectl bizra status demo   # Show the health of the network demo
  kubectl bizra doctor -A     # Check all networks for misconfigurations
  kubectl bizra restart demo  # Restart all nodes, one at a time";

const STATUS_EXAMPLES: &str = "\
Examples:
  kubectl bizra status demo        # Show one network
  kubectl bizra status -A -o json  # Show all networks as JSON";

const FENCE_EXAMPLES: &str = "\
Examples:
  kubectl bizra fence demo-v3    # Stop demo-v3 from signing
  kubectl bizra unfence demo-v3  # Allow it to sign again";

const RESTART_EXAMPLES: &str = "\
Examples:
  kubectl bizra restart demo-v0  # Restart one node
  kubectl bizra restart demo     # Restart all nodes of the network";

const LOGS_EXAMPLES: &str = "\
Examples:
  kubectl bizra logs demo --since 300   # Show the last five minutes
  kubectl bizra logs demo --tail 10 -f  # Show recent lines, then stream new ones";

const WAIT_EXAMPLES: &str = "\
Examples:
  kubectl bizra wait demo                                 # Wait until the network is ready
  kubectl bizra wait demo --for height=1200 --timeout 60  # Wait up to a minute for block 1200";

/// Inspect and operate BIZRA networks without risking quorum.
#[derive(Parser)]
#[command(name = "kubectl-bizra", bin_name = "kubectl bizra", version, after_help = EXAMPLES)]
struct Cli {
    /// Namespace to use; defaults to the namespace of the context.
    #[arg(short, long, global = true)]
    namespace: Option<String>,
    /// Kubeconfig context to use.
    #[arg(long, global = true)]
    context: Option<String>,
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Show the health of networks, with the most severe problem first.
    ///
    /// Exits with 0 if all networks are healthy, 1 if there is a problem, and 2 if the health cannot be determined.
    #[command(after_help = STATUS_EXAMPLES)]
    Status(NetworkSelection),
    /// Show block rate, transaction rate and resource usage until interrupted.
    Top {
        /// Name of a Network; defaults to all networks.
        network: Option<String>,
        /// Print one sample and exit.
        #[arg(long)]
        once: bool,
    },
    /// Check for misconfigurations that can cause an outage later.
    ///
    /// Exits with 0 if there are no findings, 1 if there are findings, and 2 if the networks cannot be read.
    Doctor(NetworkSelection),
    /// Stop a node from signing, and wait until the node confirms it.
    ///
    /// Fails if fencing the node would halt the chain.
    #[command(after_help = FENCE_EXAMPLES)]
    Fence {
        #[command(flatten)]
        order: Order,
        /// Fence the node even if the chain halts.
        #[arg(long)]
        force: bool,
    },
    /// Allow a fenced node to sign again, and wait until the node confirms it.
    Unfence(Order),
    /// Restart a node, or all nodes of a network one at a time.
    ///
    /// Each node restarts only after the previous one is in sync again.
    #[command(after_help = RESTART_EXAMPLES)]
    Restart(Order),
    /// Show the logs of all nodes of a network, merged by time.
    #[command(after_help = LOGS_EXAMPLES)]
    Logs(LogsArguments),
    /// Write a support bundle with objects, events and metrics to a directory.
    ///
    /// The bundle contains neither Secrets nor the values of environment variables.
    Report {
        /// Name of the Network.
        network: String,
        /// Directory to create; defaults to `bizra-report-NETWORK`.
        #[arg(long, value_name = "DIR")]
        out: Option<PathBuf>,
        /// Include the last lines of each node's log.
        #[arg(long)]
        logs: bool,
    },
    /// Collect recovery data from the volumes of a hibernated network.
    ///
    /// The owners need this data to restart a chain that has permanently lost a third of its voting power. Exits with 1
    /// if a volume could not be read.
    Recover {
        /// Name of the Network.
        network: String,
        /// Directory to create; defaults to `bizra-recover-NETWORK`.
        #[arg(long, value_name = "DIR")]
        out: Option<PathBuf>,
        /// Maximum time to wait for each volume, in seconds.
        #[arg(long, value_name = "SECONDS", default_value_t = 120)]
        timeout: u64,
    },
    /// Print the manual page, for `man`.
    #[command(hide = true)]
    Man,
    /// Wait until a network reaches a goal, for use in scripts and pipelines.
    #[command(after_help = WAIT_EXAMPLES)]
    Wait {
        /// Name of the Network.
        network: String,
        /// Goal to wait for: ready, current (every node matches the spec), progress (a new block), or height=N.
        #[arg(long = "for", value_name = "GOAL", default_value = "ready")]
        goal: Goal,
        /// Maximum time to wait, in seconds.
        #[arg(long, value_name = "SECONDS", default_value_t = 300)]
        timeout: u64,
    },
}

#[derive(Args)]
struct NetworkSelection {
    /// Name of a Network; defaults to all networks.
    network: Option<String>,
    /// Include networks in all namespaces.
    #[arg(short = 'A', long, conflicts_with = "namespace")]
    all_namespaces: bool,
    /// Output format.
    #[arg(short, long, value_enum, default_value_t)]
    output: OutputFormat,
}

#[derive(Args)]
struct Order {
    /// Name of a `BizraNode`; `restart` also accepts the name of a Network.
    name: String,
    /// Maximum time to wait for each node, in seconds.
    #[arg(long, value_name = "SECONDS", default_value_t = 300)]
    timeout: u64,
}

#[derive(Args)]
struct LogsArguments {
    /// Name of the Network.
    network: String,
    /// Stream new lines as they are logged.
    #[arg(short, long)]
    follow: bool,
    /// Show only lines newer than this many seconds.
    #[arg(long, value_name = "SECONDS")]
    since: Option<u32>,
    /// Show only this many of each node's most recent lines.
    #[arg(long, value_name = "LINES")]
    tail: Option<u32>,
    /// Output format.
    #[arg(short, long, value_enum, default_value_t)]
    output: OutputFormat,
}

#[derive(Clone, Copy, Default, PartialEq, ValueEnum)]
enum OutputFormat {
    /// Human-readable text.
    #[default]
    Text,
    /// Machine-readable JSON.
    Json,
}

/// Why a command failed.
#[derive(Debug, thiserror::Error)]
enum Failure {
    #[error("cannot load a cluster from the kubeconfig: {0}")]
    Configuration(#[from] KubeconfigError),
    #[error("cannot create a Kubernetes client: {0}")]
    Client(#[from] kube::Error),
    #[error(transparent)]
    Query(#[from] QueryError),
    #[error(transparent)]
    Order(#[from] CommandError),
    #[error(transparent)]
    Report(#[from] ReportError),
}

impl Failure {
    /// Returns 1 if the operation was rejected or timed out, and 2 if the state could not be determined.
    fn code(&self) -> ExitCode {
        ExitCode::from(if matches!(self, Self::Order(CommandError::Refused(_))) { 1 } else { 2 })
    }
}

/// The program name under which `kubectl` requests completions for `kubectl bizra`.
const COMPLETER: &str = "kubectl_complete-bizra";

#[tokio::main]
async fn main() -> ExitCode {
    let mut arguments = std::env::args();
    if arguments.next().is_some_and(|program| Path::new(&program).file_name().is_some_and(|name| name == COMPLETER)) {
        print(&complete(&Cli::command(), &arguments.collect::<Vec<_>>(), names).await);
        return ExitCode::SUCCESS;
    }
    let cli = Cli::parse();
    if matches!(cli.command, Command::Man) {
        let written = clap_mangen::Man::new(Cli::command()).render(&mut std::io::stdout());
        return ExitCode::from(u8::from(written.is_err()));
    }
    cli.run().await.unwrap_or_else(|failure| {
        eprintln!("error: {failure}");
        failure.code()
    })
}

/// Writes to stdout. Returns false if the reader has closed the pipe, which is not an error.
fn print(text: &str) -> bool {
    std::io::stdout().write_all(text.as_bytes()).is_ok()
}

fn print_all<T: Serialize>(items: &[T], format: OutputFormat, show: impl Fn(&T) -> String) {
    print(&match format {
        OutputFormat::Text => items.iter().map(show).collect::<Vec<_>>().join("\n"),
        OutputFormat::Json => serde_json::to_string_pretty(items).unwrap_or_default() + "\n",
    });
}

/// Lists the networks and nodes in the context's namespace. Returns nothing if the lookup fails or is slow.
async fn names() -> Vec<String> {
    let listed = async {
        let config = Config::from_kubeconfig(&KubeConfigOptions::default()).await.ok()?;
        let namespace = config.default_namespace.clone();
        bizra_operator::plugin::names(&Client::try_from(config).ok()?, &namespace).await.ok()
    };
    tokio::time::timeout(Duration::from_secs(2), listed).await.ok().flatten().unwrap_or_default()
}

/// Prints the throughput of networks, once or repeatedly.
async fn top(client: &Client, namespace: &str, network: Option<&str>, once: bool) -> Result<(), QueryError> {
    let sample = async || Ok::<_, QueryError>((ask(client, Some(namespace), network).await?, Instant::now()));
    let (mut before, mut at) = sample().await?;
    loop {
        let (now, then) = sample().await?;
        let texts = now.iter().filter_map(|health| {
            let earlier = before.iter().find(|earlier| earlier.network == health.network)?;
            Some(pace(earlier, health, then - at))
        });
        let text = texts.collect::<Vec<_>>().join("\n");
        // Clear the screen between samples.
        let clear = if !once && std::io::stdout().is_terminal() { "\x1b[2J\x1b[H" } else { "" };
        if !print(&format!("{clear}{text}")) || once {
            return Ok(());
        }
        (before, at) = (now, then);
    }
}

impl Cli {
    async fn run(self) -> Result<ExitCode, Failure> {
        let options = KubeConfigOptions { context: self.context, ..KubeConfigOptions::default() };
        let config = Config::from_kubeconfig(&options).await?;
        let namespace = self.namespace.unwrap_or_else(|| config.default_namespace.clone());
        let client = Client::try_from(config)?;
        let at = |networks: &NetworkSelection| (!networks.all_namespaces).then_some(namespace.as_str());
        let seconds = Duration::from_secs;
        match self.command {
            Command::Status(networks) => {
                let statuses = ask(&client, at(&networks), networks.network.as_deref()).await?;
                print_all(&statuses, networks.output, |health| show(health, Timestamp::now()));
                return Ok(code(&statuses));
            }
            Command::Top { network, once } => top(&client, &namespace, network.as_deref(), once).await?,
            Command::Report { network, out, logs } => {
                let directory = out.unwrap_or_else(|| PathBuf::from(format!("bizra-report-{network}")));
                report(&client, (&namespace, &network), &directory, logs).await?;
                print(&format!("{}; review the contents before you share them\n", directory.display()));
            }
            Command::Doctor(networks) => {
                let findings = doctor(&client, at(&networks), networks.network.as_deref()).await?;
                print_all(&findings, networks.output, Findings::show);
                let is_healthy = findings.iter().all(|findings| findings.mistakes.is_empty());
                return Ok(ExitCode::from(u8::from(!is_healthy)));
            }
            Command::Fence { order: Order { name, timeout }, force } => {
                fence(&client, (&namespace, &name), force, seconds(timeout)).await?;
                print(&format!("{name} is fenced and confirms that it is not signing\n"));
            }
            Command::Unfence(Order { name, timeout }) => {
                unfence(&client, (&namespace, &name), seconds(timeout)).await?;
                print(&format!("{name} may sign again\n"));
            }
            Command::Restart(Order { name, timeout }) => {
                let report_step = |step: String| {
                    print(&(step + "\n"));
                };
                restart(&client, (&namespace, &name), seconds(timeout), report_step).await?;
            }
            Command::Logs(LogsArguments { network, follow, since, tail, output }) => {
                let selection =
                    Selection { since_seconds: since.map(i64::from), tail_lines: tail.map(i64::from), follow };
                let take = |line: &Line| {
                    print(&((if output == OutputFormat::Json { line.json() } else { line.text() }) + "\n"))
                };
                logs(&client, (&namespace, &network), selection, take).await?;
            }
            Command::Recover { network, out, timeout } => {
                let directory = out.unwrap_or_else(|| PathBuf::from(format!("bizra-recover-{network}")));
                let surveyed = recover::survey(&client, (&namespace, &network), &directory, seconds(timeout)).await?;
                print(&recover::show(&directory, &surveyed));
                return Ok(ExitCode::from(u8::from(!surveyed.iter().all(|node| node.has_key))));
            }
            Command::Man => {}
            Command::Wait { network, goal, timeout } => {
                wait(&client, (&namespace, &network), goal, seconds(timeout)).await?;
            }
        }
        Ok(ExitCode::SUCCESS)
    }
}

fn code(statuses: &[NetworkHealth]) -> ExitCode {
    match statuses.iter().map(|health| health.verdict).max() {
        Some(Verdict::Well) => ExitCode::SUCCESS,
        Some(Verdict::Trouble) => ExitCode::from(1),
        Some(Verdict::Unknown) | None => ExitCode::from(2),
    }
}
