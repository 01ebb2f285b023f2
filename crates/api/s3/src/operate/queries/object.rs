//! [`QueriedObject`]: range reads for a query, which fail if the object is replaced in between.

use std::ops::Range;

use bytes::Bytes;
use futures_util::StreamExt;
use store::bucket::Bucket;
use store::{ByteRange, GetRequest, Object, ObjectReader, Store};

use crate::error::{Error, ErrorCode, Result};

/// The object that an S3 Select query reads.
pub(crate) struct QueriedObject {
    store: Store,
    bucket: Bucket,
    key: String,
    wanted: GetRequest,
    pub(crate) object: Object,
    /// The object reader that served the query's last read. Its range is the part that has not been returned yet.
    reader: Option<ObjectReader>,
}

impl QueriedObject {
    /// Looks up the object version that all reads of the query will use.
    ///
    /// # Errors
    ///
    /// The errors of HeadObject.
    pub(crate) async fn find(store: &Store, bucket: &Bucket, key: &str, mut wanted: GetRequest) -> Result<Self> {
        let object = store.head_range(bucket, key, wanted.clone()).await?.object;
        wanted.version = wanted.version.or(object.version.filter(|_| bucket.shadow.is_none()));
        Ok(Self { store: store.clone(), bucket: bucket.clone(), key: key.to_owned(), wanted, object, reader: None })
    }

    pub(super) fn size(&self) -> u64 {
        self.object.size
    }

    /// Reads the first bytes of `range`, which must not be empty.
    pub(super) async fn read(&mut self, range: Range<u64>) -> Result<Bytes> {
        let mut reader = match self.reader.take().filter(|reader| reader.range == range) {
            Some(reader) => reader,
            None => self.open(range).await?,
        };
        let mut bytes = Bytes::new();
        while bytes.is_empty() {
            bytes = reader.body.next().await.ok_or(ErrorCode::InternalError)??;
        }
        reader.range.start += bytes.len() as u64;
        self.reader = Some(reader).filter(|reader| !reader.range.is_empty());
        Ok(bytes)
    }

    async fn open(&self, range: Range<u64>) -> Result<ObjectReader> {
        use store::Error::{InvalidRange, KeyDeleted, NoSuchKey};
        let wanted = GetRequest { range: Some(ByteRange::Between(range.start, range.end - 1)), ..self.wanted.clone() };
        match self.store.get_object(&self.bucket, &self.key, wanted).await {
            Ok(reader) if reader.object.etag == self.object.etag && reader.object.size == self.size() => Ok(reader),
            Ok(_) | Err(InvalidRange { .. } | KeyDeleted(_) | NoSuchKey) => {
                let message = "The object was replaced or deleted during the query.";
                Err(Error::with_message(ErrorCode::OperationAborted, message))
            }
            Err(error) => Err(error.into()),
        }
    }
}
