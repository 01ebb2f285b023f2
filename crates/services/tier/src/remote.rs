//! [`RemoteBucket`]: the operations of a tier as S3 requests.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use env::Clock;
use s3_client::{Error, Next, Object, ObjectName, Scope, Service};
use store::tier::{TierBucket, TierDeletion, TierError, TierFuture, TierObject, TierRules};

use crate::lifecycle::{is_archive, judge};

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
                    return Ok(page.objects.into_iter().map(listed).collect());
                };
                from = next;
            }
        })
    }

    fn delete<'a>(&'a self, key: &'a str) -> TierFuture<'a, TierDeletion> {
        Box::pin(async move {
            match self.service.delete_confirmed(self.object(key)).await {
                Ok(true) => match self.delete_versions(key).await {
                    Ok(()) => Ok(TierDeletion::Freed),
                    // The key may lack the permissions for versions, and object lock may protect them.
                    Err(error) if is_refused_for_good(&error) => Ok(TierDeletion::Retained { reason: error.summary() }),
                    Err(error) => Err(failure(error)),
                },
                // Google Cloud Storage reports a missing object, unlike Amazon S3.
                Err(error) if !error.has_code(&["NoSuchKey", "NoSuchBucket"]) => Err(failure(error)),
                _ => Ok(TierDeletion::Freed),
            }
        })
    }

    fn rules<'a>(&'a self, prefix: &'a str, example: Option<&'a str>) -> TierFuture<'a, TierRules> {
        Box::pin(async move {
            let rules = match self.service.bucket_document(&self.name, "lifecycle").await {
                Ok(None) => TierRules::Harmless,
                Ok(Some(document)) => judge(&document, prefix)
                    .unwrap_or_else(|| TierRules::Unknown { reason: "their format is unknown".to_owned() }),
                Err(error) if is_refused_for_good(&error) => TierRules::Unknown { reason: error.summary() },
                Err(error) => return Err(failure(error)),
            };
            Ok(match rules {
                // Only another Stonecrop can send the objects back to this store.
                TierRules::Forwarding { .. } if self.header(example, "server").await != "Stonecrop" => {
                    TierRules::Harmless
                }
                // Every key that may read an object learns whether it expires.
                TierRules::Unknown { .. } if !self.header(example, "x-amz-expiration").await.is_empty() => {
                    TierRules::Destructive { rule: "a lifecycle rule expires the objects".to_owned() }
                }
                rules => rules,
            })
        })
    }
}

impl RemoteBucket {
    fn object<'a>(&'a self, key: &'a str) -> ObjectName<'a> {
        ObjectName { bucket: &self.name, key, version: None }
    }

    /// Deletes all versions of an object. Retried uploads and repairs leave several.
    async fn delete_versions(&self, key: &str) -> s3_client::Result<()> {
        // No other key of the listing precedes `key`, so the first page has its versions.
        let page = self.service.list_versions(&self.name, Scope { prefix: key, is_folded: false }, None).await?;
        let mut versions: Vec<Object> = page.objects.into_iter().filter(|version| version.key == key).collect();
        // The delete markers go last, so that the object does not return after a failure.
        versions.sort_by_key(Object::is_marker);
        for version in versions {
            match self.service.delete_confirmed(ObjectName { version: version.version_id(), ..self.object(key) }).await
            {
                Err(error) if !error.has_code(&["NoSuchKey", "NoSuchVersion"]) => return Err(error),
                _ => {}
            }
        }
        Ok(())
    }

    /// Returns a response header of an object. It is empty if there is no such header or object.
    async fn header(&self, key: Option<&str>, name: &str) -> String {
        let Some(key) = key else { return String::new() };
        let Ok(found) = self.service.head(self.object(key)).await else { return String::new() };
        found.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default().to_owned()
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
        env::timeout(&*self.clock, SILENCE_MAX, response).await.unwrap_or(Err(Error::Silent))
    }
}

fn listed(object: Object) -> TierObject {
    TierObject { is_archived: is_archive(&object.storage_class), key: object.key, size: object.size }
}

/// Returns whether the provider forbids a request or does not support it, so that a retry cannot help.
fn is_refused_for_good(error: &Error) -> bool {
    matches!(error, Error::Refused { status, .. } if matches!(status.as_u16(), 400 | 401 | 403 | 405 | 501))
}

/// Converts the error of a request to a tier.
pub(crate) fn failure(error: Error) -> TierError {
    if error.has_code(&["NoSuchBucket"]) {
        TierError::NoBucket
    } else if error.has_code(&["InvalidObjectState"]) {
        let reason = "the provider has archived the object, and must restore it (InvalidObjectState)".to_owned();
        TierError::Failed { reason }
    } else {
        TierError::Failed { reason: error.summary() }
    }
}
