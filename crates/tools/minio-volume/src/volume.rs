//! [`Volume`]: the drives of one MinIO deployment.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use crate::configuration::RootPassword;
use crate::drives::Drives;
use crate::msgpack::Value;
use crate::{Body, Error, Finding, FindingKind, Key, Keys, Result, SYSTEM_DIRECTORY, StaticKey, Version};

const SYSTEM_OBJECT_SIZE_MAX: u64 = 64 << 20;

/// A MinIO deployment whose sets all have a read quorum. Clones are cheap. All calls block.
#[derive(Clone, Debug)]
pub struct Volume {
    pub(crate) drives: Arc<Drives>,
    pub(crate) static_keys: Arc<[StaticKey]>,
    pub(crate) root: Option<RootPassword>,
}

impl Volume {
    /// Opens the drives at `paths`, in any order. A directory without `format.json` counts as a failed drive.
    ///
    /// # Errors
    ///
    /// If the directories are not one whole deployment in a supported format. The message has the remedy.
    pub fn open(paths: &[PathBuf], static_key: Option<StaticKey>) -> Result<Self> {
        Self::open_with_keys(paths, Vec::from_iter(static_key))
    }

    /// Opens the drives like [`Self::open`]. Each record is decrypted with the one of `keys` that has sealed it.
    ///
    /// # Errors
    ///
    /// Same as [`Self::open`].
    pub fn open_with_keys(paths: &[PathBuf], keys: Vec<StaticKey>) -> Result<Self> {
        let volume = Self { drives: Arc::new(Drives::open(paths)?), static_keys: keys.into(), root: None };
        volume.check_pools()?;
        Ok(volume)
    }

    /// Adds the root credentials, with which releases until spring 2021 encrypt the identities.
    #[must_use]
    pub fn with_root(self, access_key: &str, secret_key: &str) -> Self {
        Self { root: Some(RootPassword::new(access_key, secret_key)), ..self }
    }

    /// Returns whether the volume has the format `fs`, whose files people also change without MinIO.
    pub fn is_plain(&self) -> bool {
        self.drives.is_plain
    }

    /// Returns the directories that are formatted drives.
    pub fn drives(&self) -> &[PathBuf] {
        &self.drives.paths
    }

    /// Returns the number of drives in all sets, including the missing ones.
    pub fn drive_count(&self) -> usize {
        self.drives.sets.iter().map(|set| set.drive_count).sum()
    }

    /// Returns the keys of one of [`Self::served_buckets`], in byte order.
    pub fn keys(&self, bucket: &str) -> Keys {
        Keys::new(self, bucket, "")
    }

    /// Reads one key, whose name [`Self::keys`] has returned.
    ///
    /// # Errors
    ///
    /// [`Error::Io`], [`Error::Unsupported`] or [`Error::Key`], as in the walk.
    pub fn key(&self, bucket: &str, name: &str) -> Result<Key> {
        Keys::new(self, bucket, name).step().expect("a walk visits its start")
    }

    /// Returns the client's bytes of one of this volume's versions. A delete marker has none.
    pub fn read(&self, version: &Version) -> Body {
        Body::new(self.drives.clone(), version)
    }

    /// Returns the keys of MinIO's own objects in the directory `prefix`.
    pub(crate) fn system_keys(&self, prefix: &str) -> Keys {
        Keys::new(self, SYSTEM_DIRECTORY, prefix.trim_end_matches('/'))
    }

    /// Returns one of MinIO's own objects, or `None` if it does not exist. A lost one is [`Error::Unreadable`].
    pub(crate) fn system_object(&self, name: &str) -> Result<Option<Vec<u8>>> {
        let key = self.key(SYSTEM_DIRECTORY, name)?;
        if key.findings.iter().any(|finding| finding.kind.is_omission()) {
            return Err(Error::Unreadable { reason: "too few drives have an intact copy" });
        }
        let Some(version) = key.versions.last().filter(|version| !version.is_marker) else { return Ok(None) };
        if SYSTEM_OBJECT_SIZE_MAX < version.size {
            return Err(Error::Unreadable { reason: "the file is larger than 64 MiB" });
        }
        self.read(version).into_bytes().map(Some)
    }

    /// Compares the number of pools with `pool.bin`. Returns a finding if that is impossible or not conclusive.
    pub(crate) fn check_pools(&self) -> Result<Option<Finding>> {
        let (kind, state) = match self.system_object("pool.bin").map(|found| found.map(|bytes| pools(&bytes))) {
            Ok(Some(Some(expected))) if expected.len() == self.drives.pool_count => return self.compare_pools(),
            Ok(Some(Some(expected))) => return Err(Error::Pools { expected, found_count: self.drives.pool_count }),
            Ok(None) => (FindingKind::Drive, "absent"),
            Ok(Some(None)) | Err(Error::Unreadable { .. }) => (FindingKind::Lost, "unreadable"),
            Err(error) => return Err(error),
        };
        // A deployment of one drive cannot be expanded.
        let is_single = self.drives.sets.iter().all(|set| set.drive_count == 1);
        let detail = format!("the list of pools is {state}, so an omitted pool cannot be detected");
        Ok((!is_single).then(|| Finding::new(kind, ".minio.sys/pool.bin", detail)))
    }

    /// Compares the copies of `pool.bin`. Each pool has one, and a pool that was removed keeps its last one.
    fn compare_pools(&self) -> Result<Option<Finding>> {
        let mut lists = BTreeSet::new();
        for set in &self.drives.sets {
            let drives = Arc::new(Drives { sets: vec![set.clone()], ..Drives::clone(&self.drives) });
            let alone = Self { drives, ..self.clone() };
            match alone.system_object("pool.bin") {
                Err(Error::Unreadable { .. }) => {}
                found => lists.extend(found?.and_then(|bytes| pools(&bytes))),
            }
        }
        let detail = format!(
            "the pools have different lists of pools, {lists:?}, so a former pool may be given instead of a current \
             one: give the drives of MinIO's last command line"
        );
        Ok((1 < lists.len()).then(|| Finding::new(FindingKind::Lost, ".minio.sys/pool.bin", detail)))
    }
}

/// Returns MinIO's argument for each pool.
fn pools(file: &[u8]) -> Option<Vec<String>> {
    let pools = Value::decode(&mut file.get(4..)?)?.get("pls")?.items()?;
    pools.map(|pool| Some(pool.get("cl")?.text()?.to_owned())).collect()
}
