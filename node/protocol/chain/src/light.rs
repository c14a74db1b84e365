//! Light verification: following the chain without executing it (E5). It starts from trusted validators, passes through
//! the last block of each epoch to the validators of a later epoch, and verifies any header that they finalized. The
//! module is pure: it uses no storage, clock or randomness. All input is untrusted.
//!
//! Verification proves that each boundary block was finalized by a quorum of its epoch's validators and contains the
//! hash of the next validators. It rests on two assumptions:
//!
//! * The genesis file, or the digest of one boundary block, comes from a trusted source.
//! * Less than a third of the power of *every* traversed epoch is Byzantine.
//!
//! Validators that left long ago and withdrew their stake lose nothing by signing another history. The caller must
//! therefore reject a starting point older than the unbonding period. That check needs a clock, so it is not in this
//! module.
//!
//! [`bizra_simplex::schedule`] defines the terms *cut-off* and *era*.

use bizra_simplex::schedule::Schedule;
use bizra_simplex::types::{Digest, Epoch, Height, Power, Signature};
use bizra_simplex::{
    Block, Boundary, Certificate, Checkpoint, Protocol, Reputation, VALIDATORS_MAX, ValidatorSet, ValidatorSetError,
    Version, VoteKind,
};
use bytes::Bytes;

use crate::codec::{DecodeError, Reader, Write as _};
use crate::member::{Member, PublicKey, validator_set, validators_hash};
use crate::restart::{Restart, Restarts};

#[cfg(test)]
mod tests;

/// The maximum number of headers from the requested one to the finalized one. A node that caught up keeps one
/// finalization for every `RANGE_BLOCKS_MAX` blocks, so a valid proof needs no more, and a longer one
/// would only consume memory.
pub const HEADERS_MAX: usize = 128;

const LINK_VERSION: u8 = 1;
const HEADERS_VERSION: u8 = 1;

/// A signature to check: key, signed bytes, signature.
pub type Check = (PublicKey, Vec<u8>, Signature);

/// The parameters that the genesis fixes for all epochs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ChainRules {
    /// The chain's identity, which every vote signs.
    pub genesis_hash: Digest,
    /// Blocks from one scheduled cut-off to the next; `None` if the validators never change.
    pub epoch_blocks: Option<u64>,
    /// The version of the first epoch's rules.
    pub version: Version,
}

impl ChainRules {
    /// The highest possible cut-off of an epoch (E1).
    fn cutoff_max(&self, epoch: Epoch) -> Height {
        cutoff_max(self.epoch_blocks, epoch)
    }
}

/// Returns the highest possible cut-off of an epoch (E1). Without `epoch_blocks`, the epoch never ends.
pub fn cutoff_max(epoch_blocks: Option<u64>, epoch: Epoch) -> Height {
    epoch_blocks.map_or(Height(u64::MAX), |epoch_blocks| Schedule { epoch_blocks }.cutoff_max(epoch))
}

/// The proof of an epoch transition: the epoch's last block, its finalization, and the validators whose hash it
/// carries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Link {
    /// The boundary block.
    pub block: Block,
    /// The quorum's finalize votes for exactly this block.
    pub finalization: Certificate,
    /// The next epoch's validators, in the order of their indices.
    pub next: Vec<Member>,
}

/// Consecutive headers, ascending, the last of them finalized.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Headers {
    /// 1 to [`HEADERS_MAX`] blocks of one epoch, each the parent of the one after it.
    pub blocks: Vec<Block>,
    /// The finalization of the last.
    pub finalization: Certificate,
}

