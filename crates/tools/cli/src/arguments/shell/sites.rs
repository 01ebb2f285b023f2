//! Flags of `site`, `replicate` and `digest`.

use std::time::Duration;

use clap::{Args, Subcommand};
use env::units::{read_rate, read_seconds};
use s3_wire::extension::replication::Recovery;
use s3_wire::sites::Limit;

use super::{ServiceArguments, With};

#[derive(Debug, Subcommand)]
pub(crate) enum SiteCommand {
    /// Add a site: another Stonecrop cluster or any S3 service, to which buckets can be replicated.
    ///
    /// The site must respond. An existing site with this name is replaced, and options that are not repeated return to
    /// their defaults.
    #[command(name = "create", alias = "add")]
    Add(With<AddArguments>),
    /// List the sites, which are the clusters and S3 services to which buckets can be replicated.
    ///
    /// The command contacts each site, and sends it the identities (users, policies and keys) if they are replicated to
    /// it. The exit code is 1 if a site does not respond, or lacks those identities.
    #[command(alias = "status")]
    List(ServiceArguments),
    /// Delete a site (a replication destination) from this cluster's configuration. The data at the site is kept.
    ///
    /// The command fails while a bucket is replicated to the site. Access keys that were replicated to the site stay
    /// valid there.
    #[command(name = "delete", alias = "remove")]
    Remove(With<SiteName>),
}

#[derive(Debug, Args)]
pub(crate) struct AddArguments {
    /// Name for the site (the replication destination): up to 40 characters from `a-z`, `0-9` and `-`.
    pub(crate) name: String,

    /// S3 endpoint of the replication destination, as http(s)://HOST:PORT or as a name from `stonecrop alias`.
    ///
    /// An alias also supplies its region unless --site-region is given, and its credentials unless they are temporary
    /// or --access-key is given.
    pub(crate) url: String,

    /// Sign replication requests to the remote site with this access key [default: the alias's key, or a prompt].
    ///
    /// The command prompts for the secret key or reads it from standard input.
    #[arg(long, value_name = "KEY")]
    pub(crate) access_key: Option<String>,

    /// Sign replication requests to the remote site for this region [default: the alias's region, or us-east-1].
    #[arg(long, value_name = "NAME")]
    pub(crate) site_region: Option<String>,

    /// Limit the bandwidth of all replication with the remote site, such as 200MiB/s, or limit it between two times in
    /// UTC, such as 22:00-06:00=2GiB/s. Repeatable.
    ///
    /// All buckets and both directions share the limit. A limit with times overrides one without. The minimum is
    /// 64KiB/s. Without this flag, the bandwidth is unlimited.
    #[arg(long, value_name = "RATE", value_parser = read_limit)]
    pub(crate) limit: Vec<Limit>,

    /// Wait this long, from 1s to 1d, between two replication rounds. A round sends a bucket's changes to the remote
    /// site.
    #[arg(long, value_name = "TIME", value_parser = read_seconds, default_value = "10s")]
    pub(crate) every: Duration,

    /// Keep the snapshot from which replication resumes for at most this long, from 1h to 3650d, while the remote site
    /// is unreachable.
    ///
    /// The snapshot retains the space of deleted and overwritten objects. After it expires, the buckets are compared in
    /// full. The snapshots of a two-way replication are renewed after half of this time, and do not expire before that
    /// replication ends.
    #[arg(long, value_name = "TIME", value_parser = read_seconds, default_value = "30d")]
    pub(crate) hold: Duration,

    /// Also replicate accounts, users, groups, roles, policies, OpenID providers and access keys, and their deletions,
    /// to the remote site.
    ///
    /// The site must be a Stonecrop cluster. This requires its root credentials, and https unless it is on this
    /// machine.
    #[arg(long, conflicts_with = "plain")]
    pub(crate) identities: bool,

    /// Treat a remote Stonecrop cluster as a generic S3 service. Its buckets receive only current objects, without
    /// older versions or bucket settings, and stay writable.
    ///
    /// Other S3 services are detected without this flag. Two-way replication is not possible with such a site.
    #[arg(long)]
    pub(crate) plain: bool,
}

#[derive(Debug, Args)]
pub(crate) struct SiteName {
    /// Name of the site (the replication destination) to remove.
    pub(crate) name: String,
}

#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub(crate) struct ReplicateArguments {
    #[command(subcommand)]
    pub(crate) command: Option<ReplicateCommand>,

    #[command(flatten)]
    pub(crate) new: NewReplication,
}

#[derive(Debug, Args)]
pub(crate) struct NewReplication {
    /// Bucket on this cluster to replicate.
    #[arg(required = true)]
    pub(crate) bucket: Option<String>,

    /// Name of the site that receives the bucket: a cluster or S3 service that was added with `site create`.
    #[arg(required = true)]
    pub(crate) site: Option<String>,

    /// Replicate to this bucket at the remote site. A missing bucket is created [default: the name of the source
    /// bucket].
    ///
    /// A different name requires the root credentials.
    #[arg(long, value_name = "BUCKET")]
    pub(crate) to: Option<String>,

    /// Do not replicate deletions and delete markers, so that deleted objects remain at the remote site.
    #[arg(long)]
    pub(crate) keep_deleted: bool,

    /// Replace the objects and settings of an existing bucket at the remote site with those of the source bucket.
    ///
    /// Versions that the source lacks are deleted, unless --keep-deleted is given. The remote bucket's lifecycle rules
    /// are disabled. A Stonecrop site keeps the previous objects in a snapshot until you delete it. A generic S3
    /// service, or a site added with --plain, has no such snapshot. Requires the root credentials.
    #[arg(long)]
    pub(crate) overwrite: bool,

