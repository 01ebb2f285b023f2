//! A file system wrapper that counts syncs and written bytes.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;

use super::{DirectoryId, DirectoryStamp, File, FileLock, Files, OpenMode, Space, Watch};

/// The counters of a [`CountedFiles`], cumulative since its creation.
#[derive(Debug, Default)]
pub struct FileCounts {
    syncs: AtomicU64,
    bytes_written: AtomicU64,
}

impl FileCounts {
    /// Returns the number of file and directory syncs, including failed ones.
    pub fn syncs(&self) -> u64 {
        self.syncs.load(Ordering::Relaxed)
    }

    /// Returns the bytes written, including those of failed writes.
    pub fn bytes_written(&self) -> u64 {
        self.bytes_written.load(Ordering::Relaxed)
    }
}

/// Delegates to another file system, and counts syncs and written bytes.
pub struct CountedFiles {
    inner: Arc<dyn Files>,
    counts: Arc<FileCounts>,
}

struct CountedFile {
    inner: Arc<dyn File>,
    counts: Arc<FileCounts>,
}

impl CountedFiles {
    /// Wraps `inner`.
    pub fn new(inner: Arc<dyn Files>) -> Self {
        Self { inner, counts: Arc::new(FileCounts::default()) }
    }

    /// Returns the counters of syncs and written bytes, which continue to be updated.
    pub fn counts(&self) -> Arc<FileCounts> {
        self.counts.clone()
    }
}

impl Files for CountedFiles {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        let inner = self.inner.open(path, mode)?;
        Ok(Arc::new(CountedFile { inner, counts: self.counts.clone() }))
    }

    fn create_directories(&self, path: &Path) -> io::Result<()> {
        self.inner.create_directories(path)
    }

    fn sync_directory(&self, path: &Path) -> io::Result<()> {
        self.counts.syncs.fetch_add(1, Ordering::Relaxed);
        self.inner.sync_directory(path)
    }

    fn list(&self, path: &Path) -> io::Result<Vec<String>> {
        self.inner.list(path)
    }

    fn rename(&self, source: &Path, target: &Path) -> io::Result<()> {
        self.inner.rename(source, target)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.inner.remove(path)
    }

    fn detach(&self, path: &Path) -> io::Result<Option<Arc<dyn File>>> {
        self.inner.detach(path)
    }

    fn remove_directory(&self, path: &Path) -> io::Result<()> {
        self.inner.remove_directory(path)
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        self.inner.exists(path)
    }

    fn space(&self, path: &Path) -> io::Result<Space> {
        self.inner.space(path)
    }

    fn directory_id(&self, path: &Path) -> io::Result<DirectoryId> {
        self.inner.directory_id(path)
    }

    fn directory_stamp(&self, path: &Path) -> Option<DirectoryStamp> {
        self.inner.directory_stamp(path)
    }

    fn is_rotational(&self, path: &Path) -> Option<bool> {
        self.inner.is_rotational(path)
    }

    fn drives(&self, path: &Path) -> Vec<String> {
        self.inner.drives(path)
    }

    fn mount_depth(&self, path: &Path) -> usize {
        self.inner.mount_depth(path)
    }

    fn canonical(&self, path: &Path) -> io::Result<PathBuf> {
        self.inner.canonical(path)
    }

    fn try_lock(&self, path: &Path) -> io::Result<Option<Box<dyn FileLock>>> {
        self.inner.try_lock(path)
    }

    fn watch(&self, directory: &Path) -> Watch {
        self.inner.watch(directory)
    }

    fn dedicate(&self, path: &Path) -> Option<(Arc<dyn Files>, Watch)> {
        let (inner, watch) = self.inner.dedicate(path)?;
        Some((Arc::new(Self { inner, counts: self.counts.clone() }), watch))
    }

    fn missed_deadlines(&self) -> u64 {
        self.inner.missed_deadlines()
    }
}

impl File for CountedFile {
    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        self.inner.read_exact_at(buffer, offset)
    }

    fn read_at(&self, offset: u64, size: usize) -> io::Result<Bytes> {
        self.inner.read_at(offset, size)
    }

    fn read_cached_at(&self, buffer: &mut [u8], offset: u64) -> bool {
        self.inner.read_cached_at(buffer, offset)
    }

    fn write_all_at(&self, buffers: &[&[u8]], offset: u64) -> io::Result<()> {
        let size: usize = buffers.iter().map(|buffer| buffer.len()).sum();
        self.counts.bytes_written.fetch_add(size as u64, Ordering::Relaxed);
        self.inner.write_all_at(buffers, offset)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.counts.syncs.fetch_add(1, Ordering::Relaxed);
        self.inner.sync_data()
    }

    fn size(&self) -> io::Result<u64> {
        self.inner.size()
    }

    fn set_size(&self, size: u64) -> io::Result<()> {
        self.inner.set_size(size)
    }

    fn allocate(&self, size: u64) -> io::Result<()> {
        self.inner.allocate(size)
    }

    fn drop_cache(&self) {
        self.inner.drop_cache();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::SimFiles;

    #[test]
    fn syncs_and_written_bytes_are_counted() {
        let files = CountedFiles::new(Arc::new(SimFiles::new(1)));
        let file = files.open(Path::new("/file"), OpenMode::CreateNew).unwrap();
        file.write_all_at(&[b"abc", b"de"], 0).unwrap();
        file.sync_data().unwrap();
        files.sync_directory(Path::new("/")).unwrap();
        assert_eq!((files.counts().syncs(), files.counts().bytes_written()), (2, 5));
    }
}
