//! Doubts about the metadata: their causes, and the deletions that wait for their confirmation.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use cluster::{Doubt, DoubtId, Doubts};
use disk::Shard;
use env::{Clock, Env, RealClock, SimFiles, UnixMillis};
use erasure::{BlockHash, FramedShard, ShardIdentity};
use futures_util::future::BoxFuture;
use meta::lifecycle::Expiration;
use store::bucket::NewBucket;
use store::lifecycle::{Lifecycle, LifecycleRule, rules};
use store::{Error, Freshness};

use crate::node::{Node, bytes};

const HOUR: u64 = 3_600_000;

/// Stores a shard of an unknown write on every disk, as lost metadata leaves it. The write began `age` ms ago.
async fn store_unknown_shards(node: &Node, age: u64, intent_epoch: u64) {
    let write_id = u128::from(Env::real().clock.now().0 - age) << 80;
    for (disk, index) in node.cluster.topology().local_disks().zip(0..) {
        let identity = ShardIdentity { write_id, stripe: 0, index };
        let framed = FramedShard::new(BlockHash::Xxh3, identity, Bytes::from(bytes(1, 1000)));
        disk.append(Shard { framed, group: 0, epoch: 0, intent_epoch }).await.unwrap();
    }
}

async fn open_doubts(node: &Node) -> BTreeSet<DoubtId> {
    Doubts::current(&node.cluster).await.unwrap().open.into_keys().collect()
}

pub async fn raise(node: &Node, id: u64, holds_collection: bool) {
    let doubt = Doubt { reason: format!("reason {id}"), holds_collection };
    Doubts::raise(&node.cluster, DoubtId(id), doubt).await.unwrap();
}

pub async fn confirm_all(node: &Node) {
    Doubts::confirm(&node.cluster, &open_doubts(node).await).await.unwrap();
}

