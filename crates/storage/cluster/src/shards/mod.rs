//! Access to shards on other nodes. [`RemoteDisk`] is the client, and [`ShardService`] runs on the disk's node.
//!
//! The receiver verifies all data. Before a shard is stored, its blocks are checked against their checksums and its
//! identity. For a read, the owner verifies the blocks, and the client verifies a checksum over the returned bytes.
//!
//! A write to a disk that has lost the shard's slot is refused early, but it is the metadata that guarantees that such
//! a write never commits. A circuit breaker (`breaker`) limits the delay that an unresponsive node causes. A disk that
//! hangs blocks only its own calls.

mod breaker;
mod budget;
mod message;
mod remote;
mod serve;
mod served;
#[cfg(test)]
mod tests;

pub use remote::RemoteDisk;
pub(crate) use remote::RemoteDisks;
pub(crate) use serve::ShardService;
pub use served::ServedShards;
