//! Settings of a node.

use std::path::PathBuf;
use std::time::Duration;

use disk::Maintenance;
use meta_engine::MetaConfig;
use placement::Profile;

use crate::security::ClusterSecret;

/// What the node is started for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// To serve: begins the cluster, admits new disks, watches the disks.
    Serve,
    /// To look at what is there: changes neither disks nor placement.
    Inspect,
}

/// How a node is one of several.
#[derive(Clone, Debug)]
pub struct NodeConfig {
    /// Where it listens for other nodes, and where they reach it: `HOST:PORT`.
    pub address: String,
    /// What fails together with it: the name of a rack, a room or a zone. Empty when nothing does.
    pub rack: String,
    /// What to do when the storage directories are blank.
    pub entry: Entry,
    /// With whom it becomes a cluster when nobody has said more than [`Entry::Member`].
    pub gathering: Option<Gathering>,
}

/// Machines that are started by the same command, and become a cluster by themselves.
#[derive(Clone, Debug)]
pub struct Gathering {
    /// What only they know. It also admits machines that come later.
    pub secret: ClusterSecret,
    /// Where they listen for other nodes, `HOST:PORT`; the first one begins.
    pub listed: Vec<String>,
}

/// How a node whose storage directories are blank comes to a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Entry {
    /// Not at all: the directories are those of a member.
    Member {
        /// Addresses where other members may be, `HOST:PORT`: for a cluster whose nodes have all moved.
        seeds: Vec<String>,
    },
    /// It begins one.
    Init,
    /// It joins one.
    Join {
        /// Addresses of members, `HOST:PORT`.
        seeds: Vec<String>,
        /// The token to join with, as printed.
        token: String,
    },
}

impl Entry {
    /// Addresses where other nodes may be.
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
    /// What the node is started for.
    pub purpose: Purpose,
    /// How it is one of several; `None` for a node that is alone.
    pub node: Option<NodeConfig>,
    /// Redundancy to begin with; by the number of disks when `None`. Later starts may repeat it, not change it.
    pub profile: Option<Profile>,
    /// Asks the operator whether a store without parity may take the new directories. It may block.
    pub confirm_disks_without_parity: Option<fn() -> bool>,
    /// Largest size of a disk's extents, in bytes.
    pub extent_size_max: u64,
    /// Files that each disk may keep open for reading.
    pub disk_files_max: usize,
    /// Bytes of shards that may wait to be written to each disk, and as many of reads.
    pub disk_queue_bytes: u32,
    /// Memory for the index of each disk, in bytes. What does not fit is kept on the disk.
    pub disk_index_bytes: usize,
    /// When disks compact and checkpoint.
    pub maintenance: Maintenance,
    /// Settings of the metadata.
    pub meta: MetaConfig,
    /// How long a command may take to be decided.
    pub propose_deadline: Duration,
    /// How often disks are looked at.
    pub probe_interval: Duration,
    /// How often the log of the metadata is reread in all its copies.
    pub log_reread_period: Duration,
    /// How long a disk may be absent before others take over what it held.
    pub absence_max: Duration,
}

impl ClusterConfig {
    /// The defaults for `disks`.
    pub fn new(disks: Vec<PathBuf>) -> Self {
        Self {
            disks,
            purpose: Purpose::Serve,
            node: None,
            profile: None,
            confirm_disks_without_parity: None,
            extent_size_max: 256 << 20,
            disk_files_max: 256,
            disk_queue_bytes: 64 << 20,
            disk_index_bytes: 128 << 20,
            maintenance: Maintenance::Background,
            meta: MetaConfig::default(),
            propose_deadline: Duration::from_secs(10),
            probe_interval: Duration::from_secs(2),
            log_reread_period: Duration::from_secs(3600),
            absence_max: Duration::from_secs(15 * 60),
        }
    }
}
