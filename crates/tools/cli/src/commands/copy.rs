//! The `cp` and `mv` commands.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use env::{FileKind, UnixMillis, UserFiles};
use s3_client::Scope;
use s3_wire::table_files::CATALOG_PREFIX;

use crate::bulk::entries::{Entries, Entry, Revision, View};
use crate::bulk::file_name::relative;
use crate::bulk::overlap::{NESTED, Reserved, have_nested_names, probe_same_bucket};
use crate::bulk::pattern::Filter;
use crate::bulk::run::{Afterwards, Job, Mode, Run, Target};
use crate::bulk::tree::{Leaf, Leaves, is_behind_link};
use crate::commands::tables::refuse_filter_in_catalog;
use crate::services::place::{Place, Remote, last_part};
use crate::transfer::Folder;
use crate::{Error, Result, Shell};

/// The options of `cp` and `mv`.
#[derive(Clone, Debug)]
pub(crate) struct CopyOptions {
    /// Whether folders are copied recursively.
    pub(crate) is_recursive: bool,
    /// Which source folders keep their names below the target, instead of only their content being copied.
    pub(crate) folder_names: FolderNames,
    /// Whether the sources are deleted after the copy.
    pub(crate) afterwards: Afterwards,
    /// Whether this is a dry run.
    pub(crate) mode: Mode,
    /// Selects the files to copy.
    pub(crate) filter: Filter,
    /// Selects the version of each source.
    pub(crate) revision: Revision,
}

impl CopyOptions {
    fn selects(&self, source: &Place, name: &str, leaf: &Leaf, now: UnixMillis) -> bool {
        let is_bucket = matches!(source, Place::Remote(remote) if remote.key.is_empty());
        // A filter would move a part of a table catalog, and with its claims the protection of the files.
        let spares_catalog = is_bucket && self.afterwards == Afterwards::Delete && self.filter.is_partial();
        if spares_catalog && name.starts_with(CATALOG_PREFIX) {
            return false;
        }
        self.filter.has(name) && self.filter.age.has(leaf.modified, now)
    }
}

/// Which source folders keep their names below the target. For other folders, only the content is copied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FolderNames {
    /// All source folders keep their names if there are several sources.
    OfSeveral,
    /// Source folders that are written without a trailing slash keep their names, as in `mc`. A target without a
    /// trailing slash is then treated as a folder if objects exist below it, or if the copy is recursive.
    WithoutSlash,
}

impl Shell {
    /// Copies files and objects to `target`. The target is a folder if it ends with a slash, is an existing folder, or
    /// there are several sources. By default, the content of a single source folder is copied directly into the target,
    /// and several folders keep their names.
    ///
    /// # Errors
    ///
    /// Fails if the arguments are invalid or the target cannot be checked. Failures of single files are reported, and
    /// the command continues.
    pub(crate) async fn copy(&self, sources: &[String], target: &str, options: &CopyOptions) -> Result<()> {
        if options.afterwards == Afterwards::Delete && options.revision != Revision::Current {
            return Err(Error::Usage("only current versions can be moved"));
        }
        if matches!(options.revision, Revision::Id(_)) && (options.is_recursive || 1 < sources.len()) {
            return Err(Error::Usage("--version-id requires a single source object"));
        }
        let parse = |text: &String| Place::parse(&self.services, text);
        let keeps_name = |text: &String| match options.folder_names {
            FolderNames::OfSeveral => 1 < sources.len(),
            FolderNames::WithoutSlash => !matches!(text.rsplit('/').next(), Some("" | "." | "..")),
        };
        let keep_names: Vec<bool> = sources.iter().map(keeps_name).collect();
        let mut sources = sources.iter().map(parse).collect::<Result<Vec<_>>>()?;
        let is_mc_tree = options.is_recursive && options.folder_names == FolderNames::WithoutSlash;
        let is_folder = is_mc_tree || 1 < sources.len() || target.ends_with('/') || is_folder_here(Path::new(target));
        let mut target = match Place::parse(&self.services, target)? {
            Place::Remote(remote) => Place::Remote(remote.in_bucket()?),
            local => local,
        };
        self.services.find_remote_side(&mut sources, &mut target).await;
        sources.iter().try_for_each(|source| self.check_local_copy(source, &target))?;
        let is_folder = match &target {
            Place::Remote(remote) if is_folder || remote.key.is_empty() => true,
            Place::Remote(remote) if options.folder_names == FolderNames::WithoutSlash => {
                is_only_folder(remote).await?
            }
            _ => is_folder,
        };
        let reserved = match (&sources[..], &target) {
            ([Place::Remote(source)], Place::Remote(target))
                if !(options.is_recursive && keep_names[0]) && rewrites_in_place(self, source, target, options) =>
            {
                Reserved::new(1)
            }
            _ => reserve_sources(self, &sources, &target, options).await?,
        };
        let run = Run::new(self, options.mode);
        let (now, failures) = (self.env.clock.now(), self.failures());
        let mut copying =
            Copying { shell: self, run: &run, options, target: &target, is_folder, reserved, now, folders: Vec::new() };
        for (source, keeps_name) in sources.iter().zip(keep_names) {
            match copying.copy_source(source, keeps_name).await {
                Err(error) if error.is_usage() => return Err(error),
                Err(error) => self.output.fail(&error),
                Ok(()) => {}
            }
        }
        let folders = copying.folders;
        run.finish().await?;
        if options.afterwards == Afterwards::Delete && options.mode == Mode::Act && self.failures() == failures {
            for folder in &folders {
                self.report_unmoved(folder, &target, options, now).await;
            }
        }
        Ok(())
    }

