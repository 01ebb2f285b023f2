//! The `cp` and `mv` commands.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use env::{FileKind, UserFiles};
use s3_client::Scope;

use crate::bulk::file_name::relative;
use crate::bulk::overlap::{NESTED, Reserved, have_nested_names, probe_same_bucket};
use crate::bulk::pattern::Filter;
use crate::bulk::run::{Afterwards, Job, Mode, Run, Target};
use crate::bulk::tree::{Leaf, Leaves, is_behind_link};
use crate::services::place::{Place, Remote, last_part};
use crate::transfer::{Folder, needs_service};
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
}

/// Which source folders keep their names below the target. For other folders, only the content is copied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FolderNames {
    /// All source folders keep their names if there are several sources.
    OfSeveral,
    /// Source folders that are written without a trailing slash keep their names, as in `mc`. A target without a
    /// trailing slash is then treated as a folder if objects exist below it.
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
        let parse = |text: &String| Place::parse(&self.services, text);
        let keeps_name = |text: &String| match options.folder_names {
            FolderNames::OfSeveral => 1 < sources.len(),
            FolderNames::WithoutSlash => !matches!(text.rsplit('/').next(), Some("" | "." | "..")),
        };
        let keep_names: Vec<bool> = sources.iter().map(keeps_name).collect();
        let sources = sources.iter().map(parse).collect::<Result<Vec<_>>>()?;
        let is_folder = 1 < sources.len() || target.ends_with('/') || is_folder_here(Path::new(target));
        let target = match Place::parse(&self.services, target)? {
            Place::Remote(remote) => Place::Remote(remote.in_bucket()?),
            local => local,
        };
        sources.iter().try_for_each(|source| needs_service(source, &target))?;
        let is_folder = match &target {
            Place::Remote(remote) if is_folder || remote.key.is_empty() => true,
            Place::Remote(remote) if options.folder_names == FolderNames::WithoutSlash => {
                is_only_folder(remote).await?
            }
            _ => is_folder,
        };
        let reserved = reserve_sources(&sources, &target, options).await?;
        let run = Run::new(self, options.mode);
        let mut copying = Copying { shell: self, run: &run, options, target: &target, is_folder, reserved };
        for (source, keeps_name) in sources.iter().zip(keep_names) {
            match copying.copy_source(source, keeps_name).await {
                Err(error) if error.is_usage() => return Err(error),
                Err(error) => self.output.fail(&error),
                Ok(()) => {}
            }
        }
        run.finish().await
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
        let target = if keeps_name { own_folder(self.target, source)? } else { self.target.clone() };
        match (self.copy_tree(source, &target).await, source) {
            // No key was found below the source prefix, but an object may have exactly this name, so copy that.
            (0, Place::Remote(remote)) if !remote.is_folder() => self.copy_one(source).await,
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
                Ok(leaf) if !options.filter.has(&leaf.name) || targets.has_no_use_for(&leaf) => {}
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

    async fn copy_one(&mut self, source: &Place) -> Result<()> {
        let name = if self.is_folder { Some(last_part(source)?) } else { None };
        let leaf = self.shell.look_at(source).await?;
        if last_part(source).is_ok_and(|name| !self.options.filter.has(&name)) {
            return Ok(());
        }
        let target = match (self.target, name) {
            (_, Some(name)) => Targets::new(self.shell, self.target).at(&name),
            (Place::Remote(remote), None) => Target::Object(remote.clone()),
            (Place::Local(path), None) => Target::File(path.clone()),
        };
        self.begin(Job { afterwards: self.options.afterwards, ..Job::new(source.clone(), leaf, target) }).await;
        Ok(())
    }

    async fn begin(&mut self, job: Job) {
        match self.reserved.claim(&job) {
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
async fn reserve_sources(sources: &[Place], target: &Place, options: &CopyOptions) -> Result<Reserved> {
    let mut reserved = Reserved::new(sources.len());
    let Place::Remote(target) = target else { return Ok(reserved) };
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

/// Rejects a target that is the source or is inside it. A move onto itself would delete the object, and a recursive
/// copy into itself would never end.
fn refuse_itself(source: &Remote, target: &Remote, options: &CopyOptions) -> Result<()> {
    let is_within = options.is_recursive && target.as_folder().key.starts_with(&source.as_folder().key);
    let folder = source.key.rfind('/').map_or("", |at| &source.key[..=at]);
    let is_same = source.key == target.key || (target.key == folder && !options.is_recursive);
    if is_within || is_same { Err(NESTED) } else { Ok(()) }
}
