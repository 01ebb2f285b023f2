//! The budget for hedged reads and writes: one shard in ten. The limit keeps hedging from adding load when all disks
//! are slow because they are busy.

use std::sync::atomic::{AtomicU64, Ordering};

/// Tokens that a hedged read or write costs. Each regular one earns one token.
const PRICE: u64 = 10;

/// The capacity of the token bucket for hedging. It covers one second of requests, until a failed node is detected.
const TOKENS_MAX: u64 = 1024 * PRICE;

/// A token bucket for either hedged reads or hedged writes.
pub(crate) struct HedgeBudget {
    tokens: AtomicU64,
}

impl Default for HedgeBudget {
    fn default() -> Self {
        Self { tokens: AtomicU64::new(TOKENS_MAX) }
    }
}

impl HedgeBudget {
    /// Adds the tokens for `shards` regular reads or writes.
    pub(crate) fn earn(&self, shards: usize) {
        let earned = |tokens: u64| Some((tokens + shards as u64).min(TOKENS_MAX));
        let _before = self.tokens.try_update(Ordering::Relaxed, Ordering::Relaxed, earned);
    }

    /// Takes the tokens for `shards` hedged reads or writes. Returns `false` if there are too few.
    pub(crate) fn spend(&self, shards: usize) -> bool {
        let spent = |tokens: u64| tokens.checked_sub(shards as u64 * PRICE);
        self.tokens.try_update(Ordering::Relaxed, Ordering::Relaxed, spent).is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_shard_in_ten_may_be_hedged_after_the_savings() {
        let budget = HedgeBudget::default();
        assert_eq!((0..2000).filter(|_| budget.spend(1)).count(), 1024);
        budget.earn(159);
        assert!(!budget.spend(16), "all of them or none");
        assert!(budget.spend(8));
        assert_eq!((0..100).filter(|_| budget.spend(1)).count(), 7);
        budget.earn(1_000_000);
        assert!(budget.spend(1024) && !budget.spend(1), "no more is saved up");
    }
}
