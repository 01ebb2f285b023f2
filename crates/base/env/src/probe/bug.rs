//! Bugs that the simulator must find: if it did not find these, nobody could believe that there are no others.

/// A mistake, made at one place of the product.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bug {
    /// A disk acknowledges shards that it has not synced.
    DiskSkipsSync,
    /// The metadata's log acknowledges entries that it has not synced.
    LogSkipsSync,
    /// The metadata's log takes what the kernel shows after a failed sync for durable.
    LogTrustsCache,
    /// Blocks of shards are not verified when they are read.
    ReadsUnverified,
    /// Shards count as written before the disks say so.
    WritesUnawaited,
    /// What is reconstructed of other shards is zeros.
    ReconstructsNothing,
    /// Listings lack their last key.
    ListingsEndEarly,
    /// `If-Match` is not looked at when the command is applied.
    IfMatchIgnored,
    /// `If-None-Match` is not looked at when the command is applied.
    IfNoneMatchIgnored,
    /// A command that is proposed twice is carried out twice.
    OutcomesForgotten,
    /// A name is dropped as if the same command had not given the write another.
    DropDecidedAtOnce,
    /// CopyObject does not mark the write as shared.
    CopyUnmarked,
    /// Restored and merged keys do not mark their writes as shared.
    RestoredKeysUnmarked,
    /// UploadPartCopy does not mark the write as shared.
    PartCopyUnmarked,
    /// That a write is shared is not looked at when a name is dropped.
    MarksIgnored,
    /// A fork does not count as copied.
    ForkWithoutTime,
    /// A bucket that is forked does not count as copied.
    SourceWithoutTime,
    /// A restored bucket keeps the time at which it was copied before.
    RestoreTimeForgotten,
    /// A write counts as first named by a clock that is ahead.
    ProposerClock,
    /// A bucket that loses a snapshot counts as never copied, though it has another.
    AloneAfterCopy,
    /// A bucket without snapshots counts as never copied, though there are forks.
    RelativesForgotten,
    /// The walk over all names leaves out the parts of uploads.
    UploadsNotWalked,
    /// The walk over all names leaves out annotations.
    AnnotationsNotWalked,
    /// The walk reads the names in one state, and the writes in a later one.
    WalkOfTwoMoments,
    /// What a walk finds is not retired.
    NeverWalked,
    /// Repair changes the manifest in the record that names a write, not in the index by write.
    RepairInRecord,
    /// A start forgets where the pages of emptied packs went.
    EmptiedAddressLost,
    /// Writes whose shards may have been collected are committed.
    IntentEpochIgnored,
    /// Shards of writes under way count as orphans.
    ActiveWritesCollected,
    /// Shards of writes that outlive their epoch count as orphans.
    PinsIgnored,
    /// What was changed during a flush is dropped after it.
    FlushDropsChanges,
    /// Deletions do not reach the trees.
    FlushDropsDeletions,
    /// What a flush is folding into the trees cannot be read meanwhile.
    FrozenUnread,
    /// What a node makes of an entry depends on its clock.
    ClockInState,
    /// Reads ask nobody what they must see.
    ReadsWithoutRound,
    /// Reads do not wait until what they must see is applied.
    ReadsBeforeApplied,
    /// A leader that starts again takes what was flushed for all that was committed.
    InheritedIgnored,
    /// The commands of a batch get each other's answers.
    AnswersSwapped,
    /// A node that starts again has not voted.
    VotesForgotten,
    /// The repair index forgets stripes that are not repaired.
    RepairedUnrestored,
    /// Segments of completed uploads are retired.
    PartsRetired,
    /// The level of the data rises though a node does not reach it.
    LevelUnasked,
    /// A refusal is final although an attempt before it may still be taken.
    RefusalsFinal,
    /// An entry that a leader has lost to another leader's counts as never decided.
    LostEntriesForgotten,
    /// What the clock of a node says has certainly passed, whatever the others' say.
    OwnClockProven,
    /// Another start of the process confirms a clock as another boot does.
    RestartIsBoot,
    /// A deletion leaves no mark in a shadow, so the object of the old store shows again.
    ShadowForgetsDeletions,
    /// The conditions of writes do not see what only the old store of a shadow has.
    ShadowConditionsLocal,
    /// What a shadow copies replaces what was written meanwhile.
    ShadowOverwrites,
    /// Events leave their queue before the target has them. Found by the tests of `notify`.
    CursorBeforeSend,
    /// A version of the other site replaces whatever a paired bucket has by then.
    SwapUnchecked,
    /// A pass that is repeated writes a version again.
    ReceiptsIgnored,
    /// What has failed in a pass counts as taken in.
    FailuresForgotten,
    /// The base is trusted although the site was restored from old disks.
    OldSiteTrusted,
    /// The status of a replication does not ask whether the site has changed.
    SiteUnasked,
}

impl Bug {
    /// All that simulated worlds find.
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

    /// Whether this bug is in the program, from [`Bug::plant`] on.
    #[cfg(feature = "probes")]
    pub fn is_planted(self) -> bool {
        planted::get() == Some(self)
    }

    /// No bug is.
    #[cfg(not(feature = "probes"))]
    #[inline(always)]
    pub const fn is_planted(self) -> bool {
        false
    }

    /// Plants this bug, and no other. Only the first call counts.
    #[cfg(feature = "probes")]
    pub fn plant(self) {
        planted::set(self);
    }
}

#[cfg(feature = "probes")]
mod planted {
    use std::sync::OnceLock;

    use super::Bug;

    static PLANTED: OnceLock<Bug> = OnceLock::new();

    pub(super) fn get() -> Option<Bug> {
        PLANTED.get().copied()
    }

    pub(super) fn set(bug: Bug) {
        PLANTED.get_or_init(|| bug);
    }
}
