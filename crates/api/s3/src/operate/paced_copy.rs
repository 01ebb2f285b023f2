//! [`PacedCopy`]: applies bandwidth limits to CopyObject and UploadPartCopy.
//!
//! A copy waits for all its bytes before it starts. A slow copy would occupy one of the node's few places for copies.

use admission::Transfer;
use store::write::copy::{Copied, CopySource};
use store::{ByteRange, Error, GetRequest, Store};

use crate::request::Request;

/// The largest source or part that S3 copies with one request, in bytes.
const COPY_SIZE_MAX: u64 = 5 << 30;

/// The bandwidth limits of one authorized copy.
pub(crate) struct PacedCopy(Option<Transfer>);

impl PacedCopy {
    pub(crate) fn new(request: &Request, source: &CopySource) -> Self {
        Self(request.context.ticket().map(|ticket| Transfer::copy(ticket, source.bucket.plain_name())))
    }

    /// Waits until the limits allow `range` of `source`.
    ///
    /// # Errors
    ///
    /// Those of looking up the source. `ConcurrentChange` if it is replaced meanwhile, because its successor is neither
    /// authorized nor paid for. `SlowDown` if the client disconnects.
    pub(crate) async fn wait(&self, store: &Store, source: &CopySource, range: Option<ByteRange>) -> Result<(), Error> {
        let Some(transfer) = self.0.as_ref().filter(|transfer| transfer.is_limited()) else { return Ok(()) };
        let CopySource { bucket, key, version, conditions, customer_key } = source.clone();
        let wanted = GetRequest { version, range, part_number: None, conditions, customer_key };
        let before = match store.head_range(&bucket, &key, wanted.clone()).await {
            Ok(found) if found.range.end - found.range.start <= COPY_SIZE_MAX => found,
            // The copy has its own errors for these cases.
            Ok(_) | Err(Error::NotModified(_)) => return Ok(()),
            Err(error) => return Err(error),
        };
        if !transfer.pay(before.range.end - before.range.start).await {
            return Err(Error::SlowDown);
        }
        let after = store.head_range(&bucket, &key, wanted).await?.object;
        let is_same = after.modified == before.object.modified && after.etag == before.object.etag;
        if is_same { Ok(()) } else { Err(Error::ConcurrentChange) }
    }

    /// Adds a finished copy to the usage statistics.
    pub(crate) fn count(&self, copied: &Copied) {
        if let Some(transfer) = &self.0 {
            transfer.count(copied.result.size);
        }
    }
}
