//! The signing record: the votes of this key, each made durable before its signature exists (S1–S3).
//!
//! The file consists of 4 KiB blocks. Blocks 0 and 1 are two copies of the header. Slot `i` has copies in blocks
//! `2 + i` and `2 + SLOTS + i`, so one torn or corrupt block never destroys both.
//!
//! A slot holds the votes of one turn, a sequence number and a floor. The floor is the highest epoch and view in any
//! slot that has been overwritten or will be overwritten by the next write. Nothing new may be signed at or below the
//! floor, which makes it safe to overwrite old slots.
//!
//! The header holds the [`Binding`]. Once the key is known to have signed elsewhere (S5), the epoch and view of that
//! vote follow it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Deref;
use std::sync::Arc;

use bizra_chain::codec::{Reader, Write};
use bizra_simplex::planted::{Bug, planted};
use bizra_simplex::types::{Digest, Epoch, View};
use bizra_simplex::{Safety, Vote, VoteKind};
use bytes::Bytes;

/// The size of a block, the unit that a disk writes or loses.
pub const BLOCK_BYTES: usize = 4_096;

/// Slots of the ring.
pub const SLOTS: u64 = 256;

/// Blocks of the file: two header copies and two copies of every slot.
pub const FILE_BLOCKS: u64 = HEADER_BLOCKS + 2 * SLOTS;

/// The maximum number of votes in a slot. A turn usually signs only a few.
pub const VOTES_PER_SLOT_MAX: usize = 64;

/// The number of blocks before the first slot.
const HEADER_BLOCKS: u64 = 2;

/// The offsets in a block, which starts with the length of its body.
const CHECKSUM_OFFSET: usize = 2;
const BODY_OFFSET: usize = 6;

const MAGIC: &[u8; 8] = b"BIZRASIG";
const VERSION: u8 = 2;

/// The chain, volume and key that a record belongs to. A record with a different binding cannot be opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Binding {
    /// The chain.
    pub genesis_hash: Digest,
    /// SHA-256 of the volume's identity.
    pub volume: Digest,
    /// The key, as public key bytes.
    pub public_key: [u8; 32],
}

/// One block of the file to be written. Both copies of a slot share the bytes.
pub type BlockWrite = (u64, Arc<[u8; BLOCK_BYTES]>);

/// The reason why a record cannot be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RecordError {
    /// The file has the wrong size.
    #[error("the signing record is {0} blocks long instead of {FILE_BLOCKS}: it was truncated or replaced")]
    Size(u64),
    /// Neither header copy can be read.
    #[error("the header of the signing record is corrupt")]
    Header,
    /// The record belongs to another chain, volume or key.
    #[error("the signing record belongs to another {0}: it was copied here")]
    Foreign(&'static str),
    /// A slot other than the last one written is corrupt in both copies.
    #[error("slot {0} of the signing record is corrupt in both copies: what this key signed is no longer known")]
    Damaged(u64),
    /// More votes in one turn than a slot holds.
    #[error("{0} votes in one turn exceed the capacity of a signing record slot")]
    TooMany(usize),
}

/// An epoch and a view in it, ordered chronologically.
pub type Moment = (Epoch, View);

#[derive(Clone, Copy, Debug)]
struct Header {
    binding: Binding,
    /// When this key signed a vote that the record lacks.
    unrecorded: Option<Moment>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Slot {
    sequence: u64,
    floor: Moment,
    votes: Vec<Vote>,
}

/// The record in memory. Every change returns the blocks to write and sync.
#[derive(Clone, Debug)]
pub struct SigningRecord {
    header: Header,
    slots: BTreeMap<u64, Slot>,
    /// The votes of all slots.
    votes: BTreeSet<Vote>,
    next_sequence: u64,
    floor: Moment,
}

impl SigningRecord {
    /// Returns all blocks of a new record file, in order. Use it only for a key that has never signed.
    pub fn create(binding: &Binding) -> Vec<BlockWrite> {
        let mut blocks = Header { binding: *binding, unrecorded: None }.copies().to_vec();
        let zeros = Arc::new([0; BLOCK_BYTES]);
        blocks.extend((HEADER_BLOCKS..FILE_BLOCKS).map(|index| (index, Arc::clone(&zeros))));
        blocks
    }

