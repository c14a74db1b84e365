//! Tests commands that are repeated, sponsored, or prepared long before they are submitted, on a chain with a fee.

use super::assets::Terminal;

fn bank() -> Terminal {
    let terminal = Terminal::start(&["--minimum-fee", "2"]);
    terminal.ok("asset create EUR --decimals 2 --powers freeze");
    terminal
}

fn balance(terminal: &Terminal) -> String {
    terminal.json("asset balance 1 @holder")["balance"].as_str().unwrap().to_owned()
}

#[test]
fn a_command_with_an_id_has_one_outcome() {
    let terminal = bank();
    terminal.fails("tx status deposit", "does not exist");
    let mint = "asset mint 1 --to @holder --amount 500 --id deposit";
    assert_eq!(terminal.json(mint), terminal.json(mint));
    terminal.fails(&mint.replace("500", "501"), "different payment");
    terminal.fails(&format!("{mint} --from @owner"), "--store");
    assert_eq!(terminal.json("tx status deposit --from @owner --store owner.key.db")["state"], "Applied");
    terminal.fails("tx cancel deposit", "too late");
    terminal.fails("tx cancel deposit --key first.key --store owner.key.db", "has no ID");
    terminal.fails(&format!("{mint} --store dbname=payments"), "postgres://");
    terminal.ok("tx cancel withdrawn --unused");
    terminal.fails(&mint.replace("deposit", "withdrawn"), "Canceled");

    let pay = "tx send --key holder.key --asset 1 --to @first --amount 100";
    terminal.fails(pay, "sponsor");
    let sponsored = format!("{pay} --sponsor owner.key --id purchase --store owner.key.db");
    assert_eq!(terminal.json(&sponsored), terminal.json(&sponsored));
    assert_eq!(balance(&terminal), "400");
    terminal.fails("validator deactivate --key holder.key --sponsor owner.key", "cannot have a sponsor");
    terminal.fails("asset mint 1 --to @holder --amount 500 --nonce 0", "may be an earlier run");
}

#[test]
fn prepared_files_differ_and_a_sponsored_one_outlasts_the_accounts_payments() {
    let terminal = bank();
    terminal.ok("tx send --to @first --amount 100");
    let mint = "asset mint 1 --to @holder --amount 500 --from @owner --prepare";
    for (name, options, keys) in
        [("a", "", ""), ("b", "", ""), ("slow", " --sponsor @first", " --key first.key"), ("cheap", " --fee 1", "")]
    {
        let [_, warnings] = terminal.run(&format!("{mint} {name}.bin{options}"), true);
        assert_eq!(warnings.contains("minimum fee is 2"), name == "cheap", "{warnings}");
        terminal.save(name, &terminal.ok(&format!("tx attach {name}.bin --key owner.key{keys}")));
    }
    terminal.fails("tx submit cheap", "Create it again with `--nonce 2`");
    terminal.ok("tx submit a");
    terminal.fails("tx submit b", "NonceTooLow");
    terminal.ok("tx submit slow");
    assert_eq!(balance(&terminal), "1000");
    let file = std::fs::read(terminal.devnet.path("slow.bin")).unwrap();
    let prepared = bizra_client::UnsignedTransaction::from_message(&file).unwrap().unwrap();
    assert!(prepared.decode().unwrap().terms.expiry_height > 40 * 86_400);

    terminal.ok("asset freeze 1 @holder");
    for (line, cause) in
        [(format!("{mint} c.bin"), "is frozen"), (mint.replace("mint 1", "mint 9") + " d.bin", "does not exist")]
    {
        assert!(terminal.run(&line, true)[1].contains(cause), "{line}");
    }
}

#[test]
fn a_stored_request_gets_the_accounts_signature_only_if_its_key_holder_repeats_it() {
    let terminal = bank();
    let mint =
        |id: &str, amount: u64| format!("asset mint 1 --to @holder --amount {amount} --id {id} --store owner.key.db");
    terminal.fails(&(mint("unwanted", 700) + " --from @owner --key first.key"), "Unauthorized");
    terminal.fails(&mint("next", 1), "unwanted");
    terminal.ok("tx cancel unwanted");
    terminal.ok(&mint("next", 1));
    terminal.fails(&(mint("wanted", 20) + " --from @owner --key first.key"), "Unauthorized");
    terminal.ok(&mint("wanted", 20));
    assert_eq!(balance(&terminal), "21");
}
