//! A sorted run: an immutable file of index entries, ordered by key.
//!
//! See O'Neil et al., The log-structured merge-tree, Acta Informatica 1996, and `docs/formats/disk.md`. A damaged block
//! is reconstructed from the other blocks of its parity group.

use std::io;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use env::{File, Files, OpenMode};

use crate::index::block::{self, Address, BLOCK_SIZE};
use crate::index::entry::{Key, Packed};
use crate::index::run_directory::RunDirectory;
use crate::index::run_index::{RunIndex, Sizes};

/// Maximum number of parity blocks in a sorted run. Adjacent blocks are in different parity groups, because damage is
/// often contiguous.
pub(super) const PARITY_BLOCKS: u32 = 1024;
/// Target number of blocks in a parity group. Groups hold up to twice as many, or more once `PARITY_BLOCKS` is reached.
const GROUP_BLOCKS: u32 = 16;
/// Number of blocks per read during a sequential scan of a run.
pub(super) const WINDOW_BLOCKS: u32 = 64;

/// The entry for one run in the run list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct RunDescriptor {
    pub(super) number: u32,
    pub(super) nonce: u64,
    pub(super) entries: u32,
    pub(super) blocks: u32,
    pub(super) run_index: Sizes,
}

/// A sorted run that the index uses. Its file is opened for each access, because there may be more runs than file
/// descriptors.
pub(super) struct Run {
    pub(super) descriptor: RunDescriptor,
    pub(super) run_index: RunIndex,
    /// The highest key, once a cursor has read the last block.
    last: OnceLock<Key>,
    files: Arc<dyn Files>,
    path: PathBuf,
}

impl RunDescriptor {
    /// Returns the file offset of the run's index, which follows the data and parity blocks.
    pub(super) fn index_offset(&self) -> u64 {
        u64::from(self.blocks + parity_blocks(self.blocks)) * BLOCK_SIZE as u64
    }

    fn address(&self, number: u32) -> Address {
        Address { nonce: self.nonce, number }
    }
}

/// Returns the number of parity blocks for `blocks` data blocks. It is a power of two.
pub(super) fn parity_blocks(blocks: u32) -> u32 {
    1 << (blocks / GROUP_BLOCKS).clamp(1, PARITY_BLOCKS).ilog2()
}

impl Run {
    pub(super) fn new(run_directory: &RunDirectory, descriptor: RunDescriptor, run_index: RunIndex) -> Self {
        Self {
            descriptor,
            run_index,
            last: OnceLock::new(),
            files: run_directory.files.clone(),
            path: run_directory.run_path(descriptor.number),
        }
    }

