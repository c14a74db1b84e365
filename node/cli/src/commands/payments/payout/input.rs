//! Turns the bytes of a payout file into payments, or into a list of all invalid rows. It does no I/O.

use std::collections::HashMap;

use bizra_transaction::{Address, MEMO_MAX_BYTES};
use clap::Args;
use encoding_rs::Encoding;

use super::amount::{Currency, DecimalMark, GROUP_DIGITS, Unit};
use super::columns::{ColumnArgs, Columns, amount_unit};
use super::extra_columns::{self, Verdict};
use super::id;
use super::sheet::{self, Line, Sheet};
use super::vocabulary::{self, is_address};
use crate::arguments;

const TOTAL_LABELS: [&str; 6] = ["total", "totals", "grand total", "sum", "summe", "gesamt"];

/// What a file may leave open.
#[derive(Args, Clone, Debug, Default)]
pub(super) struct FormatArgs {
    /// The unit of an amount such as 25: the asset's code, or `base-units`.
    #[arg(long)]
    unit: Option<String>,
    /// The decimal mark, for amounts such as 1,000.
    #[arg(long, value_enum, value_name = "MARK")]
    decimal_mark: Option<DecimalMark>,
    /// The encoding of a file that is not Unicode, such as `windows-1252`.
    #[arg(long, value_parser = |name: &str| Encoding::for_label(name.as_bytes()).ok_or("expected a name such as windows-1252"))]
    encoding: Option<&'static Encoding>,
    #[command(flatten)]
    columns: ColumnArgs,
    /// Skip the rows whose amount is 0, instead of rejecting the file.
    #[arg(long)]
    skip_zero_rows: bool,
    /// Begin each reference with the row's ID, so that statements show it. References are public.
    #[arg(long)]
    id_in_reference: bool,
}

/// A valid payment.
pub(super) struct Row {
    pub(super) number: usize,
    pub(super) id: String,
    /// See [`id::key`].
    pub(super) key: String,
    pub(super) recipient: Address,
    pub(super) is_checksummed: bool,
    /// In base units.
    pub(super) amount: u64,
    pub(super) reference: String,
}

/// At least one row. The keys are distinct, and the sum of the amounts fits into 64 bits.
pub(super) struct Input {
    pub(super) rows: Vec<Row>,
    /// The number of rows of 0 that were skipped.
    pub(super) skipped_rows: usize,
    pub(super) warnings: Vec<String>,
}

pub(super) fn read(bytes: &[u8], currency: &Currency, format: &FormatArgs) -> Result<Input, Vec<String>> {
    let text = sheet::decode(bytes, format.encoding).map_err(|problem| vec![problem])?;
    if text.trim().is_empty() {
        return Err(vec![
            "it is empty; write the header id,recipient,amount,reference and a row for each payment".to_owned(),
        ]);
    }

    let no_header =
        || vec!["it has no header; begin with the row id,recipient,amount,reference, or pass --column".to_owned()];
    let sheet = Sheet::find(&text, |line| format.columns.is_header(line)).ok_or_else(no_header)?;
    let mut reader = Reader::new(&sheet, currency, format).map_err(|problem| vec![problem])?;

    // Sorting a sheet can move the header below some payments.
    let misplaced = sheet.titles.iter().filter(|line| reader.is_payment(line));
    let mut problems: Vec<_> = misplaced.map(|line| at(line, "a payment is above the header; move it below")).collect();

    let totals = sheet.lines.last().filter(|line| reader.is_totals(line));
    let lines = &sheet.lines[..sheet.lines.len() - usize::from(totals.is_some())];

    let mut warnings = Vec::new();
    for position in &reader.columns.extra {
        match extra_columns::judge(&sheet.header, *position, lines, currency) {
            Verdict::Empty => {}
            Verdict::Unused(warning) => warnings.push(warning),
            Verdict::MayMatter(problem) => problems.push(problem),
        }
    }

    let mut rows = Vec::new();
    for line in lines {
        match reader.row(line) {
            Ok(row) if row.amount > 0 => rows.push(row),
            Ok(_) if format.skip_zero_rows => {}
            Ok(_) => {
                problems.push(at(line, "the amount is zero; correct it, delete the row, or pass --skip-zero-rows"));
            }
            Err(problem) => problems.push(at(line, &problem)),
        }
    }

    if problems.is_empty() && rows.is_empty() {
        problems.push("it has no payments below the header".to_owned());
    }
    if let Some(line) = totals.filter(|_| problems.is_empty()) {
        problems.extend(reader.check_total(line).err().map(|problem| at(line, &problem)));
    }

    let skipped_rows = lines.len() - rows.len();
    if problems.is_empty() { Ok(Input { rows, skipped_rows, warnings }) } else { Err(problems) }
}

