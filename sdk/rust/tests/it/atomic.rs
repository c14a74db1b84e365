//! The vectors for transaction format 2. Expected results are stated here, not computed.

use bizra_client::{Atomic, Signer, action_from_json, action_to_json};
use bizra_simplex::types::Digest;
use bizra_transaction::{
    AnyAction, AnyTransaction, ChainId, Envelope, Operation, Terms, TransactionId, UnsignedTransaction,
};
use serde_json::{Value, json};

use crate::transactions::{address, key};

const GENESIS_HASH: Digest = Digest([9; 32]);

/// A transaction of account 1: a name, the actions, the memo, and the seeds of the signers.
type Case = (&'static str, Vec<Value>, &'static [u8], Vec<u8>);

fn terms() -> Terms {
    Terms { chain: ChainId::new("demo-1").unwrap(), nonce: 7, fee: 1, expiry_height: (1 << 53) + 1 }
}

pub(crate) fn account(seed: u8) -> String {
    address(seed).to_string()
}

pub(crate) fn pay(party: u8, asset: u32, recipient: u8, amount: u64) -> Value {
    json!({"kind": "Pay", "party": account(party), "asset": asset, "recipient": account(recipient), "amount": amount.to_string()})
}

pub(crate) fn create(code: &str, decimals: u8, cap: i64, [allowlist, freeze, clawback, pause]: [bool; 4]) -> Value {
    json!({
        "kind": "CreateAsset", "party": account(1), "code": code, "decimals": decimals, "cap": cap.to_string(),
        "powers": {"allowlist": allowlist, "freeze": freeze, "clawback": clawback, "pause": pause},
        "roles": {"administrator": account(1), "minter": account(2), "controller": account(3)},
    })
}

/// The keys are in ascending order, as a decoder returns them.
pub(crate) fn set_keys(threshold: u8, seeds: std::ops::RangeInclusive<u8>) -> Value {
    let keys: std::collections::BTreeSet<_> = seeds.map(account).collect();
    json!({"kind": "SetKeys", "party": account(1), "threshold": threshold, "keys": keys})
}

/// A setting or role that an action leaves unchanged is absent.
fn cases() -> Vec<Case> {
    let [one, two, three] = [1, 2, 3].map(account);
    let assets = vec![
        create("EUR", 2, 1_000_000, [true, true, false, false]),
        create("ABCDEFGHIJ09", 18, i64::MAX, [true, false, true, false]),
        create("X", 0, 1, [false, false, false, true]),
    ];
    let supply = vec![
        json!({"kind": "Mint", "party": two, "asset": 1, "recipient": three, "amount": "9007199254740993"}),
        json!({"kind": "Burn", "party": two, "asset": 1, "amount": "5"}),
    ];
    let holders = vec![
        json!({"kind": "SetHolder", "party": one, "asset": 1, "holder": two, "allowed": true}),
        json!({"kind": "SetHolder", "party": one, "asset": 1, "holder": two, "frozen": false}),
        json!({"kind": "SetHolder", "party": one, "asset": 1, "holder": two, "allowed": false, "frozen": true}),
        json!({"kind": "Clawback", "party": one, "asset": 1, "holder": two, "recipient": three, "amount": "5"}),
    ];
    let settings = vec![
        json!({"kind": "SetAsset", "party": one, "asset": 1, "roles": {}, "paused": true}),
        json!({"kind": "SetAsset", "party": one, "asset": 1, "roles": {"minter": two}}),
        json!({"kind": "SetAsset", "party": one, "asset": 1, "roles": {"administrator": two, "controller": three}, "paused": false}),
    ];
    let ring = vec![pay(4, 1, 2, 1), pay(2, 2, 3, 2), pay(4, 0, 1, 3), pay(3, 3, 1, 4), pay(1, 4, 4, 5)];
    vec![
        ("a payment", vec![pay(1, 1, 2, 5)], b"", vec![1]),
        ("a plain payment", vec![pay(1, 0, 2, 5)], b"hi", vec![1]),
        ("the coin, from another party", vec![pay(2, 0, 3, 5)], b"", vec![1]),
        ("the coin, twice", vec![pay(1, 0, 2, 5), pay(1, 0, 3, 5)], b"", vec![1]),
        ("the coin, with a second signer", vec![pay(1, 0, 2, 5)], b"", vec![1, 5]),
        ("the coin, with a rotated key", vec![pay(1, 0, 2, 5)], "Größe 🎉".as_bytes(), vec![5]),
        ("a swap", vec![pay(1, 1, 2, 500), pay(2, 2, 1, 3)], b"", vec![1, 2]),
        ("four parties", ring, b"hi", vec![1, 2, 3, 4]),
        ("16 payments", (2..18).map(|to| pay(1, u32::MAX, to, u64::MAX)).collect(), &[0xff; 512], vec![1]),
        ("new assets", assets, b"", vec![1]),
        ("a sponsored minter with two keys", supply, b"", vec![1, 6, 7]),
        ("holders", holders, b"", vec![1]),
        ("roles and pausing", settings, b"", vec![1]),
        ("2 of 3 keys", vec![set_keys(2, 2..=4)], b"", vec![1, 2, 3, 4]),
        ("16 signers in 2,000 bytes", vec![set_keys(8, 9..=16)], &[b'm'; 54], (1..=16).collect()),
    ]
}

