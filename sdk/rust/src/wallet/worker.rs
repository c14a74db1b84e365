//! The task behind a wallet. It alternates between signing new payments and one round of delivery.

use std::collections::{BTreeMap, HashMap};
use std::time::{Duration, Instant};

use bizra_simplex::types::Digest;
use bizra_transaction::{
    Address, AnyAction, AnyTransaction, AssetId, ChainId, Instruction, PartyAction, Terms, TransactionId,
};
use bytes::Bytes;
use futures::{StreamExt as _, stream};
use tokio::sync::{mpsc, oneshot};

use super::journal::{Journal, JournalEntry};
use super::step::{self, Response, Step};
use super::{PayError, Payment, WalletOptions};
use crate::atomic::{SigningContext, payment_action};
use crate::client::{Client, RETRY_PAUSE, Receipt, retry};
use crate::delivery::{RESEND_INTERVAL, random_expiry};
use crate::error::ClientError;
use crate::signer::Signer;

/// The most payments that are signed, and the most transactions that are sent, in one round.
const WINDOW: usize = 256;
/// The most concurrent requests for receipts.
const READS_MAX: usize = 16;
const EXPIRY_BLOCKS: u64 = 10_000;
/// How long the chain's height and minimum fee are used while payments are open.
const REFRESH_INTERVAL: Duration = Duration::from_secs(10);

type Reply = oneshot::Sender<Result<Receipt, PayError>>;

/// A call of `pay`.
#[derive(Debug)]
pub(super) struct Request {
    pub(super) id: String,
    pub(super) payment: Payment,
    pub(super) reply: Reply,
}

/// A payment, and everything that was signed for it with its latest nonce.
struct Record {
    payment: Payment,
    nonce: u64,
    /// The transactions, each with the reason if it is a cancellation.
    versions: Vec<(Bytes, Option<String>)>,
}

impl Record {
    /// True if the last version has exactly these signers.
    fn is_signed_by(&self, keys: &[Address]) -> bool {
        let last = self.versions.last().and_then(|(bytes, _)| AnyTransaction::decode_any(bytes).ok());
        last.is_some_and(|transaction| transaction.signers() == keys)
    }
}

/// Returns the payment, if the action is a single one by the sender.
fn payment_of(sender: Address, action: &AnyAction<'_>) -> Option<Payment> {
    let payment = match action {
        AnyAction::Transfer { recipient, amount, .. } => Payment::new(*recipient, *amount),
        AnyAction::Atomic { actions, .. } => match actions[..] {
            [PartyAction { party, instruction: Instruction::Pay { asset, recipient, amount } }] if party == sender => {
                Payment { asset, ..Payment::new(recipient, amount) }
            }
            _ => return None,
        },
        AnyAction::Operation(_) | AnyAction::Ballot(_) => return None,
    };
    Some(Payment { memo: action.memo().to_vec(), ..payment })
}

/// The chain and the account when they were last read.
struct Snapshot {
    chain: ChainId,
    genesis_hash: Option<Digest>,
    height: u64,
    minimum_fee: u64,
    balance: u64,
    nonce: u64,
    next_nonce: u64,
    taken: Instant,
}

impl Snapshot {
    async fn read(client: &Client, account: Address, min_height: u64) -> Result<Self, ClientError> {
        let account = retry(|| client.recent_account(account, min_height)).await?;
        let chain = retry(|| client.chain()).await?;
        Ok(Self {
            chain: Client::chain_id(&chain)?,
            genesis_hash: Client::genesis_hash(&chain),
            height: chain.finalized_height,
            minimum_fee: chain.policy.map_or(0, |policy| policy.minimum_fee),
            balance: account.balance,
            nonce: account.nonce,
            next_nonce: account.next_nonce.max(account.nonce),
            taken: Instant::now(),
        })
    }
}

pub(super) struct Worker {
    client: Client,
    account: Address,
    /// Distinct, and in ascending order of their keys, as in a transaction.
    signers: Vec<Signer>,
    journal: Option<Box<dyn Journal>>,
    /// Entries that must reach the journal before the next round.
    unsaved: Vec<JournalEntry>,
    trust_node: bool,
    snapshot: Snapshot,
    next_nonce: u64,
    /// The height of the latest receipt.
    seen_height: u64,
    /// Every payment by ID, including finished ones, so that no ID is paid twice.
    records: HashMap<String, Record>,
    /// The payments without an outcome, by nonce and ID, and the calls that wait for each.
    open: BTreeMap<(u64, String), Vec<Reply>>,
}

