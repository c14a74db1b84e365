//! The vectors for a signer's default fee. Expected results are stated here, not computed.

use bizra_client::{SigningRules, action_from_json};
use bizra_transaction::AnyAction;
use serde_json::{Value, json};

use crate::atomic::{account, create, pay, set_keys};
use crate::transactions::address;

/// A transaction of account 1, and the fee that it is signed with.
struct Case {
    name: &'static str,
    rules: SigningRules,
    actions: Vec<Value>,
    fee: u64,
    /// The part of the fee that the balance must cover.
    reserved: u64,
}

fn rules(protocol_version: u32, minimum_fee: u64, entry_price: u64) -> SigningRules {
    SigningRules { protocol_version, minimum_fee, entry_price: entry_price.try_into().unwrap() }
}

fn cases() -> Vec<Case> {
    let [one, two, three] = [1, 2, 3].map(account);
    let coin = pay(1, 0, 2, 5);
    let mint = json!({"kind": "Mint", "party": one, "asset": 1, "recipient": two, "amount": "5"});
    let burn = json!({"kind": "Burn", "party": one, "asset": 1, "amount": "5"});
    let freeze = json!({"kind": "SetHolder", "party": one, "asset": 1, "holder": two, "frozen": true});
    let claw = json!({"kind": "Clawback", "party": one, "asset": 1, "holder": two, "recipient": three, "amount": "5"});
    let pause = json!({"kind": "SetAsset", "party": one, "asset": 1, "roles": {}, "paused": true});

    let case = |name, rules, actions, fee, reserved| Case { name, rules, actions, fee, reserved };
    let priced = rules(8, 2, 101);
    vec![
        case("before version 8", rules(7, 2, 101), vec![coin.clone(); 3], 2, 2),
        case("the defaults", rules(8, 1, 1), vec![coin.clone()], 1, 1),
        case("a free chain, on which a payment may empty its account", rules(8, 0, 1), vec![coin.clone()], 1, 0),
        case("an asset on a free chain", rules(8, 0, 1), vec![pay(1, 1, 2, 5)], 0, 0),
        case("the coin", priced, vec![coin.clone()], 102, 2),
        case("a later version", rules(99, 2, 101), vec![coin.clone()], 102, 2),
        case("more emptied accounts than the minimum", priced, vec![coin.clone(); 3], 303, 2),
        case("payments that move nothing", priced, vec![pay(1, 0, 2, 0), pay(1, 0, 1, 5), pay(2, 1, 2, 5)], 2, 2),
        case("a sponsored payment to the sponsor", priced, vec![pay(2, 0, 1, 5)], 102, 2),
        case("new holdings", priced, vec![pay(1, 1, 2, 5), mint, freeze, claw], 402, 2),
        case("no entries", priced, vec![burn, pause], 2, 2),
        case("a new asset", priced, vec![create("EUR", 2, 9, [false; 4])], 802, 2),
        case("a key list and its account", priced, vec![set_keys(1, 2..=2)], 902, 2),
        case("a sum above 2^64", rules(8, 2, u64::MAX), vec![coin; 2], u64::MAX, 2),
    ]
}

/// The key `fees`.
pub(crate) fn fees() -> Value {
    let vector = |Case { name, rules, actions, fee, reserved }| {
        json!({
            "name": name, "protocolVersion": rules.protocol_version, "minimumFee": rules.minimum_fee.to_string(),
            "entryPrice": rules.entry_price.to_string(), "actions": actions, "fee": fee.to_string(),
            "reserved": reserved.to_string(),
        })
    };
    cases().into_iter().map(vector).collect()
}

#[test]
fn default_fees_are_as_stated() {
    for Case { name, rules, actions, fee, reserved } in cases() {
        let actions = actions.iter().map(|action| action_from_json(action, address(1)).unwrap()).collect();
        assert_eq!(rules.default_fee(address(1), &AnyAction::Atomic { actions, memo: &[] }), fee, "{name}");
        assert_eq!(rules.reserved_fee(fee), reserved, "{name}");
    }
}

#[test]
fn all_of_a_fee_is_reserved_before_version_8() {
    assert_eq!(rules(7, 2, 1).reserved_fee(9), 9);
}