    /// Replicate writes and deletions in both directions, and keep the bucket at the remote site writable.
    ///
    /// Each side also receives the other side's existing objects. Bucket settings are not replicated. Requires a
    /// Stonecrop site, the root credentials, and either versioning or --last-writer-wins. Run the command at one site
    /// only.
    #[arg(long, conflicts_with_all = ["keep_deleted", "overwrite"])]
    pub(crate) two_way: bool,

    /// Allow two-way replication without versioning. If both sites write a key concurrently, the older write is
    /// discarded.
    ///
    /// The discarded write stays in a snapshot for up to 7 days, and `replicate conflicts` lists it. In a versioned
    /// bucket, the flag applies to objects that were written before versioning was enabled.
    #[arg(long, requires = "two_way")]
    pub(crate) last_writer_wins: bool,

    /// Pair copies of a bucket that differ, or continue a pair that has stopped: local, remote or both.
    ///
    /// With local or remote, that side is current, and the other side is made equal to it. The other side's versions
    /// stay in its snapshot before-recovery-… until you delete that. With both, each side receives the versions that it
    /// lacks, so objects that only one side has deleted come back.
    #[arg(long, value_name = "SIDE", requires = "two_way", value_parser = read_recovery)]
    pub(crate) recover_from: Option<Recovery>,

    /// Do not prompt for confirmation before --overwrite or --recover-from.
    #[arg(long, short)]
    pub(crate) yes: bool,

    #[command(flatten)]
    pub(crate) service: ServiceArguments,
}

#[derive(Debug, Subcommand)]
pub(crate) enum ReplicateCommand {
    /// Start replicating a bucket to a site. The word `create` may be omitted.
    Create(Box<NewReplication>),
    /// Query the source and its targets for the replication status of one or all buckets.
    ///
    /// Run the command against the cluster on which the replication was started. The exit code is 0 if there is at
    /// least one target and every target is up to date.
    #[command(alias = "list")]
    Status(With<StatusArguments>),
    /// Pause the replication of a bucket to a site. Its settings are kept.
    Pause(With<Link>),
    /// Resume a paused replication, and send the changes since the pause.
    Resume(With<Link>),
    /// List the writes that lost a conflict in two-way replication, and the snapshots that keep them.
    ///
    /// Up to 100 conflicts of the last 7 days are listed. Run the command against the cluster on which the replication
    /// was started.
    Conflicts(With<BucketName>),
    /// Stop replicating a bucket to a remote site, or in both directions. The data at the site is kept.
    ///
    /// A one-way replica on a Stonecrop cluster stays read-only until `replicate promote` is run there.
    #[command(name = "delete", alias = "stop")]
    Stop(With<Link>),
    /// Make a read-only replica or a two-way replicated bucket an ordinary writable bucket, for a failover.
    ///
    /// Run the command against the cluster that has the bucket. The bucket then rejects replication from the other
    /// site, so it lacks the changes that have not arrived yet. A replica receives the policy, lifecycle rules and
    /// other settings of its source. The command lists the differences.
    ///
    /// The command also makes a bucket writable that `backup restore` has left incomplete.
    Promote(With<PromoteArguments>),
}

#[derive(Debug, Args)]
pub(crate) struct StatusArguments {
    /// Source bucket whose replication status is shown, or an alias [default: all buckets].
    pub(crate) bucket: Option<String>,

    /// Wait at most this long, such as 5m, until no replication target is behind or failing.
    #[arg(long, value_name = "TIME", value_parser = read_seconds)]
    pub(crate) wait: Option<Duration>,
}

#[derive(Debug, Args)]
pub(crate) struct BucketName {
    /// Two-way replicated bucket whose conflicts are listed.
    pub(crate) bucket: String,
}

#[derive(Debug, Args)]
pub(crate) struct Link {
    /// Source bucket of the replication.
    pub(crate) bucket: String,

    /// Name of the site (the replication destination).
    pub(crate) site: String,
}

#[derive(Debug, Args)]
pub(crate) struct PromoteArguments {
    /// Name of the replica or two-way replicated bucket that becomes an ordinary writable bucket.
    pub(crate) bucket: String,

    /// Do not prompt for confirmation.
    #[arg(long, short)]
    pub(crate) yes: bool,
}

#[derive(Debug, Args)]
pub(crate) struct DigestArguments {
    /// Bucket whose object versions are hashed, or a snapshot of it as BUCKET--at-NAME.
    pub(crate) bucket: String,
}

fn read_limit(text: &str) -> Result<Limit, String> {
    let minute = |time: &str| {
        let (hour, minute) = time.split_once(':')?;
        let (hour, minute) = (hour.parse::<u8>().ok()?, minute.parse::<u8>().ok()?);
        (hour <= 24 && minute < 60).then(|| u16::from(hour) * 60 + u16::from(minute))
    };
    let range = |hours: &str| hours.split_once('-').and_then(|(from, until)| minute(from).zip(minute(until)));
    let (hours, rate) = text.split_once('=').map_or((None, text), |(hours, rate)| (Some(hours), rate));
    let minutes = hours.map(|hours| range(hours).ok_or("expected a time range such as 22:00-06:00")).transpose()?;
    Ok(Limit { rate: read_rate(rate)?, minutes })
}

fn read_recovery(text: &str) -> Result<Recovery, &'static str> {
    Recovery::named(text).ok_or("expected local, remote or both")
}
