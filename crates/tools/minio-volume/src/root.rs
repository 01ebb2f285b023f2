//! Decides which entries at the top of the drives are buckets.

use std::collections::BTreeMap;

use env::FileKind;

use crate::bucket::Usage;
use crate::drives::{OTHER_DRIVE, Set, is_drive};
use crate::{Bucket, Error, Finding, FindingKind, Result, SYSTEM_DIRECTORY, Volume, files};

/// Returns whether MinIO creates buckets with this name.
pub fn is_bucket_name(name: &str) -> bool {
    let is_label = |label: &str| !label.is_empty() && label.trim_matches('-') == label;
    let is_lower_case = name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'.' | b'-'));
    (3..=63).contains(&name.len()) && is_lower_case && name.split('.').all(is_label)
}

impl Volume {
    /// Returns the buckets that have settings or versions, in the order of their names. Only these hold MinIO's files.
    ///
    /// # Errors
    ///
    /// Same as [`Self::served_buckets`].
    pub fn buckets(&self) -> Result<Vec<Bucket>> {
        Ok(Vec::from_iter(self.served_buckets()?.into_iter().filter(|bucket| !bucket.is_bare)))
    }

    /// Returns [`Self::buckets`], and the other directories that MinIO serves as empty buckets.
    ///
    /// # Errors
    ///
    /// If a drive cannot be listed, a bucket is a symbolic link, or its settings have an unsupported format.
    pub fn served_buckets(&self) -> Result<Vec<Bucket>> {
        self.read_root(&mut Vec::new())?.iter().map(|name| self.bucket(name)).collect()
    }

    /// Returns the names of the buckets, and adds a finding for each other entry.
    pub(crate) fn read_root(&self, findings: &mut Vec<Finding>) -> Result<Vec<String>> {
        let mut buckets = Vec::new();
        for (name, drives) in self.list_root()? {
            let may_exist = |set: &Set| {
                let absent_count = set.complete.iter().filter(|drive| !drives.contains(drive)).count();
                let present_count = set.present.iter().filter(|drive| drives.contains(drive)).count();
                set.half() <= present_count || set.majority() <= set.drive_count - absent_count
            };
            // MinIO reserves this name, and the container image has such a mount point.
            let is_valid = is_bucket_name(&name) && name != "minio";
            let (kind, detail) = match (self.drives.sets.iter().any(may_exist), is_valid) {
                _ if self.is_other_drive(&name, &drives)? => (FindingKind::Foreign, OTHER_DRIVE),
                (true, true) => {
                    buckets.push(name);
                    continue;
                }
                (false, true) if !drives.is_empty() => (FindingKind::Leftover, "too few drives have this bucket"),
                (true, false) if self.has_objects(&name)? => {
                    (FindingKind::Difference, "the directory holds objects, but its name is not a valid bucket name")
                }
                _ => (FindingKind::Foreign, "the entry is not a bucket, and is not copied"),
            };
            findings.push(Finding::new(kind, name, detail));
        }
        Ok(buckets)
    }

    /// Returns each name with the drives on which it is a directory.
    fn list_root(&self) -> Result<BTreeMap<String, Vec<usize>>> {
        let mut names = BTreeMap::<_, Vec<_>>::new();
        for (drive, path) in self.drives().iter().enumerate() {
            for entry in files::list(path)? {
                let (name, kind) = entry?;
                let settings = path.join(SYSTEM_DIRECTORY).join("buckets").join(&name);
                // In the format `fs`, a bucket needs no settings.
                let is_served = || self.is_plain() && files::is_directory(&path.join(&name));
                if kind == FileKind::Other
                    && is_bucket_name(&name)
                    && (is_served() || files::kind(&settings)?.is_some())
                {
                    return Err(Error::LinkedBucket { path: path.join(name) });
                }
                if name != SYSTEM_DIRECTORY && name != "lost+found" && !name.starts_with(".stonecrop") {
                    names.entry(name).or_default().extend((kind == FileKind::Directory).then_some(drive));
                }
            }
        }
        Ok(names)
    }

    /// Returns whether a directory is a drive of another deployment, and has no settings as a bucket of this one. In
    /// the format `fs`, the files of such a drive are objects.
    fn is_other_drive(&self, name: &str, drives: &[usize]) -> Result<bool> {
        let is_nested = |drive: &usize| is_drive(&self.drives()[*drive].join(name)).unwrap_or_default();
        if self.is_plain() || drives.is_empty() || !drives.iter().all(is_nested) {
            return Ok(false);
        }
        Ok(self.settings(name)?.is_none())
    }

    /// Returns whether a directory that was created by hand served as a bucket. The snapshots and recycle bins of file
    /// servers, such as `.zfs` and `#recycle`, did not.
    fn has_objects(&self, name: &str) -> Result<bool> {
        if !is_bucket_name(&name.to_ascii_lowercase().replace(['_', ':'], "-")) {
            return Ok(false);
        }
        let first = self.keys(name).find(|key| !key.as_ref().is_ok_and(|key| key.hashes.is_empty()));
        Ok(first.transpose()?.is_some())
    }

    /// Returns whether a bucket in the format `fs` has files such as `policy.json`. Objects have directories there.
    fn has_early_settings(&self, name: &str) -> Result<bool> {
        let path = self.drives()[0].join(SYSTEM_DIRECTORY).join("buckets").join(name);
        let is_setting = |(name, kind): (String, FileKind)| kind == FileKind::File && !name.starts_with('.');
        Ok(self.is_plain() && files::list(&path)?.any(|entry| entry.is_ok_and(is_setting)))
    }

    /// Returns the bytes of a bucket's settings. Unreadable ones are empty.
    fn settings(&self, name: &str) -> Result<Option<Vec<u8>>> {
        match self.system_object(&format!("buckets/{name}/.metadata.bin")) {
            Err(Error::Unreadable { .. }) => Ok(Some(Vec::new())),
            found => found,
        }
    }

    fn bucket(&self, name: &str) -> Result<Bucket> {
        let settings = self.settings(name)?;
        if let Some(bucket) = settings.as_ref().and_then(|bytes| Bucket::decode(name, bytes)) {
            return Ok(bucket);
        }
        let usage = self.usage(name)?;
        if settings.is_some() || Usage::Versions <= usage {
            return Ok(Bucket::with_lost_settings(name, usage));
        }
        let mut bucket = Bucket::new(name);
        if self.has_early_settings(name)? {
            bucket.omit("the settings are in separate files: start and stop a MinIO of 2021 or 2022 first");
        }
        bucket.is_bare = usage == Usage::Nothing && bucket.findings.is_empty();
        Ok(bucket)
    }

    /// Walks a bucket until its versions show which settings they need.
    fn usage(&self, name: &str) -> Result<Usage> {
        let highest = if self.is_plain() { Usage::Objects } else { Usage::Locks };
        let mut usage = Usage::Nothing;
        for key in self.keys(name) {
            let key = key?;
            let least = if key.hashes.is_empty() { Usage::Nothing } else { Usage::Objects };
            usage = key.versions.iter().map(Usage::of).fold(usage.max(least), Usage::max);
            if highest <= usage {
                break;
            }
        }
        Ok(usage.min(highest))
    }
}
