//! A chain for tests: real blocks, batches, certificates and epochs on a real database, built directly instead of by
//! consensus. Every kind of event occurs within its first 220 blocks.

#![allow(clippy::unwrap_used)]

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, OnceLock};

use bizra_chain::light::Link;
use bizra_chain::{Batch, PublicKey};
use bizra_ledger::{PayloadBuilder, ValidatorSetRecord};
use bizra_proto::ceremony::{Genesis, GenesisAccount, GenesisValidator};
use bizra_proto::parameters::Parameters;
use bizra_proto::policy::Policy;
use bizra_simplex::block::{Block, Boundary, CHECKPOINT_INTERVAL, CHECKPOINT_LAG_MAX};
use bizra_simplex::schedule::Schedule;
use bizra_simplex::types::{Digest, Epoch, Height, Power, Signature, ValidatorIndex, View};
use bizra_simplex::{Certificate, ConflictingVotes, Protocol, Record, SignedVote, Version, Vote, VoteKind};
use bizra_transaction::{Address, ChainId, Equivocation, KeyProof, Operation, Terms, TraceId, Transfer};
use bytes::Bytes;
use ed25519_zebra::{SigningKey, VerificationKeyBytes};

use crate::block_store::BlockStore;
use crate::configuration::LoadedGenesis;
use crate::configuration::genesis::Member;
use crate::event_store;
use crate::recovery::PinnedRestarts;
use crate::snapshot::SnapshotStore;
use crate::state::{Ledger, LedgerMetrics, LedgerReader};
use crate::storage::Database;

pub(crate) const GENESIS_HASH: Digest = Digest([5; 32]);
pub(crate) const EPOCH_BLOCKS: u64 = 32;
/// The length of an era in [`early_genesis`], which has room for three early cut-offs.
pub(crate) const EARLY_EPOCH_BLOCKS: u64 = 128;

pub(crate) fn key(seed: u8) -> SigningKey {
    static KEYS: [OnceLock<SigningKey>; 256] = [const { OnceLock::new() }; 256];
    *KEYS[usize::from(seed)].get_or_init(|| SigningKey::from([seed; 32]))
}

pub(crate) fn public(seed: u8) -> [u8; 32] {
    VerificationKeyBytes::from(&key(seed)).into()
}

pub(crate) fn address(seed: u8) -> Address {
    Address(public(seed))
}

/// Owners 1 to 4 own validators with consensus keys 101 to 104 and power 100; accounts 1 to 9 have 1,000,000.
pub(crate) fn genesis() -> LoadedGenesis {
    let validator = |seed: u8| GenesisValidator {
        name: format!("v{seed}"),
        public_key: hex::encode(public(100 + seed)),
        proof_of_possession: String::new(),
        power: "100".to_owned(),
        owner: Some(address(seed).to_string()),
        stake: None,
    };
    let account = |seed: u8| GenesisAccount { address: address(seed).to_string(), balance: "1000000".to_owned() };
    let member = |seed: u8| Member { name: format!("v{seed}"), public_key: public(100 + seed), power: Power(100) };
    let genesis = Genesis {
        version: 1,
        chain_id: "demo-1".to_owned(),
        time_milliseconds: 0,
        validators: (1..=4).map(validator).collect(),
        accounts: (1..=9).map(account).collect(),
        parameters: Parameters { epoch_blocks: EPOCH_BLOCKS, unbonding_epochs: 2, ..Parameters::default() },
    };
    LoadedGenesis { genesis, policy: Policy::default(), hash: GENESIS_HASH, validators: (1..=4).map(member).collect() }
}

/// Like [`genesis`], for a chain whose epochs can end early (E9).
pub(crate) fn early_genesis() -> LoadedGenesis {
    let mut early = genesis();
    early.genesis.parameters.epoch_blocks = EARLY_EPOCH_BLOCKS;
    early.genesis.parameters.protocol_version = Protocol::LATEST.version().0;
    early
}

