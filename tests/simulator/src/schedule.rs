//! The validators of each epoch, as far as the finalized chain has determined them, for observers of a run. The nodes
//! compute the sets themselves with the production rules, in [`crate::ledger`].

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bizra_chain::PublicKey;
use bizra_ledger::ValidatorSetRecord;
use bizra_proto::policy::Policy;
use bizra_simplex::Protocol;
use bizra_simplex::types::{Epoch, Height};

use crate::accounts::account_of;

/// Validators of an epoch, as (node, power); the position is the index.
pub type Seats = Arc<Vec<(usize, u64)>>;

/// A set that the chain has determined.
#[derive(Clone, Debug)]
struct Named {
    seats: Seats,
    /// The accounts that own its validators.
    owners: Arc<Vec<usize>>,
    /// The height that chose it.
    chosen_at: Height,
}

/// The validators of each epoch. Clones share the list of sets.
#[derive(Clone, Debug)]
pub struct Schedule {
    blocks: Option<u64>,
    named: Arc<Mutex<Vec<Named>>>,
    first: Protocol,
    policy: Policy,
    overdrafts: Vec<(usize, i64)>,
}

/// The public key of a node.
pub fn key_of(node: usize) -> PublicKey {
    PublicKey([node as u8; 32])
}

/// The node behind a public key.
pub(crate) fn node_of(key: [u8; 32]) -> usize {
    usize::from(key[0])
}

impl Schedule {
    /// Returns a schedule that never changes: nodes 0, 1, … with these powers, each owned by the account with the same
    /// number.
    pub fn fixed(powers: &[u64]) -> Self {
        let genesis = Named {
            seats: Arc::new(powers.iter().copied().enumerate().collect()),
            owners: Arc::new((0..powers.len()).collect()),
            chosen_at: Height(0),
        };
        Self {
            blocks: None,
            named: Arc::new(Mutex::new(vec![genesis])),
            first: Protocol::LATEST,
            policy: Policy::default(),
            overdrafts: Vec::new(),
        }
    }

    /// Returns a schedule with these initial validators and `blocks` blocks between scheduled cut-offs.
    pub fn repeated(blocks: u64, powers: &[u64]) -> Self {
        Self { blocks: Some(blocks), ..Self::fixed(powers) }
    }

    /// Sets the protocol version of the first epoch.
    #[must_use]
    pub fn beginning_with(self, first: Protocol) -> Self {
        Self { first, ..self }
    }

    /// Sets the policy of the genesis.
    #[must_use]
    pub fn with_policy(self, policy: Policy) -> Self {
        Self { policy, ..self }
    }

    /// Lets these owners begin with these negative allowances.
    #[must_use]
    pub fn with_overdrafts(self, overdrafts: Vec<(usize, i64)>) -> Self {
        Self { overdrafts, ..self }
    }

    /// Returns the owners that begin overdrawn, and their allowances.
    pub fn overdrafts(&self) -> &[(usize, i64)] {
        &self.overdrafts
    }

    /// The policy of the genesis.
    pub fn policy(&self) -> Policy {
        self.policy
    }

    /// Returns an independent copy that has only the first set, for a new run.
    #[must_use]
    pub fn fresh_copy(&self) -> Self {
        let first = self.named().first().cloned();
        Self { named: Arc::new(Mutex::new(first.into_iter().collect())), ..self.clone() }
    }

    fn named(&self) -> MutexGuard<'_, Vec<Named>> {
        self.named.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Appends the next epoch's validators.
    pub(crate) fn name(&self, set: &ValidatorSetRecord) {
        let seats = set.members.iter().map(|member| (node_of(member.consensus_key), member.power)).collect();
        let owners = set.members.iter().map(|member| account_of(member.owner).unwrap_or(usize::MAX)).collect();
        self.named().push(Named { seats: Arc::new(seats), owners: Arc::new(owners), chosen_at: Height(set.cutoff) });
    }

    /// The version of the first epoch.
    pub fn first(&self) -> Protocol {
        self.first
    }

    /// Blocks from one scheduled cut-off to the next.
    pub fn blocks(&self) -> Option<u64> {
        self.blocks
    }

    /// Returns true if a cut-off is scheduled at this height.
    pub(crate) fn ends_era(&self, height: Height) -> bool {
        height.0 > 0 && self.blocks.is_some_and(|blocks| height.0.is_multiple_of(blocks))
    }

    /// Returns the height that chose the validators after an epoch, once the chain has executed it.
    pub(crate) fn cutoff(&self, epoch: Epoch) -> Option<Height> {
        let next = usize::try_from(epoch.next().0).ok()?;
        self.named().get(next).map(|named| named.chosen_at)
    }

    /// Returns the validators of an epoch, or the last known set if the chain has not determined that epoch yet.
    pub fn of(&self, epoch: Epoch) -> Seats {
        let named = self.named();
        let last = named.len() - 1;
        Arc::clone(&named[last.min(usize::try_from(epoch.0).unwrap_or(last))].seats)
    }

    /// Returns the accounts that own an epoch's validators.
    pub(crate) fn owners(&self, epoch: Epoch) -> Arc<Vec<usize>> {
        let named = self.named();
        let last = named.len() - 1;
        Arc::clone(&named[last.min(usize::try_from(epoch.0).unwrap_or(last))].owners)
    }

    /// The node behind an index.
    pub fn node(&self, epoch: Epoch, index: u16) -> Option<usize> {
        self.of(epoch).get(usize::from(index)).map(|(node, _)| *node)
    }

    /// The index of a node.
    pub fn index(&self, epoch: Epoch, node: usize) -> Option<u16> {
        self.of(epoch).iter().position(|(member, _)| *member == node).map(|position| position as u16)
    }

    /// Returns true if the node can ever be a validator.
    pub fn ever(&self, node: usize) -> bool {
        self.blocks.is_some() || self.of(Epoch(0)).iter().any(|(member, _)| *member == node)
    }
}
