//! Injected bugs that the simulator must detect. They show that its checks are effective (mutation testing).

/// A bug that can be injected into the product.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bug {
    /// A disk acknowledges shards that it has not synced.
    DiskSkipsSync,
    /// The metadata log acknowledges entries that it has not synced.
    LogSkipsSync,
    /// The metadata log treats the page cache's contents as durable after a failed sync.
    LogTrustsCache,
    /// Blocks of shards are not verified when they are read.
    ReadsUnverified,
    /// Shards are treated as written before the disks acknowledge them.
    WritesUnawaited,
    /// Reconstructed shards contain only zeros.
    ReconstructsNothing,
    /// Listings lack their last key.
    ListingsEndEarly,
    /// `If-Match` is ignored when the command is applied.
    IfMatchIgnored,
    /// `If-None-Match` is ignored when the command is applied.
    IfNoneMatchIgnored,
    /// A command that is proposed twice is executed twice.
    OutcomesForgotten,
    /// Dropping a reference to a write ignores a new reference that the same command has added.
    DropDecidedAtOnce,
    /// CopyObject does not mark the write as shared.
    CopyUnmarked,
    /// Restored and merged keys do not mark their writes as shared.
    RestoredKeysUnmarked,
    /// UploadPartCopy does not mark the write as shared.
    PartCopyUnmarked,
    /// A write's shared mark is ignored when a reference is dropped.
    MarksIgnored,
    /// A new fork does not record its copy timestamp.
    ForkWithoutTime,
    /// The source bucket of a fork does not record its copy timestamp.
    SourceWithoutTime,
    /// A restored bucket keeps its previous copy timestamp.
    RestoreTimeForgotten,
    /// The timestamp of a write's first reference comes from a clock that is ahead.
    ProposerClock,
    /// Deleting a snapshot marks its bucket as never copied, although another snapshot remains.
    AloneAfterCopy,
    /// A bucket without snapshots is marked as never copied, although forks exist.
    RelativesForgotten,
    /// The garbage collection scan omits the parts of multipart uploads.
    UploadsNotWalked,
    /// The garbage collection scan omits annotations.
    AnnotationsNotWalked,
    /// The garbage collection scan reads the references in one state, and the writes in a later one.
    WalkOfTwoMoments,
    /// Unreferenced writes found by the garbage collection scan are not retired.
    NeverWalked,
    /// Repair updates the manifest in the record that references a write, not in the index of writes.
    RepairInRecord,
    /// Startup loses the forwarding addresses of pages from emptied packs.
    EmptiedAddressLost,
    /// Writes whose shards may have been garbage collected are committed.
    IntentEpochIgnored,
    /// Shards of writes in progress are treated as orphans.
    ActiveWritesCollected,
    /// Shards of pinned writes, which outlive their intent epoch, are treated as orphans.
    PinsIgnored,
    /// Changes applied during a flush are dropped when it ends.
    FlushDropsChanges,
    /// Deletions do not reach the trees.
    FlushDropsDeletions,
    /// Reads ignore the frozen overlay while a flush is folding it into the trees.
    FrozenUnread,
    /// The result of applying an entry depends on the node's clock.
    ClockInState,
    /// Reads skip the request for the read index, the log position that they must observe.
    ReadsWithoutRound,
    /// Reads do not wait until the read index is applied.
    ReadsBeforeApplied,
    /// A restarted leader assumes that its flushed state includes all committed entries.
    InheritedIgnored,
    /// The commands of a batch receive each other's responses.
    AnswersSwapped,
    /// A restarted node forgets its vote.
    VotesForgotten,
    /// Stripes are removed from the repair index without being repaired.
    RepairedUnrestored,
    /// Segments of completed uploads are retired.
    PartsRetired,
    /// The feature level is raised although a node does not support it.
    LevelUnasked,
    /// A rejection is reported as final although an earlier attempt may still be committed.
    RefusalsFinal,
    /// An entry that another leader has overwritten is assumed never to be committed.
    LostEntriesForgotten,
    /// A node treats its own clock as confirmed time, regardless of the other nodes' clocks.
    OwnClockProven,
    /// A process restart confirms the clock as if it were a reboot.
    RestartIsBoot,
    /// A deletion in a shadow bucket leaves no tombstone, so the migration source's object reappears.
    ShadowForgetsDeletions,
    /// Conditional writes ignore objects that exist only in the migration source.
    ShadowConditionsLocal,
    /// A copy from the migration source overwrites a concurrent write.
    ShadowOverwrites,
    /// Events are dequeued before the target has received them. The tests of `notify` detect this bug.
    CursorBeforeSend,
    /// Two-way replication overwrites a version without its compare-and-swap check.
    SwapUnchecked,
    /// A repeated replication pass writes a version again.
    ReceiptsIgnored,
    /// Keys that failed in a replication pass are treated as replicated.
    FailuresForgotten,
    /// The merge base is trusted although the other site was restored from old disks.
    OldSiteTrusted,
    /// The replication status does not check whether the other site has changed.
    SiteUnasked,
}

impl Bug {
    /// All bugs that simulation runs must detect.
    pub const ALL: [Self; 54] = [
        Self::DiskSkipsSync,
        Self::LogSkipsSync,
        Self::LogTrustsCache,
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
        Self::RepairInRecord,
        Self::EmptiedAddressLost,
        Self::IntentEpochIgnored,
        Self::ActiveWritesCollected,
        Self::PinsIgnored,
        Self::FlushDropsChanges,
        Self::FlushDropsDeletions,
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
        Self::RestartIsBoot,
        Self::ShadowForgetsDeletions,
        Self::ShadowConditionsLocal,
        Self::ShadowOverwrites,
        Self::SwapUnchecked,
        Self::ReceiptsIgnored,
        Self::FailuresForgotten,
        Self::OldSiteTrusted,
        Self::SiteUnasked,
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
