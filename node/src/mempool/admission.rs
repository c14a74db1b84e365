//! Whether a submitted transaction can be ordered at all: checks from cheap to dear, the signature last. Whether it is its turn, the
//! sequencer says: it keeps places for sound transactions only, so that nobody takes one in another's name.

use std::collections::HashSet;
use std::sync::{Arc, Mutex};
use std::time::Instant;

use bizra_ledger::RECEIPT_BLOCKS;
use bizra_simplex::types::{Digest, Epoch};
use bizra_transaction::{Action, Address, ChainId, DecodeError, Operation, Transaction, TransactionId};
use bytes::Bytes;

use super::metrics::TransactionMetrics;
use super::pending::{self, PendingSet};
use super::signatures::{Item, SignatureChecker};
use crate::state::{Account, LedgerReader};
use crate::storage::StorageError;

/// Why a transaction was not accepted, or was given up afterwards.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Rejection {
    /// The bytes are not a transaction.
    #[error(transparent)]
    Malformed(#[from] DecodeError),
    /// It is meant for another chain.
    #[error("the transaction is for chain {found}, but this node is on chain {expected}")]
    WrongChain {
        /// The chain it names.
        found: ChainId,
        /// The chain of this node.
        expected: ChainId,
    },
    /// The signature is not the sender's over these bytes.
    #[error("the signature is not valid for this sender and transaction")]
    InvalidSignature,
    /// A key proof or a report in it is not signed by the key that it names. Validators would have to check it in each block.
    #[error("the key proof or report in the transaction is not signed by the key that it names")]
    InvalidProof,
    /// No block to come may hold it.
    #[error("the transaction expired at height {expiry_height}; sign it again with a later expiry height")]
    Expired {
        /// Its expiry height.
        expiry_height: u64,
    },
    /// The ledger would refuse it until long after its clients have given it up.
    #[error(
        "the expiry height {expiry_height} is too far ahead; sign the transaction again with one of at most {latest}"
    )]
    ExpiryTooFar {
        /// Its expiry height.
        expiry_height: u64,
        /// The highest that is accepted now.
        latest: u64,
    },
    /// A later transaction of the sender was applied: this one is a replay, or its nonce was used twice.
    #[error("the sender's next nonce is {expected}, but the transaction has a lower one")]
    NonceTooLow {
        /// The sender's nonce.
        expected: u64,
    },
    /// Another transaction of the sender with this nonce waits for its order.
    #[error("another transaction with nonce {nonce} is pending; wait for its receipt or use the next nonce")]
    NonceTaken {
        /// Its nonce.
        nonce: u64,
    },
    /// The transactions before it did not come to this node.
    #[error(
        "the sender's next nonce is {expected}, but no transaction with that nonce has arrived; submit an account's \
         transactions to one node, in nonce order"
    )]
    NonceTooHigh {
        /// The nonce that it waited for.
        expected: u64,
    },
    /// The sender cannot pay: this transaction while nothing of it is pending, or the fees of all that is.
    #[error("the sender's balance of {balance} does not cover the amount and fee")]
    InsufficientBalance {
        /// The sender's balance, base units.
        balance: u64,
    },
    /// The same bytes are pending on the same stream, whose client tells transactions apart by their numbers.
    #[error("the transaction is already pending as number {number} of this stream; its result uses that number")]
    Repeated {
        /// The earlier number.
        number: u64,
    },
    /// The node has as much work as it can hold.
    #[error("the node is busy; submit again in a moment")]
    Busy,
    /// Admitted, but not finalised within the time limit. It may still be ordered.
    #[error("the transaction was not finalized in time; read its receipt later or submit it again")]
    TimedOut,
    /// A node that does not vote does not order transactions. Clients hear it of versions alone that hand nothing on.
    #[error("this node is not a validator; submit to a validator")]
    NotAValidator,
    /// The node is stopping, or cannot read its ledger.
    #[error("the node cannot admit transactions now; submit to another validator")]
    Unavailable,
}

