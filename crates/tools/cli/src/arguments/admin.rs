//! Flags of `stonecrop admin`.

use std::path::PathBuf;
use std::time::Duration;

use admin_wire::minio_volume::FreeVolume;
use clap::{Args, Subcommand, ValueEnum};
use env::units::{read_duration, read_seconds, read_size};

use super::{
    AdminConnection, ClassAction, DiskAction, IdentityCommand, LimitAction, NodeAction, NotifyAction, ProbeArguments,
    ShadowArguments,
};

/// Flags of `stonecrop admin`.
#[derive(Debug, Args)]
pub struct AdminArguments {
    #[command(flatten)]
    pub(crate) connection: AdminConnection,

    /// Do not prompt for confirmation.
    #[arg(long, short, global = true)]
    pub(crate) yes: bool,

    /// Print the response as JSON.
    #[arg(long, global = true)]
    pub(crate) json: bool,

    #[command(subcommand)]
    pub(crate) command: AdminCommand,
}

/// Flags of `stonecrop reclaim`, which is short for `stonecrop admin reclaim`.
#[derive(Debug, Args)]
pub(crate) struct ReclaimArguments {
    #[command(flatten)]
    connection: AdminConnection,

    /// Print the response as JSON.
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    scope: ReclaimScope,
}

/// The flag that selects how thorough garbage collection is.
#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct ReclaimScope {
    /// Also rewrite every bundle that holds a deleted small object, and compact the disks and metadata of all nodes.
    #[arg(long)]
    pub(crate) all: bool,
}

impl From<ReclaimArguments> for AdminArguments {
    fn from(ReclaimArguments { connection, json, scope }: ReclaimArguments) -> Self {
        Self { connection, yes: false, json, command: AdminCommand::Reclaim(scope) }
    }
}

/// Flags of `stonecrop minio-volume free`.
#[derive(Debug, Args)]
pub struct FreeArguments {
    #[command(flatten)]
    connection: AdminConnection,

    /// Also delete what only MinIO's files hold: accepted omissions, and the changes before `keep stonecrop`.
    #[arg(long)]
    discard_omitted: bool,

    /// Do not prompt for confirmation. A script must pass this flag.
    #[arg(long, short)]
    yes: bool,

    /// Print the result as JSON.
    #[arg(long)]
    json: bool,
}

impl From<FreeArguments> for AdminArguments {
    fn from(FreeArguments { connection, discard_omitted, yes, json }: FreeArguments) -> Self {
        Self { connection, yes, json, command: AdminCommand::FreeMinioVolume(FreeVolume { discard_omitted }) }
    }
}

/// The `--watch` flag, which repeats a status query.
#[derive(Clone, Copy, Debug, Default, Args)]
pub(crate) struct Watch {
    /// Repeat the query until Ctrl-C, at an interval of 1 to 3600 seconds (2 if no value is given).
    #[arg(long, value_name = "SECONDS", num_args = 0..=1, require_equals = true, default_missing_value = "2")]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=3600))]
    pub(crate) watch: Option<u64>,
}

impl Watch {
    /// Returns the interval between queries, or `None` if the query is not repeated.
    pub(crate) fn period(self) -> Option<Duration> {
        self.watch.map(Duration::from_secs)
    }
}

/// The `--wait` flag, which waits for an admin operation to complete.
#[derive(Clone, Copy, Debug, Default, Args)]
pub(crate) struct Wait {
    /// Wait until the data is moved, repaired or copied, and report progress on standard error.
    #[arg(long)]
    pub(crate) wait: bool,
}

/// Flags of `stonecrop admin apply`.
#[derive(Clone, Debug, Args)]
pub(crate) struct ApplyArguments {
    /// Provisioning file in TOML, JSON or YAML, or `-` for standard input.
    pub(crate) plan: PathBuf,

    /// Record the plan's entries under this name [default: the file's name without its extension].
    #[arg(long, value_name = "NAME")]
    pub(crate) name: Option<String>,

    /// Print the changes without making them. The exit code is 1 if there are any.
    #[arg(long)]
    pub(crate) dry_run: bool,

