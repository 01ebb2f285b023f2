//! Names, creates and deletes the files of sorted runs.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use env::{Entropy, File, Files, OpenMode};

const SUFFIX: &str = ".run";

/// The extent directory, which also holds the sorted runs.
#[derive(Clone)]
pub(crate) struct RunDirectory {
    pub(crate) files: Arc<dyn Files>,
    pub(crate) entropy: Arc<dyn Entropy>,
    pub(crate) directory: PathBuf,
    pub(crate) disk_id: u128,
}

impl RunDirectory {
    pub(super) fn run_path(&self, number: u32) -> PathBuf {
        self.directory.join(format!("{number:08x}{SUFFIX}"))
    }

    /// Creates the file of a run. Fails with `AlreadyExists` if the file exists.
    pub(super) fn create_run(&self, number: u32) -> io::Result<Arc<dyn File>> {
        self.files.open(&self.run_path(number), OpenMode::CreateNew)
    }

    /// Deletes a sorted run that is not in the run list. If that fails, the next open deletes it.
    pub(super) fn remove_run(&self, number: u32) {
        let path = self.run_path(number);
        if let Err(error) = self.files.remove(&path) {
            tracing::debug!(path = %path.display(), %error, "cannot remove an index run");
        }
    }
}

/// Parses the run number from a file name. Returns `None` for other files.
pub(super) fn run_number(name: &str) -> Option<u32> {
    let digits = name.strip_suffix(SUFFIX).filter(|digits| digits.len() == 8)?;
    u32::from_str_radix(digits, 16).ok()
}
