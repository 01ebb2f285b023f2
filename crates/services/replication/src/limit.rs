//! [`Limiter`]: the bandwidth limit that all replication to one site shares.

use std::sync::Arc;

use env::{Clock, Throttle};
use futures_util::{StreamExt, TryStreamExt, stream};
use replication_client::Bytestream;
use s3_wire::sites::Limit;

/// Bytes released per throttling step. Even at [`RATE_MIN`], a request never stalls long enough for a server timeout.
const STEP_SIZE: usize = 16 << 10;
const RATE_MIN: u64 = 64 << 10;
const DAY_MINUTES: u16 = 24 * 60;

pub(crate) struct Limiter {
    clock: Arc<dyn Clock>,
    limits: Vec<(Limit, Throttle)>,
}

impl Limiter {
    pub(crate) fn new(clock: &Arc<dyn Clock>, limits: &[Limit]) -> Self {
        let limits = limits.iter().map(|limit| (*limit, Throttle::new(clock.clone(), limit.rate))).collect();
        Self { clock: clock.clone(), limits }
    }

    /// Throttles and counts a stream of bytes that is sent to the site.
    pub(crate) fn slow(self: Arc<Self>, chunks: Bytestream) -> Bytestream {
        self.count(metrics::counter!("stonecrop_replication_sent_bytes_total"), chunks)
    }

    /// Throttles and counts a stream of bytes that is received from the site. Both directions share one limit.
    pub(crate) fn slow_received(self: Arc<Self>, chunks: Bytestream) -> Bytestream {
        self.count(metrics::counter!("stonecrop_replication_received_bytes_total"), chunks)
    }

    fn count(self: Arc<Self>, counter: metrics::Counter, chunks: Bytestream) -> Bytestream {
        let chunks = chunks.inspect_ok(move |chunk| counter.increment(chunk.len() as u64));
        if self.limits.is_empty() {
            return chunks.boxed();
        }
        let steps = chunks
            .map_ok(|all| stream::iter(all.chunks(STEP_SIZE).map(|step| Ok(all.slice_ref(step))).collect::<Vec<_>>()));
        let pass = move |step: bytes::Bytes| {
            let own = self.clone();
            async move {
                if let Some(throttle) = own.current() {
                    throttle.pass(step.len() as u64).await;
                }
                Ok(step)
            }
        };
        steps.try_flatten().and_then(pass).boxed()
    }

    fn current(&self) -> Option<&Throttle> {
        let minute = self.clock.now().0 / 60_000 % u64::from(DAY_MINUTES);
        let covers = |(from, until): (u16, u16)| {
            let (has_begun, has_ended) = (u64::from(from) <= minute, u64::from(until) <= minute);
            if from < until { has_begun && !has_ended } else { has_begun || !has_ended }
        };
        let applying = self.limits.iter().filter(|(limit, _)| limit.minutes.is_none_or(covers));
        applying.max_by_key(|(limit, _)| limit.minutes.is_some()).map(|(_, throttle)| throttle)
    }
}

pub(crate) fn is_valid(limit: &Limit) -> bool {
    RATE_MIN <= limit.rate && limit.minutes.is_none_or(|(from, until)| from != until && from.max(until) <= DAY_MINUTES)
}
