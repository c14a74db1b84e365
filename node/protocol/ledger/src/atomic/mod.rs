//! Executes the actions of an atomic transaction (A3). They run in order on a [`Stage`], which reaches the block's
//! state only if all of them succeed.

mod accounts;
mod assets;
#[cfg(test)]
mod capacity_tests;
mod stage;
#[cfg(test)]
mod tests;

use ahash::HashSet;
use bizra_simplex::planted::{Bug, planted};
use bizra_transaction::{Address, AssetId, Instruction, PartyAction};

use crate::account_keys::is_authorized;
use crate::accounts::{Account, BlockAccounts};
use crate::asset::{Asset, Holding};
use crate::effect::Effect;
use crate::execution::{ExecutionContext, Step};
use crate::failure::Failure;
use crate::fee::FeeMeter;
use crate::stored::StorageError;
use crate::tags::TagList;
use crate::validator::{Entries, EntryKey, OperationError};
use stage::Stage;

/// The assets, holdings and lists of tags that a block may read.
#[derive(Default)]
pub(crate) struct Mentions {
    assets: HashSet<AssetId>,
    holdings: HashSet<(AssetId, Address)>,
    pub(crate) tagged_accounts: HashSet<Address>,
}

impl Mentions {
    pub(crate) fn into_keys(self) -> Vec<EntryKey> {
        let holdings = self.holdings.into_iter().map(|(asset, holder)| Holding::key(asset, holder));
        let tags = self.tagged_accounts.into_iter().map(TagList::key);
        self.assets.into_iter().map(Asset::key).chain(holdings).chain(tags).collect()
    }
}

/// Registers the accounts that the actions may touch, and lists the assets and holdings that they may read.
pub(crate) fn mention(actions: &[PartyAction], accounts: &mut BlockAccounts, entries: &mut Mentions) {
    for &PartyAction { party, ref instruction } in actions {
        accounts.mention(party);
        let (asset, holders): (_, &[Address]) = match *instruction {
            Instruction::Pay { asset: AssetId::COIN, recipient, .. } => {
                accounts.mention(recipient);
                continue;
            }
            Instruction::Pay { asset, recipient, .. } => (asset, &[party, recipient]),
            Instruction::Clawback { asset, holder, recipient, .. } => (asset, &[holder, recipient]),
            Instruction::Mint { asset, recipient: holder, .. } | Instruction::SetHolder { asset, holder, .. } => {
                (asset, &[holder])
            }
            Instruction::Burn { asset, .. } => (asset, &[party]),
            Instruction::SetAsset { asset, .. } => (asset, &[]),
            Instruction::CreateAsset(_) | Instruction::SetKeys(_) => continue,
        };
        entries.assets.insert(asset);
        entries.holdings.extend(holders.iter().map(|holder| (asset, *holder)));
    }
}

/// Performs all actions or none, and adds their effects to the context. `sender_account` already reflects the nonce and
/// the fee.
pub(crate) fn perform<E: Entries>(
    step: &Step,
    actions: &[PartyAction],
    sender: Address,
    sender_account: Account,
    meter: &mut FeeMeter,
    accounts: &mut BlockAccounts,
    context: &mut ExecutionContext<'_, E>,
) -> Result<Option<Failure>, StorageError> {
    let signers = step.signers(&sender);
    let mut stage = Stage::new(sender, sender_account, meter, accounts, context);
    for (index, action) in (0..).zip(actions) {
        match perform_one(&mut stage, action, signers) {
            Ok(()) => {}
            Err(OperationError::Storage(error)) => return Err(error),
            Err(OperationError::Failed(failure)) => {
                if planted(Bug::PartialExecution) {
                    stage.commit()?;
                }
                context.effects = vec![Effect::ActionFailed { action: index }];
                return Ok(Some(failure));
            }
        }
    }

    stage.commit()?;
    Ok(None)
}

fn perform_one<E: Entries>(
    stage: &mut Stage<'_, '_, E>,
    &PartyAction { party, ref instruction }: &PartyAction,
    signers: &[Address],
) -> Result<(), OperationError> {
    // The keys from before the transaction decide, even if an earlier action has replaced them.
    if party != stage.sender {
        let (account, entries) = stage.before(party);
        let has_signed = is_authorized(party, account, signers, |key| entries.get(key))?;
        require(has_signed, Failure::PartyUnauthorized)?;
    }

    match *instruction {
        Instruction::Pay { asset: AssetId::COIN, recipient, amount } => stage.pay_coin(party, recipient, amount),
        Instruction::Pay { asset, recipient, amount } => stage.pay(asset, party, recipient, amount),
        Instruction::CreateAsset(definition) => stage.create_asset(party, &definition),
        Instruction::Mint { asset, recipient, amount } => stage.mint(asset, party, recipient, amount),
        Instruction::Burn { asset, amount } => stage.burn(asset, party, amount),
        Instruction::SetHolder { asset, holder, allowed, frozen } => {
            stage.set_holder(asset, party, holder, allowed, frozen)
        }
        Instruction::Clawback { asset, holder, recipient, amount } => {
            stage.claw_back(asset, party, holder, recipient, amount)
        }
        Instruction::SetAsset { asset, roles, paused } => stage.set_asset(asset, party, &roles, paused),
        Instruction::SetKeys(ref keys) => stage.set_keys(party, keys, signers),
    }
}

fn require(holds: bool, failure: Failure) -> Result<(), OperationError> {
    if holds { Ok(()) } else { Err(failure.into()) }
}
