//! The result file. It is also written before the first payment, so that the next run can detect the two mistakes that
//! the store cannot: another store, and changed IDs. It can stop a run, but never marks a row as paid.

use std::collections::{HashMap, HashSet};
use std::fs::{self, Metadata};
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use bizra_client::{PaymentState, Store, StoredPayment};
use bizra_node::util::folder;

use super::plan::{Plan, State};
use super::refusal;
use super::sheet::{self, Line, Sheet};
use crate::files;
use crate::output::csv::Cell::{Number, Text};
use crate::output::csv::CsvWriter;
use crate::termination::CliError;

const HEADER: [&str; 13] = [
    "row",
    "id",
    "recipient",
    "amount",
    "currency",
    "reference",
    "status",
    "reason",
    "detail",
    "transaction",
    "height",
    "store_id",
    "run",
];

/// The state of the run that writes a result.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Progress {
    /// It may sign any pending row, and then be killed before it writes again.
    Running,
    /// It signs nothing more.
    Ended,
}

/// A row of an earlier result.
struct Earlier {
    stored_id: String,
    /// An ID that its run has put into the store before writing the file.
    run: String,
    is_paid: bool,
}

pub(super) struct ResultFile {
    pub(super) path: PathBuf,
    earlier: Vec<Earlier>,
}

impl ResultFile {
    /// Reads the earlier result, if there is one. Fails if writing would destroy any other file.
    pub(super) fn open(path: &Path, input: &Metadata) -> Result<Self, CliError> {
        let path = folder::absolute(path);
        let taken = |what| CliError::Failed(format!("{} {what}; name another file with --result", path.display()));
        let is_input =
            |path: &Path| fs::metadata(path).is_ok_and(|file| (file.dev(), file.ino()) == (input.dev(), input.ino()));
        // The second name is the temporary file of an atomic write.
        if is_input(&path) || is_input(&path.with_added_extension("new")) {
            return Err(taken("would overwrite the input"));
        }

        let earlier = match fs::symlink_metadata(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            Ok(file) if !file.is_file() => return Err(taken("is not a regular file")),
            _ => parse(&files::read_large_bytes(&path)?)
                .ok_or_else(|| taken("exists, and is not the result of a payout"))?,
        };
        Ok(Self { path, earlier })
    }

    pub(super) fn is_new(&self) -> bool {
        self.earlier.is_empty()
    }

    /// Fails unless the store and the plan continue the earlier result.
    pub(super) async fn check(&self, plan: &Plan, store: Option<&Store>) -> Result<(), CliError> {
        let states: HashMap<_, _> = plan.entries.iter().map(|entry| (plan.stored_id(entry), &entry.state)).collect();
        let absent = self.earlier.iter().map(|row| &row.stored_id).filter(|id| !states.contains_key(*id));
        let runs: HashSet<_> = self.earlier.iter().map(|row| &row.run).collect();
        let ids: Vec<_> = absent.clone().chain(runs).cloned().collect();
        let stored = match store {
            Some(store) => store.payments(plan.payer, &ids).await.map_err(CliError::failed)?,
            None => HashMap::new(),
        };

        let is_stored =
            |id: &String| stored.contains_key(id) || states.get(id).is_some_and(|state| **state != State::New);
        let path = self.path.display();
        let is_lost = |row: &Earlier| !is_stored(&row.run) || (row.is_paid && !is_stored(&row.stored_id));
        if self.earlier.iter().any(is_lost) {
            return Err(CliError::Failed(format!(
                "the store lacks the payout that {path} records, so rows could be paid twice. Use the same payer and \
                 --store as before. If the store is lost, find the unpaid rows with the account's statement, and put \
                 them in a new file"
            )));
        }

        let may_be_paid = |payment: &StoredPayment| !matches!(payment.status().state, PaymentState::NotApplied { .. });
        let missing: Vec<_> = absent.filter(|id| stored.get(*id).is_some_and(may_be_paid)).cloned().collect();
        if missing.is_empty() {
            return Ok(());
        }

        let cause = format!(
            "{path} records payments that the file no longer has. A changed ID or --batch would pay them twice. Restore \
             them or, if this is a new payout, name another --result"
        );
        Err(refusal(&cause, missing))
    }

    pub(super) fn write(&self, plan: &Plan, run: &str, progress: Progress) -> Result<(), CliError> {
        files::replace(&self.path, &render(plan, run, progress).map_err(CliError::failed)?)
    }
}

/// The positions of the columns that a later run reads.
struct EarlierColumns {
    stored_id: usize,
    run: usize,
    status: usize,
}

impl EarlierColumns {
    fn of(header: &Line) -> Option<Self> {
        let find = |name| header.cells.iter().position(|cell| cell == name);
        Some(Self { stored_id: find("store_id")?, run: find("run")?, status: find("status")? })
    }
}

/// A spreadsheet may have saved the file again.
fn parse(bytes: &[u8]) -> Option<Vec<Earlier>> {
    if bytes.is_empty() {
        return Some(Vec::new());
    }

    let text = sheet::decode(bytes, Some(encoding_rs::WINDOWS_1252)).ok()?;
    let sheet = Sheet::find(&text, |line| EarlierColumns::of(line).is_some())?;
    let EarlierColumns { stored_id, run, status } = EarlierColumns::of(&sheet.header)?;

    let read = |line: &Line| Earlier {
        stored_id: line.cell(stored_id).to_owned(),
        run: line.cell(run).to_owned(),
        is_paid: line.cell(status) == "Paid",
    };
    Some(sheet.lines.iter().map(read).filter(|row| !row.stored_id.is_empty()).collect())
}

pub(super) fn is_result(bytes: &[u8]) -> bool {
    !bytes.is_empty() && parse(bytes).is_some()
}

fn render(plan: &Plan, run: &str, progress: Progress) -> io::Result<Vec<u8>> {
    let mut writer = CsvWriter::new(Vec::new(), &HEADER)?;
    let code = plan.currency.code();
    for entry in &plan.entries {
        let (reason, detail) = match &entry.state {
            State::Failed { reason, detail } => (reason.as_str(), detail.as_str()),
            State::New if progress == Progress::Ended => ("NeverSigned", "not paid; repeat the command to pay it"),
            State::New | State::Open { .. } => ("", "may be paid; repeat the command"),
            State::Paid { .. } => ("", ""),
        };
        let (transaction, height) = match &entry.state {
            State::Paid { transaction, height } => (transaction.to_string(), height.to_string()),
            _ => Default::default(),
        };
        writer.row([
            Number(&entry.row.number.to_string()),
            Text(&entry.row.id),
            Text(&entry.row.recipient.to_bech32m()),
            Number(&plan.currency.number(entry.row.amount)),
            Text(&code),
            Text(&entry.row.reference),
            Text(entry.state.name()),
            Text(reason),
            Text(detail),
            Text(&transaction),
            Number(&height),
            Text(&plan.stored_id(entry)),
            Text(run),
        ])?;
    }
    writer.finish()
}
