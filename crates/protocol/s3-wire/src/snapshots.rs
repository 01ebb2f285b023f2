//! The JSON responses of Stonecrop's S3 extensions for snapshots, diffs, restores, merges and encryption key usage
//! (`docs/reference/s3-extensions.md`). Timestamps are in ISO 8601 format.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The snapshots of a bucket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SnapshotList {
    /// The snapshots, oldest first.
    pub snapshots: Vec<Snapshot>,
    /// The rules of the bucket's snapshot schedule.
    pub schedule: Option<String>,
    /// The name of the snapshot that undoes the last restore or merge.
    #[serde(default)]
    pub undo: Option<String>,
    /// The restores and merges that have changed the bucket, and have not finished.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unfinished: Vec<UnfinishedRun>,
}

/// A restore or a merge that is in progress, was interrupted, or has skipped keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnfinishedRun {
    /// The snapshot that a restore returns to. It is absent if the snapshot was deleted.
    pub to: Option<String>,
    /// The fork, or the snapshot of a fork, that a merge copies from. It is absent if that was deleted.
    pub from: Option<String>,
    /// The prefix of the selected keys. It is empty if all keys, one key or one table are selected.
    pub prefix: String,
    /// The only selected key.
    pub key: Option<String>,
    /// The levels of the name of the only selected table or view.
    pub table: Option<Vec<String>>,
    /// The snapshot from before the first change.
    pub undo: String,
}

/// The response to a request about the mark of an import.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ImportMark {
    /// Whether a check has found a mark, or no objects.
    pub checked: bool,
    /// The digest of each setting as an import has last left it. Only the step `record` returns them.
    #[serde(default, skip_serializing_if = "std::collections::BTreeMap::is_empty")]
    pub settings: std::collections::BTreeMap<String, String>,
}

/// The response to the question whether a bucket was imported.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct FoundImport {
    /// Whether the caller's account has had a bucket of this name as the target of an import.
    pub imported: bool,
}

/// A snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Snapshot {
    /// The name of the snapshot, which is unique within its bucket.
    pub name: String,
    /// The bucket name under which the snapshot can be read.
    pub bucket: String,
    /// The creation time.
    pub taken: String,
    /// The origin of the snapshot: `manual`, `scheduled`, [`UNDO`] or `fork-base`.
    pub kind: String,
    /// The time at which the snapshot is deleted automatically.
    pub expires: Option<String>,
    /// The time until which the snapshot cannot be deleted; `None` once that has passed.
    pub locked_until: Option<String>,
    /// The number of current objects in the snapshot, if sizes were requested.
    pub objects: Option<u64>,
    /// The total size of all versions in the snapshot in bytes, if sizes were requested.
    pub bytes: Option<u64>,
    /// An upper bound on the bytes that deleting the snapshot frees, if sizes were requested and it could be computed.
    pub frees: Option<u64>,
    /// An upper bound on the bytes that the snapshot has and the bucket's next state lacks, if sizes were requested and
    /// it could be computed.
    pub holds: Option<u64>,
}

impl Snapshot {
    /// Returns whether the snapshot is the working copy of an inventory or a digest, or holds replication conflicts.
    /// Such a snapshot can vanish at any time, or be a copy of an older one. Only its name selects it for a restore.
    pub fn is_internal(&self) -> bool {
        // The names of inventories are not reserved. Their snapshots always expire, and have no lock.
        let is_temporary = self.expires.is_some() && self.locked_until.is_none();
        is_temporary && is_inventory_name(&self.name) || has_form(&self.name, "held-", 16, "-0000000000000000")
    }
}

/// Returns whether `name` has the form of the snapshots that inventories take.
pub fn is_inventory_name(name: &str) -> bool {
    has_form(name, "metadata-inventory-", 20, "") || has_form(name, "inventory-", 12, "")
}

fn has_form(name: &str, start: &str, digit_count: usize, end: &str) -> bool {
    let digits = name.strip_prefix(start).and_then(|rest| rest.strip_suffix(end));
    digits.is_some_and(|digits| digits.len() == digit_count && digits.bytes().all(|it| it.is_ascii_hexdigit()))
}

/// The kind of a snapshot that was taken before a restore or a merge.
pub const UNDO: &str = "undo";

