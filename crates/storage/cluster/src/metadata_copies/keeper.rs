//! [`CopyKeeper`]: the job with which a storage node becomes a holder, and keeps its copy of the metadata current.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use disk::Disk;
use env::Env;
use jobs::JobHandle;
use meta::record::IntentEpoch;
use meta::{Consensus, level, query};
use meta_engine::{MetaConfig, MetaEngine, SnapshotHeader};
use placement::NodeId;
use tokio::sync::watch;

use super::holders::{HOLDERS, Holders};
use super::{DELAY_MAX, directory};
use crate::cluster::Cluster;
use crate::config::ClusterConfig;
use crate::documents;
use crate::error::{Error, Result};
use crate::health::metadata::MetadataReport;
use crate::membership::nodes::{NODES, Nodes};
use crate::membership::recovery::TERMS;
use crate::raft::transfer::Source;
use crate::remote_metadata::RemoteMetadata;
use crate::rpc::{AppliedState, Call, Method, Peers};
use crate::topology::{Publisher, Topology};

/// The interval between two checks of the holders, and between two attempts to fetch a snapshot.
const INTERVAL: Duration = Duration::from_secs(1);
/// Timeout for a metadata node to flush its state.
const OFFER_DEADLINE: Duration = Duration::from_secs(60);

/// The mean interval between copies, as a divisor of the longest delay: a minute. Each costs a metadata node a flush.
const PERIOD_SHARE: u32 = 15;
/// The number of copies that may follow each other at once after a quiet time, as a rotation of the CA needs them.
const BURST: u32 = 15;
/// The pause after a failure of the own disk, as a multiple of the longest delay.
const REST_FACTOR: u32 = 4;

/// A copy needs room for this multiple of the size of the metadata. It is compacted when it has grown to that.
const ROOM_FACTOR: u64 = 2;
/// Limits of the copy's engine, which serves no reader and appends no entry, in bytes.
const PAGE_CACHE_SIZE: usize = 16 << 20;
const LOG_SEGMENT_SIZE: u64 = 256 << 10;

/// The open copy.
#[derive(Clone)]
struct OpenCopy {
    disk: Arc<Disk>,
    engine: Arc<MetaEngine>,
}

/// Keeps the copy of this storage node.
pub(crate) struct CopyKeeper {
    env: Env,
    node: NodeId,
    remote: Arc<RemoteMetadata>,
    peers: Arc<Peers>,
    publisher: Arc<Publisher>,
    config: MetaConfig,
    /// The time after which nothing waits for a fetch.
    delay_max: Duration,
    copy: Option<OpenCopy>,
    /// The intent epoch in which the disks were last brought in line with the list of holders.
    settled_in: Option<IntentEpoch>,
    /// A monotonic time that each copy advances by a period. It limits the rate of copies.
    paid_until: Duration,
}

impl CopyKeeper {
    pub(crate) fn new(
        cluster: &Cluster,
        remote: Arc<RemoteMetadata>,
        config: &ClusterConfig,
        lineage_id: u128,
    ) -> Self {
        Self {
            env: cluster.env.clone(),
            node: cluster.node(),
            remote,
            peers: cluster.links.peers.clone(),
            publisher: cluster.publisher.clone(),
            config: MetaConfig {
                lineage_id: Some(lineage_id),
                mirror_count: 1,
                prefetch_threads: 0,
                page_cache_bytes: config.meta.page_cache_bytes.min(PAGE_CACHE_SIZE),
                log_segment_bytes: LOG_SEGMENT_SIZE,
                ..config.meta
            },
            delay_max: config.absence_max.clamp(INTERVAL * 4, DELAY_MAX),
            copy: None,
            settled_in: None,
            paid_until: Duration::ZERO,
        }
    }

    /// Keeps the copy until `stopping` is set.
    pub(crate) async fn run(mut self, job: JobHandle, mut stopping: watch::Receiver<bool>) {
        let work = async {
            loop {
                job.record(&self.run_pass().await);
                self.env.clock.sleep(INTERVAL).await;
            }
        };
        tokio::select! {
            biased;
            _ = stopping.wait_for(|stopping| *stopping) => {}
            () = work => {}
        }
        self.close().await;
    }

    async fn run_pass(&mut self) -> Result<()> {
        if self.copy.as_ref().is_some_and(|copy| !is_usable(&self.publisher.current(), &copy.disk)) {
            self.close().await;
        }
        let view = self.remote.newest().view;
        if view.level() < level::METADATA_COPIES || !self.remote.state.is_recent() {
            return Ok(());
        }
        let (holders, nodes) = (Holders::read(view.as_ref())?, documents::read(view.as_ref(), NODES)?);
        let (epoch, _) = query::intent_epochs(view.as_ref())?;
        let (started, period) = (self.env.clock.monotonic(), self.delay_max / PERIOD_SHARE);
        let is_due = match holders.needs(&nodes, self.node) {
            true => holders.awaits(self.node),
            false => holders.lists(self.node) || self.copy.is_some(),
        };
        if (!is_due && self.settled_in == Some(epoch)) || started + period * BURST < self.paid_until {
            return Ok(());
        }
        let is_holder = (is_due || holders.lists(self.node)) && self.update(&nodes, epoch).await?;
        if is_holder {
            self.paid_until = self.paid_until.max(self.env.clock.monotonic()) + period;
        } else {
            self.close().await;
        }
        self.set_others_aside(epoch).await?;
        self.settled_in = Some(epoch);
        Ok(())
    }