/// The reason why verification failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LightError {
    /// The powers do not form a validator set.
    #[error("the validators of epoch {epoch} do not form a valid set: {source}")]
    NoSet {
        /// Their epoch.
        epoch: Epoch,
        /// What is wrong.
        source: ValidatorSetError,
    },
    /// Two validators with one key would let one signature count twice.
    #[error("two validators of epoch {0} have the same key")]
    KeyTwice(Epoch),
    /// The version is unsupported by this build (P3), or lower than that of the previous epoch.
    #[error("epoch {epoch} uses protocol version {version}, which this build cannot follow: upgrade it")]
    Version {
        /// The epoch.
        epoch: Epoch,
        /// Its version.
        version: Version,
    },
    /// The header is not from the epoch whose validators are known.
    #[error("the header at height {height} belongs to epoch {found}, expected epoch {wanted}")]
    AnotherEpoch {
        /// Its height.
        height: Height,
        /// The header's epoch.
        found: Epoch,
        /// The expected epoch.
        wanted: Epoch,
    },
    /// The header's fields are inconsistent with each other or with the epoch's cut-off (H1, E1, D3).
    #[error("the header at height {0} is not well-formed")]
    Malformed(Height),
    /// A link without the last block of an epoch.
    #[error("the block at height {0} is not the last of its epoch")]
    NotABoundary(Height),
    /// The height, time or checkpoint has not advanced as required.
    #[error(
        "the header at height {height} does not come after the last block of the previous epoch, at height {below}"
    )]
    NotAbove {
        /// Its height.
        height: Height,
        /// The height of the last trusted block.
        below: Height,
    },
    /// No headers, or too many.
    #[error("a proof must have 1 to {HEADERS_MAX} headers, not {0}")]
    Count(usize),
    /// A header that is not the child of the one before it.
    #[error("the header at height {0} does not follow the one before it")]
    Unlinked(Height),
    /// The certificate is for a different vote.
    #[error("the certificate does not finalize the block at height {0}")]
    AnotherVote(Height),
    /// The certificate is from another epoch, or its signers are out of order, unknown, duplicated or too few.
    #[error("the certificate for the block at height {0} carries no quorum of its epoch's validators")]
    NoQuorum(Height),
    /// At least one signature is not valid.
    #[error("a signature on the certificate for the block at height {0} is not valid")]
    Signature(Height),
    /// The validators do not match the boundary's hash.
    #[error("the validators given for epoch {epoch} have hash {found}; the boundary at height {height} names {wanted}")]
    AnotherSet {
        /// The epoch they are given for.
        epoch: Epoch,
        /// Height of the boundary block.
        height: Height,
        /// The hash of the given validators.
        found: Digest,
        /// Hash in the header.
        wanted: Digest,
    },
    /// A boundary other than the trusted one.
    #[error("the boundary block of epoch {epoch} has digest {found}; the trusted one is {wanted}")]
    AnotherAnchor {
        /// The epoch it ends.
        epoch: Epoch,
        /// Its digest.
        found: Digest,
        /// The trusted digest.
        wanted: Digest,
    },
}

/// A header that a quorum of its epoch's validators finalized, or an ancestor of one. Only this module can create it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VerifiedHeader(Block);

impl VerifiedHeader {
    /// The block.
    pub fn block(&self) -> &Block {
        &self.0
    }

    /// The executed state that the header attests to.
    pub fn checkpoint(&self) -> Checkpoint {
        self.0.checkpoint
    }
}

/// The trusted validators of an epoch, and the block from which the epoch starts.
#[derive(Clone, Debug)]
pub struct TrustedEpoch {
    rules: ChainRules,
    /// The signing domain of the epoch's votes: the genesis hash, or the hash of the last restart (E6).
    domain: Digest,
    epoch: Epoch,
    protocol: Protocol,
    /// The last block of the epoch before; the genesis block for epoch 0.
    below: Block,
    below_digest: Digest,
    members: Vec<Member>,
    set: ValidatorSet,
}

impl TrustedEpoch {
    /// Returns epoch 0 with the validators and the time of the genesis file. The caller must trust that file.
    pub fn genesis(rules: ChainRules, time_milliseconds: u64, members: Vec<Member>) -> Result<Self, LightError> {
        let below = Block::genesis(rules.genesis_hash, time_milliseconds);
        Self::new(rules, rules.genesis_hash, Epoch(0), rules.version, below, members)
    }

