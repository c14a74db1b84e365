//! The ledger's transaction rules: pure functions that apply one transaction to the block's accounts and the validator
//! registry.
//!
//! A transaction is *included* if all of the following conditions hold. An included transaction consumes its nonce and
//! pays a [fee](crate::fee), whether or not it succeeds. Any other transaction is skipped without effect ([`Skip`]), so a later
//! block may still include it.
//! 1. The block's height is not above the expiry height.
//! 2. The nonce equals the sender's nonce.
//! 3. Enough of the sender's keys have signed, and a transaction in format 2 names this chain's genesis. Anybody can
//!    sign a transaction that names another sender, so it must not cost that sender anything.
//! 4. The sender can pay the minimum fee.
//! 5. The sender has a balance, a nonce, a stake or a validator, and its address is not of small order. This prevents a
//!    fresh key from filling the log for free.
//! 6. The fee is at least the chain's minimum, unless the transaction is exempt and its owner has the
//!    [allowance](crate::allowance) for that.
//! 7. The block has the proof checks left that the transaction needs.
//!
//! An included transaction fails if the sender cannot pay the amount, if it transfers the sender's last base unit to
//! another account without a fee, or if it breaks a rule of its validator operation. Every account in the state has
//! therefore cost one unit, held or paid, that cannot be reused to create another account. A transfer also fails if it
//! would create an account beyond the limit, or if the sender cannot pay the charge for it. A nonce is consumed once, so
//! the same bytes execute once, without any lookup of old receipts. [`crate::atomic`] has the rules and charges of
//! atomic transactions, and [`crate::tags`] those of tags.

use crate::account_keys::is_authorized;
use crate::account_limit::{Growth, Purpose};
use crate::accounts::{Account, BlockAccounts, Slot};
use crate::atomic;
use crate::effect::Effect;
use crate::failure::Failure;
use crate::fee::{FeeMeter, fee_due};
use crate::stored::StorageError;
use crate::tags;
use crate::validator::{Domain, Entries, EntryKey, OperationContext, OperationError, Registry, StakeTotals};
use bizra_proto::capacity::Capacity;
use bizra_simplex::planted::{Bug, planted};
use bizra_simplex::types::Epoch;
use bizra_transaction::{Address, Ballot, Envelope, FeeClass, Operation, PartyAction, TagLink};

/// The fields of a transaction that execution needs.
#[derive(Debug)]
pub struct Step {
    /// The account that signed and pays.
    pub sender: Slot,
    /// Its nonce.
    pub nonce: u64,
    /// The fee that it has signed, in base units.
    pub fee: u64,
    /// Highest block that may include the transaction.
    pub expiry_height: u64,
    /// What it does.
    pub action: StepAction,
    /// The genesis hash and the signers, in format 2.
    pub envelope: Option<Envelope>,
}

impl Step {
    pub(crate) fn signers<'a>(&'a self, sender: &'a Address) -> &'a [Address] {
        self.envelope.as_ref().map_or(std::slice::from_ref(sender), |envelope| &envelope.signers)
    }

    pub(crate) fn tag(&self) -> Option<TagLink> {
        self.envelope.as_ref()?.tag
    }

    /// The sender of an operation or a ballot.
    fn owner(&self) -> Option<Address> {
        match self.action {
            StepAction::Transfer { .. } | StepAction::Atomic(..) => None,
            StepAction::Operation(owner, _) | StepAction::Ballot(owner, _) => Some(owner),
        }
    }

    /// True if the sender has used the nonce.
    pub fn is_used(&self, accounts: &BlockAccounts) -> bool {
        self.nonce < accounts.get(self.sender).nonce
    }

    /// The number of accounts whose balance or keys the transaction may lower or replace: the sender and the other parties.
    pub(crate) fn parties(&self) -> u64 {
        let StepAction::Atomic(sender, actions) = &self.action else { return 1 };
        let is_new = |(index, action): &(usize, &PartyAction)| {
            action.party != *sender && actions[..*index].iter().all(|earlier| earlier.party != action.party)
        };
        1 + actions.iter().enumerate().filter(is_new).count() as u64
    }

