//! The task that looks up the IDs of calls, and signs and stores the new ones in groups.
//!
//! A [`Call`] whose ID is already stored is answered from its record, or waits for it. Each other call becomes a
//! [`Draft`], which either gets a nonce and a signature or is refused. This task submits nothing: the delivery task
//! finds the records in the store.

use std::collections::{HashMap, HashSet};
use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bizra_ledger::RejectionReason;
use bizra_transaction::{
    Address, AnyAction, AssetId, FeeClass, Instruction, PartyAction, SigningRules, Terms, UnsignedTransaction,
};
use futures::{StreamExt as _, stream};
use tokio::sync::mpsc;

use super::chain::ChainView;
use super::exclusive::{SenderRecord, check_shared};
use super::issuer::sign;
use super::reason::Reason;
use super::record::{NO_SIGNATURE, Record, Version};
use super::request::{sponsored, with_party};
use super::sender::{cannot_send, unknown_sender};
use super::steps::Fault;
use super::waiters::{self, Reply};
use super::{GROUP_MAX, PayError, Request, SIGNING_MAX, Shared};
use crate::client::{RETRY_PAUSE, RETRY_TIME, Receipt};
use crate::signer::{Signer, SignerError};

/// How long the account is used while payments are open, and how long the minimum fee is.
const ACCOUNT_AGE_MAX: Duration = Duration::from_secs(1);
const RULES_AGE_MAX: Duration = Duration::from_secs(10);
const CONFLICT_PAUSE_MAX_MILLISECONDS: u64 = 20;

pub(super) struct Call {
    pub(super) id: String,
    pub(super) kind: CallKind,
    pub(super) reply: Reply,
    pub(super) made: Instant,
}

pub(super) enum CallKind {
    Execute(Request),
    Wait,
    Cancel,
}

impl Call {
    fn must_cancel(&self, record: &Record) -> bool {
        matches!(self.kind, CallKind::Cancel) && record.can_be_canceled()
    }

    /// Returns why this call cannot be answered with the record that has its ID.
    fn conflict(&self, record: &Record, sender: Address) -> Option<PayError> {
        if let CallKind::Execute(request) = &self.kind
            && !record.matches(request.action(), request.capacity)
        {
            return Some(PayError::IdInUse(self.id.clone()));
        }

        if record.sender != sender && record.body.outcome.is_none() {
            let sender = record.sender.to_bech32m();
            let cause = format!("its sender is {sender}; use the same sponsor as before");
            return Some(PayError::unknown(&self.id, cause));
        }
        None
    }

    fn answer(self, result: Result<Receipt, PayError>) {
        // The caller may have left.
        let _ = self.reply.send(result);
    }
}

pub(super) async fn run(shared: Arc<Shared>, mut received: mpsc::UnboundedReceiver<Call>) {
    let mut intake = Intake { shared: &shared, calls: Vec::new(), group_max: GROUP_MAX };
    let mut failing_since = None;
    loop {
        if intake.calls.is_empty() {
            let Some(call) = received.recv().await else { return };
            intake.calls.push(call);
        }

        let room = GROUP_MAX - intake.calls.len();
        intake.calls.extend(std::iter::from_fn(|| received.try_recv().ok()).take(room));
        intake.calls.retain(|call| !call.reply.is_closed());

        let Err(fault) = intake.attempt().await else {
            failing_since = None;
            continue;
        };

        intake.fail_calls(&fault, *failing_since.get_or_insert_with(Instant::now));
        if !intake.calls.is_empty() {
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }
}

struct Intake<'a> {
    shared: &'a Shared,
    /// The calls whose IDs are not known to be stored.
    calls: Vec<Call>,
    group_max: usize,
}

/// A new record, and what to sign unless it has an outcome.
struct Draft {
    record: Record,
    to_sign: Option<SigningJob>,
    /// Why the sender cannot send. The record is then not stored.
    obstacle: Option<String>,
}

struct SigningJob {
    unsigned: UnsignedTransaction,
    signers: Vec<Signer>,
}

struct SigningFailure {
    id: String,
    error: SignerError,
}

impl Draft {
    async fn sign(self) -> Result<Record, SigningFailure> {
        let Self { mut record, to_sign, .. } = self;
        let Some(SigningJob { unsigned, signers }) = to_sign else { return Ok(record) };

        match sign(&signers, &unsigned, None).await {
            Ok(version) => {
                record.add(version);
                Ok(record)
            }
            Err(error) => Err(SigningFailure { id: record.id, error }),
        }
    }
}

/// Why a request gets no nonce.
struct Refusal {
    reason: Reason,
    detail: String,
}

impl Refusal {
    fn new(reason: Reason, detail: impl Into<String>) -> Self {
        Self { reason, detail: detail.into() }
    }

