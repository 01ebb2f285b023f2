//! Root records, each of which describes one durable state (a checkpoint): `docs/formats/root-record.md`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use meta::level::{self, FeatureLevel, refuse_unreached};
use prolly::{FrameRef, Location, PackId, RootRef};
use serde::{Deserialize, Serialize};

use crate::error::{Error, Result};
use crate::log::LogId;
use crate::mirror::Mirror;

const MAGIC: [u8; 8] = *b"SCROOT\r\n";
const HEADER_SIZE: usize = 40;
const HASH_SIZE: usize = 32;
const HASH_CONTEXT: &str = "stonecrop 2026 meta root record v1";

/// First half of the BLAKE3 of a pack's bytes.
pub(crate) type PackDigest = [u8; 16];

/// A pack as a root record lists it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ListedPack {
    pub(crate) length: u64,
    pub(crate) digest: PackDigest,
}

/// The packs of one state.
pub(crate) type PackList = BTreeMap<PackId, ListedPack>;

/// One durable state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RootRecord {
    pub(crate) number: u64,
    /// The feature level of the state, which is also the file's format version.
    pub(crate) level: FeatureLevel,
    pub(crate) forest: RootRef,
    pub(crate) state_hash: [u8; 32],
    pub(crate) effects_hash: [u8; 32],
    pub(crate) applied: Option<LogId>,
    pub(crate) membership: Option<Vec<u8>>,
    pub(crate) packs: PackList,
    /// The forwarding lists, which give the new locations of pages from emptied packs.
    pub(crate) forwards: Vec<FrameRef>,
}

/// The serialized body of a root record. The order of the fields is part of the format.
#[derive(Serialize, Deserialize)]
struct RootBody {
    forest: Vec<u8>,
    state: [u8; 32],
    effects: [u8; 32],
    applied: Option<LogIdFields>,
    membership: Option<Vec<u8>>,
    packs: Vec<(u32, u64, PackDigest)>,
}

/// The fields that follow the body of a root record if page addresses are forwarded: the pack, offset, length and hash
/// prefix of each forwarding list.
type ForwardFields = Vec<(u32, u32, u32, [u8; 4])>;

/// Term, node, index.
type LogIdFields = (u64, u64, u64);

impl RootRecord {
    /// Writes the root record into `mirror`; durable on return.
    ///
    /// # Errors
    ///
    /// [`Error::Io`].
    pub(crate) fn write(&self, mirror: &Mirror, lineage_id: u128) -> Result<()> {
        mirror.replace(&path(mirror, self.number), &[&self.encode(lineage_id)])
    }

    fn encode(&self, lineage_id: u128) -> Vec<u8> {
        let mut forest = Vec::new();
        self.forest.encode(&mut forest);
        let body = RootBody {
            forest,
            state: self.state_hash,
            effects: self.effects_hash,
            applied: self.applied.map(|id| (id.term, id.node, id.index)),
            membership: self.membership.clone(),
            packs: self.packs.iter().map(|(id, pack)| (id.0, pack.length, pack.digest)).collect(),
        };
        let mut body = postcard::to_vec(&body).expect("root records always encode");
        if !self.forwards.is_empty() {
            assert!(level::LASTING_ADDRESSES <= self.level, "an older release would not find the pages");
            let lists: ForwardFields = self
                .forwards
                .iter()
                .map(|FrameRef { address, hash_start }| (address.pack.0, address.offset, address.length, *hash_start))
                .collect();
            body.extend(postcard::to_vec(&lists).expect("numbers always encode"));
        }
        let length = u32::try_from(body.len()).expect("a pack list is far below 4 GiB");
        let mut bytes = Vec::with_capacity(HEADER_SIZE + body.len() + HASH_SIZE);
        bytes.extend_from_slice(&MAGIC);
        bytes.extend_from_slice(&self.level.to_le_bytes());
        bytes.extend_from_slice(&[0; 2]);
        bytes.extend_from_slice(&length.to_le_bytes());
        bytes.extend_from_slice(&lineage_id.to_le_bytes());
        bytes.extend_from_slice(&self.number.to_le_bytes());
        bytes.extend_from_slice(&body);
        let hash = blake3::derive_key(HASH_CONTEXT, &bytes);
        bytes.extend_from_slice(&hash);
        bytes
    }

