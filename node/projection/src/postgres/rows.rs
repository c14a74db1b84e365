//! Converts blocks to table rows. Balances are sums over events, not queried from a node, which may have only later
//! heights.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bizra_ledger::events::{Event, EventData, WholeBlock};
use bizra_proto::parameters::Parameters;
use bizra_transaction::Address;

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

/// The change to an account. Each delta, like every intermediate sum, is a difference of two values below 2^63.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Change {
    pub(super) balance: i64,
    pub(super) nonce: i64,
    pub(super) staked: i64,
    pub(super) height: i64,
}

/// An infrequent update. These are written one at a time, in order.
#[derive(Debug)]
pub(super) enum RareUpdate {
    /// An event about stakes or validators.
    Registry {
        height: i64,
        index: i32,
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
        let (height, first) = (whole.block.height.0.cast_signed(), self.transactions.len());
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
                    recipient: request.recipient,
                    amount: request.amount.map(Number),
                    fee: Number(fee),
                    memo: request.memo,
                    expiry_height: Number(expiry_height),
                    trace: of.trace.0,
                });
            }
            EventData::TransactionApplied { sender, fee, .. } => self.pay(sender, height, fee),
            EventData::TransactionFailed { sender, failure, charged, .. } => {
                if let Some(row) = self.transactions.get_mut(first + place as usize) {
                    row.failure = Some(failure.reason());
                    row.fee = Number(charged.map_or(0, |(_, fee)| fee));
                }
                if let Some((_, fee)) = charged {
                    self.pay(sender, height, fee);
                }
            }
            EventData::Transferred { sender, recipient, amount, .. } => {
                self.change(sender, height, |account| account.balance -= amount.cast_signed());
                self.change(recipient, height, |account| account.balance += amount.cast_signed());
                if recipient != sender {
                    self.history.push(HistoryRow { account: recipient, height, index, incoming: true });
                }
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
            data => {
                match data {
                    EventData::StakeReserved { owner, amount } => self.stake(owner, height, amount.cast_signed()),
                    EventData::StakePaidOut { owner, amount } => self.stake(owner, height, -amount.cast_signed()),
                    EventData::ValidatorJailed { owner, slashed, .. } => {
                        self.change(owner, height, |account| account.staked -= slashed.cast_signed());
                    }
                    _ => {}
                }
                self.rare_updates.push(RareUpdate::Registry {
                    height,
                    index: event.position.index.cast_signed(),
                    data,
                });
            }
        }
    }

    /// Charges the fee and consumes the nonce of an included transaction.
    fn pay(&mut self, sender: Address, height: i64, fee: u64) {
        self.change(sender, height, |account| {
            account.balance -= fee.cast_signed();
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
