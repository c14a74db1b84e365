//! Tests `payout` with the mistakes and edits of daily work, on a chain with a fee.

use std::fs;
use std::process::Command;

use super::assets::Terminal;
use crate::common::process::command;

const PAY: &str = "payout may.csv --asset 1 --batch may";
const MAY: &str = "id,recipient,amount,reference\n01,@first,25.50 EUR,=1+1\n02,@second,2 EUR,b\n03,@third,3.00,c\n";

/// The owner has 1,000,000,000.00 EUR.
pub(super) fn bank() -> Terminal {
    let terminal = Terminal::start(&["--minimum-fee", "2"]);
    terminal.ok("asset create EUR --decimals 2 --powers freeze,pause");
    terminal.ok("asset mint 1 --to @owner --amount 100000000000");
    terminal.save("may.csv", MAY);
    terminal
}

pub(super) fn process(terminal: &Terminal, line: &str) -> Command {
    let mut command = command(&line.split(' ').collect::<Vec<_>>());
    command.current_dir(terminal.devnet.path("")).env("BIZRA_NODE", terminal.devnet.url(0));
    command
}

/// Asserts the exit code, and a part of standard error.
pub(super) fn exits(terminal: &Terminal, line: &str, code: i32, expected: &str) {
    let output = process(terminal, line).output().unwrap();
    let error = String::from_utf8(output.stderr).unwrap();
    assert!(output.status.code() == Some(code) && error.contains(expected), "{line}: {}: {error}", output.status);
}

pub(super) fn balance(terminal: &Terminal, holder: &str) -> u64 {
    terminal.json(&format!("asset balance 1 {holder}"))["balance"].as_str().unwrap().parse().unwrap()
}

fn balances(terminal: &Terminal) -> [u64; 3] {
    ["@first", "@second", "@third"].map(|holder| balance(terminal, holder))
}

pub(super) fn result_column(terminal: &Terminal, name: &str) -> Vec<String> {
    let mut reader = csv::Reader::from_path(terminal.devnet.path("may.result.csv")).unwrap();
    let column = reader.headers().unwrap().iter().position(|header| header == name).unwrap();
    reader.records().map(|record| record.unwrap()[column].to_owned()).collect()
}

#[test]
fn a_frozen_recipient_fails_alone_and_is_paid_once_by_a_retry() {
    let (terminal, retry) = (bank(), format!("{PAY} --retry-failed"));
    terminal.ok("asset freeze 1 @second");
    exits(&terminal, PAY, 3, "warning: row 3: ");
    assert_eq!(result_column(&terminal, "status"), ["Paid", "Failed", "Paid"]);
    assert_eq!(result_column(&terminal, "reason"), ["", "HolderFrozen", ""]);
    assert_eq!(result_column(&terminal, "reference")[0], "'=1+1");
    let receipt = terminal.json(&format!("tx get {}", result_column(&terminal, "transaction")[0]));
    assert_eq!(receipt["memo"], hex::encode("=1+1"));
    exits(&terminal, &retry, 3, "HolderFrozen");
    terminal.ok("asset unfreeze 1 @second");
    exits(&terminal, PAY, 3, "--retry-failed");
    assert_eq!(balances(&terminal), [2550, 0, 300]);

    terminal.save("may.csv", &MAY.replace("2 EUR", "4 EUR"));
    exits(&terminal, PAY, 1, "earlier payment is Failed");
    for line in [&*retry, &retry, PAY] {
        assert_eq!(terminal.json(line)["paid"]["formatted"], "32.50 EUR");
    }
    terminal.ok("tx cancel payout/may/4/1 --unused");
    terminal.save("may.csv", &(MAY.replace("2 EUR", "4 EUR") + "4,@first,1.00,d"));
    exits(&terminal, &retry, 3, "Canceled");
    assert_eq!(balances(&terminal), [2550, 400, 300]);
    terminal.ok(&format!("{PAY} --retry-canceled"));
    assert_eq!(balances(&terminal), [2650, 400, 300]);
}

