//! Finalised blocks as `Events/Blocks` sends them: made by nodes, put together and checked by readers.
//!
//! A reader begins at a block whose digest, or whose parent's, it knows. From there every byte is checked but the record: blocks name their
//! parents and the digests of their batches. Who made the blocks final is for the light client to check.

use bizra_driver::Batch;
use bizra_driver::codec::{DecodeError, Reader, Write as _};
use bizra_proto::v1;
use bizra_proto::v1::block_part::Part;
use bizra_simplex::Block;
use bizra_simplex::types::{Digest, Height};
use bytes::Bytes;

use super::event::Event;
use super::record::BlockRecord;
use super::synthesis::{BlockEvents, SynthesisError};

const VERSION: u8 = 1;

/// The first part of a block. `record` is the encoded [`BlockRecord`], `view` that of the certificate.
pub fn head_message(block: &Block, view: u64, record: Vec<u8>, finalized_height: u64) -> v1::BlockPart {
    let mut header = vec![VERSION];
    header.put_block(block);
    v1::BlockPart { part: Some(Part::Head(v1::BlockHead { header, view, record, finalized_height })) }
}

/// The part that follows: a batch.
pub fn batch_message(batch: &Batch) -> v1::BlockPart {
    let mut bytes = Vec::with_capacity(batch.payload.len() + 128);
    bytes.push(VERSION);
    bytes.put_batch(batch);
    v1::BlockPart { part: Some(Part::Batch(bytes)) }
}

/// A finalised block with everything that belongs to it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WholeBlock {
    /// The block.
    pub block: Block,
    /// Its digest.
    pub hash: Digest,
    /// View of the certificate that finalised it or one above it.
    pub view: u64,
    /// What block and batches do not say of its events.
    pub record: BlockRecord,
    /// The batches that it orders, in its order.
    pub batches: Vec<Batch>,
    /// The last finalised height when it was sent.
    pub finalized_height: u64,
}

impl WholeBlock {
    /// Its events.
    pub fn events(&self) -> Result<Vec<Event>, SynthesisError> {
        let mut parts = BlockEvents::new(self.block.clone(), self.hash, self.record.clone());
        let mut events = Vec::new();
        let payload = |digest: &Digest| {
            let place = self.block.batches.iter().position(|ordered| ordered == digest);
            Ok(place.and_then(|place| self.batches.get(place)).map(|batch| batch.payload.clone()))
        };
        while let Some(part) = parts.part(payload)? {
            events.extend(part);
        }
        Ok(events)
    }
}

/// What was sent is no block of this chain.
#[derive(Debug, thiserror::Error)]
pub enum PartError {
    /// It does not decode.
    #[error("the node sent a part of block {0} that cannot be decoded: {1}")]
    Malformed(u64, DecodeError),
    /// The record of events does not decode: of a later version, perhaps.
    #[error("the event record of block {0} cannot be decoded; a newer node may have written it")]
    Record(u64),
    /// Another block or batch was due.
    #[error("the node sent an unexpected message instead of the next part of block {0}")]
    OutOfTurn(u64),
    /// The block's parent is another one: the chain was restarted by the validators' owners, or it is not this chain.
    #[error("block {height} has parent {found}, but the previously read block is {wanted}")]
    OtherChain {
        /// Its height.
        height: u64,
        /// The parent that it names.
        found: Digest,
        /// What was read before.
        wanted: Digest,
    },
}

/// Puts blocks together from their parts, and checks them.
#[derive(Debug)]
pub struct Assembler {
    genesis_hash: Digest,
    /// The block before: its height, and its digest if that is known.
    last: (u64, Option<Digest>),
    open: Option<WholeBlock>,
}

impl Assembler {
    /// For what comes after a height; `parent` is the digest of the block there, if the reader knows it.
    pub fn new(genesis_hash: Digest, height: u64, parent: Option<Digest>) -> Self {
        Self { genesis_hash, last: (height, parent), open: None }
    }

    /// Takes the next part; answers with the block that it completes.
    pub fn take(&mut self, part: v1::BlockPart) -> Result<Option<WholeBlock>, PartError> {
        let height = self.last.0.saturating_add(1);
        match (part.part, &mut self.open) {
            (Some(Part::Head(head)), None) => self.open = Some(self.head(height, head)?),
            (Some(Part::Batch(bytes)), Some(open)) => {
                let batch = decode(height, bytes, Reader::batch)?;
                if open.block.batches.get(open.batches.len()) != Some(&batch.digest(self.genesis_hash)) {
                    return Err(PartError::OutOfTurn(height));
                }
                open.batches.push(batch);
            }
            (Some(Part::IdleAt(_)), None) => {}
            _ => return Err(PartError::OutOfTurn(height)),
        }
        let complete = self.open.take_if(|open| open.batches.len() == open.block.batches.len());
        if let Some(whole) = &complete {
            self.last = (height, Some(whole.hash));
        }
        Ok(complete)
    }

    fn head(&self, height: u64, head: v1::BlockHead) -> Result<WholeBlock, PartError> {
        let v1::BlockHead { header, view, record, finalized_height } = head;
        let block = decode(height, header, Reader::block)?;
        if block.height != Height(height) {
            return Err(PartError::OutOfTurn(height));
        }
        if let Some(wanted) = self.last.1.filter(|wanted| *wanted != block.parent) {
            return Err(PartError::OtherChain { height, found: block.parent, wanted });
        }
        let record = BlockRecord::decode(&record).ok_or(PartError::Record(height))?;
        let hash = block.digest();
        Ok(WholeBlock { block, hash, view, record, batches: Vec::new(), finalized_height })
    }
}

fn decode<T>(
    height: u64,
    bytes: Vec<u8>,
    read: impl FnOnce(&mut Reader) -> Result<T, DecodeError>,
) -> Result<T, PartError> {
    let mut reader = Reader::new(Bytes::from(bytes));
    let value = reader.version(VERSION).and_then(|()| read(&mut reader));
    value.and_then(|value| reader.end().map(|()| value)).map_err(|error| PartError::Malformed(height, error))
}
