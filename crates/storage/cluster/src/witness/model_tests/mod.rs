//! Random histories of one node under the real rules of `epoch` and `count`, and of the voters of a cluster under the
//! real floor. Each test also makes mistakes on purpose, which the same histories must reveal.

mod disks;
mod returns;
mod voters;

use env::{Entropy, SeededEntropy};

/// The random choices of one history.
struct Rng(SeededEntropy);

impl Rng {
    fn new(seed: u64) -> Self {
        Self(SeededEntropy::new(seed))
    }

    fn below(&self, bound: usize) -> usize {
        let mut bytes = [0; 4];
        self.0.fill(&mut bytes);
        u32::from_le_bytes(bytes) as usize % bound
    }

    fn one_in(&self, count: usize) -> bool {
        self.below(count) == 0
    }
}

/// Returns the first violation among the histories with `count` seeds.
fn search(count: u64, history: impl Fn(&Rng) -> Result<(), String>) -> Result<(), String> {
    (0..count).try_for_each(|seed| history(&Rng::new(seed)).map_err(|violation| format!("seed {seed}: {violation}")))
}
