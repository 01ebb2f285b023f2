//! Hardware faults that the simulated environment cannot cause from outside. The product must survive them.

/// One in this many operations has a mishap.
const PERIOD: u128 = 16;

/// A fault in the memory of the process. It happens only with the `probes` feature.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mishap {
    /// A bit of the rewriter's copy flips before the checksums of its shards are computed.
    CopyCorrupted,
}

impl Mishap {
    /// Returns whether the fault happens to the operation with the random `id`.
    #[inline(always)]
    pub const fn strikes(self, id: u128) -> bool {
        cfg!(feature = "probes") && id.is_multiple_of(PERIOD)
    }
}
