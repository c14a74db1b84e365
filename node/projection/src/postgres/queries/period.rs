//! Determines which part of a requested period the read model covers, and describes the rest.

use bizra_proto::v1;
use tokio_postgres::types::Type;

use super::columns::signed;
use super::{ReadError, Snapshot};
use crate::postgres::rows::time;

/// The end of the year 9999. PostgreSQL cannot represent every later time.
const TIME_MAX_MILLISECONDS: i64 = 253_402_300_800_000;

const REVERSED: ReadError = ReadError::Invalid("the period ends before it starts; check its start and its end");
const AMBIGUOUS: ReadError = ReadError::Invalid("give each end of the period as a height or as a time, not as both");

/// The bits of [`Period::missing`].
const PRUNED: i64 = 1;
const NOT_MIGRATED: i64 = 2;
const BEHIND: i64 = 4;

/// The heights from which the tables are complete.
pub(super) struct Coverage {
    oldest: i64,
    pub(super) movements: i64,
    pub(super) changes: i64,
}

/// The covered blocks of a request. There are none if `first` exceeds `last`.
#[derive(Clone, Copy)]
pub(super) struct Period {
    pub(super) first: i64,
    pub(super) last: i64,
    /// The reasons why requested blocks are missing, as bits, so that a cursor can hold them.
    pub(super) missing: i64,
}

impl Snapshot<'_> {
    pub(super) async fn coverage(&self) -> Result<Coverage, ReadError> {
        let sql = "SELECT oldest_height, movements_from_height, changes_from_height FROM bizra.coverage";
        let row = self.client.query_typed_one(sql, &[]).await?;
        Ok(Coverage { oldest: row.get(0), movements: row.get(1), changes: row.get(2) })
    }

    async fn height_before(&self, milliseconds: u64) -> Result<i64, ReadError> {
        let time = time(signed(milliseconds).min(TIME_MAX_MILLISECONDS));
        Ok(self.client.query_typed_one("SELECT bizra.height_before($1)", &[(&time, Type::TIMESTAMPTZ)]).await?.get(0))
    }

    /// Resolves the requested period to heights, and cuts off what is not written yet.
    pub(super) async fn period(&self, request: &v1::GetStatementRequest) -> Result<Period, ReadError> {
        let from_time = request.from_time_milliseconds;
        let to_time = request.to_time_milliseconds;
        let ends = [request.from_height.zip(request.to_height), from_time.zip(to_time)];
        if ends.into_iter().flatten().any(|(from, to)| from > to) {
            return Err(REVERSED);
        }

        let first = match (request.from_height, from_time) {
            (Some(_), Some(_)) => return Err(AMBIGUOUS),
            (None, Some(time)) => self.height_before(time).await? + 1,
            (height, None) => height.map_or(0, signed),
        };
        let (last, is_behind) = match (request.to_height.map(signed), to_time) {
            (Some(_), Some(_)) => return Err(AMBIGUOUS),
            (Some(height), None) => (height.min(self.height), height > self.height),
            // Only a block after the period proves that the period has no further blocks.
            (None, Some(time)) => self.height_before(time).await.map(|last| (last, last == self.height))?,
            (None, None) => (self.height, signed(request.node_height).max(first) > self.height),
        };

        if first > last + 1 && !is_behind {
            return Err(REVERSED);
        }
        Ok(Period { first, last, missing: if is_behind { BEHIND } else { 0 } })
    }
}

impl Period {
    /// Cuts off the blocks below `first`, from which a table is complete.
    pub(super) fn starting_at(self, first: i64, coverage: &Coverage) -> Self {
        let pruned = if self.first < coverage.oldest { PRUNED } else { 0 };
        let not_migrated = if self.first.max(coverage.oldest) < first { NOT_MIGRATED } else { 0 };
        Self { first: self.first.max(first), missing: self.missing | pruned | not_migrated, ..self }
    }

    /// Describes what is missing. `remedy` says how to get the rows that an earlier release did not write.
    pub(super) fn gaps(self, remedy: &str) -> Vec<v1::HistoryGap> {
        let Self { first, last, missing } = self;
        let early = format!("history before height {first} is missing");
        [
            (PRUNED, "Pruned", format!("{early}: old blocks were pruned; use a read model with a larger --keep-gib")),
            (NOT_MIGRATED, "NotMigrated", format!("{early}: an earlier release wrote the read model; {remedy}")),
            (BEHIND, "Behind", format!("history after height {last} is missing: the period has not ended, or the projection lags; retry later")),
        ]
        .into_iter()
        .filter(|(bit, ..)| missing & bit != 0)
        .map(|(_, reason, message)| v1::HistoryGap { reason: reason.to_owned(), message })
        .collect()
    }
}
