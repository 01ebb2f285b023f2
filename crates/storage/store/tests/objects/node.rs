//! A node with its store on simulated disks.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cluster::{Cluster, ClusterConfig, LocalMetadata};
use disk::{Disk, InventoryEntry};
use env::{Env, Files, SimFiles};
use futures_util::{FutureExt, TryStreamExt};
use store::bucket::{Bucket, NewBucket};
use store::class::{ClassRequest, Consent, DiskRequest, StorageClass};
use store::{Freshness, GetRequest, Maintenance, Object, PutRequest, PutResult, Queues, Result, Store, StoreConfig};

const TIMEOUT: Duration = Duration::from_secs(120);

/// A running node. The tests run its background work step by step.
pub struct Node {
    pub store: Store,
    pub maintenance: Maintenance,
    pub cluster: Arc<Cluster>,
    pub queues: Queues,
    pub files: SimFiles,
    disk_count: usize,
}

impl Node {
    /// Starts a new single-node cluster with one bucket.
    pub async fn start(disk_count: usize, profile: &str) -> Self {
        let node = Self::open(SimFiles::new(1), disk_count, profile).await;
        node.store.buckets().create(NewBucket::new("bucket", "owner")).await.unwrap();
        node
    }

    /// Opens or creates the cluster on the disks of `files`.
    pub async fn open(files: SimFiles, disk_count: usize, profile: &str) -> Self {
        Self::open_with(files, disk_count, profile, Self::config()).await
    }

    /// Returns the settings for tests. Stripes are small, so that little data gives many stripes. No disk counts as
    /// slow even on a busy machine, so that each shard is on its slot's disk.
    pub fn config() -> StoreConfig {
        let shard_timeout = Duration::from_secs(20);
        // Disable the shard cache, so that reads reflect the disks.
        let cache_size_max = 0;
        // Only the tests of the quarantine wait for it.
        let quarantine = Duration::ZERO;
        StoreConfig { shard_unit: 64 << 10, cache_size_max, shard_timeout, quarantine, ..StoreConfig::default() }
    }

    /// Opens or creates the cluster like [`Node::open`], with the given store configuration.
    pub async fn open_with(files: SimFiles, disk_count: usize, profile: &str, store_config: StoreConfig) -> Self {
        Self::open_in(Env::real(), files, disk_count, profile, store_config).await
    }

    /// Opens or creates the cluster like [`Node::open_with`], with the clock and the tasks of `env`.
    pub async fn open_in(
        env: Env,
        files: SimFiles,
        disk_count: usize,
        profile: &str,
        store_config: StoreConfig,
    ) -> Self {
        Self::open_configured(env, files, Self::cluster_config(disk_count, profile), store_config).await
    }

    /// Returns the cluster settings for tests.
    pub fn cluster_config(disk_count: usize, profile: &str) -> ClusterConfig {
        ClusterConfig {
            profile: Some(profile.parse().unwrap()),
            extent_size_max: 16 << 20,
            probe_interval: Duration::from_millis(2),
            ..ClusterConfig::new((0..disk_count).map(disk_path).collect())
        }
    }

    /// Opens or creates the cluster like [`Node::open_in`], with the given cluster settings.
    pub async fn open_configured(env: Env, files: SimFiles, config: ClusterConfig, store_config: StoreConfig) -> Self {
        crate::injected_bugs::inject_requested_bug();
        let (env, disk_count) = (Env { files: Arc::new(files.clone()), ..env }, config.disks.len());
        for disk in &config.disks {
            files.create_directories(disk).unwrap();
            disk.ancestors().skip(1).for_each(|above| files.sync_directory(above).unwrap());
        }
        let cluster = Arc::new(Cluster::open(&env, config).await.unwrap());
        let (store, maintenance, queues) = Store::open(env, cluster.clone(), store_config).await.unwrap();
        Self { store, maintenance, cluster, queues, files, disk_count }
    }

