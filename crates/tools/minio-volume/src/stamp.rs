//! [`Stamp`]: detects a MinIO that runs, or has run, on the drives.

use std::fmt;
use std::path::PathBuf;

use env::UserFiles;
use serde::{Deserialize, Serialize};

use crate::survey::Fingerprint;
use crate::{Result, SYSTEM_DIRECTORY, files};

/// A hash of the modification times of each drive's `.minio.sys/tmp` and of its entries.
///
/// MinIO holds no file lock. It changes these times at each start, and about once a minute or more while it runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stamp(String);

impl Stamp {
    /// Reads the stamp of `drives`. Their order and their paths do not affect it.
    ///
    /// # Errors
    ///
    /// [`crate::Error::Io`] if a directory exists but cannot be listed.
    pub fn read(drives: &[PathBuf]) -> Result<Self> {
        let mut times = Vec::new();
        for drive in drives {
            let directory = drive.join(SYSTEM_DIRECTORY).join("tmp");
            let names = files::list(&directory)?.map(|entry| entry.map(|(name, _)| name));
            for name in names.chain([Ok(".".to_owned())]) {
                let path = directory.join(name?);
                times.extend(files::unless_absent(&path, UserFiles.modified_nanos(&path))?);
            }
        }
        times.sort_unstable();
        let mut hash = Fingerprint::default();
        times.iter().for_each(|time| hash.add(&[&time.to_le_bytes()]));
        Ok(Self(hex::encode(&hash.finish()[..16])))
    }
}

impl fmt::Display for Stamp {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}