#[test]
fn a_row_in_another_currency_is_never_paid() {
    let terminal = bank();
    let file = "id,recipient,amount,CurrencyCode,Note\n1,@first,12.5000,EUR,a\n2,@second,9000.00,MXN,b\n";
    terminal.save("may.csv", file);
    exits(&terminal, PAY, 1, "\"CurrencyCode\" may state the currency");

    let mapped = format!("{PAY} --column currency=CurrencyCode");
    exits(&terminal, &mapped, 1, "row 3: the unit is \"MXN\"");
    assert_eq!(balances(&terminal), [0; 3]);

    terminal.save("may.csv", &file.replace("9000.00,MXN", "0,EUR"));
    exits(&terminal, &format!("{mapped} --skip-zero-rows"), 0, "warning: the column \"Note\" is not used");
    assert_eq!(balances(&terminal), [1250, 0, 0]);
}

#[test]
fn an_added_row_is_paid_alone_and_the_summary_dates_the_earlier_rows() {
    let terminal = bank();
    terminal.ok(PAY);
    terminal.save("may.csv", &format!("{MAY}4,@first,1.00,d"));

    let [summary, _] = terminal.run(PAY, true);
    assert!(
        summary.starts_with("this run 1.00 EUR in 1 row\nearlier  30.50 EUR in 3 rows, the last on 2"),
        "{summary}"
    );
    assert_eq!(balances(&terminal), [2650, 200, 300]);
}

#[test]
fn a_copy_of_a_paid_file_is_paid_only_in_a_new_batch() {
    let terminal = bank();
    terminal.ok(PAY);
    terminal.save("copy.csv", MAY);

    exits(&terminal, "payout copy.csv --asset 1 --yes", 2, "--batch");
    exits(&terminal, &PAY.replace("may.csv", "copy.csv"), 1, "new --batch");
    exits(&terminal, &PAY.replace("may.csv", "may.result.csv"), 1, "it is the result of a payout");
    terminal.save("empty.csv", "");
    exits(&terminal, &PAY.replace("may.csv", "empty.csv"), 1, "it is empty");
    assert_eq!(balances(&terminal), [2550, 200, 300]);

    terminal.ok("payout copy.csv --asset 1 --batch june");
    assert_eq!(balances(&terminal), [5100, 400, 600]);
}

#[test]
fn a_hex_recipient_is_paid_only_if_the_chain_knows_it() {
    let terminal = bank();
    let hex = terminal.expand("@second").parse::<bizra_transaction::Address>().unwrap().to_string();
    terminal.save("may.csv", &MAY.replace("@second", &hex));
    for options in ["--yes", "--dry-run", "--skip-recipient-checks"] {
        exits(&terminal, &format!("{PAY} {options}"), 1, &format!("row 3: the recipient {hex:.8}… has no account"));
    }
    assert_eq!(balances(&terminal), [0; 3]);

    terminal.ok("asset mint 1 --to @second --amount 1");
    terminal.ok(PAY);
    assert_eq!(balances(&terminal), [2550, 201, 300]);
}

#[test]
fn officers_approve_a_payout_by_funding_its_account_as_the_manual_shows() {
    let terminal = bank();
    for (officer, key) in [("officer1", "first"), ("officer2", "second")] {
        fs::copy(terminal.devnet.path(&format!("{key}.key")), terminal.devnet.path(&format!("{officer}.key"))).unwrap();
    }
    terminal.ok("asset mint 1 --to @holder --amount 9000");
    terminal.ok("tx send --to @holder --amount 1000 --wait");
    let keys = "--key holder.key --key first.key --key second.key --key third.key";
    terminal.ok(&format!("keys set @first @second @third --threshold 2 --from @holder {keys}"));

    let manual = fs::read_to_string(bizra_test_support::repository().join("docs/payouts.md")).unwrap();
    let section = manual.split("\n## ").find(|section| section.starts_with("Approval by officers")).unwrap();
    let blocks: Vec<_> = section.split("```").filter_map(|block| block.strip_prefix("sh\n")).collect();
    let setup = terminal.expand("bizra() { \"$0\" \"$@\"; }; treasury=@holder officer1=@first officer2=@second");
    let mut shell = Command::new("bash");
    shell.args(["-euc", &format!("{setup}\n{}", blocks.concat()), env!("CARGO_BIN_EXE_bizra-node")]);
    let output =
        shell.current_dir(terminal.devnet.path("")).env("BIZRA_NODE", terminal.devnet.url(0)).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));

    assert_eq!(balances(&terminal), [2550, 200, 300]);
    assert_eq!(balance(&terminal, "@holder"), 9000 - 3050);
    terminal.fails("payout may.csv --asset 1 --key may.key --batch again --result again.csv", "but the payer has 0.00");
}

