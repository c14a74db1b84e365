//! The column families: which context owns each, and how its tables are laid out and merged.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use rocksdb::compaction_filter::Decision;
use rocksdb::{
    BlockBasedOptions, Cache, DBCompactionStyle, DBCompressionType, MemtableFactory, Options, SliceTransform,
    UniversalCompactOptions,
};

use super::Horizons;

/// Column families, by the context that owns them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Family {
    /// consensus: certificates and proposals above the last finalised block, highest votes seen.
    Consensus,
    /// `block_store`: finalised blocks by height, finalisations by height.
    Blocks,
    /// `block_store`: batches by digest.
    Batches,
    /// `state`: accounts by address.
    Accounts,
    /// `state`: state entries other than accounts.
    State,
    /// `state`: former values of state entries, by entry and checkpoint.
    History,
    /// `state`: receipts by transaction id.
    Transactions,
    /// `state`: totals and the executed height.
    Ledger,
    /// event store: what blocks and bodies do not say of a block's events, by height.
    Events,
}

impl Family {
    /// Every family.
    pub const ALL: [Self; 9] = [
        Self::Consensus,
        Self::Blocks,
        Self::Batches,
        Self::Accounts,
        Self::State,
        Self::History,
        Self::Transactions,
        Self::Ledger,
        Self::Events,
    ];

    /// Those whose entries wait in memory for their checkpoint, as receipts do. History is made by the checkpoint.
    pub(super) const DEFERRED: [Self; 4] = [Self::Accounts, Self::State, Self::Ledger, Self::Events];

    /// Those that grow with the chain and are merged by size.
    pub(super) const MERGED_BY_SIZE: [Self; 2] = [Self::Transactions, Self::History];

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Consensus => "consensus",
            Self::Blocks => "blocks",
            Self::Batches => "batches",
            Self::Accounts => "accounts",
            Self::State => "state",
            Self::History => "history",
            Self::Transactions => "transactions",
            Self::Ledger => "ledger",
            Self::Events => "events",
        }
    }

    /// How the family's tables are laid out.
    pub(super) fn table(self) -> BlockBasedOptions {
        let mut table = BlockBasedOptions::default();
        if matches!(self, Self::Accounts | Self::Transactions) {
            // Whether there is such an account or transaction a filter answers from memory, mostly.
            table.set_bloom_filter(10.0, false);
        }
        table
    }

    /// How RocksDB keeps the family.
    pub(super) fn options(self, cache: &Cache, horizons: Arc<Horizons>) -> Options {
        let mut options = Options::default();
        options.set_compression_type(COMPRESSION);
        options.set_write_buffer_size(32 << 20);
        // Writes, and so votes, do not wait for a flush.
        options.set_max_write_buffer_number(4);
        let mut table = self.table();
        table.set_block_cache(cache);
        // Otherwise every table that is open holds its own, outside of any bound, and memory grows with the database.
        table.set_cache_index_and_filter_blocks(true);
        table.set_pin_l0_filter_and_index_blocks_in_cache(true);
        if Self::MERGED_BY_SIZE.contains(&self) {
            // They grow with the chain, and every table has keys from everywhere: merged by size each entry is written a few times, by
            // levels ever more often.
            options.set_compaction_style(DBCompactionStyle::Universal);
            options.set_universal_compaction_options(&merging());
            options.set_level_zero_file_num_compaction_trigger(MERGED_TOGETHER);
            // A merge of all there is takes minutes, and writes do not wait for it.
            options.set_level_zero_slowdown_writes_trigger(2 * TABLES_MAX);
            options.set_level_zero_stop_writes_trigger(4 * TABLES_MAX);
            // Until `merge_by_size`.
            options.set_disable_auto_compactions(true);
        }
        match self {
            Self::Accounts => {
                // Keys are public keys, written in no order, and several a transaction: a hash table takes them at a quarter of
                // the cost of a skip list. The order is made when the buffer is flushed.
                options.set_prefix_extractor(SliceTransform::create_fixed_prefix(HASHED_BYTES));
                options.set_memtable_factory(MemtableFactory::HashLinkList { bucket_count: HASH_BUCKETS });
            }
            Self::Transactions => {
                options.set_compaction_filter("receipts", move |_, _, value| {
                    keep_above(horizons.transactions.load(Ordering::Relaxed), value.first_chunk())
                });
            }
            Self::History => options.set_compaction_filter("history", move |_, key, _| {
                keep_above(horizons.history.load(Ordering::Relaxed), key.last_chunk())
            }),
            Self::Batches => {
                // Large and, being mostly keys and signatures, hardly compressible. In files of their own they are
                // written once and not again by every compaction. They are pruned in the order in which they came, so that
                // old files die whole: RocksDB's collection would only copy what lives, ever more of it.
                options.set_enable_blob_files(true);
                options.set_min_blob_size(BLOB_BYTES_MIN);
            }
            Self::Consensus | Self::Blocks | Self::State | Self::Ledger | Self::Events => {}
        }
        options.set_block_based_table_factory(&table);
        options
    }
}

