//! [`Transfer`]: restores or merges tables, views and namespaces from a related bucket (decision 0069).
//!
//! `state` reads what a bucket has at a location, and `decision` chooses the side that wins. `records` plans the one
//! command that sets all records. `files` finds the files that must be copied before that command, and `markers`
//! guards those that no table claims.

mod decision;
mod files;
mod markers;
mod records;
mod state;

use std::collections::{BTreeMap, BTreeSet};

use encryption::Protection;
use futures_util::future::BoxFuture;
use iam::Action;
use iceberg::Identifier;
use s3_wire::snapshots::CatalogEntry;
use store::bucket::Bucket;
use store::change::Change;
use store::snapshot::{ChangedKey, Conflicts, KeyOutcome, RecordBases};

use self::decision::Decision;
use self::state::{Sides, Version};
use crate::attempt::Attempt;
use crate::caller::Resource;
use crate::catalog::{ATTEMPTS_MAX, Catalog, LOCK_TIMEOUT, contended};
use crate::error::{Error, Result};
use crate::purge;

/// One request of a restore or a merge.
pub struct Transfer<'a> {
    /// The bucket that changes.
    pub target: &'a Bucket,
    /// The snapshot that is restored or merged. A dry run may read a fork itself.
    pub source: &'a Bucket,
    /// The merge bases and the conflict policy. `None` for a restore.
    pub merge: Option<(&'a RecordBases, Conflicts)>,
    /// The selected tables and views.
    pub scope: Scope<'a>,
    /// The target's default encryption, which applies to the records.
    pub protection: Option<Protection>,
    /// The key after which the comparison of files continues.
    pub after: Option<&'a str>,
    /// The maximum number of files to copy. It must be positive.
    pub files_max: usize,
}

