//! Tests one-way and two-way replication between two clusters, one round at a time.

mod copies;
mod forks;
mod pairs;
mod restrictions;
mod sse_c;

use std::future::{pending, ready};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bucket_config::ReplicationRule;
use bytes::Bytes;
use env::{Clock, Env, UnixMillis};
use futures_util::future::join_all;
use replication::{Error, Existing, Overwrites, Sites};
use replication_client::Reconciler;
use replication_wire::protocol::{FencingToken, PairAcquire, Receive, Versioning};
use replication_wire::readability::Readability;
use s3_wire::extension::replication::Recovery;
use s3_wire::sites::{NewSite, SiteOptions, TargetState};
use store::PutRequest;
use store::bucket::Bucket;
use tokio::sync::Notify;

use crate::door::{ACCESS_KEY, Door, HOST, SECRET_KEY};
use crate::kms;
use crate::multipart::store_parts;
use crate::network::{Network, REGION};
use crate::pair::Pair;
use crate::reconciler::{MemorySource, start_round};
use crate::services;
use crate::versions::Version;

const SITE: &str = "site";
const MIB: usize = 1 << 20;
/// The interval between replication rounds. It is longer than every timeout, so that [`RoundClock`] recognizes it.
const INTERVAL: Duration = Duration::from_secs(24 * 3600);

/// A clock that lets the replication scheduler start at once, and reports when it waits for the next round.
struct RoundClock {
    real: Arc<dyn Clock>,
    has_started: AtomicBool,
    round_ended: Notify,
}

impl Clock for RoundClock {
    fn now(&self) -> UnixMillis {
        self.real.now()
    }

    fn monotonic(&self) -> Duration {
        self.real.monotonic()
    }

    fn sleep(&self, span: Duration) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        if !self.has_started.swap(true, Ordering::Relaxed) {
            return Box::pin(ready(()));
        }
        if span < INTERVAL {
            return self.real.sleep(span);
        }
        self.round_ended.notify_one();
        Box::pin(pending())
    }
}

/// A clock on which only the timeouts of up to a few seconds expire, and those at once.
struct ImpatientClock(Arc<dyn Clock>);

impl Clock for ImpatientClock {
    fn now(&self) -> UnixMillis {
        self.0.now()
    }

    fn monotonic(&self) -> Duration {
        self.0.monotonic()
    }

    fn sleep(&self, span: Duration) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        if span <= Duration::from_secs(3) { Box::pin(ready(())) } else { Box::pin(pending()) }
    }
}

/// Two clusters, each with the bucket `bucket`. `here` runs the replication, and knows `there` as a site.
struct Clusters {
    here: Door,
    there: Door,
    network: Network,
    pair_failures_max: usize,
}

impl Clusters {
    async fn open() -> Self {
        Self::open_with(|_| ()).await
    }

    async fn open_with(configure: impl FnOnce(&mut SiteOptions)) -> Self {
        Self::open_to(Door::open().await, configure).await
    }

    async fn open_to(there: Door, configure: impl FnOnce(&mut SiteOptions)) -> Self {
        Box::pin(Self::between(Door::open().await, there, configure)).await
    }

    /// Returns the same clusters with exchanged roles.
    async fn reversed(self) -> Self {
        Box::pin(Self::between(self.there, self.here, |_| ())).await
    }

    async fn between(here: Door, there: Door, configure: impl FnOnce(&mut SiteOptions)) -> Self {
        let clusters = Self { network: Network::to(&there), here, there, pair_failures_max: Sites::PAIR_FAILURES_MAX };
        let mut options = site_options();
        configure(&mut options);
        let [name, access_key, secret_key] = [SITE, ACCESS_KEY, SECRET_KEY].map(str::to_owned);
        Box::pin(clusters.sites().add(NewSite { name, access_key, secret_key, options })).await.unwrap();
        clusters
    }

    /// Creates the replication service again, as a restart would. Only its stored state carries over.
    fn sites_in(&self, env: Env) -> Sites {
        Sites::new(env, self.here.store.clone(), self.here.identities.clone(), &[], |_| Ok(()))
            .with_pair_failures_max(self.pair_failures_max)
    }

