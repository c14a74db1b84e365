//! Why a node stopped: an exit code and a termination message that the operator turns into a condition.

use serde::{Deserialize, Serialize};

/// Why a node exits on its own. The discriminant is the process exit code, and the name is the condition's `reason`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ExitReason {
    /// The configuration is unreadable or inconsistent.
    InvalidConfiguration = 10,
    /// The genesis is malformed, or is not the one this volume has pinned.
    WrongGenesis = 11,
    /// A listening address is taken or cannot be bound.
    AddressUnavailable = 12,
    /// The database is corrupt; it can be rebuilt from peers.
    DatabaseCorrupt = 13,
    /// The signing record is missing, corrupt or bound to another volume, so this key must not sign.
    SigningRecordRefused = 14,
    /// A write or sync failed, so data that was reported as durable may not be.
    StorageFailed = 15,
    /// The chain has activated a protocol version that this binary does not support.
    UpgradeRequired = 16,
    /// A peer has seen a signature by this key that is newer than the signing record. The key must be rotated.
    SignedElsewhere = 17,
    /// The volume is full. The node resumes once the volume has been expanded.
    VolumeFull = 18,
}

impl ExitReason {
    /// Every reason, in order of its code.
    pub const ALL: [Self; 9] = [
        Self::InvalidConfiguration,
        Self::WrongGenesis,
        Self::AddressUnavailable,
        Self::DatabaseCorrupt,
        Self::SigningRecordRefused,
        Self::StorageFailed,
        Self::UpgradeRequired,
        Self::SignedElsewhere,
        Self::VolumeFull,
    ];

    /// The process exit code.
    pub fn code(self) -> u8 {
        self as u8
    }

    /// Looks up the reason for an exit code.
    pub fn from_code(code: i32) -> Option<Self> {
        Self::ALL.into_iter().find(|reason| i32::from(reason.code()) == code)
    }
}

impl std::fmt::Display for ExitReason {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        std::fmt::Debug::fmt(self, formatter)
    }
}

/// The JSON message that an exiting node writes to its termination log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Termination {
    /// Why it stopped.
    pub reason: ExitReason,
    /// The cause and the remedy, in one or two sentences.
    pub message: String,
}

/// The exit of a node whose database has a newer format than it can read. Its termination message has the same two
/// fields as a [`Termination`]. It is not an [`ExitReason`], because programs match that enum exhaustively.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DatabaseTooNew {
    /// The format of the database.
    pub found: u32,
    /// The newest format that the binary can read.
    pub supported: u32,
}

impl DatabaseTooNew {
    /// The process exit code.
    pub const CODE: u8 = 19;
    /// The `reason` of the termination message and of the condition.
    pub const REASON: &str = "DatabaseTooNew";
}

impl std::fmt::Display for DatabaseTooNew {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { found, supported } = self;
        write!(
            formatter,
            "the database has format {found}, and this version reads formats up to {supported}; the data is intact: \
             run the version that last used it, or a later one"
        )
    }
}

#[cfg(test)]
mod tests {
    use super::{DatabaseTooNew, ExitReason};

    #[test]
    fn every_exit_code_maps_back_to_its_reason() {
        for reason in ExitReason::ALL {
            assert_eq!(ExitReason::from_code(i32::from(reason.code())), Some(reason));
        }
        assert_eq!(ExitReason::from_code(1), None);
        assert_eq!(ExitReason::from_code(DatabaseTooNew::CODE.into()), None);
    }
}