    /// Returns the epoch after the boundary block with the `trusted` digest. The block and the validators may come from
    /// an untrusted source. No finalization is checked, because the digest is the root of trust.
    pub fn anchor(rules: ChainRules, trusted: Digest, block: Block, next: Vec<Member>) -> Result<Self, LightError> {
        let found = block.digest();
        if found != trusted {
            return Err(LightError::AnotherAnchor { epoch: block.epoch, found, wanted: trusted });
        }

        let boundary = named_by(&block, &next)?;
        let anchored = Self::new(rules, rules.genesis_hash, block.epoch.next(), boundary.version, block, next)?;

        // The ended epoch's version is unknown here, but it is no higher than the next one's.
        let block = &anchored.below;
        if !block.may_end_epoch(rules.cutoff_max(block.epoch), anchored.protocol) {
            return Err(LightError::Malformed(block.height));
        }
        Ok(anchored)
    }

    /// Sets the domain in which the epoch's votes are signed after a restart (E6), in place of the genesis hash.
    #[must_use]
    pub fn in_domain(mut self, domain: Digest) -> Self {
        self.domain = domain;
        self
    }

    fn new(
        rules: ChainRules,
        domain: Digest,
        epoch: Epoch,
        version: Version,
        below: Block,
        members: Vec<Member>,
    ) -> Result<Self, LightError> {
        let protocol = Protocol::known(version).ok_or(LightError::Version { epoch, version })?;
        let set = validator_set(&members).map_err(|source| LightError::NoSet { epoch, source })?;

        let mut keys: Vec<PublicKey> = members.iter().map(|member| member.key).collect();
        keys.sort_unstable();
        if keys.windows(2).any(|pair| pair[0] == pair[1]) {
            return Err(LightError::KeyTwice(epoch));
        }

        let below_digest = below.digest();
        Ok(Self { rules, domain, epoch, protocol, below, below_digest, members, set })
    }

    /// The epoch.
    pub fn epoch(&self) -> Epoch {
        self.epoch
    }

    /// Returns the epoch's era as the ledger counts it (E6, E9), which is the unit of the unbonding period.
    pub fn era(&self, restarts: &Restarts) -> u64 {
        if !self.protocol.rules().has_early_cutoffs() {
            return self.epoch.0;
        }
        let Some(epoch_blocks) = self.rules.epoch_blocks else { return self.epoch.0 };

        let schedule = Schedule { epoch_blocks };
        schedule.era_after(self.below.checkpoint.height).max(restarts.first_era(schedule, self.epoch))
    }

    /// Its validators, in the order of their indices.
    pub fn members(&self) -> &[Member] {
        &self.members
    }

    /// Returns the last block of the previous epoch, or the genesis block for epoch 0. Its checkpoint is the verified
    /// state at the cut-off.
    pub fn below(&self) -> &Block {
        &self.below
    }

    /// Digest of [`Self::below`].
    pub fn below_digest(&self) -> Digest {
        self.below_digest
    }

    /// Returns [`Self::below`] as a verified header. It was either finalized by a quorum or is the root of trust.
    pub fn below_header(&self) -> VerifiedHeader {
        VerifiedHeader(self.below.clone())
    }

    /// Advances by one epoch. `verify` must return true if all the given signatures are valid. It is called once, and
    /// only with keys of this epoch's validators.
    pub fn advance(&self, link: &Link, verify: impl FnOnce(&[Check]) -> bool) -> Result<Self, LightError> {
        let Link { block, finalization, next } = link;
        self.check_header(block)?;
        let Boundary { version, .. } = named_by(block, next)?;
        if version < self.protocol.version() {
            return Err(LightError::Version { epoch: self.epoch.next(), version });
        }

        // Run the cheap checks first, so that an invalid link does not cost 128 signature verifications.
        let after = Self::new(self.rules, self.domain, self.epoch.next(), version, block.clone(), next.clone())?;
        self.check_certificate(block, after.below_digest, finalization, verify)?;
        Ok(after)
    }

