//! The loaded genesis file: its document, its hash, and its validators as protocol types.

use std::fs;
use std::path::Path;

use bizra_proto::ceremony::{Genesis, GenesisFile, decode_hex, genesis_hash};
use bizra_proto::policy::Policy;
use bizra_proto::text;
use bizra_simplex::Block;
use bizra_simplex::types::{Digest, Power, ValidatorIndex};

use super::ConfigurationError;
use crate::util::folder;

/// Name of the copy in the data directory.
const COPY: &str = "genesis-copy.json";

/// A genesis that has passed all its checks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoadedGenesis {
    /// The document.
    pub genesis: Genesis,
    /// Its policy.
    pub policy: Policy,
    /// SHA-256 of the file's exact bytes: the chain's identity.
    pub hash: Digest,
    /// In the order of their indices.
    pub validators: Vec<Member>,
}

/// A validator of the first epoch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// Name of its node.
    pub name: String,
    /// Its consensus public key.
    pub public_key: [u8; 32],
    /// Its voting power.
    pub power: Power,
}

impl LoadedGenesis {
    /// Reads and checks a genesis file.
    pub fn load(path: &Path) -> Result<Self, ConfigurationError> {
        Ok(Self::load_with_bytes(path)?.0)
    }

    /// Like [`Self::load`], and also returns the bytes of the file.
    pub fn load_with_bytes(path: &Path) -> Result<(Self, Vec<u8>), ConfigurationError> {
        let path = &folder::absolute(path);
        let file = text::read_bytes(path, text::LEDGER_FILE_MAX_BYTES)
            .map_err(|source| ConfigurationError::GenesisUnreadable { path: path.to_owned(), source })?;
        let genesis =
            Self::parse(&file).map_err(|source| ConfigurationError::Genesis { path: path.to_owned(), source });
        Ok((genesis?, file))
    }

    /// Stores the bytes of the pinned genesis in the data directory, because a lost file cannot be rebuilt from its hash.
    /// The node does not depend on the copy, so a full volume does not prevent its start.
    pub(crate) fn keep_copy(data_dir: &Path, file: &[u8]) {
        let path = data_dir.join(COPY);
        if !fs::read(&path).is_ok_and(|copy| copy == file)
            && let Err(error) = folder::replace_file(&path, file, folder::DEFAULT_MODE)
        {
            tracing::warn!(%error, path = %path.display(), "cannot store a copy of the genesis; retrying at the next start");
        }
    }

    /// The block at height 0.
    pub fn block(&self) -> Block {
        Block::genesis(self.hash, self.genesis.time_milliseconds)
    }

    /// Checks the bytes of a genesis file.
    pub fn parse(file: &[u8]) -> Result<Self, bizra_proto::ceremony::CeremonyError> {
        let GenesisFile { genesis, policy } = GenesisFile::parse(file)?;
        // `parse` has validated every key and power. An invalid entry would be omitted rather than given a default.
        let validators = genesis
            .validators
            .iter()
            .filter_map(|validator| {
                Some(Member {
                    name: validator.name.clone(),
                    public_key: decode_hex(&validator.public_key)?,
                    power: Power(validator.power()?),
                })
            })
            .collect();
        Ok(Self { genesis, policy, hash: Digest(genesis_hash(file)), validators })
    }

    /// Index of the validator with that key; none for a full node.
    pub fn index_of_key(&self, public_key: &[u8; 32]) -> Option<ValidatorIndex> {
        self.index_where(|member| member.public_key == *public_key)
    }

    /// Index of the validator with that node name.
    pub fn index_of_name(&self, name: &str) -> Option<ValidatorIndex> {
        self.index_where(|member| member.name == name)
    }

    fn index_where(&self, test: impl Fn(&Member) -> bool) -> Option<ValidatorIndex> {
        self.validators.iter().position(test).and_then(|index| u16::try_from(index).ok()).map(ValidatorIndex)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_missing_or_damaged_copy_is_written_with_the_exact_bytes() {
        let data_dir = tempfile::tempdir().unwrap();
        let copy = data_dir.path().join(COPY);
        for _ in 0..2 {
            LoadedGenesis::keep_copy(data_dir.path(), b"{ }\r\n");
            assert_eq!(fs::read(&copy).unwrap(), b"{ }\r\n");
            fs::write(&copy, "damaged").unwrap();
        }
    }
}
