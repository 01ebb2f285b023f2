//! Several nodes in one process, connected over loopback. The tests run their background work step by step.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cluster::{Cluster, ClusterConfig, Entry, NodeConfig, Role, Topology};
use disk::Disk;
use env::{Env, Files, SimFiles};
use erasure::ShardIdentity;
use futures_util::TryStreamExt;
use meta::level::{self, FeatureLevel};
use placement::{DiskId, Slot};
use store::bucket::NewBucket;
use store::{GetRequest, Maintenance, PutRequest, Queues, Store, StoreConfig};

use crate::node::held_by;

/// Timeout for every wait. A test that exceeds it is stuck.
const TIMEOUT: Duration = Duration::from_secs(60);

/// One node.
pub struct Member {
    pub address: String,
    pub files: SimFiles,
    pub cluster: Arc<Cluster>,
    pub store: Store,
    pub maintenance: Maintenance,
    pub queues: Queues,
}

/// The settings that all nodes of a cluster start with.
#[derive(Clone)]
pub struct Settings {
    pub profile: &'static str,
    pub store: StoreConfig,
    /// The time after which unreachable disks are declared lost.
    pub absence_max: Duration,
    /// The number of consecutive nodes in one rack. `None` configures no racks.
    pub nodes_per_rack: Option<usize>,
    /// The highest feature level that the nodes support.
    pub highest_level: FeatureLevel,
}

impl Settings {
    /// Returns the settings of a cluster that quickly declares absent disks lost.
    pub fn new(profile: &'static str, store: StoreConfig) -> Self {
        Self {
            profile,
            store,
            absence_max: Duration::from_secs(1),
            nodes_per_rack: None,
            highest_level: level::HIGHEST,
        }
    }
}

/// The disk and the size in bytes of each shard.
pub type Inventory = BTreeMap<ShardIdentity, (DiskId, u64)>;

/// A cluster that nodes join and leave.
pub struct World {
    pub members: Vec<Member>,
    settings: Settings,
    joined: usize,
}

impl Member {
    async fn open(number: usize, disk_count: usize, settings: &Settings, (role, entry): (Role, Entry)) -> Self {
        let files = SimFiles::new(number as u64);
        let env = Env { files: Arc::new(files.clone()), ..Env::real() };
        let disks: Vec<PathBuf> = (0..disk_count).map(|disk| disk_path(number, disk)).collect();
        disks.iter().for_each(|disk| files.mount(disk));
        let address = free_address(&env).await;
        let rack = settings.nodes_per_rack.map_or_else(String::new, |nodes| format!("rack {}", number.div_ceil(nodes)));
        let mut config = ClusterConfig {
            node: Some(NodeConfig { address: address.clone(), rack, role, entry, discovery: None }),
            profile: Some(settings.profile.parse().unwrap()),
            extent_size_max: 4 << 20,
            probe_interval: Duration::from_millis(50),
            absence_max: settings.absence_max,
            ..ClusterConfig::new(disks)
        };
        config.meta.highest_level = settings.highest_level;
        let cluster = Arc::new(Cluster::open(&env, config).await.unwrap());
        let (store, maintenance, queues) = Store::open(env, cluster.clone(), settings.store.clone()).await.unwrap();
        Self { address, files, cluster, store, maintenance, queues }
    }

    pub async fn put(&self, key: &str, body: Vec<u8>) -> store::Result<()> {
        put(&self.store, key, body).await
    }

    pub async fn get(&self, key: &str) -> store::Result<Vec<u8>> {
        get(&self.store, key).await
    }

    pub fn shard_count(&self) -> usize {
        self.disks().iter().map(|disk| held_by(disk).len()).sum()
    }

    /// The disks of this node that are in service.
    pub fn disks(&self) -> Vec<Arc<Disk>> {
        self.cluster.topology().local_disks().cloned().collect()
    }

    /// Kills the node. Its pending operations fail.
    pub async fn kill(self) {
        let _files = self.files.kill();
        drop((self.store, self.maintenance));
        // The result is ignored: closing the cluster fails, because its files belong to a killed process.
        let _closed = self.cluster.close().await;
    }
}

impl World {
    /// Starts a cluster of `nodes` nodes with one bucket, and waits until all placement slots are filled.
    pub async fn start(settings: Settings, nodes: usize, disks_per_node: usize) -> Self {
        let first = Member::open(1, disks_per_node, &settings, (Role::All, Entry::Init)).await;
        let mut world = Self { members: vec![first], settings, joined: 1 };
        for _ in 1..nodes {
            world.join(disks_per_node).await;
        }
        world.settle().await;
        world.members[0].store.buckets().create(NewBucket::new("bucket", "owner")).await.unwrap();
        world
    }

    /// Adds a node with `disks` disks.
    pub async fn join(&mut self, disks: usize) {
        self.join_as(Role::All, disks).await;
    }

    /// Adds a node with `role` and `disks` disks.
    pub async fn join_as(&mut self, role: Role, disks: usize) {
        let first = &self.members[0];
        let token = first.cluster.create_join_token(Duration::from_secs(3600)).await.unwrap();
        let entry = Entry::Join { seeds: vec![first.address.clone()], token };
        self.joined += 1;
        self.members.push(Member::open(self.joined, disks, &self.settings, (role, entry)).await);
    }

