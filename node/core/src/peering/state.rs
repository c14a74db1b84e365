//! The state that the tasks of this module share, and the rules that change it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;

use bizra_simplex::types::Digest;
use bizra_transaction::NodeAuthorization;
use bytes::Bytes;

use super::Key;
use super::book::{AddressBook, AdmissionRules};
use super::contact::{Contact, Failure};
use super::membership::Membership;
use super::record::{AddressRecord, Advertisement};
use super::reservation::Reservation;
use crate::configuration::PeeringConfiguration;
use crate::identity::ConsensusKey;
use crate::p2p::Throttle;
use crate::p2p::remote::{Rejection, RemotePeer};
use crate::util::clock::now_milliseconds;

/// The outcome of the last connection to a seed peer.
#[derive(Clone, Debug, Default)]
pub(super) struct Seed {
    pub(super) key: Option<Key>,
    pub(super) failure: Option<Failure>,
}

pub(super) struct State {
    pub(super) own_key: Key,
    signer: Arc<ConsensusKey>,
    genesis_hash: Digest,
    node_name: String,
    pub(super) settings: PeeringConfiguration,
    pub(super) membership: Membership,
    /// Includes this node's own record.
    pub(super) book: AddressBook,
    /// While a node catches up, its validator sets are outdated. It therefore also admits its seed peers, and these
    /// keys from before its start.
    remembered: BTreeSet<Key>,
    pub(super) is_in_sync: bool,
    pub(super) seeds: BTreeMap<String, Seed>,
    pub(super) contacts: BTreeMap<Key, Contact>,
    pub(super) reservation: Reservation,
    /// The validators because of which the last request for a reservation failed, and when.
    pub(super) blocked_by: BTreeMap<Key, Instant>,
    pub(super) authorization_error: Option<&'static str>,
    /// The last configured authorization, so that its signature is checked only once.
    checked: Option<CheckedAuthorization>,
    copy_warning: Throttle,
}

#[derive(Debug)]
struct CheckedAuthorization {
    authorization: NodeAuthorization,
    /// True if the signature is valid for this key and chain.
    is_valid: bool,
}

fn now_seconds() -> u64 {
    now_milliseconds() / 1_000
}

impl State {
    pub(super) fn new(
        signer: Arc<ConsensusKey>,
        genesis_hash: Digest,
        node_name: String,
        remembered: BTreeSet<Key>,
    ) -> Self {
        Self {
            own_key: signer.public_key(),
            signer,
            genesis_hash,
            node_name,
            settings: PeeringConfiguration::default(),
            membership: Membership::default(),
            book: AddressBook::new(genesis_hash),
            remembered,
            is_in_sync: false,
            seeds: BTreeMap::new(),
            contacts: BTreeMap::new(),
            reservation: Reservation::default(),
            blocked_by: BTreeMap::new(),
            authorization_error: None,
            checked: None,
            copy_warning: Throttle::default(),
        }
    }

    /// Applies the current settings, membership and seed peers.
    pub(super) fn refresh(&mut self) {
        self.seeds.retain(|address, _| self.settings.seeds.contains(address));
        let mut keys: BTreeSet<Key> = self.membership.members().map(|member| member.consensus_key).collect();
        self.contacts.retain(|key, _| keys.contains(key) || self.book.get(key).is_some());

        keys.insert(self.own_key);
        if self.is_in_sync {
            self.remembered.clear();
        } else {
            keys.extend(self.seeds.values().filter_map(|seed| seed.key).chain(self.remembered.iter().copied()));
        }
        let owners = self.membership.owners.clone();
        let is_short_only = self.is_short_only();
        self.book.set_admission(AdmissionRules { keys, owners, is_short_only }, now_seconds());

        let advertisement = self.advertisement();
        let own = self.book.get(&self.own_key);
        if own.is_none_or(|own| own.advertisement != advertisement) {
            self.advertise(advertisement, own.map_or(0, |own| own.sequence));
        }
    }

    /// A node that is catching up does not know the chain's protocol version.
    fn is_short_only(&self) -> bool {
        self.is_in_sync && !self.membership.has_account_keys()
    }

