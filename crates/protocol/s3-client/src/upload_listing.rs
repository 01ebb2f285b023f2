//! Listings of incomplete multipart uploads.

use env::UnixMillis;
use http::Method;
use s3_wire::uri::encode;

use crate::service::{bucket_path, child_time, document, text};
use crate::sign::Call;
use crate::{Error, Next, Result, Service, Upload};

impl Service {
    /// Lists the next page of incomplete uploads whose keys start with `prefix`, each with the time of its start.
    ///
    /// # Errors
    ///
    /// Same as [`Service::buckets`].
    pub async fn list_uploads(
        &self,
        bucket: &str,
        prefix: &str,
        from: Option<&Next>,
    ) -> Result<(Vec<(Upload, UnixMillis)>, Option<Next>)> {
        let cursor = from.map_or("", |Next(from)| from);
        let path = format!("{}?uploads&prefix={}{cursor}", bucket_path(bucket), encode(prefix));
        let response = self.pool.request(&Call::new(Method::GET, path)).await?;
        let page = document(response.body(), "ListMultipartUploadsResult", "ListMultipartUploads")?;
        let uploads = page.children("Upload").map(|entry| {
            (Upload::new(bucket, &text(entry, "Key"), text(entry, "UploadId")), child_time(entry, "Initiated"))
        });
        let next = (text(&page, "IsTruncated") == "true").then(|| {
            let [key, id] = ["NextKeyMarker", "NextUploadIdMarker"].map(|name| text(&page, name));
            Next(format!("&key-marker={}&upload-id-marker={}", encode(&key), encode(&id)))
        });
        if next.is_some() && next.as_ref() == from {
            return Err(Error::InvalidResponse {
                operation: "ListMultipartUploads",
                what: "a listing that terminates",
            });
        }
        Ok((uploads.collect(), next))
    }
}
