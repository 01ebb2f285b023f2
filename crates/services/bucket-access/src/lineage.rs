//! [`Lineage`]: the origins of a fork, parsed for the authorization of requests.

use std::collections::BTreeMap;

use bucket_config::{BucketPolicy, Document, Tags};
use iam::OriginPolicy;
use store::bucket::BucketId;
use store::snapshot::{Origin, Origins};

/// The buckets that a bucket was forked from.
#[derive(Debug, Default)]
pub struct Lineage {
    /// Their names.
    pub names: Vec<String>,
    /// The names of those that are or were buckets of this cluster.
    pub local_names: Vec<String>,
    /// Their saved denials, each with the bucket whose current policy replaces them.
    pub(crate) saved: Vec<(Option<BucketId>, OriginPolicy)>,
    /// Their saved ABAC tags, each with the bucket whose current tags replace them.
    pub(crate) saved_tags: Vec<(Option<BucketId>, BTreeMap<String, String>)>,
    /// Whether one of those that only the copied fork could read had ACLs enabled.
    pub(crate) has_acls: bool,
}

impl Lineage {
    /// Parses the denials and the tags of `origins`.
    ///
    /// # Errors
    ///
    /// `MalformedPolicy`, and the errors for malformed tags.
    pub fn of(origins: &Origins) -> s3_wire::Result<Self> {
        let mut lineage = Self::default();
        for Origin { name, bucket, denials, tags, has_acls } in origins.all() {
            lineage.has_acls |= has_acls;
            lineage.names.push(name.clone());
            lineage.local_names.extend(bucket.map(|_| name.clone()));
            if let Some(text) = denials {
                let policy = BucketPolicy::parse(text.as_bytes(), name)?.shared();
                lineage.saved.push((*bucket, OriginPolicy { bucket: name.clone(), policy }));
            }
            if let Some(text) = tags {
                let Tags(tags) = if text.is_empty() { Tags::default() } else { Tags::parse(text.as_bytes(), name)? };
                lineage.saved_tags.push((*bucket, tags));
            }
        }
        lineage.names.dedup();
        Ok(lineage)
    }
}
