//! The contents of one simulated file: visible bytes, durable bytes and unsynced changes.

use std::io;

use super::rng::Rng;
use super::sparse::SparseBytes;

/// The device's unit of atomic writes, in bytes.
const SECTOR_SIZE: usize = 512;

/// One file's bytes.
#[derive(Default)]
pub(super) struct Contents {
    visible: SparseBytes,
    durable: SparseBytes,
    /// The changes to the file's visible bytes that no sync has covered yet, oldest first.
    pending: Vec<Change>,
    allocated: u64,
    /// The start number (see `SimFiles::start`) of the process that holds the advisory lock.
    locked_by: Option<u64>,
}

enum Change {
    Write {
        offset: u64,
        bytes: Vec<u8>,
    },
    /// `ftruncate`.
    Resize(u64),
    /// A preallocation (`fallocate`), which may grow the file but never shrinks it.
    Allocate(u64),
}

/// Which of a file's pending changes survive a power failure or a failed sync.
#[derive(Clone, Copy)]
enum Survival {
    Nothing,
    Everything,
    Mixed,
}

impl Contents {
    /// Returns a copy of the simulated file's durable contents.
    pub(super) fn image(&self) -> Self {
        let durable = self.durable.clone();
        Self { visible: durable.clone(), durable, allocated: self.allocated, ..Self::default() }
    }

    pub(super) fn size(&self) -> u64 {
        self.visible.len() as u64
    }

    pub(super) fn durable_size(&self) -> u64 {
        self.durable.len() as u64
    }

    pub(super) fn allocated(&self) -> u64 {
        self.allocated
    }

    pub(super) fn read(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        Ok(self.visible.read(buffer, index(offset)).ok_or(io::ErrorKind::UnexpectedEof)?)
    }

    pub(super) fn write(&mut self, offset: u64, bytes: Vec<u8>) {
        if bytes.is_empty() {
            return;
        }
        self.allocated = self.allocated.max(offset + bytes.len() as u64);
        self.change(Change::Write { offset, bytes });
    }

    pub(super) fn set_size(&mut self, size: u64) {
        self.allocated = self.allocated.min(size);
        self.change(Change::Resize(size));
    }

    pub(super) fn allocate(&mut self, size: u64) {
        self.allocated = self.allocated.max(size);
        self.change(Change::Allocate(size));
    }

    fn change(&mut self, change: Change) {
        apply(&mut self.visible, &change);
        self.pending.push(change);
    }

    pub(super) fn sync(&mut self) {
        for change in self.pending.drain(..) {
            apply(&mut self.durable, &change);
        }
    }

    /// Simulates a failed sync: some pending changes reach the device, and none remains pending.
    pub(super) fn fail_sync(&mut self, rng: &mut Rng) {
        self.settle(rng);
    }

    /// Simulates a power failure: some pending changes reach the device, and only durable bytes remain visible.
    pub(super) fn power_cut(&mut self, rng: &mut Rng) {
        self.settle(rng);
        self.visible.clone_from(&self.durable);
        self.allocated = self.visible.len() as u64;
        self.unlock();
    }

    fn settle(&mut self, rng: &mut Rng) {
        let survival = match rng.below(4) {
            0 => Survival::Nothing,
            1 => Survival::Everything,
            _ => Survival::Mixed,
        };
        for change in std::mem::take(&mut self.pending) {
            match survival {
                Survival::Nothing => {}
                Survival::Everything => apply(&mut self.durable, &change),
                Survival::Mixed => self.settle_change(change, rng),
            }
        }
    }

    fn settle_change(&mut self, change: Change, rng: &mut Rng) {
        match (change, rng.below(3)) {
            (_, 0) => {}
            (Change::Write { offset, bytes }, 1) => {
                for (position, sector) in sectors(offset, &bytes) {
                    if rng.coin() {
                        apply(&mut self.durable, &Change::Write { offset: position, bytes: sector.to_vec() });
                    }
                }
            }
            (change, _) => apply(&mut self.durable, &change),
        }
    }

    /// Flips one bit of the byte at `offset`, both on the simulated medium and in the page cache, so that reads see it.
    pub(super) fn flip(&mut self, offset: u64, bit: u8) {
        for bytes in [&mut self.durable, &mut self.visible] {
            if index(offset) < bytes.len() {
                bytes.range_mut(index(offset), 1)[0] ^= 1 << (bit % 8);
            }
        }
    }

    /// Tries to take the file's advisory lock for the simulated process with the start number `start`. Returns whether
    /// it succeeded.
    pub(super) fn lock_for(&mut self, start: u64) -> bool {
        let free = self.locked_by.is_none();
        if free {
            self.locked_by = Some(start);
        }
        free
    }

    pub(super) fn unlock(&mut self) {
        self.locked_by = None;
    }

    pub(super) fn unlock_for(&mut self, start: u64) {
        if self.locked_by == Some(start) {
            self.locked_by = None;
        }
    }
}

fn apply(target: &mut SparseBytes, change: &Change) {
    match change {
        Change::Write { offset, bytes } => target.range_mut(index(*offset), bytes.len()).copy_from_slice(bytes),
        Change::Resize(size) => target.resize(index(*size)),
        Change::Allocate(size) => target.resize(target.len().max(index(*size))),
    }
}

/// Splits `bytes`, which start at `offset`, at sector boundaries.
fn sectors(offset: u64, bytes: &[u8]) -> Vec<(u64, &[u8])> {
    let mut pieces = Vec::new();
    let mut position = offset;
    let mut rest = bytes;
    while !rest.is_empty() {
        let space = SECTOR_SIZE - index(position) % SECTOR_SIZE;
        let (piece, after) = rest.split_at(space.min(rest.len()));
        pieces.push((position, piece));
        position += piece.len() as u64;
        rest = after;
    }
    pieces
}

fn index(offset: u64) -> usize {
    usize::try_from(offset).expect("simulated files fit in memory")
}
