//! The merge bases that outlive their fork, because two other buckets are merged through them (decision 0019).
//!
//! The deletion of a fork keeps these snapshots, which then expire like all snapshots of a deleted bucket. The snapshot
//! scheduler postpones that expiry for as long as a merge of two existing buckets would use the snapshot.

use std::collections::BTreeSet;

use meta::{View, query};

use super::ancestry::{Ancestry, forked};
use super::journal::Journal;
use super::range::KeyRange;
use super::{SnapshotKind, Snapshots, TakeSnapshot};
use crate::bucket::{Bucket, BucketId};
use crate::error::{Error, Result};

/// The time by which the expiry of a shared base is postponed: one week.
pub(crate) const RENEWAL_MILLIS: u64 = 7 * 24 * 3_600_000;
/// Maximum number of pairs of buckets whose bases are computed. Beyond it, all bases of the fork count as shared.
const PAIR_COUNT_MAX: usize = 1024;
/// The snapshot that accompanies `forked` during the deletion of a fork. The state machine deletes a lone `forked`.
const COMPANION: &str = "before-deletion";

impl Snapshots<'_> {
    /// Runs the `deletion` of `bucket`, and then removes the merge bases and the journal that nothing needs any more.
    ///
    /// # Errors
    ///
    /// Those of `deletion`; `TooManySnapshots` if a shared base cannot be kept; `ConcurrentChange` if the bucket's
    /// policy or tags change meanwhile.
    pub async fn with_cleanup<F>(self, bucket: &Bucket, deletion: impl FnOnce(Bucket) -> F) -> Result<()>
    where
        F: Future<Output = Result<()>>,
    {
        if bucket.snapshot_of.is_some() {
            return deletion(bucket.clone()).await;
        }
        let guarded = self.save_denials(bucket).await?;
        let (id, origin) = (bucket.id, bucket.origin);
        let mut shared = BTreeSet::new();
        if id != origin {
            shared = self.metadata.query(move |view| shared_bases(view, origin, id)).await?;
        }
        let needs_companion = !shared.is_empty() && self.list(bucket).await?.len() == 1;
        if needs_companion {
            let plain = TakeSnapshot::manual(id, COMPANION.to_owned());
            match self.take(TakeSnapshot { kind: SnapshotKind::ForkBase, ..plain }).await {
                Ok(()) | Err(Error::BucketExists) => {}
                Err(error) => return Err(error),
            }
        }
        let deleted = deletion(guarded).await;
        if deleted.is_ok() {
            self.forget(bucket, &shared).await;
        } else if needs_companion && let Some(companion) = self.lookup(id, COMPANION).await? {
            self.drop_unless_locked(companion.bucket.id).await?;
        }
        deleted
    }
}

/// Returns the base snapshots of `fork` that a merge between two other existing buckets would use.
pub(crate) fn shared_bases(view: &dyn View, origin: BucketId, fork: BucketId) -> meta::Result<BTreeSet<BucketId>> {
    let bases = query::snapshots_by_age(view, fork)?.into_iter().map(|snapshot| snapshot.record);
    let bases = BTreeSet::from_iter(bases.filter(|it| it.kind == SnapshotKind::ForkBase).map(|it| it.id));
    // `forked` is a state of the parent, so any bucket may contain it. Only heirs contain the other bases.
    let inherited = [forked(view, fork)?, Journal::read(view, fork)?.0.fork_point(fork)];
    let (mut relatives, mut heirs) = (Vec::new(), Vec::new());
    for id in query::forks(view, origin)?.into_iter().chain([origin]).filter(|id| *id != fork) {
        if query::bucket_by_id(view, id)?.is_some_and(|record| !record.is_deleted()) {
            let (journal, _) = Journal::read(view, id)?;
            relatives.push(id);
            if journal.forks.contains_key(&fork) {
                heirs.push((id, inherited.into_iter().flatten().any(|base| journal.uses(base))));
            }
        }
    }
    let mut pairs = BTreeSet::new();
    for &(heir, has_inherited) in &heirs {
        let partners = if has_inherited { relatives.clone() } else { heirs.iter().map(|(id, _)| *id).collect() };
        pairs.extend(partners.into_iter().filter(|id| *id != heir).map(|id| [heir.max(id), heir.min(id)]));
        if PAIR_COUNT_MAX < pairs.len() {
            return Ok(bases);
        }
    }
    let mut shared = BTreeSet::new();
    for [source, target] in pairs {
        if let Some(ancestry) = Ancestry::find(view, [source, source, target], &KeyRange::default())? {
            shared.extend(ancestry.all().flat_map(|ancestors| ancestors.snapshots.iter().copied()));
        }
    }
    Ok(&shared & &bases)
}