/// Of tables.
pub(super) const COMPRESSION: DBCompressionType = DBCompressionType::Lz4;

/// So many tables of a family merged by size are merged at once, neither more nor fewer. An entry is written again each time that the chain
/// has grown twentyfold or so. RocksDB's own way takes earlier merged tables in as soon as the new ones together are as large, by chance after
/// an hour or two: all there is then costs every validator minutes of work at once.
const MERGED_TOGETHER: i32 = 20;

/// Tables that a family merged by size may have before RocksDB merges the newest ones whatever their sizes, each time anew. A week at full load
/// leaves some 80.
const TABLES_MAX: i32 = 256;

/// Of a family merged by size, how much that is forgotten may still be on the disk, of what was kept when all was merged last.
pub(super) const FORGOTTEN_PERCENT_MAX: i32 = 400;

/// More than that comes together only in what is kept for ever.
const NEVER_PERCENT: i32 = 1_000_000;

/// First bytes of a key that are hashed in a write buffer; enough to tell keys apart.
const HASHED_BYTES: usize = 8;

/// Buckets of a hashed write buffer: 1 MiB of pointers for some 200,000 entries.
const HASH_BUCKETS: usize = 1 << 17;

/// Values from this size on live in blob files.
const BLOB_BYTES_MIN: u64 = 1 << 10;

/// How tables of a family merged by size are chosen.
fn merging() -> UniversalCompactOptions {
    let mut merging = UniversalCompactOptions::default();
    merging.set_size_ratio(0);
    merging.set_min_merge_width(MERGED_TOGETHER);
    merging.set_max_merge_width(MERGED_TOGETHER);
    // Until something is forgotten, merging everything frees nothing.
    merging.set_max_size_amplification_percent(NEVER_PERCENT);
    merging
}

/// Options of an open database that let a family merged by size begin to merge. The limit has no other way in.
pub(super) fn merge_by_size() -> [(&'static str, String); 2] {
    [
        ("compaction_options_universal", format!("{{max_read_amp={TABLES_MAX};}}")),
        ("disable_auto_compactions", "false".to_owned()),
    ]
}

/// Keeps an entry above the horizon, and one without a height, which is for its reader to complain of.
fn keep_above(horizon: u64, height: Option<&[u8; 8]>) -> Decision {
    match height {
        Some(height) if u64::from_be_bytes(*height) <= horizon => Decision::Remove,
        _ => Decision::Keep,
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::collections::BTreeMap;

    use rocksdb::WaitForCompactOptions;

    use super::super::Database;
    use super::*;

    /// About as many as in an hour at full load.
    const BUFFERS: u64 = 150;
    /// What a buffer holds on average.
    const ENTRIES: u64 = 200;

    #[test]
    fn no_merge_takes_in_most_of_the_chain_after_an_hour() {
        let folder = tempfile::tempdir().unwrap();
        let database = Database::open(folder.path()).unwrap();
        let family = database.family(Family::History).unwrap();
        let mut numbers = (1_u64..).map(|number| number.wrapping_mul(0x9e37_79b9_7f4a_7c15));
        let (mut before, mut merges) = (BTreeMap::new(), 0);
        for _ in 0..BUFFERS {
            // Buffers are not equally full when they are flushed.
            let entries = ENTRIES * 2 / 3 + numbers.next().unwrap() % (ENTRIES * 2 / 3);
            for number in numbers.by_ref().take(entries as usize) {
                let key = [number.to_be_bytes(), u64::MAX.to_be_bytes()].concat();
                // Large enough that what each table has besides entries is little, as in a node's, and not to be compressed.
                let value: Vec<u8> = (1..64).flat_map(|part| number.wrapping_mul(2 * part + 1).to_be_bytes()).collect();
                database.db.put_cf(family, key, value).unwrap();
            }
            database.db.flush_cf(family).unwrap();
            database.db.wait_for_compact(&WaitForCompactOptions::default()).unwrap();
            let tables = database.db.live_files().unwrap().into_iter();
            let tables = tables.filter(|table| table.column_family_name == Family::History.name());
            let tables: BTreeMap<String, u64> = tables.map(|table| (table.name, table.num_entries)).collect();
            let written: u64 = tables.iter().filter(|(name, _)| !before.contains_key(*name)).map(|(_, n)| n).sum();
            merges += u64::from(written > 2 * ENTRIES);
            assert!(written < 50 * ENTRIES, "a merge wrote {written} entries, of {ENTRIES} that a buffer holds");
            before = tables;
        }
        assert!(merges > 3, "{merges} merges");
    }
}
