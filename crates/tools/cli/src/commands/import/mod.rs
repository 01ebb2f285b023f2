//! `stonecrop import`: migrates the buckets, settings, versions and identities of another store (decision 0023).
//!
//! An import keeps no state between runs. Each run compares both stores and does the remaining work. `objects` compares
//! the listings of two buckets, `plan` computes the changes for one key, and `verify` compares the properties that
//! listings omit. `settings` copies bucket configurations, and `minio` imports the data that only MinIO's exports
//! contain. Each remaining difference is a row of the `report`.

mod default_key;
mod minio;
mod objects;
mod plan;
mod report;
mod settings;
mod verify;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use http::StatusCode;
use parking_lot::Mutex;
use s3_client::Service;

use self::minio::Exports;
use self::objects::{Pair, Pass};
use self::report::{Kind, Report};
use self::settings::Stage;
use crate::bulk::run::Mode;
use crate::services::place::Remote;
use crate::services::{Alias, MigrationSource};
use crate::terminal::progress::Progress;
use crate::transfer::Mover;
use crate::{Error, Result, Shell};

/// The options of an import.
#[derive(Clone, Debug)]
pub(crate) struct ImportOptions {
    /// The buckets to import. An empty list selects all buckets and, from MinIO, also the identities.
    pub(crate) buckets: Vec<String>,
    /// Whether this is a dry run.
    pub(crate) mode: Mode,
    /// Whether objects are copied in addition to buckets, settings and identities.
    pub(crate) with_objects: bool,
    /// Whether versions that only the target has are deleted, and differing settings are replaced.
    pub(crate) is_exact: bool,
    /// Whether `--exact` may empty a target bucket because the source bucket is empty.
    pub(crate) allows_empty_source: bool,
    /// Whether the content, metadata and tags of versions are compared after the import. Object locks are always
    /// compared.
    pub(crate) verifies: bool,
    /// If set, the import repeats with this interval between passes until it is stopped.
    pub(crate) follow: Option<Duration>,
    /// The maximum read rate from the source, in bytes per second.
    pub(crate) rate: Option<u64>,
    /// The path of MinIO's IAM export.
    pub(crate) iam: Option<PathBuf>,
    /// The path of MinIO's bucket metadata export.
    pub(crate) bucket_metadata: Option<PathBuf>,
    /// The admin endpoint of the store that the import writes to.
    pub(crate) admin_url: Option<String>,
}

/// The state of a running import.
struct Import {
    shell: Shell,
    options: ImportOptions,
    source: Remote,
    target: Remote,
    mover: Mover,
    report: Report,
    /// The buckets that were skipped, so that each is reported once.
    refused: Mutex<BTreeSet<String>>,
}

impl Shell {
    /// Imports the store `from` into the service `s3://`. Returns the number of remaining differences.
    ///
    /// # Errors
    ///
    /// Fails if a store is unavailable or an export cannot be read. Failures of single objects are only reported.
    pub(crate) async fn import(&self, from: &str, mut options: ImportOptions) -> Result<u64> {
        let MigrationSource { url, bucket, keys, region, addressing, profile } = self.migration_source(from)?;
        options.buckets.extend(bucket);
        let service = Service::new(
            &self.env,
            self.services.endpoint(&Alias { url: url.clone(), keys, region, addressing, profile })?,
        );
        let (source, target) = (Remote::new(service, format!("{url}/"), ""), Remote::parse(&self.services, "s3://")?);
        if options.is_exact && options.mode == Mode::Act {
            let buckets =
                if options.buckets.is_empty() { "all imported buckets".to_owned() } else { options.buckets.join(", ") };
            let at = target.service.endpoint();
            self.consent
                .confirm(&format!("Permanently delete the versions that {url} lacks from {buckets} at {at}?"))?;
        }
        if url == target.service.endpoint().to_string() {
            return Err(Error::Usage(
                "the migration source and the target are the same store: specify the target with --endpoint",
            ));
        }
        let progress = Arc::new(Progress::default());
        let mover = Mover::new(&self.env, progress.clone(), self.services.upload_records()).limited(options.rate);
        let bar = self.output.is_watched().then(|| progress.clone().show(&self.env, self.output.clone()));
        let report = Report::new(self, progress);
        let refused = Mutex::default();
        let import = Arc::new(Import { shell: self.clone(), options, source, target, mover, report, refused });
        let done = import.run().await;
        bar.inspect(|bar| bar.abort());
        drop(self.output.clear_bar());
        done.and_then(|()| import.report.finish(&import.options))
    }
}

