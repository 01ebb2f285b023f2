//! Expands MinIO's range notation in the server's disks.

use std::path::PathBuf;

use cli::arguments::ranges;
pub(super) use cli::arguments::ranges::variants;
use env::Files;

use super::Error;

/// Expands the ranges in `disks`.
pub(crate) fn expand(disks: Vec<PathBuf>, files: &dyn Files) -> Result<Vec<PathBuf>, Error> {
    ranges::expand(disks, files).map_err(|disk| Error::value("a disk range must have the form /mnt/disk{1...6}", &disk))
}
