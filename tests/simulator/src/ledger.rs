//! The ledger of one simulated volume: the production state machine over in-memory entries, without state commitments.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bizra_chain::{Batch, Member, PublicKey};
use bizra_ledger::{
    Account, Allowances, Ballots, BlockAccounts, BlockEnvironment, Domain, Entries, EntryKey, Executed, LeaderRecord,
    Ordered, Origin, RECEIPT_BLOCKS, RECENT_BLOCKS, Registry, Skip, Stake, Standing, State, StorageError, Validator,
    ValidatorSetRecord, is_reported,
};
use bizra_proto::parameters::Parameters;
use bizra_proto::policy::Policy;
use bizra_simplex::block::CHECKPOINT_INTERVAL;
use bizra_simplex::types::{Digest, Epoch, Signature};
use bizra_simplex::{Block, Protocol, Rules, Version};
use bizra_transaction::{Address, AnyTransaction, TraceId, TransactionId};

use crate::accounts::{FUNDED_TRADERS, address};
use crate::keys::{DEAD_KEYS, KeyBook, dead_key_signature};
use crate::oracle::VALID_PAYLOAD;
use crate::random::fold_bytes;
use crate::schedule::{Schedule, key_of, node_of};

/// Base units of stake for one unit of power.
pub(crate) const STAKE_PER_POWER: u64 = 100;

/// The number of whole eras from a stake release to its payout.
pub(crate) const UNBONDING_EPOCHS: u32 = 2;

/// The initial balance of every account, in base units.
const BALANCE: u64 = 100_000;

/// The offset of the transaction in a payload, after the validity marker and the payload's number.
pub(crate) const PAYLOAD_HEADER: usize = 9;

/// State entries other than accounts, and a hash over everything that was ever set.
#[derive(Clone, Debug, Default)]
pub(crate) struct Book {
    entries: BTreeMap<EntryKey, Vec<u8>>,
    hash: u64,
}

impl Entries for Book {
    fn get(&self, key: &EntryKey) -> Result<Option<Vec<u8>>, StorageError> {
        Entries::get(&self.entries, key)
    }

    fn set(&mut self, key: EntryKey, value: Option<Vec<u8>>) -> Result<(), StorageError> {
        self.hash = fold_bytes(fold_bytes(self.hash, &key.0), value.as_deref().unwrap_or_default());
        Entries::set(&mut self.entries, key, value)
    }
}

/// The state that a block reads and changes.
struct BlockState<'a> {
    book: &'a mut Book,
    accounts: &'a BTreeMap<Address, Account>,
    receipts: &'a BTreeMap<TransactionId, u64>,
}

impl State for BlockState<'_> {
    type Entries = Book;

    fn entries(&mut self) -> &mut Book {
        self.book
    }

    fn load(&mut self, accounts: &mut BlockAccounts) -> Result<(), StorageError> {
        accounts.load(|address| Some(self.accounts.get(address).copied().unwrap_or_default()), |_| Ok(Vec::new()))
    }

    fn count_accounts(&mut self) -> Result<u64, StorageError> {
        Ok(count_used(self.accounts))
    }

    fn are_known(&mut self, ids: &[TransactionId], height: u64, _: Rules) -> Result<Vec<bool>, StorageError> {
        let stands = |id| self.receipts.get(id).is_some_and(|executed| height - executed <= RECEIPT_BLOCKS);
        Ok(ids.iter().map(stands).collect())
    }
}

fn count_used(accounts: &BTreeMap<Address, Account>) -> u64 {
    accounts.values().filter(|account| **account != Account::default()).count() as u64
}

/// The accounts, stakes and validators of one volume.
#[derive(Clone, Debug)]
pub(crate) struct Ledger {
    keys: Arc<KeyBook>,
    genesis_hash: Digest,
    book: Book,
    accounts: BTreeMap<Address, Account>,
    /// The heights of the receipts that older protocol versions keep.
    receipts: BTreeMap<TransactionId, u64>,
    registry: Registry,
    sums: bizra_ledger::Sums,
    supply: u64,
    height: u64,
    recent: VecDeque<Digest>,
    /// The protocol version of the block executed last.
    protocol: Protocol,
    /// That block had no proof check left for the first transaction of a member's owner.
    crowded_out_member: bool,
    broken: Option<String>,
}