    /// Returns the sender's account without the nonce and this fee, which the caller has checked.
    pub(crate) fn charged_sender(&self, fee: u64, accounts: &BlockAccounts) -> Result<Account, StorageError> {
        let mut sender = accounts.get(self.sender);
        sender.balance = sender.balance.checked_sub(fee).ok_or_else(supply_exceeded)?;
        sender.nonce = sender.nonce.checked_add(1).ok_or_else(supply_exceeded)?;
        Ok(sender)
    }
}

/// The action of a [`Step`].
#[derive(Debug)]
pub enum StepAction {
    /// Transfers funds.
    Transfer {
        /// The receiving account.
        recipient: Slot,
        /// Base units.
        amount: u64,
    },
    /// Changes the registry on behalf of an owner.
    Operation(Address, Box<Operation>),
    /// Casts an owner's vote, which may include a capacity.
    Ballot(Address, Box<(Ballot, Option<Capacity>)>),
    /// Performs all actions of this sender's transaction, or none.
    Atomic(Address, Vec<PartyAction>),
}

/// The outcome of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// It took effect.
    Applied,
    /// It failed, and its receipt records why.
    Failed(Failure),
    /// It was skipped without effect.
    Skipped(Skip),
}

/// Why a transaction was skipped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Skip {
    /// It already has a receipt from an older protocol version.
    Known,
    /// This or another transaction has consumed its nonce. It can never apply again.
    Used,
    /// Transactions with lower nonces come first. It may still apply.
    Early,
    /// The block is above its expiry height. It can never apply.
    Expired,
    /// The sender cannot pay the fee. It may still apply.
    Unpaid,
    /// The ledger does not know the sender, and the transaction may still apply. Or anybody can sign for the sender's
    /// address, and the transaction never applies.
    UnknownSender,
    /// The fee is below the chain's minimum. It may still apply.
    FeeTooLow,
    /// The block has used up the proof checks that the transaction could use. It may still apply.
    Busy,
    /// Too few of the sender's keys signed it for this chain. It may still apply if the keys change.
    Unauthorized,
}

/// Everything outside of accounts that a transaction may change.
pub struct ExecutionContext<'a, E> {
    /// The fee pool, base units.
    pub fees: &'a mut u64,
    /// Staked and slashed funds.
    pub money: &'a mut StakeTotals,
    /// Validators, sets, parameters.
    pub registry: &'a mut Registry,
    /// The number of accounts before the block, under rules that limit it.
    pub accounts_before: Option<u64>,
    /// The rest of the context of an operation.
    pub turn: OperationContext<'a, E>,
    /// The fee and the effects of the last transaction, which the caller takes.
    pub effects: Vec<Effect>,
}

impl<E> ExecutionContext<'_, E> {
    /// The current number of accounts, under rules that limit it.
    pub(crate) fn account_count(&self, accounts: &BlockAccounts) -> Option<u64> {
        self.accounts_before.map(|before| before.saturating_add_signed(accounts.growth()))
    }

    /// Returns what a transaction pays for its inclusion.
    fn fee_due(&self, step: &Step) -> u64 {
        fee_due(step.fee, self.registry.policy().minimum_fee, self.turn.rules)
    }

    /// Adds base units to the fee pool.
    pub(crate) fn collect(&mut self, amount: u64) -> Result<(), StorageError> {
        *self.fees = self.fees.checked_add(amount).ok_or_else(supply_exceeded)?;
        Ok(())
    }

    /// Adds what the sender has paid for new entries to the fee pool.
    pub(crate) fn collect_charge(&mut self, amount: u64) -> Result<(), StorageError> {
        self.collect(amount)?;
        if amount > 0 {
            self.effects.push(Effect::EntriesCharged { amount });
        }
        Ok(())
    }
}

/// A sum overflowed 64 bits. The genesis bounds the supply, so the database must be inconsistent.
pub(crate) fn supply_exceeded() -> StorageError {
    StorageError::Corrupt("balances exceed the supply".to_owned())
}

