#![allow(clippy::unwrap_used)]

use bizra_transaction::{AssetCode, AssetDefinition, AssetId, Powers, Roles};

use super::*;

/// Replaces `@` in the files.
const ADDRESS: &str = "bizra132yw8ht5p8cetl2jmvknewjawt9xwzdlrk2pyxlnwjyqrdq0dawq5dznpm";
const PLAIN: &str = "id,recipient,amount,reference\n7,@,1234.50 EUR,März\nb,@,3.00 EUR,\n";

fn currency(code: &str, decimals: u8) -> Currency {
    let (code, roles) = (AssetCode::new(code).unwrap(), Roles::all(Address([0; 32])));
    let definition = AssetDefinition { code, decimals, cap: 1, powers: Powers::default(), roles };
    Currency { id: AssetId(1), definition: Some(definition) }
}

fn payments(bytes: &[u8], format: &FormatArgs) -> Result<Vec<String>, String> {
    let input = read(bytes, &currency("EUR", 2), format).map_err(|problems| problems.join("\n"))?;
    Ok(input.rows.iter().map(|row| format!("{} {} {}", row.key, row.amount, row.reference)).collect())
}

fn parse(text: &str) -> Result<Vec<String>, String> {
    payments(text.replace('@', ADDRESS).as_bytes(), &FormatArgs::default())
}

#[test]
fn every_saved_form_gives_the_same_payments() {
    for text in [
        PLAIN,
        &PLAIN.replace('\n', "\r"),
        &PLAIN.replace(',', "\t"),
        &format!("\u{feff}{}\x1a", PLAIN.replace('\n', ",\r\n")),
        &format!("{PLAIN}\nTotal:,,\"1,237.50\",\n,,,\n"),
        "sep=;\nPayroll, March;;\nPayer;@\n\n ID ;RECIPIENT;Amount;Memo\n007;@;1.234,50 €;März\n;;;\nB;@\u{200b};3,00",
        "Name,Amount (EUR),To,Reference,Row ID\n\"Doe,\nJane\",1234.5,@,März,7.0\nRoe,3,@,,'b\n,1237.5,,,",
        "id|recipient|amount|currency|asset|memo\n7|@|1 234,5|eur|1|März\nb|@|3|EUR|EUR|",
        "id,recipient,amount_base_units,reference\n7,@,123450,März\nb,@,300,",
    ] {
        assert_eq!(parse(text).unwrap(), ["7 123450 März", "b 300 "], "{text}");
    }
}

#[test]
fn unicode_is_detected_and_a_legacy_encoding_must_be_named() {
    let (text, unnamed) = (PLAIN.replace('@', ADDRESS), FormatArgs::default());
    for unit in [u16::to_le_bytes, u16::to_be_bytes] {
        let bytes: Vec<_> = format!("\u{feff}{text}").encode_utf16().flat_map(unit).collect();
        assert_eq!(payments(&bytes, &unnamed), parse(PLAIN));
    }
    let named = FormatArgs { encoding: Some(encoding_rs::WINDOWS_1252), ..FormatArgs::default() };
    let legacy = encoding_rs::WINDOWS_1252.encode(&text).0;
    assert!(payments(&legacy, &unnamed).unwrap_err().contains("line 2 is not UTF-8"));
    assert_eq!(payments(&legacy, &named), parse(PLAIN));
    assert_eq!(payments(text.as_bytes(), &named), parse(PLAIN));
    assert!(payments(b"PK\x03\x04\x14\0", &named).unwrap_err().contains(".xlsx"));
}

#[test]
fn an_amount_that_could_be_misread_is_rejected_with_its_row_and_cause() {
    for (cells, cause) in [
        (&["25", "1 000", "1,000,000"][..], "EUR or base units"),
        (&["1,000", "1.000", "1.000 EUR", "€12,345"], "thousands or decimals"),
        (&["1.23E+11", "1E+3", "2,5e-1"], "scientific"),
        (&["-1.00", "1.00-", "(1.00)", "−1.00"], "negative"),
        (&["0.001", "0.30000000000000004", "1234.501"], "never rounded"),
        (&["1.00 USD", "$1.00", "1.5k", "2.5%", "1.00 CR"], "asset 1 is EUR"),
        (&["1,00.00", "1.2.3", "25 50", "1e3", ".5", "5.", "#REF!", "=1+1", "€1.00 USD", "1/2"], "expected a number"),
        (&["2,50", "1.000.000 EUR"], "row 3 has another decimal mark"),
        (&["184467440737095516.16"], "2^64"),
        (&["184467440737095516.15"], "total exceeds"),
        (&["0.00"], "zero"),
        (&[""], "empty"),
    ] {
        for cell in cells {
            let error =
                parse(&format!("\r\nid;to;amount;memo\r\n1;@;1.50;\"a\nb\"\r\n\r\n;;\r\n2;@;{cell}")).unwrap_err();
            assert!(error.starts_with("row 6: ") && error.contains(cause), "{cell}: {error}");
        }
    }
}

