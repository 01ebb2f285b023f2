//! [`Service`]: the high-level S3 client, and its bucket operations.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use env::{Env, UnixMillis};
use http::{HeaderMap, Method, Response};
use s3_wire::extension::replication::ChangeSite;
use s3_wire::extension::{RELATED_TO, Request};
use s3_wire::sites::{NewSite, SiteEntry};
use s3_wire::timestamp;
use s3_wire::uri::encode;
use s3_wire::xml::{Element, Writer};
use serde::de::DeserializeOwned;

use crate::pool::Pool;
use crate::sign::{Call, Cover};
use crate::{Download, Endpoint, Error, InProcess, Result};

/// A client for an S3 service, with one method per operation. Clones share their connections.
#[derive(Clone)]
pub struct Service {
    pub(crate) pool: Pool,
}

/// An entry in the list of buckets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BucketEntry {
    /// The bucket name.
    pub name: String,
    /// The creation time.
    pub created: UnixMillis,
}

impl Service {
    /// Creates a client for `endpoint`.
    pub fn new(env: &Env, endpoint: Endpoint) -> Self {
        Self { pool: Pool::new(env, endpoint, None) }
    }

    /// Creates a client for a server in this process. `endpoint` signs the requests.
    pub fn in_process(env: &Env, endpoint: Endpoint, server: Arc<dyn InProcess>) -> Self {
        Self { pool: Pool::new(env, endpoint, Some(server)) }
    }

    /// Returns the endpoint.
    pub fn endpoint(&self) -> &Endpoint {
        self.pool.endpoint()
    }

    /// Returns whether both clients use the same server and access key, so that server-side copies are possible.
    pub fn is_same(&self, other: &Self) -> bool {
        let caller = |service: &Self| {
            let credentials = service.endpoint().credentials.as_ref();
            let provider = service.endpoint().provided.as_ref().map(Arc::as_ptr);
            (credentials.map(|credentials| credentials.access_key_id().to_owned()), provider)
        };
        self.endpoint().server == other.endpoint().server && caller(self) == caller(other)
    }

    /// Lists all buckets of the caller.
    ///
    /// # Errors
    ///
    /// [`Error::Refused`] if the status is not a success, and connection errors.
    pub async fn buckets(&self) -> Result<Vec<BucketEntry>> {
        self.list_buckets("/".to_owned()).await
    }

    /// Lists the caller's buckets whose names start with `prefix`.
    ///
    /// # Errors
    ///
    /// Same as [`Service::buckets`].
    pub async fn buckets_starting(&self, prefix: &str) -> Result<Vec<BucketEntry>> {
        let mut buckets = self.list_buckets(format!("/?prefix={}", encode(prefix))).await?;
        // Filter the buckets here too, because not every service supports the `prefix` parameter.
        buckets.retain(|bucket| bucket.name.starts_with(prefix));
        Ok(buckets)
    }

    /// Returns the names of the caller's buckets that share an origin with `bucket`: itself, its forks, its source and
    /// their forks. Deleted buckets that have snapshots are included. Only Stonecrop supports this request.
    ///
    /// # Errors
    ///
    /// Same as [`Service::buckets`]; [`Error::InvalidResponse`] if the service does not know the request.
    pub async fn related_buckets(&self, bucket: &str) -> Result<Vec<String>> {
        let mut names = Vec::new();
        for prefix in ["", "deleted_"] {
            let path = format!("/?prefix={prefix}&{RELATED_TO}={}", encode(bucket));
            let response = self.pool.request(&Call::new(Method::GET, path)).await?;
            let document = document(response.body(), "ListAllMyBucketsResult", "ListBuckets")?;
            if text(&document, "RelatedTo") != bucket {
                return Err(Error::InvalidResponse { operation: "ListBuckets", what: "RelatedTo" });
            }
            let entries = document.children("Buckets").flat_map(|list| list.children("Bucket"));
            names.extend(entries.map(|entry| text(entry, "Name")));
        }
        Ok(names)
    }

    async fn list_buckets(&self, path: String) -> Result<Vec<BucketEntry>> {
        let response = self.pool.request(&Call::new(Method::GET, path)).await?;
        let document = document(response.body(), "ListAllMyBucketsResult", "ListBuckets")?;
        let lists = document.children("Buckets").flat_map(|list| list.children("Bucket"));
        Ok(lists
            .map(|entry| BucketEntry { name: text(entry, "Name"), created: child_time(entry, "CreationDate") })
            .collect())
    }

