//! Scripted histories of the rewriter, which random faults rarely produce. They are played at the end of a run, when
//! the cluster is healthy again.

use std::sync::Arc;
use std::time::Duration;

use encryption::Protection;
use futures_util::{FutureExt, StreamExt, stream};
use meta::query;
use meta::record::PoolState;
use placement::{PoolId, Profile};
use store::class::{ClassRequest, Consent, DiskRequest, StorageClass};
use store::write::put::PutRequest;
use store::{Error, GetRequest, Store};
use tokio::sync::oneshot;

use super::ClassWorkload;
use super::archivist::{content, verify};
use super::ending::is_finished;
use super::operator::WARM;
use crate::oracle::Violation;
use crate::rng::Rng;
use crate::simulation::client::{BUCKET, sleep, stalled_body};
use crate::simulation::door::Node;
use crate::simulation::machine::{Machine, PROPOSE_DEADLINE};
use crate::simulation::operator::Operator;
use crate::simulation::{LOOK_PERIOD, TIMEOUT};

/// The keys of the objects that the scenarios store in the clients' bucket.
pub(super) const KEYS: [&str; 12] = ["s0", "s1", "s2", "s3", "s4", "s5", "s6", "s7", "s8", "s9", "s10", "s11"];
/// The size of an object with many more stripes than a download reads ahead. At `RATE`, its copy takes seconds.
const LARGE: usize = 1_500_000;
/// The rate limit of a throttled rewrite, in bytes per second and node.
const RATE: u64 = 500_000;
/// A class that only the scenarios use, so that its pool is empty.
const SPARE: StorageClass = StorageClass::OnezoneIa;
/// The time that a slow disk takes to write shards.
const SLOW_WRITE: Duration = Duration::from_secs(1);
/// The number of class changes in the scenario without faults.
const CHANGES: usize = 6;
/// Interval at which a scenario polls the metadata of its node.
const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// The reason why a scenario has stopped early.
enum Stop {
    Violated(Violation),
    /// The upgrade was never finished, or the disks do not allow the change.
    Impossible,
}

impl From<Violation> for Stop {
    fn from(violation: Violation) -> Self {
        Self::Violated(violation)
    }
}

impl ClassWorkload {
    /// Plays a random scenario, or none if it does not fit the disks, and checks the invariants meanwhile.
    pub(in crate::simulation) async fn play_scenario(&self) -> Result<(), Violation> {
        // A drain is refused if an open pool needs all disks.
        let narrowest = Profile::new(1, self.machines[0].profile.parity());
        let drainable = narrowest.filter(|profile| profile.shards() < self.disk_count());
        let scenario = async {
            match (self.rng.below(7), drainable) {
                (0, _) => self.pause_download().await,
                (1, _) => self.stall_switches().await,
                (2, _) => self.slow_disk().await,
                (3, _) => self.change_undisturbed().await,
                (4, Some(profile)) => self.outlast_seal(profile).await,
                (_, Some(profile)) => self.throttle_rewrite(profile).await,
                (_, None) => Ok(()),
            }
        };
        self.watch_during(async {
            match scenario.await {
                Ok(()) | Err(Stop::Impossible) => Ok(()),
                Err(Stop::Violated(violation)) => Err(violation),
            }
        })
        .await
    }

    /// Pauses a download, rewrites its object, and requires the download to end with the right bytes (I23).
    async fn pause_download(&self) -> Result<(), Stop> {
        let (profile, protection) = (self.any_profile(), (self.rng.below(2) == 0).then_some(Protection::S3));
        let download = move |node| download_across(node, profile, protection);
        Ok(self.require("a download across the rewrite of its object", download).await??)
    }

    /// Slows a rewrite down, so that its pass overlaps a late commit to a closed pool, the sealing of that pool, and a
    /// drain. The drain changes the tables of sealed pools, and fences stripes of copies that are under way (I22, I24).
    async fn throttle_rewrite(&self, profile: Profile) -> Result<(), Stop> {
        self.stall_put(profile, |_| sleep(3 * LOOK_PERIOD).map(Ok)).await?;
        let drained = self.operator().drain().await;
        sleep(self.rng.millis(500, 1500)).await;
        self.end_throttle(drained).await
    }

    /// Stalls a PUT until its pool is sealed and a drain has changed the pool's table. The pool must refuse it (I24).
    async fn outlast_seal(&self, profile: Profile) -> Result<(), Stop> {
        let drain = |pool| async move {
            self.require("the sealing of a pool", move |node| wait_for_seal(node, pool).map(Ok)).await?;
            let drained = self.operator().drain().await;
            sleep(2 * LOOK_PERIOD).await;
            Ok(drained)
        };
        let drained = self.stall_put(profile, drain).await?;
        self.end_throttle(drained).await
    }

