//! The part of a restore or a merge of tables that needs no record's content: files and merge bases (decision 0069).

use std::collections::{BTreeMap, BTreeSet};

use meta::{Refusal, View, query, warehouse};

use super::ancestry::Ancestry;
use super::keys::{NO_BASE, merged_fork};
use super::range::KeyRange;
use super::{Attempt, ChangedKey, KeyOutcome, KeySelection, Plan};
use crate::bucket::{Bucket, BucketId};
use crate::error::{Error, Result};
use crate::warehouse::Warehouses;

/// The number of keys that one query compares.
const PAGE_SIZE: usize = 1000;

/// The merge bases of a catalog's records.
pub struct RecordBases {
    fork: BucketId,
    ancestry: Ancestry,
    /// The snapshots that are the base of any record.
    pub snapshots: BTreeMap<BucketId, Bucket>,
}

impl RecordBases {
    /// Returns the bases of the record `key`.
    pub fn of(&self, key: &str) -> &[BucketId] {
        self.ancestry.at(key).map_or(&[], |ancestors| &ancestors.snapshots)
    }

    /// Returns whether a base of `key` is lost, so that the target may have changed it.
    pub fn is_lost(&self, key: &str) -> bool {
        self.ancestry.at(key).is_none_or(|ancestors| ancestors.is_incomplete)
    }
}

/// The records that a restore or a merge has resolved.
#[derive(Default)]
pub struct SettledRecords {
    /// Key prefixes of the records.
    pub prefixes: BTreeSet<String>,
    /// Whether no other keys follow.
    pub is_last: bool,
}

/// The undo snapshots of a restore or a merge.
pub struct UndoSnapshots {
    /// The state before the present attempt.
    pub own: Bucket,
    /// The snapshots that earlier requests of any attempt have taken. `--undo` returns to the first one.
    pub earlier: Vec<Bucket>,
}

/// One page of the keys whose content, tags or encryption differ in the locations of a source.
pub struct FilePage {
    /// Each change from the target to the source, with the folder of its location.
    pub files: Vec<(String, ChangedKey)>,
    /// The key after which the next page starts; `None` at the end.
    pub next: Option<String>,
}

