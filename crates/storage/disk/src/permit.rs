//! [`Permit`]: the proof that a deletion has passed the gate (I31).

/// Allows one batch of deletions of shards or of objects at a tier.
pub struct Permit(());

impl Permit {
    /// Creates a permit. Outside tests, `tests/tidy` allows the call only in the store's gate, and in the service that
    /// carries out the deletions of other nodes.
    pub fn issue() -> Self {
        Self(())
    }
}
