//! Signs and submits a transaction of any kind.
//!
//! Without `--nonce`, a wallet chooses the nonce and delivers the transaction until it is final, so that the next command
//! can read its nonce from the chain. With `--id`, that wallet has a store, of which it sends no other payment.

use std::path::PathBuf;
use std::time::Duration;

use bizra_client::{Blocker, Client, PayError, PaymentState, PaymentStatus, Request, Store, Wallet, sponsored};
use bizra_ledger::retry::Response;
use bizra_proto::capacity::Capacity;
use bizra_transaction::{Address, AnyAction, Instruction};
use clap::Args;

use super::account;
use super::content::Content;
use super::keyring::{Keyring, SigningArgs};
use super::open_payments::ensure_unblocked;
use super::preparation::Preparation;
use super::review::{ConfirmArgs, Draft, Validity};
use super::signed::{Signed, retry_advice, unauthorized};
use super::store::{ExclusiveArgs, StoreArgs, check_nonces};
use super::terms::{EXPIRY_BLOCKS, TermsArgs};
use crate::arguments::{Entered, WAIT_SECONDS};
use crate::connection::NodeArgs;
use crate::output::receipt::Receipt;
use crate::output::{OutputArgs, status_line};
use crate::termination::CliError;

/// Default wait for finality. Finality takes about 50 ms, or seconds while a leader is down.
const FINALITY_TIMEOUT: Duration = Duration::from_secs(10);
/// The shortest wait, in which a wallet submits a transaction and learns the node's response.
const SUBMISSION_TIME: Duration = Duration::from_secs(3);

/// How a transaction is signed and submitted.
#[derive(Args, Clone, Debug)]
#[command(mut_arg("exclusive", |option| option.conflicts_with_all(["nonce", "prepare"])))]
pub struct SubmissionArgs {
    /// The sender and its keys.
    #[command(flatten)]
    pub signing: SigningArgs,
    /// Your name for the transaction, such as an order number. Repeating the command with the same ID and store shows
    /// the first outcome, and never executes it twice.
    #[arg(long, conflicts_with_all = ["nonce", "prepare"], value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub id: Option<String>,
    /// The store of IDs.
    #[command(flatten)]
    pub store: StoreArgs,
    /// Whether the account uses only that store.
    #[command(flatten)]
    pub exclusive: ExclusiveArgs,
    /// The fee, nonce, expiry and sponsor.
    #[command(flatten)]
    pub terms: TermsArgs,
    /// Wait up to this many seconds for the transaction to be finalized, and show its height.
    #[arg(long, value_name = "SECONDS", num_args = 0..=1, default_missing_value = WAIT_SECONDS)]
    pub wait: Option<u64>,
    /// Write the bytes to sign to this file, instead of signing and submitting. Continue with `tx attach`.
    #[arg(long, value_name = "FILE", requires = "from", conflicts_with_all = ["key", "wait"])]
    pub prepare: Option<PathBuf>,
    /// Public key that will sign the prepared file. Repeat it for every signer. Needed if an account has spare keys.
    #[arg(long, value_name = "PUBLIC_KEY", requires = "prepare", conflicts_with_all = ["key", "wait"], value_parser = account::address)]
    pub signer: Vec<Address>,
    /// The capacity that a policy vote includes.
    #[arg(skip)]
    pub capacity: Option<Capacity>,
    /// Whether to ask before signing.
    #[command(flatten)]
    pub confirm: ConfirmArgs,
    /// The node to submit to.
    #[command(flatten)]
    pub node: NodeArgs,
    /// Output options.
    #[command(flatten)]
    pub output: OutputArgs,
}

impl SubmissionArgs {
    /// Signs and submits a transaction, and prints the result.
    pub(crate) async fn submit(self, action: &AnyAction<'_>) -> Result<(), CliError> {
        self.submit_with(&|_| Ok(Content { action: action.clone(), entered: Vec::new() })).await
    }

    /// Submits one action, which `instruction` builds for the sender.
    pub(crate) async fn perform(
        self,
        instruction: &(dyn Fn(Address) -> Instruction + Sync),
        entered: &[Entered],
        memo: &str,
    ) -> Result<(), CliError> {
        let action =
            |sender| AnyAction::Atomic { actions: vec![instruction(sender).by(sender)], memo: memo.as_bytes() };
        self.submit_with(&|sender| Ok(Content { action: action(sender), entered: entered.to_vec() })).await
    }

