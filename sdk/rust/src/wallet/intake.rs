//! The task that looks up the IDs of calls, and signs and stores the new ones in groups.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bizra_transaction::{Address, AnyAction, AssetId, Instruction, PartyAction, UnsignedTransaction};
use futures::{StreamExt as _, stream};
use tokio::sync::mpsc;

use super::chain::Snapshot;
use super::issuer::{keys, sign};
use super::record::{Record, Version};
use super::request::{sponsored, with_party};
use super::steps::Fault;
use super::waiters::{self, Reply};
use super::{GROUP_MAX, PayError, Request, SIGNING_MAX, Shared};
use crate::client::{RETRY_PAUSE, RETRY_TIME};
use crate::signer::{Signer, SignerError};

/// How long the account is used while payments are open, and how long the minimum fee is.
const ACCOUNT_AGE_MAX: Duration = Duration::from_secs(1);
const RULES_AGE_MAX: Duration = Duration::from_secs(10);
const CONFLICT_PAUSE_MAX_MILLISECONDS: u64 = 20;
const CANCELED: &str = "Canceled";

pub(super) struct Call {
    pub(super) id: String,
    pub(super) wish: Wish,
    pub(super) reply: Reply,
    pub(super) made: Instant,
}

pub(super) enum Wish {
    Execute(Request),
    Wait,
    Cancel,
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
        let since = *failing_since.get_or_insert_with(Instant::now);
        let has_waited = |call: &mut Call| !fault.is_transient() || call.made.max(since).elapsed() >= RETRY_TIME;
        for Call { id, reply, .. } in intake.calls.extract_if(.., has_waited) {
            let _ = reply.send(Err(match &fault {
                Fault::Node(error) => error.clone().into(),
                Fault::Store(_) | Fault::Signer(_) => PayError::unknown(&id, &fault),
            }));
        }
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
struct Draft(Record, Option<(UnsignedTransaction, Vec<Signer>)>);

impl Draft {
    async fn sign(self) -> Result<Record, (String, SignerError)> {
        let Self(mut record, unsigned) = self;
        if let Some((unsigned, signers)) = unsigned {
            record.add(sign(&signers, &unsigned, None).await.map_err(|error| (record.id.clone(), error))?);
        }
        Ok(record)
    }
}

/// What is left for the next request of a group.
struct Budget {
    snapshot: Snapshot,
    nonce: u64,
    balance: u64,
    is_sender_known: bool,
}

impl Intake<'_> {
    async fn attempt(&mut self) -> Result<(), Fault> {
        let Shared { store, issuer, .. } = self.shared;
        let ids: Vec<_> = self.calls.iter().map(|call| call.id.clone()).collect();
        let known = store.get(issuer.account, &ids).await?;
        if self.amend(&known).await? {
            return Ok(());
        }
        self.attend(&known);
        if self.calls.is_empty() {
            return Ok(());
        }
        let drafts = self.draft_group().await?;
        let signed: Vec<_> = stream::iter(drafts).map(Draft::sign).buffered(SIGNING_MAX).collect().await;
        self.fail_unsigned(signed.iter().filter_map(|signed| signed.as_ref().err()));
        // The records after a failure would leave a gap in the nonces.
        let records: Vec<_> = signed.into_iter().map_while(Result::ok).collect();
        if store.insert(&records).await? {
            self.group_max = GROUP_MAX.min(self.group_max * 2);
            self.attend(&records.into_iter().map(|record| (record.id.clone(), record)).collect());
        } else {
            self.group_max = records.len().div_ceil(2).max(1);
            let pause = getrandom::u64().unwrap_or(0) % CONFLICT_PAUSE_MAX_MILLISECONDS;
            tokio::time::sleep(Duration::from_millis(pause)).await;
        }
        Ok(())
    }

