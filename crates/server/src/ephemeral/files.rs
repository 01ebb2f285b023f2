//! [`VolatileFiles`]: the file system of a store that does not outlive its process.

use std::io;
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use env::{DirectoryId, File, FileLock, Files, OpenMode, Space};
use parking_lot::RwLock;

/// Delegates to another file system without syncs and direct I/O, so that no request waits for the device.
///
/// It refuses changes outside the temporary disk, because they would outlive the process without being durable.
pub(super) struct VolatileFiles {
    files: RwLock<Arc<dyn Files>>,
    disk: PathBuf,
}

struct VolatileFile(Arc<dyn File>);

impl VolatileFiles {
    pub(super) fn new(files: Arc<dyn Files>, disk: PathBuf) -> Self {
        Self { files: RwLock::new(files), disk }
    }

    /// Waits for the operations on paths that are in progress, and blocks all later ones forever. The running server
    /// then neither notices the deletion of its directory nor recreates it.
    pub(super) fn freeze(&self) {
        std::mem::forget(self.files.write());
    }

    fn writable<'a>(&self, path: &'a Path) -> io::Result<&'a Path> {
        if path.starts_with(&self.disk) && path.components().all(|part| part != Component::ParentDir) {
            return Ok(path);
        }
        Err(io::Error::other("an ephemeral server writes only to its own temporary disk"))
    }
}

impl Files for VolatileFiles {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        let mode = match mode {
            OpenMode::ReadDirect => OpenMode::Read,
            OpenMode::CreateNewDirect => OpenMode::CreateNew,
            buffered => buffered,
        };
        let path = if matches!(mode, OpenMode::Read) { path } else { self.writable(path)? };
        Ok(Arc::new(VolatileFile(self.files.read().open(path, mode)?)))
    }

    fn sync_directory(&self, _: &Path) -> io::Result<()> {
        Ok(())
    }

    fn create_directories(&self, path: &Path) -> io::Result<()> {
        self.files.read().create_directories(self.writable(path)?)
    }

    fn list(&self, path: &Path) -> io::Result<Vec<String>> {
        self.files.read().list(path)
    }

    fn rename(&self, source: &Path, target: &Path) -> io::Result<()> {
        self.files.read().rename(self.writable(source)?, self.writable(target)?)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.files.read().remove(self.writable(path)?)
    }

    fn remove_directory(&self, path: &Path) -> io::Result<()> {
        self.files.read().remove_directory(self.writable(path)?)
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        self.files.read().exists(path)
    }

    fn space(&self, path: &Path) -> io::Result<Space> {
        self.files.read().space(path)
    }

    fn directory_id(&self, path: &Path) -> io::Result<DirectoryId> {
        self.files.read().directory_id(path)
    }

    fn is_rotational(&self, path: &Path) -> Option<bool> {
        self.files.read().is_rotational(path)
    }

    fn drives(&self, path: &Path) -> Vec<String> {
        self.files.read().drives(path)
    }

    fn mount_depth(&self, path: &Path) -> usize {
        self.files.read().mount_depth(path)
    }

    fn canonical(&self, path: &Path) -> io::Result<PathBuf> {
        self.files.read().canonical(path)
    }

    fn try_lock(&self, path: &Path) -> io::Result<Option<Box<dyn FileLock>>> {
        self.files.read().try_lock(self.writable(path)?)
    }
}

impl File for VolatileFile {
    fn sync_data(&self) -> io::Result<()> {
        Ok(())
    }

    fn drop_cache(&self) {}

    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        self.0.read_exact_at(buffer, offset)
    }

    fn read_at(&self, offset: u64, size: usize) -> io::Result<Bytes> {
        self.0.read_at(offset, size)
    }

    fn write_all_at(&self, buffers: &[&[u8]], offset: u64) -> io::Result<()> {
        self.0.write_all_at(buffers, offset)
    }

    fn size(&self) -> io::Result<u64> {
        self.0.size()
    }

    fn set_size(&self, size: u64) -> io::Result<()> {
        self.0.set_size(size)
    }

    fn allocate(&self, size: u64) -> io::Result<()> {
        self.0.allocate(size)
    }
}
