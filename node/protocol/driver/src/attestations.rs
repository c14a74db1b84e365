//! Collects a quorum of attestations for each block with receipts (H5).
//!
//! A validator signs the result of its own execution, and sends that to the other validators. A node checks attestations
//! against its own result, so they wait until it has executed the block. With its first quorum, it reports the result and
//! passes the quorum on to its peers that are not validators. Nothing is repeated or stored: if attestations are lost, a
//! header proves the block a little later.

use std::collections::{BTreeMap, BTreeSet};

use bizra_chain::{Attested, BlockResult, Signatures};
use bizra_simplex::Rules;
use bizra_simplex::block::CHECKPOINT_INTERVAL;
use bizra_simplex::types::{Height, Signature, ValidatorIndex};

use crate::driver::{Destination, Driver, Fence, NodeIndex};
use crate::ports::{Disk, Keys};
use crate::roster::Roster;
use crate::wire::PeerMessage;

/// How far above its last finalized block a node keeps attestations.
const AHEAD_BLOCKS_MAX: u64 = CHECKPOINT_INTERVAL;

/// The attestations of one block.
#[derive(Default)]
pub(crate) struct Collection {
    /// This node's own result.
    result: Option<BlockResult>,
    /// Each peer may send one message.
    heard: BTreeSet<NodeIndex>,
    unchecked: Vec<Signatures>,
    valid: BTreeMap<ValidatorIndex, Signature>,
    is_complete: bool,
}

impl Collection {
    /// Checks the waiting attestations until they are a quorum. Returns true if they have become one.
    fn check(&mut self, message: &[u8], roster: &Roster, keys: &impl Keys) -> bool {
        for signatures in std::mem::take(&mut self.unchecked) {
            for (signer, signature) in signatures {
                if self.has_quorum(roster) || self.valid.contains_key(&signer) {
                    continue;
                }
                // Dropping the rest limits the work that one peer can waste. Its execution may merely have diverged.
                if !roster.key(signer).is_some_and(|key| keys.verify(&[(key, message.to_vec(), signature)])) {
                    break;
                }
                self.valid.insert(signer, signature);
            }
        }

        self.is_complete = self.has_quorum(roster);
        self.is_complete
    }

    fn has_quorum(&self, roster: &Roster) -> bool {
        let powers = self.valid.keys().filter_map(|signer| roster.set.power(*signer));
        roster.set.thresholds().is_quorum(powers.map(|power| u128::from(power.0)).sum::<u128>())
    }
}

impl<D: Disk, K: Keys> Driver<D, K> {
    /// Handles the result of this node's execution of a block with receipts.
    pub(crate) fn attest(&mut self, result: BlockResult) {
        if !self.is_attestable(result.height) {
            return;
        }
        let Some(roster) = self.rosters.get(&result.epoch) else { return };
        if Rules::of(roster.version).legacy.lacks_attestations {
            return;
        }

        let collection = self.attestations.entry(result.height).or_default();
        collection.result = Some(result);

        // An attestation is no vote: every execution of a finalized block has the same result, so it cannot conflict.
        if let Some(me) = roster.me.filter(|_| self.settings.fence == Fence::Open) {
            let signature = self.keys.sign(&self.settings.attested_bytes(&result));
            collection.valid.insert(me, signature);
            for node in roster.other_nodes() {
                self.turn.send(Destination::One(node), PeerMessage::Attestations(result.height, vec![(me, signature)]));
            }
        }
        self.complete_attestations(result.height);
    }

    pub(crate) fn receive_attestations(&mut self, from: NodeIndex, height: Height, signatures: Signatures) {
        if !self.is_attestable(height) {
            return;
        }

        let collection = self.attestations.entry(height).or_default();
        if !collection.is_complete && collection.heard.insert(from) {
            collection.unchecked.push(signatures);
            self.complete_attestations(height);
        }
    }

    /// Forgets the blocks that a finalized header covers. Returns true if this height is a later one, and not far ahead.
    fn is_attestable(&mut self, height: Height) -> bool {
        let last = &self.core.anchor().block;
        let covered = last.checkpoint.height;
        self.attestations.retain(|height, _| *height > covered);
        height > covered && height.0 <= last.height.0 + AHEAD_BLOCKS_MAX
    }

    /// Reports and forwards a block's attestations if they have become a quorum.
    fn complete_attestations(&mut self, height: Height) {
        let Some(collection) = self.attestations.get_mut(&height) else { return };
        let Some(result) = collection.result else { return };
        let Some(roster) = self.rosters.get(&result.epoch) else { return };
        if !collection.check(&self.settings.attested_bytes(&result), roster, &self.keys) {
            return;
        }

        let signatures: Signatures = std::mem::take(&mut collection.valid).into_iter().collect();
        for (node, _) in self.catch_up.heights(self.now) {
            let needs_quorum = roster.validator(node).is_none() && !collection.heard.contains(&node);
            if needs_quorum && !self.catch_up.is_lagging(node) {
                self.turn.send(Destination::One(node), PeerMessage::Attestations(height, signatures.clone()));
            }
        }
        self.turn.report_attested(Attested { result, signatures });
    }
}