    /// Creates a bucket. `headers` can request options such as object lock.
    ///
    /// # Errors
    ///
    /// Same as [`Service::buckets`].
    pub async fn create_bucket(&self, bucket: &str, headers: HeaderMap) -> Result<()> {
        // A region other than the default was chosen by the user, and the bucket is created there or not at all.
        if self.endpoint().region != "us-east-1" {
            return self.create_bucket_in(&self.endpoint().region, bucket, headers).await;
        }
        let region = self.endpoint().region_of(bucket);
        let created = self.create_bucket_in(&region, bucket, headers.clone()).await;
        // The request body names the region too, so it is rebuilt if the service has asked for another one.
        let learned = self.endpoint().region_of(bucket);
        if created.is_err() && learned != region {
            self.create_bucket_in(&learned, bucket, headers).await
        } else {
            created
        }
    }

    async fn create_bucket_in(&self, region: &str, bucket: &str, headers: HeaderMap) -> Result<()> {
        // Amazon S3 requires a location constraint for every region except `us-east-1`.
        let body = if region == "us-east-1" {
            String::new()
        } else {
            let mut document = Writer::new("CreateBucketConfiguration");
            document.text("LocationConstraint", region);
            document.finish()
        };
        let call = Call { headers, ..Call::new(Method::PUT, bucket_path(bucket)).with_body(body) };
        self.pool.request(&call).await.map(drop)
    }

    /// Removes an empty bucket.
    ///
    /// # Errors
    ///
    /// Same as [`Service::buckets`].
    pub async fn delete_bucket(&self, bucket: &str) -> Result<()> {
        self.pool.request(&Call::new(Method::DELETE, bucket_path(bucket))).await.map(drop)
    }

    /// Returns whether a bucket exists, as far as the caller is allowed to know.
    ///
    /// # Errors
    ///
    /// Same as [`Service::buckets`].
    pub async fn has_bucket(&self, bucket: &str) -> Result<bool> {
        match self.pool.request(&Call::new(Method::HEAD, bucket_path(bucket))).await {
            Err(error) if error.is_not_found() => Ok(false),
            result => result.map(|_| true),
        }
    }

    /// Returns a bucket configuration, such as `policy`, in the service's own format, or `None` if it is not set.
    ///
    /// # Errors
    ///
    /// Same as [`Service::buckets`].
    pub async fn bucket_document(&self, bucket: &str, name: &str) -> Result<Option<Bytes>> {
        match self.pool.request(&Call::new(Method::GET, format!("{}?{name}", bucket_path(bucket)))).await {
            // A 404 can also mean that the bucket itself is missing, which remains an error.
            Err(error) if error.is_not_found() && !is_without_bucket(&error) => Ok(None),
            result => result.map(|response| Some(response.into_body())),
        }
    }

    /// Sets a configuration of a bucket, or removes it.
    ///
    /// # Errors
    ///
    /// Same as [`Service::buckets`].
    pub async fn set_bucket_document(&self, bucket: &str, name: &str, document: Option<Bytes>) -> Result<()> {
        let method = if document.is_some() { Method::PUT } else { Method::DELETE };
        let path = format!("{}?{name}", bucket_path(bucket));
        self.pool.request(&Call::new(method, path).with_document(document.unwrap_or_default())?).await.map(drop)
    }

    /// Sends a request of Stonecrop's S3 extensions for `bucket`, or for the service if the name is empty.
    ///
    /// # Errors
    ///
    /// Same as [`Service::buckets`]; [`Error::NotStonecrop`] if the service has taken it for another request.
    pub async fn call<R: Request>(&self, bucket: &str, request: &R) -> Result<R::Response> {
        let cover = if bucket.is_empty() { Cover::Body } else { Cover::Head };
        decode(self.send(&Call { cover, ..Call::new(R::ROUTE.method, request.path(bucket)) }).await?.body())
    }

    /// Adds or changes a replication site.
    ///
    /// # Errors
    ///
    /// Same as [`Service::call`].
    pub async fn save_site(&self, site: &NewSite) -> Result<SiteEntry> {
        let body = serde_json::to_vec(site).expect("plain values always serialize");
        decode(&self.administer(ChangeSite::ROUTE.method, &ChangeSite::default().path(""), body).await?)
    }

    /// Sends a request that has no method of its own, and reads the whole response.
    ///
    /// # Errors
    ///
    /// Same as [`Service::buckets`].
    pub async fn send(&self, call: &Call) -> Result<Response<Bytes>> {
        self.pool.request(call).await
    }

