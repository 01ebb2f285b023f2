//! The parameters and fields `Status` and `PolicyDialect`, which Stonecrop adds to several IAM actions.

use iam::{Policy, PolicyError};
use identity::{Dialect, PolicyText, Status};
use s3_wire::xml::Writer;

use crate::call::{Attempt, Call};
use crate::error::{CallError, Result};

/// Parses the parameter `Status`.
pub(crate) fn status(call: &Attempt<'_>) -> Result<Option<Status>> {
    call.parameters.word("Status", &[("Active", Status::Enabled), ("Inactive", Status::Disabled)])
}

/// Parses the parameter `Status` of UpdateUser or UpdateGroup. A request that also renames would not be atomic.
pub(crate) fn sole_status(call: &Call<'_>) -> Result<Option<Status>> {
    let renames =
        ["NewUserName", "NewGroupName", "NewPath"].iter().any(|name| call.parameters.optional(name).is_some());
    match status(call)? {
        Some(_) if renames => Err(CallError::validation("Status cannot be combined with a new name or path.")),
        status => Ok(status),
    }
}

pub(crate) fn write_status(document: &mut Writer, status: Status) {
    document.text("Status", if status.is_enabled() { "Active" } else { "Inactive" });
}

/// Parses the parameters `PolicyDocument` and `PolicyDialect`.
pub(crate) fn policy_text(call: &Call<'_>, default: Dialect) -> Result<PolicyText> {
    let document = call.parameters.required("PolicyDocument")?.to_owned();
    let dialects = [("AWS", Dialect::Amazon), ("MinIO", Dialect::Minio)];
    let dialect = call.parameters.word("PolicyDialect", &dialects)?.unwrap_or(default);
    // The directory checks everything but the size. It accepts a missing `Version`, so imported policies stay editable.
    if dialect == Dialect::Minio && matches!(Policy::of_new_minio(&document), Err(PolicyError::TooLong)) {
        return Err(identity::Error::from(PolicyError::TooLong).into());
    }
    Ok(PolicyText { document, dialect })
}

/// Writes the field `PolicyDialect`, unless the dialect is Amazon's.
pub(crate) fn write_dialect(document: &mut Writer, dialect: Dialect) {
    if dialect == Dialect::Minio {
        document.text("PolicyDialect", "MinIO");
    }
}
