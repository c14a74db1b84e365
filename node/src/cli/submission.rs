//! Signs and submits a transaction of any kind.
//!
//! An account's transactions are applied in nonce order, one per nonce. Without `--nonce`, the command chooses the
//! nonce and waits until its transaction is final, so that the next command can read its nonce from the chain. It
//! follows the retry rule: it resends the same bytes, and moves to another nonce only if several nodes agree.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use bizra_ledger::retry::Claim;
use bizra_proto::v1;
use bizra_proto::v1::ledger_client::LedgerClient;
use bizra_transaction::{ChainId, DecodeError, Terms, TransactionId};
use bytes::Bytes;
use clap::Args;
use ed25519_zebra::SigningKey;

use super::client::{self, NodeArgs, refused};
use super::output::OutputArgs;
use super::owner_key::{self, OwnerKey};
use super::receipt::{Receipt, fetch};
use super::termination::CliError;
use super::witnesses::{self, Agreement};
use crate::light::Remote;
use crate::mempool::Rejection;
use crate::state::Failure;

/// Default wait for finality. Finality takes about 50 ms, or seconds while a leader is down.
const FINALITY_TIMEOUT: Duration = Duration::from_secs(10);
/// Pause before resending while another transaction with the nonce is pending.
const RETRY_PAUSE: Duration = Duration::from_millis(50);
/// Interval at which an admitted transaction is resent, in case the node dropped it.
const RESEND_INTERVAL: Duration = Duration::from_secs(2);

/// How a transaction is signed and submitted.
#[derive(Args, Clone, Debug)]
pub struct SubmissionArgs {
    /// Fee, in base units.
    #[arg(long, default_value_t = 0)]
    pub fee: u64,
    /// Key file of the sender.
    #[arg(long, value_name = "FILE", default_value = "owner.key")]
    pub key: PathBuf,
    /// Nonce of the sender. By default, it is read from the chain. Only one transaction can be executed for each nonce.
    #[arg(long)]
    pub nonce: Option<u64>,
    /// Maximum number of blocks until the transaction expires.
    #[arg(long, value_name = "COUNT", default_value_t = 10_000, value_parser = clap::value_parser!(u64).range(1..))]
    pub expiry_blocks: u64,
    /// Wait up to this many seconds for the transaction to be finalized, and show its height.
    #[arg(long, value_name = "SECONDS", num_args = 0..=1, default_missing_value = super::WAIT_SECONDS)]
    pub wait: Option<u64>,
    /// The node to submit to.
    #[command(flatten)]
    pub node: NodeArgs,
    /// Output options.
    #[command(flatten)]
    pub output: OutputArgs,
}

/// The result of one submission attempt.
enum Outcome {
    /// The node did not admit the transaction.
    Rejected(v1::Admission),
    /// The transaction is admitted, and final if the command waited for finality.
    Accepted(Receipt),
}

impl Outcome {
    /// Returns true if the node claims that another transaction used the nonce.
    fn lost_its_nonce(&self) -> bool {
        match self {
            Self::Rejected(admission) => Claim::of_rejection(&admission.rejection) == Claim::Void,
            Self::Accepted(receipt) => receipt.failure.as_deref() == Some(Failure::BadNonce.reason()),
        }
    }
}

/// A signed transaction.
struct Signed {
    bytes: Bytes,
    id: TransactionId,
    nonce: u64,
}

impl Signed {
    fn unknown_outcome(&self, what: &str, error: &CliError) -> CliError {
        let Self { id, nonce, .. } = self;
        CliError::Failed(format!(
            "{what} ({error}). It may still be executed; check with `tx get {id} --wait`. To retry, use `--nonce \
             {nonce}`, so that it cannot be executed twice"
        ))
    }

    fn rejected(&self, v1::Admission { rejection, message, .. }: &v1::Admission) -> CliError {
        let Self { id, nonce, .. } = self;
        let advice = if Claim::of_rejection(rejection) == Claim::Void {
            format!(
                "This is the answer of one node. Before you run the command again, confirm with `tx get {id}` on \
                 another node that it has no receipt, or list several nodes in --node"
            )
        } else {
            format!("To retry transaction {id}, use `--nonce {nonce}`, so that it cannot be executed twice")
        };
        CliError::Failed(format!("{rejection}: {message}. {advice}"))
    }

    async fn submit(&self, client: &mut LedgerClient<Remote>) -> Result<v1::Admission, CliError> {
        let submitted = client.submit(v1::SubmitRequest { transactions: vec![self.bytes.clone()] }).await;
        Ok(submitted.map_err(refused)?.into_inner().admissions.into_iter().next().unwrap_or_default())
    }
}