/// A test chain with its database, block store and ledger.
pub(crate) struct TestChain {
    pub(crate) database: Database,
    pub(crate) blocks: BlockStore,
    pub(crate) ledger: Ledger,
    pub(crate) genesis: LoadedGenesis,
    pub(crate) restarts: PinnedRestarts,
    parent: Block,
    view: u64,
    sequence: u64,
    nonces: [u64; 16],
    earlier: Option<Bytes>,
    /// The equivocation that the block at each height reports.
    pub(crate) reports: BTreeMap<u64, ConflictingVotes>,
    /// The height whose block is proposed by a validator other than the leader.
    pub(crate) usurped: Option<u64>,
    /// The height whose first transaction has an invalid signature.
    pub(crate) forged: Option<u64>,
    /// If set, boundaries name the roots of real snapshots, which are stored here.
    pub(crate) snapshots: Option<SnapshotStore>,
    /// If true, headers stop short of the cut-off, as they do while validators lack a snapshot. The ledger runs ahead.
    pub(crate) is_stuck: bool,
    /// If true, headers pass the cut-off without a boundary.
    pub(crate) omits_boundaries: bool,
    /// If true, blocks have no transactions, and few of them have a certificate.
    pub(crate) is_idle: bool,
    /// The protocol version that proposers signal.
    pub(crate) signals: Version,
    /// The owners whose keys the next block with transactions rotates.
    rotations: Vec<u8>,
    /// Not finalized yet.
    pending: Vec<(Block, Vec<Batch>)>,
    pub(crate) folder: tempfile::TempDir,
}

pub(crate) fn genesis_block() -> Block {
    Block::genesis(GENESIS_HASH, 0)
}

pub(crate) fn open_ledger(database: &Database) -> Ledger {
    open_ledger_of(&genesis(), database)
}

pub(crate) fn open_ledger_of(genesis: &LoadedGenesis, database: &Database) -> Ledger {
    let metrics = LedgerMetrics::new(&bizra_monitoring::Registry::new()).unwrap();
    Ledger::open(database.clone(), &genesis.genesis, genesis.policy, genesis.hash, metrics).unwrap()
}

impl TestChain {
    pub(crate) fn new() -> Self {
        Self::starting_at(Version(Parameters::default().protocol_version))
    }

    /// A chain whose first epoch has this protocol version.
    pub(crate) fn starting_at(version: Version) -> Self {
        let mut genesis = genesis();
        genesis.genesis.parameters.protocol_version = version.0;
        let chain = Self::open(genesis, PinnedRestarts::new(GENESIS_HASH), tempfile::tempdir().unwrap(), Path::new(""));
        // This report would jail a third of the power, so it is rejected.
        Self { reports: BTreeMap::from([(42, conflicting_votes(0, 2))]), ..chain }
    }

    /// A chain of [`early_genesis`]. Its own validator changes end epochs at the heights 32, 64 and 96, and
    /// [`Self::rotate`] ends further ones.
    pub(crate) fn with_early_epochs() -> Self {
        Self::open(early_genesis(), PinnedRestarts::new(GENESIS_HASH), tempfile::tempdir().unwrap(), Path::new(""))
    }

    /// Gives the validator of an owner (1, 3 or 4) a new key. This causes two early cut-offs if the era has room.
    pub(crate) fn rotate(&mut self, owner: u8) {
        self.rotations.push(owner);
    }

    /// Begins or continues the chain whose database is at the relative path `database` in `folder`.
    pub(crate) fn open(
        genesis: LoadedGenesis,
        restarts: PinnedRestarts,
        folder: tempfile::TempDir,
        database: &Path,
    ) -> Self {
        let database = Database::open(&folder.path().join(database)).unwrap();
        let blocks = BlockStore::open(database.clone(), genesis.block()).unwrap();
        let ledger = open_ledger_of(&genesis, &database).with_restarts(restarts.ledger());
        let parent = blocks.get(ledger.executed()).unwrap().unwrap().block;
        let reader = LedgerReader::new(database.clone());
        Self {
            database,
            blocks,
            ledger,
            genesis,
            restarts,
            view: parent.view.0,
            parent,
            sequence: 0,
            nonces: std::array::from_fn(|seed| reader.accounts(&[address(seed as u8)]).unwrap()[0].nonce),
            earlier: None,
            reports: BTreeMap::new(),
            usurped: None,
            forged: None,
            snapshots: None,
            is_stuck: false,
            omits_boundaries: false,
            is_idle: false,
            signals: Protocol::LATEST.version(),
            rotations: Vec::new(),
            pending: Vec::new(),
            folder,
        }
    }

