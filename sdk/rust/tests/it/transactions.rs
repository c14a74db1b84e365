//! The vectors for addresses, signatures and transactions. Expected results are stated here, not computed.

use bech32::{Bech32, Bech32m, ByteIterExt as _, Fe32, Fe32IterExt as _, Hrp};
use bizra_proto::capacity::Capacity;
use bizra_transaction::{Address, AnyAction, AnyTransaction, ChainId, Terms, TransactionId, UnsignedTransaction};
use curve25519_dalek::constants::EIGHT_TORSION;
use curve25519_dalek::scalar::clamp_integer;
use curve25519_dalek::{EdwardsPoint, Scalar};
use ed25519_zebra::{SigningKey, VerificationKeyBytes};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha512};

use crate::atomic;

pub(crate) fn key(seed: u8) -> SigningKey {
    SigningKey::from([seed; 32])
}

pub(crate) fn address(seed: u8) -> Address {
    Address(VerificationKeyBytes::from(&key(seed)).into())
}

/// Signs with a small-order component in R. ZIP-215 accepts the signature, and OpenSSL rejects it.
pub(crate) fn cofactored_signature(seed: u8, message: &[u8]) -> [u8; 64] {
    let secret = Scalar::from_bytes_mod_order(clamp_integer(Sha512::digest([seed; 32])[..32].try_into().unwrap()));
    let nonce = Scalar::from(12_345_u64);
    let point = (EdwardsPoint::mul_base(&nonce) + EIGHT_TORSION[1]).compress().0;
    let hash = Sha512::new().chain_update(point).chain_update(address(seed).0).chain_update(message).finalize();
    let scalar = nonce + Scalar::from_bytes_mod_order_wide(&hash.into()) * secret;
    [point, scalar.to_bytes()].concat().try_into().unwrap()
}

pub(crate) fn addresses() -> Value {
    let (bytes, hex, text) = (address(1).0, address(1).to_string(), address(1).to_bech32m());
    let valid = [
        ("Bech32m", text.clone()),
        ("uppercase Bech32m", text.to_uppercase()),
        ("surrounding whitespace", format!(" {text}\r\n")),
        ("hex", hex.clone()),
        ("uppercase hex with 0x", format!("0x{}", hex.to_uppercase())),
    ];
    let prefix = Hrp::parse("bizra").unwrap();
    let mut padded: Vec<Fe32> = bytes.into_iter().bytes_to_fes().collect();
    padded[51] += Fe32::P;
    let invalid = [
        ("empty", String::new()),
        ("mixed case", text.replacen('y', "Y", 1)),
        ("one changed character", text.replacen('y', "x", 1)),
        ("truncated", text[..63].to_owned()),
        ("Bech32 checksum", bech32::encode::<Bech32>(prefix, &bytes).unwrap()),
        ("another prefix", bech32::encode::<Bech32m>(Hrp::parse("bizra1x").unwrap(), &bytes).unwrap()),
        ("31 bytes", bech32::encode::<Bech32m>(prefix, &bytes[1..]).unwrap()),
        ("33 bytes", bech32::encode::<Bech32m>(prefix, &[1; 33]).unwrap()),
        ("nonzero padding", padded.into_iter().with_checksum::<Bech32m>(&prefix).chars().collect()),
        ("63 hex digits", hex[1..].to_owned()),
        ("a space in hex", format!("{} {}", &hex[..32], &hex[32..])),
    ];
    json!({
        "valid": valid.map(|(name, form)| json!({"name": name, "text": form, "hex": hex, "bech32m": text})),
        "invalid": invalid.map(|(name, form)| json!({"name": name, "text": form})),
    })
}

pub(crate) fn signatures() -> Value {
    let (message, public) = (b"Zcash", address(1).0);
    let plain = key(1).sign(message).to_bytes();
    let with = |point: [u8; 32], scalar: &[u8]| [&point[..], scalar].concat().try_into().unwrap();
    // The group order, and the identity with y = p + 1.
    let mut order = (-Scalar::ONE).to_bytes();
    order[0] += 1;
    let mut identity = [0xff; 32];
    (identity[0], identity[31]) = (0xee, 0x7f);
    let torsion = EIGHT_TORSION[1].compress().0;
    let cases: [(&str, [u8; 32], [u8; 64], bool); 9] = [
        ("plain", public, plain, true),
        ("R with a small-order component", public, cofactored_signature(1, message), true),
        ("small-order key and R", torsion, with(torsion, &[0; 32]), true),
        ("non-canonical key and R", identity, with(identity, &[0; 32]), true),
        ("S equal to the group order", torsion, with(torsion, &order), false),
        ("another key", address(2).0, plain, false),
        ("another message", public, key(1).sign(b"other").to_bytes(), false),
        ("a key that is not a point", [2; 32], plain, false),
        ("R that is not a point", public, with([2; 32], &plain[32..]), false),
    ];
    json!(cases.map(|(name, key, signature, valid)| json!({
        "name": name, "publicKey": hex::encode(key), "message": hex::encode(message),
        "signature": hex::encode(signature), "valid": valid,
    })))
}

