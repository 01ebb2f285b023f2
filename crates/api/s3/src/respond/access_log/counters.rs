//! Request metrics. Metrics with a bucket label are shown only to authorized callers (`admin/src/metrics`).

use std::collections::BTreeMap;
use std::time::Duration;

use http::StatusCode;
use metrics::{Counter, Histogram};
use parking_lot::RwLock;

/// The time for which handles are cached. The recorder drops the series of idle buckets, and their handles are then
/// useless. The time also bounds the size of the cache.
const HANDLE_LIFETIME: Duration = Duration::from_secs(1);

/// The measurements of a finished request.
pub(super) struct Measured<'a> {
    pub(super) operation: &'static str,
    /// The HTTP status, or `None` if there was no response.
    pub(super) status: Option<StatusCode>,
    /// The bucket name for the metrics label, only if the bucket exists. Otherwise anyone could create labels by
    /// requesting arbitrary names.
    pub(super) bucket: Option<&'a str>,
    pub(super) received: u64,
    pub(super) sent: u64,
    /// The time from the first byte of the request to the last byte of the response.
    pub(super) elapsed: Duration,
    /// The time from the last byte of the request to the first byte of the response.
    pub(super) turn_around: Option<Duration>,
}

/// Records requests in the metrics. It caches the handles of their series, because ten lookups by name and labels are
/// a noticeable part of the CPU time of a small request.
#[derive(Default)]
pub(crate) struct RequestMetrics(RwLock<Cache>);

#[derive(Default)]
struct Cache {
    expires: Duration,
    /// The handles by bucket name. The name is empty for requests without a bucket.
    buckets: BTreeMap<String, BTreeMap<Kind, Handles>>,
}

