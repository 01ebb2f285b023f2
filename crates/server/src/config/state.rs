//! Finds the directory in which the server keeps state outside its disks.

use std::path::PathBuf;

use cluster::StoreRecord;
use env::Files;

use super::{Config, environment};
use crate::minio_volume::disks::is_convertible;

/// Returns the directory of systemd's `StateDirectory=`, or the first of several.
pub(super) fn service_directory() -> Option<PathBuf> {
    absolute(environment().get("STATE_DIRECTORY")?.split(':').next()?)
}

/// Returns the user's state directory for this program, by the XDG Base Directory Specification.
fn user_directory() -> Option<PathBuf> {
    let chosen = environment().get("XDG_STATE_HOME").and_then(absolute);
    Some(chosen.or_else(|| Some(absolute(std::env::home_dir()?)?.join(".local/state")))?.join("stonecrop"))
}

fn absolute(path: impl Into<PathBuf>) -> Option<PathBuf> {
    Some(path.into()).filter(|path| path.is_absolute())
}

impl Config {
    /// Returns the record of this command's store, unless the user has no state directory.
    pub(crate) fn store_record(&self, files: &dyn Files) -> Option<StoreRecord> {
        Some(store_record(files, &self.named_directories, &self.volume.drives)?.serving(self.addresses.s3.port()))
    }
}

/// Returns the record of the store in the directories `named`, which may be the `drives` of a MinIO volume.
pub(crate) fn store_record(files: &dyn Files, named: &[PathBuf], drives: &[PathBuf]) -> Option<StoreRecord> {
    let record = StoreRecord::new(files, &service_directory().or_else(user_directory)?, named);
    // MinIO's files show that the drives are mounted, and a conversion may be discarded and repeated.
    Some(if drives.iter().any(|drive| is_convertible(files, drive)) { record.unconsulted() } else { record })
}
