//! The policy of a bucket.

use std::sync::Arc;

use iam::{Policy, PolicyError};
use meta::level::{self, FeatureLevel};
use s3_wire::read_text;
use s3_wire::{Error, ErrorCode, Result};

use crate::Document;

/// The feature level from which a bucket policy can be in MinIO's dialect.
const MINIO_LEVEL: FeatureLevel = 7;

/// A bucket policy and its source text, which a GET returns verbatim, in UTF-8.
#[derive(Debug, PartialEq)]
pub struct BucketPolicy {
    text: String,
    policy: Arc<Policy>,
}

impl BucketPolicy {
    /// Returns the parsed policy.
    pub fn policy(&self) -> &Policy {
        &self.policy
    }

    /// Returns the parsed policy, for use beyond the lifetime of the document.
    pub fn shared(&self) -> Arc<Policy> {
        self.policy.clone()
    }

    /// Returns the document with a policy that grants nothing. Its text stays the same.
    #[must_use]
    pub fn without_grants(self) -> Self {
        Self { policy: Arc::new(Arc::unwrap_or_clone(self.policy).without_grants()), ..self }
    }

    /// Returns the lowest feature level at which every node can parse the document.
    pub fn level(&self) -> FeatureLevel {
        if self.policy.is_minio() { MINIO_LEVEL } else { level::FIRST }
    }
}

impl Document for BucketPolicy {
    const KIND: u8 = 1;
    // The request size limit exceeds the policy size limit, so that an oversized policy gets the policy error instead
    // of a request size error.
    const SIZE_MAX: usize = 64 * 1024;

    fn parse(body: &[u8], bucket: &str) -> Result<Self> {
        let text = read_text(body).ok_or_else(|| malformed(&PolicyError::InvalidJson))?;
        let policy = Policy::of_bucket(&text, bucket).map_err(|error| malformed(&error))?;
        Ok(Self { text: text.into_owned(), policy: Arc::new(policy) })
    }

    fn write(&self) -> String {
        self.text.clone()
    }
}

fn malformed(error: &PolicyError) -> Error {
    Error::with_message(ErrorCode::MalformedPolicy, error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::document::check_round_trip;

    #[test]
    fn policies_keep_their_text() {
        let text = br#"{ "Statement": {"Effect": "Allow", "Principal": "*", "Action": "s3:*", "Resource": "arn:aws:s3:::bucket"} }"#;
        let policy = BucketPolicy::parse(text, "bucket").unwrap();
        check_round_trip(&policy);
        assert_eq!(policy.write().as_bytes(), text);
        let error = BucketPolicy::parse(text, "other").unwrap_err();
        assert_eq!((error.code(), error.message()), (ErrorCode::MalformedPolicy, "Policy has invalid resource"));
        assert_eq!(BucketPolicy::parse(b"{\xff}", "bucket").unwrap_err().code(), ErrorCode::MalformedPolicy);
    }
}
