//! The manifest of a stored snapshot, and the check that it is intact.
//!
//! The file has no checksum, and a wrong root would make the node conclude that its ledger has diverged. The root is
//! therefore stored in a second file, which earlier releases ignore. Without a matching root, the manifest is compared
//! with the chunks. A wrong length in a manifest shows when the chunk is read.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use bizra_simplex::types::Digest;

use super::chunk::{CHUNK_BYTES_MAX, chunk_hash, snapshot_root};

/// The files in a snapshot's directory.
pub(super) const CHUNKS: &str = "chunks";
const MANIFEST: &str = "manifest";
const ROOT: &str = "root";

const VERSION: u8 = 1;
/// A manifest's entry: length and hash of a chunk.
const ENTRY_BYTES: usize = 36;

/// The list of chunks of a snapshot.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Manifest {
    /// Hash of each chunk, in order.
    pub hashes: Vec<Digest>,
    /// Where each chunk ends in the file.
    ends: Vec<u64>,
}

impl Manifest {
    pub(super) fn root(&self) -> Digest {
        snapshot_root(&self.hashes)
    }

    /// The size of all chunks.
    pub(super) fn bytes(&self) -> u64 {
        self.ends.last().copied().unwrap_or_default()
    }

    pub(super) fn push(&mut self, hash: Digest, chunk_bytes: u32) {
        self.ends.push(self.bytes() + u64::from(chunk_bytes));
        self.hashes.push(hash);
    }

    fn start_of(&self, index: usize) -> u64 {
        index.checked_sub(1).map_or(0, |previous| self.ends[previous])
    }

    /// Reads one of the listed chunks. Fails with [`ErrorKind::InvalidData`] if it does not match its entry.
    pub(super) fn read_chunk(&self, chunks: &File, index: usize) -> io::Result<Vec<u8>> {
        let start = self.start_of(index);
        let bytes = self.ends[index] - start;
        if bytes > CHUNK_BYTES_MAX as u64 {
            return Err(invalid(format!("the manifest has an invalid length for chunk {index}")));
        }

        let mut chunk = vec![0; bytes as usize];
        chunks.read_exact_at(&mut chunk, start)?;
        if chunk_hash(&chunk) != self.hashes[index] {
            return Err(invalid(format!("chunk {index} does not match its hash")));
        }
        Ok(chunk)
    }

    /// Writes the manifest and the root to a snapshot's directory.
    pub(super) fn store(&self, folder: &Path) -> io::Result<()> {
        for (name, content) in [(MANIFEST, &self.encode()[..]), (ROOT, &self.root().0)] {
            let mut file = File::create(folder.join(name))?;
            file.write_all(content)?;
            file.sync_all()?;
        }
        Ok(())
    }

    /// Reads the manifest in a snapshot's directory, and verifies its hashes.
    pub(super) fn load(folder: &Path) -> io::Result<Self> {
        let manifest = Self::decode(&fs::read(folder.join(MANIFEST))?);
        let manifest = manifest.ok_or_else(|| invalid("the manifest cannot be decoded".to_owned()))?;

        let chunks = File::open(folder.join(CHUNKS))?;
        if chunks.metadata()?.len() != manifest.bytes() {
            return Err(invalid("the size of the chunks differs from the manifest".to_owned()));
        }

        let root = manifest.root();
        if stored_root(folder) != Some(root) {
            (0..manifest.hashes.len()).try_for_each(|index| manifest.read_chunk(&chunks, index).map(drop))?;
            // If this fails, as on a full volume, the next start reads the chunks again.
            let _ = fs::write(folder.join(ROOT), root.0);
        }
        Ok(manifest)
    }

    fn encode(&self) -> Vec<u8> {
        let mut encoded = vec![VERSION];
        for (index, hash) in self.hashes.iter().enumerate() {
            let chunk_bytes = (self.ends[index] - self.start_of(index)) as u32;
            encoded.extend(chunk_bytes.to_be_bytes());
            encoded.extend(hash.0);
        }
        encoded
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let (entries, rest) = bytes.strip_prefix(&[VERSION])?.as_chunks::<ENTRY_BYTES>();
        let mut manifest = Self::default();
        for entry in entries {
            let (length, hash) = entry.split_first_chunk()?;
            manifest.push(Digest(hash.try_into().ok()?), u32::from_be_bytes(*length));
        }
        (rest.is_empty() && !entries.is_empty()).then_some(manifest)
    }
}

/// The root in a snapshot's directory, which may itself be damaged.
pub(super) fn stored_root(folder: &Path) -> Option<Digest> {
    fs::read(folder.join(ROOT)).ok()?.try_into().ok().map(Digest)
}

fn invalid(what: String) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, what)
}
