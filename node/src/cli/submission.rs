//! Signs and submits a transaction of any kind.
//!
//! An account's transactions are applied in nonce order, one per nonce. Without `--nonce`, the command chooses the
//! nonce and waits until its transaction is final, so that the next command can read its nonce from the chain.

use std::path::PathBuf;
use std::time::{Duration, Instant};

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
use crate::light::Remote;
use crate::mempool::Rejection;
use crate::state::Failure;

/// Default wait for finality. Finality takes about 50 ms, or seconds while a leader is down.
const FINALITY_TIMEOUT: Duration = Duration::from_secs(10);
/// Pause before rereading the nonce after a nonce conflict.
const RETRY_PAUSE: Duration = Duration::from_millis(20);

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
    /// Returns true if another transaction used the nonce, so that this one will never be executed.
    fn is_nonce_taken(&self) -> bool {
        match self {
            Self::Rejected(admission) => {
                let taken = [Rejection::NonceTooLow { expected: 0 }, Rejection::NonceTaken { nonce: 0 }];
                taken.iter().any(|rejection| admission.rejection == rejection.reason())
            }
            Self::Accepted(receipt) => receipt.failure.as_deref() == Some(Failure::BadNonce.reason()),
        }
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
        let outcome = loop {
            let outcome = self.attempt(&mut client, &owner.key, &sign).await?;
            // Another process sends with a copy of the key, or this node is behind the one that was queried before.
            let again = self.nonce.is_none() && outcome.is_nonce_taken() && start.elapsed() < FINALITY_TIMEOUT;
            if !again {
                break outcome;
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        };
        match outcome {
            Outcome::Rejected(v1::Admission { rejection, message, .. }) => {
                Err(CliError::Failed(format!("{rejection}: {message}")))
            }
            Outcome::Accepted(receipt) => receipt.print(self.output),
        }
    }

    async fn attempt(
        &self,
        client: &mut LedgerClient<Remote>,
        key: &SigningKey,
        sign: &impl Fn(Terms, &SigningKey) -> Result<Bytes, DecodeError>,
    ) -> Result<Outcome, CliError> {
        let chain = client::chain(client).await?;
        let chain_id = ChainId::new(&chain.chain_id)
            .ok_or_else(|| CliError::Failed(format!("the node returned an invalid chain ID {:?}", chain.chain_id)))?;
        let (nonce, expiry_blocks) = if let Some(nonce) = self.nonce {
            (nonce, self.expiry_blocks)
        } else {
            let account = client::account(client, owner_key::address(key).0).await?;
            // Older nodes do not report `next_nonce`.
            (account.next_nonce.max(account.nonce), randomize_expiry(self.expiry_blocks)?)
        };
        let expiry_height = chain.finalized_height.saturating_add(expiry_blocks);
        let terms = Terms { chain: chain_id, nonce, fee: self.fee, expiry_height };
        let encoded = sign(terms, key).map_err(CliError::failed)?;
        let id = TransactionId::of(&encoded);
        let unknown_outcome = |what: &str, error: CliError| {
            CliError::Failed(format!(
                "{what} ({error}). It may still be executed; check with `tx get {id} --wait`. To retry, use \
                 `--nonce {nonce}`, so that it cannot be executed twice"
            ))
        };
        let submitted = client.submit(v1::SubmitRequest { transactions: vec![encoded] }).await;
        let submitted =
            submitted.map_err(|status| unknown_outcome("the outcome of the submission is unknown", refused(status)))?;
        let admission = submitted.into_inner().admissions.into_iter().next().unwrap_or_default();
        if !admission.rejection.is_empty() {
            return Ok(Outcome::Rejected(admission));
        }
        if self.wait.is_none() && self.nonce.is_some() {
            return Ok(Outcome::Accepted(Receipt::admitted(id)));
        }
        match fetch(client, id, self.wait.map_or(FINALITY_TIMEOUT, Duration::from_secs)).await {
            // Without `--wait`, scripts expect `Admitted` as the only success status.
            Ok(receipt) if self.wait.is_none() && receipt.failure.is_none() => {
                Ok(Outcome::Accepted(Receipt::admitted(id)))
            }
            Ok(receipt) => Ok(Outcome::Accepted(receipt)),
            Err(error) => {
                Receipt::admitted(id).print(self.output)?;
                Err(unknown_outcome("the transaction is admitted but not known to be final", error))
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
    async fn node_and_key(folder: &Path) -> (OneNode, PathBuf) {
        let file = folder.join("owner.key");
        let address = owner_key::address(&owner_key::create(&file).unwrap()).to_string();
        (OneNode::start(vec![GenesisAccount { address, balance: "100".to_owned() }]).await, file)
    }

    async fn run(node: &OneNode, line: &str) -> Result<(), CliError> {
        let line = format!("bizra-node {line} --node {}", node.grpc);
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
        let sent = join_all(payments.iter().map(|line| run(&node, line))).await;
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
    fn a_randomized_expiry_stays_within_bounds() {
        for blocks in [1, 3, 10_000, u64::MAX] {
            let chosen = randomize_expiry(blocks).unwrap();
            assert!((1..=blocks).contains(&chosen) && chosen >= blocks - blocks / 4, "{chosen} of {blocks}");
        }
    }
}
