//! The last step of a start: the background tasks, and the RPC handlers that need a running node.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use env::Env;
use placement::NodeId;
use tokio::sync::watch;

use super::Parts;
use crate::cluster::Cluster;
use crate::controller::Controller;
use crate::disks::monitor::Monitor;
use crate::divergence::{Comparison, MarksHandler};
use crate::error::Result;
use crate::follow::Follower;
use crate::health::capacity::CapacityHandler;
use crate::health::disk_reports::DiskReports;
use crate::health::liveness::Liveness;
use crate::health::metadata::{MetadataHandler, MetadataWatcher};
use crate::health::watcher::Watcher;
use crate::membership::certificate_renewal::Renewal;
use crate::membership::join::JoinHandler;
use crate::metadata_access::{LocalCopy, MetadataAccess};
use crate::metadata_copies::CopyKeeper;
use crate::rebuild_priority::RebuildRoom;
use crate::remote_metadata::{HistoryKeeper, MetadataService};
use crate::rpc::Method;
use crate::shards::{RemoteDisks, ShardService};
use crate::space::LocalSpace;
use crate::timekeeping::{ClockHandler, ClockReader};
use crate::upgrade::Upgrader;
use crate::witness::PositionHandler;

impl Parts {
    /// Starts the background tasks, and registers the remaining RPC handlers.
    pub(super) async fn begin_to_watch(
        self,
        cluster: &Cluster,
        mut monitor: Monitor,
        renewal: Option<Renewal>,
        begins: bool,
    ) -> Result<()> {
        let members = watch::Sender::new(BTreeSet::new());
        let (mut liveness, gossip, down) =
            Liveness::new(&self.env, self.node(), self.links.peers.clone(), members.subscribe());
        let watcher = Watcher::begin(cluster).await;
        let follower = Follower {
            node: self.node(),
            consensus: self.consensus.clone(),
            publisher: cluster.publisher.clone(),
            peers: self.links.peers.clone(),
            server: self.links.server(),
            disks: RemoteDisks::new(self.env.clone(), self.links.peers.clone()),
            members,
            env: self.env.clone(),
            availability_tracker: cluster.availability_tracker.clone(),
            paused: cluster.paused.clone(),
            down: down.clone(),
        };
        follower.refresh(&BTreeSet::new())?;
        let (tasks, stopping) = (&cluster.tasks, || cluster.stopping.subscribe());
        match self.consensus.as_ref() {
            MetadataAccess::Local(local) => {
                self.begin_metadata_work(cluster, local, (&mut monitor, begins), down).await?
            }
            MetadataAccess::Remote(remote) => {
                let mut history = HistoryKeeper::new(self.env.clone(), remote.clone());
                history.update(&cluster.publisher).await?;
                tasks.service("history", |job| history.run(job, cluster.publisher.clone()));
                tasks.service("cluster-state", |job| remote.clone().refresh_periodically(job));
                let copies = CopyKeeper::new(cluster, remote.clone(), &self.config, self.lineage_id());
                tasks.draining_service("metadata-copy", |job, _| copies.run(job, stopping()));
                liveness.depend_on(remote.state.clone());
            }
        }
        tasks.draining_service("availability", |_, _| watcher.run(stopping()));
        tasks.draining_service("disk-monitor", |job, _| monitor.run(job, stopping()));
        tasks.service("compaction", |job| LocalSpace::of(cluster).connect_workers(job));
        tasks.draining_service("topology", |job, _| follower.run(job, stopping()));
        if let Some(server) = self.links.server() {
            let (levels, served) = (self.links.levels.clone(), cluster.served_shards.clone());
            let shards = ShardService::new(self.env.clone(), levels, cluster.publisher.clone(), served);
            server.register(&ShardService::METHODS, Arc::new(shards));
            server.register(&[Method::Gossip], Arc::new(gossip));
            server.register(&[Method::OldestReader], cluster.read_watermarks.clone());
            let capacities = CapacityHandler { publisher: cluster.publisher.clone() };
            cluster.node_queries.serve(&server);
            server.register(&[Method::Measure], cluster.speed_meter.clone());
            server.register(
                &[Method::AddDisk, Method::AddDiskOfKind, Method::InspectDirectory],
                cluster.additions.clone(),
            );
            server.register(&[Method::DiskRooms], Arc::new(capacities));
            server.register(&[Method::Space], Arc::new(LocalSpace::of(cluster)));
            server.register(&[Method::MetadataDisks], Arc::new(DiskReports::of(cluster)));
            server.register(&[Method::Erasure], cluster.erasures.clone());
            tasks.draining_service("liveness", |_, _| liveness.run(stopping(), cluster.leaving.subscribe()));
        }
        if let Some(renewal) = renewal {
            tasks
                .draining_service("node-certificate", |job, _| renewal.run(job, cluster.publisher.clone(), stopping()));
        }
        Ok(())
    }

