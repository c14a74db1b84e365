//! Tests what a terminal shows of a transaction, and that a script reads the released lines.

use bizra_transaction::Address;

use super::assets::Terminal;
use super::review::on_terminal;

/// Runs `bizra` on a terminal, agrees to any question, and asserts that the screen has these texts.
fn shows(terminal: &Terminal, line: &str, expected: &[&str]) -> String {
    let (succeeded, screen) = on_terminal(terminal, &format!("exec {} {line}", env!("CARGO_BIN_EXE_bizra")), "y");
    assert!(succeeded, "{line}: {screen}");
    for text in expected {
        assert!(screen.contains(&terminal.expand(text)), "{line} does not show {text:?}: {screen}");
    }
    screen
}

fn coin_balance(terminal: &Terminal) -> u64 {
    terminal.json("account @owner")["balance"].as_str().unwrap().parse().unwrap()
}

#[test]
fn the_total_cost_is_what_leaves_the_account() {
    let terminal = Terminal::start(&["--minimum-fee", "2"]);
    let before = coin_balance(&terminal);
    let cost = "total cost    10 coin units (fee 2, entry charge 8)";
    let preview = format!("{cost}, estimated; at most 13 coin units");
    let sentence = "@owner creates the asset EUR with 2 decimals and no cap";
    let screen = shows(&terminal, "asset create EUR --decimals 2 --fee 5", &[sentence, &preview]);
    assert_eq!((screen.matches(cost).count(), before - coin_balance(&terminal)), (2, 10), "{screen}");

    let created = terminal.json("asset create USD --decimals 2 --fee 2");
    let [outcome, details] = terminal.run(&format!("tx get {}", created["id"].as_str().unwrap()), true);
    assert!(outcome.contains(" Applied at height ") && details.contains(cost), "{outcome}{details}");
    assert!(details.contains("\nfee           2\n"), "the raw fields are missing: {details}");

    let failed = terminal.fails("asset burn 1 --amount 1 --fee 3", "InsufficientBalance");
    let [_, details] = terminal.run(&format!("tx get {}", &failed[..64]), false);
    assert!(details.contains("none, because the transaction failed\ntotal cost    2 coin units\n"), "{details}");
}

#[test]
fn a_signer_sees_the_signed_base_units_whatever_a_node_says() {
    let terminal = Terminal::start(&[]);
    terminal.ok("asset create EUR --decimals 2");
    terminal.ok("asset mint 1 --to @holder --amount 100000 --from @owner --prepare mint.bin");
    let sign = "tx sign mint.bin --key owner.key";
    let terms = ["chain         devnet", "expires       after height "];

    let sentence = "@owner mints 1,000.00 EUR (100,000 base units of asset 1) for @holder";
    shows(&terminal, sign, &[sentence, "issuer        @owner for EUR (asset 1)", "unverified", terms[0], terms[1]]);
    shows(&terminal, "tx show mint.bin", &[sentence, "amount        100000"]);

    shows(&terminal, &format!("{sign} 2>log"), &[sentence]);

    // Without its usual node, a signer still signs, and sees only what the file says.
    let (succeeded, screen) = on_terminal(&terminal, &format!("BIZRA_NODE=127.0.0.1:1 exec $NODE {sign}"), "");
    assert!(succeeded && screen.contains("mints 100,000 base units of asset 1 for"), "{screen}");
    assert!(!screen.contains("EUR") && terms.iter().all(|term| screen.contains(term)), "{screen}");

    // The usual node never decides what is signed.
    let decimal = "--asset 1 --to @holder --amount '1 EUR' --genesis genesis.json --nonce 1 --expiry-height 9";
    let (succeeded, screen) = on_terminal(&terminal, &format!("exec $NODE tx sign {decimal}"), "y");
    assert!(!succeeded && screen.contains("unknown offline"), "{screen}");

    let [fields, notes] = terminal.run("tx show mint.bin", true);
    assert!(fields.starts_with("kind          Atomic\n") && !fields.contains("EUR") && notes.is_empty(), "{fields}");
}