#[test]
fn no_edit_reused_id_or_lost_store_pays_twice_or_skips_a_payout() {
    let terminal = bank();
    terminal.ok(PAY);
    for (edited, cause) in [
        (MAY.replace("25.50", "25.60") + "4,@first,1.00,d", "row 2: ID \"01\""),
        (MAY.replace("01,@", "1-Jan,@"), "no longer has"),
    ] {
        terminal.save("may.csv", &edited);
        exits(&terminal, &format!("{PAY} --retry-failed --resume"), 1, cause);
    }
    let sorted = "ID;Recipient;Amount (EUR);Reference\n4;@third;3;c\n3;@third;3;c\n2;@second;2;b\n1;@first;25,5;=1+1";
    terminal.save("may.csv", sorted);
    exits(&terminal, PAY, 0, "row 2: it differs from row 3 only in its ID");
    exits(&terminal, PAY, 0, "nothing is left to pay");
    exits(&terminal, "payout may.csv --asset 1 --batch other", 1, "no longer has");
    exits(&terminal, &format!("{PAY} --store lost.db"), 1, "paid twice");
    exits(&terminal, &format!("{PAY} --store owner.key.db --key first.key"), 1, "same payer");

    terminal.save("june.csv", MAY);
    exits(&terminal, "payout june.csv --asset 1 --batch may", 1, "new --batch");
    assert_eq!(
        terminal.json("payout june.csv --asset 1 --batch may --resume --result copy.csv")["paidEarlier"]["rows"],
        3
    );
    assert_eq!(balances(&terminal), [2550, 200, 600]);
    terminal.ok("payout june.csv --asset 1 --batch june");
    assert_eq!(balances(&terminal), [5100, 400, 900]);
}

#[test]
fn nothing_is_paid_or_overwritten_unless_every_check_passes() {
    let terminal = bank();
    fs::copy(bizra_test_support::repository().join("examples/payout.csv"), terminal.devnet.path("sample.csv")).unwrap();
    assert_eq!(terminal.json("payout sample.csv --asset 1 --batch may --dry-run")["total"]["formatted"], "3675.50 EUR");
    terminal.ok(&format!("{PAY} --dry-run"));
    for (row, cause) in [("4,@first,25,d", "row 5: amount \"25\""), ("4,@first,999999999.00,d", "but the payer has")] {
        terminal.save("bad.csv", &format!("{MAY}{row}"));
        exits(&terminal, "payout bad.csv --asset 1 --batch may", 1, cause);
    }
    for name in ["owner.key.db", "may.result.csv", "bad.result.csv"] {
        assert!(!fs::exists(terminal.devnet.path(name)).unwrap(), "{name}");
    }
    for (result, cause) in [
        ("./may.csv", "overwrite the input"),
        ("owner.key", "not the result of a payout"),
        ("owner.key.db", "not the result of a payout"),
        ("v0", "not a regular file"),
        ("missing/result.csv", "cannot write"),
    ] {
        exits(&terminal, &format!("{PAY} --result {result}"), 1, cause);
    }
    terminal.ok("asset freeze 1 @owner");
    exits(&terminal, PAY, 1, "the payer is frozen");
    terminal.ok("asset pause 1");
    exits(&terminal, PAY, 1, "paused");
    assert_eq!(balances(&terminal), [0; 3]);
}

#[test]
fn several_keys_a_sponsor_and_the_coin_work() {
    let terminal = bank();
    terminal.ok("asset mint 1 --to @holder --amount 3050");
    let keys = "--from @holder --key first.key --key second.key";
    terminal.ok(&format!("keys set @first @second --threshold 2 {keys} --key holder.key --sponsor owner.key"));
    let pay = format!("{PAY} --store owner.key.db {keys}");
    terminal.fails(&pay.replace(" --key second.key", ""), "needs 2 of the keys");
    terminal.fails(&pay, "--sponsor");

    terminal.save("coin.csv", "id,recipient,amount\n1,@holder,8");
    terminal.ok("payout coin.csv --asset 0 --batch coin");
    let [_, warnings] = terminal.run(&format!("{pay} --dry-run"), true);
    assert!(warnings.contains("up to 3 recipients are new") && warnings.contains("has 2 left"), "{warnings}");
    terminal.ok(&format!("{pay} --sponsor owner.key"));
    assert_eq!((balances(&terminal), balance(&terminal, "@holder")), ([2550, 200, 300], 0));
}
