//! `tx accept-nonces`: lets an exclusive store continue although it does not know some of the sender's nonces.

use clap::Args;
use serde_json::json;

use crate::connection::NodeArgs;
use crate::output::{OutputArgs, prompt};
use crate::signing::keyring::SigningArgs;
use crate::signing::review::ConfirmArgs;
use crate::signing::store::StoreArgs;
use crate::termination::CliError;

/// Arguments of `tx accept-nonces`.
#[derive(Args, Clone, Debug)]
pub struct AcceptArgs {
    /// The last nonce to accept, as named by the error `UnknownNonces`.
    #[arg(long, value_name = "NONCE")]
    pub through: u64,
    /// The account.
    #[command(flatten)]
    pub signing: SigningArgs,
    /// The sponsor whose nonces are meant: its key file or its address.
    #[arg(long, value_name = "FILE|ADDRESS")]
    pub sponsor: Option<String>,
    /// The store.
    #[command(flatten)]
    pub store: StoreArgs,
    /// Whether to ask first.
    #[command(flatten)]
    pub confirm: ConfirmArgs,
    /// The node to query.
    #[command(flatten)]
    pub node: NodeArgs,
    /// Output options.
    #[command(flatten)]
    pub output: OutputArgs,
}

impl AcceptArgs {
    pub(super) async fn run(self) -> Result<(), CliError> {
        let keys = self.signing.open(self.sponsor.as_deref())?;
        let store = self.store.open_existing(&self.signing).await?;
        let name = store.name();
        let builder = keys.wallet(self.node.connect().await?)?.store(store).only_requested();
        let wallet = builder.open().await.map_err(CliError::failed)?;

        let through = self.through;
        let risk = format!("if the store has lost IDs with nonces up to {through}, repeating them pays them again");
        prompt::confirm(&[risk], self.confirm.yes)?;
        wallet.accept_nonces(through).await.map_err(CliError::failed)?;

        let sender = keys.sender.to_bech32m();
        let shown = json!({"sender": sender, "through": through, "store": name});
        self.output.print(&shown, |_| format!("accepted the nonces of {sender} through {through} for the store {name}"))
    }
}
