//! [`convert`]: the import with which a server fills its new store from a MinIO volume.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use env::Env;
use futures_util::future::BoxFuture;
use minio_volume::{Finding, Findings, Volume};
use parking_lot::Mutex;
use s3_client::{Endpoint, Keys, Object, Service, printable};

use super::report::Report;
use super::volume_source::VolumeSource;
use super::{Import, ImportOptions};
use crate::Error;
use crate::bulk::run::Mode;
use crate::services::place::Remote;
use crate::terminal::progress::Progress;
use crate::transfer::Mover;

/// The source and the target of a conversion.
pub struct Conversion {
    /// The volume to read. The caller watches its stamp.
    pub volume: Volume,
    /// The S3 endpoint of the target. The target is empty, or holds an unfinished conversion of the same volume.
    pub s3_url: String,
    /// The admin endpoint of the target.
    pub admin_url: String,
    /// The root credentials of both MinIO and the target.
    pub keys: Keys,
    /// The region of the target.
    pub region: String,
    /// The items to import.
    pub scope: Scope,
    /// The counters that the conversion updates.
    pub progress: Arc<ConversionProgress>,
}

/// The items that a conversion imports.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// Buckets, their settings, and identities.
    Settings,
    /// All versions too.
    Everything,
}

/// The progress of a conversion, which first copies all versions and then verifies them.
#[derive(Default)]
pub struct ConversionProgress {
    pub(super) transfer: Arc<Progress>,
    pub(super) copied: AtomicU64,
    /// The versions that an earlier run has copied.
    pub(super) present: Tally,
    pub(super) verified: Tally,
    pub(super) listener: Option<Listener>,
}

type Listener = Box<dyn Fn(&Finding) + Send + Sync>;

/// A number of versions, and their size.
#[derive(Default)]
pub(super) struct Tally {
    count: AtomicU64,
    size: AtomicU64,
}

/// The result of a conversion. It does not depend on whether the conversion was interrupted.
pub struct Outcome {
    /// The findings that a survey of the volume does not have.
    pub findings: Findings,
}

/// The target of a conversion cannot be completed by adding to it. Start again with an empty store.
#[derive(Debug, thiserror::Error)]
#[error("the unfinished conversion does not match MinIO's volume at {}", printable(.subject))]
pub struct StaleTarget {
    pub(super) subject: String,
}

impl ConversionProgress {
    /// Creates counters, and has each finding of the [`Outcome`] passed to `listener`.
    pub fn with_listener(listener: impl Fn(&Finding) + Send + Sync + 'static) -> Self {
        Self { listener: Some(Box::new(listener)), ..Self::default() }
    }

    /// Returns the number and the size of the versions that this run and earlier runs have copied.
    pub fn copied(&self) -> (u64, u64) {
        let (count, size) = self.present.read();
        (count + self.copied.load(Relaxed), size + self.transfer.bytes().0)
    }

    /// Returns the number and the size of the verified versions.
    pub fn verified(&self) -> (u64, u64) {
        self.verified.read()
    }
}

impl Tally {
    pub(super) fn add(&self, version: &Object) {
        self.count.fetch_add(1, Relaxed);
        self.size.fetch_add(version.size, Relaxed);
    }

    fn read(&self) -> (u64, u64) {
        (self.count.load(Relaxed), self.size.load(Relaxed))
    }
}

/// Runs `import --verify` from a volume. It prints nothing, uses no client configuration, and stops when dropped.
///
/// # Errors
///
/// Fails at the first failure of the volume or the target. The next call resumes, unless the error is [`StaleTarget`].
pub fn convert(env: &Env, conversion: Conversion) -> BoxFuture<'_, anyhow::Result<Outcome>> {
    Box::pin(async move {
        let Conversion { volume, s3_url, admin_url, keys, region, scope, progress } = conversion;
        let s3 = Endpoint::anonymous(&s3_url, &region)?.with_keys(keys.clone()).outlasting_throttling();
        let admin = Endpoint::anonymous(&admin_url, &region)?.with_keys(keys.clone());
        let source = VolumeSource::open(env, volume, Some(keys.access_key)).await?;
        let import = Arc::new(Import {
            env: env.clone(),
            options: options(scope),
            source: Box::new(source),
            target: Remote::new(Service::new(env, s3), "s3://".to_owned(), ""),
            admin: Some(Service::new(env, admin)),
            // The uploads from a volume keep no records.
            mover: Mover::new(env, progress.transfer.clone(), PathBuf::new()),
            report: Arc::new(Report::of_conversion(env, progress)),
            refused: Mutex::default(),
            follows_unrecorded: false.into(),
        });
        match import.run().await {
            Ok(()) => Ok(import.report.outcome()),
            Err(Error::Stale(stale)) => Err(stale.into()),
            Err(error) if error.has_code(&["XMinioStorageFull"]) => Err(anyhow::anyhow!(
                "a disk is full: enlarge the volume, or start a server on other disks and run `stonecrop import DIR...`"
            )),
            // The message already contains its causes.
            Err(error) => Err(anyhow::anyhow!("{error}")),
        }
    })
}

fn options(scope: Scope) -> ImportOptions {
    ImportOptions {
        buckets: Vec::new(),
        mode: Mode::Act,
        with_objects: scope == Scope::Everything,
        is_exact: false,
        allows_empty_source: false,
        // No client has used the target.
        allows_changed_target: true,
        verifies: true,
        follow: None,
        rate: None,
        iam: None,
        bucket_metadata: None,
        admin_url: None,
    }
}
