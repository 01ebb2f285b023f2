//! Errors of startup and of changes to the cluster's nodes and disks.

use std::path::PathBuf;

use placement::Profile;

/// Result of this crate's operations.
pub type Result<T> = std::result::Result<T, Error>;

/// Why the node cannot start or change its shape. Messages say what the operator can do.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Name at least one storage directory.
    #[error("no storage directory was named: name at least one")]
    NoDisks,
    /// Name each directory once.
    #[error("{path:?} is named twice: name each storage directory once")]
    DuplicateDirectory {
        /// The directory.
        path: PathBuf,
    },
    /// Remove the copy.
    #[error("{first:?} and {second:?} hold the same disk: one is a copy of the other, remove the copy")]
    DuplicateDisk {
        /// A directory.
        first: PathBuf,
        /// Another one with the same disk.
        second: PathBuf,
    },
    /// Give each cluster its own directories.
    #[error("{first:?} and {second:?} belong to different clusters: name directories of one cluster only")]
    MixedClusters {
        /// A directory.
        first: PathBuf,
        /// One of another cluster.
        second: PathBuf,
    },
    /// Mount the device, or remove the directory and create it again to replace the disk.
    #[error("{path:?} used to be a mounted disk and is an empty directory now: mount the disk that belongs there")]
    Unmounted {
        /// The directory.
        path: PathBuf,
    },
    /// Bring the disks back that hold the metadata.
    #[error(
        "none of the {present} directories found holds the cluster's metadata: \
         bring back the disks that are missing ({missing:?})"
    )]
    MetadataMissing {
        /// Directories of this cluster that are there.
        present: usize,
        /// Directories that were named and are not there, or cannot be read.
        missing: Vec<PathBuf>,
    },
    /// Name the directories of a cluster.
    #[error("{path:?} is not part of the cluster: name the directories that the server was started with")]
    NotMember {
        /// The directory.
        path: PathBuf,
    },
    /// Name more directories, or choose a narrower profile.
    #[error("erasure profile {profile} needs {} storage directories, {disks} are named: name more, or choose another profile", profile.shards())]
    TooFewDisks {
        /// The profile.
        profile: Profile,
        /// Directories named.
        disks: usize,
    },
    /// Name only the former directories, or confirm the new ones.
    #[error("no disk was added: name only the former directories, or confirm the new ones with --erasure {profile}")]
    DisksDeclined {
        /// The store's profile, which has no parity.
        profile: Profile,
    },
    /// Start without choosing a profile: it was chosen when the cluster began.
    #[error("the cluster keeps its data as {existing}, which cannot become {wanted}: start without another profile")]
    ProfileChanged {
        /// What the data is kept as.
        existing: Profile,
        /// What was asked for.
        wanted: Profile,
    },
    /// Run the version that wrote it, or a newer one.
    #[error("the {what} has format version {found}, this program reads version {known}: run the version that wrote it")]
    UnknownFormat {
        /// The document.
        what: &'static str,
        /// Version found.
        found: u8,
        /// Version that this program reads.
        known: u8,
    },
    /// Restore from a backup.
    #[error("the {what} is damaged: {reason}")]
    Damaged {
        /// The document.
        what: &'static str,
        /// What is wrong with it.
        reason: &'static str,
    },
    /// The state machine refused what only this crate proposes: a mistake of ours.
    #[error("the cluster's own {what} was refused: {refusal}")]
    Refused {
        /// What was proposed.
        what: &'static str,
        /// The answer.
        refusal: meta::Refusal,
    },
    /// Try again.
    #[error("the {what} was changed by others again and again: try again")]
    Contended {
        /// What was to be changed.
        what: &'static str,
    },
    /// A storage directory cannot be used; the message says why and what to do.
    #[error(transparent)]
    Disk(#[from] disk::Error),
    /// The metadata cannot be used.
    #[error(transparent)]
    Meta(#[from] meta::Error),
    /// The placement table cannot be used.
    #[error(transparent)]
    Placement(#[from] placement::Error),
    /// The file system refused.
    #[error("{operation} failed on {path:?}")]
    Io {
        /// What was tried.
        operation: &'static str,
        /// On what.
        path: PathBuf,
        /// What the system said.
        source: std::io::Error,
    },
    /// The consensus cannot be started or has stopped; restart the node.
    #[error("the consensus has stopped: {reason}")]
    Consensus {
        /// What it says.
        reason: String,
    },
    /// Start the node.
    #[error("node {} decides alone already: there is nothing to recover", node.0)]
    NotNeeded {
        /// The node.
        node: placement::NodeId,
    },
    /// Use another node.
    #[error("node {} is no member of the cluster any more, by what it knows: recover another node", node.0)]
    NoMember {
        /// The node.
        node: placement::NodeId,
    },
    /// A key or certificate cannot be made or read.
    #[error("cannot make or read a certificate: {reason}")]
    Certificate {
        /// What is wrong.
        reason: String,
    },
    /// Ask for another token, or have the members' addresses checked.
    #[error("the cluster did not admit this node: {reason}")]
    NotAdmitted {
        /// What the members said, or why they were not reached.
        reason: String,
    },
    /// Say how the node comes to its cluster.
    #[error("these directories are new: begin a cluster with --init, or join one with --join and --token")]
    NeitherInitNorJoin,
    /// Name one disk by the first digits of its identity, as the overview lists it.
    #[error("no disk, or more than one, has an identity that begins with {disk:?}")]
    NoSuchDisk {
        /// What was asked for.
        disk: String,
    },
    /// Mend what the reason says, and measure again.
    #[error("{reason}")]
    NotMeasured {
        /// What the disk or its node says.
        reason: String,
    },
    /// Name a node by its number, as the overview lists it.
    #[error("there is no node {node}")]
    NoSuchNode {
        /// What was asked for.
        node: u64,
    },
    /// Add disks first.
    #[error(
        "only {left} working disks would be left, and {profile} needs {}: add disks first", profile.shards()
    )]
    TooFewLeft {
        /// What data is kept as.
        profile: Profile,
        /// Disks that would be left.
        left: usize,
    },
    /// Add disks, or delete data, first.
    #[error("the other disks have space for {free} more bytes, and {needed} would have to move there: add disks first")]
    NoRoom {
        /// Bytes that would have to move.
        needed: u64,
        /// Bytes that fit.
        free: u64,
    },
    /// Wait until the cluster is healthy, or bring back what is missing.
    #[error("without it {shortfall}: wait until what is missing is back, or rebuilt")]
    Shortfall {
        /// What could not be done.
        shortfall: String,
    },
    /// Drain the disk first, and wait.
    #[error("disk {disk} still holds {slots} slots: drain it, and wait until `admin info` calls it empty")]
    DiskInUse {
        /// The disk.
        disk: placement::DiskId,
        /// Slots that name it.
        slots: usize,
    },
    /// Drain the disk first.
    #[error("disk {disk} is in service and can get slots: drain it, and wait until `admin info` calls it empty")]
    NotDrained {
        /// The disk.
        disk: placement::DiskId,
    },
    /// Check the state of the disk, and repeat the command if it still applies.
    #[error("another command changed the state of disk {disk} during the checks: see `admin info`, and try again")]
    DiskChanged {
        /// The disk.
        disk: placement::DiskId,
    },
    /// Wait.
    #[error("{shards} shards still lie on disk {disk} in place of others: they are being moved, try again in a minute")]
    SubstitutesLeft {
        /// The disk.
        disk: placement::DiskId,
        /// Shards that manifests expect there.
        shards: usize,
    },
    /// Remove the node, or add another disk to it first.
    #[error("node {} would have no working disk left, and it keeps metadata on its disks: remove, or stop, the node instead", node.0)]
    LastDisk {
        /// The node.
        node: placement::NodeId,
    },
    /// The node's reason says what to do.
    #[error("node {node} did not add it: {reason}")]
    NotAdded {
        /// The node.
        node: u64,
        /// What it, or the connection to it, says.
        reason: String,
    },
    /// Do what is said of each node, and try again.
    #[error("the upgrade cannot be finished: {obstacles}")]
    NotFinished {
        /// The nodes because of which the level cannot rise, and what to do with them.
        obstacles: String,
    },
    /// Name the directory from the root.
    #[error("{path:?} is relative: name the directory by its whole path on that node")]
    RelativePath {
        /// The directory.
        path: PathBuf,
    },
    /// Nothing is to be done.
    #[error("{path:?} is a disk of this node already: {disk}")]
    AlreadyAdded {
        /// The directory.
        path: PathBuf,
        /// The disk.
        disk: placement::DiskId,
    },
    /// Name a directory of its own.
    #[error("{path:?} and the storage directory {other:?} lie in one another: name a directory of its own")]
    Nested {
        /// The directory.
        path: PathBuf,
        /// The disk that is there already.
        other: PathBuf,
    },
    /// Have the other node let it go first.
    #[error("{path:?} holds disk {disk} of node {}: drain and remove it there first", node.0)]
    DiskElsewhere {
        /// The directory.
        path: PathBuf,
        /// The disk.
        disk: placement::DiskId,
        /// The node that it belongs to.
        node: placement::NodeId,
    },
    /// Empty the directories, and have the node join anew.
    #[error("node {} was removed from the cluster: empty its directories and join anew", node.0)]
    Removed {
        /// The node.
        node: placement::NodeId,
    },
    /// Start without `--init`.
    #[error("{path:?} belongs to a cluster already: start without --init")]
    AlreadyBegun {
        /// A directory.
        path: PathBuf,
    },
    /// Use the token of the cluster that the directories belong to.
    #[error("the token is for another cluster than the one that {path:?} belongs to")]
    WrongCluster {
        /// A directory.
        path: PathBuf,
    },
    /// Check the running cluster instead.
    #[error(
        "node {} is one of several, and its metadata cannot be read without the others: check the running cluster with \
         `stonecrop admin scrub start`, `stonecrop admin heal lost` and `stonecrop key usage`",
        node.0
    )]
    NotAlone {
        /// The node.
        node: placement::NodeId,
    },
    /// Say where the other nodes reach this one.
    #[error("node {} is one of several: start it with --node-address", node.0)]
    NeedsAddress {
        /// The node.
        node: placement::NodeId,
    },
    /// Copy the token again.
    #[error("this is no join token: it begins with `stonecrop1.` and is printed whole by the first node")]
    MalformedToken,
    /// The address for other nodes cannot be listened on.
    #[error("cannot listen on {address} for other nodes")]
    Listen {
        /// The address.
        address: String,
        /// What the system said.
        source: std::io::Error,
    },
    /// A background task panicked.
    #[error(transparent)]
    Task(#[from] env::TaskFailed),
}

impl From<meta_engine::Error> for Error {
    fn from(error: meta_engine::Error) -> Self {
        Self::Meta(error.into())
    }
}

impl Error {
    /// Whether it is about something that the cluster has only once its upgrade is finished.
    pub fn needs_finished_upgrade(&self) -> bool {
        matches!(self, Self::Meta(meta::Error::UpgradeUnfinished))
    }
}
