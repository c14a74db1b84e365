//! The decoders of protocol version 5. Every encoding must be canonical, because IDs and commitments hash the bytes.

use bizra_ledger::{Account, Asset, Holding};
use bizra_simplex::Protocol;
use bizra_transaction::{AnyTransaction, KeyList, TransactionId, UnsignedTransaction};

/// Encodes a decoded transaction again from its fields.
fn encode(transaction: &AnyTransaction<'_>) -> UnsignedTransaction {
    let AnyTransaction { sender, terms, action, capacity, envelope, .. } = transaction;
    let unsigned = match envelope {
        Some(envelope) => UnsignedTransaction::format_2(*sender, terms, envelope, action),
        None => UnsignedTransaction::new(*sender, terms, action).map_err(Into::into),
    };
    unsigned.and_then(|unsigned| unsigned.with_capacity(*capacity)).expect("a decoded transaction can be encoded")
}

/// Signed transactions. Format 2 is invalid before version 5, and its ID does not depend on the signatures.
pub(crate) fn format_2(data: &[u8]) {
    let id = TransactionId::of(data);
    let Ok(transaction) = AnyTransaction::decode_any(data) else { return };
    let unsigned = encode(&transaction);
    assert_eq!(unsigned.message(), transaction.signed_message().concat(), "the signed and verified messages differ");
    let mut signatures = transaction.signatures().map(|(_, signature)| signature);
    assert_eq!(unsigned.assemble(|_| signatures.next()).as_deref(), Ok(data), "two encodings of one transaction");
    if transaction.envelope.is_some() {
        assert!(AnyTransaction::decode_for(data, Protocol::V4).is_err(), "format 2 is valid in version 4");
        let signed_again = unsigned.assemble(|_| Some([0xa5; 64])).map(|bytes| TransactionId::of(&bytes));
        assert_eq!(signed_again, Ok(id), "a signer can change the ID");
    }
}

/// The message that an external signer receives. The fields that it displays must determine the bytes that it signs.
pub(crate) fn unsigned_message(data: &[u8]) {
    if let Ok(Some(unsigned)) = UnsignedTransaction::from_message(data) {
        assert_eq!(unsigned.message(), data, "reading changed the message");
        let transaction = unsigned.decode().expect("an accepted message can be decoded");
        assert_eq!(encode(&transaction), unsigned, "two encodings of one message");
    }
}

/// An account's keys. Exactly the threshold of distinct keys is enough.
pub(crate) fn key_list(data: &[u8]) {
    if let Some(list) = KeyList::decode(data) {
        assert_eq!(list.encode(), data, "two encodings of one key list");
        let enough = &list.keys()[..list.threshold().into()];
        assert!(list.accepts(enough), "the threshold cannot be reached");
        assert!(!list.accepts(&enough[1..].repeat(2)), "a repeated signer counts twice");
    }
}

/// Stored assets, holdings and accounts, which a node receives in snapshots.
pub(crate) fn asset_entry(data: &[u8]) {
    if let Ok(asset) = Asset::decode(data) {
        assert_eq!(asset.encode(), data, "two encodings of one asset");
        let code = asset.definition.code.as_str();
        assert!(!code.is_empty() && code.bytes().all(|byte| byte.is_ascii_alphanumeric()), "an unsafe asset code");
    }
    if let Ok(holding) = Holding::decode(data) {
        assert_eq!(holding.encode(), data, "two encodings of one holding");
    }
    if let Ok(account) = Account::decode(data) {
        assert_eq!(account.encode(), data, "two encodings of one account");
    }
}