    /// Delete the entries that this plan has created and no longer lists. Buckets and objects are never deleted.
    #[arg(long)]
    pub(crate) prune: bool,

    /// Accept a file that has no entry in common with the recorded plan of the same name.
    #[arg(long)]
    pub(crate) replace: bool,
}

/// Flags of `stonecrop admin trace`.
#[derive(Clone, Debug, Args)]
pub(crate) struct TraceArguments {
    /// Show only requests that were rejected or failed.
    #[arg(long)]
    pub(crate) errors: bool,

    /// Show only requests for this bucket.
    #[arg(long, value_name = "NAME")]
    pub(crate) bucket: Option<String>,

    /// Show only requests that took at least this long, such as 500ms or 2s.
    #[arg(long, value_name = "TIME", value_parser = read_duration)]
    pub(crate) slower: Option<Duration>,

    /// Also trace the nodes at these comma-separated admin addresses.
    ///
    /// The flag is needed only for nodes that run release 0.6.1 or earlier.
    #[arg(long, value_name = "URL", value_delimiter = ',')]
    pub(crate) also: Vec<String>,
}

/// Flags of `stonecrop admin speedtest`.
#[derive(Clone, Debug, Args)]
pub(crate) struct SpeedtestArguments {
    /// Run only these comma-separated parts of the speed test [default: all parts].
    #[arg(long, value_name = "PART", value_delimiter = ',')]
    pub(crate) only: Vec<SpeedtestPart>,

    /// Set the size of the speed test's objects, from 1 byte to 1GiB.
    #[arg(long, value_name = "SIZE", default_value = "4MiB", value_parser = read_object_size)]
    pub(crate) size: usize,

    /// Write test objects for this many seconds at each number of connections, 1 to 60.
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..=60))]
    pub(crate) seconds: u64,

    /// Limit the speed test to this many connections to each S3 address, 1 to 1024.
    #[arg(long, value_name = "N", default_value_t = 256, value_parser = clap::value_parser!(u16).range(1..=1024))]
    pub(crate) connections: u16,

    /// Send the test's object requests to these comma-separated S3 URLs [default: that of the queried node].
    #[arg(long, value_name = "URL", value_delimiter = ',')]
    pub(crate) s3: Vec<String>,
}

/// A part of a speed test.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum SpeedtestPart {
    /// Write and read up to 128 MiB on each disk.
    Disks,
    /// Send data between all pairs of nodes.
    Links,
    /// Write and read objects in a temporary bucket, doubling the connections until the throughput stops rising.
    Objects,
}