/// Applies a transaction in the block at `height`.
pub fn apply<E: Entries>(
    step: &Step,
    height: u64,
    accounts: &mut BlockAccounts,
    context: &mut ExecutionContext<'_, E>,
) -> Result<Verdict, StorageError> {
    if let Some(reason) = reason_to_skip(step, height, accounts, context)? {
        return Ok(Verdict::Skipped(reason));
    }

    let mut meter = FeeMeter::new(step.fee, context.fee_due(step));
    let mut sender = step.charged_sender(meter.paid(), accounts)?;
    let tag = step.tag().map(|link| tags::accept(link, step, &mut sender, &mut meter, accounts, context)).transpose();
    let due = meter.paid();

    let failure = match tag {
        Err(error) => Some(error.into_failure()?),
        Ok(tag) => {
            let failure = perform_action(step, sender, &mut meter, accounts, context)?;
            if failure == Some(Failure::BlockBusy) && !context.turn.rules.legacy.pools_proof_checks {
                return Ok(Verdict::Skipped(Skip::Busy));
            }
            if let Some(tag) = tag.filter(|_| failure.is_none() || !planted(Bug::FailureUntagged)) {
                tag.write(context.turn.entries)?;
            }
            failure
        }
    };

    if failure.is_some() {
        if planted(Bug::FeeWithoutNonce) {
            sender.nonce = step.nonce;
        }
        // A failed action has written nothing, but the sender still loses the nonce and the fee.
        accounts.set(step.sender, sender);
    }

    let paid = if failure.is_some() { due } else { meter.paid() };
    context.collect(paid)?;
    if paid != step.fee {
        context.effects.insert(0, Effect::FeePaid { amount: paid });
    }

    let is_below_minimum = paid < context.registry.policy().minimum_fee;
    if is_below_minimum
        && let Some(owner) = step.owner()
        && !context.turn.rules.legacy.lacks_allowances
    {
        context.registry.allowances.charge_exemption(owner);
    }
    Ok(failure.map_or(Verdict::Applied, Verdict::Failed))
}

/// Returns why a transaction cannot be included, or `None` if it can.
fn reason_to_skip<E: Entries>(
    step: &Step,
    height: u64,
    accounts: &BlockAccounts,
    context: &ExecutionContext<'_, E>,
) -> Result<Option<Skip>, StorageError> {
    let turn = &context.turn;
    let sender = accounts.get(step.sender);

    if step.is_used(accounts) {
        return Ok(Some(Skip::Used));
    }
    if height > step.expiry_height {
        return Ok(Some(Skip::Expired));
    }
    if step.nonce != sender.nonce {
        return Ok(Some(Skip::Early));
    }

    if !is_signed_by_sender(step, accounts, turn)? {
        return Ok(Some(Skip::Unauthorized));
    }
    if context.fee_due(step) > sender.balance {
        return Ok(Some(Skip::Unpaid));
    }
    if !may_send(accounts.address(step.sender), &sender, turn)? {
        return Ok(Some(Skip::UnknownSender));
    }
    if step.fee < context.registry.policy().minimum_fee && !is_exempt(step, context.registry) {
        return Ok(Some(Skip::FeeTooLow));
    }
    Ok(None)
}

/// True if the sender's keys have signed the transaction for this chain.
pub(crate) fn is_signed_by_sender<E: Entries>(
    step: &Step,
    accounts: &BlockAccounts,
    turn: &OperationContext<'_, E>,
) -> Result<bool, StorageError> {
    let Some(address) = accounts.address(step.sender) else { return Ok(false) };

    let has_format_2 = !turn.rules.legacy.lacks_format_2 || planted(Bug::Format2BeforeEpoch);
    if let Some(envelope) = &step.envelope {
        let is_for_chain = has_format_2 && envelope.genesis_hash == (turn.domain)(Epoch(0));
        let has_early_tag = envelope.tag.is_some() && turn.rules.legacy.lacks_tags;
        if !is_for_chain || has_early_tag {
            return Ok(false);
        }
    }

    is_authorized(address, accounts.get(step.sender), step.signers(&address), |key| turn.entries.get(key))
}

/// True if the minimum fee does not apply.
fn is_exempt(step: &Step, registry: &Registry) -> bool {
    let Some(owner) = step.owner() else { return planted(Bug::MinimumFeeUnchecked) };
    FeeClass::Governance.is_exempt(registry.owner_status(owner)) && registry.allowances.covers_exemption(owner)
}

