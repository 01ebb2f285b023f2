//! Flags of `stonecrop admin`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum};

use super::{CONNECTION, IdentityCommand, NotifyAction, ShadowArguments, Signing};

const ADMIN_URL: &str = "http://127.0.0.1:9001";

/// Flags of `stonecrop admin`.
#[derive(Debug, Args)]
pub struct AdminArguments {
    /// Connect to this admin address. Any node of the cluster can be used.
    #[arg(long, value_name = "URL", env = "STONECROP_ADMIN_URL", default_value = ADMIN_URL)]
    #[arg(global = true, help_heading = CONNECTION)]
    pub(crate) endpoint: String,

    #[command(flatten)]
    pub(crate) signing: Signing,

    /// Print the response as one JSON object.
    #[arg(long, global = true)]
    pub(crate) json: bool,

    #[command(subcommand)]
    pub(crate) command: AdminCommand,
}

/// Flags of `stonecrop reclaim`, which is short for `stonecrop admin reclaim`.
#[derive(Debug, Args)]
pub(crate) struct ReclaimArguments {
    /// Connect to this admin address. Any node of the cluster can be used.
    #[arg(long, value_name = "URL", env = "STONECROP_ADMIN_URL", default_value = ADMIN_URL, help_heading = CONNECTION)]
    endpoint: String,

    #[command(flatten)]
    signing: Signing,

    /// Print the response as one JSON object.
    #[arg(long)]
    json: bool,
}

impl From<ReclaimArguments> for AdminArguments {
    fn from(ReclaimArguments { endpoint, signing, json }: ReclaimArguments) -> Self {
        Self { endpoint, signing, json, command: AdminCommand::Reclaim }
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

/// The `--wait` flag, which waits for an admin operation to complete.
#[derive(Clone, Copy, Debug, Default, Args)]
pub(crate) struct Wait {
    /// Wait until the operation is complete, and report progress on standard error.
    #[arg(long)]
    pub(crate) wait: bool,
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

    /// Show only requests that took at least this long, such as 500ms or 2s. The units are ms, s and min.
    #[arg(long, value_name = "TIME", value_parser = read_time)]
    pub(crate) slower: Option<Duration>,

    /// Also trace the nodes at these comma-separated admin addresses. Needed for nodes whose admin port differs from
    /// that of --endpoint.
    #[arg(long, value_name = "URL", value_delimiter = ',')]
    pub(crate) also: Vec<String>,
}

/// Flags of `stonecrop admin speedtest`.
#[derive(Clone, Debug, Args)]
pub(crate) struct SpeedtestArguments {
    /// Run only these comma-separated parts of the speed test [default: all parts].
    #[arg(long, value_name = "PART", value_delimiter = ',')]
    pub(crate) only: Vec<SpeedtestPart>,

    /// Set the size of the test objects, from 1 byte to 1GiB.
    #[arg(long, value_name = "SIZE", default_value = "4MiB", value_parser = read_object_size)]
    pub(crate) size: usize,

    /// Write test objects for this many seconds at each number of connections, 1 to 60.
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..=60))]
    pub(crate) seconds: u64,

    /// Limit the number of connections to each S3 address, 1 to 1024.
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
    /// Write and read objects with an increasing number of connections.
    Objects,
}

/// The subcommands of `stonecrop admin`.
#[derive(Debug, Subcommand)]
pub(crate) enum AdminCommand {
    /// Show the health status, nodes, disks, capacity and background work.
    Info(Watch),
    /// Print a join token for new nodes. The token is valid for one day.
    Token,
    /// Print a token for reading the metrics that contain bucket names. The token is valid until the root secret
    /// changes.
    MetricsToken,
    /// Show this node's requests, errors and latency in the last hour, and when the cluster will be full.
    Activity,
    /// List the TLS certificates that this node presents to clients.
    Certificates,
    /// Manage accounts. Each account has its own buckets, root user and users.
    #[command(subcommand)]
    Account(AccountAction),
    /// Replace the root secret on all nodes, without a restart.
    RotateRootSecret {
        /// File that contains the new secret. If the file does not exist, the command first generates a secret and
        /// writes the file. Use a new file for each rotation.
        file: PathBuf,
    },
    #[command(flatten)]
    Identity(IdentityCommand),
    /// Add, drain and remove disks, or take them offline.
    #[command(subcommand)]
    Disk(DiskAction),
    /// Drain and remove nodes.
    #[command(subcommand)]
    Node(NodeAction),
    /// Show or control the repair of missing shards.
    #[command(subcommand)]
    Heal(HealAction),
    /// Show or control rebalancing, which moves data to its assigned disks.
    #[command(subcommand)]
    Rebalance(RebalanceAction),
    /// Show or control scrubbing, which rereads all data to detect corruption.
    #[command(subcommand)]
    Scrub(ScrubAction),
    /// Start garbage collection now, to free the space that only deleted snapshots used.
    Reclaim,
    /// Show how much disk space snapshots retain for data that their buckets no longer have.
    Held,
    /// Show or finish a rolling upgrade.
    #[command(subcommand)]
    Upgrade(UpgradeAction),
    /// Show client requests as they complete, until Ctrl-C.
    Trace(TraceArguments),
    /// Measure the throughput of disks, network links and objects.
    ///
    /// The command reports the slowest disk and the slowest network link. The test slows down clients while it runs.
    /// The exit code is 1 if a measurement failed.
    Speedtest(SpeedtestArguments),
    /// Show bucket usage, and manage quotas and shadow buckets.
    #[command(subcommand)]
    Bucket(BucketAction),
    /// Show and test notification targets, and discard queued events.
    #[command(subcommand)]
    Notify(NotifyAction),
    /// Inspect the placement table.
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
    /// List all accounts with their ids.
    List,
    /// Remove an account. The account must have no buckets, users, groups, roles or policies.
    Remove {
        /// Account name.
        name: String,
    },
}

