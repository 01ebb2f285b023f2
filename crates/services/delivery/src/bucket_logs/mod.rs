//! Server access logs. Each node buffers the lines for its own requests in bounded memory, and delivers them as objects
//! to the target bucket that `PutBucketLogging` sets.
//!
//! A finished request adds its lines without waiting ([`BucketLogs::add`]). `delivery` takes them when they reach an
//! age or size threshold. If the buffer is full, the oldest lines of the largest log are dropped and counted in a
//! metric. A crash loses all undelivered lines.

mod delivery;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use bucket_access::BucketAccess;
use bucket_config::Logging;
use env::{Clock, UnixMillis};
use parking_lot::Mutex;
use store::bucket::BucketId;
use tokio::sync::Notify;

/// The size at which a bucket's buffered access log is delivered regardless of its age, in bytes.
const OBJECT_SIZE: usize = 4 * 1024 * 1024;

/// A bucket with access logging enabled, as of the start of a request.
#[derive(Clone, Debug)]
pub struct LoggedBucket {
    id: BucketId,
    /// The bucket's name.
    pub name: String,
    /// The canonical ID of the bucket's owner.
    pub owner: String,
    /// The logging configuration, which includes the target bucket.
    logging: Arc<Logging>,
}

impl LoggedBucket {
    /// Returns `None` unless the bucket has access logging enabled.
    pub fn of(access: &BucketAccess) -> Option<Self> {
        let logging = access.settings.logging.clone()?;
        let bucket = &access.bucket;
        Some(Self { id: bucket.id, name: bucket.name.clone(), owner: bucket.owner.clone(), logging })
    }
}

/// The buffer of access log lines that await delivery.
pub struct BucketLogs {
    clock: Arc<dyn Clock>,
    host_id: String,
    size_max: usize,
    waiting: Mutex<Waiting>,
    /// Wakes the delivery task when a buffered access log reaches the size threshold.
    large: Notify,
}

/// The key of a buffered access log: the source bucket, the target bucket and the target prefix.
type Route = (BucketId, String, String);

#[derive(Default)]
struct Waiting {
    logs: BTreeMap<Route, Log>,
    /// The total size of all buffered access log lines, including those being delivered.
    size: usize,
}

/// The buffered access log lines of one bucket for one target bucket and prefix.
struct Log {
    bucket: LoggedBucket,
    lines: VecDeque<Line>,
    size: usize,
    /// The time at which the oldest buffered log line was added, or at which the last delivery failed.
    since: Duration,
    /// Whether a delivery of this access log has failed. If so, the size threshold does not trigger an immediate retry.
    has_failed: bool,
}

/// One line.
#[derive(Clone, Debug)]
struct Line {
    at: UnixMillis,
    text: String,
}

impl Line {
    /// Returns the size of the log line in bytes, including the newline.
    fn size(&self) -> usize {
        self.text.len() + 1
    }
}

/// Access log lines that were taken from the buffer and are being delivered.
struct Batch {
    bucket: LoggedBucket,
    lines: Vec<Line>,
}

impl Batch {
    fn size(&self) -> usize {
        self.lines.iter().map(Line::size).sum()
    }
}

/// Selects the buffered access logs to deliver.
#[derive(Clone, Copy, Debug)]
enum Due {
    /// Selects the access logs that have reached this age or the size threshold.
    Aged(Duration),
    /// All logs.
    Now,
}

impl BucketLogs {
    /// Creates a buffer for up to `size_max` bytes of access log lines. `host_id` identifies this server in the lines.
    pub fn new(clock: Arc<dyn Clock>, host_id: &str, size_max: usize) -> Self {
        let (waiting, large) = (Mutex::default(), Notify::new());
        Self { clock, host_id: host_id.to_owned(), size_max, waiting, large }
    }

    /// Returns the ID of this server.
    pub fn host_id(&self) -> &str {
        &self.host_id
    }