#[test]
fn options_settle_an_ambiguity_but_never_override_the_file() {
    let (point, comma) = (Some(DecimalMark::Point), Some(DecimalMark::Comma));
    let (whole, base) = (Some(Unit::Whole), Some(Unit::Base));
    for (cell, unit, mark, expected) in [
        ("25", whole, None, Some(25_000)),
        ("25", base, None, Some(25)),
        ("1,000", whole, point, Some(1_000_000)),
        ("1,000", whole, comma, Some(1_000)),
        ("1,000", None, point, None),
        ("1'000.5 T27", None, None, Some(1_000_500)),
        ("T27 100", None, None, Some(100_000)),
        ("25 T27", base, None, None),
        ("2.5", base, None, None),
        ("2.50", whole, comma, None),
    ] {
        assert_eq!(currency("T27", 3).parse(cell, unit, mark).ok().map(|(units, _)| units), expected, "{cell}");
    }
}

#[test]
fn a_row_is_never_dropped_or_repeated_silently() {
    for (rows, cause) in [
        ("07,@,1.00,", "row 4: row 2 also has the ID"),
        (",@,1.00,", "ID is empty"),
        ("1.23457E+11,@,1.00,", "replaced the ID"),
        ("#REF!,@,1.00,", "replaced the ID"),
        ("a;=b,@,1.00,", "semicolon"),
        ("c,@x,1.00,", "not an address"),
        (&format!("c,{},1.00,", "02".repeat(32)), "no key belongs"),
        (&format!("c,@,1.00,{}", "ä".repeat(257)), "514 bytes"),
        ("c,,1237.50,", "recipient is empty"),
        ("Total,,1237.50,\nc,@,1.00,", "subtotal"),
        ("Total,,1237.51,", "add up to 1237.50 EUR"),
        ("c,@,1.00,\"open\nd,@,1.00,", "quotation mark"),
        ("c,@,€25,50,", "may be one amount"),
        ("c,@,€25,50", "may be one amount"),
        ("c,@,1,234.50 EUR", "may be one amount"),
        ("c,@,1.00,Doe, Jane", "has no header"),
        ("c,@,x,\nd,@,y,", "\nrow 5: "),
    ] {
        let error = parse(&format!("{PLAIN}{rows}")).unwrap_err();
        assert!(error.contains(cause), "{rows}: {error}");
    }
}

#[test]
fn the_header_must_be_complete_and_agree_with_the_asset() {
    for (text, cause) in [
        ("", "is empty"),
        ("\u{feff}\r\n", "is empty"),
        ("1,@,1.00", "no header"),
        ("id,to,amount", "no payments"),
        ("to,amount\n@,1.00", "no column \"id\""),
        ("id,to,amount,Amount net", "same meaning"),
        ("id,to,amount (thousands)\n1,@,1.00", "\"thousands\""),
        ("id,to,amount,currency\n1,@,1.00,USD", "\"USD\""),
        ("id,to,amount,asset\n1,@,1.00,2", "--asset is 1"),
        ("a,@,1.00\nid,to,amount\nz,@,1.00", "row 1: a payment is above the header"),
    ] {
        let error = parse(text).unwrap_err();
        assert!(error.contains(cause), "{text}: {error}");
    }
}

#[test]
fn stored_ids_never_change() {
    for (written, key) in [("000", "0"), ("0100,00", "100"), ("1.000", "1.000"), ("INV-007", "inv-007"), ("1e5", "1e5")]
    {
        let stored = id::stored(&id::batch("May").unwrap(), &id::key(written).unwrap(), 1);
        assert_eq!(stored, format!("payout/may/{key}/1"));
    }
    assert!(id::batch("a/b").is_err());
    assert_eq!(["3-1", "123456789012", "17", "a-1"].map(id::is_fragile), [true, true, false, false]);
}

fn with_options(text: &str, options: &[&str]) -> Result<Input, String> {
    #[derive(clap::Parser)]
    struct Command {
        #[command(flatten)]
        format: FormatArgs,
    }
    let Command { format } = clap::Parser::parse_from([&["payout"], options].concat());
    read(text.replace('@', ADDRESS).as_bytes(), &currency("EUR", 2), &format).map_err(|problems| problems.join("\n"))
}

fn with_column(header: &str, [first, second]: [&str; 2]) -> String {
    format!("id;to;{header};amount\n1;@;{first};1.00\n2;@;{second};2.00")
}

#[test]
fn a_column_that_may_change_a_payment_must_be_mapped_or_ignored() {
    for (header, values, meaning) in [
        ("Currency code", ["EUR", "MXN"], "the currency"),
        ("payoutCcy", ["978", "484"], "the currency"),
        ("Zielwährung", ["Euro", "Zloty"], "the currency"),
        ("Code", ["", "mxn"], "the currency"),
        ("Type", ["EUR", "GOLD"], "the currency"),
        ("", ["€", "US$"], "the currency"),
        ("Fees", ["0", "0.30"], "another amount"),
        ("Local", ["", "9,000.00 MXN"], "another amount"),
        ("New wallet", ["", "@"], "another recipient"),
        ("PaymentStatus", ["ok", "7"], "whether"),
        ("Comment", ["Thanks", "ON HOLD until May"], "whether"),
        ("Comment", ["", "Don’t pay!"], "whether"),
        ("Pay?", ["yes", "no"], "whether"),
        ("Execution date", ["2027-05-01", "2027-06-01"], "when"),
    ] {
        let file = with_column(header, values);
        let error = with_options(&file, &[]).err().unwrap_or_default();
        assert!(error.contains(&format!("may state {meaning}")), "{header}: {error}");

        let label = if header.is_empty() { "3" } else { header };
        assert!(error.contains(&format!("--ignore-column {label:?}")), "{error}");
        let ignored = with_options(&file, &["--ignore-column", label]).unwrap();
        assert_eq!((ignored.rows.len(), ignored.warnings.len()), (2, 0));
    }
}