    fn sites(&self) -> Sites {
        self.sites_in(self.network.env())
    }

    async fn bucket(&self) -> Bucket {
        self.here.store.buckets().find("bucket").await.unwrap()
    }

    async fn link(&self, rule: ReplicationRule, existing: Existing) -> replication::Result<()> {
        Box::pin(self.sites().start(&self.bucket().await, rule, existing)).await
    }

    async fn pair(&self, overwrites: Overwrites) -> replication::Result<()> {
        Box::pin(self.sites().start_pair(&self.bucket().await, (SITE, "bucket"), overwrites, None)).await
    }

    async fn recover(&self, recovery: Recovery) -> replication::Result<()> {
        let (bucket, overwrites) = (self.bucket().await, Overwrites::LastWriterWins);
        Box::pin(self.sites().start_pair(&bucket, (SITE, "bucket"), overwrites, Some(recovery))).await
    }

    /// Changes the round of the paired remote bucket, as a start on other disks does.
    async fn set_binding_there(&self, binding: FencingToken) {
        let (expected, versioning) = (Some(self.binding_there().await), Versioning::Never);
        let acquire = PairAcquire { expected, binding, site: 3, versioning };
        self.network.peer("bucket").order(&Receive::Pair(acquire)).await.unwrap();
    }

    /// Runs the scheduler until one replication round has ended. Returns the target's state afterwards.
    async fn round(&self) -> TargetState {
        self.run_round().await;
        self.state().await
    }

    async fn run_round(&self) {
        self.run_round_through(&self.network).await;
    }

    async fn run_round_through(&self, network: &Network) {
        let (real, has_started) = (self.here.env.clock.clone(), AtomicBool::new(false));
        let clock = Arc::new(RoundClock { real, has_started, round_ended: Notify::new() });
        let sites = Arc::new(self.sites_in(Env { clock: clock.clone(), ..network.env() }));
        let job = jobs::JobHandle::unlisted(&self.here.env);
        tokio::select! {
            () = sites.run(job) => unreachable!("the scheduler runs until it is dropped"),
            () = clock.round_ended.notified() => {}
        }
    }

    /// Runs replication rounds whose network is cut after 0, 1, 2 and more requests, until one is not cut.
    async fn interrupted_rounds(&self) {
        for count in 0.. {
            self.network.cut_after(count);
            self.run_round().await;
            let was_cut = self.network.reconnect();
            let is_verified = self.state().await == TargetState::Proven;
            assert!(!is_verified || self.are_equal().await, "cut after {count} requests");
            if !was_cut {
                assert!(is_verified);
                return;
            }
        }
    }

    async fn state(&self) -> TargetState {
        Box::pin(self.sites().status(&self.bucket().await)).await.unwrap().targets[0].state
    }

    async fn are_equal(&self) -> bool {
        self.here.versions("bucket").await == self.there.versions("bucket").await
    }

    async fn binding_there(&self) -> FencingToken {
        self.network.peer("bucket").describe().await.unwrap().binding.unwrap()
    }
}

fn site_options() -> SiteOptions {
    SiteOptions {
        url: format!("http://{HOST}"),
        region: REGION.to_owned(),
        plain: false,
        identities: false,
        every_seconds: INTERVAL.as_secs(),
        hold_seconds: 3600,
        limits: Vec::new(),
    }
}

/// Returns a rule that makes the target an exact copy.
fn rule() -> ReplicationRule {
    let [id, prefix, site, bucket] = ["rule", "", SITE, "bucket"].map(str::to_owned);
    ReplicationRule { id, priority: 0, is_enabled: true, prefix, site, bucket, sends_markers: true, removes: true }
}

/// Returns two clusters with verified one-way replication, whose buckets have the object `a` with the body `1`.
async fn linked(rule: ReplicationRule) -> Clusters {
    let clusters = Clusters::open().await;
    clusters.here.store("a", "1").await;
    clusters.link(rule, Existing::Refuse).await.unwrap();
    assert_eq!(clusters.round().await, TargetState::Proven);
    clusters
}

