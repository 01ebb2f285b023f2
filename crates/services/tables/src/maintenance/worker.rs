//! [`Worker`]: expires the snapshots of one table after another, and sweeps their locations.

use std::time::Duration;

use encryption::Protection;
use iceberg::Expiry;
use jobs::Pace;
use s3_wire::table_maintenance::{Job, Run};
use store::bucket::{Bucket, Hlc};
use store::change::{Condition, KEYS_MAX};
use store::list::ListedObject;

use super::marks::{Marks, Scope};
use super::state::State;
use super::subject::{Stop, Subject};
use crate::attempt::Attempt;
use crate::catalog::{Catalog, contended};
use crate::error::Error;
use crate::memory::Memory;
use crate::metadata_file::NewFile;
use crate::record::Entry;
use crate::{purge, staged, vacated};

/// A batch also rewrites the record.
const BATCH_SIZE: usize = KEYS_MAX - 1;

/// The number of turns in the table's queue that one step may take, and the number of attempts in a turn.
const TURNS_MAX: u32 = 32;
const ATTEMPTS_PER_TURN: u32 = 3;

/// The wait for memory or disks.
const RETRY_DELAY: Duration = Duration::from_millis(250);

/// The ratios of sleep time to work time. The first is that of lifecycle expiration.
const REST_FACTOR_SCHEDULED: u32 = 4;
const REST_FACTOR_REQUESTED: u32 = 1;

/// The job of a sweep that is not a run of the bucket. Runs are numbered from 1.
pub(super) const UNRECORDED: Job = Job { number: 0, orphan_age_seconds: 0, scheduled: false };

/// Does the work of one run.
pub(super) struct Worker<'a> {
    catalog: &'a Catalog,
    memory: &'a Memory,
    bucket: &'a Bucket,
    job: Job,
    pace: Pace<'a>,
    /// The version of the bucket's configurations in which the job was running. The next two fields come from it.
    configured: Option<Hlc>,
    protection: Option<Protection>,
    pause_millis: u64,
    pub(super) run: Run,
}

/// One pass of a sweep.
struct Pass {
    marks: Marks,
    /// The rest of the location.
    rest: Scope,
    /// The table's record at the start of the pass.
    first: Entry,
    /// The path and the digest of the metadata file that was marked last.
    marked: Option<(String, String)>,
    /// The epoch in which the manifests were read.
    epoch: u64,
}

