//! Waiting for a condition.

pub(crate) use bizra_test_support::wait;