    /// Like [`Service::send`], but returns once the head of the response has arrived.
    ///
    /// # Errors
    ///
    /// Same as [`Service::buckets`].
    pub async fn open(&self, call: &Call) -> Result<Download> {
        self.pool.download(call).await
    }

    /// Sends an admin API request, whose signature covers its body, and returns the response body.
    ///
    /// # Errors
    ///
    /// Same as [`Service::buckets`].
    pub async fn administer(&self, method: impl AsRef<str>, path: &str, body: Vec<u8>) -> Result<Bytes> {
        let method = Method::try_from(method.as_ref()).map_err(http::Error::from)?;
        let call = Call { cover: Cover::Body, ..Call::new(method, path).with_body(body) };
        self.pool.request(&call).await.map(Response::into_body)
    }

    /// Obtains the credentials and the region for [`Service::presign`]. The configured region applies if the service
    /// is unreachable or names none.
    ///
    /// # Errors
    ///
    /// [`Error::Credentials`] if the credential provider fails.
    pub async fn prepare_presigning(&self, bucket: &str) -> Result<()> {
        self.endpoint().refresh_credentials(self.pool.env()).await?;
        self.pool.locate(&encode(bucket).to_string()).await;
        Ok(())
    }

    /// Returns a presigned URL for `method` on an object, which expires after `valid`.
    ///
    /// # Errors
    ///
    /// [`Error::Sign`] without credentials.
    pub fn presign(
        &self,
        method: Method,
        bucket: &str,
        key: &str,
        version: Option<&str>,
        valid: Duration,
    ) -> Result<String> {
        let call = Call::new(method, object_path(bucket, key, version));
        self.endpoint().presign(&call, valid, self.pool.env().clock.now())
    }

    /// Returns a presigned URL at which a browser displays an object as `content_type`, whatever its metadata says.
    ///
    /// # Errors
    ///
    /// [`Error::Sign`] without credentials.
    pub fn presign_inline(
        &self,
        bucket: &str,
        key: &str,
        version: Option<&str>,
        content_type: &str,
        valid: Duration,
    ) -> Result<String> {
        let mut path = object_path(bucket, key, version);
        path.push(if version.is_some() { '&' } else { '?' });
        path += "response-cache-control=no-store&response-content-disposition=inline";
        path += &format!("&response-content-type={}", encode(content_type));
        self.endpoint().presign(&Call::new(Method::GET, path), valid, self.pool.env().clock.now())
    }
}

/// Parses the response to an extension. An empty body stands for null.
fn decode<T: DeserializeOwned>(body: &[u8]) -> Result<T> {
    serde_json::from_slice(if body.is_empty() { b"null" } else { body }).map_err(|_| Error::NotStonecrop)
}

fn is_without_bucket(error: &Error) -> bool {
    error.refusal().is_some_and(|refusal| refusal.code == "NoSuchBucket")
}

pub(crate) fn bucket_path(bucket: &str) -> String {
    format!("/{}", encode(bucket))
}

pub(crate) fn object_path(bucket: &str, key: &str, version: Option<&str>) -> String {
    let path = Endpoint::object_path(bucket, key);
    version.map_or_else(|| path.clone(), |version| format!("{path}?versionId={}", encode(version)))
}

/// Parses the XML document of a response. A copy or a completion may report an error after a 200 status.
pub(crate) fn document(body: &[u8], root: &str, operation: &'static str) -> Result<Element> {
    if let Ok(document) = Element::parse(body, root) {
        return Ok(document);
    }
    if Element::parse(body, "Error").is_ok() {
        let (method, status) = (Method::POST, http::StatusCode::INTERNAL_SERVER_ERROR);
        return Err(Error::refused(method, operation.to_owned(), status, body));
    }
    Err(Error::InvalidResponse { operation, what: "the XML result of this operation" })
}

/// Returns the text of an XML child element, or an empty string if there is none.
pub(crate) fn text(element: &Element, name: &str) -> String {
    element.child_text(name).ok().flatten().unwrap_or_default().to_owned()
}

/// Returns the timestamp in an XML child element, or the Unix epoch if it cannot be parsed.
pub(crate) fn child_time(element: &Element, name: &str) -> UnixMillis {
    element.child_text(name).ok().flatten().and_then(timestamp::parse_any).unwrap_or_default()
}

/// Returns the value of a header, or an empty string if there is none.
pub(crate) fn header(response: &Response<Bytes>, name: &str) -> String {
    response.headers().get(name).and_then(|value| value.to_str().ok()).unwrap_or_default().to_owned()
}