    /// Adds an access log line for a request to `bucket` that arrived at `at`.
    pub fn add(&self, bucket: &LoggedBucket, at: UnixMillis, text: String) {
        let line = Line { at, text };
        let mut waiting = self.waiting.lock();
        let is_large = waiting.add(bucket, line, self.clock.monotonic());
        let dropped = waiting.make_space(self.size_max);
        drop(waiting);
        count("dropped", dropped);
        if is_large {
            self.large.notify_one();
        }
    }

    /// Takes the lines of one access log that is due for delivery. They count against the memory limit until `settle`
    /// is called.
    fn take(&self, due: Due) -> Option<Batch> {
        self.waiting.lock().take(due, self.clock.monotonic())
    }

    /// Stops counting `size` bytes of log lines, which were taken for delivery, against the memory limit.
    fn settle(&self, size: usize) {
        let mut waiting = self.waiting.lock();
        waiting.size = waiting.size.checked_sub(size).expect("the released size was reserved earlier");
    }

    /// Requeues access log lines whose delivery has failed.
    fn put_back(&self, batch: Batch) {
        let mut waiting = self.waiting.lock();
        waiting.put_back(batch, self.clock.monotonic());
        let dropped = waiting.make_space(self.size_max);
        drop(waiting);
        count("dropped", dropped);
    }
}

fn count(outcome: &'static str, lines: usize) {
    if lines != 0 {
        metrics::counter!("stonecrop_bucket_log_lines_total", "outcome" => outcome).increment(lines as u64);
    }
}

impl Waiting {
    fn log(&mut self, bucket: &LoggedBucket, now: Duration) -> &mut Log {
        let route = (bucket.id, bucket.logging.target.clone(), bucket.logging.prefix.clone());
        let new = || Log { bucket: bucket.clone(), lines: VecDeque::new(), size: 0, since: now, has_failed: false };
        self.logs.entry(route).or_insert_with(new)
    }

    /// Adds an access log line. Returns whether its log has just reached the size threshold for delivery.
    fn add(&mut self, bucket: &LoggedBucket, line: Line, now: Duration) -> bool {
        let size = line.size();
        self.size += size;
        let log = self.log(bucket, now);
        // The bucket's newest logging configuration (grants and key format) applies to all its buffered lines.
        log.bucket = bucket.clone();
        log.lines.push_back(line);
        let was_large = OBJECT_SIZE <= log.size;
        log.size += size;
        !was_large && OBJECT_SIZE <= log.size
    }

    /// Drops the oldest lines of the largest access logs if the buffer exceeds `size_max`. Returns the number of
    /// dropped lines.
    fn make_space(&mut self, size_max: usize) -> usize {
        if self.size <= size_max {
            return 0;
        }
        let mut dropped = 0;
        // Free more of the buffer than necessary, so that not every request has to drop log lines.
        let goal = size_max - size_max / 16;
        while goal < self.size
            && let Some(log) = self.logs.values_mut().max_by_key(|log| log.size)
            && let Some(line) = log.lines.pop_front()
        {
            log.size -= line.size();
            self.size -= line.size();
            dropped += 1;
        }
        dropped
    }

    fn take(&mut self, due: Due, now: Duration) -> Option<Batch> {
        let is_due = |log: &Log| match due {
            Due::Now => true,
            Due::Aged(age) => log.since + age <= now || OBJECT_SIZE <= log.size && !log.has_failed,
        };
        let route = self.logs.iter().find(|(_, log)| is_due(log)).map(|(route, _)| route.clone())?;
        let Log { bucket, lines, .. } = self.logs.remove(&route)?;
        Some(Batch { bucket, lines: lines.into() })
    }

    fn put_back(&mut self, batch: Batch, now: Duration) {
        let size = batch.size();
        let log = self.log(&batch.bucket, now);
        for line in batch.lines.into_iter().rev() {
            log.lines.push_front(line);
        }
        log.size += size;
        (log.since, log.has_failed) = (now, true);
    }
}

