//! Passes the bodies and ranges that the driver lacks to the [`Scheduler`] with their possible sources, and sends the
//! resulting requests.

use bizra_chain::Batch;
use bizra_simplex::types::{Digest, Height, Millis, ValidatorIndex};
use bizra_simplex::{Block, Certificate, Event};

use crate::data::BatchStore;
use crate::driver::{Destination, Driver, NodeIndex};
use crate::ports::{Disk, DiskError, Keys};
use crate::pushes::{Push, Pushes};
use crate::scheduler::{Scheduler, Sources};
use crate::wire::{PeerMessage, RANGE_BLOCKS_MAX};

/// No further range is requested while this many finalized blocks wait for their bodies (R4). Otherwise a peer that
/// serves blocks but withholds their bodies could fill memory.
const WAITING_BLOCKS_MAX: usize = 4_096;

/// The minimum timeouts, in milliseconds.
const BODY_TIMEOUT: u64 = 250;
const RANGE_TIMEOUT: u64 = 400;

/// Typical sizes of the responses.
const BODY_BYTES: usize = 4 << 10;
const RANGE_BYTES: usize = 32 << 10;

/// A peer's response to a request for finalized blocks.
struct RangeResponse {
    peer: NodeIndex,
    arrived: Millis,
    blocks: Vec<Block>,
    certificate: Certificate,
}

/// A requested range that the core has yet to verify.
struct ReceivedRange {
    peer: NodeIndex,
    arrived: Millis,
    first: Height,
    last: Height,
}

/// The peers that can serve finalized blocks and their bodies, as in [`Sources`].
struct Peers {
    likely: Vec<NodeIndex>,
    fallback: Vec<NodeIndex>,
}

impl Peers {
    fn sources(&self) -> Sources<'_> {
        Sources { holder: None, likely: &self.likely, fallback: &self.fallback }
    }
}

/// Blocks whose missing bodies share one window of requests.
struct BodyList<'a> {
    blocks: Vec<&'a Block>,
    sources: Sources<'a>,
}

/// The driver's requests in flight.
pub(crate) struct Requests {
    bodies: Scheduler<Digest>,
    ranges: Scheduler<Height>,
    /// The first height of the range that was requested last, until it arrives.
    range: Option<Height>,
    /// The ranges of this turn.
    received_ranges: Vec<ReceivedRange>,
    /// The first range of the next epoch. It cannot be verified until this node knows that epoch's validators.
    early_range: Option<RangeResponse>,
    pub(crate) pushes: Pushes,
}

impl Requests {
    pub(crate) fn new() -> Self {
        Self {
            bodies: Scheduler::new(BODY_TIMEOUT, BODY_BYTES),
            ranges: Scheduler::new(RANGE_TIMEOUT, RANGE_BYTES),
            range: None,
            received_ranges: Vec::new(),
            early_range: None,
            pushes: Pushes::default(),
        }
    }
}

impl<D: Disk, K: Keys> Driver<D, K> {
    /// Passes a range to the core. Between two epochs, the range that this node has requested waits for the next core.
    pub(crate) fn receive_range(&mut self, peer: NodeIndex, blocks: Vec<Block>, certificate: Certificate) {
        let next = self.core.anchor().height().next();
        let starts_next_epoch = self.core.is_over() && blocks.first().is_some_and(|first| first.height == next);

        let response = RangeResponse { peer, arrived: self.now, blocks, certificate };
        if starts_next_epoch && self.requests.ranges.awaits(next, peer) {
            self.requests.early_range.get_or_insert(response);
        } else {
            self.verify_range(response);
        }
    }

    /// Passes the range that waited for this epoch to its core.
    pub(crate) fn receive_early_range(&mut self) {
        if let Some(response) = self.requests.early_range.take() {
            self.verify_range(response);
        }
    }

    fn verify_range(&mut self, response: RangeResponse) {
        let RangeResponse { peer, arrived, blocks, certificate } = response;
        if let Some((first, last)) = blocks.first().zip(blocks.last())
            && self.requests.ranges.awaits(first.height, peer)
        {
            self.requests.received_ranges.push(ReceivedRange { peer, arrived, first: first.height, last: last.height });
        }
        self.turn.push_event(Event::Range(blocks, certificate));
    }

    pub(crate) fn is_origin(&self, peer: NodeIndex, batch: &Batch) -> bool {
        self.rosters.get(&batch.epoch).and_then(|roster| roster.node(batch.origin)) == Some(peer)
    }

    /// Records the arrival of a batch, which is a response or a push.
    pub(crate) fn note_batch(&mut self, from: NodeIndex, digest: Digest, batch: &Batch) -> Result<(), DiskError> {
        let is_response = self.requests.bodies.note_delivery(self.now, digest, from, batch.bytes());
        if is_response || !self.is_origin(from, batch) {
            return Ok(());
        }

        if self.requests.bodies.has_requested(digest) {
            self.requests.pushes.note_duplicate(self.now, batch.bytes());
        }

        if self.requests.pushes.is_recovering() {
            let height = match self.execution.block_ordering(digest) {
                Some(block) => Some(block.height),
                None => self.is_ordered(digest)?.then_some(Height(0)),
            };
            self.requests.pushes.note(from, Push { digest, arrived: self.now, height });
        }
        Ok(())
    }