    /// Lists a moved folder again, and reports a failure if files were written behind the first listing.
    async fn report_unmoved(&self, folder: &Place, target: &Place, options: &CopyOptions, now: UnixMillis) {
        let (targets, mut leaves) = (Targets::new(self, target), Leaves::of(&self.env, folder));
        while let Some(found) = leaves.next().await {
            match found {
                Ok(leaf) if !options.selects(folder, &leaf.name, &leaf, now) || targets.has_no_use_for(&leaf) => {}
                Ok(leaf) if is_behind_link(&self.env, folder, &leaf.name) => {}
                Ok(leaf) => return self.fail(&super::remove::written_meanwhile(inside(folder, &leaf.name).shown())),
                // A symbolic link to a moved file now dangles.
                Err(_) if matches!(folder, Place::Local(_)) => {}
                Err(error) => self.fail(&error),
            }
        }
    }

    /// Returns the size, modification time and ETag of a single file or object.
    pub(crate) async fn look_at(&self, place: &Place) -> Result<Leaf> {
        match place {
            Place::Local(path) => {
                let found = UserFiles.stat(path).map_err(Error::file("read", path))?;
                Ok(Leaf { name: String::new(), size: found.size, modified: found.modified, etag: None })
            }
            Place::Remote(remote) => {
                let found = remote.service.head_explained(remote.name()).await.map_err(remote.error())?;
                let (size, modified, etag) = (found.size, found.modified, Some(found.etag));
                Ok(Leaf { name: String::new(), size, modified, etag })
            }
        }
    }
}

/// One `cp` or `mv` in progress.
struct Copying<'a> {
    shell: &'a Shell,
    run: &'a Run,
    options: &'a CopyOptions,
    target: &'a Place,
    /// Whether the target is a folder, so that a single copied file keeps its name below it.
    is_folder: bool,
    reserved: Reserved,
    /// The time from which the ages of files are measured.
    now: UnixMillis,
    /// The source folders that had files.
    folders: Vec<Place>,
}

