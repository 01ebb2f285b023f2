//! The cluster layer: the nodes and their disks, Raft consensus on the metadata, and the placement tables.
//!
//! [`Cluster::open`] inspects the storage directories, opens the metadata on them and starts Raft. It then reconciles
//! the disks with the node's roster and lets the planner update the placement table (`start`). Readers and writers use
//! a [`Topology`], an immutable view of the pools and the disks. All metadata changes go through [`meta::Consensus`].
//!
//! * `membership/`: bootstrap, discovery, joining, roles, the choice of voters, and recovery from a lost quorum.
//! * `disks/`: the roster, disk states and handles, adding disks, and the monitor that detects failed disks.
//! * `witness/`: the epochs with which a node proves that its metadata is current.
//! * `health/`: detection of failed, stalled and full nodes, the health status, capacity and speed tests.
//! * `raft/`: the consensus runtime. `timekeeping/` supplies its timestamps.
//! * `remote_metadata/`: the metadata of storage nodes. `metadata_access` hides the difference from `raft/`.
//! * `metadata_copies/`: the copies of the metadata on storage nodes, and the recovery from one.
//! * `rpc/`, `security/` and `shards/`: calls between nodes, their certificates, and access to remote disks.
//! * `space/`: the live and reclaimable bytes of each disk, and compaction on all nodes.
//! * `admin/`: operator queries and commands.
//! * `controller` and `tables`: the leader's management of voters, lost disks and the placement tables.
//! * `pools` and `topology/`: the storage classes, the table of each pool, and their publication on this node.
//! * `doubt`, `future_shards` and `copy/`: the findings that stop deletions, because the metadata may be outdated or
//!   the store is a copy.
//!
//! Invariants:
//!
//! * Metadata is created only where it has never existed.
//! * A disk joins in the order format, roster, table, so that the next start can resume after a crash.
//! * A group's fence is raised whenever one of its slots gets a different write target.
//! * A topology has a table for each pool on disks that its classes list, including closed pools.
//! * No acknowledged change is lost while one current mirror of the metadata survives.
//!
//! This crate is independent of the S3 API and does not handle objects.

mod admin;
mod cluster;
mod code_choice;
mod config;
mod controller;
mod copy;
mod disks;
mod divergence;
mod documents;
mod doubt;
mod error;
mod follow;
mod future_shards;
#[cfg(test)]
mod golden_tests;
mod health;
mod links;
mod membership;
mod metadata_access;
mod metadata_copies;
mod node_queries;
mod paused_work;
mod pools;
mod raft;
mod read_watermark;
mod rebuild_priority;
mod remote_metadata;
mod rpc;
mod security;
mod shards;
mod space;
mod start;
mod staying_nodes;
mod store_record;
mod tables;
#[cfg(test)]
mod testing;
mod tier_markers;
mod timekeeping;
mod topology;
mod upgrade;
mod witness;

pub use admin::{
    Assumed, CaRotation, Discarded, DiskCommand, DiskOverview, Drain, FileSystemSpace, GroupOverview, HardwareCommand,
    NodeCommand, NodeOverview, Overview, PlannedPool, Safety, SecretPolicy, TableOverview,
};
pub use cluster::{Cluster, SlotSeen};
pub use code_choice::CodeChoice;
pub use config::{ClusterConfig, Discovery, Entry, NodeConfig, Purpose, profile_with_parity};
pub use copy::{CopyCheck, Provenance};
pub use disk::Permit;
pub use disks::cluster_disk::ClusterDisk;
pub use disks::handle::{Destination, DiskHandle, ShardError};
pub use disks::history::{DiskErrors, DiskEvent, DiskHistory};
pub use disks::location::{added_disks, holds_disk};
pub use disks::metadata_disks::{LocalMetadata, MetadataDisks};
pub use disks::mirrors::MetadataMirrors;
pub use disks::recorder::DiskRecorder;
pub use disks::state::{DesiredState, DiskState, ObservedState};
pub use disks::{HDD, NO_PARITY_WARNING, SSD, check_disk_kind};
pub use doubt::{Doubt, DoubtId, Doubts};
pub use error::{Error, Result};
pub use future_shards::FutureShards;
pub use health::capacity::{Capacity, DiskSpace};
pub use health::disk_reports::RepairActivity;
pub use health::metadata::MetadataReport;
pub use health::speed::{DiskSpeed, LinkSpeed};
pub use health::status::{HealthState, HealthStatus, UnreadableObjects, too_few};
pub use health::{DiskHealth, Health};
pub use membership::give_way::set_aside_if_unused;
pub use membership::recovery::{LogState, StoppedNode};
pub use membership::role::Role;
pub use membership::second_store::SecondStore;
pub use meta_engine::PrefetchCounts;
pub use metadata_copies::MetadataCopy;
pub use node_queries::{Queries, QueryHandler, Topic};
pub use paused_work::{PausedWork, Work};
pub use placement::{FaultTolerance, Losses};
pub use raft::QuorumWait;
pub use read_watermark::ReadWatermark;
pub use remote_metadata::{RemoteQueries, scrub_bookmark_name};
pub use security::{ClusterSecret, is_of_cluster};
pub use shards::{RemoteDisk, ServedShards};
pub use space::{CompactionRun, DiskUsage};
pub use store_record::StoreRecord;
pub use tier_markers::TierMarkers;
pub use topology::{NoGroup, SeenDisks, Topology};
pub use upgrade::{NodeReach, Upgrade};
pub use witness::Proof;
