//! Coverage points: rare events that simulation runs must reach in order to test them.

/// A coverage point: a rare event that the product must handle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CoveragePoint {
    /// A restarted leader continues to lead in the same term.
    LeaderResumed,
    /// A lagging node has installed a snapshot.
    StateTakenOver,
    /// A command with an unknown outcome is proposed again.
    ProposedAgain,
    /// A leader's entry was overwritten by that of another leader.
    EntryLost,
    /// Applying an entry waits for a flush.
    FlushAwaited,
    /// A metadata mirror is replaced and refilled.
    MirrorReplaced,
    /// A commit is rejected because its group epoch is stale.
    StaleGroupRefused,
    /// A commit is rejected because its intent epoch has passed.
    PassedEpochRefused,
    /// A hedged read: additional shards are read because some are slow.
    ReadHedged,
    /// A hedged write: shards are also written to other disks because their own are slow.
    WriteHedged,
    /// Shards are reconstructed from other shards.
    Reconstructed,
    /// A shard is sent to a handoff disk.
    Substituted,
    /// A shard is found on an unexpected disk.
    FoundElsewhere,
    /// A read restarts because the object was replaced.
    ReadRestarted,
    /// A rebuild has filled a slot with all its shards.
    SlotSettled,
    /// A stripe in the repair index is fully repaired.
    StripeRepaired,
    /// An unreferenced shard is deleted.
    OrphanDeleted,
    /// A leftover copy of a shard is deleted from its former disk.
    StrayDeleted,
    /// Retired segments that no reader uses are freed.
    RetiredFreed,
    /// An extent is emptied and removed.
    ExtentCompacted,
    /// A disk is taken out of service.
    DiskTakenOut,
    /// The feature level is raised.
    LevelRaised,
}

impl CoveragePoint {
    /// All coverage points.
    pub const ALL: [Self; 22] = [
        Self::LeaderResumed,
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
        Self::ExtentCompacted,
        Self::DiskTakenOut,
        Self::LevelRaised,
    ];

    /// Records that this coverage point was reached.
    #[cfg(feature = "probes")]
    pub fn note(self) {
        REACHED[self as usize].store(true, std::sync::atomic::Ordering::Relaxed);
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