    /// Like [`Self::advance`], for the link of this or any later epoch, if a quorum of this epoch's validators has
    /// signed it. This needs no further trust, because such a quorum could also sign every link in between. The caller
    /// must not skip a restart.
    pub fn skip(&self, link: &Link, verify: impl FnOnce(&[Check]) -> bool) -> Result<Self, LightError> {
        let block = &link.block;
        if block.epoch <= self.epoch {
            return self.advance(link, verify);
        }

        // A later epoch may have a newer version, up to the one that its block signals and the next epoch has (P1, P2).
        let highest = block.boundary.and_then(|boundary| Protocol::known(boundary.version.min(block.signals)));
        let protocol = highest.map_or(self.protocol, |highest| highest.max(self.protocol));
        Self { epoch: block.epoch, protocol, ..self.clone() }.advance(link, verify)
    }

    /// Returns the first epoch after a restart that ended this one (E6). The caller must trust the restart document,
    /// either because it checked the power of the signing owners or because the volume has pinned it.
    pub fn restart(&self, restart: &Restart) -> Result<Self, LightError> {
        self.check_header(&restart.block)?;
        let Restart { block, epoch, validators, domain, .. } = restart.clone();
        Self::new(self.rules, domain, epoch, self.protocol.version(), block, validators)
    }

    /// Verifies headers of this epoch and returns them in the given order. `verify` is as in [`Self::advance`].
    pub fn headers(
        &self,
        headers: &Headers,
        verify: impl FnOnce(&[Check]) -> bool,
    ) -> Result<Vec<VerifiedHeader>, LightError> {
        let Headers { blocks, finalization } = headers;
        let Some(last) = blocks.last().filter(|_| blocks.len() <= HEADERS_MAX) else {
            return Err(LightError::Count(blocks.len()));
        };

        for block in blocks {
            self.check_header(block)?;
        }
        for (parent, child) in blocks.iter().zip(&blocks[1..]) {
            // Nothing follows the last block of an epoch within it (E2).
            let is_linked = parent.boundary.is_none() && child.parent == parent.digest() && child.follows(parent);
            if !is_linked {
                return Err(LightError::Unlinked(child.height));
            }
        }

        self.check_certificate(last, last.digest(), finalization, verify)?;
        Ok(blocks.iter().cloned().map(VerifiedHeader).collect())
    }

    fn check_header(&self, block: &Block) -> Result<(), LightError> {
        let height = block.height;
        if block.epoch != self.epoch {
            return Err(LightError::AnotherEpoch { height, found: block.epoch, wanted: self.epoch });
        }
        if !block.is_well_formed(self.rules.cutoff_max(self.epoch), self.protocol) {
            return Err(LightError::Malformed(height));
        }
        if !self.comes_after_start(block) {
            return Err(LightError::NotAbove { height, below: self.below.height });
        }
        Ok(())
    }

    /// Returns true if the block can descend from [`Self::below`]. At the next height, it must be its child.
    fn comes_after_start(&self, block: &Block) -> bool {
        let start = &self.below;
        let checkpoint_fits = block.checkpoint == start.checkpoint || block.checkpoint.height > start.checkpoint.height;
        let is_first = block.height == start.height.next();

        block.height > start.height
            && block.time_milliseconds >= start.time_milliseconds
            && checkpoint_fits
            && (!is_first || (block.parent == self.below_digest && block.follows(start)))
    }

