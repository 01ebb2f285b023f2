//! Hardware faults that the simulated environment cannot cause from outside. The product must survive them.

use std::sync::atomic::{AtomicBool, Ordering};

/// One in this many operations has a mishap.
const PERIOD: u128 = 16;

static IS_ENABLED: AtomicBool = AtomicBool::new(false);

/// A fault in memory or in a short-lived file. It happens only with the `probes` feature, once it is enabled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mishap {
    /// A bit of the rewriter's copy flips before the checksums of its shards are computed.
    CopyCorrupted,
    /// The scratch file of a garbage collection scan loses its second half before the runs are merged.
    ScratchTruncated,
    /// The packer leaves a live member out of a bundle.
    MemberOmitted,
    /// A reader pauses between the lookup of a member and its read.
    ReaderPaused,
    /// The packer pauses between the write of a bundle and its proposal.
    PackerPaused,
    /// A storage node pauses between the answer to a query and its refresh.
    AnswerDelayed,
}

impl Mishap {
    /// Lets all mishaps happen in this process.
    #[cfg(feature = "probes")]
    pub fn enable() {
        IS_ENABLED.store(true, Ordering::Relaxed);
    }

    /// Returns whether the fault happens to the operation with the random `id`.
    #[inline(always)]
    pub fn strikes(self, id: u128) -> bool {
        cfg!(feature = "probes") && id.is_multiple_of(PERIOD) && IS_ENABLED.load(Ordering::Relaxed)
    }
}
