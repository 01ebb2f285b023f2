//! Tests machines whose clocks are wrong, or were once.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use cluster::Cluster;
use env::{Clock, Env, UnixMillis};
use meta::command::{CreateBucket, DeleteVersion, Precondition, PutObject};
use meta::level::{FIRST, FeatureLevel, HIGHEST};
use meta::record::{Body, Etag, Governance, ObjectRecord, Retention, RetentionMode, VersionLock, VersionName, WriteId};
use meta::{BucketId, Command, Outcome, Refusal, Reply, query};

use crate::machines::{MEMBER, Machines, wait_for_voters, wait_until};
use crate::world::{TickingClock, World, config, create_bucket, has_bucket};

const DAY: u64 = 24 * 3600 * 1000;

/// The clock of one boot of a machine.
struct Boot {
    right: Arc<TickingClock>,
    number: u128,
    /// How far the wall clock is ahead, in milliseconds.
    ahead: u64,
}

impl Clock for Boot {
    fn now(&self) -> UnixMillis {
        UnixMillis(self.right.now().0 + self.ahead)
    }

    fn monotonic(&self) -> Duration {
        self.right.monotonic()
    }

    fn sleep(&self, span: Duration) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        self.right.sleep(span)
    }

    fn boot_id(&self) -> Option<u128> {
        Some(self.number)
    }
}

/// Boots the machine with its clock `days_ahead`, as a release that supports feature level `highest`.
async fn start(world: &World, number: u128, days_ahead: u64, highest: FeatureLevel) -> Cluster {
    let clock = Boot { right: world.clock.clone(), number, ahead: days_ahead * DAY };
    let env = Env { clock: Arc::new(clock), ..world.later().env() };
    let mut config = config(2);
    config.meta.highest_level = highest;
    Cluster::open(&env, config).await.unwrap()
}

async fn propose(node: &Cluster, command: Command) -> Outcome {
    node.consensus().propose(command).await.unwrap()
}

/// Puts an object, with a retention if `until` is set. Returns its modification time and its version.
async fn put(node: &Cluster, write: u128, until: Option<u64>) -> (u64, VersionName) {
    let until = until.map(UnixMillis);
    let retention = until.map(|until| Retention { mode: RetentionMode::Compliance, until });
    let plain = ObjectRecord::plain(1, Etag::Md5([1; 16]), Body::Inline(Bytes::from_static(b"x")));
    let command = PutObject {
        bucket: BucketId(0),
        key: "key".to_owned(),
        object: ObjectRecord { lock: VersionLock { retention, hold: None }, ..plain },
        precondition: Precondition::default(),
        write_id: WriteId(write),
        intent_epoch: query::intent_epochs(node.consensus().newest().view.as_ref()).unwrap().0,
    };
    match propose(node, Command::PutObject(Box::new(command))).await {
        Ok(Reply::ObjectPut(put)) => (put.modified.millis().0, put.version.unwrap()),
        other => panic!("{other:?}"),
    }
}

