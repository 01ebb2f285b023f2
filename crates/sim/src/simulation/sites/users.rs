//! [`Users`]: a sequential workload on both buckets, which tracks the data that must and must not exist at the end.
//!
//! Every body is unique. Every step identifies the version that it replaces, by id or by precondition.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bucket_config::ReplicationRule;
use bytes::Bytes;
use futures_util::FutureExt;
use parking_lot::Mutex;
use replication::{Existing, Overwrites};
use s3_wire::extension::replication::Recovery;
use s3_wire::sites::{LostVersion, NewSite, SiteOptions, TargetState, TargetStatus};
use store::bucket::{Bucket, NewBucket, Quota, Versioning};
use store::write::put::PutRequest;
use store::{Deletion, Precondition, Store};

use super::front::{ACCESS_KEY, Link, PORT, SECRET_KEY};
use super::watch::Version;
use super::{HOME, Mode, NAME, SITE, Sides};
use crate::oracle::Violation;
use crate::rng::Rng;
use crate::simulation::LOOK_PERIOD;
use crate::simulation::classes::any_class;
use crate::simulation::client::{read, sleep};

const KEYS: [&str; 5] = ["a", "b", "c", "d", "e"];
/// The key of an object whose tag is toggled. The tag changes only while both sites agree on it.
const FLAG: &str = "flag";
/// How long the workload waits for a replication pass to race with.
const RACE_TIMEOUT: Duration = Duration::from_millis(1500);
const UNANSWERED: &str = "no response";
/// Timeout for a request for the replication status during the workload.
const STATUS_TIMEOUT: Duration = Duration::from_millis(300);

/// The workload that writes to the replicated bucket at both sites.
pub(super) struct Users {
    sides: Arc<Sides>,
    rng: Rng,
    reported: Mutex<Reported>,
}

/// The outcomes that the clusters reported for the workload's writes. Object bodies are identified by ETag.
#[derive(Default)]
struct Reported {
    written: BTreeSet<String>,
    /// Bodies whose replacement or deletion succeeded or had no response.
    given_up: BTreeSet<String>,
    /// Bodies whose replacement or deletion was acknowledged.
    ended: BTreeSet<String>,
    /// Those of `ended` that neither side had when the status was `proven`.
    ended_everywhere: BTreeSet<String>,
    /// Bodies whose tags may have changed. A tag change wins over a deletion at the other site.
    tagged: BTreeSet<String>,
    /// The value of the tag that the workload toggles, or `None` if its last change was not acknowledged.
    flag: Option<String>,
}

type Outcome<T> = Result<T, String>;

impl Users {
    pub(super) fn new(sides: Arc<Sides>, seed: u64) -> Self {
        Self { sides, rng: Rng::new(seed), reported: Mutex::default() }
    }

    /// Creates the bucket with two null versions, and starts its replication.
    pub(super) async fn begin(&self) -> Result<(), Violation> {
        while self.sides.machines.iter().any(|machine| machine.node().is_none()) {
            sleep(LOOK_PERIOD).await;
        }
        let (front, mode) = (self.sides.front(HOME), self.sides.mode);
        let url = format!("http://{}:{PORT}", self.sides.machines[SITE].name);
        let begun = self.sides.machines[HOME].door.visit(async move |node| {
            let (store, sites) = (node.store, front.sites());
            store.buckets().create(NewBucket::new(NAME, iam::Account::root().canonical_id())).await?;
            let bucket = store.buckets().find(NAME).await?;
            for key in [FLAG, KEYS[0]] {
                store.put_object(&bucket, key, PutRequest::default(), Box::new(Bytes::from(key))).await?;
            }
            if mode != Mode::LastWriterWins {
                store.buckets().set_versioning(&bucket, Versioning::Enabled).await?;
            }
            sites.add(site(url)).await?;
            match mode {
                Mode::OneWay => sites.start(&bucket, rule(), Existing::Refuse).await,
                _ => sites.start_pair(&bucket, (NAME, NAME), Overwrites::LastWriterWins, None).await,
            }
        });
        match begun.await {
            Ok(Ok(())) => self.settle(Duration::from_secs(60)).await,
            failed => Err(Violation(format!("the replication does not start: {failed:?}"))),
        }
    }