    /// Reviews and submits the content that `build` returns for the acting account.
    pub(crate) async fn submit_with<'a>(
        self,
        build: &(dyn Fn(Address) -> Result<Content<'a>, CliError> + Sync),
    ) -> Result<(), CliError> {
        if let Some((file, account)) = self.prepare.as_ref().zip(self.signing.from.as_ref()) {
            let account = account::address(account)?;
            let preparation = Preparation {
                account,
                content: build(account)?,
                capacity: self.capacity,
                terms: &self.terms,
                signers: &self.signer,
            };
            return preparation.write(&self.node.connect().await?, file, self.output).await;
        }

        let keys = self.signing.open(self.terms.sponsor.as_deref())?;
        let Content { action, entered } = build(keys.account)?;
        let action = sponsored(action, keys.account, keys.sender).map_err(CliError::failed)?;
        let client = self.node.connect().await?;

        let draft = Draft {
            sender: keys.sender,
            action: &action,
            capacity: self.capacity,
            signers: keys.signers(),
            fee: self.terms.fee,
            entered: &entered,
            validity: Validity::Blocks(self.terms.expiry_blocks.unwrap_or(EXPIRY_BLOCKS)),
        };
        // With an ID, the review waits until the store has shown that the transaction is new.
        if self.id.is_none() {
            draft.confirm(Some(&client), self.confirm).await?;
        }

        let receipt = if let Some(nonce) = self.terms.nonce {
            let context = self.terms.context(&client, keys.sender, &action, EXPIRY_BLOCKS).await?;
            let unsigned = context.prepare(keys.sender, &draft.signers, &action).map_err(CliError::failed)?;
            let bytes = keys.sign(&unsigned.with_capacity(self.capacity).map_err(CliError::failed)?)?;
            let signed = Signed { bytes, resend: format!("use `--nonce {nonce}`") };
            let receipt = signed.submit(&client, self.wait.map(Duration::from_secs), self.output).await?;
            let Some(receipt) = receipt else { return Ok(()) };
            receipt
        } else {
            self.execute(&client, &keys, &draft).await?
        };
        keys.note_height(receipt.height);

        // Without `--wait`, scripts expect `Admitted` as the only success status of the kinds of format 1.
        let is_shown = self.output.is_for_person()
            || self.wait.is_some()
            || self.id.is_some()
            || receipt.failure.is_some()
            || matches!(action, AnyAction::Atomic { .. });
        let shown = if is_shown {
            Receipt::submitted(receipt, &client, self.output).await
        } else {
            Receipt::admitted(&receipt.id)
        };
        shown.print(self.output)
    }

    /// Gives the action to a wallet, and returns its receipt, which may state a failure.
    async fn execute(
        &self,
        client: &Client,
        keys: &Keyring,
        draft: &Draft<'_>,
    ) -> Result<bizra_client::Receipt, CliError> {
        keys.lock().await?;
        let store = self.open_store(keys).await?;
        let has_store = store.is_some();
        let builder = match store {
            Some(store) => keys.command_wallet(client.clone(), store, self.exclusive)?,
            // Without a store, no later payment waits for the nonce.
            None => keys.wallet(client.clone())?.keep_refused().temporary_ids().start_with_first_call(),
        };
        let builder = builder.expiry_blocks(self.terms.expiry_blocks.unwrap_or(EXPIRY_BLOCKS));
        let wallet = builder.open().await.map_err(CliError::failed)?;

        let id = match &self.id {
            Some(id) => id.clone(),
            None => format!("command-{:016x}", getrandom::u64().map_err(CliError::failed)?),
        };
        if has_store {
            self.review_with_store(&wallet, &id, draft).await?;
        }

        let mut request = Request::from(draft.action.clone());
        request.id = Some(id.clone());
        request.fee = self.terms.fee;
        request.capacity = self.capacity;
        request.timeout = Some(self.wait.map_or(FINALITY_TIMEOUT, Duration::from_secs).max(SUBMISSION_TIME));
        let result = status_line::during("waiting for finality", wallet.execute(request)).await;
        wallet.close().await;

        let error = match result {
            Err(ref error @ PayError::OutcomeUnknown { ref cause, .. }) if error.cannot_send() => {
                return Err(CliError::Failed(format!("nothing was signed: {cause}")));
            }
            Err(error @ (PayError::NotApplied { .. } | PayError::OutcomeUnknown { .. })) => error,
            result => return result.map_err(CliError::failed),
        };
        match wallet.status(&id).await {
            // Only the error has the cause, such as another sponsor.
            Ok(Some(status)) if has_store && status.state == PaymentState::Open(None) => Err(CliError::failed(error)),
            Ok(Some(status)) => self.explain(status, has_store.then_some(&id)),
            Ok(None) if !has_store => {
                Err(CliError::failed("nothing was sent, because the node did not respond in time"))
            }
            _ => Err(CliError::failed(error)),
        }
    }