/// Work that starts from the table's present record, and that can be repeated.
enum Step<'a> {
    Expire,
    /// Replaces the pass with the next one, which has at most this many files.
    List(&'a mut Option<Pass>, usize),
    Mark(&'a mut Pass),
    Delete(&'a mut Pass, Vec<ListedObject>),
}

impl<'a> Worker<'a> {
    pub(super) fn new(catalog: &'a Catalog, memory: &'a Memory, bucket: &'a Bucket, job: Job) -> Self {
        let pace =
            Pace::fine_grained(&catalog.env, if job.scheduled { REST_FACTOR_SCHEDULED } else { REST_FACTOR_REQUESTED });
        let run = Run { number: job.number, started_millis: catalog.env.clock.now().0, ..Run::default() };
        Self { catalog, memory, bucket, job, pace, configured: None, protection: None, pause_millis: 0, run }
    }

    pub(super) async fn visit(&mut self, subject: &Subject, pass_size: usize) -> Result<(), Stop> {
        if let Some(folder) = staged::folder_of(&subject.key) {
            return Box::pin(self.collect(folder)).await;
        }
        let expiry = self.perform(subject, Step::Expire).await;
        // Full disks refuse a large metadata file, but not the deletions that make room for it.
        if matches!(expiry, Ok(()) | Err(Stop::Failed(Error::Unavailable(_)))) {
            self.sweep(subject, pass_size).await?;
        }
        expiry
    }

    pub(super) async fn sweep(&mut self, subject: &Subject, pass_size: usize) -> Result<(), Stop> {
        let mut current = None;
        loop {
            self.perform(subject, Step::List(&mut current, pass_size)).await?;
            let pass = current.as_mut().expect("the step has started a pass");
            self.perform(subject, Step::Mark(pass)).await?;
            loop {
                let reading = Attempt::new(self.catalog, self.memory, self.bucket.clone());
                let files = pass.marks.next_orphans(&reading, BATCH_SIZE, &mut self.pace).await?;
                if files.is_empty() {
                    break;
                }
                self.perform(subject, Step::Delete(pass, files)).await?;
            }
            if pass.rest.after.is_none() {
                return Ok(());
            }
        }
    }

    /// Purges the files of a staged table that was never committed. After a conflict, the next run does so.
    async fn collect(&mut self, folder: &str) -> Result<(), Stop> {
        self.pace.rest().await;
        let mut attempt = self.open().await?;
        let files = staged::abandoned(&mut attempt, folder, self.job.orphan_age_seconds).await?.ok_or(Stop::Skipped)?;
        staged::forget(&mut attempt, folder);
        if 0 < files.count {
            purge::start(&mut attempt, folder)?;
        }
        vacated::settle(&mut attempt).await?;
        if !attempt.commit().await? {
            return Err(Stop::Skipped);
        }
        if 0 < files.count {
            purge::finish(self.catalog, self.bucket, folder).await?;
        }
        self.run.deleted_files += files.count;
        self.run.deleted_bytes += files.size;
        Ok(())
    }

    /// Repeats a step until it takes effect.
    async fn perform(&mut self, subject: &Subject, mut step: Step<'_>) -> Result<(), Stop> {
        self.pace.rest().await;
        if step.writes() && 0 < self.pause_millis {
            let pause = Duration::from_millis(std::mem::take(&mut self.pause_millis));
            State::change(self.catalog, self.bucket, &|state| state.pause_millis = 0).await?;
            self.pace.sleep(pause).await;
        }
        let mut failure = contended();
        for turn in 0..TURNS_MAX {
            match Box::pin(self.take_turn(subject, &mut step, turn)).await {
                Ok(true) => return Ok(()),
                Ok(false) => self.pace.rest().await,
                // A commit may have deleted a file of the metadata that it replaced. That error does not recur.
                Err(Stop::Failed(error @ Error::Invalid(_))) if error != failure => failure = error,
                Err(Stop::Failed(error @ (Error::Unavailable(_) | Error::OutcomeUnknown(_)))) => {
                    failure = error;
                    self.pace.sleep(RETRY_DELAY).await;
                }
                Err(stop) => return Err(stop),
            }
        }
        Err(failure.into())
    }

    /// Returns `false` if commits on other nodes have invalidated all attempts.
    async fn take_turn(&mut self, subject: &Subject, step: &mut Step<'_>, turn: u32) -> Result<bool, Stop> {
        // Only the commits that precede this turn in the queue remain to be read while others wait.
        if let Step::Delete(pass, _) = step {
            self.attempt(subject, &mut Step::Mark(pass)).await?;
        }
        let tables = step.writes().then_some(&subject.identifier).into_iter().collect();
        let _guards = self.catalog.locks.lock(self.bucket.id, tables).await;
        for number in 0..ATTEMPTS_PER_TURN {
            // A node with a queue of commits starts each before this one learns of the last. Renewing only the nonce is
            // fast enough to come between two, and makes the next commit start again after this attempt.
            if step.writes() && 0 < turn && 0 < number {
                let (mut attempt, entry) = self.begin(subject).await?;
                attempt.write(subject.key.clone(), &entry)?;
                if !attempt.commit().await? {
                    continue;
                }
            }
            if self.attempt(subject, step).await? {
                return Ok(true);
            }
            metrics::counter!("stonecrop_catalog_retries_total").increment(1);
        }
        Ok(false)
    }

    async fn attempt(&mut self, subject: &Subject, step: &mut Step<'_>) -> Result<bool, Stop> {
        let (mut attempt, entry) = self.begin(subject).await?;
        match step {
            Step::Expire => return self.expire(subject, attempt, entry).await,
            Step::List(pass, size) => {
                let scope = if let Some(pass) = pass {
                    pass.check(&entry)?;
                    pass.rest.clone()
                } else {
                    let metadata = subject.metadata(&attempt, &entry).await?;
                    Scope::open(&attempt, &entry, &metadata.value, self.job.orphan_age_seconds).await?
                };
                if scope.after.is_none() {
                    return Err(Stop::Skipped);
                }
                let (marks, rest) = Marks::list(&attempt, &scope, *size, &mut self.pace).await?;
                **pass = Some(Pass { marks, rest, first: entry, marked: None, epoch: attempt.bucket.epoch });
            }
            Step::Mark(pass) => pass.mark(subject, &attempt, &entry, &mut self.pace).await?,
            Step::Delete(pass, _) if pass.epoch != attempt.bucket.epoch => return Ok(false),
            Step::Delete(pass, files) => {
                pass.mark(subject, &attempt, &entry, &mut Pace::unlimited(attempt.env)).await?;
                files.retain(|file| pass.marks.is_unmarked(&file.key));
                attempt.change.deletes.extend(files.iter().map(|file| file.key.clone()));
                attempt.write(subject.key.clone(), &entry)?;
                if !files.is_empty() && !attempt.commit().await? {
                    return Ok(false);
                }
                let (count, size) = (files.len() as u64, files.iter().map(|file| file.size).sum::<u64>());
                self.run.deleted_files += count;
                self.run.deleted_bytes += size;
                metrics::counter!("stonecrop_catalog_swept_files_total").increment(count);
                metrics::counter!("stonecrop_catalog_swept_bytes_total").increment(size);
            }
        }
        Ok(true)
    }

    async fn expire(&mut self, subject: &Subject, mut attempt: Attempt<'_>, entry: Entry) -> Result<bool, Stop> {
        let (_base, expiry) = subject.expiry(&attempt, &entry).await?;
        let Some(Expiry { metadata, snapshots, references }) = expiry else { return Ok(true) };
        let memory = attempt.memory.clone();
        let file = attempt.env.blocking(move || NewFile::new(&memory, metadata)).await?;
        // A merge must not take the expiry for a change by a client.
        let commit = entry.commit.clone();
        let (entry, _) = file.write(&mut attempt, Some(entry))?;
        attempt.write(subject.key.clone(), &Entry { commit, ..entry })?;
        if !attempt.commit().await? {
            return Ok(false);
        }
        self.run.expired_snapshots += snapshots.len() as u64;
        self.run.expired_references += references.len() as u64;
        metrics::counter!("stonecrop_catalog_expired_snapshots_total").increment(snapshots.len() as u64);
        Ok(true)
    }

    async fn begin(&mut self, subject: &Subject) -> Result<(Attempt<'a>, Entry), Stop> {
        let mut attempt = self.open().await?;
        let entry = subject.entry(&mut attempt).await?;
        Ok((attempt, entry))
    }

    /// Starts an attempt that takes effect only while the job is running.
    async fn open(&mut self) -> Result<Attempt<'a>, Stop> {
        if !self.catalog.store.is_leader() {
            return Err(Stop::Cancelled);
        }
        let bucket = self.catalog.refresh(self.bucket).await?;
        let configured = bucket.configured;
        if self.configured != Some(configured) {
            if self.job != UNRECORDED {
                let state = State::read(self.catalog, &bucket).await?;
                if state.status.running != Some(self.job) {
                    return Err(Stop::Cancelled);
                }
                self.pause_millis = state.pause_millis;
            }
            self.protection = self.catalog.default_protection(&bucket).await?;
            self.configured = Some(configured);
        }
        let mut attempt = Attempt::new(self.catalog, self.memory, bucket);
        attempt.protection.clone_from(&self.protection);
        attempt.change.ignores_quota = true;
        attempt.change.conditions.push(Condition::Configured(configured));
        Ok(attempt)
    }
}

impl Step<'_> {
    fn writes(&self) -> bool {
        matches!(self, Self::Expire | Self::Delete(..))
    }
}

impl Pass {
    /// Checks that the name still belongs to the same table.
    fn check(&self, entry: &Entry) -> Result<(), Stop> {
        if entry.uuid == self.first.uuid && entry.location == self.first.location { Ok(()) } else { Err(Stop::Skipped) }
    }

    /// Ensures that all files of `entry` are marked.
    async fn mark(
        &mut self,
        subject: &Subject,
        attempt: &Attempt<'_>,
        entry: &Entry,
        pace: &mut Pace<'_>,
    ) -> Result<(), Stop> {
        self.check(entry)?;
        // A restore or a merge may have given a path other content.
        if self.epoch != attempt.bucket.epoch {
            (self.epoch, self.marked) = (attempt.bucket.epoch, None);
            self.marks.forget_manifests();
        }
        let current = Some((entry.metadata.clone(), entry.digest.clone()));
        if self.marked != current {
            let metadata = subject.metadata(attempt, entry).await?;
            self.marks.mark(attempt, (&entry.metadata, &metadata.value), pace).await?;
            self.marked = current;
        }
        Ok(())
    }
}
