//! Reports the long steps of a start to the log, to waiting clients and to the service manager.

use std::time::Duration;

use cli::terminal::span;
use env::size_text;

use super::Adoption;
use crate::supervisor;

/// Interval between updates of the text that clients see.
const PERIOD: Duration = Duration::from_secs(1);
const PERIODS_PER_LOG_LINE: u64 = 10;

/// The number of bytes that are assumed to take as long as the fixed work for one version.
const VERSION_COST: u128 = 128 << 10;

/// A number of versions, and their size in bytes.
type Amount = (u64, u64);

impl Adoption {
    /// Awaits `work`, and meanwhile publishes the text that `describe` returns for the elapsed time.
    pub(super) async fn reporting<T>(&self, describe: impl Fn(Duration) -> String, work: impl Future<Output = T>) -> T {
        let (mut work, started) = (Box::pin(work), self.env.clock.monotonic());
        let mut round: u64 = 0;
        loop {
            let text = describe(self.env.clock.monotonic() - started);
            if round.is_multiple_of(PERIODS_PER_LOG_LINE) {
                tracing::info!("{text}");
                supervisor::extend_timeout();
            }
            self.step.send_replace(Some(text));
            if let Some(result) = env::timeout(self.env.clock.as_ref(), PERIOD, &mut work).await {
                self.step.send_replace(None);
                return result;
            }
            round += 1;
        }
    }
}

/// Describes a conversion, which first copies and then verifies `total`.
pub(super) fn of_conversion(total: Amount, copied: Amount, verified: Amount, elapsed: Duration) -> String {
    let cost = |(count, size): Amount| u128::from(count) * VERSION_COST + u128::from(size);
    let done = cost(copied) + cost(verified);
    let seconds = ((2 * cost(total)).saturating_sub(done) * u128::from(elapsed.as_secs())).checked_div(done);
    let left = seconds.and_then(|seconds| u64::try_from(seconds).ok()).map(|it| format!(", about {} left", span(it)));
    let (verb, (count, size)) = if verified.0 == 0 { ("copied", copied) } else { ("verified", verified) };
    format!(
        "converting the MinIO volume: {verb} {count} of {} versions, {} of {}{}",
        total.0,
        size_text(size),
        size_text(total.1),
        left.unwrap_or_default()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_remaining_time_includes_the_verification() {
        let text = |copied, verified| of_conversion((10, 100), copied, verified, Duration::from_secs(9));
        assert!(!text((0, 0), (0, 0)).contains("left"));
        for (text, done, seconds) in
            [(text((5, 50), (0, 0)), "copied 5 of 10", 27), (text((10, 100), (5, 50)), "verified 5 of 10", 3)]
        {
            assert!(text.contains(done) && text.ends_with(&format!("about {} left", span(seconds))), "{text}");
        }
    }
}
