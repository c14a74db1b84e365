//! The ledger in memory, as the operator's tests drive and query it. The test decides what each block contains. Epochs
//! end as on a real chain: with each era, and from protocol version 7 at the first checkpoint that E9 allows.

use bizra_ledger::{
    Account, LeaderRecord, Member,
    testing::{BLOCK_DIGEST, Genesis, MemoryChain},
};
use bizra_proto::{parameters::Parameters, policy::Policy, v1};
use bizra_simplex::{
    Block, ConflictingVotes, Protocol, SignedVote, Version, Vote, VoteKind,
    block::CHECKPOINT_INTERVAL,
    types::{Digest, Signature, ValidatorIndex, View},
};
use bizra_transaction::{
    Address, AnyAction, ChainId, Envelope, Instruction, KeyList, KeyProof, Terms, TransactionId, UnsignedTransaction,
};
use serde_json::json;

use super::{act, plan::tests as plans, saga};
use crate::{
    api,
    ledger::{Funds, OwnerKey, OwnerQuery, OwnerView},
};

/// Eras until a released stake can be collected.
pub(super) const UNBONDING: u64 = 2;
/// Long enough for a validator change and its second early cut-off.
pub(super) const ERA_BLOCKS: u64 = 128;
/// The last version whose epochs are eras, and the latest one.
pub(super) const VERSIONS: [Protocol; 2] = [Protocol::V6, Protocol::LATEST];
pub(super) const GENESIS_HASH: Digest = Digest([1; 32]);

#[derive(Clone, Debug)]
pub(super) struct TestChain {
    pub ledger: MemoryChain,
    view: u64,
    /// The version that the leaders signal.
    signals: Version,
}

/// Parameters with short eras, at which one base unit of stake gives one unit of power.
pub(super) fn parameters() -> Parameters {
    Parameters {
        epoch_blocks: ERA_BLOCKS,
        unbonding_epochs: UNBONDING as u32,
        stake_per_power: 1,
        protocol_version: Protocol::LATEST.version().0,
        ..Parameters::default()
    }
}

/// The consensus key of a node.
pub(super) fn key_of(node: &str) -> [u8; 32] {
    blake3::hash(node.as_bytes()).into()
}

/// A member of the genesis.
pub(super) fn founder(owner: &OwnerKey, node: &str, power: u64) -> Member {
    let leader_record = LeaderRecord::default();
    Member { owner: owner.address(), name: node.to_owned(), consensus_key: key_of(node), power, leader_record }
}

/// Signs a step as the operator does. The node's own tests cover the signature of the key proof.
pub(super) fn sign(
    validator: &api::Validator,
    view: &OwnerView,
    owner: &OwnerKey,
    (operation, key): (&saga::Operation, [u8; 32]),
) -> api::PendingTransaction {
    if let saga::Operation::Reserve(amount) = operation {
        assert!(*amount <= view.balance, "no node would admit a reservation of {amount}: {view:?}");
    }
    let proof = KeyProof { public_key: key, height: view.height, block: BLOCK_DIGEST, signature: Signature([1; 64]) };
    act::sign(validator, "demo-1", view, owner, operation, Some(proof)).unwrap()
}

/// An owner's balance and stake, including the part that is unbonding.
pub(super) fn total_funds(view: &OwnerView) -> u64 {
    view.balance + view.validator.reserved_stake + view.validator.unbonding.iter().map(|part| part.amount).sum::<u64>()
}

impl TestChain {
    /// A chain whose founders have staked for all their power. It stays at its protocol version.
    pub(super) fn new(founders: Vec<Member>, funds: &[(Address, u64)], parameters: Parameters, policy: Policy) -> Self {
        let stake = |member: &Member| member.power * parameters.stake_per_power;
        let genesis = Genesis {
            hash: GENESIS_HASH,
            founders: founders.into_iter().map(|member| (member.clone(), stake(&member))).collect(),
            balances: funds.to_vec(),
            parameters,
            policy,
            trusts_signatures: true,
        };
        let mut chain =
            Self { ledger: MemoryChain::new(genesis).unwrap(), view: 1, signals: Version(parameters.protocol_version) };
        chain.block(0, &[]);
        chain
    }

    /// Lets the leaders signal the latest protocol version.
    pub(super) fn upgrade_nodes(&mut self) {
        self.signals = Protocol::LATEST.version();
    }

    fn next_block(&self, proposer: usize) -> Block {
        Block {
            view: View(self.view),
            proposer: ValidatorIndex(proposer as u16),
            signals: self.signals,
            ..self.ledger.next_block()
        }
    }

    fn block(&mut self, proposer: usize, transactions: &[&[u8]]) {
        self.execute(&self.next_block(proposer), transactions);
    }

    fn execute(&mut self, block: &Block, transactions: &[&[u8]]) {
        if block.height.0.is_multiple_of(ERA_BLOCKS) {
            self.ledger.end_epoch(block, transactions).unwrap();
        } else {
            self.ledger.execute(block, transactions).unwrap();
        }
        if self.epoch() > block.epoch.0 {
            self.view = 1;
        }
    }

    /// The epoch of the latest set.
    pub(super) fn epoch(&self) -> u64 {
        self.ledger.latest_set().epoch
    }

