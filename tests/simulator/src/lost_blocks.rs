//! S7: an honest validator reports no height while its database is behind its signing record, and only then.

use bizra_driver::Output;
use bizra_driver::wire::PeerMessage;

use crate::world::World;

impl World {
    /// Checks the output of an honest node's start or turn.
    pub(crate) fn check_lost_blocks(&mut self, node: usize, output: &Output) {
        let is_behind = self.nodes[node].lacks_voted_blocks();
        let believes_behind = self.nodes[node].driver.as_ref().is_some_and(bizra_driver::Driver::is_behind_record);

        if is_behind && output.sends.iter().any(|(_, message)| matches!(message, PeerMessage::Status(_))) {
            self.oracle.accuse(self.now, node, "S7: reports a height that is behind its signing record");
        }
        if believes_behind != is_behind {
            let what = format!("S7: is behind its signing record: {is_behind}, but concludes: {believes_behind}");
            self.oracle.accuse(self.now, node, what);
        }
    }
}
