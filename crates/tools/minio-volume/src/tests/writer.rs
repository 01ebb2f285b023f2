//! [`Deployment`]: writes volumes in MinIO's format, with small blocks.

use std::collections::BTreeMap;
use std::fs;
use std::ops::{ControlFlow, Range};
use std::path::{Path, PathBuf};

use erasure::{Codec, Geometry};
use md5::{Digest, Md5};
use serde_json::json;
use tempfile::TempDir;

use crate::fuzzing::{binary, seal};
use crate::record::uuid_text;
use crate::{Finding, FindingKind, Result, Survey, Volume, shards};

pub(super) const BLOCK_SIZE: usize = 64;

/// Pools of one set each.
pub(super) struct Deployment {
    pub(super) paths: Vec<PathBuf>,
    pub(super) codec: Codec,
    _root: TempDir,
}

/// A version to write. Without parts, it is a delete marker.
#[derive(Clone, Default)]
pub(super) struct Put {
    pub(super) id: u128,
    pub(super) time: usize,
    /// The parts 1, 3, 5 and so on.
    pub(super) parts: Vec<Vec<u8>>,
    pub(super) is_inline: bool,
    /// The index of the first drive's shard, if it does not follow from `time`. MinIO derives it from the key.
    pub(super) rotation: Option<usize>,
    pub(super) user: Vec<(&'static str, &'static [u8])>,
    pub(super) system: Vec<(&'static str, &'static [u8])>,
    /// The offset of a flipped bit, by the indices of part, block and shard.
    pub(super) damage: BTreeMap<[usize; 3], usize>,
}

impl Put {
    pub(super) fn new(id: u128, time: usize, body: &str) -> Self {
        Self { id, time, parts: vec![body.into()], ..Self::default() }
    }

    pub(super) fn directory(&self) -> String {
        uuid_text(self.time as u128)
    }

    pub(super) fn etag(&self) -> String {
        let md5 = hex::encode(Md5::digest(self.parts.concat()));
        if self.parts.len() == 1 { md5 } else { format!("{md5}-{}", self.parts.len()) }
    }

    fn record(&self, geometry: Geometry, drive: usize) -> Vec<u8> {
        let count = geometry.shard_count();
        let metadata = |entries: &[(&str, &[u8])]| map(entries.iter().map(|(name, value)| (name, binary(value))));
        let mut fields = vec![("ID", binary(&self.id.to_be_bytes())), ("MTime", integer(self.time))];
        fields.push(("MetaSys", metadata(&self.system)));
        if self.parts.is_empty() {
            return map([("Type", integer(2)), ("DelObj", map(fields))]);
        }
        fields.extend([
            ("DDir", binary(&(self.time as u128).to_be_bytes())),
            ("EcM", integer(geometry.data_count())),
            ("EcN", integer(geometry.parity_count())),
            ("EcBSize", integer(BLOCK_SIZE)),
            // MinIO writes this misleading index when it replaces the metadata of an object.
            ("EcIndex", integer(drive % count + 1)),
            (
                "EcDist",
                array((0..count).map(|place| integer((place + self.rotation.unwrap_or(self.time)) % count + 1))),
            ),
            ("PartNums", array((0..self.parts.len()).map(|index| integer(2 * index + 1)))),
            ("PartSizes", array(self.parts.iter().map(|part| integer(part.len())))),
            ("Size", integer(self.parts.concat().len())),
            ("MetaUsr", metadata(&[&[("etag", self.etag().as_bytes())], &self.user[..]].concat())),
        ]);
        map([("Type", integer(1)), ("V2Obj", map(fields))])
    }

    fn part_file(&self, codec: &Codec, part: usize, shard: usize) -> Vec<u8> {
        let geometry = codec.geometry();
        let mut file = Vec::new();
        for (block, bytes) in self.parts[part].chunks(BLOCK_SIZE).enumerate() {
            let size = bytes.len().div_ceil(geometry.data_count());
            let mut stripe = bytes.to_vec();
            stripe.resize(size * geometry.shard_count(), 0);
            let (data, parity) = stripe.split_at_mut(size * geometry.data_count());
            codec.encode(&Vec::from_iter(data.chunks(size)), &mut Vec::from_iter(parity.chunks_mut(size))).unwrap();
            let bytes = &stripe[shard * size..][..size];
            let mut framed = [shards::hash(bytes).as_flattened(), bytes].concat();
            if let Some(offset) = self.damage.get(&[part, block, shard]) {
                framed[offset % (32 + size)] ^= 1;
            }
            file.extend(framed);
        }
        file
    }
}

impl Deployment {
    /// Formats the drives, and creates `bucket`.
    pub(super) fn new(pool_count: usize, geometry: &str) -> Self {
        let codec = Codec::new(geometry.parse().unwrap());
        let size = codec.geometry().shard_count();
        // The histories create tens of thousands of files.
        let root = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap();
        let paths = Vec::from_iter((0..pool_count * size).map(|drive| root.path().join(format!("drive{drive}"))));
        for (drive, path) in paths.iter().enumerate() {
            let set = Vec::from_iter((0..size).map(|place| (drive / size * size + place).to_string()));
            let xl = json!({"version": "3", "this": drive.to_string(), "sets": [set]});
            create(&path.join(".minio.sys/format.json"), json!({"format": "xl", "id": "one", "xl": xl}).to_string());
            fs::create_dir(path.join("bucket")).unwrap();
        }
        let deployment = Self { paths, codec, _root: root };
        deployment.write_pools(0..pool_count * size, 0..pool_count);
        deployment
    }

