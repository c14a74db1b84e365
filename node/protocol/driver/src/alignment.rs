//! Decides when the load is high enough for batches and views to follow one clock (T6).
//!
//! All origins then end their batches at the same wall-clock tick. A validator verifies a tick's batches in one equation,
//! and one view orders them. A skewed clock or a late origin costs only efficiency and a bounded wait.

use std::collections::BTreeMap;

use bizra_chain::PublicKey;
use bizra_simplex::types::Millis;

/// The interval between ticks, in milliseconds. It exceeds a view at a one-way delay of 20 ms, so that views that have
/// fallen behind the ticks catch up.
pub const TICK_MILLISECONDS: u64 = 60;

/// The default of [`crate::Settings::aligned_from_bytes`]: about 60 transfers per second. A client that waits for each
/// payment stays below it, unless its transactions exceed about 450 bytes.
pub const ALIGNED_FROM_BYTES: usize = 16 << 10;

/// The period over which the load is measured, in milliseconds.
const PERIOD: u64 = 1_000;

/// How long an origin is expected to send further batches after its last one, in milliseconds.
const ACTIVE_TIME: u64 = 2 * TICK_MILLISECONDS;

/// How long the first batch of a tick waits for the others, in milliseconds. It covers that delay and their
/// verification.
const WAIT_MAX: u64 = 40;

/// The recent load, and the wait for the current tick's batches.
pub(crate) struct Alignment {
    from_bytes: usize,
    is_aligned: bool,
    period_start: Millis,
    /// The payload bytes that have arrived in this period.
    bytes: usize,
    /// When the last batch of each active origin arrived.
    active: BTreeMap<PublicKey, Millis>,
    waits_until: Option<Millis>,
}

impl Alignment {
    pub(crate) fn new(from_bytes: usize, now: Millis) -> Self {
        Self { from_bytes, is_aligned: false, period_start: now, bytes: 0, active: BTreeMap::new(), waits_until: None }
    }

    /// Starts a turn.
    pub(crate) fn advance(&mut self, now: Millis) {
        self.active.retain(|_, last| now < last.plus(ACTIVE_TIME));

        let elapsed = now.0.saturating_sub(self.period_start.0);
        if elapsed >= PERIOD {
            // The lower threshold keeps a load near the limit from switching back and forth.
            let threshold = if self.is_aligned { self.from_bytes / 4 * 3 } else { self.from_bytes };
            self.is_aligned = self.bytes as u64 * PERIOD / elapsed >= threshold as u64;

            self.period_start = now;
            self.bytes = 0;
        }
    }

    pub(crate) fn note_batch(&mut self, now: Millis, author: PublicKey, bytes: usize) {
        self.bytes += bytes;
        self.active.insert(author, now);
    }

    /// Returns the origins that are expected to send a batch at each tick, or `None` if the load is low.
    pub(crate) fn origins(&self) -> Option<impl Iterator<Item = &PublicKey>> {
        self.is_aligned.then(|| self.active.keys())
    }

    /// Returns true if ordering should wait for the other batches of a tick. `work` has the arrival time of each
    /// origin's first batch that waits for a block.
    ///
    /// A node's own batch arrives one network delay before the others. A leader that proposed it alone would make them
    /// wait for a whole view.
    pub(crate) fn waits(&mut self, now: Millis, work: &BTreeMap<PublicKey, Millis>) -> bool {
        let is_incomplete = self.origins().is_some_and(|mut origins| origins.any(|origin| !work.contains_key(origin)));
        let until = work.values().min().map(|first| first.plus(WAIT_MAX));
        self.waits_until = until.filter(|until| is_incomplete && now < *until);
        self.waits_until.is_some()
    }

    /// Returns when the current wait ends.
    pub(crate) fn due(&self) -> Option<Millis> {
        self.waits_until
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ORIGINS: [PublicKey; 2] = [PublicKey([1; 32]), PublicKey([2; 32])];

    #[test]
    fn alignment_starts_at_the_threshold_and_ends_below_three_quarters_of_it() {
        let (mut alignment, mut now) = (Alignment::new(1_000, Millis(0)), Millis(0));
        let periods = [(999, 1), (1_000, 1), (750, 1), (749, 1), (999, 1), (1_999, 2), (2_000, 2), (0, 1)];
        let aligned = periods.map(|(bytes, seconds)| {
            alignment.note_batch(now, ORIGINS[0], bytes);
            now = now.plus(seconds * PERIOD);
            alignment.advance(now);
            alignment.origins().is_some()
        });
        assert_eq!(aligned, [false, true, true, false, false, false, true, false]);
    }

    #[test]
    fn an_origin_that_stops_sending_is_awaited_for_two_ticks() {
        let mut alignment = Alignment::new(0, Millis(0));
        alignment.note_batch(Millis(PERIOD), ORIGINS[1], 1);
        let waits = [1, 2].map(|ticks| {
            let now = Millis(PERIOD + ticks * TICK_MILLISECONDS);
            alignment.advance(now);
            alignment.note_batch(now, ORIGINS[0], 1);
            alignment.waits(now, &BTreeMap::from([(ORIGINS[0], now)]))
        });
        assert_eq!(waits, [true, false]);
    }
}
