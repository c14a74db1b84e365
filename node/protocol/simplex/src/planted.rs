//! Bugs that the simulator injects to check that its oracles detect them. No shipped binary is built with the Cargo
//! feature `planted`. Without it, [`planted`] is the constant `false` and the compiler removes every hook.

/// Declares the enum `Bug`, the hook `is`, and the functions that inject a bug. The consensus crates, the backup and
/// the operator each declare their bugs with it.
///
/// The arguments are `cfg` conditions of the calling crate. If none holds, `is` is the constant `false`.
///
/// - `on_thread` enables `plant_on_thread`, for tests that run in parallel on one thread each.
/// - `in_process` enables `plant_in_process`, for code whose tasks move between threads. It is optional.
#[macro_export]
macro_rules! planted_bugs {
    (
        on_thread: cfg($on_thread:meta);
        $(in_process: cfg($in_process:meta);)?
        $(#[doc = $doc:literal] $name:ident = $text:literal,)*
    ) => {
        /// A bug that a test can inject.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Bug { $(#[doc = $doc] $name,)* }

        impl Bug {
            /// All bugs.
            pub const ALL: &'static [Self] = &[$(Self::$name,)*];

            /// Returns the name used in reports.
            pub fn name(self) -> &'static str {
                match self { $(Self::$name => $text,)* }
            }
        }

        #[cfg($on_thread)]
        thread_local! {
            static ON_THREAD: std::cell::Cell<Option<Bug>> = const { std::cell::Cell::new(None) };
        }

        /// Injects a bug into all code that runs on this thread, and returns the previous one. `None` removes it.
        #[cfg($on_thread)]
        pub fn plant_on_thread(bug: Option<Bug>) -> Option<Bug> {
            ON_THREAD.replace(bug)
        }

        $(
            /// The one-based index of the injected bug, or 0 for none.
            #[cfg($in_process)]
            static IN_PROCESS: std::sync::atomic::AtomicUsize = std::sync::atomic::AtomicUsize::new(0);

            /// Injects a bug into all threads of this process. `None` removes it.
            #[cfg($in_process)]
            pub fn plant_in_process(bug: Option<Bug>) {
                IN_PROCESS.store(bug.map_or(0, |bug| bug as usize + 1), std::sync::atomic::Ordering::SeqCst);
            }
        )?

        /// Returns true if this bug is injected.
        #[inline]
        pub fn is(bug: Bug) -> bool {
            match bug {
                #[cfg($on_thread)]
                _ if ON_THREAD.get() == Some(bug) => true,
                $(
                    #[cfg($in_process)]
                    _ if IN_PROCESS.load(std::sync::atomic::Ordering::Relaxed) == bug as usize + 1 => true,
                )?
                _ => false,
            }
        }
    };
}