impl Rejection {
    /// Stable name for clients and metrics.
    pub fn reason(&self) -> &'static str {
        match self {
            Self::Malformed(error) => error.reason(),
            Self::WrongChain { .. } => "WrongChain",
            Self::InvalidSignature => "InvalidSignature",
            Self::InvalidProof => "InvalidProof",
            Self::Expired { .. } => "Expired",
            Self::ExpiryTooFar { .. } => "ExpiryTooFar",
            Self::NonceTooLow { .. } => "NonceTooLow",
            Self::NonceTaken { .. } => "NonceTaken",
            Self::NonceTooHigh { .. } => "NonceTooHigh",
            Self::InsufficientBalance { .. } => "InsufficientBalance",
            Self::Repeated { .. } => "Repeated",
            Self::Busy => "Busy",
            Self::TimedOut => "TimedOut",
            Self::NotAValidator => "NotAValidator",
            Self::Unavailable => "Unavailable",
        }
    }

    /// True if the same bytes may be admitted a moment later, or by another node.
    pub fn is_passing(&self) -> bool {
        matches!(
            self,
            Self::NonceTooHigh { .. } | Self::Busy | Self::TimedOut | Self::NotAValidator | Self::Unavailable
        )
    }

    /// The number in it, for nodes of other versions.
    pub(crate) fn number(&self) -> u64 {
        match *self {
            Self::Expired { expiry_height } => expiry_height,
            Self::ExpiryTooFar { latest, .. } => latest,
            Self::NonceTooLow { expected } | Self::NonceTooHigh { expected } => expected,
            Self::NonceTaken { nonce } => nonce,
            Self::InsufficientBalance { balance } => balance,
            _ => 0,
        }
    }

    /// What another node has said of a transaction that is sound by this node's own checks. Whatever depends on where that node
    /// is, or is not known here, may pass.
    pub(crate) fn from_peer(reason: &str, number: u64) -> Self {
        let known = [
            Self::InvalidSignature,
            Self::InvalidProof,
            Self::Expired { expiry_height: number },
            Self::NonceTooLow { expected: number },
            Self::NonceTaken { nonce: number },
            Self::NonceTooHigh { expected: number },
            Self::InsufficientBalance { balance: number },
            Self::Busy,
            Self::TimedOut,
        ];
        known.into_iter().find(|rejection| rejection.reason() == reason).unwrap_or(Self::Unavailable)
    }
}

/// The answer to one submitted transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Admission {
    /// Its id; `None` if the bytes could not be decoded.
    pub id: Option<TransactionId>,
    /// Accepted for ordering, or why not.
    pub result: Result<(), Rejection>,
}

impl Admission {
    /// The answer that turns away whatever `bytes` are for a reason of the node's own.
    pub(super) fn refuse(bytes: &[u8], rejection: Rejection) -> Self {
        let id = Transaction::decode(bytes).is_ok().then(|| TransactionId::of(bytes));
        Self { id, result: Err(rejection) }
    }
}

/// What is known of a transaction that can be ordered.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sound {
    pub(super) id: TransactionId,
    pub(super) sender: Address,
    pub(super) nonce: u64,
    pub(super) fee: u64,
    /// Amount and fee; `None` if they come to more than there can be.
    pub(super) cost: Option<u64>,
    pub(super) expiry_height: u64,
}

/// What the checks say of one transaction.
#[derive(Clone, Debug)]
pub(super) enum Verdict {
    /// It needs nothing but its turn. The account is its sender's.
    Sound(Sound, Account),
    /// It has a receipt.
    Final(TransactionId),
    Refused(Rejection),
}

/// A transaction that passed the checks so far.
struct Candidate<'a> {
    /// Its place in the round.
    place: usize,
    sound: Sound,
    transaction: Transaction<'a>,
}

/// What votes of an epoch are signed with: the genesis hash, unless owners have restarted the chain.
pub type VoteDomains = Arc<dyn Fn(Epoch) -> Digest + Send + Sync>;

/// Everything that is checked against.
pub(super) struct Checks<'a> {
    pub(super) chain: ChainId,
    pub(super) domains: &'a VoteDomains,
    pub(super) finalized_height: u64,
    pub(super) ledger: &'a LedgerReader,
    pub(super) metrics: &'a TransactionMetrics,
}

