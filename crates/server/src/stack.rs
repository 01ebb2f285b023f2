//! The storage stack from disks to objects, opened from the bottom up and closed in reverse order.

use std::path::PathBuf;
use std::sync::Arc;

use admin::NamedDirectories;
use admission::Shares;
use anyhow::Context;
use cluster::{Cluster, ClusterConfig, LocalMetadata, Provenance, Purpose};
use env::Env;
use identity::Directory;
use replication::Sites;
use s3::{Backend, Limits};
use store::{Background, Maintenance, Store, StoreConfig};

use crate::hard_disks;
use crate::memory::Memory;

/// The configuration of the storage stack, from disks to objects.
pub(crate) struct StackConfig {
    pub(crate) cluster: ClusterConfig,
    pub(crate) store: StoreConfig,
    /// The budget that replaces the sizes in `store` once the kinds of the disks are known.
    pub(crate) memory: Option<Memory>,
    pub(crate) work: Work,
}

/// Whether the stack runs repair, scrubbing and garbage collection in the background.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Work {
    /// Background work runs, as in a server.
    Background,
    /// No background work runs, so that an offline check sees unchanging data.
    None,
}

impl StackConfig {
    /// Returns the configuration for checking a stopped store.
    pub(crate) fn offline(disks: &[PathBuf]) -> Self {
        let cluster = ClusterConfig { purpose: Purpose::Inspect, ..ClusterConfig::new(disks.to_vec()) };
        Self { cluster, store: StoreConfig::default(), memory: None, work: Work::None }
    }
}

/// An open stack.
pub(crate) struct Stack {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) store: Store,
    pub(crate) maintenance: Maintenance,
    pub(crate) named_directories: NamedDirectories,
    background: Option<Background>,
}

impl Stack {
    /// Opens the disks and the metadata, then the object store. Closes them again if the object store cannot be opened.
    pub(crate) async fn open(env: Env, mut config: StackConfig) -> anyhow::Result<Self> {
        let (named, record) = (config.cluster.disks.clone(), config.cluster.record.clone());
        let cluster = Cluster::open(&env, config.cluster).await.context("cannot open the storage directories")?;
        let cluster = Arc::new(cluster);
        let env = Env { files: LocalMetadata::of(&cluster).files(), ..env };
        let named = named.into_iter().map(|path| env.files.canonical(&path).unwrap_or(path));
        let is_recorded = record.is_some_and(|record| record.is_written());
        let named_directories = NamedDirectories { paths: named.collect(), is_recorded };
        if config.store.provenance == Provenance::Copy && LocalMetadata::of(&cluster).is_read_only() {
            tracing::warn!("a read-only start cannot record --copy: keep the flag until the node has accepted changes");
        }
        if let Some(memory) = config.memory {
            let (hard_disks, count) = hard_disks::find(&env, &cluster);
            config.store.hard_disks = hard_disks;
            memory.limit_store(&mut config.store, count);
        }
        let opened = {
            let _quorum_wait = cluster.suspend_timeouts();
            Store::open(env, cluster.clone(), config.store).await
        };
        if opened.is_err()
            && let Err(error) = cluster.close().await
        {
            tracing::debug!(%error, "ignored an error while closing the storage");
        }
        let (store, maintenance, queues) = opened.context("cannot read the metadata")?;
        let has_background = config.work == Work::Background && !LocalMetadata::of(&cluster).is_read_only();
        if has_background {
            record_slow_clock(&cluster).await;
        }
        let background = has_background.then(|| Background::start_without_rules(&maintenance, queues));
        Ok(Self { cluster, store, maintenance, named_directories, background })
    }

    /// Returns the services behind one S3 frontend, with a table catalog of its own.
    #[cfg_attr(not(feature = "tables"), expect(unused_variables, reason = "only the catalog needs `env`"))]
    pub(crate) fn backend(
        &self,
        env: &Env,
        directory: &Arc<Directory>,
        sites: &Arc<Sites>,
        limits: &Limits,
    ) -> Backend {
        let working_memory = limits.working_bytes_max.map(Shares::with_reserve);
        Backend {
            store: self.store.clone(),
            directory: directory.clone(),
            sites: sites.clone(),
            #[cfg(feature = "tables")]
            catalog: Arc::new(tables::Catalog::new(env.clone(), self.store.clone()).within(working_memory.clone())),
            working_memory,
        }
    }

    /// Starts applying lifecycle rules and snapshot schedules, if the stack has background work.
    pub(crate) fn start_rules(&self) {
        if let Some(background) = &self.background {
            background.start_rules(&self.maintenance);
        }
    }

    /// Stops background work, then flushes and closes the metadata and the disks.
    pub(crate) async fn close(self) -> anyhow::Result<()> {
        if let Some(background) = self.background {
            background.stop().await;
            record_slow_clock(&self.cluster).await;
        }
        drop((self.store, self.maintenance));
        self.cluster.close().await.context("cannot close the storage directories cleanly")
    }
}

/// Raises the doubt about early dates if it is due. After a failure, the lifecycle job or the next start raises it.
async fn record_slow_clock(cluster: &Cluster) {
    if let Err(error) = Box::pin(cluster.record_slow_clock()).await {
        tracing::warn!(%error, "cannot record that objects have early dates");
    }
}
