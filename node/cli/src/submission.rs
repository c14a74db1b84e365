//! Signs and submits a transaction of any kind.
//!
//! An account's transactions are applied in nonce order, one per nonce. Without `--nonce`, the command chooses the
//! nonce and waits until its transaction is final, so that the next command can read its nonce from the chain. It
//! follows the retry rule: it resends the same bytes, and moves to another nonce only if several nodes agree.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use bizra_client::{Agreement, Client, ClientError, Outcome, SigningContext, random_expiry};
use bizra_ledger::retry::Claim;
use bizra_proto::v1;
use bizra_transaction::{Address, AnyAction, Instruction, Terms, TransactionId};
use bytes::Bytes;
use clap::Args;

use super::client::NodeArgs;
use super::output::OutputArgs;
use super::receipt::Receipt;
use super::signing::{Keyring, SigningArgs, choose_signers};
use super::termination::CliError;
use super::transfer::check_recipients;
use super::{address, description, files};
use bizra_node::mempool::Rejection;
use bizra_node::state::Failure;

/// Default wait for finality. Finality takes about 50 ms, or seconds while a leader is down.
const FINALITY_TIMEOUT: Duration = Duration::from_secs(10);
/// Pause before resending while another transaction with the nonce is pending.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// How a transaction is signed and submitted.
#[derive(Args, Clone, Debug)]
pub struct SubmissionArgs {
    /// Fee, in base units.
    #[arg(long, default_value_t = 0)]
    pub fee: u64,
    /// The sender and its keys.
    #[command(flatten)]
    pub signing: SigningArgs,
    /// Nonce of the sender. By default, it is read from the chain. Only one transaction can be executed for each nonce.
    #[arg(long)]
    pub nonce: Option<u64>,
    /// Maximum number of blocks until the transaction expires.
    #[arg(long, value_name = "COUNT", default_value_t = 10_000, value_parser = clap::value_parser!(u64).range(1..))]
    pub expiry_blocks: u64,
    /// Wait up to this many seconds for the transaction to be finalized, and show its height.
    #[arg(long, value_name = "SECONDS", num_args = 0..=1, default_missing_value = super::WAIT_SECONDS)]
    pub wait: Option<u64>,
    /// Write the bytes to sign to this file, instead of signing and submitting. Continue with `tx attach`.
    #[arg(long, value_name = "FILE", requires = "from", conflicts_with_all = ["key", "wait"])]
    pub prepare: Option<PathBuf>,
    /// Public key that will sign the prepared file. Repeat it for every signer. Needed if an account has spare keys.
    #[arg(long, value_name = "PUBLIC_KEY", requires = "prepare", conflicts_with_all = ["key", "wait"])]
    pub signer: Vec<Address>,
    /// The node to submit to.
    #[command(flatten)]
    pub node: NodeArgs,
    /// Output options.
    #[command(flatten)]
    pub output: OutputArgs,
}

/// A signed transaction.
pub(super) struct Signed {
    bytes: Bytes,
    id: TransactionId,
    /// How to retry without paying twice.
    retry: String,
}

impl Signed {
    pub(super) fn new(bytes: Bytes, retry: String) -> Self {
        Self { id: TransactionId::of(&bytes), bytes, retry }
    }

    fn unknown_outcome(&self, what: &str, error: &ClientError) -> CliError {
        let Self { id, retry, .. } = self;
        CliError::Failed(format!(
            "{what} ({error}). It may still be executed; check with `tx get {id} --wait`. To retry, {retry}, so that it \
             cannot be executed twice"
        ))
    }

    pub(super) fn rejected(&self, v1::Admission { rejection, message, .. }: &v1::Admission) -> CliError {
        let Self { id, retry, .. } = self;
        let advice = if Claim::of_rejection(rejection) == Claim::Void {
            format!(
                "This is the answer of one node. Before you run the command again, confirm with `tx get {id}` on \
                 another node that it has no receipt, or list several nodes in --node"
            )
        } else {
            format!("To retry transaction {id}, {retry}, so that it cannot be executed twice")
        };
        let keys = if rejection == "Unauthorized" {
            "Name the account with --from, and sign with enough of the keys that `keys show` lists. "
        } else {
            ""
        };
        CliError::Failed(format!("{rejection}: {message}. {keys}{advice}"))
    }

