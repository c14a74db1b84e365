//! The transaction kinds other than transfers, and the encoding of their bodies. Integers are big-endian, and the
//! encoding is canonical. Each kind has a fixed size, except for the node name.
//!
//! | kind | body |
//! | --- | --- |
//! | 2 reserve stake, 3 release stake | amount (8) |
//! | 4 register validator | length of the node's name (1), name |
//! | 5 deregister, 7 deactivate validator | nothing |
//! | 6 activate validator, 8 rotate consensus key | public key (32), height (8), block digest (32), signature (64) |
//! | 9 report equivocation | public key (32), epoch (8), view (8), then twice: vote kind (1), digest (32), signature (64) |
//! | 10 update parameters | [`Parameters`] (26) |

use bizra_proto::ceremony::is_node_name;
use bizra_proto::parameters::Parameters;
use bizra_simplex::types::{Digest, Epoch, Signature, View};
use bizra_simplex::{Vote, VoteKind};
use ed25519_zebra::{Signature as Ed25519Signature, VerificationKey};

use super::codec::{DecodeError, take};
use super::identifier::Address;

const KEY_PROOF_DOMAIN: &[u8] = b"bizra/v1/consensus-key\0";

const RESERVE_STAKE: u8 = 2;
const RELEASE_STAKE: u8 = 3;
const REGISTER_VALIDATOR: u8 = 4;
const DEREGISTER_VALIDATOR: u8 = 5;
const ACTIVATE_VALIDATOR: u8 = 6;
const DEACTIVATE_VALIDATOR: u8 = 7;
const ROTATE_CONSENSUS_KEY: u8 = 8;
const REPORT_EQUIVOCATION: u8 = 9;
const UPDATE_PARAMETERS: u8 = 10;

/// A change of the validator registry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Operation {
    /// Moves funds from the sender's balance to its stake.
    ReserveStake {
        /// Base units, above 0.
        amount: u64,
    },
    /// Starts the unbonding of stake, and pays out what has unbonded.
    ReleaseStake {
        /// Base units; 0 only collects what has unbonded.
        amount: u64,
    },
    /// Registers the sender as owner of a validator.
    RegisterValidator {
        /// Name of its node, a DNS label.
        name: String,
    },
    /// Removes the sender's validator from the registry.
    DeregisterValidator,
    /// Queues the validator for the set.
    ActivateValidator(KeyProof),
    /// Queues the validator for leaving the set.
    DeactivateValidator,
    /// Queues a new consensus key.
    RotateConsensusKey(KeyProof),
    /// Proves that a validator signed two conflicting votes (V6).
    ReportEquivocation(Equivocation),
    /// Approves these parameters. They take effect at the first cut-off at which more than two thirds of the power
    /// approve them.
    UpdateParameters(Parameters),
}

/// Proves that a synced node holds a consensus key, through the key's signature over a recent header (E3).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyProof {
    /// The consensus key.
    pub public_key: [u8; 32],
    /// Height of the header.
    pub height: u64,
    /// Digest of the block of that height.
    pub block: Digest,
    /// The consensus key's signature over [`KeyProof::message`].
    pub signature: Signature,
}

impl KeyProof {
    /// Returns the message that binds the consensus key to `owner`. The block digest already identifies the chain.
    pub fn message(owner: Address, height: u64, block: Digest) -> Vec<u8> {
        [KEY_PROOF_DOMAIN, &owner.0, &height.to_be_bytes(), &block.0].concat()
    }

    /// True if the key signed for this owner. Takes about 50 µs.
    pub fn is_valid(&self, owner: Address) -> bool {
        self.is_valid_by(owner, &verify)
    }

    /// Like [`Self::is_valid`], with a custom signature verifier.
    pub fn is_valid_by(&self, owner: Address, verify: Verify<'_>) -> bool {
        verify(self.public_key, self.signature, &Self::message(owner, self.height, self.block))
    }
}

/// Two conflicting votes by one key. An honest validator never signs both.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Equivocation {
    /// The key that signed both.
    pub public_key: [u8; 32],
    /// The first vote.
    pub first: (Vote, Signature),
    /// The second vote, of the same epoch and view.
    pub second: (Vote, Signature),
}

impl Equivocation {
    /// True if the votes conflict and the key signed both in `domain`, the signing domain of their epoch. Takes about
    /// 100 µs with [`verify`].
    pub fn is_valid_by(&self, domain: Digest, verify: Verify<'_>) -> bool {
        let Self { public_key, first, second } = self;
        let signed =
            |(vote, signature): &(Vote, Signature)| verify(*public_key, *signature, &vote.signed_bytes(domain));
        first.0.conflicts_with(&second.0) && signed(first) && signed(second)
    }
}

/// A signature verifier: returns whether the key signed the bytes.
pub type Verify<'a> = &'a dyn Fn([u8; 32], Signature, &[u8]) -> bool;

/// Verifies an Ed25519 signature.
pub fn verify(public_key: [u8; 32], signature: Signature, message: &[u8]) -> bool {
    let signature = Ed25519Signature::from(signature.0);
    VerificationKey::try_from(public_key).is_ok_and(|key| key.verify(&signature, message).is_ok())
}

