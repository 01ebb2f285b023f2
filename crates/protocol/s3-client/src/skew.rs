//! [`Skew`]: clock skew correction. Requests are signed with the server's time, as in the AWS SDKs.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use env::UnixMillis;
use http::HeaderMap;
use s3_wire::timestamp;

/// How far a server's clock is ahead of ours, in milliseconds. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct Skew(Arc<AtomicI64>);

impl Skew {
    /// The error code for a request whose timestamp is too far from the server's time.
    pub(crate) const CODE: &str = "RequestTimeTooSkewed";

    /// Converts a local time to the server's time.
    pub(crate) fn applied_to(&self, now: UnixMillis) -> UnixMillis {
        UnixMillis(now.0.saturating_add_signed(self.0.load(Ordering::Relaxed)))
    }

    /// Updates the skew from the `Date` header of a response.
    pub(crate) fn learn(&self, headers: &HeaderMap, now: UnixMillis) {
        /// The skew is capped, because the signer panics beyond the year 9999.
        const MILLIS_MAX: i64 = 100 * 365 * 24 * 3_600_000;
        let date = headers.get("date").and_then(|date| timestamp::parse_http_date(date.to_str().ok()?));
        if let Some(date) = date {
            self.0.store(date.0.wrapping_sub(now.0).cast_signed().min(MILLIS_MAX), Ordering::Relaxed);
        }
    }
}
