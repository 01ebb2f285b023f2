//! Comparing, restoring and merging key by key: a page of differences is planned in one state of the metadata, and
//! each key is then copied by a command of its own, unless it has changed since.

use futures_util::future::try_join_all;
use meta::command::{Cause, CopyKey, FORK_BASE};
use meta::{Command, Refusal, View, query};

use super::{ChangePage, ChangedKey, KeySelection, ObjectBase, Past, SnapshotKind};
use crate::bucket::{Bucket, BucketId};
use crate::error::{Error, ProposeError, Result};

/// Keys that are copied at once. They share a batch of the log.
const BATCH_SIZE: usize = 128;

/// What a merge does with a key that both sides have changed, differently.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Conflicts {
    /// It stays as it is in the target, and is reported as a conflict.
    Report,
    /// It becomes what it is in the source.
    Source,
    /// It stays as it is in the target.
    Target,
    /// The object that was modified last stays. An object wins over a deletion, which has no time.
    Newest,
}

/// What becomes of a key that differs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// It becomes what it is in the source.
    Copied,
    /// A conflict was decided for the target.
    Kept,
    /// A conflict was not decided.
    Conflict,
    /// It was written after the plan was made, and is left alone.
    Skipped,
}

/// One page of a restore or a merge.
#[derive(Clone, Debug)]
pub struct Plan {
    source: BucketId,
    target: BucketId,
    cause: Option<Cause>,
    /// The keys that differ, from the target to the source.
    pub keys: Vec<(ChangedKey, Fate)>,
    /// The key after which to go on; `None` at the end.
    pub next: Option<String>,
}

impl Past<'_> {
    /// The selected keys that differ between two relatives.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`, `InvalidRequest` unless they are relatives.
    pub async fn diff(self, before: &Bucket, after: &Bucket, selection: KeySelection) -> Result<ChangePage> {
        let sides = [before.id, after.id];
        self.ask_of([before, after], move |view| query::changed_keys(view, sides, &selection)).await
    }

    /// What it takes to make the selected keys of `bucket` what they are in `from`.
    ///
    /// # Errors
    ///
    /// As [`Past::diff`].
    pub async fn plan_restore(self, bucket: &Bucket, from: &Bucket, selection: KeySelection) -> Result<Plan> {
        let ChangePage { changes, next } = self.diff(bucket, from, selection).await?;
        let keys = changes.into_iter().map(|change| (change, Fate::Copied)).collect();
        Ok(Plan { source: from.id, target: bucket.id, cause: bucket.cause().cloned(), keys, next })
    }

    /// What it takes to give `bucket` what has changed in a fork, or a snapshot of one, since the fork was made.
    ///
    /// # Errors
    ///
    /// As [`Past::diff`]; `InvalidRequest` unless the fork has the snapshot that it began with.
    pub async fn plan_merge(
        self,
        bucket: &Bucket,
        from: &Bucket,
        selection: KeySelection,
        conflicts: Conflicts,
    ) -> Result<Plan> {
        const NO_BASE: &str = "Only a fork can be merged, and only while it has its snapshot 'forked'";
        let (source, target, fork) = (from.id, bucket.id, from.snapshot_of.unwrap_or(from.id));
        let cause = bucket.cause().cloned();
        let plan = self.ask_of([bucket, from], move |view| {
            let base = query::snapshot_by_name(view, fork, FORK_BASE)?.map(|base| base.record);
            let Some(base) = base.filter(|base| base.kind == SnapshotKind::ForkBase) else { return Ok(None) };
            let ChangePage { changes, next } = query::changed_keys(view, [base.id, source], &selection)?;
            let mut keys = Vec::new();
            for ChangedKey { key, .. } in changes {
                let is_untouched = query::is_same_key(view, [base.id, target], &key)?;
                for change in query::changed_keys(view, [target, source], &KeySelection::Key(key))?.changes {
                    let fate = if is_untouched { Fate::Copied } else { conflicts.decide(&change) };
                    keys.push((change, fate));
                }
            }
            Ok(Some(Plan { source, target, cause, keys, next }))
        });
        plan.await?.ok_or(Error::InvalidRequest(NO_BASE))
    }

    /// Copies the keys that a plan says to, and notes in it those that were skipped. After an error some may be copied.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`, `QuotaExceeded`, `DiskFull`.
    pub async fn carry_out(self, plan: &mut Plan) -> Result<()> {
        for batch in plan.keys.chunks_mut(BATCH_SIZE) {
            let mut copies = Vec::new();
            for (change, fate) in batch {
                if *fate == Fate::Copied {
                    copies.push(self.copy_key([plan.source, plan.target], plan.cause.as_ref(), change.clone(), fate));
                }
            }
            try_join_all(copies).await?;
        }
        Ok(())
    }

    async fn copy_key(
        self,
        [from, bucket]: [BucketId; 2],
        cause: Option<&Cause>,
        change: ChangedKey,
        fate: &mut Fate,
    ) -> Result<()> {
        let ChangedKey { key, before: target, after: source } = change;
        let command = CopyKey { from, bucket, key, source, target, write_id: self.metadata.new_write_id() };
        let command = Command::CopyKey(Box::new(command)).caused_by(cause);
        match self.metadata.propose(command).await {
            Err(ProposeError::Refused(Refusal::BaseChanged { .. })) => *fate = Fate::Skipped,
            copied => drop(copied?),
        }
        Ok(())
    }

    /// Asks a state that has both relatives: one that is gone would look as if all its keys were deleted.
    async fn ask_of<T: Send + 'static>(
        self,
        [first, second]: [&Bucket; 2],
        question: impl FnOnce(&dyn View) -> meta::Result<T> + Send + 'static,
    ) -> Result<T> {
        if first.origin != second.origin {
            return Err(Refusal::Unrelated.into());
        }
        let reading = self.metadata.read_since(first.found_at.max(second.found_at)).await?;
        let (first, second) = (first.id, second.id);
        let answer = self.metadata.ask(reading, move |view| {
            let are_there = query::bucket_by_id(view, first)?.is_some() && query::bucket_by_id(view, second)?.is_some();
            are_there.then(|| question(view)).transpose()
        });
        answer.await?.ok_or(Error::NoSuchBucket)
    }
}

impl Conflicts {
    fn decide(self, change: &ChangedKey) -> Fate {
        let modified = |side: &Option<ObjectBase>| side.as_ref().map(|object| object.modified);
        match self {
            Self::Report => Fate::Conflict,
            Self::Source => Fate::Copied,
            Self::Newest if modified(&change.before) < modified(&change.after) => Fate::Copied,
            Self::Target | Self::Newest => Fate::Kept,
        }
    }
}
