//! Local disk engine: stores erasure-coded shards in append-only extent files on one device.
//!
//! A write enters through [`Disk::append`] and waits in `commit` for a shared sync (group commit). A read looks up the
//! record's position in `index`, waits in `schedule` for one of the `readers`, and verifies the checksums of the data
//! it reads. `scrub` rereads all data to detect corruption. `compact` copies the live records out of extents with
//! enough `garbage`. `recover` rebuilds the index from a checkpoint and the records after it.
//!
//! Invariant: an acknowledged shard either survives power loss or is reported as damaged. This crate is independent of
//! objects, buckets and other disks.

mod batch;
mod checkpoint;
mod checkpointer;
mod commit;
mod compact;
mod config;
mod demand;
mod device;
mod direct_io;
mod disk;
mod error;
mod extent;
mod extent_log;
mod frame;
mod garbage;
mod health;
mod index;
mod maintenance;
mod permit;
mod queue;
mod read;
mod readers;
mod record;
mod recover;
mod report;
mod scan;
mod schedule;
mod scrub;
mod superblock;
mod sync_cost;
mod truncation;

pub use batch::Allowance;
pub use compact::SweepStep;
pub use config::{DiskConfig, Maintenance, Tuning};
pub use demand::CompactionTurn;
pub use disk::{Disk, Shard};
pub use error::{Error, Result};
pub use permit::Permit;
pub use record::{CHECKSUM_TABLE_OFFSET, payload_offset};
pub use report::{
    Damage, DiskState, Finding, InventoryEntry, Recovery, ScrubCursor, ScrubStep, ShardEntry, Spared, Stats, Usage,
};
pub use superblock::{DiskIdentity, EXTENTS, SET_ASIDE_PREFIX, Superblock};
