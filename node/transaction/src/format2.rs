//! Transaction format 2: several actions, parties and signatures. `docs/wire-format.md` specifies it.
//!
//! It begins like format 1, with the number of signers in place of the kind. This module handles what follows the
//! expiry height.

use std::ops::RangeInclusive;

use bizra_proto::capacity::Capacity;
use bizra_simplex::Protocol;
use bizra_simplex::types::Digest;

use super::action::AnyAction;
use super::asset::AssetId;
use super::ballot::write_capacity;
use super::codec::{Body, SIGNATURE_BYTES, read_memo, take, write_memo};
use super::identifier::Address;
use super::instruction::{Instruction, PartyAction};
use super::invalid::{InvalidTransaction, require};
use super::keys::{KEY_BYTES, read_keys, write_keys};
use super::tag::{Tag, TagHead, TagLink};

pub(crate) const VERSION: u8 = 2;
pub(crate) const SIGNATURE_DOMAIN: &[u8] = b"bizra/v2/transaction\0";

/// Maximum size of a transaction in format 2. Its hex form fits into a request of 4 KiB.
pub const FORMAT_2_MAX_BYTES: usize = 2_000;

/// The most actions in a transaction.
pub const ACTIONS_MAX: usize = 16;

/// The most parties in a transaction, including the sender.
pub const PARTIES_MAX: usize = 4;

/// The most signers of a transaction: enough to replace eight keys with eight others.
pub const SIGNERS_MAX: usize = 16;

/// The kinds of validator owners' operations and votes, whose bodies are those of format 1.
const OWNER_KINDS: RangeInclusive<u8> = 2..=12;

/// The sender's index among the parties.
const SENDER_INDEX: u8 = 0;

/// Added to the number of other parties if a tag follows their addresses.
const HAS_TAG: u8 = 128;

/// The bytes, apart from keys and signatures, that weigh as much as a plain transfer.
const BYTES_PER_WEIGHT: usize = 256;

/// The fields that only format 2 has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Envelope {
    /// The hash of the chain's genesis file. No other chain accepts the transaction, even with the same chain ID.
    pub genesis_hash: Digest,
    /// The keys that sign, distinct and in ascending order. All of them must sign.
    pub signers: Vec<Address>,
    /// The tag that the transaction appends, from protocol version 8.
    pub tag: Option<TagLink>,
}

impl Envelope {
    /// Accepts the signers in any order, and removes duplicates.
    pub fn new(genesis_hash: Digest, signers: impl IntoIterator<Item = Address>) -> Self {
        let signers: std::collections::BTreeSet<_> = signers.into_iter().collect();
        Self { genesis_hash, signers: signers.into_iter().collect(), tag: None }
    }
}

/// Returns the bytes before the signatures, or `None` if `encoded` is not in format 2.
pub(crate) fn without_signatures(encoded: &[u8]) -> Option<&[u8]> {
    let [VERSION, signers, ..] = *encoded else { return None };
    let length = encoded.len().checked_sub(usize::from(signers) * SIGNATURE_BYTES)?;
    encoded.get(..length)
}

/// The number of plain transfers that an encoded transaction counts as in a node's limits. In format 2, each signature
/// counts as one, and so does each 256 bytes of the rest, which is five or six payments. The bytes need not be valid.
pub fn weight(encoded: &[u8]) -> usize {
    let [VERSION, signers, ..] = *encoded else { return 1 };
    let signers = usize::from(signers).clamp(1, SIGNERS_MAX);
    let signer_bytes = signers * (KEY_BYTES + SIGNATURE_BYTES);
    let other_bytes = encoded.len().min(FORMAT_2_MAX_BYTES).saturating_sub(signer_bytes);
    signers + other_bytes / BYTES_PER_WEIGHT
}

/// The sender, the other parties in the order of their first action, and the tag's account if it has no action.
fn parties_of(sender: Address, actions: &[PartyAction], tag: Option<TagLink>) -> Vec<Address> {
    let mut parties = vec![sender];
    for party in actions.iter().map(|action| action.party).chain(tag.map(|link| link.account)) {
        if !parties.contains(&party) {
            parties.push(party);
        }
    }
    parties
}

fn index_of(party: Address, parties: &[Address]) -> u8 {
    parties.iter().take_while(|other| **other != party).count() as u8
}

fn check_counts(signers: usize, parties: usize, actions: usize) -> Result<(), InvalidTransaction> {
    require((1..=SIGNERS_MAX).contains(&signers), "a transaction must have 1 to 16 signers")?;
    require(parties <= PARTIES_MAX, "a transaction can have at most 3 parties besides its sender")?;
    require((1..=ACTIONS_MAX).contains(&actions), "a transaction must have 1 to 16 actions")
}

/// Writes everything between the expiry height and the signatures. A transfer becomes one payment of the coin.
pub(crate) fn write(
    sender: Address,
    envelope: &Envelope,
    action: &AnyAction<'_>,
    capacity: Option<Capacity>,
    buffer: &mut Vec<u8>,
) -> Result<(), InvalidTransaction> {
    buffer.extend_from_slice(&envelope.genesis_hash.0);

    match *action {
        AnyAction::Transfer { recipient, amount, .. } => {
            let payment = Instruction::Pay { asset: AssetId::COIN, recipient, amount }.by(sender);
            write_actions(sender, envelope, &[payment], buffer)?;
        }
        AnyAction::Atomic { ref actions, .. } => write_actions(sender, envelope, actions, buffer)?,
        AnyAction::Operation(_) | AnyAction::Ballot(_) => {
            check_counts(envelope.signers.len(), 1, 1)?;
            let is_senders_tag = envelope.tag.is_none_or(|link| link.account == sender);
            require(is_senders_tag, "the tag of a validator owner's operation or vote must be the sender's")?;

            write_parties(&[sender], envelope.tag, buffer);
            buffer.extend_from_slice(&[1, action.kind()?, SENDER_INDEX]);
            action.write(buffer)?;
            write_capacity(capacity, buffer);
        }
    }

    write_memo(action.memo(), buffer)?;
    write_keys(&envelope.signers, buffer);
    Ok(())
}

