//! Nodes: this node's disks, the metadata's consensus, and the placement table's life.
//!
//! [`Cluster::open`] looks at the storage directories (`disks`), opens the metadata on them and starts the consensus
//! (`raft`), compares the disks with those it had before, and lets the planner adapt the placement table (`tables`).
//! From then on `monitor` watches the disks. Writers and readers take a [`Topology`], an immutable value of table and
//! disks; everything that changes metadata goes through [`meta::Consensus`].
//!
//! Invariants: metadata is begun anew only where it never existed; a disk joins in the order format, roster, table, so
//! that a crash in between is continued; a group's fence rises whenever a slot gets another write target; nothing
//! answered is forgotten while one mirror of the metadata is left. This crate knows nothing of HTTP, XML or objects.

mod admin;
mod cluster;
mod config;
mod controller;
mod disks;
mod divergence;
mod documents;
mod error;
mod follow;
#[cfg(test)]
mod golden_tests;
mod health;
mod links;
mod local;
mod membership;
mod node_queries;
mod paused_work;
mod raft;
mod read_watermark;
mod rebuild_priority;
mod rpc;
mod security;
mod shards;
mod start;
mod tables;
#[cfg(test)]
mod testing;
mod timekeeping;
mod topology;
mod upgrade;

pub use admin::{DiskCommand, DiskOverview, GroupOverview, NodeCommand, NodeOverview, Overview, Safety, TableOverview};
pub use cluster::{Cluster, SlotSeen};
pub use config::{ClusterConfig, Entry, Gathering, NodeConfig, Purpose};
pub use disks::NO_PARITY_WARNING;
pub use disks::handle::{Destination, DiskHandle, ShardError};
pub use disks::member::Member;
pub use disks::state::{DesiredState, DiskState, ObservedState};
pub use error::{Error, Result};
pub use health::capacity::Capacity;
pub use health::speed::{DiskSpeed, LinkSpeed};
pub use health::verdict::{Grade, UnreadableObjects, Verdict, too_few};
pub use health::{DiskHealth, Health};
pub use membership::recovery::{Standing, StoppedNode};
pub use node_queries::{Queries, QueryHandler, Topic};
pub use paused_work::{PausedWork, Work};
pub use placement::{FaultTolerance, Losses};
pub use raft::Patience;
pub use read_watermark::ReadWatermark;
pub use security::ClusterSecret;
pub use shards::RemoteDisk;
pub use topology::{NoGroup, Topology};
pub use upgrade::{NodeReach, Upgrade};
