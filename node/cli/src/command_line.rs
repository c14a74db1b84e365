//! The list of all commands with their examples, and the parsing of the command line.

use std::ffi::OsString;

use bizra_monitoring::LogFormat;
use clap::{CommandFactory as _, FromArgMatches as _, Parser, Subcommand};
use futures::FutureExt as _;

use crate::arguments::WAIT_SECONDS;
use crate::commands::chain::{blocks, events, genesis, light, proof, recover};
use crate::commands::completions;
use crate::commands::node::{backup, devnet, init, metrics, replay, reset, run, verify};
use crate::commands::payments::{account, address, asset, keygen, keys, load, payout, reports, transaction};
use crate::commands::validators::validator;
use crate::commands::wallet::WalletCommand;
use crate::help;
use crate::termination::CliError;

const EXAMPLES: &str = "\
Examples:
  bizra-node devnet
  bizra-node blocks --node http://127.0.0.1:27101 --limit 3
  bizra-node run --config node.toml

`bizra` is a second name of this program, which lists only the client commands.";

const DEVNET_EXAMPLES: &str = "\
Examples:
  # Run four validators until Ctrl-C
  bizra-node devnet

  # Run seven validators for a minute at 1,000 transfers per second
  bizra-node devnet --dir devnet-7 --validators 7 --duration 60 --rate 1000";

const GENESIS_EXAMPLES: &str = "\
Examples:
  # Two validators with power 1 each, whose owners must approve new validators, and one funded account
  bizra-node genesis --chain-id demo-1 --admission approval --account ADDRESS:1000000 \\
    --validator v0.json:1 --owner v0:OWNER0 --validator v1.json:1 --owner v1:OWNER1

  # A chain of several members, from their member files
  bizra-node genesis --chain-id trade-1 --member bank-a.json --member bank-b.json --member bank-c.json --member bank-d.json";

const TRANSACTION_EXAMPLES: &str = "\
Examples:
  # Send 250 base units and wait for finality
  bizra tx send --key owner.key --to ADDRESS --amount 250 --wait

  # Pay in asset 1 from an account that needs two keys
  bizra tx send --from ADDRESS --key a.key --key b.key --asset 1 --to ADDRESS --amount 250

  # Apply several actions together or not at all
  echo '[{\"kind\": \"Pay\", \"asset\": 1, \"recipient\": \"ADDRESS\", \"amount\": \"250\"}]' > payout.json
  bizra tx send --key owner.key --actions payout.json

  # Show the receipt as JSON
  bizra tx get ID --output json

  # Sign with a key that is kept elsewhere
  bizra tx prepare --from ADDRESS --to ADDRESS --amount 250 --out payment.bin
  bizra tx attach payment.bin --signature payment.sig > payment.hex
  bizra tx submit payment.hex";

const ASSET_EXAMPLES: &str = "\
Examples:
  # Create a currency, issue 100.00 of it, and pay 2.50
  bizra asset create EUR --decimals 2 --powers freeze,pause --key issuer.key
  bizra asset mint 1 --to ADDRESS --amount 10000 --key issuer.key
  bizra tx send --asset 1 --to ADDRESS --amount 250 --key holder.key";

const STATEMENT_EXAMPLES: &str = "\
Examples:
  bizra statement ADDRESS --asset 1 --from 2027-01-01 --to 2027-01-31 --output csv > january.csv";

const KEYS_EXAMPLES: &str = "\
Examples:
  # Replace an account's key, and pay with the new one
  bizra keys set NEW_PUBLIC_KEY --threshold 1 --from ACCOUNT --key old.key --key new.key
  bizra tx send --from ACCOUNT --key new.key --to ADDRESS --amount 250";

const EVENTS_EXAMPLES: &str = "\
Examples:
  # Print all events, then follow new ones
  bizra events --from 1 --follow

  # Follow transfers only
  bizra events --follow --type Transferred";

const LIGHT_EXAMPLES: &str = "\
Examples:
  # Verify the head of a devnet and store the result for the next run
  bizra light --node http://127.0.0.1:27101 --genesis devnet/genesis.json --trust trust.json";

const BACKUP_EXAMPLES: &str = "\
Examples:
  # Restore the newest snapshot and the later blocks into a temporary directory
  bizra-node backup verify s3://ledger/prod --genesis-hash HASH

  # Give a new node the full history
  bizra-node backup restore s3://ledger/prod --config node.toml --from genesis";

const LOAD_EXAMPLES: &str = "\
Examples:
  # Submit 2,000 transfers per second to a devnet for 30 seconds
  bizra-node load --target http://127.0.0.1:27101 --rate 2000 --duration 30";

/// Run a BIZRA node, or work with a BIZRA network.
#[derive(Parser, Clone, Debug)]
#[command(name = "bizra-node", propagate_version = true, after_help = EXAMPLES)]
#[command(version = bizra_monitoring::version::with_commit())]
pub struct CommandLine {
    /// Format of log lines on standard error. Set the log filter with the environment variable `BIZRA_LOG`.
    #[arg(long, global = true, value_enum, default_value_t, value_name = "FORMAT")]
    pub log_format: LogFormat,
    /// The subcommand.
    #[command(subcommand)]
    pub command: Command,
}