    /// Starts a PUT to an empty pool, closes the pool, and starts a slow pass, which finds no write in that pool. The
    /// PUT continues after `meanwhile`. Returns once the pool is sealed.
    async fn stall_put<T, F>(&self, profile: Profile, meanwhile: impl FnOnce(PoolId) -> F) -> Result<T, Stop>
    where
        F: Future<Output = Result<T, Stop>>,
    {
        let (rate, (resume, resumed)) = (RATE * self.machines.len() as u64, oneshot::channel());
        let pool = self.require("the setup of a slow rewrite", move |node| throttle(node, profile, rate)).await?;
        let put = self.require("a PUT to a pool that is closed meanwhile", move |node| put_late(node, pool, resumed));
        let close = async {
            sleep(LOOK_PERIOD).await;
            self.require("the start of a slow rewrite", move |node| close_pools(node, profile)).await?;
            let outcome = meanwhile(pool).await;
            drop(resume);
            outcome
        };
        Ok(tokio::try_join!(put, close)?.1)
    }

    fn operator(&self) -> Operator {
        let rng = Rng::new(self.rng.below(u64::MAX));
        Operator { machines: self.machines.clone(), history: self.history.clone(), rng }
    }

    /// Removes the rate limit, returns the `drained` disk to service, and checks the outcome.
    async fn end_throttle(&self, drained: Option<String>) -> Result<(), Stop> {
        let unlimit = |node: Node| async move { node.maintenance.rewriter().set_rate(None).await };
        self.require("the removal of the rate limit", unlimit).await?;
        if let Some(disk) = drained {
            self.operator().undrain(disk).await;
        }
        Ok(self.check_end(TIMEOUT).await?)
    }

    /// Stalls the metadata logs during a rewrite, so that switches time out and are committed afterwards (I22).
    async fn stall_switches(&self) -> Result<(), Stop> {
        let (profile, machines) = (self.any_profile(), self.machines.clone());
        self.require("the start of a rewrite", move |node| stall_logs(node, profile, machines)).await?;
        sleep(PROPOSE_DEADLINE).await;
        Ok(self.check_end(TIMEOUT).await?)
    }

    /// Rewrites objects while one disk is so slow that a PUT would not wait for it. The rewriter must (I22).
    async fn slow_disk(&self) -> Result<(), Stop> {
        let (profile, machine) = (self.any_profile(), self.any_machine());
        self.require("the upload of objects", |node| async move { put_all(&node.store).await }).await?;
        self.watch.lock().is_lossless = true;
        machine.slow_down_shards(&machine.pick_disk(&self.rng), SLOW_WRITE);
        let start = move |node| async move { reopen(&node, StorageClass::Standard, profile).await };
        let started = self.require("the start of a rewrite beside a slow disk", start).await;
        sleep(3 * SLOW_WRITE).await;
        machine.speed_up();
        self.watch.lock().is_lossless = false;
        started?;
        Ok(self.check_end(TIMEOUT).await?)
    }

    /// Lets the operator work without faults. Under faults, few changes to disk kinds and rack requirements succeed.
    async fn change_undisturbed(&self) -> Result<(), Stop> {
        self.require("the upload of objects", |node| async move { put_all(&node.store).await }).await?;
        for _ in 0..CHANGES {
            self.change_class().await;
        }
        Ok(self.check_end(TIMEOUT).await?)
    }

