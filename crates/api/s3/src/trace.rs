//! [`RequestTrace`]: the last requests, while somebody watches them.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use env::{Clock, UnixMillis};
use parking_lot::Mutex;

/// Requests that are remembered: those of a second under full load.
const REQUESTS_MAX: usize = 10_000;

/// Requests in one answer.
const PAGE_SIZE: usize = 1000;

/// How long requests are noted after somebody has asked for them.
const WATCH: Duration = Duration::from_secs(30);

/// How long a question waits for the first request that is wanted, and how often it looks.
const PATIENCE: Duration = Duration::from_secs(5);
const PERIOD: Duration = Duration::from_millis(100);

/// A request that is over.
#[derive(Clone, Debug, PartialEq)]
pub struct TracedRequest {
    /// Its id, as the log and the client have it.
    pub id: String,
    /// When it ended.
    pub ended: UnixMillis,
    /// What it did.
    pub operation: &'static str,
    /// Its method.
    pub method: String,
    /// The bucket that it named.
    pub bucket: Option<String>,
    /// The key that it named.
    pub key: Option<String>,
    /// `None` if there was no response.
    pub status: Option<u16>,
    /// Why it failed.
    pub error_code: Option<&'static str>,
    /// Bytes of its body.
    pub received: u64,
    /// Bytes of the body of its response.
    pub sent: u64,
    /// From its first byte to the last one of its response.
    pub elapsed: Duration,
    /// Who has sent it.
    pub remote: Option<String>,
    /// The access key that it was signed with.
    pub access_key: Option<String>,
}

/// Some requests of a trace, in the order in which they ended.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct TracePage {
    /// Where the next question goes on.
    pub next: u64,
    /// Requests that were over before they could be told.
    pub missed: u64,
    /// The requests that were wanted.
    pub requests: Vec<Arc<TracedRequest>>,
}

#[derive(Default)]
struct Remembered {
    /// The number of the first one.
    first: u64,
    requests: VecDeque<Arc<TracedRequest>>,
}

/// The last requests. Costs one comparison a request while nobody watches.
pub struct RequestTrace {
    clock: Arc<dyn Clock>,
    /// In microseconds on the monotonic clock.
    watched_until: AtomicU64,
    remembered: Mutex<Remembered>,
}

impl RequestTrace {
    pub(crate) fn new(clock: Arc<dyn Clock>) -> Self {
        Self { clock, watched_until: AtomicU64::new(0), remembered: Mutex::default() }
    }

    /// Notes a request, if somebody watches.
    pub(crate) fn add(&self, request: impl FnOnce() -> TracedRequest) {
        if micros(self.clock.monotonic()) < self.watched_until.load(Ordering::Relaxed) {
            let request = Arc::new(request());
            let mut remembered = self.remembered.lock();
            if remembered.requests.len() == REQUESTS_MAX {
                remembered.requests.pop_front();
                remembered.first += 1;
            }
            remembered.requests.push_back(request);
        }
    }

    /// The requests from number `next` on that are `wanted`; waits a while for the first one. Without a number nothing
    /// is told but where to go on.
    pub async fn read(&self, next: Option<u64>, wanted: impl Fn(&TracedRequest) -> bool + Send) -> TracePage {
        let begun = self.clock.monotonic();
        self.watched_until.store(micros(begun + WATCH), Ordering::Relaxed);
        let Some(next) = next else { return TracePage { next: self.remembered.lock().end(), ..TracePage::default() } };
        let mut page = TracePage { next, ..TracePage::default() };
        loop {
            self.remembered.lock().tell(&mut page, &wanted);
            if !page.requests.is_empty() || begun + PATIENCE <= self.clock.monotonic() {
                return page;
            }
            self.clock.sleep(PERIOD).await;
        }
    }
}

impl Remembered {
    fn end(&self) -> u64 {
        self.first + self.requests.len() as u64
    }

    /// Adds to `page` what follows it.
    fn tell(&self, page: &mut TracePage, wanted: &impl Fn(&TracedRequest) -> bool) {
        // One from before the last start of the server goes on with what there is.
        let from = page.next.clamp(self.first, self.end());
        page.missed += self.first.saturating_sub(page.next);
        page.next = from;
        let skipped = usize::try_from(from - self.first).expect("at most as many as are remembered");
        for request in self.requests.iter().skip(skipped) {
            if page.requests.len() == PAGE_SIZE {
                return;
            }
            page.next += 1;
            if wanted(request) {
                page.requests.push(request.clone());
            }
        }
    }
}

fn micros(time: Duration) -> u64 {
    u64::try_from(time.as_micros()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use env::ManualClock;

    use super::*;

    fn request(number: usize) -> TracedRequest {
        TracedRequest {
            id: number.to_string(),
            ended: UnixMillis(0),
            operation: "GetObject",
            method: "GET".to_owned(),
            bucket: None,
            key: None,
            status: Some(200),
            error_code: None,
            received: 0,
            sent: 0,
            elapsed: Duration::ZERO,
            remote: None,
            access_key: None,
        }
    }

    #[tokio::test]
    async fn requests_are_told_from_the_first_question_on_and_losses_are_counted() {
        let clock = Arc::new(ManualClock::new(UnixMillis(0)));
        let trace = RequestTrace::new(clock.clone());
        trace.add(|| unreachable!("nobody watches"));
        let begun = trace.read(None, |_| true).await;
        assert_eq!(begun, TracePage::default());
        (0..3).for_each(|number| trace.add(|| request(number)));
        let page = trace.read(Some(begun.next), |request| request.id != "1").await;
        let ids: Vec<&str> = page.requests.iter().map(|request| request.id.as_str()).collect();
        assert_eq!((ids, page.next, page.missed), (vec!["0", "2"], 3, 0));
        (0..REQUESTS_MAX + 5).for_each(|number| trace.add(|| request(number)));
        let page = trace.read(Some(page.next), |_| true).await;
        assert_eq!((page.requests.len(), page.missed, page.requests[0].id.as_str()), (PAGE_SIZE, 5, "5"));
        let page = trace.read(Some(u64::MAX), |_| false).await;
        assert!(page.requests.is_empty());
        assert_eq!(clock.monotonic(), PATIENCE, "it waits for requests to come");
    }
}