async fn delete(node: &Cluster, write: u128, version: VersionName) -> Outcome {
    let command = DeleteVersion {
        bucket: BucketId(0),
        key: "key".to_owned(),
        version,
        governance: Governance::Observed,
        precondition: Precondition::default(),
        write_id: WriteId(write),
    };
    propose(node, Command::DeleteVersion(command)).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_clock_that_was_ahead_once_ends_no_retention_and_dates_nothing_later() {
    for highest in [FIRST, HIGHEST] {
        let world = World::new(71);
        let node = start(&world, 1, 0, highest).await;
        let command = CreateBucket {
            name: "bucket".to_owned(),
            owner: "owner".to_owned(),
            region: None,
            has_lock: true,
            configurations: Default::default(),
        };
        propose(&node, Command::CreateBucket(command)).await.unwrap();
        let now = world.clock.now().0;
        let (_, locked) = put(&node, 1 << 80, Some(now + 30 * DAY)).await;
        node.close().await.unwrap();

        let node = start(&world, 2, 40, highest).await;
        put(&node, 2 << 80, None).await;
        assert_eq!(delete(&node, 3 << 80, locked).await, Err(Refusal::Locked), "one clock proves nothing");
        node.close().await.unwrap();

        let node = start(&world, 3, 0, highest).await;
        assert_eq!(delete(&node, 4 << 80, locked).await, Err(Refusal::Locked), "level {highest}");
        let (modified, plain) = put(&node, 5 << 80, None).await;
        if highest == HIGHEST {
            assert!(
                modified.abs_diff(now) < 60_000,
                "a new object is dated {} days ahead",
                modified.abs_diff(now) / DAY
            );
        }
        delete(&node, 6 << 80, plain).await.unwrap();
        world.tick(Duration::from_millis(30 * DAY));
        delete(&node, 7 << 80, locked).await.unwrap();
        node.close().await.unwrap();
    }
}

/// The clock of a busy machine, which advances by `step` milliseconds with every read.
struct Busy {
    right: Arc<TickingClock>,
    millis: AtomicU64,
    step: AtomicU64,
}

impl Clock for Busy {
    fn now(&self) -> UnixMillis {
        UnixMillis(1_700_000_000_000 + self.millis.fetch_add(self.step.load(Ordering::SeqCst), Ordering::SeqCst))
    }

    fn monotonic(&self) -> Duration {
        Duration::from_millis(self.millis.load(Ordering::SeqCst))
    }

    fn sleep(&self, span: Duration) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        self.right.sleep(span)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn retentions_do_not_last_longer_because_the_first_start_took_a_while() {
    let world = World::new(72);
    let clock = Arc::new(Busy { right: world.clock.clone(), millis: AtomicU64::new(0), step: AtomicU64::new(1000) });
    let node = Cluster::open(&Env { clock: clock.clone(), ..world.env() }, config(2)).await.unwrap();
    let (name, owner) = ("bucket".to_owned(), "owner".to_owned());
    let bucket = CreateBucket { name, owner, region: None, has_lock: true, configurations: Default::default() };
    propose(&node, Command::CreateBucket(bucket)).await.unwrap();
    clock.step.store(1, Ordering::SeqCst);
    let until = clock.now().0;
    let (_, version) = put(&node, 1 << 80, Some(until)).await;
    delete(&node, 2 << 80, version).await.unwrap();
    node.close().await.unwrap();
}

const MINUTE: u64 = 60_000;

/// Starts three voters.
async fn three(machines: &Machines) -> Vec<Cluster> {
    let first = machines.found(HIGHEST).await;
    let second = machines.join(&first, 1, HIGHEST).await.unwrap();
    let third = machines.join(&first, 2, HIGHEST).await.unwrap();
    wait_for_voters(&first).await;
    vec![first, second, third]
}

async fn close(nodes: Vec<Cluster>) {
    for node in nodes {
        node.close().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_leader_whose_clock_is_wrong_dates_nothing_wrongly_and_hands_over() {
    let machines = Machines::new(3);
    let nodes = three(&machines).await;
    let right = Env::real().clock;
    let leader = async |node: &Cluster| node.overview().await.ok().and_then(|overview| overview.leader);
    let wrong = usize::try_from(leader(&nodes[0]).await.unwrap()).unwrap() - 1;
    let other = &nodes[(wrong + 1) % 3];
    wait_until("the clocks of most", async || nodes.iter().all(|node| node.confirmed_time().0 != 0)).await;

    machines.clocks[wrong].set_ahead(Duration::from_millis(40 * DAY));
    let is_right = |time: UnixMillis| time.0.abs_diff(right.now().0) < MINUTE;
    create_bucket(other, "bucket").await.unwrap().unwrap();
    let view = other.consensus().read().await.unwrap().view;
    let created = query::bucket(view.as_ref(), "bucket").unwrap().unwrap().record.created;
    assert!(is_right(created.millis()), "{created:?}");
    assert!(nodes.iter().all(|node| is_right(node.confirmed_time()) && is_right(node.clock().now())));

    wait_until("another leader", async || leader(other).await.is_some_and(|leader| leader != wrong as u64 + 1)).await;
    create_bucket(&nodes[wrong], "later").await.unwrap().unwrap();
    wait_until("the others to notice", async || {
        let overview = other.overview().await.unwrap();
        let offset = |node: usize| overview.nodes[node].clock_offset_seconds;
        offset(wrong).is_some_and(|seconds| seconds.unsigned_abs().abs_diff(40 * DAY / 1000) < 60)
            && (0..3).filter(|node| *node != wrong).all(|node| offset(node).is_some_and(|seconds| seconds.abs() < 60))
    })
    .await;
    close(nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn certificates_of_another_time_keep_nobody_out() {
    let machines = Machines::new(3);
    let mut nodes = three(&machines).await;
    create_bucket(&nodes[0], "bucket").await.unwrap().unwrap();

    // A node has its certificate signed at each start, here while its clock is 400 days ahead.
    machines.clocks[2].set_ahead(Duration::from_millis(400 * DAY));
    let third = machines.restart(nodes.remove(2), 2, HIGHEST).await;
    machines.clocks[2].set_ahead(Duration::ZERO);
    create_bucket(&third, "signed-ahead").await.unwrap().unwrap();
    nodes.push(machines.restart(third, 2, HIGHEST).await);
    close(nodes).await;

    // The nodes must reconnect although the cluster was off for longer than the certificate lifetime.
    machines.clocks.iter().for_each(|clock| clock.set_ahead(Duration::from_millis(100 * DAY)));
    let start = |machine| machines.start(machine, HIGHEST, MEMBER);
    let started = tokio::time::timeout(Duration::from_secs(60), async { tokio::join!(start(0), start(1), start(2)) });
    let (first, second, third) = started.await.expect("they find each other");
    let nodes = vec![first.unwrap(), second.unwrap(), third.unwrap()];
    for node in &nodes {
        assert!(has_bucket(node, "bucket").await && has_bucket(node, "signed-ahead").await);
    }
    close(nodes).await;
}
