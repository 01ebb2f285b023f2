//! The `mb` and `rb` commands, which create and remove buckets.

use bytes::Bytes;
use http::{HeaderMap, HeaderValue};
use s3_client::{Checksum, ChecksumKind, Scope, count};
use s3_wire::Reason;
use s3_wire::extension::replication::GetReplication;
use s3_wire::extension::snapshots::RemoveBucket;
use s3_wire::xml::Writer;
use serde::Serialize;

use crate::bulk::pattern::Filter;
use crate::bulk::run::Mode;
use crate::commands::remove::{Removal, RemoveOptions};
use crate::services::place::Remote;
use crate::terminal::Consent;
use crate::terminal::output::Topic;
use crate::{Error, Result, Shell};

/// The options for a new bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct BucketOptions {
    /// Whether object lock is enabled. It requires versioning.
    pub(crate) with_lock: bool,
    /// Whether versioning is enabled.
    pub(crate) with_versioning: bool,
    /// Whether an existing bucket is accepted without an error.
    pub(crate) may_exist: bool,
}

/// How the removal of a bucket treats its objects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Remains {
    /// Fail if the bucket is not empty.
    Refuse,
    /// Delete the objects with all their versions.
    Delete,
}

#[derive(Serialize)]
struct Event<'a> {
    status: &'static str,
    action: &'static str,
    bucket: &'a str,
    path: String,
}

impl Shell {
    /// Creates buckets.
    ///
    /// # Errors
    ///
    /// Fails if a name is invalid, a request fails, or an existing bucket lacks the requested object lock.
    pub(crate) async fn make_buckets(&self, targets: &[String], options: BucketOptions) -> Result<()> {
        for target in whole_buckets(targets, |text| Remote::parse_new(&self.services, text))? {
            self.make_bucket(&target, options).await?;
        }
        Ok(())
    }

    /// Creates the bucket of `place`. If `place` has a key, the bucket may exist, and gets a marker for that folder.
    pub(crate) async fn make_bucket(&self, place: &Remote, options: BucketOptions) -> Result<()> {
        let target = place.at("");
        let mut headers = HeaderMap::new();
        if options.with_lock {
            headers.insert("x-amz-bucket-object-lock-enabled", HeaderValue::from_static("true"));
        }
        // Check for the bucket first, because Amazon S3 in us-east-1 and some other services report success when an
        // existing bucket is created.
        let is_there = target.service.has_bucket(&target.bucket).await.unwrap_or(false);
        if is_there && !options.may_exist && place.key.is_empty() {
            return Err(Error::BucketExists { name: target.shown() });
        }
        if is_there && options.with_lock {
            require_lock(&target).await?;
        }
        if !is_there {
            match target.service.create_bucket(&target.bucket, headers).await {
                // A concurrent job has created the bucket.
                Err(error)
                    if options.may_exist && !options.with_lock && error.has_code(&["BucketAlreadyOwnedByYou"]) => {}
                created => created.map_err(target.error())?,
            }
        }
        if options.with_versioning {
            enable_versions(&target).await?;
        }
        if !place.key.is_empty() {
            let (folder, sum) = (place.as_folder(), Checksum::of(ChecksumKind::Crc64Nvme, &[]));
            folder.service.put(folder.name(), Bytes::new(), HeaderMap::new(), sum).await.map_err(folder.error())?;
        }
        let event = Event { status: "success", action: "make", bucket: &target.bucket, path: place.shown() };
        self.output.report_as(Topic::NewBucket, &event, || format!("created {}", place.shown()))
    }

