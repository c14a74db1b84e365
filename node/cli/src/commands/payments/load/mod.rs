//! `load`: submits signed transfers at a fixed rate and measures their time to finality.
//!
//! The load is open-loop. The schedule does not wait for the network, and latency is measured from each transaction's
//! scheduled time. A stalled network therefore shows in the results instead of slowing the load down.

mod accounts;
mod answers;
mod asset;
mod funding;
mod parallel;
mod parties;
mod plan;
mod report;
mod signing;
mod spool;
mod stream;

use std::num::{NonZeroU32, NonZeroUsize};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicU32;
use std::time::Duration;

use bizra_client::{Client, Credentials};
use clap::{Args, Subcommand};
use tokio::sync::mpsc;

use crate::output::{OutputArgs, progress, status_line};
use crate::termination::CliError;
use accounts::AccountsArgs;
pub use accounts::genesis_accounts;

use parties::Parties;
pub use parties::Pattern;
use plan::{End, Plan, PlanOptions, Section};
use report::Report;
pub use report::{Latency, Minute, Summary};
use signing::Target;
use spool::Spool;
use stream::Scheduled;

/// Submit signed transfers at a fixed rate and measure the time to finality.
#[derive(Args, Clone, Debug)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub struct LoadCommand {
    /// A subcommand to run instead of the load.
    #[command(subcommand)]
    pub action: Option<LoadAction>,
    /// Options of the run.
    #[command(flatten)]
    pub run: RunArgs,
}

/// Subcommands of `load`.
#[derive(Subcommand, Clone, Debug)]
pub enum LoadAction {
    /// Print the load's accounts as JSON, for the `accounts` field of a genesis.
    Accounts(AccountsArgs),
}

/// Arguments of a run.
#[derive(Args, Clone, Debug)]
pub struct RunArgs {
    /// gRPC address of a validator. If several are given, the accounts are spread over them.
    #[arg(long = "target", value_name = "URL", required = true, value_delimiter = ',')]
    pub targets: Vec<String>,
    /// File with one token per line, for a gateway that requires authentication. Tokens are assigned to the targets
    /// round-robin, so that each target acts as a different user.
    #[arg(long, value_name = "FILE")]
    pub tokens: Option<PathBuf>,
    /// Transactions per second.
    #[arg(long, value_name = "COUNT", default_value = "1000")]
    pub rate: NonZeroU32,
    /// Duration of the run, in seconds.
    #[arg(long, value_name = "SECONDS", default_value = "10", conflicts_with = "count")]
    pub duration: NonZeroU32,
    /// Submit exactly this many transactions instead of running for a duration.
    #[arg(long, value_name = "COUNT")]
    pub count: Option<NonZeroU32>,
    /// Number of sending accounts.
    #[arg(long, value_name = "COUNT", default_value = "1000")]
    pub accounts: NonZeroU32,
    /// Which accounts pay each other.
    #[arg(long, value_enum, default_value_t = Pattern::Ring)]
    pub pattern: Pattern,
    /// Issue an asset, and make this many payments in it with each transaction, from 1 to 16. Needs protocol version 5.
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u8).range(1..=16))]
    pub asset_payments: Option<u8>,
    /// Give each transaction a tag, with which a payment's ID travels on the chain. Needs protocol version 8.
    #[arg(long)]
    pub tags: bool,
    /// Size of each transfer's memo, at most 512. The default gives transfers of 278 bytes.
    #[arg(
        long,
        value_name = "BYTES",
        default_value_t = plan::DEFAULT_MEMO_BYTES,
        value_parser = clap::value_parser!(u16).range(..=i64::from(bizra_transaction::MEMO_MAX_BYTES as u16))
    )]
    pub memo_bytes: u16,
    /// Seed from which the account keys are derived. Do not rely on it as a secret.
    #[arg(long, value_name = "TEXT", default_value = accounts::DEFAULT_SEED)]
    pub keys_seed: String,
    /// Key file of an account that funds underfunded accounts before the run.
    #[arg(long, value_name = "FILE")]
    pub sponsor_key: Option<PathBuf>,
    /// Seconds of the schedule to sign in advance and hold in memory. The rest is signed during the run.
    #[arg(
        long,
        value_name = "SECONDS",
        default_value_t = plan::SECTION_SECONDS,
        value_parser = clap::value_parser!(u64).range(1..=plan::FIRST_SECONDS_MAX)
    )]
    pub sign_ahead: u64,
    /// Sign the whole run in advance, into a temporary file in this directory. A transfer takes 294 bytes.
    #[arg(long, value_name = "DIR", conflicts_with = "sign_ahead")]
    pub sign_into: Option<PathBuf>,
    /// Seconds to wait for receipts after the last submission.
    #[arg(long, value_name = "SECONDS", default_value_t = 30)]
    pub drain: u64,
    /// Fail unless every transaction was applied.
    #[arg(long)]
    pub require_all: bool,
    /// Output options.
    #[command(flatten)]
    pub output: OutputArgs,
}

