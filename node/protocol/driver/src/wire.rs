//! The peer protocol. Each frame is one message, and its first byte is the format version.
//!
//! [`PeerMessage`] lists the messages, and this module encodes and decodes them. A tag identifies the kind of message,
//! and its fields follow. Frames come from untrusted peers, and decoding checks only their form: the receiver verifies
//! the signatures.

use bizra_chain::codec::{DecodeError, Reader, Write};
use bizra_chain::light::Link;
use bizra_chain::{Batch, PublicKey, Signatures};
use bizra_simplex::types::{Digest, Epoch, Height, View};
use bizra_simplex::{Block, Certificate, Message, SignedVote};
use bytes::Bytes;

use crate::availability::HELD_MAX;

/// Version of the peer protocol.
pub const WIRE_VERSION: u8 = 1;

/// The maximum number of blocks in a range, unless more are needed to reach a finalization.
pub const RANGE_BLOCKS_MAX: u64 = 64;

/// The maximum number of blocks that a receiver accepts in a range.
const RANGE_DECODE_MAX: usize = 4_096;

/// The maximum number of boundaries in a response.
pub const BOUNDARIES_MAX: usize = 64;

/// The number of chunk hashes in a full page of a manifest. A page is 1 MiB long and covers 32 GiB of state.
pub const MANIFEST_PAGE_CHUNKS: usize = 1 << 15;

/// The maximum size of a snapshot chunk. A Byzantine peer can waste, and a crash can lose, one chunk at a time.
pub const SNAPSHOT_CHUNK_BYTES_MAX: usize = 1 << 20;

/// [`PeerMessage::FetchBoundaries`] with this epoch, which never begins, asks which blocks the receiver keeps. A request
/// of a new kind would count as an offense on older nodes. They respond to this one with their oldest height and no
/// boundaries, and newer nodes respond with [`PeerMessage::Retained`].
pub const RETAINED_QUERY: Epoch = Epoch(u64::MAX);

/// The length of a response that reports no vote for a key: version, kind and key.
const NO_VOTE_BYTES: usize = 34;

/// The second byte of a frame, which identifies the kind of message.
mod tag {
    pub(super) const CONSENSUS: u8 = 1;
    pub(super) const BATCH: u8 = 2;
    pub(super) const FETCH_BLOCK: u8 = 3;
    pub(super) const BLOCK: u8 = 4;
    pub(super) const FETCH_VIEW: u8 = 5;
    pub(super) const FETCH_BATCH: u8 = 6;
    pub(super) const FETCH_RANGE: u8 = 7;
    pub(super) const RANGE: u8 = 8;
    pub(super) const FETCH_HIGHEST_VOTE: u8 = 9;
    pub(super) const HIGHEST_VOTE: u8 = 10;
    pub(super) const STATUS: u8 = 11;
    pub(super) const FETCH_HELD: u8 = 12;
    pub(super) const HELD: u8 = 13;
    pub(super) const EVIDENCE: u8 = 14;
    pub(super) const ATTESTATIONS: u8 = 15;
    pub(super) const FETCH_BOUNDARIES: u8 = 32;
    pub(super) const BOUNDARIES: u8 = 33;
    pub(super) const FETCH_MANIFEST: u8 = 34;
    pub(super) const MANIFEST: u8 = 35;
    pub(super) const FETCH_CHUNK: u8 = 36;
    pub(super) const CHUNK: u8 = 37;
    pub(super) const FETCH_MANIFEST_PAGE: u8 = 38;
    pub(super) const RETAINED: u8 = 48;
}

/// The finalized blocks that a node keeps together with their bodies.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Retained {
    /// The first of them.
    pub oldest: Height,
    /// The last of them.
    pub newest: Height,
    /// True if the node has stored them durably and will never delete them.
    pub is_archive: bool,
}