/// True if the ledger knows the sender and only a key holder can sign for it. The owner of a genesis validator may have
/// a stake but no balance.
fn may_send<E: Entries>(
    address: Option<Address>,
    account: &Account,
    turn: &OperationContext<'_, E>,
) -> Result<bool, StorageError> {
    let anybody_can_sign = address.is_some_and(|address| address.is_small_order());
    if anybody_can_sign && !turn.rules.legacy.small_order_spends && !planted(Bug::SmallOrderSpends) {
        return Ok(false);
    }
    if *account != Account::default() {
        return Ok(true);
    }

    let Some(address) = address else { return Ok(false) };
    for domain in [Domain::Stake, Domain::Validator] {
        if turn.entries.get(&EntryKey::of(domain, address))?.is_some() {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Performs the transaction's action. `sender` already reflects the nonce and the fee. A failure changes nothing.
pub(crate) fn perform_action<E: Entries>(
    step: &Step,
    mut sender: Account,
    meter: &mut FeeMeter,
    accounts: &mut BlockAccounts,
    context: &mut ExecutionContext<'_, E>,
) -> Result<Option<Failure>, StorageError> {
    let ExecutionContext { money, registry, turn, .. } = context;
    let result = match &step.action {
        StepAction::Transfer { recipient, amount } => {
            return transfer(step, sender, *recipient, *amount, meter, accounts, context);
        }
        StepAction::Operation(owner, operation) => {
            registry.execute(operation, *owner, &mut sender.balance, money, turn)
        }
        StepAction::Ballot(owner, vote) => {
            let (ballot, capacity) = **vote;
            registry.vote(ballot, capacity, *owner, turn.entries)
        }
        StepAction::Atomic(address, actions) => {
            return atomic::perform(step, actions, *address, sender, meter, accounts, context);
        }
    };
    if let Err(error) = result {
        return error.into_failure().map(Some);
    }

    accounts.set(step.sender, sender);
    Ok(None)
}

/// Moves funds to a recipient. `sender` already reflects the nonce and the fee. A failure changes nothing.
fn transfer<E: Entries>(
    step: &Step,
    mut sender: Account,
    recipient: Slot,
    amount: u64,
    meter: &mut FeeMeter,
    accounts: &mut BlockAccounts,
    context: &mut ExecutionContext<'_, E>,
) -> Result<Option<Failure>, StorageError> {
    let Some(remaining) = sender.balance.checked_sub(amount) else {
        return Ok(Some(Failure::InsufficientBalance));
    };
    sender.balance = remaining;

    let empties_sender = remaining == 0 && amount > 0 && recipient != step.sender;
    if empties_sender
        && !context.turn.rules.legacy.empties_for_free
        && let Err(failure) = meter.count_emptied(&mut sender.balance)
    {
        return Ok(Some(failure));
    }

    let opens_account = amount > 0 && accounts.get(recipient) == Account::default();
    if opens_account
        && let Err(error) = open_account(step.sender, recipient, &mut sender.balance, meter, accounts, context)
    {
        return error.into_failure().map(Some);
    }
    accounts.set(step.sender, sender);

    // Read after the sender was written: they may be the same account.
    let mut paid = accounts.get(recipient);
    paid.balance = paid.balance.checked_add(amount).ok_or_else(supply_exceeded)?;
    accounts.set(recipient, paid);
    Ok(None)
}

/// Finds room for the account of a transfer's recipient, and charges the sender's balance. A failure changes nothing.
fn open_account<E: Entries>(
    sender: Slot,
    recipient: Slot,
    balance: &mut u64,
    meter: &mut FeeMeter,
    accounts: &BlockAccounts,
    context: &mut ExecutionContext<'_, E>,
) -> Result<(), OperationError> {
    let Some(count) = context.account_count(accounts) else { return Ok(()) };
    let Some(sender) = accounts.address(sender) else { return Ok(()) };
    let Some(recipient) = accounts.address(recipient) else { return Ok(()) };

    let growth =
        Growth { sender, purpose: Purpose::Account(recipient), units: 1, count_after: count.saturating_add(1) };
    let reserve = growth.admit(context.registry, context.turn.rules, |key| context.turn.entries.get(key))?;

    let capacity = context.registry.capacity();
    meter.count_entries(1, capacity, context.turn.rules)?;
    let charge = capacity.account_charge();
    *balance = balance.checked_sub(charge).ok_or(Failure::EntryChargeUnpaid)?;
    if let Some((key, used)) = reserve {
        context.turn.entries.set(key, Some(used))?;
    }
    Ok(context.collect_charge(charge)?)
}

#[cfg(test)]
#[path = "execution_tests.rs"]
mod tests;
