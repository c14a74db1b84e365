//! Tags, with which a payment's ID travels on the chain (A10). `docs/wire-format.md` specifies them.
//!
//! The ledger keeps a list of tags for each account, and a hash over it, the *head*. A transaction appends its tag only if
//! it names the current head. A signer that has checked the whole list therefore knows that the tag is new.

use bizra_simplex::planted::{Bug, planted};
use ring::digest::{Context, SHA256};

use super::identifier::{Address, lower_hex};

const TAG_DOMAIN: &[u8] = b"bizra/v1/tag\0";
const HEAD_DOMAIN: &[u8] = b"bizra/v1/tags\0";

/// Stands for one payment ID of one account.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Tag(pub [u8; Self::BYTES]);
lower_hex!(Tag);

impl Tag {
    /// Size of a tag.
    pub const BYTES: usize = 16;

    /// The tag of an account's ID. Anybody can confirm a guessed ID with it.
    pub fn of(account: Address, id: &str) -> Self {
        Self(truncated_hash(&[TAG_DOMAIN, &account.0, id.as_bytes()]))
    }
}

/// The hash over an account's whole list of tags. The default is that of the empty list.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
pub struct TagHead(pub [u8; 24]);
lower_hex!(TagHead);

impl TagHead {
    /// The head of the list with one more tag.
    #[must_use]
    pub fn after(self, tag: Tag) -> Self {
        let previous = if planted(Bug::HeadOfLastTag) { Self::default() } else { self };
        Self(truncated_hash(&[HEAD_DOMAIN, &previous.0, &tag.0]))
    }
}

/// A transaction's request to append a tag to an account's list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TagLink {
    /// The account to which the ID belongs. It need not be the sender.
    pub account: Address,
    /// The head of the list that the signer has checked.
    pub previous: TagHead,
    /// The new tag.
    pub tag: Tag,
}

impl TagLink {
    /// The size that a tag adds to a transaction whose account is the sender or acts.
    pub const BYTES: usize = 1 + size_of::<TagHead>() + Tag::BYTES;

    /// The head once the tag is appended.
    pub fn head(self) -> TagHead {
        self.previous.after(self.tag)
    }
}

fn truncated_hash<const BYTES: usize>(parts: &[&[u8]]) -> [u8; BYTES] {
    let mut hash = Context::new(&SHA256);
    for part in parts {
        hash.update(part);
    }

    let mut truncated = [0; BYTES];
    truncated.copy_from_slice(&hash.finish().as_ref()[..BYTES]);
    truncated
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use bizra_simplex::Protocol;
    use bizra_simplex::types::Digest;

    use super::*;
    use crate::{
        AnyAction, AnyTransaction, AssetId, ChainId, Envelope, Instruction, InvalidTransaction, Operation, Terms,
        UnsignedTransaction,
    };

    const SENDER: Address = Address([1; 32]);
    const OTHER: Address = Address([2; 32]);
    /// The position of the number of other parties.
    const OTHERS_OFFSET: usize = 122;

    fn link(account: Address) -> TagLink {
        TagLink { account, previous: TagHead([3; 24]), tag: Tag([4; 16]) }
    }

    fn encode(action: &AnyAction<'_>, link: TagLink) -> Result<Vec<u8>, InvalidTransaction> {
        let terms = Terms { chain: ChainId::new("demo-1").unwrap(), nonce: 0, fee: 1, expiry_height: 9 };
        let unsigned =
            UnsignedTransaction::format_2(SENDER, &terms, &Envelope::new(Digest([5; 32]), [SENDER]), action)?;
        Ok(unsigned.with_tag(link)?.assemble(|_| Some([0; 64])).unwrap().to_vec())
    }

    fn payments_by(parties: &[Address]) -> AnyAction<'static> {
        let pay = |party: &Address| Instruction::Pay { asset: AssetId(1), recipient: OTHER, amount: 5 }.by(*party);
        AnyAction::Atomic { actions: parties.iter().map(pay).collect(), memo: &[] }
    }

    #[test]
    fn every_kind_of_action_keeps_its_tag_and_needs_version_8() {
        let transfer = AnyAction::Transfer { recipient: OTHER, amount: 5, memo: &[] };
        let operation = AnyAction::Operation(Box::new(Operation::DeactivateValidator));
        for (action, account) in [
            (&transfer, SENDER),
            (&transfer, OTHER),
            (&operation, SENDER),
            (&payments_by(&[OTHER]), SENDER),
            (&payments_by(&[Address([6; 32]), OTHER]), OTHER),
        ] {
            let bytes = encode(action, link(account)).unwrap();
            let decoded = AnyTransaction::decode_any(&bytes).unwrap();
            assert_eq!((&decoded.action, decoded.tag()), (action, Some(link(account))));

            let refusal = AnyTransaction::decode_detailed(&bytes, Protocol::V7).unwrap_err();
            assert_eq!(refusal.to_string(), "a tag needs protocol version 8");
        }
        assert_eq!(encode(&transfer, link(SENDER)).unwrap().len(), 269 + TagLink::BYTES);
    }

    #[test]
    fn a_tags_account_counts_as_a_party_and_has_one_encoding() {
        let three_others = payments_by(&[6, 7, 8].map(|byte| Address([byte; 32])));
        assert!(encode(&three_others, link(OTHER)).is_err());
        assert!(encode(&AnyAction::Operation(Box::new(Operation::DeactivateValidator)), link(OTHER)).is_err());

        // The listed party has no action, so it must be the tag's.
        let mut bytes = encode(&payments_by(&[SENDER]), link(OTHER)).unwrap();
        assert_eq!([bytes[OTHERS_OFFSET], bytes[OTHERS_OFFSET + 33]], [129, 1]);
        for index in [0, 2] {
            bytes[OTHERS_OFFSET + 33] = index;
            assert!(AnyTransaction::decode_any(&bytes).is_err(), "party {index}");
        }
    }
}
