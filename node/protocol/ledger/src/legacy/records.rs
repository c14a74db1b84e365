//! The event records that release 0.1.0 wrote. Their header is only a version byte: 1, or 2 if failed transactions used
//! their nonce and paid their fee. They have no skipped views and no maturities, and shorter forms of two effects.

use crate::effect::Effect;
use crate::events::BlockRecord;

const FREE_FAILURES: u8 = 1;
const CHARGED_FAILURES: u8 = 2;

/// Returns the version byte of a record without skipped views.
pub(crate) fn version(record: &BlockRecord) -> u8 {
    if record.charges_failures { CHARGED_FAILURES } else { FREE_FAILURES }
}

/// Returns the record that this version byte begins, or `None` if it is not an old one.
pub(crate) fn empty_record(version: u8) -> Option<BlockRecord> {
    let is_old = version == FREE_FAILURES || version == CHARGED_FAILURES;
    is_old.then(|| BlockRecord { charges_failures: version == CHARGED_FAILURES, ..BlockRecord::default() })
}

impl BlockRecord {
    /// Reduces the record to the data that record versions 1 and 2 stored.
    #[must_use]
    pub fn of_earlier_versions(mut self) -> Self {
        self.skipped_views = None;
        self.effects.retain(|(_, effect)| !matches!(effect, Effect::StakeMatures { .. }));
        for (_, effect) in &mut self.effects {
            match effect {
                Effect::ValidatorJailed { slashed_reserved, .. } => *slashed_reserved = None,
                Effect::ValidatorSetChosen { named, .. } => named.clear(),
                _ => {}
            }
        }
        self
    }
}
