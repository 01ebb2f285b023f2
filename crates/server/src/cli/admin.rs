//! Flags of `stonecrop admin`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum};

use super::{CONNECTION, IdentityCommand, NotifyAction, ShadowArguments, Signing};

const ADMIN_URL: &str = "http://127.0.0.1:9001";

#[derive(Debug, Args)]
pub(crate) struct AdminArguments {
    /// The admin address of any node.
    #[arg(long, value_name = "URL", env = "STONECROP_ADMIN_URL", default_value = ADMIN_URL)]
    #[arg(global = true, help_heading = CONNECTION)]
    pub(crate) endpoint: String,

    #[command(flatten)]
    pub(crate) signing: Signing,

    /// Print the answer as one JSON object.
    #[arg(long, global = true)]
    pub(crate) json: bool,

    #[command(subcommand)]
    pub(crate) command: AdminCommand,
}

/// Flags of `stonecrop reclaim`, which is short for `stonecrop admin reclaim`.
#[derive(Debug, Args)]
pub(crate) struct ReclaimArguments {
    /// The admin address of any node.
    #[arg(long, value_name = "URL", env = "STONECROP_ADMIN_URL", default_value = ADMIN_URL, help_heading = CONNECTION)]
    endpoint: String,

    #[command(flatten)]
    signing: Signing,

    /// Print the answer as one JSON object.
    #[arg(long)]
    json: bool,
}

impl From<ReclaimArguments> for AdminArguments {
    fn from(ReclaimArguments { endpoint, signing, json }: ReclaimArguments) -> Self {
        Self { endpoint, signing, json, command: AdminCommand::Reclaim }
    }
}

/// Whether a question is asked again and again.
#[derive(Clone, Copy, Debug, Default, Args)]
pub(crate) struct Watch {
    /// Ask again every 2 seconds, or as many as are given, until Ctrl-C.
    #[arg(long, value_name = "SECONDS", num_args = 0..=1, require_equals = true, default_missing_value = "2")]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=3600))]
    pub(crate) watch: Option<u64>,
}

/// Whether an order is waited for.
#[derive(Clone, Copy, Debug, Default, Args)]
pub(crate) struct Wait {
    /// Wait until it is done, and tell how far it is.
    #[arg(long)]
    pub(crate) wait: bool,
}

/// Which requests are shown.
#[derive(Clone, Debug, Args)]
pub(crate) struct TraceArguments {
    /// Only those that were refused or have failed.
    #[arg(long)]
    pub(crate) errors: bool,

    /// Only those for this bucket.
    #[arg(long, value_name = "NAME")]
    pub(crate) bucket: Option<String>,

    /// Only those that took at least so long, such as 500ms or 2s.
    #[arg(long, value_name = "TIME", value_parser = read_time)]
    pub(crate) slower: Option<Duration>,

    /// The admin addresses of the other nodes, where they do not have the same port.
    #[arg(long, value_name = "URL", value_delimiter = ',')]
    pub(crate) also: Vec<String>,
}

/// What is measured, and how.
#[derive(Clone, Debug, Args)]
pub(crate) struct SpeedtestArguments {
    /// Measure only these parts.
    #[arg(long, value_name = "PART", value_delimiter = ',')]
    pub(crate) only: Vec<SpeedtestPart>,

    /// Size of the objects, up to 1GiB.
    #[arg(long, value_name = "SIZE", default_value = "4MiB", value_parser = read_object_size)]
    pub(crate) size: usize,

    /// How long objects are written at each step.
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..=60))]
    pub(crate) seconds: u64,

    /// Most connections to each S3 address.
    #[arg(long, value_name = "N", default_value_t = 256, value_parser = clap::value_parser!(u16).range(1..=1024))]
    pub(crate) connections: u16,

    /// S3 addresses to put the load on [default: that of the node that is asked].
    #[arg(long, value_name = "URL", value_delimiter = ',')]
    pub(crate) s3: Vec<String>,
}

/// A part of a speed test.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum SpeedtestPart {
    Disks,
    Links,
    Objects,
}

