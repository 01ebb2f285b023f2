//! The JSON answers of the requests that Stonecrop adds to S3 (`docs/time-travel-api.md`). Times are ISO 8601.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The snapshots of a bucket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SnapshotList {
    /// The oldest first.
    pub snapshots: Vec<Snapshot>,
    /// The rules of its schedule.
    pub schedule: Option<String>,
    /// The name of the snapshot that undoes the last restore or merge.
    #[serde(default)]
    pub undo: Option<String>,
}

/// A snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Snapshot {
    /// Its name among those of its bucket.
    pub name: String,
    /// Its name as a bucket.
    pub bucket: String,
    /// When it was taken.
    pub taken: String,
    /// Why: `manual`, `scheduled`, [`UNDO`] or `fork-base`.
    pub kind: String,
    /// When it is deleted.
    pub expires: Option<String>,
    /// Until when nobody can delete it; `None` once that has passed.
    pub locked_until: Option<String>,
    /// Its current objects, if sizes were asked for.
    pub objects: Option<u64>,
    /// The bytes of all their versions, likewise.
    pub bytes: Option<u64>,
    /// The bytes that deleting it frees at most, likewise, if they could be counted.
    pub frees: Option<u64>,
    /// The bytes that it has and the next state of its bucket has not, at most; likewise.
    pub holds: Option<u64>,
}

/// The kind of a snapshot that was taken before a restore or a merge.
pub const UNDO: &str = "undo";

/// One page of a diff, a restore or a merge.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ChangePage {
    /// In order of key. There may be none although more follow.
    pub changes: Vec<Change>,
    /// What to send as `after` for the next page; `None` at the end.
    pub next: Option<String>,
    /// Whether the whole bucket was restored in one step, which lists no changes.
    pub atomic: bool,
    /// Whether that has disabled its lifecycle rules.
    pub lifecycle_disabled: bool,
    /// Why the restore may not last, why the merge may miss changes, or which objects lack the bucket's encryption.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
    /// The name of the snapshot that undoes the restore or merge, including its earlier attempts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub undo: Option<String>,
    /// The value that a dry run sends as `checked` with its next request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub checked: Option<String>,
    /// The versions that an atomic restore would remove from a versioned bucket. The first page of a dry run has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub removed_versions: Option<RemovedVersions>,
}

/// A number of versions and delete markers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemovedVersions {
    /// How many were counted.
    pub count: u64,
    /// Whether these are all.
    pub exact: bool,
}

/// A key that differs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Change {
    /// How.
    pub change: ChangeKind,
    /// The key.
    pub key: String,
    /// Its object on the first side of a diff, or in the bucket that is restored or merged into.
    pub before: Option<Side>,
    /// Its object on the other side.
    pub after: Option<Side>,
    /// What a restore or a merge does with it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outcome: Option<Outcome>,
}

/// How a key differs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ChangeKind {
    /// Only the second side has it.
    Added,
    /// Both have it.
    Replaced,
    /// Only the first side has it.
    Deleted,
}

/// An object on one side of a change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Side {
    /// Its size.
    pub size: u64,
    /// Its entity tag, without quotes.
    pub etag: String,
    /// When it was written.
    pub modified: String,
}

/// What a restore or a merge does with a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Outcome {
    /// The change is made.
    Applied,
    /// Both sides have changed it, and the target's stays.
    Kept,
    /// Both sides have changed it, and nobody has said whose stays.
    Conflict,
    /// Somebody wrote it meanwhile, and it is left alone.
    Skipped,
}

/// One page of the use of encryption keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyUsagePage {
    /// The counts of one key and bucket add up over all pages.
    pub usage: Vec<KeyUsage>,
    /// What to send as `after` for the next page; `None` at the end.
    pub next: Option<String>,
}

impl KeyUsagePage {
    /// Requests all pages from `page`, which is given the cursor. Returns the sums, ordered by key and bucket.
    ///
    /// # Errors
    ///
    /// The first error of `page`.
    pub async fn sum_all<E, F>(page: impl Fn(String) -> F) -> Result<Vec<KeyUsage>, E>
    where
        F: Future<Output = Result<Self, E>>,
    {
        let (mut sums, mut cursor) = (BTreeMap::new(), Some(String::new()));
        while let Some(after) = cursor {
            let Self { usage, next } = page(after).await?;
            for row in usage {
                let entry = sums.entry((row.key.clone(), row.bucket.clone()));
                let sum = entry.or_insert_with(|| KeyUsage { versions: 0, unreadable: 0, ..row.clone() });
                sum.versions += row.versions;
                sum.unreadable += row.unreadable;
            }
            cursor = next;
        }
        Ok(sums.into_values().collect())
    }
}

/// The use of one encryption key in one bucket, fork or snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyUsage {
    /// The name of the key, or `(master)`.
    pub key: String,
    /// The name of the bucket or fork, or the full name of the snapshot.
    pub bucket: String,
    /// `bucket`, `fork` or `snapshot`.
    pub kind: String,
    /// Versions and unfinished uploads that need the key.
    pub versions: u64,
    /// Those of them that the server cannot decrypt with it.
    pub unreadable: u64,
}