    /// Starts the tasks and registers the handlers that need the `local` copy of the metadata.
    async fn begin_metadata_work(
        &self,
        cluster: &Cluster,
        local: &LocalCopy,
        (monitor, begins): (&mut Monitor, bool),
        down: watch::Receiver<BTreeSet<NodeId>>,
    ) -> Result<()> {
        let (LocalCopy { raft, witnesses, opened }, node) = (local, self.node());
        let (env, peers) = (&self.env, &self.links.peers);
        let mut controller = Controller {
            env: env.clone(),
            consensus: raft.clone(),
            tables: cluster.tables.clone(),
            room: RebuildRoom { node, publisher: cluster.publisher.clone(), peers: peers.clone() },
            absence_max: self.config.absence_max,
            period: self.config.probe_interval,
            down: down.clone(),
            silent_disks: BTreeMap::new(),
            silent_nodes: BTreeMap::new(),
            needed_at: BTreeMap::new(),
            unused_from: BTreeMap::new(),
            change_index: None,
        };
        if raft.is_leader() {
            // This run of the controller assigns slots to the disks, so that a standalone node is writable as soon as
            // it has started.
            controller.work_at_start().await?;
        }
        if begins && !cluster.role.stores_shards() {
            cluster.tables.store_vacant().await?;
        }
        if witnesses.is_transient() {
            // The startup has committed its own changes in memory. No change of a client may follow them.
            opened.log.stop_writes();
        } else if begins {
            // An interrupted first start may have left only one metadata mirror, so the others are added now. Later
            // starts add mirrors in the background.
            monitor.mirror().await;
        }
        let (tasks, stopping) = (&cluster.tasks, || cluster.stopping.subscribe());
        let clocks = ClockReader::new(env.clone(), node, raft.clone(), peers.clone());
        tasks.draining_service("clock-comparison", |_, _| clocks.run(stopping()));
        Upgrader { env: env.clone(), node, consensus: raft.clone(), peers: peers.clone() }.start(tasks);
        tasks.draining_service("controller", |job, _| controller.run(job, stopping()));
        let Some(server) = self.links.server() else { return Ok(()) };
        server.register(&[Method::ReadClock], Arc::new(ClockHandler::new(env.clock.clone(), raft.clone())));
        // A node that got its first certificate during this start has had no server until then.
        let positions = PositionHandler { env: env.clone(), opened: opened.clone(), floor: witnesses.floor() };
        server.register(&[Method::Position], Arc::new(positions));
        let join = JoinHandler {
            env: Env { clock: cluster.clock(), ..env.clone() },
            cluster_id: self.identity.cluster_id,
            lineage_id: self.lineage_id(),
            consensus: raft.clone(),
            secret: self.links.secret().cloned(),
            node,
            peers: peers.clone(),
        };
        server.register(&[Method::Join, Method::JoinWithRole], Arc::new(join));
        server.register(&[Method::EffectsMarks], Arc::new(MarksHandler(raft.clone())));
        let reporter = MetadataHandler { consensus: raft.clone(), witnesses: witnesses.clone() };
        server.register(&[Method::Metadata], Arc::new(reporter));
        let service = MetadataService::new(cluster, raft.clone(), self.config.query_threads);
        server.register(&MetadataService::METHODS, Arc::new(service));
        let comparison = Comparison { env: env.clone(), node, consensus: raft.clone(), peers: peers.clone() };
        let metadata = MetadataWatcher { env: env.clone(), node, consensus: raft.clone(), peers: peers.clone(), down };
        tasks.draining_service("metadata-watcher", |_, _| metadata.run(stopping()));
        tasks.draining_service("divergence", |job, _| comparison.run(job, stopping()));
        Ok(())
    }
}