    /// Submits the transaction, and returns its rejection if there is one.
    pub(super) async fn submit(&self, client: &Client) -> Result<Option<v1::Admission>, CliError> {
        let rejection = client.submit_one(&self.bytes).await;
        rejection.map_err(|error| self.unknown_outcome("the outcome of the submission is unknown", &error))
    }

    /// Resends the admitted transaction until the node states an outcome.
    pub(super) async fn outcome(
        &self,
        client: &Client,
        timeout: Duration,
        output: OutputArgs,
    ) -> Result<Outcome, CliError> {
        client.outcome(&self.bytes, timeout).await.or_else(|error| {
            Receipt::admitted(&self.id).print(output)?;
            Err(self.unknown_outcome("the transaction is admitted but not known to be final", &error))
        })
    }
}

/// Returns true if the node claims that another transaction used the nonce.
fn lost_its_nonce(outcome: &Outcome) -> bool {
    match outcome {
        Outcome::Rejected(admission) => Claim::of_rejection(&admission.rejection) == Claim::Void,
        Outcome::Finalized(receipt) => receipt.failure.as_deref() == Some(Failure::BadNonce.reason()),
    }
}

impl SubmissionArgs {
    /// Signs and submits a transaction, and prints the result.
    pub(super) async fn submit(self, action: &AnyAction<'_>) -> Result<(), CliError> {
        self.submit_with(&|_| Ok(action.clone()), None).await
    }

    /// Submits one action, which `instruction` builds for the sender.
    pub(super) async fn perform(
        self,
        instruction: &(dyn Fn(Address) -> Instruction + Sync),
        memo: &str,
    ) -> Result<(), CliError> {
        let action =
            |sender| AnyAction::Atomic { actions: vec![instruction(sender).by(sender)], memo: memo.as_bytes() };
        self.submit_with(&|sender| check_recipients(action(sender)), None).await
    }

    /// Submits the action that `build` returns for the sender. Warns first if `recipient` looks mistyped.
    pub(super) async fn submit_with<'a>(
        self,
        build: &(dyn Fn(Address) -> Result<AnyAction<'a>, CliError> + Sync),
        recipient: Option<&str>,
    ) -> Result<(), CliError> {
        let connect = async {
            let client = self.node.connect().await?;
            address::warn_about_recipient(recipient, Some(&client)).await;
            Ok::<_, CliError>(client)
        };
        if let Some((file, sender)) = self.prepare.as_ref().zip(self.signing.from.as_ref()) {
            let sender = address::parse(sender)?;
            return self.write_prepared(sender, &build(sender)?, &connect.await?, file).await;
        }
        let keys = self.signing.open()?;
        let (action, client) = (build(keys.sender)?, connect.await?);
        if self.nonce.is_none() {
            keys.lock().await?;
        }
        let start = Instant::now();
        let receipt = loop {
            let context = self.context(&client, &keys).await?;
            let (terms, bytes) = (context.terms, keys.sign(&context, &action).map_err(CliError::failed)?);
            let signed = Signed::new(bytes, format!("use `--nonce {}`", terms.nonce));
            let outcome = match self.admit(&client, &signed, terms.nonce).await? {
                Some(rejection) => Outcome::Rejected(rejection),
                None if self.wait.is_none() && self.nonce.is_some() => {
                    return Receipt::admitted(&signed.id).print(self.output);
                }
                None => {
                    signed
                        .outcome(&client, self.wait.map_or(FINALITY_TIMEOUT, Duration::from_secs), self.output)
                        .await?
                }
            };
            // Another process sends with a copy of the key, or the node lies.
            if self.nonce.is_none() && lost_its_nonce(&outcome) {
                match client.agreement(&signed.bytes).await {
                    Some(Agreement::Applied(receipt)) => break receipt,
                    Some(Agreement::NotApplied) if start.elapsed() < FINALITY_TIMEOUT => continue,
                    Some(Agreement::NotApplied) | None => {}
                }
            }
            match outcome {
                Outcome::Rejected(admission) => return Err(signed.rejected(&admission)),
                Outcome::Finalized(receipt) => break receipt,
            }
        };
        keys.note_height(receipt.height);
        // Without `--wait`, scripts expect `Admitted` as the only success status of the kinds of format 1.
        let is_shown = self.wait.is_some() || receipt.failure.is_some() || matches!(action, AnyAction::Atomic { .. });
        if is_shown { Receipt::finalized(receipt, &client).await } else { Receipt::admitted(&receipt.id) }
            .print(self.output)
    }