pub(crate) fn transfers() -> Value {
    let longest = "abcdefghijklmnopqrstuvwxyz-01234";
    let cases: [(&str, &str, [u64; 4], &[u8]); 4] = [
        ("ordinary", "demo-1", [7, 1, 100, 5], b"hi"),
        ("smallest", "a", [0, 0, 1, 0], b""),
        ("above 2^53, with a UTF-8 memo", "demo-1", [(1 << 53) + 1; 4], "Größe 🎉".as_bytes()),
        ("largest", longest, [u64::MAX; 4], &[0xff; 512]),
    ];
    json!(cases.map(|(name, chain, [nonce, fee, expiry_height, amount], memo)| {
        let terms = Terms { chain: ChainId::new(chain).unwrap(), nonce, fee, expiry_height };
        let action = AnyAction::Transfer { recipient: address(2), amount, memo };
        let unsigned = UnsignedTransaction::new(address(1), &terms, &action).unwrap();
        let signed = unsigned.sign(&key(1)).unwrap();
        json!({
            "name": name, "secretKey": hex::encode([1; 32]), "chainId": chain, "nonce": nonce.to_string(),
            "fee": fee.to_string(), "expiryHeight": expiry_height.to_string(), "recipient": address(2).to_string(),
            "amount": amount.to_string(), "memo": hex::encode(memo), "message": hex::encode(unsigned.message()),
            "transaction": hex::encode(&signed), "id": TransactionId::of(&signed).to_string(),
        })
    }))
}

pub(crate) fn transactions() -> Value {
    let released = include_str!("../../../../node/transaction/src/golden/transactions.txt").lines();
    let mut all: Vec<Vec<u8>> = released.map(|line| hex::decode(line).unwrap()).collect();
    let terms = AnyTransaction::decode_any(&all[0]).unwrap().terms;
    for ballot in [
        bizra_transaction::Ballot::ApproveValidator { owner: address(2), power_max: 3 },
        bizra_transaction::Ballot::UpdatePolicy(bizra_proto::policy::Policy::default()),
    ] {
        all.push(terms.sign_ballot(&ballot, &key(1)).unwrap().to_vec());
    }
    for bytes in all.clone() {
        all.push(atomic::in_format_2(&AnyTransaction::decode_any(&bytes).unwrap().action));
    }
    let policy_votes = all.iter().filter_map(|bytes| {
        let message = AnyTransaction::decode_any(bytes).unwrap().signed_message().concat();
        UnsignedTransaction::from_message(&message).unwrap()?.with_capacity(Some(Capacity::DEFAULT)).ok()
    });
    let keys = [1, 2, 3].map(key);
    let with_capacity: Vec<_> = policy_votes.map(|vote| vote.sign_all(&keys.each_ref()).unwrap().to_vec()).collect();
    all.extend(with_capacity);
    let valid = all.iter().map(|bytes| {
        let AnyTransaction { sender, terms, action, capacity, envelope, .. } = AnyTransaction::decode_any(bytes).unwrap();
        let capacity = capacity.map_or("", |_| " with a capacity");
        let name = format!("{}{capacity}{}", action.name(), envelope.map_or("", |_| " in format 2"));
        json!({
            "name": name, "transaction": hex::encode(bytes), "id": TransactionId::of(bytes).to_string(),
            "kind": action.name(), "chainId": terms.chain.to_string(), "sender": sender.to_string(),
            "nonce": terms.nonce.to_string(), "fee": terms.fee.to_string(), "expiryHeight": terms.expiry_height.to_string(),
        })
    });
    let with = |offset: usize, byte: u8| {
        let mut bytes = all[0].clone();
        bytes[offset] = byte;
        bytes
    };
    let invalid = [
        ("empty", Vec::new(), "Truncated"),
        ("one byte short", all[0][..all[0].len() - 1].to_vec(), "Truncated"),
        ("one byte more", [&all[0][..], &[0]].concat(), "TrailingBytes"),
        ("709 bytes", vec![1; 709], "TooLarge"),
        ("version 0", with(0, 0), "UnknownVersion"),
        ("kind 0", with(1, 0), "UnknownKind"),
        ("kind 13 in format 1", with(1, 13), "UnknownKind"),
        ("kind 200", with(1, 200), "UnknownKind"),
        ("an uppercase chain ID", with(2, b'D'), "MalformedChainId"),
        ("text in the chain ID's padding", with(33, b'x'), "MalformedChainId"),
        ("expiry height 0", with(89, 0), "ZeroExpiryHeight"),
        ("a memo length of 514", with(130, 2), "MemoTooLong"),
        ("a memo length that is too high", with(131, 3), "Truncated"),
        ("a memo length that is too low", with(131, 1), "TrailingBytes"),
    ];
    let invalid = invalid.into_iter().chain(atomic::invalid()).chain(crate::tags::invalid());
    json!({
        "valid": valid.collect::<Vec<_>>(),
        "invalid": invalid.map(|(name, bytes, reason)| json!({"name": name, "transaction": hex::encode(bytes), "reason": reason})).collect::<Vec<_>>(),
    })
}
