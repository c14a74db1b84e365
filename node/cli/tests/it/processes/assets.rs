//! Tests the commands for assets, action files and account keys. The tutorial's test covers their main path.

use std::collections::BTreeMap;
use std::fs;

use serde_json::{Value, json};

use crate::common::devnet::Devnet;
use crate::common::process::{Process, command};

/// Runs command lines in the devnet's directory. `@name` stands for the address of `name.key`.
pub(super) struct Terminal {
    pub(super) devnet: Devnet,
    addresses: BTreeMap<&'static str, String>,
}

impl Terminal {
    pub(super) fn start(arguments: &[&str]) -> Self {
        let mut devnet = Devnet::make(1, &[&["--accounts", "10"], arguments].concat());
        devnet.run(0);
        devnet.wait_ready(0);
        // The funded account becomes the default key.
        fs::copy(devnet.path("account.key"), devnet.path("owner.key")).unwrap();
        let mut terminal = Self { devnet, addresses: BTreeMap::new() };
        for name in ["holder", "first", "second", "third"] {
            terminal.ok(&format!("keygen --out {name}.key"));
        }
        for name in ["owner", "v0/owner", "holder", "first", "second", "third"] {
            let address = terminal.ok(&format!("address --key {name}.key"));
            terminal.addresses.insert(name, address.trim().to_owned());
        }
        terminal
    }

    pub(super) fn expand(&self, text: &str) -> String {
        self.addresses.iter().fold(text.to_owned(), |text, (name, address)| text.replace(&format!("@{name}"), address))
    }

    /// Returns standard output and standard error.
    pub(super) fn run(&self, line: &str, succeeds: bool) -> [String; 2] {
        let mut command = command(&self.expand(line).split(' ').collect::<Vec<_>>());
        let output = command.current_dir(self.devnet.path("")).env("BIZRA_NODE", self.devnet.url(0)).output().unwrap();
        let printed = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
        assert!(output.status.success() == succeeds && !printed[1].contains("panicked"), "{line}: {printed:?}");
        printed
    }

    pub(super) fn ok(&self, line: &str) -> String {
        let [output, _] = self.run(line, true);
        output
    }

    pub(super) fn json(&self, line: &str) -> Value {
        serde_json::from_str(&self.ok(&format!("{line} -o json"))).unwrap()
    }

    pub(super) fn prints(&self, line: &str, expected: &[&str]) {
        let output = self.ok(line);
        assert!(expected.iter().all(|text| output.contains(&self.expand(text))), "{line}: {output}");
    }

    pub(super) fn fails(&self, line: &str, cause: &str) -> String {
        let [output, error] = self.run(line, false);
        assert!(error.contains(&self.expand(cause)), "{line}: {error}");
        output
    }

    /// Saves a file as a Windows editor does.
    pub(super) fn save(&self, name: &str, text: &str) {
        fs::write(self.devnet.path(name), format!("\u{feff}{}", self.expand(text).replace('\n', "\r\n"))).unwrap();
    }
}

#[test]
fn assets_actions_and_keys_work_from_the_command_line() {
    let mut terminal = Terminal::start(&[]);
    manage_an_asset(&terminal);
    let [failed, applied] = sponsor_a_payout(&terminal);
    reject_bad_input(&terminal);
    rotate_a_validator_owner(&terminal);

    let traffic =
        Process::quiet(&mut terminal.devnet.load(1, &["--duration", "900", "--rate", "50", "--accounts", "10"]));
    terminal.save("applied.json", &terminal.ok(&format!("proof export {applied}")));
    let [receipt, note] = terminal.run(&format!("proof export {failed}"), true);
    assert!(note.contains("action 1 failed"), "{note}");
    terminal.save("failed.json", &receipt);
    drop(traffic);
    terminal.devnet.stop(0);
    terminal.prints("proof check --offline applied.json --genesis genesis.json", &["Pay by @holder", "Applied"]);
    terminal.fails("proof check --offline failed.json --genesis genesis.json", "failed: PartyUnauthorized");
}

