//! Prepares a run that pays in an asset: the first account issues one and mints it to all accounts.

use bizra_client::Client;
use bizra_transaction::{
    ACTIONS_MAX, Address, AnyAction, AssetCode, AssetDefinition, AssetId, Instruction, Powers, Roles, SUPPLY_MAX,
};
use ed25519_zebra::SigningKey;

use super::funding::{TRANSFERS_AT_ONCE, apply_all};
use super::signing::Target;
use crate::output::progress;
use crate::signing::owner_key;
use crate::termination::CliError;

/// Coin that the first account needs in addition: the charges for the asset and the holdings, and the fees.
pub(super) fn issuer_cost(target: Target, accounts: u64) -> u64 {
    let charges = target.entry_price().saturating_mul(8 + accounts);
    let fees = target.fee().saturating_mul(1 + accounts.div_ceil(ACTIONS_MAX as u64));
    charges.saturating_add(fees)
}

/// The asset that a run pays in.
#[derive(Clone, Copy, Debug)]
pub(super) struct AssetLoad {
    pub(super) asset: AssetId,
    /// Payments in each transaction.
    pub(super) payments: u8,
}

/// Creates an asset, and divides the highest possible supply among the accounts. `nonce` is that of the first account.
pub(super) async fn issue(
    client: &Client,
    target: Target,
    keys: &[SigningKey],
    nonce: &mut u64,
    payments: u8,
) -> Result<AssetLoad, CliError> {
    progress(format_args!("minting an asset to {} accounts", keys.len()));
    let code = AssetCode::new("LOAD").ok_or_else(|| CliError::failed("the asset's code is invalid"))?;
    let key = keys.first().ok_or_else(|| CliError::failed("the load has no account"))?;
    let issuer = owner_key::address(key);
    let mut next = |instructions: Vec<Instruction>| {
        let actions = instructions.into_iter().map(|instruction| instruction.by(issuer)).collect();
        let signed = target.sign(key, &AnyAction::Atomic { actions, memo: &[] }, *nonce, u64::MAX);
        *nonce += 1;
        signed
    };

    let definition =
        AssetDefinition { code, decimals: 0, cap: SUPPLY_MAX, powers: Powers::default(), roles: Roles::all(issuer) };
    apply_all(client, vec![next(vec![Instruction::CreateAsset(definition)])?]).await?;
    let asset = newest_of(client, issuer).await?;

    let amount = SUPPLY_MAX / keys.len() as u64;
    let mint = |key| Instruction::Mint { asset, recipient: owner_key::address(key), amount };
    for group in keys.chunks(ACTIONS_MAX * TRANSFERS_AT_ONCE) {
        let mints =
            group.chunks(ACTIONS_MAX).map(|keys| next(keys.iter().map(mint).collect())).collect::<Result<_, _>>()?;
        apply_all(client, mints).await?;
    }
    Ok(AssetLoad { asset, payments })
}

async fn newest_of(client: &Client, issuer: Address) -> Result<AssetId, CliError> {
    let mut after = AssetId::COIN;
    let mut newest = None;
    loop {
        let assets = client.assets(after).await?.value;
        newest = assets.iter().rfind(|(_, asset)| asset.issuer == issuer).map(|(id, _)| *id).or(newest);
        match assets.last() {
            Some((last, _)) => after = *last,
            None => return newest.ok_or_else(|| CliError::failed("the node does not list the new asset yet; retry")),
        }
    }
}