impl Copying<'_> {
    async fn copy_source(&mut self, source: &Place, keeps_name: bool) -> Result<()> {
        let is_tree = match source {
            Place::Local(path) => is_folder_here(path),
            Place::Remote(remote) => self.options.is_recursive || remote.is_folder(),
        };
        if !is_tree {
            return self.copy_one(source).await;
        }
        if !self.options.is_recursive {
            return Err(Error::Usage("copying a folder requires --recursive"));
        }
        if let (Place::Remote(folder), Afterwards::Delete) = (source, self.options.afterwards) {
            refuse_filter_in_catalog(folder, &self.options.filter)?;
        }
        let target = if keeps_name { own_folder(self.target, source)? } else { self.target.clone() };
        let seen = match (&self.options.revision, source) {
            (Revision::At(time), Place::Remote(_)) => self.copy_past_tree(source, &target, *time).await?,
            (Revision::Current, _) => self.copy_tree(source, &target).await,
            _ => return Err(Error::Usage("a local file has no versions")),
        };
        self.folders.extend((0 < seen).then(|| source.clone()));
        match (seen, source) {
            // No key was found below the source prefix, but an object may have exactly this name, so copy that.
            (0, Place::Remote(remote)) if !remote.is_folder() => {
                let copied = self.copy_one(source).await;
                let is_missing = matches!(&copied, Err(Error::Service { source, .. }) if source.is_not_found());
                let is_empty_folder = is_missing && remote.service.head(remote.as_folder().name()).await.is_ok();
                if is_empty_folder { Ok(()) } else { copied }
            }
            // No key was found below the source folder. It then exists only if it has a marker object.
            (0, Place::Remote(remote)) if !remote.key.is_empty() => match remote.service.head(remote.name()).await {
                Err(error) if error.is_not_found() => Err(Error::Nothing { name: remote.shown() }),
                found => found.map(drop).map_err(remote.error()),
            },
            _ => Ok(()),
        }
    }

    /// Starts to copy all files below `source`, and returns the number of listed entries.
    async fn copy_tree(&mut self, source: &Place, target: &Place) -> u64 {
        let Self { shell, options, .. } = *self;
        let targets = Targets::new(shell, target);
        let mut leaves = Leaves::of(&shell.env, source);
        let (mut seen, mut linked) = (0, 0);
        while let Some(found) = leaves.next().await {
            seen += 1;
            match found {
                Ok(leaf) if !self.selects(source, &leaf.name, &leaf) || targets.has_no_use_for(&leaf) => {}
                Ok(leaf) => {
                    let stays =
                        options.afterwards == Afterwards::Delete && is_behind_link(&shell.env, source, &leaf.name);
                    linked += u64::from(stays);
                    let afterwards = if stays { Afterwards::Keep } else { options.afterwards };
                    let target = targets.at(&leaf.name);
                    self.begin(Job { afterwards, ..Job::new(inside(source, &leaf.name), leaf, target) }).await;
                }
                Err(error) => shell.output.fail(&error),
            }
        }
        shell.report_linked(linked);
        seen
    }

    /// Like [`Copying::copy_tree`], for the versions that were current at `time`.
    async fn copy_past_tree(&mut self, source: &Place, target: &Place, time: UnixMillis) -> Result<u64> {
        let (targets, mut seen) = (Targets::new(self.shell, target), 0);
        let view = View { is_recursive: true, with_versions: false, at: Some(time) };
        let mut entries = Entries::open(self.shell, &inside(source, ""), view).await?;
        while let Some(Entry { place, name, object, .. }) = entries.next(self.shell).await? {
            seen += 1;
            let leaf = Leaf { name, size: object.size, modified: object.modified, etag: Some(object.etag) };
            if !leaf.name.is_empty() && self.selects(source, &leaf.name, &leaf) && !targets.has_no_use_for(&leaf) {
                let target = targets.at(&leaf.name);
                self.begin(Job::new(place, leaf, target)).await;
            }
        }
        Ok(seen)
    }

    fn selects(&self, source: &Place, name: &str, leaf: &Leaf) -> bool {
        self.options.selects(source, name, leaf, self.now)
    }

    async fn copy_one(&mut self, source: &Place) -> Result<()> {
        let source = &self.options.revision.of(self.shell, source).await?;
        let name = if self.is_folder { Some(last_part(source)?) } else { None };
        let leaf = self.shell.look_at(source).await?;
        if !self.selects(source, &last_part(source).unwrap_or_default(), &leaf) {
            return Ok(());
        }
        let target = match (self.target, name) {
            (_, Some(name)) => Targets::new(self.shell, self.target).at(&name),
            (Place::Remote(remote), None) => Target::Object(remote.clone()),
            (Place::Local(path), None) => {
                self.create_parent(path)?;
                Target::File(path.clone())
            }
        };
        self.begin(Job { afterwards: self.options.afterwards, ..Job::new(source.clone(), leaf, target) }).await;
        Ok(())
    }

    /// Creates the missing folders above a target file, as `mc` does.
    fn create_parent(&self, file: &Path) -> Result<()> {
        let is_wanted = self.options.folder_names == FolderNames::WithoutSlash && self.options.mode == Mode::Act;
        let Some(parent) = file.parent().filter(|parent| is_wanted && *parent != Path::new("")) else { return Ok(()) };
        self.shell.env.files.create_directories(parent).map_err(Error::file("create", parent))
    }

    async fn begin(&mut self, job: Job) {
        match self.reserved.claim(&self.shell.env, &job) {
            Ok(()) => self.run.copy(job).await,
            Err(error) => self.shell.output.fail(&error),
        }
    }
}

/// The destination of the files in a recursive copy.
pub(crate) enum Targets {
    Below(Remote),
    InFolder(Arc<Folder>),
}

impl Targets {
    pub(crate) fn new(shell: &Shell, target: &Place) -> Self {
        match target {
            Place::Remote(remote) => Self::Below(remote.as_folder()),
            Place::Local(path) => Self::InFolder(Arc::new(Folder::new(&shell.env, path))),
        }
    }

