//! Tests addresses, external signers and offline receipts with the commands of the manual. OpenSSL holds the key.

use std::fs;
use std::process::Command;

use bizra_transaction::Address;
use serde_json::{Value, json};

use crate::common::devnet::Devnet;
use crate::common::process::{self, Process, command, run};

/// Signs a file with a PEM key, and returns the file of the signature.
pub(super) fn sign_with_openssl(key: &str, file: &str) -> String {
    let signature = format!("{file}.sig");
    openssl(&["pkeyutl", "-sign", "-rawin", "-inkey", key, "-in", file, "-out", &signature]);
    signature
}

fn openssl(arguments: &[&str]) {
    assert!(Command::new("openssl").args(arguments).status().unwrap().success(), "{arguments:?}");
}

fn start(arguments: &[&str]) -> Devnet {
    let mut devnet = Devnet::make(1, arguments);
    devnet.run(0);
    devnet.wait_ready(0);
    devnet
}

/// Runs a command at the devnet's node, and saves its output in a file.
fn save(devnet: &Devnet, name: &str, arguments: &[&str]) -> String {
    let output = command(arguments).env("BIZRA_NODE", devnet.url(0)).output().unwrap();
    assert!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
    fs::write(devnet.path(name), output.stdout).unwrap();
    devnet.path(name)
}

#[test]
fn a_mistyped_recipient_is_refused_and_hex_needs_an_account() {
    let devnet = start(&[]);
    let created = process::json(&["keygen", "--out", &devnet.path("to.key")]);
    let (hex, checked) = (created["address"].as_str().unwrap(), created["bech32m"].as_str().unwrap());
    let pay = |to: &str| {
        let mut send = command(&["tx", "send", "--to", to, "--amount", "1", "--node", &devnet.url(0)]);
        let output = send.args(["--key", &devnet.path("account.key")]).output().unwrap();
        (output.status.success(), String::from_utf8(output.stderr).unwrap())
    };
    let typo = format!("{}{}", &checked[..63], if checked.ends_with('q') { 'p' } else { 'q' });
    let secret = fs::read_to_string(devnet.path("to.key")).unwrap();
    for (to, message) in [
        (&*typo, "typo"),
        (&hex[1..], "64 hex digits"),
        (&"02".repeat(32), "no key belongs"),
        (&"00".repeat(32), "no key belongs"),
        (hex, "has no account"),
        (secret.trim(), "nothing was signed"),
    ] {
        let (paid, printed) = pay(to);
        assert!(!paid && printed.contains(message) && !printed.contains(secret.trim()), "{to}: {printed}");
    }
    assert_eq!([pay(checked), pay(hex)], [(true, String::new()), (true, String::new())]);
    let account = devnet.json(0, &format!("/v1/accounts/{checked}")).unwrap();
    assert_eq!((&account["address"], &account["balance"]), (&json!(hex), &json!("2")));
    assert_eq!(devnet.get(0, &format!("/v1/accounts/{typo}")).unwrap().0, 400);
}

