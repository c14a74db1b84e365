//! Kinds of faults, and how often each was injected.

macro_rules! faults {
    ($($(#[$doc:meta])* $name:ident = $text:literal,)*) => {
        /// A kind of fault.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Fault { $($(#[$doc])* $name,)* }

        impl Fault {
            /// All kinds.
            pub const ALL: &'static [Self] = &[$(Self::$name,)*];

            /// Name in reports.
            pub fn name(self) -> &'static str {
                match self { $(Self::$name => $text,)* }
            }
        }
    };
}

faults! {
    /// A node lost power between two turns.
    Crash = "crash",
    /// A node lost power during a commit, so it sent nothing from that turn.
    CrashInCommit = "crash_in_commit",
    /// A node lost power after sending only some of a turn's messages.
    CrashInSend = "crash_in_send",
    /// A process was killed. Its writes remain, whether synced or not.
    Kill = "kill",
    /// All honest nodes lost power at once.
    CrashOfAll = "crash_of_all",
    /// Unsynced database writes were lost in a crash.
    LostWrites = "lost_writes",
    /// A process ended before it had written the effects of its last blocks.
    LostEffects = "lost_effects",
    /// A block of the signing record was lost in a crash.
    LostSigningBlock = "lost_signing_block",
    /// A block of the signing record was garbled in a crash.
    TornSigningBlock = "torn_signing_block",
    /// One copy of a written slot of the signing record was corrupted while the node was down.
    RottenSigningBlock = "rotten_signing_block",
    /// A disk took long to sync.
    SlowDisk = "slow_disk",
    /// A write or sync failed, and the process stopped.
    WriteError = "write_error",
    /// A read failed, and the process stopped.
    ReadError = "read_error",
    /// A node lost its database and kept its signing record.
    DatabaseLost = "database_lost",
    /// A node was started from an old copy of its whole volume.
    OldVolume = "old_volume",
    /// Some nodes were reverted together to snapshots of their volumes, and the others were a quorum.
    RevertedMinority = "reverted_minority",
    /// The same, and the others were no quorum.
    RevertedTogether = "reverted_together",
    /// A node was paused for a while.
    Pause = "pause",
    /// A node reached an epoch whose version it did not support, and stopped until it was upgraded.
    OldBinary = "old_binary",
    /// A node's wall clock is wrong by minutes.
    ClockSkew = "clock_skew",
    /// A node's clocks run too fast or too slow.
    ClockDrift = "clock_drift",
    /// A node's wall clock jumped forward or backward by minutes.
    ClockStep = "clock_step",
    /// A message was lost.
    Loss = "loss",
    /// A message was delivered twice.
    Duplication = "duplication",
    /// A message overtook another of the same link.
    Reordering = "reordering",
    /// A message took many times longer than usual.
    DelaySpike = "delay_spike",
    /// The network was partitioned.
    Partition = "partition",
    /// A link worked in one direction only.
    OneWayPartition = "one_way_partition",
    /// A node's inbound link had little capacity, so messages queued.
    SlowLink = "slow_link",
    /// The messages of some senders to one node queued until the link returned.
    StalledLink = "stalled_link",
    /// A Byzantine leader sent two different blocks to two halves of the network.
    EquivocatingProposal = "equivocating_proposal",
    /// A Byzantine leader proposed a block that breaks a rule.
    UnsoundProposal = "unsound_proposal",
    /// A Byzantine leader proposed a boundary whose checkpoint is not the cut-off.
    FalseBoundary = "false_boundary",
    /// A Byzantine leader proposed the checkpoint of the cut-off without a boundary.
    MissingBoundary = "missing_boundary",
    /// A Byzantine leader signaled a version that it does not support or that does not exist.
    FalseSignal = "false_signal",
    /// A Byzantine leader included a forged or duplicate equivocation report.
    FalseReport = "false_report",
    /// A Byzantine leader proposed to skip a view that may be final.
    ForkingProposal = "forking_proposal",
    /// A Byzantine leader built on an uncertified block, or used a forged certificate.
    UncertifiedParent = "uncertified_parent",
    /// A Byzantine validator impersonated other validators.
    Impersonation = "impersonation",
    /// A Byzantine validator claimed with forged signatures that blocks are final.
    ForgedFinality = "forged_finality",
    /// A Byzantine validator notarized two blocks of a view.
    DoubleNotarize = "double_notarize",
    /// A Byzantine validator nullified and finalized one view.
    NullifyAndFinalize = "nullify_and_finalize",
    /// A Byzantine validator withheld a message.
    Silence = "silence",
    /// A Byzantine validator withheld a batch.
    WithheldBatch = "withheld_batch",
    /// A Byzantine validator withheld a batch from one validator.
    StarvedOfBatch = "starved_of_batch",
    /// A Byzantine leader ordered a finalized batch again while its victim waited for another batch.
    OrderedAgain = "ordered_again",
    /// A Byzantine validator withheld a certificate.
    WithheldCertificate = "withheld_certificate",
    /// A Byzantine validator changed a batch or its signature.
    ForgedBatch = "forged_batch",
    /// A Byzantine validator created a batch that the application rejects.
    InvalidBatch = "invalid_batch",
    /// A Byzantine validator sent a false response to a request.
    LyingAnswer = "lying_answer",
    /// A Byzantine validator repeated an old message.
    Replay = "replay",
    /// A Byzantine validator claimed that another validator's key has signed elsewhere.
    FalseAccusation = "false_accusation",
    /// A Byzantine validator sent a burst of well-formed requests and votes.
    Spam = "spam",
    /// A Byzantine validator forwarded an honest leader's proposal with a different parent view.
    TwistedEnvelope = "twisted_envelope",
    /// A Byzantine validator sent many copies of one certificate.
    CopiedCertificate = "copied_certificate",
    /// A Byzantine validator announced batches that do not exist.
    InventedBatch = "invented_batch",
    /// A Byzantine validator sent a batch to all validators but one.
    TeasingBatch = "teasing_batch",
    /// A Byzantine validator sent thousands of tiny valid batches at once.
    BatchFlood = "batch_flood",
    /// A Byzantine validator sent a batch that is valid only from protocol version 5.
    NewerPayload = "newer_payload",
    /// A Byzantine validator admitted a transaction in format 2 before protocol version 5.
    EarlyFormat2 = "early_format_2",
    /// An account holder sent a valid transaction that should fail, be skipped or have no effect.
    HostileTransaction = "hostile_transaction",
    /// An account holder staked for, registered or activated a validator that no node runs.
    DeadValidator = "dead_validator",
    /// An account holder sent more false equivocation reports than a block can check.
    FalseReports = "false_reports",
    /// An account holder tried to spend from the zero address.
    SmallOrderSender = "small_order_sender",
    /// A hostile owner requested one more change of its validator, or reversed one.
    RepeatedChange = "repeated_change",
    /// The honest owners voted to expel a member.
    ExpulsionVote = "expulsion_vote",
    /// The snapshot of a cut-off was slow on all nodes.
    SlowSnapshot = "slow_snapshot",
    /// A checkpoint was slow to seal on all nodes.
    SlowSeal = "slow_seal",
    /// One node sealed a checkpoint long after the others.
    LateSeal = "late_seal",
    /// A full node computed a wrong checkpoint.
    Divergence = "divergence",
    /// A Byzantine leader proposed many blocks at heights that no node has reached.
    InventedBranch = "invented_branch",
    /// A Byzantine validator restarted without its database and its signing record.
    Amnesia = "amnesia",
    /// A Byzantine validator sent random bytes or a corrupt message.
    Garbage = "garbage",
}

/// Counts by kind.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Faults([u64; Fault::ALL.len()]);

impl Default for Faults {
    fn default() -> Self {
        Self([0; Fault::ALL.len()])
    }
}

impl Faults {
    /// Counts one fault.
    pub fn count(&mut self, fault: Fault) {
        self.0[fault as usize] += 1;
    }

    /// How often a kind was injected.
    pub fn of(&self, fault: Fault) -> u64 {
        self.0[fault as usize]
    }

    /// Adds the counts of another run.
    pub fn add(&mut self, other: &Self) {
        for (sum, more) in self.0.iter_mut().zip(other.0) {
            *sum += more;
        }
    }

    /// Kinds and counts.
    pub fn by_kind(&self) -> impl Iterator<Item = (Fault, u64)> + '_ {
        Fault::ALL.iter().map(|fault| (*fault, self.of(*fault)))
    }

    /// Returns the kinds that never occurred. In a large campaign, that indicates a defect of the simulator.
    pub fn missing(&self) -> Vec<&'static str> {
        self.by_kind().filter(|(_, count)| *count == 0).map(|(fault, _)| fault.name()).collect()
    }
}
