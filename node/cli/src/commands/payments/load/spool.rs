//! Holds a whole signed run in a temporary file, so that a long run signs nothing on the cores that it measures.

use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read as _, Seek as _, Write as _};
use std::path::Path;
use std::time::Duration;

use bizra_ledger::RECEIPT_BLOCKS;
use bytes::Bytes;

use super::plan::{EXPIRY_BLOCKS, Plan, SECTION_SECONDS, Section};
use super::stream::Scheduled;
use crate::output::progress;

/// Expiry heights advance at this rate, slightly below that of a chain under heavy load.
const BLOCKS_PER_SECOND: u64 = 10;

/// A section must stay valid for this many blocks after it is read: four minutes at 40 blocks per second.
const VALID_BLOCKS_MIN: u64 = 10_000;

/// Signed sections. The file has no name, so it disappears with the process.
pub(super) struct Spool {
    file: BufReader<File>,
    /// For each section, its expiry height and the number of transactions of each stream.
    sections: std::vec::IntoIter<(u64, Vec<usize>)>,
    warned: bool,
}

impl Spool {
    /// Signs the rest of a plan, for a run that starts at about this height. The plan's rate must not change afterward.
    pub(super) fn sign(mut plan: Plan, mut height: u64, directory: &Path) -> io::Result<Self> {
        let mut file = BufWriter::new(tempfile::tempfile_in(directory)?);
        let mut sections = Vec::new();
        while let Some(section) = plan.sign(SECTION_SECONDS, height) {
            for Scheduled { due, bytes } in section.iter().flatten() {
                file.write_all(&(due.as_micros() as u64).to_be_bytes())?;
                file.write_all(&(bytes.len() as u64).to_be_bytes())?;
                file.write_all(bytes)?;
            }
            sections.push((height.saturating_add(EXPIRY_BLOCKS), section.iter().map(Vec::len).collect()));
            height = height.saturating_add(SECTION_SECONDS * BLOCKS_PER_SECOND);
        }

        let mut file = file.into_inner()?;
        // Otherwise the kernel would write it during the run.
        file.sync_data()?;
        file.rewind()?;
        Ok(Self { file: BufReader::new(file), sections: sections.into_iter(), warned: false })
    }

    /// Returns the plan's next section, or `None` at the end. Signs it again if the stored copy is not valid at `height`.
    pub(super) fn next(&mut self, plan: &mut Plan, height: u64) -> io::Result<Option<Section>> {
        let Some((expiry_height, counts)) = self.sections.next() else { return Ok(None) };
        let streams = counts.into_iter().map(|count| (0..count).map(|_| self.transaction()).collect());
        let stored = streams.collect::<io::Result<Section>>()?;
        if (VALID_BLOCKS_MIN..=RECEIPT_BLOCKS).contains(&expiry_height.saturating_sub(height)) {
            plan.skip(SECTION_SECONDS);
            return Ok(Some(stored));
        }

        if !std::mem::replace(&mut self.warned, true) {
            progress(format_args!(
                "signing during the run: the expiry height {expiry_height} does not suit height {height}"
            ));
        }
        Ok(plan.sign(SECTION_SECONDS, height))
    }

    fn transaction(&mut self) -> io::Result<Scheduled> {
        let mut header = [[0; 8]; 2];
        self.file.read_exact(header.as_flattened_mut())?;
        let [due, length] = header.map(u64::from_be_bytes);
        let mut bytes = vec![0; length as usize];
        self.file.read_exact(&mut bytes)?;
        Ok(Scheduled { due: Duration::from_micros(due), bytes: Bytes::from(bytes) })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::num::NonZeroUsize;
    use std::sync::Arc;

    use super::super::accounts;
    use super::super::parties::{Parties, Pattern};
    use super::super::plan::{End, PlanOptions};
    use super::super::signing::Target;
    use super::*;

    /// Reads three sections at the chain's `heights`, and compares them with sections signed at `signed_at`.
    fn assert_sections(heights: [u64; 3], signed_at: [u64; 3]) {
        let options = PlanOptions {
            target: Target::at(5),
            memo_bytes: 3,
            parties: Parties::all(Pattern::Ring, 3),
            end: End::Seconds(25),
            rate: Arc::new(4.into()),
            streams: NonZeroUsize::new(2).unwrap(),
        };
        let mut plan = Plan::new(options, accounts::derive("test", &[0, 1, 2]), vec![0; 3]);
        let (mut live, mut spool) = (plan.clone(), Spool::sign(plan.clone(), 20_000, &std::env::temp_dir()).unwrap());
        let content = |section: Section| -> Vec<Vec<_>> {
            section.into_iter().map(|part| part.into_iter().map(|one| (one.due, one.bytes)).collect()).collect()
        };
        for (height, signed_at) in heights.into_iter().zip(signed_at) {
            let section = spool.next(&mut plan, height).unwrap().unwrap();
            assert_eq!(content(section), content(live.sign(SECTION_SECONDS, signed_at).unwrap()));
        }
        assert!(plan.is_signed() && spool.next(&mut plan, 0).unwrap().is_none());
    }

    #[test]
    fn a_spool_returns_the_sections_of_its_plan_with_advancing_expiry_heights() {
        assert_sections([20_000, 20_050, 100_200], [20_000, 20_100, 20_200]);
    }

    #[test]
    fn a_section_that_would_expire_on_a_fast_chain_is_signed_again() {
        assert_sections([20_000, 100_101, 200_000], [20_000, 100_101, 200_000]);
    }

    #[test]
    fn a_section_that_expires_too_far_ahead_of_a_slow_chain_is_signed_again() {
        assert_sections([10_000, 10_099, 10_200], [20_000, 10_099, 20_200]);
    }
}
