//! The machine's file system.

use std::fs::{self, OpenOptions};
use std::io::{self, IoSlice};
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustix::fs::FlockOperation;

use super::direct::DirectFile;
use super::system_files::is_system_file;
use super::{DirectoryId, DirectoryStamp, File, FileLock, Files, OpenMode, Space};
use crate::buffer::Buffers;
use crate::system::{self, Portable, System};

/// The most buffers one `pwritev(2)` takes (`IOV_MAX` on Linux and macOS).
pub(super) const VECTORED_BUFFERS_MAX: usize = 1024;

/// The size assumed for a file system that reports none, in bytes.
const UNKNOWN_SIZE: u64 = 1 << 40;

/// Permissions of files we create: other users of the machine can read neither objects nor credentials.
const OWNER_ONLY: u32 = 0o600;

/// The machine's file system.
pub struct RealFiles {
    buffers: Buffers,
    system: &'static dyn System,
}

struct RealFile {
    file: fs::File,
    system: &'static dyn System,
}

struct RealFileLock {
    _file: fs::File,
}

impl FileLock for RealFileLock {}

impl RealFiles {
    /// Creates a handle to the real file system that uses `buffers` for direct I/O.
    pub fn new(buffers: Buffers) -> Self {
        Self { buffers, system: system::current() }
    }

    /// Creates a handle that makes no Linux-only calls, so that tests on Linux cover the code of other systems.
    pub fn portable() -> Self {
        Self { buffers: Buffers::default(), system: &Portable }
    }

    fn buffered(&self, file: fs::File) -> Arc<dyn File> {
        Arc::new(RealFile { file, system: self.system })
    }
}

impl Default for RealFiles {
    fn default() -> Self {
        Self::new(Buffers::default())
    }
}

#[expect(clippy::disallowed_methods, reason = "this module implements file system access")]
impl Files for RealFiles {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        let mut options = OpenOptions::new();
        options.read(true).mode(OWNER_ONLY);
        match mode {
            OpenMode::Read | OpenMode::ReadDirect => {}
            OpenMode::ReadWrite => {
                options.write(true);
            }
            OpenMode::CreateNew | OpenMode::CreateNewDirect => {
                options.write(true).create_new(true);
            }
            OpenMode::CreateOrOpen => {
                options.write(true).create(true).truncate(false);
            }
        }
        let file = options.open(path)?;
        let direct = match mode {
            // A second open enables direct I/O. A single open could create the file, then fail and leave it behind.
            OpenMode::ReadDirect | OpenMode::CreateNewDirect => {
                DirectFile::open(self.system, options.create_new(false), path, &self.buffers)?
            }
            _ => None,
        };
        Ok(direct.map_or_else(|| self.buffered(file), |direct| Arc::new(direct)))
    }

    fn create_directories(&self, path: &Path) -> io::Result<()> {
        fs::create_dir_all(path)
    }

    fn sync_directory(&self, path: &Path) -> io::Result<()> {
        match self.system.sync_all(&fs::File::open(path)?) {
            // Linux returns `EINVAL` for file systems without directory sync. That is not an error, because they
            // persist entries by other means.
            Err(error) if error.kind() == io::ErrorKind::InvalidInput => Ok(()),
            result => result,
        }
    }

    fn list(&self, path: &Path) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in fs::read_dir(path)? {
            // The lossy conversion of file names is safe: our own names are ASCII, and no caller looks for any other
            // file.
            names.push(entry?.file_name().to_string_lossy().into_owned());
        }
        names.retain(|name| !is_system_file(name));
        names.sort_unstable();
        Ok(names)
    }

    fn rename(&self, source: &Path, target: &Path) -> io::Result<()> {
        fs::rename(source, target)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.system.remove(path)
    }

    fn detach(&self, path: &Path) -> io::Result<Option<Arc<dyn File>>> {
        Ok(self.system.detach(path)?.map(|file| self.buffered(file)))
    }

    fn remove_directory(&self, path: &Path) -> io::Result<()> {
        fs::remove_dir(path)
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        fs::exists(path)
    }

    fn space(&self, path: &Path) -> io::Result<Space> {
        let stat = rustix::fs::statvfs(path)?;
        if stat.f_blocks == 0 {
            // ramfs and some FUSE file systems report no size, so a large size is assumed. Writes still fail when they
            // are full.
            return Ok(Space { total: UNKNOWN_SIZE, available: UNKNOWN_SIZE });
        }
        Ok(Space { total: stat.f_blocks * stat.f_frsize, available: stat.f_bavail * stat.f_frsize })
    }

    fn directory_id(&self, path: &Path) -> io::Result<DirectoryId> {
        let own = fs::metadata(path)?;
        let parent = fs::metadata(path.join(".."))?;
        let is_mount_point = own.dev() != parent.dev() || own.ino() == parent.ino();
        Ok(DirectoryId { device: self.system.file_system(path).unwrap_or(own.dev()), is_mount_point })
    }

    fn directory_stamp(&self, path: &Path) -> Option<DirectoryStamp> {
        let created = self.system.creation_time(path);
        // Some tools that create file systems leave the time at zero.
        Some(DirectoryStamp { inode: fs::metadata(path).ok()?.ino(), created: created.filter(|nanos| *nanos != 0) })
    }

    fn is_rotational(&self, path: &Path) -> Option<bool> {
        self.system.is_rotational(path)
    }

    fn drives(&self, path: &Path) -> Vec<String> {
        self.system.drives(path)
    }

    fn mount_depth(&self, path: &Path) -> usize {
        self.system.mount_depth(path)
    }

    fn canonical(&self, path: &Path) -> io::Result<PathBuf> {
        fs::canonicalize(path)
    }

    fn try_lock(&self, path: &Path) -> io::Result<Option<Box<dyn FileLock>>> {
        let file =
            OpenOptions::new().read(true).write(true).create(true).truncate(false).mode(OWNER_ONLY).open(path)?;
        match rustix::fs::flock(&file, FlockOperation::NonBlockingLockExclusive) {
            Ok(()) => Ok(Some(Box::new(RealFileLock { _file: file }))),
            Err(rustix::io::Errno::WOULDBLOCK) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }
}

impl File for RealFile {
    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        self.file.read_exact_at(buffer, offset)
    }

    fn read_cached_at(&self, buffer: &mut [u8], offset: u64) -> bool {
        self.system.read_cached_at(&self.file, buffer, offset)
    }

    fn write_all_at(&self, buffers: &[&[u8]], mut offset: u64) -> io::Result<()> {
        for group in buffers.chunks(VECTORED_BUFFERS_MAX) {
            let mut slices: Vec<IoSlice<'_>> = group.iter().map(|buffer| IoSlice::new(buffer)).collect();
            let mut rest = &mut slices[..];
            // Skips empty buffers, so that a write of zero bytes can only mean that the device takes no more.
            IoSlice::advance_slices(&mut rest, 0);
            while !rest.is_empty() {
                let written = match rustix::io::pwritev(&self.file, rest, offset) {
                    Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                    Ok(written) => written,
                    Err(rustix::io::Errno::INTR) => continue,
                    Err(error) => return Err(error.into()),
                };
                IoSlice::advance_slices(&mut rest, written);
                offset += written as u64;
            }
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