/// A message between two nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PeerMessage {
    /// Proposals, votes and certificates.
    Consensus(Message),
    /// A batch, pushed by its origin or sent in response to [`PeerMessage::FetchBatch`].
    Batch(Batch),
    /// Requests a block by digest.
    FetchBlock(Digest),
    /// The response to [`PeerMessage::FetchBlock`].
    Block(Block),
    /// Requests the certificates of a view, which are returned as consensus messages.
    FetchView(View),
    /// Requests a batch by digest.
    FetchBatch(Digest),
    /// Requests finalized blocks from this height on.
    FetchRange(Height),
    /// The response to [`PeerMessage::FetchRange`]: consecutive blocks and a finalization of the last.
    Range(Vec<Block>, Certificate),
    /// Requests the highest vote that the receiver has seen from this key (S5).
    FetchHighestVote(PublicKey),
    /// The response to [`PeerMessage::FetchHighestVote`].
    HighestVote(PublicKey, Option<SignedVote>),
    /// The sender's last finalized height, sent at every resend interval.
    Status(Height),
    /// Two conflicting votes of one validator (V6).
    Evidence(SignedVote, SignedVote),
    /// A validator's own attestation of the block at this height, or those of a quorum (H5). Older nodes do not know this
    /// message, so it is sent only for blocks of protocol version 8 or later.
    Attestations(Height, Signatures),
    /// Requests the subset of these batches that the receiver holds (D4).
    FetchHeld(Vec<Digest>),
    /// The response to [`PeerMessage::FetchHeld`]: the batches that the sender holds.
    Held(Vec<Digest>),
    /// Requests the last blocks of epochs, from this epoch on.
    FetchBoundaries(Epoch),
    /// The response to [`PeerMessage::FetchBoundaries`]: the oldest height whose state the sender keeps, the requested
    /// epoch, and as many consecutive boundaries from that epoch on as fit. The list is empty if that epoch has not
    /// ended.
    Boundaries(Height, Epoch, Vec<Link>),
    /// Requests the first page of the list of chunks of the snapshot at this cut-off height.
    FetchManifest(Height),
    /// Requests a later page of that list. Older nodes do not know this message, so it is sent only to a peer whose
    /// previous page was full and did not complete the list.
    FetchManifestPage(Height, u32),
    /// The response to [`PeerMessage::FetchManifest`] and [`PeerMessage::FetchManifestPage`]: the hash of each chunk of
    /// the page, in order. The list is empty if the sender has no such snapshot or page.
    Manifest(Height, Vec<Digest>),
    /// Requests one chunk of the snapshot at this cut-off height.
    FetchChunk(Height, u32),
    /// The response to [`PeerMessage::FetchChunk`]; empty if the sender has no such chunk.
    Chunk(Height, u32, Bytes),
    /// The response to [`RETAINED_QUERY`].
    Retained(Retained),
}

impl PeerMessage {
    /// Estimates the size of the encoding, so that the buffer is not reallocated while it is filled.
    fn estimated_bytes(&self) -> usize {
        let certificate = |certificate: &Certificate| 64 + 66 * certificate.signatures.len();
        let block = |block: &Block| 192 + 32 * block.batches.len();
        match self {
            Self::Consensus(Message::Vote(_)) => 128,
            Self::Consensus(Message::Certificate(held)) => 16 + certificate(held),
            Self::Consensus(Message::Proposal(proposal)) => {
                96 + block(&proposal.block) + proposal.justification.as_ref().map_or(0, certificate)
            }
            Self::Batch(batch) => 128 + batch.payload.len(),
            Self::Block(held) => 16 + block(held),
            Self::Range(blocks, held) => 16 + certificate(held) + blocks.iter().map(block).sum::<usize>(),
            Self::FetchHeld(digests) | Self::Held(digests) => 16 + 32 * digests.len(),
            Self::Evidence(..) => 256,
            Self::Attestations(_, signatures) => 16 + 66 * signatures.len(),
            Self::HighestVote(..) => 160,
            Self::Boundaries(_, _, links) => {
                let link =
                    |link: &Link| 16 + block(&link.block) + certificate(&link.finalization) + 40 * link.next.len();
                32 + links.iter().map(link).sum::<usize>()
            }
            Self::Manifest(_, hashes) => 16 + 32 * hashes.len(),
            Self::Chunk(_, _, chunk) => 32 + chunk.len(),
            Self::FetchBlock(_)
            | Self::FetchView(_)
            | Self::FetchBatch(_)
            | Self::FetchRange(_)
            | Self::FetchHighestVote(_)
            | Self::FetchBoundaries(_)
            | Self::FetchManifest(_)
            | Self::FetchManifestPage(..)
            | Self::FetchChunk(..)
            | Self::Retained(_)
            | Self::Status(_) => 40,
        }
    }

