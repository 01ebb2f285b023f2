//! [`Skew`]: signing with the time of a server whose clock differs, as the SDKs of AWS do.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use env::UnixMillis;
use http::HeaderMap;
use s3_wire::timestamp;

/// How far a server's clock is ahead of ours, in milliseconds. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct Skew(Arc<AtomicI64>);

impl Skew {
    /// The code of a request that is refused for its time.
    pub(crate) const CODE: &str = "RequestTimeTooSkewed";

    /// The server's time.
    pub(crate) fn applied_to(&self, now: UnixMillis) -> UnixMillis {
        UnixMillis(now.0.saturating_add_signed(self.0.load(Ordering::Relaxed)))
    }

    /// Takes it from the headers of an answer.
    pub(crate) fn learn(&self, headers: &HeaderMap, now: UnixMillis) {
        /// The signer panics beyond the year 9999.
        const MILLIS_MAX: i64 = 100 * 365 * 24 * 3_600_000;
        let date = headers.get("date").and_then(|date| timestamp::parse_http_date(date.to_str().ok()?));
        if let Some(date) = date {
            self.0.store(date.0.wrapping_sub(now.0).cast_signed().min(MILLIS_MAX), Ordering::Relaxed);
        }
    }
}
