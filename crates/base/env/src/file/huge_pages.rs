//! Transparent huge pages for the buffers of direct I/O.

#![expect(unsafe_code, reason = "`madvise` has no safe wrapper")]

/// The size of a transparent huge page on machines with pages of 4 KiB, in bytes.
pub(crate) const HUGE_PAGE_SIZE: usize = 2 << 20;

/// Asks the kernel to back `memory` with huge pages. A kernel without them refuses, which costs only speed.
pub(crate) fn request(memory: &mut [u8]) {
    // SAFETY: the range is a live allocation, and `MADV_HUGEPAGE` changes neither its contents nor its mapping.
    unsafe { libc::madvise(memory.as_mut_ptr().cast(), memory.len(), libc::MADV_HUGEPAGE) };
}
