//! [`Stamp`]: detects a MinIO that runs, or has run, on the drives.

use std::collections::BTreeSet;
use std::fmt;
use std::path::PathBuf;

use env::UserFiles;
use serde::{Deserialize, Serialize};

use crate::{Result, SYSTEM_DIRECTORY, files};

/// The modification times of each drive's `.minio.sys/tmp` and of its entries, in Unix nanoseconds.
///
/// MinIO holds no file lock. It changes these times at each start, and about once a minute or more while it runs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stamp(pub BTreeSet<u64>);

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
        Ok(Self(times.into_iter().map(|time| u64::try_from(time).unwrap_or_default()).collect()))
    }

    /// Reads the stamp of the readable ones among `drives`. The loss of a drive leaves a subset of the former stamp.
    pub fn read_available(drives: &[PathBuf]) -> Self {
        Self(drives.chunks(1).flat_map(|drive| Self::read(drive).unwrap_or_default().0).collect())
    }
}

impl fmt::Display for Stamp {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{:?}", self.0)
    }
}
