//! Absence deletes nothing before the end of the quarantine, on disks (I32) and at tiers (I33).

use std::sync::Arc;

use bytes::Bytes;
use disk::Shard;
use env::SimFiles;
use erasure::{BlockHash, FramedShard, ShardIdentity};
use store::bucket::NewBucket;
use store::class::ClassRequest;
use store::tier::SweepMode;
use store::{Freshness, StoreConfig};

use crate::doubts::{confirm_all, raise};
use crate::node::{Node, bytes, disk_path, held_by};
use crate::tiers::{CLASS, MIB, Tiered, request};

const EPOCHS: u32 = 7;

fn config() -> StoreConfig {
    StoreConfig { quarantine: Node::config().epoch_period * EPOCHS, ..Node::config() }
}

async fn advance(node: &Node, epochs: u32) {
    for _ in 0..epochs {
        node.maintenance.intent_epochs().advance().await.unwrap();
    }
}

async fn collect(node: &Node) -> u64 {
    node.maintenance.garbage_collector().run().await.unwrap().orphaned_shards
}

/// Stores the shards of writes that the metadata does not know, until a disk has `count` of them or is full.
async fn store_orphans(node: &Node, counts: &[u128]) {
    for (path, count) in (0..).map(disk_path).zip(counts) {
        let disk = node.cluster.topology().local_disks().find(|disk| disk.path() == path).unwrap().clone();
        for write_id in 1..=*count {
            let identity = ShardIdentity { write_id, stripe: 0, index: 0 };
            let framed = FramedShard::new(BlockHash::Xxh3, identity, Bytes::from(vec![1; MIB]));
            if disk.append(Shard { framed, group: 0, epoch: 0, intent_epoch: 0 }).await.is_err() {
                break;
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_orphan_waits_and_a_deleted_object_does_not() {
    let node = Node::open_with(SimFiles::new(1), 1, "1+0", config()).await;
    node.store.buckets().create(NewBucket::new("bucket", "owner")).await.unwrap();
    store_orphans(&node, &[2]).await;
    node.put("key", bytes(1, 50_000)).await.unwrap();
    node.put("key", Vec::new()).await.unwrap();
    let spared = async || node.cluster.disk_usages().await.into_values().map(|usage| usage.spared).sum::<u64>();

    advance(&node, EPOCHS + 1).await;
    assert_eq!((collect(&node).await, node.shard_count(), spared().await), (0, 2, 2 * MIB as u64));
    advance(&node, 1).await;
    assert_eq!((collect(&node).await, node.shard_count(), spared().await), (2, 0, 0));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_a_full_disk_gives_up_its_oldest_orphans_and_not_during_a_doubt() {
    let files = SimFiles::new(1);
    for disk in 0..2 {
        files.mount(&disk_path(disk));
        files.set_capacity(&disk_path(disk), 160 << 20);
    }
    let node = Node::open_with(files, 2, "1+1", config()).await;
    node.store.buckets().create(NewBucket::new("bucket", "owner")).await.unwrap();
    store_orphans(&node, &[160, 10]).await;
    let held = |disk| {
        let topology = node.cluster.topology();
        let shards = held_by(topology.local_disks().find(|it| it.path() == disk_path(disk)).unwrap());
        Vec::from_iter(shards.iter().map(|shard| shard.identity.write_id))
    };
    let before = held(0);
    advance(&node, 2).await;
    raise(&node, 1, true).await;
    assert_eq!(collect(&node).await, 0);

    confirm_all(&node).await;
    collect(&node).await;
    let after = held(0);
    assert!(before.ends_with(&after) && before.len() / 2 < after.len() && after.len() < before.len(), "{after:?}");
    assert_eq!(held(1).len(), 10);
    // A compaction that is in progress can make the disk miss some of its garbage.
    assert!(collect(&node).await < (before.len() - after.len()) as u64, "deleted shards count as free space");
    let after = held(0);
    let upload = async {
        while node.put("key", bytes(1, 2 * MIB)).await.is_err() || held(0).len() == after.len() {
            tokio::time::sleep(std::time::Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(std::time::Duration::from_secs(60), upload).await.expect("the disk accepts shards again");
}

impl Tiered {
    /// Returns the numbers of data objects and of markers at the tier.
    fn counts(&self) -> (usize, usize) {
        let markers = self.tier.objects().keys().filter(|key| key.contains("/-owner/")).count();
        (self.tier.objects().len() - markers, markers)
    }

    /// Starts a store on `files` that uses `tier`.
    async fn start_on(tier: &store::tier::MemoryTier, files: SimFiles) -> Self {
        let tiered = Self { node: Node::open_with(files, 1, "1+0", config()).await, tier: tier.clone() };
        crate::encryption::unlock(&tiered.node);
        tiered.node.store.tiers().set_connector(Arc::new(tier.clone()));
        tiered.settle().await;
        tiered
    }

    async fn restart(self) -> Self {
        Self::start_on(&self.tier, self.node.stop().await).await
    }

    async fn run_for(&self, epochs: u32) {
        advance(&self.node, epochs).await;
        self.settle().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_removed_tier_finishes_at_once_and_is_emptied_after_the_quarantine() {
    let tiered = Tiered::start_with(config()).await;
    tiered.fill(&["a", "b"]).await;
    tiered.set(CLASS, ClassRequest::Remove).await.unwrap();
    tiered.node.finish_rewriting().await;
    let report = tiered.node.maintenance.rewriter().report(Freshness::LastPass).await.unwrap();
    assert!(report.tier_notes.concat().contains("keep the bucket"), "{report:?}");

    let tiered = tiered.restart().await;
    tiered.run_for(EPOCHS).await;
    assert_eq!(tiered.node.store.tiers().sweep(&request(), SweepMode::Delete).await.unwrap().objects, 0);
    assert_eq!(tiered.counts(), (2, 1));
    tiered.run_for(1).await;
    assert_eq!(tiered.counts(), (0, 0));
    assert_eq!(tiered.node.cluster.topology().classes().pools.len(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_clone_deletes_nothing_until_the_original_has_been_silent_for_a_quarantine() {
    let original = Tiered::start_with(config()).await;
    original.fill(&["key"]).await;
    let (tier, files) = (original.tier, original.node.stop().await);
    let mut clone = Tiered::start_on(&tier, files.image(2)).await;
    // The simulated image has other inodes, which a clone of a block device does not.
    clone.node.store.tiers().claim().await.unwrap();
    let mut original = Tiered::start_on(&tier, files).await;
    clone.node.put("key", Vec::new()).await.unwrap();
    clone.settle().await;
    clone = clone.restart().await;
    for _ in 0..3 {
        original = original.restart().await;
        clone.run_for(EPOCHS + 1).await;
        assert!(original.node.get("key").await.is_ok());
    }
    for store in [&original, &clone] {
        assert!(store.node.maintenance.deletion_warnings().await.unwrap()[0].contains("a clone"));
    }
    assert!(clone.node.store.tiers().sweep(&request(), SweepMode::Delete).await.is_err());

    original.node.stop().await;
    clone.run_for(EPOCHS + 1).await;
    assert_eq!(clone.counts(), (0, 2));
    assert_eq!(clone.node.maintenance.deletion_warnings().await.unwrap(), Vec::<String>::new());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_clone_that_removes_the_tier_leaves_it_to_the_original() {
    let original = Tiered::start_with(config()).await;
    original.fill(&["key"]).await;
    let (tier, files) = (original.tier, original.node.stop().await);
    let clone = Tiered::start_on(&tier, files.image(2)).await;
    clone.node.store.tiers().claim().await.unwrap();
    clone.set(CLASS, ClassRequest::Remove).await.unwrap();
    clone.node.finish_rewriting().await;
    let clone = clone.restart().await;
    let original = Tiered::start_on(&tier, files).await;
    clone.run_for(EPOCHS + 1).await;
    assert_eq!((clone.node.cluster.topology().classes().pools.len(), clone.counts()), (1, (1, 1)));
    assert!(original.node.get("key").await.is_ok());
}
