//! [`RequestTrace`]: a buffer of recent requests, which is filled only while a client is watching it.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use env::{Clock, UnixMillis};
use parking_lot::Mutex;

/// The capacity of the trace buffer. It holds one second of requests under full load.
const REQUESTS_MAX: usize = 10_000;

/// The maximum number of requests in one page of the trace.
const PAGE_SIZE: usize = 1000;

/// The time for which requests are recorded after each read of the trace.
const WATCH: Duration = Duration::from_secs(30);

/// The timeout of a trace read that waits for the first matching request, and its polling interval.
const TIMEOUT: Duration = Duration::from_secs(5);
const PERIOD: Duration = Duration::from_millis(100);

/// A finished request.
#[derive(Clone, Debug, PartialEq)]
pub struct TracedRequest {
    /// The request ID, as it appears in the log and in the response.
    pub id: String,
    /// The time at which the request ended.
    pub ended: UnixMillis,
    /// The name of the operation.
    pub operation: &'static str,
    /// The HTTP method.
    pub method: String,
    /// The addressed bucket.
    pub bucket: Option<String>,
    /// The addressed key.
    pub key: Option<String>,
    /// The HTTP status. `None` if there was no response.
    pub status: Option<u16>,
    /// The error code, if the request failed.
    pub error_code: Option<&'static str>,
    /// The number of bytes received in the request body.
    pub received: u64,
    /// The number of bytes sent in the response body.
    pub sent: u64,
    /// The time from the first byte of the request to the last byte of the response.
    pub elapsed: Duration,
    /// The client's address.
    pub remote: Option<String>,
    /// The access key that signed the request.
    pub access_key: Option<String>,
}

/// A page of traced requests, in the order in which they ended.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct TracePage {
    /// The sequence number at which the next read of the trace continues.
    pub next: u64,
    /// The number of requests that were evicted from the trace buffer before they could be read.
    pub missed: u64,
    /// The matching requests.
    pub requests: Vec<Arc<TracedRequest>>,
}

#[derive(Default)]
struct Remembered {
    /// The sequence number of the first buffered request.
    first: u64,
    requests: VecDeque<Arc<TracedRequest>>,
}

/// A buffer of recent requests. While no client is watching, it costs one comparison per request.
pub struct RequestTrace {
    clock: Arc<dyn Clock>,
    /// The time at which the tracing of requests stops, in microseconds on the monotonic clock.
    watched_until: AtomicU64,
    remembered: Mutex<Remembered>,
}

impl RequestTrace {
    pub(crate) fn new(clock: Arc<dyn Clock>) -> Self {
        Self { clock, watched_until: AtomicU64::new(0), remembered: Mutex::default() }
    }

    /// Records a request if a client is watching the trace.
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

    /// Returns the requests from sequence number `next` on that match `wanted`, waiting briefly for the first one.
    /// Without `next`, returns only the current position.
    pub async fn read(&self, next: Option<u64>, wanted: impl Fn(&TracedRequest) -> bool + Send) -> TracePage {
        let started = self.clock.monotonic();
        let mut page = self.read_now(next, &wanted);
        while next.is_some() && page.requests.is_empty() && self.clock.monotonic() < started + TIMEOUT {
            self.clock.sleep(PERIOD).await;
            self.remembered.lock().fill_page(&mut page, &wanted);
        }
        page
    }

    /// As [`RequestTrace::read`], but does not wait.
    pub fn read_now(&self, next: Option<u64>, wanted: impl Fn(&TracedRequest) -> bool) -> TracePage {
        self.watched_until.store(micros(self.clock.monotonic() + WATCH), Ordering::Relaxed);
        let remembered = self.remembered.lock();
        let mut page = TracePage { next: next.unwrap_or(remembered.end()), ..TracePage::default() };
        remembered.fill_page(&mut page, &wanted);
        page
    }
}

impl Remembered {
    fn end(&self) -> u64 {
        self.first + self.requests.len() as u64
    }

    /// Appends the matching requests from `page.next` on to `page`, and advances its position.
    fn fill_page(&self, page: &mut TracePage, wanted: &impl Fn(&TracedRequest) -> bool) {
        // A trace position from before a server restart may be out of range, so it is clamped.
        let from = page.next.clamp(self.first, self.end());
        page.missed += self.first.saturating_sub(page.next);
        page.next = from;
        let skipped = usize::try_from(from - self.first).expect("the offset is at most the number of buffered entries");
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
        assert_eq!(clock.monotonic(), TIMEOUT, "it waits for requests to come");
    }
}
