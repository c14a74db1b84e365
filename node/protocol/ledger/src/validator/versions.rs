//! Selects the protocol version of the next epoch (P1, P2).
//!
//! Every block signals the highest version that its proposer supports, and the state stores the last signal of each
//! consensus key. At the cut-off, the next epoch adopts the highest version signaled by more than two thirds of the
//! power of both the outgoing and the incoming set. An epoch therefore never begins without a quorum that supports its
//! rules. The version never decreases.

use bizra_simplex::{Block, Thresholds};

use super::entry::{Domain, Entries, EntryKey};
use super::record::{Member, ValidatorSetRecord};
use super::registry::Registry;
use crate::stored::StorageError;

pub(super) fn decode(bytes: &[u8]) -> Result<u32, StorageError> {
    let fixed =
        bytes.try_into().map_err(|_| StorageError::Corrupt("a stored version signal cannot be decoded".to_owned()))?;
    Ok(u32::from_be_bytes(fixed))
}

impl Registry {
    /// Records the signal of an executed block's proposer. Repeating a key's last signal writes nothing.
    pub fn note_signal(&mut self, block: &Block, entries: &mut impl Entries) -> Result<(), StorageError> {
        let Some(key) = self.key_of(block.epoch.0, block.proposer.0) else { return Ok(()) };
        if self.signals.insert(key, block.signals.0) != Some(block.signals.0) {
            entries.set(EntryKey::new(Domain::Signal, key), Some(block.signals.0.to_be_bytes().to_vec()))?;
        }
        Ok(())
    }

    /// Returns the power in the latest set that has signaled `version` or higher.
    pub fn power_signalling(&self, version: u32) -> u64 {
        let latest = self.latest().map_or_default(|set| self.signalling(&set.members, version));
        latest.try_into().unwrap_or(u64::MAX)
    }

    fn signalling(&self, members: &[Member], version: u32) -> u128 {
        let supports =
            |member: &&Member| self.signals.get(&member.consensus_key).is_some_and(|signalled| *signalled >= version);
        members.iter().filter(supports).map(|member| u128::from(member.power)).sum()
    }

    fn has_quorum_for(&self, members: &[Member], version: u32) -> bool {
        let total: u128 = members.iter().map(|member| u128::from(member.power)).sum();
        Thresholds::of(total).is_quorum(self.signalling(members, version))
    }

    pub(super) fn next_version(&self, ending: &ValidatorSetRecord, beginning: &[Member]) -> u32 {
        // A signal may be any number. The highest version with a quorum is always one that was signaled.
        let signaled = self.signals.values().copied().filter(|version| *version > ending.version);
        let agreed = signaled.filter(|&version| {
            self.has_quorum_for(&ending.members, version) && self.has_quorum_for(beginning, version)
        });
        agreed.max().unwrap_or(ending.version)
    }

    /// Removes the signals of keys that leave the set, so that the state holds at most one per validator.
    pub(super) fn prune_signals(&mut self, members: &[Member], entries: &mut impl Entries) -> Result<(), StorageError> {
        let stays = |key: &[u8; 32]| members.iter().any(|member| member.consensus_key == *key);
        let gone: Vec<[u8; 32]> = self.signals.keys().copied().filter(|key| !stays(key)).collect();
        for key in gone {
            entries.set(EntryKey::new(Domain::Signal, key), None)?;
            self.signals.remove(&key);
        }
        Ok(())
    }
}