impl LoadCommand {
    /// Runs the command.
    pub async fn run(self) -> Result<(), CliError> {
        match self.action {
            Some(LoadAction::Accounts(arguments)) => arguments.print(),
            None => self.run.run().await,
        }
    }
}

impl RunArgs {
    /// Returns the number of transactions in the run.
    fn transactions(&self) -> u64 {
        self.count
            .map_or_else(|| u64::from(self.rate.get()) * u64::from(self.duration.get()), |count| u64::from(count.get()))
    }

    async fn run(self) -> Result<(), CliError> {
        let summary = status_line::during("measuring", self.measure()).await?;
        self.output.print(&summary, Summary::text)?;
        if self.require_all && summary.applied < summary.offered {
            let message = format!("{} of {} transactions were applied", summary.applied, summary.offered);
            return Err(CliError::Failed(message));
        }
        Ok(())
    }

    /// Runs the load and returns its results.
    pub async fn measure(&self) -> Result<Summary, CliError> {
        let mut parties = Parties::all(self.pattern, self.accounts.get());
        // A sponsor funds, and an issuer supplies, every account.
        if self.pattern == Pattern::Random && self.sponsor_key.is_none() && self.asset_payments.is_none() {
            parties.limit_to(self.transactions());
        }
        self.measure_between(parties, Arc::new(AtomicU32::new(self.rate.get()))).await
    }

    /// Like [`Self::measure`], with a rate that may change during the run. A change takes effect within 30 seconds.
    pub async fn measure_at(&self, rate: Arc<AtomicU32>) -> Result<Summary, CliError> {
        self.measure_between(Parties::all(self.pattern, self.accounts.get()), rate).await
    }

    async fn measure_between(&self, parties: Parties, rate: Arc<AtomicU32>) -> Result<Summary, CliError> {
        let clients = self.connect().await?;
        let Some(first) = clients.first().cloned() else {
            return Err(CliError::Failed("at least one --target is required".to_owned()));
        };

        let chain = first.chain().await?;
        let target = Target::of(&chain)?;
        let keys = accounts::derive(&self.keys_seed, &parties.numbers);
        let transfers = self.pattern.transfers_max(self.transactions(), self.accounts.get().into());
        let needed = transfers.saturating_mul(signing::AMOUNT.saturating_add(target.fee()));
        let mut nonces = funding::prepare(&first, &chain, &keys, needed, self.sponsor_key.as_deref()).await?;
        let mut asset = None;
        if let Some(payments) = self.asset_payments {
            let needed = needed.saturating_add(asset::issuer_cost(target, self.accounts.get().into()));
            funding::prepare(&first, &chain, &keys[..1], needed, self.sponsor_key.as_deref()).await?;
            asset = Some(asset::issue(&first, target, &keys, &mut nonces[0], payments).await?);
        }
        let heads = if self.tags { Some(funding::read_heads(&first, &keys, &nonces).await?) } else { None };

        progress(format_args!("signing {} transactions", self.transactions()));
        let streams = NonZeroUsize::new(clients.len()).unwrap_or(NonZeroUsize::MIN);
        let end = self.count.map_or(End::Seconds(self.duration.get().into()), |count| End::Count(count.get().into()));
        let options = PlanOptions { target, memo_bytes: self.memo_bytes, parties, end, rate, streams };
        let mut plan = Plan::new(options, keys, nonces);
        plan.asset = asset;
        plan.heads = heads;
        let spool = self.sign_into.as_deref().map(|directory| {
            Spool::sign(plan.clone(), chain.finalized_height, directory).map_err(|error| {
                CliError::Failed(format!("cannot sign into {}: {error}; check --sign-into", directory.display()))
            })
        });
        let mut source = Source { spool: spool.transpose()?, plan };
        let section = source.next(self.sign_ahead, chain.finalized_height)?;

        progress(format_args!("submitting {} a second to {} nodes", self.rate, clients.len()));
        let drain = Duration::from_secs(self.drain);
        let start = tokio::time::Instant::now();
        let (senders, runs): (Vec<_>, Vec<_>) = clients
            .into_iter()
            .map(|client| {
                let (sender, schedule) = mpsc::channel(1);
                (sender, tokio::spawn(stream::run(client.channel(), schedule, start, drain)))
            })
            .unzip();

        let offered = supply(&first, source, section, senders).await?;
        let mut report = Report::new(self, target, offered);
        for run in runs {
            report.add(run.await.map_err(CliError::failed)?, start);
        }
        Ok(report.summary())
    }