/// The subcommands of `stonecrop admin`.
#[derive(Debug, Subcommand)]
pub(crate) enum AdminCommand {
    #[command(skip)]
    FreeMinioVolume(FreeVolume),
    /// Show the health status, nodes, disks, capacity and background work.
    #[command(alias = "status")]
    Info(Watch),
    /// Create and print a token with which any number of new nodes can join the cluster for 24 hours.
    ///
    /// To turn a single node into a cluster, restart it with `stonecrop server --init --node-address HOST:PORT`.
    Token,
    /// Print a token for reading the metrics that contain bucket names. The token is valid until the caller's secret
    /// key changes or the caller loses the permission admin:Prometheus.
    MetricsToken,
    /// Show the cluster's requests, errors and latency in the last hour, and when it will be full.
    Activity,
    /// List the TLS certificates that the queried node presents to clients.
    Certificates,
    /// Replace the certificate authority and the keys with which nodes authenticate each other, without a restart.
    ///
    /// Remove discarded disks and nodes first. All other nodes must be running. Join tokens and the cluster secret
    /// become invalid. If the command is interrupted, the rotation continues. The command can be repeated.
    ///
    /// Block other machines from the node addresses: until the rotation ends, a holder of the old authority can read
    /// the new one.
    RotateCa {
        /// Keep admitting new nodes with the current cluster secret. Use this only if no discarded machine or disk has
        /// that secret.
        #[arg(long)]
        keep_cluster_secret: bool,
        /// Exit with code 1 if the rotation is unfinished after this time, such as 30s or 1h.
        #[arg(long, value_name = "TIME", default_value = "5m", value_parser = read_seconds)]
        timeout: Duration,
    },
    /// List the fingerprints of the master encryption keys, and the key that each node uses.
    MasterKey,
    /// Replace the master encryption key for new data on all nodes, without a restart.
    ///
    /// All nodes must be running. Existing data stays readable, also with the former key. After the loss of a disk,
    /// first delete the disk, and rotate the root secret and the cluster's certificate authority.
    RotateMasterKey {
        /// File that contains the new master key. If the file does not exist, a key is generated and written to it.
        ///
        /// The file is your backup of the key. Use a new file for each rotation, and the same file to resume one.
        file: PathBuf,
    },
    /// Create or update the buckets, users, policies and limits of a provisioning file.
    ///
    /// The command needs the root credentials. The exit code is 0 only if the store matches the plan. See
    /// docs/operate/provisioning.md.
    Apply(ApplyArguments),
    /// Manage accounts. Each account has its own buckets, root user and users.
    #[command(subcommand)]
    Account(AccountAction),
    /// Manage rate limits, and show the busiest and the throttled access keys.
    #[command(subcommand)]
    Limit(LimitAction),
    /// Replace the root user's secret key on all nodes, without a restart.
    ///
    /// All nodes must be running. The sessions of all users and the root user's metrics tokens become invalid. If a
    /// node's configuration sets the secret, update it before the node restarts.
    RotateRootSecret {
        /// File that contains the new root secret. If the file does not exist, a secret is generated and written to it.
        ///
        /// A secret that an earlier rotation has replaced is refused.
        file: PathBuf,
        /// Also delete the root user's other access keys (service accounts). Without this flag, they are listed and
        /// stay valid.
        #[arg(long)]
        delete_other_keys: bool,
        /// End the sessions and catalog tokens of all users first, even if the secret is not new or a node is down.
        #[arg(long)]
        end_sessions: bool,
    },
    #[command(flatten)]
    Identity(IdentityCommand),
    /// Show or change storage classes: their redundancy (erasure code), disks, compression and remote tiers.
    #[command(subcommand)]
    Class(ClassAction),
    /// List, add, drain and delete disks, or take them offline.
    ///
    /// To replace a working disk, `add` the new one, `drain` the old one with --wait, and `delete` it. To replace a
    /// failed disk, `add` the new one, and `delete` the old one when `list` shows it as `out`.
    #[command(subcommand)]
    Disk(DiskAction),
    /// List, drain and delete nodes.
    #[command(subcommand)]
    Node(NodeAction),
    /// Show the state, the last success and the last error of the background jobs on all nodes.
    Jobs(Watch),
    /// Show or control the repair of missing shards.
    #[command(subcommand)]
    Heal(HealAction),
    /// Show or control rebalancing, which moves data to its assigned disks.
    #[command(subcommand)]
    Rebalance(RebalanceAction),
    /// Show or control scrubbing, which rereads all data to detect corruption.
    #[command(subcommand)]
    Scrub(ScrubAction),
    /// Start garbage collection now, to free the space of deleted snapshots and small objects.
    ///
    /// The command waits up to 20 seconds for the work, which then continues in the background. With `--all`, it shows
    /// the progress until the end, and reports the bytes freed. The exit code is 1 if some space cannot be freed.
    Reclaim(ReclaimScope),
    /// Move small objects from the metadata into erasure-coded bundles, which take less space.
    ///
    /// A cluster and a large store bundle new objects by themselves. This command converts the older ones, and makes
    /// any store bundle from now on. That cannot be undone. The command can be interrupted and run again.
    Bundle,
    /// Show how much disk space snapshots retain for data that their buckets no longer have.
    ///
    /// The sizes exclude parity, and are upper bounds of what deleting the snapshots would free.
    Held,
    /// List or confirm the doubts about the metadata, or claim a store that was copied.
    #[command(subcommand)]
    Metadata(MetadataAction),
    /// Confirm the current time, if retention and lifecycle expiry lag behind it.
    #[command(subcommand)]
    Clock(ClockAction),
    /// Show or finish a rolling upgrade.
    #[command(subcommand)]
    Upgrade(UpgradeAction),
    /// Show the client requests of the cluster's nodes as they complete, until Ctrl-C.
    Trace(TraceArguments),
    /// Measure the throughput of disks, network links and objects.
    ///
    /// The command reports the slowest disk and the slowest network link. The test slows down clients while it runs.
    /// The exit code is 1 if a measurement failed.
    Speedtest(SpeedtestArguments),
    /// Check continuously that all nodes respond consistently, and measure their availability and latency.
    ///
    /// The probe writes through one node, reads and lists through all nodes, and races conditional writes, in a bucket
    /// of its own. The exit code is 1 if it found a violation, or could not check every node and every workload.
    Probe(ProbeArguments),
    /// Show bucket usage, and manage quotas and shadows (lazy migrations from another S3 store).
    #[command(subcommand)]
    Bucket(BucketAction),
    /// Show and test the targets of bucket event notifications, and discard queued events.
    #[command(subcommand)]
    Notify(NotifyAction),
    /// Inspect the placement table, which assigns shards to disks.
    #[command(subcommand)]
    Table(TableAction),
    /// Check whether a node can be stopped now without affecting clients.
    ///
    /// The exit code is 0 if the node can be stopped. Otherwise the command prints the reasons and exits with code 1.
    SafeToStop {
        /// Number of the node to check [default: the queried node].
        node: Option<u64>,
    },
}

