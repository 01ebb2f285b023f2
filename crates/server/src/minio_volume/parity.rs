//! Gives the store of a conversion at least the parity of its volume.

use std::time::Duration;

use anyhow::Context;
use cluster::{ClusterConfig, profile_with_parity};
use env::Clock;
use minio_volume::Survey;
use store::class::{ClassRequest, Consent, DiskRequest, Profile, StorageClass};

use crate::stack::Stack;

/// The interval and the number of the checks for the metadata mirrors that a higher parity needs.
const PERIOD: Duration = Duration::from_millis(100);
const CHECK_COUNT: u32 = 300;

/// Returns the erasure code of the copy. Only `--erasure` can give it less parity than the volume has.
pub(super) fn profile(config: &ClusterConfig, survey: &Survey) -> anyhow::Result<Profile> {
    let disk_count = config.disks.len();
    let usual = config.first_profile(&[disk_count])?;
    let parity = config.parity.map_or(survey.default_parity, usize::from).max(survey.parity);
    if config.profile.is_some() || parity <= usual.parity().into() {
        return Ok(usual);
    }
    let profile = u8::try_from(parity).ok().and_then(|parity| profile_with_parity(parity, disk_count, 1));
    profile.with_context(|| format!("{disk_count} disks are too few for the volume's {parity} parity shards"))
}

/// Raises the parity of the store to that of [`profile`]. Call it before each attempt to copy the volume.
pub(super) async fn raise(
    clock: &dyn Clock,
    config: &ClusterConfig,
    survey: &Survey,
    stack: &Stack,
) -> anyhow::Result<()> {
    let wanted = profile(config, survey)?;
    if stack.cluster.topology().standard_table().profile().parity() < wanted.parity() {
        let request = ClassRequest::Disks(DiskRequest { profile: Some(wanted), ..DiskRequest::default() });
        let classes = stack.store.classes();
        let set = classes.set(StorageClass::Standard, &request, Consent::Absent).await;
        set.with_context(|| format!("cannot give the store the erasure code {wanted}"))?;
        tracing::info!(profile = %wanted, "the store has the parity of the MinIO volume");
        // The health status reports the mirrors that are still missing after that time.
        for _ in 0..CHECK_COUNT {
            clock.sleep(PERIOD).await;
            if stack.cluster.health().is_mirrored() {
                break;
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_copy_has_the_parity_of_the_versions_and_of_minios_settings() {
        for (disk_count, [parity, default_parity], variable, flag, expected) in [
            (1, [0, 0], None, None, "1+0"),
            (4, [1, 2], None, None, "2+2"),
            (6, [3, 3], None, None, "3+3"),
            (8, [0, 4], None, None, "4+4"),
            (8, [2, 4], Some(2), None, "6+2"),
            (8, [4, 4], Some(2), None, "4+4"),
            (8, [4, 4], None, Profile::new(6, 2), "6+2"),
            (32, [8, 4], None, None, "8+8"),
        ] {
            let mut config = ClusterConfig::new(vec!["disk".into(); disk_count]);
            config.parity = variable;
            config.profile = flag;
            let survey = Survey { parity, default_parity, ..Survey::default() };
            assert_eq!(profile(&config, &survey).unwrap().to_string(), expected);
        }
    }
}
