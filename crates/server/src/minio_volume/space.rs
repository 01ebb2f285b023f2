//! Estimates the space that a conversion needs on each file system (`docs/reference/storage.md`).

use std::collections::BTreeMap;
use std::path::PathBuf;

use anyhow::{Context, ensure};
use cluster::ClusterConfig;
use env::{Files, Space};
use minio_volume::Survey;
use store::class::Profile;

use super::disks::nearest_existing;
use super::parity;

const MIB: u64 = 1 << 20;

/// The metadata of one version, with its headers and its imported ID, in bytes.
const VERSION_SIZE: u64 = 512;

/// The space on one file system, in bytes.
#[derive(Debug)]
pub(super) struct Need {
    /// A directory on the file system.
    pub(super) directory: PathBuf,
    pub(super) needed: u64,
    pub(super) available: u64,
}

/// Returns the space that a new store with `config` needs for the surveyed volume. Blocks.
pub(super) fn needs(files: &dyn Files, config: &ClusterConfig, survey: &Survey) -> anyhow::Result<Vec<Need>> {
    let disk_count = config.disks.len();
    let profile = parity::profile(config, survey)?;
    ensure!(profile.shards() <= disk_count, cluster::Error::TooFewDisks { profile, disks: disk_count });
    let mut systems = BTreeMap::new();
    for directory in config.disks.iter().map(|disk| nearest_existing(files, disk)) {
        let measured = files.directory_id(directory).and_then(|id| Ok((id.device, files.space(directory)?)));
        let (device, space) = measured.with_context(|| format!("cannot measure the free space of {directory:?}"))?;
        systems.entry(device).or_insert((directory, space, 0)).2 += 1;
    }
    let needs = systems.into_values().map(|(directory, space, count)| Need {
        directory: directory.to_owned(),
        needed: data_size(survey, profile, count, disk_count as u64).saturating_add(
            reserve(space, count) + log_size(space, mirror_count(profile, count), config.meta.log_segment_bytes),
        ),
        available: space.available,
    });
    Ok(needs.collect())
}

/// Returns the bytes on `count` of all `disk_count` disks. Any disk may get a mirror. Small bodies count as metadata,
/// because they can arrive faster than they are bundled.
fn data_size(survey: &Survey, profile: Profile, count: u64, disk_count: u64) -> u64 {
    let shard_size = survey.size.saturating_sub(survey.small_size).div_ceil(profile.data().into());
    let shards = shard_size.saturating_mul(profile.shards() as u64 * count).div_ceil(disk_count);
    // A disk keeps half the size of its mirror free.
    shards.saturating_add(
        mirror_count(profile, count) * (survey.version_count * VERSION_SIZE + survey.small_size) * 3 / 2,
    )
}

/// Returns the highest number of mirrors on `count` disks.
fn mirror_count(profile: Profile, count: u64) -> u64 {
    (u64::from(profile.parity()) + 1).max(3).min(count)
}

/// Returns the bytes for the metadata log. Each mirror preallocates one segment, and accepts changes only while another
/// one fits beside the reserve of the metadata.
fn log_size(space: Space, mirror_count: u64, segment_size: u64) -> u64 {
    2 * mirror_count * segment_size + (space.total / 32).min(128 * MIB)
}

/// Returns the bytes that `count` disks keep free or preallocate on a file system with `space`.
fn reserve(space: Space, count: u64) -> u64 {
    let extent = (space.total / 64).clamp(4 * MIB, 256 * MIB);
    (space.total / 100).clamp(2 * extent, 16 * extent) + count * 2 * extent.min(16 * MIB)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn even_an_empty_volume_needs_space_for_the_log() {
        let root = tempfile::tempdir().unwrap();
        let files = env::Env::real().files;
        let config = ClusterConfig::new(vec![root.path().to_owned()]);
        let needed = needs(files.as_ref(), &config, &Survey::default()).unwrap()[0].needed;
        assert!(reserve(files.space(root.path()).unwrap(), 1) + 2 * config.meta.log_segment_bytes <= needed);
    }

    #[test]
    fn disks_on_one_file_system_add_up() {
        let (survey, profile) = (Survey { size: 1200, ..Survey::default() }, Profile::new(4, 2).unwrap());
        assert_eq!([1, 6, 12].map(|count| data_size(&survey, profile, count, 12)), [150, 900, 1800]);
        let small = Survey { small_size: 1200, ..survey };
        assert_eq!([1, 6, 12].map(|count| data_size(&small, profile, count, 12)), [1800, 5400, 5400]);
    }
}