    /// Runs steps of the workload in bursts until virtual time `until`, and queries the replication status after each.
    pub(super) async fn work(&self, until: Duration) -> Result<(), Violation> {
        while turmoil::elapsed() < until {
            let side = if self.sides.mode == Mode::OneWay { HOME } else { self.rng.pick(&[HOME, SITE]) };
            let (what, outcome) = match self.rng.below(20) {
                0..5 => ("put", self.put(side, self.rng.pick(&KEYS)).await),
                5..8 => ("remove", self.remove(side, self.any_version(side)).await),
                8..10 if self.sides.mode != Mode::OneWay => ("race", self.race(side).await),
                10..12 => ("hide or tag", self.hide_or_tag(side).await),
                12..17 => ("flip", self.flip(side).await),
                17 => ("quota", self.set_quota(self.rng.pick(&[HOME, SITE]), self.rng.pick(&[None, Some(1)])).await),
                _ => ("rest", sleep(self.rng.millis(0, 1500)).map(Ok).await),
            };
            let state = self.status(STATUS_TIMEOUT).await?.map(|status| (status.state, status.error));
            self.sides.history.lock().others += 1;
            self.sides
                .note(turmoil::sim_elapsed().unwrap_or_default(), &format!("{what} at {side}: {outcome:?}, {state:?}"));
            sleep(self.rng.millis(1, 60)).await;
        }
        Ok(())
    }

    /// Checks that the buckets at both sites converge, that no live object body is lost, and that no deleted body
    /// reappears.
    pub(super) async fn look(&self, deadline: Duration) -> Result<(), Violation> {
        for side in [HOME, SITE] {
            while self.set_quota(side, None).await.is_err() && turmoil::elapsed() < deadline {
                sleep(LOOK_PERIOD).await;
            }
        }
        self.settle(deadline).await?;
        let losers = self.losers().await?;
        let (reported, watch) = (self.reported.lock(), self.sides.watch.lock());
        let (there, has_lost_base) = (watch.bodies(HOME), self.sides.has_lost_base.load(Ordering::Relaxed));
        let excuses = [&there, &reported.given_up, &losers, &watch.gone_with_disks, &watch.preserved];
        // With last writer wins, bodies may be lost after a restored disk image: it also rolls back conflicts and the
        // snapshots that preserve them.
        let is_sure = !has_lost_base || self.sides.mode != Mode::LastWriterWins;
        if let Some(lost) =
            reported.written.iter().find(|body| is_sure && excuses.iter().all(|all| !all.contains(*body)))
        {
            return Err(Violation(format!("{lost} is lost on both sides")));
        }
        if let Some(back) = (&(&there & &reported.ended) - &reported.tagged).first().filter(|_| !has_lost_base) {
            return Err(Violation(format!("{back} has reappeared after its deletion")));
        }
        // If only one side has returned on old disks, the operator has always recovered the pair from the other one.
        if let Some(back) = (&there & &reported.ended_everywhere).first().filter(|_| watch.was_restored != [true; 2]) {
            return Err(Violation(format!("{back} has returned from old disks after its deletion")));
        }
        drop((reported, watch));
        self.agreed_flag().map(drop)
    }

    async fn settle(&self, deadline: Duration) -> Result<(), Violation> {
        loop {
            let status = self.status(deadline).await?;
            if status.as_ref().is_some_and(|status| status.state == TargetState::Proven) {
                return Ok(());
            }
            if deadline < turmoil::elapsed() {
                return Err(Violation(format!("the sides do not converge: {status:?}")));
            }
            sleep(LOOK_PERIOD).await;
        }
    }