impl Ledger {
    /// Returns the ledger at the genesis. The initial validators are granted their power without stake.
    pub(crate) fn genesis(schedule: &Schedule, keys: Arc<KeyBook>, genesis_hash: Digest) -> Self {
        let member = |(owner, (node, power)): (usize, &(usize, u64))| {
            let (owner, name) = (address(owner), name_of(owner));
            let consensus_key = key_of(*node).0;
            (
                bizra_ledger::Member {
                    owner,
                    name,
                    consensus_key,
                    power: *power,
                    leader_record: LeaderRecord::default(),
                },
                0,
            )
        };
        let members = schedule.of(Epoch(0)).iter().enumerate().map(member).collect();
        let parameters = Parameters {
            // A fixed set never reaches a scheduled cut-off, and an era this short has no room for an early one.
            epoch_blocks: schedule.blocks().unwrap_or(CHECKPOINT_INTERVAL),
            unbonding_epochs: UNBONDING_EPOCHS,
            stake_per_power: STAKE_PER_POWER,
            slash_per_mille: 100,
            protocol_version: schedule.first().version().0,
        };
        let next_cutoff = schedule.blocks().unwrap_or(u64::MAX);
        let mut book = Book::default();
        let registry = Registry::genesis(members, parameters, schedule.policy(), &mut book);
        let account = Account { balance: BALANCE, ..Account::default() };
        let accounts: BTreeMap<Address, Account> =
            (0..FUNDED_TRADERS.end).map(|number| (address(number), account)).collect();
        let mut ledger = Self {
            keys,
            genesis_hash,
            book,
            supply: BALANCE * accounts.len() as u64,
            accounts,
            receipts: BTreeMap::new(),
            // In-memory entries cannot fail.
            registry: registry.unwrap_or_else(|error| unreachable!("{error}")),
            sums: bizra_ledger::Sums { next_cutoff, ..bizra_ledger::Sums::default() },
            height: 0,
            recent: VecDeque::new(),
            protocol: schedule.first(),
            crowded_out_member: false,
            broken: None,
        };
        ledger.overdraw(schedule.overdrafts());
        ledger
    }

    /// Gives these owners negative allowances. No run orders enough transactions to use up a whole one.
    fn overdraw(&mut self, overdrafts: &[(usize, i64)]) {
        if overdrafts.is_empty() {
            return;
        }

        let mut stored = vec![1];
        for (owner, allowance) in overdrafts {
            stored.extend(address(*owner).0);
            stored.extend(allowance.to_be_bytes());
        }
        self.book.entries.insert(Allowances::key(), stored);
        self.reopen();
    }

    pub(crate) fn allowances(&self) -> &Allowances {
        self.registry.allowances()
    }

    /// The votes of an account that have not taken effect, as stored.
    pub(crate) fn ballots(&self, owner: usize) -> Ballots {
        let value = self.entry(&EntryKey::of(Domain::Ballots, address(owner)));
        value.and_then(|bytes| Ballots::decode(bytes).ok()).unwrap_or_default()
    }

    /// Reloads the validator registry from the stored entries, as a starting process does.
    pub(crate) fn reopen(&mut self) {
        let stored = self.book.entries.iter().map(|(key, value)| Ok((*key, value.clone())));
        // The simulation never changes the parameters.
        match Registry::load(&self.registry.parameters().clone(), stored) {
            Ok(registry) => self.registry = registry,
            Err(error) => self.broken = Some(error.to_string()),
        }
    }

    /// Executes the block after the last executed one. Returns `None` if that fails; see [`Self::broken`].
    pub(crate) fn execute(&mut self, digest: Digest, block: &Block, batches: &[Batch]) -> Option<Executed> {
        let executed = self.run(block, batches).inspect_err(|error| self.broken = Some(error.to_string()));
        self.height = block.height.0;
        self.recent.push_back(digest);
        if self.recent.len() > RECENT_BLOCKS as usize {
            self.recent.pop_front();
        }
        executed.ok()
    }

