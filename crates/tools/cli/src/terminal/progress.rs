//! [`Progress`]: the progress counters of a command, and its estimated remaining time.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use env::{Env, Task};
use s3_client::{count, number, size};

use crate::terminal::output::Output;

/// The refresh interval of the progress bar.
const INTERVAL: Duration = Duration::from_millis(200);

/// The weight of the last interval in the exponential moving average of the rate.
const NEWEST_SHARE: f64 = 0.05;

/// The planned and the completed work of a command.
#[derive(Default)]
pub(crate) struct Progress {
    planned_files: AtomicU64,
    planned_bytes: AtomicU64,
    /// Whether all files to transfer are known, so that the planned totals are final.
    is_planned: AtomicBool,
    done_files: AtomicU64,
    moved_bytes: AtomicU64,
    /// The bytes that an earlier, interrupted command has already transferred.
    skipped_bytes: AtomicU64,
    /// The number of objects that could not be verified, because their service reports no usable digest.
    pub(crate) unverified: AtomicU64,
}

impl Progress {
    /// Adds a file of this size to the planned work.
    pub(crate) fn plan(&self, bytes: u64) {
        self.planned_files.fetch_add(1, Relaxed);
        self.planned_bytes.fetch_add(bytes, Relaxed);
    }

    /// Marks the planned totals as final.
    pub(crate) fn plan_ends(&self) {
        self.is_planned.store(true, Relaxed);
    }

    /// Counts transferred bytes.
    pub(crate) fn advance(&self, bytes: u64) {
        self.moved_bytes.fetch_add(bytes, Relaxed);
    }

    /// Counts bytes that an interrupted run has already transferred.
    pub(crate) fn skip(&self, bytes: u64) {
        self.skipped_bytes.fetch_add(bytes, Relaxed);
    }

    /// Counts a file as finished, whether it succeeded or failed.
    pub(crate) fn end_file(&self) {
        self.done_files.fetch_add(1, Relaxed);
    }

    /// Returns the numbers of transferred and skipped bytes.
    pub(crate) fn bytes(&self) -> (u64, u64) {
        (self.moved_bytes.load(Relaxed), self.skipped_bytes.load(Relaxed))
    }

    /// Formats the progress as one line. `rate` is in bytes per second.
    fn line(&self, rate: f64) -> String {
        let (moved, skipped) = self.bytes();
        let (done, planned) = (moved + skipped, self.planned_bytes.load(Relaxed));
        let files = self.done_files.load(Relaxed);
        #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "the value is only displayed")]
        let rate_text = format!("{}/s", size(rate as u64));
        if !self.is_planned.load(Relaxed) {
            return format!("{}, {}, {rate_text}", count(files, "file"), size(done));
        }
        #[expect(clippy::cast_precision_loss, reason = "the value is only displayed")]
        let left = planned.saturating_sub(done) as f64 / rate;
        let left = if left.is_finite() {
            format!(", {} left", span(Duration::from_secs_f64(left.min(1e9))))
        } else {
            String::new()
        };
        let planned_files = count(self.planned_files.load(Relaxed), "file");
        format!("{} of {}, {rate_text}{left}, {} of {planned_files}", size(done), size(planned), number(files))
    }

    /// Draws a progress bar until the task is aborted.
    pub(crate) fn show(self: Arc<Self>, env: &Env, output: Arc<Output>) -> Task {
        let clock = env.clock.clone();
        let draw = async move {
            let (mut rate, mut before, mut drawn) = (0.0, 0, clock.monotonic());
            loop {
                clock.sleep(INTERVAL).await;
                let (moved, now) = (self.bytes().0, clock.monotonic());
                #[expect(clippy::cast_precision_loss, reason = "the value is only displayed")]
                let newest = (moved - before) as f64 / (now - drawn).as_secs_f64().max(0.001);
                rate = if rate == 0.0 { newest } else { rate + (newest - rate) * NEWEST_SHARE };
                (before, drawn) = (moved, now);
                let all = self.is_planned.load(Relaxed).then(|| self.planned_bytes.load(Relaxed));
                output.draw(moved + self.bytes().1, all, self.line(rate));
            }
        };
        env.spawn.task("progress", Box::pin(draw))
    }
}

/// Formats a duration with its two largest units.
pub(crate) fn span(span: Duration) -> String {
    let seconds = span.as_secs();
    match (seconds / 86_400, seconds / 3600 % 24, seconds / 60 % 60, seconds % 60) {
        (0, 0, 0, seconds) => format!("{seconds} s"),
        (0, 0, minutes, seconds) => format!("{minutes} min {seconds} s"),
        (0, hours, minutes, _) => format!("{hours} h {minutes} min"),
        (days, hours, ..) => format!("{days} d {hours} h"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_left_is_told_once_everything_is_known() {
        let progress = Progress::default();
        progress.plan(3 << 20);
        progress.plan(1 << 20);
        progress.advance(1 << 20);
        progress.end_file();
        assert_eq!(progress.line(1024.0), "1 file, 1.0 MiB, 1.0 KiB/s");
        progress.plan_ends();
        progress.skip(1 << 20);
        assert_eq!(progress.line(1_048_576.0), "2.0 MiB of 4.0 MiB, 1.0 MiB/s, 2 s left, 1 of 2 files");
        assert!(!progress.line(0.0).contains("left"));
        assert_eq!(span(Duration::from_secs(90_000)), "1 d 1 h");
    }
}
