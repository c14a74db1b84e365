//! Attestations: validators' signatures over the result of a block, which prove its receipts before a header does (H5).

use bizra_simplex::types::{Digest, Epoch, Height, Signature, ValidatorIndex};

const DOMAIN: &[u8] = b"bizra/v1/result\0";

/// Signatures over one message, each with its signer's index in the epoch.
pub type Signatures = Vec<(ValidatorIndex, Signature)>;

/// What executing a block has produced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BlockResult {
    /// The block's epoch, whose validators attest.
    pub epoch: Epoch,
    /// The block's height.
    pub height: Height,
    /// The block's leaf in the receipts tree of its checkpoint (H2), which covers the height.
    pub leaf: Digest,
}

impl BlockResult {
    /// The bytes that an attestation signs. `domain` is the one in which the epoch's votes are signed.
    pub fn signed_bytes(&self, domain: Digest) -> Vec<u8> {
        [DOMAIN, &domain.0, &self.epoch.0.to_be_bytes(), &self.leaf.0].concat()
    }
}

/// A block's result with the attestations of a quorum.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Attested {
    /// What they sign.
    pub result: BlockResult,
    /// In the order of the signers.
    pub signatures: Signatures,
}
