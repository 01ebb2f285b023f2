//! A pool of large, reusable buffers that are aligned for direct I/O.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;

/// Alignment of addresses, offsets and sizes in direct I/O, in bytes. It is the largest sector size of current devices.
pub const DIRECT_ALIGNMENT: usize = 4096;

/// Buffer sizes are rounded up to a multiple of this, in bytes, so that one size serves many transfers.
const SIZE_STEP: usize = 64 * 1024;

/// Maximum total size of the idle buffers, in bytes. Fresh memory costs a page fault per 4 KiB, which is more than
/// reading that data costs.
const FREE_SIZE_MAX: usize = 32 * 1024 * 1024;

/// A buffer pool. Clones share the same idle buffers.
#[derive(Clone, Default)]
pub struct Buffers {
    free: Arc<Mutex<Free>>,
}

#[derive(Default)]
struct Free {
    /// Idle buffers, with the most recently used at the back.
    buffers: VecDeque<Vec<u8>>,
    size: usize,
}

/// A buffer that returns to its pool when dropped. It initially holds data from its previous use, which must not leak.
/// The caller must overwrite every byte that is later read.
pub struct Buffer {
    memory: Vec<u8>,
    /// Offset of the buffer's first byte that is aligned for direct I/O.
    start: usize,
    size: usize,
    home: Buffers,
}

impl Buffers {
    /// Returns a buffer of `size` bytes whose address is a multiple of [`DIRECT_ALIGNMENT`].
    pub fn take(&self, size: usize) -> Buffer {
        let capacity = size.next_multiple_of(SIZE_STEP) + DIRECT_ALIGNMENT;
        let memory = self.free.lock().take(capacity).unwrap_or_else(|| vec![0; capacity]);
        let start = memory.as_ptr().align_offset(DIRECT_ALIGNMENT);
        assert!(start + size <= memory.len(), "an allocation has an aligned byte within the alignment");
        Buffer { memory, start, size, home: self.clone() }
    }
}

impl Free {
    /// Takes the most recently used buffer of this capacity, which is the most likely to be in the CPU caches.
    fn take(&mut self, capacity: usize) -> Option<Vec<u8>> {
        let position = self.buffers.iter().rposition(|buffer| buffer.len() == capacity)?;
        self.size -= capacity;
        self.buffers.remove(position)
    }

    /// Adds `buffer` to the pool. Evicts and returns the least recently used buffers while the pool exceeds its limit.
    fn keep(&mut self, buffer: Vec<u8>) -> Vec<Vec<u8>> {
        self.size += buffer.len();
        self.buffers.push_back(buffer);
        let mut excess = Vec::new();
        while FREE_SIZE_MAX < self.size
            && let Some(oldest) = self.buffers.pop_front()
        {
            self.size -= oldest.len();
            excess.push(oldest);
        }
        excess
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
        &self.memory[self.start..self.start + self.size]
    }
}

impl AsMut<[u8]> for Buffer {
    fn as_mut(&mut self) -> &mut [u8] {
        &mut self.memory[self.start..self.start + self.size]
    }
}

impl Drop for Buffer {
    fn drop(&mut self) {
        let memory = std::mem::take(&mut self.memory);
        let excess = self.home.free.lock().keep(memory);
        // The evicted buffers are freed only after the pool's lock is released.
        drop(excess);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn buffers_are_aligned_and_as_large_as_asked_for() {
        let buffers = Buffers::default();
        for size in [0, 1, 4096, SIZE_STEP, SIZE_STEP + 1, 1_000_000] {
            let mut buffer = buffers.take(size);
            assert_eq!(buffer.as_ref().len(), size);
            assert_eq!(buffer.as_mut().as_ptr().addr() % DIRECT_ALIGNMENT, 0);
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
        assert_eq!(buffers.take(80_000).as_ref().as_ptr().addr(), address, "of the same size class");
    }

    #[test]
    fn free_buffers_are_bounded() {
        let buffers = Buffers::default();
        let used: Vec<_> = (0..20).map(|_| buffers.take(4 << 20)).collect();
        drop(used);
        let free = buffers.free.lock();
        let size: usize = free.buffers.iter().map(Vec::len).sum();
        assert!(size == free.size && size <= FREE_SIZE_MAX && 0 < size);
    }
}
