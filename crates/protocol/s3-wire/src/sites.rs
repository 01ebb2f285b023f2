//! The JSON of the requests about sites and replication (`docs/replication.md`).

use serde::{Deserialize, Serialize};

/// A site to add, or to change.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct NewSite {
    /// Its name.
    pub name: String,
    /// The access key with which it is asked.
    pub access_key: String,
    /// Its secret.
    pub secret_key: String,
    /// All the rest.
    pub options: SiteOptions,
}

/// Where a site is, and how it is sent to. It is also stored, by the order of its fields.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SiteOptions {
    /// Scheme, host and port.
    pub url: String,
    /// The region to sign for.
    pub region: String,
    /// Whether it gets only requests that every S3 service knows.
    pub plain: bool,
    /// Whether it gets accounts, users, policies and keys.
    pub identities: bool,
    /// The pause between two rounds.
    pub every_seconds: u64,
    /// How long the snapshots of a round are kept at most.
    pub hold_seconds: u64,
    /// Of those that apply at a time of day, the last one with hours counts, else the last one.
    pub limits: Vec<Limit>,
}

/// A limit of the bandwidth.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Limit {
    /// Bytes of objects a second.
    pub rate: u64,
    /// From and until which minute of the day, in UTC; `None` is always.
    pub minutes: Option<(u16, u16)>,
}

/// A site.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SiteEntry {
    /// Its name.
    pub name: String,
    /// Where it is, and how it is sent to.
    pub options: SiteOptions,
    /// Why it does not answer, or lacks the identities.
    pub error: Option<String>,
    /// A consequence of the change that was just made to it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
}

/// How the replication of a bucket stands.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ReplicationStatus {
    /// Whether the bucket is a read-only replica itself.
    pub replica: bool,
    /// Whether it is replicated both ways. Only the site at which that was asked for has the other among its targets.
    #[serde(default)]
    pub paired: bool,
    /// Where it is replicated to.
    pub targets: Vec<TargetStatus>,
}

/// How the replication to one bucket of a site stands.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TargetStatus {
    /// The site.
    pub site: String,
    /// The bucket there.
    pub bucket: String,
    /// How it is now.
    pub state: TargetState,
    /// Whether the rules ask for an exact copy. Otherwise the target may lack what they leave out, and have more.
    pub exact: bool,
    /// The last state of the source that has arrived whole.
    pub last: Option<Arrived>,
    /// What has changed here since.
    pub pending: Pending,
    /// Why the last round has failed, or the site cannot be asked.
    pub error: Option<String>,
    /// How many versions have failed in the last round.
    pub failed: u64,
    /// Key and reason of the first ones.
    pub failures: Vec<(String, String)>,
    /// Set if changes travel both ways.
    #[serde(default)]
    pub two_way: Option<TwoWayStatus>,
    /// Notes on the state: checks that were not possible, and settings that differ.
    #[serde(default)]
    pub notes: Vec<String>,
    /// The first keys of which the target serves another current version than the source.
    #[serde(default)]
    pub diverged: Vec<String>,
}

/// How the replication from a site stands.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TwoWayStatus {
    /// The last state of the site's bucket, if it has arrived whole.
    pub received: Option<Arrived>,
    /// Whether that bucket has changed since, or cannot be asked.
    pub site_has_changes: bool,
    /// How many writes have lost against one of the other side.
    pub conflicts: u64,
}

/// The writes that have lost against one of the other side.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ConflictList {
    /// How many there were.
    pub count: u64,
    /// The last ones, oldest first.
    pub lost: Vec<LostVersion>,
}

/// A version as it was before it lost.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LostVersion {
    /// Its key.
    pub key: String,
    /// Its id, unless it is the null version.
    pub version: Option<String>,
    /// Its `Last-Modified`.
    pub modified: String,
    /// Its size.
    pub size: u64,
    /// The site that it was written at; `None` is this cluster.
    pub site: Option<String>,
    /// The snapshot there that keeps it, as the name of a bucket.
    pub snapshot: String,
    /// When it lost.
    pub noticed: String,
}

/// How a target is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum TargetState {
    /// Hashes have shown that it has all, it can read all, and neither side has changed since.
    Proven,
    /// A plain S3 service or an older release has all, but cannot tell whether it can read it.
    Compared,
    /// It lacks the versions under customers' keys, or serves other current versions.
    Incomplete,
    /// Something is left to send or to compare.
    Behind,
    /// The last round has failed, or the site cannot be asked.
    Failing,
    /// No rule is enabled.
    Disabled,
}

/// A state of the source that has arrived.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Arrived {
    /// When the source was so. Nothing that is pending is older.
    pub taken: String,
    /// When it was proven or compared.
    pub checked: String,
    /// The digest of what the rules select of it.
    pub digest: String,
    /// Its versions and delete markers.
    pub versions: u64,
    /// Their size.
    pub bytes: u64,
    /// Versions under customers' keys, which are not sent.
    pub skipped: u64,
}

/// Changes that are not known to have arrived.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Pending {
    /// How many versions.
    pub versions: u64,
    /// Bytes to send.
    pub bytes: u64,
    /// Bytes that were replaced or deleted, and that the snapshot of the last round keeps.
    pub held: u64,
    /// Whether counting has stopped before the end.
    pub more: bool,
}
