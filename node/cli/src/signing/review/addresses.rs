//! Refuses an address that is probably mistyped. Such a mistake is permanent, so no option overrides this.

use bizra_client::{Client, ClientError, Holding, retry};
use bizra_transaction::{Address, AnyAction};

use super::mentions::{Mention, mentions};
use crate::arguments::Entered;

/// A role is renounced by assigning it to this address.
const RENOUNCED: Address = Address([0; 32]);

/// Returns the first probable mistake among the addresses of a transaction.
pub(crate) async fn mistake(
    client: Option<&Client>,
    action: &AnyAction<'_>,
    entered: &[Entered],
) -> Result<Option<String>, ClientError> {
    for mention in mentions(action) {
        let is_checksummed = !entered.contains(&Entered { address: mention.address, is_checksummed: false });
        if let Some(mistake) = check(client, mention, is_checksummed).await? {
            return Ok(Some(mistake));
        }
    }
    Ok(None)
}

/// An address must be able to have a key. Without a checksum, the chain must also know it.
pub(super) async fn check(
    client: Option<&Client>,
    mention: Mention,
    is_checksummed: bool,
) -> Result<Option<String>, ClientError> {
    let Mention { role, address, .. } = mention;
    let is_role = matches!(role, "administrator" | "minter" | "controller");
    if is_role && address == RENOUNCED {
        return Ok(None);
    }

    // The hex digits may be a secret key, so the message has only the first.
    let name = if is_checksummed { address.to_bech32m() } else { format!("{:.8}…", address.to_string()) };

    // Funds that were sent to an address without a key can be taken back, and its validator can be expelled.
    let needs_key = !matches!(role, "holder" | "owner");
    if needs_key && !address.is_public_key() {
        let remedy = if is_role { ", or use the all-zero address to renounce the role" } else { "" };
        return Ok(Some(format!("no key belongs to the {role} {name}; check it for typos{remedy}")));
    }
    if is_checksummed {
        return Ok(None);
    }

    let finding = match client {
        Some(client) if retry(|| is_known(client, mention)).await? => return Ok(None),
        Some(_) => "has no account",
        None => "cannot be looked up without a node",
    };
    Ok(Some(format!(
        "the {role} {name} {finding}, and a hex address has no checksum; ask its owner for the bizra1 form, which \
         `bizra address` prints"
    )))
}

/// True if the address has an account, a holding of the action's asset or a validator.
async fn is_known(client: &Client, Mention { address, asset, .. }: Mention) -> Result<bool, ClientError> {
    let account = client.account(address).await?;
    if account.balance > 0 || account.nonce > 0 {
        return Ok(true);
    }

    let Some(asset) = asset else { return Ok(client.validator(address, None).await?.registered) };
    let holding = client.holding(asset, address, None).await?.value;
    Ok(holding != Holding::empty(holding.asset))
}
