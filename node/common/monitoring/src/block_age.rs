//! The age of a block, by which monitors judge whether a chain, a backup or a read model is current.

use std::time::Duration;

/// How far a block's time may be ahead of a reader's clock. Validators accept 5 s, and the reader's clock may be slow.
const AHEAD_MAX: Duration = Duration::from_mins(1);

/// A block's time is well ahead of the clock, so it does not show how old the block is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DatedAhead(pub Duration);

impl std::fmt::Display for DatedAhead {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "dated {} s ahead of this clock (see docs/runbooks/clock-offset.md)", self.0.as_secs())
    }
}

impl std::error::Error for DatedAhead {}

/// Returns the age of a block. Both times are in milliseconds since 1970.
///
/// Fails if the block is dated more than a minute ahead. Do not treat that as an age of 0: header time never decreases,
/// so a chain that has stopped would look current until the clock reaches that time.
pub fn block_age(block_milliseconds: u64, now_milliseconds: u64) -> Result<Duration, DatedAhead> {
    let ahead = Duration::from_millis(block_milliseconds.saturating_sub(now_milliseconds));
    if ahead > AHEAD_MAX {
        return Err(DatedAhead(ahead));
    }
    Ok(Duration::from_millis(now_milliseconds.saturating_sub(block_milliseconds)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_block_from_the_future_has_no_age() {
        assert_eq!(block_age(1_000, 3_500), Ok(Duration::from_millis(2_500)));
        assert_eq!(block_age(61_000, 1_000), Ok(Duration::ZERO));
        assert_eq!(block_age(61_001, 1_000), Err(DatedAhead(Duration::from_millis(60_001))));
    }
}
