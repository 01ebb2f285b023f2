//! Feature levels: which commands, rules and formats the data of a cluster uses.
//!
//! The feature level is a number in the replicated state ([`View::level`]). It only increases, through the command
//! [`RaiseLevel`](crate::command::RaiseLevel). A release reads all formats that it knows at any level. A node uses a
//! new format, message or rule only once its own state has reached the corresponding level. Nodes of adjacent releases
//! can therefore serve one cluster during a rolling upgrade, and a node can be downgraded until the level is raised.
//!
//! | level | release | content |
//! |---|---|---|
//! | 1 | 0.1 | everything that has no level of its own |
//! | 2 | 0.6 | the command `RaiseLevel`; field 6 of the state record; confirmed time in log entries |
//! | 3 | 0.6 | manifests in the write index; snapshots, restores and forks of buckets; copies of records |
//! | 4 | 0.6 | stable page addresses; snapshots of deleted buckets; parts that share a write; replicas and shadows |
//! | 5 | 0.6 | notifications and change feeds; inventory configurations; bound buckets and sites |
//! | 6 | 0.6 | paired buckets, which two sites write to |
//! | 7 | 0.7 | classes; disk kinds; transitions; compression; tiers; bundles; listeners; XXH3; tables |
//! | 8 | 0.8 | handoff and owner indexes; replay limit; guards; key rotations; session links; node roles |
//! | 9 | unreleased | part quotas; lasting undo; pair recovery; running imports; SSE-C copies; sealing keys |
//!
//! The column "release" names the first release that reaches the level. Levels 2 to 5 had no release of their own.
//!
//! The first format change after a release adds a row with the release `unreleased`, and raises [`HIGHEST`]. Further
//! changes join that row until the level is published. A published row never changes. `docs/formats/compatibility.md`
//! describes each kind of change.
//!
//! * To change the effect of a command, test `if draft.view().level() >= 2` and keep the old branch.
//! * For a new command, [`Command::level`](crate::Command::level) returns the level that introduces it. Below that
//!   level the proposing node refuses it with [`Error::UpgradeUnfinished`], which clients see as 501 `NotImplemented`.
//! * For any other feature that a request needs, call [`require`].

use bytes::Bytes;

use crate::error::{Error, Result};
use crate::keys;
use crate::record::StateRecord;
use crate::view::{TreeId, View, decode};

/// A feature level.
pub type FeatureLevel = u16;

/// The feature level of data that records none, and of release 0.1, which predates levels.
pub const FIRST: FeatureLevel = 1;

/// The highest feature level that this release supports.
pub const HIGHEST: FeatureLevel = 9;

/// The feature level from which a manifest belongs to its write and is stored in the write index. Any number of records
/// may reference it, in trees that are copies of each other. The manifest inside such a record shows the state at
/// commit time and is not updated.
pub const OWN_MANIFESTS: FeatureLevel = 3;

/// The feature level from which tree pages may keep their addresses when their pack is compacted.
pub const LASTING_ADDRESSES: FeatureLevel = 4;

/// The feature level from which snapshots outlive their bucket, and a bucket can opt out of the default schedule.
pub const LASTING_SNAPSHOTS: FeatureLevel = 4;

/// The feature level from which a part of an upload may reference the write of an object.
pub const SHARED_PARTS: FeatureLevel = 4;

/// The feature level that introduces replicas of versions, and shadow buckets.
pub const REPLICAS: FeatureLevel = 4;

/// The feature level that introduces notifications and change feeds.
pub const EVENTS: FeatureLevel = 5;

/// The feature level from which buckets can have inventory configurations.
pub const INVENTORIES: FeatureLevel = 5;

/// The feature level that introduces replication sites, and buckets that are bound to a source.
pub const SITES: FeatureLevel = 5;

/// The feature level that introduces paired buckets (two-way replication).
pub const PAIRS: FeatureLevel = 6;

/// The feature level that introduces pools, storage classes, transitions, compression and tiers.
pub const CLASSES: FeatureLevel = 7;

/// The feature level that introduces bundles of small objects.
pub const BUNDLES: FeatureLevel = 7;

/// The feature level that introduces the queues of listeners, and events for reads.
pub const LISTENERS: FeatureLevel = 7;

/// The feature level from which a lifecycle rule can limit the number of noncurrent versions regardless of their age.
pub const COUNTED_VERSIONS: FeatureLevel = 7;

/// The feature level from which a version keeps the id that it had in another store.
pub const IMPORTED_IDS: FeatureLevel = 7;

/// The feature level from which new shards have XXH3 block checksums.
pub const XXH3_BLOCKS: FeatureLevel = 7;

/// The feature level that introduces table catalogs, and atomic changes of several objects.
pub const TABLES: FeatureLevel = 7;

/// The feature level from which inventory reports can be Parquet files.
pub const PARQUET_INVENTORIES: FeatureLevel = 7;