    /// Returns true if the message is a request that the receiver must look up and respond to.
    pub fn is_question(&self) -> bool {
        self.lookups() > 0
    }

    /// Returns how many records the receiver may have to read for the response, or 0 if the message is not a request.
    /// Rate limits for peers are based on this cost.
    pub fn lookups(&self) -> u64 {
        match self {
            Self::FetchRange(_) => RANGE_BLOCKS_MAX,
            Self::FetchBlock(_)
            | Self::FetchView(_)
            | Self::FetchBatch(_)
            | Self::FetchHighestVote(_)
            | Self::FetchHeld(_)
            | Self::FetchBoundaries(_)
            | Self::FetchManifest(_)
            | Self::FetchManifestPage(..)
            | Self::FetchChunk(..) => 1,
            Self::Consensus(_)
            | Self::Batch(_)
            | Self::Block(_)
            | Self::Range(..)
            | Self::HighestVote(..)
            | Self::Status(_)
            | Self::Held(_)
            | Self::Evidence(..)
            | Self::Attestations(..)
            | Self::Boundaries(..)
            | Self::Manifest(..)
            | Self::Chunk(..)
            | Self::Retained(_) => 0,
        }
    }

    /// The canonical bytes.
    pub fn encode(&self) -> Bytes {
        let mut bytes = Vec::with_capacity(self.estimated_bytes());
        bytes.push(WIRE_VERSION);
        bytes.push(self.tag());
        self.put_fields(&mut bytes);
        bytes.into()
    }

    fn tag(&self) -> u8 {
        match self {
            Self::Consensus(..) => tag::CONSENSUS,
            Self::Batch(..) => tag::BATCH,
            Self::FetchBlock(..) => tag::FETCH_BLOCK,
            Self::Block(..) => tag::BLOCK,
            Self::FetchView(..) => tag::FETCH_VIEW,
            Self::FetchBatch(..) => tag::FETCH_BATCH,
            Self::FetchRange(..) => tag::FETCH_RANGE,
            Self::Range(..) => tag::RANGE,
            Self::FetchHighestVote(..) => tag::FETCH_HIGHEST_VOTE,
            Self::HighestVote(..) => tag::HIGHEST_VOTE,
            Self::Status(..) => tag::STATUS,
            Self::FetchHeld(..) => tag::FETCH_HELD,
            Self::Held(..) => tag::HELD,
            Self::Evidence(..) => tag::EVIDENCE,
            Self::Attestations(..) => tag::ATTESTATIONS,
            Self::FetchBoundaries(..) => tag::FETCH_BOUNDARIES,
            Self::Boundaries(..) => tag::BOUNDARIES,
            Self::FetchManifest(..) => tag::FETCH_MANIFEST,
            Self::Manifest(..) => tag::MANIFEST,
            Self::FetchChunk(..) => tag::FETCH_CHUNK,
            Self::Chunk(..) => tag::CHUNK,
            Self::FetchManifestPage(..) => tag::FETCH_MANIFEST_PAGE,
            Self::Retained(..) => tag::RETAINED,
        }
    }

