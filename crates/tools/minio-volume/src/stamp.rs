//! [`Stamp`]: detects a MinIO that runs, or has run, on the drives.

use std::collections::BTreeSet;
use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use env::{UnixMillis, UserFiles};
use serde::{Deserialize, Serialize};

use crate::{Result, SYSTEM_DIRECTORY, files, machine};

/// The rest that suffices if no process looks like MinIO. An idle MinIO changes the stamp every 15 seconds.
const SHORT_REST: Duration = Duration::from_secs(20);

/// The modification times of each drive's `.minio.sys/tmp` and of its entries, in Unix nanoseconds.
///
/// MinIO holds no file lock. It changes these times at each start, and about once a minute or more while it runs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stamp(pub BTreeSet<u64>);

impl Stamp {
    /// The time without a change after which any MinIO counts as stopped.
    pub const REST: Duration = Duration::from_secs(90);

    /// Returns the time without a change after which the MinIO of `drives` counts as stopped. It is shorter than
    /// [`Self::REST`] if only this machine can use the drives, and it visibly runs no MinIO.
    pub fn needed_rest(drives: &[PathBuf]) -> Duration {
        let is_local = drives.iter().all(|drive| machine::is_local(drive) == Some(true));
        if is_local && machine::is_without_minio() { SHORT_REST } else { Self::REST }
    }

    /// Returns whether a file server may have set the times of `drives`. Their age is then unknown.
    pub fn has_other_clock(drives: &[PathBuf]) -> bool {
        drives.iter().any(|drive| machine::is_local(drive) == Some(false))
    }

    /// Returns the time between the last change and `now`.
    pub fn age(&self, now: UnixMillis) -> Duration {
        Duration::from_millis(self.0.last().map_or(0, |newest| now.0.saturating_sub(newest / 1_000_000)))
    }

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