    /// Runs `step` on the first machine. The cluster is healthy, so a failure is a violation.
    async fn require<T, F>(&self, name: &str, step: impl FnOnce(Node) -> F + Send + 'static) -> Result<T, Stop>
    where
        T: std::fmt::Debug + Send + 'static,
        F: Future<Output = Result<T, Error>> + Send + 'static,
    {
        let outcome = tokio::time::timeout(TIMEOUT, self.machines[0].door.visit(step)).await;
        self.note(&format!("{name}: {outcome:?}"));
        match outcome {
            Ok(Ok(Ok(result))) => Ok(result),
            Ok(Ok(Err(Error::UpgradeUnfinished | Error::ClassRefused { .. }))) => Err(Stop::Impossible),
            failed => Err(Violation(format!("{name} has failed: {failed:?}")).into()),
        }
    }
}

async fn download_across(
    node: Node,
    profile: Profile,
    protection: Option<Protection>,
) -> Result<Result<(), Violation>, Error> {
    let store = &node.store;
    put(store, 0, LARGE, protection).await?;
    let mut reader = store.get_object(&store.buckets().find(BUCKET).await?, KEYS[0], GetRequest::default()).await?;
    let first = reader.body.next().await;
    reopen(&node, StorageClass::Standard, profile).await?;
    while is_finished(node.clone()).await?.is_none() {
        sleep(LOOK_PERIOD).await;
    }
    reader.body = Box::pin(stream::iter(first).chain(reader.body));
    verify(reader).await
}

/// Stores a large object, limits the rewriter to `rate`, and returns a new, empty pool of the class `SPARE`.
async fn throttle(node: Node, profile: Profile, rate: u64) -> Result<PoolId, Error> {
    reopen(&node, WARM, profile).await?;
    put(&node.store, 0, LARGE, None).await?;
    node.maintenance.rewriter().set_rate(Some(rate)).await?;
    reopen(&node, SPARE, profile).await
}

async fn close_pools(node: Node, profile: Profile) -> Result<(), Error> {
    node.store.classes().set(SPARE, &ClassRequest::Remove, Consent::LowerTolerance).await?;
    reopen(&node, StorageClass::Standard, profile).await.map(drop)
}

/// Sends a PUT to `pool` whose body stalls until `resumed` resolves, and waits until the pool is sealed. Only a sealed
/// pool may refuse the PUT.
async fn put_late(node: Node, pool: PoolId, resumed: oneshot::Receiver<()>) -> Result<(), Error> {
    let (store, (user_metadata, body)) = (&node.store, content(1, LARGE));
    let request = PutRequest { storage_class: Some(SPARE.name().to_owned()), user_metadata, ..PutRequest::default() };
    let bucket = store.buckets().find(BUCKET).await?;
    let outcome = store.put_object(&bucket, KEYS[1], request, stalled_body(body, resumed.map(drop))).await;
    let classes = query::classes(node.cluster.consensus().read().await?.view.as_ref())?;
    if classes.pool(pool).is_some_and(|pool| pool.state != PoolState::Sealed) {
        outcome?;
    }
    wait_for_seal(node, pool).await;
    Ok(())
}

async fn wait_for_seal(node: Node, pool: PoolId) {
    while node.cluster.topology().classes().pool(pool).is_some_and(|pool| pool.state == PoolState::Closed) {
        sleep(POLL_INTERVAL).await;
    }
}

/// Starts the rewrite of more objects than a node copies at once, and stalls all logs after the first switch.
async fn stall_logs(node: Node, profile: Profile, machines: Arc<Vec<Arc<Machine>>>) -> Result<(), Error> {
    put_all(&node.store).await?;
    let old = node.cluster.topology().classes().standard_pool();
    reopen(&node, StorageClass::Standard, profile).await?;
    while node.cluster.topology().classes().pool(old).is_some()
        && query::deletions(node.cluster.engine().view().as_ref(), old, u64::MAX, None, 1)?.is_empty()
    {
        sleep(POLL_INTERVAL).await;
    }
    // Each log writer that wakes up in the next second pauses once.
    let margin = Duration::from_secs(1);
    machines.iter().for_each(|machine| machine.slow_down_log(PROPOSE_DEADLINE + margin));
    sleep(margin).await;
    machines.iter().for_each(|machine| machine.speed_up());
    Ok(())
}

async fn put_all(store: &Store) -> Result<(), Error> {
    for number in 0..KEYS.len() {
        put(store, number, 20_000 * (number + 1), None).await?;
    }
    Ok(())
}

async fn put(store: &Store, number: usize, size: usize, protection: Option<Protection>) -> Result<(), Error> {
    let (user_metadata, body) = content(number as u64, size);
    let request = PutRequest { protection, user_metadata, ..PutRequest::default() };
    store.put_object(&store.buckets().find(BUCKET).await?, KEYS[number], request, Box::new(body)).await.map(drop)
}

/// Gives `class` a new pool with `profile` on all disks, and returns it. Compression is toggled, so that the pool is
/// always new.
async fn reopen(node: &Node, class: StorageClass, profile: Profile) -> Result<PoolId, Error> {
    let classes = || node.cluster.topology().classes().clone();
    let is_compressed = classes().disk_pool(classes().open_pool(class)).map(|pool| !pool.is_compressed);
    let request = DiskRequest {
        profile: Some(profile),
        disk_kind: Some(None),
        is_compressed,
        survives_rack: Some(false),
        unpins: false,
    };
    // A mishap can truncate the scratch file of the preview.
    let (request, mut retries) = (ClassRequest::Disks(request), if cfg!(feature = "probes") { 0..3 } else { 0..0 });
    while let Err(error) = node.store.classes().set(class, &request, Consent::LowerTolerance).await {
        if !matches!(error, Error::Unavailable { .. }) || retries.next().is_none() {
            return Err(error);
        }
    }
    Ok(classes().open_pool(class))
}
