//! Copies between local files, which scripts for `mc` use.

use std::io;
use std::path::{Component, Path, PathBuf};

use env::{Env, FileStat, UserFiles};
use http::HeaderMap;

use super::partial::Partial;
use super::{Mover, file_attributes};
use crate::bulk::overlap::NESTED;
use crate::services::is_alias;
use crate::services::place::Place;
use crate::{Error, Result, Shell};

impl Shell {
    /// Checks a copy whose source and target are both local.
    ///
    /// # Errors
    ///
    /// Fails unless such copies are allowed, the target is outside the source, and the target cannot be a mistyped
    /// alias. A backup would otherwise succeed without leaving the machine.
    pub(crate) fn check_local_copy(&self, source: &Place, target: &Place) -> Result<()> {
        let (Place::Local(source), Place::Local(target)) = (source, target) else { return Ok(()) };
        if !self.transfer.allows_local_copies {
            return Err(Error::Usage(
                "the source and the target are both local: one must be s3://BUCKET or start with an alias",
            ));
        }
        if let Some((first, _)) = target.to_string_lossy().split_once('/')
            && (is_alias(first) || first.ends_with(':'))
            && UserFiles.stat(Path::new(first)).is_err()
        {
            let message = "no such alias or folder; for a new local folder, start the path with ./".to_owned();
            return Err(Error::Refused { place: first.to_owned(), message });
        }
        if resolved(&self.env, target).starts_with(resolved(&self.env, source)) { Err(NESTED) } else { Ok(()) }
    }
}

/// Returns the absolute path without symbolic links that `path` has, or will have once it exists.
pub(crate) fn resolved(env: &Env, path: &Path) -> PathBuf {
    let mut result = PathBuf::new();
    for component in Path::new(".").join(path).components() {
        if component == Component::ParentDir {
            result.pop();
        } else {
            result.push(component);
            result = env.files.canonical(&result).unwrap_or(result);
        }
    }
    result
}

impl Mover {
    /// Copies a file. The copy appears only when it is complete, and has the modification time of its source.
    pub(crate) async fn copy_file(&self, source: &Path, target: &Path) -> Result<()> {
        let attributes = if self.options.preserves { file_attributes::read(source)? } else { HeaderMap::new() };
        let (env, from, to) = (self.env.clone(), source.to_owned(), target.to_owned());
        let copied = self.env.blocking(move || copy_file(&env, &from, &to, attributes)).await;
        self.progress.advance(copied.map_err(Error::file("copy", source))?);
        Ok(())
    }
}

fn copy_file(env: &Env, source: &Path, target: &Path, attributes: HeaderMap) -> io::Result<u64> {
    let mut file = UserFiles.open(source)?;
    let before = FileStat::try_from(&file)?;
    if UserFiles.stat(target).is_ok_and(|found| found.identity == before.identity) {
        return Err(io::Error::other("the target is the same file"));
    }
    let partial = Partial::open(target)?.restoring(attributes);
    let copied = partial.fill(&mut file).and_then(|size| {
        if FileStat::try_from(&file)? != before {
            return Err(io::Error::other("the file was modified during the copy"));
        }
        partial.finish(env, size, before.modified).map(|()| size)
    });
    copied.inspect_err(|_| partial.discard(env))
}
