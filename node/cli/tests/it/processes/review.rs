//! Tests the review before signing, amounts with a code, and queries at height 0.

use std::io::Write as _;
use std::process::{Command, Stdio};

use bizra_transaction::Address;
use serde_json::json;

use super::assets::Terminal;

fn bank() -> Terminal {
    let terminal = Terminal::start(&[]);
    terminal.ok("asset create EUR --decimals 2 --powers freeze,pause,clawback");
    terminal.ok("asset mint 1 --to @holder --amount 500");
    terminal
}

/// Runs a shell line on a pseudoterminal, and types the answer. Returns whether it succeeded, and the screen.
pub(super) fn on_terminal(terminal: &Terminal, line: &str, answer: &str) -> (bool, String) {
    let mut script = Command::new("script");
    script.args(["--quiet", "--return", "--command", &terminal.expand(line), "/dev/null"]);
    script.env("NODE", env!("CARGO_BIN_EXE_bizra-node")).env("BIZRA_NODE", terminal.devnet.url(0));
    script.env("SHELL", "/bin/sh").current_dir(terminal.devnet.path(""));
    let mut child = script.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    writeln!(child.stdin.as_ref().unwrap(), "{answer}").unwrap();
    let _open = child.stdin.take();
    let output = child.wait_with_output().unwrap();
    (output.status.success(), String::from_utf8(output.stdout).unwrap())
}

#[test]
fn a_probable_typo_is_an_error_even_with_yes() {
    let terminal = Terminal::start(&["--admission", "approval"]);
    terminal.ok("asset create EUR --decimals 2 --powers freeze");
    terminal.ok("asset mint 1 --to @holder --amount 500");
    let keyless = Address([2; 32]).to_bech32m();
    let unused = terminal.expand("@third").parse::<Address>().unwrap();
    let roles = json!([{"kind": "SetAsset", "asset": 1, "roles": {"minter": unused.to_string()}}]);
    terminal.save("roles.json", &roles.to_string());

    for (line, cause) in [
        (format!("asset mint 1 --to {unused} --amount 5"), "has no account, and a hex address has no checksum"),
        (format!("asset freeze 1 {unused}"), "has no account"),
        (format!("asset roles 1 --administrator {keyless}"), "no key belongs to the administrator"),
        (format!("tx send --to {keyless} --amount 5"), "no key belongs to the recipient"),
        (format!("validator approve {unused} --power 1"), "has no account"),
        ("tx send --actions roles.json".into(), "has no account"),
    ] {
        for options in ["--yes", "--id typo", "--from @owner --prepare typo.bin"] {
            terminal.fails(&format!("{line} {options}"), cause);
        }
    }
    let offline = format!("tx sign --to {unused} --amount 5 --genesis genesis.json --nonce 2 --expiry-height 9");
    terminal.fails(&offline, "cannot be looked up without a node");
    assert!(!std::fs::exists(terminal.devnet.path("typo.bin")).unwrap());
    assert_eq!(terminal.json("account @owner")["nonce"], 2);

    // This owner has no account.
    let owner = terminal.expand("@v0/owner").parse::<Address>().unwrap();
    terminal.ok(&format!("validator approve {owner} --power 0 --from @v0/owner --prepare vote.bin"));
    terminal.ok(&format!("asset roles 1 --minter {}", Address([0; 32])));
}

#[test]
fn permanent_changes_cause_a_warning_in_a_script() {
    let terminal = bank();
    terminal
        .ok("keys set @first @second --threshold 2 --from @first --key first.key --key second.key --sponsor owner.key");
    let cases = [
        ("asset roles 1 --administrator @holder", "you cannot undo this: only @holder"),
        ("asset roles 1 --minter @first", "the minter needs 2 signatures"),
        ("asset create USD --decimals 2 --minter @first", "the minter needs 2 signatures"),
        ("asset create USD --decimals 18", "a highest supply of 9.223372036854775807 USD"),
        ("asset freeze 1 @holder", "@holder cannot spend its 5.00 EUR"),
        ("asset pause 1", "no holder can spend"),
        ("asset clawback 1 @holder --to @owner --amount 1", "takes 0.01 EUR from @holder"),
        ("asset burn 1 --amount 1", "@owner has only 0.00 EUR"),
        ("asset allow 1 @holder", "PowerDisabled"),
        ("keys set @first @second --threshold 2", "losing 1 of the 2 locks"),
        ("stake reserve 5", "are locked"),
    ];
    for (number, (line, warning)) in cases.iter().enumerate() {
        let [_, printed] = terminal.run(&format!("{line} --from @owner --prepare {number}.bin"), true);
        assert!(printed.contains(&terminal.expand(warning)), "{line}: {printed}");
    }
    for line in ["tx show 0.bin", "tx sign 0.bin --key owner.key", "tx attach 0.bin --key owner.key", cases[0].0] {
        assert!(terminal.run(line, true)[1].contains(&terminal.expand(cases[0].1)), "{line}");
    }
}

#[test]
fn a_vote_warns_about_the_pending_vote_that_it_withdraws() {
    let terminal = Terminal::start(&[]);
    let vote = |options: &str| terminal.run(&format!("validator approve-policy --key v0/owner.key {options}"), true);
    assert_eq!(vote("--minimum-fee 3")[1], "");
    assert!(vote("--entries-max 5000")[1].contains("and minimum fee 3"));
    assert!(vote("--entry-price 7")[1].contains("pending vote for entry price 1, at most 5000"));
}