/// What is asked of the cluster.
#[derive(Debug, Subcommand)]
pub(crate) enum AdminCommand {
    /// Nodes, disks, health and moves under way on one screen.
    Info(Watch),
    /// Print a token with which nodes can join for a day.
    Token,
    /// Print a token with which Prometheus may read metrics that name buckets, until the root secret is changed.
    MetricsToken,
    /// Tell requests, errors and latency of this node in the last hour, and when the cluster will be full.
    Activity,
    /// List the certificates that this node shows its clients.
    Certificates,
    /// Make and remove accounts: each owns buckets, and has a root user and users of its own.
    #[command(subcommand)]
    Account(AccountAction),
    /// Replace the root secret on all nodes, without a restart.
    RotateRootSecret {
        /// The file with the new secret. If it does not exist, a secret is generated and written to it first.
        file: PathBuf,
    },
    #[command(flatten)]
    Identity(IdentityCommand),
    /// Change which disks there are, and what they are used for.
    #[command(subcommand)]
    Disk(DiskAction),
    /// Change which nodes are members, and what they are used for.
    #[command(subcommand)]
    Node(NodeAction),
    /// What is missing, and its repair.
    #[command(subcommand)]
    Heal(HealAction),
    /// What is moved to where it belongs.
    #[command(subcommand)]
    Rebalance(RebalanceAction),
    /// What is reread to find damage early.
    #[command(subcommand)]
    Scrub(ScrubAction),
    /// Free the space that only deleted snapshots took, now and not within minutes.
    Reclaim,
    /// Which snapshots keep how much on the disks that their buckets no longer have.
    Held,
    /// Which release each node runs as far as the data goes, and when the older one cannot be put back any more.
    #[command(subcommand)]
    Upgrade(UpgradeAction),
    /// Show requests of clients as they end, until Ctrl-C.
    Trace(TraceArguments),
    /// Measure disks, links between nodes, and objects under a rising load; name the slowest disk and link.
    Speedtest(SpeedtestArguments),
    /// What buckets hold, and may hold.
    #[command(subcommand)]
    Bucket(BucketAction),
    /// Where the events of buckets go, and what waits.
    #[command(subcommand)]
    Notify(NotifyAction),
    /// Which disks hold the shards of each group.
    #[command(subcommand)]
    Table(TableAction),
    /// Whether clients would notice if a node were stopped now. Exit code 0: they would not; 1: they would.
    SafeToStop {
        /// Its number [default: that of the node that is asked].
        node: Option<u64>,
    },
}

/// What to do with accounts.
#[derive(Debug, Subcommand)]
pub(crate) enum AccountAction {
    /// Make an account, and print its ids and the keys of its root user; they are shown only now.
    Create {
        /// Its name.
        name: String,
        /// Its mail address, by which access control lists may name it.
        #[arg(long, value_name = "ADDRESS")]
        email: Option<String>,
    },
    /// All accounts with their ids.
    List,
    /// Remove an account that owns no bucket and has no users, groups, roles or policies any more.
    Remove {
        /// Its name.
        name: String,
    },
}

/// What to do with a disk, named by the first digits of its identity.
#[derive(Debug, Subcommand)]
pub(crate) enum DiskAction {
    /// Make a directory of a running node one of its disks.
    Add {
        /// The node's number.
        node: u64,
        /// The directory there, from the root: blank, missing, or a disk that was removed.
        path: PathBuf,
        /// Add it to a store without parity without asking.
        #[arg(long)]
        yes: bool,

        #[command(flatten)]
        wait: Wait,
    },
    /// Move what it holds elsewhere.
    Drain {
        /// First digits of its identity.
        disk: String,

        #[command(flatten)]
        wait: Wait,
    },
    /// Give it its share again.
    Undrain {
        /// First digits of its identity.
        disk: String,

        #[command(flatten)]
        wait: Wait,
    },
    /// Use it no more for now. After 15 minutes others take over what it held.
    Offline {
        /// First digits of its identity.
        disk: String,
    },
    /// Use it again.
    Online {
        /// First digits of its identity.
        disk: String,
    },
    /// Use it no more for good, once it is empty or others have taken over what it held.
    Remove {
        /// First digits of its identity.
        disk: String,
    },
}

