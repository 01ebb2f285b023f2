//! The two files that store a disk's [`Ledger`] (`docs/formats/witness.md`).

use std::io;
use std::path::Path;

use disk::{Disk, DiskIdentity};
use env::{Env, OpenMode};

use super::epoch::Ledger;
use crate::disks::small_file;
use crate::error::{Error, Result};

const NAMES: [&str; 2] = ["witness-a", "witness-b"];
const MAGIC: [u8; 8] = *b"SCWITN\r\n";
const VERSION: u8 = 1;
/// The size of the magic number, the checksum and the length.
const HEADER_SIZE: usize = 16;
/// The initial size of a file, in bytes. It is overwritten in place, so that a full disk can record an epoch.
const SIZE_MIN: usize = 16 << 10;

/// A valid file.
struct Stored {
    /// The number of the write that stored the ledger.
    sequence: u64,
    ledger: Ledger,
}

fn encode(sequence: u64, ledger: &Ledger) -> Vec<u8> {
    let body = postcard::to_vec(&(VERSION, sequence, ledger)).expect("plain values can be encoded");
    let length = u32::try_from(body.len()).expect("a ledger is shorter than 4 GiB");
    [&MAGIC[..], &crc_fast::crc32_iscsi(&body).to_le_bytes(), &length.to_le_bytes(), &body].concat()
}

/// Decodes a file. Returns `None` if it is torn or corrupt.
fn decode(bytes: &[u8]) -> Result<Option<Stored>> {
    let Some((header, rest)) = bytes.split_first_chunk::<HEADER_SIZE>() else { return Ok(None) };
    let [checksum, length] = [8, 12].map(|offset| u32::from_le_bytes(std::array::from_fn(|i| header[offset + i])));
    let body =
        rest.get(..length as usize).filter(|body| header[..8] == MAGIC && crc_fast::crc32_iscsi(body) == checksum);
    match body.and_then(<[u8]>::split_first) {
        Some((&VERSION, body)) => {
            Ok(postcard::from_bytes(body).ok().map(|(sequence, ledger)| Stored { sequence, ledger }))
        }
        Some((&found, _)) => Err(Error::UnknownFormat { what: "witness file", found, known: VERSION }),
        None => Ok(None),
    }
}

/// Returns the newest valid content of the files, and the position of its file in [`NAMES`].
fn read_newest(env: &Env, disk: &Path) -> Result<Option<(usize, Stored)>> {
    let (mut newest, mut failure) = (None::<(usize, Stored)>, None);
    for (position, name) in NAMES.into_iter().enumerate() {
        match small_file::read(env, disk, name) {
            Ok(bytes) => {
                let is_newer =
                    |stored: &Stored| newest.as_ref().is_none_or(|(_, other)| other.sequence < stored.sequence);
                newest =
                    decode(&bytes.unwrap_or_default())?.filter(is_newer).map(|stored| (position, stored)).or(newest);
            }
            Err(source) => failure = Some(Error::Io { operation: "read", path: disk.join(name), source }),
        }
    }
    failure.filter(|_| newest.is_none()).map_or(Ok(newest), Err)
}

/// Reads the ledger of the disk at `disk`. It is empty if no file is valid. Blocks.
///
/// # Errors
///
/// [`Error::UnknownFormat`]; [`Error::Io`] if a file is unreadable and the other is not valid.
pub(super) fn read(env: &Env, disk: &Path) -> Result<Ledger> {
    Ok(read_newest(env, disk)?.map(|(_, stored)| stored.ledger).unwrap_or_default())
}

/// Applies `change` to the ledger of the disk `identity` at `disk`. Both files have the result on return, so that
/// corruption of one does not bring back an earlier ledger. Blocks.
///
/// # Errors
///
/// As [`read`]; [`Error::Disk`] if the directory does not hold that disk, as after an unmount.
pub(super) fn change(env: &Env, disk: &Path, identity: DiskIdentity, change: impl FnOnce(&mut Ledger)) -> Result<()> {
    if Disk::inspect(env, disk)?.identity != identity {
        return Err(disk::Error::Missing { path: disk.to_path_buf() }.into());
    }
    let (newest, Stored { sequence, mut ledger }) =
        read_newest(env, disk)?.unwrap_or((0, Stored { sequence: 0, ledger: Ledger::default() }));
    change(&mut ledger);
    let bytes = encode(sequence + 1, &ledger);
    debug_assert!(
        matches!(decode(&bytes), Ok(Some(stored)) if stored.ledger == ledger),
        "a stored ledger can be read again"
    );
    // The file that was read is overwritten last, because it may be the only valid one.
    for path in [1 - newest, newest].map(|position| disk.join(NAMES[position])) {
        overwrite(env, &path, &bytes).map_err(|source| Error::Io { operation: "write", path, source })?;
    }
    env.files.sync_directory(disk).map_err(|source| Error::Io { operation: "sync", path: disk.to_path_buf(), source })
}

