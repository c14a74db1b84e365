//! `tx list`: the open payments in the wallet's store.

use bizra_client::StoredPayment;
use bizra_node::description::{KnownAssets, content_fields};
use clap::Args;
use serde_json::{Value, json};

use crate::output::{OutputArgs, description};
use crate::signing::keyring::{SigningArgs, sponsor_of};
use crate::signing::store::StoreArgs;
use crate::termination::CliError;

/// Arguments of `tx list`.
#[derive(Args, Clone, Debug)]
pub struct ListArgs {
    /// The account.
    #[command(flatten)]
    pub signing: SigningArgs,
    /// List the payments of all accounts with this sponsor: its key file or its address.
    #[arg(long, value_name = "FILE|ADDRESS")]
    pub sponsor: Option<String>,
    /// The store.
    #[command(flatten)]
    pub store: StoreArgs,
    /// Output options.
    #[command(flatten)]
    pub output: OutputArgs,
}

impl ListArgs {
    pub(super) async fn run(self) -> Result<(), CliError> {
        let sender = match &self.sponsor {
            Some(sponsor) => sponsor_of(sponsor)?.0,
            None => self.signing.account()?,
        };
        let store = self.store.open_existing(&self.signing).await?;
        let open = store.open_payments(sender, usize::MAX).await.map_err(CliError::failed)?;

        let shown = json!({"payments": open.iter().map(document).collect::<Value>()});
        self.output.print(&shown, |_| text(&open))
    }
}

fn document(payment: &StoredPayment) -> Value {
    let fields = payment.request().map_or_default(|request| content_fields(&request.action));
    json!({
        "id": payment.id(),
        "account": payment.account().to_bech32m(),
        "nonce": payment.nonce(),
        "canceling": payment.is_canceled(),
        "request": description::document(&fields, &KnownAssets::default()),
    })
}

fn text(open: &[StoredPayment]) -> String {
    if open.is_empty() {
        return "no payment is open".to_owned();
    }
    open.iter().map(line).collect::<Vec<_>>().join("\n")
}

fn line(payment: &StoredPayment) -> String {
    let nonce = payment.nonce().unwrap_or(0);
    let state = if payment.is_canceled() { "canceling" } else { "open" };
    format!("nonce {nonce}  {state}  {:?}", payment.id())
}