    /// Enters this node as a holder, and brings its copy up to date. Returns whether the node is still a holder.
    async fn update(&mut self, nodes: &Nodes, epoch: IntentEpoch) -> Result<bool> {
        // A copy with a higher index belongs to a history that the metadata nodes have lost.
        let newest = self.remote.read().await?.index;
        let (node, reopened) = (self.node, self.reopen(newest, epoch).await);
        let index = self.copy.as_ref().and_then(|copy| copy.engine.applied()).map_or(0, |id| id.index);
        if !change_holders(&self.remote, |holders| holders.enter(nodes, node, index)).await? {
            return Ok(false);
        }
        let wanted = self.remote.newest().index;
        let fetched = match reopened {
            Ok(()) => self.fetch_in_time(wanted).await,
            Err(error) => Err(error),
        };
        match fetched {
            Ok(Some(index)) => change_holders(&self.remote, |holders| holders.finish(nodes, node, index)).await,
            Ok(None) => Ok(true),
            Err(error) => {
                let obstacle = format!("node {} cannot keep one: {}", node.0, error.with_causes());
                tracing::warn!(error = error.with_causes(), "cannot keep a copy of the metadata");
                let is_useless =
                    |copy: &&OpenCopy| copy.engine.applied().is_none() || matches!(error, Error::NoCopy { .. });
                let useless = self.copy.as_ref().filter(is_useless).map(|copy| copy.disk.path().to_owned());
                self.close().await;
                if let Some(disk) = useless {
                    // If the deletion fails, the rest is set aside.
                    let env = self.env.clone();
                    drop(self.env.blocking(move || directory::delete(&env, &disk)).await);
                }
                change_holders(&self.remote, |holders| holders.remove(node, Some(obstacle.clone()))).await?;
                self.paid_until = self.env.clock.monotonic() + self.delay_max * (REST_FACTOR + 1);
                Ok(false)
            }
        }
    }

    /// Opens an existing copy. Sets it aside unless the metadata, which has reached the index `newest`, continues it.
    async fn reopen(&mut self, newest: u64, epoch: IntentEpoch) -> Result<()> {
        for disk in usable_disks(&self.publisher.current()).cloned().collect::<Vec<_>>() {
            let (env, path) = (self.env.clone(), disk.path().to_owned());
            if self.copy.is_none() && self.env.blocking(move || directory::exists(&env, &path)).await? {
                self.open(disk).await?;
            }
        }
        let is_foreign = |copy: &OpenCopy| {
            let is_other = |index| newest < index || copy.engine.generation() != self.remote.state.generation();
            copy.engine.applied().is_some_and(|id| is_other(id.index))
        };
        if self.copy.as_ref().is_some_and(is_foreign) {
            self.close().await;
            self.set_others_aside(epoch).await?;
        }
        Ok(())
    }

    async fn open(&mut self, disk: Arc<Disk>) -> Result<OpenCopy> {
        let engine = MetaEngine::open(&self.env, &[directory::of(disk.path())], self.config).await?.engine;
        Ok(self.copy.insert(OpenCopy { disk, engine }).clone())
    }

    async fn close(&mut self) {
        if let Some(copy) = self.copy.take() {
            self.settled_in = None;
            copy.engine.close().await;
        }
    }

    /// Sets aside every copy but the open one.
    async fn set_others_aside(&self, epoch: IntentEpoch) -> Result<()> {
        let (env, topology) = (self.env.clone(), self.publisher.current());
        let is_open = |disk: &&Arc<Disk>| self.copy.as_ref().is_some_and(|copy| copy.disk.path() == disk.path());
        let disks = Vec::from_iter(topology.local_disks().filter(|it| !is_open(it)).map(|it| it.path().to_owned()));
        self.env.blocking(move || disks.iter().try_for_each(|disk| directory::set_aside(&env, disk, epoch.0))).await
    }

    /// As [`CopyKeeper::fetch`]. After the longest delay, the node asks the others not to wait for it.
    async fn fetch_in_time(&mut self, wanted: u64) -> Result<Option<u64>> {
        let (clock, remote, node, limit) = (self.env.clock.clone(), self.remote.clone(), self.node, self.delay_max);
        let mut fetch = pin!(self.fetch(wanted));
        loop {
            if let Some(fetched) = env::timeout(clock.as_ref(), limit, &mut fetch).await {
                return fetched;
            }
            if let Err(error) = change_holders(&remote, |holders| holders.pass_over(node)).await {
                tracing::debug!(%error, "cannot report a slow fetch of the metadata");
            }
        }
    }