/// What to do with a node.
#[derive(Debug, Subcommand)]
pub(crate) enum NodeAction {
    /// Move what its disks hold elsewhere; it goes on serving.
    Drain {
        /// Its number.
        node: u64,

        #[command(flatten)]
        wait: Wait,
    },
    /// Give its disks their share again, and have it stay if it was told to leave.
    Undrain {
        /// Its number.
        node: u64,

        #[command(flatten)]
        wait: Wait,
    },
    /// Move what its disks hold elsewhere, then let it go for good.
    Remove {
        /// Its number.
        node: u64,

        #[command(flatten)]
        wait: Wait,
    },
}

/// What to do with the repair of shards.
#[derive(Debug, Subcommand)]
pub(crate) enum HealAction {
    /// What waits, how fast it goes, when it will be done, and what is lost.
    Status(Watch),
    /// List the objects that have lost more shards than their parity. The exit code is 1 if there are any.
    Lost,
    /// Go on after a stop; all nodes look for what is missing now.
    Start(Wait),
    /// Repair and rebuild nothing in the background until told to go on, not even after a restart.
    Stop,
}

/// What to do with the moves of shards to other disks.
#[derive(Debug, Subcommand)]
pub(crate) enum RebalanceAction {
    /// What is left to move, how fast it goes, and when it will be done.
    Status(Watch),
    /// Move nothing until told to go on, not even after a restart. New objects go where they belong.
    Pause,
    /// Go on moving.
    Resume(Wait),
}

/// What to do with the rereading of disks.
#[derive(Debug, Subcommand)]
pub(crate) enum ScrubAction {
    /// How far each disk is, what was found, and when its next pass is due.
    Status(Watch),
    /// Reread all disks of all nodes from their beginning now, as fast as they can.
    Start,
}

/// What to do with the upgrade of all nodes to another release.
#[derive(Debug, Subcommand)]
pub(crate) enum UpgradeAction {
    /// The level of the data, and the highest one that each node reaches.
    Status,
    /// Raise the level to the highest that all nodes reach. The older release cannot be put back afterwards.
    Finish,
}

/// What to do with a bucket.
#[derive(Debug, Subcommand)]
pub(crate) enum BucketAction {
    /// All buckets with what they hold, exact at this moment.
    List(Watch),
    /// Have it answer for a bucket of an old store at once, and take the objects over meanwhile.
    Shadow(ShadowArguments),
    /// Show how much it may hold and holds, or set how much it may.
    Quota {
        /// Its name.
        name: String,

        /// Bytes of all versions of its objects, such as 10GiB.
        #[arg(long, value_name = "SIZE", value_parser = read_size)]
        bytes: Option<u64>,

        /// Objects, each key once.
        #[arg(long, value_name = "COUNT")]
        objects: Option<u64>,

        /// Have it hold whatever there is space for.
        #[arg(long, conflicts_with_all = ["bytes", "objects"])]
        none: bool,
    },
}

/// Parses a duration with the unit `ms`, `s` or `min`.
fn read_time(text: &str) -> Result<Duration, String> {
    const UNITS: [(&str, u64); 3] = [("ms", 1), ("min", 60_000), ("s", 1000)];
    let unit = UNITS.iter().find_map(|(name, millis)| Some((text.strip_suffix(name)?, millis)));
    let millis = unit.and_then(|(number, millis)| number.trim().parse::<u64>().ok()?.checked_mul(*millis));
    millis.map(Duration::from_millis).ok_or_else(|| "a time is a whole number with ms, s or min".to_owned())
}

fn read_object_size(text: &str) -> Result<usize, String> {
    let size = usize::try_from(read_size(text)?).ok().filter(|size| (1..=1 << 30).contains(size));
    size.ok_or_else(|| "objects have 1 byte to 1GiB".to_owned())
}

/// Parses a number of bytes with an optional unit.
pub(crate) fn read_size(text: &str) -> Result<u64, String> {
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
        "a size is a whole number of bytes, perhaps with KiB, MiB, GiB, TiB, PiB, KB, MB, ...".to_owned()
    })
}

/// What to do with the placement table.
#[derive(Debug, Subcommand)]
pub(crate) enum TableAction {
    /// Groups, their epochs and the state of their slots.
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
