//! `sync` and `mirror`: copy what is new or has changed, and delete what is gone.

use std::time::Duration;

use env::UserFiles;

use crate::compare::{Comparison, Pair};
use crate::content::is_same_content;
use crate::copy::{Targets, inside};
use crate::pattern::Filter;
use crate::place::{Place, Remote};
use crate::run::{Job, Mode, Run};
use crate::transfer::needs_service;
use crate::tree::{Leaf, Leaves};
use crate::{Error, Result, Shell};

/// Looking for changes takes at most this part of the time.
const WATCH_SHARE: u32 = 10;

/// What becomes of files that are in both places and differ.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Existing {
    /// They are replaced.
    Overwrite,
    /// They stay, and are told.
    Keep,
}

/// How to compare and copy.
#[derive(Clone, Debug)]
pub struct SyncOptions {
    /// Whether what is only in the target is deleted.
    pub deletes: bool,
    /// What becomes of files that differ.
    pub existing: Existing,
    /// Whether files of one size are compared by their content, not by their dates.
    pub by_content: bool,
    /// Whether anything is copied or deleted at all.
    pub mode: Mode,
    /// Which files are meant; all others are neither copied nor deleted.
    pub filter: Filter,
    /// How long to wait before looking again; `None` looks once.
    pub watch: Option<Duration>,
}

impl Shell {
    /// Makes the folder `target` like the folder `source`, or a whole service like another one. With `watch` it does
    /// not end by itself.
    ///
    /// # Errors
    ///
    /// What is wrong with the command, or with a whole folder. Single files that fail are told.
    pub async fn sync(&self, source: &str, target: &str, options: &SyncOptions) -> Result<()> {
        let (source, target) = (Place::parse(&self.services, source)?, Place::parse(&self.services, target)?);
        needs_service(&source, &target)?;
        refuse_nested(&source, &target)?;
        let Some(pause) = options.watch else { return self.sync_once(&source, &target, options).await };
        loop {
            let begun = self.env.clock.monotonic();
            match self.sync_once(&source, &target, options).await {
                // The service may be back soon.
                Err(error @ Error::Service { .. }) => self.output.fail(&error),
                done => done?,
            }
            let taken = self.env.clock.monotonic() - begun;
            self.env.clock.sleep(pause.max(taken * WATCH_SHARE)).await;
        }
    }

    async fn sync_once(&self, source: &Place, target: &Place, options: &SyncOptions) -> Result<()> {
        let run = Run::new(self, options.mode);
        let run = if options.watch.is_some() { run.repeated() } else { run };
        let synced = match (source, target) {
            (Place::Remote(from), Place::Remote(to)) if from.bucket.is_empty() && to.bucket.is_empty() => {
                self.sync_buckets(&run, from, to, options).await
            }
            _ => match (bucket_or_folder(source.clone()), bucket_or_folder(target.clone())) {
                (Ok(source), Ok(target)) => {
                    let is_missing =
                        matches!(&target, Place::Local(path) if !self.env.files.exists(path).unwrap_or(true));
                    let there = (!is_missing).then(|| Leaves::of(&self.env, &target));
                    self.sync_folder(&run, &source, &target, there, options).await
                }
                (Err(error), _) | (_, Err(error)) => Err(error),
            },
        };
        match synced {
            Ok(()) => run.finish().await,
            Err(error) => run.abandon(error).await,
        }
    }

    /// Copies all buckets of a service, and makes those that are missing.
    async fn sync_buckets(&self, run: &Run, source: &Remote, target: &Remote, options: &SyncOptions) -> Result<()> {
        for bucket in source.service.buckets().await.map_err(source.error())? {
            let [source, target] = [source, target].map(|service| service.with_bucket(&bucket.name));
            let is_there = target.service.has_bucket(&bucket.name).await.map_err(target.error())?;
            if !is_there && options.mode == Mode::Act {
                let made = target.service.create_bucket(&bucket.name, http::HeaderMap::new()).await;
                made.map_err(target.error())?;
            }
            let target = Place::Remote(target);
            let there = is_there.then(|| Leaves::of(&self.env, &target));
            self.sync_folder(run, &Place::Remote(source), &target, there, options).await?;
        }
        Ok(())
    }