/// One page of a diff, a restore or a merge.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ChangePage {
    /// The changes, in key order. The list may be empty even if more pages follow.
    pub changes: Vec<Change>,
    /// The value to send as `after` for the next page; `None` on the last page.
    pub next: Option<String>,
    /// Whether the whole bucket was restored in one step, which lists no changes.
    pub atomic: bool,
    /// Whether an atomic restore of the whole bucket has disabled the bucket's lifecycle rules.
    pub lifecycle_disabled: bool,
    /// A warning that the restore may be undone, the merge may miss changes, or objects lack the bucket's encryption.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
    /// The name of the snapshot that undoes the restore or merge, including its earlier attempts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub undo: Option<String>,
    /// The value that a client sends as `checked` to continue a restore or a merge.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub checked: Option<String>,
    /// The versions that an atomic restore would remove from a versioned bucket. The first page of a dry run has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub removed_versions: Option<RemovedVersions>,
    /// The number of files that this page copies for tables and views. They are not among the changes.
    #[serde(default, skip_serializing_if = "is_default")]
    pub table_files: u64,
}

impl ChangePage {
    /// Combines this page's warning with that of the earlier pages. Most pages repeat one warning with other examples,
    /// so only the page that ends the step for tables adds to the first warning.
    pub fn warning_after(&self, earlier: Option<String>) -> Option<String> {
        let is_stopped = |change: &Change| self.next.is_none() && change.outcome == Some(Outcome::Skipped);
        let ends_tables = self.changes.iter().any(|change| change.entry.is_some() || is_stopped(change));
        match (earlier, &self.warning) {
            (Some(first), Some(new)) if *new != first && ends_tables => Some(format!("{first}; {new}")),
            (first, new) => first.or_else(|| new.clone()),
        }
    }
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// A number of versions and delete markers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemovedVersions {
    /// The number counted.
    pub count: u64,
    /// Whether the count of versions and delete markers is complete rather than a lower bound.
    pub exact: bool,
}

/// A key that differs between the two sides of a diff, a restore or a merge.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Change {
    /// The kind of difference.
    pub change: ChangeKind,
    /// The object key.
    pub key: String,
    /// The object on the first side of a diff, or in the bucket that is restored or merged into.
    pub before: Option<Side>,
    /// The object on the second side of a diff, or the object that a restore or a merge brings in.
    pub after: Option<Side>,
    /// The action that a restore or a merge takes for this key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outcome: Option<Outcome>,
    /// The table, view or namespace whose record the key is. Only restores and merges report it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub entry: Option<CatalogEntry>,
}

/// A table, a view or a namespace.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CatalogEntry {
    /// `table`, `view` or `namespace`.
    pub kind: String,
    /// All levels of the name.
    pub name: Vec<String>,
}

/// How a key differs between the two sides of a diff, a restore or a merge.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ChangeKind {
    /// Only the second side of the comparison has the key.
    Added,
    /// Both sides of the comparison have the key, with different objects.
    Replaced,
    /// Only the first side of the comparison has the key.
    Deleted,
}

/// An object on one side of a diff, a restore or a merge.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Side {
    /// The size in bytes.
    pub size: u64,
    /// The ETag, without quotes.
    pub etag: String,
    /// The last-modified time.
    pub modified: String,
}

/// The action that a restore or a merge takes for a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Outcome {
    /// The restore or merge applies the change to the key.
    Applied,
    /// Both sides of a merge have changed the key, and the target's object is kept.
    Kept,
    /// Both sides of a merge have changed the key, and the request does not specify which side wins.
    Conflict,
    /// The key was written during the restore or merge, and is left unchanged.
    Skipped,
}

/// One page of the report on encryption key usage.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyUsagePage {
    /// The usage of each encryption key in each bucket. The counts for one key and bucket must be summed over all
    /// pages.
    pub usage: Vec<KeyUsage>,
    /// The value to send as `after` for the next page; `None` on the last page.
    pub next: Option<String>,
}

impl KeyUsagePage {
    /// Requests all pages of the key usage report from `page`, which is given the cursor. Returns the sums, ordered by
    /// key and bucket.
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
    /// The name of the encryption key, or `(master)` for the master key.
    pub key: String,
    /// The name of the bucket or fork, or the full name of the snapshot.
    pub bucket: String,
    /// The kind of bucket that uses the encryption key: `bucket`, `fork` or `snapshot`.
    pub kind: String,
    /// The number of versions and incomplete uploads that need the encryption key.
    pub versions: u64,
    /// The number of versions and incomplete uploads that need the encryption key, but that the server cannot decrypt.
    pub unreadable: u64,
}
