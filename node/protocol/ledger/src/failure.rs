//! Reasons why a transaction failed.

/// Why a finalized transaction failed. The discriminant is the stored failure code; 0 stands for success.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[repr(u8)]
pub enum Failure {
    /// Its nonce was not the number of transactions its sender had applied before.
    BadNonce = 1,
    /// The block's height was above its expiry height.
    Expired = 2,
    /// The sender could not pay amount and fee.
    InsufficientBalance = 3,
    /// The stake is smaller than the amount to release, or too small for a validator.
    InsufficientStake = 4,
    /// The release would leave a registered validator without power.
    StakeInUse = 5,
    /// Too many parts of the stake are unbonding already.
    TooManyReleases = 6,
    /// The account owns a validator already.
    AlreadyRegistered = 7,
    /// The account owns no validator.
    NotRegistered = 8,
    /// Another validator has this name.
    NameTaken = 9,
    /// No more validators can be registered.
    RegistryFull = 10,
    /// The validator is active already.
    AlreadyActive = 11,
    /// The validator is not active.
    NotActive = 12,
    /// The validator or its key is jailed.
    Jailed = 13,
    /// Another validator has this consensus key.
    KeyInUse = 14,
    /// The key proof does not refer to one of the last 100 headers or, from protocol version 4, to the genesis.
    StaleKeyProof = 15,
    /// The consensus key did not sign this proof.
    InvalidKeyProof = 16,
    /// The validator is active, or still in a set.
    StillValidating = 17,
    /// The votes do not conflict, or the key did not sign both in that epoch.
    InvalidEvidence = 18,
    /// The evidence is for an epoch whose stakes have unbonded, or for an unknown epoch.
    EvidenceOutOfRange = 19,
    /// The key was punished before.
    AlreadyPunished = 20,
    /// Jailing the validator would bring the jailed power to a third of the total. This needs attention.
    JailingStopped = 21,
    /// The account owns no validator of the set.
    NotAValidator = 22,
    /// The block has reached its limit of signature checks for operations.
    BlockBusy = 23,
    /// The expiry height is more than 100,000 blocks above the block.
    ExpiryTooFar = 24,
    /// The length of an epoch is fixed by the genesis.
    EpochLengthFixed = 25,
    /// Validators signal the protocol version; owners cannot set it.
    ProtocolVersionSignalled = 26,
    /// The unbonding period would be shorter than that of the genesis, which light clients rely on.
    UnbondingTooShort = 27,
    /// The transfer would take the sender's last base unit without paying a fee. An emptied account stays in the state
    /// to keep its nonce, which costs one unit.
    FeeRequired = 28,
    /// The chain admits validators by stake, so an approval has no meaning.
    AdmissionByStake = 29,
    /// The recipient has no account, and the ledger has reached its limit of accounts.
    AccountLimitReached = 30,
    /// Too few of the acting party's keys signed.
    PartyUnauthorized = 31,
    /// No asset has this number.
    UnknownAsset = 32,
    /// The party does not hold the role that the action needs, or may not create assets.
    RoleRequired = 33,
    /// The asset was created without the power that the action needs.
    PowerDisabled = 34,
    /// The asset is paused.
    AssetPaused = 35,
    /// The payer's or the recipient's holding is frozen.
    HolderFrozen = 36,
    /// The payer or the recipient is not on the asset's allowlist.
    HolderNotAllowed = 37,
    /// The mint would raise the supply above the cap.
    CapExceeded = 38,
    /// A key that the action adds to the account did not sign.
    NewKeyUnsigned = 39,
    /// The sender cannot pay for a new account, holding, asset or key list.
    EntryChargeUnpaid = 40,
    /// The tag does not follow the current head of its account's list. It was not appended.
    TagStale = 41,
    /// Too few keys of the tag's account signed, or its first tag lacks room or its fee. It was not appended.
    TagRefused = 42,
}

