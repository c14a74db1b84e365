//! Tests large payouts that are killed, interrupted or run twice at once. The ledger's balances are the judge.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::process::ExitStatusExt as _;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use bizra_client::{Address, AssetId, Client, Signer, retry};
use bizra_test_support::{HANG_TIMEOUT, KillOnDrop, proc};
use futures::{StreamExt as _, stream};
use rustix::process::{Pid, Signal, kill_process};

use super::assets::Terminal;
use super::payout::{balance, bank, exits, process, result_column};

const PAY: &str = "payout may.csv --asset 1 --batch may --unit base-units";

/// A payout in which row `n` pays `n` base units to its own recipient.
struct Payroll {
    terminal: Terminal,
    recipients: Vec<Address>,
}

impl Payroll {
    fn new(rows: u64) -> Self {
        let recipient = |row: u64| {
            let mut seed = [7; 32];
            seed[..8].copy_from_slice(&row.to_be_bytes());
            Signer::from(ed25519_zebra::SigningKey::from(seed)).address()
        };
        let payroll = Self { terminal: bank(), recipients: (1..=rows).map(recipient).collect() };
        payroll.save("may.csv", 0);
        payroll
    }

    /// Saves the file with its first `moved` rows at the end.
    fn save(&self, name: &str, moved: usize) {
        let line = |(row, to): (u64, &Address)| format!("{row},{},{row},Salary {row}\n", to.to_bech32m());
        let mut lines: Vec<_> = (1..).zip(&self.recipients).map(line).collect();
        lines.rotate_left(moved);
        self.terminal.save(name, &format!("id,recipient,amount,reference\n{}", lines.concat()));
    }

    fn start(&self, line: &str) -> KillOnDrop {
        KillOnDrop(process(&self.terminal, line).stdout(Stdio::null()).spawn().unwrap())
    }

    /// The number of transactions since the asset's creation and its mint.
    fn executed(&self) -> u64 {
        self.terminal.devnet.count(0, "bizra_ledger_receipts_total").unwrap().saturating_sub(2)
    }

    /// Polls often, so that the run cannot get far beyond `count`.
    fn wait_executed(&self, run: &mut KillOnDrop, count: u64) {
        let start = Instant::now();
        while self.executed() < count {
            assert!(run.0.try_wait().unwrap().is_none() && start.elapsed() < 4 * HANG_TIMEOUT, "the payout stopped");
            std::thread::sleep(Duration::from_millis(5));
        }
    }

    fn assert_paid_once(&self) {
        tokio::runtime::Runtime::new().unwrap().block_on(async {
            let client = &Client::connect(&self.terminal.devnet.url(0)).await.unwrap();
            let check = |(row, to): (u64, Address)| async move {
                let holding = retry(|| client.holding(AssetId(1), to, None)).await.unwrap();
                assert_eq!(holding.value.balance, row);
            };
            stream::iter((1..).zip(self.recipients.iter().copied())).for_each_concurrent(64, check).await;
        });
        let rows = self.recipients.len();
        assert_eq!(self.terminal.json("account @owner")["nonce"], rows + 2);
        assert_eq!(result_column(&self.terminal, "status"), vec!["Paid"; rows]);
        assert_eq!(BTreeSet::from_iter(result_column(&self.terminal, "transaction")).len(), rows);
    }
}

fn signal(run: &KillOnDrop, signal: Signal) {
    kill_process(Pid::from_child(&run.0), signal).unwrap();
}

#[test]
#[ignore = "it pays 10,000 rows; make test-all runs it"]
fn ten_thousand_rows_killed_five_times_are_each_paid_once() {
    let payroll = Payroll::new(10_000);
    for kill in 0..5 {
        let target = payroll.executed().max(1_600 * kill as u64) + 1;
        let mut run = payroll.start(PAY);
        payroll.wait_executed(&mut run, target);
        signal(&run, Signal::KILL);
        assert_eq!(run.0.wait().unwrap().signal(), Some(9));
        println!("killed after {} payments", payroll.executed());
        payroll.terminal.fails(&format!("{PAY} --store lost.db"), "paid twice");
        payroll.save("may.csv", 1_700 * (kill + 1));
    }
    assert_ne!(payroll.terminal.json(PAY)["paidEarlier"]["rows"], 10_000);
    payroll.assert_paid_once();
}

