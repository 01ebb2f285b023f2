//! Error responses.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::words::words;

/// The response to a request that was rejected or has failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Refusal {
    /// The machine-readable error code.
    pub code: Code,
    /// A human-readable message with the cause and the remedy.
    pub message: String,
}

words! {
    /// The error code of a rejected or failed request. Signature and body errors use S3 error codes, such as
    /// `AccessDenied` and `SignatureDoesNotMatch`.
    Code {
        /// The request does not conform to the API description.
        InvalidRequest = "InvalidRequest",
        /// The request's path does not exist in the admin API.
        NoSuchRoute = "NoSuchRoute",
        /// The request's path does not support its HTTP method.
        MethodNotAllowed = "MethodNotAllowed",
        /// The requested disk id prefix matches no disk, or more than one disk.
        NoSuchDisk = "NoSuchDisk",
        /// No node has the requested number.
        NoSuchNode = "NoSuchNode",
        /// No bucket has the requested name.
        NoSuchBucket = "NoSuchBucket",
        /// The bucket has no shadow: it does not serve a migration source.
        NoSuchShadow = "NoSuchShadow",
        /// The requested name matches no notification target, or more than one target.
        NoSuchTarget = "NoSuchTarget",
        /// No account has the requested name.
        NoSuchAccount = "NoSuchAccount",
        /// No long-term access key has the requested ID.
        NoSuchAccessKey = "NoSuchAccessKey",
        /// The change would lose data, or conflicts with the current state. The message describes the step to take
        /// first.
        Conflict = "Conflict",
        /// The change lowers the fault tolerance, and the request does not confirm that.
        ConfirmationNeeded = "ConfirmationNeeded",
        /// The request requires the rolling upgrade of all nodes to be finished.
        UpgradeUnfinished = "UpgradeUnfinished",
        /// The request cannot be served now. Retry it.
        Unavailable = "Unavailable",
    }
}