/// The status of a request, whether it has a time to the first byte, and its operation.
type Kind = (Option<StatusCode>, bool, &'static str);

/// The series that one kind of request to one bucket updates.
struct Handles {
    requests: Vec<Counter>,
    received: Vec<Counter>,
    sent: Vec<Counter>,
    elapsed: [Histogram; 2],
    turn_around: Vec<Histogram>,
}

impl RequestMetrics {
    /// Records the start of a request.
    pub(super) fn begin() {
        metrics::gauge!("stonecrop_s3_requests_in_progress").increment(1.0);
    }

    /// Records a finished request. `now` is the monotonic time.
    pub(super) fn end(&self, measured: &Measured<'_>, now: Duration) {
        metrics::gauge!("stonecrop_s3_requests_in_progress").decrement(1.0);
        let bucket = measured.bucket.unwrap_or_default();
        let kind = (measured.status, measured.turn_around.is_some(), measured.operation);
        let cache = self.0.read();
        if now < cache.expires
            && let Some(handles) = cache.buckets.get(bucket).and_then(|kinds| kinds.get(&kind))
        {
            return handles.record(measured);
        }
        drop(cache);
        let handles = Handles::register(measured);
        handles.record(measured);
        let mut cache = self.0.write();
        if cache.expires <= now {
            *cache = Cache { expires: now + HANDLE_LIFETIME, buckets: BTreeMap::new() };
        }
        cache.buckets.entry(bucket.to_owned()).or_default().insert(kind, handles);
    }
}

impl Handles {
    fn register(measured: &Measured<'_>) -> Self {
        let Measured { operation, status, bucket, turn_around, .. } = *measured;
        let status = status.map_or_else(|| "none".to_owned(), |status| status.as_u16().to_string());
        let mut handles = Self {
            requests: vec![
                metrics::counter!("stonecrop_s3_requests_total", "operation" => operation, "status" => status.clone()),
            ],
            received: vec![metrics::counter!("stonecrop_s3_received_bytes_total")],
            sent: vec![metrics::counter!("stonecrop_s3_sent_bytes_total")],
            elapsed: [
                metrics::histogram!("stonecrop_s3_request_seconds", "operation" => operation),
                metrics::histogram!("stonecrop_s3_request_duration_seconds", "operation" => operation),
            ],
            turn_around: Vec::new(),
        };
        if turn_around.is_some() {
            handles.turn_around.push(metrics::histogram!("stonecrop_s3_first_byte_seconds", "operation" => operation));
        }
        if let Some(bucket) = bucket {
            let of_bucket = [("bucket", bucket.to_owned())];
            handles.received.push(metrics::counter!("stonecrop_bucket_received_bytes_total", &of_bucket));
            handles.sent.push(metrics::counter!("stonecrop_bucket_sent_bytes_total", &of_bucket));
            if turn_around.is_some() {
                handles.turn_around.push(metrics::histogram!("stonecrop_bucket_first_byte_seconds", &of_bucket));
            }
            let labels = [("bucket", bucket.to_owned()), ("operation", operation.to_owned()), ("status", status)];
            handles.requests.push(metrics::counter!("stonecrop_bucket_requests_total", &labels));
        }
        handles
    }

    fn record(&self, measured: &Measured<'_>) {
        self.received.iter().for_each(|series| series.increment(measured.received));
        self.sent.iter().for_each(|series| series.increment(measured.sent));
        self.elapsed.iter().for_each(|series| series.record(measured.elapsed));
        if let Some(turn_around) = measured.turn_around {
            self.turn_around.iter().for_each(|series| series.record(turn_around));
        }
        self.requests.iter().for_each(|series| series.increment(1));
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU64, Ordering};

    use metrics::{Gauge, Key, KeyName, Metadata, Recorder, SharedString, Unit};

    use super::*;

    /// The series of `stonecrop_bucket_requests_total`, by the values of their labels.
    #[derive(Default)]
    struct Requests(RwLock<BTreeMap<String, Arc<AtomicU64>>>);

    impl Requests {
        fn take(&self) -> Vec<String> {
            let series = std::mem::take(&mut *self.0.write());
            series.iter().map(|(labels, count)| format!("{labels} {}", count.load(Ordering::Relaxed))).collect()
        }
    }

    impl Recorder for Requests {
        fn describe_counter(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}
        fn describe_gauge(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}
        fn describe_histogram(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}

        fn register_counter(&self, key: &Key, _: &Metadata<'_>) -> Counter {
            if key.name() != "stonecrop_bucket_requests_total" {
                return Counter::noop();
            }
            let labels: Vec<_> = key.labels().map(metrics::Label::value).collect();
            Counter::from_arc(self.0.write().entry(labels.join(" ")).or_default().clone())
        }

        fn register_gauge(&self, _: &Key, _: &Metadata<'_>) -> Gauge {
            Gauge::noop()
        }

        fn register_histogram(&self, _: &Key, _: &Metadata<'_>) -> Histogram {
            Histogram::noop()
        }
    }

    #[test]
    fn requests_reach_their_own_series_also_after_the_recorder_has_dropped_it() {
        let (requests, cached) = (Requests::default(), RequestMetrics::default());
        let end = |bucket, operation, status, now| {
            let measured =
                Measured { operation, status, bucket, received: 0, sent: 0, elapsed: now, turn_around: None };
            metrics::with_local_recorder(&requests, || cached.end(&measured, now));
        };
        for _ in 0..2 {
            end(Some("a"), "Get", None, Duration::ZERO);
            end(Some("a"), "Get", Some(StatusCode::OK), Duration::ZERO);
            end(Some("a"), "Put", None, Duration::ZERO);
            end(Some("b"), "Get", None, Duration::ZERO);
            end(None, "Get", None, Duration::ZERO);
        }
        assert_eq!(requests.take(), ["a Get 200 2", "a Get none 2", "a Put none 2", "b Get none 2"]);
        end(Some("a"), "Get", None, HANDLE_LIFETIME);
        end(Some("b"), "Get", None, HANDLE_LIFETIME);
        assert_eq!(requests.take(), ["a Get none 1", "b Get none 1"]);
    }
}
