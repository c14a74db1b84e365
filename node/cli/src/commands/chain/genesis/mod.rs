//! `genesis`: composes a genesis file from key reports and member files, without Kubernetes.

mod members;

use std::fs::OpenOptions;
use std::io::Write as _;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bizra_node::light::shortest_unbonding;
use bizra_node::util::clock::now_milliseconds;
use bizra_node::util::folder;
use bizra_proto::ceremony::{Genesis, GenesisAccount, GenesisFile, GenesisValidator, KeyReport, genesis_hash};
use bizra_proto::parameters::{Parameters, TRUST_PERIOD_RECOMMENDED};
use bizra_proto::policy::{Admission, DEFAULT_MINIMUM_FEE, POLICY_PROTOCOL_VERSION, Policy};
use bizra_simplex::{Protocol, Thresholds};
use clap::Args;
use serde::Serialize;

use crate::files;
use crate::output::{OutputArgs, progress};
use crate::signing::account;
use crate::termination::CliError;

/// Values that are a date in this century if read as seconds, but early 1970 if read as milliseconds.
const SECONDS: Range<u64> = 1_000_000_000..10_000_000_000;
/// How far in the future the genesis time may be.
const AHEAD_MAX: Duration = Duration::from_hours(365 * 24);
/// Clock skew that is tolerated without a warning.
const CLOCK_SKEW_MAX: Duration = Duration::from_secs(10);

/// Create a genesis file from the key reports of `init-key`.
#[derive(Args, Clone, Debug)]
pub struct GenesisCommand {
    /// Chain ID: 1 to 32 characters of a-z, 0-9 and '-'.
    #[arg(long, value_name = "ID")]
    pub chain_id: String,
    /// Key report and power of a validator, which is named after the file without its extension. May be repeated; the
    /// order determines the validator indices.
    #[arg(long = "validator", value_name = "REPORT.json:POWER", required_unless_present = "members")]
    pub validators: Vec<String>,
    /// A founder's validators and accounts, from `kubectl bizra export-member` or from this command. May be repeated.
    /// The chain gets the parameters and the policy of these files, which must agree.
    #[arg(long = "member", value_name = "FILE", conflicts_with_all = ["epoch_blocks", "unbonding_epochs", "admission", "minimum_fee"])]
    pub members: Vec<PathBuf>,
    /// A funded account: its public key in hex and its balance. May be repeated.
    #[arg(long = "account", value_name = "ADDRESS:BALANCE")]
    pub accounts: Vec<String>,
    /// Name of a validator and the account that owns it and may change it on chain. Defaults to the account of its
    /// consensus key. May be repeated.
    #[arg(long = "owner", value_name = "NAME:ADDRESS")]
    pub owners: Vec<String>,
    /// The chain's periods.
    #[command(flatten)]
    pub periods: PeriodOptions,
    /// Protocol version of the first epoch. Defaults to the newest version that all key reports name.
    #[arg(long, value_name = "VERSION", value_parser = protocol_versions())]
    pub protocol_version: Option<u32>,
    /// The chain's policy.
    #[command(flatten)]
    pub policy: PolicyOptions,
    /// Time of the genesis block, in milliseconds since 1970. Defaults to now.
    #[arg(long, value_name = "MILLISECONDS")]
    pub time: Option<u64>,
    /// Output file. An existing file is not overwritten.
    #[arg(long, value_name = "FILE", default_value = "genesis.json")]
    pub out: PathBuf,
    /// Output options.
    #[command(flatten)]
    pub output: OutputArgs,
}

/// The epoch length and the unbonding period of a new chain.
#[derive(Args, Clone, Copy, Debug)]
pub struct PeriodOptions {
    /// Blocks per era of a new chain, which is one epoch unless a validator change ends that early: a multiple of 16
    /// between 32 and 1048576. Defaults to 10240.
    #[arg(long, value_name = "COUNT")]
    pub epoch_blocks: Option<u64>,
    /// Eras until released stake is paid out, which also limits the trust of light clients: 1 to 1024. Defaults to
    /// 1024, or to 64 with --epoch-blocks.
    #[arg(long, value_name = "COUNT")]
    pub unbonding_epochs: Option<u32>,
}

impl PeriodOptions {
    /// An epoch length alone has the same meaning as in a genesis file or a Network.
    pub(crate) fn parameters(self, protocol_version: u32) -> Parameters {
        let with_length = |epoch_blocks| Parameters { epoch_blocks, ..Parameters::default() };
        let base = self.epoch_blocks.map_or_else(Parameters::recommended, with_length);
        Parameters {
            unbonding_epochs: self.unbonding_epochs.unwrap_or(base.unbonding_epochs),
            protocol_version,
            ..base
        }
    }
}