impl Warehouses<'_> {
    /// Finds the bases for merging the catalog of a fork, or of a snapshot of one, into `bucket`.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`; `InvalidRequest` unless `from` is a related fork with a merge base.
    pub async fn record_bases(self, bucket: &Bucket, from: &Bucket) -> Result<RecordBases> {
        let (fork, source, target) = (merged_fork(bucket, from)?, from.id, bucket.id);
        let found_at = bucket.found_at.max(from.found_at);
        let find = move |view: &dyn View| {
            let range = KeyRange::below(warehouse::PREFIX);
            let Some(ancestry) = Ancestry::find(view, [fork, source, target], &range)? else { return Ok(None) };
            let mut snapshots = BTreeMap::new();
            for &id in ancestry.all().flat_map(|ancestors| &ancestors.snapshots) {
                let Some(record) = query::bucket_by_id(view, id)? else { return Ok(None) };
                snapshots.insert(id, Bucket::of(query::Bucket { id, record }, found_at));
            }
            Ok(Some(RecordBases { fork, ancestry, snapshots }))
        };
        self.store.snapshots().query_relatives([bucket, from], find).await?.ok_or(Error::InvalidRequest(NO_BASE))
    }

    /// Refuses a bucket whose records cannot be changed, because it is bound, paired or shadowing.
    ///
    /// # Errors
    ///
    /// `InvalidBucketState`.
    pub async fn check_changeable(self, bucket: &Bucket) -> Result<()> {
        let id = bucket.id;
        match self.store.metadata().query(move |view| query::bucket_by_id(view, id)).await? {
            Some(record) if record.binding.is_some() => {
                Err(if record.site.is_some() { Refusal::HasCatalog } else { Refusal::Bound }.into())
            }
            _ if bucket.shadow.is_some() => Err(Error::InvalidBucketState("Tables cannot change during a migration")),
            _ => Ok(()),
        }
    }

    /// Compares the locations that the tables and views of `from` have below `prefix`.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`; `InvalidRequest` unless the buckets are relatives.
    pub async fn diff_files(self, sides: [&Bucket; 2], prefix: &str, after: Option<String>) -> Result<FilePage> {
        let ([target, source], prefix) = (sides.map(|side| side.id), prefix.to_owned());
        let compare = move |view: &dyn View| {
            let selection = KeySelection::Page { prefix: prefix.clone(), after, limit: PAGE_SIZE };
            let (page, mut files) = (query::changed_keys(view, [target, source], &selection)?, Vec::new());
            for change in page.changes {
                if let Some(folder) = warehouse::claimed_folder(view, source, &change.key)?
                    && folder.starts_with(&prefix)
                    && !warehouse::is_purging(view, source, folder)?
                    && affects_readers(view, [target, source], &change)?
                {
                    files.push((folder.to_owned(), change));
                }
            }
            Ok(FilePage { files, next: page.next })
        };
        self.store.snapshots().query_relatives(sides, compare).await
    }

    /// Plans the changes `keys` from `bucket` to `from`. The plan moves no merge base, and is not a last page.
    ///
    /// # Errors
    ///
    /// As [`Warehouses::diff_files`].
    pub async fn plan_copies(self, bucket: &Bucket, from: &Bucket, keys: Vec<ChangedKey>) -> Result<Plan> {
        let (source, target) = (from.id, bucket.clone());
        let page = (keys.into_iter().map(|key| (key, KeyOutcome::Copied)).collect(), Some(String::new()));
        self.store.snapshots().query_relatives([bucket, from], move |view| Plan::new(view, source, &target, page)).await
    }

    /// Enters `attempt` into the journal, and returns its undo snapshots. The first call takes its own.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`, `TooManySnapshots`.
    pub async fn undo_snapshots(self, bucket: &Bucket, attempt: &Attempt) -> Result<UndoSnapshots> {
        let snapshots = self.store.snapshots();
        let state = snapshots.enter(bucket.id, attempt).await?;
        let own = snapshots.take_undo(bucket.id, attempt).await?;
        let earlier = state.journal.run(attempt).into_iter().flat_map(|run| run.undo_snapshots(&state.snapshots));
        Ok(UndoSnapshots { own, earlier: earlier.map(|snapshot| snapshot.bucket.clone()).collect() })
    }

    /// Moves the merge bases of records after a restore, or after a merge with `bases`. Returns the name of the
    /// snapshot that undoes the operation, if there is one.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`, `TooManySnapshots`.
    pub async fn settle(
        self,
        [bucket, from]: [&Bucket; 2],
        bases: Option<&RecordBases>,
        settled: &SettledRecords,
        attempt: &Attempt,
    ) -> Result<Option<String>> {
        let mut plan = self.plan_copies(bucket, from, Vec::new()).await?;
        plan.ranges = settled.prefixes.iter().map(|prefix| KeyRange::below(prefix)).collect();
        plan.ranges.dedup_by(|later, earlier| earlier.covers(later));
        plan.next = (!settled.is_last).then(String::new);
        if let Some(bases) = bases {
            (plan.fork, plan.merged) = (Some(bases.fork), bases.ancestry.source.clone());
        }
        self.store.snapshots().apply(&mut plan, attempt).await
    }
}

/// Returns whether a file differs in its content, or in the tags or the encryption that decide who can read it.
fn affects_readers(view: &dyn View, [target, source]: [BucketId; 2], change: &ChangedKey) -> meta::Result<bool> {
    let state = |side| {
        let object = query::object_without_body(view, side, &change.key)?;
        meta::Result::Ok(object.map(|it| (it.etag, it.size, it.tags, it.encryption)))
    };
    Ok(change.before.is_none() || change.after.is_none() || state(target)? != state(source)?)
}
