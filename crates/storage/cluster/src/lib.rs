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

mod additions;
mod addresses;
mod admin;
mod bootstrap;
mod capacity;
mod certificate_renewal;
mod cluster;
mod config;
mod controller;
mod disk_monitor;
mod disk_state;
mod disks;
mod divergence;
mod documents;
mod error;
mod fleet;
mod follow;
mod gathering;
#[cfg(test)]
mod golden_tests;
mod handle;
mod health;
mod join;
mod links;
mod liveness;
mod local;
mod member;
mod node_queries;
mod nodes;
mod opening;
mod paused_work;
mod probes;
mod raft;
mod read_watermark;
mod rebuild_priority;
mod recovery;
mod rpc;
mod security;
mod shards;
mod sightings;
mod small_file;
mod speed;
mod start;
mod stored_bytes;
mod substitutes;
mod tables;
#[cfg(test)]
mod testing;
mod timekeeping;
mod topology;
mod upgrade;
mod verdict;
mod voters;

pub use admin::{DiskCommand, DiskOverview, GroupOverview, NodeCommand, NodeOverview, Overview, Safety, TableOverview};
pub use capacity::Capacity;
pub use cluster::{Cluster, SlotSeen};
pub use config::{ClusterConfig, Entry, Gathering, NodeConfig, Purpose};
pub use disk_state::{DesiredState, DiskState, ObservedState};
pub use disks::NO_PARITY_WARNING;
pub use error::{Error, Result};
pub use handle::{Destination, DiskHandle, ShardError};
pub use health::{DiskHealth, Health};
pub use member::Member;
pub use node_queries::{Queries, QueryHandler, Topic};
pub use paused_work::{PausedWork, Work};
pub use placement::{FaultTolerance, Losses};
pub use raft::Patience;
pub use read_watermark::ReadWatermark;
pub use recovery::{Standing, StoppedNode};
pub use security::ClusterSecret;
pub use shards::RemoteDisk;
pub use speed::{DiskSpeed, LinkSpeed};
pub use topology::{NoGroup, Topology};
pub use upgrade::{NodeReach, Upgrade};
pub use verdict::{Grade, UnreadableObjects, Verdict, too_few};