    fn run(&mut self, block: &Block, batches: &[Batch]) -> Result<Executed, StorageError> {
        let height = block.height.0;
        let Self { keys, genesis_hash, book, accounts, receipts, registry, sums, recent, .. } = self;
        let transactions: Vec<Ordered<'_>> = batches.iter().filter_map(ordered).collect();
        let verify = |key: [u8; 32], signature: Signature, message: &[u8]| {
            let node = node_of(key);
            let is_dead = DEAD_KEYS.contains(&node) && signature == dead_key_signature(message);
            key_of(node).0 == key && (is_dead || keys.verify(node, message, signature))
        };
        let members = Arc::clone(registry.latest()?);
        let mut state = BlockState { book, accounts, receipts };
        let surroundings = BlockEnvironment { recent, domain: &|_| *genesis_hash, verify: &verify };
        let executed = bizra_ledger::execute(block, &transactions, sums, registry, &mut state, &surroundings)?;
        if !executed.charges_failures {
            receipts.extend(executed.receipts.iter().map(|(receipt, _)| (receipt.id, height)));
        }
        let sender = |place: usize| Some(AnyTransaction::decode_any(transactions.get(place)?.bytes).ok()?.sender);
        self.crowded_out_member = executed.skipped.iter().any(|&(place, _, reason)| {
            reason == Skip::Busy
                && sender(place).is_some_and(|owner| members.of_owner(&owner).is_some())
                && (0..place).all(|earlier| sender(earlier) != sender(place))
        });
        self.protocol = self.version(block.epoch).and_then(Protocol::known).unwrap_or(self.protocol);
        for account in executed.accounts.touched().iter().filter(|account| account.changed()) {
            self.book.hash = fold_bytes(fold_bytes(self.book.hash, &account.address.0), &account.account.encode());
            self.accounts.insert(account.address, account.account);
        }
        Ok(executed)
    }

    /// Hash over everything that execution has ever written.
    pub(crate) fn hash(&self) -> u64 {
        self.book.hash
    }

    /// Returns the error that stopped execution, if any.
    pub(crate) fn broken(&self) -> Option<&str> {
        self.broken.as_deref()
    }

    /// Height of the block executed last.
    pub(crate) fn height(&self) -> u64 {
        self.height
    }

    /// Digest of that block, once there is one.
    pub(crate) fn last_block(&self) -> Option<Digest> {
        self.recent.back().copied()
    }

    /// Returns an epoch's validator set from the current registry.
    pub(crate) fn set(&self, epoch: u64) -> Option<&Arc<ValidatorSetRecord>> {
        self.registry.set(epoch)
    }

    /// Returns the most recently determined validator set.
    pub(crate) fn latest(&self) -> Option<&Arc<ValidatorSetRecord>> {
        self.registry.latest().ok()
    }

    /// A signature of a node's consensus key.
    pub(crate) fn sign(&self, node: usize, message: &[u8]) -> Option<Signature> {
        self.keys.sign(node, message)
    }

    /// Returns an epoch's validators in the form that consensus uses.
    pub(crate) fn voters(&self, epoch: Epoch) -> Option<Vec<Member>> {
        self.registry.set(epoch.0).map(|set| set.voters())
    }

    pub(crate) fn version(&self, epoch: Epoch) -> Option<Version> {
        self.registry.set(epoch.0).map(|set| Version(set.version))
    }

    /// Returns the validator set that the state at a cut-off height determined.
    pub(crate) fn set_at_cutoff(&self, height: u64) -> Option<&Arc<ValidatorSetRecord>> {
        self.registry.set_at_cutoff(height)
    }

    pub(crate) fn is_reported(&self, key: PublicKey, epoch: Epoch) -> bool {
        is_reported(&self.book, key.0, epoch.0).unwrap_or(true)
    }

    /// Height at which a key was punished.
    pub(crate) fn punished(&self, key: PublicKey) -> Option<u64> {
        let value = self.book.entries.get(&EntryKey::new(Domain::Punished, key.0))?;
        value.as_slice().try_into().ok().map(u64::from_be_bytes)
    }

    /// The protocol version of the block executed last.
    pub(crate) fn protocol(&self) -> Protocol {
        self.protocol
    }

