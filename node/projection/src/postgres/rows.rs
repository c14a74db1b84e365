//! Converts blocks to table rows. Balances are sums over events, not queried from a node, which may have only later
//! heights.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bizra_ledger::events::{Event, EventData, WholeBlock};
use bizra_proto::parameters::Parameters;
use bizra_transaction::Address;

use super::assets::{ActionPosition, AssetRows, not_an_action};
use super::changes::ChangeRows;
use super::number::Number;
use crate::sink::{self, BlockStats, SinkError};

#[derive(Debug)]
pub(super) struct TransactionRow {
    pub(super) height: i64,
    pub(super) index: i32,
    pub(super) id: [u8; 32],
    pub(super) sender: Address,
    pub(super) nonce: Number,
    pub(super) kind: &'static str,
    pub(super) failure: Option<&'static str>,
    pub(super) failed_action: Option<i16>,
    pub(super) recipient: Option<Address>,
    pub(super) amount: Option<Number>,
    pub(super) fee: Number,
    pub(super) memo: Vec<u8>,
    pub(super) expiry_height: Number,
    pub(super) trace: [u8; 16],
}

#[derive(Debug)]
pub(super) struct HistoryRow {
    pub(super) account: Address,
    pub(super) height: i64,
    pub(super) index: i32,
    pub(super) incoming: bool,
}

/// The change to an account. After each transaction, a delta is a difference of two values below 2^63.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Change {
    pub(super) balance: i64,
    pub(super) nonce: i64,
    pub(super) staked: i64,
    pub(super) height: i64,
}

/// Identifies an event about stakes or validators.
#[derive(Clone, Copy, Debug)]
pub(super) struct RegistryPosition {
    pub(super) height: i64,
    /// The event's index in its block.
    pub(super) index: i32,
    pub(super) transaction_index: Option<i32>,
}

/// An infrequent update. These are written one at a time, in order.
#[derive(Debug)]
pub(super) enum RareUpdate {
    /// An event about stakes or validators.
    Registry {
        at: RegistryPosition,
        data: EventData,
    },
    Parameters {
        height: i64,
        parameters: Parameters,
    },
    Chosen {
        height: i64,
        data: EventData,
    },
    Begun {
        epoch: i64,
        height: i64,
    },
    Ended {
        epoch: i64,
        height: i64,
    },
}

/// The rows for a run of consecutive blocks.
#[derive(Debug, Default)]
pub struct Rows {
    pub(super) blocks: Vec<BlockStats>,
    pub(super) transactions: Vec<TransactionRow>,
    pub(super) history: Vec<HistoryRow>,
    pub(super) accounts: BTreeMap<Address, Change>,
    pub(super) assets: AssetRows,
    pub(super) changes: ChangeRows,
    pub(super) rare_updates: Vec<RareUpdate>,
}

/// The time of a block.
pub(super) fn time(milliseconds: i64) -> SystemTime {
    UNIX_EPOCH + Duration::from_millis(milliseconds.cast_unsigned())
}

impl Rows {
    pub(super) fn of(blocks: &[WholeBlock]) -> Result<Self, SinkError> {
        let mut rows = Self::default();
        for block in blocks {
            rows.add(block)?;
        }
        Ok(rows)
    }

    fn add(&mut self, whole: &WholeBlock) -> Result<(), SinkError> {
        let events = sink::events(whole)?;
        let height = whole.block.height.0.cast_signed();
        let first = self.transactions.len();

        let block = BlockStats::of(whole, &events);
        if self.blocks.last().is_none_or(|last| last.epoch != block.epoch) {
            self.rare_updates.push(RareUpdate::Begun { epoch: block.epoch, height });
        }
        self.blocks.push(block);

        for event in events {
            self.event(height, first, event);
        }
        Ok(())
    }

    fn change(&mut self, account: Address, height: i64, change: impl FnOnce(&mut Change)) {
        let entry = self.accounts.entry(account).or_default();
        entry.height = height;
        change(entry);
    }

