//! Settings for a start on the drives of a stopped MinIO.

use std::path::PathBuf;

use clap::Args;
use cluster::{ClusterConfig, holds_disk};
use env::Files;
use serde::Deserialize;

use super::Error;
use crate::minio_volume::disks::{Located, SUBDIRECTORY, is_of_minio, locate};

#[derive(Debug, Default, Args, Deserialize)]
#[command(next_help_heading = "MinIO volumes")]
#[serde(default)]
pub(super) struct VolumeSettings {
    /// Convert a MinIO volume without the versions, identities and settings whose list has this digest.
    ///
    /// The server prints the list and its digest when it refuses a volume. The setting is not needed after the
    /// conversion. See docs/reference/minio-volumes.md.
    #[arg(long, value_name = "DIGEST", env = "STONECROP_ACCEPT_OMISSIONS")]
    accept_omissions: Option<String>,
}

/// The MinIO volume that contains the storage directories.
#[derive(Clone, Debug)]
pub(crate) struct VolumeConfig {
    /// The drives. The list is empty if the server has no such volume.
    pub(crate) drives: Vec<PathBuf>,
    /// The digest of the accepted omissions.
    pub(crate) accepted: Option<String>,
}

impl VolumeSettings {
    /// Replaces the drives of a volume in `cluster` with their storage directories.
    pub(super) fn check(self, cluster: &mut ClusterConfig, files: &dyn Files) -> Result<VolumeConfig, Error> {
        let accepted = self.accept_omissions.filter(|digest| !digest.is_empty());
        if let Some(digest) = accepted.as_ref().filter(|digest| !digest.bytes().all(|byte| byte.is_ascii_hexdigit())) {
            return Err(Error::value("--accept-omissions takes the digest that the server prints", digest));
        }
        let Located { disks, drives } = locate(files, &cluster.disks);
        if let Some(path) = disks.iter().find(|disk| is_of_minio(files, disk) && !holds_disk(files, disk)) {
            return Err(Error::DiskOfMinio { path: path.clone() });
        }
        cluster.disks = disks;
        cluster.subdirectory = (!drives.is_empty()).then_some(SUBDIRECTORY);
        Ok(VolumeConfig { drives, accepted: accepted.map(|digest| digest.to_ascii_lowercase()) })
    }
}
