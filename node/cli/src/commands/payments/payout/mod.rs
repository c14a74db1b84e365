//! `payout`: pays the rows of a CSV file, each exactly once.
//!
//! `input` validates the file, `plan` compares it with the store, `result_file` with the last run, and `checks` with the
//! chain. Only then does a `session` pay or cancel the rows.

mod amount;
mod checks;
mod columns;
mod delivery;
mod extra_columns;
mod id;
mod input;
mod plan;
mod result_file;
mod session;
mod sheet;
mod summary;
mod vocabulary;

use std::fs::{File, TryLockError};
use std::io::ErrorKind;
use std::path::PathBuf;

use bizra_client::{Asset, Client, Store, Wallet, v1};
use bizra_node::description::title;
use bizra_node::util::folder;
use bizra_transaction::AssetId;
use clap::Args;
use jiff::Timestamp;

use crate::arguments::{WAIT_SECONDS, asset_number};
use crate::connection::NodeArgs;
use crate::output::{OutputArgs, progress, prompt};
use crate::signing::keyring::{Keyring, SigningArgs};
use crate::signing::review::ConfirmArgs;
use crate::signing::store::{ExclusiveArgs, StoreArgs};
use crate::termination::CliError;
use amount::Currency;
use checks::Checks;
use input::{FormatArgs, Input};
use plan::{Plan, State};
use result_file::ResultFile;
use session::Session;
use summary::Summary;

/// About a million rows, which are all held in memory.
const FILE_MAX_BYTES: u64 = 128 << 20;
/// The most rows that a message lists.
const LISTED_MAX: usize = 20;

/// Arguments of `payout`.
#[derive(Args, Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "independent flags")]
pub struct PayoutCommand {
    /// CSV file with the columns id, recipient, amount and, optionally, reference.
    file: PathBuf,
    /// Number of the asset to pay in. 0 is the chain's coin.
    #[arg(long, value_name = "NUMBER", value_parser = asset_number)]
    asset: AssetId,
    /// Each ID is paid once in a batch.
    /// Give each payout its own, such as its month, and repeat it to continue that payout.
    #[arg(long, value_name = "NAME", value_parser = id::batch)]
    batch: String,
    /// The result file. Defaults to `NAME.result.csv` for `NAME.csv`.
    #[arg(long, value_name = "FILE")]
    result: Option<PathBuf>,
    /// List every invalid row and warning, and show the total, but sign nothing.
    #[arg(long)]
    dry_run: bool,
    /// Try the failed rows again.
    #[arg(long)]
    retry_failed: bool,
    /// Cancel the rows that a stopped payout has not paid, instead of paying them.
    #[arg(long, conflicts_with = "dry_run")]
    cancel: bool,
    /// Pay the canceled rows after all.
    #[arg(long)]
    retry_canceled: bool,
    /// Continue a payout without its result file.
    #[arg(long)]
    resume: bool,
    /// Do not query the recipients in the bizra1 form first, as behind a rate limit.
    #[arg(long)]
    skip_recipient_checks: bool,
    #[command(flatten)]
    format: FormatArgs,
    #[command(flatten)]
    signing: SigningArgs,
    /// The account that pays the fees: its key file, or its address if its keys are in --key.
    #[arg(long, value_name = "FILE|ADDRESS")]
    sponsor: Option<String>,
    #[command(flatten)]
    store: StoreArgs,
    #[command(flatten)]
    exclusive: ExclusiveArgs,
    /// Stop if no row finishes for this many seconds.
    #[arg(long, value_name = "SECONDS", default_value = WAIT_SECONDS, value_parser = clap::value_parser!(u64).range(1..))]
    wait: u64,
    #[command(flatten)]
    confirm: ConfirmArgs,
    #[command(flatten)]
    node: NodeArgs,
    #[command(flatten)]
    output: OutputArgs,
}

