//! What the ledger says about the members of the chain.

use bizra_ledger::{Member, ValidatorSetRecord};
use bizra_transaction::Address;

use super::Key;
use crate::state::LedgerReader;
use crate::storage::StorageError;

#[derive(Clone, Debug, Default)]
pub(super) struct Membership {
    /// The set of the previous epoch, whose nodes may still be finishing it.
    previous: Option<ValidatorSetRecord>,
    /// The set of the current epoch, and that of the next one once it is known.
    pub(super) voting: Vec<ValidatorSetRecord>,
    approved: Vec<Address>,
}

impl Membership {
    /// Reads the sets around `epoch`, which is that of consensus, or 0 before consensus has started.
    pub(super) fn read(ledger: &LedgerReader, epoch: u64) -> Result<Self, StorageError> {
        let latest = ledger.validator_set(None)?.map_or(0, |set| set.epoch);
        let current = epoch.clamp(latest.saturating_sub(1), latest);
        let set = |epoch| ledger.validator_set(Some(epoch));
        let previous = current.checked_sub(1).map(set).transpose()?.flatten();
        let voting = (current..=latest).filter_map(|epoch| set(epoch).transpose()).collect::<Result<_, _>>()?;
        Ok(Self { previous, voting, approved: ledger.approved_owners()? })
    }

    /// The members of the previous, current and next sets, with repetitions.
    pub(super) fn members(&self) -> impl Iterator<Item = &Member> {
        self.voting.iter().chain(&self.previous).flat_map(|set| &set.members)
    }

    /// The owners that may authorize nodes.
    pub(super) fn owners(&self) -> impl Iterator<Item = Address> {
        self.members().map(|member| member.owner).chain(self.approved.iter().copied())
    }

    /// A key's power in the current epoch.
    pub(super) fn power(&self, key: &Key) -> u64 {
        let mut members = self.voting.first().into_iter().flat_map(|set| &set.members);
        members.find(|member| member.consensus_key == *key).map_or(0, |member| member.power)
    }

    /// The keys and powers of each set that votes now or next.
    pub(super) fn powers(&self) -> Vec<Vec<(Key, u64)>> {
        let powers = |set: &ValidatorSetRecord| set.members.iter().map(|one| (one.consensus_key, one.power)).collect();
        self.voting.iter().map(powers).collect()
    }
}
