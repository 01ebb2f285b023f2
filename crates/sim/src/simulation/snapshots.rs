//! A workload that creates, rereads and deletes snapshots and forks while clients write and machines crash.
//!
//! Creating a snapshot is an atomic read of every key, so it must be linearizable with all other operations. The
//! content of a snapshot must never change. After all snapshots are deleted, no unreferenced data may remain. Forks are
//! emptied and restored, atomically or key by key, and must then have their earlier content.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use meta::command::FORK_BASE;
use meta::query;
use parking_lot::Mutex;
use store::bucket::NewBucket;
use store::list::ListRequest;
use store::snapshot::{KeySelection, TakeSnapshot};
use store::{Deletion, Error, Store};

use super::client::{BUCKET, read, sleep};
use super::copyist::Copyist;
use super::history::{Begun, History};
use super::linear::{Effect, Version};
use super::machine::Machine;
use super::references;
use crate::oracle::Violation;
use crate::rng::Rng;

/// Maximum number of snapshots and forks at a time.
const KEPT_MAX: usize = 4;
/// The request timeout.
const TIMEOUT: Duration = Duration::from_secs(60);
/// Interval between retries.
const INTERVAL: Duration = Duration::from_millis(300);

/// The snapshot workload, with the expected content of each snapshot.
pub(super) struct Historian {
    machines: Arc<Vec<Arc<Machine>>>,
    history: Arc<Mutex<History>>,
    copyist: Copyist,
    rng: Rng,
    kept: Mutex<Vec<Kept>>,
}

/// A snapshot or a fork that the snapshot workload tracks.
struct Kept {
    name: String,
    is_fork: bool,
    /// The expected content of the snapshot or fork. `None` if it could not be listed, or if an operation on it had an
    /// unknown outcome.
    content: Option<BTreeMap<String, Version>>,
}

impl Historian {
    pub(super) fn new(machines: Arc<Vec<Arc<Machine>>>, history: Arc<Mutex<History>>, seed: u64) -> Self {
        let copyist = Copyist { machines: machines.clone(), history: history.clone(), rng: Rng::new(!seed) };
        Self { machines, history, copyist, rng: Rng::new(seed), kept: Mutex::default() }
    }

    /// Creates, reads and deletes snapshots until virtual time `until`, concurrently with the copy workload.
    pub(super) async fn work(&self, until: Duration) -> Result<(), Violation> {
        tokio::try_join!(self.keep_snapshots(until), self.copyist.work(until)).map(drop)
    }

    async fn keep_snapshots(&self, until: Duration) -> Result<(), Violation> {
        for number in 0.. {
            sleep(self.rng.millis(50, 900)).await;
            if until <= turmoil::elapsed() {
                break;
            }
            let kept = self.kept.lock().len();
            match self.rng.below(8) {
                0..3 if kept < KEPT_MAX => {
                    self.take(format!("s{number}")).await?;
                    self.empty_and_restore(kept, format!("u{number}")).await?;
                }
                _ if kept == 0 => {}
                6 => self.empty_and_restore(self.any_of(kept), format!("u{number}")).await?,
                7 => self.delete(self.any_of(kept)).await,
                _ => drop(self.look_into(self.any_of(kept)).await?),
            }
        }
        Ok(())
    }

    /// Verifies and deletes all snapshots after all faults have ended.
    ///
    /// # Errors
    ///
    /// Returns [`Violation`] if a snapshot has changed, or if a snapshot or unreferenced data remains at `deadline`.
    pub(super) async fn look(&self, deadline: Duration) -> Result<(), Violation> {
        let late = |what: &str| Violation(format!("{what} after all faults have ended"));
        while !self.kept.lock().is_empty() {
            while !self.look_into(0).await? {
                if deadline < turmoil::elapsed() {
                    return Err(late("a snapshot is still unreadable"));
                }
                sleep(INTERVAL).await;
            }
            self.delete(0).await;
            if deadline < turmoil::elapsed() {
                return Err(late("a snapshot cannot be deleted"));
            }
        }
        self.copyist.look(deadline).await?;
        while !self.is_clean().await? {
            if deadline < turmoil::elapsed() {
                return Err(late("unreferenced data remains"));
            }
            sleep(INTERVAL).await;
        }
        Ok(())
    }

