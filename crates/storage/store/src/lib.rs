//! Objects: put, get, copy, multipart, delete and list over erasure-coded shards and metadata.
//!
//! A PUT streams its [`Body`] through `put`: the bytes are cut into stripes (`stripe_writer`), each stripe is encoded
//! and its shards are appended to the disks of one placement group in parallel, and once enough of them are durable one
//! metadata command names them (`commit`; `docs/design.md`, *A write*). A GET (`get`) reads the manifest at a read
//! index, then `stripe_reader` fetches only the touched blocks, verifies each, and decodes around what is missing. What
//! is to be encrypted is so between its digests and its stripes (`encrypt`), and is decrypted behind them (`decrypt`).
//! What no request waits for is in `maintenance`: repair, rebuild, census, scrub, garbage, expiration, and the offline
//! check.
//!
//! [`Store`] has the operations on objects, and leads to the types for everything else: `Buckets` (`bucket`), `Uploads`
//! (`upload`, `complete_upload`, `get_part`), `Listings` (`list`, `version`), `Annotations` (`annotation`),
//! `ObjectSettings` (`object_settings`) and `Past` (`past`). They read and change records through `metadata`; bytes
//! pass through `body_store`. `Shadows` (`shadow`) has what a bucket lacks brought from an old store.
//! `Events` (`events`) reads and trims the queues of notifications and change feeds.
//! `Records` (`records`) reads and writes versions for sites and backups.
//!
//! Invariants: an acknowledged object is durable on at least `k + ⌈m/2⌉` disks; a body is byte-identical to one
//! committed version or it ends in an error; memory grows with stripes in flight, never with object size; a shard
//! that a manifest names is never deleted. This crate knows nothing of HTTP or XML.

pub mod annotation;
pub mod bucket;
pub mod documents;
pub mod events;
pub mod lifecycle;
pub mod list;
pub mod multipart;
pub mod object;
pub mod object_settings;
pub mod read;
pub mod replication;
pub mod shadow;
pub mod snapshot;
pub mod version;
pub mod write;

pub mod checksum;
pub mod condition;
pub mod etag;

mod active;
mod body_store;
mod budget;
mod hedge;
mod keys;
mod latency;
mod layout;
mod metadata;
mod presence;
mod shards;
mod store;

mod error;
mod maintenance;

pub use checksum::{Checksum, ChecksumAlgorithm, ChecksumKind, ChecksumRequest, checksum_of};
pub use cluster::Capacity;
pub use condition::{EtagCondition, Precondition, ReadConditions};
pub use error::{Error, Result};
pub use etag::Etag;
pub use keys::{ObjectEncryption, ObjectKeys};
pub use maintenance::{
    Background, BackupAges, Census, CensusReport, FsckReport, HealReport, LostVersion, Maintenance, NodeWork, Problem,
    Queues, RebalanceReport, RepairProgress, ScrubProgress, ScrubReport, ShardWork, Status, Tally, VersionCursor,
    Waiting, WorkReport,
};
pub use object::{Attributes, Object, PartSummary};
pub use read::get::{ByteRange, GetRequest, ObjectReader, Selection};
pub use store::{Store, StoreConfig};
pub use version::{DeleteMarker, Deleted, VersionName};
pub use write::body::{Body, BodyError, StreamBody};
pub use write::delete::Deletion;
pub use write::etag_hasher::{EtagHasher, EtagStream};
pub use write::put::{PutRequest, PutResult};