    /// Adds the rows of one event. `first` is the index of the block's first row in `self.transactions`.
    fn event(&mut self, height: i64, first: usize, event: Event) {
        let place = event.transaction.map_or(0, |of| of.index);
        let index = place.cast_signed();
        let row_index = first + place as usize;
        let action = event.transaction.and_then(|of| of.action).map(i16::from);

        match event.data {
            EventData::TransactionSubmitted { sender, nonce, fee, expiry_height, request } => {
                let Some(of) = event.transaction else { return };
                self.history.push(HistoryRow { account: sender, height, index, incoming: false });
                self.transactions.push(TransactionRow {
                    height,
                    index,
                    id: of.id.0,
                    sender,
                    nonce: Number(nonce),
                    kind: request.kind,
                    failure: None,
                    failed_action: None,
                    recipient: request.recipient,
                    amount: request.amount.map(Number),
                    fee: Number(fee),
                    memo: request.memo,
                    expiry_height: Number(expiry_height),
                    trace: of.trace.0,
                });
            }
            EventData::TransactionApplied { sender, fee, .. } => {
                // The fee that was paid exceeds the signed one by the charge for new state entries.
                if let Some(row) = self.transactions.get_mut(row_index) {
                    row.fee = Number(fee);
                }
                self.pay(sender, height, fee);
            }
            EventData::TransactionFailed { sender, failure, charged, .. } => {
                if let Some(row) = self.transactions.get_mut(row_index) {
                    row.failure = Some(failure.reason());
                    row.failed_action = action;
                    row.fee = Number(charged.map_or(0, |(_, fee)| fee));
                }
                if let Some((_, fee)) = charged {
                    self.pay(sender, height, fee);
                }
            }
            EventData::Transferred { sender, recipient, amount, .. } if action.is_none() => {
                self.transfer(sender, recipient, height, amount);
                if recipient != sender {
                    self.history.push(HistoryRow { account: recipient, height, index, incoming: true });
                }
            }
            data @ (EventData::Transferred { .. }
            | EventData::AssetTransferred { .. }
            | EventData::AssetMinted { .. }
            | EventData::AssetBurned { .. }
            | EventData::AssetClawedBack { .. }
            | EventData::AssetCreated { .. }
            | EventData::AssetUpdated { .. }
            | EventData::HolderUpdated { .. }
            | EventData::KeysUpdated { .. }) => {
                let Some((row, action)) = self.transactions.get(row_index).zip(action) else { return };
                self.action(ActionPosition { height, index, action }, row.sender, data);
            }
            EventData::BlockCreated { .. }
            | EventData::BlockValidated { .. }
            | EventData::ConsensusReached { .. }
            | EventData::BlockFinalized { .. } => {}
            EventData::ParametersUpdated { parameters } => {
                self.rare_updates.push(RareUpdate::Parameters { height: height + 1, parameters });
            }
            data @ EventData::ValidatorSetChosen { .. } => self.rare_updates.push(RareUpdate::Chosen { height, data }),
            EventData::EpochEnded { epoch, .. } => {
                self.rare_updates.push(RareUpdate::Ended { epoch: epoch.0.cast_signed(), height });
            }
            EventData::StakeReserved { owner, amount } => {
                self.stake(owner, height, amount.cast_signed());
                self.registry_event(height, event);
            }
            EventData::StakePaidOut { owner, amount } => {
                self.stake(owner, height, -amount.cast_signed());
                self.registry_event(height, event);
            }
            EventData::ValidatorJailed { owner, slashed, .. } => {
                self.change(owner, height, |account| account.staked -= slashed.cast_signed());
                self.registry_event(height, event);
            }
            EventData::StakeReleased { .. }
            | EventData::ValidatorRegistered { .. }
            | EventData::ValidatorDeregistered { .. }
            | EventData::ValidatorActivated { .. }
            | EventData::ValidatorDeactivated { .. }
            | EventData::ConsensusKeyRotated { .. }
            | EventData::ReportRefused { .. }
            | EventData::ParametersApproved { .. }
            | EventData::PolicyApproved { .. }
            | EventData::PolicyUpdated { .. }
            | EventData::CapacityUpdated { .. }
            | EventData::PowerLimitApproved { .. }
            | EventData::PowerLimitUpdated { .. }
            | EventData::ProbationFailed { .. } => self.registry_event(height, event),
        }
    }