    /// A transaction without an ID also goes through an exclusive store, which would otherwise not know its nonce.
    async fn open_store(&self, keys: &Keyring) -> Result<Option<Store>, CliError> {
        if self.id.is_some() || self.store.store.is_some() || self.exclusive.exclusive {
            return self.store.open(&self.signing).await.map(Some);
        }
        Ok(self.store.open_if_exclusive(&self.signing, keys.sender).await)
    }

    /// Checks that the store lets the transaction proceed, and reviews it if its ID is new.
    async fn review_with_store(&self, wallet: &Wallet, id: &str, draft: &Draft<'_>) -> Result<(), CliError> {
        match wallet.status(id).await.map_err(CliError::failed)? {
            Some(PaymentStatus { state: PaymentState::Open(_), nonce, .. }) => {
                return ensure_unblocked(wallet, &|_| false, nonce).await;
            }
            Some(_) => return Ok(()),
            None => {}
        }

        let warning = check_nonces(wallet).await?;
        ensure_unblocked(wallet, &|_| false, None).await?;

        // Without an ID, the review is done, and there is no ID that the store could have forgotten.
        if self.id.is_some() {
            draft.confirm_with(warning, Some(wallet.client()), self.confirm).await?;
        }
        Ok(())
    }

    /// Returns the receipt of an unsuccessful call, or else an error that says how to retry safely.
    fn explain(&self, status: PaymentStatus, stored_id: Option<&str>) -> Result<bizra_client::Receipt, CliError> {
        let signed = status.transactions.last().zip(status.nonce);
        let cause = match status.state {
            PaymentState::Applied(receipt) | PaymentState::NotApplied { receipt: Some(receipt), .. } => {
                return Ok(receipt);
            }
            PaymentState::NotApplied { reason, detail, .. } => {
                let advice = match signed {
                    Some((id, _)) if Response::of_rejection(&reason) == Response::NonceUsed => format!(
                        ". This is the answer of one node. Before you pay again, confirm with `tx get {id}` on another \
                         node that it has no receipt, or list several nodes in --node"
                    ),
                    _ if self.id.is_some() => ". This outcome is final; to try again, use a new --id".to_owned(),
                    _ => String::new(),
                };
                return Err(CliError::Failed(format!("{reason}: {detail}{advice}")));
            }
            PaymentState::Open(Some(blocker)) if is_own_and_unauthorized(&blocker, status.nonce) => {
                return Err(match stored_id {
                    Some(id) => unauthorized(&format!("Stop it with `tx cancel`, or repeat it with --id {id:?}")),
                    None => unauthorized(&format!("Repeat it with `--nonce {}`", status.nonce.unwrap_or_default())),
                });
            }
            PaymentState::Open(Some(blocker)) if stored_id.is_some() => format!("{blocker}. "),
            PaymentState::Open(Some(Blocker { reason, detail, .. })) => {
                if let Some((id, _)) = signed.filter(|_| reason == "Pending") {
                    Receipt::admitted(id).print(self.output)?;
                }
                format!("{reason}: {detail}. ")
            }
            PaymentState::Open(None) => "the outcome of the submission is unknown. ".to_owned(),
            PaymentState::Unknown => {
                "the nonce is used, but the node has pruned that block, or the nodes disagree. ".to_owned()
            }
        };

        let advice = match stored_id {
            Some(id) => format!("It may still be executed. Repeat the command with --id {id:?}, or run `tx cancel`"),
            None => signed.map_or_default(|(id, nonce)| retry_advice(*id, &format!("use `--nonce {nonce}`"))),
        };
        Err(CliError::Failed(cause + &advice))
    }
}

