//! Reads the vectors as another implementation would.

use bizra_client::{OfflineReceipt, ReceiptError, Validators, VerifiedReceipt};
use bizra_ledger::Failure;
use bizra_simplex::types::Signature;
use bizra_transaction::{Address, AnyTransaction, verify};
use serde_json::{Value, json};

use crate::{atomic, receipts, transactions};

const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../vectors.json");

fn vectors() -> Value {
    json!({
        "addresses": transactions::addresses(),
        "signatures": transactions::signatures(),
        "transfers": transactions::transfers(),
        "atomic": atomic::atomic(),
        "tags": crate::tags::tags(),
        "transactions": transactions::transactions(),
        "receipts": receipts::receipts(),
        "retry": crate::retry::retry(),
        "fees": crate::fees::fees(),
        "failures": Failure::ALL.map(Failure::reason).to_vec(),
    })
}

fn cases(pointer: &str) -> Vec<Value> {
    vectors().pointer(pointer).unwrap().as_array().unwrap().clone()
}

fn bytes(value: &Value) -> Vec<u8> {
    hex::decode(value.as_str().unwrap()).unwrap()
}

#[test]
fn the_vector_file_is_current() {
    if std::env::var_os("BIZRA_WRITE_GOLDEN").is_some() {
        std::fs::write(FILE, format!("{:#}\n", vectors())).unwrap();
    }
    let stored: Value = serde_json::from_slice(&std::fs::read(FILE).unwrap()).unwrap();
    assert!(stored == vectors(), "sdk/vectors.json is outdated; run this test with BIZRA_WRITE_GOLDEN=1");
}

#[test]
fn addresses_parse_as_stated() {
    for case in cases("/addresses/valid").into_iter().chain(cases("/addresses/invalid")) {
        let parsed = case["text"].as_str().unwrap().parse::<Address>().ok();
        assert_eq!(json!(parsed.map(|address| address.to_string())), case["hex"], "{case}");
    }
}

#[test]
fn signatures_verify_as_stated() {
    for case in cases("/signatures") {
        let (key, signature) = (bytes(&case["publicKey"]).try_into(), bytes(&case["signature"]).try_into());
        assert_eq!(
            verify(key.unwrap(), Signature(signature.unwrap()), &bytes(&case["message"])),
            case["valid"],
            "{case}"
        );
    }
}

#[test]
fn invalid_transactions_have_the_stated_reasons() {
    for case in cases("/transactions/invalid") {
        assert_eq!(
            AnyTransaction::decode_any(&bytes(&case["transaction"])).unwrap_err().reason(),
            case["reason"],
            "{case}"
        );
    }
}

fn verify_receipt(case: &Value) -> Result<VerifiedReceipt, ReceiptError> {
    let trusted = match case["genesis"].as_str() {
        Some(genesis) => Validators::from_genesis(genesis.as_bytes()),
        None => Validators::parse(&case["validators"].to_string()),
    };
    let links = case["links"].as_array().unwrap().iter().map(|link| link.as_str().unwrap());
    OfflineReceipt::parse(&case["receipt"].to_string())?.verify(&trusted.unwrap(), links)
}

#[test]
fn receipts_verify_as_stated() {
    for case in cases("/receipts/valid") {
        let found = verify_receipt(&case).unwrap_or_else(|error| panic!("{}: {error}", case["name"])).receipt;
        let found = json!([found.id.to_string(), found.height.to_string(), found.index, found.failure]);
        assert_eq!(found, json!([case["id"], case["height"], case["index"], case["failure"]]), "{}", case["name"]);
    }
    for case in cases("/receipts/invalid") {
        assert_eq!(json!(verify_receipt(&case).err().map(|error| error.reason())), case["reason"], "{}", case["name"]);
    }
}
