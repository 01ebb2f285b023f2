//! Changes and reads the versions of a bucket through the S3 API, independently of the replication protocol.

use http::StatusCode;
use s3_client::hex_md5;

use crate::door::Door;

/// A version as an S3 client sees it.
#[derive(Clone, Debug, PartialEq)]
pub struct Version {
    pub key: String,
    pub id: String,
    /// The MD5 of the downloaded body; `None` for a delete marker.
    pub body: Option<String>,
}

impl Version {
    /// Returns the null version of `key` with this body.
    pub fn null(key: &str, body: impl AsRef<[u8]>) -> Self {
        Self { key: key.to_owned(), id: "null".to_owned(), body: Some(hex_md5(body.as_ref())) }
    }
}

impl Door {
    /// Downloads all versions of a bucket, in the order of its listing. A missing bucket has none.
    pub async fn versions(&self, bucket: &str) -> Vec<Version> {
        let listed = self.get(&format!("/{bucket}?versions")).send().await;
        assert!(
            listed.element("IsTruncated") == Some("false") || listed.error() == (404, "NoSuchBucket"),
            "{listed:?}"
        );
        let mut versions = Vec::new();
        for (key, id) in listed.elements("Key").into_iter().zip(listed.elements("VersionId")) {
            let found = self.get(&format!("/{bucket}/{key}?versionId={id}")).send().await;
            let is_marker = found.header("x-amz-delete-marker").is_some();
            assert!(is_marker || found.status == StatusCode::OK, "{found:?}");
            let body = (!is_marker).then(|| hex_md5(&found.body));
            versions.push(Version { key: key.to_owned(), id: id.to_owned(), body });
        }
        versions
    }

    /// Enables versioning of the bucket `bucket`.
    pub async fn enable_versioning(&self) {
        let document = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
        assert_eq!(self.put("/bucket?versioning").body(document).send().await.status, StatusCode::OK);
    }

    /// Deletes `target`, a key with an optional query, from the bucket `bucket`.
    pub async fn remove(&self, target: &str) {
        assert_eq!(self.delete(&format!("/bucket/{target}")).send().await.status, StatusCode::NO_CONTENT);
    }
}