#[test]
fn any_other_column_with_values_causes_a_warning() {
    for (header, values) in [
        ("Name", ["Bob", "Holder"]),
        ("Creditor account", ["DE02 1203", "4711"]),
        ("Note to recipient", ["Invoice 1", "Household"]),
        ("Department", ["ENG", "OPS"]),
        ("Invoice date", ["2027-05-01", ""]),
        ("Currency code", ["EUR", "eur"]),
        ("Fee", ["0.00", "0"]),
        ("", ["0", "1"]),
    ] {
        let warnings = with_options(&with_column(header, values), &[]).unwrap().warnings;
        assert!(warnings.len() == 1 && warnings[0].contains("is not used"), "{header}: {warnings:?}");
    }
    assert_eq!(with_options(&with_column("Status", ["", ""]), &[]).unwrap().warnings, [""; 0]);
}

#[test]
fn options_map_columns_but_never_hide_a_currency() {
    let file = "Payroll\nNr,Payee wallet,Net pay (EUR),Currency code,Note to recipient\n1,@,25,EUR,Thanks\n";
    let mut options = Vec::new();
    for mapping in [
        "id=nr",
        "recipient=Payee wallet",
        "amount=Net pay (EUR)",
        "Currency=currency_code",
        "reference=Note to recipient",
    ] {
        options.extend(["--column", mapping]);
    }
    let input = with_options(file, &options).unwrap();
    assert_eq!((input.rows[0].amount, &*input.rows[0].reference, input.warnings.len()), (2500, "Thanks", 0));
    assert!(with_options(&file.replace(",EUR,", ",MXN,"), &options).err().unwrap().contains("\"MXN\""));

    for (file, options, cause) in [
        ("id,to,Net USD\n1,@,1.00", &["--column", "amount=Net USD"][..], "\"USD\""),
        ("id,to,amount,Net\n1,@,2.00,1.00", &["--column", "amount=Net"], "\"amount\" may state another amount"),
        ("id,to,amount,unit,X\n1,@,2.00,USD,EUR", &["--column", "currency=X"], "\"unit\" may state the currency"),
        (PLAIN, &["--ignore-column", "Typo"], "no column \"Typo\""),
        (PLAIN, &["--column", "reference=id", "--ignore-column", "ID"], "two options"),
        (PLAIN, &["--ignore-column", "amount"], "no column \"amount\""),
    ] {
        let error = with_options(file, options).err().unwrap_or_default();
        assert!(error.contains(cause), "{file}: {error}");
    }
}

#[test]
fn trailing_zeros_are_accepted_once_the_decimal_mark_is_known() {
    let amount = |cell: &str, options| {
        with_options(&format!("id;to;amount\n1;@;{cell}"), options).map(|input| input.rows[0].amount)
    };
    assert_eq!(amount("12.5000", &[]), Ok(1250));
    assert_eq!(amount("1.234,500000 EUR", &[]), Ok(123_450));
    assert_eq!(amount("12.500", &["--decimal-mark", "point"]), Ok(1250));
    assert!(amount("12.500", &[]).unwrap_err().contains("thousands or decimals"));
    assert!(amount("25.00", &["--unit", "base-units"]).unwrap_err().contains("no decimal places"));

    let coin = Currency { id: AssetId::COIN, definition: None };
    assert_eq!(coin.parse("25.0", None, None).unwrap().0, 25);
    assert!(coin.parse("25.5", None, None).is_err());
}

#[test]
fn rows_of_zero_are_skipped_only_on_request() {
    let file = format!("{PLAIN}c,@,0,\nd,@,0.00 EUR,");
    assert_eq!(with_options(&file, &[]).err().unwrap().matches("--skip-zero-rows").count(), 2);

    let input = with_options(&file, &["--skip-zero-rows"]).unwrap();
    assert_eq!((input.rows.len(), input.skipped_rows), (2, 2));
    assert!(with_options(&format!("{PLAIN}c,@,,"), &["--skip-zero-rows"]).err().unwrap().contains("empty"));
}

#[test]
fn the_id_in_a_reference_survives_a_spreadsheet() {
    for file in [PLAIN.to_owned(), PLAIN.replace("\n7,", "\n007,")] {
        let rows = with_options(&file, &["--id-in-reference"]).unwrap().rows;
        assert_eq!([&rows[0].reference, &rows[1].reference], ["7 März", "b"]);
    }
}