    /// Detaches exactly the disks `lost`, reattaches all others, and waits until the node has noticed.
    pub async fn lose(&self, lost: &[usize]) {
        let detached = (0..self.disk_count).filter(|disk| !self.files.exists(&disk_path(*disk)).unwrap());
        let (staying, returning): (Vec<usize>, Vec<usize>) = detached.partition(|disk| lost.contains(disk));
        returning.iter().for_each(|disk| self.files.reattach(&disk_path(*disk)));
        // A loss is counted against the current epoch, so earlier changes must be recorded first.
        if staying.len() < lost.len() {
            self.wait_until_absent(&staying).await;
            self.within_timeout("the epoch has all working disks and mirrors", self.epoch_settled()).await;
        }
        lost.iter().filter(|disk| !staying.contains(disk)).for_each(|disk| self.files.vanish(&disk_path(*disk)));
        self.wait_until_absent(lost).await;
    }

    /// Returns a node with eight disks and one single-stripe 4+2 object, the disks that have its shards, and the
    /// others.
    pub async fn with_one_stripe(key: &str, body: &[u8]) -> (Self, Vec<Arc<Disk>>, Vec<Arc<Disk>>) {
        let node = Self::start(8, "4+2").await;
        node.put(key, body.to_vec()).await.unwrap();
        let topology = node.cluster.topology();
        let (with, without): (Vec<_>, Vec<_>) =
            topology.local_disks().cloned().partition(|disk| !held_by(disk).is_empty());
        assert_eq!(with.len(), 6);
        (node, with, without)
    }

    /// Replaces each of these disks with an empty directory, and waits until the node has added them.
    pub async fn replace(&self, replaced: &[usize]) {
        self.lose(replaced).await;
        for disk in replaced {
            self.files.create_directories(&disk_path(*disk)).unwrap();
        }
        self.wait_until_absent(&[]).await;
        // Wait for the placement table too: a new disk joins the cluster first, and the table afterwards.
        let mut topologies = self.cluster.subscribe();
        let planned = topologies.wait_for(|topology| {
            let mut slots = topology.standard_table().groups().flat_map(|(_, group)| &group.slots);
            slots.all(|slot| slot.write_target().is_some_and(|disk| topology.disk(disk).is_some()))
        });
        self.within_timeout("the new disks are in the table", planned).await.unwrap();
    }

    async fn wait_until_absent(&self, absent: &[usize]) {
        let expected: Vec<PathBuf> = absent.iter().copied().map(disk_path).collect();
        let mut topologies = self.cluster.subscribe();
        let settled = topologies.wait_for(|topology| {
            (0..self.disk_count).map(disk_path).all(|path| {
                let open = topology.disks().values().any(|member| member.path == path && member.disk().is_some());
                open != expected.contains(&path)
            })
        });
        self.within_timeout(&format!("exactly the disks {absent:?} are absent"), settled).await.unwrap();
    }