    fn any_of(&self, count: usize) -> usize {
        usize::try_from(self.rng.below(count as u64)).expect("an index fits")
    }

    fn note(&self, what: &str) {
        self.history.lock().note(turmoil::sim_elapsed().unwrap_or_default(), &format!("historian: {what}"));
    }

    /// Runs `work` on a random machine. Returns `None` if there is no response.
    async fn request<T, F>(&self, work: impl FnOnce(Store) -> F + Send + 'static) -> Option<Result<T, Error>>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, Error>> + Send + 'static,
    {
        let machine = &self.machines[self.any_of(self.machines.len())];
        let response = tokio::time::timeout(TIMEOUT, machine.door.visit(|node| work(node.store)));
        response.await.ok().and_then(Result::ok)
    }

    async fn take(&self, name: String) -> Result<(), Violation> {
        let begun: Vec<(String, Begun)> = {
            let mut history = self.history.lock();
            let keys: Vec<String> = history.keys().into_iter().filter(|key| history.has_space(key)).collect();
            keys.into_iter().map(|key| (key.clone(), history.begin(&key, Effect::Read(None)))).collect()
        };
        let (own_name, is_fork) = (name.clone(), self.rng.below(2) == 0);
        let taken = self.request(move |store| async move {
            let bucket = store.buckets().find(BUCKET).await?;
            if is_fork {
                store.snapshots().fork(&bucket, NewBucket::new(&own_name, &bucket.owner)).await
            } else {
                store.snapshots().take(TakeSnapshot::manual(bucket.id, own_name)).await
            }
        });
        let is_taken = matches!(taken.await, Some(Ok(_)));
        let name = if is_fork { name } else { format!("{BUCKET}--at-{name}") };
        self.note(&format!("{name}, taken: {is_taken}"));
        let content = if is_taken { self.list(&name).await? } else { None };
        let mut history = self.history.lock();
        for (key, begun) in &begun {
            match &content {
                Some(content) => history.end(begun, Effect::Read(content.get(key).copied())),
                None => history.forget(begun),
            }
        }
        self.kept.lock().push(Kept { name, is_fork, content });
        Ok(())
    }

    async fn list(&self, name: &str) -> Result<Option<BTreeMap<String, Version>>, Violation> {
        let (name, request) = (name.to_owned(), ListRequest { limit: 1000, ..ListRequest::default() });
        let listed = self.request(|store| async move {
            store.listings().objects(&store.buckets().find(&name).await?, &request).await
        });
        let Some(Ok(page)) = listed.await else { return Ok(None) };
        let history = self.history.lock();
        let versions = page.objects.iter().map(|object| {
            let version = history.version_of(&object.key, &object.etag)?;
            Ok((object.key.clone(), version))
        });
        versions.collect::<Result<_, _>>().map(Some)
    }

    /// Compares a snapshot with its expected content, and returns whether all of it was readable.
    async fn look_into(&self, position: usize) -> Result<bool, Violation> {
        let known = self.kept.lock().get(position).map(|kept| (kept.name.clone(), kept.content.clone()));
        let Some((name, Some(content))) = known else { return Ok(true) };
        let Some(listed) = self.list(&name).await? else { return Ok(false) };
        if listed != content {
            return Err(Violation(format!("{name} has changed from {content:?} to {listed:?}")));
        }
        for (key, version) in content {
            let (bucket, owned) = (name.clone(), key.clone());
            match self.request(|store| async move { read(&store, &bucket, &owned).await }).await {
                Some(Ok((_, body))) => {
                    let (written, _) = self.history.lock().written(&key, version);
                    if written.content() != body {
                        return Err(Violation(format!(
                            "{key} in {name}: the {} bytes read do not match {written:?}",
                            body.len()
                        )));
                    }
                }
                Some(Err(Error::NoSuchKey | Error::NoSuchBucket)) => {
                    return Err(Violation(format!("{key} is missing from {name}")));
                }
                Some(Err(_)) | None => return Ok(false),
            }
        }
        self.note(&format!("{name} is unchanged"));
        Ok(true)
    }

    /// Deletes all objects of a fork, and restores them from its base snapshot.
    async fn empty_and_restore(&self, position: usize, undo: String) -> Result<(), Violation> {
        // Clear the fork's expected content until the restore responds. Without a response, neither the content nor the
        // time at which the last command takes effect is known.
        let (name, content) = match &mut self.kept.lock()[position] {
            Kept { name, is_fork: true, content } => (name.clone(), content.take()),
            Kept { .. } => return Ok(()),
        };
        let Some(content) = content else { return Ok(()) };
        let (fork, keys) = (name.clone(), content.keys().cloned().collect::<Vec<_>>());
        let is_by_key = self.rng.below(2) == 0;
        let restored = self.request(move |store| async move {
            let bucket = store.buckets().find(&fork).await?;
            for key in keys {
                store.delete_object(&bucket, Deletion::of(&key)).await?;
            }
            let base = store.snapshots().find(&bucket, FORK_BASE).await?.bucket;
            if !is_by_key {
                return store.snapshots().restore(&bucket, &base, &undo, None).await;
            }
            let all = KeySelection::Page { prefix: String::new(), after: None, limit: 1000 };
            store.snapshots().carry_out(&mut store.snapshots().plan_restore(&bucket, &base, all).await?).await
        });
        if matches!(restored.await, Some(Ok(()))) {
            self.note(&format!("{name} is restored, key by key: {is_by_key}"));
            self.kept.lock()[position].content = Some(content);
            self.look_into(position).await?;
        }
        Ok(())
    }

    /// Deletes a snapshot, or a fork with its snapshots. It stays tracked unless the deletion is confirmed.
    async fn delete(&self, position: usize) {
        let Some(name) = self.kept.lock().get(position).map(|kept| kept.name.clone()) else { return };
        let owned = name.clone();
        let deleted = self.request(|store| async move {
            let bucket = store.buckets().find(&owned).await?;
            if bucket.snapshot_of.is_some() {
                return store.buckets().delete(&bucket).await;
            }
            for snapshot in store.snapshots().list(&bucket).await?.into_iter().skip(1) {
                match store.buckets().delete(&snapshot.bucket).await {
                    Err(Error::NoSuchBucket) => {}
                    deleted => deleted?,
                }
            }
            store.buckets().remove(&bucket).await
        });
        if matches!(deleted.await, Some(Ok(()) | Err(Error::NoSuchBucket))) {
            self.note(&format!("{name} is deleted"));
            self.kept.lock().retain(|kept| kept.name != name);
        } else {
            // The unconfirmed deletion may still take effect at any time, so the expected content is unknown.
            self.kept.lock()[position].content = None;
        }
    }

    /// Triggers garbage collection on a random machine, and returns whether all stored data is referenced afterwards.
    async fn is_clean(&self) -> Result<bool, Violation> {
        let machine = &self.machines[self.any_of(self.machines.len())];
        let pending = machine.door.visit(|node| async move {
            drop(node.maintenance.reclaim(store::BundleSelection::Due).await);
            let reading = node.cluster.consensus().read().await;
            references::check(&node)?;
            Ok(matches!(reading.and_then(|reading| query::unreferenced_since(reading.view.as_ref())), Ok(None)))
        });
        pending.await.unwrap_or(Ok(false))
    }
}
