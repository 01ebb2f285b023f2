//! The `rm` command, and the batched deletion that other commands use.

use std::collections::BTreeSet;

use env::UnixMillis;
use s3_client::{Deletion, Histories, KeyRange, Object, Scope, Undeleted, count};
use s3_wire::table_files::CATALOG_PREFIX;
use s3_wire::xml::is_writable;

use crate::bulk::age::Age;
use crate::bulk::pattern::Filter;
use crate::bulk::run::Mode;
use crate::commands::locate::Selection;
use crate::commands::tables::refuse_filter_in_catalog;
use crate::services::place::{Place, Remote};
use crate::terminal::output::Topic;
use crate::{Error, Result, Shell};

/// The maximum number of keys in one DeleteObjects request.
const BATCH_SIZE: usize = 1000;

/// The error codes for an object that was replaced or deleted after it was selected. A new object stays.
const GONE: [&str; 2] = ["PreconditionFailed", "NoSuchKey"];

/// The options of a deletion.
#[derive(Clone, Debug)]
pub(crate) struct RemoveOptions {
    /// Whether all keys below a name are deleted.
    pub(crate) is_recursive: bool,
    /// Whether a recursive deletion also deletes the object that is named exactly like the folder, as in `mc`.
    /// A deletion that is not recursive can then name the marker object of a folder.
    pub(crate) includes_named_object: bool,
    /// The data that is deleted for each selected key.
    pub(crate) removal: Removal,
    /// Whether a whole bucket may be emptied.
    pub(crate) is_forced: bool,
    /// Whether objects in the locations of tables may be deleted.
    pub(crate) allows_table_files: bool,
    /// Whether this is a dry run.
    pub(crate) mode: Mode,
    /// Selects the objects in a recursive deletion.
    pub(crate) filter: Filter,
}

/// The data that a deletion removes from a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Removal {
    /// The current object. A versioned bucket only adds a delete marker.
    Current,
    AllVersions,
    /// The noncurrent versions and the delete markers.
    Noncurrent,
    /// The version with this ID.
    Version(String),
    /// The incomplete multipart uploads.
    Uploads,
}

/// The treatment of the files of a bucket's Iceberg tables (decision 0067).
#[derive(Clone, Copy, PartialEq, Eq)]
enum TableFiles {
    /// They are kept while the catalog has their table.
    Keep,
    /// They are deleted unless a record of the catalog cannot be. This serves the copy of a whole warehouse.
    FollowCatalog,
    Delete,
}

impl RemoveOptions {
    fn table_files(&self) -> TableFiles {
        if self.allows_table_files || self.removal == Removal::Noncurrent {
            TableFiles::Delete
        } else {
            TableFiles::Keep
        }
    }

    /// Returns whether the selection depends on the state of an object, and not only on its key.
    fn selects_by_state(&self) -> bool {
        self.filter.age != Age::default() || self.removal == Removal::Noncurrent
    }

    /// Returns the deletion of a selected object or version. It spares an unselected object that takes its place.
    /// Only the time `modified` identifies an object with the same content.
    fn deletion(&self, key: String, version: Option<String>, etag: String, modified: Option<UnixMillis>) -> Deletion {
        let is_replaceable = version.as_ref().is_none_or(|id| id == "null");
        let etag = (is_replaceable && self.selects_by_state() && !etag.is_empty()).then_some(etag);
        Deletion { key, version, modified: etag.as_ref().and(modified), etag }
    }

    /// Returns whether an object or version in the listing of `start` is to be deleted.
    pub(super) fn selects_version(&self, start: &Remote, object: &Object, now: UnixMillis) -> bool {
        let is_current = object.version.as_ref().is_none_or(|version| version.is_latest && !version.is_marker);
        let is_kept = is_current && self.removal == Removal::Noncurrent;
        !is_kept && self.selects(start, &object.key) && self.filter.age.has(object.modified, now)
    }

