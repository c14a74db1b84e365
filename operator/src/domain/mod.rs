//! Pure rules that the controllers share: voting and quorum, object ownership, lost hosts, key reports and conditions.

pub mod conditions;
pub mod hosts;
pub mod key_report;
pub mod ownership;
pub mod quorum;