    /// Queries the replication status, and recovers the pair if it has stopped.
    async fn status(&self, timeout: Duration) -> Result<Option<TargetStatus>, Violation> {
        let ended = self.reported.lock().ended.clone();
        let status = self.checked_status(timeout).await?;
        match &status {
            Some(TargetStatus { state: TargetState::Proven, .. }) => {
                let watch = self.sides.watch.lock();
                let seen = watch.seen.iter().flatten().flatten();
                let present = BTreeSet::from_iter(seen.filter_map(|it| Some(it.etag.as_ref()?.to_string())));
                drop(watch);
                self.reported.lock().ended_everywhere.extend(&ended - &present);
            }
            Some(TargetStatus { error: Some(error), .. }) if error.contains("--recover-from") => self.recover().await?,
            _ => {}
        }
        Ok(status)
    }

    /// Recovers the pair from the side that was never restored, or else in any way. The request may fail.
    async fn recover(&self) -> Result<(), Violation> {
        let was_restored = self.sides.watch.lock().was_restored;
        let recovery = match (was_restored[HOME], was_restored[SITE]) {
            (false, false) => return Err(Violation("the pair has stopped, although no disk is old".to_owned())),
            (false, true) => Recovery::Local,
            (true, false) => Recovery::Remote,
            (true, true) => self.rng.pick(&[Recovery::Local, Recovery::Remote, Recovery::Both]),
        };
        let front = self.sides.front(HOME);
        let recovered = self.at(HOME, async move |_, bucket| {
            front.sites().start_pair(&bucket, (NAME, NAME), Overwrites::LastWriterWins, Some(recovery)).await
        });
        let what = format!("recovery from {recovery:?}: {:?}", recovered.await);
        self.sides.note(turmoil::sim_elapsed().unwrap_or_default(), &what);
        Ok(())
    }

    /// Queries the replication status, and checks it against the contents of both buckets during the query.
    async fn checked_status(&self, timeout: Duration) -> Result<Option<TargetStatus>, Violation> {
        self.agreed_flag()?;
        self.sides.watch.lock().mark();
        let front = self.sides.front(HOME);
        let pending = self.at(HOME, async move |_, bucket| front.sites().status(&bucket).await);
        let Ok(Ok(mut status)) = tokio::time::timeout(timeout, pending).await else { return Ok(None) };
        // Wait for a simulation step, because the observed bucket contents are updated only between steps.
        sleep(Duration::from_millis(2)).await;
        let (status, [home, site]) = (status.targets.pop(), &self.sides.watch.lock().seen);
        let is_true = |status: &TargetStatus| {
            let count = status.last.as_ref().map(|last| last.versions);
            home.iter().any(|it| site.contains(it) && count.is_none_or(|count| count == it.len() as u64))
        };
        match status {
            Some(status) if status.state == TargetState::Proven && !is_true(&status) => Err(Violation(format!(
                "the status is `proven`, but does not match the data: {status:?}, for {home:?} and {site:?}"
            ))),
            status => Ok(status),
        }
    }

    /// Writes at the other site, then races with the replication pass that copies the write. The racing step runs just
    /// before the pass writes, or just after it with the network link cut. Random timing would rarely hit these few
    /// milliseconds.
    async fn race(&self, side: usize) -> Outcome<()> {
        let key = self.rng.pick(&KEYS);
        self.put(1 - side, key).await?;
        sleep(Duration::from_millis(2)).await;
        let sent = self
            .versions(1 - side)
            .into_iter()
            .find(|version| version.key == key)
            .ok_or("the version no longer exists")?;
        let (until, round) = (turmoil::elapsed() + RACE_TIMEOUT, self.sides.watch.lock().rounds[side]);
        let is_early = self.sides.mode == Mode::LastWriterWins && self.rng.below(2) == 0;
        while turmoil::elapsed() < until {
            if is_early && self.sides.watch.lock().rounds[side] != round {
                sleep(self.rng.millis(0, 150)).await;
                return self.put(side, key).await;
            }
            if self.versions(side).contains(&sent) {
                *self.sides.front(SITE).link.lock() = Link::Cut;
                let removed = self.remove(side, Ok(sent)).await;
                sleep(self.rng.millis(10, 100)).await;
                *self.sides.front(SITE).link.lock() = Link::Sound;
                return removed;
            }
            sleep(Duration::from_millis(1)).await;
        }
        Err("the version was not replicated in time".to_owned())
    }

