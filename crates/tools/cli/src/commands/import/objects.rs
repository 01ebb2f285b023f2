//! One pass of an import over a source bucket and its target, which copies or compares the versions of each key.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use s3_client::{Histories, History, KeyRange, Object, count};

use super::Import;
use super::plan::Plan;
use super::report::Kind;
use crate::bulk::task_pool::TaskPool;
use crate::commands::tables::CATALOG_PREFIX;
use crate::services::place::Remote;
use crate::terminal::text::format_time;
use crate::{Error, Result};

/// A bucket of the migration source, and the target bucket into which it is imported.
pub(super) struct Pair {
    pub(super) source: Remote,
    pub(super) target: Remote,
    /// Whether the source bucket has versions.
    pub(super) is_versioned: bool,
    /// Whether the source bucket has object lock.
    pub(super) has_lock: bool,
    /// Whether the target bucket exists. A dry run does not create it.
    pub(super) exists: bool,
}

/// How one pass of an import handles the differences between a source bucket and its target.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Pass {
    /// Resolve the differences between source and target, where the import's options allow that.
    Copy,
    /// Report them.
    Compare,
}

/// The version listing of an import's source or target bucket, with one key of lookahead.
struct Side<'a> {
    bucket: &'a Remote,
    listing: Histories,
    next: Option<History>,
}

impl<'a> Side<'a> {
    fn new(bucket: &'a Remote, range: KeyRange) -> Self {
        Self { bucket, listing: Histories::new(&bucket.service, &bucket.bucket, range), next: None }
    }

    async fn advance(&mut self) -> Result<()> {
        self.next = self.listing.next().await.map_err(|error| self.bucket.error()(error))?;
        Ok(())
    }

    /// Returns the versions of `key`, which must not sort after the next listed key.
    async fn take(&mut self, key: &str) -> Result<Vec<Object>> {
        let Some(history) = self.next.take_if(|next| next.key == key) else { return Ok(Vec::new()) };
        self.advance().await.map(|()| history.versions)
    }
}

impl Import {
    pub(super) async fn walk_all(self: &Arc<Self>, pairs: &[Arc<Pair>], pass: Pass) -> Result<()> {
        let tasks = TaskPool::new(&self.shell.env);
        let walking = async {
            for pair in pairs {
                if let Err(error) = self.walk(pair, pass, &tasks).await {
                    self.skip_bucket(&pair.target.bucket, error).await?;
                }
            }
            Ok(())
        };
        let walked = walking.await;
        self.mover.progress.plan_ends();
        tasks.finish().await;
        walked
    }

    async fn walk(self: &Arc<Self>, pair: &Arc<Pair>, pass: Pass, tasks: &TaskPool) -> Result<()> {
        let range = KeyRange { with_versions: pair.is_versioned, ..KeyRange::default() };
        let (mut there, mut here) = (Side::new(&pair.source, range.clone()), Side::new(&pair.target, range));
        there.advance().await?;
        if pair.exists {
            here.advance().await?;
        }
        // Delete nothing if the source is empty, unless that is allowed: a mistyped address or an unmounted disk looks
        // like an empty bucket.
        let is_unverified = there.next.is_none() && self.options.is_exact && !self.options.allows_empty_source;
        let mut spared = 0;
        while let Some(key) = there.next.iter().chain(&here.next).map(|history| &history.key).min().cloned() {
            let (theirs, ours) = (there.take(&key).await?, here.take(&key).await?);
            let plan = Plan::new(&theirs, &ours);
            let has_work = match pass {
                Pass::Copy if is_unverified => {
                    spared += ours.len() as u64;
                    false
                }
                Pass::Copy => plan.can_append() || self.options.is_exact && !plan.is_empty(),
                Pass::Compare => {
                    self.report_differences(&pair.target.shown_key(&key), &plan)?;
                    self.options.verifies || pair.has_lock
                }
            };
            if has_work {
                tasks.begin(self.clone().work_on(pair.clone(), pass, theirs, ours)).await;
            }
        }
        if 0 < spared {
            self.shell.fail(&Error::EmptySource { name: pair.source.shown(), files: spared });
        }
        Ok(())
    }

    async fn work_on(self: Arc<Self>, pair: Arc<Pair>, pass: Pass, theirs: Vec<Object>, ours: Vec<Object>) {
        let mut plan = Plan::new(&theirs, &ours);
        // The server refuses a deletion that would make an older catalog record current.
        if pass == Pass::Copy && ours.last().is_some_and(|newest| newest.key.starts_with(CATALOG_PREFIX)) {
            plan.avoid_uncovering(&ours);
        }
        let done = match pass {
            Pass::Copy => self.copy(&pair, &plan, ours.last()).await,
            Pass::Compare => self.verify(&pair, &plan).await,
        };
        match done {
            Err(error) if pass == Pass::Copy && is_overtaken(&error) => {
                self.report.needs_another_pass.store(true, Relaxed)
            }
            Err(error) => self.shell.fail(&error),
            Ok(()) => {}
        }
    }

    /// Copies and deletes the versions of one key according to `plan`. `newest` is the key's newest version in the
    /// target.
    async fn copy<'a>(&self, pair: &Pair, plan: &Plan<'a>, mut newest: Option<&'a Object>) -> Result<()> {
        plan.missing.iter().for_each(|version| self.mover.progress.plan(version.size));
        for version in plan.missing {
            self.mover.replicate([&pair.source, &pair.target], version, newest).await?;
            self.mover.progress.end_file();
            self.report.copied.fetch_add(1, Relaxed);
            newest = Some(version);
        }
        // Deletions come last, so that a failed copy deletes nothing. Without versioning, the copy has already replaced
        // the extra object.
        let deletes = self.options.is_exact && (pair.is_versioned || plan.missing.is_empty());
        if deletes && plan.has_misplaced_version() {
            // After the deletion, the ID selects the new copy. A retry after a lost response deletes that one too.
            self.report.needs_another_pass.store(true, Relaxed);
        }
        for extra in if deletes { &plan.extra[..] } else { &[] } {
            let (target, etag) = (pair.target.at_version(extra), (!extra.is_marker()).then_some(extra.etag.as_str()));
            target.service.delete_same(target.name(), etag).await.map_err(target.error())?;
            self.report.deleted.fetch_add(1, Relaxed);
        }
        Ok(())
    }

    fn report_differences(&self, subject: &str, plan: &Plan<'_>) -> Result<()> {
        self.report.same.fetch_add(plan.same.len() as u64, Relaxed);
        self.report.changed_ids.fetch_add(plan.changed_id_count(), Relaxed);
        for (kind, versions) in [(Kind::Missing, &plan.missing.iter().collect()), (Kind::Extra, &plan.extra)] {
            let Some(newest) = Vec::as_slice(versions).last() else { continue };
            let text = format!(
                "{}, the newest from {}",
                count(versions.len() as u64, "version"),
                format_time(newest.modified)
            );
            self.report.row(kind, subject, &text)?;
        }
        Ok(())
    }
}

/// Returns whether the key was modified in either store after it was listed.
fn is_overtaken(error: &Error) -> bool {
    match error {
        Error::Service { source, .. } => source.has_code(&["PreconditionFailed", "NoSuchKey", "NoSuchVersion"]),
        error => matches!(error, Error::Changed { .. }),
    }
}
