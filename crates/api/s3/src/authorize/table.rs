//! Authorization of S3 requests with table credentials.
//!
//! The caller's permissions on the table replace those on S3 actions. Explicit denials of S3 actions still apply.

use iam::{Action, Permit};

use super::denial::unless_denied;
use super::{BucketAccess, ConditionContext, ResourceContext, snapshot};
use crate::error::{Error, ErrorCode, Result};
use crate::protocol::Operation;
use crate::request::TableAccess;

impl TableAccess {
    /// Returns the bucket that `name` means in this request.
    pub(super) fn bucket(&self, name: &str) -> Result<BucketAccess> {
        if self.names.iter().any(|own| own == name) {
            return Ok(self.access.clone());
        }
        Err(Error::with_message(ErrorCode::AccessDenied, "These table credentials belong to another bucket"))
    }
}

/// Decides `action` on `resource`. The error is a human-readable reason for the denial.
pub(super) fn decide(
    context: &ConditionContext<'_>,
    resource_context: ResourceContext<'_>,
    action: Action,
    resource: &str,
) -> Result<Permit, String> {
    let request = context.request;
    let unsupported = || "because table credentials do not include this action".to_owned();
    let (table, access) = request.table.as_ref().zip(resource_context.access).ok_or_else(unsupported)?;
    let key = resource.split_once('/').map(|(_, key)| key);
    // Some clients probe the bucket before they access a file.
    let probes = matches!(request.operation, Operation::HeadBucket | Operation::GetBucketLocation);
    let (decision, reached) = match action {
        Action::ListBucket | Action::GetBucketLocation if probes => (&table.reading, Some(table.folder.as_str())),
        Action::ListBucket | Action::ListBucketMultipartUploads => {
            (&table.reading, context.prefix.or(request.query.get("prefix")))
        }
        Action::GetObject | Action::GetObjectAttributes => (&table.reading, key),
        Action::PutObject | Action::DeleteObject | Action::AbortMultipartUpload | Action::ListMultipartUploadParts => {
            (&table.writing, key)
        }
        _ => return Err(unsupported()),
    };
    if access.bucket.id != table.access.bucket.id || !reached.is_some_and(|reached| reached.starts_with(&table.folder))
    {
        return Err(format!("because these table credentials are limited to the prefix {}", table.folder));
    }
    decision.clone()?;
    let acl = resource_context.object.and_then(|object| object.acl.as_ref());
    if key.is_some()
        && access.settings.ownership().has_acls()
        && acl.is_some_and(|acl| acl.owner != access.bucket.owner)
    {
        return Err("because another account owns the object".to_owned());
    }
    if access.bucket.snapshot_of.is_some() {
        unless_denied(request, access, snapshot::action(action), key, context)?;
    }
    unless_denied(request, access, action, key, context)
}