    fn put_fields(&self, bytes: &mut Vec<u8>) {
        match self {
            Self::Consensus(message) => bytes.put_message(message),
            Self::Batch(batch) => bytes.put_batch(batch),
            Self::Block(block) => bytes.put_block(block),
            Self::FetchBlock(digest) | Self::FetchBatch(digest) => bytes.extend_from_slice(&digest.0),
            Self::FetchView(view) => bytes.extend_from_slice(&view.0.to_be_bytes()),
            Self::FetchBoundaries(epoch) => bytes.extend_from_slice(&epoch.0.to_be_bytes()),
            Self::FetchRange(height) | Self::Status(height) | Self::FetchManifest(height) => {
                bytes.extend_from_slice(&height.0.to_be_bytes());
            }
            Self::Range(blocks, certificate) => {
                bytes.extend_from_slice(&(blocks.len() as u16).to_be_bytes());
                for block in blocks {
                    bytes.put_block(block);
                }
                bytes.put_certificate(certificate);
            }
            Self::FetchHighestVote(key) => bytes.extend_from_slice(&key.0),
            Self::HighestVote(key, vote) => {
                bytes.extend_from_slice(&key.0);
                if let Some(vote) = vote {
                    bytes.put_signed_vote(vote);
                }
            }
            Self::FetchHeld(digests) | Self::Held(digests) => put_digests(bytes, digests),
            Self::Evidence(first, second) => {
                bytes.put_signed_vote(first);
                bytes.put_signed_vote(second);
            }
            Self::Attestations(height, signatures) => {
                bytes.extend_from_slice(&height.0.to_be_bytes());
                bytes.put_signatures(signatures);
            }
            Self::Boundaries(oldest, epoch, links) => {
                bytes.extend_from_slice(&oldest.0.to_be_bytes());
                bytes.extend_from_slice(&epoch.0.to_be_bytes());
                bytes.push(links.len() as u8);
                for link in links {
                    put_link(bytes, link);
                }
            }
            Self::FetchManifestPage(cutoff, index) | Self::FetchChunk(cutoff, index) => {
                bytes.extend_from_slice(&cutoff.0.to_be_bytes());
                bytes.extend_from_slice(&index.to_be_bytes());
            }
            Self::Manifest(cutoff, hashes) => {
                bytes.extend_from_slice(&cutoff.0.to_be_bytes());
                bytes.extend_from_slice(&(hashes.len() as u32).to_be_bytes());
                for hash in hashes {
                    bytes.extend_from_slice(&hash.0);
                }
            }
            Self::Chunk(cutoff, index, chunk) => {
                bytes.extend_from_slice(&cutoff.0.to_be_bytes());
                bytes.extend_from_slice(&index.to_be_bytes());
                bytes.extend_from_slice(&(chunk.len() as u32).to_be_bytes());
                bytes.extend_from_slice(chunk);
            }
            Self::Retained(Retained { oldest, newest, is_archive }) => {
                bytes.extend_from_slice(&oldest.0.to_be_bytes());
                bytes.extend_from_slice(&newest.0.to_be_bytes());
                bytes.push(u8::from(*is_archive));
            }
        }
    }

    /// Reads one frame. Payloads stay slices of it.
    pub fn decode(frame: Bytes) -> Result<Self, DecodeError> {
        let nothing_follows_key = frame.len() == NO_VOTE_BYTES;
        let mut reader = Reader::new(frame);
        reader.version(WIRE_VERSION)?;

        let message = match reader.u8()? {
            tag::CONSENSUS => Self::Consensus(reader.message()?),
            tag::BATCH => Self::Batch(reader.batch()?),
            tag::FETCH_BLOCK => Self::FetchBlock(reader.digest()?),
            tag::BLOCK => Self::Block(reader.block()?),
            tag::FETCH_VIEW => Self::FetchView(View(reader.u64()?)),
            tag::FETCH_BATCH => Self::FetchBatch(reader.digest()?),
            tag::FETCH_RANGE => Self::FetchRange(Height(reader.u64()?)),
            tag::RANGE => read_range(&mut reader)?,
            tag::FETCH_HIGHEST_VOTE => Self::FetchHighestVote(PublicKey(reader.digest()?.0)),
            tag::HIGHEST_VOTE => {
                let key = PublicKey(reader.digest()?.0);
                let vote = if nothing_follows_key { None } else { Some(reader.signed_vote()?) };
                Self::HighestVote(key, vote)
            }
            tag::STATUS => Self::Status(Height(reader.u64()?)),
            tag::FETCH_HELD => Self::FetchHeld(read_digests(&mut reader)?),
            tag::HELD => Self::Held(read_digests(&mut reader)?),
            tag::EVIDENCE => Self::Evidence(reader.signed_vote()?, reader.signed_vote()?),
            tag::ATTESTATIONS => Self::Attestations(Height(reader.u64()?), reader.signatures()?),
            tag::FETCH_BOUNDARIES => Self::FetchBoundaries(Epoch(reader.u64()?)),
            tag::BOUNDARIES => read_boundaries(&mut reader)?,
            tag::FETCH_MANIFEST => Self::FetchManifest(Height(reader.u64()?)),
            tag::MANIFEST => read_manifest(&mut reader)?,
            tag::FETCH_CHUNK => Self::FetchChunk(Height(reader.u64()?), reader.u32()?),
            tag::CHUNK => read_chunk(&mut reader)?,
            tag::FETCH_MANIFEST_PAGE => Self::FetchManifestPage(Height(reader.u64()?), reader.u32()?),
            tag::RETAINED => Self::Retained(read_retained(&mut reader)?),
            _ => return Err(DecodeError::Bounds("message kind")),
        };

        reader.end()?;
        Ok(message)
    }
}

