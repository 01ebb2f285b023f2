//! The owner index: the bucket names and the snapshot counts of each owner, and the limits on snapshots.
//!
//! The limit is a dynamic threshold: an owner may have [`SHARE_FACTOR`] times as many snapshots as the cluster has
//! left. Each owner thus leaves some to the others (decision 0063).

use std::collections::BTreeMap;

use super::draft::{Decision, Draft};
use super::snapshot::own_name;
use crate::command::{SNAPSHOT_CLUSTER_MAX, SNAPSHOT_COUNT_MAX, SNAPSHOT_TOTAL_MAX, TakeSnapshot};
use crate::error::Result;
use crate::outcome::Refusal;
use crate::record::{BucketNameRecord, SnapshotCounts, SnapshotKind, UnknownFields};
use crate::view::{BucketId, TreeId};
use crate::{keys, level, query};

/// The factor with which a single owner reaches exactly [`SNAPSHOT_TOTAL_MAX`].
const SHARE_FACTOR: u64 = SNAPSHOT_TOTAL_MAX / (SNAPSHOT_CLUSTER_MAX - SNAPSHOT_TOTAL_MAX);

/// The purpose of a snapshot, which decides its limits. It never changes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    Ordinary,
    Undo,
    /// A backup or a replication has pinned the snapshot.
    Pin,
}

impl Purpose {
    /// Recognizes a pinned snapshot by its name, which users cannot give to another snapshot.
    pub(super) fn of(kind: SnapshotKind, name: &str) -> Self {
        let is_number = |digits: &str| digits.len() == 16 && digits.bytes().all(|digit| digit.is_ascii_hexdigit());
        match name.strip_prefix("held-").and_then(|rest| rest.split_once('-')) {
            _ if kind == SnapshotKind::Undo => Self::Undo,
            Some((holder, tag)) if is_number(holder) && is_number(tag) => Self::Pin,
            _ => Self::Ordinary,
        }
    }

    /// Returns the number of snapshots beyond each limit, so that a full bucket can still be restored and backed up.
    fn margin(self) -> u64 {
        match self {
            Self::Ordinary => 0,
            Self::Undo => 100,
            Self::Pin => 200,
        }
    }

    fn count_in(self, counts: &mut SnapshotCounts) -> &mut u64 {
        if self == Self::Ordinary { &mut counts.ordinary } else { &mut counts.reserved }
    }
}

/// Lists a bucket under its name, both among all buckets and among those of `owner`.
pub(super) fn enter_name(draft: &mut Draft<'_>, owner: &str, name: &str, id: BucketId) {
    let record = BucketNameRecord { id, unknown: UnknownFields::default() };
    draft.put(TreeId::Catalog, keys::bucket_name(name), &record);
    if is_indexed(draft) {
        draft.put(TreeId::Catalog, keys::owned_name(owner, name), &record);
    }
}

/// Reverses [`enter_name`].
pub(super) fn leave_name(draft: &mut Draft<'_>, owner: &str, name: &str) {
    draft.remove(TreeId::Catalog, keys::bucket_name(name));
    if is_indexed(draft) {
        draft.remove(TreeId::Catalog, keys::owned_name(owner, name));
    }
}

/// Counts a new snapshot, or refuses it if its bucket or its owner has too many.
pub(super) fn enter_snapshot(draft: &mut Draft<'_>, owner: &str, command: &TakeSnapshot) -> Decision<()> {
    let purpose = match Purpose::of(command.kind, &command.name) {
        Purpose::Pin if !is_indexed(draft) => Purpose::Ordinary,
        purpose => purpose,
    };
    let has_room = if is_indexed(draft) {
        let [own, all] = count_keys(owner).map(|key| read_counts(draft, &key));
        let free = (SNAPSHOT_CLUSTER_MAX + purpose.margin()).saturating_sub(*purpose.count_in(&mut all?));
        *purpose.count_in(&mut own?) < SHARE_FACTOR * free
    } else {
        draft.state.snapshots < SNAPSHOT_TOTAL_MAX + purpose.margin()
    };
    let in_bucket = draft.count(&keys::snapshots_of(command.bucket), u64::MAX)?;
    if !has_room || SNAPSHOT_COUNT_MAX + purpose.margin() <= in_bucket {
        return Err(Refusal::TooManySnapshots.into());
    }
    Ok(add_snapshots(draft, owner, purpose, 1)?)
}

/// Reverses [`enter_snapshot`].
pub(super) fn leave_snapshot(draft: &mut Draft<'_>, owner: &str, purpose: Purpose) -> Result<()> {
    add_snapshots(draft, owner, purpose, -1)
}

/// Builds the index when its feature level is reached. The work depends on the number of buckets, not of objects.
pub(super) fn build(draft: &mut Draft<'_>) -> Result<()> {
    let mut counts: BTreeMap<Vec<u8>, SnapshotCounts> = BTreeMap::new();
    for query::Bucket { id, record } in query::list_buckets_and_deleted(draft.view(), "", usize::MAX)?.buckets {
        let name = BucketNameRecord { id, unknown: UnknownFields::default() };
        draft.put(TreeId::Catalog, keys::owned_name(&record.owner, &record.name), &name);
        for snapshot in query::snapshots_by_age(draft.view(), id)? {
            let purpose = Purpose::of(snapshot.record.kind, own_name(&snapshot.bucket.record)?);
            for key in count_keys(&record.owner) {
                *purpose.count_in(counts.entry(key).or_default()) += 1;
            }
        }
    }
    for (key, counts) in counts {
        draft.put(TreeId::Catalog, key, &counts);
    }
    Ok(())
}

/// Changes the counts. A command may do so only once, because its reads do not see its edits.
fn add_snapshots(draft: &mut Draft<'_>, owner: &str, purpose: Purpose, change: i64) -> Result<()> {
    if !is_indexed(draft) {
        return Ok(());
    }
    for key in count_keys(owner) {
        let mut counts = read_counts(draft, &key)?;
        let count = purpose.count_in(&mut counts);
        debug_assert!(count.checked_add_signed(change).is_some(), "the owner index counts every snapshot");
        *count = count.saturating_add_signed(change);
        if counts == SnapshotCounts::default() {
            draft.remove(TreeId::Catalog, key);
        } else {
            draft.put(TreeId::Catalog, key, &counts);
        }
    }
    Ok(())
}

fn count_keys(owner: &str) -> [Vec<u8>; 2] {
    [keys::snapshot_counts_of(owner), keys::snapshot_counts()]
}

fn read_counts(draft: &Draft<'_>, key: &[u8]) -> Result<SnapshotCounts> {
    Ok(draft.read(TreeId::Catalog, key)?.unwrap_or_default())
}

fn is_indexed(draft: &Draft<'_>) -> bool {
    level::OWNER_INDEX <= draft.state.level
}
