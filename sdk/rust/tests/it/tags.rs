//! The vectors for tags.

use bizra_simplex::types::Digest;
use bizra_transaction::{AnyTransaction, Tag, TagHead, TagLink, TransactionId, UnsignedTransaction};
use serde_json::{Value, json};

use crate::atomic::{account, signed};
use crate::transactions::{address, key};

const GENESIS_HASH: Digest = Digest([9; 32]);

/// Adds a tag to a case of `atomic`, and returns its message and its signed bytes.
fn with_tag(untagged: &[u8], link: TagLink) -> (Vec<u8>, Vec<u8>) {
    let AnyTransaction { sender, terms, action, envelope, .. } = AnyTransaction::decode_any(untagged).unwrap();
    let unsigned = UnsignedTransaction::format_2(sender, &terms, &envelope.unwrap(), &action).unwrap();
    let unsigned = unsigned.with_tag(link).unwrap();

    let sign = |signer| Some(key((1..=4).find(|seed| address(*seed) == signer)?).sign(unsigned.message()).to_bytes());
    (unsigned.message().to_vec(), unsigned.assemble(sign).unwrap().to_vec())
}

/// The key `tags`.
pub(crate) fn tags() -> Value {
    let cases = [
        ("the first tag", "a plain payment", 1, "order-17", TagHead::default()),
        ("an ID that is not ASCII", "a payment", 1, "Größe 🎉", TagHead([3; 24])),
        ("the tag of a party that acts", "four parties", 2, "a", TagHead([3; 24])),
        ("the tag of a party that does not act", "a swap", 3, "a", TagHead([3; 24])),
    ];
    let vector = |(name, base, seed, id, previous): (&str, &str, u8, &str, TagHead)| {
        let link = TagLink { account: address(seed), previous, tag: Tag::of(address(seed), id) };
        let untagged = signed(base, GENESIS_HASH);
        let (message, transaction) = with_tag(&untagged, link);
        json!({
            "name": name, "account": account(seed), "paymentId": id, "previous": previous.to_string(),
            "tag": link.tag.to_string(), "head": link.head().to_string(), "untagged": hex::encode(untagged),
            "message": hex::encode(message), "transaction": hex::encode(&transaction),
            "id": TransactionId::of(&transaction).to_string(),
        })
    };
    cases.into_iter().map(vector).collect()
}

/// Names, bytes and reasons for `transactions.invalid`.
pub(crate) fn invalid() -> Vec<(&'static str, Vec<u8>, &'static str)> {
    let link = TagLink { account: address(2), previous: TagHead::default(), tag: Tag::default() };
    let (_, tagged) = with_tag(&signed("a payment", GENESIS_HASH), link);

    // The index of the tag's account follows the address of the one other party.
    let with_party = |index: u8| [&tagged[..155], &[index], &tagged[156..]].concat();
    vec![
        ("a tag whose party is not listed", with_party(2), "MalformedBody"),
        ("a party without an action or a tag", with_party(0), "MalformedBody"),
    ]
}