    /// Reads a record from all blocks of its file.
    pub fn open(binding: &Binding, blocks: &[impl Deref<Target = [u8; BLOCK_BYTES]>]) -> Result<Self, RecordError> {
        if blocks.len() as u64 != FILE_BLOCKS {
            return Err(RecordError::Size(blocks.len() as u64));
        }

        // The copies differ if a crash interrupted `note_signed_elsewhere`.
        let headers =
            blocks[..HEADER_BLOCKS as usize].iter().filter_map(|block| open_seal(block).and_then(Header::read));
        let header = headers.max_by_key(|header| header.unrecorded).ok_or(RecordError::Header)?;
        header.check_binding(binding)?;

        let slots: BTreeMap<u64, Slot> =
            (0..SLOTS).filter_map(|position| newest_copy(blocks, position)).map(|slot| (slot.sequence, slot)).collect();
        let next_sequence = slots.keys().next_back().map_or(1, |last| last + 1);

        // Every slot written before the last one must exist. The slot that the next write overwrites may be torn,
        // because that write was never acknowledged and the floor covers the votes that it replaced.
        let oldest = next_sequence.saturating_sub(SLOTS).max(1);
        let has_wrapped = next_sequence > SLOTS;
        let first_required = if has_wrapped { oldest + 1 } else { oldest };
        for sequence in first_required..next_sequence {
            if !slots.contains_key(&sequence) {
                return Err(RecordError::Damaged(sequence % SLOTS));
            }
        }
        if slots.is_empty() && !only_first_slot_torn(blocks) {
            return Err(RecordError::Damaged(0));
        }

        let floor = slots.values().map(|slot| slot.floor).max().unwrap_or_default();
        let votes = slots.values().flat_map(|slot| slot.votes.iter().copied()).collect();
        Ok(Self { header, slots, votes, next_sequence, floor })
    }

    /// Reserves votes that are about to be signed. Returns the blocks to write and sync before signing. Votes that are
    /// already recorded need no block.
    pub fn reserve(&mut self, votes: &[Vote]) -> Result<Vec<BlockWrite>, RecordError> {
        let mut new: Vec<Vote> = votes.iter().filter(|vote| !self.contains(vote)).copied().collect();
        new.sort_unstable();
        new.dedup();

        if new.is_empty() {
            return Ok(Vec::new());
        }
        if new.len() > VOTES_PER_SLOT_MAX {
            return Err(RecordError::TooMany(new.len()));
        }
        Ok(self.append(new))
    }

    fn append(&mut self, new: Vec<Vote>) -> Vec<BlockWrite> {
        let sequence = self.next_sequence;
        self.next_sequence += 1;

        let overwritten = self.slots.remove(&sequence.saturating_sub(SLOTS));
        for vote in overwritten.map_or_default(|slot| slot.votes) {
            self.votes.remove(&vote);
        }
        self.votes.extend(&new);

        // Raise the floor now to cover the slot that the next write will overwrite.
        let overwritten_next = self.slots.get(&(sequence + 1).saturating_sub(SLOTS));
        if let Some(highest) = overwritten_next.and_then(|slot| slot.votes.iter().map(moment).max()) {
            self.floor = if planted(Bug::NoFloor) { self.floor } else { self.floor.max(highest) };
        }

        let slot = Slot { sequence, floor: self.floor, votes: new };
        let block = seal(&encode_slot(&slot));
        self.slots.insert(sequence, slot);

        let [first, second] = slot_blocks(sequence % SLOTS);
        vec![(first, block.clone()), (second, block)]
    }

    /// Raises the floor with a slot that has no votes, and returns the blocks to write and sync. Nothing new is ever
    /// signed at or below `to` again.
    pub fn raise_floor(&mut self, to: Moment) -> Vec<BlockWrite> {
        self.floor = self.floor.max(to);
        self.append(Vec::new())
    }

    /// Returns true if exactly this vote is recorded.
    pub fn contains(&self, vote: &Vote) -> bool {
        self.votes.contains(vote)
    }