    /// True if that block had no proof check left for the first transaction of a member's owner.
    pub(crate) fn crowded_out_member(&self) -> bool {
        self.crowded_out_member
    }

    pub(crate) fn parameters(&self) -> &Parameters {
        self.registry.parameters()
    }

    pub(crate) fn policy(&self) -> Policy {
        self.registry.policy()
    }

    /// The power limit and the probation of an account.
    pub(crate) fn standing(&self, owner: usize) -> Standing {
        self.registry.standing(address(owner))
    }

    /// An account, by number.
    pub(crate) fn account(&self, owner: usize) -> Account {
        self.account_at(address(owner))
    }

    /// An account, by address.
    pub(crate) fn account_at(&self, address: Address) -> Account {
        self.accounts.get(&address).copied().unwrap_or_default()
    }

    /// The number of accounts in the state.
    pub(crate) fn used_accounts(&self) -> u64 {
        count_used(&self.accounts)
    }

    /// The stored value of an entry.
    pub(crate) fn entry(&self, key: &EntryKey) -> Option<&[u8]> {
        self.book.entries.get(key).map(Vec::as_slice)
    }

    /// The stored values of a domain.
    pub(crate) fn entries(&self, domain: Domain) -> impl Iterator<Item = &[u8]> {
        self.book
            .entries
            .range(EntryKey::single(domain)..=EntryKey::new(domain, [0xff; 32]))
            .map(|(_, value)| &value[..])
    }

    /// The stake of an account, as stored.
    pub(crate) fn stake(&self, owner: usize) -> Stake {
        let value = self.book.entries.get(&EntryKey::of(Domain::Stake, address(owner)));
        value.and_then(|bytes| Stake::decode(bytes).ok()).unwrap_or_default()
    }

    /// All stakes with their owners, as stored.
    pub(crate) fn stakes(&self) -> impl Iterator<Item = (Address, Stake)> {
        let stored =
            self.book.entries.range(EntryKey::single(Domain::Stake)..=EntryKey::new(Domain::Stake, [0xff; 32]));
        stored.filter_map(|(key, value)| Some((Address(key.id()), Stake::decode(value).ok()?)))
    }

    /// The total of all slashed stake, in base units.
    pub(crate) fn slashed(&self) -> u64 {
        self.sums.money.slashed
    }

    /// The validator of an account, as stored.
    pub(crate) fn validator(&self, owner: usize) -> Option<Validator> {
        let value = self.book.entries.get(&EntryKey::of(Domain::Validator, address(owner)))?;
        Validator::decode(value).ok()
    }

    /// Recomputes the totals of all funds from every account and stake.
    pub(crate) fn sums(&self) -> Sums {
        let stakes = self.stakes().map(|(_, stake)| u128::from(stake.total_amount()));
        Sums {
            balances: self.accounts.values().map(|account| u128::from(account.balance)).sum(),
            stakes: stakes.sum(),
            staked: self.sums.money.staked,
            fees: self.sums.fees,
            slashed: self.sums.money.slashed,
            supply: self.supply,
        }
    }
}

/// The total funds in base units, by category.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sums {
    balances: u128,
    stakes: u128,
    staked: u64,
    fees: u64,
    slashed: u64,
    supply: u64,
}

impl Sums {
    /// Returns true if no funds were created or lost.
    pub(crate) fn are_conserved(&self) -> bool {
        let held = self.balances + self.stakes + u128::from(self.fees) + u128::from(self.slashed);
        held == u128::from(self.supply) && self.stakes == u128::from(self.staked)
    }
}

/// The name of an owner's validator.
pub(crate) fn name_of(owner: usize) -> String {
    format!("v{owner}")
}

/// Returns the batch's transaction, if it has one. The ledger ignores other payloads.
pub(crate) fn ordered(batch: &Batch) -> Option<Ordered<'_>> {
    let (header, bytes) = batch.payload.split_at_checked(PAYLOAD_HEADER)?;
    let is_one = header.first() == Some(&VALID_PAYLOAD) && AnyTransaction::decode_any(bytes).is_ok();
    is_one.then_some(Ordered { batch: 0, origin: Origin::of(batch), offset: 0, trace: TraceId::default(), bytes })
}