impl Failure {
    /// Every failure, in order of its number.
    pub const ALL: [Self; 42] = [
        Self::BadNonce,
        Self::Expired,
        Self::InsufficientBalance,
        Self::InsufficientStake,
        Self::StakeInUse,
        Self::TooManyReleases,
        Self::AlreadyRegistered,
        Self::NotRegistered,
        Self::NameTaken,
        Self::RegistryFull,
        Self::AlreadyActive,
        Self::NotActive,
        Self::Jailed,
        Self::KeyInUse,
        Self::StaleKeyProof,
        Self::InvalidKeyProof,
        Self::StillValidating,
        Self::InvalidEvidence,
        Self::EvidenceOutOfRange,
        Self::AlreadyPunished,
        Self::JailingStopped,
        Self::NotAValidator,
        Self::BlockBusy,
        Self::ExpiryTooFar,
        Self::EpochLengthFixed,
        Self::ProtocolVersionSignalled,
        Self::UnbondingTooShort,
        Self::FeeRequired,
        Self::AdmissionByStake,
        Self::AccountLimitReached,
        Self::PartyUnauthorized,
        Self::UnknownAsset,
        Self::RoleRequired,
        Self::PowerDisabled,
        Self::AssetPaused,
        Self::HolderFrozen,
        Self::HolderNotAllowed,
        Self::CapExceeded,
        Self::NewKeyUnsigned,
        Self::EntryChargeUnpaid,
        Self::TagStale,
        Self::TagRefused,
    ];

    /// Looks up a failure by its code.
    pub fn from_number(number: u8) -> Option<Self> {
        Self::ALL.into_iter().find(|&failure| failure as u8 == number)
    }

    /// True if a transaction that fails for this reason has still appended its tag, and so decided its ID (A10).
    pub fn appends_tag(self) -> bool {
        !matches!(self, Self::TagStale | Self::TagRefused)
    }

    /// Stable name for clients and metrics.
    pub fn reason(self) -> &'static str {
        match self {
            Self::BadNonce => "BadNonce",
            Self::Expired => "Expired",
            Self::InsufficientBalance => "InsufficientBalance",
            Self::InsufficientStake => "InsufficientStake",
            Self::StakeInUse => "StakeInUse",
            Self::TooManyReleases => "TooManyReleases",
            Self::AlreadyRegistered => "AlreadyRegistered",
            Self::NotRegistered => "NotRegistered",
            Self::NameTaken => "NameTaken",
            Self::RegistryFull => "RegistryFull",
            Self::AlreadyActive => "AlreadyActive",
            Self::NotActive => "NotActive",
            Self::Jailed => "Jailed",
            Self::KeyInUse => "KeyInUse",
            Self::StaleKeyProof => "StaleKeyProof",
            Self::InvalidKeyProof => "InvalidKeyProof",
            Self::StillValidating => "StillValidating",
            Self::InvalidEvidence => "InvalidEvidence",
            Self::EvidenceOutOfRange => "EvidenceOutOfRange",
            Self::AlreadyPunished => "AlreadyPunished",
            Self::JailingStopped => "JailingStopped",
            Self::NotAValidator => "NotAValidator",
            Self::BlockBusy => "BlockBusy",
            Self::ExpiryTooFar => "ExpiryTooFar",
            Self::EpochLengthFixed => "EpochLengthFixed",
            Self::ProtocolVersionSignalled => "ProtocolVersionSignalled",
            Self::UnbondingTooShort => "UnbondingTooShort",
            Self::FeeRequired => "FeeRequired",
            Self::AdmissionByStake => "AdmissionByStake",
            Self::AccountLimitReached => "AccountLimitReached",
            Self::PartyUnauthorized => "PartyUnauthorized",
            Self::UnknownAsset => "UnknownAsset",
            Self::RoleRequired => "RoleRequired",
            Self::PowerDisabled => "PowerDisabled",
            Self::AssetPaused => "AssetPaused",
            Self::HolderFrozen => "HolderFrozen",
            Self::HolderNotAllowed => "HolderNotAllowed",
            Self::CapExceeded => "CapExceeded",
            Self::NewKeyUnsigned => "NewKeyUnsigned",
            Self::EntryChargeUnpaid => "EntryChargeUnpaid",
            Self::TagStale => "TagStale",
            Self::TagRefused => "TagRefused",
        }
    }
}
