//! Injected bugs that the simulator must detect. They show that its checks are effective (mutation testing).

/// A bug that can be injected into the product.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bug {
    /// Injected bug: a disk acknowledges shards that it has not synced.
    DiskSkipsSync,
    /// Injected bug: the metadata log acknowledges entries that it has not synced.
    LogSkipsSync,
    /// Injected bug: the metadata log treats the page cache's contents as durable after a failed sync.
    LogTrustsCache,
    /// Injected bug: a check of a stopped node writes to its disks.
    InspectionWrites,
    /// Injected bug: a node starts although most witnesses of its epoch are missing.
    MinorityStarts,
    /// Injected bug: a node starts from a mirror that its epoch does not list.
    UnlistedMirrorStarts,
    /// Injected bug: blocks of shards are not verified when they are read.
    ReadsUnverified,
    /// Injected bug: shards are treated as written before the disks acknowledge them.
    WritesUnawaited,
    /// Injected bug: reconstructed shards contain only zeros.
    ReconstructsNothing,
    /// Injected bug: listings omit their last key.
    ListingsEndEarly,
    /// Injected bug: `If-Match` is ignored when the command is applied.
    IfMatchIgnored,
    /// Injected bug: `If-None-Match` is ignored when the command is applied.
    IfNoneMatchIgnored,
    /// Injected bug: a command that is proposed twice is executed twice.
    OutcomesForgotten,
    /// Injected bug: dropping a reference to a write ignores a new reference that the same command has added.
    DropDecidedAtOnce,
    /// Injected bug: CopyObject does not mark the write (the stored data) that it references as shared.
    CopyUnmarked,
    /// Injected bug: restored and merged keys do not mark their writes (their stored data) as shared.
    RestoredKeysUnmarked,
    /// Injected bug: UploadPartCopy does not mark the write (the stored data) that it references as shared.
    PartCopyUnmarked,
    /// Injected bug: dropping a reference to a write ignores that the write is marked as shared.
    MarksIgnored,
    /// Injected bug: a new fork does not record the time at which it was copied.
    ForkWithoutTime,
    /// Injected bug: the source bucket of a fork does not record the time at which it was copied.
    SourceWithoutTime,
    /// Injected bug: a restored bucket does not update the time at which it was last copied.
    RestoreTimeForgotten,
    /// Injected bug: the timestamp of a write's first reference comes from a clock that is ahead.
    ProposerClock,
    /// Injected bug: deleting a snapshot marks its bucket as never copied, although another snapshot remains.
    AloneAfterCopy,
    /// Injected bug: a bucket without snapshots is marked as never copied, although forks exist.
    RelativesForgotten,
    /// Injected bug: the garbage collection scan omits the parts of multipart uploads.
    UploadsNotWalked,
    /// Injected bug: the garbage collection scan omits annotations.
    AnnotationsNotWalked,
    /// Injected bug: the garbage collection scan reads the references in one state, and the writes in a later one.
    WalkOfTwoMoments,
    /// Injected bug: unreferenced writes found by the garbage collection scan are not retired.
    NeverWalked,
    /// Injected bug: the garbage collection scan takes a block of a run that it cannot read for the end of the run.
    ShortRunAccepted,
    /// Injected bug: the background search for orphaned shards covers only recent writes.
    NoFullOrphanPass,
    /// Injected bug: an empty page ends a scan of the manifests.
    EmptyPageEndsScan,
    /// Injected bug: a node stores, finds and deletes shards for a caller of another generation.
    GenerationIgnored,
    /// Injected bug: a storage node accepts metadata that is older than its history.
    LowerCounterAccepted,
    /// Injected bug: a storage node without refreshes stays in the gossip.
    StaleNodeGossips,
    /// Injected bug: a storage node does not sync the history of a new generation.
    GenerationNotDurable,
    /// Injected bug: a storage node adopts a new generation without a restart.
    RestartOmitted,
    /// Injected bug: the queries of maintenance select a stripe by its recorded group, although that has been split.
    FilterIgnoresSplit,
    /// Injected bug: a storage node looks up layouts in its cluster state, which reports them as absent.
    OutsideIsAbsent,
    /// Injected bug: a storage node treats the layouts of a failed lookup as absent.
    FailedLookupIsAbsent,
    /// Injected bug: a storage node compares absent layouts with the intent epoch of its last refresh.
    EpochOfLaterState,
    /// Injected bug: a metadata node responds to storage nodes from its own state, which may lag.
    AnswerWithoutReadIndex,
    /// Injected bug: replaced layouts are deleted once the voters have the switch.
    LearnerIgnored,
    /// Injected bug: storage nodes get a share of the rewriter's work.
    StorageNodesShareRewrite,
    /// Injected bug: deletions do not wait for the copies of the metadata on storage nodes.
    CopiesNotAwaited,
    /// Injected bug: repair updates the manifest in the record that references a write, not in the index of writes.
    RepairInRecord,
    /// Injected bug: startup loses the forwarding addresses of metadata pages from emptied packs.
    EmptiedAddressLost,
    /// Injected bug: writes whose shards may have been garbage collected are committed.
    IntentEpochIgnored,
    /// Injected bug: shards of writes in progress are treated as orphans.
    ActiveWritesCollected,
    /// Injected bug: shards of pinned writes, which outlive their intent epoch, are treated as orphans.
    PinsIgnored,
    /// Injected bug: metadata changes applied during a flush are dropped when it ends.
    FlushDropsChanges,
    /// Injected bug: a metadata flush does not write deletions to the trees.
    FlushDropsDeletions,
    /// Injected bug: garbage collection deletes a metadata pack whose estimated live size is zero.
    PackDeletedByEstimate,
    /// Injected bug: the health status ignores that a node is stalled.
    StalledCountsAsLive,
    /// Injected bug: a metadata mirror that moves is released before its replacement exists.
    MirrorReleasedEarly,
    /// Injected bug: metadata reads ignore the frozen overlay while a flush is folding it into the trees.
    FrozenUnread,
    /// Injected bug: the result of applying a log entry depends on the node's clock.
    ClockInState,
    /// Injected bug: reads skip the request for the read index, the log position that they must observe.
    ReadsWithoutRound,
    /// Injected bug: reads do not wait until the read index is applied.
    ReadsBeforeApplied,
    /// Injected bug: a new leader assumes that its commit index includes all committed entries.
    InheritedIgnored,
    /// Injected bug: the commands of a batch receive each other's responses.
    AnswersSwapped,
    /// Injected bug: a restarted node forgets its vote.
    VotesForgotten,
    /// Injected bug: stripes are removed from the repair index without being repaired.
    RepairedUnrestored,
    /// Injected bug: segments of completed uploads are retired.
    PartsRetired,
    /// Injected bug: the feature level is raised although a node does not support it.
    LevelUnasked,
    /// Injected bug: the rejection of a command is reported as final although an earlier attempt may still be
    /// committed.
    RefusalsFinal,
    /// Injected bug: a log entry that another leader has overwritten is assumed never to be committed.
    LostEntriesForgotten,
    /// Injected bug: a node treats its own clock as confirmed time, regardless of the other nodes' clocks.
    OwnClockProven,
    /// Injected bug: a boot raises the ceiling of the confirmed time to the hardware clock.
    PreviousBootConfirms,
    /// Injected bug: the confirmed time follows a step of a time service, or of most clocks, at once.
    ConfirmedTimeLeaps,
    /// Injected bug: a deletion in a shadow bucket leaves no tombstone, so the migration source's object reappears.
    ShadowForgetsDeletions,
    /// Injected bug: conditional writes ignore objects that exist only in the migration source.
    ShadowConditionsLocal,
    /// Injected bug: a copy from the migration source overwrites a concurrent write.
    ShadowOverwrites,
    /// Injected bug: events are dequeued before the notification target has received them. The tests of `notify` detect
    /// this bug.
    CursorBeforeSend,
    /// Injected bug: two-way replication overwrites a version without its compare-and-swap check.
    SwapUnchecked,
    /// Injected bug: a repeated replication pass writes a version again.
    ReceiptsIgnored,
    /// Injected bug: keys that failed in a replication pass are treated as replicated.
    FailuresForgotten,
    /// Injected bug: two-way replication trusts its merge base although the other site was restored from old disks.
    OldSiteTrusted,
    /// Injected bug: the replication status does not check whether the other site has changed.
    SiteUnasked,
    /// Injected bug: a layout switch writes the new manifest into the record that references the write.
    SwitchEditsRecords,
    /// Injected bug: a lifecycle transition changes the storage class that digests cover.
    TransitionIsHashed,
    /// Injected bug: a new layout is adopted although only a write quorum of its shards is in their slots.
    SwitchAtQuorum,
    /// Injected bug: a layout switch ignores the fences of placement groups and the intent epoch.
    SwitchUnfenced,
    /// Injected bug: the rewriter does not read a new layout back before the switch.
    NoReadBack,
    /// Injected bug: a new layout takes its pool's shard size, although it is no multiple of the old one.
    ShardSizeNotKept,
    /// Injected bug: the rewriter deletes a new layout when the outcome of its switch is unknown.
    UnknownOutcomeDiscards,
    /// Injected bug: the garbage collection scan takes later layouts for unreferenced writes.
    LayoutsWalkedAsWrites,
    /// Injected bug: later layouts count as retired, so repair and rebuild skip them.
    LayoutsLookRetired,
    /// Injected bug: the sweep of a tier deletes the objects of uploads that can still be committed.
    SweepIgnoresEpoch,
    /// Injected bug: reads use the manifest in the object's record, and never look up the forward.
    ReaderTrustsRecord,
    /// Injected bug: a download does not look up the forward again after a failed read.
    ReaderResolvesOnce,
    /// Injected bug: a download that changes its layout keeps the stripe number and offsets of the old one.
    PortionKept,
    /// Injected bug: the health status ignores closed pools.
    HealthByNewProfile,
    /// Injected bug: a pool is dropped after a pass that began before it was sealed.
    PassBeforeSeal,
    /// Injected bug: a sealed pool accepts commits if its placement table has ever changed.
    TableChangeUnseals,
    /// Injected bug: replaced layouts are deleted without waiting for nodes that do not respond.
    SilentNodeIgnored,
    /// Injected bug: a lifecycle transition changes the class of a shared write.
    TransitionIgnoresCopies,
    /// Injected bug: a transition in a fork changes the class of an inherited write.
    TransitionInFork,
    /// Injected bug: a copy shares the writes of another storage class.
    CopySharesAnyClass,
    /// Injected bug: a write loses its storage class when its reference moves to another record.
    MoveNameForgetsClass,
    /// Injected bug: a layout switch does not check that the old layout is still the present one.
    SwitchWithoutCompare,
    /// Injected bug: retiring a rewritten write leaves its present layout in place.
    RetireOverlooksForward,
    /// Injected bug: the garbage collection scan omits rewritten writes.
    WalkOverlooksForwards,
    /// Injected bug: a pool is dropped although its deletion list is not empty.
    DropBeforeDeletions,
    /// Injected bug: a layout leaves the deletion list although its tier has not confirmed the deletion.
    TierDeleteForgotten,
    /// Injected bug: `PackBundle` does not compare the write that it replaces.
    PackWithoutCompare,
    /// Injected bug: `PackBundle` accepts a write that lacks a live member.
    LiveMembersUnchecked,
    /// Injected bug: the replaced write of a bundle is deleted without waiting for all nodes.
    ReplacedIsRetired,
    /// Injected bug: a reader does not look a member up again after a failed read.
    MemberResolvedOnce,
    /// Injected bug: a reader takes the old offset of a member to the new write, and skips the checksum.
    ReaderKeepsOffset,
    /// Injected bug: a bundle is packed into a write that lacks shards.
    PackAtQuorum,
    /// Injected bug: repair and the shard audit skip the writes of bundles.
    BundlesLookRetired,
    /// Injected bug: the garbage collection scan ignores the members in snapshots and forks.
    MemberCopiesNotWalked,
    /// Injected bug: the garbage collection scan takes the writes of bundles for unreferenced.
    BundlesNotWalked,
    /// Injected bug: a bundle is packed while it still takes members.
    OpenBundlePacked,
    /// Injected bug: a member that died while it was being packed counts as live.
    PackRevivesDead,
    /// Injected bug: packing keeps the present layout of a replaced write that was rewritten.
    PackOverlooksForward,
    /// Injected bug: the death of the last member does not retire the write of its bundle.
    EmptyBundleKept,
    /// Injected bug: an append drops the reference to a member and requests no garbage collection scan.
    AppendNotNoted,
    /// Injected bug: a member replaces an object and leaves its body record behind.
    OldBodyKept,
    /// Injected bug: a sparse bundle is not rewritten while the disks are full.
    RewriteWithoutReserve,
    /// Injected bug: a stripe with a handoff shard is not entered into the handoff index.
    HandoffNotIndexed,
    /// Injected bug: the fault tolerance counts a handoff shard on the disk of its slot.
    HandoffCountedAtSlot,
    /// Injected bug: the fault tolerance counts the shards that a manifest lists as missing.
    MissingShardsIgnored,
    /// Injected bug: the fault tolerance counts a node that has not responded yet.
    UnheardNodeCounted,
    /// Injected bug: the fault tolerance assumes that every disk of a node holds a metadata mirror.
    MirrorsIgnored,
    /// Injected bug: the gate permits deletions during a doubt.
    GateIgnoresDoubts,
    /// Injected bug: orphaned shards are deleted without a quarantine.
    OrphansUnspared,
    /// Injected bug: the markers of another store do not prevent deletions at a tier.
    TierMarkersIgnored,
    /// Injected bug: a voter that lacks a disk starts without the responses of all other voters.
    VoterGivesUp,
    /// Injected bug: a voter with all its witnesses asks no other voter, although a disk of its roster is missing.
    RosterGapsIgnored,
    /// Injected bug: a pinned erasure code follows the hardware.
    PinnedCodeFollows,
    /// Injected bug: the erasure code falls to 1+1 without a command while a disk or a node is missing.
    OutageNarrowsCode,
    /// Injected bug: disks are declared lost although their shards do not fit on the others.
    RebuildIgnoresSpace,
    /// Injected bug: a metadata node keeps no additional space free for its handoff shards.
    StandInFillsUp,
}

