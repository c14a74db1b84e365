#![allow(clippy::unwrap_used)]

use ed25519_zebra::{SigningKey, VerificationKeyBytes};

use super::*;
use crate::identity::ConsensusKey;
use crate::peering::record::Advertisement;

const CHAIN: Digest = Digest([1; 32]);
const NOW: u64 = 1_000_000;

fn owner(seed: u8) -> SigningKey {
    SigningKey::from([seed; 32])
}

fn address(seed: u8) -> Address {
    Address(VerificationKeyBytes::from(&owner(seed)).into())
}

fn record(key: &ConsensusKey, sequence: u64, authorization: Option<NodeAuthorization>) -> AddressRecord {
    let addresses = vec![format!("host-{sequence}:7101"), "[2001:db8::1]:7101".to_owned()];
    AddressRecord::sign(key, CHAIN, sequence, Advertisement { name: "node".to_owned(), addresses, authorization })
}

/// The record of a new key that the owner has authorized until `expiry`.
fn authorized(by: u8, expiry: u64) -> AddressRecord {
    let key = ConsensusKey::generate().unwrap();
    record(&key, 1, Some(NodeAuthorization::sign(&owner(by), CHAIN, &key.public_key(), expiry)))
}

/// A book that knows owner 1 and these keys.
fn book(keys: &[Key]) -> AddressBook {
    let mut book = AddressBook::new(CHAIN);
    let owners = [(address(1), KeyList::initial(address(1)))].into();
    book.set_admission(AdmissionRules { keys: keys.iter().copied().collect(), owners, is_short_only: false }, NOW);
    book
}

#[test]
fn the_newest_record_of_a_key_wins_and_is_offered_once() {
    let key = ConsensusKey::generate().unwrap();
    let mut book = book(&[key.public_key()]);
    for sequence in [5, 7, 6] {
        book.insert(record(&key, sequence, None), NOW).unwrap();
    }
    assert_eq!(book.since(0), [record(&key, 7, None).bytes]);
    assert_eq!(book.since(book.version()), Vec::<Bytes>::new());
}

#[test]
fn no_changed_byte_or_truncation_of_a_record_is_accepted() {
    let original = authorized(1, NOW + 1);
    assert_eq!(AddressRecord::decode(&original.bytes).as_ref(), Some(&original));
    for at in 0..original.bytes.len() {
        let mut changed = original.bytes.to_vec();
        changed[at] ^= 1;
        for forged in [&changed[..], &original.bytes[..at]].into_iter().filter_map(AddressRecord::decode) {
            assert!(book(&[original.key]).insert(forged, NOW).is_err(), "byte {at}");
        }
    }
    assert!(!original.is_authentic(Digest([2; 32])));
}

#[test]
fn an_unlisted_key_needs_its_own_unexpired_authorization_from_a_known_owner() {
    let (mut book, key) = (book(&[]), ConsensusKey::generate().unwrap());
    let stolen = authorized(1, NOW + 1).advertisement.authorization;
    assert_eq!(book.insert(record(&key, 1, None), NOW), Err(Rejection::NotAuthorized));
    assert_eq!(book.insert(record(&key, 1, stolen), NOW), Err(Rejection::Malformed));
    assert_eq!(book.insert(authorized(2, NOW + 1), NOW), Err(Rejection::NotAuthorized));
    assert_eq!(book.insert(authorized(1, NOW), NOW), Err(Rejection::Expired));
    assert_eq!(book.insert(authorized(1, NOW + 1), NOW), Ok(()));
    assert_eq!(book.records().count(), 1);
    book.set_admission(book.admission.clone(), NOW + 1);
    assert_eq!(book.records().count(), 0);
}

#[test]
fn an_owner_has_two_keys_at_a_time_and_adds_six_in_an_hour() {
    let (mut book, later) = (book(&[]), NOW + 2 * HOUR_SECONDS);
    let records: Vec<AddressRecord> = (0..7).map(|number| authorized(1, later + number)).collect();
    for record in &records[..6] {
        book.insert(record.clone(), NOW).unwrap();
    }
    let kept: BTreeSet<Key> = book.records().map(|record| record.key).collect();
    assert_eq!(kept, [records[4].key, records[5].key].into());
    assert_eq!(book.insert(records[6].clone(), NOW), Err(Rejection::TooManyKeys));
    assert_eq!(book.insert(records[0].clone(), NOW + HOUR_SECONDS), Err(Rejection::TooManyKeys), "it was displaced");
    assert_eq!(book.insert(records[6].clone(), NOW + HOUR_SECONDS), Ok(()));
}

#[test]
fn an_expelled_key_is_dropped() {
    let key = ConsensusKey::generate().unwrap();
    let mut book = book(&[key.public_key()]);
    book.insert(record(&key, 1, None), NOW).unwrap();
    book.set_admission(AdmissionRules::default(), NOW);
    assert_eq!(book.insert(record(&key, 1, None), NOW), Err(Rejection::NotAuthorized));
}

/// The record of a new key that these keys have authorized for owner 1.
fn cosigned(signers: &[u8]) -> AddressRecord {
    let (key, unsigned) = (ConsensusKey::generate().unwrap(), NodeAuthorization::unsigned(address(1), NOW + 1));
    let signed = signers.iter().fold(unsigned, |signed, by| signed.signed_by(&owner(*by), CHAIN, &key.public_key()));
    AddressRecord::decode(&record(&key, 1, Some(signed)).bytes).unwrap()
}

#[test]
fn only_enough_of_an_owners_current_keys_authorize_a_node() {
    let mut book = book(&[]);
    book.insert(cosigned(&[1]), NOW).unwrap();
    assert_eq!(book.insert(cosigned(&[2, 4]), NOW), Err(Rejection::NotAuthorized));
    let owners = [(address(1), KeyList::new(2, [2, 3, 4].map(address).into()).unwrap())].into();
    book.set_admission(AdmissionRules { owners, ..AdmissionRules::default() }, NOW);
    assert_eq!(book.records().count(), 0, "the revoked key's node is dropped");
    for signers in [&[1][..], &[2], &[1, 2], &[2, 5]] {
        assert_eq!(book.insert(cosigned(signers), NOW), Err(Rejection::NotAuthorized), "{signers:?}");
    }
    assert_eq!(book.insert(cosigned(&[2, 4]), NOW), Ok(()));
}

#[test]
fn a_record_that_earlier_releases_cannot_read_is_not_passed_on_before_version_5() {
    let long = cosigned(&[1, 2]);
    let mut book = book(&[long.key]);
    book.set_admission(AdmissionRules { is_short_only: true, ..book.admission.clone() }, NOW);
    assert_eq!(book.insert(long, NOW), Err(Rejection::NotAuthorized));
    assert_eq!(book.insert(cosigned(&[1]), NOW), Ok(()));
}