    /// Detaches exactly the disks `lost`, given as node and disk positions, and reattaches all others. Waits until
    /// every node has noticed.
    pub async fn lose(&self, lost: &BTreeSet<(usize, usize)>, disks_per_node: usize) {
        let mut absent = BTreeSet::new();
        for (node, member) in self.members.iter().enumerate() {
            for disk in 0..disks_per_node {
                let path = disk_path(node + 1, disk);
                if lost.contains(&(node, disk)) {
                    member.files.vanish(&path);
                    absent.insert(path);
                } else if !member.files.exists(&path).unwrap() {
                    member.files.reattach(&path);
                }
            }
        }
        for member in &self.members {
            let mut topologies = member.cluster.subscribe();
            let known = topologies.wait_for(|topology| {
                topology.disks().values().all(|disk| disk.is_responsive() != absent.contains(&disk.path))
            });
            let known = tokio::time::timeout(TIMEOUT, known).await.map(|known| drop(known.unwrap()));
            assert!(known.is_ok(), "without {absent:?}: {}", member.store.health_status().sentence());
        }
    }

    /// Rebuilds on every node until the placement uses exactly the disks of all nodes, and every slot is filled.
    pub async fn settle(&self) {
        self.settle_on(&self.disk_ids()).await;
    }

    /// Like [`World::settle`], but waits until the placement uses exactly `disks`.
    pub async fn settle_on(&self, disks: &BTreeSet<DiskId>) {
        let is_settled = |member: &Member| {
            let topology = member.cluster.topology();
            open_slots(&topology) == 0 && holders(&topology) == *disks
        };
        let settling = async {
            while !self.members.iter().all(is_settled) {
                let mut news = self.members[0].cluster.subscribe();
                for member in &self.members {
                    member.maintenance.rebuilder().run().await.unwrap();
                }
                // Wait briefly for a new placement table. The leader plans the next moves when all nodes know the
                // current table.
                let _nothing_new = tokio::time::timeout(Duration::from_millis(50), news.changed()).await;
            }
        };
        let settled = tokio::time::timeout(TIMEOUT, settling).await;
        assert!(settled.is_ok(), "{} slots stay open", open_slots(&self.members[0].cluster.topology()));
    }

    /// Runs a shard audit and repairs all missing shards.
    pub async fn repair(&mut self) {
        for member in &mut self.members {
            member.maintenance.shard_auditor().run().await.unwrap();
            member.queues.drain(&member.maintenance).await.unwrap();
            member.maintenance.repairer().run().await.unwrap();
        }
    }

    /// Runs garbage collection on every node.
    pub async fn collect_garbage(&self) {
        for member in &self.members {
            member.maintenance.garbage_collector().run().await.unwrap();
        }
    }

    /// Deletes all orphans and strays, including those of the latest writes.
    pub async fn delete_orphans(&self) {
        for _ in 0..3 {
            self.members[0].maintenance.intent_epochs().advance().await.unwrap();
            self.collect_garbage().await;
        }
    }

    pub async fn assert_whole(&self, what: &str) {
        for member in &self.members {
            let audit = member.maintenance.shard_auditor().run().await.unwrap();
            assert!(audit.lost == 0 && audit.unknown == 0, "{what}: {audit:?}");
            let report = member.maintenance.fsck().await.unwrap();
            assert!(report.is_clean() && report.degraded_stripes == 0, "{what}: {report:?}");
        }
    }

    /// All shards on all disks.
    pub fn inventory(&self) -> Inventory {
        let mut inventory = Inventory::new();
        for disk in self.disks() {
            let id = DiskId(disk.identity().disk_id);
            let shards = held_by(&disk);
            inventory.extend(shards.iter().map(|shard| (shard.identity, (id, u64::from(shard.entry.size)))));
        }
        inventory
    }

    /// Payload bytes that were ever written to the disks.
    pub fn appended_bytes(&self) -> u64 {
        self.disks().iter().map(|disk| disk.stats().appended_bytes).sum()
    }

    pub fn disks(&self) -> Vec<Arc<Disk>> {
        self.members.iter().flat_map(Member::disks).collect()
    }

    /// The disks of all nodes that are in service.
    pub fn disk_ids(&self) -> BTreeSet<DiskId> {
        self.disks().iter().map(|disk| DiskId(disk.identity().disk_id)).collect()
    }

    pub async fn close(self) {
        for member in self.members {
            drop((member.store, member.maintenance));
            member.cluster.close().await.unwrap();
        }
    }
}

pub async fn put(store: &Store, key: &str, body: Vec<u8>) -> store::Result<()> {
    let bucket = store.buckets().find("bucket").await?;
    let put = store.put_object(&bucket, key, PutRequest::default(), Box::new(Bytes::from(body)));
    put.await.map(drop)
}

pub async fn get(store: &Store, key: &str) -> store::Result<Vec<u8>> {
    let reader = store.get_object(&store.buckets().find("bucket").await?, key, GetRequest::default()).await?;
    Ok(reader.body.try_collect::<Vec<Bytes>>().await?.concat())
}

/// The storage directory of a disk.
fn disk_path(node: usize, disk: usize) -> PathBuf {
    PathBuf::from(format!("/node-{node}/disk-{disk}"))
}

fn open_slots(topology: &Topology) -> usize {
    slots(topology).filter(|slot| !slot.is_stable()).count()
}

fn holders(topology: &Topology) -> BTreeSet<DiskId> {
    slots(topology).filter_map(|slot| slot.write_target()).collect()
}

fn slots(topology: &Topology) -> impl Iterator<Item = &Slot> {
    topology.standard_table().groups().flat_map(|(_, group)| &group.slots)
}

async fn free_address(env: &Env) -> String {
    let listener = env.net.listen("127.0.0.1:0".to_owned()).await.unwrap();
    listener.local_address().unwrap().to_string()
}
