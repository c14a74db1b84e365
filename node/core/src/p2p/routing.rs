//! Chooses the lane for each message of the peer protocol, and recognizes the messages that become outdated in a queue.

use bizra_driver::Destination;
use bizra_driver::wire::PeerMessage;
use bytes::Bytes;

use super::{PeerId, Senders};

/// The length of an encoded [`PeerMessage::Status`]: the version, the tag and the height.
const STATUS_BYTES: usize = 1 + 1 + 8;

/// True if the frame reports this node's height. Frames of other lengths are not decoded.
pub(super) fn is_status(frame: &Bytes) -> bool {
    frame.len() == STATUS_BYTES && matches!(PeerMessage::decode(frame.clone()), Ok(PeerMessage::Status(_)))
}

impl Senders {
    /// Queues a message in the lane for its kind.
    pub fn send_message(&self, to: Destination, message: &PeerMessage) {
        let frame = message.encode();
        match (to, message) {
            (Destination::All, PeerMessage::Batch(_)) => self.broadcast_batch(frame),
            (Destination::All, _) if message.is_question() => self.broadcast_request(frame),
            (Destination::All, _) => self.broadcast(frame),
            (Destination::One(node), _) if message.is_question() => self.request(PeerId(node), frame),
            // A leader or a wallet waits for these, and a block must not overtake its certificate (R1).
            (
                Destination::One(node),
                PeerMessage::Consensus(_) | PeerMessage::Block(_) | PeerMessage::Attestations(..),
            ) => {
                self.charge_owner(PeerId(node), frame.len());
                self.send(PeerId(node), frame);
            }
            (Destination::One(node), _) => self.answer(PeerId(node), frame),
        }
    }
}
