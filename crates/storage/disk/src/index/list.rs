//! The run list (LSM manifest): the files that make up the index, and the records that they cover. See
//! `docs/formats/disk.md`.

use std::collections::BTreeMap;
use std::io;

use env::OpenMode;

use crate::frame::{Frame, crc};
use crate::index::entry::{Position, Tally};
use crate::index::run::RunDescriptor;
use crate::index::run_directory::RunDirectory;
use crate::index::run_index::Sizes;

const MAGIC: &[u8; 4] = b"SRUN";
const VERSION: u8 = 1;
const NAME: &str = "runs";
const NEW_NAME: &str = "runs.new";
const HEADER_SIZE: usize = 64;
const EXTENT_SIZE: usize = 32;
const RUN_SIZE: usize = 40;

/// The contents of the run list.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct List {
    /// The sorted runs cover all records before this log position.
    pub(super) place: Position,
    /// The extents that existed at the log position `place`, each with its nonce and the totals of the records that the
    /// runs reference. A merge rewrites the list, but leaves these unchanged.
    pub(super) extents: BTreeMap<u32, (u64, Tally)>,
    /// The young runs: sorted runs whose key ranges may overlap, newest first.
    pub(super) young: Vec<RunDescriptor>,
    /// The base runs: older sorted runs in key order, none of which overlaps another.
    pub(super) base: Vec<RunDescriptor>,
}

impl List {
    pub(super) fn is_empty(&self) -> bool {
        self.young.is_empty() && self.base.is_empty()
    }
}

/// Replaces the list of sorted runs, durably. Every run in it must be durable already.
pub(super) fn write(run_directory: &RunDirectory, list: &List) -> io::Result<()> {
    let copy = encode(list, run_directory.disk_id);
    let new_path = run_directory.directory.join(NEW_NAME);
    let file = run_directory.files.open(&new_path, OpenMode::CreateOrOpen)?;
    file.set_size(0)?;
    file.write_all_at(&[&copy, &copy], 0)?;
    file.sync_data()?;
    run_directory.files.rename(&new_path, &run_directory.directory.join(NAME))?;
    run_directory.files.sync_directory(&run_directory.directory)
}

/// Returns whether the directory listing `names` contains a run list.
pub(super) fn is_among(names: &[String]) -> bool {
    names.iter().any(|name| name == NAME)
}

/// Durably removes the list of sorted runs, which invalidates all runs.
pub(super) fn remove(run_directory: &RunDirectory) -> io::Result<()> {
    match run_directory.files.remove(&run_directory.directory.join(NAME)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        result => result.and_then(|()| run_directory.files.sync_directory(&run_directory.directory)),
    }
}

/// Reads the list of sorted runs. Returns `None` if it is missing, unreadable, or damaged in both copies.
pub(super) fn read(run_directory: &RunDirectory) -> Option<List> {
    let path = run_directory.directory.join(NAME);
    let read = || {
        let file = run_directory.files.open(&path, OpenMode::Read)?;
        let mut bytes = vec![0; usize::try_from(file.size()?).unwrap_or(0)];
        file.read_exact_at(&mut bytes, 0)?;
        Ok::<_, io::Error>(bytes)
    };
    let bytes = match read() {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return None,
        Err(error) => {
            tracing::warn!(path = %path.display(), %error, "cannot read the index run list");
            return None;
        }
    };
    let (first, second) = bytes.split_at(bytes.len() / 2);
    let list = decode(first, run_directory.disk_id).or_else(|| decode(second, run_directory.disk_id));
    if list.is_none() {
        tracing::warn!(path = %path.display(), "index run list is corrupt");
    }
    list
}

