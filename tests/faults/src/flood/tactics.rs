//! The transactions of hostile accounts. All are well formed and correctly signed.

use std::sync::Arc;

use bizra_proto::parameters::Parameters;
use bizra_proto::policy::{Admission, DEFAULT_MINIMUM_FEE, Policy};
use bizra_simplex::types::{Digest, Epoch, Signature, View};
use bizra_simplex::{Protocol, Vote, VoteKind};
use bizra_transaction::{
    Address, Ballot, ChainId, DecodeError, Equivocation, KeyProof, MEMO_MAX_BYTES, Operation, Terms, Transfer,
};
use bytes::Bytes;
use ed25519_zebra::{SigningKey, VerificationKeyBytes};
use sha2::{Digest as _, Sha256};

use super::signed::Signed;

/// Transfers by sender and nonce. Each account has one tactic, which determines the other fields.
pub(super) type Transfers = Arc<Signed<(Address, u64), Result<Bytes, DecodeError>>>;

/// The genesis balance of a funded account.
pub(super) const BALANCE: u64 = 1_000_000_000;
/// Blocks until an ordinary transaction expires.
const LIFETIME_BLOCKS: u64 = 50_000;

/// Derives a key from its purpose and number.
pub(super) fn key(purpose: &str, number: u64) -> SigningKey {
    SigningKey::from(<[u8; 32]>::from(
        Sha256::new().chain_update(purpose).chain_update(number.to_be_bytes()).finalize(),
    ))
}

pub(super) fn address(key: &SigningKey) -> Address {
    Address(VerificationKeyBytes::from(key).into())
}

/// What the adversary knows about the chain.
#[derive(Clone, Copy, Debug)]
pub(super) struct Head {
    pub(super) chain: ChainId,
    pub(super) genesis_hash: Digest,
    pub(super) height: u64,
    pub(super) hash: Digest,
    pub(super) epoch: Epoch,
    /// The consensus key of an honest validator.
    pub(super) victim: [u8; 32],
}

/// A way to attack the chain with one request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Tactic {
    /// Transfers behind a nonce that never arrives.
    NonceGap,
    /// Transfers behind one that expires in flight.
    ImminentExpiry,
    /// Transfers without an amount or a fee, which a key without funds can afford.
    FreeTransfers,
    /// Transfers that the account can afford one at a time, but not together.
    FailingTransfers,
    /// The largest transfers, each of which creates an account.
    LargeTransfers,
    /// Stake, registration and activation of a validator whose key no node holds.
    Activation,
    /// The same, followed by enough key rotations to use up the proof checks of a block.
    Rotations,
    /// Reports with forged votes of a validator, and with real votes of a key that is not a validator.
    FalseReports,
    /// Votes for harmful parameters and policies, and approvals of the account itself.
    Votes,
    /// Operations that enter and leave the registry.
    Churn,
}

impl Tactic {
    pub(super) const ALL: [Self; 10] = [
        Self::NonceGap,
        Self::ImminentExpiry,
        Self::FreeTransfers,
        Self::FailingTransfers,
        Self::LargeTransfers,
        Self::Activation,
        Self::Rotations,
        Self::FalseReports,
        Self::Votes,
        Self::Churn,
    ];

    /// The tactic of a hostile account. Each has funded and unfunded accounts.
    pub(super) fn of(number: u64) -> Self {
        Self::ALL[(number / 2) as usize % Self::ALL.len()]
    }

