//! Index checkpoints, which limit the number of records that recovery replays. A checkpoint is only a cache: an invalid
//! one is ignored.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::Arc;

use env::{File, Files, OpenMode};
use erasure::ShardIdentity;

use crate::device::Device;
use crate::frame::{Frame, crc};
use crate::index::{Key, PACKED_SIZE, Packed, Position};
use crate::{Error, Result};

const MAGIC: &[u8; 4] = b"SCKP";
const VERSION: u8 = 1;
const NAME: &str = "checkpoint";
const NEW_NAME: &str = "checkpoint.new";
const HEADER_SIZE: usize = 64;
const KEY_SIZE: usize = ShardIdentity::ENCODED_SIZE;
const ENTRY_SIZE: usize = KEY_SIZE + PACKED_SIZE;
/// Number of checkpoint entries that one CRC covers, and that are copied under one acquisition of the index lock.
const RUN_ENTRIES: usize = 4096;

/// A checkpoint whose header and extent list have been verified.
pub(crate) struct Checkpoint {
    /// The checkpoint covers all records before this log position.
    pub(crate) place: Position,
    /// The extents that existed at the time of the checkpoint, with their nonces.
    pub(crate) extents: BTreeMap<u32, u64>,
    file: Arc<dyn File>,
    /// File offset of the first index entry in the checkpoint.
    offset: u64,
}

/// Writes a fuzzy checkpoint of the shard index, which may include concurrent changes. The whole index must stay in
/// memory until the call returns.
pub(crate) fn write(device: &Device) -> Result<()> {
    let new_path = device.directory.join(NEW_NAME);
    let path = device.directory.join(NAME);
    let result = write_new(device, &new_path)
        .and_then(|()| device.files.rename(&new_path, &path))
        .and_then(|()| device.files.sync_directory(&device.directory));
    result.map_err(|error| {
        // Removing the incomplete checkpoint frees its space. A failure is harmless, because the next checkpoint
        // overwrites the file.
        let _ = device.files.remove(&new_path);
        Error::io("write", new_path, error)
    })
}

fn write_new(device: &Device, path: &Path) -> io::Result<()> {
    // The log position is read before any index entry is copied, so that recovery replays concurrent changes.
    let place = device.index.applied();
    let extents: Vec<u8> =
        device.extents.all().iter().flat_map(|extent| encode_extent(extent.id, extent.nonce)).collect();
    let mut header = Frame::<HEADER_SIZE>::new(MAGIC);
    header.put(4, &[VERSION]);
    header.put(8, &u32::try_from(extents.len() / 16).expect("extent numbers have 32 bits").to_le_bytes());
    header.put(12, &place.extent.to_le_bytes());
    header.put(16, &place.offset.to_le_bytes());
    header.put(32, &device.identity.disk_id.to_le_bytes());

    let file = device.files.open(path, OpenMode::CreateOrOpen)?;
    file.set_size(0)?;
    let mut appender = Appender { file: &*file, offset: 0 };
    appender.append(&[&header.seal(), &extents, &crc(&extents).to_le_bytes()])?;
    let (mut after, mut total) = (None, 0u64);
    loop {
        let run = device.index.packed_after(after, RUN_ENTRIES);
        let Some((last, _)) = run.last() else { break };
        after = Some(*last);
        total += run.len() as u64;
        let count = u32::try_from(run.len()).expect("at most RUN_ENTRIES");
        let entries: Vec<u8> = run.iter().flat_map(|(key, packed)| key.iter().chain(packed.bytes()).copied()).collect();
        appender.append(&[&count.to_le_bytes(), &crc(&entries).to_le_bytes(), &entries])?;
    }
    let total = total.to_le_bytes();
    appender.append(&[&[0; 4], &crc(&total).to_le_bytes(), &total])?;
    file.sync_data()
}

/// Returns whether the directory listing `names` contains a checkpoint.
pub(crate) fn is_among(names: &[String]) -> bool {
    names.iter().any(|name| name == NAME)
}

/// Removes an obsolete checkpoint. A failure is only logged, because a stale checkpoint is harmless.
pub(crate) fn remove(files: &dyn Files, directory: &Path) {
    let path = directory.join(NAME);
    match files.remove(&path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            tracing::warn!(path = %path.display(), %error, "cannot remove an old checkpoint");
        }
        _ => {}
    }
}

fn encode_extent(id: u32, nonce: u64) -> [u8; 16] {
    let mut bytes = [0; 16];
    bytes[..4].copy_from_slice(&id.to_le_bytes());
    bytes[8..].copy_from_slice(&nonce.to_le_bytes());
    bytes
}

