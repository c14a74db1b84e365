//! Holds a whole signed run in a temporary file, so that a long run signs nothing on the cores that it measures.

use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read as _, Seek as _, Write as _};
use std::path::Path;
use std::time::Duration;

use bytes::Bytes;

use super::plan::{Plan, SECTION_SECONDS, Scheduled, Section};

/// Expiry heights advance at this rate, slightly below that of a chain under heavy load. A transfer is valid while the
/// chain is between 10,000 blocks behind this estimate and 90,000 ahead of it.
const BLOCKS_PER_SECOND: u64 = 10;

/// Signed sections. The file has no name, so it disappears with the process.
pub(super) struct Spool {
    file: BufReader<File>,
    /// For each section, the number of transactions of each stream.
    counts: std::vec::IntoIter<Vec<usize>>,
}

impl Spool {
    /// Signs the rest of a plan, for a run that starts at about this height.
    pub(super) fn sign(plan: &mut Plan, height: u64, directory: &Path) -> io::Result<Self> {
        let (mut file, mut counts) = (BufWriter::new(tempfile::tempfile_in(directory)?), Vec::new());
        let expected_height = |sections: usize| height + sections as u64 * SECTION_SECONDS * BLOCKS_PER_SECOND;
        while let Some(section) = plan.sign(SECTION_SECONDS, expected_height(counts.len())) {
            for Scheduled { due, bytes } in section.iter().flatten() {
                file.write_all(&(due.as_micros() as u64).to_be_bytes())?;
                file.write_all(&(bytes.len() as u64).to_be_bytes())?;
                file.write_all(bytes)?;
            }
            counts.push(section.iter().map(Vec::len).collect());
        }
        let mut file = file.into_inner()?;
        // Otherwise the kernel would write it during the run.
        file.sync_data()?;
        file.rewind()?;
        Ok(Self { file: BufReader::new(file), counts: counts.into_iter() })
    }

    /// Reads the next section. Returns `None` at the end.
    pub(super) fn read(&mut self) -> io::Result<Option<Section>> {
        let Some(counts) = self.counts.next() else { return Ok(None) };
        counts
            .into_iter()
            .map(|count| (0..count).map(|_| self.transaction()).collect())
            .collect::<Result<_, _>>()
            .map(Some)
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

    use bizra_transaction::ChainId;

    use super::super::accounts;
    use super::super::parties::{Parties, Pattern};
    use super::super::plan::End;
    use super::*;

    #[test]
    fn a_spool_returns_the_sections_of_its_plan_with_advancing_expiry_heights() {
        let plan = || {
            let (chain, end) = (ChainId::new("demo-1").unwrap(), (End::Seconds(25), Arc::new(4.into())));
            let streams = NonZeroUsize::new(2).unwrap();
            Plan::new(
                (chain, 3, Parties::all(Pattern::Ring, 3)),
                accounts::derive("test", &[0, 1, 2]),
                vec![0; 3],
                end,
                streams,
            )
        };
        let (mut live, mut spool) = (plan(), Spool::sign(&mut plan(), 7, &std::env::temp_dir()).unwrap());
        let content = |section: Section| -> Vec<Vec<_>> {
            section.into_iter().map(|part| part.into_iter().map(|one| (one.due, one.bytes)).collect()).collect()
        };
        for height in [7, 107, 207] {
            assert_eq!(content(spool.read().unwrap().unwrap()), content(live.sign(SECTION_SECONDS, height).unwrap()));
        }
        assert!(spool.read().unwrap().is_none());
    }
}
