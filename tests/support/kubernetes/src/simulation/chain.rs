//! Stands in for consensus over the ledger in memory. It finalizes blocks while keys with more than two thirds of the
//! power vote, and those keys sign the links between epochs.

use std::collections::BTreeMap;

use bizra_chain::light::{ChainRules, Check, Link, TrustedEpoch};
use bizra_chain::validators_hash;
use bizra_ledger::testing::{Genesis, MemoryChain};
use bizra_ledger::{Account, LeaderRecord, Member};
use bizra_operator::ledger::OwnerKey;
use bizra_proto::{
    ceremony::{GenesisAccount, GenesisFile, GenesisValidator, decode_hex, genesis_hash},
    v1,
};
use bizra_simplex::{
    Block, Boundary, Certificate, Checkpoint, ConflictingVotes, SignedVote, Version, Vote, VoteKind,
    block::CHECKPOINT_INTERVAL,
    types::{Digest, Signature, ValidatorIndex, View},
};
use bizra_transaction::{Address, ChainId, Operation, Terms, TransactionId};
use ed25519_zebra::{SigningKey, VerificationKeyBytes};

/// A consensus key.
pub type Key = [u8; 32];

/// The heights that one round adds. Only the last of them is executed, because the others would be empty.
const BLOCKS_PER_ROUND: u64 = 4;
const _: () = assert!(CHECKPOINT_INTERVAL.is_multiple_of(BLOCKS_PER_ROUND), "every possible cut-off must be executed");
/// Number of past states that queries can read.
const STATES_MAX: usize = 64;

pub(super) struct Chain {
    pub ledger: MemoryChain,
    pub submitted: BTreeMap<TransactionId, Vec<u8>>,
    /// The link that ends each epoch.
    pub links: Vec<Vec<u8>>,
    /// Verifies the links. The operator would hide a wrong one, because it then asks the nodes for the validator set.
    light_client: TrustedEpoch,
    id: ChainId,
    /// The reports for the next block.
    equivocations: Vec<ConflictingVotes>,
    time_milliseconds: u64,
    /// The state after each recent block that changed it.
    states: BTreeMap<u64, MemoryChain>,
}

fn balance(account: &GenesisAccount) -> (Address, u64) {
    (Address(decode_hex(&account.address).unwrap()), account.balance().unwrap())
}

/// A member of the genesis and its stake.
fn founder(validator: &GenesisValidator) -> (Member, u64) {
    let consensus_key = decode_hex(&validator.public_key).unwrap();
    let member = Member {
        owner: Address(validator.owner(consensus_key).unwrap()),
        name: validator.name.clone(),
        consensus_key,
        power: validator.power().unwrap(),
        leader_record: LeaderRecord::default(),
    };
    (member, validator.stake().unwrap())
}

fn are_valid(checks: &[Check]) -> bool {
    checks.iter().all(|(key, message, signature)| bizra_transaction::verify(key.0, *signature, message))
}

impl Chain {
    pub(super) fn new(file: &str) -> Self {
        let GenesisFile { genesis, policy } = GenesisFile::parse(file.as_bytes()).unwrap();
        let ledger = MemoryChain::new(Genesis {
            hash: Digest(genesis_hash(file.as_bytes())),
            founders: genesis.validators.iter().map(founder).collect(),
            balances: genesis.accounts.iter().map(balance).collect(),
            parameters: genesis.parameters,
            policy,
            trusts_signatures: false,
        })
        .unwrap();

        let rules = ChainRules {
            genesis_hash: ledger.genesis_hash(),
            epoch_blocks: Some(genesis.parameters.epoch_blocks),
            version: Version(genesis.parameters.protocol_version),
        };
        let founders = ledger.latest_set().voters();
        Self {
            light_client: TrustedEpoch::genesis(rules, genesis.time_milliseconds, founders).unwrap(),
            submitted: BTreeMap::new(),
            links: Vec::new(),
            id: ChainId::new(&genesis.chain_id).unwrap(),
            equivocations: Vec::new(),
            time_milliseconds: genesis.time_milliseconds,
            states: BTreeMap::from([(0, ledger.clone())]),
            ledger,
        }
    }

    pub(super) fn epoch(&self) -> u64 {
        self.ledger.latest_set().epoch
    }

    pub(super) fn members(&self) -> &[Member] {
        &self.ledger.latest_set().members
    }