    /// Removes buckets.
    ///
    /// # Errors
    ///
    /// Fails if a name is invalid or a request fails.
    pub(crate) async fn remove_buckets(
        &self,
        targets: &[String],
        remains: Remains,
        mode: Mode,
        consent: Consent,
    ) -> Result<()> {
        // An empty variable in `BUCKET/$FOLDER/` must not select the whole bucket.
        if targets.iter().any(|text| text.trim_start_matches("s3://").ends_with("//")) {
            return Err(Error::Usage("the path has an empty folder name: expected a bucket without a key"));
        }
        for target in whole_buckets(targets, |text| Remote::parse(&self.services, text))? {
            // Deleting a snapshot needs confirmation, because unlike a bucket it is deleted even if it contains
            // objects.
            let is_snapshot = target.bucket.contains("--at-");
            if is_snapshot && mode == Mode::Act {
                consent.confirm(&format!("Permanently delete the snapshot {}?", target.shown()))?;
            }
            let mut is_removed = remains == Remains::Delete && mode == Mode::Act && remove_if_empty(&target).await?;
            if remains == Remains::Delete && !is_removed {
                is_removed = empty_bucket(self, &target, mode).await?;
            }
            if mode == Mode::Act && !is_removed {
                target.service.delete_bucket(&target.bucket).await.map_err(target.error())?;
            } else if remains == Remains::Refuse && has_versions(&target).await? && !is_snapshot {
                return Err(Error::Refused { place: target.shown(), message: "the bucket is not empty".to_owned() });
            }
            let (status, verb) = if mode == Mode::Act { ("success", "removed") } else { ("would", "would remove") };
            let event = Event { status, action: "remove", bucket: &target.bucket, path: target.shown() };
            self.output.report_as(Topic::RemovedBucket, &event, || format!("{verb} {}", target.shown()))?;
        }
        Ok(())
    }
}

/// Deletes all object versions in a bucket. Fails if any remains. Returns whether the bucket was removed with them.
async fn empty_bucket(shell: &Shell, bucket: &Remote, mode: Mode) -> Result<bool> {
    refuse_locked_versions(bucket).await?;
    let options = RemoveOptions {
        is_recursive: true,
        includes_named_object: false,
        removal: Removal::AllVersions,
        is_forced: true,
        allows_table_files: false,
        mode,
        filter: Filter::default(),
    };
    super::losses::confirm_removal(shell, std::slice::from_ref(bucket), &options).await.map_err(
        |error| match error {
            // The command may already have removed other buckets.
            Error::Declined => Error::Refused { place: bucket.shown(), message: error.to_string() },
            error => error,
        },
    )?;
    if mode == Mode::Act {
        if remove_if_replicated(bucket).await? {
            return Ok(true);
        }
        remove_catalog(shell, bucket, &options).await?;
    }
    let failures = shell.failures();
    let deleted = count(shell.remove_all(bucket, &options).await?, "version");
    if shell.failures() == failures {
        return Ok(false);
    }
    let message = format!("{deleted} deleted, but the bucket remains because its other versions cannot be deleted");
    Err(Error::Refused { place: bucket.shown(), message })
}

/// Removes a replicated bucket in one step, and returns whether it is one. Single deletions would reach its replicas.
async fn remove_if_replicated(bucket: &Remote) -> Result<bool> {
    match bucket.service.call(&bucket.bucket, &GetReplication {}).await {
        Ok(status) if status.paired || !status.targets.is_empty() => {}
        // The refusal of DeleteBucket tells it too, and needs no further permission.
        Err(error) if error.has_code(&["AccessDenied"]) => match bucket.service.delete_bucket(&bucket.bucket).await {
            Ok(()) => return Ok(true),
            Err(error) if error.has_reason(Reason::IsReplicated) => {}
            Err(error) if error.has_code(&["BucketNotEmpty"]) => return Ok(false),
            Err(error) => return Err(bucket.error()(error)),
        },
        Err(error) if !super::import::is_lasting(&error) && !matches!(error, s3_client::Error::NotStonecrop) => {
            return Err(bucket.error()(error));
        }
        _ => return Ok(false),
    }
    let Err(error) = bucket.service.call(&bucket.bucket, &RemoveBucket {}).await else { return Ok(true) };
    let message = format!(
        "emptying the bucket would empty its replicas too, and it cannot be removed in one step ({error}): end its \
         replication first with `stonecrop replicate delete`"
    );
    Err(Error::Refused { place: bucket.shown(), message })
}

