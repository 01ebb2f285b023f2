//! [`TransferOptions`]: the attributes of the objects that a command writes, and the limits of its transfers.

use std::sync::Arc;

use env::Throttle;
use http::{HeaderMap, HeaderValue};
use s3_client::Description;

use super::{PART_SIZE, PARTS_AT_ONCE};
use crate::services::place::Remote;
use crate::{Error, Result};

/// The limits of S3 for a part, in bytes. The upper limit also applies to an upload in one request.
pub(crate) const PART_SIZE_MAX: u64 = 5 << 30;
const PART_SIZE_MIN: u64 = 5 << 20;

#[derive(Clone)]
pub(crate) struct TransferOptions {
    /// The headers of every written object. They take precedence over those of the source.
    pub(crate) headers: HeaderMap,
    /// The headers for server-side encryption, by the start of the target's path. The longest match applies.
    pub(crate) encryption: Vec<(String, HeaderMap)>,
    /// Whether a copy requests encryption if its source has SSE-C, or is encrypted in another service.
    pub(crate) relays_encryption: bool,
    /// Whether the attributes of files and the tags of objects are kept.
    pub(crate) preserves: bool,
    /// Whether a local path may stand for a bucket, as in `mc`.
    pub(crate) allows_local_copies: bool,
    /// The multipart threshold and the minimum part size of uploads, in bytes.
    pub(crate) part_size: u64,
    pub(crate) parts_at_once: usize,
    pub(crate) files_at_once: Option<u32>,
    pub(crate) upload_limit: RateLimit,
    pub(crate) download_limit: RateLimit,
}

/// An optional limit on the average rate of all transfers in one direction.
#[derive(Clone, Default)]
pub(crate) struct RateLimit(pub(crate) Option<Arc<Throttle>>);

impl RateLimit {
    /// Waits until `size` more bytes are within the limit.
    pub(crate) async fn pass(&self, size: u64) {
        if let Some(throttle) = &self.0 {
            throttle.pass(size).await;
        }
    }
}

impl Default for TransferOptions {
    fn default() -> Self {
        Self {
            headers: HeaderMap::new(),
            encryption: Vec::new(),
            relays_encryption: true,
            preserves: false,
            allows_local_copies: false,
            part_size: PART_SIZE,
            parts_at_once: PARTS_AT_ONCE,
            files_at_once: None,
            upload_limit: RateLimit::default(),
            download_limit: RateLimit::default(),
        }
    }
}

impl TransferOptions {
    pub(crate) fn with_part_size(self, part_size: u64) -> Result<Self> {
        if !(PART_SIZE_MIN..=PART_SIZE_MAX).contains(&part_size) {
            return Err(Error::Usage("the part size must be between 5MiB and 5GiB"));
        }
        Ok(Self { part_size, ..self })
    }

    /// Returns the headers for writing `target`, given the `headers` of its source.
    pub(crate) fn headers_for(&self, target: &Remote, mut headers: HeaderMap) -> HeaderMap {
        headers.extend(self.headers.clone());
        headers.extend(self.encryption_for(target).cloned().unwrap_or_default());
        headers
    }

    /// Returns the headers for a CopyObject request. `encryption` is what the copy inherits from `source`.
    pub(super) fn copy_headers(&self, source: &Description, target: &Remote, encryption: HeaderMap) -> HeaderMap {
        let mut headers = encryption;
        if !self.headers.is_empty() {
            headers.extend(source.attributes());
            headers.insert("x-amz-metadata-directive", HeaderValue::from_static("REPLACE"));
        }
        if self.headers.contains_key("x-amz-tagging") {
            headers.insert("x-amz-tagging-directive", HeaderValue::from_static("REPLACE"));
        }
        self.headers_for(target, headers)
    }

    /// Returns whether the command chooses the encryption of `target`.
    pub(super) fn encrypts(&self, target: &Remote) -> bool {
        self.encryption_for(target).is_some() || customer_key(target).is_some()
    }

    /// Returns a text that differs between uploads with different attributes, which must not resume each other.
    pub(super) fn identity(&self, target: &Remote) -> String {
        let (headers, key) = (self.headers_for(target, HeaderMap::new()), customer_key(target));
        let is_plain = headers.is_empty() && key.is_none() && !self.preserves;
        if is_plain { String::new() } else { format!("{headers:?}{key:?}{}", self.preserves) }
    }

    fn encryption_for(&self, target: &Remote) -> Option<&HeaderMap> {
        let rules = self.encryption.iter().filter(|(prefix, _)| target.shown().starts_with(prefix));
        rules.max_by_key(|(prefix, _)| prefix.len()).map(|(_, headers)| headers)
    }
}

/// Returns the digest of the customer key (SSE-C) with which the command accesses `object`.
pub(super) fn customer_key(object: &Remote) -> Option<&HeaderValue> {
    object.service.endpoint().customer_key_digest(&object.bucket, &object.key)
}