planted_bugs! {
    on_thread: cfg(feature = "planted");

    /// More than half of the power counts as a quorum.
    WrongQuorum = "wrong_quorum",
    /// Exactly two thirds of the power count as a quorum.
    QuorumOfTwoThirds = "quorum_of_two_thirds",
    /// A vote counts twice toward a quorum.
    VoterCountedTwice = "voter_counted_twice",
    /// A certificate may list a signer more than once.
    DuplicateSigners = "duplicate_signers",
    /// V2: a validator finalizes the proposed block without a notarization.
    FinalizeWithoutNotarization = "finalize_without_notarization",
    /// V4: the parent may differ from the block that the proposal's certificate certifies.
    ParentUnchecked = "parent_unchecked",
    /// V4: views between parent and block need no nullification.
    GapNotNullified = "gap_not_nullified",
    /// V1: a validator notarizes after its own nullify vote.
    NotarizeAfterNullify = "notarize_after_nullify",
    /// V2: a validator finalizes after its own nullify vote.
    FinalizeAfterNullify = "finalize_after_nullify",
    /// V3: a validator nullifies after its own finalize vote.
    NullifyAfterFinalize = "nullify_after_finalize",
    /// Signatures of votes are not checked.
    VoteSignatureUnchecked = "vote_signature_unchecked",
    /// Signatures of proposals are not checked.
    ProposalSignatureUnchecked = "proposal_signature_unchecked",
    /// Signatures of certificates are not checked.
    CertificateSignaturesUnchecked = "certificate_signatures_unchecked",
    /// A justification older than the previous view is accepted without verifying its signatures.
    StaleCertificate = "stale_certificate",
    /// A certificate of another epoch is accepted.
    CrossEpochReplay = "cross_epoch_replay",
    /// The signed bytes of a vote do not identify the chain.
    CrossChainReplay = "cross_chain_replay",
    /// R1: certificates are not persisted.
    CertificateNotPersisted = "certificate_not_persisted",
    /// R4: votes of all future views are kept.
    FutureViewsUnbounded = "future_views_unbounded",
    /// R3: nothing is resent.
    NoResend = "no_resend",
    /// T3: the timer does not back off.
    TimerNoBackOff = "timer_no_back_off",
    /// T4: a leader whose last view was nullified is not notified of pending batches.
    LeaderNotTold = "leader_not_told",
    /// V4: unsigned data that accompanies a proposal can cost the leader its view.
    EnvelopeBlamed = "envelope_blamed",
    /// H1: empty blocks are proposed at full speed while the epoch waits for a snapshot.
    PauseForgotten = "pause_forgotten",
    /// H1: empty blocks are proposed at full speed while the next checkpoint is not sealed.
    LagNotPaused = "lag_not_paused",
    /// H1: a validator votes for a checkpoint that it has not sealed.
    VoteBeforeSeal = "vote_before_seal",
    /// H1: a node that has not sealed a checkpoint takes a finalized header's for its own.
    UnsealedCompared = "unsealed_compared",
    /// E2: an epoch starts before the effects of the previous one are written.
    EpochBeforeSeal = "epoch_before_seal",
    /// R4: the executor gets any number of blocks beyond the last sealed checkpoint.
    SealerOutrun = "sealer_outrun",
    /// S2: a block is executed before its bodies are synced.
    ExecutedBeforeSync = "executed_before_sync",
    /// V7: the reports of the blocks that the executor is working on are overlooked.
    ReportInFlightIgnored = "report_in_flight_ignored",
    /// D5: a full node stores a batch that it has not verified and that no quorum has certified.
    ParkedBatchStored = "parked_batch_stored",
    /// D5: a full node that becomes a validator does not verify its parked batches.
    ParkedBatchPromoted = "parked_batch_promoted",
    /// H4: header time may run backward.
    TimeNotMonotone = "time_not_monotone",
    /// H4: header time may be hours ahead.
    TimeUnbounded = "time_unbounded",
    /// H1: a header's state commitment is not compared with the local one.
    StateNotCompared = "state_not_compared",
    /// V7: a block's equivocation reports are not verified.
    ReportUnchecked = "report_unchecked",
    /// P3: a node that does not support an epoch's version continues with the version that it supports.
    VersionIgnored = "version_ignored",
    /// E2: the old validators build past the boundary.
    PastTheBoundary = "past_the_boundary",
    /// E3: a new key takes effect in the validator set that is already determined.
    RotationTooEarly = "rotation_too_early",
    /// E3: the power of stakes counts twice.
    PowerCountedTwice = "power_counted_twice",
    /// E3: changes of one cut-off may reach a third of the power.
    ChangeUnbounded = "change_unbounded",
    /// E4: a validator can reach a third of the power.
    ThirdHeld = "third_held",
    /// E7: a validator gets the power of its stake without approval.
    ApprovalUnchecked = "approval_unchecked",
    /// E8: members on probation can reach a third of the power.
    ProbationUncapped = "probation_uncapped",
    /// E8: a member on probation that never leads stays in the set.
    ProbationEndless = "probation_endless",
    /// E8: a validator that joins by approval is not on probation.
    ApprovalSkipsProbation = "approval_skips_probation",
    /// E3: requests apply by age, however many changes their owners have made.
    BudgetOrderIgnored = "budget_order_ignored",
    /// E4: expelled and jailed members leave together, even with a third of the power.
    ExpulsionsUnbounded = "expulsions_unbounded",
    /// E9: a vote ends no epoch early.
    VoteAwaitsEra = "vote_awaits_era",
    /// E9: a free cut-off applies the change of an owner without a budget.
    UnpaidChangeRides = "unpaid_change_rides",
    /// A9: a transaction pays more for its entries than its fee allows.
    FeeCapIgnored = "fee_cap_ignored",
    /// D8: a skipped transaction costs its origin nothing.
    SkipsFree = "skips_free",
    /// D8: only the sender of an included transaction adds to the allowances.
    PartiesNotRefunded = "parties_not_refunded",
    /// D8: an exempt transaction costs its sender nothing.
    ExemptionsFree = "exemptions_free",
    /// D9: a cautious origin sends transactions that are about to expire.
    ExpiryRisked = "expiry_risked",
    /// D9: an origin never becomes cautious.
    NeverCautious = "never_cautious",
    /// D10: the batches of an overdrawn owner are accepted.
    OverdraftIgnored = "overdraft_ignored",
    /// Anybody can spend from an address of small order.
    SmallOrderSpends = "small_order_spends",
    /// A1: a transaction in format 2 is valid before protocol version 5.
    Format2BeforeEpoch = "format_2_before_epoch",
    /// A2: an account's first key can still sign after it was replaced.
    RevokedKeyAccepted = "revoked_key_accepted",
    /// A2: each signer counts twice toward the threshold.
    SignerCountedTwice = "signer_counted_twice",
    /// A3: the actions before a failed one take effect.
    PartialExecution = "partial_execution",
    /// A4: a frozen holder can send and receive.
    FreezeIgnored = "freeze_ignored",
    /// Any account can use up the proof checks that members' owners need.
    ProofChecksShared = "proof_checks_shared",
    /// A transaction below the minimum fee is included.
    MinimumFeeUnchecked = "minimum_fee_unchecked",
    /// E4: a jailed validator stays in the set.
    JailedStays = "jailed_stays",
    /// H4: released stake is paid immediately, and again when it has unbonded.
    ReleasePaidTwice = "release_paid_twice",
    /// H4: slashed stake is not accounted for.
    SlashedLost = "slashed_lost",
    /// D1: a failed transaction pays its fee and keeps its nonce.
    FeeWithoutNonce = "fee_without_nonce",
    /// D2: a validator votes without holding the bodies.
    BatchNotHeld = "batch_not_held",
    /// D1: an invalid batch is accepted.
    InvalidBatchTaken = "invalid_batch_taken",
    /// D1: a batch is verified under the newest version that the node supports, instead of that of its epoch.
    BatchVersionIgnored = "batch_version_ignored",
    /// D1: the origin's signature is not checked.
    BatchSignatureUnchecked = "batch_signature_unchecked",
    /// D3: a batch that a finalized block orders is ordered again.
    BatchOrderedTwice = "batch_ordered_twice",
    /// D3: a batch that an unfinalized ancestor orders is ordered again.
    AncestorBatchRepeated = "ancestor_batch_repeated",
    /// Unordered batches are lost in a restart.
    UnorderedBatchLost = "unordered_batch_lost",
    /// A finalized block is executed although bodies are missing.
    ExecutedWithoutBodies = "executed_without_bodies",
    /// The certificate of a range is not checked.
    CatchUpUnchecked = "catch_up_unchecked",
    /// Ranges of finalized blocks are not served.
    RangeNotServed = "range_not_served",
    /// Batches are not served.
    BatchNotServed = "batch_not_served",
    /// D4: the origin of a batch in a nullified view stays suspected until the epoch ends.
    SuspectedForGood = "suspected_for_good",
    /// D6: a leader lists the oldest batches first, whichever origin they come from.
    OldestBatchesFirst = "oldest_batches_first",
    /// D4: an origin's quota counts only bytes, not batches.
    BatchesUncapped = "batches_uncapped",
    /// R4: blocks of any height are kept.
    BranchesUnbounded = "branches_unbounded",
    /// R4: every copy of a certificate is verified until the first result is processed.
    CopiesChecked = "copies_checked",
    /// R4: a node requests every batch that a peer mentions.
    HintsUnbounded = "hints_unbounded",
    /// S2: votes are sent before the disk has synced.
    VoteBeforeSync = "vote_before_sync",
    /// S2: the driver continues after a failed write.
    WriteErrorIgnored = "write_error_ignored",
    /// A process assumes that the writes of its predecessor are durable.
    StartNotSynced = "start_not_synced",
    /// S4: a finalize vote is recorded in parallel with the notarization that justifies it, instead of after it.
    FinalizeBeforeNotarization = "finalize_before_notarization",
    /// S2: the signing record is not written.
    RecordNotWritten = "record_not_written",
    /// S3: a restart forgets nullify votes.
    NullifyForgotten = "nullify_forgotten",
    /// S3: a restart forgets finalize votes.
    FinalizeForgotten = "finalize_forgotten",
    /// S3: a restart forgets notarize votes.
    NotarizeForgotten = "notarize_forgotten",
    /// S3: a restart forgets proposals.
    ProposalForgotten = "proposal_forgotten",
    /// S3: no floor covers the slots that are overwritten.
    NoFloor = "no_floor",
    /// S3: only one of the two copies of a slot is read.
    OneCopyRead = "one_copy_read",
    /// R4: 64 missing bodies are requested every 250 ms, even if they are on their way.
    RequestsRepeated = "requests_repeated",
    /// S3: checksums of slots are not compared.
    ChecksumIgnored = "checksum_ignored",
    /// S5: a node's own votes that peers send are not compared with the signing record.
    ClaimUnchecked = "claim_unchecked",
    /// S5: a validator signs before any peer has responded.
    ClaimNotAwaited = "claim_not_awaited",
    /// S7: a validator whose database is behind its signing record reports its height.
    RecordDisbelieved = "record_disbelieved",
    /// A10: a head covers only the latest tag.
    HeadOfLastTag = "head_of_last_tag",
    /// A10: a transaction appends a tag without the keys of its account.
    TagUnauthorized = "tag_unauthorized",
    /// A10: a transaction whose actions fail appends no tag.
    FailureUntagged = "failure_untagged",
    /// Retry rule: a node reports expiry before it looks for a receipt.
    ExpiryBeforeReceipt = "expiry_before_receipt",
    /// Retry rule: a node without the history takes a missing receipt as proof.
    HistoryAssumed = "history_assumed",
    /// Retry rule: a client believes a single node.
    OneNodeBelieved = "one_node_believed",
    /// Retry rule: a client takes `NonceTaken` as proof that the other transaction will be applied.
    PendingRivalWins = "pending_rival_wins",
    /// Retry rule: a client ignores the transactions that it signed earlier with the same nonce.
    EarlierVersionIgnored = "earlier_version_ignored",
}

pub use is as planted;

/// Whether this build can inject bugs. Shipped binaries assert that it is false.
pub const PLANTABLE: bool = cfg!(feature = "planted");