/// The subcommands of `stonecrop admin account`.
#[derive(Debug, Subcommand)]
pub(crate) enum AccountAction {
    /// Create an account, and print its ids and root credentials. The secret key is shown only once.
    Create {
        /// Account name.
        name: String,
        /// Set the email address by which access control lists can refer to the account.
        #[arg(long, value_name = "ADDRESS")]
        email: Option<String>,
    },
    /// Create an access key for the root user of an account, and print it. The secret key is shown only once.
    ///
    /// Use it if the account's keys are lost, or after restoring a backup that was made with --without-secrets. The
    /// command needs the root credentials of the cluster. The account's other keys stay valid.
    CreateKey {
        /// Account name.
        name: String,
    },
    /// List all accounts with their ids.
    List,
    /// Delete an account. The account must have no buckets, users, groups, roles or policies.
    ///
    /// A deleted bucket that still has snapshots counts as a bucket.
    #[command(name = "delete", alias = "remove")]
    Remove {
        /// Account name.
        name: String,
    },
}

/// The subcommands of `stonecrop admin heal`.
#[derive(Debug, Subcommand)]
pub(crate) enum HealAction {
    /// Show the repair backlog, the rate, the remaining time and any lost data.
    Status(Watch),
    /// List the object versions that have lost more shards than their parity, or their data at a tier.
    ///
    /// Versions that only a snapshot has are listed under the name of the snapshot. The exit code is 1 if any data is
    /// unreadable, or if the list is incomplete.
    Lost,
    /// Resume the repair of missing shards if it was paused, and make all nodes search for missing shards now.
    #[command(name = "resume", alias = "start")]
    Start(Wait),
    /// Pause repairing and rebuilding missing shards until `heal resume`. The setting persists across restarts.
    #[command(name = "pause", alias = "stop")]
    Stop,
}

/// The subcommands of `stonecrop admin rebalance`.
#[derive(Debug, Subcommand)]
pub(crate) enum RebalanceAction {
    /// Show the data that rebalancing has yet to move to its assigned disks, the rate and the remaining time.
    Status(Watch),
    /// Pause moving data between disks, including drains and rewrites, until `rebalance resume`.
    ///
    /// The setting persists across restarts. New objects are still written to their assigned disks.
    Pause,
    /// Resume moving data to its assigned disks after `rebalance pause`.
    Resume(Wait),
}

/// The subcommands of `stonecrop admin scrub`.
#[derive(Debug, Subcommand)]
pub(crate) enum ScrubAction {
    /// Show each disk's progress in rereading its data (scrub), the corruption found and the time of the next scrub.
    Status(Watch),
    /// Reread all disks of all nodes now to detect corruption, from the beginning and without a rate limit.
    Start,
}