    async fn epoch_settled(&self) {
        let is_settled = || {
            let (listed, mirrors) = (LocalMetadata::of(&self.cluster).disks(), self.cluster.engine().mirrors());
            self.cluster.mirrors().is_complete()
                && listed.mirrors.len() == mirrors.iter().filter(|mirror| mirror.in_service).count()
                && listed.witnesses.len() == self.cluster.topology().local_disks().count()
        };
        while !is_settled() {
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    }

    /// Awaits `pending`. Panics with the state of the node if the `expected` condition does not come about.
    async fn within_timeout<T>(&self, expected: &str, pending: impl Future<Output = T>) -> T {
        tokio::time::timeout(TIMEOUT, pending).await.unwrap_or_else(|_| {
            let (status, disks) = (self.store.health_status().sentence(), LocalMetadata::of(&self.cluster).disks());
            panic!("timeout while waiting until {expected}: {status} {disks:?}")
        })
    }

    /// Waits until every disk takes new shards.
    pub async fn wait_until_writable(&self) {
        let mut topologies = self.cluster.subscribe();
        let writable =
            topologies.wait_for(|topology| topology.disks().values().all(|member| !member.state().is_full()));
        self.within_timeout("no disk is full", writable).await.unwrap();
    }

    /// Changes the erasure coding profile of `STANDARD`.
    pub async fn set_profile(&self, profile: &str) {
        set_profile(&self.store, profile).await;
    }

    /// Runs the rewriter until every write is in its home pool and all closed pools are dropped.
    pub async fn finish_rewriting(&self) {
        finish_rewriting(&[&self.maintenance]).await;
    }

    /// Number of shards on all disks.
    pub(crate) fn shard_count(&self) -> usize {
        shard_count(&self.cluster)
    }

    /// Processes the work that requests have queued for maintenance.
    pub async fn drain_queues(&mut self) {
        self.queues.drain(&self.maintenance).await.unwrap();
    }

    /// Shuts the node down cleanly.
    pub async fn stop(self) -> SimFiles {
        let Self { store, maintenance, cluster, files, .. } = self;
        drop((store, maintenance));
        cluster.close().await.unwrap();
        files
    }

    /// Simulates a power loss on the node. Its pending operations fail.
    pub async fn cut_power(self, seed: u64) -> SimFiles {
        let files = self.files.power_cut(seed);
        drop((self.store, self.maintenance));
        // The result is ignored: closing the cluster fails, because nothing can be written after the power loss.
        let _ = self.cluster.close().await;
        files
    }

    /// Simulates killing the node's process. Its pending operations fail.
    pub async fn kill(self) -> SimFiles {
        let files = self.files.kill();
        drop((self.store, self.maintenance));
        // The result is ignored: closing the cluster fails, because its files belong to a killed process.
        let _ = self.cluster.close().await;
        files
    }

    /// The bucket.
    pub async fn bucket(&self) -> Bucket {
        bucket(&self.store).await
    }

    pub async fn put(&self, key: &str, bytes: Vec<u8>) -> Result<PutResult> {
        self.store.put_object(&self.bucket().await, key, PutRequest::default(), Box::new(Bytes::from(bytes))).await
    }

    pub async fn get(&self, key: &str) -> Result<Vec<u8>> {
        Ok(self.get_with(key, GetRequest::default()).await?.1)
    }

    pub async fn get_with(&self, key: &str, request: GetRequest) -> Result<(Object, Vec<u8>)> {
        let reader = self.store.get_object(&self.bucket().await, key, request).await?;
        let size = reader.range.end - reader.range.start;
        let chunks: Vec<Bytes> = reader.body.try_collect().await?;
        let bytes = chunks.concat();
        assert_eq!(bytes.len() as u64, size, "the body has the size announced");
        Ok((reader.object, bytes))
    }
}

/// Changes the erasure coding profile of `STANDARD`, even if that lowers the fault tolerance.
pub async fn set_profile(store: &Store, profile: &str) {
    let request = DiskRequest { profile: Some(profile.parse().unwrap()), ..DiskRequest::default() };
    store.classes().set(StorageClass::Standard, &ClassRequest::Disks(request), Consent::LowerTolerance).await.unwrap();
}

/// Runs the rewriters of all nodes in turn until the first one reports that the work is finished.
pub async fn finish_rewriting(nodes: &[&Maintenance]) {
    let report = || nodes[0].rewriter().report(Freshness::LastPass);
    let finishing = async {
        loop {
            for node in nodes {
                node.rewriter().run_pass().await.unwrap();
            }
            if report().await.unwrap().is_finished {
                return;
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    let finished = tokio::time::timeout(Duration::from_secs(120), finishing).await;
    assert!(finished.is_ok(), "the rewriter does not finish: {:?}", report().await);
}

/// The bucket that the tests use.
pub async fn bucket(store: &Store) -> Bucket {
    store.buckets().find("bucket").await.unwrap()
}

/// Returns the shards on a disk. Its index is in memory, so the future is ready immediately.
pub(crate) fn held_by(disk: &Disk) -> Vec<InventoryEntry> {
    disk.inventory(None, usize::MAX).now_or_never().unwrap().unwrap()
}

/// Number of shards on all disks of a node.
pub(crate) fn shard_count(cluster: &Cluster) -> usize {
    let topology = cluster.topology();
    let disks = topology.local_disks();
    disks.map(|disk| held_by(disk).len()).sum()
}

/// Returns pseudorandom bytes for `seed`.
pub fn bytes(seed: u64, size: usize) -> Vec<u8> {
    use env::Entropy;
    let mut bytes = vec![0; size];
    env::SeededEntropy::new(seed).fill(&mut bytes);
    bytes
}

/// The storage directory of a disk.
pub fn disk_path(disk: usize) -> PathBuf {
    PathBuf::from(format!("/disks/{disk}"))
}
