//! The checks before directories become disks: they must neither crowd a drive, nor spread data without parity.

use std::collections::BTreeMap;
use std::path::PathBuf;

use env::Env;
use meta::Consensus;
use placement::DiskId;

use super::drives::drive_numbers;
use super::kind::Device;
use super::monitor::with_timeout;
use super::reconcile::Step;
use crate::code_choice::CodeChoice;
use crate::config::ClusterConfig;
use crate::error::{Error, Result};
use crate::pools::Pools;

/// The most directories on one drive. Every default code for three or more disks survives the loss of that many.
const DIRECTORIES_PER_DRIVE_MAX: usize = 2;

/// The warning that is shown before a disk is added to a store whose pinned code has no parity.
pub const NO_PARITY_WARNING: &str = "This store has no parity. Objects are spread over all disks, so the loss of any \
    one disk loses objects. After adding disks, add parity with `stonecrop admin class set STANDARD --erasure K+M`.";

/// Checks the disks that `steps` add at a start. Warns if the store has a pinned code without parity, and then asks for
/// confirmation, unless the code was given explicitly.
///
/// Replacing a lost disk does not count as adding one. A joining node does not ask: it is already a member, and the
/// operator confirmed when creating the token.
///
/// # Errors
///
/// [`Error::CrowdedDrive`], [`Error::DisksDeclined`].
pub(crate) async fn confirm_new_disks(
    env: &Env,
    config: &ClusterConfig,
    consensus: &dyn Consensus,
    pools: &Pools,
    steps: &[Step],
) -> Result<()> {
    let (mut kept, mut new) = (Vec::new(), Vec::new());
    for step in steps {
        match step {
            Step::Admit { path, formatted: None, replaces: None } => new.push(path.clone()),
            Step::Keep { path, .. } | Step::Admit { path, .. } => kept.push(path.clone()),
            Step::Miss { .. } => {}
        }
    }
    refuse_crowded_drive(env, config, kept, new).await?;
    let profile = pools.standard().table.profile();
    let gets_parity = 0 < profile.parity() || CodeChoice::read(consensus.newest().view.as_ref()).follows();
    if gets_parity || !steps.iter().any(|step| matches!(step, Step::Admit { replaces: None, .. })) {
        return Ok(());
    }
    tracing::warn!("{NO_PARITY_WARNING}");
    let has_disks = steps.iter().any(|step| matches!(step, Step::Keep { .. }));
    match config.confirm_disks_without_parity {
        Some(confirm) if has_disks && config.profile.is_none() && !env.blocking(confirm).await => {
            Err(Error::DisksDeclined { profile })
        }
        _ => Ok(()),
    }
}

/// Refuses the `new` directories if one of them would share its drive with two others, although the node has another
/// drive. An explicit code, or the declaration of redundant volumes, allows it.
///
/// # Errors
///
/// [`Error::CrowdedDrive`].
pub(crate) async fn refuse_crowded_drive(
    env: &Env,
    config: &ClusterConfig,
    kept: Vec<PathBuf>,
    new: Vec<PathBuf>,
) -> Result<()> {
    if new.is_empty() || config.profile.is_some() || config.has_redundant_volumes || !config.role().stores_shards() {
        return Ok(());
    }
    let (inspect_env, paths) = (env.clone(), [kept, new.clone()].concat());
    let group = move || {
        // A new directory may not exist yet.
        let device = |path: &PathBuf| path.ancestors().find_map(|above| Device::inspect(&inspect_env, above));
        let inspect = |(id, path)| Some((DiskId(id), device(path)?));
        let numbers = drive_numbers(&(0..).zip(&paths).filter_map(inspect).collect());
        let mut drives: BTreeMap<u64, Vec<PathBuf>> = BTreeMap::new();
        for (id, path) in (0..).map(DiskId).zip(paths) {
            numbers.get(&id).into_iter().for_each(|number| drives.entry(*number).or_default().push(path.clone()));
        }
        drives
    };
    // A disk that hangs must not prevent the addition of its successor.
    let drives = with_timeout(env, env.blocking(group)).await.filter(|drives| 1 < drives.len()).unwrap_or_default();
    let is_crowded =
        |paths: &Vec<_>| DIRECTORIES_PER_DRIVE_MAX < paths.len() && new.iter().any(|it| paths.contains(it));
    drives.into_values().find(is_crowded).map_or(Ok(()), |paths| Err(Error::CrowdedDrive { paths }))
}