    /// Returns whether the listing of `start` has nothing to delete from `key` on. A key sorts before all longer keys
    /// that start with it.
    pub(super) fn ends_before(&self, start: &Remote, key: &str) -> bool {
        !self.is_recursive && key != start.key
    }

    /// Returns whether a key in the listing of `start` is to be deleted.
    pub(super) fn selects(&self, start: &Remote, key: &str) -> bool {
        // A filter would take a part of the catalog, and with its claims the protection of the files.
        let spares_catalog = self.filter.is_partial() && self.table_files() == TableFiles::Keep;
        if spares_catalog && start.key.is_empty() && key.starts_with(CATALOG_PREFIX) {
            return false;
        }
        let name = key.strip_prefix(&start.key).unwrap_or(key);
        if self.is_recursive {
            self.filter.has(name)
        } else {
            name.is_empty() && self.filter.has(key.rsplit('/').next().unwrap_or(key))
        }
    }
}

/// Deletes objects of one bucket in batches.
pub(crate) struct Deleter<'a> {
    shell: &'a Shell,
    bucket: Remote,
    mode: Mode,
    table_files: TableFiles,
    batch: Vec<Deletion>,
    deleted: u64,
}

impl<'a> Deleter<'a> {
    fn new(shell: &'a Shell, bucket: Remote, mode: Mode, table_files: TableFiles) -> Self {
        Self { shell, bucket, mode, table_files, batch: Vec::new(), deleted: 0 }
    }

    /// Adds an object or a version to the batch, and sends the batch if it is full.
    pub(crate) async fn delete(&mut self, deletion: Deletion) -> Result<()> {
        self.batch.push(deletion);
        if self.batch.len() == BATCH_SIZE { self.send().await } else { Ok(()) }
    }

    /// Sends the last batch, and returns the total number of deletions.
    pub(crate) async fn finish(mut self) -> Result<u64> {
        self.send().await?;
        Ok(self.deleted)
    }

    async fn send(&mut self) -> Result<()> {
        let batch = std::mem::take(&mut self.batch);
        if self.mode == Mode::DryRun {
            self.deleted += batch.len() as u64;
            for Deletion { key, version, .. } in &batch {
                self.shell.report_deletion("would", &self.bucket.shown_key(key), version.as_deref());
            }
            return Ok(());
        }
        // A key that XML cannot represent is deleted by a separate request, which has the key in its path.
        let (listed, single): (Vec<_>, Vec<_>) = batch.into_iter().partition(|it| it.key.chars().all(is_writable));
        // The records go first, because they decide which keys are the files of tables.
        let (records, others): (Vec<_>, Vec<_>) = listed.into_iter().partition(|it| it.key.starts_with(CATALOG_PREFIX));
        if !self.send_listed(&records).await? && self.table_files == TableFiles::FollowCatalog {
            self.table_files = TableFiles::Keep;
        }
        self.send_listed(&others).await?;
        for Deletion { key, version, etag, .. } in single {
            let object = self.bucket.at(&key);
            let name = s3_client::ObjectName { version: version.as_deref(), ..object.name() };
            match object.service.delete_same(name, etag.as_deref()).await {
                Ok(()) => self.report_key(&key, version.as_deref()),
                Err(error) if error.has_code(&GONE) => {}
                Err(error) => self.shell.output.fail(&object.error()(error)),
            }
        }
        Ok(())
    }

