//! The chart of recent throughput, as SVG. It is computed from the summaries and times of the latest blocks.

use bizra_simplex::types::Height;
use maud::{Markup, html};

use super::markup::timestamp;
use crate::api::Api;
use crate::description::grouped;
use crate::storage::StorageError;

const BARS: u64 = 60;

/// A full chart shows 15 minutes.
const BAR_SECONDS_MAX: u64 = 15;

/// Maximum blocks in the chart. A busy chain makes them within minutes, and its chart is shorter.
const BLOCKS_MAX: u64 = 8_192;

/// The size of a bar at full height, and the distance between bars, in the units of the drawing.
const BAR_WIDTH: u64 = 8;
const BAR_HEIGHT: u64 = 100;
const BAR_STEP: u64 = 10;

/// Transactions in consecutive intervals. The last interval contains the latest block.
pub(super) struct Throughput {
    /// Unix time at which the first interval begins.
    start_milliseconds: u64,
    bar_seconds: u64,
    pub(super) bars: Vec<u64>,
}

/// A pruned block counts as old.
fn block_time(api: &Api, height: u64) -> Result<u64, StorageError> {
    Ok(api.blocks.block(Height(height))?.map_or(0, |block| block.header.time_milliseconds))
}

impl Throughput {
    pub(super) fn read(api: &Api, last: u64) -> Result<Self, StorageError> {
        let first = last.saturating_sub(BLOCKS_MAX - 1).max(api.ledger.searchable_from()?).min(last);
        let first_time = block_time(api, first)?;
        let last_time = block_time(api, last)?;

        let covered_seconds = last_time.saturating_sub(first_time).div_ceil(1_000);
        let bar_seconds = covered_seconds.div_ceil(BARS - 1).clamp(1, BAR_SECONDS_MAX);
        let bar_milliseconds = bar_seconds * 1_000;

        // Intervals are aligned, so that they keep their values when the page refreshes. An interval whose blocks are
        // not all read is omitted.
        let last_bar = last_time / bar_milliseconds;
        let first_complete = if first <= 1 { 0 } else { first_time / bar_milliseconds + 1 };
        let first_bar = last_bar.saturating_sub(BARS - 1).max(first_complete).min(last_bar);

        let bars = vec![0; (last_bar - first_bar + 1) as usize];
        let mut throughput = Self { start_milliseconds: first_bar * bar_milliseconds, bar_seconds, bars };
        throughput.add(api, &api.ledger.transaction_counts(first..=last)?)?;
        Ok(throughput)
    }

    /// Adds the transactions of ascending blocks. Times never decrease, so a binary search finds the blocks of each bar.
    fn add(&mut self, api: &Api, counts: &[(u64, u32)]) -> Result<(), StorageError> {
        let Some((first, _)) = counts.first() else { return Ok(()) };
        let (last, _) = &counts[counts.len() - 1];
        let bar = self.bar_at(block_time(api, *first)?);
        if first != last && bar != self.bar_at(block_time(api, *last)?) {
            let (older, newer) = counts.split_at(counts.len() / 2);
            self.add(api, older)?;
            return self.add(api, newer);
        }

        if let Some(total) = bar.and_then(|bar| self.bars.get_mut(bar)) {
            *total += counts.iter().map(|(_, count)| u64::from(*count)).sum::<u64>();
        }
        Ok(())
    }

    fn bar_at(&self, milliseconds: u64) -> Option<usize> {
        let elapsed = milliseconds.checked_sub(self.start_milliseconds)?;
        Some((elapsed / (self.bar_seconds * 1_000)) as usize)
    }

    fn peak(&self) -> u64 {
        self.bars.iter().copied().max().unwrap_or(0)
    }

    /// Transactions per second in the highest bar.
    fn peak_rate(&self) -> String {
        const WHOLE_FROM: u64 = 10;
        match self.peak() / self.bar_seconds {
            rate @ WHOLE_FROM.. => grouped(rate),
            _ => format!("{:.1}", self.peak() as f64 / self.bar_seconds as f64),
        }
    }

    /// The time of day at which a bar begins.
    fn clock(&self, bar: u64) -> String {
        let time = timestamp(self.start_milliseconds.saturating_add(bar * self.bar_seconds * 1_000));
        time.map_or_default(|time| time.strftime("%H:%M:%S").to_string())
    }

    pub(super) fn chart(&self) -> Markup {
        let count = self.bars.len() as u64;
        let total: u64 = self.bars.iter().sum();
        let seconds = count * self.bar_seconds;
        let period = if seconds < 120 { format!("{seconds} seconds") } else { format!("{} minutes", seconds / 60) };
        let summary = format!("{} in {period}, at most {} per second", grouped(total), self.peak_rate());
        let peak = self.peak().max(1);

        html! {
            div .heading { h2 { "Transactions over time" } span .quiet { (summary) } }
            div .chart {
                svg viewBox={ "0 0 " (count * BAR_STEP) " " (BAR_HEIGHT) } preserveAspectRatio="none" role="img"
                    aria-label={ "Transactions: " (summary) } {
                    @for (bar, transactions) in (0..).zip(&self.bars) {
                        @let height = (transactions * BAR_HEIGHT).div_ceil(peak).max(1);
                        rect .idle[*transactions == 0] x=(bar * BAR_STEP + 1) y=(BAR_HEIGHT - height) width=(BAR_WIDTH)
                            height=(height) { title { (self.clock(bar)) " UTC: " (grouped(*transactions)) } }
                    }
                }
                p { span { (self.clock(0)) } span { (self.bar_seconds) " s per bar" } span { (self.clock(count)) " UTC" } }
            }
        }
    }
}
