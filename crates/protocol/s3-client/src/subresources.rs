//! Requests for the subresources of buckets and objects, such as `?lifecycle` and `?retention`, and for event streams.

use bytes::Bytes;
use http::{HeaderMap, Method, Response};
use s3_wire::uri::encode;

use crate::service::{bucket_path, object_path};
use crate::sign::Call;
use crate::{Download, ObjectName, Result, Service};

impl Service {
    /// Sends a request for a subresource of an object, or of the bucket if the key is empty.
    ///
    /// # Errors
    ///
    /// Same as [`Service::buckets`].
    pub async fn subresource(
        &self,
        method: Method,
        name: ObjectName<'_>,
        subresource: &str,
        headers: HeaderMap,
        document: String,
    ) -> Result<Response<Bytes>> {
        let ObjectName { bucket, key, version } = name;
        let path = if key.is_empty() { bucket_path(bucket) } else { object_path(bucket, key, version) };
        let separator = if path.contains('?') { '&' } else { '?' };
        let call = Call { headers, ..Call::new(method, format!("{path}{separator}{subresource}")) };
        self.pool.request(&if document.is_empty() { call } else { call.with_document(document)? }).await
    }

    /// Starts MinIO's ListenBucketNotification. The response has one JSON document on each line, and stays open.
    ///
    /// # Errors
    ///
    /// Same as [`Service::buckets`].
    pub async fn listen(&self, bucket: &str, events: &[String], prefix: &str, suffix: &str) -> Result<Download> {
        // Signature Version 4 sorts the values of a repeated parameter, but MinIO verifies them in the order sent.
        let mut events = Vec::from_iter(events.iter().map(|event| format!("events={}", encode(event))));
        events.sort();
        let (events, prefix, suffix) = (events.join("&"), encode(prefix), encode(suffix));
        let path = format!("{}?{events}&ping=1&prefix={prefix}&suffix={suffix}", bucket_path(bucket));
        self.pool.download(&Call::new(Method::GET, path)).await
    }
}