/// True if the payment with this nonce lacks signatures itself, and is not waiting for an earlier one that does.
fn is_own_and_unauthorized(blocker: &Blocker, nonce: Option<u64>) -> bool {
    let is_own = nonce.is_some() && blocker.nonce.is_none_or(|blocked| Some(blocked) == nonce);
    is_own && Response::of_rejection(&blocker.reason) == Response::Unauthorized
}

#[cfg(test)]
#[path = "submission_tests.rs"]
mod lying_node_tests;

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::path::Path;

    use bizra_proto::ceremony::GenesisAccount;
    use bizra_transaction::{ChainId, TransactionId, Transfer};
    use futures::future::join_all;

    use super::*;
    use crate::CommandLine;
    use crate::signing::owner_key;
    use bizra_node::api::testing::OneNode;

    /// Starts a node and returns it with the key file of an account that has a balance of 100.
    pub(crate) async fn node_and_key(folder: &Path) -> (OneNode, PathBuf) {
        let file = folder.join("owner.key");
        let address = owner_key::address(&owner_key::create(&file).unwrap()).to_string();
        (OneNode::start(vec![GenesisAccount { address, balance: "100".to_owned() }]).await, file)
    }

    async fn run(node: &OneNode, line: &str) -> Result<(), CliError> {
        run_at(&node.grpc, line).await
    }

    pub(crate) async fn run_at(nodes: &str, line: &str) -> Result<(), CliError> {
        let line = format!("bizra-node {line} --node {nodes}");
        CommandLine::read(line.split(' ').map(Into::into)).unwrap().command.run().await
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn concurrent_identical_payments_all_apply_with_shared_or_copied_keys() {
        let folder = tempfile::tempdir().unwrap();
        let (node, key) = node_and_key(folder.path()).await;
        let copy = folder.path().join("copy.key");
        std::fs::copy(&key, &copy).unwrap();
        let recipient = bizra_test_support::RECIPIENT;
        let payment = |key: &PathBuf| format!("tx send --to {recipient} --amount 1 --key {}", key.display());
        let payments: Vec<String> = (0..20).map(|index| payment(if index % 4 == 0 { &copy } else { &key })).collect();
        // The copy has its own lock, so the loser of a nonce needs a second node's confirmation.
        let nodes = format!("{},{}", node.grpc, node.ledger_only);
        let sent = join_all(payments.iter().map(|line| run_at(&nodes, line))).await;
        sent.into_iter().collect::<Result<Vec<()>, _>>().unwrap();
        let client = Client::connect(&node.grpc).await.unwrap();
        assert_eq!(client.account(Address([9; 32])).await.unwrap().balance, 20);
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn an_explicit_nonce_is_kept_and_a_failed_transaction_is_an_error() {
        let folder = tempfile::tempdir().unwrap();
        let (node, file) = node_and_key(folder.path()).await;
        let key = owner_key::read(&file).unwrap();
        let transfer = |nonce, amount| {
            let chain = ChainId::new(bizra_node::api::testing::CHAIN).unwrap();
            let recipient = Address([9; 32]);
            Transfer { chain, nonce, fee: 0, expiry_height: 100, recipient, amount, memo: b"" }.sign(&key).unwrap()
        };
        let transactions = vec![transfer(0, 1), transfer(1, 100)];
        let second = TransactionId::of(&transactions[1]);
        let client = Client::connect(&node.grpc).await.unwrap();
        client.submit(transactions).await.unwrap();
        let error = run(&node, &format!("tx get --wait {second}")).await.unwrap_err().to_string();
        assert_eq!(error, "the transaction failed: InsufficientBalance");

        let again =
            format!("tx send --to {} --amount 3 --nonce 0 --key {}", bizra_test_support::RECIPIENT, file.display());
        let error = run(&node, &again).await.unwrap_err().to_string();
        assert!(error.starts_with("NonceTooLow"), "{error}");
        assert_eq!(client.account(Address([9; 32])).await.unwrap().balance, 1);
    }
}