    /// Finalizes the submitted transactions. The `voters` must be a quorum.
    pub(super) fn advance(&mut self, voters: &BTreeMap<Key, SigningKey>) {
        let members = (0..).map(ValidatorIndex).zip(self.members());
        let signers: Vec<_> =
            members.filter_map(|(index, one)| Some((index, voters.get(&one.consensus_key)?))).collect();

        self.ledger.skip_blocks(BLOCKS_PER_ROUND - 1);
        let parameters = *self.ledger.registry().parameters();
        let next = self.ledger.next_block();
        let height = next.height.0;
        let block = Block {
            view: View(1),
            proposer: signers[(height / BLOCKS_PER_ROUND) as usize % signers.len()].0,
            signals: Version(parameters.protocol_version),
            time_milliseconds: self.time_milliseconds,
            equivocations: std::mem::take(&mut self.equivocations),
            ..next
        };

        let submitted = std::mem::take(&mut self.submitted);
        let transactions: Vec<&[u8]> = submitted.values().map(Vec::as_slice).collect();
        let changes_state = !submitted.is_empty() || !block.equivocations.is_empty();
        if height.is_multiple_of(parameters.epoch_blocks) {
            self.ledger.end_epoch(&block, &transactions).unwrap();
        } else {
            self.ledger.execute(&block, &transactions).unwrap();
        }

        // The ledger also ends an epoch by itself, for a validator change.
        let ends_epoch = self.epoch() > block.epoch.0;
        if ends_epoch {
            let link = self.link(block, &signers);
            self.light_client = self.light_client.advance(&link, are_valid).expect("the link is valid");
            self.links.push(link.encode().into());
        }

        if ends_epoch || changes_state {
            self.states.insert(height, self.ledger.clone());
        }
        if self.states.len() > STATES_MAX {
            self.states.pop_first();
        }
    }

    pub(super) fn equivocate(&mut self, key: &SigningKey) {
        let public: Key = VerificationKeyBytes::from(key).into();
        let index = self.members().iter().position(|member| member.consensus_key == public).unwrap();
        let epoch = self.ledger.next_block().epoch;
        let [first, second] = [1, 2].map(|digest| {
            let vote = Vote { epoch, view: View(1), kind: VoteKind::Notarize, digest: Digest([digest; 32]) };
            let signature = Signature(key.sign(&vote.signed_bytes(self.ledger.genesis_hash())).into());
            SignedVote { vote, signer: ValidatorIndex(index as u16), signature }
        });
        self.equivocations.push(ConflictingVotes { first, second });
    }

    pub(super) fn release_stake(&mut self, owner: &OwnerKey) {
        let nonce = self.ledger.account(owner.address()).nonce;
        let fee = self.ledger.registry().policy().minimum_fee;
        let terms = Terms { chain: self.id, nonce, fee, expiry_height: self.ledger.height() + BLOCKS_PER_ROUND };
        let amount = self.ledger.validator(owner.address()).reserved_stake;
        let bytes = terms.sign(&Operation::ReleaseStake { amount }, owner.signing_keys()[0]).unwrap();
        self.submitted.insert(TransactionId::of(&bytes), bytes.to_vec());
    }

    fn link(&self, cutoff: Block, signers: &[(ValidatorIndex, &SigningKey)]) -> Link {
        let next = self.ledger.latest_set().voters();
        let validators = validators_hash(cutoff.epoch.next(), &next);
        let block = Block {
            height: cutoff.height.next(),
            checkpoint: Checkpoint { height: cutoff.height, ..Checkpoint::default() },
            boundary: Some(Boundary { validators, snapshot: Digest::default(), version: cutoff.signals }),
            ..cutoff
        };

        let vote = Vote { epoch: block.epoch, view: block.view, kind: VoteKind::Finalize, digest: block.digest() };
        let message = vote.signed_bytes(self.ledger.genesis_hash());
        let signatures = signers.iter().map(|(index, key)| (*index, Signature(key.sign(&message).into()))).collect();
        Link { block, finalization: Certificate { vote, signatures }, next }
    }

    /// The state as of a height, unless that is too long ago.
    fn state_at(&self, height: u64) -> Option<&MemoryChain> {
        self.states.range(..=height).next_back().map(|(_, state)| state)
    }

    pub(super) fn account(&self, address: Address, height: u64) -> Option<v1::GetAccountResponse> {
        let Account { balance, nonce, .. } = self.state_at(height)?.account(address);
        Some(v1::GetAccountResponse { balance, nonce, height, next_nonce: nonce })
    }

    pub(super) fn validator(&self, owner: Address, height: u64) -> Option<v1::GetValidatorResponse> {
        Some(v1::GetValidatorResponse { height, ..self.state_at(height)?.validator(owner) })
    }
}
