//! A pool of reusable buffers that are aligned for direct I/O.
//!
//! Buffers are cut from an arena of huge pages, so they are contiguous in physical memory and cost no page faults
//! (`docs/decisions/0003-disk-io.md`). They are meant for transfers. A cache must copy the bytes that it
//! keeps, or it would use up the arena.

mod arena;

use std::ops::Range;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use parking_lot::Mutex;

use arena::{Arena, Place, aligned};

/// Alignment of addresses, offsets and sizes in direct I/O, in bytes. It is the largest sector size of current devices.
pub const DIRECT_ALIGNMENT: usize = 4096;

/// A buffer pool. Clones share the same memory.
#[derive(Clone, Default)]
pub struct Buffers {
    arena: Arc<Mutex<Arena>>,
}

/// A buffer that returns to its pool when dropped. It initially holds data from its previous use, which must not leak.
/// The caller must overwrite every byte that is later read.
pub struct Buffer {
    memory: BytesMut,
    /// The part of `memory` that the owner sees.
    range: Range<usize>,
    /// The pool and the buffer's place in its arena. `None` for a buffer from the allocator.
    home: Option<(Buffers, Place)>,
}

impl Buffers {
    /// Lets the pool keep about `size` bytes, if that is more than its current limit.
    pub fn raise_limit(&self, size: usize) {
        self.arena.lock().raise_limit(size);
    }

    /// Returns the memory that has been unused since the last call to the system, except for a small reserve. Blocks.
    pub fn shrink(&self) {
        let regions = self.arena.lock().shrink();
        // Unmapping takes long, so it happens outside the lock.
        drop(regions);
    }

    /// Returns a buffer of `size` bytes whose address is a multiple of [`DIRECT_ALIGNMENT`]. It comes from the
    /// allocator if the pool has no room for it.
    pub fn take(&self, size: usize) -> Buffer {
        self.take_at(0, size)
    }

    /// Works like [`Buffers::take`], but the address is congruent to `offset` modulo [`DIRECT_ALIGNMENT`]. A direct
    /// write needs no copy of bytes whose address is congruent to their file offset.
    pub fn take_at(&self, offset: usize, size: usize) -> Buffer {
        let start = offset % DIRECT_ALIGNMENT;
        let range = start..start + size;
        let capacity = range.end.max(1).next_multiple_of(DIRECT_ALIGNMENT);
        let taken = self.arena.lock().take(capacity);
        match taken {
            Some((place, memory)) => Buffer { memory, range, home: Some((self.clone(), place)) },
            None => Buffer { memory: aligned(capacity, DIRECT_ALIGNMENT), range, home: None },
        }
    }
}

impl Buffer {
    /// Converts the buffer into a handle to the bytes in `range`. The buffer returns to the pool when the last clone of
    /// the handle is dropped.
    ///
    /// # Panics
    ///
    /// Panics if `range` is out of bounds.
    pub fn into_bytes(self, range: Range<usize>) -> Bytes {
        Bytes::from_owner(self).slice(range)
    }
}

impl AsRef<[u8]> for Buffer {
    fn as_ref(&self) -> &[u8] {
        &self.memory[self.range.clone()]
    }
}

impl AsMut<[u8]> for Buffer {
    fn as_mut(&mut self) -> &mut [u8] {
        &mut self.memory[self.range.clone()]
    }
}

impl Drop for Buffer {
    fn drop(&mut self) {
        if let Some((pool, place)) = &self.home {
            pool.arena.lock().give_back(*place, std::mem::take(&mut self.memory));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn buffers_are_aligned_and_as_large_as_asked_for() {
        let buffers = Buffers::default();
        let sizes = [0, 1, 4096, 4097, 1_000_000, 100_000_000];
        for (mut buffer, size) in sizes.map(|size| (buffers.take(size), size)) {
            assert_eq!(buffer.as_ref().len(), size);
            assert_eq!(buffer.as_mut().as_ptr().addr() % DIRECT_ALIGNMENT, 0);
        }
    }

    #[test]
    fn a_buffer_starts_at_the_requested_offset_in_its_sector() {
        for (offset, size) in [(208, 0), (208, 4096), (4095, 2), (4096 + 80, 100_000_000)] {
            let buffer = Buffers::default().take_at(offset, size);
            let start = buffer.as_ref().as_ptr().addr() % DIRECT_ALIGNMENT;
            assert_eq!((start, buffer.as_ref().len()), (offset % DIRECT_ALIGNMENT, size));
        }
    }

    #[test]
    fn a_dropped_buffer_is_used_again() {
        let buffers = Buffers::default();
        let bytes = buffers.take(100_000).into_bytes(10..30);
        let address = bytes.as_ptr().addr() - 10;
        assert_ne!(buffers.take(100_000).as_ref().as_ptr().addr(), address, "in use");
        drop(bytes.clone());
        drop(bytes);
        assert_eq!(buffers.take(800_000).as_ref().as_ptr().addr(), address);
    }

    #[test]
    fn buffers_beyond_the_limit_come_from_the_allocator() {
        let buffers = Buffers::default();
        let pooled_count =
            || [4 << 20; 20].map(|size| buffers.take(size)).iter().filter(|it| it.home.is_some()).count();
        assert_eq!(pooled_count(), 8);
        buffers.raise_limit(70 << 20);
        assert_eq!(pooled_count(), 16);
    }
}
