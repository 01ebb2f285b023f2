//! Keeps the packaged service from creating a second store after its disks were replaced in the settings.
//!
//! The Debian package starts the service on its default directory at once. An operator who then sets other disks may
//! expect the data and the root credentials to follow.

use std::path::PathBuf;

use env::Env;
use keyring::{MASTER, ROOT};

use super::{Config, Error};

/// Refuses disks that are all empty while the service's default directory has a used store. Sets an unused one aside.
pub(crate) async fn check(env: &Env, config: &Config) -> anyhow::Result<()> {
    let Some(directory) = super::state::service_directory().filter(|_| config.volume.drives.is_empty()) else {
        return Ok(());
    };
    let (files, path) = (env.files.as_ref(), directory.join("data"));
    let has_secret = |name: &&str| files.exists(&path.join(name)).unwrap_or(false);
    let has_store = [ROOT.file_name, MASTER.file_name].iter().any(has_secret);
    let is_empty = |disk: &PathBuf| match files.list(disk) {
        Ok(names) => names.is_empty(),
        Err(error) => error.kind() != std::io::ErrorKind::TimedOut,
    };
    if has_store
        && config.cluster.disks.iter().all(is_empty)
        && !cluster::set_aside_if_unused(env, path.clone()).await?
    {
        return Err(Error::StoreLeftBehind { path }.into());
    }
    Ok(())
}
