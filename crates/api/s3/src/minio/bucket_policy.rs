//! Selects the dialect of a bucket policy that one of MinIO's clients sends.

use bucket_config::{BucketPolicy, Document};
use http::header::USER_AGENT;

use crate::error::Result;
use crate::request::Request;

/// Parses the body of a PutBucketPolicy.
///
/// A document from a MinIO client gets MinIO's dialect in two cases. Either it is valid only in that dialect, like the
/// canned policies of the Terraform provider. Or it replaces a policy in that dialect, whose mark these clients drop.
///
/// # Errors
///
/// `MalformedPolicy`, with Amazon's message.
pub(crate) fn parse(request: &Request, body: &[u8]) -> Result<BucketPolicy> {
    let as_sent = BucketPolicy::parse(body, request.bucket());
    let is_minio = |document: &BucketPolicy| document.policy().is_minio();
    let is_minio_client = request.headers.get(USER_AGENT).is_some_and(|agent| agent.as_bytes().starts_with(b"MinIO ("));
    let needs_mark = match &as_sent {
        Ok(document) => !is_minio(document) && request.settings().policy.as_ref().is_some_and(is_minio),
        Err(_) => true,
    };
    let elements = body.trim_ascii_start().strip_prefix(b"{").filter(|_| is_minio_client && needs_mark);
    let marked = elements.map(|elements| [br#"{"Dialect":"MinIO","#, elements].concat());
    let marked = marked.and_then(|marked| BucketPolicy::parse(&marked, request.bucket()).ok());
    Ok(marked.map_or(as_sent, Ok)?)
}
