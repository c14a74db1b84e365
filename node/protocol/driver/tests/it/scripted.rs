//! One driver whose inputs a test scripts: validator 0 of four, with trivial keys and a disk that keeps nothing.

use std::collections::BTreeMap;

use bizra_chain::{Batch, Member, PublicKey, Restarts};
use bizra_driver::signing_record::{Binding, BlockWrite, SigningRecord};
use bizra_driver::wire::PeerMessage;
use bizra_driver::{
    ALIGNED_FROM_BYTES, Change, Disk, DiskError, Driver, Fence, Halt, Input, Keys, NodeIndex, Owner, Recovered,
    Settings, Verification, stamp,
};
use bizra_simplex::types::{Digest, Epoch, Height, Millis, Power, Signature, View};
use bizra_simplex::{Anchor, Block, Certificate, Checkpoint, Protocol, Record, Reputation, Timing, Version};

pub(crate) const GENESIS: Digest = Digest([9; 32]);

pub(crate) fn key(index: u8) -> PublicKey {
    PublicKey([index; 32])
}

/// A signature is valid if all its bytes are the signer's index.
pub(crate) struct IndexKeys;

impl Keys for IndexKeys {
    fn public_key(&self) -> Option<PublicKey> {
        Some(key(0))
    }

    fn sign(&self, _: &[u8]) -> Signature {
        Signature([0; 64])
    }

    fn verify(&self, checks: &[(PublicKey, Vec<u8>, Signature)]) -> bool {
        checks.iter().all(|(signer, _, signature)| signature.0 == [signer.0[0]; 64])
    }
}

/// A disk that keeps only its initial state, counts syncs, and records the views of the highest votes.
pub(crate) struct FixedDisk {
    recovered: Recovered,
    pub(crate) protocol: Protocol,
    /// The cut-off of epoch 0, which has chosen the same validators for epoch 1.
    pub(crate) cutoff: Option<Height>,
    pub(crate) overdrawn: Vec<Owner>,
    pub(crate) syncs: u64,
    pub(crate) highest_votes: Vec<View>,
}

impl FixedDisk {
    /// A disk on which the chain is executed up to its `last` block.
    pub(crate) fn after(last: Block, records: Vec<Record>) -> Self {
        let recovered = Recovered {
            executed: last.height,
            anchor: Anchor::first(last),
            anchor_certificate: None,
            records,
            batches: Vec::new(),
            highest_votes: Vec::new(),
            evidence: Vec::new(),
        };
        Self {
            recovered,
            protocol: Protocol::V2,
            cutoff: None,
            overdrawn: Vec::new(),
            syncs: 0,
            highest_votes: Vec::new(),
        }
    }
}

/// The checkpoint that a [`FixedDisk`] has at an executed height.
pub(crate) fn checkpoint(height: Height) -> Checkpoint {
    Checkpoint { height, ..Checkpoint::default() }
}

pub(crate) fn members() -> Vec<Member> {
    (0..4).map(|index| Member { key: key(index), power: Power(1), reputation: Reputation::FULL }).collect()
}

/// Each owner's address is its validator's key.
pub(crate) fn owners(members: &[Member]) -> Vec<Owner> {
    members.iter().map(|member| Owner(member.key.0)).collect()
}

impl Disk for FixedDisk {
    fn recover(&mut self) -> Result<Recovered, DiskError> {
        Ok(self.recovered.clone())
    }

    fn commit(&mut self, changes: Vec<Change>, _: Vec<BlockWrite>, sync: bool) -> Result<(), DiskError> {
        for change in changes {
            if let Change::HighestVote(_, highest) = change {
                self.highest_votes.push(highest.vote.view);
            }
        }
        self.syncs += u64::from(sync);
        Ok(())
    }

    fn finalized_block(&self, _: Height) -> Result<Option<Block>, DiskError> {
        Ok(None)
    }

    fn height_of(&self, _: Digest) -> Result<Option<Height>, DiskError> {
        Ok(None)
    }

    fn finalization(&self, _: Height) -> Result<Option<Certificate>, DiskError> {
        Ok(None)
    }