/// The subcommands of `stonecrop admin disk`.
#[derive(Debug, Subcommand)]
pub(crate) enum DiskAction {
    /// Add a directory of a running node as a disk.
    Add {
        /// Node number.
        node: u64,
        /// Absolute path of the directory on the node that receives the disk. The directory must be empty, missing, or
        /// a disk that was removed.
        path: PathBuf,
        /// Do not prompt for confirmation if the store has no parity.
        #[arg(long)]
        yes: bool,

        #[command(flatten)]
        wait: Wait,
    },
    /// Move all data off a disk.
    Drain {
        /// First digits of the disk id, as `stonecrop admin info` shows them.
        disk: String,

        #[command(flatten)]
        wait: Wait,
    },
    /// Cancel a drain, so that the disk receives its share of the data again.
    Undrain {
        /// First digits of the disk id, as `stonecrop admin info` shows them.
        disk: String,

        #[command(flatten)]
        wait: Wait,
    },
    /// Take a disk offline. After 15 minutes, its data is rebuilt on other disks.
    Offline {
        /// First digits of the disk id, as `stonecrop admin info` shows them.
        disk: String,
    },
    /// Return an offline disk to service.
    Online {
        /// First digits of the disk id, as `stonecrop admin info` shows them.
        disk: String,
    },
    /// Remove a disk permanently. The disk must be drained (`empty`), or its data rebuilt on other disks (`out`).
    Remove {
        /// First digits of the disk id, as `stonecrop admin info` shows them.
        disk: String,
    },
}

/// The subcommands of `stonecrop admin node`.
#[derive(Debug, Subcommand)]
pub(crate) enum NodeAction {
    /// Move all data off the disks of a node. The node continues to serve requests.
    Drain {
        /// Node number.
        node: u64,

        #[command(flatten)]
        wait: Wait,
    },
    /// Cancel a drain or a pending removal, so that the node's disks receive their share of the data again.
    Undrain {
        /// Node number.
        node: u64,

        #[command(flatten)]
        wait: Wait,
    },
    /// Drain all disks of a node, and then remove the node permanently.
    Remove {
        /// Node number.
        node: u64,

        #[command(flatten)]
        wait: Wait,
    },
}

/// The subcommands of `stonecrop admin heal`.
#[derive(Debug, Subcommand)]
pub(crate) enum HealAction {
    /// Show the repair backlog, the rate, the remaining time and any lost data.
    Status(Watch),
    /// List the objects that have lost more shards than their parity.
    ///
    /// The exit code is 1 if there are any, or if the list is incomplete.
    Lost,
    /// Resume repair, and make all nodes search for missing shards now.
    Start(Wait),
    /// Stop all background repair and rebuilding until `heal start`. The setting persists across restarts.
    Stop,
}

/// The subcommands of `stonecrop admin rebalance`.
#[derive(Debug, Subcommand)]
pub(crate) enum RebalanceAction {
    /// Show the data that remains to be moved, the rate and the remaining time.
    Status(Watch),
    /// Pause rebalancing until `rebalance resume`.
    ///
    /// The setting persists across restarts. New objects are still written to their assigned disks.
    Pause,
    /// Resume rebalancing.
    Resume(Wait),
}

