//! `stonecrop import`: buckets, settings, versions and identities of another store (decision 0023).
//!
//! Nothing is remembered between runs: each compares both stores and does what is left. `objects` walks two buckets,
//! `plan` says what a key needs, `verify` compares what listings do not show. `settings` brings configurations, `minio`
//! what only MinIO's exports have. Whatever differs in the end is a row of the `report`.

mod minio;
mod objects;
mod plan;
mod report;
mod settings;
mod verify;

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use s3_client::Service;

use self::minio::Exports;
use self::objects::{Pair, Pass};
use self::report::Report;
use self::settings::Stage;
use crate::place::Remote;
use crate::progress::Progress;
use crate::services::Alias;
use crate::transfer::Mover;
use crate::{Error, Mode, OldStore, Result, Shell};

/// What is imported, and how.
#[derive(Clone, Debug)]
pub struct ImportOptions {
    /// The buckets; none is all of them, with the identities of a MinIO.
    pub buckets: Vec<String>,
    /// Whether anything is changed.
    pub mode: Mode,
    /// Whether objects are copied, and not only buckets, settings and identities.
    pub with_objects: bool,
    /// Whether what is only here is deleted, and what differs is replaced.
    pub is_exact: bool,
    /// Whether an exact import may empty a bucket because the old one is empty.
    pub allows_empty_source: bool,
    /// Whether bytes, metadata and tags are compared in the end. Locks always are.
    pub verifies: bool,
    /// Goes on until it is stopped, with so long between two passes.
    pub follow: Option<Duration>,
    /// Most bytes a second that are read from the old store.
    pub rate: Option<u64>,
    /// MinIO's export of its IAM.
    pub iam: Option<PathBuf>,
    /// MinIO's export of the metadata of its buckets.
    pub bucket_metadata: Option<PathBuf>,
    /// The admin address of the new store.
    pub admin_url: Option<String>,
}

/// One import.
struct Import {
    shell: Shell,
    options: ImportOptions,
    source: Remote,
    target: Remote,
    mover: Mover,
    report: Report,
}

impl Shell {
    /// Brings what the store `from` has into that behind `s3://`. Returns how many differences are left.
    ///
    /// # Errors
    ///
    /// When either store cannot be asked, or an export cannot be read. What fails for one object is only reported.
    pub async fn import(&self, from: &str, mut options: ImportOptions) -> Result<u64> {
        let OldStore { url, bucket, keys, region } = self.old_store(from)?;
        options.buckets.extend(bucket);
        let asker = keys.as_ref().map(|keys| keys.access_key.clone());
        let service = Service::new(&self.env, self.services.endpoint(&Alias { url: url.clone(), keys, region })?);
        let (source, target) = (Remote::new(service, format!("{url}/"), ""), Remote::parse(&self.services, "s3://")?);
        if url == target.service.endpoint().to_string() {
            return Err(Error::Usage("this is the store that is imported into: --endpoint names another one"));
        }
        let progress = Arc::new(Progress::default());
        let mover = Mover::new(&self.env, progress.clone(), self.services.upload_records()).limited(options.rate);
        let bar = self.output.is_watched().then(|| progress.clone().show(&self.env, self.output.clone()));
        let report = Report::new(self, progress);
        let import = Arc::new(Import { shell: self.clone(), options, source, target, mover, report });
        let done = import.run(asker.as_deref()).await;
        bar.inspect(|bar| bar.abort());
        drop(self.output.clear_bar());
        done.and_then(|()| import.report.finish(&import.options))
    }
}

impl Import {
    async fn run(self: &Arc<Self>, asker: Option<&str>) -> Result<()> {
        let exports = Exports::gather(self, asker).await?;
        let pairs = self.prepare(&exports).await?;
        self.tell_extra_buckets(&pairs).await?;
        self.import_identities(&exports).await?;
        self.tell_extra_keys(&exports).await?;
        if let Some(interval) = self.options.follow {
            return self.follow(&exports, interval).await;
        }
        let copied = if self.options.with_objects { &pairs[..] } else { &[] };
        if self.acts() {
            self.walk_all(copied, Pass::Copy).await?;
            if self.report.was_overtaken.swap(false, Relaxed) {
                self.walk_all(copied, Pass::Copy).await?;
            }
        }
        self.walk_all(copied, Pass::Compare).await?;
        for pair in &pairs {
            self.import_settings(pair, &exports, Stage::AfterObjects).await?;
            self.import_quota(pair, &exports).await?;
        }
        Ok(())
    }

    /// Copies what is new, again and again. A store that is away for a while does not end it.
    async fn follow(self: &Arc<Self>, exports: &Exports, interval: Duration) -> Result<()> {
        let mut told = None;
        loop {
            match async { self.walk_all(&self.prepare(exports).await?, Pass::Copy).await }.await {
                Ok(()) => self.report.tell_news(&mut told)?,
                Err(error @ Error::Service { .. }) => self.shell.fail(&error),
                Err(error) => return Err(error),
            }
            self.shell.env.clock.sleep(interval).await;
        }
    }

    /// Makes the buckets, with the settings that decide how objects are stored.
    async fn prepare(&self, exports: &Exports) -> Result<Vec<Arc<Pair>>> {
        let mut names = self.options.buckets.clone();
        if names.is_empty() {
            let all = self.source.service.buckets().await.map_err(self.source.error())?;
            names.extend(all.into_iter().map(|bucket| bucket.name));
        }
        names.sort();
        names.dedup();
        let mut pairs = Vec::new();
        for name in names {
            pairs.push(Arc::new(self.prepare_bucket(&name, exports).await?));
        }
        Ok(pairs)
    }

    fn acts(&self) -> bool {
        self.options.mode == Mode::Act
    }
}
