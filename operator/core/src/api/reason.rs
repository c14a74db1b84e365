//! The reasons of conditions and events. Their spellings are released, so none may be renamed.
//!
//! `make generate` writes the tables in `docs/reference/conditions.md` from the comments in the list.

use std::fmt;

macro_rules! reasons {
    ($($name:ident,)*) => {
        /// The machine-readable reason of a condition or event.
        #[derive(Clone, Debug, PartialEq, Eq)]
        #[allow(missing_docs, reason = "the list describes the reasons in groups")]
        pub enum Code {
            $($name,)*
            /// A reason that is passed on from the kubelet, a node or a receipt.
            Other(String),
        }

        impl Code {
            /// The reason with this spelling.
            pub fn of(text: &str) -> Self {
                match text {
                    $(stringify!($name) => Self::$name,)*
                    other => Self::Other(other.to_owned()),
                }
            }

            /// The spelling in the API.
            pub fn as_str(&self) -> &str {
                match self {
                    $(Self::$name => stringify!($name),)*
                    Self::Other(text) => text,
                }
            }
        }
    };
}

impl fmt::Display for Code {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.as_str())
    }
}

/// Compares the `reason` of a stored condition.
impl PartialEq<Code> for String {
    fn eq(&self, code: &Code) -> bool {
        self == code.as_str()
    }
}

/// Only tests compare with literals, which pins the spellings.
#[cfg(test)]
impl PartialEq<&str> for Code {
    fn eq(&self, text: &&str) -> bool {
        self.as_str() == *text
    }
}