impl Operation {
    /// The kind number in the encoding.
    pub fn kind(&self) -> u8 {
        match self {
            Self::ReserveStake { .. } => RESERVE_STAKE,
            Self::ReleaseStake { .. } => RELEASE_STAKE,
            Self::RegisterValidator { .. } => REGISTER_VALIDATOR,
            Self::DeregisterValidator => DEREGISTER_VALIDATOR,
            Self::ActivateValidator(_) => ACTIVATE_VALIDATOR,
            Self::DeactivateValidator => DEACTIVATE_VALIDATOR,
            Self::RotateConsensusKey(_) => ROTATE_CONSENSUS_KEY,
            Self::ReportEquivocation(_) => REPORT_EQUIVOCATION,
            Self::UpdateParameters(_) => UPDATE_PARAMETERS,
        }
    }

    /// Stable name for clients.
    pub fn name(&self) -> &'static str {
        match self {
            Self::ReserveStake { .. } => "ReserveStake",
            Self::ReleaseStake { .. } => "ReleaseStake",
            Self::RegisterValidator { .. } => "RegisterValidator",
            Self::DeregisterValidator => "DeregisterValidator",
            Self::ActivateValidator(_) => "ActivateValidator",
            Self::DeactivateValidator => "DeactivateValidator",
            Self::RotateConsensusKey(_) => "RotateConsensusKey",
            Self::ReportEquivocation(_) => "ReportEquivocation",
            Self::UpdateParameters(_) => "UpdateParameters",
        }
    }

    pub(crate) fn write(&self, buffer: &mut Vec<u8>) -> Result<(), DecodeError> {
        match self {
            Self::ReserveStake { amount } | Self::ReleaseStake { amount } => {
                buffer.extend_from_slice(&amount.to_be_bytes());
            }
            Self::RegisterValidator { name } => {
                if !is_node_name(name) {
                    return Err(DecodeError::MalformedBody);
                }
                buffer.push(name.len() as u8);
                buffer.extend_from_slice(name.as_bytes());
            }
            Self::DeregisterValidator | Self::DeactivateValidator => {}
            Self::ActivateValidator(proof) | Self::RotateConsensusKey(proof) => {
                buffer.extend_from_slice(&proof.public_key);
                buffer.extend_from_slice(&proof.height.to_be_bytes());
                buffer.extend_from_slice(&proof.block.0);
                buffer.extend_from_slice(&proof.signature.0);
            }
            Self::ReportEquivocation(Equivocation { public_key, first, second }) => {
                buffer.extend_from_slice(public_key);
                buffer.extend_from_slice(&first.0.epoch.0.to_be_bytes());
                buffer.extend_from_slice(&first.0.view.0.to_be_bytes());
                for (vote, signature) in [first, second] {
                    buffer.push(vote.kind as u8);
                    buffer.extend_from_slice(&vote.digest.0);
                    buffer.extend_from_slice(&signature.0);
                }
            }
            Self::UpdateParameters(parameters) => buffer.extend_from_slice(&parameters.encode()),
        }
        Ok(())
    }

    pub(crate) fn read(kind: u8, rest: &mut &[u8]) -> Result<Self, DecodeError> {
        Ok(match kind {
            RESERVE_STAKE => Self::ReserveStake { amount: u64::from_be_bytes(take(rest)?) },
            RELEASE_STAKE => Self::ReleaseStake { amount: u64::from_be_bytes(take(rest)?) },
            REGISTER_VALIDATOR => Self::RegisterValidator { name: read_name(rest)? },
            DEREGISTER_VALIDATOR => Self::DeregisterValidator,
            ACTIVATE_VALIDATOR => Self::ActivateValidator(read_proof(rest)?),
            DEACTIVATE_VALIDATOR => Self::DeactivateValidator,
            ROTATE_CONSENSUS_KEY => Self::RotateConsensusKey(read_proof(rest)?),
            REPORT_EQUIVOCATION => Self::ReportEquivocation(read_equivocation(rest)?),
            UPDATE_PARAMETERS => {
                let parameters = Parameters::decode(&take(rest)?);
                parameters.check().map_err(|_| DecodeError::MalformedBody)?;
                Self::UpdateParameters(parameters)
            }
            kind => return Err(DecodeError::UnknownKind(kind)),
        })
    }
}

fn read_name(rest: &mut &[u8]) -> Result<String, DecodeError> {
    let [length] = take(rest)?;
    let bytes = rest.split_off(..usize::from(length)).ok_or(DecodeError::Truncated)?;
    let name = std::str::from_utf8(bytes).ok().filter(|name| is_node_name(name));
    name.map(str::to_owned).ok_or(DecodeError::MalformedBody)
}

fn read_equivocation(rest: &mut &[u8]) -> Result<Equivocation, DecodeError> {
    let public_key = take(rest)?;
    let epoch = Epoch(u64::from_be_bytes(take(rest)?));
    let view = View(u64::from_be_bytes(take(rest)?));
    let first = read_signed_vote(epoch, view, rest)?;
    let second = read_signed_vote(epoch, view, rest)?;
    Ok(Equivocation { public_key, first, second })
}

fn read_signed_vote(epoch: Epoch, view: View, rest: &mut &[u8]) -> Result<(Vote, Signature), DecodeError> {
    let [kind] = take(rest)?;
    let kind = VoteKind::from_number(kind).ok_or(DecodeError::MalformedBody)?;
    let digest = Digest(take(rest)?);
    let signature = Signature(take(rest)?);
    Ok((Vote { epoch, view, kind, digest }, signature))
}

fn read_proof(rest: &mut &[u8]) -> Result<KeyProof, DecodeError> {
    Ok(KeyProof {
        public_key: take(rest)?,
        height: u64::from_be_bytes(take(rest)?),
        block: Digest(take(rest)?),
        signature: Signature(take(rest)?),
    })
}

#[cfg(test)]
#[path = "operation_tests.rs"]
mod tests;