    fn fail_unsigned<'a>(&mut self, failures: impl IntoIterator<Item = &'a (String, SignerError)>) {
        for (id, error) in failures {
            for call in self.calls.extract_if(.., |call| call.id == *id) {
                let _ = call.reply.send(Err(PayError::unknown(id, error)));
            }
        }
    }

    /// Opens the parked records, and adds the requested cancellations. Returns true if the records must be read again.
    async fn amend(&mut self, known: &HashMap<String, Record>) -> Result<bool, Fault> {
        let Shared { store, issuer, chain, .. } = self.shared;
        let (mut changed, mut failed) = (HashMap::new(), Vec::new());
        for call in &self.calls {
            let Some(record) = known.get(&call.id).filter(|record| record.sender == issuer.sender) else { continue };
            if record.is_parked() {
                changed.insert(&call.id, Record { is_open: true, ..record.clone() });
            } else if call.must_cancel(record) {
                let mut record = record.clone();
                match issuer.cancel(&record, CANCELED, &chain.snapshot()).await {
                    Ok(version) => {
                        record.add(version);
                        changed.insert(&call.id, record);
                    }
                    Err(error) => failed.push((record.id, error)),
                }
            }
        }
        let changed: Vec<_> = changed.into_values().collect();
        self.fail_unsigned(&failed);
        store.update(&changed).await?;
        Ok(!changed.is_empty())
    }

    /// Answers the calls for these stored records, or leaves them to the courier.
    fn attend(&mut self, stored: &HashMap<String, Record>) {
        let Shared { issuer, waiters, wake, .. } = self.shared;
        for call in std::mem::take(&mut self.calls) {
            let result = match (stored.get(&call.id), &call.wish) {
                (None, Wish::Wait) if self.calls.iter().all(|earlier| earlier.id != call.id) => {
                    Err(PayError::unknown(&call.id, waiters::NOT_STORED))
                }
                (Some(record), Wish::Execute(request)) if !record.matches(request.action(), request.capacity) => {
                    Err(PayError::IdInUse(call.id))
                }
                (Some(record), _) if record.sender != issuer.sender && record.body.outcome.is_none() => {
                    let sender = record.sender.to_bech32m();
                    Err(PayError::unknown(
                        &call.id,
                        format_args!("its sender is {sender}; use the same sponsor as before"),
                    ))
                }
                (Some(record), _) if !call.must_cancel(record) => {
                    let Some(result) = waiters::result(record) else {
                        let stated = if let Wish::Execute(request) = call.wish { Some(request) } else { None };
                        waiters.add(record, call.reply, stated);
                        wake.notify_one();
                        continue;
                    };
                    result
                }
                _ => {
                    self.calls.push(call);
                    continue;
                }
            };
            let _ = call.reply.send(result);
        }
    }

    /// Gives each new ID a nonce or a refusal.
    async fn draft_group(&self) -> Result<Vec<Draft>, Fault> {
        let Shared { store, issuer, chain, .. } = self.shared;
        let mut seen = HashSet::new();
        let group: Vec<_> = self.calls.iter().filter(|call| seen.insert(&call.id)).take(self.group_max).collect();
        let (mut snapshot, mut may_refresh) = (chain.snapshot(), true);
        loop {
            let is_current = |taken: Instant| group.iter().all(|call| call.made <= taken);
            let position = store.position(issuer.sender, snapshot.account.nonce).await?;
            let is_recent = position.has_open && snapshot.taken.elapsed() < ACCOUNT_AGE_MAX;
            if std::mem::take(&mut may_refresh) && !is_current(snapshot.taken) && !is_recent {
                snapshot = match chain.refresh(RULES_AGE_MAX).await {
                    // While payments are open, an outage only delays new ones.
                    Err(error) if error.is_transient() && position.has_open => snapshot,
                    refreshed => refreshed?,
                };
                continue;
            }
            let is_unused = (snapshot.account.balance, snapshot.account.nonce) == (0, 0);
            let mut budget = Budget {
                snapshot,
                nonce: position.next_nonce.max(snapshot.next_nonce()),
                balance: snapshot.account.balance.saturating_sub(position.cost),
                is_sender_known: !is_unused
                    || keys(&issuer.sender_signers) != [issuer.sender]
                    || chain.is_owner().await?,
            };
            let drafts: Vec<_> = group.iter().map(|call| self.draft(call, &mut budget)).collect();
            // A refusal is final, so it must not rest on what was read before its call.
            if is_current(snapshot.taken.min(snapshot.rules.taken)) || drafts.iter().all(|draft| draft.0.is_open) {
                return Ok(drafts);
            }
            snapshot = chain.refresh(Duration::ZERO).await?;
        }
    }

    fn draft(&self, call: &Call, budget: &mut Budget) -> Draft {
        let mut record = self.shared.issuer.record(&call.id);
        let unsigned = match &call.wish {
            Wish::Execute(request) => self.admit(request, &mut record, budget),
            Wish::Wait | Wish::Cancel => Err((CANCELED, "the ID was canceled before any payment had it".to_owned())),
        };
        let unsigned = unsigned.map_err(|(reason, detail)| record.refuse(reason, detail)).ok();
        Draft(record, unsigned)
    }

    /// Opens the record, or returns the reason and the description of its refusal.
    fn admit(
        &self,
        request: &Request,
        record: &mut Record,
        budget: &mut Budget,
    ) -> Result<(UnsignedTransaction, Vec<Signer>), (&'static str, String)> {
        let (issuer, snapshot) = (&self.shared.issuer, budget.snapshot);
        let action =
            sponsored(request.action(), issuer.account, issuer.sender).map_err(|why| ("NotSigned", why.to_owned()))?;
        // Owners pay no minimum fee, and may have no balance. Other senders get `FeeTooLow`, and sign again.
        let may_be_exempt = matches!(action, AnyAction::Operation(_) | AnyAction::Ballot(_));
        let minimum = if may_be_exempt { 0 } else { snapshot.rules.minimum_fee };
        let (fee, signers) = (request.fee.unwrap_or(minimum), issuer.signers_with(&request.co_signers));
        let prepare = |terms| {
            let unsigned = issuer.prepare(&action, &signers, &snapshot, terms);
            unsigned
                .and_then(|unsigned| Ok(unsigned.with_capacity(request.capacity)?))
                .map_err(|error| ("NotSigned", error.to_string()))
        };
        let (cost, balance) = (debit(&action, issuer.sender).saturating_add(fee), budget.balance);
        let refusal = if let Some(recipient) = request.keyless {
            ("InvalidRecipient", format!("no key belongs to the recipient {recipient}; check it for typos"))
        } else if fee < minimum {
            ("FeeTooLow", format!("the fee is below the chain's minimum of {minimum}"))
        } else if cost > balance {
            let remedy = if cost == fee { "fund it, or use a sponsor" } else { "fund it" };
            (
                "InsufficientBalance",
                format!("the sender's available balance of {balance} does not cover {cost}; {remedy}"),
            )
        } else if !budget.is_sender_known {
            ("UnknownSender", "the sender has never held the coin; fund it, or use a sponsor".to_owned())
        } else {
            let unsigned = prepare((budget.nonce, fee, issuer.expiry_height(&snapshot)))?;
            (record.nonce, record.is_open, record.cost) = (Some(budget.nonce), true, cost);
            record.body.fixed_fee = request.fee.is_some();
            (budget.nonce, budget.balance) = (budget.nonce.saturating_add(1), balance - cost);
            return Ok((unsigned, signers));
        };
        let unsigned = prepare((0, fee, 1))?.assemble(|_| Some([0; 64]));
        record.body.versions.extend(unsigned.map(|transaction| Version { transaction, cancels: None }));
        Err(refusal)
    }
}

impl Call {
    fn must_cancel(&self, record: &Record) -> bool {
        matches!(self.wish, Wish::Cancel) && record.is_open && record.cancels().is_none()
    }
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
