//! The ledger on in-memory state and without consensus, for tests. The test decides what each block contains and when
//! an era ends. From version 7, a pending validator change also ends an epoch by itself (E9).
#![allow(clippy::expect_used, clippy::missing_panics_doc, reason = "state in memory cannot be corrupt")]

use std::collections::{BTreeMap, VecDeque};

use bizra_proto::parameters::Parameters;
use bizra_proto::policy::Policy;
use bizra_proto::v1;
use bizra_simplex::types::{Digest, Epoch, Height};
use bizra_simplex::{Block, Rules};
use bizra_transaction::{Address, KeyList, TraceId, TransactionId};

use crate::{
    Account, BlockAccounts, BlockEnvironment, Domain, EntryKey, Executed, Member, Ordered, Origin, OwnerState,
    RECENT_BLOCKS, Receipt, Registry, StakeTotals, State, StorageError, Sums, TagList, ValidatorSetRecord,
};

/// The digest that a key proof must name, whichever recent block it refers to.
pub const BLOCK_DIGEST: Digest = Digest([0; 32]);

/// A cut-off height that no block reaches.
const NEVER: u64 = u64::MAX;

/// The initial state of a [`MemoryChain`].
#[derive(Default)]
pub struct Genesis {
    /// The genesis hash, which is also the signing domain of every epoch.
    pub hash: Digest,
    /// The first validators and their stakes, in base units.
    pub founders: Vec<(Member, u64)>,
    /// The first accounts and their balances, in base units.
    pub balances: Vec<(Address, u64)>,
    /// The parameters, including the protocol version.
    pub parameters: Parameters,
    /// The policy.
    pub policy: Policy,
    /// Accepts every signature that execution checks, so that a test can prove keys that it does not have.
    pub trusts_signatures: bool,
}

#[derive(Clone, Debug, Default)]
struct Stored {
    entries: BTreeMap<EntryKey, Vec<u8>>,
    accounts: BTreeMap<Address, Account>,
    receipts: BTreeMap<TransactionId, Receipt>,
}

impl State for Stored {
    type Entries = BTreeMap<EntryKey, Vec<u8>>;

    fn entries(&mut self) -> &mut Self::Entries {
        &mut self.entries
    }

    fn load(&mut self, accounts: &mut BlockAccounts) -> Result<(), StorageError> {
        accounts.load(|address| self.accounts.get(address).copied(), |new| Ok(vec![Account::default(); new.len()]))
    }

    fn count_accounts(&mut self) -> Result<u64, StorageError> {
        Ok(self.accounts.values().filter(|account| **account != Account::default()).count() as u64)
    }

    fn are_known(&mut self, ids: &[TransactionId], _: u64, rules: Rules) -> Result<Vec<bool>, StorageError> {
        Ok(ids.iter().map(|id| rules.legacy.failures_are_free && self.receipts.contains_key(id)).collect())
    }
}

/// A ledger in memory. It keeps all receipts, but only the latest state; a clone is a snapshot.
#[derive(Clone, Debug)]
pub struct MemoryChain {
    genesis_hash: Digest,
    trusts_signatures: bool,
    height: u64,
    stored: Stored,
    registry: Registry,
    sums: Sums,
}

impl MemoryChain {
    /// Creates the chain at height 0.
    pub fn new(genesis: Genesis) -> Result<Self, StorageError> {
        let Genesis { hash, founders, balances, parameters, policy, trusts_signatures } = genesis;

        let mut stored = Stored::default();
        for (address, balance) in balances {
            stored.accounts.insert(address, Account { balance, ..Account::default() });
        }

        let money = StakeTotals { staked: founders.iter().map(|(_, stake)| stake).sum(), slashed: 0 };
        let sums = Sums { fees: 0, money, next_cutoff: NEVER };
        let registry = Registry::genesis(founders, parameters, policy, &mut stored.entries)?;
        Ok(Self { genesis_hash: hash, trusts_signatures, height: 0, stored, registry, sums })
    }

    /// Returns the header of the next block. The caller may set its view, proposer and version signal.
    pub fn next_block(&self) -> Block {
        let epoch = Epoch(self.latest_set().epoch);
        Block { epoch, height: Height(self.height + 1), ..Block::genesis(BLOCK_DIGEST, 0) }
    }

