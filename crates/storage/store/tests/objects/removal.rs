//! The removal of a disk loses no acknowledged object, whatever happens during its checks (decision 0039).

use std::sync::Arc;

use bytes::Bytes;
use cluster::{DiskCommand, SlotSeen, Topology};
use env::{DeferredWork, DeferringSpawn, Env, SimFiles};
use futures_util::stream;
use meta::Command;
use meta::command::ReportMissing;
use meta::record::WriteId;
use placement::{DiskId, Group, GroupId, Slot};
use store::bucket::NewBucket;
use store::{PutRequest, StreamBody};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

use crate::node::{Node, bytes, disk_path, held_by};

/// The number of stripes per upload. It is large enough that every disk gets some shards.
const STRIPES: usize = 24;
const STRIPE_SIZE: usize = 4 << 10;

/// An upload that has sent its body, and commits when `end` is dropped.
struct Upload {
    number: u64,
    end: mpsc::Sender<Bytes>,
    task: JoinHandle<bool>,
}

/// A disk removal that is paused at a scan of the manifests. The scan has taken its view of the metadata already.
struct Removal {
    scan: DeferredWork,
    scans: mpsc::Receiver<DeferredWork>,
}

/// A store without parity, and the disk that is being removed from it.
struct History {
    node: Node,
    disk: DiskId,
    begun: u64,
    uploads: Vec<Upload>,
    acknowledged: Vec<u64>,
    removal: Option<(Removal, JoinHandle<bool>)>,
    is_removed: bool,
}

fn disk_at(node: &Node, number: usize) -> DiskId {
    *node.cluster.topology().disks().iter().find(|(_, member)| member.path == disk_path(number)).unwrap().0
}

fn has_slot(topology: &Topology, wish: impl Fn(&Slot) -> bool) -> bool {
    topology.standard_table().groups().flat_map(|(_, group)| &group.slots).any(wish)
}

async fn wait_for(node: &Node, wish: impl Fn(&Topology) -> bool) {
    node.cluster.subscribe().wait_for(|topology| wish(topology)).await.unwrap();
}

/// Drains a disk, and moves its shards until it has no slot.
async fn drain(node: &Node, disk: DiskId) {
    node.cluster.command_disk(&disk.to_string(), DiskCommand::Drain).await.unwrap();
    while has_slot(&node.cluster.topology(), |slot| slot.read_sources().any(|source| source == disk)) {
        node.maintenance.rebuilder().run().await.unwrap();
        tokio::task::yield_now().await;
    }
}

impl History {
    async fn start() -> Self {
        let env = Env { spawn: Arc::new(DeferringSpawn), ..Env::real() };
        let config = store::StoreConfig { shard_unit: STRIPE_SIZE, inline_size_max: 1 << 10, ..Node::config() };
        let node = Node::open_in(env, SimFiles::new(1), 2, "1+0", config).await;
        node.store.buckets().create(NewBucket::new("bucket", "owner")).await.unwrap();
        let disk = disk_at(&node, 1);
        Self { node, disk, begun: 0, uploads: Vec::new(), acknowledged: Vec::new(), removal: None, is_removed: false }
    }

    async fn begin_upload(&mut self) {
        let (number, (end, mut chunks)) = (self.begun, mpsc::channel(1));
        self.begun += 1;
        let (store, bucket, before) = (self.node.store.clone(), self.node.bucket().await, self.node.shard_count());
        let body = StreamBody(stream::poll_fn(move |context| chunks.poll_recv(context).map(|chunk| chunk.map(Ok))));
        let task = tokio::spawn(async move {
            store.put_object(&bucket, &number.to_string(), PutRequest::default(), Box::new(body)).await.is_ok()
        });
        end.send(Bytes::from(bytes(number, STRIPES * STRIPE_SIZE))).await.unwrap();
        // Do not wait for the shards of the last stripes, which may not be written until the body ends.
        while self.node.shard_count() < before + STRIPES - 4 {
            tokio::task::yield_now().await;
        }
        self.uploads.push(Upload { number, end, task });
    }

    async fn end_upload(&mut self) {
        let Some(Upload { number, end, task }) = self.uploads.pop() else { return };
        drop(end);
        let is_acknowledged = task.await.unwrap();
        assert!(is_acknowledged || self.is_removed, "upload {number} has failed although all disks are there");
        self.acknowledged.extend(is_acknowledged.then_some(number));
    }

    async fn undrain(&self) {
        self.node.cluster.command_disk(&self.disk.to_string(), DiskCommand::Undrain).await.unwrap();
        while !has_slot(&self.node.cluster.topology(), |slot| *slot == Slot::Stable(self.disk)) {
            self.node.maintenance.rebuilder().run().await.unwrap();
            tokio::task::yield_now().await;
        }
    }

    /// Starts the disk's removal, or lets it continue until its next scan of the manifests or its end.
    async fn step_removal(&mut self) {
        let (mut scans, task) = match self.removal.take() {
            Some((Removal { scan, scans }, task)) => {
                scan();
                (scans, task)
            }
            None => {
                let ((sender, scans), cluster) = (mpsc::channel(1), self.node.cluster.clone());
                let name = self.disk.to_string();
                let remove = async move { cluster.command_disk(&name, DiskCommand::Remove).await.is_ok() };
                (scans, tokio::spawn(DeferringSpawn::defer(sender, remove)))
            }
        };
        match scans.recv().await {
            Some(scan) => self.removal = Some((Removal { scan, scans }, task)),
            None => self.is_removed = task.await.unwrap(),
        }
    }

