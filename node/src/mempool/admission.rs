//! Checks whether a submitted transaction can be ordered at all, from the cheapest check to the most expensive, the
//! signature. The sequencer then checks nonce order. It reserves nonces only for valid transactions, so a forgery
//! cannot take another sender's nonce.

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

/// Why a transaction was rejected, or dropped after admission.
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
    /// The signature is not valid for this sender and these bytes.
    #[error("the signature is not valid for this sender and transaction")]
    InvalidSignature,
    /// A key proof or report in it is not signed by the key that it names. Validators would otherwise have to check it
    /// in each block.
    #[error("the key proof or report in the transaction is not signed by the key that it names")]
    InvalidProof,
    /// No future block may include it.
    #[error("the transaction expired at height {expiry_height}; sign it again with a later expiry height")]
    Expired {
        /// Its expiry height.
        expiry_height: u64,
    },
    /// The ledger would reject it until long after its client has stopped waiting.
    #[error(
        "the expiry height {expiry_height} is too far ahead; sign the transaction again with one of at most {latest}"
    )]
    ExpiryTooFar {
        /// Its expiry height.
        expiry_height: u64,
        /// The highest expiry height that is currently accepted.
        latest: u64,
    },
    /// A later transaction of the sender was applied: this one is a replay, or its nonce was used twice.
    #[error("the sender's next nonce is {expected}, but the transaction has a lower one")]
    NonceTooLow {
        /// The sender's nonce.
        expected: u64,
    },
    /// Another transaction of the sender with this nonce is pending.
    #[error("another transaction with nonce {nonce} is pending; wait for its receipt or use the next nonce")]
    NonceTaken {
        /// Its nonce.
        nonce: u64,
    },
    /// The sender's preceding transactions did not reach this node.
    #[error(
        "the sender's next nonce is {expected}, but no transaction with that nonce has arrived; submit an account's \
         transactions to one node, in nonce order"
    )]
    NonceTooHigh {
        /// The nonce that it waited for.
        expected: u64,
    },
    /// The sender cannot pay the fees of all its pending transactions or, if none is pending, the cost of this one.
    #[error("the sender's balance of {balance} does not cover the amount and fee")]
    InsufficientBalance {
        /// The sender's balance, base units.
        balance: u64,
    },
    /// The same bytes are pending on the same stream, whose client identifies transactions by number.
    #[error("the transaction is already pending as number {number} of this stream; its result uses that number")]
    Repeated {
        /// The earlier number.
        number: u64,
    },
    /// The node is at capacity.
    #[error("the node is busy; submit again in a moment")]
    Busy,
    /// Admitted, but not finalized within the time limit. It may still be ordered.
    #[error("the transaction was not finalized in time; read its receipt later or submit it again")]
    TimedOut,
    /// A node that does not vote does not order transactions. Clients get this only from versions that do not relay.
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
    pub fn is_transient(&self) -> bool {
        matches!(
            self,
            Self::NonceTooHigh { .. } | Self::Busy | Self::TimedOut | Self::NotAValidator | Self::Unavailable
        )
    }

    /// The rejection's numeric detail, in a form that nodes of other versions can read.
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

    /// Converts a peer's rejection of a transaction that passed this node's checks. A reason that depends on the peer's
    /// height, or that is unknown here, is treated as transient.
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

/// The admission result of one submitted transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Admission {
    /// Its id; `None` if the bytes could not be decoded.
    pub id: Option<TransactionId>,
    /// Accepted for ordering, or why not.
    pub result: Result<(), Rejection>,
}

impl Admission {
    /// Rejects `bytes`, which need not be a valid transaction.
    pub(super) fn refuse(bytes: &[u8], rejection: Rejection) -> Self {
        let id = Transaction::decode(bytes).is_ok().then(|| TransactionId::of(bytes));
        Self { id, result: Err(rejection) }
    }
}

/// The fields of a transaction that passed validation.
#[derive(Clone, Copy, Debug)]
pub(super) struct Validated {
    pub(super) id: TransactionId,
    pub(super) sender: Address,
    pub(super) nonce: u64,
    pub(super) fee: u64,
    /// Amount plus fee, or `None` on overflow.
    pub(super) cost: Option<u64>,
    pub(super) expiry_height: u64,
}

/// The result of checking one transaction.
#[derive(Clone, Debug)]
pub(super) enum Verdict {
    /// The transaction is valid, pending the nonce order check. The account is the sender's.
    Validated(Validated, Account),
    /// It has a receipt.
    Final(TransactionId),
    Refused(Rejection),
}

/// A transaction that passed the checks so far.
struct Candidate<'a> {
    /// Its index in the round.
    place: usize,
    validated: Validated,
    transaction: Transaction<'a>,
}

