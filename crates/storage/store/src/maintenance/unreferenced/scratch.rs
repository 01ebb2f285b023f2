//! [`ScratchFile`]: the sorted runs of one pass, in checksummed blocks. Format: `docs/formats/scratch-file.md`.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use env::{File, Files, Mishap, OpenMode};
use meta::query::Reference;

/// An encoded [`Reference`]. Runs hold references in this form, because the enum is padded to twice the size.
pub(super) type Encoded = [u8; Reference::ENCODED_SIZE];

const NAME_PREFIX: &str = "scratch-";

/// References in each block of a run, except in its last one. A merge holds at least one block of every run.
pub(super) const BLOCK_LENGTH: usize = 64;
const CHECKSUM_SIZE: usize = 16;
const BLOCK_SIZE: usize = BLOCK_LENGTH * Reference::ENCODED_SIZE + CHECKSUM_SIZE;

/// Blocks in one write call.
const BLOCKS_PER_WRITE: usize = 64;

/// Measures the bytes that files may take in a directory before its metadata mirror is short of space.
pub(super) type MeasureRoom = Arc<dyn Fn(&Path) -> u64 + Send + Sync>;

/// Where one pass may create its scratch file.
pub(super) struct ScratchSpace {
    pub(super) files: Arc<dyn Files>,
    /// The directories of the metadata mirrors to choose from.
    pub(super) directories: Vec<PathBuf>,
    pub(super) room: MeasureRoom,
    /// A random number. It names the file, and keys its checksums.
    pub(super) id: u128,
}

/// The place of a run in its scratch file. It is kept in memory only, so a file that is cut short cannot shorten a run.
#[derive(Clone, Copy, Debug)]
pub(super) struct Run {
    offset: u64,
    /// Number of references.
    pub(super) length: usize,
}

/// A run cannot be read back as it was written.
#[derive(Debug, thiserror::Error)]
#[error("cannot read the scratch file {path:?} at byte {offset}: {source}")]
pub(crate) struct DamagedRun {
    pub(crate) path: PathBuf,
    offset: u64,
    source: io::Error,
}

/// A file that holds runs one after the other. Dropping the value deletes the file. All calls block.
pub(super) struct ScratchFile {
    space: ScratchSpace,
    directory: PathBuf,
    file: Arc<dyn File>,
    /// The size of the complete runs.
    size: u64,
}

impl ScratchFile {
    /// Creates the file in the directory with the most room.
    ///
    /// # Errors
    ///
    /// `StorageFull` if no directory has room; otherwise as `open(2)`.
    pub(super) fn create(space: ScratchSpace) -> io::Result<Self> {
        let choices = space.directories.iter().map(|directory| ((space.room)(directory), directory));
        let (_, directory) = choices.filter(|(room, _)| 0 < *room).max().ok_or(io::ErrorKind::StorageFull)?;
        let file = space.files.open(&path(directory, space.id), OpenMode::CreateNew)?;
        Ok(Self { directory: directory.clone(), space, file, size: 0 })
    }

    /// Appends a run. After an error, the earlier runs remain readable, but no further run may be appended.
    ///
    /// # Errors
    ///
    /// `StorageFull` if the file would take more room than it leaves; otherwise as `pwritev(2)` and `fdatasync(2)`.
    pub(super) fn append(&mut self, references: &[Encoded]) -> io::Result<Run> {
        let run_size = stored_size(references.len()) as u64;
        if self.room().saturating_sub(run_size) < self.size + run_size {
            return Err(io::ErrorKind::StorageFull.into());
        }
        if let Err(error) = self.write(references) {
            // A failure leaves only unused bytes behind, which are deleted with the file.
            let _ = self.file.set_size(self.size);
            return Err(error);
        }
        let run = Run { offset: self.size, length: references.len() };
        self.size += run_size;
        Ok(run)
    }