    /// Writes a `pool.bin` that lists the pools with these `numbers`.
    pub(super) fn write_pools(&self, drives: Range<usize>, numbers: Range<usize>) {
        let time = numbers.end;
        let pools = array(numbers.map(|pool| map([("cl", binary(format!("pool{pool}").as_bytes()))])));
        let parts = vec![[vec![1, 0, 1, 0], map([("pls", pools)])].concat()];
        self.write_at(drives, ".minio.sys/pool.bin", &[&Put { time, parts, is_inline: true, ..Put::default() }]);
    }

    pub(super) fn write_system(&self, name: &str, bytes: &[u8]) {
        let put = Put { time: 1, parts: vec![bytes.to_vec()], is_inline: true, ..Put::default() };
        self.write_at(0..self.paths.len(), &format!(".minio.sys/{name}"), &[&put]);
    }

    /// Writes the settings that CreateBucket leaves.
    pub(super) fn write_settings(&self, bucket: &str) {
        let settings = [vec![1, 0, 1, 0], map([("Name", binary(bucket.as_bytes()))])].concat();
        self.write_system(&format!("buckets/{bucket}/.metadata.bin"), &settings);
    }

    /// Replaces the `xl.meta` of a key of `bucket`, and adds its part files. The oldest version is the first.
    pub(super) fn write(&self, drives: Range<usize>, key: &str, history: &[&Put]) {
        let name = key.strip_suffix('/').map_or(key.to_owned(), |folder| format!("{folder}__XLDIR__"));
        self.write_at(drives, &format!("bucket/{name}"), history);
    }

    pub(super) fn write_at(&self, drives: Range<usize>, path: &str, history: &[&Put]) {
        for drive in drives {
            let directory = self.paths[drive].join(path);
            let mut records = [integer(3), integer(3), integer(history.len())].concat();
            let mut inline = Vec::new();
            for put in history.iter().rev() {
                let shard = (drive + put.rotation.unwrap_or(put.time)) % self.codec.geometry().shard_count();
                records.extend([binary(b""), binary(&put.record(self.codec.geometry(), drive))].concat());
                for part in 0..put.parts.len() {
                    let file = put.part_file(&self.codec, part, shard);
                    if put.is_inline {
                        inline.push((uuid_text(put.id), binary(&file)));
                    } else {
                        create(&directory.join(format!("{}/part.{}", put.directory(), 2 * part + 1)), file);
                    }
                }
            }
            create(&directory.join("xl.meta"), [seal(&records), vec![1], map(inline)].concat());
        }
    }

    pub(super) fn create(&self, drives: Range<usize>, path: &str, bytes: &[u8]) {
        self.paths[drives].iter().for_each(|drive| create(&drive.join(path), bytes));
    }

    pub(super) fn empty(&self, drives: Range<usize>) {
        for drive in &self.paths[drives] {
            fs::remove_dir_all(drive).and_then(|()| fs::create_dir(drive)).unwrap();
        }
    }

    pub(super) fn open(&self) -> Volume {
        Volume::open(&self.paths, None).unwrap()
    }

    pub(super) fn survey(&self) -> Result<Survey> {
        Volume::open(&self.paths, None)?.survey(|_, _| ControlFlow::Continue(()))
    }

    pub(super) fn findings(&self) -> Vec<Finding> {
        let findings = self.survey().unwrap().findings;
        findings.omissions().chain(findings.notes()).cloned().collect()
    }

    /// Checks the bodies of `bucket/key`, with `-` for a delete marker, and the kinds of its findings.
    #[track_caller]
    pub(super) fn check(&self, bodies: &[&str], kinds: &[FindingKind]) {
        let volume = self.open();
        let key = volume.key("bucket", "key").unwrap();
        let read = |version| String::from_utf8(volume.read(version).into_bytes().unwrap()).unwrap();
        let found = key.versions.iter().map(|version| if version.is_marker { "-".to_owned() } else { read(version) });
        assert_eq!(Vec::from_iter(found), bodies);
        assert_eq!(Vec::from_iter(key.findings.iter().map(|finding| finding.kind)), kinds);
    }
}

fn create(path: &Path, bytes: impl AsRef<[u8]>) {
    fs::create_dir_all(path.parent().unwrap()).and_then(|()| fs::write(path, bytes)).unwrap();
}

fn integer(value: usize) -> Vec<u8> {
    [&[0xd3][..], &(value as u64).to_be_bytes()].concat()
}

fn array(items: impl Iterator<Item = Vec<u8>>) -> Vec<u8> {
    collection(0xdc, &Vec::from_iter(items))
}

pub(super) fn map(entries: impl IntoIterator<Item = (impl AsRef<str>, Vec<u8>)>) -> Vec<u8> {
    let entries = entries.into_iter().map(|(name, value)| [binary(name.as_ref().as_bytes()), value].concat());
    collection(0xde, &Vec::from_iter(entries))
}

fn collection(marker: u8, items: &[Vec<u8>]) -> Vec<u8> {
    [vec![marker, 0, u8::try_from(items.len()).unwrap()], items.concat()].concat()
}