    pub(crate) fn height(&self) -> u64 {
        self.ledger.executed().0
    }

    /// Closes and reopens the database as a restart does, which flushes the write-ahead log to tables. With `lose`,
    /// first executes a block that is never committed.
    pub(crate) fn reopen(mut self, lose: bool) -> Self {
        assert_eq!(self.pending, []);
        if lose {
            let parent = &self.parent;
            let next =
                Block { height: parent.height.next(), ..Block::genesis(parent.digest(), parent.time_milliseconds) };
            let mut writes = self.database.writes();
            let outcome = self.ledger.execute(&next, &[], &mut writes).unwrap();
            event_store::append(&mut writes, &outcome).unwrap();
        }
        drop((self.database, self.blocks, self.ledger));
        let database = Database::open(self.folder.path()).unwrap();
        let blocks = BlockStore::open(database.clone(), genesis_block()).unwrap();
        let ledger = open_ledger_of(&self.genesis, &database);
        Self { database, blocks, ledger, ..self }
    }

    /// Makes and finalizes blocks until this height is finalized and executed.
    pub(crate) fn run_to(&mut self, height: u64) {
        while self.parent.height.0 < height {
            self.make_block(height);
        }
    }

    /// Makes blocks up to the next one with a certificate.
    pub(crate) fn run_to_certificate(&mut self) {
        let before = self.height();
        while self.height() == before {
            self.make_block(u64::MAX);
        }
    }

    fn validators(&self, epoch: Epoch) -> Arc<ValidatorSetRecord> {
        self.ledger.restarted_set(epoch.0).unwrap().or_else(|| self.ledger.validators_of_epoch(epoch.0)).unwrap()
    }

    fn signer(&self, epoch: Epoch, index: usize) -> SigningKey {
        let set = self.validators(epoch);
        let seed = (101..=u8::MAX).find(|&seed| public(seed) == set.members[index].consensus_key);
        key(seed.unwrap())
    }

    fn cutoff(&self, epoch: Epoch) -> Option<u64> {
        self.ledger.validators_of_epoch(epoch.0 + 1).map(|next| next.cutoff)
    }

    /// The checkpoint that the next block names. Headers skip none (H1).
    fn next_checkpoint(&self, epoch: Epoch) -> u64 {
        let Height(last) = self.parent.checkpoint.height;
        let next = last + CHECKPOINT_INTERVAL;
        let is_blocked = self.is_stuck && self.cutoff(epoch) == Some(next);
        if next > self.height() || is_blocked { last } else { next }
    }

    fn boundary(&self, epoch: Epoch, cutoff: Height) -> Boundary {
        let next = self.ledger.validators_of_epoch(epoch.0 + 1).unwrap();
        let schedule = Schedule { epoch_blocks: self.genesis.genesis.parameters.epoch_blocks };
        let named = self.restarts.consensus().named_snapshot(schedule, epoch, cutoff);
        let make = |(store, named): (&SnapshotStore, Height)| store.make(&self.database, named.0, 0).unwrap();
        let snapshot = self.snapshots.as_ref().zip(named).map_or_default(make);
        Boundary { validators: next.hash(), snapshot, version: Version(next.version) }
    }