fn manage_an_asset(terminal: &Terminal) {
    let created =
        terminal.json("asset create PTS --decimals 18 --cap 9007199254740993 --powers allowlist,freeze,clawback,pause");
    assert_eq!(created["createdAssets"], json!([1]));
    let mint = "asset mint 1 --to @holder --amount 9007199254740993";
    terminal.fails(mint, "HolderNotAllowed in action 0 (Mint); the asset's controller must allow");
    terminal.ok("asset allow 1 @holder");
    for (stop, failure, resume) in [
        ("asset pause 1", "AssetPaused", "asset resume 1"),
        ("asset freeze 1 @holder", "HolderFrozen", "asset unfreeze 1 @holder"),
        ("asset disallow 1 @holder", "HolderNotAllowed", "asset allow 1 @holder"),
    ] {
        terminal.ok(stop);
        terminal.fails(mint, failure);
        terminal.ok(resume);
    }
    terminal.ok(mint);
    terminal.prints("asset balance 1 @holder", &["0.009007199254740993 PTS issued by @owner"]);
    assert_eq!(terminal.json(&format!("asset balance 1 @holder --height {}", created["height"]))["balance"], "0");
    terminal.fails("asset mint 1 --to @holder --amount 1", "CapExceeded");
    terminal.ok("asset allow 1 @owner");
    terminal.ok("asset clawback 1 @holder --to @owner --amount 93");
    terminal.ok("asset burn 1 --amount 90");
    terminal.ok("asset roles 1 --minter @holder");
    terminal.fails("asset burn 1 --amount 1", "RoleRequired");
    terminal.prints("asset show 1", &["PTS issued by @owner", "minter        @holder", "controller    @owner"]);
    terminal.prints("asset list", &["0.009007199254740903  PTS           @owner"]);
    let served = terminal.devnet.json(0, "/v1/assets/1").unwrap();
    assert_eq!(terminal.json(&format!("asset show 1 --height {}", served["height"])), served);
    terminal.prints("events --from 1 --type AssetCreated", &["asset=1", "PTS", " issuer="]);
}

/// The holder has no coins. Returns the IDs of an attempt without its signature, and of the applied transaction.
fn sponsor_a_payout(terminal: &Terminal) -> [String; 2] {
    let actions = json!([
        {"kind": "SetHolder", "asset": 1, "holder": "@first", "allowed": true},
        {"kind": "Pay", "party": "@holder", "asset": 1, "recipient": "@first", "amount": 7},
        {"kind": "Pay", "party": "@holder", "asset": 1, "recipient": "@owner", "amount": "2"},
    ]);
    terminal.save("payout.json", &format!("{actions:#}"));
    let failed = terminal.fails("tx send --actions payout.json -o json", "PartyUnauthorized in action 1 (Pay)");
    let failed: Value = serde_json::from_str(&failed).unwrap();
    assert_eq!(failed["failedAction"], 1);
    terminal.prints("events --from 1 --type TransactionFailed", &[" action=1 "]);

    terminal.ok("tx prepare --from @owner --actions payout.json --expiry-blocks 5000000 --out payout.bin");
    terminal.prints(
        "tx show payout.bin",
        &[
            "action 0      SetHolder by @owner",
            "action 2      Pay by @holder",
            "amount        7",
            "recipient     @first",
            "signers       @holder",
            "signers       @owner",
        ],
    );
    terminal.fails("tx sign payout.bin --key first.key", "not a signer");
    terminal.fails("tx attach payout.bin --key owner.key", "@holder is missing");
    terminal.save("holder.sig", &terminal.ok("tx sign payout.bin --key holder.key -o json"));
    terminal.save("payout.hex", &terminal.ok("tx attach payout.bin --signature holder.sig --key owner.key"));
    let applied = terminal.json("tx submit payout.hex");
    assert_eq!(terminal.json("tx submit payout.hex"), applied);
    assert_eq!(terminal.json("asset balance 1 @first")["balance"], "7");
    [failed, applied].map(|receipt| receipt["id"].as_str().unwrap().to_owned())
}