    /// The era of the latest set.
    pub(super) fn era(&self) -> u64 {
        self.ledger.registry().era().unwrap()
    }

    /// Executes a block that reports two conflicting votes of this node.
    pub(super) fn jail(&mut self, node: &str) {
        let index = self.ledger.latest_set().members.iter().position(|member| member.name == node).unwrap();
        let mut block = self.next_block(0);
        let [first, second] = [1, 2].map(|digest| SignedVote {
            vote: Vote { epoch: block.epoch, view: View(1), kind: VoteKind::Notarize, digest: Digest([digest; 32]) },
            signer: ValidatorIndex(index as u16),
            signature: Signature([1; 64]),
        });
        block.equivocations.push(ConflictingVotes { first, second });
        self.execute(&block, &[]);
    }

    fn receipt(&self, id: TransactionId) -> Option<v1::Receipt> {
        self.ledger.receipts().get(&id).copied().map(v1::Receipt::from)
    }

    /// Executes a block with this transaction. Returns its receipt, unless it was skipped.
    pub(super) fn include(&mut self, pending: &api::PendingTransaction) -> Option<v1::Receipt> {
        let bytes = hex::decode(&pending.bytes).unwrap();
        self.block(0, &[&bytes]);
        self.receipt(TransactionId::of(&bytes))
    }

    /// Executes a step. It must succeed.
    pub(super) fn apply(&mut self, owner: &OwnerKey, operation: &saga::Operation, key: [u8; 32]) {
        let pending = sign(&plans::validator(&json!({})), &self.owner(owner.address()), owner, (operation, key));
        assert_eq!(self.include(&pending).map(|receipt| receipt.failure).as_deref(), Some(""), "{operation:?}");
    }

    /// Sets an account's keys in a transaction of `sender`, which holds all keys that must sign.
    pub(super) fn set_keys(&mut self, sender: &OwnerKey, account: Address, keys: KeyList) {
        let chain = ChainId::new("demo-1").unwrap();
        let nonce = self.ledger.account(sender.address()).nonce;
        let fee = self.owner(sender.address()).policy.minimum_fee;
        let terms = Terms { chain, nonce, fee, expiry_height: self.ledger.height() + 1 };
        let action = AnyAction::Atomic { actions: vec![Instruction::SetKeys(keys).by(account)], memo: &[] };
        let unsigned = UnsignedTransaction::format_2(
            sender.address(),
            &terms,
            &Envelope::new(GENESIS_HASH, sender.signers()),
            &action,
        );
        let bytes = unsigned.unwrap().sign_all(&sender.signing_keys()).unwrap();
        self.block(0, &[&bytes]);
        assert_eq!(self.receipt(TransactionId::of(&bytes)).unwrap().failure, "");
    }

    /// Runs to the next cut-off, early or scheduled. Every member first leads a block, except that the `silent` nodes
    /// miss their turns.
    pub(super) fn end_epoch(&mut self, silent: &[&str]) {
        let epoch = self.epoch();
        if !silent.is_empty() {
            // More views than the leader schedule has slots.
            self.view += 4_096;
        }
        let members = self.ledger.latest_set().members.clone();
        let mut leaders = (0..members.len()).filter(|index| !silent.contains(&members[*index].name.as_str()));

        while self.epoch() == epoch {
            let leader = leaders.next();
            if leader.is_none() {
                let next_height = self.ledger.height() + 1;
                self.ledger.skip_blocks(next_height.next_multiple_of(CHECKPOINT_INTERVAL) - next_height);
            }
            self.block(leader.unwrap_or(0), &[]);
        }
    }

    /// Runs to the next scheduled cut-off.
    pub(super) fn end_era(&mut self) {
        let era = self.era();
        while self.era() == era {
            self.end_epoch(&[]);
        }
    }

    /// The funds of an account.
    pub(super) fn funds(&self, address: Address) -> Funds {
        let Account { balance, nonce, .. } = self.ledger.account(address);
        Funds { balance, nonce }
    }

    /// The fees that all accounts have paid.
    pub(super) fn fees(&self) -> u64 {
        self.ledger.fees()
    }

    /// Everything that distinguishes two chains.
    pub(super) fn fingerprint(&self) -> String {
        self.ledger.fingerprint()
    }

    pub(super) fn owner(&self, owner: Address) -> OwnerView {
        self.query(OwnerQuery { owner, transaction: None, candidates: &[] })
    }

    /// What the nodes respond.
    pub(super) fn query(&self, query: OwnerQuery<'_>) -> OwnerView {
        let ledger = &self.ledger;
        let Account { balance, nonce, .. } = ledger.account(query.owner);
        let epoch = ledger.latest_set().epoch;
        OwnerView {
            height: ledger.height(),
            balance,
            nonce,
            keys: ledger.keys(query.owner),
            genesis_hash: GENESIS_HASH,
            validator: ledger.validator(query.owner),
            set: ledger.validator_set(epoch).unwrap(),
            before: epoch.checked_sub(1).and_then(|before| ledger.validator_set(before)).unwrap_or_default(),
            receipt: query.transaction.and_then(|id| self.receipt(id)),
            policy: ledger.registry().policy(),
            capacity: ledger.registry().capacity(),
            candidates: query.candidates.iter().map(|&owner| (owner, ledger.validator(owner))).collect(),
        }
    }
}
