//! The nonce, fee, expiry and sponsor of a transaction that a command builds without a wallet.

use bizra_client::{Client, SigningContext, random_expiry};
use bizra_proto::v1;
use bizra_transaction::{Address, AnyAction, Debit as _, FeeClass, OwnerStatus, allowance_covers_exemption};
use clap::Args;

use crate::termination::CliError;

/// The default expiry of a transaction that is submitted at once.
pub(crate) const EXPIRY_BLOCKS: u64 = 10_000;

/// The terms of a transaction.
#[derive(Args, Clone, Debug)]
pub struct TermsArgs {
    /// The highest fee to pay, in base units. Defaults to the chain's minimum, plus what new entries could cost above
    /// the price of 1. Before protocol version 8, all of it is paid, and it defaults to the minimum.
    #[arg(long)]
    pub fee: Option<u64>,
    /// Nonce of the sender. By default, it is read from the chain. Only one transaction can be executed for each nonce.
    #[arg(long)]
    pub nonce: Option<u64>,
    /// Maximum number of blocks until the transaction expires. A fast chain produces 40 per second. The default is
    /// 10,000. For a prepared file, it is 5,000,000, or 100,000 if only the original key signs a coin payment, a
    /// validator operation or a vote.
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u64).range(1..))]
    pub expiry_blocks: Option<u64>,
    /// Another account that provides the nonce and pays the fee: its key file, or its address if its keys are in --key or
    /// sign a prepared file.
    #[arg(long, value_name = "FILE|ADDRESS")]
    pub sponsor: Option<String>,
}

impl TermsArgs {
    /// Completes the terms from the chain.
    pub(crate) async fn context(
        &self,
        client: &Client,
        sender: Address,
        action: &AnyAction<'_>,
        default_expiry: u64,
    ) -> Result<SigningContext, CliError> {
        let blocks = self.expiry_blocks.unwrap_or(default_expiry);
        // Two equal requests must differ, unless the user has made them one by naming the nonce. Only the last tenth
        // varies, so that signers keep nearly all of their time.
        let varied = if self.nonce.is_some() { 0 } else { blocks / 5 * 2 };
        let expiry_blocks = blocks - varied + random_expiry(varied).map_err(CliError::failed)?;
        let mut context = client.context_for(sender, action, expiry_blocks).await?;

        context.terms.nonce = self.nonce.unwrap_or(context.terms.nonce);
        context.terms.fee = match self.fee {
            Some(fee) => fee,
            None if context.terms.fee > 0 && is_exempt(client, sender, action, context.terms.fee).await? => 0,
            None => context.terms.fee,
        };
        Ok(context)
    }
}

/// Predicts whether the ledger exempts the action from the minimum `fee`. The sender's approval is not looked up: a
/// sender who could not pay the fee is assumed to have it, because the transaction cannot succeed otherwise.
async fn is_exempt(client: &Client, sender: Address, action: &AnyAction<'_>, fee: u64) -> Result<bool, CliError> {
    let class = FeeClass::of(action);
    if !class.may_be_exempt() {
        return Ok(false);
    }

    if !allowance_covers_exemption(client.validator(sender, None).await?.allowance) {
        return Ok(false);
    }

    let set = client.ledger().get_validator_set(v1::GetValidatorSetRequest::default()).await?.into_inner();
    let is_member = set.members.iter().any(|member| member.owner == sender.0);

    let cost = fee.saturating_add(action.debit());
    let is_approved = !is_member && client.account(sender).await?.balance < cost;
    Ok(class.is_exempt(OwnerStatus { is_member, is_approved }))
}