    /// Adds an event about stakes, validators or votes.
    fn registry_event(&mut self, height: i64, event: Event) {
        let at = RegistryPosition {
            height,
            index: event.position.index.cast_signed(),
            transaction_index: event.transaction.map(|of| of.index.cast_signed()),
        };
        self.rare_updates.push(RareUpdate::Registry { at, data: event.data });
    }

    /// Adds the rows of an applied action of an atomic transaction.
    fn action(&mut self, at: ActionPosition, sender: Address, data: EventData) {
        if let EventData::Transferred { sender: payer, recipient, amount, .. } = data {
            self.transfer(payer, recipient, at.height, amount);
        }
        let (party, payer, affected) = match data {
            EventData::AssetCreated { issuer: party, .. }
            | EventData::AssetUpdated { administrator: party, .. }
            | EventData::KeysUpdated { account: party, .. } => (Some(party), None, None),
            EventData::HolderUpdated { controller, holder, .. } => (Some(controller), None, Some(holder)),
            EventData::Transferred { .. }
            | EventData::AssetTransferred { .. }
            | EventData::AssetMinted { .. }
            | EventData::AssetBurned { .. }
            | EventData::AssetClawedBack { .. } => {
                data.movement().map_or_default(|moved| (Some(moved.party), moved.payer, moved.recipient))
            }
            not_an_action!() => return,
        };

        for (account, incoming) in [(party, false), (payer, false), (affected, true)] {
            // The sender has had its row since `TransactionSubmitted`.
            if let Some(account) = account.filter(|account| *account != sender) {
                self.merge_history(HistoryRow { account, height: at.height, index: at.index, incoming });
            }
        }

        self.changes.add(at, &data);
        self.assets.add(at, data);
    }

    /// Keeps one row for each account of a transaction, however many of its actions name the account.
    fn merge_history(&mut self, new: HistoryRow) {
        let mut rows =
            self.history.iter_mut().rev().take_while(|row| (row.height, row.index) == (new.height, new.index));
        match rows.find(|row| row.account == new.account) {
            Some(row) => row.incoming &= new.incoming,
            None => self.history.push(new),
        }
    }

    /// Moves the coin. The events report the charge for new entries before all actions, although the ledger takes it
    /// between them, so a delta can leave the range of `i64` until the transaction ends.
    fn transfer(&mut self, payer: Address, recipient: Address, height: i64, amount: u64) {
        self.change(payer, height, |account| account.balance = account.balance.wrapping_sub_unsigned(amount));
        self.change(recipient, height, |account| account.balance = account.balance.wrapping_add_unsigned(amount));
    }

    /// Charges the fee and consumes the nonce of an included transaction. It wraps as [`Self::transfer`] does.
    fn pay(&mut self, sender: Address, height: i64, fee: u64) {
        self.change(sender, height, |account| {
            account.balance = account.balance.wrapping_sub_unsigned(fee);
            account.nonce += 1;
        });
    }

    /// Moves funds from the balance to the stake, or back if `amount` is negative.
    fn stake(&mut self, owner: Address, height: i64, amount: i64) {
        self.change(owner, height, |account| {
            account.balance -= amount;
            account.staked += amount;
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_whole_supply_can_leave_and_return_before_the_entry_charge_is_taken() {
        let (mut rows, sender, other) = (Rows::default(), Address([1; 32]), Address([2; 32]));
        let amount = i64::MAX.cast_unsigned() - 1;
        rows.pay(sender, 1, 8);
        rows.transfer(sender, other, 1, amount);
        rows.transfer(other, sender, 1, amount);
        assert_eq!((rows.accounts[&sender].balance, rows.accounts[&other].balance), (-8, 0));
    }
}