/// The policy of a new chain.
#[derive(Args, Clone, Copy, Debug, Default)]
pub struct PolicyOptions {
    /// How validators join a new chain: `approval` by more than two thirds of the voting power, or by `stake` alone.
    /// Defaults to `approval` in `genesis`, and to `stake` in `devnet`.
    #[arg(long, value_name = "MODE")]
    pub admission: Option<Admission>,
    /// The lowest fee with which a transaction of a new chain is included, in base units. Defaults to 1.
    #[arg(long, value_name = "AMOUNT")]
    pub minimum_fee: Option<u64>,
}

impl PolicyOptions {
    /// The policy of a chain that starts at this version. One that starts before version 4 cannot have the defaults.
    pub(crate) fn policy(self, protocol_version: u32, default_admission: Admission) -> Policy {
        let defaults = if protocol_version >= POLICY_PROTOCOL_VERSION {
            Policy { admission: default_admission, minimum_fee: DEFAULT_MINIMUM_FEE }
        } else {
            Policy::default()
        };
        Policy {
            admission: self.admission.unwrap_or(defaults.admission),
            minimum_fee: self.minimum_fee.unwrap_or(defaults.minimum_fee),
        }
    }
}

/// Accepts the protocol versions that this build supports.
pub(crate) fn protocol_versions() -> clap::builder::RangedI64ValueParser<u32> {
    clap::value_parser!(u32).range(1..=i64::from(Protocol::LATEST.version().0))
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Created {
    chain_id: String,
    genesis_hash: String,
    file: PathBuf,
}

impl GenesisCommand {
    /// Runs the command and prints the genesis hash, which identifies the chain.
    pub fn run(self) -> Result<(), CliError> {
        let mut file = members::combine(&self.members, &self.chain_id)?.unwrap_or_else(|| self.empty_genesis());
        let genesis = &mut file.genesis;
        let mut newest = genesis.parameters.protocol_version;
        for text in &self.validators {
            let (supported, validator) = read_validator(text)?;
            newest = newest.min(supported);
            genesis.validators.push(validator);
        }
        for text in &self.owners {
            set_owner(&mut genesis.validators, text)?;
        }
        genesis.parameters.protocol_version = self.protocol_version.unwrap_or(newest);
        for text in &self.accounts {
            genesis.accounts.push(read_account(text)?);
        }
        genesis.time_milliseconds = genesis_time(self.time, now_milliseconds())?;
        if self.members.is_empty() {
            file.policy = self.policy.policy(genesis.parameters.protocol_version, Admission::Approval);
        }

        let genesis_hash = write_genesis(&file, &self.out)?;
        for warning in admission_warning(&file).into_iter().chain(trust_warning(&file.genesis.parameters)) {
            progress(format_args!("warning: {warning}"));
        }

        let made = Created { chain_id: file.genesis.chain_id, genesis_hash, file: self.out };
        self.output.print(&made, |made| format!("{}  {}", made.genesis_hash, made.file.display()))
    }

    /// A genesis with the periods of the command line, and without validators, accounts, a policy or a time.
    fn empty_genesis(&self) -> GenesisFile {
        let genesis = Genesis {
            version: 1,
            chain_id: self.chain_id.clone(),
            time_milliseconds: 0,
            validators: Vec::new(),
            accounts: Vec::new(),
            parameters: self.periods.parameters(Protocol::LATEST.version().0),
        };
        GenesisFile { genesis, policy: Policy::default() }
    }
}

/// Describes a trust period that does not outlast a weekend.
fn trust_warning(parameters: &Parameters) -> Option<String> {
    let period = shortest_unbonding(parameters);
    let Parameters { epoch_blocks, unbonding_epochs, .. } = Parameters::recommended();
    (period < TRUST_PERIOD_RECOMMENDED).then(|| {
        format!(
            "a light client of this chain needs a new anchor after {} s without a run; for three days, use eras of \
             {epoch_blocks} blocks and an unbonding period of {unbonding_epochs} eras",
            period.as_secs()
        )
    })
}

/// Describes how the chain's admission mode could harm it.
fn admission_warning(GenesisFile { genesis, policy }: &GenesisFile) -> Option<String> {
    let power = |validator: &GenesisValidator| u128::from(validator.power().unwrap_or_default());
    let total: u128 = genesis.validators.iter().map(power).sum();
    let owned: u128 = genesis.validators.iter().filter(|validator| validator.owner.is_some()).map(power).sum();
    match policy.admission {
        Admission::Stake => Some(format!(
            "this chain admits validators by stake, so accounts with {} base units can gain a third of the voting \
             power and halt it; use `--admission approval` unless you trust every account holder",
            total.div_ceil(2) * u128::from(genesis.parameters.stake_per_power)
        )),
        Admission::Approval => (!Thresholds::of(total).is_quorum(owned)).then(|| {
            "validators with an --owner hold at most two thirds of the voting power, so this chain can never approve \
             a validator"
                .to_owned()
        }),
    }
}

/// Validates the time of the genesis block. A block is never earlier than its parent, so with a future genesis time all
/// blocks carry that time until it is reached. With the wrong unit, it never is.
fn genesis_time(given: Option<u64>, now: u64) -> Result<u64, CliError> {
    let Some(time) = given else { return Ok(now) };
    let ahead = Duration::from_millis(time.saturating_sub(now));

    let wrong = |what: &str| {
        CliError::Failed(format!(
            "--time {time} {what}; expected milliseconds since 1970, as printed by `date +%s%3N`; omit the option \
             to use the current time"
        ))
    };
    if SECONDS.contains(&time) {
        return Err(wrong("looks like seconds"));
    }
    if ahead > AHEAD_MAX {
        return Err(wrong("is more than a year from now"));
    }
    if ahead > CLOCK_SKEW_MAX {
        progress(format_args!(
            "warning: --time is {} s from now; until then every block has this time",
            ahead.as_secs()
        ));
    }
    Ok(time)
}

/// Checks a genesis and writes it to a new file; returns its hash in hex.
pub(crate) fn write_genesis(genesis: &GenesisFile, out: &Path) -> Result<String, CliError> {
    let mut file = genesis.to_json().map_err(CliError::failed)?.into_bytes();
    file.push(b'\n');
    OpenOptions::new()
        .write(true)
        .create_new(true)
        .open(out)
        .and_then(|mut target| target.write_all(&file).and_then(|()| target.sync_all()))
        .map_err(|error| CliError::Failed(format!("cannot write {}: {error}", folder::absolute(out).display())))?;
    Ok(hex::encode(genesis_hash(&file)))
}

/// Builds a genesis validator from a key report.
pub(crate) fn validator(name: &str, report: KeyReport, power: &str) -> GenesisValidator {
    let KeyReport { public_key, proof_of_possession, certificate_request: _, genesis_hash: _ } = report;
    GenesisValidator {
        name: name.to_owned(),
        public_key,
        proof_of_possession,
        power: power.to_owned(),
        owner: None,
        stake: None,
    }
}

/// Reads a validator of a new chain, and the newest protocol version that its node supports.
fn read_validator(text: &str) -> Result<(u32, GenesisValidator), CliError> {
    let (report, validator) = read_key_report(text)?;
    if let Some(pinned) = &report.genesis_hash {
        return Err(CliError::Failed(format!(
            "--validator {text}: this node has already pinned genesis {pinned}; a new chain needs a new volume"
        )));
    }
    Ok((report.protocol_version(), validator))
}

/// Reads `REPORT.json:POWER`. The file stem is the node's name.
pub(super) fn read_key_report(text: &str) -> Result<(KeyReport, GenesisValidator), CliError> {
    let failed = |what: String| CliError::Failed(format!("--validator {text}: {what}"));
    let (path, power) = text.rsplit_once(':').ok_or_else(|| failed("expected REPORT.json:POWER".to_owned()))?;
    let path = Path::new(path);
    let name = path.file_stem().and_then(|stem| stem.to_str()).unwrap_or_default();
    let report: KeyReport =
        files::read_json(path, "a key report of `init-key`").map_err(|error| failed(error.to_string()))?;
    let validator = validator(name, report.clone(), power);
    Ok((report, validator))
}

/// Sets a validator's owner from `NAME:ADDRESS`.
pub(super) fn set_owner(validators: &mut [GenesisValidator], text: &str) -> Result<(), CliError> {
    let failed = |what: &str| CliError::Failed(format!("--owner {text}: {what}"));
    let (name, owner) = text.split_once(':').ok_or_else(|| failed("expected NAME:ADDRESS"))?;
    let owner = account::address(owner)?.to_string();
    let named = validators.iter_mut().find(|validator| validator.name == name);
    named.ok_or_else(|| failed("no --validator has this name"))?.owner = Some(owner);
    Ok(())
}

fn read_account(text: &str) -> Result<GenesisAccount, CliError> {
    let (address, balance) =
        text.split_once(':').ok_or_else(|| CliError::Failed(format!("--account {text}: expected ADDRESS:BALANCE")))?;
    Ok(GenesisAccount { address: account::address(address)?.to_string(), balance: balance.trim().to_owned() })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_new_chain_has_a_fee_of_1_unless_its_version_or_an_option_says_otherwise() {
        let unset = PolicyOptions::default();
        assert_eq!(unset.policy(4, Admission::Approval), Policy { admission: Admission::Approval, minimum_fee: 1 });
        assert_eq!(unset.policy(3, Admission::Approval), Policy::default());

        let free = PolicyOptions { admission: Some(Admission::Stake), minimum_fee: Some(0) };
        assert_eq!(free.policy(4, Admission::Approval), Policy::default());
    }

    #[test]
    fn a_genesis_time_in_the_wrong_unit_is_rejected() {
        let now = 1_790_000_000_123;
        assert_eq!(genesis_time(None, now).unwrap(), now);
        for time in [0, 1, now - 1, now, now + 3_600_000] {
            assert_eq!(genesis_time(Some(time), now).unwrap(), time);
        }
        for time in [now / 1_000, now * 1_000, now * 1_000_000] {
            let error = genesis_time(Some(time), now).unwrap_err().to_string();
            assert!(error.contains("milliseconds"), "{error}");
        }
    }
}
