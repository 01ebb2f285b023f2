//! The machine's file system.

use std::fs::{self, OpenOptions};
use std::io::{self, IoSlice, IoSliceMut};
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustix::fs::{Advice, AtFlags, FallocateFlags, FlockOperation, StatxFlags};
use rustix::io::ReadWriteFlags;

use super::detach::detach;
use super::direct::DirectFile;
use super::system_files::is_system_file;
use super::{DirectoryId, DirectoryStamp, File, FileLock, Files, OpenMode, Space, drives, rotational};
use crate::buffer::Buffers;

/// The most buffers one `pwritev(2)` takes (Linux `IOV_MAX`).
pub(super) const VECTORED_BUFFERS_MAX: usize = 1024;

/// The size assumed for a file system that reports none, in bytes.
const UNKNOWN_SIZE: u64 = 1 << 40;

/// The `statfs(2)` magic number of btrfs.
const BTRFS: rustix::fs::FsWord = 0x9123_683E;

/// Permissions of files we create: other users of the machine can read neither objects nor credentials.
const OWNER_ONLY: u32 = 0o600;

/// The machine's file system.
#[derive(Default)]
pub struct RealFiles {
    buffers: Buffers,
}

struct RealFile {
    file: fs::File,
}

struct RealFileLock {
    _file: fs::File,
}

impl FileLock for RealFileLock {}

impl RealFiles {
    /// Creates a handle to the real file system that uses `buffers` for direct I/O.
    pub fn new(buffers: Buffers) -> Self {
        Self { buffers }
    }
}

/// Returns the device of the whole file system if `path` is on btrfs. Each subvolume has its own device number, but all
/// of them fail together. The mount table has the number of the whole file system.
fn file_system(path: &Path) -> Option<u64> {
    if rustix::fs::statfs(path).ok()?.f_type != BTRFS {
        return None;
    }
    let (mounts, id) = mount_of(path)?;
    mounted_device(&mounts, id)
}

/// Returns the number of the block device from which the file system that holds `path` was mounted.
/// Containers and the packaged service have no device files, but they have sysfs.
#[expect(clippy::disallowed_methods, reason = "this module implements file system access")]
fn source_device(path: &Path) -> Option<u64> {
    let (mounts, id) = mount_of(path)?;
    let source = mounted_source(&mounts, id)?;
    fs::metadata(source).ok().map(|file| file.rdev()).or_else(|| drives::number_of(Path::new("/sys"), source))
}

/// Returns the mount table, and the ID of the mount that holds `path`.
#[expect(clippy::disallowed_methods, reason = "this module implements file system access")]
fn mount_of(path: &Path) -> Option<(String, u64)> {
    let found = rustix::fs::statx(rustix::fs::CWD, path, AtFlags::empty(), StatxFlags::MNT_ID).ok()?;
    Some((fs::read_to_string("/proc/self/mountinfo").ok()?, found.stx_mnt_id))
}

/// Returns the fields of mount `id` in `mounts`, which has the format of `proc_pid_mountinfo(5)`.
fn mount_fields(mounts: &str, id: u64) -> Option<Vec<&str>> {
    mounts.lines().map(|line| line.split(' ').collect::<Vec<_>>()).find(|fields| fields[0].parse() == Ok(id))
}

/// Returns the device file from which mount `id` in `mounts` was mounted. It is the second field after the separator.
fn mounted_source(mounts: &str, id: u64) -> Option<&str> {
    let source = mount_fields(mounts, id)?.into_iter().skip_while(|field| *field != "-").nth(2)?;
    source.starts_with("/dev/").then_some(source)
}