fn at(line: &Line, problem: &str) -> String {
    format!("row {}: {problem}", line.number)
}

struct Reader<'a> {
    currency: &'a Currency,
    columns: Columns,
    unit: Option<Unit>,
    stated_mark: Option<DecimalMark>,
    has_id_in_reference: bool,
    /// True if commas separate the cells, and the rows differ in their number.
    may_split_amounts: bool,
    /// True if commas separate the cells, and the second half of an amount could pass as a reference or be ignored.
    may_hide_split: bool,
    /// The first decimal mark, and its row.
    first_mark: Option<(DecimalMark, usize)>,
    rows_by_key: HashMap<String, usize>,
    total: u64,
}

impl<'a> Reader<'a> {
    fn new(sheet: &Sheet, currency: &'a Currency, format: &FormatArgs) -> Result<Self, String> {
        let in_header = |problem: String| at(&sheet.header, &problem);
        let columns = Columns::of(&sheet.header, &format.columns).map_err(in_header)?;
        let unit = currency.unit(None, format.unit.as_deref().unwrap_or_default());
        let unit = unit.map_err(|problem| format!("--unit takes the asset's code or base-units: {problem}"))?;
        let is_ragged = sheet.lines.iter().any(|line| line.cells.len() != sheet.header.cells.len());
        let is_next_optional = ![columns.id, columns.recipient].contains(&(columns.amount + 1));

        Ok(Self {
            currency,
            unit: header_unit(&sheet.header, &columns, currency, unit).map_err(in_header)?,
            columns,
            stated_mark: format.decimal_mark,
            has_id_in_reference: format.id_in_reference,
            may_split_amounts: sheet.delimiter == b',' && is_ragged,
            may_hide_split: sheet.delimiter == b',' && is_next_optional && format.decimal_mark.is_none(),
            first_mark: None,
            rows_by_key: HashMap::new(),
            total: 0,
        })
    }

    fn is_payment(&self, line: &Line) -> bool {
        is_address(line.cell(self.columns.recipient)) && !line.cell(self.columns.amount).is_empty()
    }

    fn is_totals(&self, line: &Line) -> bool {
        let is_label = |cell: &str| TOTAL_LABELS.contains(&cell.to_ascii_lowercase().trim_end_matches(':'));
        let cells = [line.cell(self.columns.id), line.cell(self.columns.recipient)];
        cells.into_iter().all(|cell| cell.is_empty() || is_label(cell))
    }

    fn check_total(&mut self, line: &Line) -> Result<(), String> {
        self.check_shape(line)?;
        let stated = self.amount(line).map_err(|problem| format!("in the totals row, {problem}"))?;
        if stated == self.total {
            return Ok(());
        }
        let [stated, sum] = [stated, self.total].map(|units| self.currency.format(units));
        Err(format!("the totals row has {stated}, but the payments add up to {sum}; look for missing or rounded rows"))
    }

    fn row(&mut self, line: &Line) -> Result<Row, String> {
        self.check_shape(line)?;
        let id = line.cell(self.columns.id);
        let written = line.cell(self.columns.recipient);
        if written.is_empty() {
            return Err(
                "the recipient is empty; complete the row, or delete it if it is a note or a subtotal".to_owned()
            );
        }

        let key = id::key(id)?;
        let first = *self.rows_by_key.entry(key.clone()).or_insert(line.number);
        if first != line.number {
            return Err(format!("row {first} also has the ID {id:?}; give every payment its own"));
        }

        let recipient = arguments::address(written).map_err(|error| error.to_string())?;
        if !recipient.is_public_key() {
            return Err(format!("no key belongs to the recipient {written}; check it for typos"));
        }

        let reference = self.reference(line, &key);
        if reference.len() > MEMO_MAX_BYTES {
            return Err(format!("the reference has {} bytes; shorten it to {MEMO_MAX_BYTES}", reference.len()));
        }

        let amount = self.amount(line)?;
        self.total = self.total.checked_add(amount).ok_or("the total exceeds any balance; check the amounts")?;

        let is_checksummed = Address::looks_like_bech32m(written);
        Ok(Row { number: line.number, id: id.to_owned(), key, recipient, is_checksummed, amount, reference })
    }