fn build((_, actions, memo, _): &Case) -> Atomic {
    let actions = actions.iter().map(|action| action_from_json(action, address(1)).unwrap()).collect();
    Atomic { sender: address(1), actions, memo: memo.to_vec() }
}

/// Returns the message and the signed bytes of a transaction of account 1.
pub(crate) fn sign(genesis_hash: Digest, action: &AnyAction<'_>, seeds: &[u8]) -> (Vec<u8>, Vec<u8>) {
    let envelope = Envelope::new(genesis_hash, seeds.iter().copied().map(address));
    let unsigned = UnsignedTransaction::format_2(address(1), &terms(), &envelope, action).unwrap();
    let keys: Vec<_> = seeds.iter().copied().map(key).collect();
    (unsigned.message().to_vec(), unsigned.sign_all(&keys.iter().collect::<Vec<_>>()).unwrap().into())
}

/// Signs the case with this name.
pub(crate) fn signed(name: &str, genesis_hash: Digest) -> Vec<u8> {
    let case = cases().into_iter().find(|case| case.0 == name).unwrap();
    sign(genesis_hash, &build(&case).action(), &case.3).1
}

/// The key `atomic`. `secretKeys` are in any order, and `signers` are in the order of the signatures.
pub(crate) fn atomic() -> Value {
    let Terms { chain, nonce, fee, expiry_height } = terms();
    let vector = |case: Case| {
        let (message, signed) = sign(GENESIS_HASH, &build(&case).action(), &case.3);
        let (name, actions, memo, seeds) = case;
        let kind = if name == "a plain payment" { "Transfer" } else { "Atomic" };
        assert_eq!(AnyTransaction::decode_any(&signed).unwrap().action.name(), kind);
        json!({
            "name": name, "kind": kind, "chainId": chain.to_string(), "genesisHash": GENESIS_HASH.to_string(),
            "sender": account(1),
            "nonce": nonce.to_string(), "fee": fee.to_string(), "expiryHeight": expiry_height.to_string(),
            "actions": actions, "memo": hex::encode(memo),
            "secretKeys": seeds.iter().map(|&seed| hex::encode([seed; 32])).collect::<Vec<_>>(),
            "signers": seeds.into_iter().map(account).collect::<std::collections::BTreeSet<_>>(),
            "message": hex::encode(message), "transaction": hex::encode(&signed),
            "id": TransactionId::of(&signed).to_string(),
        })
    };
    cases().into_iter().map(vector).collect()
}

/// An action of format 1 in format 2, with two signers. A transfer becomes the kind `Atomic`.
pub(crate) fn in_format_2(action: &AnyAction<'_>) -> Vec<u8> {
    sign(GENESIS_HASH, action, &[2, 3]).1
}

