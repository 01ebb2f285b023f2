//! Writes and lists the markers by which stores that share a tier notice each other (I33).
//!
//! [`TierMarkers`] has the rule. Without a quarantine, no marker is written or read.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use cluster::{CopyCheck, TierMarkers};
use futures_util::future::join_all;
use meta::record::PoolState;
use meta::{View, query};
use placement::PoolId;

use super::connection::Connection;
use super::{RemoteTiers, connection_of, unavailable};
use crate::error::{Error, Result};
use crate::gate::Gate;
use crate::maintenance::rewrite::span_text;

/// The number of markers per quarantine, and the longest interval between two.
const MARKERS_PER_QUARANTINE: u32 = 7;
const RENEWAL_PERIOD_MAX: Duration = Duration::from_hours(24);

/// The marker that this process writes as the leader.
#[derive(Default)]
pub(super) struct Marking {
    name: u128,
    /// The monotonic time from which a new name is due.
    renewal: Duration,
    /// The last failure to write the marker, and the monotonic times of the first one and of the next attempt.
    failure: Option<(String, Duration, Duration)>,
    /// The URLs that have the marker.
    marked: BTreeSet<String>,
}

/// The state of a tier's deletion list that has entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Backlog {
    /// The entries up to this log index are due, and there is at least one.
    Due(u64),
    /// All entries wait: for their quarantine, or because another store may need them.
    Waiting,
}

