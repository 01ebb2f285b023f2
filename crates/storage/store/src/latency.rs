//! Running estimates of one latency quantile, for each kind of disk.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::RwLock;

/// The maximum fraction by which one sample moves the estimate.
const STEP_SHARE: f64 = 0.1;

/// Maximum number of disk kinds with an estimate of their own. Further kinds share that of the disks without a kind.
const KINDS_MAX: usize = 64;

/// One estimate for each kind of disk. With a common estimate, every hard disk beside SSDs would count as slow.
pub(crate) struct KindLatencies {
    quantile: f64,
    initial: Duration,
    /// The estimate for disks without a kind, and for kinds that have no estimate of their own.
    others: Latency,
    by_kind: RwLock<BTreeMap<String, Latency>>,
}

impl KindLatencies {
    /// Creates estimators of `quantile` that start at `initial`.
    pub(crate) fn new(quantile: f64, initial: Duration) -> Self {
        Self { quantile, initial, others: Latency::new(quantile, initial), by_kind: RwLock::default() }
    }

    /// Adds a sample from a disk of this kind.
    pub(crate) fn record(&self, kind: Option<&str>, sample: Duration) {
        let Some(kind) = kind else { return self.others.record(sample) };
        if let Some(latency) = self.by_kind.read().get(kind) {
            return latency.record(sample);
        }
        let mut by_kind = self.by_kind.write();
        if by_kind.len() < KINDS_MAX {
            by_kind.entry(kind.to_owned()).or_insert_with(|| Latency::new(self.quantile, self.initial)).record(sample);
        } else {
            self.others.record(sample);
        }
    }

    /// Returns the highest estimate among `kinds`.
    pub(crate) fn slowest<'a>(&self, kinds: impl Iterator<Item = Option<&'a str>>) -> Duration {
        let by_kind = self.by_kind.read();
        let latencies = kinds.map(|kind| kind.and_then(|kind| by_kind.get(kind)).unwrap_or(&self.others));
        latencies.map(Latency::quantile).max().unwrap_or(self.initial)
    }
}

/// Estimates one quantile of recent samples in constant space: each sample moves the estimate up or down by steps whose
/// sizes balance at the quantile (Ma, Muthukrishnan and Sandler, "Frugal streaming", 2014).
struct Latency {
    quantile: f64,
    estimate_nanos: AtomicU64,
}

impl Latency {
    /// Creates an estimator of `quantile` that starts at `initial`.
    fn new(quantile: f64, initial: Duration) -> Self {
        let initial = u64::try_from(initial.as_nanos()).unwrap_or(u64::MAX);
        Self { quantile, estimate_nanos: AtomicU64::new(initial) }
    }

    /// Adds a sample.
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "an estimate, clamped above zero")]
    fn record(&self, sample: Duration) {
        let before = self.estimate_nanos.load(Ordering::Relaxed) as f64;
        let step = before * STEP_SHARE;
        let above = before < sample.as_nanos() as f64;
        let after = if above { before + step * self.quantile } else { before - step * (1.0 - self.quantile) };
        // A concurrent sample may be lost, which is harmless for an estimate.
        self.estimate_nanos.store((after as u64).max(1_000), Ordering::Relaxed);
    }

    /// Returns the current estimate of the latency quantile.
    fn quantile(&self) -> Duration {
        Duration::from_nanos(self.estimate_nanos.load(Ordering::Relaxed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_estimate_settles_near_the_quantile() {
        let latency = Latency::new(0.95, Duration::from_secs(1));
        // Uniform samples from 0 to 100 ms, in scrambled order.
        for turn in 0..20_000u64 {
            latency.record(Duration::from_millis(turn * 37 % 101));
        }
        let estimate = latency.quantile();
        assert!(Duration::from_millis(85) < estimate && estimate < Duration::from_millis(110), "{estimate:?}");
    }

    #[test]
    fn fast_disks_do_not_lower_the_estimate_of_slow_ones() {
        let latencies = KindLatencies::new(0.95, Duration::from_millis(20));
        for turn in 0..20_000 {
            let (kind, millis) = if turn % 100 == 0 { ("hdd", 80) } else { ("ssd", 1) };
            latencies.record(Some(kind), Duration::from_millis(millis));
        }
        let slowest = |kinds: &[&'static str]| latencies.slowest(kinds.iter().copied().map(Some)).as_millis();
        assert!(slowest(&["ssd"]) < 2);
        assert!((70..90).contains(&slowest(&["hdd"])));
        assert_eq!(slowest(&["ssd", "hdd"]), slowest(&["hdd"]));
    }

    #[test]
    fn the_number_of_estimates_is_bounded() {
        let latencies = KindLatencies::new(0.95, Duration::from_millis(20));
        (0..1000).for_each(|kind| latencies.record(Some(&kind.to_string()), Duration::from_secs(1)));
        assert_eq!(latencies.by_kind.read().len(), KINDS_MAX);
        assert!(Duration::from_millis(900) < latencies.slowest([Some("999")].into_iter()));
    }
}