    fn make_block(&mut self, last: u64) {
        let height = self.parent.height.next();
        let restarts = self.restarts.consensus();
        let epoch = restarts.after(&self.parent).unwrap_or(self.parent.epoch);
        if epoch != self.parent.epoch {
            self.view = 0;
        }
        // One view in ten produces no block.
        self.view += 1 + u64::from(height.0.is_multiple_of(10));
        let (view, set) = (View(self.view), self.validators(epoch));
        let leader = set.validator_set().unwrap().leader(view);
        let named = self.next_checkpoint(epoch);
        let checkpoint = self.ledger.checkpoint(named).unwrap().unwrap_or_default();
        let ends = self.cutoff(epoch) == Some(named) && !self.omits_boundaries;
        let boundary = ends.then(|| self.boundary(epoch, Height(named)));
        let mut transactions = self.transactions(height.0);
        if self.forged == Some(height.0) {
            // A transaction ends with its signature.
            let mut forged = transactions[0].to_vec();
            *forged.last_mut().unwrap() ^= 1;
            transactions[0] = forged.into();
        }
        // Two batches when there are enough transactions, of two origins.
        let (first, second) = transactions.split_at(transactions.len().min(3));
        let batches: Vec<Batch> = [first, second]
            .into_iter()
            .enumerate()
            .filter(|(_, transactions)| !transactions.is_empty())
            .map(|(origin, transactions)| self.batch(epoch, origin, transactions))
            .collect();
        let block = Block {
            epoch,
            height,
            parent: self.parent.digest(),
            view,
            time_milliseconds: height.0,
            checkpoint,
            boundary,
            equivocations: self.reports.get(&height.0).copied().into_iter().collect(),
            proposer: if self.usurped == Some(height.0) { ValidatorIndex((leader.0 + 1) % 4) } else { leader },
            signals: self.signals,
            batches: batches.iter().map(|batch| batch.digest(self.genesis.hash)).collect(),
        };
        self.parent = block.clone();
        self.pending.push((block, batches));
        // Every seventh block is finalized by the one above it.
        let is_certified =
            if self.is_idle { height.0.is_multiple_of(CHECKPOINT_INTERVAL) } else { !height.0.is_multiple_of(7) };
        if is_certified || ends || height.0 == last {
            self.finalize();
        }
    }

    fn certificate(&self, kind: VoteKind, block: &Block) -> Certificate {
        let vote = Vote { epoch: block.epoch, view: View(self.view), kind, digest: block.digest() };
        let message = vote.signed_bytes(self.restarts.domain());
        let sign = |index: usize| Signature(self.signer(block.epoch, index).sign(&message).into());
        let members = self.validators(block.epoch).members.len();
        let signatures = (0..members).map(|index| (ValidatorIndex(index as u16), sign(index))).collect();
        Certificate { vote, signatures }
    }

    fn finalize(&mut self) {
        let pending = std::mem::take(&mut self.pending);
        let certificate = self.certificate(VoteKind::Finalize, &self.parent);
        append_finalized((&self.database, &self.blocks, &mut self.ledger), &pending, certificate);
    }

    fn batch(&mut self, epoch: Epoch, origin: usize, transactions: &[Bytes]) -> Batch {
        let mut builder = PayloadBuilder::default();
        for (number, transaction) in (1..).zip(transactions) {
            builder.push(TraceId([number; 16]), transaction);
        }
        self.sequence += 1;
        let payload = builder.finish().unwrap();
        let (origin_index, sequence) = (ValidatorIndex(origin as u16), self.sequence);
        let unsigned = Batch { epoch, origin: origin_index, sequence, payload, signature: Signature([0; 64]) };
        let signature = self.signer(epoch, origin).sign(&unsigned.digest(self.genesis.hash).0);
        Batch { signature: Signature(signature.into()), ..unsigned }
    }

    fn terms(&mut self, seed: u8) -> Terms {
        let nonce = self.nonces[usize::from(seed)];
        self.nonces[usize::from(seed)] += 1;
        Terms { chain: ChainId::new("demo-1").unwrap(), nonce, fee: 1, expiry_height: (self.height() + 100).max(5_000) }
    }

