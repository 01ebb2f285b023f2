//! [`Lineage`]: the origins of a fork, parsed for the authorization of requests.

use bucket_config::{BucketPolicy, Document};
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
}

impl Lineage {
    /// Parses the denials of `origins`.
    ///
    /// # Errors
    ///
    /// `MalformedPolicy`.
    pub fn of(origins: &Origins) -> s3_wire::Result<Self> {
        let mut lineage = Self::default();
        for Origin { name, bucket, denials } in origins.all() {
            lineage.names.push(name.clone());
            lineage.local_names.extend(bucket.map(|_| name.clone()));
            if let Some(text) = denials {
                let policy = BucketPolicy::parse(text.as_bytes(), name)?.shared();
                lineage.saved.push((*bucket, OriginPolicy { bucket: name.clone(), policy }));
            }
        }
        lineage.names.dedup();
        Ok(lineage)
    }
}