impl PayoutCommand {
    /// Runs the command.
    pub async fn run(self) -> Result<(), CliError> {
        let (file, bytes) = self.open_input()?;
        let keys = self.signing.open(self.sponsor.as_deref())?;
        let client = self.node.connect().await?;
        let asset = if self.asset == AssetId::COIN { None } else { Some(client.asset(self.asset, None).await?.value) };
        let currency = Currency { id: self.asset, definition: asset.map(|asset| asset.definition) };
        let Input { rows, skipped_rows, mut warnings } =
            input::read(&bytes, &currency, &self.format).map_err(|problems| self.invalid_input(&bytes, problems))?;
        let mut plan = Plan::new(keys.account, currency, self.batch.clone(), rows);

        let has_store = self.store.exists(&self.signing)?;
        let store = if has_store { Some(self.store.open(&self.signing).await?) } else { None };
        let result = self.open_result(&file)?;
        self.continue_earlier_runs(&mut plan, store.as_ref(), &result).await?;
        let before = Summary::of(&plan, earlier_date(&client, &plan).await);

        introduce(&plan, asset, skipped_rows);
        if self.cancel {
            prompt::ask(&format!("Cancel {}?", before.pending), self.confirm.yes || before.pending.rows == 0)?;
        } else {
            warnings.extend(
                self.review(&Checks { client: &client, keys: &keys, plan: &plan, asset }, store.as_ref()).await?,
            );
            if self.dry_run {
                prompt::warn(&warnings);
                return self.output.print(&before.with_payments(&plan), Summary::text);
            }
            prompt::warn(&shorten(warnings));
            self.ask_to_pay(&before)?;
        }

        let (store, result) = match store {
            Some(store) => (store, result),
            // The new store may have taken the result's path.
            None => (self.store.open(&self.signing).await?, self.open_result(&file)?),
        };
        keys.lock().await?;
        let wallet = open_wallet(&keys, &client, &store, self.exclusive).await?;
        let session = Session { command: &self, keys: &keys, wallet, store, result, plan, before };
        if self.cancel { session.cancel().await } else { session.pay().await }
    }

    fn invalid_input(&self, bytes: &[u8], problems: Vec<String>) -> CliError {
        // The usual remedies would lead the user to pay its rows again.
        let listed = if result_file::is_result(bytes) {
            vec!["it is the result of a payout; to continue that payout, pass its original file".to_owned()]
        } else if self.dry_run {
            problems
        } else {
            shorten(problems)
        };
        CliError::Failed(format!("cannot use {}:\n  {}", folder::absolute(&self.file).display(), listed.join("\n  ")))
    }

    /// The file stays locked, because a second run on it may have another store, and would share the result file.
    fn open_input(&self) -> Result<(File, Vec<u8>), CliError> {
        let fail = |cause: &dyn std::fmt::Display| {
            CliError::Failed(format!("cannot use {}: {cause}", folder::absolute(&self.file).display()))
        };
        let file = File::open(&self.file).map_err(|error| fail(&error))?;
        if !self.dry_run && matches!(file.try_lock(), Err(TryLockError::WouldBlock)) {
            return Err(fail(&"another payout is using it; wait for that one to end, or stop it with Ctrl-C"));
        }

        let bytes = bizra_proto::text::read_open(&file, FILE_MAX_BYTES).map_err(|error| match error.kind() {
            ErrorKind::FileTooLarge => fail(&format_args!("it exceeds {} MiB; split it", FILE_MAX_BYTES >> 20)),
            _ => fail(&error),
        })?;
        Ok((file, bytes))
    }

    fn open_result(&self, input: &File) -> Result<ResultFile, CliError> {
        let is_stream = !self.file.is_file() || self.file.as_os_str() == "/dev/stdin";
        if is_stream && self.result.is_none() && !self.dry_run {
            return Err(CliError::failed("the input is not a regular file; name the result file with --result"));
        }
        let path = self.result.clone().unwrap_or_else(|| self.file.with_extension("result.csv"));
        ResultFile::open(&path, &input.metadata().map_err(CliError::failed)?)
    }

