//! The Raft runtime: [`meta::Consensus`] by openraft, on the metadata's own log and state machine.
//!
//! A command is encoded by its caller and queued; `batcher` makes one log entry of everything that queued up while the
//! entry before was being synced, and `proposer` proposes it with the time that it is; `log_store` gives the entry to
//! the log; once it is durable and committed, `state_machine` applies it and the answers go back; `fate` says what is
//! known of a command that got none. `purge` lets go of log entries whose effects are durable in the trees. `append`
//! and `heartbeats` keep a leader in office whose disks, or whose followers' disks, are slow. A single node is a group
//! of one voter on the same path.

mod append;
mod batcher;
mod consensus;
mod entry;
mod fate;
mod forward;
#[cfg(test)]
mod golden_tests;
mod heartbeats;
mod leader;
mod log_store;
mod network;
pub(crate) mod offline;
pub(crate) mod peer_restore;
mod proposer;
mod purge;
mod reader;
#[cfg(test)]
mod snapshot_tests;
mod state_machine;
mod transfer;

pub use consensus::Patience;
pub(crate) use consensus::RaftConsensus;
