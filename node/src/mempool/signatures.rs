//! Batch verification of Ed25519 signatures under ZIP-215 rules. Batch and single verification always agree, so no two
//! validators can disagree on a batch.
//!
//! The equation is that of ZIP-215 and `ed25519-zebra`: for random 128-bit z, `8·(Σ z·R + Σ (z·k)·A − (Σ z·s)·B) = 0`,
//! where R and A are decompressed leniently (non-canonical encodings are accepted), s is canonical, and the cofactor is
//! cleared. It is implemented here because `ed25519-zebra` decompresses every key of every batch, and caching the keys
//! of recent senders saves a quarter of the work. The field and group arithmetic comes from `curve25519-dalek`, which
//! zebra also uses. Single signatures, such as those of a failed batch, are verified by zebra itself.

use std::collections::hash_map::Entry;
use std::sync::Arc;

use ahash::{HashMap, HashMapExt as _};
use bizra_transaction::{Address, Debit, Transaction};
use curve25519_dalek::constants::ED25519_BASEPOINT_POINT;
use curve25519_dalek::edwards::{CompressedEdwardsY, EdwardsPoint};
use curve25519_dalek::scalar::Scalar;
use curve25519_dalek::traits::{IsIdentity as _, VartimeMultiscalarMul as _};
use ed25519_zebra::{Signature, VerificationKey};
use sha2::{Digest as _, Sha512};

use super::key_cache::KeyCache;
use crate::parallel;

/// Maximum signatures per equation. Only a backlog produces this many, and larger sets gain little.
pub(super) const SIGNATURES_AT_ONCE_MAX: usize = 4_096;

/// Minimum signatures in the equation of one core. Smaller equations cost much more per signature.
const SIGNATURES_PER_CORE_MIN: usize = 256;

/// A failed set is split into pieces of this size before signatures are verified individually. This limits the cost of
/// an invalid signature to a few times that of a valid one.
const PIECE: usize = 32;

/// A signature with its key and its message.
#[derive(Clone, Debug)]
pub(super) struct Item<'a> {
    /// The position of its transaction in the round or the payload.
    pub(super) place: usize,
    sender: [u8; 32],
    signature: [u8; 64],
    message: [&'a [u8]; 2],
}

impl<'a> Item<'a> {
    /// Prepares every signature of the transaction at `place`.
    pub(super) fn all<A: Debit>(transaction: &Transaction<'a, A>, place: usize) -> impl Iterator<Item = Self> {
        let message = transaction.signed_message();
        transaction.signatures().map(move |(Address(sender), signature)| Self { place, sender, signature, message })
    }

    /// k = SHA-512(R ‖ A ‖ message) mod ℓ.
    fn challenge(&self) -> Scalar {
        let hash = Sha512::new_with_prefix(commitment(&self.signature)).chain_update(self.sender);
        Scalar::from_hash(self.message.iter().fold(hash, Sha512::chain_update))
    }
}

/// R: the first half of the signature.
fn commitment(signature: &[u8; 64]) -> [u8; 32] {
    std::array::from_fn(|index| signature[index])
}

/// s: the second half of the signature, if it is canonical.
fn response(signature: &[u8; 64]) -> Option<Scalar> {
    Scalar::from_canonical_bytes(std::array::from_fn(|index| signature[32 + index])).into()
}

/// Verifies signatures with the help of a cache of keys.
#[derive(Default)]
pub(super) struct SignatureChecker {
    pub(super) keys: Arc<KeyCache>,
}

