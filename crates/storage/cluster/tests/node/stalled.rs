//! A further disk relieves a node that has stalled because its metadata has outgrown its disk.

use std::sync::Arc;
use std::time::Duration;

use cluster::{Cluster, ClusterConfig, Entry, NodeConfig};
use env::{Env, Files, SimFiles};
use placement::Profile;

use crate::machines::{MEMBER, reserve_address, wait_until};
use crate::world::{create_bucket, has_bucket, path};

/// A machine with three file systems.
struct Machine {
    files: SimFiles,
    address: String,
}

impl Machine {
    fn new(seed: u64) -> Self {
        let files = SimFiles::new(seed);
        (1..=3).for_each(|number| files.mount(&path(number)));
        path(1).ancestors().for_each(|directory| files.sync_directory(directory).unwrap());
        Self { files, address: reserve_address() }
    }

    /// Starts the node with the directories 1 to `disks`.
    async fn start(&self, disks: usize, entry: Entry) -> Cluster {
        let mut config = ClusterConfig::new((1..=disks).map(path).collect());
        config.node = Some(NodeConfig {
            address: self.address.clone(),
            rack: String::new(),
            role: cluster::Role::All,
            entry,
            discovery: None,
        });
        config.profile = Some(Profile::new(1, 1).unwrap());
        config.meta.log_segment_bytes = 256 << 10;
        config.extent_size_max = 1 << 20;
        config.probe_interval = Duration::from_millis(200);
        Cluster::open(&Env { files: Arc::new(self.files.clone()), ..Env::real() }, config).await.unwrap()
    }
}

/// Returns the voter of a cluster, and a second node whose only disk cannot take the log.
async fn outgrown(seed: u64) -> (Cluster, Cluster, Machine) {
    let (founder, machine) = (Machine::new(seed), Machine::new(seed + 1));
    let first = founder.start(1, Entry::Init).await;
    let token = first.create_join_token(Duration::from_secs(600)).await.unwrap();
    let second = machine.start(1, Entry::Join { seeds: vec![founder.address], token }).await;
    create_bucket(&second, "before").await.unwrap().unwrap();
    machine.files.set_capacity(&path(1), machine.files.used(&path(1)) + (100 << 10));
    for number in 0..20 {
        first.set_agreed(&format!("value-{number}"), vec![number; 50_000]).await.unwrap();
    }
    create_bucket(&first, "meanwhile").await.unwrap().unwrap();
    (first, second, machine)
}

async fn wait_for_stall(node: &Cluster) {
    wait_until("the stall", async || node.mirrors().reports()[&node.node()].is_stalled).await;
}

async fn assert_relieved(node: &Cluster) {
    assert!(has_bucket(node, "before").await && has_bucket(node, "meanwhile").await);
    assert!(node.topology().local_disks().any(|disk| disk.path() == path(2)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_added_disk_relieves_a_stalled_node_and_is_found_by_later_starts() {
    let (first, second, machine) = outgrown(1).await;
    wait_for_stall(&second).await;
    machine.files.set_capacity(&path(3), 500 << 10);
    let refused = first.add_disk(2, &path(3), None).await.unwrap_err().to_string();
    assert!(refused.contains("add a larger disk"), "{refused}");
    assert!(machine.files.list(&path(3)).unwrap().is_empty());

    first.add_disk(2, &path(2), None).await.unwrap();
    assert_relieved(&second).await;
    second.close().await.unwrap();
    let second = machine.start(1, MEMBER).await;
    assert_relieved(&second).await;
    second.close().await.unwrap();
    first.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_disk_that_has_the_mirror_joins_after_a_power_cut_before_the_roster_lists_it() {
    let (first, second, mut machine) = outgrown(3).await;
    wait_for_stall(&second).await;
    let is_witness = async || cluster::LocalMetadata::of(&second).disks().witnesses.len() == 2;
    let added = path(2);
    tokio::select! {
        _ = second.add_disk(2, &added, None) => {}
        () = wait_until("the new witness", is_witness) => {}
    }
    machine.files = machine.files.power_cut(3);
    drop(second.close().await);
    // The first of these starts records the disk as added, and the second depends on that.
    for _ in 0..2 {
        let second = machine.start(1, MEMBER).await;
        assert_relieved(&second).await;
        second.close().await.unwrap();
    }
    first.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_further_directory_at_the_start_relieves_a_stalled_node() {
    let (first, second, mut machine) = outgrown(5).await;
    machine.files = machine.files.kill();
    drop(second.close().await);
    let second = machine.start(2, MEMBER).await;
    assert_relieved(&second).await;
    second.close().await.unwrap();
    first.close().await.unwrap();
}
