//! [`Directory`]: one directory of a bucket, merged from all drives. Each entry is a file of a version, a directory
//! that the walk visits later, or a stray file.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use env::FileKind;

use crate::drives::{Drives, Set};
use crate::quorum::{Ballot, Candidate, Verdict};
use crate::record::Record;
use crate::shards::Shard;
use crate::xl_meta::{XL_META, XlMeta};
use crate::{Error, Result, files};

/// The suffix that replaces the final slash of a key.
const FOLDER: &str = "__XLDIR__";

#[derive(Default)]
pub(crate) struct Directory {
    /// The drives that have the directory.
    pub(crate) drives: Vec<usize>,
    pub(crate) candidates: Vec<Candidate>,
    /// The sets in which the directory is an object.
    pub(crate) object_sets: Vec<usize>,
    /// Whether a set has lost all records of the key.
    pub(crate) is_lost: bool,
    /// The subdirectories, as the ends of their keys. Those that hold only known part files are left out.
    pub(crate) children: BTreeSet<Box<str>>,
    /// The part files that a record names, as `DIRECTORY/FILE`.
    pub(crate) part_files: BTreeSet<String>,
    /// The symbolic links to directories. MinIO serves the objects behind them.
    pub(crate) links: BTreeSet<Box<str>>,
    pub(crate) strays: BTreeSet<Box<str>>,
}

/// Returns the directory of a key, relative to a drive.
pub(crate) fn path_of(bucket: &str, key: &str) -> String {
    match key.strip_suffix('/') {
        Some(folder) => format!("{bucket}/{folder}{FOLDER}"),
        None if key.is_empty() => bucket.to_owned(),
        None => format!("{bucket}/{key}"),
    }
}

/// Returns whether `name` has the form of a UUID, as the directories of part files do.
pub(crate) fn is_uuid(name: &str) -> bool {
    name.split('-').map(str::len).eq([8, 4, 4, 4, 12])
}

impl Directory {
    /// Reads `path` on the drives `among`.
    pub(crate) fn read(drives: &Drives, among: &[usize], path: &str) -> Result<Self> {
        let mut directory = Self::default();
        for (index, set) in drives.sets.iter().enumerate() {
            let candidates = directory.read_set(drives, set, among, path)?;
            if candidates.iter().any(|candidate| Verdict::Lost < candidate.verdict) {
                directory.object_sets.push(index);
            }
            directory.candidates.extend(candidates);
        }
        Ok(directory)
    }

    fn read_set(&mut self, drives: &Drives, set: &Set, among: &[usize], path: &str) -> Result<Vec<Candidate>> {
        let mut ballot = Ballot::default();
        let mut refusals = Vec::new();
        let is_bucket = !path.contains('/');
        for &drive in set.present.iter().filter(|drive| among.contains(drive)) {
            let path = drives.paths[drive].join(path);
            if files::kind(&path)? != Some(FileKind::Directory) {
                continue;
            }
            self.drives.push(drive);
            let mut known = BTreeSet::new();
            match if is_bucket { None } else { read_metadata(&path)? } {
                Some(XlMeta::Valid { records, inline }) => {
                    known.insert(XL_META.to_owned());
                    for (position, record) in records.into_iter().enumerate() {
                        let part_numbers = self.find_parts(&path, &record, &mut known)?;
                        let inline = inline.get(&record.write.id).or(inline.get(&record.directory)).copied();
                        let inline = inline.filter(|_| record.write.parts().len() == 1);
                        let directory = record.directory.clone();
                        let shard = Shard { drive, inline, directory, part_numbers };
                        ballot.add(position, record, shard);
                    }
                }
                Some(XlMeta::Unsupported(format)) => {
                    refusals.push(Error::Unsupported { path: path.clone(), format });
                    ballot.unreadable.push(drive);
                }
                Some(XlMeta::Damaged) => ballot.unreadable.push(drive),
                None => {}
            }
            self.add_entries(&path, &known)?;
        }
        let is_blind = ballot.is_blind(set);
        let candidates = ballot.decide(set);
        let has_lost = candidates.iter().any(|candidate| candidate.verdict == Verdict::Lost);
        // A stale drive, or a flipped bit in one header, is outvoted like any other damage.
        let is_decisive = is_blind || has_lost || (candidates.is_empty() && set.half() <= refusals.len());
        self.is_lost |= is_blind && !has_lost;
        refusals.pop().filter(|_| is_decisive).map_or(Ok(candidates), Err)
    }

    /// Returns the numbers of the parts of `record` that have a file. Adds their directory to `known` if it holds
    /// nothing else.
    fn find_parts(&mut self, path: &Path, record: &Record, known: &mut BTreeSet<String>) -> Result<Vec<u32>> {
        let path = path.join(&record.directory);
        let mut numbers = Vec::new();
        if record.write.layout.is_none() || files::kind(&path)? != Some(FileKind::Directory) {
            return Ok(numbers);
        }
        let expected = BTreeMap::from_iter(record.write.parts().iter().map(|part| (part.file_name(), part.number)));
        let mut has_others = false;
        for entry in files::list(&path)? {
            let (name, kind) = entry?;
            match expected.get(&name) {
                Some(number) if kind == FileKind::File => numbers.push(*number),
                _ => has_others = true,
            }
        }
        if has_others {
            self.children.insert(record.directory.as_str().into());
        }
        known.insert(record.directory.clone());
        self.part_files.extend(expected.keys().map(|name| format!("{}/{name}", record.directory)));
        numbers.sort_unstable();
        Ok(numbers)
    }

    fn add_entries(&mut self, path: &Path, known: &BTreeSet<String>) -> Result<()> {
        for entry in files::list(path)? {
            match entry? {
                (name, _) if known.contains(&name) => continue,
                (name, FileKind::Directory) => {
                    let folder = name.strip_suffix(FOLDER).map(|folder| format!("{folder}/"));
                    self.children.insert(folder.unwrap_or(name).into())
                }
                (name, FileKind::Other) if files::is_directory(&path.join(&name)) => self.links.insert(name.into()),
                (name, _) => self.strays.insert(name.into()),
            };
        }
        Ok(())
    }
}

/// Returns `None` if the directory is not an object on its drive.
fn read_metadata(directory: &Path) -> Result<Option<XlMeta>> {
    let path = directory.join(XL_META);
    Ok(match files::kind(&path)? {
        Some(FileKind::File) => Some(XlMeta::read(&path)?),
        Some(FileKind::Other) => Some(XlMeta::Damaged),
        Some(FileKind::Directory) | None => {
            let is_legacy = files::kind(&directory.join("xl.json"))? == Some(FileKind::File);
            is_legacy.then(|| XlMeta::Unsupported("xl.json".to_owned()))
        }
    })
}