fn read_range(reader: &mut Reader) -> Result<PeerMessage, DecodeError> {
    let count = usize::from(reader.u16()?);
    if count > RANGE_DECODE_MAX {
        return Err(DecodeError::Bounds("blocks of a range"));
    }

    let blocks = (0..count).map(|_| reader.block()).collect::<Result<_, _>>()?;
    Ok(PeerMessage::Range(blocks, reader.certificate()?))
}

fn read_boundaries(reader: &mut Reader) -> Result<PeerMessage, DecodeError> {
    let oldest = Height(reader.u64()?);
    let epoch = Epoch(reader.u64()?);
    let count = usize::from(reader.u8()?);
    if count > BOUNDARIES_MAX {
        return Err(DecodeError::Bounds("boundaries"));
    }

    let links = (0..count).map(|_| read_link(reader)).collect::<Result<_, _>>()?;
    Ok(PeerMessage::Boundaries(oldest, epoch, links))
}

fn read_manifest(reader: &mut Reader) -> Result<PeerMessage, DecodeError> {
    let cutoff = Height(reader.u64()?);
    let count = reader.u32()? as usize;
    if count > MANIFEST_PAGE_CHUNKS {
        return Err(DecodeError::Bounds("chunks of a snapshot"));
    }

    let hashes = (0..count).map(|_| reader.digest()).collect::<Result<_, _>>()?;
    Ok(PeerMessage::Manifest(cutoff, hashes))
}

fn read_chunk(reader: &mut Reader) -> Result<PeerMessage, DecodeError> {
    let cutoff = Height(reader.u64()?);
    let index = reader.u32()?;
    let length = reader.u32()? as usize;
    if length > SNAPSHOT_CHUNK_BYTES_MAX {
        return Err(DecodeError::Bounds("length of a chunk"));
    }

    Ok(PeerMessage::Chunk(cutoff, index, reader.bytes(length)?))
}

fn read_retained(reader: &mut Reader) -> Result<Retained, DecodeError> {
    let oldest = Height(reader.u64()?);
    let newest = Height(reader.u64()?);
    let is_archive = match reader.u8()? {
        0 => false,
        1 => true,
        _ => return Err(DecodeError::Bounds("archive flag")),
    };
    Ok(Retained { oldest, newest, is_archive })
}

fn put_link(bytes: &mut Vec<u8>, link: &Link) {
    let link = link.encode();
    bytes.extend_from_slice(&(link.len() as u32).to_be_bytes());
    bytes.extend_from_slice(&link);
}

fn read_link(reader: &mut Reader) -> Result<Link, DecodeError> {
    let length = reader.u32()? as usize;
    Link::decode(reader.bytes(length)?)
}

fn put_digests(bytes: &mut Vec<u8>, digests: &[Digest]) {
    bytes.push(digests.len() as u8);
    for digest in digests {
        bytes.extend_from_slice(&digest.0);
    }
}

