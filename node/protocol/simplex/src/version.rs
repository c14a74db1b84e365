//! Protocol versions and their rules.

use crate::legacy::{self, Legacy};
use crate::{Thresholds, VALIDATORS_MIN};

/// A version number as it appears in headers. This build may not support it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Version(pub u32);

impl std::fmt::Display for Version {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.fmt(formatter)
    }
}

/// A version that this build supports. An epoch uses one version for all its views (P1), and a core can be created only
/// for a supported version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Protocol {
    /// The initial rules.
    V1 = 1,
    /// Blocks carry equivocation reports (V7).
    V2 = 2,
    /// An included transaction uses its nonce even if it fails (D1).
    V3 = 3,
    /// Validators join by approval or on probation (E7, E8).
    V4 = 4,
    /// Issued assets, atomic transactions and account keys (A1 to A5).
    V5 = 5,
    /// Owners vote on the ledger's capacity (A6 to A8).
    V6 = 6,
    /// A validator change ends the epoch early (E9).
    V7 = 7,
    /// What is stored is paid for, the fee is a cap, a quorum acts at once, IDs are on the chain, and outcomes are
    /// attested (D8 to D10, A9, A10, E3, E4, E8, E9, H5).
    V8 = 8,
}

/// The rules of one version: those of the specification, with that version's departures.
///
/// The ledger and consensus read [`Self::legacy`]. All other code asks for a capability, and compares no version numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rules {
    /// How the version departs from the specification. A reader of today's rules can skip every branch that names it.
    pub legacy: Legacy,
}

impl Rules {
    /// The rules of the specification, without any departure.
    pub const CURRENT: Self = Self::of(Protocol::LATEST.version());

    /// Returns the rules of a version that a node reports. A version that this build lacks counts as the nearest one.
    pub const fn of(version: Version) -> Self {
        Self { legacy: Legacy::of(version) }
    }

    /// The maximum number of equivocation reports in a block (V7).
    pub fn equivocations_max(self) -> usize {
        if self.legacy.lacks_reports { 0 } else { EQUIVOCATIONS_MAX }
    }

    /// How far a block's time may be ahead of the clock of a validator that votes for it (H4).
    pub fn time_ahead_max_milliseconds(self) -> u64 {
        if self.legacy.tolerates_wrong_time { legacy::TIME_AHEAD_MAX_MILLISECONDS } else { TIME_AHEAD_MAX_MILLISECONDS }
    }

    /// True if members' owners can vote on the chain's policy and on power limits (E7).
    pub fn has_ballots(self) -> bool {
        !self.legacy.lacks_ballots
    }

    /// True if each draft of a restart document has a random nonce (E6).
    pub fn has_restart_nonce(self) -> bool {
        !self.legacy.lacks_restart_nonce
    }

    /// True if transactions may use format 2, and with it assets and account keys (A1).
    pub fn has_format_2(self) -> bool {
        !self.legacy.lacks_format_2
    }

    /// True if a policy vote may include a capacity (A6).
    pub fn has_capacity(self) -> bool {
        !self.legacy.lacks_capacity
    }

    /// True if an epoch can end before its era does (E9).
    pub fn has_early_cutoffs(self) -> bool {
        !self.legacy.lacks_early_cutoffs
    }

    /// True if a transaction's fee is the most that it pays, instead of what it pays (A9).
    pub fn caps_fees(self) -> bool {
        !self.legacy.charges_whole_fee
    }

    /// True if a transaction may have a tag (A10).
    pub fn has_tags(self) -> bool {
        !self.legacy.lacks_tags
    }

    /// Returns the thresholds against which the changes at one boundary are measured. They must be unable to halt the
    /// chain (E3). `members` and `old_power` describe the outgoing set.
    ///
    /// A set that tolerates no fault is measured by its new total power alone, so that three equal validators can admit
    /// a fourth.
    pub fn change_limit(self, members: usize, old_power: u128, new_power: u128) -> Thresholds {
        if members < VALIDATORS_MIN && !self.legacy.small_sets_cannot_grow {
            Thresholds::of(new_power)
        } else {
            Thresholds::of(old_power.min(new_power))
        }
    }
}

impl Protocol {
    /// All versions, in ascending order.
    pub const ALL: [Self; 8] = [Self::V1, Self::V2, Self::V3, Self::V4, Self::V5, Self::V6, Self::V7, Self::V8];

    /// The highest version.
    pub const LATEST: Self = Self::V8;

    /// Returns the protocol with this version number, if this build supports it.
    pub fn known(version: Version) -> Option<Self> {
        Self::ALL.into_iter().find(|known| known.version() == version)
    }

    /// Its number.
    pub const fn version(self) -> Version {
        Version(self as u32)
    }

    /// Returns the rules of this version.
    pub fn rules(self) -> Rules {
        Rules::of(self.version())
    }
}

/// How far a block's time may be ahead of a voter's clock (H4).
const TIME_AHEAD_MAX_MILLISECONDS: u64 = 5_000;

/// The maximum number of equivocation reports in a block. It limits the size of a header and the verification
/// work that a leader can cause. In practice, far fewer reports are pending at one time.
pub const EQUIVOCATIONS_MAX: usize = 4;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn known_versions_round_trip_and_unknown_ones_are_rejected() {
        for protocol in Protocol::ALL {
            assert_eq!(Protocol::known(protocol.version()), Some(protocol));
            assert!(protocol <= Protocol::LATEST);
        }
        assert_eq!(Protocol::known(Version(0)), None);
        assert_eq!(Protocol::known(Version(Protocol::LATEST.version().0 + 1)), None);
    }

    #[test]
    fn only_the_latest_version_has_no_departures() {
        for protocol in Protocol::ALL {
            assert_eq!(protocol.rules().legacy == Legacy::default(), protocol == Protocol::LATEST, "{protocol:?}");
        }
    }
}
