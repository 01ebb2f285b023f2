//! Settings of a node.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use disk::Maintenance;
use env::Env;
use jobs::Jobs;
use meta_engine::MetaConfig;
use placement::Profile;

use crate::copy::Provenance;
use crate::error::{Error, Result};
use crate::membership::role::Role;
use crate::security::ClusterSecret;
use crate::store_record::StoreRecord;

/// Maximum number of shards of a profile that is derived from its parity. MinIO's erasure sets have the same limit.
const DERIVED_SHARDS_MAX: u8 = 16;

/// The purpose for which the node is started.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// Normal operation: the node may create the cluster, admits new disks, and monitors its disks.
    Serve,
    /// Inspection: every change stays in memory, and the metadata is opened even if it may be outdated.
    Inspect,
    /// Recovery from a lost quorum: the node changes its Raft log, and serves nothing.
    TakeOver,
}

/// Settings of a node in a multi-node cluster.
#[derive(Clone, Debug)]
pub struct NodeConfig {
    /// The `HOST:PORT` on which the node listens, and at which other nodes reach it.
    pub address: String,
    /// The node's failure domain: the name of a rack, a room or a zone. An empty name keeps the recorded one, and
    /// `-` selects the unnamed rack.
    pub rack: String,
    /// The role of the node. It must be the same at every start.
    pub role: Role,
    /// Whether the node creates or joins a cluster when its storage directories are blank.
    pub entry: Entry,
    /// Settings for cluster discovery, which runs on blank directories if `entry` is [`Entry::Member`].
    pub discovery: Option<Discovery>,
}

/// Settings for cluster discovery, with which machines started by the same command form a cluster.
#[derive(Clone, Debug)]
pub struct Discovery {
    /// The cluster secret that all machines share. It also admits machines that join later.
    pub secret: ClusterSecret,
    /// The `HOST:PORT` of each machine. The first machine creates the cluster.
    pub listed: Vec<String>,
    /// The number of listed machines that store no shards, as far as discovery has found them.
    pub metadata_count: usize,
}

/// How a node with blank storage directories enters a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Entry {
    /// The node neither creates nor joins a cluster. Its directories must belong to one, unless discovery is
    /// configured.
    Member {
        /// Additional `HOST:PORT` addresses of other members, for a cluster whose nodes have all moved.
        seeds: Vec<String>,
    },
    /// The node creates a cluster.
    Init,
    /// The node joins an existing cluster.
    Join {
        /// The addresses of cluster members to join through, as `HOST:PORT`.
        seeds: Vec<String>,
        /// The join token, in its printed form.
        token: String,
    },
}

impl Entry {
    /// Returns the seed addresses at which other nodes may be found.
    pub fn seeds(&self) -> &[String] {
        match self {
            Self::Init => &[],
            Self::Member { seeds } | Self::Join { seeds, .. } => seeds,
        }
    }
}