    fn check_certificate(
        &self,
        block: &Block,
        digest: Digest,
        certificate: &Certificate,
        verify: impl FnOnce(&[Check]) -> bool,
    ) -> Result<(), LightError> {
        let vote = certificate.vote;
        if vote.kind != VoteKind::Finalize || vote.digest != digest {
            return Err(LightError::AnotherVote(block.height));
        }
        if !certificate.is_well_formed(self.epoch, &self.set) {
            return Err(LightError::NoQuorum(block.height));
        }

        let message = vote.signed_bytes(self.domain);
        let mut checks = Vec::with_capacity(certificate.signatures.len());
        for (signer, signature) in &certificate.signatures {
            let member = self.members.get(usize::from(signer.0)).ok_or(LightError::NoQuorum(block.height))?;
            checks.push((member.key, message.clone(), *signature));
        }

        if verify(&checks) { Ok(()) } else { Err(LightError::Signature(block.height)) }
    }
}

/// E1: returns the block's boundary if it commits to exactly these validators.
fn named_by(block: &Block, next: &[Member]) -> Result<Boundary, LightError> {
    let boundary = block.boundary.ok_or(LightError::NotABoundary(block.height))?;
    let epoch = block.epoch.next();
    let found = validators_hash(epoch, next);
    if found == boundary.validators {
        return Ok(boundary);
    }
    Err(LightError::AnotherSet { epoch, height: block.height, found, wanted: boundary.validators })
}

impl Link {
    /// The canonical bytes: version, block, certificate, and the validators as count, then key, power and
    /// reputation of each.
    pub fn encode(&self) -> Bytes {
        let mut bytes = vec![LINK_VERSION];
        bytes.put_block(&self.block);
        bytes.put_certificate(&self.finalization);
        bytes.extend_from_slice(&(self.next.len() as u16).to_be_bytes());
        for Member { key, power, reputation } in &self.next {
            bytes.extend_from_slice(&key.0);
            bytes.extend_from_slice(&power.0.to_be_bytes());
            bytes.extend_from_slice(&reputation.get().to_be_bytes());
        }
        bytes.into()
    }

    /// Decodes the canonical bytes. The result is not verified.
    pub fn decode(bytes: Bytes) -> Result<Self, DecodeError> {
        let mut reader = Reader::new(bytes);
        reader.version(LINK_VERSION)?;
        let block = reader.block()?;
        let finalization = reader.certificate()?;

        let count = usize::from(reader.u16()?);
        if count > VALIDATORS_MAX {
            return Err(DecodeError::Bounds("validators of a link"));
        }
        let next = (0..count).map(|_| read_member(&mut reader)).collect::<Result<_, _>>()?;

        reader.end()?;
        Ok(Self { block, finalization, next })
    }
}

fn read_member(reader: &mut Reader) -> Result<Member, DecodeError> {
    let key = PublicKey(reader.digest()?.0);
    let power = Power(reader.u64()?);
    let reputation = Reputation::new(reader.u16()?).ok_or(DecodeError::Bounds("reputation of a validator"))?;
    Ok(Member { key, power, reputation })
}

impl Headers {
    /// The canonical bytes: version, count, blocks, certificate.
    pub fn encode(&self) -> Bytes {
        let mut bytes = vec![HEADERS_VERSION];
        bytes.extend_from_slice(&(self.blocks.len() as u16).to_be_bytes());
        for block in &self.blocks {
            bytes.put_block(block);
        }
        bytes.put_certificate(&self.finalization);
        bytes.into()
    }

    /// Decodes the canonical bytes. The result is not verified.
    pub fn decode(bytes: Bytes) -> Result<Self, DecodeError> {
        let mut reader = Reader::new(bytes);
        reader.version(HEADERS_VERSION)?;
        let count = usize::from(reader.u16()?);
        if count > HEADERS_MAX {
            return Err(DecodeError::Bounds("headers of a proof"));
        }
        let blocks = (0..count).map(|_| reader.block()).collect::<Result<_, _>>()?;
        let finalization = reader.certificate()?;
        reader.end()?;
        Ok(Self { blocks, finalization })
    }
}
