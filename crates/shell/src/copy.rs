//! `cp` and `mv`.

use std::path::Path;
use std::sync::Arc;

use env::{FileKind, UserFiles};

use crate::file_name::relative;
use crate::pattern::Filter;
use crate::place::{Place, Remote, last_part};
use crate::run::{Afterwards, Job, Mode, Run, Target};
use crate::transfer::{Folder, needs_service};
use crate::tree::{Leaf, Leaves};
use crate::{Error, Result, Shell};

/// How to copy.
#[derive(Clone, Debug)]
pub struct CopyOptions {
    /// Whether folders are copied with all that is in them.
    pub is_recursive: bool,
    /// Which folders keep their names below the target.
    pub folder_names: FolderNames,
    /// What becomes of the originals.
    pub afterwards: Afterwards,
    /// Whether anything is copied at all.
    pub mode: Mode,
    /// Which files of a folder are meant.
    pub filter: Filter,
}

/// Which folders keep their names below the target; of the others only the content goes there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FolderNames {
    /// All, if there are several sources.
    OfSeveral,
    /// Those that are written without a slash at the end, as `mc` has it.
    WithoutSlash,
}

impl Shell {
    /// Copies files and objects to `target`, which is a folder if it ends with a slash, is one already, or gets
    /// several. What is in a folder is copied right below the target; several folders keep their names there.
    ///
    /// # Errors
    ///
    /// What is wrong with the command, or with a whole folder. Single files that fail are told.
    pub async fn copy(&self, sources: &[String], target: &str, options: &CopyOptions) -> Result<()> {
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
        for source in &sources {
            needs_service(source, &target)?;
            refuse_itself(source, &target, options)?;
        }
        let run = Run::new(self, options.mode);
        for (source, keeps_name) in sources.iter().zip(keep_names) {
            let is_tree = match source {
                Place::Local(path) => is_folder_here(path),
                Place::Remote(remote) => options.is_recursive || remote.key.is_empty() || remote.key.ends_with('/'),
            };
            let copied = match (is_tree, options.is_recursive) {
                (true, false) => Err(Error::Usage("a folder is copied with --recursive")),
                (true, true) => {
                    let own = if keeps_name { own_folder(&target, source)? } else { target.clone() };
                    match self.copy_tree(&run, source, &own, options).await {
                        // There is no such folder, but perhaps an object of this name.
                        0 if is_key(source) => self.copy_one(&run, source, &target, is_folder, options).await,
                        _ => Ok(()),
                    }
                }
                (false, _) => self.copy_one(&run, source, &target, is_folder, options).await,
            };
            match copied {
                Err(error) if error.is_usage() => return Err(error),
                Err(error) => self.output.fail(&error),
                Ok(()) => {}
            }
        }
        run.finish().await
    }

    /// Copies all that is below `source`, and returns how much there was.
    async fn copy_tree(&self, run: &Run, source: &Place, target: &Place, options: &CopyOptions) -> u64 {
        let targets = Targets::new(self, target);
        let mut leaves = Leaves::of(&self.env, source);
        let mut seen = 0;
        while let Some(found) = leaves.next().await {
            seen += 1;
            match found {
                Ok(leaf) if !options.filter.has(&leaf.name) || targets.has_no_use_for(&leaf) => {}
                Ok(leaf) => {
                    let target = targets.at(&leaf.name);
                    let job = Job::new(inside(source, &leaf.name), leaf, target);
                    run.copy(Job { afterwards: options.afterwards, ..job }).await;
                }
                Err(error) => self.output.fail(&error),
            }
        }
        seen
    }

    async fn copy_one(
        &self,
        run: &Run,
        source: &Place,
        target: &Place,
        is_folder: bool,
        options: &CopyOptions,
    ) -> Result<()> {
        let name = if is_folder || matches!(target, Place::Remote(remote) if remote.key.is_empty()) {
            Some(last_part(source)?)
        } else {
            None
        };
        let leaf = self.look_at(source).await?;
        let target = match (target, name) {
            (_, Some(name)) => Targets::new(self, target).at(&name),
            (Place::Remote(remote), None) => Target::Object(remote.clone()),
            (Place::Local(path), None) => Target::File(path.clone()),
        };
        run.copy(Job { afterwards: options.afterwards, ..Job::new(source.clone(), leaf, target) }).await;
        Ok(())
    }

    /// What is known of a single file or object.
    pub(crate) async fn look_at(&self, place: &Place) -> Result<Leaf> {
        match place {
            Place::Local(path) => {
                let found = UserFiles.stat(path).map_err(Error::file("read", path))?;
                Ok(Leaf { name: String::new(), size: found.size, modified: found.modified, etag: None })
            }
            Place::Remote(remote) => {
                let found = remote.service.head(remote.name()).await.map_err(remote.error())?;
                let (size, modified, etag) = (found.size, found.modified, Some(found.etag));
                Ok(Leaf { name: String::new(), size, modified, etag })
            }
        }
    }
}

/// Where the leaves of a tree go.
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

    /// Where the leaf called `name` goes.
    pub(crate) fn at(&self, name: &str) -> Target {
        match self {
            Self::Below(folder) => Target::Object(folder.at(format!("{}{name}", folder.key))),
            Self::InFolder(folder) => Target::InFolder(folder.clone(), name.to_owned()),
        }
    }

    /// Whether a leaf only says that there is a folder, as some tools write it: here folders come with their files.
    pub(crate) fn has_no_use_for(&self, leaf: &Leaf) -> bool {
        matches!(self, Self::InFolder(_)) && leaf.size == 0 && leaf.name.ends_with('/')
    }
}

/// The file or object called `name` below a folder.
pub(crate) fn inside(folder: &Place, name: &str) -> Place {
    match folder {
        Place::Remote(remote) => {
            let folder = remote.as_folder();
            Place::Remote(folder.at(format!("{}{name}", folder.key)))
        }
        // Names of files come from a walk, and those of keys are checked again where they are written.
        Place::Local(path) => Place::Local(path.join(name.trim_start_matches('/'))),
    }
}

/// Where one of several folders goes: it keeps its name.
fn own_folder(target: &Place, source: &Place) -> Result<Place> {
    let name = last_part(source)?;
    Ok(match target {
        Place::Local(path) => Place::Local(path.join(relative(&name)?)),
        Place::Remote(_) => inside(target, &name),
    })
}

/// Whether a place names a single object, unless it is a folder.
fn is_key(place: &Place) -> bool {
    matches!(place, Place::Remote(remote) if !remote.key.is_empty() && !remote.key.ends_with('/'))
}

fn is_folder_here(path: &Path) -> bool {
    UserFiles.stat(path).is_ok_and(|found| found.kind == FileKind::Directory)
}

/// Moving something onto itself would delete it, and a folder that is copied into itself never ends.
fn refuse_itself(source: &Place, target: &Place, options: &CopyOptions) -> Result<()> {
    let (Place::Remote(source), Place::Remote(target)) = (source, target) else { return Ok(()) };
    if !source.service.is_same(&target.service) || source.bucket != target.bucket {
        return Ok(());
    }
    let is_within = options.is_recursive && target.as_folder().key.starts_with(&source.as_folder().key);
    let folder = source.key.rfind('/').map_or("", |at| &source.key[..=at]);
    let is_same = source.key == target.key || (target.key == folder && !options.is_recursive);
    if is_within || is_same {
        Err(Error::Usage("source and target are the same, or one is in the other"))
    } else {
        Ok(())
    }
}
