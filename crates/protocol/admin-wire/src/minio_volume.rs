//! The deletion of MinIO's files from a converted volume.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A request to delete MinIO's files.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct FreeVolume {
    /// Whether to proceed although MinIO's files hold data that the store lacks.
    pub discard_omitted: bool,
}

/// The state of MinIO's files. The counts describe the latest attempt since the server started.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct FreeStatus {
    /// The directories of MinIO's drives.
    pub drives: Vec<String>,
    /// Descriptions of the data that exists only in MinIO's files, and that needs `discard_omitted`.
    pub omitted: Vec<String>,
    /// Whether MinIO's files are deleted from all drives.
    pub is_freed: bool,
    /// A description of the step in progress. `null` if no attempt is running.
    pub step: Option<String>,
    /// The reason why the attempt has failed.
    pub error: Option<String>,
    /// The number of the store's shards that were read and verified.
    pub verified_shards: u64,
    /// The number of deleted files.
    pub deleted_files: u64,
    /// The number of entries that were kept because they are not MinIO's.
    pub kept_count: u64,
    /// The paths of the first 20 of those entries.
    pub kept: Vec<String>,
}