    /// Signs the transactions of this tactic.
    pub(super) fn sign(self, signer: &mut Signer) -> Result<Vec<Bytes>, DecodeError> {
        match self {
            Self::NonceGap => {
                signer.nonce += 1;
                (0..100).map(|_| signer.transfer(1, &[])).collect()
            }
            Self::ImminentExpiry => {
                let expiry_height = signer.head.height + 1 + signer.number % 4;
                let terms = Terms { expiry_height, ..signer.next_terms() };
                let first = signer.transfer_on(terms, 1, &[]);
                std::iter::once(first).chain((0..100).map(|_| signer.transfer(1, &[]))).collect()
            }
            Self::FreeTransfers => (0..100).map(|_| signer.transfer(0, &[])).collect(),
            Self::FailingTransfers => (0..50).map(|_| signer.transfer(BALANCE / 4, &[])).collect(),
            Self::LargeTransfers => (0..50).map(|_| signer.transfer(1, &[b'x'; MEMO_MAX_BYTES])).collect(),
            Self::Activation => signer.operations(&signer.join()),
            Self::Rotations => {
                let rotations = (1..=64).map(|number| Operation::RotateConsensusKey(signer.key_proof(number)));
                signer.operations(&signer.join().into_iter().chain(rotations).collect::<Vec<_>>())
            }
            Self::FalseReports => {
                let real = signer.equivocation();
                let forged = Equivocation { public_key: signer.head.victim, ..real };
                let reports = [vec![real; 32], vec![forged; 4]].concat();
                signer.operations(&reports.into_iter().map(Operation::ReportEquivocation).collect::<Vec<_>>())
            }
            Self::Votes => {
                let parameters = Parameters {
                    stake_per_power: 1,
                    protocol_version: Protocol::LATEST.version().0,
                    ..Parameters::default()
                };
                let operations = [signer.join(), vec![Operation::UpdateParameters(parameters)]].concat();
                let mut transactions = signer.operations(&operations)?;
                let ballots = [
                    Ballot::ApproveValidator { owner: address(&signer.key), power_max: 1_000 },
                    Ballot::UpdatePolicy(Policy { admission: Admission::Stake, minimum_fee: BALANCE }),
                ];
                for ballot in ballots {
                    transactions.push(signer.next_terms().sign_ballot(&ballot, &signer.key)?);
                }
                Ok(transactions)
            }
            Self::Churn => {
                let release = Operation::ReleaseStake { amount: BALANCE / 100 };
                let leave = vec![Operation::DeactivateValidator, Operation::DeregisterValidator, release];
                signer.operations(&[signer.join(), leave].concat())
            }
        }
    }
}

/// Signs consecutive transactions of one account.
pub(super) struct Signer {
    pub(super) key: SigningKey,
    /// The number of the account.
    pub(super) number: u64,
    pub(super) nonce: u64,
    pub(super) head: Head,
    pub(super) transfers: Transfers,
}

impl Signer {
    fn next_terms(&mut self) -> Terms {
        self.nonce += 1;
        Terms {
            chain: self.head.chain,
            nonce: self.nonce - 1,
            fee: DEFAULT_MINIMUM_FEE,
            expiry_height: self.head.height + LIFETIME_BLOCKS,
        }
    }

    /// Signs a transfer to a new address. One without an amount has no fee either.
    pub(super) fn transfer(&mut self, amount: u64, memo: &[u8]) -> Result<Bytes, DecodeError> {
        let paying = self.next_terms();
        let is_free = amount == 0;
        let terms = if is_free { Terms { fee: 0, ..paying } } else { paying };
        self.transfers.get((address(&self.key), terms.nonce), || self.transfer_on(terms, amount, memo))
    }

    fn transfer_on(&self, terms: Terms, amount: u64, memo: &[u8]) -> Result<Bytes, DecodeError> {
        let Terms { chain, nonce, fee, expiry_height } = terms;
        let recipient = Address(Sha256::digest(format!("{} {nonce}", self.number)).into());
        Transfer { chain, nonce, fee, expiry_height, recipient, amount, memo }.sign(&self.key)
    }

    fn operations(&mut self, operations: &[Operation]) -> Result<Vec<Bytes>, DecodeError> {
        operations.iter().map(|operation| self.next_terms().sign(operation, &self.key)).collect()
    }

    /// The operations that make the account a validator, with far more stake than the honest ones have.
    fn join(&self) -> Vec<Operation> {
        vec![
            Operation::ReserveStake { amount: BALANCE / 100 },
            Operation::RegisterValidator { name: format!("hostile-{}", self.number) },
            Operation::ActivateValidator(self.key_proof(0)),
        ]
    }

    /// A valid proof for a key that no node holds.
    fn key_proof(&self, number: u64) -> KeyProof {
        let consensus_key = key(&format!("consensus {}", self.number), self.nonce + number);
        let Head { height, hash: block, .. } = self.head;
        let signature = consensus_key.sign(&KeyProof::message(address(&self.key), height, block));
        KeyProof { public_key: address(&consensus_key).0, height, block, signature: Signature(signature.to_bytes()) }
    }

    /// Two conflicting votes, signed by the account's key.
    fn equivocation(&self) -> Equivocation {
        let signed = |digest| {
            let vote = Vote { epoch: self.head.epoch, view: View(1), kind: VoteKind::Notarize, digest: Digest(digest) };
            (vote, Signature(self.key.sign(&vote.signed_bytes(self.head.genesis_hash)).to_bytes()))
        };
        Equivocation { public_key: address(&self.key).0, first: signed([1; 32]), second: signed([2; 32]) }
    }
}