/// Maps an epoch to the signing domain of its votes: the genesis hash, unless the owners have restarted the chain.
pub type VoteDomains = Arc<dyn Fn(Epoch) -> Digest + Send + Sync>;

/// The context that transactions are checked against.
pub(super) struct Checks<'a> {
    pub(super) chain: ChainId,
    pub(super) domains: &'a VoteDomains,
    pub(super) finalized_height: u64,
    pub(super) ledger: &'a LedgerReader,
    pub(super) metrics: &'a TransactionMetrics,
}

impl Checks<'_> {
    /// Checks one round of submissions and returns the verdicts in the same order. The accounts are read at some point
    /// during the check.
    pub(super) fn run(
        &self,
        round: &[Bytes],
        pending: &Mutex<PendingSet>,
        signatures: &mut SignatureChecker,
    ) -> Vec<Verdict> {
        let mut verdicts = vec![Verdict::Refused(Rejection::Unavailable); round.len()];
        let mut set_verdict = |place: usize, verdict| {
            if let Some(entry) = verdicts.get_mut(place) {
                *entry = verdict;
            }
        };
        let mut candidates = Vec::with_capacity(round.len());
        for (place, bytes) in round.iter().enumerate() {
            match self.decode(place, bytes) {
                Ok(candidate) => candidates.push(candidate),
                Err(rejection) => set_verdict(place, Verdict::Refused(rejection)),
            }
        }
        match self.check_state(&candidates) {
            Ok(states) => {
                let mut states = states.into_iter();
                candidates.retain(|candidate| {
                    let state = states.next().unwrap_or(Verdict::Refused(Rejection::Unavailable));
                    let passes = matches!(state, Verdict::Validated(..));
                    set_verdict(candidate.place, state);
                    passes
                });
            }
            Err(error) => {
                tracing::error!(%error, "admission cannot read the ledger");
                candidates.clear();
            }
        }
        // Pending transactions are already verified, and the id covers the signature.
        let known = pending::lock(pending);
        candidates.retain(|candidate| !known.contains(&candidate.validated.id));
        drop(known);
        for place in self.forged(&candidates, signatures) {
            set_verdict(place, Verdict::Refused(Rejection::InvalidSignature));
            candidates.retain(|candidate| candidate.place != place);
        }
        for candidate in candidates.iter().filter(|candidate| !self.is_proven(&candidate.transaction)) {
            set_verdict(candidate.place, Verdict::Refused(Rejection::InvalidProof));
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
        // Counted from the next block, which is the first that can include the transaction.
        let latest = self.finalized_height.saturating_add(1 + RECEIPT_BLOCKS);
        if expiry_height > latest {
            return Err(Rejection::ExpiryTooFar { expiry_height, latest });
        }
        let validated = Validated {
            id: TransactionId::of(bytes),
            sender: transaction.sender,
            nonce: terms.nonce,
            fee: terms.fee,
            cost: transaction.cost(),
            expiry_height,
        };
        Ok(Candidate { place, validated, transaction })
    }

    /// Checks candidates against receipts and accounts.
    fn check_state(&self, candidates: &[Candidate<'_>]) -> Result<Vec<Verdict>, StorageError> {
        let senders: Vec<_> = candidates.iter().map(|candidate| candidate.validated.sender).collect();
        let accounts = self.ledger.accounts(&senders)?;
        // Nearly all candidates have an unused nonce, which makes a receipt lookup unnecessary.
        let all = self.ledger.has_free_failures(self.finalized_height)?;
        let may_be_finalized =
            |(candidate, account): &(&Candidate<'_>, &Account)| all || candidate.validated.nonce < account.nonce;
        let to_look_up =
            candidates.iter().zip(&accounts).filter(may_be_finalized).map(|(candidate, _)| candidate.validated.id);
        let to_look_up: Vec<_> = to_look_up.collect();
        let finalized = self.ledger.finalized(&to_look_up)?;
        let finalized: HashSet<_> = to_look_up.iter().zip(finalized).filter(|(_, is)| *is).map(|(id, _)| *id).collect();
        let evaluate = |(candidate, account): (&Candidate<'_>, Account)| {
            if finalized.contains(&candidate.validated.id) {
                Verdict::Final(candidate.validated.id)
            } else if candidate.validated.nonce < account.nonce {
                Verdict::Refused(Rejection::NonceTooLow { expected: account.nonce })
            } else {
                Verdict::Validated(candidate.validated, account)
            }
        };
        Ok(candidates.iter().zip(accounts).map(evaluate).collect())
    }

    /// True if the operation's key proof or report is signed by the consensus key that it names.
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

    /// The indexes of the candidates with an invalid signature.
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
