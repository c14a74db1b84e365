//! A hostile account fills a small ledger, on real nodes and with the commands that users have.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};

use super::admission::events;
use super::assets::Terminal;
use crate::common::devnet::Devnet;
use crate::common::process::Process;
use crate::common::waiting::wait;

const VOTE: &str = "validator approve-policy --key v0/owner.key --wait 120";
const FULL: &str = "AccountLimitReached";

/// Makes the epochs pass, with payments between existing accounts.
fn load(devnet: &Devnet) -> Process {
    Process::quiet(&mut devnet.load(1, &["--duration", "900", "--rate", "50", "--accounts", "10"]))
}

/// Waits for a field of `/v1/chain`.
pub(super) fn wait_until(terminal: &Terminal, pointer: &str, wanted: &str) -> Value {
    let _load = load(&terminal.devnet);
    wait(pointer, || {
        terminal.devnet.json(0, "/v1/chain").filter(|chain| chain.pointer(pointer) == Some(&json!(wanted)))
    })
}

#[test]
fn a_full_ledger_takes_key_changes_and_freezes_until_a_vote_raises_its_limit() {
    let mut terminal = Terminal::start(&["--epoch-blocks", "32", "--full-nodes", "1"]);
    terminal.ok("asset create EUR --decimals 2 --powers freeze");
    terminal.ok("asset mint 1 --to @holder --amount 50");
    terminal.ok("tx send --to @third --amount 1000");
    terminal.ok(&format!("{VOTE} --entries-max 46"));
    assert_eq!(wait_until(&terminal, "/capacity/entriesMax", "46")["entries"], "22");

    let spam = "asset create SPAM --decimals 0 --key third.key";
    (0..3).for_each(|_| drop(terminal.ok(spam)));
    for refused in [spam, "tx send --to @first --amount 5", "asset mint 1 --to @first --amount 5"] {
        terminal.fails(refused, FULL);
    }
    // The holder has never had the coin.
    terminal.ok("keys set @second --threshold 1 --from @holder --key holder.key --key second.key --sponsor owner.key");
    terminal.ok("asset freeze 1 @third");
    assert_eq!(terminal.json("asset balance 1 @third")["frozen"], true);

    terminal.devnet.kill(0);
    terminal.devnet.run(0);
    terminal.devnet.wait_ready(0);
    terminal.fails(spam, FULL);
    let gauges = ["bizra_ledger_accounts", "bizra_ledger_accounts_max"].map(|name| terminal.devnet.count(0, name));
    assert_eq!(gauges, [Some(46 + 9 + 1), Some(46)]);

    terminal.ok(&format!("{VOTE} --entries-max 1000 --entry-price 10 --asset-creators owners"));
    wait_until(&terminal, "/capacity/entriesMax", "1000");
    terminal.ok(&format!("{VOTE} --admission approval"));
    let raised = json!({"entryPrice": "10", "entriesMax": "1000", "assetCreators": "Owners"});
    assert_eq!(wait_until(&terminal, "/policy/admission", "Approval")["capacity"], raised);
    for kind in ["PolicyApproved", "CapacityUpdated"] {
        assert_eq!(events(&terminal.devnet, kind)[1]["capacity"], raised);
    }

    join_from_a_snapshot(&mut terminal);
    terminal.fails(spam, "RoleRequired");
    let paid = terminal.json("tx send --to @first --amount 5 --key third.key --wait 120");
    let applied = events(&terminal.devnet, "TransactionApplied");
    assert_eq!(applied.iter().find(|event| event["transactionId"] == paid["id"]).unwrap()["fee"], "10");
    let joined = format!("account @third --node {}", terminal.devnet.url(1));
    // Three assets, three failures and the payment.
    let left = (1000 - 3 * 9 - 3 - 5 - 10).to_string();
    wait("the charge on the node that joined", || (terminal.json(&joined)["balance"] == left).then_some(()));
}

fn join_from_a_snapshot(Terminal { devnet, .. }: &mut Terminal) {
    let file = devnet.config(1);
    let sections = "[retention]\narchive = false\nblocks = 256\n[sync]\nsnapshot_behind_blocks = 64\n";
    fs::write(&file, fs::read_to_string(&file).unwrap() + sections).unwrap();
    fs::remove_dir_all(Path::new(&file).with_file_name("database")).unwrap();
    let _load = load(devnet);
    devnet.wait_height(0, devnet.wait_height(0, 1) + 96);
    devnet.run(1);
    devnet.wait_ready(1);
    assert!(devnet.log(1).contains("chunk stored"), "{}", devnet.log(1));
}

#[test]
fn a_vote_keeps_its_capacity_however_it_is_signed() {
    let terminal = Terminal::start(&[]);
    let pending = || terminal.json("validator show @v0/owner")["capacityVote"]["entriesMax"].clone();
    terminal.fails(&format!("{VOTE} --entries-max 0"), "a whole number from 1");
    terminal.ok(&format!("{VOTE} --entries-max 7001 --nonce 0"));
    assert_eq!(pending(), "7001");
    terminal.ok(&format!("{VOTE} --entries-max 7002 --id raise"));
    terminal.fails(&format!("{VOTE} --entries-max 7003 --id raise"), "raise");
    assert_eq!(pending(), "7002");
    terminal.ok("validator approve-policy --entries-max 7004 --from @v0/owner --prepare vote.bin");
    assert!(terminal.ok("tx show vote.bin").contains("7004"), "a signer must see the capacity");
    terminal.save("vote.hex", &terminal.ok("tx attach vote.bin --key v0/owner.key"));
    terminal.ok("tx submit vote.hex");
    assert_eq!(pending(), "7004");
}