    /// Sends one DeleteObjects request. Returns whether it has deleted all of `listed`.
    async fn send_listed(&mut self, listed: &[Deletion]) -> Result<bool> {
        if listed.is_empty() {
            return Ok(true);
        }
        let Remote { service, bucket, .. } = &self.bucket;
        let left = match self.table_files {
            TableFiles::Keep => service.delete_outside_tables(bucket, listed).await,
            TableFiles::FollowCatalog | TableFiles::Delete => service.delete_all(bucket, listed).await,
        };
        let mut left = left.map_err(self.bucket.error())?;
        let is_complete = left.is_empty();
        for Undeleted { key, message, .. } in left.iter().filter(|it| !GONE.contains(&it.code.as_str())) {
            self.shell.output.fail(&Error::Undeleted { name: self.bucket.shown_key(key), message: message.clone() });
        }
        for Deletion { key, version, .. } in listed {
            // Report the keys that were deleted. Each error in the DeleteObjects response accounts for one version of
            // its key.
            match left.iter().position(|undeleted| undeleted.key == *key) {
                Some(at) => drop(left.swap_remove(at)),
                None => self.report_key(key, version.as_deref()),
            }
        }
        Ok(is_complete)
    }

    fn report_key(&mut self, key: &str, version: Option<&str>) {
        self.deleted += 1;
        if self.shell.output.is_json() || self.shell.is_verbose {
            self.shell.report_deletion("success", &self.bucket.shown_key(key), version);
        }
    }
}

impl Shell {
    /// Deletes objects.
    ///
    /// # Errors
    ///
    /// Fails if the arguments are invalid or a request fails. Objects that cannot be deleted are reported, and the
    /// command continues.
    pub(crate) async fn remove(&self, targets: &[String], options: &RemoveOptions) -> Result<()> {
        if !options.is_recursive && !options.filter.is_empty() {
            return Err(Error::Usage("--include and --exclude require --recursive"));
        }
        let parse = |text: &String| Remote::parse_unambiguous(&self.services, text)?.in_bucket();
        let targets = targets.iter().map(parse).collect::<Result<Vec<_>>>()?;
        for target in &targets {
            let is_folder = if options.includes_named_object { target.key.is_empty() } else { target.is_folder() };
            if is_folder && !options.is_recursive {
                return Err(Error::Usage("deleting a folder or the contents of a bucket requires --recursive"));
            }
            if target.key.is_empty() && !options.is_forced && options.mode == Mode::Act {
                return Err(Error::Usage(
                    "this deletes all objects in the bucket: pass --force to confirm, or --dry-run to preview",
                ));
            }
            if options.is_recursive && options.removal != Removal::Uploads && options.table_files() == TableFiles::Keep
            {
                refuse_filter_in_catalog(target, &options.filter)?;
            }
        }
        super::losses::confirm_removal(self, &targets, options).await?;
        let mut deleted = 0;
        for target in targets {
            if options.removal == Removal::Uploads {
                deleted += self.abort_uploads(&target, options).await?;
                continue;
            }
            if options.is_recursive && options.includes_named_object && !target.is_folder() {
                deleted += self.remove_named(&target, options).await?;
            }
            deleted += match &options.removal {
                Removal::Current if options.is_recursive => self.remove_all(&target, options).await?,
                Removal::Current => self.remove_one(target, options).await?,
                Removal::Version(id) => self.remove_one(target.pinned_to(id), options).await?,
                Removal::AllVersions if options.filter.age == Age::default() => self.erase(&target, options).await?,
                _ => self.remove_all(&target, options).await?,
            };
        }
        if !self.output.is_json() {
            self.output.report_as(Topic::DeletionTotals, &(), || match options.mode {
                Mode::Act => format!("deleted {}", count(deleted, "object")),
                Mode::DryRun => format!("nothing was changed: {} to delete", count(deleted, "object")),
            })?;
        }
        Ok(())
    }