/// Writes the parties after the first, which is the sender, and the tag.
fn write_parties(parties: &[Address], tag: Option<TagLink>, buffer: &mut Vec<u8>) {
    let others = &parties[1..];
    buffer.push(others.len() as u8 + tag.map_or(0, |_| HAS_TAG));
    buffer.extend(others.iter().flat_map(|party| party.0));

    if let Some(TagLink { account, previous, tag }) = tag {
        buffer.push(index_of(account, parties));
        buffer.extend_from_slice(&previous.0);
        buffer.extend_from_slice(&tag.0);
    }
}

fn write_actions(
    sender: Address,
    envelope: &Envelope,
    actions: &[PartyAction],
    buffer: &mut Vec<u8>,
) -> Result<(), InvalidTransaction> {
    let parties = parties_of(sender, actions, envelope.tag);
    check_counts(envelope.signers.len(), parties.len(), actions.len())?;
    write_parties(&parties, envelope.tag, buffer);

    buffer.push(actions.len() as u8);
    for PartyAction { party, instruction } in actions {
        buffer.extend_from_slice(&[instruction.kind(), index_of(*party, &parties)]);
        instruction.write(buffer);
    }
    Ok(())
}

/// Reads what [`write`] writes.
pub(crate) fn read<'a>(
    sender: Address,
    signers: u8,
    protocol: Protocol,
    rest: &mut &'a [u8],
) -> Result<Body<'a>, InvalidTransaction> {
    let genesis_hash = Digest(take(rest)?);
    let [others_and_flag] = take(rest)?;
    let others = others_and_flag & !HAS_TAG;
    let mut parties = vec![sender];
    for _ in 0..others {
        parties.push(Address(take(rest)?));
    }
    let tag = (others_and_flag >= HAS_TAG).then(|| read_tag(&parties, protocol, rest)).transpose()?;
    let [count] = take(rest)?;
    check_counts(signers.into(), parties.len(), count.into())?;

    let is_single_action = others == 0 && count == 1;
    let (action, capacity) = if is_single_action
        && let [kind, SENDER_INDEX, body @ ..] = *rest
        && OWNER_KINDS.contains(kind)
    {
        *rest = body;
        let decoded = AnyAction::read(*kind, protocol, rest).map_err(|error| error.in_action(0))?;
        require(read_memo(rest)?.is_empty(), "a validator owner's operation or vote cannot have a memo")?;
        decoded
    } else {
        let mut actions = Vec::with_capacity(count.into());
        for index in 0..count {
            actions.push(read_action(&parties, rest).map_err(|error| error.in_action(index))?);
        }
        require(
            others == 0 || parties == parties_of(sender, &actions, tag),
            "the other parties must be distinct, exclude the sender, and be listed in the order of their first action",
        )?;
        (AnyAction::Atomic { actions, memo: read_memo(rest)? }, None)
    };

    let envelope = Envelope { genesis_hash, signers: read_keys(signers, rest)?, tag };
    let action = plain_payment(sender, &envelope, &action).unwrap_or(action);
    Ok(Body { action, capacity, envelope: Some(envelope) })
}

/// Returns a transfer if format 1 could express the transaction, so that a payment has one kind in both formats. The
/// ledger's rules give a transfer and this atomic transaction the same result.
fn plain_payment<'a>(sender: Address, envelope: &Envelope, action: &AnyAction<'a>) -> Option<AnyAction<'a>> {
    let AnyAction::Atomic { ref actions, memo } = *action else { return None };
    let [PartyAction { party, instruction: Instruction::Pay { asset, recipient, amount } }] = actions[..] else {
        return None;
    };

    let is_plain = asset == AssetId::COIN && party == sender && envelope.signers == [sender];
    is_plain.then_some(AnyAction::Transfer { recipient, amount, memo })
}

fn read_tag(parties: &[Address], protocol: Protocol, rest: &mut &[u8]) -> Result<TagLink, InvalidTransaction> {
    require(protocol.rules().has_tags(), "a tag needs protocol version 8")?;
    let [party] = take(rest)?;
    let account =
        *parties.get(usize::from(party)).ok_or(InvalidTransaction::breaks("the tag's party is not listed"))?;
    Ok(TagLink { account, previous: TagHead(take(rest)?), tag: Tag(take(rest)?) })
}

fn read_action(parties: &[Address], rest: &mut &[u8]) -> Result<PartyAction, InvalidTransaction> {
    let [kind, party] = take(rest)?;
    require(
        !OWNER_KINDS.contains(&kind),
        "a validator owner's operation or vote must be the only action, and the sender's",
    )?;
    let party = parties.get(usize::from(party)).ok_or(InvalidTransaction::breaks("its party is not listed"))?;
    Ok(Instruction::read(kind, rest)?.by(*party))
}

#[cfg(test)]
#[path = "format2_tests.rs"]
mod tests;