    async fn continue_earlier_runs(
        &self,
        plan: &mut Plan,
        store: Option<&Store>,
        result: &ResultFile,
    ) -> Result<(), CliError> {
        if let Some(store) = store {
            plan.load(store).await?;
        }
        result.check(plan, store).await?;

        let used = plan.rows(|state| *state != State::New).count();
        if self.retry_failed {
            plan.retry(State::is_refused);
        }
        if self.retry_canceled {
            plan.retry(State::is_canceled);
        }
        plan.check_unchanged()?;

        // Next month's salaries can equal this month's, and must not be reported as paid.
        if used > 0 && result.is_new() && !self.resume {
            return Err(CliError::Failed(format!(
                "an earlier payout has used {used} of these IDs, but {} has no result. To continue that payout, pass \
                 --resume. If all rows are new payments, name a new --batch",
                result.path.display()
            )));
        }

        // With another batch or store, the command would report success and leave the real payout open.
        if used == 0 && result.is_new() && self.cancel {
            return Err(CliError::failed(
                "no payout of this file has begun; pass the same --batch, --store and --result as for the payout",
            ));
        }
        Ok(())
    }

    /// Fails if the payout cannot be paid, and returns the warnings.
    async fn review(&self, checks: &Checks<'_>, store: Option<&Store>) -> Result<Vec<String>, CliError> {
        let mut warnings = Vec::new();
        if let Some(store) = store {
            // Only a run that the user has confirmed may make the store exclusive.
            let wallet = open_wallet(checks.keys, checks.client, store, ExclusiveArgs { exclusive: false }).await?;
            session::check_other_payments(&wallet, checks.plan).await?;
            if self.dry_run {
                warnings = session::check_nonces(&wallet, checks.plan).await?;
            }
        } else {
            progress("store    new, so it knows no earlier payments");
        }

        let costs = checks.payer().await?;
        if costs.fees > 0 {
            progress(format_args!("fees     {} base units of the coin, plus charges for new recipients", costs.fees));
        }
        warnings.extend(checks.recipients(&costs, self.skip_recipient_checks).await?);
        warnings.extend(checks::rows(checks.plan));
        Ok(warnings)
    }

    fn ask_to_pay(&self, before: &Summary) -> Result<(), CliError> {
        if before.pending.rows == 0 {
            prompt::warn(&["nothing is left to pay; if these are new payments, name a new --batch".to_owned()]);
            return Ok(());
        }
        progress(before.text());
        prompt::ask(&format!("Pay {}?", before.pending), self.confirm.yes)
    }
}

fn introduce(plan: &Plan, asset: Option<Asset>, skipped_rows: usize) {
    let name = asset.map_or_else(|| "the chain's coin".into(), |asset| title(asset.definition.code, asset.issuer));
    let payer = plan.payer.to_bech32m();
    let number = plan.currency.id.0;
    progress(format_args!("payer    {payer}\nasset    {number}, {name}\nbatch    {}", plan.batch));
    if skipped_rows > 0 {
        progress(format_args!("skipped  {skipped_rows} of the rows, whose amount is 0"));
    }
}

async fn open_wallet(
    keys: &Keyring,
    client: &Client,
    store: &Store,
    exclusive: ExclusiveArgs,
) -> Result<Wallet, CliError> {
    keys.command_wallet(client.clone(), store.clone(), exclusive)?.open().await.map_err(CliError::failed)
}

/// Says when the last paid row was paid. A node that has pruned the block leaves only its height.
async fn earlier_date(client: &Client, plan: &Plan) -> String {
    let Some(height) = plan.last_height() else { return String::new() };
    let block = client.ledger().get_block(v1::GetBlockRequest { height }).await.ok();
    let time =
        block.and_then(|block| Timestamp::from_millisecond(block.into_inner().time_milliseconds.try_into().ok()?).ok());
    time.map_or_else(|| format!("at height {height}"), |time| time.strftime("on %F at %R UTC").to_string())
}

/// An error before the first payment, with the rows that cause it.
fn refusal(cause: &str, rows: Vec<String>) -> CliError {
    CliError::Failed(format!("{cause}:\n  {}", shorten(rows).join("\n  ")))
}

fn shorten(mut lines: Vec<String>) -> Vec<String> {
    if lines.len() > LISTED_MAX {
        let omitted = lines.split_off(LISTED_MAX).len();
        lines.push(format!("and {omitted} more"));
    }
    lines
}