struct Appender<'a> {
    file: &'a dyn File,
    offset: u64,
}

impl Appender<'_> {
    fn append(&mut self, buffers: &[&[u8]]) -> io::Result<()> {
        self.file.write_all_at(buffers, self.offset)?;
        self.offset += buffers.iter().map(|buffer| buffer.len() as u64).sum::<u64>();
        Ok(())
    }
}

/// Opens the checkpoint in `directory`. Returns `None` if it is missing or unusable.
pub(crate) fn open(files: &dyn Files, directory: &Path, disk_id: u128) -> Option<Checkpoint> {
    let path = directory.join(NAME);
    let file = match files.open(&path, OpenMode::Read) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return None,
        Err(error) => {
            tracing::warn!(path = %path.display(), %error, "cannot open the checkpoint: reading all extents");
            return None;
        }
    };
    let checkpoint = Reader { file, offset: 0 }.open(disk_id);
    if checkpoint.is_none() {
        tracing::warn!(path = %path.display(), "unusable checkpoint: reading all extents");
    }
    checkpoint
}

impl Checkpoint {
    /// Passes the checkpoint's index entries to `take` in ascending order of shard identity, and returns their number.
    /// Returns `None` if any entry is damaged, in which case the caller must discard all of them.
    pub(crate) fn read(&self, take: impl FnMut(Key, Packed)) -> Option<u64> {
        let count = Reader { file: self.file.clone(), offset: self.offset }.read_entries(take);
        if count.is_none() {
            tracing::warn!("unusable checkpoint: reading all extents");
        }
        count
    }
}

/// Returns the log position that the checkpoint covers, or `None` if its header is missing or invalid.
pub(crate) fn place(files: &dyn Files, directory: &Path) -> Option<Position> {
    let file = files.open(&directory.join(NAME), OpenMode::Read).ok()?;
    let mut header = [0; HEADER_SIZE];
    file.read_exact_at(&mut header, 0).ok()?;
    Frame::<HEADER_SIZE>::check(&header, MAGIC).map(|header| place_in(&header))
}

fn place_in(header: &Frame<HEADER_SIZE>) -> Position {
    Position { extent: header.u32(12), offset: header.u64(16) }
}

struct Reader {
    file: Arc<dyn File>,
    offset: u64,
}

impl Reader {
    fn open(mut self, disk_id: u128) -> Option<Checkpoint> {
        let header = Frame::<HEADER_SIZE>::check(&self.take(HEADER_SIZE)?, MAGIC)?;
        if header.u8(4) != VERSION || header.u128(32) != disk_id {
            return None;
        }
        let place = place_in(&header);
        let list = self.take(16 * header.u32(8) as usize)?;
        if self.take(4)? != crc(&list).to_le_bytes() {
            return None;
        }
        let extents = list.as_chunks().0.iter().map(decode_extent).collect();
        Some(Checkpoint { place, extents, file: self.file, offset: self.offset })
    }

    fn read_entries(mut self, mut take: impl FnMut(Key, Packed)) -> Option<u64> {
        let (mut total, mut last) = (0u64, None);
        loop {
            let run = self.take(8)?;
            let (count, sum) = run.split_at(4);
            let count = u32::from_le_bytes(*count.first_chunk()?) as usize;
            let bytes = self.take(if count == 0 { 8 } else { count.checked_mul(ENTRY_SIZE)? })?;
            if sum != crc(&bytes).to_le_bytes() || RUN_ENTRIES < count {
                return None;
            }
            if count == 0 {
                return (bytes == total.to_le_bytes()).then_some(total);
            }
            for entry in bytes.as_chunks::<ENTRY_SIZE>().0 {
                let key: Key = *entry.first_chunk()?;
                let is_ascending = last.is_none_or(|last| last < key);
                take(key, Packed::from_bytes(*entry.last_chunk()?).filter(|_| is_ascending)?);
                last = Some(key);
            }
            total += count as u64;
        }
    }

    fn take(&mut self, length: usize) -> Option<Vec<u8>> {
        let size = self.file.size().ok()?;
        if size < self.offset + length as u64 {
            return None;
        }
        let mut bytes = vec![0; length];
        self.file.read_exact_at(&mut bytes, self.offset).ok()?;
        self.offset += length as u64;
        Some(bytes)
    }
}

fn decode_extent(bytes: &[u8; 16]) -> (u32, u64) {
    let id = u32::from_le_bytes(*bytes.first_chunk().expect("16 bytes"));
    let nonce = u64::from_le_bytes(*bytes.last_chunk().expect("16 bytes"));
    (id, nonce)
}
