//! [`Archive`]: the files of a MinIO export, unpacked in memory.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use miniz_oxide::inflate::decompress_to_vec_with_limit;
use rawzip::{CompressionMethod, ZipArchive};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::{Error, Result};

/// The files of a MinIO export. They are never written to disk.
pub(crate) struct Archive {
    /// The content of each file, keyed by `folder/name`.
    files: BTreeMap<String, Vec<u8>>,
}

const GROUPS: &str = "iam-assets/groups.json";

/// A bucket quota. Newer MinIO releases use the field `size`.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Quota {
    quota: u64,
    size: u64,
}

impl Archive {
    /// The maximum size of an archive, and of all its unpacked files together, in bytes.
    pub(crate) const SIZE_MAX: usize = 256 << 20;

    /// Creates an export from the content of its files, keyed by `folder/name`.
    pub(crate) fn new(files: BTreeMap<String, Vec<u8>>) -> Self {
        Self { files }
    }

    /// Unpacks a ZIP archive.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Zip`] for an invalid archive, and [`Error::Unreadable`] for a file that cannot be unpacked.
    pub(crate) fn unpack(bytes: &[u8]) -> Result<Self> {
        let zip = ZipArchive::from_slice(bytes)?;
        let (mut files, mut left) = (BTreeMap::new(), Self::SIZE_MAX);
        for entry in zip.entries() {
            let entry = entry?;
            // Normalize the path, because an edited export may have been repacked with an enclosing folder, or with
            // Windows path separators.
            let path = String::from_utf8_lossy(entry.file_path().as_ref()).replace('\\', "/");
            let name = path.rmatch_indices('/').nth(1).map_or(path.as_str(), |(at, _)| &path[at + 1..]);
            let file = zip.get_entry(entry.wayfinder())?;
            let content = match entry.compression_method() {
                CompressionMethod::DEFLATE => decompress_to_vec_with_limit(file.data(), left).ok(),
                _ => (file.data().len() <= left).then(|| file.data().to_vec()),
            };
            let is_intact =
                |content: &Vec<u8>| io::copy(&mut file.verifying_reader(&content[..]), &mut io::sink()).is_ok();
            let content = content.filter(is_intact).ok_or_else(|| Error::Unreadable { file: name.to_owned() })?;
            left -= content.len();
            files.insert(name.to_owned(), content);
        }
        Ok(Self { files })
    }

    /// Returns whether the archive contains any file of `bucket`.
    pub(crate) fn has_bucket(&self, bucket: &str) -> bool {
        self.files.keys().any(|name| name.split('/').next() == Some(bucket))
    }

    /// Returns the buckets of which the archive contains a file.
    pub(crate) fn buckets(&self) -> BTreeSet<String> {
        self.files.keys().filter_map(|name| Some(name.split_once('/')?.0.to_owned())).collect()
    }

    /// Returns the groups with members that Silo, a fork of MinIO, has exported.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Malformed`] if the file of the groups is invalid.
    pub(crate) fn groups_of_silo(&self) -> Result<Vec<String>> {
        let is_of_silo = |group: &Value| ["revokedBefore", "memberGrants"].iter().any(|it| group.get(it).is_some());
        let groups = self.groups()?.into_iter();
        Ok(groups.filter(|(_, it)| is_of_silo(it) && it["members"].get(0).is_some()).map(|(name, _)| name).collect())
    }

    /// Removes the other members from the groups in `members`.
    ///
    /// # Errors
    ///
    /// Same as [`Self::groups_of_silo`].
    pub(crate) fn retain_members(&mut self, members: &BTreeMap<String, BTreeSet<String>>) -> Result<()> {
        if members.is_empty() {
            return Ok(());
        }
        let mut groups = self.groups()?;
        for (name, kept) in members {
            if let Some(Value::Array(all)) = groups.get_mut(name).and_then(|group| group.get_mut("members")) {
                all.retain(|member| member.as_str().is_some_and(|member| kept.contains(member)));
            }
        }
        self.files.insert(GROUPS.to_owned(), Value::from_iter(groups).to_string().into_bytes());
        Ok(())
    }

    fn groups(&self) -> Result<BTreeMap<String, Value>> {
        Ok(self.json::<Option<_>>(GROUPS)?.flatten().unwrap_or_default())
    }

    /// Returns an exported file of a bucket, such as `policy.json`. Text is converted to UTF-8.
    pub(crate) fn bucket_file(&self, bucket: &str, file: &str) -> Option<Vec<u8>> {
        self.file(&format!("{bucket}/{file}"))
    }

    /// Returns the quota of a bucket in bytes, if it has one.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Malformed`] if the quota file is invalid.
    pub(crate) fn quota(&self, bucket: &str) -> Result<Option<u64>> {
        let Quota { quota, size } = self.json(&format!("{bucket}/quota.json"))?.unwrap_or_default();
        Ok([size, quota].into_iter().find(|limit| 0 < *limit))
    }

    pub(super) fn json<T: DeserializeOwned>(&self, file: &str) -> Result<Option<T>> {
        let parsed = self.file(file).map(|content| serde_json::from_slice(&content)).transpose();
        parsed.map_err(|error| Error::Malformed { file: file.to_owned(), line: error.line(), column: error.column() })
    }

    fn file(&self, name: &str) -> Option<Vec<u8>> {
        let content = self.files.get(name)?;
        Some(s3_wire::read_text(content).map_or_else(|| content.clone(), |text| text.as_bytes().to_vec()))
    }
}