/// The subcommands of `stonecrop admin scrub`.
#[derive(Debug, Subcommand)]
pub(crate) enum ScrubAction {
    /// Show each disk's scrub progress, its findings and the time of its next scrub.
    Status(Watch),
    /// Scrub all disks of all nodes now, from the beginning and at full speed.
    Start,
}

/// The subcommands of `stonecrop admin upgrade`.
#[derive(Debug, Subcommand)]
pub(crate) enum UpgradeAction {
    /// Show the cluster's feature level, and the highest level that each node supports.
    Status,
    /// Raise the feature level to the highest that all nodes support. A downgrade is impossible afterwards.
    Finish,
}

/// The subcommands of `stonecrop admin bucket`.
#[derive(Debug, Subcommand)]
pub(crate) enum BucketAction {
    /// List all buckets with their exact current usage and their quotas.
    List(Watch),
    /// Serve a bucket from a migration source while its objects are copied.
    Shadow(ShadowArguments),
    /// Show a bucket's usage and quota, or set its quota. To set both limits, pass them in one command.
    Quota {
        /// Bucket name.
        name: String,

        /// Limit the total size of all object versions, in bytes or with a unit, such as 10GiB.
        #[arg(long, value_name = "SIZE", value_parser = read_size)]
        bytes: Option<u64>,

        /// Limit the number of objects. Each key is counted once, regardless of its versions.
        #[arg(long, value_name = "COUNT")]
        objects: Option<u64>,

        /// Remove both limits.
        #[arg(long, conflicts_with_all = ["bytes", "objects"])]
        none: bool,
    },
}

/// Parses a duration with the unit `ms`, `s` or `min`.
fn read_time(text: &str) -> Result<Duration, String> {
    const UNITS: [(&str, u64); 3] = [("ms", 1), ("min", 60_000), ("s", 1000)];
    let unit = UNITS.iter().find_map(|(name, millis)| Some((text.strip_suffix(name)?, millis)));
    let millis = unit.and_then(|(number, millis)| number.trim().parse::<u64>().ok()?.checked_mul(*millis));
    millis.map(Duration::from_millis).ok_or_else(|| "expected a whole number with the unit ms, s or min".to_owned())
}

fn read_object_size(text: &str) -> Result<usize, String> {
    let size = usize::try_from(read_size(text)?).ok().filter(|size| (1..=1 << 30).contains(size));
    size.ok_or_else(|| "the object size must be between 1 byte and 1GiB".to_owned())
}

/// Parses a number of bytes with an optional unit.
///
/// # Errors
///
/// Returns a message that describes the valid values.
pub fn read_size(text: &str) -> Result<u64, String> {
    const UNITS: [(&str, u32, u64); 10] = [
        ("KiB", 1, 1024),
        ("MiB", 2, 1024),
        ("GiB", 3, 1024),
        ("TiB", 4, 1024),
        ("PiB", 5, 1024),
        ("KB", 1, 1000),
        ("MB", 2, 1000),
        ("GB", 3, 1000),
        ("TB", 4, 1000),
        ("PB", 5, 1000),
    ];
    let unit = UNITS.iter().find_map(|(name, power, base)| Some((text.strip_suffix(name)?, base.pow(*power))));
    let (number, unit) = unit.unwrap_or((text, 1));
    let size = number.trim().parse::<u64>().ok().and_then(|number| number.checked_mul(unit));
    size.ok_or_else(|| {
        "expected a whole number of bytes, optionally with KiB, MiB, GiB, TiB, PiB, KB, MB, GB, TB or PB".to_owned()
    })
}

/// The subcommands of `stonecrop admin table`.
#[derive(Debug, Subcommand)]
pub(crate) enum TableAction {
    /// Show each placement group with its epoch, its disks and the state of its slots.
    Show,
}

#[cfg(test)]
mod tests {
    use super::{read_size, read_time};

    #[test]
    fn times_have_units() {
        for (text, expected) in
            [("500ms", Some(500)), ("2s", Some(2000)), ("1 min", Some(60_000)), ("5", None), ("-1s", None), ("s", None)]
        {
            assert_eq!(read_time(text).ok().map(|time| time.as_millis()), expected, "{text}");
        }
    }

    #[test]
    fn sizes_have_units() {
        for (text, expected) in [
            ("0", Some(0)),
            ("1000", Some(1000)),
            ("10GiB", Some(10 << 30)),
            ("2 MB", Some(2_000_000)),
            ("1.5GiB", None),
            ("-1", None),
            ("GiB", None),
            ("20000000PiB", None),
        ] {
            assert_eq!(read_size(text).ok(), expected, "{text}");
        }
    }
}