    /// The key is used, because it stays the same when a spreadsheet saves the file again.
    fn reference(&self, line: &Line, key: &str) -> String {
        match line.cell(self.columns.reference) {
            written if !self.has_id_in_reference => written.to_owned(),
            "" => key.to_owned(),
            written => format!("{key} {written}"),
        }
    }

    /// Finds the quoting mistakes that would drop a payment, or a part of an amount.
    fn check_shape(&self, line: &Line) -> Result<(), String> {
        let mut continued = line.cells.iter().filter_map(|cell| cell.split_once('\n'));
        if continued.any(|(_, rest)| rest.split(|character: char| !character.is_alphanumeric()).any(is_address)) {
            return Err("a cell includes the following rows; close its quotation mark".to_owned());
        }

        let amount = line.cell(self.columns.amount);
        let next = line.cell(self.columns.amount + 1);
        let is_first_half = may_be_first_half(amount);
        if self.may_split_amounts && is_first_half && next.starts_with(|character: char| character.is_ascii_digit()) {
            return Err(format!(
                "{amount:?} and {next:?} may be one amount; quote it, or give every row as many cells as the header"
            ));
        }

        if self.may_hide_split && is_first_half && may_be_second_half(next) {
            return Err(format!(
                "{amount:?} and {next:?} may be one amount; quote it, or pass --decimal-mark if they are two cells"
            ));
        }

        match line.cells.iter().skip(self.columns.end).find(|cell| !cell.is_empty()) {
            Some(cell) => Err(format!("the cell {cell:?} has no header; quote text that contains the delimiter")),
            None => Ok(()),
        }
    }

    fn amount(&mut self, line: &Line) -> Result<u64, String> {
        let cell = line.cell(self.columns.amount);
        let asset = line.cell(self.columns.asset);
        let expected = self.currency.id.0;
        let is_other_asset =
            !asset.is_empty() && asset.parse() != Ok(expected) && !asset.eq_ignore_ascii_case(&self.currency.code());
        if is_other_asset {
            return Err(format!("the asset is {asset:?}, but --asset is {expected}; use one file for each asset"));
        }
        if cell.is_empty() {
            return Err("the amount is empty; complete the row, or delete it".to_owned());
        }

        let unit = self.currency.unit(self.unit, line.cell(self.columns.currency))?;
        let parsed = self.currency.parse(cell, unit, self.stated_mark);
        let (units, mark) = parsed.map_err(|problem| format!("amount {cell:?}: {problem}"))?;

        if let Some(mark) = mark
            && let (first, row) = *self.first_mark.get_or_insert((mark, line.number))
            && first != mark
        {
            return Err(format!("amount {cell:?}: row {row} has another decimal mark; use one throughout"));
        }
        Ok(units)
    }
}

/// Adds the unit in the amount column's header to what is `known`.
fn header_unit(
    header: &Line,
    columns: &Columns,
    currency: &Currency,
    known: Option<Unit>,
) -> Result<Option<Unit>, String> {
    let name = header.cell(columns.amount);
    if !columns.is_amount_mapped {
        return currency.unit(known, amount_unit(name).unwrap_or_default());
    }

    // In a header such as `Net pay (USD)`, only some words are units.
    let words = name.split(|character: char| character.is_whitespace() || "_-*:,/()[]".contains(character));
    let mut units = words.filter(|word| currency.is_named(word) || vocabulary::is_unit(word));
    units.try_fold(known, |known, word| currency.unit(known, word))
}

/// True if the cell can be the part of an amount before an unquoted comma, such as `1` or `1.234`.
fn may_be_first_half(cell: &str) -> bool {
    let last_digits = cell.bytes().rev().take_while(u8::is_ascii_digit).count();
    last_digits == GROUP_DIGITS || (last_digits > 0 && !cell.contains(['.', ',']))
}

/// True if the cell can be the part of an amount after an unquoted comma, such as `50` or `234.50`.
fn may_be_second_half(cell: &str) -> bool {
    let first_digits = cell.bytes().take_while(u8::is_ascii_digit).count();
    (1..=GROUP_DIGITS).contains(&first_digits)
        && cell[first_digits..].chars().next().is_none_or(|after| after == '.' || after.is_whitespace())
}

#[cfg(test)]
#[path = "input_tests.rs"]
mod tests;