    fn transfer(&mut self, from: u8, to: u8, amount: u64) -> Bytes {
        let Terms { chain, nonce, fee, expiry_height } = self.terms(from);
        let memo = &[from; 300];
        Transfer { chain, nonce, fee, expiry_height, recipient: address(to), amount, memo }.sign(&key(from)).unwrap()
    }

    fn key_proof(&self, owner: u8, consensus: u8) -> KeyProof {
        let height = self.height();
        let block = self.blocks.get(Height(height)).unwrap().unwrap().block.digest();
        let message = KeyProof::message(address(owner), height, block);
        let signature = Signature(key(consensus).sign(&message).into());
        KeyProof { public_key: public(consensus), height, block, signature }
    }

    fn transactions(&mut self, height: u64) -> Vec<Bytes> {
        let mut transactions = Vec::new();
        // H1: a block that lags too far behind its checkpoint orders nothing.
        let lag = height - self.parent.checkpoint.height.0;
        if self.is_idle || height % 11 == 10 || lag > CHECKPOINT_LAG_MAX {
            return transactions;
        }
        for from in 6..9 {
            transactions.push(self.transfer(from, 10 + (height % 3) as u8, height));
        }
        if height.is_multiple_of(5) {
            let broke = Transfer {
                chain: ChainId::new("demo-1").unwrap(),
                nonce: 1_000 + height,
                fee: 1,
                expiry_height: 5_000,
                recipient: address(1),
                amount: 1,
                memo: b"a wrong nonce",
            };
            transactions.push(broke.sign(&key(1)).unwrap());
        }
        if let Some(earlier) = self.earlier.take().filter(|_| height.is_multiple_of(6)) {
            transactions.push(earlier);
        }
        self.earlier = transactions.first().cloned();
        let rotations = self.take_rotations();
        for (owner, operation) in self.operations(height).into_iter().chain(rotations) {
            let terms = self.terms(owner);
            transactions.push(terms.sign(&operation, &key(owner)).unwrap());
        }
        transactions
    }

    fn take_rotations(&mut self) -> Vec<(u8, Operation)> {
        let owners = std::mem::take(&mut self.rotations);
        let rotation = |owner: u8| {
            // The nonce makes each key new, also in a chain that was opened again.
            let consensus = 120 + 4 * (self.nonces[usize::from(owner)] % 32) as u8 + owner;
            (owner, Operation::RotateConsensusKey(self.key_proof(owner, consensus)))
        };
        owners.into_iter().map(rotation).collect()
    }

    fn operations(&self, height: u64) -> Vec<(u8, Operation)> {
        let wanted = Parameters { stake_per_power: 900, ..*self.ledger.parameters() };
        match height {
            2 => vec![
                (5, Operation::ReserveStake { amount: 50_000 }),
                (9, Operation::ReserveStake { amount: 5_000 }),
                (1, Operation::ReserveStake { amount: 10_000 }),
            ],
            3 => vec![
                (5, Operation::RegisterValidator { name: "v5".to_owned() }),
                (9, Operation::RegisterValidator { name: "v9".to_owned() }),
            ],
            4 => vec![
                (5, Operation::ActivateValidator(self.key_proof(5, 105))),
                (9, Operation::ActivateValidator(self.key_proof(9, 109))),
                (1, Operation::RotateConsensusKey(self.key_proof(1, 111))),
            ],
            5 => vec![(9, Operation::DeactivateValidator), (1, Operation::ReleaseStake { amount: 4_000 })],
            6 => vec![(9, Operation::DeregisterValidator)],
            40 => vec![(9, Operation::ReportEquivocation(equivocation(102, 0)))],
            41 => [1, 3, 4, 5].map(|owner| (owner, Operation::UpdateParameters(wanted))).to_vec(),
            200 => vec![(1, Operation::ReleaseStake { amount: 0 })],
            _ => Vec::new(),
        }
    }