impl SubmissionArgs {
    /// Signs and submits a transaction, and prints the result.
    pub(super) async fn submit(
        self,
        sign: impl Fn(Terms, &SigningKey) -> Result<Bytes, DecodeError>,
    ) -> Result<(), CliError> {
        let owner = OwnerKey::open(&self.key)?;
        let mut client = self.node.connect().await?;
        if self.nonce.is_none() {
            owner.lock().await?;
        }
        let start = Instant::now();
        let receipt = loop {
            let terms = self.terms(&mut client, &owner).await?;
            let bytes = sign(terms, &owner.key).map_err(CliError::failed)?;
            let signed = Signed { id: TransactionId::of(&bytes), bytes, nonce: terms.nonce };
            let outcome = self.deliver(&mut client, &signed).await?;
            // Another process sends with a copy of the key, or the node lies.
            if self.nonce.is_none() && outcome.lost_its_nonce() {
                match witnesses::ask(&self.node, &signed.bytes).await {
                    Some(Agreement::Applied(receipt)) => break receipt,
                    Some(Agreement::NotApplied) if start.elapsed() < FINALITY_TIMEOUT => continue,
                    Some(Agreement::NotApplied) | None => {}
                }
            }
            match outcome {
                Outcome::Rejected(admission) => return Err(signed.rejected(&admission)),
                Outcome::Accepted(receipt) => break receipt,
            }
        };
        if let Some(height) = receipt.height {
            owner.note_height(height);
        }
        // Without `--wait`, scripts expect `Admitted` as the only success status.
        let is_shown = self.wait.is_some() || receipt.failure.is_some();
        if is_shown { receipt } else { Receipt::admitted(&receipt.id) }.print(self.output)
    }

    async fn terms(&self, client: &mut LedgerClient<Remote>, owner: &OwnerKey) -> Result<Terms, CliError> {
        let chain = client::chain(client).await?;
        let chain_id = ChainId::new(&chain.chain_id)
            .ok_or_else(|| CliError::Failed(format!("the node returned an invalid chain ID {:?}", chain.chain_id)))?;
        let (nonce, expiry_blocks) = if let Some(nonce) = self.nonce {
            (nonce, self.expiry_blocks)
        } else {
            let address = owner_key::address(&owner.key).0;
            let account = client::recent_account(client, address, owner.noted_height()).await?;
            // Older nodes do not report `next_nonce`.
            (account.next_nonce.max(account.nonce), randomize_expiry(self.expiry_blocks)?)
        };
        let expiry_height = chain.finalized_height.saturating_add(expiry_blocks);
        Ok(Terms { chain: chain_id, nonce, fee: self.fee, expiry_height })
    }

