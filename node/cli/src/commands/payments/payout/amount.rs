//! Reads amounts as spreadsheets format them. A cell that has two readings is an error, and other rows never decide it.

use bizra_transaction::{AssetDefinition, AssetId, format_decimal, parse_decimal};
use clap::ValueEnum;

/// The digits in a group of thousands.
pub(super) const GROUP_DIGITS: usize = 3;
/// What groups thousands, besides a point or a comma.
const GROUP_MARKS: [char; 6] = [' ', '\u{a0}', '\u{2009}', '\u{202f}', '\'', '’'];
const SYMBOLS: [(&str, &str); 3] = [("€", "EUR"), ("$", "USD"), ("£", "GBP")];

/// The asset of a payout.
#[derive(Clone, Copy)]
pub(super) struct Currency {
    pub(super) id: AssetId,
    /// `None` for the chain's coin, which has only base units.
    pub(super) definition: Option<AssetDefinition>,
}

/// What a number counts.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Unit {
    Base,
    /// What the asset's code names, such as euros.
    Whole,
}

#[derive(ValueEnum, Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DecimalMark {
    Point,
    Comma,
}

impl Currency {
    pub(super) fn code(&self) -> String {
        self.definition.map_or_default(|definition| definition.code.to_string())
    }

    fn decimals(&self) -> u8 {
        self.definition.map_or(0, |definition| definition.decimals)
    }

    pub(super) fn number(&self, units: u64) -> String {
        format_decimal(units, self.decimals())
    }

    pub(super) fn format(&self, units: u64) -> String {
        self.definition.map_or_else(|| format!("{units} base units"), |definition| definition.format(units))
    }

    /// True for the asset's code and its symbol.
    pub(super) fn is_named(&self, text: &str) -> bool {
        let code = self.code();
        !text.is_empty() && (text.eq_ignore_ascii_case(&code) || SYMBOLS.contains(&(text, &code)))
    }

    /// Adds a statement of the unit, which may be empty, to what is `known`.
    pub(super) fn unit(&self, known: Option<Unit>, text: &str) -> Result<Option<Unit>, String> {
        let code = self.code();
        let unit = if text.is_empty() {
            return Ok(known);
        } else if self.is_named(text) {
            Unit::Whole
        } else if text.replace([' ', '-', '_'], "").eq_ignore_ascii_case("baseunits") {
            Unit::Base
        } else {
            let name = if code.is_empty() { "the chain's coin" } else { &code };
            return Err(format!("the unit is {text:?}, but asset {} is {name}; check it and --asset", self.id.0));
        };

        if known.is_some_and(|known| known != unit) {
            return Err(format!("the unit is given as both {code} and base units; check --unit and the header"));
        }
        Ok(Some(unit))
    }

    /// Returns a cell's base units, and the decimal mark that it implies.
    pub(super) fn parse(
        &self,
        cell: &str,
        unit: Option<Unit>,
        mark: Option<DecimalMark>,
    ) -> Result<(u64, Option<DecimalMark>), String> {
        if is_scientific(cell) {
            return Err("scientific notation may have lost digits; format the column as a number".to_owned());
        }
        if cell.contains(['-', '−', '(']) {
            return Err("a payment cannot be negative; correct the amount, or delete the row".to_owned());
        }

        let (number, written_unit) = self.split(cell.strip_prefix('+').unwrap_or(cell));
        if is_digits(written_unit) {
            return Err(format!(
                "{written_unit} can be the asset's code or part of the number; write the number without spaces or a \
                 code, and pass --unit"
            ));
        }

        let (number, mark) = normalize(number, mark)?;
        let unit = self.unit(unit, written_unit)?;

        let has_fraction = number.contains('.');
        let is_zero = number.chars().all(|character| matches!(character, '0' | '.'));
        let decimals = match unit {
            _ if is_zero || self.decimals() == 0 => 0,
            // `25.00` is more likely in the asset's code.
            Some(Unit::Base) if has_fraction => {
                return Err("base units have no decimal places; check --unit and the header".to_owned());
            }
            Some(Unit::Base) => 0,
            None if !has_fraction => {
                let code = self.code();
                return Err(format!("this can mean {code} or base units; pass --unit {code} or --unit base-units"));
            }
            Some(Unit::Whole) | None => self.decimals(),
        };

        // The decimal mark is settled. With a leading zero, `1.000` no longer resembles a thousand.
        let number = format!("0{number}");
        Ok((parse_decimal(&number, decimals).map_err(|error| error.to_string())?, mark))
    }