    /// Finishes all pending operations, and reads every acknowledged object. Returns whether the disk was removed.
    async fn check(mut self, what: &str) -> bool {
        while self.removal.is_some() {
            self.step_removal().await;
        }
        while !self.uploads.is_empty() {
            self.end_upload().await;
        }
        if self.is_removed {
            wait_for(&self.node, |topology| topology.disk(self.disk).is_none()).await;
        }
        for &number in &self.acknowledged {
            let read = self.node.get(&number.to_string()).await;
            assert!(read.is_ok_and(|read| read == bytes(number, STRIPES * STRIPE_SIZE)), "{what}: {number} is lost");
        }
        self.node.stop().await;
        self.is_removed
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_removed_disk_keeps_its_shards_while_one_is_missing_from_a_stable_slot() {
    let node = Node::start(2, "1+0").await;
    node.put("key", bytes(1, 200 << 10)).await.unwrap();
    let disk = disk_at(&node, 1);
    drain(&node, disk).await;
    // This is all that the metadata keeps of a handoff shard whose disk was absent.
    let shard = held_by(node.cluster.topology().disks()[&disk_at(&node, 0)].local().unwrap())[0].identity;
    let report = ReportMissing { write_id: WriteId(shard.write_id), stripes: [(0, [0].into())].into() };
    node.cluster.consensus().propose(Command::ReportMissing(report)).await.unwrap().unwrap();
    while node.cluster.remove_disk(&disk.to_string()).await.is_err() {
        tokio::task::yield_now().await;
    }
    let outcome = node.cluster.await_erasure(&disk.to_string()).await;
    assert!(outcome.as_ref().is_err_and(|reason| reason.contains("shards are kept")), "{outcome:?}");
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_upload_that_commits_during_a_scan_survives_the_removal() {
    for scans in 1..=2 {
        let mut history = History::start().await;
        history.begin_upload().await;
        drain(&history.node, history.disk).await;
        for _ in 0..scans {
            history.step_removal().await;
        }
        history.end_upload().await;
        assert!(history.check(&format!("during scan {scans}")).await, "nothing is left on the disk");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_undrain_and_a_drain_during_a_scan_lose_nothing() {
    for scans in 1..=2 {
        let mut history = History::start().await;
        drain(&history.node, history.disk).await;
        for _ in 0..scans {
            history.step_removal().await;
        }
        history.undrain().await;
        history.begin_upload().await;
        history.node.cluster.command_disk(&history.disk.to_string(), DiskCommand::Drain).await.unwrap();
        wait_for(&history.node, |topology| !has_slot(topology, |slot| slot.write_target() == Some(history.disk))).await;
        // Complete all slot moves but one. The draining disk keeps that slot, so the upload's commit may still
        // reference it for the shards of its former slots.
        let topology = history.node.cluster.topology();
        let seen = |(group, row): (GroupId, &Group)| SlotSeen { group, index: 0, slot: row.slots[0], epoch: row.epoch };
        let moving = topology.standard_table().groups().map(seen).filter(|seen| !seen.slot.is_stable());
        history.node.cluster.settle(&moving.skip(1).collect::<Vec<_>>()).await.unwrap();
        history.end_upload().await;
        drain(&history.node, history.disk).await;
        history.check(&format!("during scan {scans}")).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn random_histories_of_uploads_drains_and_removals_lose_nothing() {
    let mut removed = 0;
    for seed in 0..8 {
        let mut history = History::start().await;
        for rng in bytes(seed, 16) {
            match rng % 8 {
                _ if history.is_removed => break,
                0 | 1 => history.begin_upload().await,
                2 => history.end_upload().await,
                3 | 4 => drain(&history.node, history.disk).await,
                5 => history.undrain().await,
                _ => history.step_removal().await,
            }
        }
        removed += usize::from(history.check(&format!("seed {seed}")).await);
    }
    assert!(0 < removed, "no history has removed the disk");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_empty_disk_takes_no_shard_in_place_of_another() {
    let node = Node::start(7, "4+2").await;
    let disk = disk_at(&node, 6);
    drain(&node, disk).await;
    node.lose(&[0]).await;
    node.put("key", bytes(1, 100_000)).await.unwrap();
    assert!(held_by(node.cluster.topology().disk(disk).unwrap().local().unwrap()).is_empty());
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn of_two_concurrent_drains_that_leave_too_few_disks_one_is_refused() {
    let node = Node::start(3, "1+1").await;
    let [first, second] = [0, 1].map(|number| disk_at(&node, number).to_string());
    let (first, second) = tokio::join!(
        node.cluster.command_disk(&first, DiskCommand::Drain),
        node.cluster.command_disk(&second, DiskCommand::Drain)
    );
    assert!(first.is_ok() != second.is_ok(), "{first:?} {second:?}");
    node.stop().await;
}