fn reject_bad_input(terminal: &Terminal) {
    let burn = json!({"kind": "Burn", "asset": 1, "amount": "1"});
    terminal.save("many.json", &json!(vec![&burn; 17]).to_string());
    terminal.save("object.json", &burn.to_string());
    terminal.save("float.json", &json!([burn, {"kind": "Burn", "asset": 1, "amount": 0.5}]).to_string());
    let nonce = terminal.json("account @owner")["nonce"].clone();
    for (line, cause) in [
        ("tx send --actions many.json", "1 to 16 actions"),
        ("tx send --actions object.json", "a JSON list of actions"),
        ("tx send --actions float.json", "action 1: amount"),
        ("tx send --actions payout.json --asset 1", "cannot be used with"),
        ("tx send --to @holder", "--amount"),
        ("tx send --to @holder --amount 2.50", "base units"),
        ("tx send --to @holder --amount 1 --asset PTS", "asset list"),
        ("tx send --to @holder --amount 1 --key owner.key --key first.key", "--from"),
        ("tx send --to @holder --amount 1 --signer @owner", "--prepare"),
        ("tx sign --to @holder --amount 1 --asset 1 --chain-id devnet --nonce 0 --expiry-height 9", "--genesis"),
        ("tx sign payout.bin --amount 1", "cannot be used with"),
        (&format!("asset mint 1 --amount 1 --to {}", "02".repeat(32)), "no key belongs"),
        ("asset create <b> --decimals 2", "A-Z"),
        ("asset create EUR --decimals 19", "at most 18"),
        ("asset create EUR --decimals 2 --cap 0", "the cap"),
        ("asset roles 1", "--minter"),
        ("asset show 9", "NotFound"),
        ("keys set @first @first --threshold 2", "distinct"),
        ("keys set @first --threshold 2", "the threshold"),
    ] {
        terminal.fails(line, cause);
    }
    assert_eq!(terminal.json("account @owner")["nonce"], nonce);
}

fn rotate_a_validator_owner(terminal: &Terminal) {
    terminal.ok("tx send --to @v0/owner --amount 100");
    terminal.fails("keys set @first --threshold 1 --key v0/owner.key", "NewKeyUnsigned");
    terminal.ok("keys set @first --threshold 1 --from @v0/owner --key v0/owner.key --key first.key");
    terminal.fails("stake reserve 5 --key v0/owner.key", "Unauthorized");
    terminal.prints("stake reserve 5 --from @v0/owner --key first.key --wait", &["Applied"]);

    terminal.ok("keys set @first @second @third --threshold 2 --from @v0/owner --prepare keys.bin");
    terminal.save("keys.hex", &terminal.ok("tx attach keys.bin --key first.key --key second.key --key third.key"));
    terminal.ok("tx submit keys.hex");
    terminal.prints("keys show @v0/owner", &["2 of 3", "@first", "@second", "@third"]);
    let vote = "validator approve-policy --minimum-fee 3 --from @v0/owner";
    terminal.fails(&format!("{vote} --prepare vote.bin"), "--signer");
    terminal.fails(&format!("{vote} --key first.key --key first.key"), "Unauthorized");
    terminal.ok(&format!("{vote} --key third.key --key first.key"));
    terminal.prints("validator show @v0/owner", &["minimum fee 3"]);

    let payment = "--to @holder --amount 4 --from @v0/owner --key second.key --key third.key";
    terminal.ok(&format!("tx send {payment}"));
    let nonce = &terminal.json("account @v0/owner")["nonce"];
    let signed = terminal.ok(&format!("tx sign {payment} --genesis genesis.json --nonce {nonce} --expiry-height 9000"));
    terminal.save("payment.hex", &signed);
    terminal.ok("tx submit payment.hex");
    assert_eq!(terminal.json("account @holder")["balance"], "8");
}