reasons! {
    // ### Nodes and pods

    // The node cannot bind one of its ports.
    // Action: Read the message.
    AddressUnavailable,
    // A container exited with an unrecognized code.
    // Action: Run `kubectl logs`, also with `--previous`.
    ContainerFailed,
    // The node exits repeatedly.
    // Action: [Runbook](../runbooks/crash-loop.md)
    CrashLoop,
    // The host is down or was removed, or no host can run the pod with its volume.
    // Action: [Runbook](../runbooks/lost-host.md)
    HostUnreachable, HostLost,
    // The node rejects its configuration.
    // Action: Read the message.
    InvalidConfiguration,
    // The node reported an unusable key.
    // Action: Check its log, and that the image is a BIZRA image.
    InvalidKeyReport,
    // The validators cannot accept more peers.
    // Action: Delete some full nodes.
    NetworkFull,
    // Three repairs did not fix the node.
    // Action: [Runbook](../runbooks/repair-exhausted.md)
    RepairExhausted,
    // The node is running but makes no progress.
    // Action: [Runbook](../runbooks/stuck-node.md)
    Stuck,
    // No host can run the pod.
    // Action: Add capacity, or change `hostSpread`, selectors or resources.
    Unschedulable,
    // The image does not support the chain's protocol version.
    // Action: Set a newer `spec.image`.
    UpgradeRequired,

    // ### Volumes, keys and the genesis

    // The registered key is not the node's key.
    // Action: [Runbook](../runbooks/lost-volume.md)
    AnotherKey,
    // Old blocks are missing, or a step would delete their last copy.
    // Action: See [Archives](../archives.md#troubleshooting).
    ArchiveIncomplete, BlockUnavailable, LastCopy, ResyncRefused, RetentionHeld,
    // The node's database is corrupt.
    // Action: [Runbook](../runbooks/database-corrupt.md)
    DatabaseCorrupt,
    // The image cannot read the format of the database. The data is intact.
    // Action: Set a newer `spec.image`.
    DatabaseTooNew,
    // A volume or genesis with this name belongs to another chain.
    // Action: Resume that chain, or delete its data if you can afford to lose it. The message describes both.
    // If `spec.genesisHash` is mistyped, set it to `status.genesisHash`.
    DataFromAnotherChain,
    // Deletion kept data that belongs to another chain.
    // Action: If you do not need the data, run the command in the message.
    DataKept,
    // The genesis ConfigMap is missing, is corrupt, or does not match the volumes. `InvalidGenesis` also reports a
    // mistyped address in `spec.genesis`.
    // Action: [Restore the ConfigMap](../restore.md#restore-a-deleted-genesis), or follow the message.
    GenesisLost, InvalidGenesis, WrongGenesis,
    // A validator is not connected to the other members.
    // Action: See [Diagnose connections](../peering.md#diagnose-connections).
    AddressNotAssigned, SeedsUnreachable, NotAuthorized, NoInboundConnections,
    // `spec.genesisHash` is set, but the cluster does not have that genesis.
    // Action: [Restore the network](../restore.md#restore-a-network-in-a-new-cluster), or [rebuild the
    // member](../consortium.md#rebuild-a-lost-member).
    GenesisMissing,
    // The node's key is not the one in the genesis.
    // Action: [Runbook](../runbooks/lost-volume.md)
    KeyNotInGenesis,
    // The signing record is missing, is corrupt, or belongs to another volume. The key can no longer sign.
    // Action: [Runbook](../runbooks/lost-volume.md)
    KeyRefused, SigningRecordRefused,
    // The validator has no registered key.
    // Action: [Runbook](../runbooks/lost-volume.md)
    NoKey,
    // The volume was reverted or another copy of the key has signed, so this copy can no longer sign.
    // Action: [Runbook](../runbooks/signed-elsewhere.md)
    SignedElsewhere,
    // A write to the volume failed, or a background task ended.
    // Action: Read the message. After a failed write, check the volume and its host.
    StorageFailed,
    // The volume needs more space. The node has stopped, rejects transactions, or soon will.
    // Action: [Runbook](../runbooks/volume-full.md)
    VolumeFull, VolumeLow, VolumeFilling,
    // A validator's volume, or one that holds history, is lost or is being deleted.
    // Action: [Runbook](../runbooks/lost-volume.md)
    VolumeLost, VolumeTerminating,

    // ### Quorum and rollouts

    // The canary failed, or its pool is empty.
    // Action: [Runbook](../runbooks/stopped-rollout.md)
    CanaryFailed, CanaryMissing,
    // The API server rejects the eviction of a pod for an update or a repair. The operator keeps trying.
    // Action: [Runbook](../runbooks/stopped-rollout.md#evictionrefused)
    EvictionRefused,
    // The loss of one host or zone would halt the chain.
    // Action: [Runbook](../runbooks/concentrated-power.md)
    HostHoldsThird, ZoneHoldsThird,
    // A node cannot return to the image in the spec, so it keeps a newer one.
    // Action: [Runbook](../runbooks/stopped-rollout.md#imagetooold)
    ImageTooOld,
    // A third of the power or more is unavailable, so no block is finalized.
    // Action: [Bring the validators back](../runbooks/chain-halted.md), [restart the chain](../runbooks/mass-loss.md),
    // or [restore it](../restore.md).
    NoQuorum, QuorumLost,
    // Too few current validators reach the node, so it cannot know whether it is in sync.
    // Action: [Runbook](../runbooks/stuck-node.md)
    SyncUnconfirmed,
    // The nodes report more power than the validator set has.
    // Action: [Runbook](../runbooks/stopped-rollout.md)
    PowersContradict,
    // A node failed on the new revision.
    // Action: [Runbook](../runbooks/stopped-rollout.md)
    RolledBack, RollStopped,
    // Restarting one validator would halt the chain.
    // Action: [Runbook](../runbooks/stopped-rollout.md)
    WouldBreakQuorum,

    // ### Validators and owners

    // The owner keys that the operator holds cannot approve a validator or a policy on their own.
    // Action: Have [other owners](../admission.md#owners-outside-the-operator) run the command in the message.
    AwaitingApproval,
    // A validator signed two conflicting votes.
    // Action: [Runbook](../runbooks/jailed-validator.md)
    Equivocated, Jailed, JailedValidator,
    // A jailed node was not fenced, because too little power would remain.
    // Action: [Runbook](../runbooks/jailed-validator.md)
    FenceWithheld,
    // The owner cannot pay for the next step.
    // Action: Transfer the amount in the message to the owner.
    InsufficientBalance, InsufficientStake,
    // A node that should be removed is a validator.
    // Action: Remove it from the validator set first.
    NodeVotes, StillVotes,
    // The Secret holds the key of a different account than before.
    // Action: Restore the Secret, or [add the address](../runbooks/owner-keys.md).
    OwnerChanged,
    // Another Validator has the same owner account.
    // Action: Delete one of them, or use another owner.
    OwnerInUse,
    // The operator's keys do not meet the threshold of the owner's account.
    // Action: [Runbook](../runbooks/owner-keys.md)
    OwnerUnauthorized,
    // The Secret with the Network's owner seed is missing or invalid.
    // Action: Restore the Secret in the message.
    OwnersMissing, OwnersUnreadable,
    // The operator has not read the owner's key.
    // Action: If this persists, check the owner's Secret.
    OwnerUnread,
    // The chain removed a new validator that led no block.
    // Action: Repair its node. The operator [retries](../admission.md#probation).
    ProbationFailed,
    // The chain's protocol version supports neither approval nor a minimum fee.
    // Action: Set a newer `spec.image`.
    ProtocolTooOld,
    // The owner's Secret is missing, holds no valid key, or is not readable by the operator.
    // Action: Run the command in the message.
    SecretMissing, SecretMalformed, SecretsForbidden,
    // The validator would hold a third of the power or more, or its change would move that much at once.
    // Action: Reduce the stake, or follow the message.
    ShareTooLarge,
    // The nodes do not admit a transaction of the operator. It keeps submitting.
    // Action: Read the message, which names the cause and the remedy.
    TransactionRejected,
    // The genesis has no owners, so its validator set cannot change.
    // Action: Restore `spec.validators`, or create a new chain.
    ValidatorsFixed,

    // ### Kubernetes resources, gateways and projections

    // A CA's Secret does not contain a valid CA.
    // Action: [Runbook](../runbooks/replace-authorities.md#authorityunreadable)
    AuthorityUnreadable,
    // The backup is not current.
    // Action: [Runbook](../runbooks/backup-behind.md)
    BackupLagging, BackupNodeDown, GenesisMismatch, OwnerSeedNotBackedUp, UploadRejected,
    // No ready node backs the client Service, or no gateway replica does.
    // Action: See [Troubleshooting](../troubleshooting.md#clients-cannot-reach-the-network).
    NoClientEndpoint,
    // A projection is late, is failing, or has no source.
    // Action: See [Projections](../projections.md#check-the-status).
    Behind, Failing, NoFullNode,
    // The operator cannot generate a resource from the spec.
    // Action: Read the message. If the spec is correct, report a bug.
    BuildFailed,
    // The operator cannot read the gateway's or the projections' resources.
    // Action: Read the message, and update the operator's RBAC roles.
    GatewayUnreadable, ProjectionsUnreadable,
    // An entry in `spec.networkPolicy` admits no traffic.
    // Action: Correct the entry in the message.
    InvalidNetworkPolicyPeer,
    // An object with a required name has another owner, or lacks the labels for
    // [adoption](../restore.md#restore-the-objects).
    // Action: Delete that object if it is not needed.
    NameTaken,
    // A finalizer or a dependent keeps a deleted object from being removed.
    // Action: [Runbook](../runbooks/stalled.md)
    DeletionBlocked,
    // The referenced Network is not in this namespace.
    // Action: Create it, or correct the reference.
    NetworkMissing,
    // A field of the spec is ignored.
    // Action: Read the message.
    NoEffect,
    // An operator in another namespace manages this Network.
    // Action: [Move the operator](../install.md#moving), or uninstall one of them.
    OperatedElsewhere,
    // The API server would reject a pod with the current spec, so the operator keeps the existing pod.
    // Action: Correct the field in the message, or change the rule that rejects it.
    PodRejected,
    // The operator makes no progress.
    // Action: Read the condition of that name.
    Stalled,
    // The API server rejects a resource because of a quota, a policy or an invalid value.
    // Action: Change the spec, the quota or the policy.
    WriteRefused,

    // ## Transient reasons

    // The stages of a node's startup, in order. A full node waits for the genesis first. `Unasked` means that the
    // operator has not polled the node yet.
    VolumePending, PodMissing, PodPending, KeyPending, WaitingForGenesis, Unasked, Starting, CatchingUp,
    // The chain starts when every validator has a key. If it does not start, the message explains what blocks the first
    // validator.
    WaitingForKeys, CreatingGenesis, NoGenesis,
    // No validator of this cluster responds, so the state of the [other members](../peering.md#maintenance) is unknown.
    NoLocalValidator,
    // A node that this cluster does not know still runs with the validator's key. The key is rotated once that node
    // stops.
    KeyInUse,
    // No certificates have been issued yet.
    NotIssued,
    // Some nodes are not ready yet.
    ValidatorsNotReady, NodesNotReady, NodeNotReady,
    // The node is in sync, but its readiness probe has not succeeded yet.
    NotReady,
    // The node has not been created or has no status yet.
    Missing,
    // The validator has not proven its key, or the key is in no validator set that the operator knows.
    KeyUnproven,
    // The validator is waiting for a quorum to report what it last signed.
    SigningLocked,
    // The node does not respond to the operator. It may still be working.
    Unreachable, NodeSilent,
    // The operator cannot read current chain state from the nodes. The chain may still be running.
    ChainSilent,
    // A [rollout](../runbooks/stopped-rollout.md) is in progress.
    RollingUpdate, RevisionPending, WaitingForCanary, WaitingForQuorum, ValidatorsStarting,
    // The first updated node is [proving a revision](../upgrades.md#the-soak). The message says until when.
    Soaking,
    // The operator cannot plan a rollout yet. See the `Ready` condition.
    NotDecided,
    // The operator is repairing or replacing a node.
    Repairing, ResettingDatabase, ReplacingNode,
    // The node is [restoring](../restore.md#restore-one-node) its database from a backup.
    Restoring,
    // The node is applying a [chain restart](../runbooks/mass-loss.md) document.
    ApplyingRestart,
    // The stages of a [CA rotation](../runbooks/replace-authorities.md): it is due, nodes are adding trust in the new
    // CA, and nodes are switching certificates.
    AuthorityDue, AuthorityIntroduced, AuthorityHandsOver,
    // The node has not yet confirmed that it is fenced or unfenced.
    FencePending, FenceLifting,
    // The pod, BizraNode or Network is being deleted.
    PodTerminating, NodeTerminating, NetworkTerminating,
    // A Validator was deleted, and its Network recreates it.
    Recreating,
    // The operator is adopting objects that have lost their owner.
    Adopting,
    // The node gets no new pod until its NetworkPolicy exists. The Network reports the cause.
    NetworkPolicyMissing,
    // Resources of a deleted object with the same name are still being removed.
    FormerTerminating,
    // Pods are stopping for hibernation, or a pool is scaling down.
    Hibernating, Shrinking,
    // Validators or nodes are joining or leaving. `ScalingUp` also covers a validator whose new key is not active yet.
    ScalingUp, ScalingDown, ValidatorPending,
    // A node that should be removed has not reported whether it is a validator.
    MayBeVoting,
    // The operator is [voting](../admission.md) for a validator's power or for the policy. The result takes effect with
    // the next validator set.
    Approving,
    // Stages in the [lifecycle of a Validator](../add-a-validator.md). Some take several epochs.
    Queued, Leaving, Unbonding, NotReserved, NotRegistered, NotInSet,
    // The operator is waiting for the transaction of that step.
    ReserveStake, RegisterValidator, ActivateValidator, RotateConsensusKey, DeactivateValidator, DeregisterValidator,
    ReleaseStake, CollectStake, ApproveValidator, UpdatePolicy,
    // The operator repeatedly failed to read the cluster or to finish a reconcile. It keeps retrying.
    ReconcileFailed,
    // A write failed because the API server was unreachable or because of a conflict. The operator retries it.
    WriteFailed,

    // ## Reasons of a healthy object

    // The condition is in its normal state.
    Active, AllNodesReady, AllValidatorsReady, AsSpecified, InSet, InSync, KeyOfNode, NotJailed, NotStalled,
    OneAuthority, OwnerCanRotate, PolicyInForce, QuorumInSync, Registered, Reserved, BackupWritten, Connected,
    RevisionCurrent, Serving,
    // The state is intentional.
    Paused, Fenced, Hibernated, Replaced,

    // ## Events

    // The operator created or deleted a BizraNode.
    NodeCreated, NodeRemoved, ValidatorCreated,
    // The Network created or deleted a Validator object.
    ValidatorAppointed, ValidatorLeaves,
    // The Network deleted a BizraNode that is no longer a validator. Its volume is kept.
    ValidatorRetired,
    // A pool node or a validator's node is being replaced.
    NodeReplaced, ReplacementCreated,
    // The operator created or removed a pod. A node's first pod causes no event.
    PodCreated, PodEvicted, PodReplaced, PodHibernated,
    // An object that had lost its owner was adopted.
    Adopted,
    // The first updated node has passed its soak.
    RevisionProven,
    // The permit that allows one validator to be down was granted or returned.
    PermitGranted, PermitReturned,
    // The validator that held the permit did not return to sync.
    PermitFailed,
    // The operator created the genesis.
    GenesisCreated,
    // The operator created a CA or retired an old one.
    AuthorityCreated, AuthorityRetired,
    // A PVC was created, expanded, corrected after a mistaken expansion, or replaced.
    VolumeClaimCreated, VolumeGrows, VolumeSizeCorrected, VolumeReplaced,
    // A fault, pause, fence or hibernation has ended, respectively.
    Recovered, Resumed, FenceLifted, Woken,
    // `SettingsIgnored` has cleared.
    SettingsApplied,
    // `PowerConcentrated`, `Replaced` or `JailedValidator` has cleared, respectively.
    PowerSpread, ReplacementOver, JailingsAcknowledged,
}