    async fn put(&self, side: usize, key: &'static str) -> Outcome<()> {
        let replaces = self.sides.mode == Mode::LastWriterWins;
        let replaced = self.versions(side).into_iter().find(|version| replaces && version.key == key);
        let condition = match replaced.as_ref().and_then(|version| version.etag.clone()) {
            Some(etag) => Precondition::matches(etag),
            None if replaces => Precondition::absent(),
            None => Precondition::default(),
        };
        let body = Bytes::from(format!("{:016x}", self.rng.below(u64::MAX)).repeat(self.rng.pick(&[1, 1, 1100])));
        // A tier does not return to the state of an old disk image, so the image would reference deleted objects.
        let storage_class = any_class(&self.rng).filter(|_| !self.sides.restores);
        let request = PutRequest { condition, storage_class, ..PutRequest::default() };
        let put =
            self.at(side, async move |store, bucket| store.put_object(&bucket, key, request, Box::new(body)).await);
        let etag = self.end(replaced.as_ref(), put).await?.etag;
        self.reported.lock().written.insert(etag.to_string());
        Ok(())
    }

    async fn remove(&self, side: usize, version: Outcome<Version>) -> Outcome<()> {
        let version = version?;
        let conditions = version.etag.clone().map(Precondition::matches).unwrap_or_default();
        let deletion = Deletion { version: Some(version.name), conditions, ..Deletion::of(&version.key) };
        let removed = self.at(side, async move |store, bucket| store.delete_object(&bucket, deletion).await);
        self.end(Some(&version), removed).await.map(drop)
    }

    async fn hide_or_tag(&self, side: usize) -> Outcome<()> {
        let Version { key, name, etag, .. } = self.any_version(side)?;
        if self.sides.mode != Mode::LastWriterWins && self.rng.below(2) == 0 {
            return self
                .at(side, async move |store, bucket| store.delete_object(&bucket, Deletion::of(&key)).await.map(drop))
                .await;
        }
        let tags = [("tag".to_owned(), self.rng.below(3).to_string())].into();
        let tagged = self.at(side, async move |store, bucket| {
            store.object_settings().set_tags(&bucket, &key, Some(name), tags).await
        });
        self.reported.lock().tagged.extend(etag.map(|etag| etag.to_string()));
        tagged.await
    }

    async fn flip(&self, side: usize) -> Outcome<()> {
        let Ok(Some(old)) = self.agreed_flag() else { return Err("the sides differ".to_owned()) };
        let new = if old == "on" { "off" } else { "on" }.to_owned();
        let tags = [(FLAG.to_owned(), new.clone())].into();
        self.reported.lock().flag = None;
        self.at(side, async move |store, bucket| store.object_settings().set_tags(&bucket, FLAG, None, tags).await)
            .await?;
        self.reported.lock().flag = Some(new);
        Ok(())
    }

    /// Returns the value of the toggled tag if both sites are running and agree on it. It must be the last value set.
    fn agreed_flag(&self) -> Result<Option<String>, Violation> {
        let shown = |side: usize| {
            self.sides.machines[side].node()?;
            let flag = self.versions(side).into_iter().find(|version| version.key == FLAG)?;
            Some(flag.tags.get(FLAG).cloned().unwrap_or_default())
        };
        self.sides.watch.lock().look(&self.sides.machines);
        let agreed = shown(HOME).filter(|home| shown(SITE).as_ref() == Some(home));
        let is_sure = self.sides.mode != Mode::OneWay && !self.sides.has_lost_base.load(Ordering::Relaxed);
        match (&agreed, &self.reported.lock().flag) {
            (Some(shown), Some(set)) if shown != set && is_sure => {
                Err(Violation(format!("a tag was set to {set}, but the change was reverted")))
            }
            _ => Ok(agreed),
        }
    }

