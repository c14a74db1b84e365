//! Copies rows into tables and their partitions.

use tokio_postgres::types::ToSql;

/// Number of heights per partition.
pub(super) const PARTITION_BLOCKS: i64 = 100_000;

/// The tables that are partitioned by height, and whose old partitions are dropped.
pub(super) const PARTITIONED: [&str; 5] =
    ["account_transactions", "transactions", "asset_movements", "movements", "changes"];

pub(super) type Value<'a> = &'a (dyn ToSql + Sync);

/// Copies rows into a table. The columns are listed by name, because a later version may have added some. This is a
/// macro because a row's values are borrowed for one call only.
macro_rules! copy {
    ($transaction:expr, $target:expr, [$($kind:ident),*], $rows:expr, $row:pat => [$($value:expr),* $(,)?]) => {{
        let sink = $transaction.copy_in(&format!("COPY {} FROM STDIN BINARY", $target)).await?;
        let types = [$(::tokio_postgres::types::Type::$kind),*];
        let mut writer = ::std::pin::pin!(::tokio_postgres::binary_copy::BinaryCopyInWriter::new(sink, &types));
        for $row in $rows {
            writer.as_mut().write(&[$(&$value as $crate::postgres::bulk::Value<'_>),*]).await?;
        }
        writer.finish().await?
    }};
}
pub(super) use copy;

pub(super) fn partition(height: i64) -> i64 {
    height / PARTITION_BLOCKS
}

/// Groups rows of ascending heights by the number of their partition. Copying directly into a partition avoids routing
/// each row through the parent table.
pub(super) fn by_partition<T>(rows: &[T], height: fn(&T) -> i64) -> Vec<(i64, &[T])> {
    let groups = rows.chunk_by(|left, right| partition(height(left)) == partition(height(right)));
    groups.filter_map(|group| Some((partition(height(group.first()?)), group))).collect()
}