impl CommandLine {
    /// Parses a command line. On an error, retries with the default value attached to `--wait`, because in `tx get
    /// --wait ID` the option consumes the ID.
    pub fn read(arguments: impl IntoIterator<Item = OsString>) -> Result<Self, clap::Error> {
        let mut arguments: Vec<OsString> = arguments.into_iter().collect();
        Self::parse_once(&arguments).or_else(|error| {
            for argument in arguments.iter_mut().filter(|argument| *argument == "--wait") {
                *argument = format!("--wait={WAIT_SECONDS}").into();
            }
            Self::parse_once(&arguments).map_err(|_| error)
        })
    }

    fn parse_once(arguments: &[OsString]) -> Result<Self, clap::Error> {
        let mut definition = Self::definition(arguments.first().cloned());
        let matches = definition.try_get_matches_from_mut(arguments)?;
        Self::from_arg_matches(&matches).map_err(|error| error.format(&mut definition))
    }

    /// The commands and their help, as the program with this path offers them.
    fn definition(program: Option<OsString>) -> clap::Command {
        help::for_program(Self::command(), &program.unwrap_or_default())
    }

    /// Runs the command. This is not `async`, because an `async` function and everything it calls is recompiled in
    /// every binary that awaits it.
    pub fn run(self) -> Result<(), CliError> {
        // A node's heavy work runs on other threads.
        let workers = (bizra_node::util::parallel::cores() / 4).max(2);
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(workers).enable_all().build();
        // `block_on` polls from three codegen units, and each would compile its own copy of an unboxed future.
        runtime.map_err(CliError::failed)?.block_on(self.command.run().boxed_local())
    }
}

/// The commands.
#[derive(Subcommand, Clone, Debug)]
pub enum Command {
    /// Run a node until it receives SIGTERM or Ctrl-C.
    Run(run::RunCommand),
    /// Run a whole network on this machine, without Kubernetes.
    #[command(after_help = DEVNET_EXAMPLES)]
    Devnet(devnet::Devnet),
    /// Generate an account key.
    Keygen(keygen::KeygenCommand),
    /// Print the checksummed form of an address.
    Address(address::AddressCommand),
    /// Create a genesis file from key reports or member files.
    #[command(after_help = GENESIS_EXAMPLES)]
    Genesis(genesis::GenesisCommand),
    /// Send, sign or show a transaction.
    #[command(after_help = TRANSACTION_EXAMPLES)]
    Tx(transaction::TransactionCommand),
    /// Show an account's balance of the coin, and its nonce.
    Account(account::AccountCommand),
    /// Show or replace the keys of an account.
    #[command(subcommand, after_help = KEYS_EXAMPLES)]
    Keys(Box<keys::KeysCommand>),
    /// Create, manage or show issued assets.
    #[command(subcommand, after_help = ASSET_EXAMPLES)]
    Asset(Box<asset::AssetCommand>),
    /// Pay the rows of a CSV file, each exactly once.
    Payout(Box<payout::PayoutCommand>),
    /// Run the payment service, which pays exactly once for programs in any language.
    #[command(subcommand)]
    Wallet(Box<WalletCommand>),
    /// Show an account's balances and movements in a period.
    #[command(after_help = STATEMENT_EXAMPLES)]
    Statement(reports::StatementCommand),
    /// List the issued assets that an account holds.
    Holdings(reports::HoldingsCommand),
    /// List the holders of an asset.
    Holders(reports::HoldersCommand),
    /// List changes to roles, allowlists, freezes and keys.
    Changes(reports::ChangesCommand),
    /// List finalized blocks.
    Blocks(blocks::BlocksCommand),
    /// Print or follow the events of finalized blocks.
    #[command(after_help = EVENTS_EXAMPLES)]
    Events(events::EventsCommand),
    /// Manage the stake of an account.
    #[command(subcommand)]
    Stake(validator::StakeCommand),
    /// Manage an account's validator.
    #[command(subcommand)]
    Validator(Box<validator::ValidatorCommand>),
    /// Verify the head of the chain, and optionally a transaction, trusting only the genesis file.
    #[command(after_help = LIGHT_EXAMPLES)]
    Light(light::LightCommand),
    /// Fetch or check the proof that a transaction was executed.
    Proof(proof::ProofCommand),
    /// Re-execute a stopped node's blocks and compare the results with its database.
    Replay(replay::ReplayCommand),
    /// Check the integrity of a stopped node's whole database.
    Verify(verify::VerifyCommand),
    /// Verify or restore a backup.
    #[command(subcommand, after_help = BACKUP_EXAMPLES)]
    Backup(Box<backup::BackupCommand>),
    /// Restart a chain that has permanently lost a third or more of its voting power.
    #[command(subcommand)]
    Recover(Box<recover::RecoverCommand>),
    /// Move a stopped node's database aside, so that the next start rebuilds it from peers.
    ResetDatabase(reset::ResetDatabaseCommand),
    /// Submit signed transfers at a fixed rate and measure the time to finality.
    #[command(after_help = LOAD_EXAMPLES)]
    Load(Box<load::LoadCommand>),
    /// Create or load a node's keys, and print their report for a genesis.
    InitKey(init::InitKey),
    /// Wait for the genesis and certificates, then pin the genesis (the second init container of a Pod).
    #[command(hide = true)]
    InitGenesis(init::InitGenesis),
    /// List the node's metrics as a Markdown table.
    #[command(hide = true)]
    Metrics(metrics::MetricsCommand),
    /// Print a completion script for a shell.
    Completions(completions::CompletionsCommand),
}

