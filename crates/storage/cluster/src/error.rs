//! Errors of startup and of changes to the cluster's nodes and disks.

use std::path::PathBuf;

use placement::Profile;

/// Result of this crate's operations.
pub type Result<T> = std::result::Result<T, Error>;

/// An error of startup or of an operator command. The messages tell the operator what to do.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// No storage directory was given.
    #[error("no storage directory was named: name at least one")]
    NoDisks,
    /// A storage directory was given twice.
    #[error("{path:?} is named twice: name each storage directory once")]
    DuplicateDirectory {
        /// The directory.
        path: PathBuf,
    },
    /// Two directories contain the same disk. The copy must be removed.
    #[error("{first:?} and {second:?} hold the same disk: one is a copy of the other, remove the copy")]
    DuplicateDisk {
        /// A directory.
        first: PathBuf,
        /// Another directory with the same disk.
        second: PathBuf,
    },
    /// The directories belong to different clusters.
    #[error("{first:?} and {second:?} belong to different clusters: name directories of one cluster only")]
    MixedClusters {
        /// A directory.
        first: PathBuf,
        /// A directory of another cluster.
        second: PathBuf,
    },
    /// A former mount point is now an empty directory. Mount the disk, or a replacement for it.
    #[error("{path:?} used to be a mounted disk and is an empty directory now: mount the disk that belongs there")]
    Unmounted {
        /// The directory.
        path: PathBuf,
    },
    /// No available disk has the metadata. The missing disks must be brought back.
    #[error(
        "none of the {present} directories found holds the cluster's metadata: \
         bring back the disks that are missing ({missing:?})"
    )]
    MetadataMissing {
        /// The number of this cluster's directories that were found.
        present: usize,
        /// The configured directories that are missing or unreadable.
        missing: Vec<PathBuf>,
    },
    /// A directory to inspect does not belong to the cluster.
    #[error("{path:?} is not part of the cluster: name the directories that the server was started with")]
    NotMember {
        /// The directory.
        path: PathBuf,
    },
    /// The erasure coding profile needs more directories than were given.
    #[error("erasure profile {profile} needs {} storage directories, {disks} are named: name more, or choose another profile", profile.shards())]
    TooFewDisks {
        /// The profile.
        profile: Profile,
        /// The number of directories given.
        disks: usize,
    },
    /// The operator declined to add disks to a store without parity.
    #[error("no disk was added: name only the former directories, or confirm the new ones with --erasure {profile}")]
    DisksDeclined {
        /// The store's profile, which has no parity.
        profile: Profile,
    },
    /// The requested profile differs from the one that was fixed when the cluster was created.
    #[error("the cluster keeps its data as {existing}, which cannot become {wanted}: start without another profile")]
    ProfileChanged {
        /// The cluster's profile.
        existing: Profile,
        /// The requested profile.
        wanted: Profile,
    },
    /// A document or file has an unknown format version. Run the release that wrote it, or a later one.
    #[error("the {what} has format version {found}, this program reads version {known}: run the version that wrote it")]
    UnknownFormat {
        /// The document.
        what: &'static str,
        /// Version found.
        found: u8,
        /// Version that this program reads.
        known: u8,
    },
    /// A document or file is corrupt. Restore from a backup.
    #[error("the {what} is damaged: {reason}")]
    Damaged {
        /// The document.
        what: &'static str,
        /// The kind of damage.
        reason: &'static str,
    },
    /// The state machine refused a command that only this crate proposes. This indicates a bug.
    #[error("the cluster's own {what} was refused: {refusal}")]
    Refused {
        /// The subject of the command.
        what: &'static str,
        /// The state machine's refusal.
        refusal: meta::Refusal,
    },
    /// An update failed repeatedly because of concurrent changes. It can be retried.
    #[error("the {what} was changed by others again and again: try again")]
    Contended {
        /// The document that was to be changed.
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
    /// A file system operation failed.
    #[error("{operation} failed on {path:?}")]
    Io {
        /// The operation.
        operation: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The operating system's error.
        source: std::io::Error,
    },
    /// The consensus cannot be started or has stopped; restart the node.
    #[error("the consensus has stopped: {reason}")]
    Consensus {
        /// The cause.
        reason: String,
    },
    /// Recovery is unnecessary, because the node is already the only voter.
    #[error("node {} decides alone already: there is nothing to recover", node.0)]
    NotNeeded {
        /// The node.
        node: placement::NodeId,
    },
    /// The node to recover is no longer a member. Use another node.
    #[error("node {} is no member of the cluster any more, by what it knows: recover another node", node.0)]
    NoMember {
        /// The node.
        node: placement::NodeId,
    },
    /// A key or certificate cannot be created or read.
    #[error("cannot make or read a certificate: {reason}")]
    Certificate {
        /// The cause.
        reason: String,
    },
    /// The node could not join. Use a new token, or check the members' addresses.
    #[error("the cluster did not admit this node: {reason}")]
    NotAdmitted {
        /// The members' responses, or the reasons why they were unreachable.
        reason: String,
    },
    /// The directories are blank, and neither `--init` nor `--join` was given.
    #[error("these directories are new: begin a cluster with --init, or join one with --join and --token")]
    NeitherInitNorJoin,
    /// The ID prefix matches no disk, or more than one.
    #[error("no disk, or more than one, has an identity that begins with {disk:?}")]
    NoSuchDisk {
        /// The prefix that was given.
        disk: String,
    },
    /// A speed test failed.
    #[error("{reason}")]
    NotMeasured {
        /// The error from the disk or its node.
        reason: String,
    },
    /// No node has the given ID.
    #[error("there is no node {node}")]
    NoSuchNode {
        /// The ID that was given.
        node: u64,
    },
    /// The command would leave fewer working disks than a stripe has shards.
    #[error(
        "only {left} working disks would be left, and {profile} needs {}: add disks first", profile.shards()
    )]
    TooFewLeft {
        /// The erasure coding profile.
        profile: Profile,
        /// Disks that would be left.
        left: usize,
    },
    /// The remaining disks lack space for the shards that would have to move.
    #[error("the other disks have space for {free} more bytes, and {needed} would have to move there: add disks first")]
    NoRoom {
        /// Bytes that would have to move.
        needed: u64,
        /// Bytes that fit.
        free: u64,
    },
    /// Reads or writes would fail without the disk. Wait until the cluster is healthy.
    #[error("without it {shortfall}: wait until what is missing is back, or rebuilt")]
    Shortfall {
        /// The requests that could not be served.
        shortfall: String,
    },
    /// The disk still holds slots. Drain it, and wait until it is empty.
    #[error("disk {disk} still holds {slots} slots: drain it, and wait until `admin info` calls it empty")]
    DiskInUse {
        /// The disk.
        disk: placement::DiskId,
        /// The number of slots that reference it.
        slots: usize,
    },
    /// The disk must be drained before it can be removed.
    #[error("disk {disk} is in service and can get slots: drain it, and wait until `admin info` calls it empty")]
    NotDrained {
        /// The disk.
        disk: placement::DiskId,
    },
    /// Another command changed the disk's state during the checks. Repeat the command if it still applies.
    #[error("another command changed the state of disk {disk} during the checks: see `admin info`, and try again")]
    DiskChanged {
        /// The disk.
        disk: placement::DiskId,
    },
    /// The disk still holds handoff shards. Retry after they have been moved.
    #[error("{shards} shards still lie on disk {disk} in place of others: they are being moved, try again in a minute")]
    SubstitutesLeft {
        /// The disk.
        disk: placement::DiskId,
        /// The number of handoff shards that manifests reference on it.
        shards: usize,
    },
    /// The node would have no working disk left. Remove the node, or add another disk to it first.
    #[error("node {} would have no working disk left, and it keeps metadata on its disks: remove, or stop, the node instead", node.0)]
    LastDisk {
        /// The node.
        node: placement::NodeId,
    },
    /// The node did not add the directory.
    #[error("node {node} did not add it: {reason}")]
    NotAdded {
        /// The node.
        node: u64,
        /// The error from the node, or from the connection to it.
        reason: String,
    },
    /// Some nodes prevent the feature level from being raised.
    #[error("the upgrade cannot be finished: {obstacles}")]
    NotFinished {
        /// Those nodes, each with its remedy.
        obstacles: String,
    },
    /// The path of the directory to add is not absolute.
    #[error("{path:?} is relative: name the directory by its whole path on that node")]
    RelativePath {
        /// The directory.
        path: PathBuf,
    },
    /// The directory is already a disk of this node.
    #[error("{path:?} is a disk of this node already: {disk}")]
    AlreadyAdded {
        /// The directory.
        path: PathBuf,
        /// The disk.
        disk: placement::DiskId,
    },
    /// The directory contains another storage directory, or is contained in one.
    #[error("{path:?} and the storage directory {other:?} lie in one another: name a directory of its own")]
    Nested {
        /// The directory.
        path: PathBuf,
        /// The existing storage directory.
        other: PathBuf,
    },
    /// The directory holds a disk of another node, which must remove it first.
    #[error("{path:?} holds disk {disk} of node {}: drain and remove it there first", node.0)]
    DiskElsewhere {
        /// The directory.
        path: PathBuf,
        /// The disk.
        disk: placement::DiskId,
        /// The node that it belongs to.
        node: placement::NodeId,
    },
    /// The node was removed from the cluster. It can join again with empty directories.
    #[error("node {} was removed from the cluster: empty its directories and join anew", node.0)]
    Removed {
        /// The node.
        node: placement::NodeId,
    },
    /// `--init` was given, but the directories already belong to a cluster.
    #[error("{path:?} belongs to a cluster already: start without --init")]
    AlreadyBegun {
        /// A directory.
        path: PathBuf,
    },
    /// The join token is for a different cluster than the directories.
    #[error("the token is for another cluster than the one that {path:?} belongs to")]
    WrongCluster {
        /// A directory.
        path: PathBuf,
    },
    /// A node of a multi-node cluster cannot be inspected offline. Check the running cluster instead.
    #[error(
        "node {} is one of several, and its metadata cannot be read without the others: check the running cluster with \
         `stonecrop admin scrub start`, `stonecrop admin heal lost` and `stonecrop key usage`",
        node.0
    )]
    NotAlone {
        /// The node.
        node: placement::NodeId,
    },
    /// A node of a multi-node cluster was started without its address.
    #[error("node {} is one of several: start it with --node-address", node.0)]
    NeedsAddress {
        /// The node.
        node: placement::NodeId,
    },
    /// The join token cannot be parsed.
    #[error("this is no join token: it begins with `stonecrop1.` and is printed whole by the first node")]
    MalformedToken,
    /// The address for calls from other nodes cannot be bound.
    #[error("cannot listen on {address} for other nodes")]
    Listen {
        /// The address.
        address: String,
        /// The operating system's error.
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
    /// Returns whether the operation needs a feature that is available only after the upgrade is finished.
    pub fn needs_finished_upgrade(&self) -> bool {
        matches!(self, Self::Meta(meta::Error::UpgradeUnfinished))
    }
}