#[tokio::test]
async fn the_check_of_one_site_has_a_short_timeout() {
    let clusters = Clusters::open().await;
    let clock = Arc::new(ImpatientClock(clusters.here.env.clock.clone()));
    let sites = clusters.sites_in(Env { clock, ..clusters.network.env() });
    let error = Box::pin(sites.find(SITE)).await.unwrap().unwrap().error;
    assert_eq!(error.as_deref(), Some("timed out waiting for the server"));
    assert!(Box::pin(clusters.sites().find(SITE)).await.unwrap().is_some());
    assert!(Box::pin(sites.find("other")).await.unwrap().is_none());
}

#[tokio::test]
async fn a_link_replicates_versions_delete_markers_and_deletions() {
    let clusters = linked(rule()).await;
    clusters.here.enable_versioning().await;
    for (key, body) in [("a", "2"), ("a", "3"), ("b", "4")] {
        clusters.here.store(key, body).await;
    }
    clusters.here.remove("b").await;
    assert_eq!(clusters.state().await, TargetState::Behind);
    assert_eq!(clusters.round().await, TargetState::Proven);
    let mut versions = clusters.here.versions("bucket").await;
    assert_eq!(versions.len(), 5);
    assert_eq!(clusters.there.versions("bucket").await, versions);

    let newest = versions.remove(0);
    clusters.here.remove(&format!("a?versionId={}", newest.id)).await;
    assert_eq!(clusters.state().await, TargetState::Behind);
    assert_eq!(clusters.round().await, TargetState::Proven);
    assert_eq!(clusters.there.versions("bucket").await, versions);
}

#[tokio::test]
async fn an_interrupted_link_resumes_and_is_verified_only_when_equal() {
    let clusters = linked(rule()).await;
    clusters.here.remove("a").await;
    clusters.here.store("b", "2").await;
    clusters.interrupted_rounds().await;
    assert_eq!(clusters.there.versions("bucket").await, [Version::null("b", "2")]);
}

#[tokio::test]
async fn an_interrupted_multipart_object_resumes_unless_it_was_replaced() {
    for is_replaced in [false, true] {
        let clusters = linked(rule()).await;
        for side in [&clusters.here, &clusters.there] {
            kms::unlock(side, &[]);
        }
        store_parts(&clusters.here, "large", &[5 * MIB, MIB]).await;
        clusters.network.faults.lock().version_size_max = Some(5 * MIB + MIB / 2);
        assert_eq!(clusters.round().await, TargetState::Failing);
        if is_replaced {
            store_parts(&clusters.here, "large", &[5 * MIB + 1, MIB]).await;
        }
        assert_eq!(clusters.round().await, TargetState::Proven);
        let sizes = Vec::from_iter(clusters.network.faults.lock().version_sizes.iter().map(|size| size / MIB));
        assert_eq!(sizes, [6, if is_replaced { 6 } else { 1 }]);
        assert!(clusters.are_equal().await);
    }
}

#[tokio::test]
async fn a_replica_that_has_changed_is_not_verified_until_a_round_corrects_it() {
    let clusters = linked(rule()).await;
    let (source, target) = (&MemorySource::of(&[("a", "2")]), &clusters.network.peer("bucket"));
    let reconciler =
        Reconciler { env: &clusters.there.env, source, target, binding: clusters.binding_there().await, base: None };
    Box::pin(reconciler.send()).await.unwrap();

    assert_eq!(clusters.state().await, TargetState::Behind);
    assert_eq!(clusters.round().await, TargetState::Proven);
    assert_eq!(clusters.there.versions("bucket").await, [Version::null("a", "1")]);
}

#[tokio::test]
async fn a_takeover_must_be_requested_and_applies_only_once() {
    let clusters = Clusters::open().await;
    clusters.here.store("a", "1").await;
    clusters.there.store("own", "2").await;
    assert!(matches!(clusters.link(rule(), Existing::Refuse).await, Err(Error::Occupied(_))));
    clusters.link(rule(), Existing::Overwrite).await.unwrap();
    assert_eq!(clusters.round().await, TargetState::Proven);
    assert_eq!(clusters.there.keys().await, ["a"]);

    clusters.network.peer("bucket").order(&Receive::Promote).await.unwrap();
    clusters.there.store("a", "written after the promotion").await;
    assert_eq!(clusters.round().await, TargetState::Failing);
    assert_eq!(clusters.there.versions("bucket").await, [Version::null("a", "written after the promotion")]);
}

