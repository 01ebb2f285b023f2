//! Direct I/O: files that bypass the kernel's page cache (`O_DIRECT`).
//!
//! Object data is written once, has our own checksums and is rarely read soon. Caching it costs a copy and the cache's
//! bookkeeping, and evicts other pages (`docs/decisions/0003-disk-io.md`).

use std::fs::{self, OpenOptions};
use std::io::{self, IoSlice};
use std::os::unix::fs::FileExt;
use std::path::Path;

use bytes::Bytes;

use super::gather::Gather;
use super::{File, real};
use crate::buffer::{Buffer, Buffers, DIRECT_ALIGNMENT};
use crate::system::System;

pub(super) struct DirectFile {
    file: fs::File,
    buffers: Buffers,
    system: &'static dyn System,
}

impl DirectFile {
    /// Opens the existing file at `path` with `options` and `O_DIRECT`. Returns `None` if the file system does not
    /// support direct I/O.
    pub(super) fn open(
        system: &'static dyn System,
        options: &mut OpenOptions,
        path: &Path,
        buffers: &Buffers,
    ) -> io::Result<Option<Self>> {
        Ok(system.open_direct(options, path)?.map(|file| Self { file, buffers: buffers.clone(), system }))
    }

    /// Reads the aligned range that covers `size` bytes at `offset`. Returns the buffer and the position of the
    /// requested bytes in it.
    fn read_around(&self, offset: u64, size: usize) -> io::Result<(Buffer, usize)> {
        let start = offset / DIRECT_ALIGNMENT as u64 * DIRECT_ALIGNMENT as u64;
        let skipped = usize::try_from(offset - start).expect("less than the alignment");
        let mut buffer = self.buffers.take((skipped + size).next_multiple_of(DIRECT_ALIGNMENT));
        let mut filled = 0;
        while filled < skipped + size {
            match self.file.read_at(&mut buffer.as_mut()[filled..], start + filled as u64) {
                Ok(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
                Ok(read) => filled += read,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
            // An unaligned short read occurs only at the end of the file.
            let is_end = !filled.is_multiple_of(DIRECT_ALIGNMENT);
            if is_end && filled < skipped + size {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        Ok((buffer, skipped))
    }

    /// Writes `slices`, whose addresses and sizes are aligned.
    fn write_aligned(&self, mut slices: &mut [IoSlice<'_>], mut offset: u64) -> io::Result<()> {
        while !slices.is_empty() {
            match rustix::io::pwritev(&self.file, &slices[..slices.len().min(real::VECTORED_BUFFERS_MAX)], offset) {
                Ok(written) if written < DIRECT_ALIGNMENT => return Err(io::ErrorKind::WriteZero.into()),
                Ok(written) => {
                    let written = written / DIRECT_ALIGNMENT * DIRECT_ALIGNMENT;
                    IoSlice::advance_slices(&mut slices, written);
                    offset += written as u64;
                }
                Err(rustix::io::Errno::INTR) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }
}

impl File for DirectFile {
    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        let (read, start) = self.read_around(offset, buffer.len())?;
        buffer.copy_from_slice(&read.as_ref()[start..start + buffer.len()]);
        Ok(())
    }

    fn read_at(&self, offset: u64, size: usize) -> io::Result<Bytes> {
        let (read, start) = self.read_around(offset, size)?;
        Ok(read.into_bytes(start..start + size))
    }

    fn write_all_at(&self, buffers: &[&[u8]], mut offset: u64) -> io::Result<()> {
        super::assert_direct(offset, buffers.iter().map(|buffer| buffer.len()).sum());
        let mut gather = Gather::new(&self.buffers, buffers);
        while let Some(mut slices) = gather.next_write() {
            let size: usize = slices.iter().map(|slice| slice.len()).sum();
            self.write_aligned(&mut slices, offset)?;
            offset += size as u64;
        }
        Ok(())
    }

    fn sync_data(&self) -> io::Result<()> {
        self.system.sync_data(&self.file)
    }

    fn size(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    fn set_size(&self, size: u64) -> io::Result<()> {
        self.file.set_len(size)
    }

    fn allocate(&self, size: u64) -> io::Result<()> {
        self.system.allocate(&self.file, size)
    }

    fn drop_cache(&self) {
        self.system.drop_cache(&self.file);
    }
}