    /// Decodes a root record, rejecting feature levels above `highest`. Returns `None` if it is torn or damaged.
    fn decode(bytes: &[u8], lineage_id: u128, highest: FeatureLevel, path: &Path) -> Result<Option<Self>> {
        let Some((header, rest)) = bytes.split_first_chunk::<HEADER_SIZE>() else { return Ok(None) };
        let length = u32::from_le_bytes(std::array::from_fn(|i| header[12 + i]));
        let Some((body, hash)) = usize::try_from(length).ok().and_then(|length| rest.split_at_checked(length)) else {
            return Ok(None);
        };
        let signed = &bytes[..HEADER_SIZE + body.len()];
        if header[..8] != MAGIC || hash != blake3::derive_key(HASH_CONTEXT, signed) {
            return Ok(None);
        }
        let unsupported = || Error::Unsupported { what: "root record", path: path.to_path_buf() };
        let level = FeatureLevel::from_le_bytes([header[8], header[9]]);
        if level < level::FIRST {
            return Err(unsupported());
        }
        refuse_unreached(level, highest)?;
        if header[16..32] != lineage_id.to_le_bytes() {
            return Err(Error::ForeignMirror { first: path.with_file_name("mirror"), second: path.to_path_buf() });
        }
        let (body, rest): (RootBody, _) = postcard::take_from_bytes(body).map_err(|_| unsupported())?;
        let forwards: ForwardFields =
            if rest.is_empty() { Vec::new() } else { postcard::from_bytes(rest).map_err(|_| unsupported())? };
        let forest = RootRef::decode(&mut body.forest.as_slice())?;
        let forward = |(pack, offset, length, hash_start)| FrameRef {
            address: Location { pack: PackId(pack), offset, length },
            hash_start,
        };
        let list = |(id, length, digest)| (PackId(id), ListedPack { length, digest });
        Ok(Some(Self {
            number: u64::from_le_bytes(std::array::from_fn(|i| header[32 + i])),
            level,
            forest,
            state_hash: body.state,
            effects_hash: body.effects,
            applied: body.applied.map(|(term, node, index)| LogId { term, node, index }),
            membership: body.membership,
            packs: body.packs.into_iter().map(list).collect(),
            forwards: forwards.into_iter().map(forward).collect(),
        }))
    }
}

/// Returns the intact root records of `mirror`, newest first.
///
/// # Errors
///
/// [`meta::Error::Unreached`], [`Error::Unsupported`], [`Error::ForeignMirror`], [`Error::Io`].
pub(crate) fn read_records(mirror: &Mirror, lineage_id: u128, highest: FeatureLevel) -> Result<Vec<RootRecord>> {
    let mut records = Vec::new();
    for slot in 0..2 {
        let path = path(mirror, slot);
        if let Some(bytes) = mirror.read_whole(&path)? {
            let record = RootRecord::decode(&bytes, lineage_id, highest, &path)?;
            if record.is_none() {
                tracing::warn!(path = %path.display(), "ignoring a torn or corrupt root record");
            }
            records.extend(record);
        }
    }
    records.sort_unstable_by_key(|record| std::cmp::Reverse(record.number));
    Ok(records)
}

fn path(mirror: &Mirror, number: u64) -> PathBuf {
    mirror.directory().join(format!("root.{}", number % 2))
}

#[cfg(test)]
mod tests {
    use prolly::ParamsHash;

    use super::*;

    fn record() -> RootRecord {
        let packs = (1..4u8).map(|n| (PackId(n.into()), ListedPack { length: u64::from(n) << 33, digest: [n; 16] }));
        RootRecord {
            number: 7,
            level: 1,
            forest: RootRef::empty(ParamsHash([3; 16])),
            state_hash: [1; 32],
            effects_hash: [2; 32],
            applied: Some(LogId { term: 1, node: 2, index: 3 }),
            membership: Some(vec![1, 2]),
            packs: packs.collect(),
            forwards: Vec::new(),
        }
    }

    fn forwarding() -> RootRecord {
        let address = Location { pack: PackId(3), offset: 300, length: 52 };
        RootRecord { level: 4, forwards: vec![FrameRef { address, hash_start: [9; 4] }], ..record() }
    }

    #[test]
    fn decode_inverts_encode() {
        for record in [record(), forwarding()] {
            assert_eq!(RootRecord::decode(&record.encode(5), 5, 4, Path::new("root.1")).unwrap(), Some(record));
        }
    }

    #[test]
    fn any_damage_is_noticed() {
        let bytes = record().encode(5);
        for position in 0..bytes.len() {
            let mut damaged = bytes.clone();
            damaged[position] ^= 1;
            assert_eq!(RootRecord::decode(&damaged, 5, 1, Path::new("root.1")).unwrap(), None, "at {position}");
            assert_eq!(RootRecord::decode(&bytes[..position], 5, 1, Path::new("root.1")).unwrap(), None);
        }
    }

    #[test]
    fn another_lineage_is_refused() {
        let bytes = record().encode(5);
        assert!(matches!(RootRecord::decode(&bytes, 6, 1, Path::new("root.1")), Err(Error::ForeignMirror { .. })));
    }

    #[test]
    fn the_version_is_the_level_and_what_is_not_reached_is_refused() {
        let record = RootRecord { level: 0x0203, ..record() };
        let bytes = record.encode(5);
        assert_eq!(bytes[8..10], [3, 2]);
        let decode = |highest| RootRecord::decode(&bytes, 5, highest, Path::new("root.1"));
        assert_eq!(decode(0x0203).unwrap(), Some(record));
        assert!(matches!(decode(0x0202), Err(Error::Meta(meta::Error::Unreached { level: 0x0203, highest: 0x0202 }))));
    }

    #[test]
    fn golden_root_records() {
        let mut samples = golden::Samples::new("file-root");
        samples.add(1, "root", record().encode(5));
        let new = RootRecord { applied: None, membership: None, packs: PackList::new(), ..record() };
        samples.add(1, "new", new.encode(5));
        samples.add(2, "root", RootRecord { level: 2, ..record() }.encode(5));
        samples.add(4, "forwarding", forwarding().encode(5));
        samples.check();
    }
}
