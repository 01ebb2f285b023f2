//! Writes a sorted run: data blocks, parity blocks and the run index.

use std::io;
use std::sync::Arc;

use env::File;

use crate::index::block::{self, Address, BLOCK_ENTRIES, BLOCK_SIZE};
use crate::index::entry::{Key, Packed};
use crate::index::run::{PARITY_BLOCKS, Run, RunDescriptor, parity_blocks};
use crate::index::run_directory::RunDirectory;
use crate::index::run_index::RunIndex;

/// Number of bytes written to a run's file at once.
const WRITE_SIZE: usize = 1 << 20;

/// Writes one run.
pub(super) struct RunWriter<'a> {
    run_directory: &'a RunDirectory,
    file: Arc<dyn File>,
    number: u32,
    nonce: u64,
    run_index: RunIndex,
    /// The index entries collected for the next block of the run.
    entries: Vec<(Key, Packed)>,
    blocks: u32,
    /// Encoded blocks that have not been written yet.
    buffer: Vec<u8>,
    written: u64,
    parity: Vec<u8>,
}

impl<'a> RunWriter<'a> {
    /// Starts writing sorted run `number` into the empty `file`.
    pub(super) fn new(run_directory: &'a RunDirectory, number: u32, file: Arc<dyn File>, run_index: RunIndex) -> Self {
        let mut nonce = [0; 8];
        run_directory.entropy.fill(&mut nonce);
        Self {
            file,
            run_directory,
            number,
            nonce: u64::from_le_bytes(nonce),
            run_index,
            entries: Vec::with_capacity(BLOCK_ENTRIES),
            blocks: 0,
            buffer: Vec::new(),
            written: 0,
            parity: Vec::new(),
        }
    }

    /// Returns the number of entries added so far.
    pub(super) fn len(&self) -> usize {
        self.run_index.entries as usize
    }

    /// Adds an index entry to the sorted run. Its key must be higher than the one before.
    pub(super) fn add(&mut self, key: &Key, packed: Packed) -> io::Result<()> {
        self.run_index.add(key);
        self.entries.push((*key, packed));
        if self.entries.len() == BLOCK_ENTRIES { self.end_block() } else { Ok(()) }
    }

    fn end_block(&mut self) -> io::Result<()> {
        let block = block::encode(&self.entries, Address { nonce: self.nonce, number: self.blocks });
        let place = (self.blocks % PARITY_BLOCKS) as usize * BLOCK_SIZE;
        match self.parity.get_mut(place..place + BLOCK_SIZE) {
            Some(parity) => parity.iter_mut().zip(&block).for_each(|(sum, byte)| *sum ^= byte),
            None => self.parity.extend_from_slice(&block),
        }
        self.buffer.extend_from_slice(&block);
        self.entries.clear();
        self.blocks += 1;
        if self.buffer.len() < WRITE_SIZE { Ok(()) } else { self.flush() }
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.write_all_at(&[&self.buffer], self.written)?;
        self.written += self.buffer.len() as u64;
        self.buffer.clear();
        Ok(())
    }

    /// Completes the sorted run. Its contents are durable on return, but its directory entry is not.
    pub(super) fn finish(mut self) -> io::Result<Run> {
        if !self.entries.is_empty() {
            self.end_block()?;
        }
        self.flush()?;
        let (run_index, sizes) = self.run_index.encode();
        let parity = self.folded_parity();
        self.file.write_all_at(&[&parity, &run_index], self.written)?;
        self.file.sync_data()?;
        self.file.drop_cache();
        let descriptor = RunDescriptor {
            number: self.number,
            nonce: self.nonce,
            entries: self.run_index.entries,
            blocks: self.blocks,
            run_index: sizes,
        };
        Ok(Run::new(self.run_directory, descriptor, self.run_index))
    }

    /// Folds the accumulated parity into the final number of parity blocks, which depends on the number of data blocks.
    fn folded_parity(&mut self) -> Vec<u8> {
        let size = parity_blocks(self.blocks) as usize * BLOCK_SIZE;
        let rest = self.parity.split_off(size);
        for piece in rest.chunks(size) {
            self.parity.iter_mut().zip(piece).for_each(|(sum, byte)| *sum ^= byte);
        }
        std::mem::take(&mut self.parity)
    }

    /// Writes `entries`, which must not be empty, as the whole run. Deletes the file on error.
    pub(super) fn write_all(mut self, mut entries: impl Iterator<Item = io::Result<(Key, Packed)>>) -> io::Result<Run> {
        let (run_directory, number) = (self.run_directory, self.number);
        let added = entries.try_for_each(|entry| {
            let (key, packed) = entry?;
            self.add(&key, packed)
        });
        added.and_then(|()| self.finish()).inspect_err(|_| run_directory.remove_run(number))
    }

    pub(super) fn number(&self) -> u32 {
        self.number
    }
}
