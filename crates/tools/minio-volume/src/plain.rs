//! The format `fs`, in which an object is a plain file or an empty directory.
//!
//! The headers are in `.minio.sys/buckets/BUCKET/KEY/fs.json`. A file that was copied in by hand has none. A file is
//! presented as a null version with the code 1+0, so that it is decoded like any other.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Read;
use std::path::Path;

use env::{FileKind, UserFiles};
use erasure::Geometry;
use serde::Deserialize;

use crate::quorum::{Candidate, Verdict};
use crate::record::{Entries, INTERNAL, Layout, Part, Write, client_entries};
use crate::shards::Shard;
use crate::survey::Fingerprint;
use crate::{Error, Finding, FindingKind, Key, Result, SYSTEM_DIRECTORY, Volume, files};

const SIDECAR_SIZE_MAX: u64 = 16 << 20;
const BLOCK_SIZE: u64 = 1 << 20;
/// The ETags that MinIO serves for a file without `fs.json`, and for an empty directory.
pub(crate) const UNKNOWN_ETAG: &str = "00000000000000000000000000000000-1";
const EMPTY_ETAG: &str = "d41d8cd98f00b204e9800998ecf8427e";
const NOT_COPIED: &str = "a symbolic link, a special file or a name that is not UTF-8 is not copied";

/// The content of `fs.json`.
#[derive(Deserialize)]
pub(crate) struct Sidecar {
    version: String,
    #[serde(default)]
    meta: BTreeMap<String, String>,
    #[serde(default)]
    parts: Vec<SidecarPart>,
}

#[derive(Deserialize)]
struct SidecarPart {
    number: u32,
    size: u64,
}

/// Returns the path of a key's `fs.json`, relative to the drive.
pub(crate) fn sidecar_path(bucket: &str, name: &str) -> String {
    format!("{SYSTEM_DIRECTORY}/buckets/{bucket}/{name}/fs.json")
}

/// Returns the modification time of `path`. A time before 1970 becomes 0.
pub(crate) fn modified_nanos(path: &Path) -> Result<u64> {
    Ok(UserFiles.modified_nanos(path).map_err(Error::io(path))?.try_into().unwrap_or_default())
}

impl Volume {
    /// Reads the file or directory `name`. Returns its key, and its entries as the ends of their keys.
    pub(crate) fn read_plain(&self, bucket: &str, name: String) -> Result<(Key, BTreeSet<Box<str>>)> {
        let subject = format!("{bucket}/{name}").trim_end_matches('/').to_owned();
        let path = self.drives()[0].join(&subject);
        let omission = |subject: &str, detail| Finding::new(FindingKind::Difference, subject, detail);
        let mut children = BTreeSet::new();
        let mut findings = Vec::new();
        let mut object = None;
        match files::unless_absent(&path, UserFiles.stat_entry(&path))?.map(|found| (found.kind, found.size)) {
            Some((FileKind::File, size)) => {
                let bytes = self.read_sidecar(bucket, &name)?;
                let sidecar = Sidecar::decode(&bytes);
                if sidecar.is_none() && !bytes.is_empty() {
                    findings.push(omission(&subject, "its fs.json is unreadable, so the file is copied as it is"));
                }
                object = Some((sidecar.unwrap_or_else(|| Sidecar::absent(&name, UNKNOWN_ETAG)), size));
            }
            Some((FileKind::Directory, _)) => {
                for entry in files::list(&path)? {
                    match entry? {
                        (child, FileKind::File) => children.extend([child.into()]),
                        (child, FileKind::Directory) => children.extend([format!("{child}/").into()]),
                        (child, FileKind::Other) => findings.push(omission(&format!("{subject}/{child}"), NOT_COPIED)),
                    }
                }
                let is_object = name.ends_with('/') && children.is_empty() && findings.is_empty();
                object = is_object.then(|| (Sidecar::absent("", EMPTY_ETAG), 0));
            }
            Some((FileKind::Other, _)) => findings.push(omission(&subject, NOT_COPIED)),
            None => {}
        }

        let mut candidates = Vec::new();
        let mut size_hash = Fingerprint::default();
        if let Some((sidecar, size)) = object {
            candidates.push(sidecar.candidate(size, modified_nanos(&path)?));
            size_hash.add(&[&size.to_le_bytes()]);
        }
        let mut key = Key::new(bucket, name, candidates, &self.static_keys)?;
        // An edit by hand leaves the ETag unchanged.
        key.hashes.extend((!key.hashes.is_empty()).then(|| size_hash.finish()));
        key.findings.extend(findings);
        Ok((key, children))
    }

    /// Returns the bytes of a key's `fs.json`. An absent file has none.
    fn read_sidecar(&self, bucket: &str, name: &str) -> Result<Vec<u8>> {
        let path = self.drives()[0].join(sidecar_path(bucket, name));
        let mut bytes = Vec::new();
        if files::kind(&path)?.is_some_and(|kind| kind != FileKind::Directory) {
            let read = UserFiles.open(&path).and_then(|file| file.take(SIDECAR_SIZE_MAX).read_to_end(&mut bytes));
            read.map_err(Error::io(&path))?;
        }
        Ok(bytes)
    }
}

impl Sidecar {
    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        serde_json::from_slice(bytes).ok().filter(|sidecar: &Self| sidecar.version.starts_with("1.0."))
    }

    fn absent(name: &str, etag: &str) -> Self {
        let kind = mime_guess::from_path(name).first_raw().unwrap_or("application/octet-stream");
        let meta = [("content-type", kind), ("etag", etag)].map(|(name, value)| (name.to_owned(), value.to_owned()));
        Self { version: String::new(), meta: meta.into(), parts: Vec::new() }
    }

    /// Returns the version of a file of `size` bytes.
    pub(crate) fn candidate(self, size: u64, modified_nanos: u64) -> Candidate {
        let mut user = Entries::from_iter(self.meta.into_iter().map(|(name, it)| (name.to_lowercase(), it.into())));
        if user.get("etag").is_none_or(Vec::is_empty) {
            user.insert("etag".to_owned(), UNKNOWN_ETAG.into());
        }
        let internal = |(name, value): (&String, &Vec<u8>)| Some((name.strip_prefix(INTERNAL)?.into(), value.clone()));
        let system = user.iter().filter_map(internal).collect();
        let mut parts = Vec::from_iter(self.parts.iter().map(|part| Part { number: part.number, size: part.size }));
        // A single upload records no parts, and an edit by hand outdates them.
        if parts.iter().try_fold(0, |sum, part| part.size.checked_add(sum)) != Some(size) {
            parts = vec![Part { number: 1, size }];
        }
        let geometry = Geometry::new(1, 0).expect("one shard is a valid code");
        let layout = Layout { geometry, block_size: BLOCK_SIZE, distribution: vec![0], parts };
        Candidate {
            write: Write { id: "null".to_owned(), modified_nanos, layout: Some(layout) },
            verdict: Verdict::Agreed,
            position: 0,
            user: client_entries(user),
            system,
            shards: vec![Shard { inline: Some(0), ..Shard::default() }],
        }
    }
}