#[cfg(test)]
mod tests {
    use env::ManualClock;

    use super::*;
    use bucket_config::KeyFormat;

    fn bucket(id: u64) -> LoggedBucket {
        let (prefix, grants, key_format) = ("log/".to_owned(), Vec::new(), KeyFormat::Simple);
        let logging = Arc::new(Logging { target: "logs".to_owned(), prefix, grants, key_format });
        LoggedBucket { id: BucketId(id), name: format!("bucket{id}"), owner: "owner".to_owned(), logging }
    }

    fn logs(size_max: usize) -> (Arc<ManualClock>, BucketLogs) {
        let clock = Arc::new(ManualClock::new(UnixMillis(0)));
        (clock.clone(), BucketLogs::new(clock, "host", size_max))
    }

    fn texts(batch: &Batch) -> Vec<&str> {
        batch.lines.iter().map(|line| line.text.as_str()).collect()
    }

    #[test]
    fn lines_wait_until_they_are_old_or_many() {
        let (clock, logs) = logs(4 * OBJECT_SIZE);
        let age = Duration::from_secs(10);
        logs.add(&bucket(1), UnixMillis(1), "a".to_owned());
        assert!(logs.take(Due::Aged(age)).is_none());
        clock.advance(age);
        logs.add(&bucket(1), UnixMillis(2), "b".to_owned());
        logs.add(&bucket(2), UnixMillis(2), "c".to_owned());
        let batch = logs.take(Due::Aged(age)).unwrap();
        assert_eq!((batch.bucket.id, texts(&batch)), (BucketId(1), vec!["a", "b"]));
        assert!(logs.take(Due::Aged(age)).is_none(), "the other log is young");
        logs.add(&bucket(2), UnixMillis(2), "d".repeat(OBJECT_SIZE));
        assert_eq!(logs.take(Due::Aged(age)).unwrap().lines.len(), 2, "but large now");
        logs.add(&bucket(3), UnixMillis(3), "e".to_owned());
        assert!(logs.take(Due::Now).is_some());
        assert!(logs.take(Due::Now).is_none());
    }

    #[test]
    fn what_could_not_be_delivered_comes_first_the_next_time() {
        let (clock, logs) = logs(1000);
        let age = Duration::from_secs(10);
        for text in ["a", "b"] {
            logs.add(&bucket(1), UnixMillis(1), text.to_owned());
        }
        let batch = logs.take(Due::Now).unwrap();
        logs.add(&bucket(1), UnixMillis(2), "c".to_owned());
        clock.advance(age);
        logs.put_back(batch);
        assert!(logs.take(Due::Aged(age)).is_none(), "not at once");
        clock.advance(age);
        let batch = logs.take(Due::Aged(age)).unwrap();
        assert_eq!(texts(&batch), ["a", "b", "c"]);
        logs.settle(batch.size());
        assert_eq!(logs.waiting.lock().size, 0);
    }

    #[test]
    fn memory_is_bounded_and_the_oldest_lines_of_the_fullest_log_go_first() {
        let (_, logs) = logs(160);
        logs.add(&bucket(2), UnixMillis(0), "quiet".to_owned());
        for number in 0..100 {
            logs.add(&bucket(1), UnixMillis(0), format!("line {number:04}"));
            assert!(logs.waiting.lock().size <= 160);
        }
        let loud = logs.take(Due::Now).unwrap();
        assert_eq!(loud.bucket.id, BucketId(1));
        assert_eq!(texts(&loud).last(), Some(&"line 0099"));
        assert_eq!(texts(&logs.take(Due::Now).unwrap()), ["quiet"]);
        // Lines that are being delivered also count against the limit.
        logs.add(&bucket(1), UnixMillis(0), "x".repeat(60));
        assert!(logs.take(Due::Now).is_none_or(|batch| batch.lines.is_empty()));
    }
}
