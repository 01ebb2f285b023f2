//! The JSON types of the requests and responses about sites and replication (`docs/use/replication.md`).

use serde::{Deserialize, Serialize};

/// A replication site to add, or to change.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct NewSite {
    /// The name of the site.
    pub name: String,
    /// The access key that signs requests to the site.
    pub access_key: String,
    /// The secret key.
    pub secret_key: String,
    /// The site's address and replication options.
    pub options: SiteOptions,
}

/// The address and replication options of a site. The struct is also stored, so its field order is part of the format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SiteOptions {
    /// The site's URL: scheme, host and port.
    pub url: String,
    /// The region for which requests to the site are signed.
    pub region: String,
    /// Whether the site is treated as a plain S3 service, without Stonecrop's extensions.
    pub plain: bool,
    /// Whether accounts, users, policies and keys are replicated to the site.
    pub identities: bool,
    /// The interval between two replication rounds, in seconds.
    pub every_seconds: u64,
    /// The maximum lifetime of the snapshots that a replication round pins, in seconds.
    pub hold_seconds: u64,
    /// The bandwidth limits. The last limit whose time window includes the current time applies, or else the last one
    /// without a window.
    pub limits: Vec<Limit>,
}

/// A bandwidth limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Limit {
    /// The maximum rate of replicated object data, in bytes per second.
    pub rate: u64,
    /// The time window of the bandwidth limit, as start and end minute of the day in UTC; `None` means always.
    pub minutes: Option<(u16, u16)>,
}

/// A configured site and its current status.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SiteEntry {
    /// The name of the site.
    pub name: String,
    /// The site's address and replication options.
    pub options: SiteOptions,
    /// The reason why the site is unreachable, or why identities were not replicated to it.
    pub error: Option<String>,
    /// A warning about the change that was just made to the site.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
}

/// The replication status of a bucket.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ReplicationStatus {
    /// Whether the bucket is a read-only replica itself.
    pub replica: bool,
    /// Whether the bucket is replicated both ways. Only the site that started the pair lists the other as a target.
    #[serde(default)]
    pub paired: bool,
    /// The status of each replication target.
    pub targets: Vec<TargetStatus>,
}

/// The status of the replication to one bucket at a site.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TargetStatus {
    /// The name of the site.
    pub site: String,
    /// The target bucket.
    pub bucket: String,
    /// The current state.
    pub state: TargetState,
    /// Whether the replication rules require an exact copy. Otherwise the target may lack excluded versions, and have
    /// extra ones.
    pub exact: bool,
    /// The last state of the source that was replicated completely.
    pub last: Option<Arrived>,
    /// The local changes since the last state that was replicated completely.
    pub pending: Pending,
    /// The reason why the last replication round failed or the site cannot be queried.
    pub error: Option<String>,
    /// The number of versions that failed to replicate in the last round.
    pub failed: u64,
    /// The key and the failure reason of the first few versions that failed to replicate.
    pub failures: Vec<(String, String)>,
    /// The status of the replication from the site to this cluster, for two-way replication.
    #[serde(default)]
    pub two_way: Option<TwoWayStatus>,
    /// Notes on the replication state: checks that were not possible, and bucket settings that differ.
    #[serde(default)]
    pub notes: Vec<String>,
    /// The first few keys for which the target serves a different current version than the source.
    #[serde(default)]
    pub diverged: Vec<String>,
}

/// The status of the replication from a site to this cluster.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TwoWayStatus {
    /// The last state of the site's bucket, if it was replicated completely.
    pub received: Option<Arrived>,
    /// Whether the site's bucket has changed since it was last replicated to this cluster, or cannot be queried.
    pub site_has_changes: bool,
    /// The number of writes that lost a conflict with a write at the other site.
    pub conflicts: u64,
}

/// The writes that lost a conflict in two-way replication.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ConflictList {
    /// The total number of writes that lost a conflict, including those that are no longer listed.
    pub count: u64,
    /// The most recent versions that lost a conflict, oldest first.
    pub lost: Vec<LostVersion>,
}

/// A version that lost a conflict in two-way replication, as it was before the conflict was resolved.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LostVersion {
    /// The object key.
    pub key: String,
    /// The version id; `None` for the null version.
    pub version: Option<String>,
    /// The `Last-Modified` time.
    pub modified: String,
    /// The size in bytes.
    pub size: u64,
    /// The site at which the version was written; `None` is this cluster.
    pub site: Option<String>,
    /// The snapshot that preserves the losing version at the site where it was written, as a bucket name.
    pub snapshot: String,
    /// The time at which the conflict was detected.
    pub noticed: String,
}

/// The state of a replication target.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum TargetState {
    /// Digests have verified that the target has all versions. It can read them, and neither side has changed since.
    Proven,
    /// The target has all data, but as a plain S3 service or an older release it cannot report whether that is
    /// readable.
    Compared,
    /// The replication target lacks SSE-C versions or Deny statements, or its current versions differ or could not be
    /// compared.
    Incomplete,
    /// Some changes are not yet sent to the replication target, or not yet verified there.
    Behind,
    /// The last replication round failed, the site cannot be queried, or versions are unreadable.
    Failing,
    /// No replication rule is enabled for the target.
    Disabled,
}

/// A state of the source that was replicated completely.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Arrived {
    /// The time of the source's snapshot. All earlier changes are replicated.
    pub taken: String,
    /// The time at which the target was verified or compared.
    pub checked: String,
    /// The digest of the versions that the replication rules select.
    pub digest: String,
    /// The number of versions, including delete markers.
    pub versions: u64,
    /// The total size of the versions, in bytes.
    pub bytes: u64,
    /// The number of SSE-C versions, which are not replicated.
    pub skipped: u64,
}

/// The changes that are not confirmed as replicated.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Pending {
    /// The number of changed versions that are not confirmed as replicated.
    pub versions: u64,
    /// The number of bytes that remain to be replicated.
    pub bytes: u64,
    /// The bytes that were replaced or deleted, but that the snapshot of the last replication round retains.
    pub held: u64,
    /// Whether counting the pending changes stopped early, so that the figures are lower bounds.
    pub more: bool,
}