    /// Opens the run's file. A missing file is reported as `InvalidData`, like a damaged one.
    fn file(&self) -> io::Result<Arc<dyn File>> {
        let open = || self.files.open(&self.path, OpenMode::Read);
        // Retries opening the file once, in case the error is transient.
        open().or_else(|_| open()).map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => damage(format!("{} is missing", self.path.display())),
            _ => error,
        })
    }

    /// Opens a run from its descriptor. A damaged run index is rebuilt from the entries.
    pub(super) fn open(run_directory: &RunDirectory, descriptor: RunDescriptor) -> io::Result<Self> {
        let run = Self::new(run_directory, descriptor, RunIndex::new(0, 0));
        let mut bytes = vec![0; descriptor.run_index.total()];
        let read = run.file()?.read_exact_at(&mut bytes, descriptor.index_offset());
        if let Some(run_index) =
            read.ok().and_then(|()| RunIndex::decode(&bytes, descriptor.run_index, descriptor.entries))
        {
            return Ok(Self { run_index, ..run });
        }
        tracing::warn!(run = descriptor.number, "run index is corrupt: rebuilding it from the run's entries");
        let bits_per_entry = descriptor.run_index.filter as usize * 8 / (descriptor.entries as usize).max(1);
        let mut run_index = RunIndex::new(descriptor.entries as usize, bits_per_entry);
        let mut cursor = Cursor { window: WINDOW_BLOCKS, ..Cursor::at_block(Arc::new(run), 0)? };
        while let Some((key, _)) = cursor.next()? {
            run_index.add(&key);
        }
        Ok(Self::new(run_directory, descriptor, run_index))
    }

    /// Returns whether all keys of the run are known to be lower than `key`. Reads nothing.
    pub(super) fn ends_before(&self, key: &Key) -> bool {
        self.last.get().is_some_and(|last| last < key)
    }

    /// Looks up `key` in the sorted run. Reads at most one block, unless that block is damaged.
    pub(super) fn find(&self, key: &Key) -> io::Result<Option<Packed>> {
        if !self.run_index.filter.may_contain(key) {
            return Ok(None);
        }
        let Some(number) = self.run_index.block_of(key) else { return Ok(None) };
        let block = self.read_block(&*self.file()?, number)?;
        let found = block::entries(&block).find(|(found, _)| key <= found);
        Ok(found.filter(|(found, _)| found == key).map(|(_, packed)| packed))
    }

    /// Reads and verifies block `number`. Fails with `InvalidData` if it is damaged beyond repair. Other errors come
    /// from the device.
    fn read_block(&self, file: &dyn File, number: u32) -> io::Result<Vec<u8>> {
        let mut block = vec![0; BLOCK_SIZE];
        for _ in 0..2 {
            let read = file.read_exact_at(&mut block, u64::from(number) * BLOCK_SIZE as u64);
            if read.is_ok() && block::is_intact(&block, self.descriptor.address(number)) {
                return Ok(block);
            }
        }
        self.repair(file, number)
    }

    /// Reconstructs a block as the XOR of its group's other blocks and parity block.
    fn repair(&self, file: &dyn File, number: u32) -> io::Result<Vec<u8>> {
        let blocks = self.descriptor.blocks;
        let groups = parity_blocks(blocks);
        let group = number % groups;
        let others = (group..blocks).step_by(groups as usize).filter(|other| *other != number);
        let mut repaired = vec![0; BLOCK_SIZE];
        let mut other = vec![0; BLOCK_SIZE];
        let (mut any_was_read, mut error) = (false, None);
        for other_number in others.chain([blocks + group]) {
            match file.read_exact_at(&mut other, u64::from(other_number) * BLOCK_SIZE as u64) {
                Ok(()) => any_was_read = true,
                Err(found) => error = Some(found),
            }
            repaired.iter_mut().zip(&other).for_each(|(sum, byte)| *sum ^= byte);
        }
        if error.is_none() && block::is_intact(&repaired, self.descriptor.address(number)) {
            tracing::warn!(run = self.descriptor.number, block = number, "corrupt index block was reconstructed");
            return Ok(repaired);
        }
        match error {
            // Every read failed, which indicates a failed device rather than a bad sector.
            Some(error) if !any_was_read && error.kind() != io::ErrorKind::UnexpectedEof => Err(error),
            _ => Err(damage(format!("block {number} of {} is corrupt", self.path.display()))),
        }
    }
}

fn damage(what: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what)
}

/// An iterator over the entries of a run, in key order.
pub(super) struct Cursor {
    run: Arc<Run>,
    file: Arc<dyn File>,
    next_block: u32,
    /// Number of blocks that the cursor reads from the sorted run at once.
    window: u32,
    /// The index entries that the cursor has read ahead, in reverse order.
    entries: Vec<(Key, Packed)>,
}

impl Cursor {
    /// Creates a cursor that starts at `from` and reads `window` blocks at a time.
    pub(super) fn new(run: Arc<Run>, from: &Key, window: u32) -> io::Result<Self> {
        let block = run.run_index.block_of(from).unwrap_or(0);
        let mut cursor = Self { window, ..Self::at_block(run, block)? };
        while cursor.peek()?.is_some_and(|(key, _)| key < *from) {
            cursor.entries.pop();
        }
        Ok(cursor)
    }

    fn at_block(run: Arc<Run>, next_block: u32) -> io::Result<Self> {
        Ok(Self { file: run.file()?, run, next_block, window: 1, entries: Vec::new() })
    }

    pub(super) fn peek(&mut self) -> io::Result<Option<(Key, Packed)>> {
        if self.entries.is_empty() && self.next_block < self.run.descriptor.blocks {
            self.fill()?;
        }
        Ok(self.entries.last().copied())
    }

    pub(super) fn next(&mut self) -> io::Result<Option<(Key, Packed)>> {
        self.peek()?;
        Ok(self.entries.pop())
    }

    fn fill(&mut self) -> io::Result<()> {
        // Read windows are aligned to their size, so that a paged scan finds the rest of a window in the page cache.
        let end = (self.next_block + 1).next_multiple_of(self.window).min(self.run.descriptor.blocks);
        let mut window = vec![0; (end - self.next_block) as usize * BLOCK_SIZE];
        let read = self.file.read_exact_at(&mut window, u64::from(self.next_block) * BLOCK_SIZE as u64);
        for (block, number) in window.as_chunks::<BLOCK_SIZE>().0.iter().zip(self.next_block..) {
            if read.is_ok() && block::is_intact(block, self.run.descriptor.address(number)) {
                self.entries.extend(block::entries(block));
            } else {
                self.entries.extend(block::entries(&self.run.read_block(&*self.file, number)?));
            }
        }
        if let Some((key, _)) = self.entries.last().filter(|_| end == self.run.descriptor.blocks) {
            self.run.last.get_or_init(|| *key);
        }
        self.entries.reverse();
        self.next_block = end;
        Ok(())
    }
}