fn read_digests(reader: &mut Reader) -> Result<Vec<Digest>, DecodeError> {
    let count = usize::from(reader.u8()?);
    if count > HELD_MAX {
        return Err(DecodeError::Bounds("batches asked for"));
    }
    (0..count).map(|_| reader.digest()).collect()
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use bizra_chain::Member;
    use bizra_simplex::types::{Power, Signature, ValidatorIndex};
    use bizra_simplex::{Boundary, Checkpoint, ConflictingVotes, Proposal, Reputation, Version, Vote, VoteKind};
    use proptest::prelude::*;

    fn digest() -> impl Strategy<Value = Digest> {
        any::<[u8; 32]>().prop_map(Digest)
    }

    fn signature() -> impl Strategy<Value = Signature> {
        (any::<[u8; 32]>(), any::<[u8; 32]>()).prop_map(|(left, right)| {
            let mut bytes = [0; 64];
            bytes[..32].copy_from_slice(&left);
            bytes[32..].copy_from_slice(&right);
            Signature(bytes)
        })
    }

    fn vote() -> impl Strategy<Value = SignedVote> {
        (any::<u64>(), any::<u64>(), 1_u8..=4, digest(), any::<u16>(), signature()).prop_map(
            |(epoch, view, kind, digest, signer, signature)| {
                let kind = VoteKind::from_number(kind).unwrap();
                let vote = Vote { epoch: Epoch(epoch), view: View(view), kind, digest };
                SignedVote { vote, signer: ValidatorIndex(signer), signature }
            },
        )
    }

    fn certificate() -> impl Strategy<Value = Certificate> {
        (vote(), prop::collection::vec((any::<u16>(), signature()), 0..6)).prop_map(|(vote, signatures)| Certificate {
            vote: vote.vote,
            signatures: signatures.into_iter().map(|(signer, signature)| (ValidatorIndex(signer), signature)).collect(),
        })
    }

    fn block() -> impl Strategy<Value = Block> {
        let checkpoint = (any::<u64>(), digest(), digest()).prop_map(|(height, state, receipts)| Checkpoint {
            height: Height(height),
            state,
            receipts,
        });
        let boundary = (digest(), digest(), any::<u32>()).prop_map(|(validators, snapshot, version)| Boundary {
            validators,
            snapshot,
            version: Version(version),
        });
        let numbers = (any::<u64>(), any::<u64>(), any::<u64>(), any::<u64>());
        let maker = (any::<u16>(), any::<u32>());
        let equivocations = (vote(), vote()).prop_map(|(first, second)| ConflictingVotes { first, second });
        let lists = (prop::collection::vec(digest(), 0..5), prop::collection::vec(equivocations, 0..3));
        (numbers, digest(), maker, checkpoint, prop::option::of(boundary), lists).prop_map(
            |(numbers, parent, (proposer, signals), checkpoint, boundary, (batches, equivocations))| Block {
                epoch: Epoch(numbers.0),
                height: Height(numbers.1),
                parent,
                view: View(numbers.3),
                proposer: ValidatorIndex(proposer),
                signals: Version(signals),
                time_milliseconds: numbers.2,
                checkpoint,
                boundary,
                batches,
                equivocations,
            },
        )
    }

    fn links() -> impl Strategy<Value = Link> {
        let member = (any::<[u8; 32]>(), any::<u64>(), 128_u16..=1024).prop_map(|(key, power, reputation)| Member {
            key: PublicKey(key),
            power: Power(power),
            reputation: Reputation::new(reputation).unwrap(),
        });
        (block(), certificate(), prop::collection::vec(member, 0..4)).prop_map(|(block, finalization, next)| Link {
            block,
            finalization,
            next,
        })
    }

    fn message() -> impl Strategy<Value = PeerMessage> {
        prop_oneof![
            vote().prop_map(|vote| PeerMessage::Consensus(Message::Vote(vote))),
            certificate().prop_map(|certificate| PeerMessage::Consensus(Message::Certificate(certificate))),
            (any::<u64>(), any::<u64>(), block(), prop::option::of(certificate()), signature()).prop_map(
                |(view, parent_view, block, justification, signature)| {
                    let (view, parent_view) = (View(view), View(parent_view));
                    let proposal = Proposal { view, parent_view, block, justification, signature };
                    PeerMessage::Consensus(Message::Proposal(proposal))
                }
            ),
            ((any::<u64>(), any::<u16>(), any::<u64>()), prop::collection::vec(any::<u8>(), 0..300), signature())
                .prop_map(|((epoch, origin, sequence), payload, signature)| {
                    let (epoch, origin) = (Epoch(epoch), ValidatorIndex(origin));
                    PeerMessage::Batch(Batch { epoch, origin, sequence, payload: payload.into(), signature })
                }),
            digest().prop_map(PeerMessage::FetchBlock),
            block().prop_map(PeerMessage::Block),
            any::<u64>().prop_map(|view| PeerMessage::FetchView(View(view))),
            digest().prop_map(PeerMessage::FetchBatch),
            any::<u64>().prop_map(|height| PeerMessage::FetchRange(Height(height))),
            (prop::collection::vec(block(), 0..4), certificate())
                .prop_map(|(blocks, certificate)| PeerMessage::Range(blocks, certificate)),
            any::<[u8; 32]>().prop_map(|key| PeerMessage::FetchHighestVote(PublicKey(key))),
            (any::<[u8; 32]>(), prop::option::of(vote()))
                .prop_map(|(key, vote)| PeerMessage::HighestVote(PublicKey(key), vote)),
            any::<u64>().prop_map(|height| PeerMessage::Status(Height(height))),
            prop::collection::vec(digest(), 0..HELD_MAX).prop_map(PeerMessage::FetchHeld),
            prop::collection::vec(digest(), 0..HELD_MAX).prop_map(PeerMessage::Held),
            (vote(), vote()).prop_map(|(first, second)| PeerMessage::Evidence(first, second)),
            (any::<u64>(), certificate())
                .prop_map(|(height, certificate)| PeerMessage::Attestations(Height(height), certificate.signatures)),
            any::<u64>().prop_map(|epoch| PeerMessage::FetchBoundaries(Epoch(epoch))),
            (any::<u64>(), any::<u64>(), prop::collection::vec(links(), 0..3))
                .prop_map(|(oldest, epoch, links)| PeerMessage::Boundaries(Height(oldest), Epoch(epoch), links)),
            any::<(u64, u64, bool)>().prop_map(|(oldest, newest, is_archive)| {
                PeerMessage::Retained(Retained { oldest: Height(oldest), newest: Height(newest), is_archive })
            }),
            any::<u64>().prop_map(|cutoff| PeerMessage::FetchManifest(Height(cutoff))),
            (any::<u64>(), any::<u32>())
                .prop_map(|(cutoff, page)| PeerMessage::FetchManifestPage(Height(cutoff), page)),
            (any::<u64>(), prop::collection::vec(digest(), 0..5))
                .prop_map(|(cutoff, hashes)| PeerMessage::Manifest(Height(cutoff), hashes)),
            (any::<u64>(), any::<u32>()).prop_map(|(cutoff, index)| PeerMessage::FetchChunk(Height(cutoff), index)),
            (any::<u64>(), any::<u32>(), prop::collection::vec(any::<u8>(), 0..300))
                .prop_map(|(cutoff, index, chunk)| PeerMessage::Chunk(Height(cutoff), index, chunk.into())),
        ]
    }

    proptest! {
        #[test]
        fn every_message_survives_a_round_trip(message in message()) {
            prop_assert_eq!(PeerMessage::decode(message.encode()), Ok(message));
        }

        #[test]
        fn truncated_or_extended_messages_do_not_decode(message in message(), cut in 1_usize..40) {
            let bytes = message.encode();
            let shorter = bytes.slice(..bytes.len().saturating_sub(cut));
            // Removing the whole vote from this response leaves the valid response "none seen".
            let none_seen = matches!(message, PeerMessage::HighestVote(..)) && shorter.len() == NO_VOTE_BYTES;
            prop_assert!(none_seen || PeerMessage::decode(shorter).is_err());
            let longer: Bytes = [&bytes[..], &[0]].concat().into();
            prop_assert!(PeerMessage::decode(longer).is_err());
        }

        #[test]
        fn arbitrary_bytes_never_panic(bytes in prop::collection::vec(any::<u8>(), 0..200), kind in 0_u8..40) {
            let framed: Bytes = [&[WIRE_VERSION, kind], &bytes[..]].concat().into();
            let _ = PeerMessage::decode(framed);
            let _ = PeerMessage::decode(bytes.into());
        }
    }
}