    /// Writes the bytes to sign, and describes them.
    async fn write_prepared(
        &self,
        sender: Address,
        action: &AnyAction<'_>,
        client: &Client,
        file: &Path,
    ) -> Result<(), CliError> {
        let mut context = client.context(sender, self.expiry_blocks).await?;
        context.terms = Terms { nonce: self.nonce.unwrap_or(context.terms.nonce), fee: self.fee, ..context.terms };
        let signers = choose_signers(client, sender, action, &self.signer).await?;
        let unsigned = context.prepare(sender, &signers, action).map_err(CliError::failed)?;
        files::create(file, unsigned.message())?;
        description::print(&unsigned.decode().map_err(CliError::failed)?, Vec::new(), self.output)
    }

    async fn context(&self, client: &Client, keys: &Keyring) -> Result<SigningContext, CliError> {
        let chain = client.chain().await?;
        let (nonce, expiry_blocks) = if let Some(nonce) = self.nonce {
            (nonce, self.expiry_blocks)
        } else {
            let account = client.recent_account(keys.sender, keys.noted_height()).await?;
            // Older nodes do not report `next_nonce`.
            (account.next_nonce.max(account.nonce), random_expiry(self.expiry_blocks).map_err(CliError::failed)?)
        };
        let expiry_height = chain.finalized_height.saturating_add(expiry_blocks);
        let terms = Terms { chain: Client::chain_id(&chain)?, nonce, fee: self.fee, expiry_height };
        Ok(SigningContext { terms, genesis_hash: Client::genesis_hash(&chain) })
    }

    /// Submits the transaction, and returns its rejection. A nonce that this command chose waits for a pending rival.
    async fn admit(&self, client: &Client, signed: &Signed, nonce: u64) -> Result<Option<v1::Admission>, CliError> {
        let (deadline, taken) = (Instant::now() + FINALITY_TIMEOUT, Rejection::NonceTaken { nonce }.reason());
        loop {
            let rejection = signed.submit(client).await?;
            let has_rival = rejection.as_ref().is_some_and(|admission| admission.rejection == taken);
            if !has_rival || self.nonce.is_some() || Instant::now() >= deadline {
                return Ok(rejection);
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }
}

#[cfg(test)]
#[path = "submission_tests.rs"]
mod lying_node_tests;

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use bizra_proto::ceremony::GenesisAccount;
    use bizra_transaction::{ChainId, Transfer};
    use futures::future::join_all;

    use super::*;
    use crate::{CommandLine, owner_key};
    use bizra_node::api::testing::OneNode;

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
        let client = Client::connect(&node.grpc).await.unwrap();
        assert_eq!(client.account(Address([7; 32])).await.unwrap().balance, 20);
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn an_explicit_nonce_is_kept_and_a_failed_transaction_is_an_error() {
        let folder = tempfile::tempdir().unwrap();
        let (node, file) = node_and_key(folder.path()).await;
        let key = owner_key::read(&file).unwrap();
        let transfer = |nonce, amount| {
            let chain = ChainId::new(bizra_node::api::testing::CHAIN).unwrap();
            let recipient = Address([7; 32]);
            Transfer { chain, nonce, fee: 0, expiry_height: 100, recipient, amount, memo: b"" }.sign(&key).unwrap()
        };
        let transactions = vec![transfer(0, 1), transfer(1, 100)];
        let second = TransactionId::of(&transactions[1]);
        let client = Client::connect(&node.grpc).await.unwrap();
        client.submit(transactions).await.unwrap();
        let error = run(&node, &format!("tx get --wait {second}")).await.unwrap_err().to_string();
        assert_eq!(error, "the transaction failed: InsufficientBalance");

        let again = format!("tx send --to {} --amount 3 --nonce 0 --key {}", "07".repeat(32), file.display());
        let error = run(&node, &again).await.unwrap_err().to_string();
        assert!(error.starts_with("NonceTooLow"), "{error}");
        assert_eq!(client.account(Address([7; 32])).await.unwrap().balance, 1);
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
}