/// Names, bytes and reasons for `transactions.invalid`.
pub(crate) fn invalid() -> Vec<(&'static str, Vec<u8>, &'static str)> {
    let names = ["a payment", "a swap", "four parties", "new assets", "holders", "roles and pausing", "2 of 3 keys"];
    let [payment, swap, ring, assets, holders, roles, keys] = names.map(|name| signed(name, GENESIS_HASH));
    let largest = signed("16 signers in 2,000 bytes", GENESIS_HASH);
    let stake = in_format_2(&AnyAction::Operation(Box::new(Operation::ReserveStake { amount: 5 })));
    let with = |bytes: &[u8], offset: usize, new: &[u8]| [&bytes[..offset], new, &bytes[offset + new.len()..]].concat();
    let swapped = |bytes: &[u8], offset: usize, size: usize| {
        let mut bytes = bytes.to_vec();
        bytes[offset..offset + 2 * size].rotate_left(size);
        bytes
    };
    // Byte 122 counts the other parties. Without any, the first action has its kind at 124 and its body at 126.
    let malformed = [
        ("no signer", with(&payment, 1, &[0])),
        ("17 signers", with(&payment, 1, &[17])),
        ("five parties", [&ring[..122], &[4], &ring[123..219], &address(5).0, &ring[219..]].concat()),
        ("no action", with(&payment, 123, &[0])),
        ("17 actions", with(&payment, 123, &[17])),
        ("a party that is not listed", with(&payment, 125, &[1])),
        ("the sender as another party", with(&swap, 123, &address(1).0)),
        ("a party without an action", with(&swap, 203, &[0])),
        ("a repeated party", with(&ring, 155, &address(4).0)),
        ("parties out of order", with(&with(&ring, 221, &[2]), 267, &[1])),
        ("an operation among other actions", with(&swap, 202, &[2])),
        ("an operation with a memo", [&stake[..134], &[0, 1, b'm'], &stake[136..]].concat()),
        ("signature scheme 2", with(&payment, 172, &[2])),
        ("a signer of small order", with(&payment, 173, &[0; 32])),
        ("a repeated signer", with(&swap, 283, &swap[250..283])),
        ("signers out of order", swapped(&swap, 250, 33)),
        ("a lowercase asset code", with(&assets, 126, b"e")),
        ("an empty asset code", with(&assets, 126, &[0; 3])),
        ("text in an asset code's padding", with(&assets, 137, b"X")),
        ("19 decimals", with(&assets, 138, &[19])),
        ("a cap of 0", with(&assets, 139, &[0; 8])),
        ("a cap of 2^63", with(&assets, 139, &(1_u64 << 63).to_be_bytes())),
        ("an unknown power", with(&assets, 147, &[16])),
        ("a setting of 3", with(&holders, 162, &[3])),
        ("a role marker of 2", with(&roles, 130, &[2])),
        ("a threshold of 0", with(&keys, 126, &[0])),
        ("a threshold above the number of keys", with(&keys, 126, &[4])),
        ("no account key", with(&keys, 127, &[0])),
        ("an account key of small order", with(&keys, 129, &[0; 32])),
        ("account keys out of order", swapped(&keys, 128, 33)),
    ];
    let others = [
        ("version 3", with(&payment, 0, &[3]), "UnknownVersion"),
        ("kind 1 in format 2", with(&payment, 124, &[1]), "UnknownKind"),
        ("kind 21 in format 2", with(&payment, 124, &[21]), "UnknownKind"),
        ("a missing signature", swap[..swap.len() - 64].to_vec(), "Truncated"),
        ("one signature too many", [&swap[..], &[0; 64]].concat(), "TrailingBytes"),
        ("2,001 bytes", [&largest[..], &[0]].concat(), "TooLarge"),
        ("a memo length of 513 in format 2", with(&payment, 170, &[2, 1]), "MemoTooLong"),
        ("expiry height 0 in format 2", with(&payment, 82, &[0; 8]), "ZeroExpiryHeight"),
    ];
    malformed.into_iter().map(|(name, bytes)| (name, bytes, "MalformedBody")).chain(others).collect()
}

#[tokio::test]
async fn asynchronous_signers_reproduce_the_vectors_and_a_wrong_one_is_named() {
    for case in cases() {
        let mut signers: Vec<_> = case.3.iter().rev().map(|&seed| Signer::from(key(seed))).collect();
        let envelope = Envelope::new(GENESIS_HASH, signers.iter().map(Signer::address));
        let unsigned = UnsignedTransaction::format_2(address(1), &terms(), &envelope, &build(&case).action()).unwrap();
        assert_eq!(Signer::sign_all(&signers, &unsigned).await.unwrap(), signed(case.0, GENESIS_HASH));

        let wrong = signers[0].address();
        signers[0] = Signer::new(wrong, |message| async move { Ok(key(99).sign(&message).to_bytes()) });
        for signers in [&signers[..], &signers[1..]] {
            assert!(Signer::sign_all(signers, &unsigned).await.unwrap_err().to_string().contains(&wrong.to_bech32m()));
        }
    }
}

#[test]
fn the_json_form_of_an_action_omits_nothing() {
    for action in cases().iter().flat_map(|case| build(case).actions) {
        assert_eq!(action_from_json(&action_to_json(&action), address(99)), Ok(action));
    }
}

#[test]
fn an_invalid_field_of_an_action_is_named() {
    let (payment, asset) = (pay(1, 1, 2, 5), create("EUR", 2, 5, [false; 4]));
    for (action, field, value) in [
        (&payment, "amount", json!(1.5)),
        (&payment, "amount", json!("-1")),
        (&payment, "amount", json!(1_u64 << 53)),
        (&payment, "asset", json!("EUR")),
        (&payment, "asset", json!(1_u64 << 32)),
        (&payment, "asset", Value::Null),
        (&payment, "party", Value::Null),
        (&payment, "recipient", json!("bizra1")),
        (&payment, "from", json!(account(2))),
        (&payment, "kind", json!("Transfer")),
        (&asset, "code", json!("eur")),
        (&asset, "powers", json!({"freez": true})),
        (&asset, "roles", json!([])),
    ] {
        let mut action = action.clone();
        action[field] = value;
        let error = action_from_json(&action, address(1)).unwrap_err();
        assert!(error.contains(field), "{error}");
    }
}