/// Deletes the current records of an Iceberg catalog, which cannot be deleted by version ID. They go first, so that a
/// refusal or an interruption leaves no table without its files.
async fn remove_catalog(shell: &Shell, bucket: &Remote, options: &RemoveOptions) -> Result<()> {
    let Some(folder) = super::tables::catalog_folder(bucket).await else { return Ok(()) };
    let failures = shell.failures();
    shell.remove_all(&folder, &RemoveOptions { removal: Removal::Current, ..options.clone() }).await?;
    if shell.failures() == failures {
        return Ok(());
    }
    let message = "the table catalog cannot be deleted, so all other objects were kept: drop the tables and \
                   namespaces first, or use a key with the permission stonecrop:PutCatalog";
    Err(Error::Refused { place: bucket.shown(), message: message.to_owned() })
}

/// Fails if a retention period or a legal hold protects a version. The bucket could then be emptied only in part.
async fn refuse_locked_versions(bucket: &Remote) -> Result<()> {
    // Skip the check without an object lock configuration. A user who may not read that setting cannot read the
    // locks either.
    if !matches!(bucket.service.bucket_document(&bucket.bucket, "object-lock").await, Ok(Some(_))) {
        return Ok(());
    }
    let (scope, mut next) = (Scope { prefix: "", is_folded: false }, None);
    loop {
        let page = bucket.service.list_versions(&bucket.bucket, scope, next.as_ref()).await;
        let page = page.map_err(bucket.error())?;
        for version in page.objects.iter().filter(|version| !version.is_marker()).map(|it| bucket.at_version(it)) {
            let message = match version.service.is_locked(version.name()).await {
                Ok(false) => continue,
                Ok(true) => "the version is locked, so nothing was deleted from the bucket".to_owned(),
                Err(error) => {
                    let reason = error.refusal().map_or_else(|| error.to_string(), |refusal| refusal.code);
                    format!(
                        "the object lock of the version cannot be read ({reason}): delete the version with `rm \
                             --versions` first"
                    )
                }
            };
            return Err(Error::Refused { place: version.shown(), message });
        }
        next = page.next;
        if next.is_none() {
            return Ok(());
        }
    }
}

/// Parses bucket names. All names are validated before any bucket is changed.
fn whole_buckets(targets: &[String], locate: impl Fn(&str) -> Result<Remote>) -> Result<Vec<Remote>> {
    let parse = |text: &String| {
        let bucket = locate(text)?.in_bucket()?;
        let is_whole = bucket.key.trim_matches('/').is_empty();
        if is_whole {
            Ok(bucket.at(""))
        } else {
            Err(Error::Usage("expected a bucket without a key, as in s3://BUCKET"))
        }
    };
    targets.iter().map(parse).collect()
}

/// Returns whether the bucket was empty and is removed. Any obstacle other than its objects, such as a shadow or a
/// missing permission, fails here, before an object is deleted.
async fn remove_if_empty(bucket: &Remote) -> Result<bool> {
    match bucket.service.delete_bucket(&bucket.bucket).await {
        Ok(()) => Ok(true),
        Err(error) if error.has_code(&["BucketNotEmpty"]) && !error.has_reason(Reason::HasSnapshots) => Ok(false),
        Err(error) => Err(bucket.error()(error)),
    }
}

async fn has_versions(bucket: &Remote) -> Result<bool> {
    let page = bucket.service.list_versions(&bucket.bucket, Scope { prefix: "", is_folded: false }, None).await;
    Ok(!page.map_err(bucket.error())?.objects.is_empty())
}

/// Fails unless the existing bucket has object lock. `mb` does not enable it there, because that cannot be undone.
async fn require_lock(bucket: &Remote) -> Result<()> {
    let (_, has_lock) = bucket.service.versioning_and_lock(&bucket.bucket).await.map_err(bucket.error())?;
    if has_lock {
        return Ok(());
    }
    let message = "the bucket already exists without object lock: --with-lock enables it only for a new bucket";
    Err(Error::Refused { place: bucket.shown(), message: message.to_owned() })
}

async fn enable_versions(target: &Remote) -> Result<()> {
    let mut document = Writer::new("VersioningConfiguration");
    document.text("Status", "Enabled");
    let document = Some(Bytes::from(document.finish()));
    target.service.set_bucket_document(&target.bucket, "versioning", document).await.map_err(target.error())
}