    /// Adds what a running node has above its last finalized block: a proposal, its notarization, votes, evidence, and
    /// an unordered batch.
    pub(crate) fn add_unfinalized(&mut self) {
        let epoch = self.parent.epoch;
        self.view += 1;
        let view = View(self.view);
        let (height, parent) = (self.parent.height.next(), self.parent.digest());
        let block = Block { height, parent, view, ..self.parent.clone() };
        let certificate = self.certificate(VoteKind::Notarize, &block);
        let transaction = self.transfer(6, 7, 1);
        let batch = self.batch(epoch, 1, &[transaction]);
        let (signer, signature) = certificate.signatures[0];
        let vote = SignedVote { vote: certificate.vote, signer, signature };
        let public_key = PublicKey(self.ledger.validators_of_epoch(epoch.0).unwrap().members[0].consensus_key);
        let other = Vote { digest: Digest([1; 32]), ..vote.vote };
        let signature = Signature(self.signer(epoch, 0).sign(&other.signed_bytes(GENESIS_HASH)).into());
        let evidence = ConflictingVotes::new(vote, SignedVote { vote: other, signer, signature });
        let mut writes = self.database.writes();
        self.blocks.put_record(&mut writes, &Record::Block(block)).unwrap();
        self.blocks.put_record(&mut writes, &Record::Certificate(certificate)).unwrap();
        self.blocks.put_vote(&mut writes, public_key, &vote).unwrap();
        self.blocks.put_evidence(&mut writes, public_key, &evidence.first, &evidence.second).unwrap();
        self.blocks.put_batch(&mut writes, batch.digest(self.genesis.hash), &batch).unwrap();
        writes.commit_unsynced().unwrap();
    }
}

/// Stores and executes the blocks that a certificate finalizes, without verifying them.
pub(crate) fn append_finalized(
    (database, store, ledger): (&Database, &BlockStore, &mut Ledger),
    run: &[(Block, Vec<Batch>)],
    certificate: Certificate,
) {
    let blocks: Vec<Block> = run.iter().map(|(block, _)| block.clone()).collect();
    let last = blocks.last().unwrap().clone();
    let mut writes = database.writes();
    // A database that begins with a snapshot has the state of its first block.
    let new = &run[run.partition_point(|(block, _)| block.height <= ledger.executed())..];
    let bodies = new.iter().flat_map(|(block, batches)| block.batches.iter().copied().zip(batches.clone()));
    let bodies: Vec<_> = bodies.collect();
    // A real chain stores batches both in segments and in the database.
    if last.height.0.is_multiple_of(5) {
        store.put_batches_in_segment(&mut writes, &bodies).unwrap();
    } else {
        for (digest, batch) in &bodies {
            store.put_batch(&mut writes, *digest, batch).unwrap();
        }
    }
    store.finalize(&mut writes, &blocks, &certificate).unwrap();
    for (block, batches) in new {
        let outcome = ledger.execute(block, batches, &mut writes).unwrap();
        event_store::append(&mut writes, &outcome).unwrap();
    }
    if last.boundary.is_some() {
        let next = ledger.validators_of_epoch(last.epoch.0 + 1).unwrap().voters();
        let link = Link { block: last.clone(), finalization: certificate, next };
        store.put_link(&mut writes, &link).unwrap();
    }
    writes.commit_unsynced().unwrap();
    store.finalized_to(&last);
}

/// Two conflicting votes in one view, signed by the genesis validator with this index.
pub(crate) fn conflicting_votes(epoch: u64, signer: u16) -> ConflictingVotes {
    let Equivocation { first, second, .. } = equivocation(101 + signer as u8, epoch);
    let by_signer = |(vote, signature)| SignedVote { vote, signer: ValidatorIndex(signer), signature };
    ConflictingVotes::new(by_signer(first), by_signer(second))
}

fn equivocation(consensus: u8, epoch: u64) -> Equivocation {
    let vote = |digest: u8| {
        let vote = Vote { epoch: Epoch(epoch), view: View(7), kind: VoteKind::Notarize, digest: Digest([digest; 32]) };
        (vote, Signature(key(consensus).sign(&vote.signed_bytes(GENESIS_HASH)).into()))
    };
    Equivocation { public_key: public(consensus), first: vote(1), second: vote(2) }
}
