//! The single table of the ways in which older protocol versions depart from the specification (P4).

use crate::version::{Protocol, Version};

/// How far a block's time may be ahead under [`Legacy::tolerates_wrong_time`].
pub(crate) const TIME_AHEAD_MAX_MILLISECONDS: u64 = 3_600_000;

/// The departures of one version. The latest version has none, which is the default.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "each flag is an independent rule")]
pub struct Legacy {
    /// Blocks carry no equivocation reports (V7).
    pub lacks_reports: bool,
    /// A failed transaction uses no nonce and pays no fee, and none is skipped for its nonce or expiry (D1).
    pub failures_are_free: bool,
    /// An account's last base unit can leave it without a fee.
    pub empties_for_free: bool,
    /// A long epoch can drop its own validator set from the state, and those that it may report (E1).
    pub drops_running_set: bool,
    /// Released stake is paid out even while the power that it backs can vote (E4).
    pub pays_out_voting_stake: bool,
    /// A vote can lower the unbonding period below its genesis value (E5).
    pub shortens_unbonding: bool,
    /// No stake displaces a registration that was never active.
    pub keeps_idle_registrations: bool,
    /// Owners cannot vote on a policy or on power limits (E7).
    pub lacks_ballots: bool,
    /// No member is on probation (E8).
    pub lacks_probation: bool,
    /// Validator changes apply in the order of their requests alone (E3).
    pub orders_changes_by_age: bool,
    /// A new price of power also changes the members' power (E4).
    pub reprices_members: bool,
    /// A key proof must sign a recent block (E3).
    pub refuses_genesis_proofs: bool,
    /// All senders share a block's proof checks, and a transaction that finds none left fails.
    pub pools_proof_checks: bool,
    /// Addresses of small order can send, although anybody can sign for them.
    pub small_order_spends: bool,
    /// A block's time may be an hour ahead (H4).
    pub tolerates_wrong_time: bool,
    /// A restart document has no nonce (E6).
    pub lacks_restart_nonce: bool,
    /// Accounts are neither counted nor limited (D7).
    pub lacks_account_limit: bool,
    /// There is no format 2, and so there are no assets, sponsors or account keys (A1 to A5).
    pub lacks_format_2: bool,
    /// There is no capacity, and a full ledger has only the owners' reserve (A6 to A8).
    pub lacks_capacity: bool,
    /// No epoch ends early, so epoch numbers count eras (E9).
    pub lacks_early_cutoffs: bool,
    /// The old total power also limits the changes of a set that tolerates no fault (E3).
    pub small_sets_cannot_grow: bool,
    /// Owners have no allowance, so skipped and exempt transactions are stored for free (D8).
    pub lacks_allowances: bool,
    /// A transaction pays its whole fee, and any price for its entries on top (A9).
    pub charges_whole_fee: bool,
    /// A vote or a jailing counts as a request of the owner that it concerns, and changes are ordered by kind (E3, E4, E9).
    pub charges_any_change: bool,
    /// A validator that joins by approval is not on probation (E8).
    pub approval_skips_probation: bool,
    /// Transactions have no tags (A10).
    pub lacks_tags: bool,
    /// Validators do not attest the results of blocks, so only a header proves an outcome (H5).
    pub lacks_attestations: bool,
}

impl Legacy {
    pub(crate) const fn of(version: Version) -> Self {
        Self {
            lacks_reports: version.is_before(Protocol::V2),

            failures_are_free: version.is_before(Protocol::V3),
            empties_for_free: version.is_before(Protocol::V3),
            drops_running_set: version.is_before(Protocol::V3),
            pays_out_voting_stake: version.is_before(Protocol::V3),
            shortens_unbonding: version.is_before(Protocol::V3),
            keeps_idle_registrations: version.is_before(Protocol::V3),

            lacks_ballots: version.is_before(Protocol::V4),
            lacks_probation: version.is_before(Protocol::V4),
            orders_changes_by_age: version.is_before(Protocol::V4),
            reprices_members: version.is_before(Protocol::V4),
            refuses_genesis_proofs: version.is_before(Protocol::V4),
            pools_proof_checks: version.is_before(Protocol::V4),
            small_order_spends: version.is_before(Protocol::V4),
            tolerates_wrong_time: version.is_before(Protocol::V4),
            lacks_restart_nonce: version.is_before(Protocol::V4),
            lacks_account_limit: version.is_before(Protocol::V4),

            lacks_format_2: version.is_before(Protocol::V5),

            lacks_capacity: version.is_before(Protocol::V6),

            lacks_early_cutoffs: version.is_before(Protocol::V7),
            small_sets_cannot_grow: version.is_before(Protocol::V7),

            lacks_allowances: version.is_before(Protocol::V8),
            charges_whole_fee: version.is_before(Protocol::V8),
            charges_any_change: version.is_before(Protocol::V8),
            approval_skips_probation: version.is_before(Protocol::V8),
            lacks_tags: version.is_before(Protocol::V8),
            lacks_attestations: version.is_before(Protocol::V8),
        }
    }
}

impl Version {
    const fn is_before(self, protocol: Protocol) -> bool {
        self.0 < protocol.version().0
    }
}