    fn batch(&self, _: Digest) -> Result<Option<Batch>, DiskError> {
        Ok(None)
    }

    fn is_ordered(&self, _: Digest) -> Result<bool, DiskError> {
        Ok(false)
    }

    fn checkpoint(&self, height: Height) -> Result<Option<Checkpoint>, DiskError> {
        Ok((height <= self.recovered.executed).then(|| checkpoint(height)))
    }

    fn validators(&self, epoch: Epoch) -> Result<Option<Vec<Member>>, DiskError> {
        let latest = Epoch(self.cutoff.is_some().into());
        Ok((epoch <= latest).then(members))
    }

    fn owners(&self, epoch: Epoch) -> Result<Option<Vec<Owner>>, DiskError> {
        Ok(self.validators(epoch)?.as_deref().map(owners))
    }

    fn overdrawn(&self) -> Vec<Owner> {
        self.overdrawn.clone()
    }

    fn cutoff(&self, epoch: Epoch) -> Result<Option<Height>, DiskError> {
        Ok(self.cutoff.filter(|_| epoch == Epoch(0)))
    }

    fn snapshot(&self, _: Height) -> Result<Option<Digest>, DiskError> {
        Ok(None)
    }

    fn version(&self, _: Epoch) -> Result<Option<Version>, DiskError> {
        Ok(Some(self.protocol.version()))
    }

    fn is_reported(&self, _: PublicKey, _: Epoch) -> Result<bool, DiskError> {
        Ok(false)
    }
}

pub(crate) fn validator(records: Vec<Record>) -> Driver<FixedDisk, IndexKeys> {
    start(records, Protocol::LATEST, everybody(), Fence::Open).unwrap()
}

pub(crate) fn everybody() -> BTreeMap<PublicKey, NodeIndex> {
    (0..4).map(|index| (key(index), u16::from(index))).collect()
}

pub(crate) fn start(
    records: Vec<Record>,
    supported: Protocol,
    nodes: BTreeMap<PublicKey, NodeIndex>,
    fence: Fence,
) -> Result<Driver<FixedDisk, IndexKeys>, Halt> {
    start_with(IndexKeys, records, supported, nodes, fence)
}

pub(crate) fn start_with<K: Keys>(
    keys: K,
    records: Vec<Record>,
    supported: Protocol,
    nodes: BTreeMap<PublicKey, NodeIndex>,
    fence: Fence,
) -> Result<Driver<FixedDisk, K>, Halt> {
    start_on(keys, records, settings(supported, nodes, fence))
}

pub(crate) fn settings(supported: Protocol, nodes: BTreeMap<PublicKey, NodeIndex>, fence: Fence) -> Settings {
    Settings {
        genesis_hash: GENESIS,
        timing: Timing::default(),
        epoch_blocks: None,
        versions: bizra_driver::Versions::up_to(supported),
        nodes,
        restarts: Restarts::default(),
        fence,
        verification: Verification::AsValidator,
        aligned_from_bytes: ALIGNED_FROM_BYTES,
    }
}

pub(crate) fn start_on<K: Keys>(
    keys: K,
    records: Vec<Record>,
    settings: Settings,
) -> Result<Driver<FixedDisk, K>, Halt> {
    start_from(FixedDisk::after(Block::genesis(GENESIS, 0), records), keys, settings)
}

pub(crate) fn start_from<K: Keys>(disk: FixedDisk, keys: K, settings: Settings) -> Result<Driver<FixedDisk, K>, Halt> {
    let binding = Binding { genesis_hash: GENESIS, volume: Digest([1; 32]), public_key: [2; 32] };
    let file: Vec<_> = SigningRecord::create(&binding).into_iter().map(|(_, block)| block).collect();
    let record = SigningRecord::open(&binding, &file).unwrap();
    Driver::start(settings, disk, keys, Some(record), Millis(0), 0).map(|(driver, _)| driver)
}

pub(crate) fn answers() -> Vec<Input> {
    let both = [stamp(0), key(0)].map(|key| PeerMessage::HighestVote(key, None));
    (1..4).flat_map(|peer| both.clone().map(|answer| Input::Message(peer, answer))).collect()
}