    /// Returns true if this key cannot have signed the vote on this volume. Every vote is recorded before it is signed
    /// (S2), and stays recorded until the floor covers it.
    pub fn lacks(&self, vote: &Vote) -> bool {
        moment(vote) > self.floor && !self.contains(vote)
    }

    /// Notes that this key has signed a vote that the record lacks (S5). Returns both copies of the header. Write and
    /// sync one after the other, so that a power failure cannot tear both.
    pub fn note_signed_elsewhere(&mut self, vote: &Vote) -> [BlockWrite; 2] {
        self.header.unrecorded = self.header.unrecorded.max(Some(moment(vote)));
        self.header.copies()
    }

    /// Returns when this key has signed elsewhere, unless a chain restart has since raised the floor above that vote.
    pub fn signed_elsewhere(&self) -> Option<Moment> {
        self.header.unrecorded.filter(|moment| *moment > self.floor)
    }

    /// Returns all recorded votes.
    pub fn votes(&self) -> impl Iterator<Item = &Vote> {
        self.votes.iter()
    }

    /// Returns the highest epoch and view in which the key is known to have voted, or the floor if that is higher.
    pub fn latest(&self) -> Moment {
        let latest_vote = self.votes.last().map(moment).max(self.header.unrecorded);
        latest_vote.unwrap_or_default().max(self.floor)
    }

    /// Returns the epoch and view at or below which nothing new is signed.
    pub fn floor(&self) -> Moment {
        self.floor
    }

    /// Returns true if a vote of this epoch is recorded.
    pub fn knows(&self, epoch: Epoch) -> bool {
        self.votes.iter().any(|vote| vote.epoch == epoch)
    }

    /// Returns the state that keeps the core from conflicting with the record in this epoch.
    pub fn safety(&self, epoch: Epoch) -> Safety {
        let (floor_epoch, floor_view) = self.floor;
        let floor = match floor_epoch.cmp(&epoch) {
            std::cmp::Ordering::Less => View(0),
            std::cmp::Ordering::Equal => floor_view,
            // The epoch's slots are overwritten, so nothing new may be signed in it.
            std::cmp::Ordering::Greater => View(u64::MAX),
        };

        let votes = self.votes.iter().filter(|vote| vote.epoch == epoch && !is_planted_loss(vote.kind));
        Safety::restore(floor, votes.copied())
    }
}

/// The hook for injected bugs that forget one kind of vote. It is always false in shipped binaries.
fn is_planted_loss(kind: VoteKind) -> bool {
    match kind {
        VoteKind::Propose => planted(Bug::ProposalForgotten),
        VoteKind::Notarize => planted(Bug::NotarizeForgotten),
        VoteKind::Nullify => planted(Bug::NullifyForgotten),
        VoteKind::Finalize => planted(Bug::FinalizeForgotten),
    }
}

/// Returns the blocks that hold the two copies of the slot at a position of the ring.
fn slot_blocks(position: u64) -> [u64; 2] {
    [HEADER_BLOCKS + position, HEADER_BLOCKS + SLOTS + position]
}

/// Returns the newest intact copy of the slot at a position of the ring.
fn newest_copy(blocks: &[impl Deref<Target = [u8; BLOCK_BYTES]>], position: u64) -> Option<Slot> {
    let copies = if planted(Bug::OneCopyRead) { 1 } else { 2 };
    slot_blocks(position)
        .into_iter()
        .take(copies)
        .filter_map(|index| open_seal(&blocks[index as usize]).and_then(read_slot))
        .filter(|slot| slot.sequence % SLOTS == position)
        .max_by_key(|slot| slot.sequence)
}

fn moment(vote: &Vote) -> Moment {
    (vote.epoch, vote.view)
}

/// Returns true if all slot blocks are zero, except possibly the two copies of the first write, which may be torn.
fn only_first_slot_torn(blocks: &[impl Deref<Target = [u8; BLOCK_BYTES]>]) -> bool {
    let first_write = slot_blocks(1);
    (HEADER_BLOCKS..FILE_BLOCKS)
        .filter(|index| !first_write.contains(index))
        .all(|index| blocks[index as usize].iter().all(|byte| *byte == 0))
}

impl Header {
    fn check_binding(&self, expected: &Binding) -> Result<(), RecordError> {
        if self.binding.genesis_hash != expected.genesis_hash {
            return Err(RecordError::Foreign("chain"));
        }
        if self.binding.volume != expected.volume {
            return Err(RecordError::Foreign("volume"));
        }
        if self.binding.public_key != expected.public_key {
            return Err(RecordError::Foreign("key"));
        }
        Ok(())
    }