fn encode(list: &List, disk_id: u128) -> Vec<u8> {
    let count = |count: usize| u32::try_from(count).expect("runs and extents are counted in 32 bits").to_le_bytes();
    let small = |number: u64| u32::try_from(number).expect("an extent has fewer than 2^32 records").to_le_bytes();
    let mut body = Vec::with_capacity(list.extents.len() * EXTENT_SIZE);
    for (id, (nonce, tally)) in &list.extents {
        body.extend(id.to_le_bytes());
        body.extend(small(tally.records));
        body.extend(nonce.to_le_bytes());
        body.extend(tally.bytes.to_le_bytes());
        body.extend(small(tally.damaged));
        body.extend(small(tally.tombstones));
    }
    for RunDescriptor { number, nonce, entries, blocks, run_index } in list.young.iter().chain(&list.base) {
        body.extend(number.to_le_bytes());
        body.extend(entries.to_le_bytes());
        body.extend(nonce.to_le_bytes());
        body.extend(blocks.to_le_bytes());
        body.extend(run_index.fences.to_le_bytes());
        body.extend(run_index.filter.to_le_bytes());
        body.extend(run_index.crc.to_le_bytes());
        body.extend([run_index.probes, 0, 0, 0, 0, 0, 0, 0]);
    }
    let mut header = Frame::<HEADER_SIZE>::new(MAGIC);
    header.put(4, &[VERSION]);
    header.put(8, &count(list.extents.len()));
    header.put(12, &list.place.extent.to_le_bytes());
    header.put(16, &list.place.offset.to_le_bytes());
    header.put(24, &count(list.young.len()));
    header.put(28, &count(list.base.len()));
    header.put(32, &disk_id.to_le_bytes());
    header.put(48, &crc(&body).to_le_bytes());
    [&header.seal()[..], &body].concat()
}

fn decode(bytes: &[u8], disk_id: u128) -> Option<List> {
    let (header, body) = bytes.split_at_checked(HEADER_SIZE)?;
    let header = Frame::<HEADER_SIZE>::check(header, MAGIC)?;
    let [extents, young, base] = [8, 24, 28].map(|field| header.u32(field) as usize);
    let size = extents * EXTENT_SIZE + (young + base) * RUN_SIZE;
    let is_ours = header.u8(4) == VERSION && header.u128(32) == disk_id;
    if !is_ours || body.len() != size || crc(body) != header.u32(48) {
        return None;
    }
    let (extents, runs) = body.split_at(extents * EXTENT_SIZE);
    let mut young: Vec<RunDescriptor> = runs.as_chunks().0.iter().map(decode_run).collect();
    let base = young.split_off(header.u32(24) as usize);
    Some(List {
        place: Position { extent: header.u32(12), offset: header.u64(16) },
        extents: extents.as_chunks().0.iter().map(decode_extent).collect(),
        young,
        base,
    })
}

fn word(bytes: &[u8], offset: usize) -> u32 {
    u32::from_le_bytes(*bytes[offset..].first_chunk().expect("inside the entry"))
}

fn long(bytes: &[u8], offset: usize) -> u64 {
    u64::from_le_bytes(*bytes[offset..].first_chunk().expect("inside the entry"))
}

fn decode_extent(bytes: &[u8; EXTENT_SIZE]) -> (u32, (u64, Tally)) {
    let tally = Tally {
        records: word(bytes, 4).into(),
        bytes: long(bytes, 16),
        damaged: word(bytes, 24).into(),
        tombstones: word(bytes, 28).into(),
    };
    (word(bytes, 0), (long(bytes, 8), tally))
}

fn decode_run(bytes: &[u8; RUN_SIZE]) -> RunDescriptor {
    let run_index = Sizes { fences: word(bytes, 20), filter: word(bytes, 24), crc: word(bytes, 28), probes: bytes[32] };
    RunDescriptor {
        number: word(bytes, 0),
        entries: word(bytes, 4),
        nonce: long(bytes, 8),
        blocks: word(bytes, 16),
        run_index,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_list_survives_a_round_trip_and_damage_to_either_copy() {
        let descriptor = |number| RunDescriptor {
            number,
            nonce: u64::from(number) << 40,
            entries: 900,
            blocks: 10,
            run_index: Sizes { fences: 5, filter: 6, probes: 7, crc: 8 },
        };
        let tally = Tally { bytes: 1 << 35, records: 5, damaged: 2, tombstones: 1 };
        let list = List {
            place: Position { extent: 4, offset: 1 << 20 },
            extents: [(1, (99, tally)), (4, (98, Tally::default()))].into(),
            young: vec![descriptor(9), descriptor(8)],
            base: vec![descriptor(3)],
        };
        let copy = encode(&list, 5);
        assert_eq!(decode(&copy, 5), Some(list));
        assert_eq!(decode(&copy, 6), None, "of another disk");
        for bit in 0..copy.len() * 8 {
            let mut flipped = copy.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(decode(&flipped, 5), None, "bit {bit}");
        }
    }
}