    /// Makes the copy include the index `wanted`, and returns its new index. Tries the metadata nodes until one has
    /// served a snapshot. Returns `None` if the disk has left meanwhile. An error is that of this node.
    async fn fetch(&mut self, wanted: u64) -> Result<Option<u64>> {
        let mut topologies = self.publisher.subscribe();
        loop {
            let mut sources = self.remote.state.metadata_nodes();
            // The holders spread over the metadata nodes by their IDs.
            let first = usize::try_from(self.node.0).unwrap_or(0).checked_rem(sources.len()).unwrap_or(0);
            sources.rotate_left(first);
            for node in sources {
                let Some((header, size)) = self.offer(node, wanted).await else { continue };
                let (copy, source) = (self.with_room(size).await?, Source { node, peers: self.peers.clone() });
                let installed = tokio::select! {
                    biased;
                    _ = topologies.wait_for(|topology| !is_usable(topology, &copy.disk)) => return Ok(None),
                    installed = copy.install(&self.env, &header, &source) => installed?,
                };
                if installed {
                    return Ok(Some(header.applied().index));
                }
            }
            self.env.clock.sleep(INTERVAL).await;
        }
    }

    /// Returns a snapshot of `node` in this node's generation that includes `wanted`, and the size of its packs.
    async fn offer(&self, node: NodeId, wanted: u64) -> Option<(SnapshotHeader, u64)> {
        let report = self.peers.call(node, Call::new(Method::Metadata, &(), OFFER_DEADLINE / 10)).await.ok()?;
        let size = report.parse::<MetadataReport>(node).ok()?.stored_bytes;
        let offer = self.peers.call(node, Call::new(Method::OfferCopy, &wanted, OFFER_DEADLINE)).await.ok()?;
        let header = offer.parse::<Option<SnapshotHeader>>(node).ok()??;
        let generation = header.applied().term / TERMS;
        (generation == self.remote.state.generation()).then_some((header, size))
    }

    /// Returns the copy, if its disk has room for metadata of `size` bytes. A new copy goes to the emptiest disk.
    async fn with_room(&mut self, size: u64) -> Result<OpenCopy> {
        let (mut disks, mut used) = (Vec::from_iter(usable_disks(&self.publisher.current()).cloned()), 0);
        if let Some(OpenCopy { disk, engine }) = &self.copy {
            // Each installation cancels the engine's own collection, which may therefore never finish.
            if ROOM_FACTOR * size + self.config.collect_bytes_min < engine.space().stored_bytes {
                engine.compact().await.map_err(|reason| Error::NoCopy { path: directory::of(disk.path()), reason })?;
            }
            (disks, used) = (vec![disk.clone()], engine.space().stored_bytes);
        }
        let (needed, mut rooms) = ((ROOM_FACTOR * size).saturating_sub(used).max(size / 2), Vec::new());
        for disk in disks {
            let usage = disk.usage().await?;
            rooms.push((usage.available.saturating_sub(usage.reserve), disk));
        }
        let roomiest = rooms.into_iter().max_by_key(|(room, _)| *room).filter(|(room, _)| needed < *room);
        let (_, disk) = roomiest.ok_or(Error::NoRoomForCopy { needed })?;
        match &self.copy {
            Some(copy) => Ok(copy.clone()),
            None => self.open(disk).await,
        }
    }
}

impl OpenCopy {
    /// Replaces the copy with the snapshot of `header`, and scrubs one pack. Returns `false` if `source` has failed.
    async fn install(&self, env: &Env, header: &SnapshotHeader, source: &Source) -> Result<bool> {
        let fetched = match self.engine.fetch_snapshot(header, source).await.map_err(Error::from) {
            Err(Error::Meta(meta::Error::NoQuorum)) => return Ok(false),
            fetched => fetched?,
        };
        self.engine.install_snapshot(fetched).await?;
        // The flush writes nothing, and starts a collection if one is due.
        self.engine.flush().await?;
        let engine = self.engine.clone();
        match env.blocking(move || engine.scrub_next()).await? {
            Some(scrub) if 0 < scrub.lost => {
                Err(Error::NoCopy { path: directory::of(self.disk.path()), reason: "pages are corrupt".to_owned() })
            }
            _ => Ok(true),
        }
    }
}

/// Changes the list of holders. On return, the cluster state has the change.
async fn change_holders<R: Send>(
    remote: &Arc<RemoteMetadata>,
    change: impl Fn(&mut Holders) -> R + Send + Sync,
) -> Result<R> {
    let consensus: Arc<dyn Consensus> = remote.clone();
    let changed = documents::change(&consensus, HOLDERS, |holders| Ok(change(holders))).await?;
    consensus.read().await?;
    Ok(changed)
}

/// Returns the open local disks that are not draining.
fn usable_disks(topology: &Topology) -> impl Iterator<Item = &Arc<Disk>> {
    topology.disks().values().filter(|disk| !disk.state().is_draining()).filter_map(|disk| disk.local())
}

fn is_usable(topology: &Topology, disk: &Arc<Disk>) -> bool {
    usable_disks(topology).any(|usable| Arc::ptr_eq(usable, disk))
}