impl Bug {
    /// All bugs that simulation runs must detect.
    pub const ALL: [Self; 133] = [
        Self::DiskSkipsSync,
        Self::LogSkipsSync,
        Self::LogTrustsCache,
        Self::InspectionWrites,
        Self::MinorityStarts,
        Self::UnlistedMirrorStarts,
        Self::ReadsUnverified,
        Self::WritesUnawaited,
        Self::ReconstructsNothing,
        Self::ListingsEndEarly,
        Self::IfMatchIgnored,
        Self::IfNoneMatchIgnored,
        Self::OutcomesForgotten,
        Self::DropDecidedAtOnce,
        Self::CopyUnmarked,
        Self::RestoredKeysUnmarked,
        Self::PartCopyUnmarked,
        Self::MarksIgnored,
        Self::ForkWithoutTime,
        Self::SourceWithoutTime,
        Self::RestoreTimeForgotten,
        Self::ProposerClock,
        Self::AloneAfterCopy,
        Self::RelativesForgotten,
        Self::UploadsNotWalked,
        Self::AnnotationsNotWalked,
        Self::WalkOfTwoMoments,
        Self::NeverWalked,
        Self::ShortRunAccepted,
        Self::NoFullOrphanPass,
        Self::EmptyPageEndsScan,
        Self::GenerationIgnored,
        Self::LowerCounterAccepted,
        Self::StaleNodeGossips,
        Self::GenerationNotDurable,
        Self::RestartOmitted,
        Self::FilterIgnoresSplit,
        Self::OutsideIsAbsent,
        Self::FailedLookupIsAbsent,
        Self::EpochOfLaterState,
        Self::AnswerWithoutReadIndex,
        Self::LearnerIgnored,
        Self::StorageNodesShareRewrite,
        Self::CopiesNotAwaited,
        Self::RepairInRecord,
        Self::EmptiedAddressLost,
        Self::IntentEpochIgnored,
        Self::ActiveWritesCollected,
        Self::PinsIgnored,
        Self::FlushDropsChanges,
        Self::FlushDropsDeletions,
        Self::PackDeletedByEstimate,
        Self::StalledCountsAsLive,
        Self::MirrorReleasedEarly,
        Self::FrozenUnread,
        Self::ClockInState,
        Self::ReadsWithoutRound,
        Self::ReadsBeforeApplied,
        Self::InheritedIgnored,
        Self::AnswersSwapped,
        Self::VotesForgotten,
        Self::RepairedUnrestored,
        Self::PartsRetired,
        Self::LevelUnasked,
        Self::RefusalsFinal,
        Self::LostEntriesForgotten,
        Self::OwnClockProven,
        Self::PreviousBootConfirms,
        Self::ConfirmedTimeLeaps,
        Self::ShadowForgetsDeletions,
        Self::ShadowConditionsLocal,
        Self::ShadowOverwrites,
        Self::SwapUnchecked,
        Self::ReceiptsIgnored,
        Self::FailuresForgotten,
        Self::OldSiteTrusted,
        Self::SiteUnasked,
        Self::SwitchEditsRecords,
        Self::TransitionIsHashed,
        Self::SwitchAtQuorum,
        Self::SwitchUnfenced,
        Self::NoReadBack,
        Self::ShardSizeNotKept,
        Self::UnknownOutcomeDiscards,
        Self::LayoutsWalkedAsWrites,
        Self::LayoutsLookRetired,
        Self::SweepIgnoresEpoch,
        Self::ReaderTrustsRecord,
        Self::ReaderResolvesOnce,
        Self::PortionKept,
        Self::HealthByNewProfile,
        Self::PassBeforeSeal,
        Self::TableChangeUnseals,
        Self::SilentNodeIgnored,
        Self::TransitionIgnoresCopies,
        Self::TransitionInFork,
        Self::CopySharesAnyClass,
        Self::MoveNameForgetsClass,
        Self::SwitchWithoutCompare,
        Self::RetireOverlooksForward,
        Self::WalkOverlooksForwards,
        Self::DropBeforeDeletions,
        Self::TierDeleteForgotten,
        Self::PackWithoutCompare,
        Self::LiveMembersUnchecked,
        Self::ReplacedIsRetired,
        Self::MemberResolvedOnce,
        Self::ReaderKeepsOffset,
        Self::PackAtQuorum,
        Self::BundlesLookRetired,
        Self::MemberCopiesNotWalked,
        Self::BundlesNotWalked,
        Self::OpenBundlePacked,
        Self::PackRevivesDead,
        Self::PackOverlooksForward,
        Self::EmptyBundleKept,
        Self::AppendNotNoted,
        Self::OldBodyKept,
        Self::RewriteWithoutReserve,
        Self::HandoffNotIndexed,
        Self::HandoffCountedAtSlot,
        Self::MissingShardsIgnored,
        Self::UnheardNodeCounted,
        Self::MirrorsIgnored,
        Self::GateIgnoresDoubts,
        Self::OrphansUnspared,
        Self::TierMarkersIgnored,
        Self::VoterGivesUp,
        Self::RosterGapsIgnored,
        Self::PinnedCodeFollows,
        Self::OutageNarrowsCode,
        Self::RebuildIgnoresSpace,
        Self::StandInFillsUp,
    ];

    /// Returns whether this bug has been injected with [`Bug::inject`].
    #[cfg(feature = "probes")]
    pub fn is_injected(self) -> bool {
        injected::get() == Some(self)
    }

    /// Returns false, because bugs can be injected only with the `probes` feature.
    #[cfg(not(feature = "probes"))]
    #[inline(always)]
    pub const fn is_injected(self) -> bool {
        false
    }

    /// Injects this bug. Only the first call in a process has an effect.
    #[cfg(feature = "probes")]
    pub fn inject(self) {
        injected::set(self);
    }
}

#[cfg(feature = "probes")]
mod injected {
    use std::sync::OnceLock;

    use super::Bug;

    static INJECTED: OnceLock<Bug> = OnceLock::new();

    pub(super) fn get() -> Option<Bug> {
        INJECTED.get().copied()
    }

    pub(super) fn set(bug: Bug) {
        INJECTED.get_or_init(|| bug);
    }
}