#[test]
#[ignore = "it pays 8,000 rows; make test-all runs it"]
fn a_stopped_payout_says_so_and_two_runs_can_finish_it_together() {
    let mut payroll = Payroll::new(8_000);
    let pay = format!("{PAY} --skip-recipient-checks");
    let mut run = payroll.start(&pay);
    payroll.wait_executed(&mut run, 1);
    signal(&run, Signal::STOP);
    payroll.terminal.fails(&format!("{pay} --store other.db --result other.csv"), "another payout is using it");
    signal(&run, Signal::TERM);
    signal(&run, Signal::CONT);
    assert_eq!(run.0.wait().unwrap().code(), Some(4));

    let (target, mut run) = (payroll.executed() + 2_001, payroll.start(&format!("{pay} --wait 20")));
    payroll.wait_executed(&mut run, target);
    payroll.terminal.devnet.kill(0);
    assert_eq!(run.0.wait().unwrap().code(), Some(4));
    let states = BTreeSet::from_iter(result_column(&payroll.terminal, "status"));
    assert_eq!(Vec::from_iter(states), ["Paid", "Pending"]);
    payroll.terminal.devnet.run(0);
    payroll.terminal.devnet.wait_ready(0);

    // The copies have their own locks, as on another host.
    payroll.save("copy.csv", 6_000);
    fs::copy(payroll.terminal.devnet.path("owner.key"), payroll.terminal.devnet.path("copy.key")).unwrap();
    let copy = pay.replace("may.csv", "copy.csv --key copy.key --store owner.key.db --resume");
    for mut run in [payroll.start(&pay), payroll.start(&copy)] {
        assert!(run.0.wait().unwrap().success());
    }
    payroll.assert_paid_once();
}

#[test]
#[ignore = "it signs thousands of rows; make test-all runs it"]
fn a_stopped_payout_holds_up_others_until_it_is_canceled_as_a_whole() {
    const ROWS: usize = 6_000;
    let mut payroll = Payroll::new(ROWS as u64);
    let pay = format!("{PAY} --skip-recipient-checks");
    payroll.terminal.fails(&format!("{pay} --cancel"), "no payout of this file has begun");

    // The node loses the rows that it has admitted, and the wallet signs further ones.
    let mut run = payroll.start(&format!("{pay} --wait 20"));
    payroll.wait_executed(&mut run, 1);
    payroll.terminal.devnet.kill(0);
    let reasons = result_column(&payroll.terminal, "reason");
    assert_eq!(reasons, vec![""; ROWS], "a run that is killed now may have signed any row");
    assert_eq!(run.0.wait().unwrap().code(), Some(4));
    payroll.terminal.devnet.run(0);
    payroll.terminal.devnet.wait_ready(0);

    let terminal = &payroll.terminal;
    let count =
        |column: &str, value: &str| result_column(terminal, column).iter().filter(|cell| *cell == value).count();
    let never_signed = count("reason", "NeverSigned");
    assert!(never_signed > 0 && never_signed < count("status", "Pending"), "{never_signed}");
    let first_unsigned = result_column(terminal, "store_id").swap_remove(ROWS - never_signed);
    terminal.fails(&format!("tx status {first_unsigned}"), "the store has no ID");

    terminal.save("right.csv", "id,recipient,amount\nright,@first,5.00");
    for line in ["payout right.csv --asset 1 --batch may --dry-run", "payout right.csv --asset 1 --batch may"] {
        exits(terminal, line, 1, "open payments of");
    }
    let sent = terminal.json("account @owner")["nonce"].as_u64().unwrap() - 2;

    let summary = terminal.json(&format!("{pay} --cancel"));
    assert_eq!(summary["paid"]["rows"], sent);
    assert_eq!(summary["canceled"]["rows"], ROWS as u64 - sent);
    assert_eq!(count("reason", "Canceled") as u64, ROWS as u64 - sent);

    exits(terminal, &pay, 3, "--retry-canceled");
    terminal.ok("payout right.csv --asset 1 --batch may");
    assert_eq!(balance(terminal, "@owner"), 100_000_000_000 - 500 - (1..=sent).sum::<u64>());
}

/// `make bench-payout` sets the sizes, and shows the times.
#[test]
fn each_row_is_one_transaction() {
    for rows in std::env::var("BIZRA_PAYOUT_ROWS").as_deref().unwrap_or("100").split(',') {
        let payroll = Payroll::new(rows.parse().unwrap());
        let devnet = &payroll.terminal.devnet;
        let node_seconds = || proc::cpu_seconds(devnet.pid(0)).unwrap();
        let (before, mut shell) = (node_seconds(), Command::new("bash"));
        shell.args(["-c", &format!("time \"$0\" {PAY} --node {}", devnet.url(0)), env!("CARGO_BIN_EXE_bizra-node")]);
        shell.current_dir(devnet.path("")).env("TIMEFORMAT", "%1R s; CPU of the command %1U s user, %1S s system");
        let output = shell.output().unwrap();
        let log = String::from_utf8(output.stderr).unwrap();
        assert!(output.status.success() && log.contains(&format!("{rows} of {rows} rows done")), "{log}");
        let (times, load) = (log.lines().last().unwrap(), proc::load_average());
        let node = node_seconds() - before;
        println!("{rows} rows: {times}; CPU of the validator {node:.1} s; load average {load:.2}");
        payroll.assert_paid_once();
    }
}