    /// Returns a client for each target.
    async fn connect(&self) -> Result<Vec<Client>, CliError> {
        let tokens = self.tokens.as_deref().map(crate::files::read_large).transpose()?;
        let mut tokens = tokens.iter().flat_map(|text| text.lines()).cycle();
        let mut clients = Vec::with_capacity(self.targets.len());
        for target in &self.targets {
            let credentials = tokens.next().map_or_else(Credentials::of_environment, Credentials::with_token)?;
            clients.push(Client::connect_with(target, credentials).await?);
        }
        Ok(clients)
    }
}

/// The sections of a run that are not sent yet.
struct Source {
    plan: Plan,
    spool: Option<Spool>,
}

impl Source {
    fn next(&mut self, seconds: u64, height: u64) -> Result<Option<Section>, CliError> {
        match &mut self.spool {
            Some(spool) => spool.next(&mut self.plan, height).map_err(CliError::failed),
            None => Ok(self.plan.sign(seconds, height)),
        }
    }
}

/// Feeds each stream its part of a section, and prepares the next section while that one is sent. Returns the number of
/// transactions in the plan.
async fn supply(
    client: &Client,
    mut source: Source,
    mut section: Option<Section>,
    streams: Vec<mpsc::Sender<Vec<Scheduled>>>,
) -> Result<u64, CliError> {
    while let Some(parts) = section {
        let mut is_any_open = false;
        for (stream, part) in streams.iter().zip(parts) {
            // A broken stream reports the cause in its outcome.
            is_any_open |= stream.send(part).await.is_ok();
        }
        if !is_any_open {
            break;
        }

        let height = if source.plan.is_signed() { 0 } else { client.chain().await?.finalized_height };
        (section, source) = tokio::task::spawn_blocking(move || {
            source.next(plan::SECTION_SECONDS, height).map(|section| (section, source))
        })
        .await
        .map_err(CliError::failed)??;
    }
    Ok(source.plan.count())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use clap::Parser;

    use super::*;
    use bizra_node::api::testing::OneNode;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        load: LoadCommand,
    }

    fn parse(line: &str) -> LoadCommand {
        Line::try_parse_from(std::iter::once("load").chain(line.split_whitespace())).unwrap().load
    }

    #[test]
    fn the_command_line_definition_is_valid() {
        assert!(matches!(parse("accounts --count 3").action, Some(LoadAction::Accounts(_))));
        assert_eq!(parse("--target http://a:1 --target http://b:1 --rate 5").run.targets, ["http://a:1", "http://b:1"]);
        assert!(Line::try_parse_from(["load", "--rate", "5"]).is_err());
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn every_transaction_is_applied_and_timed_with_both_response_formats() {
        let node = OneNode::start(genesis_accounts("bizra", 50, 1_000)).await;
        let line = format!("--target {},{} --rate 2000 --count 1000 --accounts 50", node.grpc, node.ledger_only);
        let summary = parse(&line).run.measure().await.unwrap();
        assert_eq!((summary.applied, summary.unanswered), (1_000, 0));
        // A batch is collected for 10 ms before it is sent.
        assert!(summary.latency_milliseconds.max > 10.0, "{:?}", summary.latency_milliseconds);
        assert!(summary.admitted_latency_milliseconds.p50 < summary.latency_milliseconds.p50);
        let chain = Client::connect(&node.grpc).await.unwrap().chain().await.unwrap();
        assert_eq!(chain.transactions, 1_000);
        // Further runs continue at the accounts' nonces, whether they read them in groups or individually.
        for target in [&node.grpc, &node.ledger_only] {
            // With fewer transfers than accounts, only some accounts are read.
            for count in [40, 200] {
                let load = format!("--rate 2000 --count {count} --accounts 50 --pattern random --sign-into .");
                assert_eq!(parse(&format!("--target {target} {load}")).run.measure().await.unwrap().applied, count);
            }
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn underfunded_accounts_are_reported_or_funded_by_the_sponsor() {
        let folder = tempfile::tempdir().unwrap();
        let key_file = folder.path().join("sponsor.key");
        let sponsor = crate::signing::owner_key::create(&key_file).unwrap();
        let address = crate::signing::owner_key::address(&sponsor).to_string();
        let balance = "1000000".to_owned();
        let node = OneNode::start(vec![bizra_proto::ceremony::GenesisAccount { address, balance }]).await;
        let line = format!("--target {} --rate 1000 --count 100 --accounts 600 --require-all", node.grpc);
        let error = parse(&line).run().await.unwrap_err().to_string();
        assert!(error.starts_with("600 of 600 accounts hold less than 2"), "{error}");
        parse(&format!("{line} --sponsor-key {}", key_file.display())).run().await.unwrap();
    }
}