impl Import {
    async fn run(self: &Arc<Self>) -> Result<()> {
        let exports = Exports::gather(self).await?;
        let pairs = self.prepare(&exports).await?;
        self.report_extra_buckets(&pairs).await?;
        self.import_identities(&exports).await?;
        self.report_extra_keys(&exports).await?;
        if let Some(interval) = self.options.follow {
            return self.follow(&exports, interval).await;
        }
        let copied = if self.options.with_objects { &pairs[..] } else { &[] };
        if self.acts() {
            self.walk_all(copied, Pass::Copy).await?;
            if self.report.needs_another_pass.swap(false, Relaxed) {
                self.walk_all(copied, Pass::Copy).await?;
            }
        }
        self.walk_all(copied, Pass::Compare).await?;
        let refused = self.refused.lock().clone();
        for pair in pairs.iter().filter(|pair| !refused.contains(&pair.target.bucket)) {
            self.import_settings(pair, &exports, Stage::AfterObjects).await?;
            self.import_quota(pair, &exports).await?;
        }
        Ok(())
    }

    /// Copies new versions in an endless loop. A temporary outage of a store does not end it.
    async fn follow(self: &Arc<Self>, exports: &Exports, interval: Duration) -> Result<()> {
        let mut told = None;
        loop {
            match async { self.walk_all(&self.prepare(exports).await?, Pass::Copy).await }.await {
                Ok(()) => self.report.report_progress(&mut told)?,
                Err(error @ Error::Service { .. }) => self.shell.fail(&error),
                Err(error) => return Err(error),
            }
            self.shell.env.clock.sleep(interval).await;
        }
    }

    /// Creates the import's target buckets, with the settings that determine how objects are stored.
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
            match self.prepare_bucket(&name, exports).await {
                Ok(pair) => pairs.push(Arc::new(pair)),
                Err(error) => self.skip_bucket(&name, error).await?,
            }
        }
        Ok(pairs)
    }

    /// Reports a store's refusal of one of several buckets as a difference. Returns any other error.
    async fn skip_bucket(&self, name: &str, error: Error) -> Result<()> {
        let reason = match error {
            error if self.options.buckets.len() == 1 => return Err(error),
            Error::Refused { message, .. } => message,
            Error::Service { place, source } if let Some(message) = refusal_of_bucket(&source) => {
                self.check_credentials().await?;
                format!("{place} returned an error: {message}")
            }
            error => return Err(error),
        };
        if self.refused.lock().insert(name.to_owned()) {
            let subject = self.target.with_bucket(name).shown();
            let text = format!("the bucket is not imported, or only in part and without its policy: {reason}");
            self.report.row(Kind::Missing, &subject, &text)?;
        }
        Ok(())
    }

    /// Fails if a store rejects the credentials. The response to a HEAD of a bucket does not tell that from a denial.
    async fn check_credentials(&self) -> Result<()> {
        for store in [&self.source, &self.target] {
            match store.service.buckets().await {
                Err(error) if !error.has_code(&["AccessDenied"]) => return Err(store.error()(error)),
                _ => {}
            }
        }
        Ok(())
    }

    fn acts(&self) -> bool {
        self.options.mode == Mode::Act
    }
}

/// Returns the message of a store that has refused a bucket for a reason that a retry would not change.
fn refusal_of_bucket(error: &s3_client::Error) -> Option<String> {
    let s3_client::Error::Refused { status, .. } = error else { return None };
    let is_transient = matches!(*status, StatusCode::REQUEST_TIMEOUT | StatusCode::TOO_MANY_REQUESTS);
    error.refusal().filter(|_| status.is_client_error() && !is_transient).map(|refusal| refusal.message)
}