/// Settings of a node.
#[derive(Clone, Debug)]
pub struct ClusterConfig {
    /// The storage directories of this node.
    pub disks: Vec<PathBuf>,
    /// The subdirectory that becomes the disk when an operator adds a directory. `None` uses the directory itself.
    pub subdirectory: Option<&'static str>,
    /// The record of the store outside its disks. Without one, empty directories always count as new.
    pub record: Option<StoreRecord>,
    /// The purpose for which the node is started.
    pub purpose: Purpose,
    /// The multi-node settings. `None` for a standalone node.
    pub node: Option<NodeConfig>,
    /// The erasure coding profile of a new cluster. `None` chooses it by the number of disks. Later starts may name
    /// any profile that the class STANDARD has or had.
    pub profile: Option<Profile>,
    /// The number of parity shards of a new cluster without `profile`. Later starts ignore it.
    pub parity: Option<u8>,
    /// A callback that asks the operator whether new storage directories may be added to a store without parity. It may
    /// block.
    pub confirm_disks_without_parity: Option<fn() -> bool>,
    /// Whether a start waits for missing disks while it cannot prove its metadata current. Otherwise it fails, unless
    /// the node can ask other voters.
    pub waits_for_disks: bool,
    /// The operator's statement about the store. A start that cannot record it repeats it in its advice.
    pub provenance: Provenance,
    /// The flag that a start sets while it waits for disks.
    pub is_waiting: Arc<AtomicBool>,
    /// The registry of a caller that starts jobs before the node does. Otherwise the node creates its own.
    pub jobs: Option<Jobs>,
    /// The ID of the copy of the metadata that an operator has chosen, although it may be outdated.
    pub accept_metadata: Option<String>,
    /// Largest size of a disk's extents, in bytes.
    pub extent_size_max: u64,
    /// Maximum number of files that each disk keeps open for reading.
    pub disk_files_max: usize,
    /// The size of each disk's write queue, and of its read queue, in bytes.
    pub disk_queue_bytes: u32,
    /// Memory for the index of each disk, in bytes. What does not fit is kept on the disk.
    pub disk_index_bytes: usize,
    /// Whether the disks use direct I/O where it works.
    pub allows_direct_io: bool,
    /// Whether the operator declares that each disk of this node is redundant itself. Only the health status uses it.
    pub has_redundant_volumes: bool,
    /// The settings that determine when disks compact and checkpoint.
    pub maintenance: Maintenance,
    /// The time without requests after which a disk or the metadata is compacted more thoroughly.
    pub idle_time: Duration,
    /// Settings of the metadata engine.
    pub meta: MetaConfig,
    /// The size up to which the kernel's cache is expected to hold a metadata mirror, in bytes.
    pub cached_metadata_bytes_max: u64,
    /// The number of queries of storage nodes that this node runs at a time.
    pub query_threads: usize,
    /// Timeout for committing a metadata command.
    pub propose_deadline: Duration,
    /// Interval between disk checks.
    pub probe_interval: Duration,
    /// Interval between scrubs of all copies of the metadata log.
    pub log_reread_period: Duration,
    /// How long a disk may be absent before it is declared lost and its shards are rebuilt elsewhere.
    pub absence_max: Duration,
}

impl ClusterConfig {
    /// Returns the settings of each disk of the cluster `cluster_id`.
    pub(crate) fn disk_config(&self, cluster_id: u128) -> disk::DiskConfig {
        disk::DiskConfig {
            extent_size_max: self.extent_size_max,
            open_files_max: self.disk_files_max,
            write_queue_bytes: self.disk_queue_bytes,
            read_queue_bytes: self.disk_queue_bytes,
            index_bytes_max: self.disk_index_bytes,
            allows_direct_io: self.allows_direct_io,
            maintenance: self.maintenance,
            ..disk::DiskConfig::new(cluster_id)
        }
    }

    /// Returns the default settings for `disks`.
    pub fn new(disks: Vec<PathBuf>) -> Self {
        Self {
            disks,
            subdirectory: None,
            record: None,
            purpose: Purpose::Serve,
            node: None,
            profile: None,
            parity: None,
            confirm_disks_without_parity: None,
            waits_for_disks: false,
            provenance: Provenance::Detected,
            is_waiting: Arc::default(),
            jobs: None,
            accept_metadata: None,
            extent_size_max: 256 << 20,
            disk_files_max: 256,
            disk_queue_bytes: 64 << 20,
            disk_index_bytes: 128 << 20,
            allows_direct_io: true,
            has_redundant_volumes: false,
            maintenance: Maintenance::Background,
            idle_time: Duration::from_secs(30),
            meta: MetaConfig::default(),
            cached_metadata_bytes_max: u64::MAX,
            query_threads: 1,
            propose_deadline: Duration::from_secs(10),
            probe_interval: Duration::from_secs(2),
            log_reread_period: Duration::from_secs(3600),
            absence_max: Duration::from_secs(15 * 60),
        }
    }