    fn not_signed(cause: impl fmt::Display) -> Self {
        Self::new(Reason::NotSigned, cause.to_string())
    }
}

/// What a request would take from the sender's balance of the coin.
struct Price {
    /// The part of the signed fee that the balance must cover.
    fee: u64,
    minimum_fee: u64,
    /// The fee and the amount.
    cost: u64,
}

/// What is left for the next request of a group.
struct Budget {
    view: ChainView,
    nonce: u64,
    balance: u64,
}

impl Budget {
    /// Returns why the wallet does not sign this request.
    fn refusal(&self, sender: Address, request: &Request, price: &Price) -> Option<Refusal> {
        let Price { fee, minimum_fee, cost } = *price;
        let balance = self.balance;

        if fee > balance {
            let finding = format!("has {balance} base units of the coin available, but the fee is {fee}");
            return Some(Refusal::new(Reason::CannotSend, cannot_send(sender, &finding)));
        }
        if let Some(recipient) = request.keyless {
            let detail = format!("no key belongs to the recipient {recipient}; check it for typos");
            return Some(Refusal::new(Reason::InvalidRecipient, detail));
        }
        if fee < minimum_fee {
            let detail = format!("the fee is below the chain's minimum of {minimum_fee}");
            return Some(Refusal::new(Reason::Rejected(RejectionReason::FeeTooLow), detail));
        }
        if cost > balance {
            let detail = format!("the sender's available balance of {balance} does not cover {cost}; fund it");
            return Some(Refusal::new(Reason::Rejected(RejectionReason::InsufficientBalance), detail));
        }
        None
    }

    /// Takes the next nonce, and a cost that the balance covers.
    fn spend(&mut self, cost: u64) {
        self.nonce = self.nonce.saturating_add(1);
        self.balance -= cost;
    }
}

