//! The replication, backups and shadows of all buckets.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::shadows::Shadow;

/// The replication that is configured in the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Replications {
    /// The sites, ordered by name.
    pub sites: Vec<ListedSite>,
    /// The replications that this cluster runs, ordered by bucket.
    pub links: Vec<ListedLink>,
    /// The buckets that another cluster or an unfinished restore writes to, ordered by name.
    pub replicas: Vec<ListedReplica>,
}

/// A cluster or S3 service to which buckets can be replicated.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ListedSite {
    /// The name of the site.
    pub name: String,
    /// The scheme, host and port of the site.
    pub url: String,
    /// Whether the site is treated as a plain S3 service.
    pub plain: bool,
    /// Whether identities are replicated to the site.
    pub identities: bool,
    /// The reason why the replication of identities is failing, if it is.
    pub error: Option<String>,
}

/// The replication of a bucket to a bucket at a site.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ListedLink {
    /// The local bucket.
    pub bucket: String,
    /// The name of the site.
    pub site: String,
    /// The bucket at the site.
    pub target: String,
    /// Whether changes are replicated in both directions.
    pub two_way: bool,
    /// Whether the replication is paused.
    pub paused: bool,
    /// The reason why the last round failed, or why a paused replication needs attention. Otherwise null.
    pub error: Option<String>,
}

/// A bucket that receives the changes of a replication that another cluster runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ListedReplica {
    /// The bucket name.
    pub bucket: String,
    /// Whether the bucket is replicated in both directions. Otherwise it is read-only.
    pub two_way: bool,
}

/// The last backup of each bucket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Backups {
    /// The age above which a backup is overdue.
    pub age_seconds_max: u64,
    /// All buckets, ordered by name.
    pub buckets: Vec<LastBackup>,
}

/// The last complete backup of a bucket, in any repository.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LastBackup {
    /// The bucket name.
    pub bucket: String,
    /// The age of the saved state. Null if the bucket has no snapshot that a backup has pinned.
    pub age_seconds: Option<u64>,
    /// Whether the bucket has a backup that is too old.
    pub overdue: bool,
}

/// The running shadows, and the outcomes of those that have ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Shadows {
    /// The shadows, ordered by bucket. Their lists of problems are empty; the status of one bucket has them.
    pub shadows: Vec<Shadow>,
}
