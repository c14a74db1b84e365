//! A sender that cannot send gives no outcome. The wallet may have been opened for the wrong account, and the right one
//! may have paid the ID.

use bizra_transaction::Address;

use super::Shared;
use super::chain::ChainView;
use super::issuer::keys;
use super::reason::Reason;
use crate::error::ClientError;

/// Returns the cause of the `OutcomeUnknown`.
pub(super) fn cannot_send(sender: Address, finding: &str) -> String {
    let remedy = "fund it, use a sponsor, or name the account if its key was rotated";
    format!("{}: the sender {} {finding}; {remedy}", Reason::CannotSend.name(), sender.to_bech32m())
}

/// Returns that cause unless the sender has held the coin, has changed its keys or owns a validator.
pub(super) async fn unknown_sender(shared: &Shared, view: &ChainView) -> Result<Option<String>, ClientError> {
    let Shared { issuer, chain, .. } = shared;
    let is_used = view.account.balance > 0 || view.account.nonce > 0;
    let is_known = is_used || keys(&issuer.sender_signers) != [issuer.sender] || chain.is_owner().await?;
    Ok((!is_known).then(|| cannot_send(issuer.sender, "has never held the coin")))
}