impl Intake<'_> {
    async fn attempt(&mut self) -> Result<(), Fault> {
        let Shared { store, issuer, .. } = self.shared;
        let ids: Vec<_> = self.calls.iter().map(|call| call.id.clone()).collect();
        let known = store.get(issuer.account, &ids).await?;

        if self.reopen_or_cancel(&known).await? {
            return Ok(());
        }

        self.answer_known_calls(&known);
        if self.calls.is_empty() {
            return Ok(());
        }

        let mut drafts = self.draft_group().await?;
        for Draft { record, obstacle, .. } in drafts.extract_if(.., |draft| draft.obstacle.is_some()) {
            self.fail_id(&record.id, obstacle.unwrap_or_default());
        }

        let records = self.sign_group(drafts).await;
        self.store_group(records).await
    }

    /// Returns the records before the first that cannot be signed.
    async fn sign_group(&mut self, drafts: Vec<Draft>) -> Vec<Record> {
        let signed: Vec<_> = stream::iter(drafts).map(Draft::sign).buffered(SIGNING_MAX).collect().await;
        self.fail_unsigned(signed.iter().filter_map(|signed| signed.as_ref().err()));

        // The records after a failure would leave a gap in the nonces.
        signed.into_iter().map_while(Result::ok).collect()
    }

    async fn store_group(&mut self, records: Vec<Record>) -> Result<(), Fault> {
        if self.shared.store.insert(&records).await? {
            self.group_max = GROUP_MAX.min(self.group_max * 2);
            let stored = records.into_iter().map(|record| (record.id.clone(), record)).collect();
            self.answer_known_calls(&stored);
        } else {
            // Another wallet has taken an ID or a nonce. A smaller group at another time is less likely to conflict.
            self.group_max = records.len().div_ceil(2).max(1);
            let pause = getrandom::u64().unwrap_or(0) % CONFLICT_PAUSE_MAX_MILLISECONDS;
            tokio::time::sleep(Duration::from_millis(pause)).await;
        }
        Ok(())
    }

    /// Fails all calls after a permanent fault. After a transient one, it fails those that have waited long enough.
    fn fail_calls(&mut self, fault: &Fault, failing_since: Instant) {
        let is_permanent = !fault.is_transient();
        let must_fail = |call: &mut Call| is_permanent || call.made.max(failing_since).elapsed() >= RETRY_TIME;

        for call in self.calls.extract_if(.., must_fail) {
            let error = match fault {
                Fault::Node(error) => error.clone().into(),
                Fault::Store(_) | Fault::Signer(_) | Fault::UnknownNonces(_) => PayError::unknown(&call.id, fault),
            };
            call.answer(Err(error));
        }
    }

    fn fail_unsigned<'a>(&mut self, failures: impl IntoIterator<Item = &'a SigningFailure>) {
        for SigningFailure { id, error } in failures {
            self.fail_id(id, error);
        }
    }

    fn fail_id(&mut self, id: &str, cause: impl fmt::Display) {
        for call in self.calls.extract_if(.., |call| call.id == id) {
            call.answer(Err(PayError::unknown(id, &cause)));
        }
    }

    /// Opens the parked records, and adds the requested cancellations. Returns true if the records must be read again.
    async fn reopen_or_cancel(&mut self, known: &HashMap<String, Record>) -> Result<bool, Fault> {
        let Shared { store, issuer, chain, .. } = self.shared;
        let mut changed = HashMap::new();
        let mut failures = Vec::new();

        for call in &self.calls {
            let Some(record) = known.get(&call.id).filter(|record| record.sender == issuer.sender) else { continue };
            if record.is_parked() {
                changed.insert(&call.id, Record { is_open: true, ..record.clone() });
            } else if call.must_cancel(record) {
                let mut record = record.clone();
                match issuer.cancel(&record, Reason::Canceled.name(), &chain.view()).await {
                    Ok(version) => {
                        record.add(version);
                        changed.insert(&call.id, record);
                    }
                    Err(error) => failures.push(SigningFailure { id: record.id, error }),
                }
            }
        }

        let changed: Vec<_> = changed.into_values().collect();
        self.fail_unsigned(&failures);
        store.update(&changed).await?;
        Ok(!changed.is_empty())
    }

    /// Answers the calls for these stored records, or leaves them to the delivery task. Other calls stay.
    fn answer_known_calls(&mut self, stored: &HashMap<String, Record>) {
        for call in std::mem::take(&mut self.calls) {
            match stored.get(&call.id) {
                Some(record) => self.answer_known_call(call, record),
                None if self.waits_for_nothing(&call) => {
                    let error = PayError::unknown(&call.id, waiters::NOT_STORED);
                    call.answer(Err(error));
                }
                None => self.calls.push(call),
            }
        }
    }

    /// True if the call only waits, and no earlier call will store its ID.
    fn waits_for_nothing(&self, call: &Call) -> bool {
        matches!(call.kind, CallKind::Wait) && self.calls.iter().all(|earlier| earlier.id != call.id)
    }

    fn answer_known_call(&mut self, call: Call, record: &Record) {
        let Shared { issuer, waiters, wake, .. } = self.shared;

        if let Some(error) = call.conflict(record, issuer.sender) {
            call.answer(Err(error));
        } else if call.must_cancel(record) {
            // The next attempt adds the cancellation.
            self.calls.push(call);
        } else if let Some(result) = waiters::result(record) {
            call.answer(result);
        } else {
            let caller_request = if let CallKind::Execute(request) = call.kind { Some(request) } else { None };
            waiters.add(record, call.reply, caller_request);
            wake.notify_one();
        }
    }

    /// Gives each new ID a nonce or a refusal.
    async fn draft_group(&self) -> Result<Vec<Draft>, Fault> {
        let Shared { store, issuer, chain, .. } = self.shared;
        let mut seen = HashSet::new();
        let group: Vec<_> = self.calls.iter().filter(|call| seen.insert(&call.id)).take(self.group_max).collect();

        // The store may have gone back in time since the last attempt, which only a new read of the account shows.
        let exclusive = SenderRecord::read(self.shared).await?;
        let mut view = if exclusive.is_some() { chain.refresh(RULES_AGE_MAX).await? } else { chain.view() };

        let mut is_first_pass = true;
        loop {
            let position = store.position(issuer.sender, view.account.nonce).await?;

            let is_recent = position.has_open && view.taken.elapsed() < ACCOUNT_AGE_MAX;
            let must_refresh = is_first_pass && !is_recent && !were_made_by(&group, view.taken);
            is_first_pass = false;
            if must_refresh {
                view = match chain.refresh(RULES_AGE_MAX).await {
                    // While payments are open, an outage only delays new ones.
                    Err(error) if error.is_transient() && position.has_open => view,
                    refreshed => refreshed?,
                };
                continue;
            }

            let mut budget = Budget {
                view,
                nonce: position.next_nonce.max(view.next_nonce()),
                balance: view.account.balance.saturating_sub(position.cost),
            };
            let unknown = unknown_sender(self.shared, &view).await?;
            let drafts: Vec<_> = group.iter().map(|call| self.draft(call, unknown.as_deref(), &mut budget)).collect();

            // A refusal is final, so it must not rest on what was read before its call.
            let has_refusal = drafts.iter().any(|draft| !draft.record.is_open);
            let oldest_read = view.taken.min(view.rules.taken);
            if !has_refusal || were_made_by(&group, oldest_read) {
                self.check_nonces(exclusive.as_ref(), &view).await?;
                return Ok(drafts);
            }
            view = chain.refresh(Duration::ZERO).await?;
        }
    }

    /// Fails, or warns, if the store may have forgotten the group's IDs. Not even a refusal may then be stored.
    async fn check_nonces(&self, exclusive: Option<&SenderRecord>, view: &ChainView) -> Result<(), Fault> {
        if let Some(sender) = exclusive {
            return sender.check(self.shared, view).await?.map_or(Ok(()), |unknown| Err(unknown.into()));
        }

        let warning = &self.shared.warnings.unknown_nonces;
        if !warning.is_completed()
            && let Some(unknown) = check_shared(self.shared, view).await?
        {
            warning.call_once(|| tracing::warn!(sender = %self.shared.issuer.sender, "{unknown}"));
        }
        Ok(())
    }

    fn draft(&self, call: &Call, unknown_sender: Option<&str>, budget: &mut Budget) -> Draft {
        let mut record = self.shared.issuer.record(&call.id);
        let admission = match (unknown_sender, &call.kind) {
            (Some(cause), _) => Err(Refusal::new(Reason::CannotSend, cause)),
            (None, CallKind::Execute(request)) => self.admit(request, &mut record, budget),
            (None, CallKind::Wait | CallKind::Cancel) => {
                Err(Refusal::new(Reason::Canceled, "the ID was canceled before any payment had it"))
            }
        };

        match admission {
            Ok(job) => Draft { record, to_sign: Some(job), obstacle: None },
            Err(Refusal { reason: Reason::CannotSend, detail }) => {
                Draft { record, to_sign: None, obstacle: Some(detail) }
            }
            Err(refusal) => {
                record.refuse(refusal.reason.name(), refusal.detail);
                Draft { record, to_sign: None, obstacle: None }
            }
        }
    }

    /// Opens the record with the budget's next nonce, unless the request is refused.
    fn admit(&self, request: &Request, record: &mut Record, budget: &mut Budget) -> Result<SigningJob, Refusal> {
        let issuer = &self.shared.issuer;
        let view = budget.view;
        let action = sponsored(request.action(), issuer.account, issuer.sender).map_err(Refusal::not_signed)?;
        let signers = issuer.signers_with(&request.co_signers);

        // The wallet knows neither the sender's membership nor its approval, and an owner may have no balance. It
        // therefore assumes the exemption. Other senders get `FeeTooLow`, and sign again.
        let minimum_fee = if FeeClass::of(&action).may_be_exempt() { 0 } else { view.rules.signing.minimum_fee };
        let rules = SigningRules { minimum_fee, ..view.rules.signing };
        let fee = request.fee.unwrap_or_else(|| rules.default_fee(issuer.sender, &action));
        let reserved_fee = rules.reserved_fee(fee);
        let cost = debit(&action, issuer.sender).saturating_add(reserved_fee);

        if let Some(refusal) = budget.refusal(issuer.sender, request, &Price { fee: reserved_fee, minimum_fee, cost }) {
            // An unsigned version states the request, so that another request with this ID can be told apart.
            let terms = Terms { chain: view.rules.chain, nonce: 0, fee, expiry_height: 1 };
            let unsigned = self.prepare(request, &action, &signers, &view, terms)?;
            let placeholder = unsigned.assemble(|_| Some(NO_SIGNATURE));
            record.body.versions.extend(placeholder.map(|transaction| Version { transaction, cancels: None }));
            return Err(refusal);
        }

        let terms = issuer.terms(&view, budget.nonce, fee);
        let unsigned = self.prepare(request, &action, &signers, &view, terms)?;

        record.nonce = Some(budget.nonce);
        record.is_open = true;
        record.cost = cost;
        record.body.fixed_fee = request.fee.is_some();
        budget.spend(cost);
        Ok(SigningJob { unsigned, signers })
    }

    fn prepare(
        &self,
        request: &Request,
        action: &AnyAction<'_>,
        signers: &[Signer],
        view: &ChainView,
        terms: Terms,
    ) -> Result<UnsignedTransaction, Refusal> {
        let unsigned = self.shared.issuer.prepare(action, signers, view, terms).map_err(Refusal::not_signed)?;
        unsigned.with_capacity(request.capacity).map_err(Refusal::not_signed)
    }
}

/// True if no call was made after this time.
fn were_made_by(calls: &[&Call], time: Instant) -> bool {
    calls.iter().all(|call| call.made <= time)
}

/// The amount of a single coin payment to another account. Among several actions, one may fund another.
fn debit(action: &AnyAction<'_>, sender: Address) -> u64 {
    let AnyAction::Atomic { actions, .. } = with_party(action.clone(), sender) else { return 0 };
    match actions[..] {
        [PartyAction { party, instruction: Instruction::Pay { asset: AssetId::COIN, recipient, amount } }]
            if party == sender && recipient != sender =>
        {
            amount
        }
        _ => 0,
    }
}