fn overwrite(env: &Env, path: &Path, bytes: &[u8]) -> io::Result<()> {
    let file = env.files.open(path, OpenMode::CreateOrOpen)?;
    // A new file gets space for an epoch and several proposals.
    let padding = if file.size()? < bytes.len() as u64 { SIZE_MIN.max(8 * bytes.len()) - bytes.len() } else { 0 };
    file.write_all_at(&[bytes, &vec![0; padding]], 0)?;
    file.sync_data()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use env::{Failure, SimFiles};
    use meta_engine::LogId;
    use placement::DiskId;
    use proptest::prelude::*;

    use super::super::epoch::{Departure, Epoch, Floor, Place};
    use super::*;
    use crate::doubt::DoubtId;

    const IDENTITY: DiskIdentity = DiskIdentity { cluster_id: 1, disk_id: 2 };

    fn ledger(number: u64) -> Ledger {
        let epoch = Epoch {
            number,
            id: 301,
            parent: 299,
            first: 3,
            places: [(DiskId(2), Place { path: "/disk".into(), is_mount_point: true, is_added: false })].into(),
            witnesses: [DiskId(2)].into(),
            mirrors: [DiskId(2)].into(),
            departed: [(DiskId(9), Departure { number: 4, later: [302].into() })].into(),
            doubt: Some(DoubtId(303)),
            floor: Some(Floor { vote: (5, 1), last: Some(LogId { term: 5, node: 1, index: 304 }) }),
        };
        Ledger { epoch: Some(epoch.clone()), proposals: vec![epoch] }
    }

    fn env_of(files: &SimFiles) -> Env {
        Env { files: Arc::new(files.clone()), ..Env::real() }
    }

    fn store(files: &SimFiles, number: u64) -> Result<()> {
        change(&env_of(files), Path::new("/disk"), IDENTITY, |stored| *stored = ledger(number))
    }

    fn formatted(seed: u64) -> SimFiles {
        let files = SimFiles::new(seed);
        files.mount(Path::new("/disk"));
        Disk::format(&env_of(&files), Path::new("/disk"), IDENTITY).unwrap();
        store(&files, 1).unwrap();
        files
    }

    #[test]
    fn golden_witness() {
        let mut samples = golden::Samples::new("file-witness");
        samples.add(8, "witness", encode(7, &ledger(300)));
        samples.check();
    }

    #[test]
    fn a_power_cut_leaves_the_old_or_the_new_ledger_even_if_one_file_was_corrupt() {
        for (crash_at, corrupt) in (0..40).flat_map(|call| NAMES.map(|name| (call, name))) {
            let files = formatted(crash_at);
            overwrite(&env_of(&files), &Path::new("/disk").join(corrupt), b"rot").unwrap();
            files.fail_call(files.calls() + crash_at, Failure::Crash);
            let is_stored = store(&files, 2).is_ok();
            let found = read(&env_of(&files.power_cut(crash_at)), Path::new("/disk")).unwrap();
            assert!(found == ledger(2) || (found == ledger(1) && !is_stored), "crash at call {crash_at}: {found:?}");
        }
    }

    #[test]
    fn a_full_disk_records_an_epoch_and_an_empty_mount_point_does_not() {
        let (files, disk) = (formatted(1), Path::new("/disk"));
        files.set_capacity(disk, files.used(disk));
        store(&files, 1 << 60).unwrap();
        files.unmount(disk);
        assert!(store(&files, 3).is_err());
        assert!(env::Files::list(&files, disk).unwrap().is_empty());
    }

    proptest! {
        #[test]
        fn no_change_of_a_byte_is_taken_for_a_ledger(position: prop::sample::Index, flip in 1_u8..) {
            let mut bytes = encode(7, &ledger(300));
            let position = position.index(bytes.len());
            bytes[position] ^= flip;
            prop_assert!(decode(&bytes).unwrap().is_none());
        }
    }
}