impl RemoteTiers<'_> {
    /// Writes a new marker to each tier when that is due. Only the leader calls this. While a tier lacks the marker,
    /// returns the reason as a phrase.
    pub(crate) async fn renew_markers(self) -> Result<Option<String>> {
        let (config, marking) = (self.store.config(), &self.store.bodies().tiers.marking);
        let (env, classes) = (self.store.env(), self.store.cluster().topology().classes().clone());
        let mut pools = BTreeMap::from_iter(classes.pools.keys().filter_map(|id| Some((&classes.tier(*id)?.url, *id))));
        let now = env.clock.monotonic();
        if config.quarantine.is_zero() || pools.is_empty() {
            return Ok(None);
        }
        if marking.lock().renewal <= now {
            let index = self.store.metadata().read().await?.index;
            let (epoch, quarantine) = (self.epoch().await?, config.quarantine_epochs());
            // The time separates the names of clones that have inherited the state of the random numbers.
            let name = u128::from(env.clock.now().0) << u64::BITS | env.random_u128() >> u64::BITS;
            self.change_markers(|markers| markers.renew(name, (epoch, index), quarantine)).await?;
            let period = (config.quarantine / MARKERS_PER_QUARANTINE).min(RENEWAL_PERIOD_MAX).max(config.epoch_period);
            *marking.lock() = Marking { name, renewal: now + period, ..Marking::default() };
        }
        pools.retain(|url, _| !marking.lock().marked.contains(*url));
        let earlier = marking.lock().failure.clone().filter(|_| !pools.is_empty());
        if let Some((failure, ..)) = earlier.as_ref().filter(|(.., retry)| now < *retry) {
            return Ok(Some(failure.clone()));
        }
        let marked = join_all(Vec::from_iter(pools.values().map(|pool| self.mark(*pool)))).await;
        let failure = marked.into_iter().find_map(Result::err).map(|it| format!("the marker cannot be written ({it})"));
        let (since, now) = (earlier.map_or(now, |(_, since, _)| since), env.clock.monotonic());
        let retry = now + now.saturating_sub(since).min(config.epoch_period).max(config.rewrite_pause_min);
        marking.lock().failure = failure.clone().map(|failure| (failure, since, retry));
        Ok(failure)
    }

    /// Makes the next [`RemoteTiers::renew_markers`] use a new name.
    pub(crate) fn resign_marker(self) {
        *self.store.bodies().tiers.marking.lock() = Marking::default();
    }

    /// Records the markers at the tier of `pool`, which must show the present one. Call it before deletions, and after
    /// [`RemoteTiers::renew_markers`].
    pub(crate) async fn check_markers(self, pool: PoolId) -> Result<()> {
        if self.store.config().quarantine.is_zero() {
            return Ok(());
        }
        let name = self.store.bodies().tiers.marking.lock().name;
        let (url, connection) = self.connect_to(pool).await?;
        if self.review_markers(&url, &connection).await?.contains(&name) { Ok(()) } else { self.mark(pool).await }
    }

    /// Writes the present marker to the tier of `pool`, records the markers there, and deletes the earlier own ones.
    async fn mark(self, pool: PoolId) -> Result<()> {
        let marking = &self.store.bodies().tiers.marking;
        let name = marking.lock().name;
        let (url, connection) = self.connect_to(pool).await?;
        connection.put_marker(name).await?;
        let own = self.review_markers(&url, &connection).await?;
        let unlisted = || unavailable(&url, "LIST does not show the marker that was just stored");
        delete_markers(&connection, &own[..own.iter().position(|it| *it == name).ok_or_else(unlisted)?]).await;
        marking.lock().marked.insert(url);
        Ok(())
    }

    /// Lists and records the markers at a tier, and returns the store's own, oldest first.
    pub(super) async fn review_markers(self, url: &str, connection: &Connection) -> Result<Vec<u128>> {
        let listed = connection.markers().await?;
        let epoch = self.epoch().await?;
        self.change_markers(|markers| markers.note_listing(url, &listed, epoch)).await
    }

    /// Runs `removal`, which returns whether it has dropped `pool`. The store's markers go with the last use of a URL.
    pub(crate) async fn unmark_after(self, pool: PoolId, removal: impl Future<Output = Result<bool>>) -> Result<bool> {
        self.store.cluster().publish_changes().await.map_err(Error::of_document)?;
        let classes = self.store.cluster().topology().classes().clone();
        let url_of = |pool: PoolId| classes.tier(pool).map(|tier| &tier.url);
        let is_last =
            url_of(pool).is_some() && classes.pools.keys().all(|it| *it == pool || url_of(*it) != url_of(pool));
        let has_markers = is_last && !self.store.config().quarantine.is_zero();
        let tier = if has_markers { self.connect_to(pool).await.ok() } else { None };
        let is_dropped = removal.await?;
        if let Some((url, connection)) = tier.filter(|_| is_dropped) {
            self.store.bodies().tiers.marking.lock().marked.remove(&url);
            delete_markers(&connection, &self.review_markers(&url, &connection).await.unwrap_or_default()).await;
        }
        Ok(is_dropped)
    }

    /// Returns the tiers whose deletion lists have entries in this node's newest view. It contacts no other node.
    pub(crate) async fn backlogs(self) -> Result<BTreeMap<PoolId, Backlog>> {
        let classes = self.store.cluster().topology().classes().clone();
        let quarantine = self.store.config().quarantine_epochs();
        let look = move |view: &dyn View| {
            let mut backlogs = BTreeMap::new();
            for (pool, tier) in classes.pools.keys().filter_map(|pool| Some((*pool, classes.tier(*pool)?))) {
                let Some((first, _)) = query::deletions(view, pool, u64::MAX, None, 1)?.pop() else { continue };
                let (epoch, _) = query::intent_epochs(view)?;
                let (markers, is_copy) = match (TierMarkers::read(view), CopyCheck::is_marked(view)) {
                    (Ok(markers), Ok(is_copy)) => (markers, is_copy),
                    (Err(error), _) | (_, Err(error)) => return Ok(Err(error)),
                };
                // The list of a removed tier does not wait for the other store, whose deletions its markers would stop.
                let is_open = classes.pool(pool).is_some_and(|pool| pool.state == PoolState::Open);
                let is_held = is_open && (is_copy || markers.shared_for(&tier.url, epoch.0, quarantine).is_some());
                let due = markers.aged_index(epoch.0, quarantine).filter(|due| first.index <= *due && !is_held);
                backlogs.insert(pool, due.map_or(Backlog::Waiting, Backlog::Due));
            }
            Ok(Ok(backlogs))
        };
        let newest = self.store.cluster().consensus().newest();
        self.store.metadata().query_small(newest, look).await?.map_err(Error::of_document)
    }

    /// Returns the reason, as a phrase, if the markers of another store prevent deletions at `url`.
    pub(crate) async fn sharing(self, url: &str) -> Result<Option<String>> {
        let read = |view: &dyn View| Ok((TierMarkers::read(view), query::intent_epochs(view)?.0));
        let ((markers, epoch), config) = (self.store.metadata().query(read).await?, self.store.config());
        let left = markers.map_err(Error::of_document)?.shared_for(url, epoch.0, config.quarantine_epochs());
        Ok(left.map(|epochs| {
            let left = span_text(config.epoch_period.saturating_mul(u32::try_from(epochs).unwrap_or(u32::MAX)));
            format!(
                "a clone or a later state of this store has used the tier {url}, so nothing is deleted there for {left} \
                 (stop the other store if it still runs, or remove the tier from it)"
            )
        }))
    }

    async fn connect_to(self, pool: PoolId) -> Result<(String, Arc<Connection>)> {
        let url = self.store.cluster().topology().classes().tier(pool).map(|tier| tier.url.clone());
        let url = url.ok_or_else(|| Error::Unavailable { reason: format!("pool {pool} is no longer in use") })?;
        Ok((url, connection_of(self.store.bodies(), pool).await?))
    }

    async fn epoch(self) -> Result<u64> {
        Ok(self.store.metadata().query(|view| query::intent_epochs(view)).await?.0.0)
    }

    async fn change_markers<R: Send>(self, change: impl Fn(&mut TierMarkers) -> R + Send + Sync) -> Result<R> {
        TierMarkers::change(self.store.cluster(), change).await.map_err(Error::of_document)
    }
}

/// Deletes markers of this store until the tier refuses one. The others stay recorded as its own.
async fn delete_markers(connection: &Connection, names: &[u128]) {
    for &name in names {
        if let Err(error) = connection.delete_marker(&Gate::permit_for_uncommitted(), name).await {
            tracing::debug!(%error, "cannot delete an old marker at a tier");
            return;
        }
    }
}
