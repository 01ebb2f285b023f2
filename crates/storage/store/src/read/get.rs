//! GetObject.

use std::ops::Range;
use std::pin::Pin;

use bytes::Bytes;
use encryption::CustomerKey;
use env::CoveragePoint;
use futures_util::Stream;
use meta::record::ObjectRecord;

use crate::bucket::Bucket;
use crate::condition::ReadConditions;
use crate::error::{Error, Result};
use crate::object::{Found, Object, PartSummary};
use crate::shadow::Route;
use crate::store::Store;
use crate::version::VersionName;

/// One range of a `Range` header. Positions are inclusive, as in HTTP.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ByteRange {
    /// `first-last`.
    Between(u64, u64),
    /// `first-`.
    From(u64),
    /// `-count`.
    Last(u64),
}

/// The parameters of reading an object.
#[derive(Clone, Debug, Default)]
pub struct GetRequest {
    /// The version to read; `None` reads the current one.
    pub version: Option<VersionName>,
    /// The byte range to read; `None` reads the whole object.
    pub range: Option<ByteRange>,
    /// One part of a multipart object, by its position from 1. `range` must then be `None`. An object without parts
    /// counts as part 1.
    pub part_number: Option<u16>,
    /// The preconditions of the read, such as `If-Match`.
    pub conditions: ReadConditions,
    /// The SSE-C key of the object, if any.
    pub customer_key: Option<CustomerKey>,
}

/// The object and the range that a request selects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Selection {
    /// The object's metadata.
    pub object: Object,
    /// The selected bytes. The response is 206 with `Content-Range` if the request had a range or a part number.
    pub range: Range<u64>,
    /// The requested part, if the object has parts.
    pub part: Option<PartSummary>,
}

/// An object being read.
pub struct ObjectReader {
    /// The object's metadata.
    pub object: Object,
    /// The byte range of the object that `body` yields.
    pub range: Range<u64>,
    /// The requested part, if the object has parts.
    pub part: Option<PartSummary>,
    /// The object's data. After an error that follows the first chunk, the caller must abort the connection.
    pub body: ObjectBody,
}

/// The bytes of an object, verified chunk by chunk.
pub type ObjectBody = Pin<Box<dyn Stream<Item = Result<Bytes>> + Send>>;

/// Maximum number of restarts of a GET whose object is replaced before its first byte is read.
pub(crate) const RESTARTS_MAX: usize = 5;

impl Store {
    /// Opens an object for reading. The first stripe has been read and verified on return.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`, `NoSuchKey`, `KeyDeleted`, `NoSuchVersion`, `IsDeleteMarker`, `InvalidRange`, `NoSuchPart`, the
    /// conditions' `PreconditionFailed` and `NotModified`, `SlowDown`, `Unavailable`.
    pub async fn get_object(&self, bucket: &Bucket, key: &str, request: GetRequest) -> Result<ObjectReader> {
        let bucket = &match self.shadows().route(bucket, key, &request).await? {
            Route::Source(old) => return Box::pin(old.open()).await,
            Route::Here(bucket) => bucket,
        };
        let mut restarts = 0;
        loop {
            // Register the read before reading the record, so that its shards are not freed in the meantime.
            let reading = self.metadata().begin_read();
            let found = self.object_with_body(bucket, key, request.version).await?;
            let Selection { object, range, part } = select(&found, &request)?;
            let keys = self.keys().decrypt_keys(object.encryption.as_ref(), request.customer_key.as_ref()).await?;
            match self.bodies().open(&found.record, keys.as_deref(), range.clone(), reading).await {
                Ok(body) => return Ok(ObjectReader { object, range, part, body }),
                // The object may have been replaced and its shards freed. If so, read the current one.
                Err(error) => {
                    // Get a new read index, because this node may not have applied the latest writes yet.
                    self.metadata().read().await?;
                    let current = self.object_with_body(bucket, key, request.version).await?;
                    if current.record.body == found.record.body || RESTARTS_MAX <= restarts {
                        return Err(error);
                    }
                    CoveragePoint::ReadRestarted.note();
                    restarts += 1;
                }
            }
        }
    }

    /// Returns the metadata and the range that [`Store::get_object`] would read, for HEAD with a range or a part
    /// number.
    ///
    /// # Errors
    ///
    /// As [`Store::get_object`].
    pub async fn head_range(&self, bucket: &Bucket, key: &str, request: GetRequest) -> Result<Selection> {
        let bucket = &match self.shadows().route(bucket, key, &request).await? {
            Route::Source(old) => return Ok(old.selection),
            Route::Here(bucket) => bucket,
        };
        let found = self.object_without_body(bucket, key, request.version).await?;
        let selection = select(&found, &request)?;
        self.keys().check_customer_key(&selection.object, request.customer_key.as_ref()).await?;
        Ok(selection)
    }
}

/// Evaluates the conditions and resolves the requested range.
fn select(found: &Found, request: &GetRequest) -> Result<Selection> {
    let (object, record) = (Object::of(found)?, &found.record);
    request.conditions.check(&object)?;
    let (range, part) = match (request.range, request.part_number) {
        (Some(range), _) => (range.resolve(record.size)?, None),
        (None, Some(number)) => find_part(record, number)?,
        (None, None) => (0..record.size, None),
    };
    Ok(Selection { object, range, part })
}

/// Returns the range and the summary of part `number`, counted from 1. An object without parts is its own first part.
fn find_part(record: &ObjectRecord, number: u16) -> Result<(Range<u64>, Option<PartSummary>)> {
    if record.parts.is_empty() && number == 1 {
        return Ok((0..record.size, None));
    }
    let count = u16::try_from(record.parts.len()).unwrap_or(u16::MAX).max(1);
    let position = usize::from(number).checked_sub(1).filter(|position| *position < record.parts.len());
    let position = position.ok_or(Error::NoSuchPart { count })?;
    let start = record.parts[..position].iter().map(|part| part.size).sum::<u64>();
    let part = PartSummary::of(&record.parts[position]);
    Ok((start..start + part.size, Some(part)))
}

impl ByteRange {
    /// Resolves the range for an object of `size` bytes.
    ///
    /// # Errors
    ///
    /// `InvalidRange` when the range selects no bytes.
    pub fn resolve(self, size: u64) -> Result<Range<u64>> {
        let range = match self {
            Self::Between(first, last) => first..last.saturating_add(1).min(size),
            Self::From(first) => first..size,
            Self::Last(count) => size.saturating_sub(count)..size,
        };
        if range.is_empty() { Err(Error::InvalidRange { size }) } else { Ok(range) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_resolve_as_the_rfc_says() {
        let cases = [
            (ByteRange::Between(0, 0), 10, Some(0..1)),
            (ByteRange::Between(2, 5), 10, Some(2..6)),
            (ByteRange::Between(2, 500), 10, Some(2..10)),
            (ByteRange::Between(2, u64::MAX), 10, Some(2..10)),
            (ByteRange::Between(10, 12), 10, None),
            (ByteRange::From(9), 10, Some(9..10)),
            (ByteRange::From(10), 10, None),
            (ByteRange::Last(3), 10, Some(7..10)),
            (ByteRange::Last(30), 10, Some(0..10)),
            (ByteRange::Last(0), 10, None),
            (ByteRange::From(0), 0, None),
            (ByteRange::Last(1), 0, None),
        ];
        for (range, size, expected) in cases {
            assert_eq!(range.resolve(size).ok(), expected, "{range:?} of {size}");
        }
    }
}