    /// Returns the destination of the file `name`.
    pub(crate) fn at(&self, name: &str) -> Target {
        match self {
            Self::Below(folder) => Target::Object(folder.at(format!("{}{name}", folder.key))),
            Self::InFolder(folder) => Target::InFolder(folder.clone(), name.to_owned()),
        }
    }

    /// Returns whether `leaf` is a folder marker that a download skips. Local folders are created with their files.
    pub(crate) fn has_no_use_for(&self, leaf: &Leaf) -> bool {
        matches!(self, Self::InFolder(_)) && leaf.size == 0 && leaf.name.ends_with('/')
    }
}

/// Returns the location of the file or object `name` in a folder.
pub(crate) fn inside(folder: &Place, name: &str) -> Place {
    match folder {
        Place::Remote(remote) => {
            let folder = remote.as_folder();
            Place::Remote(folder.at(format!("{}{name}", folder.key)))
        }
        // Joining the name is safe: file names come from a directory traversal, and keys are validated again before
        // they are written.
        Place::Local(path) => Place::Local(path.join(name.trim_start_matches('/'))),
    }
}

/// Returns the destination of a source folder that keeps its name.
fn own_folder(target: &Place, source: &Place) -> Result<Place> {
    let name = last_part(source)?;
    Ok(match target {
        Place::Local(path) => Place::Local(path.join(relative(&name)?)),
        Place::Remote(_) => inside(target, &name),
    })
}

/// Returns whether objects exist below a key that is not itself an object. Returns false if the user may not list the
/// bucket.
async fn is_only_folder(target: &Remote) -> Result<bool> {
    let scope = Scope { prefix: &target.as_folder().key, is_folded: true };
    match target.service.list(&target.bucket, scope, None).await {
        Ok(page) if page.objects.is_empty() && page.folders.is_empty() => Ok(false),
        Ok(_) => Ok(target.service.head(target.name()).await.is_err()),
        Err(error) if error.has_code(&["AccessDenied"]) => Ok(false),
        Err(error) => Err(target.error()(error)),
    }
}

fn is_folder_here(path: &Path) -> bool {
    UserFiles.stat(path).is_ok_and(|found| found.kind == FileKind::Directory)
}

/// Reserves the sources that the command could overwrite, and refuses a target that is a source or lies in one.
async fn reserve_sources(shell: &Shell, sources: &[Place], target: &Place, options: &CopyOptions) -> Result<Reserved> {
    let mut reserved = Reserved::new(sources.len());
    let Place::Remote(target) = target else {
        for source in sources {
            if let Place::Local(path) = source {
                reserved.add_path(&shell.env, path);
            }
        }
        return Ok(reserved);
    };
    let deletes = options.afterwards == Afterwards::Delete && options.mode == Mode::Act;
    let mut is_same_by_alias = BTreeMap::new();
    for source in sources {
        let Place::Remote(source) = source else { continue };
        if !have_nested_names(source, target) {
            continue;
        }
        if !is_same_by_alias.contains_key(&source.start) {
            let is_same =
                source.service.is_same(&target.service) || (deletes && probe_same_bucket(source, target).await?);
            is_same_by_alias.insert(&source.start, is_same);
        }
        if is_same_by_alias[&source.start] {
            refuse_itself(source, target, options)?;
            reserved.add_object(source);
            if options.is_recursive {
                reserved.add_folder(source);
            }
        }
    }
    Ok(reserved)
}

/// Returns whether a copy gives objects new attributes or an earlier content under their own keys.
fn rewrites_in_place(shell: &Shell, source: &Remote, target: &Remote, options: &CopyOptions) -> bool {
    let has_attributes = !shell.transfer.headers.is_empty() || !shell.transfer.encryption.is_empty();
    let keeps_keys = !options.is_recursive || source.as_folder().key == target.as_folder().key;
    options.afterwards == Afterwards::Keep && keeps_keys && (has_attributes || options.revision != Revision::Current)
}

/// Rejects a target that is the source or is inside it. A move onto itself would delete the object, and a recursive
/// copy into itself would never end.
fn refuse_itself(source: &Remote, target: &Remote, options: &CopyOptions) -> Result<()> {
    let is_within = options.is_recursive && target.as_folder().key.starts_with(&source.as_folder().key);
    let folder = source.key.rfind('/').map_or("", |at| &source.key[..=at]);
    let is_same = source.key == target.key || (target.key == folder && !options.is_recursive);
    if is_within || is_same { Err(NESTED) } else { Ok(()) }
}