    /// Separates the number from the unit before or after it.
    fn split<'a>(&self, cell: &'a str) -> (&'a str, &'a str) {
        // A code can contain digits.
        let is_code = |word: &str| word.eq_ignore_ascii_case(&self.code());
        if let Some((number, code)) = cell.rsplit_once(char::is_whitespace).filter(|(_, word)| is_code(word)) {
            return (number.trim(), code);
        }
        if let Some((code, number)) = cell.split_once(char::is_whitespace).filter(|(word, _)| is_code(word)) {
            return (number.trim(), code);
        }

        let is_unit = |character: char| !character.is_ascii_digit() && !matches!(character, '.' | ',');
        let (prefix, number) = cell.split_at(cell.len() - cell.trim_start_matches(is_unit).len());
        if !prefix.is_empty() {
            return (number, prefix.trim());
        }

        let (number, suffix) = cell.split_at(cell.trim_end_matches(is_unit).len());
        (number, suffix.trim())
    }
}

/// Rewrites a number with a decimal point and without groups.
fn normalize(number: &str, mark: Option<DecimalMark>) -> Result<(String, Option<DecimalMark>), String> {
    let point = reading(number, '.', ',').filter(|_| mark != Some(DecimalMark::Comma));
    let comma = reading(number, ',', '.').filter(|_| mark != Some(DecimalMark::Point));
    match (point, comma) {
        (Some(point), Some(comma)) if point == comma => Ok((point, None)),
        (Some(_), Some(_)) => {
            Err("the separator can mark thousands or decimals; pass --decimal-mark point or --decimal-mark comma"
                .to_owned())
        }
        (Some(point), None) => Ok((point, Some(DecimalMark::Point))),
        (None, Some(comma)) => Ok((comma, Some(DecimalMark::Comma))),
        (None, None) if mark.is_some() => Err("expected a number that agrees with --decimal-mark".to_owned()),
        (None, None) => Err("expected a number such as 1234.50, 1,234.50 or 1.234,50".to_owned()),
    }
}

/// The number, if it is valid with these marks.
fn reading(number: &str, decimal: char, group: char) -> Option<String> {
    let (whole, fraction) = number.split_once(decimal).map_or((number, None), |(whole, rest)| (whole, Some(rest)));
    let groups: Vec<_> =
        if whole.contains(group) { whole.split(group).collect() } else { whole.split(GROUP_MARKS).collect() };

    let (first, rest) = groups.split_first()?;
    let is_grouped =
        first.len() <= GROUP_DIGITS && !first.starts_with('0') && rest.iter().all(|group| group.len() == GROUP_DIGITS);
    let is_valid = (rest.is_empty() || is_grouped) && groups.iter().copied().chain(fraction).all(is_digits);
    is_valid.then(|| groups.concat() + &fraction.map_or_default(|digits| format!(".{digits}")))
}

pub(super) fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// True for `1.23E+11`, which is how a spreadsheet saves a long number. `1e5` may be an ID in hex.
pub(super) fn is_scientific(text: &str) -> bool {
    text.split_once(['e', 'E']).is_some_and(|(mantissa, exponent)| {
        let is_marked = exponent.starts_with('+') || mantissa.contains(['.', ',']);
        is_marked && mantissa.splitn(2, ['.', ',']).all(is_digits) && is_digits(exponent.trim_start_matches(['+', '-']))
    })
}

#[cfg(test)]
#[path = "amount_tests.rs"]
mod tests;
