//! Coverage points: rare events that simulation runs must reach in order to test them.

/// A coverage point: a rare event that the product must handle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CoveragePoint {
    /// Coverage point: a leader serves a read before it has committed an entry of its term.
    ReadBeforeFirstCommit,
    /// Coverage point: a lagging node has installed a metadata snapshot.
    StateTakenOver,
    /// Coverage point: a command with an unknown outcome is proposed again.
    ProposedAgain,
    /// Coverage point: a leader's log entry was overwritten by that of another leader.
    EntryLost,
    /// Coverage point: applying a log entry waits for a metadata flush.
    FlushAwaited,
    /// Coverage point: a metadata mirror is replaced and refilled.
    MirrorReplaced,
    /// Coverage point: a commit is rejected because its group epoch is stale.
    StaleGroupRefused,
    /// Coverage point: a commit is rejected because its intent epoch has passed.
    PassedEpochRefused,
    /// Coverage point: a read is hedged: additional shards are read because some are slow.
    ReadHedged,
    /// Coverage point: a write is hedged: shards are also written to other disks because their own are slow.
    WriteHedged,
    /// Coverage point: shards are reconstructed from other shards.
    Reconstructed,
    /// Coverage point: a shard is sent to a handoff disk.
    Substituted,
    /// Coverage point: a shard is found on an unexpected disk.
    FoundElsewhere,
    /// Coverage point: a read restarts because the object was replaced.
    ReadRestarted,
    /// Coverage point: a rebuild has filled a slot with all its shards.
    SlotSettled,
    /// Coverage point: a stripe in the repair index is fully repaired.
    StripeRepaired,
    /// Coverage point: an unreferenced shard is deleted.
    OrphanDeleted,
    /// Coverage point: a leftover copy of a shard is deleted from its former disk.
    StrayDeleted,
    /// Coverage point: retired segments that no reader uses are freed.
    RetiredFreed,
    /// Coverage point: a garbage collection scan writes a run to its scratch file.
    RunSpilled,
    /// Coverage point: a garbage collection scan narrows its range, because it cannot write a run.
    ScanNarrowed,
    /// Coverage point: waiting members are packed into a bundle.
    BundlePacked,
    /// Coverage point: a bundle with dead members is rewritten.
    BundleRewritten,
    /// Coverage point: the read of a member starts again in another write.
    MemberReadAgain,
    /// Coverage point: compaction empties and removes an extent.
    ExtentCompacted,
    /// Coverage point: a pass moves one key range out of sparse metadata packs.
    PackRangeMoved,
    /// Coverage point: a disk is taken out of service.
    DiskTakenOut,
    /// Coverage point: the feature level is raised.
    LevelRaised,
}

impl CoveragePoint {
    /// All coverage points.
    pub const ALL: [Self; 28] = [
        Self::ReadBeforeFirstCommit,
        Self::StateTakenOver,
        Self::ProposedAgain,
        Self::EntryLost,
        Self::FlushAwaited,
        Self::MirrorReplaced,
        Self::StaleGroupRefused,
        Self::PassedEpochRefused,
        Self::ReadHedged,
        Self::WriteHedged,
        Self::Reconstructed,
        Self::Substituted,
        Self::FoundElsewhere,
        Self::ReadRestarted,
        Self::SlotSettled,
        Self::StripeRepaired,
        Self::OrphanDeleted,
        Self::StrayDeleted,
        Self::RetiredFreed,
        Self::RunSpilled,
        Self::ScanNarrowed,
        Self::BundlePacked,
        Self::BundleRewritten,
        Self::MemberReadAgain,
        Self::ExtentCompacted,
        Self::PackRangeMoved,
        Self::DiskTakenOut,
        Self::LevelRaised,
    ];

    /// Records that this coverage point was reached.
    #[cfg(feature = "probes")]
    pub fn note(self) {
        if !IS_IGNORING.get() {
            REACHED[self as usize].store(true, std::sync::atomic::Ordering::Relaxed);
        }
    }

    /// Runs `work` without recording the coverage points that it reaches, because its results are discarded. `work`
    /// must not unwind.
    pub fn ignoring<T>(work: impl FnOnce() -> T) -> T {
        #[cfg(feature = "probes")]
        let was_ignoring = IS_IGNORING.replace(true);
        let result = work();
        #[cfg(feature = "probes")]
        IS_IGNORING.set(was_ignoring);
        result
    }

    /// Does nothing, because coverage is recorded only with the `probes` feature.
    #[cfg(not(feature = "probes"))]
    #[inline(always)]
    pub const fn note(self) {}

    /// Returns whether this coverage point was reached in this process.
    #[cfg(feature = "probes")]
    pub fn was_reached(self) -> bool {
        REACHED[self as usize].load(std::sync::atomic::Ordering::Relaxed)
    }
}

#[cfg(feature = "probes")]
static REACHED: [std::sync::atomic::AtomicBool; CoveragePoint::ALL.len()] =
    [const { std::sync::atomic::AtomicBool::new(false) }; CoveragePoint::ALL.len()];

#[cfg(feature = "probes")]
thread_local! {
    static IS_IGNORING: std::cell::Cell<bool> = const { std::cell::Cell::new(false) };
}