/// The subcommands of `stonecrop admin metadata`.
#[derive(Debug, Subcommand)]
pub(crate) enum MetadataAction {
    /// List the doubts, which are signs that the metadata may lack acknowledged changes.
    List,
    /// Accept the metadata as it is, and permanently delete the data that it does not reference.
    ///
    /// The command lists the doubts, asks for confirmation, and confirms only the listed ones. Metadata mirrors that
    /// were set aside are deleted, and garbage collection resumes. Check first that the newest objects are present.
    Confirm,
    /// Declare that this store is the only remaining copy, so that it replicates and deletes data at its tiers again.
    ///
    /// Run it after moving a store by copying its files. Another copy that still runs loses data at the tiers and at
    /// the replication sites.
    Claim,
}

/// The subcommands of `stonecrop admin clock`.
#[derive(Debug, Subcommand)]
pub(crate) enum ClockAction {
    /// Confirm that the date is right, so that every lock and lifecycle rule that is due by then takes effect.
    ///
    /// The command shows the date of this machine and asks. It fails if the cluster's clock differs by over a minute.
    Confirm,
}

/// The subcommands of `stonecrop admin upgrade`.
#[derive(Debug, Subcommand)]
pub(crate) enum UpgradeAction {
    /// Show the cluster's feature level (the version of its data formats), and the highest that each node supports.
    Status,
    /// Finish a rolling upgrade. A downgrade to the previous release is impossible afterwards.
    ///
    /// The feature level (the version of the data formats) rises to the highest that all nodes support. All nodes must
    /// be running. Without this command, the level rises three days after the last node was upgraded.
    Finish,
}

/// The subcommands of `stonecrop admin bucket`.
#[derive(Debug, Subcommand)]
pub(crate) enum BucketAction {
    /// List all buckets with their exact current usage and their quotas.
    List(Watch),
    /// Migrate a bucket lazily from another S3 store, or show or control such a migration (a shadow).
    ///
    /// The bucket in this store serves the source's objects at once, and copies them on request and in the background.
    /// Writes and deletions never reach the source. The shadow ends when a full scan of the source finds nothing
    /// missing. Until then, the bucket cannot be deleted, forked or restored, and no snapshots are taken.
    Shadow(ShadowArguments),
    /// Show a bucket's usage and quota, or replace its quota.
    ///
    /// Setting only one of --bytes and --objects removes the other limit. Writes that would exceed a limit are
    /// rejected. Existing objects are kept, and snapshots are not counted.
    Quota {
        /// Bucket, as BUCKET, s3://BUCKET or ALIAS/BUCKET.
        name: String,

        /// Limit the size of the bucket, in bytes or with a unit, such as 10GiB.
        ///
        /// All object versions count. A part is refused if it does not fit beside them and the incomplete uploads.
        /// Without --objects, the object limit is removed.
        #[arg(long, value_name = "SIZE", value_parser = read_size)]
        bytes: Option<u64>,

        /// Limit the number of current objects in the bucket. Without --bytes, the size limit is removed.
        ///
        /// Older versions and delete markers are not counted.
        #[arg(long, value_name = "COUNT")]
        objects: Option<u64>,

        /// Remove the bucket's quota: both the size limit and the object limit.
        #[arg(long, conflicts_with_all = ["bytes", "objects"])]
        none: bool,
    },
}

fn read_object_size(text: &str) -> Result<usize, String> {
    let size = usize::try_from(read_size(text)?).ok().filter(|size| (1..=1 << 30).contains(size));
    size.ok_or_else(|| "the object size must be between 1 byte and 1GiB".to_owned())
}

/// The subcommands of `stonecrop admin table`.
#[derive(Debug, Subcommand)]
pub(crate) enum TableAction {
    /// Show each placement group (a set of disks that stores stripes) with its epoch and the state of each disk's slot.
    #[command(name = "list", alias = "show")]
    Show,
}
