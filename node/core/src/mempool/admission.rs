//! Checks whether a submitted transaction can be ordered at all, from the cheapest check to the most expensive, the
//! signature. The sequencer then checks nonce order. It reserves nonces only for valid transactions, so a forgery
//! cannot take another sender's nonce.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use bizra_ledger::{RECEIPT_BLOCKS, fee_due, is_predictable};
use bizra_simplex::Protocol;
use bizra_simplex::types::{Digest, Epoch};
use bizra_transaction::{Address, AnyAction, AnyTransaction, ChainId, FeeClass, Operation, OwnerStatus, TransactionId};
use bytes::Bytes;
use parking_lot::Mutex;

use super::backlog::Route;
use super::metrics::TransactionMetrics;
use super::outcome::{self, Finding, Seen};
use super::outflow::Condition;
use super::pending::PendingSet;
use super::pool::Shared;
use super::rejection::Rejection;
use super::relaying::Outgoing;
use super::signatures::{SignatureChecker, SignatureItem};
use crate::state::{Account, LedgerReader};
use crate::storage::StorageError;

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
        let id = AnyTransaction::decode_any(bytes).is_ok().then(|| TransactionId::of(bytes));
        Self { id, result: Err(rejection) }
    }
}

/// The fields of a transaction that passed validation.
#[derive(Clone, Copy, Debug)]
pub(super) struct Validated {
    pub(super) id: TransactionId,
    pub(super) sender: Address,
    pub(super) nonce: u64,
    /// What its inclusion costs, which may be less than it has signed (A9).
    pub(super) fee: u64,
    /// The slots that it takes in the backlog.
    pub(super) weight: usize,
    /// Amount plus that fee, or `None` on overflow.
    pub(super) cost: Option<u64>,
    pub(super) expiry_height: u64,
    /// The finalized height at its checks.
    pub(super) checked_at: u64,
    /// The checks assume [`Route::Direct`].
    pub(super) route: Route,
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
    transaction: AnyTransaction<'a>,
}

impl Candidate<'_> {
    /// True if the same signature was verified before, because the transaction is pending. This holds only for
    /// format 1: in format 2, the same ID does not imply the same signatures.
    fn is_verified(&self, pending: &PendingSet) -> bool {
        self.transaction.envelope.is_none() && pending.contains(&self.validated.id)
    }
}

/// The chain's minimum fee during one round.
struct MinimumFee<'a> {
    ledger: &'a LedgerReader,
    amount: u64,
    /// The owners of the latest validator set, read when first needed.
    members: Option<Vec<Address>>,
}

impl<'a> MinimumFee<'a> {
    fn read(ledger: &'a LedgerReader) -> Result<Self, StorageError> {
        Ok(Self { ledger, amount: ledger.policy()?.minimum_fee, members: None })
    }

    /// True if the minimum does not apply to the transaction.
    fn is_exempt(&mut self, transaction: &AnyTransaction<'_>) -> Result<bool, StorageError> {
        Ok(self.is_governance(transaction)? && self.ledger.allowances()?.admits_exemption(transaction.sender))
    }

    /// True for an operation or a ballot of a member's owner or an approved owner.
    fn is_governance(&mut self, transaction: &AnyTransaction<'_>) -> Result<bool, StorageError> {
        let class = FeeClass::of(&transaction.action);
        if !class.may_be_exempt() {
            return Ok(false);
        }

        if self.members.is_none() {
            let members = self.ledger.validator_set(None)?.into_iter().flat_map(|set| set.members);
            self.members = Some(members.map(|member| member.owner).collect());
        }
        let is_member = self.members.as_ref().is_some_and(|members| members.contains(&transaction.sender));
        let is_approved = self.ledger.is_approved(&transaction.sender)?;
        Ok(class.is_exempt(OwnerStatus { is_member, is_approved }))
    }
}

/// Maps an epoch to the signing domain of its votes: the genesis hash, unless the owners have restarted the chain.
pub type VoteDomains = Arc<dyn Fn(Epoch) -> Digest + Send + Sync>;

/// The context that transactions are checked against.
pub(super) struct Checks<'a> {
    chain: ChainId,
    domains: &'a VoteDomains,
    /// The version of the current epoch. Versions only add kinds, so a batch stays valid in later epochs.
    protocol: Protocol,
    finalized_height: u64,
    /// If true, only the operations and ballots with which owners maintain the validator set are admitted.
    is_volume_low: bool,
    ledger: &'a LedgerReader,
    metrics: &'a TransactionMetrics,
}