#[tokio::test]
async fn nightly_an_interrupted_takeover_removes_no_version_before_a_lasting_snapshot_has_it() {
    for level in [8, meta::level::HIGHEST] {
        for count in 0.. {
            let there = Door::open_with(Env::real(), |config| config.meta.highest_level = level).await;
            let clusters = Box::pin(Clusters::open_to(there, |_| ())).await;
            clusters.there.store("own", "1").await;
            clusters.link(rule(), Existing::Overwrite).await.unwrap();
            clusters.network.cut_after(count);
            clusters.run_round().await;
            clusters.network.reconnect();
            let was_removed = clusters.there.keys().await.is_empty();
            if !was_removed {
                assert_eq!(clusters.round().await, TargetState::Proven);
            }
            let kept = lasting_versions(&clusters.there).await;
            assert!(kept.contains(&Version::null("own", "1")), "level {level}, cut after {count} requests");
            if was_removed {
                break;
            }
        }
    }
}

/// Returns the versions in the snapshots that do not expire.
async fn lasting_versions(door: &Door) -> Vec<Version> {
    let (bucket, mut versions) = (door.store.buckets().find("bucket").await.unwrap(), Vec::new());
    for snapshot in door.store.snapshots().list(&bucket).await.unwrap().iter().filter(|it| it.expires.is_none()) {
        versions.extend(door.versions(&snapshot.bucket.name).await);
    }
    versions
}

#[tokio::test]
async fn a_source_that_is_older_than_its_replica_sends_nothing() {
    let clusters = linked(rule()).await;
    clusters.here.remove("a").await;
    let own = clusters.binding_there().await;
    start_round(&clusters.network.peer("bucket"), FencingToken { round: own.round + 1, ..own }).await;
    assert_eq!(clusters.round().await, TargetState::Failing);
    assert_eq!(clusters.there.keys().await, ["a"]);
}

#[tokio::test]
async fn versions_that_a_replica_has_kept_survive_a_change_of_the_rule() {
    let clusters = linked(ReplicationRule { removes: false, ..rule() }).await;
    clusters.here.remove("a").await;
    clusters.here.store("b", "2").await;
    assert_eq!(clusters.round().await, TargetState::Proven);
    assert_eq!(clusters.there.keys().await, ["a", "b"]);
    assert!(matches!(clusters.link(rule(), Existing::Refuse).await, Err(Error::Occupied(_))));
}

/// Like [`linked`], with a plain target.
async fn linked_plainly() -> Clusters {
    let clusters = Clusters::open_with(|options| options.plain = true).await;
    clusters.here.store("a", "1").await;
    clusters.link(rule(), Existing::Refuse).await.unwrap();
    assert_eq!(clusters.round().await, TargetState::Compared);
    clusters
}

async fn has_tag(door: &Door) -> bool {
    door.get("/bucket/a?tagging").send().await.element("Key").is_some()
}

#[tokio::test]
async fn a_plain_target_loses_a_tag_that_an_interrupted_round_has_sent() {
    let (clusters, mut has_arrived) = (linked_plainly().await, false);
    let tags = "<Tagging><TagSet><Tag><Key>public</Key><Value>yes</Value></Tag></TagSet></Tagging>";
    for count in 0.. {
        assert!(clusters.here.put("/bucket/a?tagging").body(tags).send().await.status.is_success());
        clusters.network.cut_after(count);
        clusters.run_round().await;
        if !clusters.network.reconnect() {
            break;
        }
        has_arrived |= has_tag(&clusters.there).await;
        clusters.here.remove("a?tagging").await;
        assert_eq!(clusters.round().await, TargetState::Compared);
        assert!(!has_tag(&clusters.there).await, "cut after {count} requests");
    }
    assert!(has_arrived);
}

