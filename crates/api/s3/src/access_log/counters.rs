//! Request metrics. Metrics with a bucket label are shown only to authorized callers (`admin/src/metrics`).

use std::time::Duration;

use http::StatusCode;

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

/// Records the start of a request in the metrics.
pub(super) fn begin() {
    metrics::gauge!("stonecrop_s3_requests_in_progress").increment(1.0);
}

/// Records a finished request in the metrics.
pub(super) fn end(measured: &Measured<'_>) {
    let Measured { operation, status, bucket, received, sent, elapsed, turn_around } = *measured;
    let status = status.map_or_else(|| "none".to_owned(), |status| status.as_u16().to_string());
    metrics::gauge!("stonecrop_s3_requests_in_progress").decrement(1.0);
    metrics::counter!("stonecrop_s3_received_bytes_total").increment(received);
    metrics::counter!("stonecrop_s3_sent_bytes_total").increment(sent);
    metrics::histogram!("stonecrop_s3_request_seconds", "operation" => operation).record(elapsed);
    metrics::histogram!("stonecrop_s3_request_duration_seconds", "operation" => operation).record(elapsed);
    if let Some(turn_around) = turn_around {
        metrics::histogram!("stonecrop_s3_first_byte_seconds", "operation" => operation).record(turn_around);
    }
    if let Some(bucket) = bucket {
        let of_bucket = [("bucket", bucket.to_owned())];
        metrics::counter!("stonecrop_bucket_received_bytes_total", &of_bucket).increment(received);
        metrics::counter!("stonecrop_bucket_sent_bytes_total", &of_bucket).increment(sent);
        if let Some(turn_around) = turn_around {
            metrics::histogram!("stonecrop_bucket_first_byte_seconds", &of_bucket).record(turn_around);
        }
        let labels = [("bucket", bucket.to_owned()), ("operation", operation.to_owned()), ("status", status.clone())];
        metrics::counter!("stonecrop_bucket_requests_total", &labels).increment(1);
    }
    metrics::counter!("stonecrop_s3_requests_total", "operation" => operation, "status" => status).increment(1);
}