    /// Submits the transaction and, unless the command need not wait, resends it until the node states an outcome.
    async fn deliver(&self, client: &mut LedgerClient<Remote>, signed: &Signed) -> Result<Outcome, CliError> {
        let deadline = Instant::now() + FINALITY_TIMEOUT;
        loop {
            let admission = signed.submit(client).await;
            let admission = admission
                .map_err(|error| signed.unknown_outcome("the outcome of the submission is unknown", &error))?;
            if admission.rejection.is_empty() {
                break;
            }
            let has_rival = admission.rejection == Rejection::NonceTaken { nonce: signed.nonce }.reason();
            if !has_rival || self.nonce.is_some() || Instant::now() >= deadline {
                return Ok(Outcome::Rejected(admission));
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
        if self.wait.is_none() && self.nonce.is_some() {
            return Ok(Outcome::Accepted(Receipt::admitted(&signed.id)));
        }
        let (start, timeout) = (Instant::now(), self.wait.map_or(FINALITY_TIMEOUT, Duration::from_secs));
        loop {
            let (asked, wait) = (Instant::now(), timeout.saturating_sub(start.elapsed()).min(RESEND_INTERVAL));
            match fetch(client, signed.id, wait).await {
                Ok(receipt) => return Ok(Outcome::Accepted(receipt)),
                // `fetch` ends early only if the node fails.
                Err(error) if start.elapsed() >= timeout || asked.elapsed() < wait => {
                    Receipt::admitted(&signed.id).print(self.output)?;
                    return Err(signed.unknown_outcome("the transaction is admitted but not known to be final", &error));
                }
                Err(_) => {}
            }
            if let Ok(admission) = signed.submit(client).await
                && Claim::of_rejection(&admission.rejection) != Claim::Undecided
            {
                return Ok(Outcome::Rejected(admission));
            }
        }
    }
}

/// Shortens the expiry by a random amount. Two identical commands at the same height, run with copies of one key, are
/// two payments and must produce different transactions. The expiry is the only field that can differ.
fn randomize_expiry(expiry_blocks: u64) -> Result<u64, CliError> {
    let random = getrandom::u64().map_err(CliError::failed)?;
    Ok(expiry_blocks - random % (expiry_blocks / 4 + 1))
}

#[cfg(test)]
#[path = "submission_tests.rs"]
mod lying_node_tests;

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::path::Path;

    use bizra_proto::ceremony::GenesisAccount;
    use bizra_transaction::{Address, Transfer};
    use futures::future::join_all;

    use super::*;
    use crate::api::testing::OneNode;
    use crate::cli::CommandLine;

    /// Starts a node and returns it with the key file of an account that has a balance of 100.
    pub(super) async fn node_and_key(folder: &Path) -> (OneNode, PathBuf) {
        let file = folder.join("owner.key");
        let address = owner_key::address(&owner_key::create(&file).unwrap()).to_string();
        (OneNode::start(vec![GenesisAccount { address, balance: "100".to_owned() }]).await, file)
    }

    async fn run(node: &OneNode, line: &str) -> Result<(), CliError> {
        run_at(&node.grpc, line).await
    }

    pub(super) async fn run_at(nodes: &str, line: &str) -> Result<(), CliError> {
        let line = format!("bizra-node {line} --node {nodes}");
        CommandLine::read(line.split(' ').map(Into::into)).unwrap().command.run().await
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn concurrent_identical_payments_all_apply_with_shared_or_copied_keys() {
        let folder = tempfile::tempdir().unwrap();
        let (node, key) = node_and_key(folder.path()).await;
        let copy = folder.path().join("copy.key");
        std::fs::copy(&key, &copy).unwrap();
        let recipient = "07".repeat(32);
        let payment = |key: &PathBuf| format!("tx send --to {recipient} --amount 1 --key {}", key.display());
        let payments: Vec<String> = (0..20).map(|index| payment(if index % 4 == 0 { &copy } else { &key })).collect();
        // The copy has its own lock, so the loser of a nonce needs a second node's confirmation.
        let nodes = format!("{},{}", node.grpc, node.ledger_only);
        let sent = join_all(payments.iter().map(|line| run_at(&nodes, line))).await;
        sent.into_iter().collect::<Result<Vec<()>, _>>().unwrap();
        let mut client = client::connect(&node.grpc, None).await.unwrap();
        assert_eq!(client::account(&mut client, [7; 32]).await.unwrap().balance, 20);
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn an_explicit_nonce_is_kept_and_a_failed_transaction_is_an_error() {
        let folder = tempfile::tempdir().unwrap();
        let (node, file) = node_and_key(folder.path()).await;
        let key = owner_key::read(&file).unwrap();
        let transfer = |nonce, amount| {
            let chain = ChainId::new(crate::api::testing::CHAIN).unwrap();
            let recipient = Address([7; 32]);
            Transfer { chain, nonce, fee: 0, expiry_height: 100, recipient, amount, memo: b"" }.sign(&key).unwrap()
        };
        let transactions = vec![transfer(0, 1), transfer(1, 100)];
        let second = TransactionId::of(&transactions[1]);
        let mut client = client::connect(&node.grpc, None).await.unwrap();
        client.submit(v1::SubmitRequest { transactions }).await.unwrap();
        let error = run(&node, &format!("tx get --wait {second}")).await.unwrap_err().to_string();
        assert_eq!(error, "the transaction failed: InsufficientBalance");

        let again = format!("tx send --to {} --amount 3 --nonce 0 --key {}", "07".repeat(32), file.display());
        let error = run(&node, &again).await.unwrap_err().to_string();
        assert!(error.starts_with("NonceTooLow"), "{error}");
        assert_eq!(client::account(&mut client, [7; 32]).await.unwrap().balance, 1);
    }

    #[test]
    fn only_a_used_nonce_and_an_expiry_claim_that_a_transaction_was_not_applied() {
        let claim = |rejection: Rejection| Claim::of_rejection(rejection.reason());
        assert_eq!(claim(Rejection::NonceTooLow { expected: 1 }), Claim::Void);
        assert_eq!(claim(Rejection::Expired { expiry_height: 1 }), Claim::Expired);
        for rejection in [Rejection::NonceTaken { nonce: 1 }, Rejection::Pruned { oldest: 1 }, Rejection::TimedOut] {
            assert_eq!(claim(rejection), Claim::Undecided);
        }
    }

    #[test]
    fn a_randomized_expiry_stays_within_bounds() {
        for blocks in [1, 3, 10_000, u64::MAX] {
            let chosen = randomize_expiry(blocks).unwrap();
            assert!((1..=blocks).contains(&chosen) && chosen >= blocks - blocks / 4, "{chosen} of {blocks}");
        }
    }
}