    async fn remove_one(&self, target: Remote, options: &RemoveOptions) -> Result<u64> {
        // Check that the object exists, because S3 reports success when a missing key is deleted, which would hide a
        // typing mistake.
        let age = options.filter.age;
        let (etag, modified) = match target.service.head_explained(target.name()).await {
            Ok(found) if !age.has(found.modified, self.env.clock.now()) => return Ok(0),
            Ok(found) => (found.etag.clone(), found.is_of_stonecrop().then_some(found.modified)),
            // An object with a customer key (400) and a delete marker (405) exist, but cannot be read.
            Err(s3_client::Error::Refused { status, .. })
                if matches!(status.as_u16(), 400 | 405) && age == Age::default() =>
            {
                (String::new(), None)
            }
            Err(error) => return Err(target.error()(error)),
        };
        let mut deleter = Deleter::new(self, target.clone(), options.mode, options.table_files());
        let version = target.name().version.map(str::to_owned);
        deleter.delete(options.deletion(target.key.clone(), version, etag, modified)).await?;
        deleter.finish().await
    }

    /// Deletes the object that has the name of the folder `target`, if there is one.
    async fn remove_named(&self, target: &Remote, options: &RemoveOptions) -> Result<u64> {
        let deleted = self.remove_all(target, &RemoveOptions { is_recursive: false, ..options.clone() }).await;
        // A denied listing is no error unless the object exists: a policy for `home/alice/*` permits no listing of
        // `home/alice`.
        let is_denied = matches!(&deleted, Err(error) if error.has_code(&["AccessDenied"]));
        if is_denied && target.service.head(target.name()).await.is_err() { Ok(0) } else { deleted }
    }

    /// Deletes all versions of the selected keys, and warns if their data remains elsewhere, such as in snapshots.
    async fn erase(&self, target: &Remote, options: &RemoveOptions) -> Result<u64> {
        let failures = self.failures();
        let deleted = self.remove_all(target, options).await?;
        if !options.is_recursive && deleted == 0 && self.failures() == failures {
            let message = "no such object; deleting a folder requires --recursive".to_owned();
            let error = Error::Refused { place: target.shown(), message };
            // `mc` succeeds if the key has no versions.
            if options.includes_named_object { self.output.warn(&error) } else { self.fail(&error) }
        }
        if options.mode == Mode::Act && options.is_recursive {
            let folder = target.as_folder();
            self.warn_of_remains(&folder, Selection::Folder(&folder.key, &options.filter)).await;
        } else if options.mode == Mode::Act {
            self.warn_of_remains(target, Selection::Key(&target.key)).await;
        }
        Ok(deleted)
    }

    /// Deletes the objects below `target`, or only that object if the deletion is not recursive.
    ///
    /// The delete markers of a key are deleted last, and only if no other version remains. Otherwise a deleted object
    /// would reappear when a version is locked or the command is killed.
    pub(crate) async fn remove_all(&self, target: &Remote, options: &RemoveOptions) -> Result<u64> {
        let start = if options.is_recursive { target.as_folder() } else { target.clone() };
        let mut deleter = Deleter::new(self, start.clone(), options.mode, options.table_files());
        let (mut next, mut has_markers, now) = (None, false, self.env.clock.now());
        let failures = self.failures();
        loop {
            let scope = Scope { prefix: &start.key, is_folded: false };
            let page = if options.removal != Removal::Current {
                start.service.list_versions(&start.bucket, scope, next.as_ref()).await
            } else {
                start.service.list(&start.bucket, scope, next.as_ref()).await
            };
            let page = page.map_err(start.error())?;
            let is_past = page.objects.last().is_some_and(|object| options.ends_before(&start, &object.key));
            for object in page.objects.into_iter().filter(|object| options.selects_version(&start, object, now)) {
                if object.is_marker() && options.mode == Mode::Act {
                    has_markers = true;
                } else {
                    let modified = page.is_of_stonecrop.then_some(object.modified);
                    let version = object.version.map(|it| it.id);
                    deleter.delete(options.deletion(object.key, version, object.etag, modified)).await?;
                }
            }
            next = page.next;
            if next.is_none() || is_past {
                break;
            }
        }
        if has_markers {
            deleter.send().await?;
            delete_lone_markers(&mut deleter, &start, options, now).await?;
        }
        let deleted = deleter.finish().await?;
        // An age or `--non-current` selects a moving set, which is not expected to become empty.
        if !options.selects_by_state()
            && options.is_recursive
            && options.mode == Mode::Act
            && 0 < deleted
            && self.failures() == failures
            && let Some(key) = first_selected(&start, options).await?
        {
            self.fail(&written_meanwhile(start.shown_key(&key)));
        }
        Ok(deleted)
    }

