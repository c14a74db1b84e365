//! The transaction rules of protocol versions 1 and 2. Every transaction gets a receipt, which the first broken rule
//! determines:
//! 1. A transaction with a receipt in the last [`RECEIPT_BLOCKS`] blocks is skipped, and that receipt remains valid.
//!    This rule also excludes, under later versions, transactions that failed under versions 1 and 2.
//! 2. The block's height is not above the expiry height, else `Expired`, and at most [`RECEIPT_BLOCKS`] below it, else
//!    `ExpiryTooFar`. A node that pruned an older receipt thus reaches the same outcome as a node that kept it.
//! 3. The nonce equals the sender's nonce, else `BadNonce`.
//! 4. The sender can pay amount and fee, else `InsufficientBalance`.
//! 5. The rules of the operation.
//!
//! A failed transaction changes nothing, not even the nonce.

use std::collections::HashSet;

use bizra_transaction::TransactionId;

use crate::accounts::BlockAccounts;
use crate::execution::{ExecutionContext, Skip, Step, Verdict, is_signed_by_sender, perform_action};
use crate::failure::Failure;
use crate::fee::FeeMeter;
use crate::stored::StorageError;
use crate::validator::Entries;

/// Number of blocks for which a receipt of version 1 or 2 prevents its transaction from executing again. It is also the
/// maximum distance to the expiry height under those versions.
pub const RECEIPT_BLOCKS: u64 = 100_000;

/// Counts each copy of a transaction that comes earlier in the block as known, because no nonce may have been used.
pub(crate) fn mark_copies(ids: &[TransactionId], known: &mut [bool]) {
    let mut seen = HashSet::new();
    for (id, is_known) in ids.iter().zip(known) {
        *is_known |= !seen.insert(id);
    }
}

/// Returns why a block skips a transaction that has a receipt. Later versions report the reason that applies without the
/// receipt, which other nodes may have had no cause to look up.
pub(crate) fn skip_known<E>(step: &Step, accounts: &BlockAccounts, context: &ExecutionContext<'_, E>) -> Skip {
    let is_used = step.is_used(accounts) && !context.turn.rules.legacy.failures_are_free;
    if is_used { Skip::Used } else { Skip::Known }
}

/// Applies a transaction without a receipt in the block at `height`.
pub(crate) fn apply<E: Entries>(
    step: &Step,
    height: u64,
    accounts: &mut BlockAccounts,
    context: &mut ExecutionContext<'_, E>,
) -> Result<Verdict, StorageError> {
    let sender = accounts.get(step.sender);
    if height > step.expiry_height {
        return Ok(Verdict::Failed(Failure::Expired));
    }
    if step.expiry_height - height > RECEIPT_BLOCKS {
        return Ok(Verdict::Failed(Failure::ExpiryTooFar));
    }
    if step.nonce != sender.nonce {
        return Ok(Verdict::Failed(Failure::BadNonce));
    }
    if !is_signed_by_sender(step, accounts, &context.turn)? {
        return Ok(Verdict::Skipped(Skip::Unauthorized));
    }
    if step.fee > sender.balance {
        return Ok(Verdict::Failed(Failure::InsufficientBalance));
    }

    let sender = step.charged_sender(step.fee, accounts)?;
    if let Some(failure) = perform_action(step, sender, &mut FeeMeter::new(step.fee, step.fee), accounts, context)? {
        return Ok(Verdict::Failed(failure));
    }
    context.collect(step.fee)?;
    Ok(Verdict::Applied)
}