#[test]
fn a_key_that_only_openssl_holds_pays_once_and_reserves_stake() {
    let devnet = start(&[]);
    let [key, public, payment, stake] =
        ["key.pem", "public.pem", "payment.bin", "stake.bin"].map(|name| devnet.path(name));
    openssl(&["genpkey", "-algorithm", "ed25519", "-out", &key]);
    openssl(&["pkey", "-in", &key, "-pubout", "-out", &public]);
    let (from, node) = (run(&["address", "--public-key", &public]).unwrap(), devnet.url(0));
    let to = run(&["address", "--key", &devnet.path("account.key")]).unwrap();
    run(&["tx", "send", "--key", &devnet.path("account.key"), "--to", &from, "--amount", "100", "--node", &node])
        .unwrap();

    let memo = "\u{1b}[2J\namount        1";
    save(
        &devnet,
        "shown",
        &["tx", "prepare", "--from", &from, "--to", &to, "--amount", "7", "--memo", memo, "--out", &payment],
    );
    let shown = run(&["tx", "show", &payment]).unwrap();
    assert!(shown.contains(&format!("recipient     {to}amount        7\n")) && !shown.contains('\u{1b}'), "{shown}");
    let signature = sign_with_openssl(&key, &payment);
    let signed = save(&devnet, "payment.hex", &["tx", "attach", &payment, "--signature", &signature]);
    for _ in 0..2 {
        let receipt = process::json(&["tx", "submit", &signed, "--node", &node]);
        assert_eq!(
            (&receipt["status"], &receipt["id"]),
            (&json!("Applied"), &process::json(&["tx", "show", &signed])["id"])
        );
    }

    save(&devnet, "shown", &["stake", "reserve", "20", "--from", &from, "--prepare", &stake]);
    let error = run(&["tx", "attach", &stake, "--signature", &signature]).unwrap_err();
    assert!(error.contains("the signature is not that of"), "{error}");
    let signed = save(
        &devnet,
        "stake.json",
        &["tx", "attach", &stake, "--signature", &sign_with_openssl(&key, &stake), "-o", "json"],
    );
    run(&["tx", "submit", &signed, "--node", &node]).unwrap();
    assert_eq!(process::json(&["account", &from, "--node", &node])["balance"], "71");
}

#[test]
fn a_receipt_verifies_with_the_network_stopped_and_a_changed_one_does_not() {
    let mut devnet = start(&["--epoch-blocks", "32", "--accounts", "10"]);
    let traffic = Process::quiet(&mut devnet.load(1, &["--duration", "900", "--rate", "50", "--accounts", "10"]));
    let genesis = devnet.path("genesis.json");
    let list =
        save(&devnet, "validators.json", &["proof", "validators", "--genesis", &genesis, "--trust-period", "3600"]);
    devnet.wait_height(0, devnet.height(0).unwrap() + 64);
    let (key, to) = (devnet.path("account.key"), Address([9; 32]).to_bech32m());
    let paid = process::json(&[
        "tx",
        "send",
        "--key",
        &key,
        "--to",
        &to,
        "--amount",
        "250",
        "--wait",
        "--node",
        &devnet.url(0),
    ]);
    let receipt = save(&devnet, "receipt.json", &["proof", "export", paid["id"].as_str().unwrap()]);
    let links = save(&devnet, "links.txt", &["proof", "links"]);
    let changes = save(&devnet, "changes.txt", &["proof", "links", "--changes-only"]);
    let advanced = save(&devnet, "advanced.json", &["proof", "advance", "--genesis", &genesis]);
    let text = |path| fs::read_to_string(path).unwrap();
    assert_eq!(text(&changes).trim(), text(&links).lines().next().unwrap());
    assert_eq!(serde_json::from_str::<Value>(&text(&advanced)).unwrap()["epoch"], 1);
    drop(traffic);
    devnet.stop(0);

    let check =
        |file: &str, trust: &[&str]| run(&[&["proof", "check", "--offline", file, "-o", "json"], trust].concat());
    for trust in [
        &["--genesis", &genesis, "--links", &links][..],
        &["--genesis", &genesis, "--links", &changes],
        &["--validators", &list, "--links", &links],
        &["--validators", &advanced],
    ] {
        let shown: Value = serde_json::from_str(&check(&receipt, trust).unwrap()).unwrap();
        let proven = ["status", "amount", "recipient", "height"].map(|field| &shown[field]);
        assert_eq!(proven, [&json!("Applied"), &json!("250"), &json!(to), &paid["height"]]);
        assert!(shown["epoch"].as_u64() > Some(1), "{shown}");
    }
    let forged = fs::read_to_string(&receipt).unwrap().replace(&format!("09{:016x}", 250), &format!("09{:016x}", 950));
    fs::write(&receipt, forged).unwrap();
    assert!(check(&receipt, &["--genesis", &genesis]).unwrap_err().contains("InvalidProof"));
}
