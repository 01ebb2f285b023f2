//! Makes the directory entry of a downloaded file durable, so that `mv` may delete the object.

use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use env::Env;
use parking_lot::Mutex;

use super::Mover;
use crate::{Error, Result};

impl Mover {
    /// Syncs the directory of `file`. Also syncs each ancestor once, because the download may have created it.
    pub(crate) async fn sync_name(&self, file: &Path) -> Result<()> {
        let (env, path, durable) = (self.env.clone(), file.to_owned(), self.durable_folders.clone());
        let synced = self.env.blocking(move || sync_name(&env, &path, &durable)).await;
        synced.map_err(Error::file("sync the folder of", file))
    }
}

fn sync_name(env: &Env, file: &Path, durable: &Mutex<BTreeSet<PathBuf>>) -> io::Result<()> {
    let file = env.files.canonical(file)?;
    let folder = file.parent().unwrap_or(&file);
    env.files.sync_directory(folder)?;
    let pending: Vec<&Path> = folder.ancestors().take_while(|folder| !durable.lock().contains(*folder)).collect();
    for parent in pending.iter().filter_map(|folder| folder.parent()) {
        match env.files.sync_directory(parent) {
            // An inaccessible or read-only directory needs no sync: the download cannot have created an entry in it.
            Err(error) if matches!(error.kind(), ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem) => {}
            synced => synced?,
        }
    }
    durable.lock().extend(pending.into_iter().map(Path::to_owned));
    Ok(())
}