#[test]
fn hostile_memos_and_codes_stay_text_on_a_terminal() {
    let terminal = Terminal::start(&[]);
    terminal.ok("asset create 000EUR --decimals 0");
    let reordering = "a\u{202e}b\u{2066}c";
    let controlling = "\x1b]0;title\x07\nsponsor";
    for (memo, reference) in [(reordering, r"a\u{202e}b\u{2066}c"), (controlling, r"\x1b5d30")] {
        let reference = format!("reference     {reference}");
        let mint = format!("asset mint 1 --to @holder --amount 1 --memo '{memo}'");
        let minted = shows(&terminal, &mint, &["mints 1 \"000EUR\" (asset 1) for", &reference]);
        let id = minted.lines().find_map(|line| line.split_once(" Applied at")).unwrap().0;
        let found = shows(&terminal, &format!("tx get {}", &id[id.len() - 64..]), &[&reference]);
        let events = shows(&terminal, "events --from 1 --type AssetMinted", &["recipient=@holder"]);

        for screen in [&minted, &found, &events] {
            assert!(!screen.contains(['\u{202e}', '\u{2066}', '\x07']) && !screen.contains("\nsponsor"), "{screen:?}");
        }
    }
    shows(&terminal, "asset balance 1 @holder", &["2 \"000EUR\" issued by @owner"]);
}

#[test]
fn a_terminal_shows_checksummed_addresses_and_a_script_reads_the_released_forms() {
    let terminal = Terminal::start(&[]);
    terminal.ok("asset create EUR --decimals 2");
    terminal.ok("asset mint 1 --to @holder --amount 100000");
    let owner = terminal.expand("@v0/owner").parse::<Address>().unwrap().to_string();

    for (line, on_screen, in_script) in [
        ("validator set", "@v0/owner", owner.as_str()),
        ("tx send --to @holder --amount 1", " Applied at height ", " Admitted\n"),
        ("asset show 1", "cap           no cap", "cap           92233720368547758.07 ("),
        ("asset balance 1 @holder", "1,000.00 EUR issued by", "1000.00 EUR issued by"),
    ] {
        shows(&terminal, line, &[on_screen]);
        terminal.prints(line, &[in_script]);
    }
}

#[test]
fn a_key_file_names_its_account_in_every_argument() {
    let terminal = Terminal::start(&[]);
    terminal.ok("asset create EUR --decimals 2 --minter owner.key");
    terminal.ok("asset mint 1 --to holder.key --amount 5 --from owner.key");
    terminal.ok("tx send --to holder.key --amount 7");
    for account in ["@holder", "holder.key", "--key holder.key"] {
        terminal.prints(&format!("account {account}"), &["balance 7 "]);
        terminal.prints(&format!("asset balance 1 {account}"), &["0.05 EUR"]);
        terminal.prints(&format!("keys show {account}"), &["@holder"]);
        terminal.prints(&format!("validator show {account}"), &["no validator"]);
    }

    // A hex address would be a valid secret key, and the payment would go to an account that anyone can empty.
    terminal.save("holder.txt", &terminal.expand("@holder").parse::<Address>().unwrap().to_string());
    terminal.fails("tx send --to holder.txt --amount 7", "must end in .key");
    terminal.save("rows.csv", "id,recipient,amount\n1,holder.key,7\n");
    terminal.fails("payout rows.csv --asset 0 --batch may", "is not an address");

    for (line, code) in [(["account", "typo"], 1), (["holdings", "typo"], 2)] {
        assert_eq!(crate::common::process::command(&line).output().unwrap().status.code(), Some(code), "{line:?}");
    }
}

#[test]
fn too_few_signatures_give_a_short_error_whose_retry_keeps_the_nonce() {
    let terminal = Terminal::start(&[]);
    let payment = "tx send --to @holder --amount 1 --from @owner --key first.key";
    for (options, retry) in
        [("", "`--nonce 0`"), (" --nonce 0", "`--nonce 0`"), (" --id rent --store rent.db", "--id \"rent\"")]
    {
        let [_, printed] = terminal.run(&format!("{payment}{options}"), false);
        let (_, error) = printed.split_once("error: Unauthorized: ").expect(&printed);
        assert!(error.contains(retry) && error.split(". ").count() == 2, "{error}");
    }
}

#[test]
fn long_work_shows_progress_only_on_a_terminal() {
    let mut terminal = Terminal::start(&[]);
    terminal.devnet.wait_height(0, 2);
    terminal.devnet.stop(0);
    let replay = "replay --data-dir v0 --genesis genesis.json";

    let (succeeded, screen) = on_terminal(&terminal, &format!("TERM=xterm exec $NODE {replay}"), "");
    assert!(succeeded && screen.contains(" blocks replayed") && screen.contains("\x1b[2Kreplayed "), "{screen:?}");
    assert!(!terminal.run(replay, true)[1].contains("blocks replayed"));
}
