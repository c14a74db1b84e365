//! The key `blocks` of section `[retention]` in `node.toml`, which is a number or the word `fit`.

use serde::de::{Error, Unexpected, Visitor};
use serde::{Deserializer, Serializer};

use crate::configuration::RetentionConfiguration;

const FIT: &str = "fit";

impl RetentionConfiguration {
    /// Keeps as many blocks as fit on the volume. The file says `blocks = "fit"`, which older nodes reject instead of
    /// ignoring it.
    pub const FIT: Self = Self { archive: false, blocks: u64::MAX };
}

// Serde passes fields by reference.
#[allow(clippy::trivially_copy_pass_by_ref)]
pub(crate) fn serialize<S: Serializer>(blocks: &u64, serializer: S) -> Result<S::Ok, S::Error> {
    if *blocks == RetentionConfiguration::FIT.blocks {
        return serializer.serialize_str(FIT);
    }
    serializer.serialize_u64(*blocks)
}

pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u64, D::Error> {
    deserializer.deserialize_any(Blocks)
}

struct Blocks;

impl Visitor<'_> for Blocks {
    type Value = u64;

    fn expecting(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "a number of blocks, or {FIT:?}")
    }

    fn visit_u64<E: Error>(self, blocks: u64) -> Result<u64, E> {
        Ok(blocks)
    }

    fn visit_i64<E: Error>(self, blocks: i64) -> Result<u64, E> {
        blocks.try_into().map_err(|_| E::invalid_value(Unexpected::Signed(blocks), &self))
    }

    fn visit_str<E: Error>(self, word: &str) -> Result<u64, E> {
        if word == FIT {
            return Ok(RetentionConfiguration::FIT.blocks);
        }
        Err(E::invalid_value(Unexpected::Str(word), &self))
    }
}