    /// Appends the recorded directories of the store to `disks` if those have all been lost or removed.
    pub async fn follow_record(&mut self, env: &Env) {
        let Some(record) = self.record.clone() else { return };
        let (read_env, named) = (env.clone(), self.disks.clone());
        let further = env.blocking(move || record.further_disks(&read_env, &named)).await;
        if !further.is_empty() {
            tracing::info!(directories = ?further, "the store is in the directories that were added to it");
        }
        self.disks.extend(further);
    }

    /// Returns the role of this node.
    pub fn role(&self) -> Role {
        self.node.as_ref().map_or(Role::All, |node| node.role)
    }

    /// Returns the erasure coding profile of a new cluster. `disk_counts` has the disks for shards of each node.
    ///
    /// # Errors
    ///
    /// [`Error::TooFewDisks`] if the requested parity leaves no disk for a data shard.
    pub fn first_profile(&self, disk_counts: &[usize]) -> Result<Profile> {
        let (disks, nodes) = (disk_counts.iter().sum(), disk_counts.iter().filter(|count| 0 < **count).count().max(1));
        match (self.profile, self.parity) {
            (Some(profile), _) => Ok(profile),
            (None, None) => Ok(Profile::default_for_nodes(disk_counts)),
            (None, Some(parity)) => {
                let narrowest = Profile::new(1, parity).expect("1+255 is a valid profile");
                let widest = profile_with_parity(parity, disks, nodes);
                let widest = widest.ok_or(Error::TooFewDisks { profile: narrowest, disks })?;
                Ok(widest.narrowed_for(disk_counts).unwrap_or(widest))
            }
        }
    }
}

/// Returns the profile with `parity` parity shards that MinIO uses for `disks` disks on `nodes` nodes. Where MinIO
/// refuses them, the profile spans all disks, but at most 16. Returns `None` if that leaves no data shard.
///
/// MinIO divides the disks into equal sets that are spread evenly over the nodes. A wider profile with the same parity
/// would put more shards on a node, and might not tolerate its loss.
pub fn profile_with_parity(parity: u8, disks: usize, nodes: usize) -> Option<Profile> {
    let widest = u8::try_from(disks).unwrap_or(u8::MAX).min(DERIVED_SHARDS_MAX);
    let is_set_size = |shards: &u8| {
        let shards = usize::from(*shards);
        disks.is_multiple_of(shards) && (shards.is_multiple_of(nodes) || nodes.is_multiple_of(shards))
    };
    let shards = (2..=widest).rev().find(is_set_size).filter(|shards| parity <= shards / 2).unwrap_or(widest);
    Profile::new(shards.checked_sub(parity)?, parity)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_parity_of_a_new_cluster_gets_a_width_that_tolerates_the_loss_of_a_node() {
        for (parity, disks, nodes, expected) in [
            (4, 12, 3, "6+4"),
            (2, 6, 3, "3+2"),
            (4, 16, 4, "10+4"),
            (4, 32, 4, "12+4"),
            (4, 12, 1, "8+4"),
            (0, 3, 3, "3+0"),
        ] {
            let config = ClusterConfig { parity: Some(parity), ..ClusterConfig::new(Vec::new()) };
            assert_eq!(
                config.first_profile(&vec![disks / nodes; nodes]).unwrap().to_string(),
                expected,
                "{disks} disks, {nodes} nodes"
            );
        }
    }

    #[test]
    fn a_parity_has_the_width_of_a_minio_erasure_set() {
        for (parity, disks, nodes, expected) in [
            (2, 6, 1, Some("4+2")),
            (0, 1, 1, Some("1+0")),
            (4, 32, 4, Some("12+4")),
            (4, 24, 3, Some("8+4")),
            (4, 48, 3, Some("8+4")),
            (2, 20, 5, Some("8+2")),
            (4, 17, 1, Some("12+4")),
            (4, 34, 2, Some("12+4")),
            (4, 4, 1, None),
            (16, 99, 1, None),
        ] {
            let profile = profile_with_parity(parity, disks, nodes).map(|profile| profile.to_string());
            assert_eq!(profile.as_deref(), expected, "parity {parity} on {disks} disks of {nodes} nodes");
        }
    }
}
