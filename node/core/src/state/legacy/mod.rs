//! What the ledger stores only for the rules of older protocol versions.

pub(super) mod failures;
