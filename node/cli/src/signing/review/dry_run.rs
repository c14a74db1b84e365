//! Predicts a transaction's outcome by running the ledger's own rules on the state that the review has read.

use std::collections::BTreeMap;

use bizra_ledger::{
    Asset, BlockAccounts, Domain, Effect, EntryKey, ExecutionContext, Failure, Holding, OperationContext, ProofChecks,
    Registry, SideEffects, Skip, StakeTotals, Step, StepAction, Verdict, apply,
};
use bizra_node::description::{Cost, Unit, actions, asset_of};
use bizra_proto::capacity::{AssetCreators, Capacity};
use bizra_proto::parameters::Parameters;
use bizra_proto::policy::Policy;
use bizra_proto::v1;
use bizra_simplex::types::Digest;
use bizra_simplex::{Protocol, Version};
use bizra_transaction::{AnyAction, Debit as _, Envelope, Instruction, PartyAction};

use super::Draft;
use super::state::State;
use crate::output::receipt::remedy;

/// What would happen if the transaction were executed now.
#[derive(Default)]
pub(super) struct Prediction {
    /// The reason for which the chain would not apply it.
    pub(super) obstacle: Option<String>,
    pub(super) cost: Estimate,
}

/// What a transaction would cost its sender.
#[derive(Clone, Copy, Default)]
pub(super) enum Estimate {
    #[default]
    Unknown,
    Expected(Cost),
    /// Only the first actions were executed.
    AtLeast(Cost),
}

/// The result of the ledger's rules.
struct Execution {
    verdict: Verdict,
    failed_action: Option<u8>,
    cost: Estimate,
}

/// Predicts nothing without a node.
pub(super) fn predict(draft: &Draft<'_>, state: &State) -> Prediction {
    try_predict(draft, state).unwrap_or_default()
}

fn try_predict(draft: &Draft<'_>, state: &State) -> Option<Prediction> {
    let blocked = |cause| Some(Prediction { obstacle: Some(cause), cost: Estimate::Unknown });
    let chain = state.chain.as_ref()?;
    let balance = state.accounts.get(&draft.sender)?.balance;
    let unfunded = || format!("the sender has {}", Unit::COIN.amount(balance));
    if !state.keys.get(&draft.sender)?.accepts(&draft.signers) {
        return blocked("too few of the sender's keys sign it; `keys show` lists them".to_owned());
    }
    if balance < draft.action.debit() {
        return blocked(unfunded());
    }

    let policy = state.policy().unwrap_or_default();
    let Execution { verdict, failed_action, cost } = execute(draft, state, chain, policy)?;
    match (verdict, failed_action) {
        (Verdict::Applied, _) => Some(Prediction { obstacle: None, cost }),
        (Verdict::Skipped(Skip::FeeTooLow), _) => blocked(format!("the chain's minimum fee is {}", policy.minimum_fee)),
        (Verdict::Skipped(Skip::Unpaid | Skip::UnknownSender), _) => {
            blocked(unfunded() + "; fund it, or use --sponsor")
        }
        (Verdict::Skipped(_), _) => None,
        (Verdict::Failed(failure), Some(index)) => {
            let action = actions(draft.action).get(usize::from(index));
            blocked(format!("{} (action {index})", explain(failure, action, state)))
        }
        (Verdict::Failed(failure), None) => blocked(explain(failure, None, state)),
    }
}

fn explain(failure: Failure, action: Option<&PartyAction>, state: &State) -> String {
    action.and_then(|action| explain_action(failure, action, state)).unwrap_or_else(|| {
        let remedy = remedy(failure.reason()).map_or_default(|remedy| format!("; {remedy}"));
        format!("it fails with {}{remedy}", failure.reason())
    })
}

/// Names the asset or the holder that causes the failure, if the state shows it.
fn explain_action(failure: Failure, action: &PartyAction, state: &State) -> Option<String> {
    let id = asset_of(action)?;
    match (failure, &action.instruction) {
        (Failure::UnknownAsset, _) => Some(format!("asset {id} does not exist")),
        (Failure::HolderFrozen | Failure::HolderNotAllowed, instruction) => {
            let of_recipient = match *instruction {
                Instruction::Pay { recipient, .. }
                | Instruction::Mint { recipient, .. }
                | Instruction::Clawback { recipient, .. } => state.restriction(id, recipient),
                _ => None,
            };
            of_recipient.or_else(|| state.restriction(id, action.party))
        }
        (Failure::InsufficientBalance, Instruction::Pay { .. } | Instruction::Burn { .. }) => {
            let held = state.assets.amount(id, state.holdings.get(&(id, action.party))?.balance).text();
            Some(format!("{} has only {held}", action.party.to_bech32m()))
        }
        _ => None,
    }
}