    /// Copies what is below `source`. `there` is what is below `target`, unless that is still to be made.
    async fn sync_folder(
        &self,
        run: &Run,
        source: &Place,
        target: &Place,
        there: Option<Leaves>,
        options: &SyncOptions,
    ) -> Result<()> {
        check_readable(source)?;
        let targets = Targets::new(self, target);
        let mut comparison = Comparison::new(Some(Leaves::of(&self.env, source)), there);
        let (mut unwanted, mut is_complete) = (Vec::new(), true);
        while let Some(pair) = comparison.next().await {
            match pair {
                Err(error) if error.is_of_one_file() => {
                    self.output.fail(&error);
                    is_complete = false;
                }
                Err(error) => return Err(error),
                Ok(pair) if !options.filter.has(&pair.leaf().name) => {}
                Ok(Pair::Second(leaf)) => unwanted.push(inside(target, &leaf.name)),
                Ok(Pair::First(leaf)) if targets.has_no_use_for(&leaf) => {}
                Ok(Pair::First(leaf)) => {
                    let to = targets.at(&leaf.name);
                    run.copy(Job::new(inside(source, &leaf.name), leaf, to)).await;
                }
                Ok(Pair::Both(leaf, there)) => {
                    let to = targets.at(&leaf.name);
                    let twin = inside(target, &leaf.name);
                    let job = Job::new(inside(source, &leaf.name), leaf, to);
                    self.replace(run, job, twin, &there, options).await;
                }
            }
        }
        if !options.deletes {
            return Ok(());
        }
        if is_complete {
            run.delete_later(unwanted);
        } else {
            // What could not be read only seems to be gone.
            self.output.notice("nothing is deleted, as not all of the source could be read");
        }
        Ok(())
    }

    /// Copies a file that is in the target, too, if it differs from `twin` there, which `there` describes.
    async fn replace(&self, run: &Run, job: Job, twin: Place, there: &Leaf, options: &SyncOptions) {
        let may_replace = options.existing == Existing::Overwrite;
        let is_same = if job.leaf.size != there.size {
            false
        } else if !options.by_content {
            is_up_to_date(&job.source, &job.leaf, there)
        } else if may_replace && options.mode == Mode::Act {
            // Compared beside others, as the copies are made.
            return run.copy(Job { twin: Some(twin), ..job }).await;
        } else {
            // What cannot be compared is copied.
            is_same_content(self, &job.source, &twin).await.unwrap_or(false)
        };
        match (is_same, may_replace) {
            (true, _) => run.keep(),
            (false, true) => run.copy(job).await,
            (false, false) => self.output.fail(&Error::Exists { name: twin.shown() }),
        }
    }
}

/// Whether the copy `there` is not older than `leaf`. Files get the date of their object, to the second.
fn is_up_to_date(source: &Place, leaf: &Leaf, there: &Leaf) -> bool {
    match source {
        Place::Local(_) => leaf.modified <= there.modified,
        Place::Remote(_) => leaf.modified.0 / 1000 <= there.modified.0 / 1000,
    }
}

fn refuse_nested(source: &Place, target: &Place) -> Result<()> {
    let (Place::Remote(source), Place::Remote(target)) = (source, target) else { return Ok(()) };
    let [one, other] = [source, target].map(|place| place.as_folder().key);
    let is_nested = source.service.is_same(&target.service)
        && source.bucket == target.bucket
        && (one.starts_with(&other) || other.starts_with(&one));
    if is_nested { Err(Error::Usage("source and target are the same, or one is in the other")) } else { Ok(()) }
}

/// A folder that cannot be read must not look empty.
pub(crate) fn check_readable(place: &Place) -> Result<()> {
    let Place::Local(path) = place else { return Ok(()) };
    UserFiles.entries(path).map(drop).map_err(Error::file("read", path))
}

/// A place that can have something below it.
pub(crate) fn bucket_or_folder(place: Place) -> Result<Place> {
    match place {
        Place::Remote(remote) => remote.in_bucket().map(Place::Remote),
        local => Ok(local),
    }
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use env::UnixMillis;

    use super::*;

    #[test]
    fn a_download_is_up_to_date_though_its_file_knows_no_parts_of_a_second() {
        let leaf = |modified| Leaf { name: String::new(), size: 1, modified: UnixMillis(modified), etag: None };
        let here = Place::Local(PathBuf::from("."));
        assert!(is_up_to_date(&here, &leaf(5_999), &leaf(5_999)));
        assert!(!is_up_to_date(&here, &leaf(5_999), &leaf(5_000)), "changed right after it was sent");
    }
}
