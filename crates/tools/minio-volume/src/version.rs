//! [`Version`]: one version of a key, as MinIO's clients saw it.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use env::UnixMillis;

use crate::content::{Content, Fault, Stored};
use crate::directory::path_of;
use crate::quorum::Candidate;
use crate::record::Layout;
use crate::shards::Shard;
use crate::{Checksum, StaticKey};

/// A version or a delete marker. It holds no data and no open file.
#[derive(Clone, Debug, Default)]
pub struct Version {
    /// The version ID: a UUID, or `null`.
    pub id: String,
    /// The time of the write, in nanoseconds since 1970.
    pub modified_nanos: u64,
    /// Whether this is a delete marker, in which the fields below are empty.
    pub is_marker: bool,
    /// The size of the client's bytes.
    pub size: u64,
    /// The ETag, without quotes.
    pub etag: String,
    /// The content headers, the user's metadata, the storage class and the lock, by header names in lower case.
    pub headers: BTreeMap<String, String>,
    /// The decoded tags, in ascending order.
    pub tags: Vec<(String, String)>,
    /// Whether MinIO encrypted the version with SSE-S3 or SSE-KMS.
    pub is_encrypted: bool,
    /// The checksum that the client sent.
    pub checksum: Option<Checksum>,
    pub(crate) source: Option<Arc<Source>>,
}

/// The location and the encoding of a version's bytes.
pub(crate) struct Source {
    /// The key's directory, relative to a drive. In the format `fs`, it is the object's file.
    pub(crate) directory: String,
    pub(crate) layout: Layout,
    pub(crate) shards: Vec<Shard>,
    pub(crate) content: Content,
    /// The parity of the version's storage class. MinIO adds more while drives are offline.
    pub(crate) class_parity: usize,
}

impl Version {
    pub(crate) fn new(bucket: &str, key: &str, candidate: Candidate, static_keys: &[StaticKey]) -> Result<Self, Fault> {
        let Candidate { write, user, system, shards, .. } = candidate;
        let size = write.stored_size();
        let Some(layout) = write.layout else { return Ok(Self::marker(&write.id, write.modified_nanos)) };
        let mut headers = BTreeMap::from_iter(
            user.into_iter().map(|(name, value)| (name, text(value).replace(|it: char| it.is_ascii_control(), " "))),
        );
        let etag = headers.remove("etag").unwrap_or_default();
        let tagging = headers.remove("x-amz-tagging").unwrap_or_default();
        let mut tags = Vec::from_iter(tagging.split('&').filter(|pair| !pair.is_empty()).map(tag));
        tags.sort();
        let part_sizes = Vec::from_iter(layout.parts.iter().map(|part| part.size));
        let stored = Stored { bucket, key, etag: &etag, size, system: &system, part_sizes: &part_sizes };
        let content = Content::new(&stored, static_keys)?;
        let upgrade = system.get("erasure-upgraded").and_then(|text| str::from_utf8(text).ok()?.split_once("->"));
        let parity = layout.geometry.parity_count();
        let class_parity = upgrade.and_then(|(before, _)| before.parse().ok()).unwrap_or(parity).min(parity);
        Ok(Self {
            id: write.id,
            modified_nanos: write.modified_nanos,
            is_marker: false,
            size: content.size,
            etag: content.etag.clone(),
            headers,
            tags,
            is_encrypted: content.encryption.is_some(),
            checksum: content.checksum.clone(),
            source: Some(Arc::new(Source { directory: path_of(bucket, key), layout, shards, content, class_parity })),
        })
    }

    pub(crate) fn marker(id: &str, modified_nanos: u64) -> Self {
        Self { id: id.to_owned(), modified_nanos, is_marker: true, ..Self::default() }
    }

    /// Returns the time of the write, with the precision of S3's listings.
    pub fn modified(&self) -> UnixMillis {
        UnixMillis(self.modified_nanos / 1_000_000)
    }
}

impl fmt::Debug for Source {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Source").field("directory", &self.directory).finish_non_exhaustive()
    }
}

/// Returns how the copy of a header differs from the stored one.
pub(crate) fn header_change(name: &str, value: &[u8]) -> Option<String> {
    let change = if name.starts_with("x-minio-meta-") {
        "is not copied"
    } else if str::from_utf8(value).is_err() {
        "changes from Latin-1 to UTF-8"
    } else if value.iter().any(u8::is_ascii_control) {
        "has spaces instead of its tabs and other control characters"
    } else {
        return None;
    };
    Some(format!("the header {name} {change}"))
}

/// Decodes UTF-8, or otherwise Latin-1.
fn text(bytes: Vec<u8>) -> String {
    String::from_utf8(bytes).unwrap_or_else(|error| error.into_bytes().into_iter().map(char::from).collect())
}

/// Decodes one pair of a query string.
fn tag(pair: &str) -> (String, String) {
    let decode = |encoded: &str| text(percent_encoding::percent_decode_str(&encoded.replace('+', " ")).collect());
    let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
    (decode(name), decode(value))
}