    fn write(&self, references: &[Encoded]) -> io::Result<()> {
        let (mut offset, mut bytes) = (self.size, Vec::new());
        for blocks in references.chunks(BLOCK_LENGTH * BLOCKS_PER_WRITE) {
            bytes.clear();
            for block in blocks.chunks(BLOCK_LENGTH).map(<[Encoded]>::as_flattened) {
                let checksum = self.checksum(offset + bytes.len() as u64, block);
                bytes.extend_from_slice(block);
                bytes.extend_from_slice(&checksum);
            }
            self.file.write_all_at(&[&bytes], offset)?;
            offset += bytes.len() as u64;
        }
        // A run need not be durable. But some file systems report a full disk only here, and gigabytes of dirty pages
        // would delay the syncs of the metadata log.
        self.file.sync_data()?;
        self.file.drop_cache();
        Ok(())
    }

    /// Replaces `references` by the first `block_count` blocks of `run`, and removes these blocks from `run`.
    ///
    /// # Errors
    ///
    /// [`DamagedRun`] if a block is missing, unreadable or corrupt. `references` is then empty.
    pub(super) fn read(
        &self,
        run: &mut Run,
        block_count: usize,
        references: &mut Vec<Encoded>,
    ) -> Result<(), DamagedRun> {
        references.clear();
        let length = run.length.min(block_count * BLOCK_LENGTH);
        let damaged = |offset, source| DamagedRun { path: path(&self.directory, self.space.id), offset, source };
        let mut bytes = vec![0; stored_size(length)];
        self.file.read_exact_at(&mut bytes, run.offset).map_err(|error| damaged(run.offset, error))?;
        references.reserve_exact(length);
        for (block, offset) in bytes.chunks(BLOCK_SIZE).zip((run.offset..).step_by(BLOCK_SIZE)) {
            let (block, checksum) = block.split_at(block.len() - CHECKSUM_SIZE);
            if self.checksum(offset, block) != checksum {
                references.clear();
                return Err(damaged(offset, io::Error::new(io::ErrorKind::InvalidData, "checksum mismatch")));
            }
            references.extend_from_slice(block.as_chunks().0);
        }
        *run = Run { offset: run.offset + bytes.len() as u64, length: run.length - length };
        Ok(())
    }

    /// Measures the room that is left beside the file's mirror.
    pub(super) fn room(&self) -> u64 {
        (self.space.room)(&self.directory)
    }

    /// Ends the writing. In a simulation, the file may be truncated now.
    pub(super) fn finish(&self) {
        if Mishap::ScratchTruncated.strikes(self.space.id) {
            // If the simulated disk fails the call, the mishap does not happen.
            let _ = self.file.set_size(self.size / 2);
        }
    }

    /// The checksum covers the block's file and position, so that a stale or misdirected block fails too.
    fn checksum(&self, offset: u64, block: &[u8]) -> [u8; CHECKSUM_SIZE] {
        let mut key = [0; blake3::KEY_LEN];
        key[..16].copy_from_slice(&self.space.id.to_le_bytes());
        key[16..24].copy_from_slice(&offset.to_le_bytes());
        *blake3::keyed_hash(&key, block).as_bytes().first_chunk().expect("a hash has 32 bytes")
    }
}

impl Drop for ScratchFile {
    fn drop(&mut self) {
        remove(self.space.files.as_ref(), &path(&self.directory, self.space.id));
    }
}

/// Deletes all scratch files in `directory`.
pub(super) fn remove_all(files: &dyn Files, directory: &Path) {
    match files.list(directory) {
        Ok(names) => {
            let names = names.iter().filter(|name| name.starts_with(NAME_PREFIX));
            names.for_each(|name| remove(files, &directory.join(name)));
        }
        Err(error) => tracing::warn!(directory = %directory.display(), %error, "cannot search for scratch files"),
    }
}

fn remove(files: &dyn Files, path: &Path) {
    // The file is already gone if its mirror has been released.
    if let Err(error) = files.remove(path)
        && error.kind() != io::ErrorKind::NotFound
    {
        tracing::warn!(path = %path.display(), %error, "cannot delete a scratch file; the next start deletes it");
    }
}

fn path(directory: &Path, id: u128) -> PathBuf {
    directory.join(format!("{NAME_PREFIX}{id:032x}"))
}

/// Returns the bytes that `length` references take from the start of a block on.
fn stored_size(length: usize) -> usize {
    length * Reference::ENCODED_SIZE + length.div_ceil(BLOCK_LENGTH) * CHECKSUM_SIZE
}
