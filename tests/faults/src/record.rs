//! Reads the signing record from disk without using the node's code, so that the oracle does not share its bugs.
//!
//! The file consists of 4 KiB blocks: two copies of a header, then two copies of 256 slots. A block holds a length (2
//! bytes), a CRC-32 (4), the body and zero padding. A slot's body holds a sequence number (8), the floor (epoch 8, view
//! 8), a count (1) and votes. Each vote has 49 bytes: epoch, view, kind and digest.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::{Context as _, Result};

const BLOCK: usize = 4_096;
const SLOTS: usize = 256;
const VOTE: usize = 49;

/// Epoch and view.
pub(crate) type Moment = (u64, u64);

/// A vote without its signature: epoch, view, kind, digest.
pub(crate) type PlainVote = (u64, u64, u8, [u8; 32]);

/// The contents of a signing record.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct RecordContents {
    pub(crate) votes: BTreeSet<PlainVote>,
    /// The node signs no new vote at or below this epoch and view.
    pub(crate) floor: Moment,
}

impl RecordContents {
    /// Reads both copies of every slot. Corrupt copies are skipped, as a node may do.
    pub(crate) fn read(path: &Path) -> Result<Self> {
        let bytes = std::fs::read(path).with_context(|| path.display().to_string())?;
        Ok(Self::parse(&bytes))
    }

    pub(crate) fn parse(bytes: &[u8]) -> Self {
        let mut record_contents = Self::default();
        for position in 0..SLOTS {
            let copies = [2 + position, 2 + SLOTS + position];
            let bodies = copies.iter().filter_map(|block| body(bytes.get(block * BLOCK..(block + 1) * BLOCK)?));
            if let Some(newest) = bodies.filter(|body| body.len() >= 25).max_by_key(|body| number(&body[..8])) {
                let floor = (number(&newest[8..16]), number(&newest[16..24]));
                record_contents.floor = record_contents.floor.max(floor);
                for vote in newest[25..].as_chunks::<VOTE>().0.iter().take(usize::from(newest[24])) {
                    let mut digest = [0; 32];
                    digest.copy_from_slice(&vote[17..49]);
                    record_contents.votes.insert((number(&vote[..8]), number(&vote[8..16]), vote[16], digest));
                }
            }
        }
        record_contents
    }

    /// Whether the vote is recorded, or so old that its view is closed.
    pub(crate) fn covers(&self, vote: &PlainVote) -> bool {
        self.votes.contains(vote) || (vote.0, vote.1) <= self.floor
    }
}

fn body(block: &[u8]) -> Option<&[u8]> {
    let length = usize::from(u16::from_be_bytes([block[0], block[1]]));
    let body = block.get(6..6 + length)?;
    let checksum = u32::from_be_bytes([block[2], block[3], block[4], block[5]]);
    (length > 0 && checksum == crc32fast::hash(body)).then_some(body)
}

fn number(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0, |number, byte| number << 8 | u64::from(*byte))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use bizra_driver::signing_record::{Binding, SigningRecord};
    use bizra_simplex::types::{Digest, Epoch, View};
    use bizra_simplex::{Vote, VoteKind};

    use super::*;

    #[test]
    fn it_reads_what_the_node_writes_and_sees_a_lost_vote() {
        let binding = Binding { genesis_hash: Digest([1; 32]), volume: Digest([2; 32]), public_key: [3; 32] };
        let blocks: Vec<_> = SigningRecord::create(&binding).into_iter().map(|(_, block)| block).collect();
        let mut file: Vec<u8> = blocks.iter().flat_map(|block| block.iter().copied()).collect();
        let mut record = SigningRecord::open(&binding, &blocks).unwrap();
        for view in 1..=300 {
            let vote =
                Vote { epoch: Epoch(2), view: View(view), kind: VoteKind::Notarize, digest: Digest([view as u8; 32]) };
            for (block, content) in record.reserve(&[vote]).unwrap() {
                let at = block as usize * BLOCK;
                file[at..at + BLOCK].copy_from_slice(&content[..]);
            }
        }
        let plain = |view: u64| (2, view, 2, [view as u8; 32]);
        let record_contents = RecordContents::parse(&file);
        assert!((1..=300).all(|view| record_contents.covers(&plain(view))));
        assert!(!record_contents.covers(&(2, 300, 2, [0; 32])));
        // The last vote, 300, lies in slot 44.
        for copy in [2 + 44, 2 + SLOTS + 44] {
            file[copy * BLOCK + 30] ^= 1;
        }
        assert!(!RecordContents::parse(&file).covers(&plain(300)));
    }
}
