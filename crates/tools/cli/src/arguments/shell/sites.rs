//! Flags of `site`, `replicate` and `digest`.

use std::time::Duration;

use clap::{Args, Subcommand};
use s3_wire::sites::Limit;

use super::span::read_span;
use super::{ServiceArguments, With};
use crate::arguments::read_size;

#[derive(Debug, Subcommand)]
pub(crate) enum SiteCommand {
    /// Add a Stonecrop cluster or any S3 service as a site, or replace the site with this name.
    Add(With<AddArguments>),
    /// List the sites.
    ///
    /// The exit code is 1 if a site does not respond, or lacks the identities that are replicated to it.
    List(ServiceArguments),
    /// Remove a site. The data at the site is kept.
    Remove(With<SiteName>),
}

#[derive(Debug, Args)]
pub(crate) struct AddArguments {
    /// Site name: up to 40 characters from `a-z`, `0-9` and `-`.
    pub(crate) name: String,

    /// S3 URL of the site, or an alias. An alias also supplies the credentials and the region.
    pub(crate) url: String,

    /// Use this access key for the site. The command prompts for the secret key or reads it from standard input.
    #[arg(long, value_name = "KEY")]
    pub(crate) access_key: Option<String>,

    /// Sign requests to the site for this region.
    #[arg(long, value_name = "NAME", default_value = "us-east-1")]
    pub(crate) site_region: String,

    /// Limit the bandwidth, such as 200MiB/s, or limit it between two times in UTC, such as 22:00-06:00=2GiB/s.
    /// Repeatable.
    #[arg(long, value_name = "RATE", value_parser = read_limit)]
    pub(crate) limit: Vec<Limit>,

    /// Wait this long between two replication rounds. The units are d, h, m and s.
    #[arg(long, value_name = "TIME", value_parser = read_span, default_value = "10s")]
    pub(crate) every: Duration,

    /// Keep the snapshot from which replication resumes for at most this long while the site is unreachable. The units
    /// are d, h, m and s.
    #[arg(long, value_name = "TIME", value_parser = read_span, default_value = "30d")]
    pub(crate) hold: Duration,

    /// Also replicate accounts, users, groups, roles, policies and access keys. Requires the site's root credentials.
    #[arg(long, conflicts_with = "plain")]
    pub(crate) identities: bool,

    /// Treat a Stonecrop site as a generic S3 service. Its buckets receive only current objects, and stay writable.
    #[arg(long)]
    pub(crate) plain: bool,
}

#[derive(Debug, Args)]
pub(crate) struct SiteName {
    /// Site name.
    pub(crate) name: String,
}

#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub(crate) struct ReplicateArguments {
    #[command(subcommand)]
    pub(crate) command: Option<ReplicateCommand>,

    /// Bucket name.
    #[arg(required = true)]
    pub(crate) bucket: Option<String>,

    /// Site name.
    #[arg(required = true)]
    pub(crate) site: Option<String>,

    /// Replicate to this bucket at the site. A missing bucket is created [default: the name of the source bucket].
    #[arg(long, value_name = "BUCKET")]
    pub(crate) to: Option<String>,

    /// Do not replicate deletions and delete markers.
    #[arg(long)]
    pub(crate) keep_deleted: bool,

    /// Replace the objects and settings of an existing bucket at the site. A Stonecrop site keeps the replaced objects
    /// in a snapshot for 7 days.
    #[arg(long)]
    pub(crate) overwrite: bool,

    /// Replicate in both directions, and keep the bucket at the site writable. Each side also receives the other side's
    /// existing objects.
    #[arg(long, conflicts_with_all = ["keep_deleted", "overwrite"])]
    pub(crate) two_way: bool,

    /// Allow --two-way without versioning. If both sites write a key concurrently, the older write is discarded.
    #[arg(long, requires = "two_way")]
    pub(crate) last_writer_wins: bool,

    /// Do not prompt for confirmation.
    #[arg(long, short)]
    pub(crate) yes: bool,

    #[command(flatten)]
    pub(crate) service: ServiceArguments,
}

#[derive(Debug, Subcommand)]
pub(crate) enum ReplicateCommand {
    /// Query the source and its targets for a bucket's replication status.
    ///
    /// The exit code is 0 if every target is up to date.
    Status(With<StatusArguments>),
    /// List the writes that lost a conflict with a write at the other site, and where they are kept.
    Conflicts(With<BucketName>),
    /// Stop replicating a bucket to a site. The data at the site is kept.
    Stop(With<StopArguments>),
    /// Promote a replica or a two-way replicated bucket to an ordinary bucket, and fence the other site.
    ///
    /// Run the command against the site that has the bucket. A replica receives the policy, lifecycle rules and other
    /// settings of its source. The command lists the differences.
    Promote(With<PromoteArguments>),
}

#[derive(Debug, Args)]
pub(crate) struct StatusArguments {
    /// Bucket name.
    pub(crate) bucket: String,

    /// Wait at most this long, such as 5m, until every replication target is up to date. The units are d, h, m and s.
    #[arg(long, value_name = "TIME", value_parser = read_span)]
    pub(crate) wait: Option<Duration>,
}

#[derive(Debug, Args)]
pub(crate) struct BucketName {
    /// Bucket name.
    pub(crate) bucket: String,
}

#[derive(Debug, Args)]
pub(crate) struct StopArguments {
    /// Bucket name.
    pub(crate) bucket: String,

    /// Site name.
    pub(crate) site: String,
}

#[derive(Debug, Args)]
pub(crate) struct PromoteArguments {
    /// Name of the replica or two-way replicated bucket to promote.
    pub(crate) bucket: String,

    /// Do not prompt for confirmation.
    #[arg(long, short)]
    pub(crate) yes: bool,
}

#[derive(Debug, Args)]
pub(crate) struct DigestArguments {
    /// Bucket name, or a snapshot as BUCKET--at-NAME.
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
    Ok(Limit { rate: read_size(rate.strip_suffix("/s").unwrap_or(rate))?, minutes })
}
