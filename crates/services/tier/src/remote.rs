//! [`RemoteBucket`]: the operations of a tier as S3 requests.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use env::Clock;
use s3_client::{Error, Next, ObjectName, Scope, Service};
use store::tier::{TierBucket, TierError, TierFuture, TierObject};

/// The timeout for the response headers of a GET, and for each piece of its body. It is shorter than the time for which
/// a request waits for memory, so the reads from a tier that hangs do not make those from other tiers fail.
const SILENCE_MAX: Duration = Duration::from_secs(15);

/// A bucket in an S3 service.
pub(crate) struct RemoteBucket {
    pub(crate) service: Service,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) name: String,
}

impl TierBucket for RemoteBucket {
    fn put<'a>(&'a self, key: &'a str, body: Bytes, md5: [u8; 16]) -> TierFuture<'a, ()> {
        Box::pin(async move { self.service.put_with_md5(self.object(key), body, md5).await.map_err(failure) })
    }

    fn get<'a>(&'a self, key: &'a str, range: Range<u64>) -> TierFuture<'a, Bytes> {
        Box::pin(async move {
            let read = match self.read(key, range.clone()).await {
                // The client retries a request, but not a body that breaks off.
                Err(Error::Http(_)) => self.read(key, range.clone()).await,
                read => read,
            };
            match read {
                Ok(body) if body.len() as u64 == range.end - range.start => Ok(body),
                Err(error) if !error.has_code(&["NoSuchKey", "InvalidRange"]) => Err(failure(error)),
                _ => Err(TierError::Missing),
            }
        })
    }

    fn list<'a>(&'a self, prefix: &'a str, after: &'a str) -> TierFuture<'a, Vec<TierObject>> {
        Box::pin(async move {
            let (scope, mut from) = (Scope { prefix, is_folded: false }, Next::after(after));
            loop {
                let page = self.service.list(&self.name, scope, Some(&from)).await.map_err(failure)?;
                // A page can be empty before the end, for example if it covers only delete markers.
                let Some(next) = page.next.filter(|_| page.objects.is_empty()) else {
                    let objects = page.objects.into_iter();
                    return Ok(objects.map(|object| TierObject { key: object.key, size: object.size }).collect());
                };
                from = next;
            }
        })
    }

    fn delete<'a>(&'a self, key: &'a str) -> TierFuture<'a, ()> {
        Box::pin(async move {
            match self.service.delete_confirmed(self.object(key)).await {
                // Google Cloud Storage reports a missing object, unlike Amazon S3.
                Err(error) if !error.has_code(&["NoSuchKey"]) => Err(failure(error)),
                _ => Ok(()),
            }
        })
    }
}

impl RemoteBucket {
    fn object<'a>(&'a self, key: &'a str) -> ObjectName<'a> {
        ObjectName { bucket: &self.name, key, version: None }
    }

    /// Reads a range into memory. The result is shorter if the object ends within the range.
    async fn read(&self, key: &str, range: Range<u64>) -> s3_client::Result<Bytes> {
        const OTHER_RANGE: Error = Error::InvalidResponse { operation: "GetObject", what: "the requested range" };
        let size = usize::try_from(range.end - range.start).map_err(|_| OTHER_RANGE)?;
        let (_, mut download) = self.in_time(self.service.get(self.object(key), Some(range), None)).await?;
        let mut body = Vec::with_capacity(size);
        while let Some(piece) = self.in_time(download.next()).await? {
            if size < body.len() + piece.len() {
                return Err(OTHER_RANGE);
            }
            body.extend_from_slice(&piece);
        }
        Ok(body.into())
    }

    async fn in_time<T>(&self, response: impl Future<Output = s3_client::Result<T>>) -> s3_client::Result<T> {
        tokio::select! {
            biased;
            response = response => response,
            () = self.clock.sleep(SILENCE_MAX) => Err(Error::Silent),
        }
    }
}

/// Converts the error of a request to a tier.
pub(crate) fn failure(error: Error) -> TierError {
    TierError::Failed { reason: error.summary() }
}
