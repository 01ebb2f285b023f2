//! The admin permissions of a caller.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The admin permissions of the credentials that signed the request.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Permissions {
    /// Whether the caller may use the routes that are reserved for the root user.
    pub root: bool,
    /// The allowed admin actions, such as `admin:ServerInfo`. Policy conditions are evaluated for this request.
    pub actions: Vec<String>,
}
