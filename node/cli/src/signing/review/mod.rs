//! The review before signing. Every command that signs or prepares a transaction passes it here.
//!
//! A probably mistyped address is an error. The other results are warnings, because the state can change before the
//! transaction is executed, and because a user may intend a permanent change.

mod addresses;
mod consequences;
mod dry_run;
mod mentions;
mod preview;
mod state;

use bizra_client::{Asset, Client, ClientError, retry};
use bizra_proto::capacity::Capacity;
use bizra_simplex::types::Digest;
use bizra_transaction::{Address, AnyAction, AnyTransaction, AssetId, Terms, UnsignedTransaction};
use clap::Args;

use crate::arguments::Entered;
use crate::connection::OptionalNodeArgs;
use crate::output::prompt::{confirm, show, warn};
use crate::output::summary::Summary;
use crate::output::{OutputArgs, description};
use crate::termination::CliError;
pub(crate) use addresses::mistake;
use mentions::Mention;
use state::State;

/// The `--yes` option.
#[derive(Args, Clone, Copy, Debug)]
pub struct ConfirmArgs {
    /// Do not ask for confirmation on a terminal.
    #[arg(long, short)]
    pub yes: bool,
}

/// The options of a command that can sign offline.
#[derive(Args, Clone, Debug)]
pub struct ReviewArgs {
    /// The node to query.
    #[command(flatten)]
    pub node: OptionalNodeArgs,
    /// Whether to ask before signing.
    #[command(flatten)]
    pub confirm: ConfirmArgs,
}

impl ReviewArgs {
    pub(crate) async fn confirm(&self, unsigned: &UnsignedTransaction, entered: &[Entered]) -> Result<(), CliError> {
        let transaction = unsigned.decode().map_err(CliError::failed)?;
        let client = self.node.connect_for(&transaction).await?;
        Draft::of(&transaction, entered).confirm(client.as_ref(), self.confirm).await
    }
}

/// A transaction that is about to be signed.
pub(crate) struct Draft<'a> {
    pub(crate) sender: Address,
    pub(crate) action: &'a AnyAction<'a>,
    /// The capacity that a policy vote includes.
    pub(crate) capacity: Option<Capacity>,
    pub(crate) signers: Vec<Address>,
    /// `None` for the default.
    pub(crate) fee: Option<u64>,
    /// The addresses that the user typed.
    pub(crate) entered: &'a [Entered],
    pub(crate) validity: Validity,
}

/// Where and until when a transaction can be executed.
#[derive(Clone, Copy)]
pub(crate) enum Validity {
    /// As the bytes to sign state it.
    Fixed { terms: Terms, genesis_hash: Option<Digest> },
    /// On the node's chain, for at most this many blocks after the signing.
    Blocks(u64),
}

/// The results of a review.
struct Findings {
    summary: Summary,
    warnings: Vec<String>,
}

impl<'a> Draft<'a> {
    pub(crate) fn of(transaction: &'a AnyTransaction<'a>, entered: &'a [Entered]) -> Self {
        let AnyTransaction { sender, terms, action, capacity, envelope, .. } = transaction;
        let signers = envelope.as_ref().map_or_else(|| vec![*sender], |envelope| envelope.signers.clone());
        let genesis_hash = envelope.as_ref().map(|envelope| envelope.genesis_hash);
        let validity = Validity::Fixed { terms: *terms, genesis_hash };
        Self { sender: *sender, action, capacity: *capacity, signers, fee: Some(terms.fee), entered, validity }
    }

    /// The fee that will be signed, if it is known.
    fn signed_fee(&self, state: &State) -> Option<u64> {
        self.fee.or_else(|| Some(state.signing_rules()?.default_fee(self.sender, self.action)))
    }

    /// Prints the warnings. On a terminal, it first shows the transaction, and fails unless the user accepts them.
    pub(crate) async fn confirm(&self, client: Option<&Client>, options: ConfirmArgs) -> Result<(), CliError> {
        self.confirm_with(None, client, options).await
    }

    /// Like [`Self::confirm`], with one more warning, so that a person is asked only once.
    pub(crate) async fn confirm_with(
        &self,
        warning: Option<String>,
        client: Option<&Client>,
        options: ConfirmArgs,
    ) -> Result<(), CliError> {
        refuse_mistakes(client, self.action, self.entered).await?;

        let Findings { summary, mut warnings } = self.examine(client).await;
        warnings.extend(warning);
        show(format_args!("{summary}\n"));
        confirm(&warnings, options.yes)
    }

    async fn examine(&self, client: Option<&Client>) -> Findings {
        let mut state = State::default();
        let mut warnings = Vec::new();
        if let Some(client) = client {
            match State::read(client, self.sender, self.action).await {
                Ok(read) => state = read,
                Err(error) => warnings.push(format!("the transaction was not checked against the chain: {error}")),
            }
        }

        warnings.extend(consequences::of(self, &state));
        let dry_run::Prediction { obstacle, cost } = dry_run::predict(self, &state);
        warnings.extend(obstacle.map(|cause| format!("the transaction would not be applied now, because {cause}")));
        warnings.dedup();
        Findings { summary: preview::of(self, &state, cost), warnings }
    }
}

/// Fails if the transaction has an address that is probably mistyped.
pub(crate) async fn refuse_mistakes(
    client: Option<&Client>,
    action: &AnyAction<'_>,
    entered: &[Entered],
) -> Result<(), CliError> {
    match mistake(client, action, entered).await? {
        Some(mistake) => Err(CliError::Failed(format!("nothing was signed: {mistake}"))),
        None => Ok(()),
    }
}

/// Prints a transaction that others will sign, with a `note` as its last field, and then the warnings.
pub(crate) async fn show_prepared(
    transaction: &AnyTransaction<'_>,
    note: Option<&str>,
    client: Option<&Client>,
    output: OutputArgs,
) -> Result<(), CliError> {
    let Findings { summary, mut warnings } = Draft::of(transaction, &[]).examine(client).await;
    warnings.extend(mistake(client, &transaction.action, &[]).await?);

    let assets = description::known_assets(client, &transaction.action).await;
    let more = note.iter().map(|note| ("note", (*note).into())).collect();
    description::print(&summary, transaction, &assets, more, output)?;
    warn(&warnings);
    Ok(())
}

/// What the review has found about one recipient of a payout.
pub(crate) struct RecipientReview {
    pub(crate) mistake: Option<String>,
    pub(crate) warnings: Vec<String>,
}

/// Reviews one recipient of a payout. `asset` is `None` for the coin.
pub(crate) async fn recipient(
    client: &Client,
    payer: Address,
    asset: Option<(AssetId, Asset)>,
    Entered { address, is_checksummed }: Entered,
) -> Result<RecipientReview, ClientError> {
    let mut state = State::default();
    if let Some((id, asset)) = asset
        && (asset.definition.powers.freeze || asset.definition.powers.allowlist)
    {
        state.assets.0.insert(id, asset);
        state.holdings.insert((id, address), retry(|| client.holding(id, address, None)).await?.value);
    }

    let asset = asset.map(|(id, _)| id);
    let mistake = addresses::check(Some(client), Mention { role: "recipient", address, asset }, is_checksummed).await?;
    let warnings = [
        asset.and_then(|id| state.restriction(id, address)),
        (address == payer).then(|| "the recipient is the paying account".to_owned()),
    ];
    Ok(RecipientReview { mistake, warnings: warnings.into_iter().flatten().collect() })
}