    /// Requests missing bodies, and returns when to do so again. Each block that awaits a vote has its own list, so it
    /// does not wait for the bodies of any other block.
    pub(crate) fn request_bodies(&mut self) -> Option<Millis> {
        let now = self.now;
        let anchor = &self.core.anchor().block;
        let is_behind = self.execution.is_behind();
        let next = self.execution.undispatched().next().unwrap_or(anchor);
        self.requests.pushes.update(now, next, is_behind);
        if !self.data.is_fetching() {
            return None;
        }

        let validators = self.other_validators();
        let peers_ahead = self.peers_above(self.executed());
        let mut lists = Vec::new();
        if !is_behind {
            for pending in self.undecided.values() {
                let sources = Sources { holder: self.peer_of(pending.leader), likely: &validators, fallback: &[] };
                lists.push(BodyList { blocks: vec![&pending.block], sources });
            }
        }
        lists.push(BodyList { blocks: self.execution.upcoming().collect(), sources: peers_ahead.sources() });

        let mut wakes = Vec::new();
        for BodyList { blocks, sources } in lists {
            // The scheduler reads only as much of the list as fits its window.
            let pushes = &self.requests.pushes;
            let missing = blocks.into_iter().flat_map(|block| missing_bodies(block, anchor.height, &self.data, pushes));
            let due = missing.filter_map(|(digest, due)| {
                if now < due {
                    wakes.push(due);
                    return None;
                }
                Some(digest)
            });

            let schedule = self.requests.bodies.schedule(now, due, sources);
            wakes.extend(schedule.timeout);
            for (peer, digest) in schedule.requests {
                self.turn.send(Destination::One(peer), PeerMessage::FetchBatch(digest));
            }
        }
        wakes.into_iter().min()
    }

    /// Requests the next finalized blocks if that is due, and returns when to check again.
    pub(crate) fn request_range(&mut self) -> Option<Millis> {
        self.judge_ranges();

        let now = self.now;
        let due = self.catch_up.range_due()?;
        let in_flight = self.requests.range.and_then(|first| self.requests.ranges.deadline(now, first));
        if now < due || in_flight.is_some() {
            return in_flight.max(Some(due));
        }

        let own = self.core.anchor().height();
        let is_behind = self.network_height() > own || self.knows_later_blocks(own);
        self.catch_up.note_range_requested(now, is_behind);

        // Between two epochs, one range is fetched while the last blocks are executed. This saves a round trip for each
        // epoch that the node is behind.
        let is_wanted = !self.core.is_over() || (is_behind && self.requests.early_range.is_none());
        if is_wanted && self.execution.queue().len() < WAITING_BLOCKS_MAX {
            let peers = self.peers_above(own);
            for (peer, first) in self.requests.ranges.schedule(now, [own.next()], peers.sources()).requests {
                self.requests.range = Some(first);
                self.turn.send(Destination::One(peer), PeerMessage::FetchRange(first));
            }
        }
        self.catch_up.range_due()
    }

    /// Reports this turn's ranges to the scheduler. A peer that sends few blocks quickly must not become its favorite.
    fn judge_ranges(&mut self) {
        for ReceivedRange { peer, arrived, first, last } in std::mem::take(&mut self.requests.received_ranges) {
            let anchor = &self.core.anchor().block;
            let expected = self.network_height().0.min(first.0 + RANGE_BLOCKS_MAX / 2).max(last.0);
            let ends_epoch = anchor.height == last && anchor.boundary.is_some();
            if anchor.height.0 >= expected || ends_epoch {
                self.requests.ranges.note_delivery(arrived, first, peer, RANGE_BYTES);
            } else {
                self.requests.ranges.note_refusal(self.now, first, peer);
            }

            self.requests.range.take_if(|requested| *requested == first && first <= anchor.height);
        }
    }

    /// Returns the peers that probably have the block after `height`, and those that may have it. Responses are
    /// verified, so a peer need not be a validator: all keys of this node's epoch may have been replaced since.
    fn peers_above(&self, height: Height) -> Peers {
        if !self.catch_up.sources.is_empty() {
            return Peers { likely: self.catch_up.sources.clone(), fallback: Vec::new() };
        }

        let ahead = self.catch_up.heights(self.now).filter(|(_, reported)| *reported > height);
        let likely: Vec<NodeIndex> = ahead.map(|(node, _)| node).collect();

        let mut fallback = self.other_validators();
        if !likely.is_empty() {
            fallback.retain(|node| self.catch_up.is_live(self.now, *node));
        }
        Peers { likely, fallback }
    }

    /// Returns the other validators that have reported recently, or all of them if none has.
    fn other_validators(&self) -> Vec<NodeIndex> {
        let all = || self.core.config().validators.indices().filter_map(|index| self.peer_of(index));
        let live: Vec<NodeIndex> = all().filter(|node| self.catch_up.is_live(self.now, *node)).collect();
        if live.is_empty() { all().collect() } else { live }
    }

    fn peer_of(&self, validator: ValidatorIndex) -> Option<NodeIndex> {
        self.roster().filter(|roster| roster.me != Some(validator))?.node(validator)
    }

    /// Chooses the peer for a block or a certificate that the core wants. The core repeats these small requests itself.
    pub(crate) fn choose_peer(&mut self, hint: Option<ValidatorIndex>) -> Option<NodeIndex> {
        if let Some(peer) = hint.and_then(|hint| self.peer_of(hint)) {
            return Some(peer);
        }

        let validators = self.other_validators();
        let peers = if validators.is_empty() { self.peers_above(self.executed()).likely } else { validators };
        self.catch_up.pick(&peers)
    }
}

/// Returns the bodies that a block lacks, each with the time from which it may be requested.
fn missing_bodies(
    block: &Block,
    finalized: Height,
    data: &BatchStore,
    pushes: &Pushes,
) -> impl Iterator<Item = (Digest, Millis)> {
    let awaits_vote = block.height > finalized;
    block.batches.iter().filter_map(move |digest| {
        let due = data.fetch_due(*digest)?;
        let delayed = if awaits_vote { pushes.due_for_vote(block, due) } else { pushes.due_for_execution(block, due) };
        Some((*digest, delayed))
    })
}
