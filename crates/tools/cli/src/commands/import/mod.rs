//! `stonecrop import`: migrates the buckets, settings, versions and identities of another store (decision 0022).
//!
//! An import keeps no record of its progress. Each run compares both stores and does the remaining work. `objects`
//! compares the listings of two buckets, `plan` computes the changes for one key, and `verify` compares the properties
//! that listings omit. `settings` copies bucket configurations, and `minio` imports the data that only MinIO's exports
//! contain. Each remaining difference is a row of the `report`, and so is each of the `omissions`. `switch` protects a
//! target that clients already use.
//!
//! The `source` is an S3 service or a MinIO volume. An import starts in `command`, or for a server in `conversion`.

mod bucket_policy;
mod command;
mod conversion;
mod default_key;
mod metadata_tables;
mod minio;
mod objects;
mod omissions;
mod plan;
mod report;
mod rules;
mod service_source;
mod settings;
mod source;
mod switch;
mod verify;
mod volume_key;
mod volume_source;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use env::Env;
use http::StatusCode;
use parking_lot::Mutex;
use s3_client::Service;

pub use self::conversion::{Conversion, ConversionProgress, Outcome, Scope, StaleTarget, convert};
use self::minio::Exports;
use self::objects::{Pair, Pass};
use self::report::{Kind, Report};
use self::settings::Stage;
use self::source::Source;
use crate::bulk::run::Mode;
use crate::services::place::Remote;
use crate::transfer::Mover;
use crate::{Error, Result};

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
    /// Whether the import may undo the changes that something else has made in the target since the last import.
    pub(crate) allows_changed_target: bool,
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
    env: Env,
    options: ImportOptions,
    source: Box<dyn Source>,
    target: Remote,
    /// The admin API of the target.
    admin: Option<Service>,
    mover: Mover,
    report: Arc<Report>,
    /// The buckets that were skipped, so that each is reported once.
    refused: Mutex<BTreeSet<String>>,
    /// Whether one of the buckets was the target of an import that has left no records.
    follows_unrecorded: AtomicBool,
}

impl Import {
    async fn run(self: &Arc<Self>) -> Result<()> {
        let exports = Exports::gather(self).await?;
        let pairs = self.prepare(&exports).await?;
        self.report_extra_buckets(&pairs).await?;
        self.report_unlisted_buckets(&exports, &pairs)?;
        self.import_identities(&exports, pairs.iter().any(|pair| pair.existed)).await?;
        self.report_extra_keys(&exports).await?;
        if let Some(interval) = self.options.follow {
            return self.follow(&exports, interval).await;
        }
        let copied = if self.options.with_objects { &pairs[..] } else { &[] };
        if self.acts() {
            let mut walked = self.walk_all(copied, Pass::Copy).await;
            if walked.is_ok() && self.report.needs_another_pass.swap(false, Relaxed) {
                walked = self.walk_all(copied, Pass::Copy).await;
            }
            // The comparison can take hours, and clients may switch before it ends.
            self.end_changes(&pairs).await;
            walked?;
        }
        let compared = self.walk_all(copied, Pass::Compare).await;
        self.end_changes(&pairs).await;
        compared?;
        let refused = self.refused.lock().clone();
        for pair in &pairs {
            if refused.contains(&pair.target.bucket) {
                continue;
            }
            self.import_settings(pair, &exports, Stage::AfterObjects).await?;
            self.import_quota(pair, &exports).await?;
            if let Some(omissions) = &pair.omissions {
                omissions.report_bucket(&self.report, &pair.target).await?;
            }
        }
        Ok(())
    }

    /// Copies new versions in an endless loop. A temporary outage of a store does not end it.
    async fn follow(self: &Arc<Self>, exports: &Exports, interval: Duration) -> Result<()> {
        let mut told = None;
        loop {
            match self.copy_once(exports).await {
                Ok(()) => self.report.report_progress(&mut told)?,
                Err(error @ Error::Service { .. }) => self.report.fail(error),
                Err(error) => return Err(error),
            }
            self.env.clock.sleep(interval).await;
        }
    }

    async fn copy_once(self: &Arc<Self>, exports: &Exports) -> Result<()> {
        let pairs = self.prepare(exports).await?;
        let walked = self.walk_all(&pairs, Pass::Copy).await;
        self.end_changes(&pairs).await;
        walked
    }

    /// Creates the import's target buckets, with the settings that determine how objects are stored.
    async fn prepare(&self, exports: &Exports) -> Result<Vec<Arc<Pair>>> {
        let mut names = self.options.buckets.clone();
        if names.is_empty() {
            names = self.source.buckets().await?;
        }
        names.sort();
        names.dedup();
        // The existing buckets come first, because they tell whether the others may be created.
        let (mut existing, mut absent) = (Vec::new(), Vec::new());
        for name in names {
            let is_absent = matches!(self.target.service.has_bucket(&name).await, Ok(false));
            if is_absent { absent.push(name) } else { existing.push(name) }
        }
        let mut pairs = Vec::new();
        for name in existing.into_iter().chain(absent) {
            match self.prepare_bucket(&name, exports).await {
                Ok(pair) => pairs.push(Arc::new(pair)),
                Err(error) => self.skip_bucket(&name, error).await?,
            }
        }
        pairs.sort_by(|one: &Arc<Pair>, other| one.target.bucket.cmp(&other.target.bucket));
        if self.acts() && pairs.iter().any(|pair| pair.existed) {
            pairs.iter().filter(|pair| !pair.existed).for_each(|pair| self.note_addition(&pair.target.shown()));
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
        let source = self.source.buckets().await.map(drop);
        let target = self.target.service.buckets().await.map(drop).map_err(self.target.error());
        for listed in [source, target] {
            match listed {
                Err(error) if !error.has_code(&["AccessDenied"]) => return Err(error),
                _ => {}
            }
        }
        Ok(())
    }

    /// Returns whether an error response is reported as a difference. In a conversion, a difference is an omission for
    /// the operator to accept, which a failure of the target must never become.
    fn is_difference(&self, error: &s3_client::Error) -> bool {
        !self.report.is_conversion() || is_lasting(error)
    }

    fn acts(&self) -> bool {
        self.options.mode == Mode::Act
    }
}

/// Returns whether a retry would get the same error.
pub(super) fn is_lasting(error: &s3_client::Error) -> bool {
    refusal_of_bucket(error).is_some() || error.has_code(&["NotImplemented"])
}

/// Returns the message of a store that has refused a bucket for a reason that a retry would not change.
fn refusal_of_bucket(error: &s3_client::Error) -> Option<String> {
    let s3_client::Error::Refused { status, .. } = error else { return None };
    let is_transient = matches!(*status, StatusCode::REQUEST_TIMEOUT | StatusCode::TOO_MANY_REQUESTS);
    error.refusal().filter(|_| status.is_client_error() && !is_transient).map(|refusal| refusal.message)
}
