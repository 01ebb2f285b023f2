//! One pass of an import over a source bucket and its target, which copies or compares the versions of each key.
//!
//! No record says that a version was omitted. Each pass that finds it missing tests it again, so a resumed import
//! reaches the same result as an uninterrupted one.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use futures_util::StreamExt;
use futures_util::future::select;
use s3_client::{Histories, KeyRange, Object, count};
use s3_wire::table_files::CATALOG_PREFIX;
use tokio::sync::{Mutex, watch};

use super::omissions::Omissions;
use super::plan::{Matcher, Plan};
use super::report::Kind;
use super::source::{SourceKey, SourceKeys};
use super::switch::Knowledge;
use super::{Import, StaleTarget};
use crate::bulk::task_pool::TaskPool;
use crate::services::place::Remote;
use crate::terminal::text::format_time;
use crate::{Error, Result};

/// A bucket of the migration source, and the target bucket into which it is imported.
pub(super) struct Pair {
    pub(super) target: Remote,
    /// Whether the source bucket has versions.
    pub(super) is_versioned: bool,
    /// Whether the source bucket has object lock.
    pub(super) has_lock: bool,
    /// Whether the target bucket exists. A dry run does not create it.
    pub(super) exists: bool,
    /// Whether the target bucket existed before this pass of the import.
    pub(super) existed: bool,
    /// Whether the target's objects may be marked as the result of an import.
    pub(super) knowledge: Mutex<Knowledge>,
    /// The digests of the target's settings as imports have left them, by name.
    pub(super) digests: parking_lot::Mutex<BTreeMap<String, String>>,
    /// The search for ACLs and annotations, if the source can have them.
    pub(super) omissions: Option<Omissions>,
}

/// How one pass of an import handles the differences between a source bucket and its target.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Pass {
    /// Resolve the differences between source and target, where the import's options allow that.
    Copy,
    /// Report them.
    Compare,
}

/// The versions of one key in the source and in the target.
struct KeyPair {
    name: String,
    theirs: Option<Box<dyn SourceKey>>,
    ours: Vec<Object>,
}

impl KeyPair {
    fn their_versions(&self) -> &[Object] {
        self.theirs.as_ref().map(|theirs| theirs.versions()).unwrap_or_default()
    }
}

impl Import {
    /// Runs one pass over all buckets. Its tasks stop when the future is dropped.
    pub(super) async fn walk_all(self: &Arc<Self>, pairs: &[Arc<Pair>], pass: Pass) -> Result<()> {
        let tasks = TaskPool::new(&self.env);
        let (running, _receiver) = watch::channel(());
        let walking = async {
            for pair in pairs {
                if let Err(error) = self.walk(pair, pass, &tasks, &running).await {
                    self.skip_bucket(&pair.target.bucket, error).await?;
                }
                self.report.take_failure()?;
            }
            Ok(())
        };
        let walked = walking.await;
        self.mover.progress.plan_ends();
        tasks.finish().await;
        walked.and(self.report.take_failure())
    }

    async fn walk(
        self: &Arc<Self>,
        pair: &Arc<Pair>,
        pass: Pass,
        tasks: &TaskPool,
        running: &watch::Sender<()>,
    ) -> Result<()> {
        let target = &pair.target;
        let range = KeyRange { with_versions: pair.is_versioned, ..KeyRange::default() };
        let mut their_keys = self.source.keys(&target.bucket, pair.is_versioned);
        let mut our_keys = Histories::new(&target.service, &target.bucket, range);
        let mut there = self.next_key(pass, &mut their_keys).await?;
        let mut here = if pair.exists { our_keys.next().await.map_err(target.error())? } else { None };
        // Delete nothing if the source is empty, unless that is allowed: a mistyped address or an unmounted disk looks
        // like an empty bucket.
        let is_unverified = there.is_none() && self.options.is_exact && !self.options.allows_empty_source;
        let mut spared = 0;
        let mut is_imported = pass == Pass::Copy;
        let mut needs_prediction = !self.acts() && !is_unverified;
        while !self.report.has_failed() {
            let names = [there.as_ref().map(|key| key.name()), here.as_ref().map(|history| history.key.as_str())];
            let Some(name) = names.into_iter().flatten().min().map(str::to_owned) else { break };
            let theirs = there.take_if(|key| key.name() == name);
            if theirs.is_some() {
                there = self.next_key(pass, &mut their_keys).await?;
            }
            let ours = here.take_if(|history| history.key == name);
            if ours.is_some() {
                here = our_keys.next().await.map_err(target.error())?;
            }
            let mut key = KeyPair { name, theirs, ours: ours.map(|history| history.versions).unwrap_or_default() };
            is_imported = is_imported && Plan::new(key.their_versions(), &key.ours).extra.is_empty();
            if pass == Pass::Copy && is_unverified {
                spared += key.ours.len() as u64;
                continue;
            }
            self.omit_gaps(pair, pass, &mut key).await?;
            if needs_prediction && self.needs_changes(&key, &Plan::new(key.their_versions(), &key.ours)) {
                needs_prediction = false;
                self.predict_refusal(pair).await?;
            }
            if self.examine(pair, pass, &key)? {
                if pass == Pass::Copy {
                    self.begin_changes(pair).await?;
                }
                let (work, running) = (self.clone().work_on(pair.clone(), pass, key), running.clone());
                let task = async move {
                    select(pin!(running.closed()), pin!(work)).await;
                };
                tasks.begin(task).await;
            }
        }
        if is_imported && !self.report.has_failed() {
            pair.note_imported().await;
        }
        if 0 < spared {
            self.report.fail(Error::EmptySource { name: self.source.shown(&target.bucket), files: spared });
        }
        Ok(())
    }

