//! The Raft runtime: implements [`meta::Consensus`] with openraft, on the metadata's own log and state machine.
//!
//! If `admission` accepts a command, the caller encodes and queues it. `batcher` combines the queued commands into one
//! batch (group commit). The leader's `merger` combines the batches of all nodes into one log entry, and `proposer`
//! timestamps and proposes it. `log_store` writes the entry while `append` sends it to the followers. Once it is
//! durable on a quorum, `state_machine` applies it and the results are returned. `outcome` determines the outcome of a
//! command that got no result. `pace` limits the batches and read rounds in flight.
//!
//! `purge` deletes log entries whose effects are durable in the trees. `heartbeats` keeps the leadership stable, and
//! `succession` transfers it. A single node runs the same code as a group with one voter.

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
mod merger;
mod network;
pub(crate) mod offline;
mod outbox;
mod outcome;
mod pace;
pub(crate) mod peer_restore;
mod proposer;
mod purge;
mod reader;
#[cfg(test)]
mod snapshot_tests;
mod state_machine;
mod succession;
pub(crate) mod transfer;
mod types;
mod wire;

pub use consensus::QuorumWait;
pub(crate) use consensus::RaftConsensus;
pub(crate) use types::Vote;
