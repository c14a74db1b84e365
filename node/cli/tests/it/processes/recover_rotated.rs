//! An owner replaces its key with two of three others, and follows `docs/runbooks/owner-keys.md`.

use std::fs;

use bizra_operator::ledger::{Ledger, LedgerNode, OwnerQuery};
use bizra_transaction::{Address, AnyAction, ChainId, Envelope, Instruction, KeyList, Terms, UnsignedTransaction};
use ed25519_zebra::{SigningKey, VerificationKeyBytes};
use tonic::transport::Endpoint;

use super::super::peering::{FIFTH, consortium, edit_peering, start};
use super::super::signers::sign_with_openssl;
use super::{Recovery, key_report, read};
use crate::common::devnet::Devnet;
use crate::common::process::{self, run};
use crate::common::waiting::wait;

fn address(key: &SigningKey) -> Address {
    Address(VerificationKeyBytes::from(key).into())
}

fn key(devnet: &Devnet, name: &str) -> SigningKey {
    bizra_client::parse_secret_key(&fs::read(devnet.path(&format!("{name}.key"))).unwrap()).unwrap()
}

/// Gives owner 3 the keys 11 to 13, and checks that the operator's client reads them.
fn rotate(devnet: &Devnet) {
    let keys = ["account", "owner-3", "owner-11", "owner-12", "owner-13"].map(|name| key(devnet, name));
    let signers = keys.each_ref().map(address);
    let ([sponsor, owner, new @ ..], genesis_hash) = (signers, devnet.genesis().hash);
    let list = KeyList::new(2, new.into()).unwrap();
    let terms = Terms { chain: ChainId::new("devnet").unwrap(), nonce: 0, fee: 1, expiry_height: 10_000 };
    let action = AnyAction::Atomic { actions: vec![Instruction::SetKeys(list.clone()).by(owner)], memo: &[] };
    let unsigned = UnsignedTransaction::format_2(sponsor, &terms, &Envelope::new(genesis_hash, signers), &action);
    let file = devnet.path("rotation.hex");
    fs::write(&file, hex::encode(unsigned.unwrap().sign_all(&keys.each_ref()).unwrap())).unwrap();
    let height = process::json(&["tx", "submit", &file, "--node", &devnet.url(0)])["height"].as_u64().unwrap();
    for node in 0..4 {
        devnet.wait_height(node, height + 1);
    }
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let channel = Endpoint::from_shared(devnet.url(0)).unwrap().connect_lazy();
        let ledger = Ledger::new(vec![LedgerNode { name: "v0".to_owned(), power: 1, total_power: 1, height, channel }]);
        for (owner, keys) in [(owner, Some(list)), (sponsor, None)] {
            let view = ledger.owner(OwnerQuery { owner, transaction: None, candidates: &[] }).await.unwrap();
            assert_eq!((view.keys, view.genesis_hash), (keys, genesis_hash));
        }
    });
}

/// Authorizations of the full node for owner 3: by its first key, and by keys 11 and 12, of which OpenSSL holds one.
fn authorizations(devnet: &Devnet) -> (String, String) {
    let [data, report, genesis, der, message] =
        ["f0", "f0.json", "genesis.json", "12.der", "12.bin"].map(|name| devnet.path(name));
    let volume = devnet.configuration(FIFTH).volume_id;
    let init = ["init-key", "--chain-id", "devnet", "--node-name", "f0", "--data-dir", &data, "--volume-id", &volume];
    fs::write(&report, run(&init).unwrap()).unwrap();
    let [owner, signer] = ["owner-3", "owner-12"].map(|name| address(&key(devnet, name)).to_bech32m());
    let authorize = |more: &[&str]| {
        let terms = ["--genesis", &genesis, "--owner", &owner, "--until", "2200-01-01T00:00:00Z"];
        run(&[&["validator", "authorize-node", &report], &terms[..], more].concat()).unwrap()
    };
    let [old, half] = ["owner-3.key", "owner-11.key"].map(|name| authorize(&["--key", &devnet.path(name)]));
    fs::write(&der, [hex::decode("302e020100300506032b657004220420").unwrap(), vec![12; 32]].concat()).unwrap();
    authorize(&["--signer", &signer, "--prepare", &message]);
    (old, authorize(&["--signer", &signer, "--signature", &sign_with_openssl(&der, &message), "--add-to", &half]))
}

#[test]
fn only_an_owners_current_keys_authorize_a_node_and_sign_a_restart() {
    let mut devnet = consortium(&["--accounts", "10"]);
    for owner in 1..4_u8 {
        let [old, new] = [owner, 10 + owner].map(|number| devnet.path(&format!("owner-{number}.key")));
        for file in [&old, &new] {
            // A copy has the permissions of a key file.
            fs::copy(devnet.path(&format!("v{owner}/owner.key")), file).unwrap();
        }
        fs::write(new, hex::encode([10 + owner; 32])).unwrap();
    }
    let (old, new) = authorizations(&devnet);
    edit_peering(&devnet, FIFTH, |peering| peering.authorization = Some(old));
    devnet.run(FIFTH);
    start(&mut devnet, 4);
    let has_peers = |count| (devnet.count(0, "bizra_network_peers")? == count).then_some(());
    wait("the admission by the first key", || has_peers(4));
    rotate(&devnet);
    wait("the revocation", || has_peers(3));
    edit_peering(&devnet, FIFTH, |peering| peering.authorization = Some(new));
    wait("the admission by the current keys", || has_peers(4));
    (0..5).for_each(|node| devnet.kill(node));

    let recovery = Recovery { devnet: &devnet, genesis: devnet.path("genesis.json") };
    let reports = ["r0.json", "r1.json", "r2.json", "r3.json"];
    for (node, report) in reports.iter().enumerate() {
        run(&["recover", "report", "--config", &devnet.config(node), "--out", &devnet.path(report)]).unwrap();
        key_report(&devnet, node, &[]);
    }
    recovery.draft(&reports, "restart.json", &[]).unwrap();
    let (document, report) = (devnet.path("restart.json"), devnet.path(reports[0]));
    let show = || {
        run(&["recover", "show", "--document", &document, "--genesis", &recovery.genesis, "--report", &report]).unwrap()
    };
    for signer in [1, 2, 3, 11] {
        recovery.sign("restart.json", signer).unwrap();
    }
    assert!(show().contains("the owner of v3, which needs 2 of"), "{}", show());
    assert!(recovery.apply("restart.json", "v0").unwrap_err().contains("power 2 of 4"));
    // A node without the chain pins the document, and rejects it when it executes the block.
    fs::remove_dir_all(devnet.path("f0/database")).unwrap();
    assert!(recovery.apply("restart.json", "f0").unwrap().contains("does not hold its last block"));
    recovery.sign("restart.json", 13).unwrap();
    assert!(show().contains("3 of 4 voting power: enough"), "{}", show());
    (0..4).for_each(|node| drop(recovery.apply("restart.json", &format!("v{node}")).unwrap()));
    (0..5).for_each(|node| devnet.run(node));
    devnet.wait_height(3, read(&document)["height"].as_u64().unwrap() + 1);
    wait("the empty node's rejection", || devnet.log(FIFTH).contains("power 2 of 4").then_some(()));
}
