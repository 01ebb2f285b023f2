//! [`Format`] and [`Drives`]: groups directories into erasure sets and pools by their `format.json`.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Read;
use std::path::{Path, PathBuf};

use env::{FileKind, UserFiles};
use serde::Deserialize;

use crate::{Error, Finding, FindingKind, Result, files};

/// The directory of a drive in which MinIO keeps its own objects.
pub const SYSTEM_DIRECTORY: &str = ".minio.sys";
/// The file on each drive of a volume whose store has admitted clients. It is outside the store, to outlive it.
pub const CONVERTED: &str = ".stonecrop-converted";
pub(crate) const OTHER_DRIVE: &str = "the directory belongs to another MinIO deployment, and is not copied";
const FORMAT_SIZE_MAX: u64 = 4 << 20;

/// The content of a drive's `format.json`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Format {
    /// The name of the format: `xl`, `xl-single`, `fs`, or `stonecrop` after MinIO's files were freed.
    pub format: String,
    /// The ID of the deployment.
    #[serde(default)]
    pub id: String,
    #[serde(default)]
    xl: Membership,
    #[serde(default)]
    fs: Membership,
    /// The text of the original file, in a fence that is still provisional (decision 0099).
    minio: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
struct Membership {
    version: String,
    this: String,
    /// The sets of the drive's pool.
    sets: Vec<Vec<String>>,
}

/// The drives of one deployment. Each set has a read quorum.
#[derive(Clone, Debug, Default)]
pub(crate) struct Drives {
    /// Whether the only drive has the format `fs`.
    pub(crate) is_plain: bool,
    /// The formatted drives, in an order that does not depend on their paths. Other types hold indices into this list.
    pub(crate) paths: Vec<PathBuf>,
    /// The place of each of these drives in its set.
    pub(crate) places: Vec<usize>,
    pub(crate) sets: Vec<Set>,
    pub(crate) pool_count: usize,
    pub(crate) findings: Vec<Finding>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Set {
    /// The number of drives, including the missing ones.
    pub(crate) drive_count: usize,
    pub(crate) present: Vec<usize>,
    /// The present drives that are not healing. Only these prove that a version is absent.
    pub(crate) complete: Vec<usize>,
}

impl Format {
    /// Reads the format of `drive`. Returns `None` if the file is absent or damaged.
    ///
    /// # Errors
    ///
    /// [`Error::Io`] if the file cannot be read for another reason.
    pub fn read(drive: &Path) -> Result<Option<Self>> {
        let path = drive.join(SYSTEM_DIRECTORY).join("format.json");
        let mut bytes = Vec::new();
        let read = UserFiles.open(&path).and_then(|file| file.take(FORMAT_SIZE_MAX).read_to_end(&mut bytes));
        Ok(match files::unless_damaged(&path, read)?.and_then(|_| serde_json::from_slice(&bytes).ok()) {
            Some(Self { minio: Some(original), .. }) => serde_json::from_str(&original).ok(),
            format => format,
        })
    }

    /// Returns whether the objects are plain files.
    pub fn is_plain(&self) -> bool {
        self.format == "fs"
    }

    fn check(&self, drive: &Path) -> Result<()> {
        let Membership { version, this, sets } = &self.xl;
        let is_member = sets.iter().flatten().filter(|id| *id == this).count() == 1;
        let format = match self.format.as_str() {
            "stonecrop" => return Err(Error::Freed { path: drive.to_owned() }),
            "xl" | "xl-single" if version != "3" => format!("xl version {version}"),
            "xl" | "xl-single" if !is_member => "xl without a set for the drive".to_owned(),
            "fs" if self.fs.version != "2" => format!("fs version {}", self.fs.version),
            "xl" | "xl-single" | "fs" => return Ok(()),
            other => other.to_owned(),
        };
        Err(Error::Unsupported { path: drive.to_owned(), format })
    }
}

impl Drives {
    pub(crate) fn open(paths: &[PathBuf]) -> Result<Self> {
        let mut findings = Vec::new();
        let mut formats = BTreeMap::<String, (&PathBuf, Format)>::new();
        for path in paths {
            let Some(mut format) = Format::read(path)? else {
                findings.push(note(path.display(), "the directory has no valid format.json, and is not read"));
                continue;
            };
            format.check(path)?;
            if format.is_plain() {
                format.xl = Membership { sets: vec![vec![String::new()]], ..Membership::default() };
            }
            let is_other = |known: &Format| known.id != format.id || known.is_plain() != format.is_plain();
            if let Some((one, _)) = formats.values().find(|(_, known)| is_other(known)) {
                return Err(Error::TwoDeployments { one: one.into(), other: path.clone() });
            }
            if let Some((one, _)) = formats.insert(format.xl.this.clone(), (path, format)) {
                return Err(Error::DriveTwice { one: one.clone(), other: path.clone() });
            }
        }
        let (_, first) = formats.values().next().ok_or_else(|| Error::NoVolume { paths: paths.to_vec() })?;
        let is_plain = first.is_plain();
        let pools = BTreeSet::from_iter(formats.values().map(|(_, format)| &format.xl.sets));
        let mut drives = Self { is_plain, pool_count: pools.len(), findings, ..Self::default() };
        for ids in pools.into_iter().flatten() {
            drives.add_set(ids, &formats)?;
        }
        Ok(drives)
    }

    fn add_set(&mut self, ids: &[String], formats: &BTreeMap<String, (&PathBuf, Format)>) -> Result<()> {
        let mut set = Set { drive_count: ids.len(), ..Set::default() };
        for (place, id) in ids.iter().enumerate() {
            let Some((path, _)) = formats.get(id) else {
                self.findings.push(note(id, "the drive with this ID is missing"));
                continue;
            };
            if files::kind(&path.join(SYSTEM_DIRECTORY).join("buckets/.healing.bin"))?.is_some() {
                self.findings.push(note(path.display(), "MinIO has not finished healing the drive"));
            } else {
                set.complete.push(self.paths.len());
            }
            set.present.push(self.paths.len());
            self.paths.push(path.into());
            self.places.push(place);
        }
        if set.complete.len() < set.half() {
            let found = set.complete.iter().map(|drive| self.paths[*drive].clone()).collect();
            return Err(Error::BelowQuorum { drive_count: set.drive_count, found });
        }
        self.sets.push(set);
        Ok(())
    }
}

impl Set {
    /// Returns the smallest read quorum.
    pub(crate) fn half(&self) -> usize {
        self.drive_count.div_ceil(2)
    }

    /// Returns the smallest write quorum.
    pub(crate) fn majority(&self) -> usize {
        self.drive_count / 2 + 1
    }
}

/// Returns whether `directory` is a drive of some deployment. An uploaded `format.json` is a directory instead.
pub(crate) fn is_drive(directory: &Path) -> Result<bool> {
    Ok(files::kind(&directory.join(SYSTEM_DIRECTORY).join("format.json"))? == Some(FileKind::File))
}

fn note(drive: impl ToString, detail: &str) -> Finding {
    Finding::new(FindingKind::Drive, drive.to_string(), detail)
}
