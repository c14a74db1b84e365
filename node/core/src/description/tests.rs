#![allow(clippy::unwrap_used)]

use bizra_ledger::Asset;
use bizra_transaction::{
    AssetCode, AssetDefinition, AssetId, Ballot, Instruction, KeyList, Operation, Powers, Roles, SUPPLY_MAX,
};

use super::*;

const A: Address = Address([1; 32]);
const B: Address = Address([2; 32]);
const EURO: AssetId = AssetId(1);

fn definition(code: &str, decimals: u8) -> AssetDefinition {
    let code = AssetCode::new(code).unwrap();
    AssetDefinition { code, decimals, cap: SUPPLY_MAX, powers: Powers::default(), roles: Roles::all(A) }
}

/// Assets 1 and 2 have the same code, and the code of asset 3 imitates digits.
fn assets() -> KnownAssets {
    let asset = |issuer, definition| Asset { issuer, definition, supply: 0, paused: false };
    let all = [asset(A, definition("EUR", 2)), asset(B, definition("EUR", 2)), asset(B, definition("000EUR", 0))];
    KnownAssets((1..).map(AssetId).zip(all).collect())
}

/// The only sentence of a transaction by A, with the addresses replaced by their names.
fn sentence(action: &AnyAction<'_>) -> String {
    let [sentence] = Description::new(A, action, None, &assets()).sentences.try_into().unwrap();
    sentence.to_string().replace(&A.to_bech32m(), "A").replace(&B.to_bech32m(), "B")
}

#[test]
fn an_amount_is_grouped_and_cannot_be_mistaken_for_another_asset() {
    for (asset, units, expected) in [
        (0, 1, "1 coin unit"),
        (0, u64::MAX, "18,446,744,073,709,551,615 coin units"),
        (1, 5, "0.05 EUR (asset 1)"),
        (1, 99_999, "999.99 EUR (asset 1)"),
        (1, 100_000, "1,000.00 EUR (asset 1)"),
        (2, 100_000, "1,000.00 EUR (asset 2)"),
        (3, 1, "1 \"000EUR\" (asset 3)"),
        (7, 100_000, "100,000 base units of asset 7"),
    ] {
        assert_eq!(assets().amount(AssetId(asset), units).to_string(), expected);
    }
    assert_eq!(assets().amount(EURO, SUPPLY_MAX).cap_text(), "no cap");
    assert_eq!(assets().amount(EURO, SUPPLY_MAX - 1).cap_text(), "92,233,720,368,547,758.06 EUR");
}

#[test]
fn a_sentence_states_everything_that_its_action_changes() {
    let restricted = AssetDefinition {
        cap: 100_000,
        powers: Powers { freeze: true, pause: true, ..Powers::default() },
        roles: Roles { minter: B, ..Roles::all(A) },
        ..definition("EUR", 2)
    };
    let new_minter = Roles { minter: Some(B), ..Roles::all(None) };
    for (instruction, expected) in [
        (Instruction::Pay { asset: EURO, recipient: B, amount: 2550 }, "A pays 25.50 EUR (asset 1) to B"),
        (Instruction::Mint { asset: EURO, recipient: B, amount: 100 }, "A mints 1.00 EUR (asset 1) for B"),
        (Instruction::Burn { asset: EURO, amount: 100 }, "A burns 1.00 EUR (asset 1)"),
        (
            Instruction::Clawback { asset: EURO, holder: B, recipient: A, amount: 100 },
            "A claws back 1.00 EUR (asset 1) from B to A",
        ),
        (Instruction::CreateAsset(definition("EUR", 2)), "A creates the asset EUR with 2 decimals and no cap"),
        (
            Instruction::CreateAsset(restricted),
            "A creates the asset EUR with 2 decimals, a cap of 1,000.00 EUR, powers over holders (freeze, pause) and \
             the minter B",
        ),
        (
            Instruction::SetHolder { asset: EURO, holder: B, allowed: Some(false), frozen: Some(true) },
            "A disallows and freezes B for EUR (asset 1)",
        ),
        (
            Instruction::SetAsset { asset: EURO, roles: new_minter, paused: Some(false) },
            "A resumes EUR (asset 1) and makes B the minter of EUR (asset 1)",
        ),
        (Instruction::SetKeys(KeyList::initial(B)), "A replaces its keys, so that 1 of 1 must sign: B"),
    ] {
        assert_eq!(sentence(&AnyAction::Atomic { actions: vec![instruction.by(A)], memo: b"" }), expected);
    }

    let transfer = AnyAction::Transfer { recipient: B, amount: 1000, memo: b"" };
    assert_eq!(sentence(&transfer), "A pays 1,000 coin units to B");
    let stake = AnyAction::Operation(Box::new(Operation::ReserveStake { amount: 5 }));
    assert_eq!(sentence(&stake), "A stakes 5 coin units");
    let removal = AnyAction::Ballot(Ballot::ApproveValidator { owner: B, power_max: 0 });
    assert_eq!(sentence(&removal), "A votes to remove the validator of B");
}

#[test]
fn a_sender_without_an_action_is_the_sponsor() {
    let action = AnyAction::Atomic { actions: vec![Instruction::Burn { asset: EURO, amount: 1 }.by(A)], memo: b"" };
    assert_eq!(Description::new(B, &action, None, &assets()).sponsor, Some(B));
    assert_eq!(Description::new(A, &action, None, &assets()).sponsor, None);
}

#[test]
fn the_cost_includes_the_entry_charge() {
    assert_eq!(Cost::applied(2, 10).sentence().to_string(), "10 coin units (fee 2, entry charge 8)");
    assert_eq!(Cost::applied(2, 2).sentence().to_string(), "2 coin units");
}

#[test]
fn hostile_text_is_escaped_and_ordinary_text_is_kept() {
    for (text, expected) in [
        ("a\nb\r\x1b[2J\u{9b}", r"a\nb\r\u{1b}[2J\u{9b}"),
        ("\u{202e}\u{2066}\u{200f}\u{61c}", r"\u{202e}\u{2066}\u{200f}\u{61c}"),
        ("\u{200b}\u{2028}\u{feff}\u{3164}", r"\u{200b}\u{2028}\u{feff}\u{3164}"),
        ("\u{115f}\u{1160}\u{2800}\u{ffa0}", r"\u{115f}\u{1160}\u{2800}\u{ffa0}"),
        ("\u{308}a", r"\u{308}a"),
        (r"\n \'", r"\\n \\'"),
    ] {
        assert_eq!(escape(text), expected);
    }
    for text in ["O'Brien \"17\"", "Mu\u{308}ller, 請求書", "فاتورة 17", "ใบแจ้งหนี้", "भुगतान"]
    {
        assert_eq!(escape(text), text);
    }
    assert_eq!(reference(b"\x1b\xff").unwrap(), r"\x1bff");
    assert_eq!(reference(br"\x1bff").unwrap(), r"\\x1bff");
    assert_eq!(reference(b""), None);
}
