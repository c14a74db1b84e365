//! The short form of the crash campaign.

mod short;
