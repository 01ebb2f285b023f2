//! The superblock, which identifies a disk and is stored in two copies, and the checks against using a wrong directory.

use std::path::{Path, PathBuf};

use env::{DirectoryId, Files, OpenMode};

use crate::frame::Frame;
use crate::{Error, Result};

const MAGIC: &[u8; 8] = b"STCNDISK";
const VERSION_MAX: u32 = 2;
const SIZE: usize = 64;
const FLAG_MOUNT_POINT: u32 = 1;
const COPIES: [&str; 2] = ["superblock-0", "superblock-1"];
const LOCK: &str = "lock";
/// Directory of the extents inside the storage directory.
pub const EXTENTS: &str = "extents";
/// The start of the names of subdirectories that hold an earlier, unused store. They do not prevent formatting.
pub const SET_ASIDE_PREFIX: &str = "unused-store";

/// The identity of a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskIdentity {
    /// ID of the cluster that the disk belongs to.
    pub cluster_id: u128,
    /// ID of the disk.
    pub disk_id: u128,
}

/// The contents of a disk's superblock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Superblock {
    /// The format version. No record on the disk has a higher one.
    pub version: u32,
    /// The cluster ID and the disk ID.
    pub identity: DiskIdentity,
    /// The superblock's generation, which starts at 1 and is incremented each time the superblock changes.
    pub generation: u64,
    /// Whether the directory was a mount point when the disk was last opened. If it is now a plain directory, the disk
    /// was copied or moved, and the caller should compare it with other disks to see whether it is stale.
    pub is_mount_point: bool,
}

impl Superblock {
    fn encode(&self) -> [u8; SIZE] {
        let mut frame = Frame::new(MAGIC);
        frame.put(8, &self.version.to_le_bytes());
        frame.put(12, &if self.is_mount_point { FLAG_MOUNT_POINT } else { 0 }.to_le_bytes());
        frame.put(16, &self.identity.cluster_id.to_le_bytes());
        frame.put(32, &self.identity.disk_id.to_le_bytes());
        frame.put(48, &self.generation.to_le_bytes());
        frame.seal()
    }

    /// Decodes a superblock. Returns `None` if it is damaged, and the version as an error if that is unsupported. The
    /// other fields of an unsupported version are not interpreted.
    fn decode(bytes: &[u8]) -> Option<std::result::Result<Self, u32>> {
        let frame = Frame::<SIZE>::check(bytes, MAGIC)?;
        let version = frame.u32(8);
        if !(1..=VERSION_MAX).contains(&version) {
            return Some(Err(version));
        }
        let identity = DiskIdentity { cluster_id: frame.u128(16), disk_id: frame.u128(32) };
        let is_mount_point = frame.u32(12) & FLAG_MOUNT_POINT != 0;
        Some(Ok(Self { version, identity, generation: frame.u64(48), is_mount_point }))
    }
}

/// Formats the empty directory `path`, creating it if it is missing. The superblocks are written last. Without them the
/// directory is still treated as empty, so an interrupted format can be repeated.
pub(crate) fn format(files: &dyn Files, path: &Path, identity: DiskIdentity) -> Result<()> {
    create_durably(files, path)?;
    let names = files.list(path).map_err(|error| Error::io("list", path, error))?;
    let ours =
        |name: &str| COPIES.contains(&name) || [LOCK, EXTENTS].contains(&name) || name.starts_with(SET_ASIDE_PREFIX);
    if let Some(name) = names.iter().find(|name| !ours(name)) {
        return Err(Error::NotEmpty { path: path.to_path_buf(), name: name.clone() });
    }
    let _lock = lock(files, path)?;
    refuse_storage(files, path)?;
    let extents = path.join(EXTENTS);
    create_durably(files, &extents)?;

    let id = files.directory_id(path).map_err(|error| Error::io("stat", path, error))?;
    let superblock = Superblock { version: 1, identity, generation: 1, is_mount_point: id.is_mount_point };
    for name in COPIES {
        write(files, path, name, &superblock)?;
    }
    Ok(())
}

/// Refuses a directory that holds, or may have held, a disk.
fn refuse_storage(files: &dyn Files, path: &Path) -> Result<()> {
    let formatted = match read(files, path) {
        Ok(_) | Err(Error::UnknownVersion { .. } | Error::DamagedSuperblock { .. }) => true,
        Err(Error::NotFormatted { .. }) => false,
        Err(error) => return Err(error),
    };
    let refused = formatted || has_extents(files, path)?;
    if refused { Err(Error::AlreadyFormatted { path: path.to_path_buf() }) } else { Ok(()) }
}

/// Returns whether the extent directory has any files, which means that the disk has been opened before.
fn has_extents(files: &dyn Files, path: &Path) -> Result<bool> {
    let extents = path.join(EXTENTS);
    Ok(files.exists(&extents).map_err(|error| Error::io("stat", &extents, error))?
        && !files.list(&extents).map_err(|error| Error::io("list", &extents, error))?.is_empty())
}

fn create_durably(files: &dyn Files, path: &Path) -> Result<()> {
    files.create_directories_durably(path).map_err(|error| Error::io("create", path, error))
}

fn write(files: &dyn Files, path: &Path, name: &str, superblock: &Superblock) -> Result<()> {
    let file_path = path.join(name);
    let file =
        files.open(&file_path, OpenMode::CreateOrOpen).map_err(|error| Error::io("create", &file_path, error))?;
    file.write_all_at(&[&superblock.encode()], 0).map_err(|error| Error::io("write", &file_path, error))?;
    file.sync_data().map_err(|error| Error::io("sync", &file_path, error))?;
    files.sync_directory(path).map_err(|error| Error::io("sync", path, error))
}

