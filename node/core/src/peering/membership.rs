//! What the ledger says about the members of the chain.

use std::collections::{BTreeMap, BTreeSet};

use bizra_ledger::{Member, ValidatorSetRecord};
use bizra_simplex::{Protocol, Version};
use bizra_transaction::{Address, KeyList};

use super::Key;
use super::record::AddressRecord;
use crate::state::{AtHeight, LedgerReader};
use crate::storage::StorageError;

#[derive(Clone, Debug, Default)]
pub(super) struct Membership {
    /// The set of the previous epoch, whose nodes may still be finishing it.
    previous: Option<ValidatorSetRecord>,
    /// The set of the current epoch, and that of the next one once it is known.
    pub(super) voting: Vec<ValidatorSetRecord>,
    /// The owners that may authorize nodes, and their current keys.
    pub(super) owners: BTreeMap<Address, KeyList>,
}

impl Membership {
    /// Reads the sets around `epoch`, which is that of consensus, or 0 before consensus has started. `configured` holds
    /// the addresses of further owners.
    pub(super) fn read(ledger: &LedgerReader, epoch: u64, configured: &[String]) -> Result<Self, StorageError> {
        let latest = ledger.validator_set(None)?.map_or(0, |set| set.epoch);
        let current = epoch.clamp(latest.saturating_sub(1), latest);

        let set = |epoch| ledger.validator_set(Some(epoch));
        let previous = current.checked_sub(1).map(set).transpose()?.flatten();
        let voting = (current..=latest).filter_map(|epoch| set(epoch).transpose()).collect::<Result<_, _>>()?;
        let mut membership = Self { previous, voting, owners: BTreeMap::new() };

        let mut owners: BTreeSet<Address> = configured.iter().filter_map(|owner| owner.parse().ok()).collect();
        owners.extend(membership.members().map(|member| member.owner).chain(ledger.approved_owners()?));
        for owner in owners {
            if let AtHeight::Found(keys, _) = ledger.keys(&owner, None)? {
                membership.owners.insert(owner, keys);
            }
        }
        Ok(membership)
    }

    /// The members of the previous, current and next sets, with repetitions.
    pub(super) fn members(&self) -> impl Iterator<Item = &Member> {
        self.voting.iter().chain(&self.previous).flat_map(|set| &set.members)
    }

    /// The owner of a validator's key, or else the known owner whose current keys have signed its authorization.
    pub(super) fn owner_of(&self, record: &AddressRecord) -> Option<Address> {
        let member = self.members().find(|member| member.consensus_key == record.key);
        member.map(|member| member.owner).or_else(|| {
            let authorization = record.advertisement.authorization.as_ref()?;
            self.owners.get(&authorization.owner)?.accepts(&authorization.signers()).then_some(authorization.owner)
        })
    }

    /// True if accounts can set their keys in the current or the next epoch.
    pub(super) fn has_account_keys(&self) -> bool {
        let protocol = self.voting.last().and_then(|set| Protocol::known(Version(set.version)));
        protocol.is_none_or(|protocol| protocol.rules().has_format_2())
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