impl Command {
    /// Runs the command.
    pub async fn run(self) -> Result<(), CliError> {
        match self {
            Self::Run(command) => command.run().await,
            Self::Devnet(command) => command.run().await,
            Self::Keygen(command) => command.run(),
            Self::Address(command) => command.run(),
            Self::Genesis(command) => command.run(),
            Self::Tx(command) => command.run().await,
            Self::Account(command) => command.run().await,
            Self::Keys(command) => command.run().await,
            Self::Asset(command) => command.run().await,
            Self::Payout(command) => command.run().await,
            Self::Wallet(command) => command.run().await,
            Self::Statement(command) => command.run().await,
            Self::Holdings(command) => command.run().await,
            Self::Holders(command) => command.run().await,
            Self::Changes(command) => command.run().await,
            Self::Blocks(command) => command.run().await,
            Self::Events(command) => command.run().await,
            Self::Stake(command) => command.run().await,
            Self::Validator(command) => command.run().await,
            Self::Light(command) => command.run().await,
            Self::Proof(command) => command.run().await,
            Self::Replay(command) => command.run(),
            Self::Verify(command) => command.run(),
            Self::Backup(command) => command.run().await,
            Self::Recover(command) => command.run(),
            Self::ResetDatabase(command) => command.run(),
            Self::Load(command) => command.run().await,
            Self::InitKey(command) => command.run(),
            Self::InitGenesis(command) => command.run().await,
            Self::Metrics(command) => command.run(),
            Self::Completions(command) => command.run(CommandLine::definition(std::env::args_os().next())),
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::panic)]
    use super::*;

    fn read(line: &str) -> Result<Command, clap::Error> {
        let arguments = std::iter::once("bizra-node").chain(line.split(' ')).map(OsString::from);
        CommandLine::read(arguments).map(|line| line.command)
    }

    #[test]
    fn the_command_line_definition_is_valid() {
        CommandLine::command().debug_assert();
    }

    fn listed_commands(program: &str) -> Vec<String> {
        let help = CommandLine::read([program, "--help"].map(OsString::from)).unwrap_err().to_string();
        let lists = help.split("\n\n").filter_map(|paragraph| paragraph.split_once(" commands:\n"));
        let rows = lists.flat_map(|(_, rows)| rows.lines());
        rows.map(|row| row.split_whitespace().next().unwrap().to_owned()).collect()
    }

    #[test]
    fn help_lists_every_command_once_and_internal_commands_still_work() {
        let mut listed = listed_commands("bizra-node");
        listed.extend(["init-genesis", "metrics"].map(str::to_owned));
        listed.sort();
        let mut all: Vec<_> = CommandLine::command().get_subcommands().map(|one| one.get_name().to_owned()).collect();
        all.sort();
        assert_eq!(listed, all, "add a new command to a group in help.rs");
        assert!(matches!(read("metrics"), Ok(Command::Metrics(_))));
    }

    #[test]
    fn the_name_bizra_lists_only_client_commands() {
        let listed = listed_commands("/usr/local/bin/bizra");
        assert!(listed.contains(&"payout".to_owned()) && !listed.contains(&"reset-database".to_owned()), "{listed:?}");
        assert!(CommandLine::read(["bizra", "devnet"].map(OsString::from)).is_ok());
    }

    #[test]
    fn wait_does_not_consume_a_positional_argument() {
        for (line, seconds) in [
            ("tx get ab", None),
            ("tx get ab --wait", Some(60)),
            ("tx get --wait ab", Some(60)),
            ("tx get --wait 5 ab", Some(5)),
            ("tx get ab --wait=5", Some(5)),
        ] {
            let Command::Tx(command) = read(line).unwrap() else { panic!("{line}") };
            let transaction::TransactionAction::Get(arguments) = command.action else { panic!("{line}") };
            assert_eq!((arguments.id.as_str(), arguments.wait), ("ab", seconds), "{line}");
        }
        let Command::Stake(validator::StakeCommand::Reserve(arguments)) = read("stake reserve --wait 500").unwrap()
        else {
            panic!("not the command that was given")
        };
        assert_eq!((arguments.amount, arguments.submission.wait), (500, Some(60)));
        assert!(read("tx get --wait").unwrap_err().to_string().contains("<ID>"));
    }
}
