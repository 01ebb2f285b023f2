//! A seeded random number generator (RNG) for reproducible choices.

use std::time::Duration;

use env::{Entropy, SeededEntropy};

/// A random number generator whose output is determined by one seed.
pub(crate) struct Rng(SeededEntropy);

impl Rng {
    /// Creates a generator from `seed`.
    pub(crate) fn new(seed: u64) -> Self {
        Self(SeededEntropy::new(seed))
    }

    /// Returns a number below `bound`, which must be positive.
    pub(crate) fn below(&self, bound: u64) -> u64 {
        let mut bytes = [0; 8];
        self.0.fill(&mut bytes);
        u64::from_le_bytes(bytes) % bound
    }

    /// Returns a duration of at least `from` and less than `to` milliseconds.
    pub(crate) fn millis(&self, from: u64, to: u64) -> Duration {
        Duration::from_millis(from + self.below(to - from))
    }

    /// Returns one of `choices`, which must not be empty.
    pub(crate) fn pick<T: Copy>(&self, choices: &[T]) -> T {
        let position = usize::try_from(self.below(choices.len() as u64)).expect("an index fits");
        choices[position]
    }
}