#[test]
fn correct_transactions_and_repeated_ids_cause_no_warning() {
    let terminal = bank();
    let holder = terminal.expand("@holder").parse::<Address>().unwrap();
    terminal.ok("asset freeze 1 @first --id freeze");
    // A store that does not know the earlier transactions would cause a warning.
    terminal.ok("tx accept-nonces --through 2");
    let actions = json!([
        {"kind": "SetHolder", "asset": 1, "holder": "@first", "frozen": false},
        {"kind": "Mint", "asset": 1, "recipient": "@owner", "amount": 9},
        {"kind": "Pay", "asset": 1, "recipient": "@first", "amount": 8},
    ]);
    terminal.save("actions.json", &actions.to_string());
    let everything = format!("tx send --asset 1 --to {holder} --amount 1 --id last");
    for line in ["tx send --actions actions.json", &everything, &everything] {
        assert_eq!(terminal.run(line, true)[1], "", "{line}");
    }
}

#[test]
fn a_person_is_asked_but_a_script_on_a_terminal_is_not() {
    let terminal = bank();
    let nonce = || terminal.json("account @owner")["nonce"].as_u64().unwrap();
    for (line, answer, is_asked, is_sent) in [
        ("exec $NODE asset pause 1", "", true, false),
        ("exec $NODE asset pause 1 2>log", "n", true, false),
        ("exec $NODE validator approve-policy --entries-max 1", "n", true, false),
        ("exec $NODE asset pause 1 --id stop", "n", true, false),
        ("exec $NODE asset pause 1 --id stop", "y", true, true),
        ("exec $NODE asset pause 1 --yes", "n", false, true),
        ("$NODE asset pause 1; exit $?", "n", false, true),
        ("exec $NODE asset resume 1", "n", false, true),
    ] {
        let before = nonce();
        let (succeeded, screen) = on_terminal(&terminal, line, answer);
        let observed = (screen.contains("[y/N]"), succeeded, nonce() - before);
        assert_eq!(observed, (is_asked, is_sent, is_sent.into()), "{line}: {screen}");
    }
    assert!(on_terminal(&terminal, "exec $NODE account @holder", "").1.contains("holds 5.00 EUR of asset 1"));
    assert!(on_terminal(&terminal, "exec $NODE keygen --out shown.key", "").1.contains("bizra1"));
    let [address, note] = terminal.run("keygen --out read.key", true);
    assert!(address.starts_with("bizra1") && note.is_empty(), "{address}{note}");
}

#[test]
fn amounts_have_their_code_in_commands_descriptions_and_the_explorer() {
    let terminal = bank();
    let (node, holder) = (terminal.devnet.url(0), terminal.expand("@holder"));
    // Arguments are split at spaces, so a tab separates the code.
    let minted = terminal.json("asset mint 1 --to @holder --amount 25.50\tEUR");
    let id = minted["id"].as_str().unwrap();
    assert_eq!(terminal.json("asset balance 1 @holder")["balance"], "3050");
    terminal.fails("asset mint 1 --to @holder --amount 25.50\tUSD", "the asset is EUR");
    terminal.fails("asset mint 1 --to @holder --amount 1.000\tEUR", "only 2 decimal places");
    terminal.fails("tx send --to @holder --amount 25\tEUR", "needs --asset");

    let [outcome, description] = terminal.run(&format!("tx get {id}"), true);
    assert!(outcome.lines().count() == 1 && description.contains("= 25.50 EUR") && description.contains(&holder));
    assert_eq!(terminal.json(&format!("tx get {id}"))["description"]["assets"][0]["code"], "EUR");
    terminal.save("mint.hex", minted["transaction"].as_str().unwrap());
    terminal.prints("tx show mint.hex", &["amount        2550\n", "= 2550 base units of asset 1"]);
    terminal.prints(&format!("tx show mint.hex --node {node}"), &["= 25.50 EUR", "= EUR issued by @owner"]);
    let foreign = "tx sign --to @holder --amount 1 --chain-id other --nonce 0 --expiry-height 9";
    terminal.fails(&format!("{foreign} --node {node}"), "another chain");

    for (path, amount) in [
        (format!("accounts/{holder}"), "30.50 EUR"),
        (format!("transactions/{id}"), "25.50 EUR"),
        (format!("blocks/{}", minted["height"]), "25.50 EUR"),
    ] {
        let (_, page) = terminal.devnet.get(0, &format!("/explorer/{path}")).unwrap();
        assert!(page.contains(amount) && page.contains(&holder), "{page}");
    }
}

#[test]
fn height_0_is_the_genesis_in_every_query() {
    let terminal = bank();
    let served = terminal.devnet.json(0, &terminal.expand("/v1/accounts/@owner?height=0")).unwrap();
    assert_eq!(terminal.json("account @owner --height 0")["balance"], served["balance"]);
    assert_ne!(terminal.json("account @owner")["balance"], served["balance"]);
    for query in ["account @owner", "keys show @owner", "validator show @v0/owner"] {
        assert_eq!(terminal.json(&format!("{query} --height 0"))["height"], 0, "{query}");
    }
    for query in ["asset show 1", "asset balance 1 @holder"] {
        terminal.fails(&format!("{query} --height 0"), "NotFound");
    }
}