    /// Sets the bucket quota. A quota of one byte rejects most writes, including those of replication.
    async fn set_quota(&self, side: usize, bytes: Option<u64>) -> Outcome<()> {
        let quota = bytes.map(|bytes| Quota { bytes: Some(bytes), objects: None });
        self.at(side, async move |store, bucket| store.buckets().set_quota(&bucket, quota).await).await
    }

    /// Returns the ETags of the object bodies that lost a replication conflict. Each is read from the snapshot that
    /// should preserve it.
    async fn losers(&self) -> Result<BTreeSet<String>, Violation> {
        let (front, mut losers) = (self.sides.front(HOME), BTreeSet::new());
        let listed = self.at(HOME, async move |_, bucket| front.sites().conflicts(&bucket).await).await;
        for LostVersion { key, site, snapshot, version, .. } in listed.into_iter().flat_map(|list| list.lost) {
            let side = if site.is_some() { SITE } else { HOME };
            match self.at(side, async move |store, _| read(&store, &snapshot, &key).await).await {
                Ok((etag, _)) => drop(losers.insert(etag.to_string())),
                Err(_) if version.is_some() || self.sides.mode == Mode::Versioned => {}
                Err(_) if self.sides.has_lost_base.load(Ordering::Relaxed) => {}
                Err(error) => return Err(Violation(format!("the losing version of a conflict was not kept: {error}"))),
            }
        }
        Ok(losers)
    }

    /// Awaits a step that replaces or deletes `version`, and records the outcome.
    async fn end<T>(&self, version: Option<&Version>, step: impl Future<Output = Outcome<T>>) -> Outcome<T> {
        let body = version.and_then(|version| Some(version.etag.as_ref()?.to_string()));
        let outcome = step.await;
        let mut reported = self.reported.lock();
        reported
            .given_up
            .extend(body.clone().filter(|_| outcome.as_ref().err().is_none_or(|error| error == UNANSWERED)));
        reported.ended.extend(body.filter(|_| outcome.is_ok()));
        outcome
    }

    fn versions(&self, side: usize) -> Vec<Version> {
        self.sides.watch.lock().now(side)
    }

    fn any_version(&self, side: usize) -> Outcome<Version> {
        let versions = Vec::from_iter(self.versions(side).into_iter().filter(|version| version.key != FLAG));
        if versions.is_empty() {
            Err("no version exists".to_owned())
        } else {
            Ok(self.rng.pick(&Vec::from_iter(&versions)).clone())
        }
    }

    /// Runs `work` on the replicated bucket in the cluster with index `side`.
    async fn at<T, E, F>(&self, side: usize, work: impl FnOnce(Store, Bucket) -> F + Send + 'static) -> Outcome<T>
    where
        T: Send + 'static,
        E: ToString,
        F: Future<Output = Result<T, E>> + Send,
    {
        let visit = self.sides.machines[side].door.visit(|node| async move {
            let bucket = node.store.buckets().find(NAME).await.map_err(|error| error.to_string())?;
            work(node.store, bucket).await.map_err(|error| error.to_string())
        });
        visit.await.unwrap_or_else(|_| Err(UNANSWERED.to_owned()))
    }
}

fn site(url: String) -> NewSite {
    let (region, limits) = ("us-east-1".to_owned(), Vec::new());
    let options =
        SiteOptions { url, region, plain: false, identities: false, every_seconds: 1, hold_seconds: 3600, limits };
    NewSite { name: NAME.to_owned(), access_key: ACCESS_KEY.to_owned(), secret_key: SECRET_KEY.to_owned(), options }
}

fn rule() -> ReplicationRule {
    let [id, site, bucket] = [NAME; 3].map(str::to_owned);
    ReplicationRule {
        id,
        priority: 0,
        is_enabled: true,
        prefix: String::new(),
        site,
        bucket,
        sends_markers: true,
        removes: true,
    }
}
