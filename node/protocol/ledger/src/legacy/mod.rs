//! The rules and stored forms of older protocol versions that are more than one branch. Old chains run under them until
//! a newer version activates, and replay under them for good. [`bizra_simplex::Legacy`] lists all departures.

pub(crate) mod records;
pub(crate) mod transactions;