impl Checks<'_> {
    /// Checks one round of submissions; the verdicts are in its order. Accounts are as they were at some time during the check.
    pub(super) fn run(
        &self,
        round: &[Bytes],
        pending: &Mutex<PendingSet>,
        signatures: &mut SignatureChecker,
    ) -> Vec<Verdict> {
        let mut verdicts = vec![Verdict::Refused(Rejection::Unavailable); round.len()];
        let mut judge = |place: usize, verdict| {
            if let Some(entry) = verdicts.get_mut(place) {
                *entry = verdict;
            }
        };
        let mut candidates = Vec::with_capacity(round.len());
        for (place, bytes) in round.iter().enumerate() {
            match self.decode(place, bytes) {
                Ok(candidate) => candidates.push(candidate),
                Err(rejection) => judge(place, Verdict::Refused(rejection)),
            }
        }
        match self.check_state(&candidates) {
            Ok(states) => {
                let mut states = states.into_iter();
                candidates.retain(|candidate| {
                    let state = states.next().unwrap_or(Verdict::Refused(Rejection::Unavailable));
                    let passes = matches!(state, Verdict::Sound(..));
                    judge(candidate.place, state);
                    passes
                });
            }
            Err(error) => {
                tracing::error!(%error, "admission cannot read the ledger");
                candidates.clear();
            }
        }
        // What is pending has been checked: the id is over the signature as well.
        let known = pending::lock(pending);
        candidates.retain(|candidate| !known.contains(&candidate.sound.id));
        drop(known);
        for place in self.forged(&candidates, signatures) {
            judge(place, Verdict::Refused(Rejection::InvalidSignature));
            candidates.retain(|candidate| candidate.place != place);
        }
        for candidate in candidates.iter().filter(|candidate| !self.is_proven(&candidate.transaction)) {
            judge(candidate.place, Verdict::Refused(Rejection::InvalidProof));
        }
        verdicts
    }

    fn decode<'b>(&self, place: usize, bytes: &'b Bytes) -> Result<Candidate<'b>, Rejection> {
        let transaction = Transaction::decode(bytes)?;
        let terms = &transaction.terms;
        let expiry_height = terms.expiry_height;
        if terms.chain != self.chain {
            return Err(Rejection::WrongChain { found: terms.chain, expected: self.chain });
        }
        if expiry_height <= self.finalized_height {
            return Err(Rejection::Expired { expiry_height });
        }
        // Of the next block, which is the first that may hold it.
        let latest = self.finalized_height.saturating_add(1 + RECEIPT_BLOCKS);
        if expiry_height > latest {
            return Err(Rejection::ExpiryTooFar { expiry_height, latest });
        }
        let sound = Sound {
            id: TransactionId::of(bytes),
            sender: transaction.sender,
            nonce: terms.nonce,
            fee: terms.fee,
            cost: transaction.cost(),
            expiry_height,
        };
        Ok(Candidate { place, sound, transaction })
    }

    /// Judges candidates by receipts and accounts.
    fn check_state(&self, candidates: &[Candidate<'_>]) -> Result<Vec<Verdict>, StorageError> {
        let senders: Vec<_> = candidates.iter().map(|candidate| candidate.sound.sender).collect();
        let accounts = self.ledger.accounts(&senders)?;
        // Nearly all have a nonce that is not used, and then there is nothing to look for among all transactions there ever were.
        let all = self.ledger.has_free_failures(self.finalized_height)?;
        let is_doubtful =
            |(candidate, account): &(&Candidate<'_>, &Account)| all || candidate.sound.nonce < account.nonce;
        let doubtful = candidates.iter().zip(&accounts).filter(is_doubtful).map(|(candidate, _)| candidate.sound.id);
        let doubtful: Vec<_> = doubtful.collect();
        let finalized = self.ledger.finalized(&doubtful)?;
        let finalized: HashSet<_> = doubtful.iter().zip(finalized).filter(|(_, is)| *is).map(|(id, _)| *id).collect();
        let judge = |(candidate, account): (&Candidate<'_>, Account)| {
            if finalized.contains(&candidate.sound.id) {
                Verdict::Final(candidate.sound.id)
            } else if candidate.sound.nonce < account.nonce {
                Verdict::Refused(Rejection::NonceTooLow { expected: account.nonce })
            } else {
                Verdict::Sound(candidate.sound, account)
            }
        };
        Ok(candidates.iter().zip(accounts).map(judge).collect())
    }

    /// Whether what an operation claims of consensus keys is signed by them.
    fn is_proven(&self, transaction: &Transaction<'_>) -> bool {
        let Action::Operation(operation) = &transaction.action else { return true };
        match &**operation {
            Operation::ActivateValidator(proof) | Operation::RotateConsensusKey(proof) => {
                proof.is_valid(transaction.sender)
            }
            Operation::ReportEquivocation(report) => {
                report.is_valid_by((self.domains)(report.first.0.epoch), &bizra_transaction::verify)
            }
            _ => true,
        }
    }

    /// The places of those whose signature is not the sender's.
    fn forged(&self, candidates: &[Candidate<'_>], signatures: &mut SignatureChecker) -> Vec<usize> {
        if candidates.is_empty() || !self.chain.is_signed() {
            return Vec::new();
        }
        let start = Instant::now();
        let items: Vec<Item<'_>> =
            candidates.iter().map(|candidate| Item::from(candidate.transaction.clone())).collect();
        let invalid = signatures.find_invalid(&items);
        self.metrics.verified_at_once.observe(items.len() as f64);
        self.metrics.verify_seconds.observe(start.elapsed().as_secs_f64());
        invalid.into_iter().filter_map(|index| candidates.get(index)).map(|candidate| candidate.place).collect()
    }
}