/// The feature level from which the tables of a partly copied catalog are exempt from expiration.
pub const PARTIAL_CATALOGS: FeatureLevel = 8;
/// The feature level from which the manifests of metadata tables have the field `column_sizes`.
pub const COLUMN_SIZES: FeatureLevel = 8;
/// The feature level from which a journal names the cluster that wrote it, and continues at a promotion.
pub const JOURNAL_CLUSTERS: FeatureLevel = 8;
/// The feature level from which the handoff index lists the stripes that have shards on handoff disks.
pub const HANDOFF_INDEX: FeatureLevel = 8;

/// The feature level from which the URL of a tier can change.
pub const TIER_ADDRESSES: FeatureLevel = 8;

/// The feature level from which a document lists the layouts that are corrupt at tiers.
pub const TIER_CORRUPTIONS: FeatureLevel = 8;

/// The feature level from which a node reports the positions of shards on its disks.
pub const SHARD_POSITIONS: FeatureLevel = 8;

/// The feature level from which a command is refused if the result of an earlier attempt may have been forgotten.
pub const REPLAY_LIMIT: FeatureLevel = 8;

/// The feature level from which a command can depend on the records that its proposer has read.
pub const GUARDS: FeatureLevel = 8;

/// The feature level from which the catalog lists buckets and counts snapshots by their owner.
pub const OWNER_INDEX: FeatureLevel = 8;

/// The feature level from which a store can be the conversion of a MinIO volume.
pub const MINIO_VOLUMES: FeatureLevel = 8;

/// The feature level from which a received version id from the future advances only the ids of its bucket.
pub const ID_LEADS: FeatureLevel = 8;

/// The feature level from which transitions apply to forks, and to objects that share their writes with copies.
pub const SHARED_TRANSITIONS: FeatureLevel = 8;

/// The feature level from which a target's events can leave its queue out of order, or be dropped.
pub const BOUNDED_QUEUES: FeatureLevel = 8;

/// The feature level from which a bucket remembers a backup whose snapshot has expired.
pub const EXPIRED_BACKUPS: FeatureLevel = 8;

/// The feature level from which an upload records that a shadow has created it.
pub const SHADOW_UPLOADS: FeatureLevel = 8;

/// The feature level from which a bucket can record its totals at the end of an import.
pub const IMPORT_MARKS: FeatureLevel = 8;

/// The feature level from which a table catalog records its staged tables and its vacated locations.
pub const LOCATION_RECORDS: FeatureLevel = 8;

/// The feature level from which the files of staged and dropped tables are restored and merged like other objects.
pub const UNCLAIMED_FILES: FeatureLevel = 8;

/// The feature level from which a document holds a sample for each key of a remote key service.
pub const KEY_SAMPLES: FeatureLevel = 8;
/// The feature level from which a node can have a role other than `all`.
pub const ROLES: FeatureLevel = 8;

/// The feature level from which the deletion of a bucket can have a guard, and a deleted fork accepts its origins.
pub const SAVED_DENIALS: FeatureLevel = 9;

/// The feature level from which every storage node marks a removed disk before it adds the disk again.
pub const REUSE_MARKS: FeatureLevel = 9;

/// The feature level from which the copy of another account's object follows the ACL of its original in a pair too.
pub const COPIED_ACLS: FeatureLevel = 9;

/// The feature level from which an operator can let the erasure code follow the hardware.
pub const FOLLOWED_CODES: FeatureLevel = 9;

/// The feature level from which a metadata node takes handoff shards of the code 1+1.
pub const STAND_INS: FeatureLevel = 9;

/// The feature level from which storage nodes keep copies of the metadata.
pub const METADATA_COPIES: FeatureLevel = 9;

/// The tree and key of the record that holds the feature level.
pub const PLACE: (TreeId, &[u8]) = (TreeId::Internal, &keys::STATE_KEY);

/// Returns the feature level in the record at [`PLACE`], or the first level if there is no record yet.
///
/// # Errors
///
/// [`Error::Record`].
pub fn recorded(record: Option<&Bytes>) -> Result<FeatureLevel> {
    let Some(record) = record else { return Ok(FIRST) };
    let state: StateRecord = decode(PLACE.0, PLACE.1, record)?;
    Ok(state.level)
}

/// Fails if the state in `view` is below the feature level `level`.
///
/// # Errors
///
/// [`Error::UpgradeUnfinished`].
pub fn require(view: &dyn View, level: FeatureLevel) -> Result<()> {
    if level <= view.level() { Ok(()) } else { Err(Error::UpgradeUnfinished) }
}

/// Fails if the data's feature level is above the highest that a release supports.
///
/// # Errors
///
/// [`Error::Unreached`].
pub fn refuse_unreached(level: FeatureLevel, highest: FeatureLevel) -> Result<()> {
    if level <= highest { Ok(()) } else { Err(Error::Unreached { level, highest }) }
}