    /// Returns whether both buckets have a key whose plan passes `test`.
    pub(super) async fn shares_key(&self, pair: &Pair, test: fn(&Plan<'_>) -> bool) -> Result<bool> {
        let target = &pair.target;
        let range = KeyRange { with_versions: pair.is_versioned, ..KeyRange::default() };
        let mut their_keys = self.source.keys(&target.bucket, pair.is_versioned);
        let mut our_keys = Histories::new(&target.service, &target.bucket, range);
        let mut there: Option<Box<dyn SourceKey>> = None;
        while let Some(here) = our_keys.next().await.map_err(target.error())? {
            while there.as_ref().is_none_or(|key| key.name() < here.key.as_str()) {
                let Some(next) = their_keys.next().await.transpose()? else { return Ok(false) };
                there = Some(next);
            }
            let theirs = there.as_ref().filter(|key| key.name() == here.key);
            if theirs.is_some_and(|key| test(&Plan::new(key.versions(), &here.versions))) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns the source's next key. It skips the entries that have only notes, such as foreign files in a volume.
    async fn next_key(&self, pass: Pass, keys: &mut SourceKeys) -> Result<Option<Box<dyn SourceKey>>> {
        while let Some(key) = keys.next().await.transpose()? {
            if !key.versions().is_empty() || key.has_omissions() {
                return Ok(Some(key));
            }
            if pass == Pass::Compare {
                key.report_findings(&self.report)?;
            }
        }
        Ok(None)
    }

    /// Omits the missing versions that an earlier pass has omitted. A version that the pass will copy is not read.
    async fn omit_gaps(&self, pair: &Pair, pass: Pass, key: &mut KeyPair) -> Result<()> {
        let Some(theirs) = &mut key.theirs else { return Ok(()) };
        let follows_copy = pass == Pass::Compare && self.acts();
        let matcher = Matcher::new(&key.ours);
        let (mut index, mut start) = (0, 0);
        while index < theirs.versions().len() {
            if let Some(at) = matcher.find(&theirs.versions()[index], start) {
                index += 1;
                start = at + 1;
                continue;
            }
            let is_gap = follows_copy || index < key.ours.len();
            if !is_gap || !theirs.omit_if_hopeless(self, index, &pair.target).await? {
                break;
            }
        }
        Ok(())
    }

    /// Reports what the listings show about a key. Returns whether the pass needs requests for it.
    fn examine(&self, pair: &Pair, pass: Pass, key: &KeyPair) -> Result<bool> {
        let plan = Plan::new(key.their_versions(), &key.ours);
        let subject = pair.target.shown_key(&key.name);
        let is_stuck = !plan.extra.is_empty() || pass == Pass::Compare && !plan.missing.is_empty();
        if is_stuck && self.report.is_conversion() {
            return Err(StaleTarget { subject }.into());
        }
        if pass == Pass::Copy {
            plan.same.iter().for_each(|(version, _)| self.report.progress.present.add(version));
            return Ok(self.needs_changes(key, &plan));
        }
        key.theirs.iter().try_for_each(|theirs| theirs.report_findings(&self.report))?;
        self.report_differences(&subject, &plan)?;
        Ok(self.options.verifies || pair.has_lock)
    }

    /// Returns whether an import copies or deletes versions of `key`.
    fn needs_changes(&self, key: &KeyPair, plan: &Plan<'_>) -> bool {
        plan.can_append() || self.is_exact_for(key) && !plan.is_empty()
    }

    /// Returns whether extra versions of `key` are deleted. One of them may be the last copy of an omitted version.
    fn is_exact_for(&self, key: &KeyPair) -> bool {
        self.options.is_exact && key.theirs.as_ref().is_none_or(|theirs| !theirs.has_omissions())
    }

    async fn work_on(self: Arc<Self>, pair: Arc<Pair>, pass: Pass, mut key: KeyPair) {
        let done = match (pass, key.theirs.as_deref()) {
            (Pass::Copy, _) => self.copy(&pair, &mut key).await,
            (Pass::Compare, Some(theirs)) => self.verify(&pair, theirs, &Plan::new(theirs.versions(), &key.ours)).await,
            (Pass::Compare, None) => Ok(()),
        };
        match done {
            Err(error) if pass == Pass::Copy && is_overtaken(&error) => {
                pair.note_overtaken().await;
                self.report.needs_another_pass.store(true, Relaxed);
            }
            Err(error) => self.report.fail(error),
            Ok(()) => {}
        }
    }

    /// Copies the missing versions of one key, and deletes the extra ones in an exact import.
    async fn copy(&self, pair: &Pair, key: &mut KeyPair) -> Result<()> {
        let listed = key.their_versions().to_vec();
        let mut plan = Plan::new(&listed, &key.ours);
        // The server refuses a deletion that would make an older catalog record current.
        if key.name.starts_with(CATALOG_PREFIX) {
            plan.avoid_uncovering(&key.ours);
        }
        plan.missing.iter().for_each(|version| self.mover.progress.plan(version.size));
        if let Some(theirs) = &mut key.theirs {
            self.append(pair, theirs.as_mut(), plan.same.len(), key.ours.last()).await?;
        }
        // Deletions come last, so that a failed copy deletes nothing. Without versioning, the copy has already replaced
        // the extra object.
        let deletes = self.is_exact_for(key) && (pair.is_versioned || plan.missing.is_empty());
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

    /// Copies the versions from the index `first` on. `newest` is the key's newest version in the target.
    async fn append(&self, pair: &Pair, key: &mut dyn SourceKey, first: usize, newest: Option<&Object>) -> Result<()> {
        let mut index = first;
        while index < key.versions().len() {
            let below = if index == first { newest } else { key.versions().get(index - 1) };
            let copied = key.copy(self, index, &pair.target, below).await;
            if let Err(error) = copied {
                if may_be_hopeless(&error) && key.omit_if_hopeless(self, index, &pair.target).await? {
                    continue;
                }
                return Err(error);
            }
            // `--verify` reports the omissions of all versions later.
            if let Some(omissions) = pair.omissions.as_ref().filter(|_| !self.options.verifies) {
                omissions.report_version(&self.report, &key.versions()[index], &pair.target.at(key.name())).await?;
            }
            self.mover.progress.end_file();
            self.report.progress.copied.fetch_add(1, Relaxed);
            index += 1;
        }
        Ok(())
    }

    fn report_differences(&self, subject: &str, plan: &Plan<'_>) -> Result<()> {
        self.report.same.fetch_add(plan.same.len() as u64, Relaxed);
        self.report.changed_ids.fetch_add(plan.changed_id_count(), Relaxed);
        if 0 < plan.changed_id_count() && self.report.is_conversion() {
            self.report.row(Kind::Differs, subject, "a version has a new ID")?;
        }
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

/// Returns whether the version itself may be the reason why its copy failed. In a resumed import, a quota can refuse
/// an unreadable version before its damage is reached.
fn may_be_hopeless(error: &Error) -> bool {
    match error {
        Error::Service { source: s3_client::Error::Refused { status, .. }, .. } => status.is_client_error(),
        error => matches!(error, Error::Volume(minio_volume::Error::Unreadable { .. })),
    }
}

/// Returns whether the key was modified in either store after it was listed.
fn is_overtaken(error: &Error) -> bool {
    match error {
        Error::Service { source, .. } => source.has_code(&["PreconditionFailed", "NoSuchKey", "NoSuchVersion"]),
        error => matches!(error, Error::Changed { .. }),
    }
}
