//! Why something is not done.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::words::words;

/// The answer to what is refused, or fails.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Refusal {
    /// What programs decide by.
    pub code: Code,
    /// What people read: the reason, and what to do about it.
    pub message: String,
}

words! {
    /// Why something is refused, or fails. Refusals of signatures and bodies have the codes of S3, such as
    /// `AccessDenied` and `SignatureDoesNotMatch`.
    Code {
        /// Some part of the request is not as described.
        InvalidRequest = "InvalidRequest",
        /// There is no such path.
        NoSuchRoute = "NoSuchRoute",
        /// The path has no such method.
        MethodNotAllowed = "MethodNotAllowed",
        /// No disk, or more than one, has an identity that begins so.
        NoSuchDisk = "NoSuchDisk",
        /// No node has this number.
        NoSuchNode = "NoSuchNode",
        /// No bucket has this name.
        NoSuchBucket = "NoSuchBucket",
        /// The bucket has no shadow.
        NoSuchShadow = "NoSuchShadow",
        /// No target of notifications, or more than one, has this name.
        NoSuchTarget = "NoSuchTarget",
        /// No account has this name.
        NoSuchAccount = "NoSuchAccount",
        /// It would lose data, or contradicts what is there. The message says what to do first.
        Conflict = "Conflict",
        /// It can be done once the upgrade of all nodes is finished.
        UpgradeUnfinished = "UpgradeUnfinished",
        /// It cannot be done now: try again.
        Unavailable = "Unavailable",
    }
}