impl SignatureChecker {
    /// True if all signatures are valid.
    pub(super) fn all_valid<'i, 'a: 'i>(&self, items: impl Iterator<Item = &'i Item<'a>>) -> bool {
        // Without randomness the equation could be forged, so fall back to verifying each signature individually.
        let check = |items: &[&Item<'_>]| match Coefficients::new() {
            Some(coefficients) => self.equation_holds(items, coefficients),
            None => items.iter().copied().all(is_valid),
        };
        !parallel::map_pieces(&items.collect::<Vec<_>>(), SIGNATURES_PER_CORE_MIN, check).contains(&false)
    }

    fn equation_holds(&self, items: &[&Item<'_>], mut coefficients: Coefficients) -> bool {
        let capacity = 2 * items.len() + 1;
        let (mut scalars, mut points) = (Vec::with_capacity(capacity), Vec::with_capacity(capacity));
        let mut senders: HashMap<[u8; 32], usize> = HashMap::with_capacity(capacity / 2);
        let (mut base, mut uncached) = (Scalar::ZERO, Vec::new());
        for item @ Item { sender, signature, .. } in items {
            let commitment = CompressedEdwardsY(commitment(signature)).decompress();
            let (Some(commitment), Some(response)) = (commitment, response(signature)) else { return false };
            let (coefficient, challenge) = (coefficients.next(), item.challenge());
            base -= coefficient * response;
            match senders.entry(*sender) {
                // Several signatures of one sender share the term of its key.
                Entry::Occupied(place) => {
                    if let Some(scalar) = scalars.get_mut(*place.get()) {
                        *scalar += coefficient * challenge;
                    }
                }
                Entry::Vacant(place) => {
                    let decompress =
                        || CompressedEdwardsY(*sender).decompress().inspect(|key| uncached.push((*sender, *key)));
                    let Some(key) = self.keys.get(sender).or_else(decompress) else { return false };
                    place.insert(scalars.len());
                    scalars.push(coefficient * challenge);
                    points.push(key);
                }
            }
            scalars.push(coefficient);
            points.push(commitment);
        }
        scalars.push(base);
        points.push(ED25519_BASEPOINT_POINT);
        let holds = EdwardsPoint::vartime_multiscalar_mul(&scalars, &points).mul_by_cofactor().is_identity();
        if holds {
            self.keys.offer(&uncached);
        }
        holds
    }

    /// Indices of the invalid signatures, ascending.
    pub(super) fn find_invalid(&self, items: &[Item<'_>]) -> Vec<usize> {
        let mut invalid = Vec::new();
        for (group_index, group) in items.chunks(SIGNATURES_AT_ONCE_MAX).enumerate() {
            if self.all_valid(group.iter()) {
                continue;
            }
            for (piece_index, piece) in group.chunks(PIECE).enumerate() {
                if self.all_valid(piece.iter()) {
                    continue;
                }
                let start = group_index * SIGNATURES_AT_ONCE_MAX + piece_index * PIECE;
                let bad = piece.iter().enumerate().filter(|(_, item)| !is_valid(item));
                invalid.extend(bad.map(|(index, _)| start + index));
            }
        }
        invalid
    }
}

/// Verifies a single signature.
fn is_valid(item: &Item<'_>) -> bool {
    let message = item.message.concat();
    let key = VerificationKey::try_from(item.sender);
    key.is_ok_and(|key| key.verify(&Signature::from(item.signature), &message).is_ok())
}

/// The random coefficients of one equation: BLAKE3 output under a key from the operating system. This takes one system
/// call per equation instead of one per signature.
struct Coefficients {
    stream: blake3::OutputReader,
    ready: Vec<u8>,
}

/// Bytes of coefficients generated at once, which matches the widest vector instructions.
const COEFFICIENTS_BYTES: usize = 1_024;

impl Coefficients {
    fn new() -> Option<Self> {
        let mut key = [0; 32];
        getrandom::fill(&mut key).ok()?;
        Some(Self { stream: blake3::Hasher::new_keyed(&key).finalize_xof(), ready: Vec::new() })
    }

    fn next(&mut self) -> Scalar {
        loop {
            if let Some((rest, last)) = self.ready.split_last_chunk() {
                let (left, coefficient) = (rest.len(), u128::from_le_bytes(*last));
                self.ready.truncate(left);
                return Scalar::from(coefficient);
            }
            self.ready.resize(COEFFICIENTS_BYTES, 0);
            self.stream.fill(&mut self.ready);
        }
    }
}

#[cfg(test)]
#[path = "signatures_tests.rs"]
mod tests;
