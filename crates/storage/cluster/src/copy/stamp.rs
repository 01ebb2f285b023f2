//! The file in which a disk records the stamp of its directory (`docs/formats/doubts-and-copies.md`).

use std::io;
use std::path::Path;

use disk::Disk;
use env::{DirectoryStamp, Env};

use crate::disks::small_file;

const NAME: &str = "directory-stamp";
const VERSION: u8 = 1;

/// The relation between a disk's directory and the one that it has recorded, ordered by its weight as evidence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Directory {
    /// The disk has no readable record, or its file system has no stamps.
    Unknown,
    /// The disk's files were copied into this directory.
    Other,
    /// The disk is in the directory that it has recorded.
    Same,
}

/// Compares the directory `disk` with its record. Blocks.
pub(super) fn compare(env: &Env, disk: &Path) -> Directory {
    let is_same = stamp_of(env, disk).and_then(|found| Some(matches(read(env, disk)?, found)));
    is_same.map_or(Directory::Unknown, |is_same| if is_same { Directory::Same } else { Directory::Other })
}

/// Records the stamp of the directory `disk`, if it has one. Durable on return. Blocks.
pub(super) fn record(env: &Env, disk: &Path) -> io::Result<()> {
    // A directory that was emptied meanwhile must stay empty, or it could not be formatted.
    match stamp_of(env, disk).filter(|_| Disk::inspect(env, disk).is_ok()) {
        Some(stamp) => small_file::replace(env, disk, NAME, &encode(stamp)),
        None => Ok(()),
    }
}

/// Returns the stamp of a directory that the server has created in `disk`. The disk's own directory is often the root
/// of a file system. All such roots have one inode number, and their creation times have only whole seconds.
fn stamp_of(env: &Env, disk: &Path) -> Option<DirectoryStamp> {
    env.files.directory_stamp(&disk.join(disk::EXTENTS))
}

/// Prefers the creation time, because new file systems assign the same inode numbers, and because some assign them
/// when they are mounted.
fn matches(recorded: DirectoryStamp, found: DirectoryStamp) -> bool {
    recorded.created.zip(found.created).map_or(recorded.inode == found.inode, |(recorded, found)| recorded == found)
}

fn read(env: &Env, disk: &Path) -> Option<DirectoryStamp> {
    decode(&small_file::read(env, disk, NAME).ok()??)
}

fn encode(stamp: DirectoryStamp) -> Vec<u8> {
    postcard::to_vec(&(VERSION, stamp.inode, stamp.created)).expect("plain values can be encoded")
}

fn decode(bytes: &[u8]) -> Option<DirectoryStamp> {
    let (version, inode, created): (u8, u64, Option<i128>) = postcard::from_bytes(bytes).ok()?;
    (version == VERSION).then_some(DirectoryStamp { inode, created })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_inode_number_decides_only_without_creation_times() {
        let stamp = |inode, created| DirectoryStamp { inode, created };
        assert!(matches(stamp(2, Some(5)), stamp(3, Some(5))));
        assert!(!matches(stamp(2, Some(5)), stamp(2, Some(6))));
        assert!(matches(stamp(2, None), stamp(2, Some(6))));
        assert!(!matches(stamp(2, Some(5)), stamp(3, None)));
    }

    #[test]
    fn golden_directory_stamp() {
        let stamp = DirectoryStamp { inode: 300, created: Some(1_700_000_000_000_000_001) };
        assert_eq!(decode(&encode(stamp)), Some(stamp));
        let mut samples = golden::Samples::new("file-directory-stamp");
        samples.add(8, NAME, encode(stamp));
        samples.check();
    }
}