impl Worker {
    pub(super) async fn open(client: Client, signer: Signer, options: WalletOptions) -> Result<Self, PayError> {
        let WalletOptions { journal, trust_node, account, co_signers: mut signers } = options;
        let account = account.unwrap_or(signer.address());
        signers.push(signer);
        signers.sort_by_key(Signer::address);
        signers.dedup_by_key(|signer| signer.address());
        let snapshot = Snapshot::read(&client, account, 0).await?;
        let (unsaved, records, open) = Default::default();
        let next_nonce = snapshot.next_nonce;
        let mut worker = Self {
            client,
            account,
            signers,
            journal,
            unsaved,
            trust_node,
            snapshot,
            next_nonce,
            seen_height: 0,
            records,
            open,
        };
        for entry in worker.with_journal(|journal| journal.load()).await.map_err(PayError::Journal)? {
            let foreign =
                || PayError::Journal(format!("entry {:?} is not a payment of this account and chain", entry.id));
            worker.restore(&entry).ok_or_else(foreign)?;
        }
        let unfinished = worker.records.iter().filter(|(_, record)| record.nonce >= worker.snapshot.nonce);
        worker.open = unfinished.map(|(id, record)| ((record.nonce, id.clone()), Vec::new())).collect();
        Ok(worker)
    }

    fn restore(&mut self, JournalEntry { id, transaction, cancels }: &JournalEntry) -> Option<()> {
        let bytes = Bytes::from(hex::decode(transaction).ok()?);
        let AnyTransaction { sender, terms, action, envelope, .. } = AnyTransaction::decode_any(&bytes).ok()?;
        let payment = payment_of(sender, &action)?;
        self.add_version(id, payment, terms.nonce, (bytes, cancels.clone()));
        let has_same_genesis =
            envelope.is_none_or(|envelope| Some(envelope.genesis_hash) == self.snapshot.genesis_hash);
        (has_same_genesis && (sender, terms.chain) == (self.account, self.snapshot.chain)).then_some(())
    }

    fn keys(&self) -> Vec<Address> {
        self.signers.iter().map(Signer::address).collect()
    }

    fn add_version(&mut self, id: &str, payment: Payment, nonce: u64, version: (Bytes, Option<String>)) {
        let record = self.records.entry(id.to_owned()).or_insert(Record { payment, nonce, versions: Vec::new() });
        if record.nonce != nonce {
            (record.nonce, record.versions) = (nonce, Vec::new());
        }
        record.versions.push(version);
        self.next_nonce = self.next_nonce.max(nonce.saturating_add(1));
    }

    /// Runs until the wallet is dropped or the journal fails.
    pub(super) async fn run(mut self, mut received: mpsc::UnboundedReceiver<Request>) {
        loop {
            let mut requests = Vec::new();
            let is_idle = self.open.values().flatten().all(Reply::is_closed);
            if (is_idle || !received.is_empty()) && received.recv_many(&mut requests, WINDOW).await == 0 {
                return;
            }
            let is_stale = is_idle || self.snapshot.taken.elapsed() > REFRESH_INTERVAL;
            // While payments are open, an outage only delays new ones.
            let outage = if is_stale && !requests.is_empty() { self.refresh().await.err() } else { None };
            for request in requests.into_iter().filter(|request| !request.reply.is_closed()) {
                match self.accept(&request, outage.as_ref().filter(|_| is_idle)).await {
                    Ok(nonce) => self.open.entry((nonce, request.id)).or_default().push(request.reply),
                    Err(error) => drop(request.reply.send(Err(error))),
                }
            }
            let entries = std::mem::take(&mut self.unsaved);
            if !entries.is_empty()
                && let Err(error) = self.with_journal(move |journal| journal.append(&entries)).await
            {
                // The entries may be stored in part, so only reading the journal again shows which nonces are taken.
                return self.fail_waiters(format_args!("cannot write the journal ({error}); open the wallet again"));
            }
            self.deliver().await;
        }
    }

