//! Defines the storage classes that MinIO's variables request for a new store.
//!
//! The parity of `STANDARD` is part of the cluster's creation. Compression and `REDUCED_REDUNDANCY` need all disks, so
//! they may have to wait for other nodes, or for the next start. A cluster-wide value records that they are pending. A
//! store that already has buckets is never changed, because its data would be rewritten without a command.

use std::sync::Arc;
use std::time::Duration;

use cluster::{Cluster, profile_with_parity};
use jobs::Schedule;
use meta::{level, query};
use store::Store;
use store::class::{ClassRequest, Consent, DiskRequest, PoolId, Profile, StorageClass};

use crate::config::Config;
use crate::stack::Stack;
use crate::tasks::Tasks;

/// The name of the cluster-wide value, and its two states.
const STATE: &str = "first-classes";
const PENDING: &[u8] = b"pending";
const DONE: &[u8] = b"done";

/// The node that creates a cluster. Its settings define the classes.
const FIRST_NODE: u64 = 1;

/// Interval between attempts while the cluster lacks disks.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// The storage classes that a new store has yet to define.
pub(crate) struct FirstClasses {
    cluster: Arc<Cluster>,
    store: Store,
    is_compressed: bool,
    /// The profile of `REDUCED_REDUNDANCY`.
    reduced: Option<Profile>,
}

impl FirstClasses {
    /// Returns the classes that this node has to define. Warns of variables that have no effect on an existing store.
    /// Call it before any bucket is created.
    pub(crate) async fn pending(config: &Config, stack: &Stack) -> anyhow::Result<Option<Self>> {
        let (cluster, store, wanted) = (stack.cluster.clone(), stack.store.clone(), config.minio.classes);
        let present = cluster.topology().standard_table().profile();
        if config.cluster.parity.is_some_and(|parity| present.parity() < parity) {
            tracing::warn!(
                "MINIO_STORAGE_CLASS_STANDARD applies only to a new store, and this store has less parity ({present}): \
                 change it with `stonecrop admin class set STANDARD --erasure K+M`"
            );
        }
        if !wanted.is_compressed() && wanted.reduced_parity.is_none() {
            return Ok(None);
        }
        let proposal = is_new(&cluster).await?.then(|| PENDING.to_vec());
        match cluster.agree(STATE, proposal).await? {
            Some(state) if state == PENDING && cluster.node().0 == FIRST_NODE => {
                let reduced = wanted.reduced_parity.and_then(|parity| reduced_profile(parity, config));
                return Ok(Some(Self { cluster, store, is_compressed: wanted.is_compressed(), reduced }));
            }
            Some(_) => {}
            None => tracing::warn!(
                "MINIO_STORAGE_CLASS_RRS and MINIO_COMPRESSION_ENABLE apply only to a new store: change this store \
                 with `stonecrop admin class set`"
            ),
        }
        Ok(None)
    }

    /// Tries once to define the classes, and starts a task that retries if they are still pending.
    pub(crate) async fn begin(self, tasks: &mut Tasks) {
        if let Err(error) = self.define().await {
            tracing::warn!("cannot define the storage classes of MinIO's variables yet, retrying: {error:#}");
            tasks.group().periodic("first-classes", Schedule::every(RETRY_INTERVAL), self, |classes, pass| {
                Box::pin(async move { classes.define().await.map(|()| pass.finish_job()) })
            });
        }
    }

    /// Defines the classes, except those that an operator or an earlier attempt has set.
    async fn define(&self) -> anyhow::Result<()> {
        let classes = self.store.classes();
        let request = DiskRequest { is_compressed: Some(self.is_compressed), ..DiskRequest::default() };
        let is_untouched =
            classes.follows_hardware() || self.cluster.topology().classes().standard_pool() == PoolId::FIRST;
        if self.is_compressed && is_untouched {
            classes.set(StorageClass::Standard, &ClassRequest::Disks(request.clone()), Consent::Absent).await?;
        }
        if self.reduced.is_some() && !classes.is_defined(StorageClass::ReducedRedundancy) {
            let request = ClassRequest::Disks(DiskRequest { profile: self.reduced, ..request });
            classes.set(StorageClass::ReducedRedundancy, &request, Consent::LowerTolerance).await?;
        }
        Ok(self.cluster.set_agreed(STATE, DONE.to_vec()).await?)
    }
}

/// Returns whether the store supports storage classes, and has neither classes nor buckets.
pub(crate) async fn is_new(cluster: &Cluster) -> anyhow::Result<bool> {
    let view = cluster.consensus().read().await?.view;
    let has_buckets = !query::list_buckets_and_deleted(view.as_ref(), "", 1)?.buckets.is_empty();
    Ok(level::CLASSES <= view.level() && !has_buckets && query::classes(view.as_ref())?.is_initial())
}

/// Returns the profile with `parity` for the disks of all machines that start together. Warns if they are too few.
fn reduced_profile(parity: u8, config: &Config) -> Option<Profile> {
    let discovery = config.cluster.node.as_ref().and_then(|node| node.discovery.as_ref());
    let nodes = discovery.map_or(1, |discovery| discovery.listed.len().max(1));
    let disks = config.cluster.disks.len() * nodes;
    let profile = profile_with_parity(parity, disks, nodes);
    if profile.is_none() {
        tracing::warn!(
            parity,
            disks,
            "MINIO_STORAGE_CLASS_RRS needs more disks than parity shards: REDUCED_REDUNDANCY is stored like STANDARD"
        );
    }
    profile.map(|widest| widest.narrowed_for(&vec![config.cluster.disks.len(); nodes]).unwrap_or(widest))
}