    fn copies(&self) -> [BlockWrite; 2] {
        let Binding { genesis_hash, volume, public_key } = self.binding;
        let mut body = [&MAGIC[..], &[VERSION], &genesis_hash.0, &volume.0, &public_key].concat();
        if let Some((epoch, view)) = self.unrecorded {
            body.extend_from_slice(&epoch.0.to_be_bytes());
            body.extend_from_slice(&view.0.to_be_bytes());
        }

        let block = seal(&body);
        [(0, block.clone()), (1, block)]
    }

    fn read(body: &[u8]) -> Option<Self> {
        let rest = body.strip_prefix(MAGIC)?.strip_prefix(&[VERSION])?;
        let mut reader = Reader::new(Bytes::copy_from_slice(rest));
        let binding = Binding {
            genesis_hash: reader.digest().ok()?,
            volume: reader.digest().ok()?,
            public_key: reader.digest().ok()?.0,
        };
        Some(Self { binding, unrecorded: read_moment(&mut reader) })
    }
}

fn read_moment(reader: &mut Reader) -> Option<Moment> {
    Some((Epoch(reader.u64().ok()?), View(reader.u64().ok()?)))
}

fn encode_slot(slot: &Slot) -> Vec<u8> {
    let (floor_epoch, floor_view) = slot.floor;

    let mut body = Vec::with_capacity(32 + 49 * slot.votes.len());
    body.extend_from_slice(&slot.sequence.to_be_bytes());
    body.extend_from_slice(&floor_epoch.0.to_be_bytes());
    body.extend_from_slice(&floor_view.0.to_be_bytes());
    body.push(slot.votes.len() as u8);
    for vote in &slot.votes {
        body.put_vote(vote);
    }
    body
}

fn read_slot(body: &[u8]) -> Option<Slot> {
    let mut reader = Reader::new(Bytes::copy_from_slice(body));
    let sequence = reader.u64().ok()?;
    let floor = read_moment(&mut reader)?;
    let count = reader.u8().ok()?;
    let votes = (0..count).map(|_| reader.vote().ok()).collect::<Option<_>>()?;
    reader.end().ok()?;
    (sequence > 0).then_some(Slot { sequence, floor, votes })
}

/// Builds a block from the length, the checksum, the body and zero padding.
fn seal(body: &[u8]) -> Arc<[u8; BLOCK_BYTES]> {
    let mut block = [0; BLOCK_BYTES];
    block[..CHECKSUM_OFFSET].copy_from_slice(&(body.len() as u16).to_be_bytes());
    block[CHECKSUM_OFFSET..BODY_OFFSET].copy_from_slice(&crc32fast::hash(body).to_be_bytes());
    block[BODY_OFFSET..BODY_OFFSET + body.len()].copy_from_slice(body);
    Arc::new(block)
}

fn open_seal(block: &[u8; BLOCK_BYTES]) -> Option<&[u8]> {
    let length = usize::from(u16::from_be_bytes([block[0], block[1]]));
    let checksum = u32::from_be_bytes([block[2], block[3], block[4], block[5]]);
    let (body, padding) = block[BODY_OFFSET..].split_at_checked(length)?;
    if body.is_empty() {
        return None;
    }

    let is_intact = checksum == crc32fast::hash(body) && padding.iter().all(|byte| *byte == 0);
    (is_intact || planted(Bug::ChecksumIgnored)).then_some(body)
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use bizra_simplex::VoteKind;
    use proptest::prelude::*;

    const BINDING: Binding = Binding { genesis_hash: Digest([1; 32]), volume: Digest([2; 32]), public_key: [3; 32] };

    fn fresh() -> Vec<Box<[u8; BLOCK_BYTES]>> {
        SigningRecord::create(&BINDING).into_iter().map(|(_, block)| Box::new(*block)).collect()
    }

    fn vote(view: u64) -> Vote {
        Vote { epoch: Epoch(0), view: View(view), kind: VoteKind::Notarize, digest: Digest([view as u8; 32]) }
    }

    /// Another vote in the same view.
    fn rival(view: u64) -> Vote {
        let mut digest = [0xab; 32];
        digest[0] = 0xcd;
        Vote { digest: Digest(digest), ..vote(view) }
    }

    fn write(file: &mut [Box<[u8; BLOCK_BYTES]>], writes: Vec<BlockWrite>) {
        for (index, block) in writes {
            *file[index as usize] = *block;
        }
    }

    #[test]
    fn a_record_never_lacks_a_vote_that_it_reserved() {
        let mut file = fresh();
        let mut record = SigningRecord::open(&BINDING, &file).unwrap();
        let last = 2 * SLOTS + 7;
        for view in 1..=last {
            write(&mut file, record.reserve(&[vote(view)]).unwrap());
            assert!((1..=view).all(|earlier| !record.lacks(&vote(earlier))), "after view {view}");
        }

        // A power failure destroys both copies of the slot that the next write overwrites.
        let next = (last + 1) % SLOTS;
        for index in [2 + next, 2 + SLOTS + next] {
            file[index as usize].fill(0x5a);
        }
        let again = SigningRecord::open(&BINDING, &file).unwrap();
        assert!((1..=last).all(|view| !again.lacks(&vote(view))));
        assert!(again.lacks(&vote(last + 1)) && again.lacks(&rival(last)));
    }

    #[test]
    fn a_vote_signed_elsewhere_is_remembered_until_a_chain_restart() {
        for copy in 0..2 {
            let mut file = fresh();
            let mut record = SigningRecord::open(&BINDING, &file).unwrap();
            write(&mut file, vec![record.note_signed_elsewhere(&vote(9))[copy].clone()]);

            let mut again = SigningRecord::open(&BINDING, &file).unwrap();
            assert_eq!(again.signed_elsewhere(), Some((Epoch(0), View(9))), "copy {copy}");
            assert_eq!(again.latest(), (Epoch(0), View(9)));

            write(&mut file, again.raise_floor((Epoch(3), View(0))));
            assert_eq!(SigningRecord::open(&BINDING, &file).unwrap().signed_elsewhere(), None);
        }
    }

    #[test]
    fn reserved_votes_survive_a_restart() {
        let mut file = fresh();
        let mut record = SigningRecord::open(&BINDING, &file).unwrap();
        for view in 1..=3 {
            let writes = record.reserve(&[vote(view)]).unwrap();
            write(&mut file, writes);
        }
        let again = SigningRecord::open(&BINDING, &file).unwrap();
        assert!((1..=3).all(|view| again.contains(&vote(view))));
        assert!(again.votes().copied().eq((1..=3).map(vote)));
        assert_eq!(again.latest(), (Epoch(0), View(3)));
        assert!(!again.safety(Epoch(0)).may_sign(&rival(3)));
        assert!(again.safety(Epoch(0)).may_sign(&vote(4)));
    }

    #[test]
    fn the_floor_covers_every_forgotten_slot() {
        let mut file = fresh();
        let mut record = SigningRecord::open(&BINDING, &file).unwrap();
        for view in 1..=SLOTS + 50 {
            let writes = record.reserve(&[vote(view)]).unwrap();
            write(&mut file, writes);
            let again = SigningRecord::open(&BINDING, &file).unwrap();
            let safety = again.safety(Epoch(0));
            for old in view.saturating_sub(SLOTS + 5).max(1)..=view {
                assert!(!safety.may_sign(&rival(old)), "view {old} after {view}");
            }
        }
    }

    #[test]
    fn a_torn_last_write_is_ignored_and_safe() {
        let mut file = fresh();
        let mut record = SigningRecord::open(&BINDING, &file).unwrap();
        for view in 1..=SLOTS + 3 {
            let writes = record.reserve(&[vote(view)]).unwrap();
            write(&mut file, writes);
        }
        let torn = record.reserve(&[vote(SLOTS + 4)]).unwrap();
        for (index, block) in torn {
            *file[index as usize] = *block;
            file[index as usize][20] ^= 0xff;
        }
        let again = SigningRecord::open(&BINDING, &file).unwrap();
        assert_eq!(again.latest(), (Epoch(0), View(SLOTS + 3)));
        assert!(!again.safety(Epoch(0)).may_sign(&rival(5)));
    }

    #[test]
    fn an_epoch_begins_with_view_1_and_leaves_the_one_before_closed() {
        let mut file = fresh();
        let mut record = SigningRecord::open(&BINDING, &file).unwrap();
        for view in 1..=SLOTS {
            let writes = record.reserve(&[vote(view)]).unwrap();
            write(&mut file, writes);
        }
        assert!(record.knows(Epoch(0)) && !record.knows(Epoch(1)));
        let next = |view| Vote { epoch: Epoch(1), ..vote(view) };
        for view in 1..=SLOTS {
            assert!(record.safety(Epoch(1)).may_sign(&next(view)), "view {view}");
            let writes = record.reserve(&[next(view)]).unwrap();
            write(&mut file, writes);
        }
        let again = SigningRecord::open(&BINDING, &file).unwrap();
        assert_eq!(again.floor(), (Epoch(1), View(1)));
        assert!(again.knows(Epoch(1)) && !again.knows(Epoch(0)));
        assert!(!again.safety(Epoch(0)).may_sign(&rival(SLOTS)));
        assert!(!again.safety(Epoch(0)).may_sign(&vote(SLOTS + 1)));
        assert!(!again.safety(Epoch(1)).may_sign(&Vote { epoch: Epoch(1), ..rival(3) }));
        assert!(again.safety(Epoch(1)).may_sign(&next(SLOTS + 1)));
        assert!(again.safety(Epoch(2)).may_sign(&Vote { epoch: Epoch(2), ..vote(1) }));
    }

    #[test]
    fn a_raised_floor_permanently_forbids_only_the_views_up_to_it() {
        for voted in [0, 3, SLOTS + 7] {
            let mut file = fresh();
            let mut record = SigningRecord::open(&BINDING, &file).unwrap();
            for view in 1..=voted {
                let writes = record.reserve(&[vote(view)]).unwrap();
                write(&mut file, writes);
            }
            write(&mut file, record.raise_floor((Epoch(3), View(0))));
            let mut again = SigningRecord::open(&BINDING, &file).unwrap();
            assert_eq!(again.floor(), (Epoch(3), View(0)));
            let next = |view| Vote { epoch: Epoch(3), ..vote(view) };
            for view in 1..=2 * SLOTS {
                assert!(
                    !again.safety(Epoch(0)).may_sign(&vote(voted + view)) && !again.safety(Epoch(2)).may_sign(&vote(1))
                );
                assert!(again.safety(Epoch(3)).may_sign(&next(view)), "view {view}");
                let writes = again.reserve(&[next(view)]).unwrap();
                write(&mut file, writes);
                again = SigningRecord::open(&BINDING, &file).unwrap();
                assert!(again.floor() >= (Epoch(3), View(0)));
            }
        }
    }

    #[test]
    fn one_corrupt_copy_is_tolerated_and_two_are_rejected() {
        let mut file = fresh();
        let mut record = SigningRecord::open(&BINDING, &file).unwrap();
        for view in 1..=10 {
            let writes = record.reserve(&[vote(view)]).unwrap();
            write(&mut file, writes);
        }
        file[2 + 4][100] ^= 1;
        assert!(SigningRecord::open(&BINDING, &file).unwrap().contains(&vote(4)));
        file[(2 + SLOTS + 4) as usize][100] ^= 1;
        assert_eq!(SigningRecord::open(&BINDING, &file).unwrap_err(), RecordError::Damaged(4));
        file[2 + 4][100] ^= 1;
        assert!(SigningRecord::open(&BINDING, &file).unwrap().contains(&vote(4)));
    }

    #[test]
    fn an_empty_record_tolerates_only_a_torn_first_write() {
        let torn = SigningRecord::open(&BINDING, &fresh()).unwrap().reserve(&[vote(1)]).unwrap();
        for copies in [&torn[..1], &torn[1..], &torn[..]] {
            let mut file = fresh();
            for (index, block) in copies {
                *file[*index as usize] = **block;
                file[*index as usize][20] ^= 0xff;
            }
            assert!(SigningRecord::open(&BINDING, &file).unwrap().safety(Epoch(0)).may_sign(&rival(1)));
        }
        for index in (2..FILE_BLOCKS).filter(|index| torn.iter().all(|(written, _)| written != index)) {
            let mut file = fresh();
            file[index as usize][20] ^= 0xff;
            assert_eq!(SigningRecord::open(&BINDING, &file).unwrap_err(), RecordError::Damaged(0), "block {index}");
        }
    }

    #[test]
    fn no_write_has_the_number_0() {
        let mut file = fresh();
        let slot = seal(&encode_slot(&Slot { sequence: 0, floor: Moment::default(), votes: vec![vote(1)] }));
        write(&mut file, vec![(2, slot.clone()), (2 + SLOTS, slot)]);
        assert_eq!(SigningRecord::open(&BINDING, &file).unwrap_err(), RecordError::Damaged(0));
    }

    #[test]
    fn the_first_slot_is_required_until_the_ring_is_full() {
        let mut file = fresh();
        let mut record = SigningRecord::open(&BINDING, &file).unwrap();
        for view in 1..SLOTS {
            let writes = record.reserve(&[vote(view)]).unwrap();
            write(&mut file, writes);
        }
        for copy in [2 + 1, 2 + SLOTS + 1] {
            file[copy as usize][100] ^= 1;
        }
        assert_eq!(SigningRecord::open(&BINDING, &file).unwrap_err(), RecordError::Damaged(1));
    }

    #[test]
    fn a_slot_holds_64_votes_and_the_file_514_blocks() {
        let mut file = fresh();
        assert_eq!(file.len(), 514);
        let mut record = SigningRecord::open(&BINDING, &file).unwrap();
        let votes: Vec<Vote> = (1..=66).map(vote).collect();
        for count in [65, 66] {
            assert_eq!(record.reserve(&votes[..count]).unwrap_err(), RecordError::TooMany(count));
        }
        let writes = record.reserve(&votes[..64]).unwrap();
        write(&mut file, writes);
        let again = SigningRecord::open(&BINDING, &file).unwrap();
        assert!(votes[..64].iter().all(|vote| again.contains(vote)));
    }

    #[test]
    fn a_record_with_another_binding_is_rejected() {
        let file = fresh();
        for (binding, what) in [
            (Binding { genesis_hash: Digest([9; 32]), ..BINDING }, "chain"),
            (Binding { volume: Digest([9; 32]), ..BINDING }, "volume"),
            (Binding { public_key: [9; 32], ..BINDING }, "key"),
        ] {
            assert_eq!(SigningRecord::open(&binding, &file).unwrap_err(), RecordError::Foreign(what));
        }
        assert_eq!(SigningRecord::open(&BINDING, &file[1..]).unwrap_err(), RecordError::Size(FILE_BLOCKS - 1));
    }

    proptest! {
        #[test]
        fn a_flipped_byte_never_forgets_a_vote(turns in 1_u64..20, at in any::<prop::sample::Index>(), flip in 1_u8..) {
            let mut file = fresh();
            let mut record = SigningRecord::open(&BINDING, &file).unwrap();
            for view in 1..=turns {
                let writes = record.reserve(&[vote(view)]).unwrap();
                write(&mut file, writes);
            }
            let at = at.index(file.len() * BLOCK_BYTES);
            file[at / BLOCK_BYTES][at % BLOCK_BYTES] ^= flip;
            if let Ok(again) = SigningRecord::open(&BINDING, &file) {
                prop_assert!((1..=turns).all(|view| again.contains(&vote(view))));
            }
        }
    }
}