    /// Raises the height without executing blocks.
    pub fn skip_blocks(&mut self, count: u64) {
        self.height += count;
    }

    /// Executes a block that is not a scheduled cut-off. Its proposer is the origin of the transactions.
    pub fn execute(&mut self, block: &Block, transactions: &[&[u8]]) -> Result<(), StorageError> {
        let trace = TraceId::default();
        let origin = Origin { epoch: block.epoch, index: block.proposer };
        let ordered: Vec<_> =
            transactions.iter().map(|bytes| Ordered { batch: 0, origin, offset: 0, trace, bytes }).collect();
        self.execute_ordered(block, &ordered).map(drop)
    }

    /// Like [`Self::execute`], for transactions of any origins.
    pub fn execute_ordered(&mut self, block: &Block, ordered: &[Ordered<'_>]) -> Result<Executed, StorageError> {
        let environment = BlockEnvironment {
            recent: &VecDeque::from([BLOCK_DIGEST; RECENT_BLOCKS as usize]),
            domain: &|_| self.genesis_hash,
            verify: &|key, signature, message| {
                self.trusts_signatures || bizra_transaction::verify(key, signature, message)
            },
        };
        let executed =
            crate::execute(block, ordered, &mut self.sums, &mut self.registry, &mut self.stored, &environment)?;

        for touched in executed.accounts.touched() {
            self.stored.accounts.insert(touched.address, touched.account);
        }
        self.stored.receipts.extend(executed.receipts.iter().map(|(receipt, _)| (receipt.id, *receipt)));
        self.height = block.height.0;
        Ok(executed)
    }

    /// Executes a block as a scheduled cut-off, at any height. No other block is one.
    pub fn end_epoch(&mut self, block: &Block, transactions: &[&[u8]]) -> Result<(), StorageError> {
        self.sums.next_cutoff = block.height.0;
        let executed = self.execute(block, transactions);
        self.sums.next_cutoff = NEVER;
        executed
    }

    /// The genesis hash.
    pub fn genesis_hash(&self) -> Digest {
        self.genesis_hash
    }

    /// The height of the last block.
    pub fn height(&self) -> u64 {
        self.height
    }

    /// The validator sets, parameters and policy.
    pub fn registry(&self) -> &Registry {
        &self.registry
    }

    /// The validator set that the last cut-off or the genesis determined.
    pub fn latest_set(&self) -> &ValidatorSetRecord {
        self.registry.latest().expect("the genesis creates a set")
    }

    /// The fees that all accounts have paid, in base units.
    pub fn fees(&self) -> u64 {
        self.sums.fees
    }

    /// The receipts of all executed transactions.
    pub fn receipts(&self) -> &BTreeMap<TransactionId, Receipt> {
        &self.stored.receipts
    }

    /// Returns an account. All fields of an unused account are zero.
    pub fn account(&self, address: Address) -> Account {
        self.stored.accounts.get(&address).copied().unwrap_or_default()
    }

    /// Returns the keys of an account, if it has set any.
    pub fn keys(&self, address: Address) -> Option<KeyList> {
        KeyList::decode(self.stored.entries.get(&EntryKey::of(Domain::Keys, address))?)
    }

    /// Returns what the state holds of an account's tags.
    pub fn tags(&self, account: Address) -> TagList {
        let stored = self.stored.entries.get(&TagList::key(account));
        TagList::decode(stored.map(Vec::as_slice)).expect("execution wrote the entry")
    }

    /// Returns a node's response to `GetValidator`.
    pub fn validator(&self, owner: Address) -> v1::GetValidatorResponse {
        let mut state = OwnerState::default();
        for (domain, key) in OwnerState::entries(owner) {
            if let Some(bytes) = self.stored.entries.get(&key) {
                state.load(domain, bytes).expect("execution wrote the entry");
            }
        }
        state.into_response(owner, self.height, self.registry.parameters().stake_per_power)
    }

    /// Returns a node's response to `GetValidatorSet`, if the set is retained.
    pub fn validator_set(&self, epoch: u64) -> Option<v1::GetValidatorSetResponse> {
        self.registry.set(epoch).map(|set| ValidatorSetRecord::clone(set).into())
    }

    /// Returns a text that is equal for two chains exactly if their height, state and receipts are.
    pub fn fingerprint(&self) -> String {
        format!("{} {:?}", self.height, self.stored)
    }
}