/// Returns the device of mount `id` in `mounts`.
fn mounted_device(mounts: &str, id: u64) -> Option<u64> {
    let (major, minor) = mount_fields(mounts, id)?.get(2).copied()?.split_once(':')?;
    Some(rustix::fs::makedev(major.parse().ok()?, minor.parse().ok()?))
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
                DirectFile::open(options.create_new(false), path, &self.buffers)?
            }
            _ => None,
        };
        Ok(direct.map_or_else(|| -> Arc<dyn File> { Arc::new(RealFile { file }) }, |direct| Arc::new(direct)))
    }

    fn create_directories(&self, path: &Path) -> io::Result<()> {
        fs::create_dir_all(path)
    }

    fn sync_directory(&self, path: &Path) -> io::Result<()> {
        match fs::File::open(path)?.sync_all() {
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
        fs::remove_file(path)
    }

    fn detach(&self, path: &Path) -> io::Result<Option<Arc<dyn File>>> {
        Ok(detach(path)?.map(|file| -> Arc<dyn File> { Arc::new(RealFile { file }) }))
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
        Ok(DirectoryId { device: file_system(path).unwrap_or(own.dev()), is_mount_point })
    }

    fn directory_stamp(&self, path: &Path) -> Option<DirectoryStamp> {
        let found = rustix::fs::statx(rustix::fs::CWD, path, AtFlags::empty(), StatxFlags::BTIME).ok();
        let time = found.filter(|found| found.stx_mask & StatxFlags::BTIME.bits() != 0).map(|found| found.stx_btime);
        let created = time.map(|time| i128::from(time.tv_sec) * 1_000_000_000 + i128::from(time.tv_nsec));
        // Some tools that create file systems leave the time at zero.
        Some(DirectoryStamp { inode: fs::metadata(path).ok()?.ino(), created: created.filter(|nanos| *nanos != 0) })
    }

    fn is_rotational(&self, path: &Path) -> Option<bool> {
        let device = fs::metadata(path).ok()?.dev();
        // A file system that can span devices, such as btrfs, has a device number that belongs to no block device.
        rotational::of_device(device).or_else(|| rotational::of_device(source_device(path)?))
    }

    fn drives(&self, path: &Path) -> Vec<String> {
        if let Some(pool) = mount_of(path).and_then(|(mounts, id)| drives::zfs_pool(&mount_fields(&mounts, id)?)) {
            return vec![pool];
        }
        let own = fs::metadata(path).ok().and_then(|metadata| drives::of_device(metadata.dev()));
        own.or_else(|| drives::of_device(source_device(path)?)).unwrap_or_default()
    }

    fn mount_depth(&self, path: &Path) -> usize {
        let root = mount_of(path).and_then(|(mounts, id)| Some((*mount_fields(&mounts, id)?.get(3)?).to_owned()));
        root.map_or(0, |root| root.split_terminator('/').filter(|name| !name.is_empty()).count())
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
        // A partly cached range gives a short read. File systems without `RWF_NOWAIT` give an error.
        let size = buffer.len();
        rustix::io::preadv2(&self.file, &mut [IoSliceMut::new(buffer)], offset, ReadWriteFlags::NOWAIT) == Ok(size)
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
        self.file.sync_data()
    }

    fn size(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    fn set_size(&self, size: u64) -> io::Result<()> {
        self.file.set_len(size)
    }

    fn allocate(&self, size: u64) -> io::Result<()> {
        allocate(&self.file, size)
    }

    fn drop_cache(&self) {
        drop_cache(&self.file);
    }
}

/// Reserves disk blocks for the first `size` bytes of `file`.
pub(super) fn allocate(file: &fs::File, size: u64) -> io::Result<()> {
    Ok(rustix::fs::fallocate(file, FallocateFlags::empty(), 0, size)?)
}

/// Advises the kernel to evict the cached pages of `file`.
pub(super) fn drop_cache(file: &fs::File) {
    // A failure to evict cached pages is ignored: the data is already durable, so it costs only memory.
    let _ = rustix::fs::fadvise(file, 0, None, Advice::DontNeed);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subvolumes_have_the_device_of_their_file_system() {
        let mounts = "29 1 0:26 /root / rw shared:1 - btrfs /dev/sda2 rw,subvol=/root\n\
                      41 29 0:26 /home /home rw shared:20 - btrfs /dev/sda2 rw,subvol=/home\n\
                      52 29 8:17 / /mnt/disk rw shared:9 - xfs /dev/sdb1 rw\n";
        assert_eq!(mounted_device(mounts, 29), mounted_device(mounts, 41));
        assert_eq!(mounted_device(mounts, 52), Some(rustix::fs::makedev(8, 17)));
        assert_eq!(mounted_device(mounts, 5), None);
    }

    #[test]
    fn only_device_files_count_as_the_source_of_a_mount() {
        let mounts = "29 1 0:26 /root / rw shared:1 master:2 - btrfs /dev/sda2 rw\n\
                      30 29 0:27 / /mnt rw - nfs4 server:/export rw\n";
        assert_eq!([29, 30, 31].map(|id| mounted_source(mounts, id)), [Some("/dev/sda2"), None, None]);
    }
}