    /// True if the owner's current keys are known, and too few of them have signed.
    fn is_revoked(&self, authorization: &NodeAuthorization) -> bool {
        let keys = self.membership.owners.get(&authorization.owner);
        self.is_in_sync && keys.is_some_and(|keys| !keys.accepts(&authorization.signers()))
    }

    /// What this node should advertise. An authorization for another key would invalidate the whole record, so it is
    /// omitted. An expired one stays, so that peers report the expiry as their reason.
    fn advertisement(&mut self) -> Advertisement {
        let configured = self.settings.authorization.as_deref().and_then(NodeAuthorization::parse);
        let (error, authorization) = match configured {
            None => (None, None),
            Some(other) if !self.is_own(&other) => (Some("`peering.authorization` is for another key or chain"), None),
            Some(long) if self.is_short_only() && !long.is_short() => {
                (Some("`peering.authorization` uses account keys, which need protocol version 5"), None)
            }
            Some(own) if self.is_revoked(&own) => {
                (Some("`peering.authorization` is not signed by enough of the owner's current keys"), Some(own))
            }
            Some(own) => {
                ((own.expiry_seconds <= now_seconds()).then_some("`peering.authorization` has expired"), Some(own))
            }
        };

        if let Some(error) = error.filter(|_| error != self.authorization_error) {
            tracing::warn!("{error}; get a new one with `bizra-node validator authorize-node`");
        }
        self.authorization_error = error;
        Advertisement { name: self.node_name.clone(), addresses: self.settings.addresses.clone(), authorization }
    }

    /// True if an authorization is for this key and chain. Verifies the signature only when the authorization changes.
    fn is_own(&mut self, authorization: &NodeAuthorization) -> bool {
        self.checked.take_if(|checked| checked.authorization != *authorization);
        let check = || CheckedAuthorization {
            authorization: authorization.clone(),
            is_valid: authorization.covers(self.genesis_hash, &self.own_key),
        };
        self.checked.get_or_insert_with(check).is_valid
    }

    /// Signs a record that supersedes the one with the sequence number `previous`.
    fn advertise(&mut self, advertisement: Advertisement, previous: u64) {
        let sequence = now_milliseconds().max(previous.saturating_add(1));
        let record = AddressRecord::sign(&self.signer, self.genesis_hash, sequence, advertisement);
        // The own key is always admitted.
        let _ = self.book.insert(record, now_seconds());
    }

    pub(super) fn own_record(&self) -> Bytes {
        self.book.get(&self.own_key).map_or_default(|record| record.bytes.clone())
    }

    /// Stores a record. Succeeds if its key is admitted.
    pub(super) fn learn(&mut self, record: AddressRecord) -> Result<(), Rejection> {
        if record.key != self.own_key {
            return self.book.insert(record, now_seconds());
        }
        if self.book.get(&self.own_key).is_some_and(|own| own.sequence >= record.sequence) {
            return Ok(());
        }
        if !record.is_authentic(self.genesis_hash) {
            return Err(Rejection::Malformed);
        }

        if self.copy_warning.allows() {
            let addresses = &record.advertisement.addresses;
            tracing::warn!(
                ?addresses,
                "a peer has a newer address record of this key: the clock went back, or a copy runs"
            );
        }
        let advertisement = self.advertisement();
        self.advertise(advertisement, record.sequence);
        Ok(())
    }

    /// Stores the admitted ones of a peer's records. Stops at the first that no correct node sends, so that a hostile
    /// peer can cause few useless signature checks.
    pub(super) fn learn_all(&mut self, records: &[Bytes]) -> Result<(), Rejection> {
        let mut seen = BTreeSet::new();
        for bytes in records {
            let record = AddressRecord::decode(bytes).ok_or(Rejection::Malformed)?;
            let is_repeated = !seen.insert(record.key);
            if is_repeated || self.learn(record) == Err(Rejection::Malformed) {
                return Err(Rejection::Malformed);
            }
        }
        Ok(())
    }

    pub(super) fn remote_peers(&self) -> Vec<RemotePeer> {
        let peer = |AddressRecord { key, advertisement: Advertisement { name, addresses, .. }, .. }: &AddressRecord| {
            RemotePeer { key: *key, name: name.clone(), addresses: addresses.clone() }
        };
        self.book.records().filter(|record| record.key != self.own_key).map(peer).collect()
    }
}
