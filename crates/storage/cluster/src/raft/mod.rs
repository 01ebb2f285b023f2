//! The Raft runtime: implements [`meta::Consensus`] with openraft, on the metadata's own log and state machine.
//!
//! If `admission` accepts a command, the caller encodes and queues it. `batcher` combines the queued commands into one
//! log entry (group commit), and `proposer` timestamps and proposes it. `log_store` appends the entry to the log. Once
//! it is durable and committed, `state_machine` applies it and the results are returned. `outcome` determines the
//! outcome of a command that got no result.
//!
//! `purge` deletes log entries whose effects are durable in the trees. `append` and `heartbeats` keep the leadership
//! stable when the disks of the leader or its followers are slow. A single node runs the same code as a group with one
//! voter.

mod admission;
mod append;
mod backlog;
mod batcher;
mod confirmation;
mod consensus;
mod entry;
mod forward;
#[cfg(test)]
mod golden_tests;
mod heartbeats;
mod leader;
mod log_store;
mod network;
pub(crate) mod offline;
mod outcome;
pub(crate) mod peer_restore;
mod proposer;
mod purge;
mod reader;
#[cfg(test)]
mod snapshot_tests;
mod state_machine;
mod transfer;

pub use consensus::QuorumWait;
pub(crate) use consensus::RaftConsensus;
