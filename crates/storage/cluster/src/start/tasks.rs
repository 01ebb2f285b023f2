//! The last step of a start: the background tasks, and the RPC handlers that need a running node.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use env::Env;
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
        let (liveness, gossip, down) =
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
        let mut controller = Controller {
            env: self.env.clone(),
            consensus: self.consensus.clone(),
            tables: cluster.tables.clone(),
            absence_max: self.config.absence_max,
            period: self.config.probe_interval,
            down: down.clone(),
            silent_disks: BTreeMap::new(),
            silent_nodes: BTreeMap::new(),
            needed_at: BTreeMap::new(),
        };
        if self.consensus.is_leader() {
            // This run of the controller assigns slots to the disks, so that a standalone node is writable as soon as
            // it has started.
            controller.work_at_start().await?;
        }
        if self.witnesses.is_transient() {
            // The startup has committed its own changes in memory. No change of a client may follow them.
            self.opened.log.stop_writes();
        } else if begins {
            // An interrupted first start may have left only one metadata mirror, so the others are added now. Later
            // starts add mirrors in the background.
            monitor.mirror().await;
        }
        let stopping = || cluster.stopping.subscribe();
        let upgrader = Upgrader {
            env: self.env.clone(),
            node: self.node(),
            consensus: self.consensus.clone(),
            peers: self.links.peers.clone(),
        };
        let clocks = ClockReader::new(self.env.clone(), self.node(), self.consensus.clone(), self.links.peers.clone());
        let tasks = &cluster.tasks;
        tasks.draining_service("availability", |_, _| watcher.run(stopping()));
        tasks.draining_service("clock-comparison", |_, _| clocks.run(stopping()));
        upgrader.start(tasks);
        tasks.draining_service("disk-monitor", |job, _| monitor.run(job, stopping()));
        tasks.service("compaction", |job| LocalSpace::of(cluster).connect_workers(job));
        tasks.draining_service("controller", |job, _| controller.run(job, stopping()));
        tasks.draining_service("topology", |job, _| follower.run(job, stopping()));
        if let Some(server) = self.links.server() {
            let shards = ShardService::new(self.env.clone(), cluster.publisher.clone(), cluster.served_shards.clone());
            server.register(&ShardService::METHODS, Arc::new(shards));
            server.register(&[Method::Gossip], Arc::new(gossip));
            server.register(&[Method::OldestReader], cluster.read_watermarks.clone());
            server.register(&[Method::ReadClock], Arc::new(ClockHandler::new(self.env.clock.clone())));
            let capacities = CapacityHandler { publisher: cluster.publisher.clone() };
            cluster.node_queries.serve(&server);
            server.register(&[Method::Measure], cluster.speed_meter.clone());
            server.register(&[Method::AddDisk, Method::AddDiskOfKind], cluster.additions.clone());
            server.register(&[Method::DiskRooms], Arc::new(capacities));
            server.register(&[Method::Space], Arc::new(LocalSpace::of(cluster)));
            server.register(&[Method::MetadataDisks], Arc::new(DiskReports::of(cluster)));
            // A node that got its first certificate during this start has had no server until then.
            let (env, opened, floor) = (self.env.clone(), self.opened.clone(), self.witnesses.floor());
            server.register(&[Method::Position], Arc::new(PositionHandler { env, opened, floor }));
            let join = JoinHandler {
                env: Env { clock: cluster.clock(), ..self.env.clone() },
                cluster_id: self.identity.cluster_id,
                lineage_id: self.consensus.engine().lineage_id(),
                consensus: self.consensus.clone(),
                secret: self.links.secret().cloned(),
                node: self.node(),
                peers: self.links.peers.clone(),
            };
            server.register(&[Method::Join, Method::JoinWithRole], Arc::new(join));
            server.register(&[Method::EffectsMarks], Arc::new(MarksHandler(self.consensus.clone())));
            let comparison = Comparison {
                env: self.env.clone(),
                node: self.node(),
                consensus: self.consensus.clone(),
                peers: self.links.peers.clone(),
            };
            server.register(&[Method::Metadata], Arc::new(MetadataHandler(self.consensus.clone())));
            let (env, consensus, peers) = (self.env.clone(), self.consensus.clone(), self.links.peers.clone());
            let metadata = MetadataWatcher { env, node: self.node(), consensus, peers, down };
            tasks.draining_service("metadata-watcher", |_, _| metadata.run(stopping()));
            tasks.draining_service("divergence", |job, _| comparison.run(job, stopping()));
            tasks.draining_service("liveness", |_, _| liveness.run(stopping(), cluster.leaving.subscribe()));
        }
        if let Some(renewal) = renewal {
            tasks
                .draining_service("node-certificate", |job, _| renewal.run(job, cluster.publisher.clone(), stopping()));
        }
        Ok(())
    }
}