    async fn with_journal<T: Default + Send + 'static>(
        &mut self,
        work: impl FnOnce(&mut dyn Journal) -> std::io::Result<T> + Send + 'static,
    ) -> Result<T, String> {
        let Some(mut journal) = self.journal.take() else { return Ok(T::default()) };
        let task = tokio::task::spawn_blocking(move || work(&mut *journal).map(|result| (result, journal)));
        let (result, journal) = task.await.map_err(|error| error.to_string())?.map_err(|error| error.to_string())?;
        self.journal = Some(journal);
        Ok(result)
    }

    async fn refresh(&mut self) -> Result<(), ClientError> {
        self.snapshot = Snapshot::read(&self.client, self.account, self.seen_height).await?;
        self.next_nonce = self.next_nonce.max(self.snapshot.next_nonce);
        Ok(())
    }

    /// Signs the payment unless its ID is known, and returns its nonce.
    async fn accept(&mut self, request: &Request, outage: Option<&ClientError>) -> Result<u64, PayError> {
        let Request { id, payment, .. } = request;
        if let Some(Record { payment: known, nonce, .. }) = self.records.get(id) {
            let is_same = (known.to, known.asset, known.amount, &known.memo)
                == (payment.to, payment.asset, payment.amount, &payment.memo);
            return if is_same { Ok(*nonce) } else { Err(PayError::IdInUse(id.clone())) };
        }
        if let Some(error) = outage {
            return Err(error.clone().into());
        }
        if !payment.to.is_public_key() {
            return Err(PayError::not_applied(
                "InvalidRecipient",
                "no key belongs to this address; check it for typos",
            ));
        }
        let Snapshot { balance, minimum_fee, .. } = self.snapshot;
        let coins = if payment.asset == AssetId::COIN { payment.amount } else { 0 };
        let cost = coins.checked_add(payment.fee.unwrap_or(minimum_fee));
        if self.open.is_empty() && cost.is_none_or(|cost| cost > balance) {
            return Err(PayError::not_applied("InsufficientBalance", format_args!("the coin balance is {balance}")));
        }
        let nonce = self.next_nonce;
        self.sign(id, payment.clone(), nonce, None).await.map_err(|error| PayError::not_applied("NotSigned", error))?;
        Ok(nonce)
    }

    /// Signs a version of the payment, or its cancellation.
    async fn sign(&mut self, id: &str, payment: Payment, nonce: u64, cancels: Option<String>) -> Result<(), String> {
        let Snapshot { chain, genesis_hash, height, minimum_fee, .. } = self.snapshot;
        let (action, fee) = match cancels {
            None => {
                (payment_action(self.account, payment.asset, payment.to, payment.amount, &payment.memo), payment.fee)
            }
            Some(_) => (AnyAction::Transfer { recipient: self.account, amount: 0, memo: &[] }, None),
        };
        let expiry_height = height.saturating_add(random_expiry(EXPIRY_BLOCKS).map_err(|error| error.to_string())?);
        let terms = Terms { chain, nonce, fee: fee.unwrap_or(minimum_fee), expiry_height };
        let context = SigningContext { terms, genesis_hash };
        let unsigned = context.prepare(self.account, &self.keys(), &action).map_err(|error| error.to_string())?;
        let bytes = Signer::sign_all(&self.signers, &unsigned).await.map_err(|error| error.to_string())?;
        self.unsaved.push(JournalEntry {
            id: id.to_owned(),
            transaction: hex::encode(&bytes),
            cancels: cancels.clone(),
        });
        self.add_version(id, payment, nonce, (bytes, cancels));
        Ok(())
    }

    /// Sends every version of the first open payments, and acts on the responses.
    async fn deliver(&mut self) {
        let (mut window, mut transactions) = (Vec::new(), Vec::new());
        for key in self.open.keys() {
            if transactions.len() >= WINDOW {
                break;
            }
            let versions = &self.records[&key.1].versions;
            window.push((key.clone(), transactions.len()..transactions.len() + versions.len()));
            transactions.extend(versions.iter().map(|(bytes, _)| bytes.clone()));
        }
        if window.is_empty() {
            return;
        }
        let responses = match responses(&self.client, transactions).await {
            Ok(responses) => responses,
            Err(error) if error.is_transient() => return tokio::time::sleep(RETRY_PAUSE).await,
            Err(error) => return self.fail_waiters(error),
        };
        let (open_before, first) = (self.open.len(), window[0].0.clone());
        let mut is_fresh = false;
        for (key, range) in window {
            let record = &self.records[&key.1];
            let is_cancelled = record.versions.last().is_some_and(|(_, cancels)| cancels.is_some());
            let step = match step::next(&responses[range], record.payment.fee.is_some() && !is_cancelled) {
                // The keys have changed. Both versions have the same nonce, so at most one is applied.
                Step::Unauthorized if !record.is_signed_by(&self.keys()) => Step::Renew,
                step => step,
            };
            // A later payment may be rejected only because of the ones before it.
            if matches!(step, Step::Blocked(_) | Step::Unauthorized) && key != first {
                continue;
            }
            if matches!(step, Step::Renew | Step::Blocked(_) | Step::Superseded) && !is_fresh {
                is_fresh = self.refresh().await.is_ok();
                if !is_fresh {
                    break;
                }
            }
            if let Err(cause) = self.take_step(key, step).await {
                return self.fail_waiters(cause);
            }
        }
        if self.open.len() == open_before {
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    /// Fails if no payment can proceed without the user's help.
    async fn take_step(&mut self, key: (u64, String), step: Step) -> Result<(), String> {
        let (nonce, id) = (key.0, key.1.as_str());
        let Record { payment, versions, .. } = &self.records[id];
        let (payment, cancels) = (payment.clone(), versions.last().and_then(|(_, cancels)| cancels.clone()));
        let outcome = match step {
            Step::Resend => return Ok(()),
            Step::Renew => return self.sign(id, payment, nonce, cancels).await,
            Step::Blocked(reason) if cancels.is_none() => return self.sign(id, payment, nonce, Some(reason)).await,
            Step::Blocked(reason) => return Err(format!("nonce {nonce} cannot be used or cancelled ({reason})")),
            Step::Unauthorized => {
                return Err("Unauthorized: open the wallet with the account's current keys".to_owned());
            }
            Step::Superseded if self.trust_node && cancels.is_none() => {
                let nonce = self.next_nonce;
                self.sign(id, payment, nonce, None).await?;
                let waiters = self.open.remove(&key).unwrap_or_default();
                self.open.insert((nonce, key.1), waiters);
                return Ok(());
            }
            Step::Superseded => Err(PayError::not_applied("NonceTooLow", "another sender uses the same key")),
            Step::Pruned => Err(PayError::unknown(id, "the node has pruned its block; use an archive node")),
            Step::Finalized(version, receipt) => {
                self.seen_height = self.seen_height.max(receipt.height);
                match (&versions[version].1, &receipt.failure) {
                    (Some(reason), _) => Err(PayError::not_applied(reason, "the wallet cancelled the payment")),
                    (None, Some(failure)) => Err(PayError::not_applied(failure, format_args!("see {}", receipt.id))),
                    (None, None) => Ok(receipt),
                }
            }
        };
        for reply in self.open.remove(&key).unwrap_or_default() {
            let _ = reply.send(outcome.clone());
        }
        Ok(())
    }

    /// Ends all calls. Their payments stay open.
    fn fail_waiters(&mut self, cause: impl std::fmt::Display) {
        for ((_, id), waiters) in &mut self.open {
            for reply in waiters.drain(..) {
                let _ = reply.send(Err(PayError::unknown(id, &cause)));
            }
        }
    }
}

/// Submits transactions in nonce order, and fetches the receipts of those that are finalized within a moment.
async fn responses(client: &Client, transactions: Vec<Bytes>) -> Result<Vec<Response>, ClientError> {
    let ids: Vec<_> = transactions.iter().map(|bytes| TransactionId::of(bytes)).collect();
    let admissions = client.submit(transactions).await?;
    let deadline = Instant::now() + RESEND_INTERVAL;
    let responses = stream::iter(ids.into_iter().zip(admissions)).map(|(id, admission)| async move {
        if !admission.rejection.is_empty() {
            return Ok(Response::Rejected(admission.rejection));
        }
        match client.receipt(id, deadline.saturating_duration_since(Instant::now())).await {
            Err(error) if error.is_transient() || error.code() == Some(tonic::Code::NotFound) => Ok(Response::Pending),
            receipt => receipt.map(Response::Finalized),
        }
    });
    responses.buffered(READS_MAX).collect::<Vec<_>>().await.into_iter().collect()
}
