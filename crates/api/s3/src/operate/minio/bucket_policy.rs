//! Selects the dialect of a bucket policy that one of MinIO's clients sends.

use bucket_config::{BucketPolicy, Document};
use http::header::USER_AGENT;
use iam::Policy;

use crate::error::Result;
use crate::request::Request;

/// Parses the body of a PutBucketPolicy.
///
/// Only MinIO accepts the canned policies of the Terraform provider, and `mc` drops the mark of the dialect when it
/// rewrites a policy. [`Policy::marked_as_minio`] has the rule for such clients.
///
/// # Errors
///
/// `MalformedPolicy`, with Amazon's message.
pub(crate) fn parse(request: &Request, body: &[u8]) -> Result<BucketPolicy> {
    let is_minio_client = request.headers.get(USER_AGENT).is_some_and(|agent| agent.as_bytes().starts_with(b"MinIO ("));
    let former = request.settings().policy.as_ref().map(Document::write);
    let text = std::str::from_utf8(body).ok().filter(|_| is_minio_client);
    let marked = text.and_then(|text| Policy::marked_as_minio(text, request.bucket(), former.as_deref()));
    Ok(BucketPolicy::parse(marked.as_ref().map_or(body, String::as_bytes), request.bucket())?)
}
