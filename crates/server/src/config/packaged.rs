//! Keeps the packaged service from creating a second store after its disks were replaced in the settings.
//!
//! The Debian package starts the service on its default directory at once. An operator who then sets other disks may
//! expect the data and the root credentials to follow.

use std::path::{Path, PathBuf};

use env::Files;
use keyring::{MASTER, ROOT};

use super::Error;

/// The variable in which systemd passes the directory of `StateDirectory=`.
pub(super) const STATE_DIRECTORY: &str = "STATE_DIRECTORY";

/// Refuses `disks` that are all empty while the default directory below `state_directory` has a store.
pub(super) fn check(state_directory: &Path, disks: &[PathBuf], files: &dyn Files) -> Result<(), Error> {
    let path = state_directory.join("data");
    let has_secret = |name: &&str| files.exists(&path.join(name)).unwrap_or(false);
    let has_store = [ROOT.file_name, MASTER.file_name].iter().any(has_secret);
    let is_empty = |disk: &PathBuf| match files.list(disk) {
        Ok(names) => names.is_empty(),
        Err(error) => error.kind() != std::io::ErrorKind::TimedOut,
    };
    if has_store && disks.iter().all(is_empty) { Err(Error::StoreLeftBehind { path }) } else { Ok(()) }
}