/// The tables and views that a [`Transfer`] selects.
#[derive(Clone, Copy)]
pub enum Scope<'a> {
    /// Those whose location starts with this key prefix. The empty prefix also selects all namespaces.
    Prefix(&'a str),
    /// The one with this name, which the source must have.
    Existing(&'a [String]),
    /// The one with this name. It is dropped if the source, an undo snapshot, lacks it.
    Any(&'a [String]),
}

/// The effects of one attempt of a [`Transfer`], and the permissions that they need.
#[derive(Default)]
pub struct TransferPlan {
    /// The differing tables, views and namespaces, by the keys of their records.
    pub entries: BTreeMap<String, (CatalogEntry, KeyOutcome)>,
    /// The files to copy.
    pub files: Vec<ChangedKey>,
    /// The key after which more files must be copied.
    pub next: Option<String>,
    /// The key prefixes of the records whose merge bases move after the commit.
    pub settled: BTreeSet<String>,
    /// The actions that a client would need for the same changes.
    pub actions: Vec<(Action, Resource)>,
    /// The folders that the caller must be able to read, write and delete through S3.
    pub folders: Vec<String>,
    /// The folders whose files are deleted after the commit.
    pub purged: Vec<String>,
    /// Whether the target gets a catalog.
    pub creates_catalog: bool,
    /// Consequences that the user may not expect.
    pub warnings: Vec<String>,
    /// The states that the commit replaces, by folder.
    replaced: BTreeMap<String, Version>,
    /// The folders of the tables that must be [suspended](Catalog::suspend) before `files` are copied.
    pub suspended: BTreeSet<String>,
    /// Whether the commit brings back or replaces a suspended table.
    pub ends_suspension: bool,
    /// The folders whose keys are ordinary after the commit. The empty prefix stands for the catalog.
    released: BTreeSet<String>,
    /// The target with the epoch of this attempt, and its change. Only a plan that has compared all files has them.
    command: Option<(Bucket, Change)>,
    keys: Vec<String>,
}

impl TransferPlan {
    /// Returns whether any entry has this outcome.
    pub fn has(&self, wanted: KeyOutcome) -> bool {
        self.entries.values().any(|(_, outcome)| *outcome == wanted)
    }

    /// Returns the keys of the records that the commit writes or deletes.
    pub fn record_keys(&self) -> &[String] {
        &self.keys
    }
}

impl Catalog {
    /// Plans one attempt, and changes nothing. Returns `None` if a concurrent change has invalidated it.
    ///
    /// # Errors
    ///
    /// `Invalid` if the tables cannot be transferred; `NoSuchEntry`, `NoSuchWarehouse`, `Unavailable`.
    pub fn plan_transfer<'a>(&'a self, transfer: &'a Transfer<'a>) -> BoxFuture<'a, Result<Option<TransferPlan>>> {
        Box::pin(async move {
            let memory = self.memory();
            let mut sides = Sides::open(self, &memory, transfer).await?;
            match plan(&mut sides, transfer).await {
                Err(Error::Invalid(_)) if !sides.are_current().await? => Ok(None),
                planned => planned.map(Some),
            }
        })
    }

    /// Makes this node's changes of the tables that `plan` replaces wait until the result is dropped. After a
    /// timeout, nothing waits.
    pub async fn pause_changes(&self, bucket: &Bucket, plan: &TransferPlan) -> impl Send + use<> {
        let names: BTreeSet<&Identifier> = plan.replaced.values().map(|version| &version.identifier).collect();
        env::timeout(&*self.env.clock, LOCK_TIMEOUT, self.locks.lock(bucket.id, names)).await
    }

    /// Returns whether the snapshot `undo` has each state that `plan` replaces.
    ///
    /// # Errors
    ///
    /// Fails if a record cannot be read.
    pub async fn can_undo(&self, plan: &TransferPlan, undo: &Bucket) -> Result<bool> {
        let memory = self.memory();
        let mut side = state::open(self, &memory, undo.clone()).await?;
        for (folder, version) in &plan.replaced {
            if state::at(&mut side, folder).await?.version().as_ref() != Some(version) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Deletes the records of the tables whose files `plan` overwrites, so that no reader sees rows of two states.
    /// Their claims stay. Plan the transfer again afterwards, which also shows whether another change came first.
    ///
    /// # Errors
    ///
    /// Any [`Error`].
    pub async fn suspend(&self, bucket: &Bucket, plan: &TransferPlan) -> Result<()> {
        let memory = self.memory();
        let mut target = state::open(self, &memory, self.refresh(bucket).await?).await?;
        for folder in &plan.suspended {
            let state = state::at(&mut target, folder).await?;
            let is_saved = state.version().as_ref() == plan.replaced.get(folder);
            target.change.deletes.extend(state.table().filter(|_| is_saved).map(|table| table.key.clone()));
        }
        target.change.ignores_quota = true;
        target.commit().await.map(drop)
    }

    /// Returns the folders whose keys would be ordinary after `transfer`. The empty prefix stands for the catalog.
    ///
    /// # Errors
    ///
    /// As [`Catalog::plan_transfer`].
    pub fn released_folders<'a>(&'a self, transfer: &'a Transfer<'a>) -> BoxFuture<'a, Result<BTreeSet<String>>> {
        Box::pin(async move {
            for _ in 0..ATTEMPTS_MAX {
                let memory = self.memory();
                let mut sides = Sides::open(self, &memory, transfer).await?;
                match plan_records(&mut sides, transfer).await {
                    Err(Error::Invalid(_)) if !sides.are_current().await? => {}
                    planned => return planned.map(|(plan, _)| plan.released),
                }
            }
            Err(contended())
        })
    }

    /// Returns the key prefix of the location of a table or a view, if `bucket` has one with this name.
    ///
    /// # Errors
    ///
    /// Fails if the name is invalid or a record cannot be read.
    pub async fn locate(&self, bucket: &Bucket, name: Vec<String>) -> Result<Option<String>> {
        let memory = self.memory();
        let mut side = state::open(self, &memory, bucket.clone()).await?;
        state::locate(&mut side, &decision::identifier(name)).await
    }

    /// Sets all records of a plan whose files the caller has copied. Returns `false`, without an effect, if another
    /// change came first or if the plan has not compared all files.
    ///
    /// # Errors
    ///
    /// Any [`Error`]. Only after `OutcomeUnknown` may the records have changed.
    pub async fn commit_transfer(&self, plan: &mut TransferPlan) -> Result<bool> {
        let Some((bucket, change)) = plan.command.take() else { return Ok(false) };
        let (memory, drops) = (self.memory(), !change.deletes.is_empty());
        let mut attempt = Attempt::new(self, &memory, bucket.clone());
        attempt.change = change;
        if !attempt.commit().await? {
            return Ok(false);
        }
        if !plan.purged.is_empty() {
            purge::enqueue(self, &bucket);
        } else if drops {
            purge::remove_empty_catalog(self, &bucket).await;
        }
        Ok(true)
    }
}

async fn plan_records(sides: &mut Sides<'_>, transfer: &Transfer<'_>) -> Result<(TransferPlan, Decision)> {
    let mut plan = TransferPlan::default();
    let decision = Decision::make(sides, transfer, &mut plan).await?;
    if !plan.has(KeyOutcome::Conflict) {
        records::plan(sides, transfer, &decision, &mut plan).await?;
    }
    Ok((plan, decision))
}

async fn plan(sides: &mut Sides<'_>, transfer: &Transfer<'_>) -> Result<TransferPlan> {
    let (mut plan, decision) = plan_records(sides, transfer).await?;
    if plan.has(KeyOutcome::Conflict) {
        return Ok(plan);
    }
    // The files are compared after all records were read, so a later deletion fails a condition (rule 6).
    files::find(sides, transfer, &decision, &mut plan).await?;
    if plan.next.is_none() || !plan.suspended.is_empty() {
        files::verify(sides, &decision, &plan.suspended).await?;
    }
    if plan.next.is_none() {
        files::warn_of_omissions(sides, transfer, &mut plan).await?;
        plan.warnings.extend(records::find_shared_arn(sides, &decision).await?);
        let target = &mut sides.target;
        plan.command = transfer.after.is_none().then(|| (target.bucket.clone(), std::mem::take(&mut target.change)));
    }
    Ok(plan)
}