impl<'a> Checks<'a> {
    /// The context as of now. The round that it serves must begin afterward.
    pub(super) fn of(shared: &'a Shared) -> Self {
        Self {
            chain: shared.chain,
            domains: &shared.domains,
            protocol: *shared.protocol.borrow(),
            finalized_height: *shared.finalized_height.borrow(),
            is_volume_low: shared.is_volume_low.load(Ordering::Relaxed),
            ledger: &shared.ledger,
            metrics: &shared.metrics,
        }
    }

    /// Checks one round of submissions and returns the verdicts in the same order. The accounts are read at some point
    /// during the check.
    pub(super) fn run(
        &self,
        round: &[Bytes],
        pending: &Mutex<PendingSet>,
        signatures: &SignatureChecker,
    ) -> Vec<Verdict> {
        let mut verdicts = vec![Verdict::Refused(Rejection::Unavailable); round.len()];
        let mut candidates = Vec::with_capacity(round.len());
        for (place, bytes) in round.iter().enumerate() {
            match self.decode(place, bytes) {
                Ok(candidate) => candidates.push(candidate),
                Err(rejection) => verdicts[place] = Verdict::Refused(rejection),
            }
        }

        match self.check_state(&candidates) {
            Ok(states) => {
                for (candidate, state) in candidates.iter().zip(states) {
                    verdicts[candidate.place] = state;
                }
            }
            Err(error) => tracing::error!(%error, "admission cannot read the ledger"),
        }
        candidates.retain(|candidate| matches!(verdicts[candidate.place], Verdict::Validated(..)));

        let known = pending.lock();
        candidates.retain(|candidate| !candidate.is_verified(&known));
        drop(known);

        for place in self.find_forged(&candidates, signatures) {
            verdicts[place] = Verdict::Refused(Rejection::InvalidSignature);
            candidates.retain(|candidate| candidate.place != place);
        }
        for candidate in candidates.iter().filter(|candidate| !self.is_proven(&candidate.transaction)) {
            verdicts[candidate.place] = Verdict::Refused(Rejection::InvalidProof);
        }
        verdicts
    }

