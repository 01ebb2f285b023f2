//! Reads and writes the `clock` file on each disk (`docs/formats/clock-file.md`).

use std::io;
use std::path::{Path, PathBuf};

use disk::Disk;
use env::Env;

use super::{Ceiling, Reading};
use crate::disks::small_file;

const NAME: &str = "clock";
const MAGIC: [u8; 8] = *b"SCCLOCK\n";
const VERSION: u8 = 1;
const CONTEXT: &str = "stonecrop 2026 clock file v1";
const HASH_SIZE: usize = 32;

/// Returns the latest clock reading on `disks` with its sequence number. Corrupt files and unknown versions are
/// ignored. Blocks.
pub(super) fn read(env: &Env, disks: &[PathBuf]) -> Option<(u64, Reading)> {
    let found = disks.iter().filter_map(|disk| match small_file::read(env, disk, NAME) {
        Ok(bytes) => decode(&bytes?),
        Err(error) => {
            tracing::warn!(disk = %disk.display(), %error, "cannot read the clock file");
            None
        }
    });
    found.max_by_key(|(number, _)| *number)
}

/// Writes a clock reading to every disk that is present. Durable on return. Blocks. Fails if no copy was written.
pub(super) fn write(env: &Env, disks: &[PathBuf], content: (u64, Reading)) -> io::Result<()> {
    let mut outcome = Err(io::Error::other("no disk is present"));
    // A blank directory is skipped, because it could not be formatted with a file in it.
    for disk in disks.iter().filter(|disk| Disk::inspect(env, disk).is_ok()) {
        let written = write_one(env, disk, content);
        if let Err(error) = &written {
            tracing::warn!(disk = %disk.display(), %error, "cannot write the clock file");
        }
        outcome = outcome.or(written);
    }
    outcome
}

fn write_one(env: &Env, disk: &Path, content: (u64, Reading)) -> io::Result<()> {
    small_file::replace(env, disk, NAME, &encode(content))
}

fn encode((number, reading): (u64, Reading)) -> Vec<u8> {
    let mut bytes = MAGIC.to_vec();
    bytes.push(VERSION);
    bytes.extend(
        postcard::to_vec(&(number, reading, reading.ceiling.time, reading.ceiling.is_guess))
            .expect("plain values always encode"),
    );
    let hash = blake3::derive_key(CONTEXT, &bytes);
    bytes.extend_from_slice(&hash);
    bytes
}

fn decode(bytes: &[u8]) -> Option<(u64, Reading)> {
    let (content, hash) = bytes.split_last_chunk::<HASH_SIZE>()?;
    let is_intact = blake3::derive_key(CONTEXT, content) == *hash;
    let (version, body) = content.strip_prefix(&MAGIC)?.split_first()?;
    let ((number, reading), rest): ((u64, Reading), _) = postcard::take_from_bytes(body).ok()?;
    let mut ceiling = Ceiling::at(reading.confirmed);
    if !rest.is_empty() {
        (ceiling.time, ceiling.is_guess) = postcard::from_bytes(rest).ok()?;
    }
    (is_intact && *version == VERSION).then_some((number, Reading { ceiling, ..reading }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reading_is_read_as_written_and_damage_is_noticed() {
        let (boot, ceiling) = (Some(u128::MAX), Ceiling::at(9));
        let content = (7, Reading { boot, boot_millis: 5, confirmed: 1_700_000_000_000, clock: u64::MAX, ceiling });
        let bytes = encode(content);
        assert_eq!(decode(&bytes), Some(content));
        for position in 0..bytes.len() {
            let mut damaged = bytes.clone();
            damaged[position] ^= 1;
            assert_eq!(decode(&damaged), None, "at {position}");
            assert_eq!(decode(&bytes[..position]), None, "cut at {position}");
        }
    }

    #[test]
    fn golden_clock_file() {
        let (confirmed, clock) = (1_700_000_000_000, 1_700_000_000_001);
        let reading =
            Reading { boot: Some(1 << 100), boot_millis: 300, confirmed, clock, ceiling: Ceiling::at(confirmed) };
        let mut earlier = [&MAGIC[..], &[VERSION], &postcard::to_vec(&(300_u64, reading)).unwrap()].concat();
        earlier.extend(blake3::derive_key(CONTEXT, &earlier));
        assert_eq!(decode(&earlier), Some((300, reading)), "the confirmed time becomes the ceiling");
        let mut samples = golden::Samples::new("file-clock");
        samples.add(2, "clock", earlier);
        samples.add(9, "with-ceiling", encode((300, Reading { ceiling: Ceiling::at(1_600_000_000_000), ..reading })));
        samples.check();
    }
}
