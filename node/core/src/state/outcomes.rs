//! The receipts of the blocks that no finalized header covers yet, and their attestations (H5).
//!
//! The executor adds each block, and consensus adds its quorum. Queries read both, and share one Merkle tree for each
//! block, because all its payers ask at about the same time.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use bizra_chain::Attested;
use bizra_ledger::merkle::{self, Tree};
use bizra_ledger::{BlockOutcome, Receipt};
use bizra_simplex::types::{Digest, Height};
use tokio::sync::watch;

/// A block's receipts, with their tree once a query has needed it.
pub struct OutcomeTree {
    receipts: Arc<Vec<Receipt>>,
    tree: OnceLock<Tree>,
}

impl OutcomeTree {
    /// Takes all receipts of a block, in order.
    pub fn new(receipts: Arc<Vec<Receipt>>) -> Self {
        Self { receipts, tree: OnceLock::new() }
    }

    /// Returns the receipt with this index, and its path to the block's outcomes root.
    pub fn proven(&self, index: usize) -> Option<(Receipt, Vec<Digest>)> {
        let leaves = || self.receipts.iter().map(|receipt| merkle::leaf(&receipt.encode())).collect();
        let tree = self.tree.get_or_init(|| Tree::new(leaves()));
        self.receipts.get(index).copied().zip(tree.path(index))
    }
}

/// A block that a quorum has attested.
pub struct AttestedBlock {
    /// Its receipts.
    pub outcomes: Arc<OutcomeTree>,
    /// The quorum.
    pub attested: Attested,
}

#[derive(Default)]
struct Window {
    /// A finalized header covers the blocks up to this height.
    covered: Height,
    outcomes: BTreeMap<Height, Arc<OutcomeTree>>,
    attested: BTreeMap<Height, Attested>,
}

/// The latest blocks with receipts. Clones share them.
#[derive(Clone, Default)]
pub struct RecentOutcomes(watch::Sender<Window>);

impl RecentOutcomes {
    /// Adds an executed block, and forgets those up to the checkpoint that its header names.
    pub fn add(&self, outcome: &BlockOutcome, covered: Height) {
        self.0.send_if_modified(|window| {
            if !outcome.receipts.is_empty() {
                window.outcomes.insert(outcome.height, Arc::new(OutcomeTree::new(Arc::clone(&outcome.receipts))));
            }
            window.outcomes.retain(|height, _| *height > covered);
            window.attested.retain(|height, _| *height > covered);
            std::mem::replace(&mut window.covered, covered) != covered
        });
    }

    /// Adds the attestations of a block.
    pub fn attest(&self, attested: Attested) {
        self.0.send_modify(|window| drop(window.attested.insert(attested.result.height, attested)));
    }

    /// Waits until a quorum has attested the block. Returns `None` once a header covers it instead.
    pub async fn wait_for(&self, height: Height) -> Option<AttestedBlock> {
        let mut changes = self.0.subscribe();
        let is_proven = |window: &Window| height <= window.covered || window.attested.contains_key(&height);
        let window = changes.wait_for(is_proven).await.ok()?;

        let outcomes = Arc::clone(window.outcomes.get(&height)?);
        Some(AttestedBlock { outcomes, attested: window.attested.get(&height)?.clone() })
    }
}