    /// Deletes files and objects; returns their number. The buckets in `warehouses` may lose table files.
    pub(crate) async fn delete_places(
        &self,
        places: Vec<Place>,
        mode: Mode,
        warehouses: &BTreeSet<String>,
    ) -> Result<u64> {
        let mut deleter: Option<Deleter<'_>> = None;
        let mut deleted = 0;
        for place in places {
            match place {
                Place::Remote(remote) => {
                    let is_elsewhere = |deleter: &mut Deleter<'_>| deleter.bucket.bucket != remote.bucket;
                    if let Some(former) = deleter.take_if(is_elsewhere) {
                        deleted += former.finish().await?;
                    }
                    let is_copy = warehouses.contains(&remote.bucket);
                    let table_files = if is_copy { TableFiles::FollowCatalog } else { TableFiles::Keep };
                    let deleter = deleter.get_or_insert_with(|| Deleter::new(self, remote.clone(), mode, table_files));
                    deleter.delete(Deletion::of(remote.key)).await?;
                }
                Place::Local(path) if mode == Mode::Act => match self.env.files.remove(&path) {
                    Ok(()) => {
                        deleted += 1;
                        if self.output.is_json() || self.is_verbose {
                            self.report_deletion("success", &path.to_string_lossy(), None);
                        }
                    }
                    Err(error) => self.output.fail(&Error::file("delete", path)(error)),
                },
                Place::Local(path) => {
                    deleted += 1;
                    self.report_deletion("would", &path.to_string_lossy(), None);
                }
            }
        }
        match deleter {
            Some(deleter) => Ok(deleted + deleter.finish().await?),
            None => Ok(deleted),
        }
    }
}

/// Returns the error for an object or a file that remains in a folder that was moved or deleted.
pub(super) fn written_meanwhile(place: String) -> Error {
    let message = "it was written while the command ran, and remains in the folder, as may others: stop their writer, \
                   and repeat the command";
    Error::Refused { place, message: message.to_owned() }
}

/// Returns the key of the first object or version below `start` that `options` selects.
async fn first_selected(start: &Remote, options: &RemoveOptions) -> Result<Option<String>> {
    let (scope, mut next) = (Scope { prefix: &start.key, is_folded: false }, None);
    loop {
        let page = match options.removal {
            Removal::Current => start.service.list(&start.bucket, scope, next.as_ref()).await,
            _ => start.service.list_versions(&start.bucket, scope, next.as_ref()).await,
        };
        let page = page.map_err(start.error())?;
        let found = page.objects.into_iter().map(|object| object.key).find(|key| options.selects(start, key));
        next = page.next;
        if found.is_some() || next.is_none() {
            return Ok(found);
        }
    }
}

/// Deletes the selected delete markers of the keys that have no other selected version.
async fn delete_lone_markers(
    deleter: &mut Deleter<'_>,
    start: &Remote,
    options: &RemoveOptions,
    now: UnixMillis,
) -> Result<()> {
    let range = KeyRange { prefix: start.key.clone(), with_versions: true, ..KeyRange::default() };
    let mut histories = Histories::new(&start.service, &start.bucket, range);
    while let Some(mut history) = histories.next().await.map_err(start.error())? {
        if options.ends_before(start, &history.key) {
            break;
        }
        history.versions.retain(|version| options.selects_version(start, version, now));
        if history.versions.iter().all(Object::is_marker) {
            for marker in history.versions {
                deleter
                    .delete(Deletion { version: marker.version.map(|it| it.id), ..Deletion::of(marker.key) })
                    .await?;
            }
        }
    }
    Ok(())
}
