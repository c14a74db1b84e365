//! Encodes unsigned 64-bit integers as `numeric`, the only PostgreSQL type that can hold them.

use std::error::Error;

use bytes::{BufMut as _, BytesMut};
use tokio_postgres::types::{IsNull, ToSql, Type, to_sql_checked};

/// A `u64` that is written as `numeric` without loss.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Number(pub(super) u64);

/// `numeric` is sent in digits of this base.
const BASE: u64 = 10_000;

/// The number of such digits in `u64::MAX`.
const DIGITS_MAX: usize = 5;

impl ToSql for Number {
    fn to_sql(&self, _: &Type, out: &mut BytesMut) -> Result<IsNull, Box<dyn Error + Sync + Send>> {
        let mut digits = Vec::with_capacity(DIGITS_MAX);
        let mut rest = self.0;
        while rest > 0 {
            digits.push((rest % BASE) as u16);
            rest /= BASE;
        }

        out.put_u16(digits.len() as u16);
        // The weight (the first digit's power of the base), followed by sign and scale.
        out.put_u16(digits.len().saturating_sub(1) as u16);
        out.put_u32(0);
        digits.iter().rev().for_each(|digit| out.put_u16(*digit));
        Ok(IsNull::No)
    }

    fn accepts(kind: &Type) -> bool {
        *kind == Type::NUMERIC
    }

    to_sql_checked!();
}
