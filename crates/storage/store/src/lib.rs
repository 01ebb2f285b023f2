//! Object operations (put, get, copy, multipart, delete and list) on erasure-coded shards and metadata.
//!
//! The write path is in `write`. A PUT streams its [`Body`] through `write::put`, which cuts it into stripes.
//! `write::stripe_encoder` encodes each stripe. `write::stripe_writer` appends its shards to one placement group.
//! Once a write quorum is durable, one metadata command references the shards (`write::commit`;
//! `docs/internals/design.md`, *A write*). Encryption runs after hashing and before striping (`write::encrypt`).
//!
//! The read path is in `read`. A GET (`read::get`) reads the manifest at a read index. `read::stripe_reader` fetches
//! only the blocks in the range, verifies each, and reconstructs missing shards from parity. `read::decrypt` follows.
//!
//! Background work is in `maintenance`: repair, rebuild, shard audit (`shard_audit`), scrubbing, garbage collection,
//! lifecycle expiration, and the rewriter (`rewrite`), which moves data between pools. The offline check (`fsck`) is
//! there too.
//!
//! [`Store`] has the object operations, and returns a handle for each other area:
//!
//! * `Buckets` (`bucket`), `Listings` (`list`, `version`), `Annotations` (`annotation`) and `ObjectSettings`
//!   (`object_settings`).
//! * `Uploads` (`multipart`): multipart uploads.
//! * `StorageClasses` (`class`): defines and changes storage classes. `tier` stores data in remote buckets.
//! * `Snapshots` (`snapshot`): snapshots, restores, forks and merges.
//! * `Records` (`replication`): exports and imports versions for replication and backups.
//! * `Warehouses` (`warehouse`, `change`): atomic changes of several objects, and queries for table catalogs.
//! * `Shadows` (`shadow`): fetches objects from a migration source on demand.
//! * `Events` (`events`): reads and trims the queues of notifications and change feeds.
//!
//! All of them access records through `metadata` and object data through `body_store`. This crate knows nothing of HTTP
//! or XML.
//!
//! Invariants:
//!
//! * An acknowledged object is durable on at least `k + ⌈m/2⌉` disks.
//! * A response body is byte-identical to one committed version, or it ends in an error.
//! * Memory use grows with the stripes in flight, never with object size.
//! * A shard that a manifest references is never deleted.

pub mod annotation;
pub mod bucket;
pub mod change;
pub mod class;
pub mod described;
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
pub mod speculation;
pub mod tier;
pub mod version;
pub mod version_ids;
pub mod warehouse;
pub mod write;

pub mod checksum;
pub mod condition;
pub mod etag;

mod active;
mod body_store;
mod bucket_visit;
mod budget;
mod gate;
mod hedge;
mod import_mark;
mod import_record;
mod keys;
mod latency;
mod layout;
mod metadata;
mod presence;
mod shards;
mod store;

mod error;
mod maintenance;

pub use bucket_visit::BucketVisit;
pub use checksum::{Checksum, ChecksumAlgorithm, ChecksumKind, ChecksumRequest, checksum_of};
pub use cluster::Capacity;
pub use condition::{EtagCondition, Precondition, ReadConditions};
pub use error::{Error, Result};
pub use etag::Etag;
pub use import_mark::{ImportState, UnmarkedWrite};
pub use keys::{ObjectEncryption, ObjectKeys};
pub use maintenance::{
    Background, BackupAges, BundleConfig, BundleReport, BundleSelection, ClassReport, CompactionPhase,
    CompactionReport, Conversion, ConversionCursor, Freshness, FsckReport, HealReport, LostVersion, LostVersions,
    Maintenance, NodeWork, Packer, PoolReport, Problem, Queues, RebalanceReport, Reclaimed, RepairProgress, Retired,
    RewriteReport, Rewriter, Rewritten, ScrubProgress, ScrubReport, ShardAudit, ShardAuditReport, ShardWork, Status,
    Tally, Unbundled, UnreadableWrite, VersionCursor, Waiting, WorkReport,
};
pub use meta::record::PoolState;
pub use object::{Attributes, Object, PartSummary};
pub use read::get::{ByteRange, GetRequest, ObjectReader, Selection};
pub use store::{Store, StoreConfig, UploadExpiry};
pub use version::{DeleteMarker, Deleted, VersionName};
pub use write::body::{Body, BodyError, StreamBody};
pub use write::delete::Deletion;
pub use write::hash_pool::{HashPool, HashStream};
pub use write::put::{PutRequest, PutResult};
pub use write::shard_unit::HardDisks;