#[tokio::test]
async fn nightly_an_upload_to_a_plain_target_outlasts_the_retries_of_a_request() {
    let clusters = linked_plainly().await;
    clusters.here.store("large", &"x".repeat(9 * MIB)).await;
    clusters.network.faults.lock().broken_part_count = 8;
    assert_eq!(clusters.round().await, TargetState::Compared);
    assert_eq!(clusters.network.faults.lock().broken_part_count, 0);
}

#[tokio::test]
async fn a_failing_key_keeps_no_deleted_object_at_a_plain_target() {
    let clusters = linked_plainly().await;
    clusters.there.store("contested", "theirs").await;
    for key in ["contested", "temporary"] {
        clusters.here.store(key, "ours").await;
    }
    assert_eq!(clusters.round().await, TargetState::Failing);
    assert_eq!(clusters.there.keys().await, [".stonecrop-replica", "a", "contested", "temporary"]);
    clusters.here.remove("temporary").await;
    assert_eq!(clusters.round().await, TargetState::Failing);
    assert_eq!(clusters.there.keys().await, [".stonecrop-replica", "a", "contested"]);
}

#[tokio::test]
async fn sent_and_fetched_versions_keep_their_kms_encryption() {
    for is_sent in [true, false] {
        let clusters = Clusters::open().await;
        let (from, to) = if is_sent { (&clusters.here, &clusters.there) } else { (&clusters.there, &clusters.here) };
        kms::write_originals(from).await;
        kms::unlock(to, &["shared"]);
        clusters.pair(Overwrites::LastWriterWins).await.unwrap();
        assert_eq!(clusters.round().await, TargetState::Proven);
        kms::check_copies(to).await;
    }
}

#[tokio::test]
async fn nightly_a_follower_reports_the_complete_inspection_of_the_leader() {
    let nodes = Pair::open(meta::level::HIGHEST).await;
    let (leader, follower) = (&nodes.leader.store, &nodes.follower.store);
    let bucket = &leader.buckets().find("bucket").await.unwrap();
    // One request inspects at most 32 pages of 256 versions.
    for page in 0..33 {
        let put = |number| async move {
            let key = format!("{page}/{number}");
            Box::pin(leader.put_object(bucket, &key, PutRequest::default(), Box::new(Bytes::new()))).await.unwrap()
        };
        join_all((0..256).map(put)).await;
    }
    while matches!(leader.records().readability(bucket).await.unwrap(), Readability::Inspecting) {}
    let bucket = follower.buckets().find("bucket").await.unwrap();
    assert!(matches!(follower.records().readability(&bucket).await.unwrap(), Readability::Readable));
}

#[tokio::test]
async fn a_replica_starts_the_work_of_its_source_only_with_the_promotion() {
    let clusters = linked(rule()).await;
    let expected = Box::pin(services::set_all(&clusters.here)).await;
    clusters.here.store("b", "2").await;
    assert_eq!(clusters.round().await, TargetState::Proven);
    assert!(services::copies(&clusters.there).await.is_empty());
    let peer = clusters.network.peer("bucket");
    let differences = peer.compare_settings().await.unwrap().unwrap().differences;
    assert!(differences.len() == expected.len() && differences.iter().all(|it| it.is_pending), "{differences:?}");

    Box::pin(peer.promote_with_settings()).await.unwrap();
    assert_eq!(services::copies(&clusters.there).await, expected);
    clusters.there.store("c", "3").await;
    assert_eq!(services::queued_events(&clusters.there).await, 1);
}

#[tokio::test]
async fn a_replica_with_another_name_reports_that_it_cannot_have_the_metadata_tables() {
    let clusters = Clusters::open().await;
    Box::pin(services::set_all(&clusters.here)).await;
    clusters.link(ReplicationRule { bucket: "copy".to_owned(), ..rule() }, Existing::Refuse).await.unwrap();
    clusters.run_round().await;
    let differences = clusters.network.peer("copy").compare_settings().await.unwrap().unwrap().differences;
    let lasting = Vec::from_iter(differences.iter().filter(|it| !it.is_pending).map(|it| it.setting.as_str()));
    assert_eq!(lasting, ["metadata tables"]);
}
