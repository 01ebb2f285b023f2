//! [`Keys`]: walks a bucket on all drives, in the byte order of its keys.
//!
//! A depth-first walk has another order, because `a-b` is between `a` and `a/b`. So the walk is a k-way merge of the
//! listings that it has read and not finished. Each key precedes the keys in its subdirectories.

use std::collections::{BTreeMap, BTreeSet};

use crate::directory::{Directory, is_uuid, path_of};
use crate::drives::{OTHER_DRIVE, is_drive};
use crate::xl_meta::XL_META;
use crate::{Finding, FindingKind, Key, Result, SYSTEM_DIRECTORY, Volume};

/// The number of stray files of one directory that get a finding each. The others share one.
const STRAY_COUNT_MAX: usize = 1000;

/// An iterator over the keys of a bucket. It holds the names in the current directories, and ends after an error.
pub struct Keys {
    volume: Volume,
    bucket: String,
    /// The unfinished listings, by their next keys.
    listings: BTreeMap<String, Listing>,
}

#[derive(Default)]
struct Listing {
    prefix: String,
    names: BTreeSet<Box<str>>,
    drives: Vec<usize>,
    part_files: BTreeSet<String>,
    /// The sets in which this directory or an ancestor is an object. MinIO does not list below an object.
    object_sets: Vec<usize>,
}

impl Keys {
    /// Starts a walk at the directory of the key `start`, which is empty for the whole bucket.
    pub(crate) fn new(volume: &Volume, bucket: &str, start: &str) -> Self {
        let root = Listing { drives: (0..volume.drives().len()).collect(), ..Listing::default() };
        Self { volume: volume.clone(), bucket: bucket.to_owned(), listings: BTreeMap::from([(start.to_owned(), root)]) }
    }

    /// Reads the next directory, which need not be an object.
    pub(crate) fn step(&mut self) -> Option<Result<Key>> {
        let (name, parent) = self.listings.pop_first()?;
        let key = self.visit(name, &parent);
        self.enqueue(parent);
        Some(key.inspect_err(|_| self.listings.clear()))
    }

    fn visit(&mut self, name: String, parent: &Listing) -> Result<Key> {
        if self.volume.is_plain() {
            let (key, names) = self.volume.read_plain(&self.bucket, name)?;
            let slash = if key.name.is_empty() || key.name.ends_with('/') { "" } else { "/" };
            self.enqueue(Listing { prefix: format!("{}{slash}", key.name), names, ..Listing::default() });
            return Ok(key);
        }
        let path = path_of(&self.bucket, &name);
        let Directory { drives, candidates, mut object_sets, is_lost, mut children, part_files, links, mut strays } =
            Directory::read(&self.volume.drives, &parent.drives, &path)?;
        let last = &name[parent.prefix.len()..];
        strays.retain(|file| !parent.part_files.contains(&format!("{last}/{file}")));

        let mut key = Key::new(&self.bucket, name, candidates, &self.volume.static_keys)?;
        if is_lost {
            key.omit_unknown();
        }
        let mut drives = drives;
        if children.contains(SYSTEM_DIRECTORY) {
            key.findings.extend(self.skip_other_drives(&path, &mut drives, &mut children)?);
        }
        if !object_sets.is_empty() && object_sets.iter().all(|set| parent.object_sets.contains(set)) {
            key.report(FindingKind::Unlisted, "MinIO did not list this key, because a prefix of it is an object");
        }
        let detail = "objects behind this symbolic link are not copied: move or mount its directory there";
        key.findings
            .extend(links.iter().map(|link| Finding::new(FindingKind::Difference, format!("{path}/{link}"), detail)));
        key.findings.extend(strays.iter().take(STRAY_COUNT_MAX).map(|file| stray(&path, file)));
        if STRAY_COUNT_MAX < strays.len() {
            let detail = format!("{} more files belong to no version", strays.len() - STRAY_COUNT_MAX);
            key.findings.push(Finding::new(FindingKind::Foreign, &path, detail));
        }

        object_sets.extend(&parent.object_sets);
        let prefix = format!("{path}/").split_off(self.bucket.len() + 1);
        self.enqueue(Listing { prefix, names: children, drives, part_files, object_sets });
        Ok(key)
    }

    /// Keeps the walk out of `path` on the `drives` where it is a drive of another deployment. A bucket in which a
    /// MinIO was once started is still walked.
    fn skip_other_drives(
        &self,
        path: &str,
        drives: &mut Vec<usize>,
        children: &mut BTreeSet<Box<str>>,
    ) -> Result<Option<Finding>> {
        let mut own = Vec::new();
        for &drive in &*drives {
            own.extend((!is_drive(&self.volume.drives()[drive].join(path))?).then_some(drive));
        }
        if own == *drives {
            return Ok(None);
        }
        if path == self.bucket {
            children.remove(SYSTEM_DIRECTORY);
            return Ok(Some(Finding::new(FindingKind::Foreign, format!("{path}/{SYSTEM_DIRECTORY}"), OTHER_DRIVE)));
        }
        *drives = own;
        Ok(Some(Finding::new(FindingKind::Foreign, path, OTHER_DRIVE)))
    }

    fn enqueue(&mut self, mut listing: Listing) {
        if let Some(name) = listing.names.pop_first() {
            self.listings.insert(format!("{}{name}", listing.prefix), listing);
        }
    }
}

impl Iterator for Keys {
    type Item = Result<Key>;

    fn next(&mut self) -> Option<Self::Item> {
        let is_empty = |key: &Key| key.versions.is_empty() && key.findings.is_empty();
        std::iter::from_fn(|| self.step()).find(|key| !key.as_ref().is_ok_and(is_empty))
    }
}

fn stray(directory: &str, file: &str) -> Finding {
    let is_data = directory.rsplit('/').next().is_some_and(is_uuid);
    let (kind, detail) = if file == XL_META && directory.contains('/') {
        (FindingKind::Leftover, "a copy of this file is unreadable")
    } else if is_data && (file.starts_with("part.") || file == "xl.meta.bkp") {
        (FindingKind::Leftover, "the file belongs to no version")
    } else {
        (FindingKind::Foreign, "the entry is not one of MinIO's files, and is not copied")
    };
    Finding::new(kind, format!("{directory}/{file}"), detail)
}
