//! Errors of startup and of changes to the cluster's nodes and disks.

use std::path::PathBuf;

use placement::Profile;

/// Result of this crate's operations.
pub type Result<T> = std::result::Result<T, Error>;

/// An error of startup or of an operator command. The messages tell the operator what to do.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// No storage directory was given.
    #[error("no storage directory was specified: specify at least one")]
    NoDisks,
    /// A storage directory was given twice.
    #[error("{path:?} is specified twice: specify each storage directory once")]
    DuplicateDirectory {
        /// The directory.
        path: PathBuf,
    },
    /// Two directories contain the same disk. The copy must be removed.
    #[error("{first:?} and {second:?} contain the same disk: remove the directory that is a copy")]
    DuplicateDisk {
        /// A directory.
        first: PathBuf,
        /// The second directory that contains the same disk.
        second: PathBuf,
    },
    /// The directories belong to different clusters.
    #[error("{first:?} and {second:?} belong to different clusters: specify the directories of one cluster only")]
    MixedClusters {
        /// A directory.
        first: PathBuf,
        /// A storage directory that belongs to a different cluster than the first.
        second: PathBuf,
    },
    /// A former mount point is now an empty directory. Mount the disk, or a replacement for it.
    #[error(
        "{path:?} was a mount point and is now an empty directory: mount the disk. If it has failed, mount its \
         replacement, or accept the directory with `stonecrop admin disk add`"
    )]
    Unmounted {
        /// The directory.
        path: PathBuf,
    },
    /// No available disk has the metadata. The missing disks must be brought back.
    #[error(
        "none of the available storage directories ({present}) contains the cluster's metadata: reattach the missing \
         disks, and specify all storage directories (specified but unavailable: {missing:?}). If they are lost and \
         the cluster has other nodes, join as a new node with other, empty directories, and remove the old one"
    )]
    MetadataMissing {
        /// The number of this cluster's directories that were found.
        present: usize,
        /// The configured directories that are missing or unreadable.
        missing: Vec<PathBuf>,
    },
    /// The present disks may lack changes that the node has acknowledged.
    #[error(
        "this node cannot prove that its metadata is current, because {proof}. {advice}. Changes that the chosen copy \
         lacks disappear, and objects that were rewritten after its last use are lost.\n{}",
        details.join("\n")
    )]
    MetadataUnproven {
        /// The count of the disks.
        proof: crate::Proof,
        /// The remedy, as a sentence without its period.
        advice: String,
        /// One line for each copy of the metadata, and for each unreadable directory.
        details: Vec<String>,
    },
    /// A copy of a store would open a disk of the original through a symbolic link.
    #[error(
        "some directories are copies, but {link:?} links to {target:?}, which the original uses: replace the link by a \
         copy of that directory, or specify {target:?} itself if the original will never run again"
    )]
    LinkToOriginal {
        /// The named directory.
        link: PathBuf,
        /// The directory of the original.
        target: PathBuf,
    },
    /// The directories are a copy of those of a node that is running.
    #[error(
        "node {} of this cluster is running at {address}, so these directories are a copy: start a copy of a cluster \
         only in a network from which the original is unreachable",
        node.0
    )]
    Twin {
        /// The node.
        node: placement::NodeId,
        /// The address of the original.
        address: String,
    },
    /// A mirror that was set aside cannot replace the log of a node that has other voters.
    #[error("{path:?} cannot be accepted, because the other voters decide the metadata: remove --accept-metadata")]
    AsideOfVoter {
        /// The mirror.
        path: PathBuf,
    },
    /// A blank directory is in the place of a disk of an existing store.
    #[error(
        "{path:?} is missing or empty, and the directories beside it list it as a disk of their store. Start that \
         store with all its directories: {command}\nTo create a new store, choose another directory, or delete those."
    )]
    LostDirectory {
        /// The directory.
        path: PathBuf,
        /// The command that starts the existing store.
        command: String,
    },
    /// The start would create or serve a second store.
    #[error(transparent)]
    SecondStore(#[from] crate::SecondStore),
    /// A directory to inspect does not belong to the cluster.
    #[error("{path:?} is not part of the cluster: specify the directories that the server was started with")]
    NotMember {
        /// The directory.
        path: PathBuf,
    },
    /// The erasure coding profile needs more directories than were given.
    #[error(
        "erasure code {profile} needs {} storage directories, but got {disks}: specify more, or choose another \
         erasure code",
        profile.shards()
    )]
    TooFewDisks {
        /// The profile.
        profile: Profile,
        /// The number of storage directories that were given.
        disks: usize,
    },
    /// More directories would share a drive than a default erasure code can lose.
    #[error(
        "the directories {} are on one drive, whose failure would lose objects: give each drive at most two \
         directories, or start the server with --redundant-volumes, or pin a code with --erasure",
        Vec::from_iter(paths.iter().map(|path| path.display().to_string())).join(", ")
    )]
    CrowdedDrive {
        /// The directories on that drive.
        paths: Vec<PathBuf>,
    },
    /// The operator declined to add disks to a store without parity.
    #[error(
        "no disk was added: specify only the existing directories, or confirm the new ones with --erasure {profile}"
    )]
    DisksDeclined {
        /// The store's erasure coding profile, which has no parity.
        profile: Profile,
    },
    /// The class STANDARD does not have the requested erasure coding profile, and has never had it.
    #[error(
        "the cluster's erasure code is {existing}, not {wanted}: start without specifying a different erasure code, \
         then change it with `stonecrop admin class set STANDARD --erasure {wanted}`"
    )]
    ProfileChanged {
        /// The profile of the class STANDARD.
        existing: Profile,
        /// The requested profile.
        wanted: Profile,
    },
    /// A metadata document or a file has an unknown format version. Run the release that wrote it, or a later one.
    #[error(
        "the {what} has format version {found}, but this release supports version {known}: run the release that wrote \
         it"
    )]
    UnknownFormat {
        /// The document.
        what: &'static str,
        /// Version found.
        found: u8,
        /// The format version that this program reads.
        known: u8,
    },
    /// A metadata document or a file is corrupt. Restore from a backup.
    #[error("the {what} is corrupt: {reason}")]
    Damaged {
        /// The document.
        what: &'static str,
        /// How the metadata document or the file is corrupt.
        reason: &'static str,
    },
    /// The state machine refused a command that only this crate proposes. This indicates a bug.
    #[error("internal update of the {what} was rejected: {refusal}")]
    Refused {
        /// The record that the refused command would have changed, for the error message.
        what: &'static str,
        /// The reason why the metadata state machine refused the command.
        refusal: meta::Refusal,
    },
    /// An update of a metadata document failed repeatedly because of concurrent changes. It can be retried.
    #[error("the {what} could not be updated because of repeated concurrent changes: try again")]
    Contended {
        /// The metadata document that was to be changed.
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
    #[error("{operation} failed on {path:?}: {source}")]
    Io {
        /// The operation.
        operation: &'static str,
        /// The file or directory on which the operation failed.
        path: PathBuf,
        /// The operating system's error.
        source: std::io::Error,
    },
    /// The consensus cannot be started or has stopped; restart the node.
    #[error("metadata consensus failed: {reason}")]
    Consensus {
        /// The cause.
        reason: String,
    },
    /// Recovery from a lost quorum is unnecessary, because the node is already the only voter.
    #[error("node {} is already the only voter: recovery is not needed", node.0)]
    NotNeeded {
        /// The node.
        node: placement::NodeId,
    },
    /// The node to recover is no longer a member. Use another node.
    #[error("node {} is no longer a cluster member according to its own metadata: recover another node", node.0)]
    NoMember {
        /// The node.
        node: placement::NodeId,
    },
    /// A key or certificate cannot be created or read.
    #[error("cannot create or read a certificate: {reason}")]
    Certificate {
        /// The cause.
        reason: String,
    },
    /// The node could not join. Use a new token, or check the members' addresses.
    #[error("this node could not join the cluster: {reason}")]
    NotAdmitted {
        /// The members' responses, or the reasons why they were unreachable.
        reason: String,
    },
    /// The storage directories are blank, and neither `--init` nor `--join` was given.
    #[error("the storage directories are new: create a cluster with --init, or join a cluster with --join and --token")]
    NeitherInitNorJoin,
    /// The ID prefix matches no disk, or more than one.
    #[error("the ID prefix {disk:?} matches no disk, or more than one")]
    NoSuchDisk {
        /// The disk ID prefix that was given.
        disk: String,
    },
    /// The name of a disk kind is malformed.
    #[error(
        "{kind:?} is not a valid disk kind: use 1 to 32 lowercase letters, digits, hyphens or underscores, other than \
         \"any\""
    )]
    InvalidDiskKind {
        /// The name that was given.
        kind: String,
    },
    /// A speed test failed.
    #[error("{reason}")]
    NotMeasured {
        /// The error from the measured disk or its node.
        reason: String,
    },
    /// No node has the given ID.
    #[error("node {node} does not exist")]
    NoSuchNode {
        /// The node ID that was given.
        node: u64,
    },
    /// The command would leave fewer working disks than a stripe has shards.
    #[error(
        "erasure code {profile} needs {} working disks{}, but only {left} would remain: add disks first, or set a \
         narrower code with `stonecrop admin class set {class} --erasure K+M`",
        profile.shards(),
        disk_kind.as_ref().map(|kind| format!(" of kind {kind}")).unwrap_or_default()
    )]
    TooFewLeft {
        /// The storage class that needs the disks.
        class: meta::record::StorageClass,
        /// The kind of disks that the class is limited to.
        disk_kind: Option<String>,
        /// The erasure coding profile.
        profile: Profile,
        /// The number of working disks that would be left.
        left: usize,
    },
    /// The command would keep a storage class from tolerating the loss of a rack, although the class requires that.
    #[error(
        "{class} must survive the loss of a rack, but the remaining disks could hold only {safe} of the {} shards of \
         {profile} with at most {} in each rack: add disks first, or drop the requirement with `stonecrop admin class \
         set {class} --survive none`",
        profile.shards(),
        profile.parity()
    )]
    RackNeeded {
        /// The storage class that has the requirement.
        class: meta::record::StorageClass,
        /// Its erasure coding profile.
        profile: Profile,
        /// The number of shards of a stripe that the remaining disks could hold under the requirement.
        safe: usize,
    },
    /// The remaining disks lack space for the shards that would have to move.
    #[error("{needed} bytes would have to move, but the other disks have space for only {free} bytes: add disks first")]
    NoRoom {
        /// The bytes of the shards that would have to move to other disks.
        needed: u64,
        /// Bytes that fit.
        free: u64,
    },
    /// Reads or writes would fail without the disk. Wait until the cluster is healthy.
    #[error("without this disk, {shortfall}; wait until the missing disks and nodes are available again or rebuilt")]
    Shortfall {
        /// A description of the requests that could not be served without the disk.
        shortfall: String,
    },
    /// The disk still holds slots. Drain it, and wait until it is empty.
    #[error("disk {disk} still holds data: drain it, and wait until `admin info` shows it as empty")]
    DiskInUse {
        /// The disk.
        disk: placement::DiskId,
        /// The number of slots that reference the disk.
        slots: usize,
    },
    /// The disk must be drained before it can be removed.
    #[error("disk {disk} is in service and can receive data: drain it, and wait until `admin info` shows it as empty")]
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
    #[error("disk {disk} still stores shards on behalf of other disks ({shards} left to move): try again in a minute")]
    SubstitutesLeft {
        /// The disk.
        disk: placement::DiskId,
        /// The number of handoff shards that manifests reference on the disk.
        shards: usize,
    },
    /// The disk holds a metadata mirror that has not been replaced yet. Retry when the disk is empty.
    #[error("disk {disk} still holds needed metadata: wait until `admin info` shows it as empty")]
    MirrorLeft {
        /// The disk.
        disk: placement::DiskId,
    },
    /// The disk was removed, but its node has not confirmed that the disk is closed and no longer a witness.
    #[error(
        "disk {disk} was removed, but node {} still uses it: keep it connected, and repeat the command later",
        node.0
    )]
    NotReleased {
        /// The disk.
        disk: placement::DiskId,
        /// The disk's node.
        node: placement::NodeId,
    },
    /// A directory to add is that of an absent disk under another path, and objects may need that disk.
    #[error(
        "{named:?} leads to {recorded:?}, and unreadable objects may need the disk that was there: reconnect that \
         disk. If it will never return, add {recorded:?} with --accept-loss"
    )]
    AliasOfNeeded {
        /// The path in the command.
        named: PathBuf,
        /// The directory of the absent disk.
        recorded: PathBuf,
    },
    /// Some objects cannot be read, and the disks that a command gives up may have their shards.
    #[error(
        "some objects cannot be read, and their shards may be on {}: reconnect all missing disks and nodes. Giving \
         them up can lose these objects permanently (`stonecrop admin heal lost` lists them). If they will never \
         return, repeat the command with --accept-loss",
        disks.join(", ")
    )]
    StillNeeded {
        /// A description of each disk.
        disks: Vec<String>,
    },
    /// The node would have no working disk left. Remove the node, or add another disk to it first.
    #[error("node {} would have no working disk left for its metadata: remove or stop the node instead", node.0)]
    LastDisk {
        /// The node.
        node: placement::NodeId,
    },
    /// A directory cannot relieve a stalled node. The operator must choose a larger one.
    #[error(
        "{path:?} has {} free, but the metadata of this stalled node needs {}: add a larger disk",
        env::size_text(*.free),
        env::size_text(*.needed)
    )]
    TooSmallForMetadata {
        /// The directory.
        path: PathBuf,
        /// The free space that a mirror needs, in bytes.
        needed: u64,
        /// The free space of the directory, in bytes.
        free: u64,
    },
    /// A stalled node has moved its metadata to a new disk, and has not caught up yet. No action is needed.
    #[error(
        "{path:?} now holds the metadata, and enters service when the node has caught up: keep the disk, and watch \
         `stonecrop admin info`"
    )]
    CatchingUp {
        /// The directory.
        path: PathBuf,
    },
    /// The node failed to add the storage directory as a disk.
    #[error("cannot add the directory to node {node}: {reason}")]
    NotAdded {
        /// The node.
        node: u64,
        /// The error from the node, or from the connection to it.
        reason: String,
    },
    /// Some nodes prevent the feature level from being raised.
    #[error("the upgrade cannot be finished: {obstacles}")]
    NotFinished {
        /// The nodes that prevent the feature level from being raised, each with its remedy.
        obstacles: String,
    },
    /// The path of the directory to add is not absolute.
    #[error("{path:?} is a relative path: specify the absolute path of the directory on that node")]
    RelativePath {
        /// The directory.
        path: PathBuf,
    },
    /// The directory is already a disk of this node.
    #[error("{path:?} is already a disk of this node: {disk}")]
    AlreadyAdded {
        /// The directory.
        path: PathBuf,
        /// The disk.
        disk: placement::DiskId,
    },
    /// The directory contains another storage directory, or is contained in one.
    #[error("{path:?} contains or is inside the storage directory {other:?}: specify a separate directory")]
    Nested {
        /// The directory.
        path: PathBuf,
        /// The existing storage directory.
        other: PathBuf,
    },
    /// The directory holds a disk of another node, which must remove it first.
    #[error("{path:?} contains disk {disk} of node {}: drain and remove the disk on that node first", node.0)]
    DiskElsewhere {
        /// The directory.
        path: PathBuf,
        /// The disk.
        disk: placement::DiskId,
        /// The node that the disk in the directory belongs to.
        node: placement::NodeId,
    },
    /// The node was removed from the cluster. It can join again with empty directories.
    #[error(
        "node {} was removed from the cluster: once the cluster is HEALTHY, empty its directories to join again",
        node.0
    )]
    Removed {
        /// The node.
        node: placement::NodeId,
    },
    /// A storage node has found that the metadata has another history now. It must start again.
    #[error("the metadata nodes have begun a new history, so this storage node must start again")]
    HistoryChanged,
    /// The metadata has lost changes that a storage node has seen, and no take-over has accepted the loss.
    #[error(
        "the metadata is older than the shards of storage node {}, which would be deleted as garbage: start the \
         current metadata nodes, or accept the loss of all later writes with `stonecrop recover --take-over`",
        node.0
    )]
    MetadataRestored {
        /// The storage node.
        node: placement::NodeId,
    },
    /// The metadata is from the time before a storage node has joined.
    #[error(
        "the metadata is older than the join of storage node {}: start the current metadata nodes, and repeat on \
         them each take-over since. Keep the directories of this node for as long as `stonecrop admin heal lost` \
         lists objects. Then empty them, and join again",
        node.0
    )]
    Unlisted {
        /// The storage node.
        node: placement::NodeId,
    },
    /// The directories of a storage node were given to a command that needs the metadata.
    #[error("node {} is a storage node, which has no metadata: run this command on a metadata node", node.0)]
    NoMetadata {
        /// The storage node.
        node: placement::NodeId,
    },
    /// The storage nodes have not yet copied the metadata. Retry.
    #[error("the copies of the metadata on storage nodes are not current yet: try again in a few minutes")]
    NotCopied,
    /// No disk of this storage node has room for a copy of the metadata.
    #[error("no disk has {} free", env::size_text(*needed))]
    NoRoomForCopy {
        /// The bytes that the copy needs.
        needed: u64,
    },
    /// A directory has no usable copy of the metadata. Use that of another storage node.
    #[error("cannot use {}: {reason}", path.display())]
    NoCopy {
        /// The directory of the copy.
        path: PathBuf,
        /// The fault.
        reason: String,
    },
    /// A recovery from a copy was requested although a metadata node runs.
    #[error(
        "metadata node {} is running at {address}, and has newer metadata than the copy: keep it, and use `stonecrop \
         recover --take-over` there if it has no quorum",
        node.0
    )]
    MetadataNodeLeft {
        /// The node.
        node: placement::NodeId,
        /// Its address.
        address: String,
    },
    /// The target of a recovery from a copy has content, or cannot be read.
    #[error("{} is not an empty directory: name new storage directories", path.display())]
    NotEmpty {
        /// The directory.
        path: PathBuf,
    },
    /// A storage node was asked to create a cluster.
    #[error(
        "a node with --role storage cannot create a cluster: join it to a node with the role all or metadata, and \
         list such a node first in --join"
    )]
    StorageFirst,
    /// The removal of a metadata node would leave too few for the storage nodes.
    #[error(
        "node {node} has the metadata of storage nodes, and only {others} other metadata nodes stay and have caught \
         up: add metadata nodes until there are three others"
    )]
    TooFewMetadataNodes {
        /// The node to remove.
        node: u64,
        /// The number of other metadata nodes that stay and can read the current metadata.
        others: usize,
    },
    /// `--init` was given, but the directories already belong to a cluster.
    #[error("{path:?} already belongs to a cluster: start without --init")]
    AlreadyStarted {
        /// A directory.
        path: PathBuf,
    },
    /// The join token is for a different cluster than the directories.
    #[error("the join token is for another cluster: it does not match the cluster of {path:?}")]
    WrongCluster {
        /// A directory.
        path: PathBuf,
    },
    /// A node of a multi-node cluster cannot be inspected offline. Check the running cluster instead.
    #[error(
        "node {} is part of a multi-node cluster, and its metadata cannot be read without the other nodes: check the \
         running cluster with `stonecrop admin scrub start`, `stonecrop admin heal lost` and `stonecrop key usage`",
        node.0
    )]
    NotAlone {
        /// The node.
        node: placement::NodeId,
    },
    /// A join token was requested from a node that accepts no connections from other nodes.
    #[error("this node has no address for other nodes: restart it with --node-address HOST:PORT --init")]
    NotJoinable,
    /// A rotation of the certificate authority was refused.
    #[error("cannot rotate the certificate authority: {reason}")]
    NotRotated {
        /// The reason for the refusal.
        reason: &'static str,
    },
    /// A node of a multi-node cluster was started without its address.
    #[error("node {} is part of a multi-node cluster: start it with --node-address", node.0)]
    NeedsAddress {
        /// The node.
        node: placement::NodeId,
    },
    /// A node was started with another role than the one it has joined with.
    #[error(
        "node {0} has the role {existing}, and a role never changes: start it with --role {existing}. For the role \
         {wanted}, run `stonecrop admin node delete {0}`, wait until the node has left, and join with empty directories",
        node.0
    )]
    RoleChanged {
        /// The node.
        node: placement::NodeId,
        /// The node's role.
        existing: crate::Role,
        /// The role of this start.
        wanted: crate::Role,
    },
    /// A node without shards cannot choose the erasure coding profile of a new cluster.
    #[error(
        "a node with --role metadata needs --erasure to create a cluster, because it does not know the disks of the \
         other nodes: add --erasure K+M, or let a node with the role all create the cluster (the first in --join)"
    )]
    ProfileNeeded,
    /// The join token cannot be parsed.
    #[error(
        "invalid join token: use the complete token that the first node or `stonecrop admin token` prints, which \
         starts with `stonecrop1.`"
    )]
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
    /// Formats the error and its chain of causes on one line. A cause that its error has quoted is omitted.
    pub(crate) fn with_causes(&self) -> String {
        let causes = std::iter::successors(std::error::Error::source(self), |cause| cause.source());
        let join = |said: String, cause: String| if said.ends_with(&cause) { said } else { format!("{said}: {cause}") };
        causes.map(ToString::to_string).fold(self.to_string(), join)
    }

    /// Returns whether the operation needs a feature that is available only after the upgrade is finished.
    pub fn needs_finished_upgrade(&self) -> bool {
        matches!(self, Self::Meta(meta::Error::UpgradeUnfinished))
    }
}