/// Reads the superblock.
pub(crate) fn read(files: &dyn Files, path: &Path) -> Result<Superblock> {
    let owned = || path.to_path_buf();
    if !files.exists(path).map_err(|error| Error::io("stat", path, error))? {
        return Err(Error::Missing { path: owned() });
    }
    let (mut best, mut seen): (Option<Superblock>, bool) = (None, false);
    for name in COPIES {
        let file_path = path.join(name);
        let Some(bytes) = read_copy(files, &file_path)? else { continue };
        seen = true;
        match Superblock::decode(&bytes) {
            Some(Err(found)) => {
                return Err(Error::UnknownVersion { path: file_path, found, supported: VERSION_MAX });
            }
            Some(Ok(copy)) if best.is_none_or(|other| other.generation < copy.generation) => best = Some(copy),
            _ => {}
        }
    }
    match best {
        Some(superblock) => Ok(superblock),
        None if seen && has_extents(files, path)? => Err(Error::DamagedSuperblock { path: owned() }),
        // No superblock copy exists, or formatting was interrupted before the first copy was complete.
        None => Err(Error::NotFormatted { path: owned() }),
    }
}

/// Reads one superblock copy. Returns no bytes if it is unreadable, and `None` if it does not exist.
fn read_copy(files: &dyn Files, path: &Path) -> Result<Option<Vec<u8>>> {
    let file = match files.open(path, OpenMode::Read) {
        Ok(file) => file,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
        Err(error) if error.kind() == std::io::ErrorKind::NotADirectory => {
            return Err(Error::NotADirectory { path: path.parent().unwrap_or(path).to_path_buf() });
        }
        Err(error) => return Err(Error::io("open", path, error)),
    };
    let mut bytes = vec![0; SIZE];
    match file.read_exact_at(&mut bytes, 0) {
        Ok(()) => Ok(Some(bytes)),
        Err(error) => {
            tracing::warn!(path = %path.display(), %error, "cannot read a superblock copy");
            Ok(Some(Vec::new()))
        }
    }
}

/// Rewrites damaged or missing superblock copies. The caller must hold the disk lock.
pub(crate) fn repair(files: &dyn Files, path: &Path, superblock: &Superblock) -> Result<()> {
    for name in COPIES {
        let bytes = read_copy(files, &path.join(name))?;
        let intact = bytes.is_some_and(|bytes| bytes == superblock.encode());
        if !intact {
            tracing::warn!(path = %path.join(name).display(), "rewriting a missing or corrupt superblock copy");
            write(files, path, name, superblock)?;
        }
    }
    Ok(())
}

/// Updates the mount point flag in the superblock if it has changed. The caller must hold the disk lock.
pub(crate) fn settle(files: &dyn Files, path: &Path, superblock: &Superblock, id: DirectoryId) -> Result<()> {
    let is_mount_point = id.is_mount_point;
    if is_mount_point == superblock.is_mount_point {
        return Ok(());
    }
    if !is_mount_point {
        tracing::warn!(path = %path.display(), "storage directory was a mount point and is now a plain directory");
    }
    let settled = Superblock { generation: superblock.generation + 1, is_mount_point, ..*superblock };
    COPIES.iter().try_for_each(|name| write(files, path, name, &settled))
}

/// Raises the format version in both copies. The caller must hold the disk lock. Durable on return.
pub(crate) fn raise(files: &dyn Files, path: &Path, identity: DiskIdentity, version: u32) -> Result<()> {
    let current = read(files, path)?;
    if current.identity != identity {
        return Err(Error::Missing { path: path.to_path_buf() });
    }
    // A copy may be overwritten only while the other one is intact.
    repair(files, path, &current)?;
    let raised = Superblock { version, generation: current.generation + 1, ..current };
    COPIES.iter().try_for_each(|name| write(files, path, name, &raised))
}

/// Returns the extent directory, and recreates it if it is missing. Its shards are then lost, but the disk is usable.
pub(crate) fn require_extents(files: &dyn Files, path: &Path) -> Result<PathBuf> {
    let extents = path.join(EXTENTS);
    if !files.exists(&extents).map_err(|error| Error::io("stat", &extents, error))? {
        tracing::error!(path = %extents.display(), "extent directory is missing: starting with an empty disk");
        create_durably(files, &extents)?;
    }
    Ok(extents)
}

/// Locks the disk for this process.
pub(crate) fn lock(files: &dyn Files, path: &Path) -> Result<Box<dyn env::FileLock>> {
    let lock_path = path.join(LOCK);
    let lock = files.try_lock(&lock_path).map_err(|error| Error::io("lock", &lock_path, error))?;
    lock.ok_or_else(|| Error::InUse { path: path.to_path_buf() })
}

/// Returns the path of a file whose existence shows that the disk is still present.
pub(crate) fn witness(path: &Path) -> PathBuf {
    path.join(COPIES[0])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_encoding_survives_a_round_trip_and_no_flipped_bit_does() {
        let identity = DiskIdentity { cluster_id: 1 << 100, disk_id: 77 };
        let superblock = Superblock { version: 2, identity, generation: 3, is_mount_point: true };
        let bytes = superblock.encode();
        assert_eq!(Superblock::decode(&bytes), Some(Ok(superblock)));
        for bit in 0..bytes.len() * 8 {
            let mut flipped = bytes;
            flipped[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(Superblock::decode(&flipped), None);
        }
    }
}
