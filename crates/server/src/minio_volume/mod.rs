//! Starts a server on the drives of a stopped MinIO (decision 0099).
//!
//! [`disks`] puts the store into `.stonecrop` on each drive. [`Adoption`] then takes part in four steps of a start:
//!
//! 1. Before the store exists, it surveys the volume ([`survey`]), and checks the [`presence`] of the drives and the
//!    [`space`]. The survey and a [`rehearsal`] find the omissions.
//! 2. Once the store is open, its [`record`] determines the [`Stage`].
//! 3. Before clients are admitted, [`conversion`] imports the volume through a [`network`] in memory.
//! 4. While the server runs, [`rollback`] watches the [`stamp`] for a MinIO that has returned.
//!
//! [`command`] is `stonecrop minio-volume`. [`keep`] chooses a state after a rollback. [`free`] verifies the store,
//! raises a [`fence`] on each drive, and lets a [`sweep`] delete MinIO's files. In the format `fs`, it deletes only
//! those of the [`inventory`].
//!
//! Invariant: a store that may have served a client is never imported into, and never deleted.

pub(crate) mod command;
mod conversion;
mod discard;
pub(crate) mod disks;
mod fence;
mod free;
mod inventory;
mod keep;
mod network;
mod parity;
mod presence;
mod progress;
mod record;
mod rehearsal;
mod report;
mod rollback;
mod space;
mod stamp;
#[cfg(test)]
mod start_tests;
#[cfg(test)]
mod stop_tests;
mod survey;
mod sweep;

use std::path::PathBuf;
use std::sync::Arc;

use anyhow::ensure;
use cluster::Cluster;
use env::Env;
use keyring::MASTER;
use meta::level;
use s3_client::shell_word;
use tokio::sync::watch;

use crate::config::Config;
use crate::first_classes::is_new;
use record::{Record, State};
use stamp::Sensor;
use survey::Surveyed;

pub(crate) use conversion::{Discarded, Target};
pub(crate) use free::Freeing;

/// The relation between a server and a MinIO volume. Without such a volume, all steps do nothing.
#[derive(Clone)]
pub(crate) struct Adoption {
    env: Env,
    config: Arc<Config>,
    sensor: Sensor,
    /// The description of the long step that delays the start. Every client can see it.
    pub(crate) step: watch::Sender<Option<String>>,
    /// The reason why writes are paused. Every client can see it.
    pub(crate) write_pause: watch::Sender<Option<String>>,
}

/// The remaining work of a start.
pub(crate) enum Stage {
    /// The volume must be imported. This start may have surveyed it already.
    Converting(Option<Box<Surveyed>>),
    /// Clients may use the store.
    Ready,
}

impl Adoption {
    pub(crate) fn new(env: &Env, config: &Config) -> Self {
        Self {
            env: env.clone(),
            config: Arc::new(config.clone()),
            sensor: Sensor::of_drives(env, &config.volume.drives),
            step: watch::Sender::new(None),
            write_pause: watch::Sender::new(None),
        }
    }

    /// Surveys a volume that has no store yet, and applies all refusals. Call it before the store opens.
    pub(crate) async fn prepare(&self) -> anyhow::Result<Option<Surveyed>> {
        if self.drives().is_empty() {
            return Ok(None);
        }
        let is_first = self.blocking(|this| {
            let (files, disks) = (this.env.files.as_ref(), &this.config.cluster.disks);
            disks::check_access(files, disks)?;
            keep::refuse_unfinished(files, this.drives())?;
            // Opening an unfinished copy with a node address would make it a cluster, which cannot resume it.
            if this.config.cluster.node.is_some()
                && this.has_files()
                && this.refuse_converted().is_ok()
                && !disks.iter().any(|disk| cluster::is_of_cluster(files, disk))
            {
                this.check_settings()?;
            }
            discard::finish(files, disks)?;
            anyhow::Ok(this.has_files() && disks.iter().all(|disk| disks::is_blank(files, disk)))
        });
        if is_first.await? { Ok(Some(self.admit().await?)) } else { Ok(None) }
    }

    /// Determines the stage of an open store. Call it before the store gets its master key.
    pub(crate) async fn stage(&self, cluster: &Cluster, surveyed: Option<Surveyed>) -> anyhow::Result<Stage> {
        match Record::read(cluster).await? {
            Some(Record { state: State::Converting, .. }) => {
                ensure!(
                    !self.drives().is_empty(),
                    "this store is an unfinished copy of a MinIO volume: start the server on MinIO's drives"
                );
                return Ok(Stage::Converting(None));
            }
            Some(_) => self.check_at_start(cluster).await?,
            None if self.drives().is_empty() || !self.blocking(Self::has_files).await => {}
            None if self.is_unused(cluster).await? => {
                let surveyed = match surveyed {
                    Some(surveyed) => surveyed,
                    None => self.admit().await?,
                };
                surveyed.record().create(cluster).await?;
                return Ok(Stage::Converting(Some(Box::new(surveyed))));
            }
            None => tracing::warn!(
                "MinIO's files are ignored, because the store in .stonecrop was not converted from them: copy their \
                 objects with `stonecrop import`"
            ),
        }
        Ok(Stage::Ready)
    }

    /// Returns whether the store has never completed a start. Every such start leaves a master key.
    async fn is_unused(&self, cluster: &Cluster) -> anyhow::Result<bool> {
        let lacks_key = self.blocking(|this| {
            this.config.cluster.disks.iter().all(|disk| matches!(MASTER.read(&this.env, disk), Ok(None)))
        });
        let has_level = level::MINIO_VOLUMES <= cluster.consensus().newest().view.level();
        Ok(has_level && lacks_key.await && is_new(cluster).await?)
    }

    fn drives(&self) -> &[PathBuf] {
        &self.config.volume.drives
    }

    /// Returns the drives as arguments of a printed command.
    fn arguments(&self) -> String {
        let word = |drive: &PathBuf| {
            let drive = std::path::absolute(drive).unwrap_or_else(|_| drive.clone());
            shell_word(&drive.to_string_lossy())
        };
        self.drives().iter().map(word).collect::<Vec<_>>().join(" ")
    }

    /// Returns whether any drive has MinIO's files. Blocks.
    fn has_files(&self) -> bool {
        self.drives().iter().any(|drive| disks::is_of_minio(self.env.files.as_ref(), drive))
    }

    async fn blocking<T: Send + 'static>(&self, work: impl FnOnce(&Self) -> T + Send + 'static) -> T {
        let this = self.clone();
        self.env.blocking(move || work(&this)).await
    }
}