/// The validator registry is not available here, so operations and votes are not executed, and no account counts as an
/// owner.
fn execute(draft: &Draft<'_>, state: &State, chain: &v1::GetChainResponse, policy: Policy) -> Option<Execution> {
    let mut accounts = BlockAccounts::default();
    for address in state.accounts.keys() {
        accounts.mention(*address);
    }
    accounts.load(|address| state.accounts.get(address).copied(), |_| Ok(Vec::new())).ok()?;

    let action = match draft.action {
        AnyAction::Transfer { recipient, amount, .. } => {
            StepAction::Transfer { recipient: accounts.mention(*recipient), amount: *amount }
        }
        AnyAction::Atomic { actions, .. } => {
            // The actions after a creation may use the new asset, whose number is not known yet.
            let is_creation = |action: &PartyAction| matches!(action.instruction, Instruction::CreateAsset(_));
            StepAction::Atomic(draft.sender, actions.split_inclusive(is_creation).next()?.to_vec())
        }
        AnyAction::Operation(_) | AnyAction::Ballot(_) => return None,
    };
    let is_partial = matches!(&action, StepAction::Atomic(_, first) if first.len() < actions(draft.action).len());
    let sender = accounts.mention(draft.sender);
    let step = Step {
        sender,
        nonce: accounts.get(sender).nonce,
        fee: draft.signed_fee(state)?,
        expiry_height: 1,
        action,
        envelope: Some(Envelope::new(Digest::default(), draft.signers.iter().copied())),
    };

    let mut entries = entries(state);
    let mut registry = Registry::genesis(Vec::new(), Parameters::default(), policy, &mut entries).ok()?;
    let capacity = state.capacity().unwrap_or_default();
    registry.set_capacity(Capacity { asset_creators: AssetCreators::Anyone, ..capacity }, &mut entries).ok()?;

    let mut paid = 0;
    let mut context = ExecutionContext {
        fees: &mut paid,
        money: &mut StakeTotals::default(),
        registry: &mut registry,
        accounts_before: chain.entries,
        effects: Vec::new(),
        turn: OperationContext {
            rules: Protocol::known(Version(state.signing_rules()?.protocol_version))?.rules(),
            entries: &mut entries,
            height: 1,
            recent_block: &|_| None,
            domain: &|_| Digest::default(),
            verify: &bizra_transaction::verify,
            proof_checks: &mut ProofChecks::default(),
            notes: &mut SideEffects::default(),
        },
    };

    let verdict = apply(&step, 1, &mut accounts, &mut context).ok()?;
    let failed_action =
        if let [.., Effect::ActionFailed { action }] = context.effects[..] { Some(action) } else { None };
    let entry_charge = context.effects.iter().find_map(entry_charge).unwrap_or(0);
    let cost = Cost { fee: paid.saturating_sub(entry_charge), entry_charge };
    let cost = if is_partial { Estimate::AtLeast(cost) } else { Estimate::Expected(cost) };
    Some(Execution { verdict, failed_action, cost })
}

fn entry_charge(effect: &Effect) -> Option<u64> {
    if let Effect::EntriesCharged { amount } = effect { Some(*amount) } else { None }
}

/// The state in its stored form.
fn entries(state: &State) -> BTreeMap<EntryKey, Vec<u8>> {
    let assets = state.assets.0.iter().map(|(id, asset)| (Asset::key(*id), asset.encode()));
    let used = state.holdings.iter().filter(|((id, _), holding)| **holding != Holding::empty(*id));
    let holdings = used.map(|((id, holder), holding)| (Holding::key(*id, *holder), holding.encode()));
    let changed = state.keys.iter().filter(|(address, keys)| keys.keys() != [**address]);
    let keys = changed.map(|(address, keys)| (EntryKey::of(Domain::Keys, *address), keys.encode()));
    assets.chain(holdings).chain(keys).collect()
}
