//! Writes a transaction for later signing. Mistakes are reported now, before anyone has signed.

use std::path::Path;

use bizra_client::{Client, sponsored};
use bizra_ledger::RECEIPT_BLOCKS;
use bizra_transaction::{Address, AnyAction, AssetId, Instruction, PartyAction};
use tonic::Code;

use super::output::{OutputArgs, progress};
use super::signing::{choose_signers, sponsor_of};
use super::termination::CliError;
use super::terms::TermsArgs;
use super::{description, files};

/// The default expiry in format 2: more than a day at 40 blocks per second.
const APPROVAL_BLOCKS: u64 = 5_000_000;

/// What to prepare.
pub(super) struct Preparation<'a> {
    pub(super) account: Address,
    pub(super) action: AnyAction<'a>,
    pub(super) terms: &'a TermsArgs,
    /// The keys that will sign, or none to use the only possible ones.
    pub(super) signers: &'a [Address],
}

impl Preparation<'_> {
    /// Writes the bytes to sign, and describes them.
    pub(super) async fn write(self, client: &Client, file: &Path, output: OutputArgs) -> Result<(), CliError> {
        let sponsor = self.terms.sponsor.as_deref().map(sponsor_of).transpose()?.map(|(address, _)| address);
        let sender = sponsor.unwrap_or(self.account);
        let action = sponsored(self.action, self.account, sender).map_err(CliError::failed)?;
        let signers = choose_signers(client, sender, sponsor, &action, self.signers).await?;
        let is_format_1 = signers == [sender] && !matches!(action, AnyAction::Atomic { .. });
        let expiry_blocks = if is_format_1 { RECEIPT_BLOCKS } else { APPROVAL_BLOCKS };
        let context = self.terms.context(client, sender, &action, expiry_blocks).await?;
        let unsigned = context.prepare(sender, &signers, &action).map_err(CliError::failed)?;
        // These are warnings, because the state can change before the transaction is submitted.
        for obstacle in obstacles(client, sender, &action, context.terms.fee).await? {
            progress(format_args!("warning: the transaction would not be applied now, because {obstacle}"));
        }
        files::create(file, unsigned.message())?;
        let note =
            "the sender's next transaction takes this nonce, even another prepared file; see --sponsor and --nonce";
        let notes = if self.terms.nonce.is_none() { vec![("note", note.into())] } else { Vec::new() };
        description::print(&unsigned.decode().map_err(CliError::failed)?, notes, output)
    }
}

/// The common reasons for which the chain's current state would reject a payment or atomic actions.
async fn obstacles(
    client: &Client,
    sender: Address,
    action: &AnyAction<'_>,
    fee: u64,
) -> Result<Vec<String>, CliError> {
    let (actions, amount) = match action {
        AnyAction::Transfer { amount, .. } => (&[][..], *amount),
        AnyAction::Atomic { actions, .. } => (&actions[..], 0),
        AnyAction::Operation(_) | AnyAction::Ballot(_) => return Ok(Vec::new()),
    };
    let (minimum, account) =
        (client.chain().await?.policy.map_or(0, |policy| policy.minimum_fee), client.account(sender).await?);
    let mut found = Vec::new();
    if fee < minimum {
        found.push(format!("the chain's minimum fee is {minimum}"));
    }
    if account.balance < fee.saturating_add(amount) || (account.balance, account.nonce) == (0, 0) {
        found.push(format!("the sender has {} base units of the coin", account.balance));
    }
    for PartyAction { party, instruction } in actions {
        let (asset, holders, minted) = match *instruction {
            Instruction::Pay { asset: AssetId::COIN, .. } | Instruction::SetKeys(_) => continue,
            Instruction::Pay { asset, recipient, .. } => (asset, vec![*party, recipient], None),
            Instruction::Mint { asset, recipient, amount } => (asset, vec![recipient], Some(amount)),
            Instruction::Burn { asset, .. } => (asset, Vec::new(), Some(0)),
            Instruction::Clawback { asset, .. }
            | Instruction::SetHolder { asset, .. }
            | Instruction::SetAsset { asset, .. } => (asset, Vec::new(), None),
            Instruction::CreateAsset(_) => break,
        };
        found.extend(asset_obstacle(client, asset, &holders, minted.map(|amount| (*party, amount))).await?);
        // The later actions meet another state.
        if matches!(instruction, Instruction::SetHolder { .. } | Instruction::SetAsset { .. }) {
            break;
        }
    }
    Ok(found)
}

/// Checks an asset, the accounts whose holdings change, and the account that acts as minter with its new units.
async fn asset_obstacle(
    client: &Client,
    id: AssetId,
    holders: &[Address],
    minting: Option<(Address, u64)>,
) -> Result<Option<String>, CliError> {
    let number = id.0;
    let asset = match client.asset(id, None).await {
        Err(error) if error.code() == Some(Code::NotFound) => {
            return Ok(Some(format!("asset {number} does not exist")));
        }
        found => found?.value,
    };
    for holder in holders {
        let holding = client.holding(id, *holder, None).await?.value;
        if holding.frozen || asset.definition.powers.allowlist && !holding.allowed {
            let state = if holding.frozen { "frozen" } else { "not allowed" };
            return Ok(Some(format!("{} is {state} for asset {number}", holder.to_bech32m())));
        }
    }
    Ok(match minting {
        Some((party, _)) if party != asset.definition.roles.minter => {
            Some(format!("{} is not the minter of asset {number}", party.to_bech32m()))
        }
        Some((_, amount)) if asset.supply.saturating_add(amount) > asset.definition.cap => {
            Some(format!("asset {number} would exceed its cap"))
        }
        _ => (asset.paused && !holders.is_empty()).then(|| format!("asset {number} is paused")),
    })
}
