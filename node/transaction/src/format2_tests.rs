#![allow(clippy::unwrap_used)]

use ed25519_zebra::{SigningKey, VerificationKeyBytes};

use super::*;
use crate::*;

fn key(seed: u8) -> SigningKey {
    SigningKey::from([seed; 32])
}

fn address(seed: u8) -> Address {
    Address(VerificationKeyBytes::from(&key(seed)).into())
}

fn prepare(action: &AnyAction<'_>, signers: u8) -> Result<UnsignedTransaction, InvalidTransaction> {
    let terms = Terms { chain: ChainId::new("demo-1").unwrap(), nonce: 7, fee: 1, expiry_height: 9 };
    UnsignedTransaction::format_2(
        address(1),
        &terms,
        &Envelope::new(Digest([3; 32]), (1..=signers).map(address)),
        action,
    )
}

fn atomic(actions: impl IntoIterator<Item = PartyAction>) -> AnyAction<'static> {
    AnyAction::Atomic { actions: actions.into_iter().collect(), memo: b"memo" }
}

fn pay(party: u8) -> PartyAction {
    Instruction::Pay { asset: AssetId(1), recipient: address(9), amount: 5 }.by(address(party))
}

fn create(cap: u64) -> PartyAction {
    let (code, powers) = (AssetCode::new("EUR").unwrap(), Powers { freeze: true, ..Powers::default() });
    Instruction::CreateAsset(AssetDefinition { code, decimals: 2, cap, powers, roles: Roles::all(address(2)) })
        .by(address(1))
}

fn every_action() -> AnyAction<'static> {
    let (asset, holder, recipient) = (AssetId(2), address(8), address(9));
    let others = [
        Instruction::Mint { asset, recipient, amount: u64::MAX },
        Instruction::Burn { asset, amount: 1 },
        Instruction::SetHolder { asset, holder, allowed: None, frozen: Some(true) },
        Instruction::Clawback { asset, holder, recipient, amount: 2 },
        Instruction::SetAsset { asset, roles: Roles { minter: Some(holder), ..Roles::all(None) }, paused: Some(false) },
        Instruction::SetKeys(KeyList::new(2, vec![holder, recipient]).unwrap()),
    ];
    atomic([pay(3), create(9)].into_iter().chain(others.map(|one| one.by(address(2)))))
}

#[test]
fn every_transaction_has_one_encoding_and_no_truncated_one_decodes() {
    for action in [every_action(), AnyAction::Operation(Box::new(Operation::ReserveStake { amount: 4 }))] {
        let bytes = prepare(&action, 2).unwrap().sign_all(&[&key(2), &key(1)]).unwrap();
        assert_eq!(AnyTransaction::decode_any(&bytes).unwrap().action, action);
        for place in 0..bytes.len() {
            assert!(AnyTransaction::decode_any(&bytes[..place]).is_err());
            for mask in [1, 2, 3, 128] {
                let mut changed = bytes.to_vec();
                changed[place] ^= mask;
                let Ok(found) = AnyTransaction::decode_any(&changed) else { continue };
                let again = UnsignedTransaction::format_2(
                    found.sender,
                    &found.terms,
                    found.envelope.as_ref().unwrap(),
                    &found.action,
                );
                assert_eq!(again.unwrap().message(), found.signed_message().concat());
                assert!(mask > 1 || !found.has_valid_signatures(), "byte {place} is not signed");
            }
        }
    }
}

#[test]
fn a_payment_that_format_1_could_express_is_a_transfer() {
    let recipient = address(9);
    let transfer = AnyAction::Transfer { recipient, amount: 5, memo: b"memo" };
    let coin = |party| Instruction::Pay { asset: AssetId::COIN, recipient, amount: 5 }.by(address(party));
    assert_eq!(prepare(&transfer, 1).unwrap().decode().unwrap().action, transfer);
    assert_eq!(prepare(&atomic([coin(1)]), 1), prepare(&transfer, 1));

    for (action, signers) in [([coin(1)], 2), ([coin(2)], 1), ([pay(1)], 1)] {
        let action = atomic(action);
        assert_eq!(prepare(&action, signers).unwrap().decode().unwrap().action, action);
    }
    assert_eq!(prepare(&atomic([coin(1), coin(1)]), 1).unwrap().decode().unwrap().action.name(), "Atomic");
}

#[test]
fn the_id_covers_the_signers_but_not_their_signatures() {
    let id = |signers, byte| {
        TransactionId::of(&prepare(&every_action(), signers).unwrap().assemble(|_| Some([byte; 64])).unwrap())
    };
    assert_eq!(id(2, 0), id(2, 1));
    assert_ne!(id(2, 0), id(3, 0));
}

#[test]
fn format_2_is_invalid_before_protocol_version_5() {
    let bytes = prepare(&atomic([pay(1)]), 1).unwrap().sign(&key(1)).unwrap();
    assert!(AnyTransaction::decode_for(&bytes, Protocol::V5).unwrap().has_valid_signatures());
    assert_eq!(AnyTransaction::decode_for(&bytes, Protocol::V4), Err(DecodeError::UnknownVersion(2)));
    assert_eq!(Transaction::decode(&bytes), Err(DecodeError::UnknownVersion(2)));
}

#[test]
fn an_error_names_the_rule_and_the_action() {
    for (action, signers, expected) in [
        (atomic([pay(1), create(SUPPLY_MAX + 1)]), 1, "action 1: the cap"),
        (atomic([]), 1, "1 to 16 actions"),
        (atomic(vec![pay(1); 17]), 1, "1 to 16 actions"),
        (atomic((2..6).map(pay)), 1, "at most 3 parties"),
        (atomic([pay(1)]), 0, "1 to 16 signers"),
        (atomic([pay(1)]), 17, "1 to 16 signers"),
        (atomic(vec![create(1); 16]), 1, "2000 in format 2"),
    ] {
        let message = prepare(&action, signers).unwrap_err().to_string();
        assert!(message.contains(expected), "{message}");
    }
}

#[test]
fn a_key_list_has_distinct_usable_keys_and_counts_each_signer_once() {
    let (one, two) = (address(1), address(2));
    for (threshold, keys) in [
        (0, vec![one]),
        (2, vec![one]),
        (2, vec![one, one]),
        (1, vec![Address([0; 32])]),
        (1, (0..9).map(address).collect()),
    ] {
        assert!(KeyList::new(threshold, keys).is_err());
    }
    let list = KeyList::new(2, vec![one, two]).unwrap();
    assert!(list.accepts(&[two, one]) && !list.accepts(&[one, one, address(3)]));
}

#[test]
fn the_weight_counts_signatures_and_payments() {
    let of = |action, signers| weight(&prepare(&action, signers).unwrap().assemble(|_| Some([0; 64])).unwrap());
    let eight_for_eight = Instruction::SetKeys(KeyList::new(8, (9..17).map(address).collect()).unwrap()).by(address(1));
    assert_eq!(
        [of(atomic([pay(1)]), 1), of(atomic(vec![pay(1); 16]), 1), of(atomic([eight_for_eight]), 16)],
        [1, 4, 17]
    );
}