async fn collect_for_epochs(node: &Node, count: usize) {
    for _ in 0..count {
        node.maintenance.garbage_collector().run().await.unwrap();
        node.maintenance.intent_epochs().advance().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn future_shards_are_kept_until_the_confirmation_although_the_epoch_catches_up() {
    let node = Node::start(3, "1+2").await;
    node.put("key", bytes(1, 100_000)).await.unwrap();
    collect_for_epochs(&node, 1).await;
    assert_eq!(open_doubts(&node).await, BTreeSet::new());
    let referenced = node.shard_count();
    store_unknown_shards(&node, 0, 3).await;

    collect_for_epochs(&node, 8).await;
    assert_eq!((open_doubts(&node).await.len(), node.shard_count()), (1, referenced + 3));
    let [warning] = &node.maintenance.deletion_warnings().await.unwrap()[..] else { panic!("not one warning") };
    assert!(warning.contains("/disks/") && warning.contains("`stonecrop admin metadata confirm`"), "{warning}");

    confirm_all(&node).await;
    collect_for_epochs(&node, 1).await;
    assert_eq!(node.shard_count(), referenced);
    assert_eq!(node.maintenance.deletion_warnings().await.unwrap(), Vec::<String>::new());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn confirmed_shards_raise_no_doubt_again_but_later_ones_do() {
    let node = Node::start(3, "1+2").await;
    store_unknown_shards(&node, 2 * HOUR, 50).await;
    store_unknown_shards(&node, HOUR, 40).await;
    collect_for_epochs(&node, 1).await;
    confirm_all(&node).await;

    let node = Node::open(node.stop().await, 3, "1+2").await;
    collect_for_epochs(&node, 2).await;
    assert_eq!(open_doubts(&node).await, BTreeSet::new());

    store_unknown_shards(&node, 0, 30).await;
    collect_for_epochs(&node, 1).await;
    assert_eq!(open_doubts(&node).await.len(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_newest_shards_of_an_opened_disk_are_examined_before_any_deletion() {
    let node = Node::start(3, "1+2").await;
    store_unknown_shards(&node, 9000 * HOUR, 0).await;
    store_unknown_shards(&node, 100 * HOUR, 5).await;
    let node = Node::open(node.stop().await, 3, "1+2").await;
    // Neither the rewriter nor a search of recent writes meets these shards.
    node.set_profile("2+1").await;
    node.maintenance.rewriter().run_pass().await.unwrap();
    assert_eq!(open_doubts(&node).await.len(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_doubt_keeps_deleted_objects_and_stops_the_rewriter() {
    let node = Node::start(3, "1+2").await;
    for key in ["kept", "replaced"] {
        node.put(key, bytes(1, 50_000)).await.unwrap();
    }
    raise(&node, 1, true).await;
    raise(&node, 2, false).await;
    node.put("replaced", Vec::new()).await.unwrap();
    node.set_profile("1+1").await;
    for _ in 0..3 {
        node.maintenance.rewriter().run_pass().await.unwrap();
        collect_for_epochs(&node, 1).await;
    }
    assert_eq!(node.shard_count(), 6);
    let obstacle = node.maintenance.rewriter().report(Freshness::Now).await.unwrap().obstacle.unwrap();
    assert!(obstacle.contains("`stonecrop admin metadata confirm`"), "{obstacle}");

    let confirmed = Doubts::confirm(&node.cluster, &[DoubtId(1), DoubtId(3)].into()).await.unwrap();
    assert_eq!(Vec::from_iter(confirmed.into_keys()), [DoubtId(1)]);
    raise(&node, 1, true).await;
    raise(&node, 3, false).await;
    assert_eq!(open_doubts(&node).await, [DoubtId(2), DoubtId(3)].into());
    collect_for_epochs(&node, 1).await;
    node.finish_rewriting().await;
    assert_eq!((node.shard_count(), node.maintenance.deletion_warnings().await.unwrap().len()), (2, 2));
}

/// A clock that is 100 days behind until a time service corrects it.
#[derive(Default)]
struct LateClock {
    real: RealClock,
    is_synchronized: AtomicBool,
}

impl Clock for LateClock {
    fn now(&self) -> UnixMillis {
        self.kernel_time().unwrap_or_else(|| UnixMillis(self.real.now().0 - 100 * 24 * HOUR))
    }

    fn monotonic(&self) -> Duration {
        self.real.monotonic()
    }

    fn sleep(&self, span: Duration) -> BoxFuture<'static, ()> {
        self.real.sleep(span)
    }

    fn kernel_time(&self) -> Option<UnixMillis> {
        self.is_synchronized.load(Ordering::SeqCst).then(|| self.real.now())
    }
}

/// Starts a node with a bucket while its clock is behind.
async fn start_late() -> (Node, Arc<LateClock>) {
    let clock = Arc::new(LateClock::default());
    let env = Env { clock: clock.clone(), ..Env::real() };
    let node = Node::open_in(env, SimFiles::new(1), 3, "2+1", Node::config()).await;
    node.store.buckets().create(NewBucket::new("bucket", "owner")).await.unwrap();
    (node, clock)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_object_that_a_slow_clock_has_dated_expires_only_after_a_confirmation() {
    let (node, clock) = start_late().await;
    node.put("key", bytes(1, 100)).await.unwrap();
    clock.is_synchronized.store(true, Ordering::SeqCst);
    node.maintenance.expirer().run().await.unwrap();
    let [warning] = &node.maintenance.deletion_warnings().await.unwrap()[..] else { panic!("not one warning") };
    assert!(warning.contains(" h behind") && warning.contains("lifecycle rules wait"), "{warning}");

    node.cluster.confirm_clock(clock.now()).unwrap();
    let rule = LifecycleRule { expiration: Some(Expiration::Days(30)), ..LifecycleRule::default() };
    let lifecycle = Lifecycle { document: Vec::new(), rules: rules(Node::config().lifecycle_day, vec![rule]) };
    node.store.buckets().set_lifecycle(&node.bucket().await, Some(lifecycle)).await.unwrap();
    node.maintenance.expirer().run().await.unwrap();
    assert!(node.get("key").await.is_ok());

    confirm_all(&node).await;
    node.maintenance.expirer().run().await.unwrap();
    assert!(matches!(node.get("key").await, Err(Error::NoSuchKey)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_slow_clock_that_has_dated_no_object_raises_no_doubt() {
    let (node, clock) = start_late().await;
    clock.is_synchronized.store(true, Ordering::SeqCst);
    node.put("key", bytes(1, 100)).await.unwrap();
    node.maintenance.expirer().run().await.unwrap();
    assert!(open_doubts(&node).await.is_empty());
}