    fn decode<'b>(&self, place: usize, bytes: &'b Bytes) -> Result<Candidate<'b>, Rejection> {
        let transaction = AnyTransaction::decode_detailed(bytes, self.protocol)?;
        let terms = &transaction.terms;
        let expiry_height = terms.expiry_height;

        if terms.chain != self.chain {
            return Err(Rejection::WrongChain { found: terms.chain, expected: self.chain });
        }
        if let Some(envelope) = &transaction.envelope
            && let expected = (self.domains)(Epoch(0))
            && envelope.genesis_hash != expected
        {
            return Err(Rejection::WrongGenesis { expected });
        }
        if transaction.sender.is_small_order() {
            return Err(Rejection::SmallOrderSender);
        }

        let validated = Validated {
            id: TransactionId::of(bytes),
            sender: transaction.sender,
            nonce: terms.nonce,
            fee: terms.fee,
            weight: bizra_transaction::weight(bytes),
            cost: transaction.cost(),
            expiry_height,
            checked_at: self.finalized_height,
            route: Route::Direct,
        };
        Ok(Candidate { place, validated, transaction })
    }

    /// Checks candidates against receipts and accounts.
    fn check_state(&self, candidates: &[Candidate<'_>]) -> Result<Vec<Verdict>, StorageError> {
        let transactions: Vec<_> = candidates.iter().map(|candidate| candidate.validated).collect();
        let findings = outcome::read(self.ledger, self.finalized_height, &transactions, Seen::Never)?;
        let mut fees = MinimumFee::read(self.ledger)?;

        let mut verdicts = Vec::with_capacity(candidates.len());
        for (candidate, (finding, account)) in candidates.iter().zip(findings) {
            verdicts.push(match finding {
                Finding::Executed => Verdict::Final(candidate.validated.id),
                Finding::Closed(rejection) => Verdict::Refused(rejection),
                Finding::Open => match self.obstacle(candidate, account, &mut fees)? {
                    Some(rejection) => Verdict::Refused(rejection),
                    None => Verdict::Validated(self.with_fee_due(candidate, fees.amount), account),
                },
            });
        }
        Ok(verdicts)
    }

    /// Returns a candidate's fields with the fee that it pays at this minimum.
    fn with_fee_due(&self, candidate: &Candidate<'_>, minimum: u64) -> Validated {
        let fee = fee_due(candidate.validated.fee, minimum, self.protocol.rules());
        Validated { fee, cost: candidate.transaction.cost_with(fee), ..candidate.validated }
    }

    /// Checks admitted transactions again, just before they enter a batch.
    pub(super) fn meet_conditions(
        &self,
        dequeued: &[(Outgoing, Condition)],
    ) -> Result<Vec<Result<(), Rejection>>, StorageError> {
        let mut results = vec![Ok(()); dequeued.len()];
        let mut candidates = Vec::new();
        for (place, (outgoing, condition)) in dequeued.iter().enumerate() {
            if *condition != Condition::None {
                results[place] = self.decode(place, &outgoing.bytes).map(|candidate| candidates.push(candidate));
            }
        }

        let mut fees = MinimumFee::read(self.ledger)?;
        for (candidate, verdict) in candidates.iter().zip(self.check_state(&candidates)?) {
            let (_, condition) = dequeued[candidate.place];
            let rejection = match verdict {
                Verdict::Validated(validated, account) if condition == Condition::Safe => {
                    self.risk(&candidate.transaction, validated, account, &mut fees)?
                }
                Verdict::Validated(..) => None,
                // Settlement finds the receipt.
                Verdict::Final(_) => Some(Rejection::TimedOut),
                Verdict::Refused(rejection) => Some(rejection),
            };
            results[candidate.place] = rejection.map_or(Ok(()), Err);
        }
        Ok(results)
    }

    /// Returns why a transaction that passes admission is not safe (D9).
    fn risk(
        &self,
        transaction: &AnyTransaction<'_>,
        validated: Validated,
        account: Account,
        fees: &mut MinimumFee<'_>,
    ) -> Result<Option<Rejection>, StorageError> {
        if validated.nonce != account.nonce {
            return Ok(Some(Rejection::NonceTooHigh { expected: account.nonce }));
        }
        if validated.fee > account.balance {
            return Ok(Some(Rejection::InsufficientBalance { balance: account.balance }));
        }

        let is_privileged = fees.is_governance(transaction)?;
        Ok((!is_predictable(transaction, self.finalized_height, is_privileged)).then_some(Rejection::Busy))
    }

    /// Returns the reason that the next block would not include a transaction whose nonce is unused.
    fn obstacle(
        &self,
        candidate: &Candidate<'_>,
        account: Account,
        fees: &mut MinimumFee<'_>,
    ) -> Result<Option<Rejection>, StorageError> {
        let Validated { sender, fee, cost, expiry_height, .. } = candidate.validated;
        let transaction = &candidate.transaction;

        // Counted from the next block, which is the first that can include the transaction.
        let latest = self.finalized_height.saturating_add(1 + RECEIPT_BLOCKS);
        // Collecting several signatures can take days, so format 2 has no limit.
        if expiry_height > latest && transaction.envelope.is_none() {
            return Ok(Some(Rejection::ExpiryTooFar { expiry_height, latest }));
        }

        if !self.ledger.is_authorized(sender, account, transaction.signers())? {
            return Ok(Some(Rejection::Unauthorized));
        }
        let is_unknown = account == Account::default() && !self.ledger.is_owner(&sender)?;
        if is_unknown {
            let is_free = cost == Some(0);
            return Ok(Some(if is_free {
                Rejection::UnknownSender
            } else {
                Rejection::InsufficientBalance { balance: 0 }
            }));
        }

        if fee < fees.amount && !fees.is_exempt(transaction)? {
            return Ok(Some(Rejection::FeeTooLow { minimum: fees.amount }));
        }
        if self.is_volume_low && !fees.is_governance(transaction)? {
            return Ok(Some(Rejection::VolumeLow));
        }
        Ok(None)
    }

    /// True if the operation's key proof or report is signed by the consensus key that it names.
    fn is_proven(&self, transaction: &AnyTransaction<'_>) -> bool {
        let AnyAction::Operation(operation) = &transaction.action else { return true };
        match &**operation {
            Operation::ActivateValidator(proof) | Operation::RotateConsensusKey(proof) => {
                proof.is_valid(transaction.sender)
            }
            Operation::ReportEquivocation(report) => {
                report.is_valid_by((self.domains)(report.first.0.epoch), &bizra_transaction::verify)
            }
            Operation::ReserveStake { .. }
            | Operation::ReleaseStake { .. }
            | Operation::RegisterValidator { .. }
            | Operation::DeregisterValidator
            | Operation::DeactivateValidator
            | Operation::UpdateParameters(_) => true,
        }
    }

    /// The indexes of the candidates with an invalid signature.
    fn find_forged(&self, candidates: &[Candidate<'_>], signatures: &SignatureChecker) -> Vec<usize> {
        if candidates.is_empty() || !self.chain.is_signed() {
            return Vec::new();
        }

        let start = Instant::now();
        let items: Vec<SignatureItem<'_>> = candidates
            .iter()
            .flat_map(|candidate| SignatureItem::all(&candidate.transaction, candidate.place))
            .collect();
        let invalid = signatures.find_invalid(&items);
        self.metrics.verified_at_once.observe(items.len() as f64);
        self.metrics.verify_seconds.observe(start.elapsed().as_secs_f64());
        invalid.into_iter().filter_map(|index| items.get(index)).map(|item| item.transaction_index).collect()
    }
}
