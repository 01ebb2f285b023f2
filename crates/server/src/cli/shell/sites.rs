//! Flags of `site`, `replicate` and `digest`.

use std::time::Duration;

use clap::{Args, Subcommand};
use s3_wire::sites::Limit;

use super::span::read_span;
use super::{ServiceArguments, With};
use crate::cli::read_size;

#[derive(Debug, Subcommand)]
pub(crate) enum SiteCommand {
    /// Add another Stonecrop or any S3 service, or replace the site of this name.
    Add(With<AddArguments>),
    /// List the sites. Exit code 1: one does not answer, or lacks the identities.
    List(ServiceArguments),
    /// Forget a site. It keeps what it has.
    Remove(With<SiteName>),
}

#[derive(Debug, Args)]
pub(crate) struct AddArguments {
    /// Up to 40 of a-z, 0-9 and -.
    pub(crate) name: String,

    /// Its S3 address, or an alias, whose keys and region are taken too.
    pub(crate) url: String,

    /// The access key for the site. Its secret is asked for, or read from standard input.
    #[arg(long, value_name = "KEY")]
    pub(crate) access_key: Option<String>,

    /// The region of the site.
    #[arg(long, value_name = "NAME", default_value = "us-east-1")]
    pub(crate) site_region: String,

    /// Send at most so much, such as 200MiB/s; or between two times in UTC, such as 22:00-06:00=2GiB/s.
    #[arg(long, value_name = "RATE", value_parser = read_limit)]
    pub(crate) limit: Vec<Limit>,

    /// The pause between two rounds.
    #[arg(long, value_name = "TIME", value_parser = read_span, default_value = "10s")]
    pub(crate) every: Duration,

    /// Keep the snapshot of the last round for so long while the site is away.
    #[arg(long, value_name = "TIME", value_parser = read_span, default_value = "30d")]
    pub(crate) hold: Duration,

    /// Also send accounts, users, groups, roles, policies and access keys. Needs the root key of the site.
    #[arg(long, conflicts_with = "plain")]
    pub(crate) identities: bool,

    /// Treat a Stonecrop as any S3 service: its buckets get current objects only, and stay writable.
    #[arg(long)]
    pub(crate) plain: bool,
}

#[derive(Debug, Args)]
pub(crate) struct SiteName {
    /// The site.
    pub(crate) name: String,
}

#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub(crate) struct ReplicateArguments {
    #[command(subcommand)]
    pub(crate) command: Option<ReplicateCommand>,

    /// The bucket.
    #[arg(required = true)]
    pub(crate) bucket: Option<String>,

    /// The site.
    #[arg(required = true)]
    pub(crate) site: Option<String>,

    /// The bucket at the site, which is made if it is missing [default: of the same name].
    #[arg(long, value_name = "BUCKET")]
    pub(crate) to: Option<String>,

    /// Send no deletions and no delete markers.
    #[arg(long)]
    pub(crate) keep_deleted: bool,

    /// Replace the objects and settings of an existing bucket. A Stonecrop keeps the objects in a snapshot for 7 days.
    #[arg(long)]
    pub(crate) overwrite: bool,

    /// Keep the site's bucket writable, and bring its changes here too. Each side gets what the other has.
    #[arg(long, conflicts_with_all = ["keep_deleted", "overwrite"])]
    pub(crate) two_way: bool,

    /// Allow --two-way without versioning: of two writes to a key that have not seen each other, the newer stays.
    #[arg(long, requires = "two_way")]
    pub(crate) last_writer_wins: bool,

    /// Do not ask.
    #[arg(long, short)]
    pub(crate) yes: bool,

    #[command(flatten)]
    pub(crate) service: ServiceArguments,
}

#[derive(Debug, Subcommand)]
pub(crate) enum ReplicateCommand {
    /// Ask both sides how they stand. Exit code 0: every target has everything.
    Status(With<StatusArguments>),
    /// List the writes that have lost against one at the other site, and where they are kept.
    Conflicts(With<BucketName>),
    /// End the replication to a site, which keeps what it has.
    Stop(With<StopArguments>),
    /// Make a replica or a paired bucket an ordinary one, and shut the other site out. Run it where that bucket is.
    ///
    /// A replica gets the policy, lifecycle rules and other settings of its source. The differences are listed.
    Promote(With<PromoteArguments>),
}

#[derive(Debug, Args)]
pub(crate) struct StatusArguments {
    /// The bucket.
    pub(crate) bucket: String,

    /// Wait for at most so long until every target has everything.
    #[arg(long, value_name = "TIME", value_parser = read_span)]
    pub(crate) wait: Option<Duration>,
}

#[derive(Debug, Args)]
pub(crate) struct BucketName {
    /// The bucket.
    pub(crate) bucket: String,
}

#[derive(Debug, Args)]
pub(crate) struct StopArguments {
    /// The bucket.
    pub(crate) bucket: String,

    /// The site.
    pub(crate) site: String,
}

#[derive(Debug, Args)]
pub(crate) struct PromoteArguments {
    /// The replica.
    pub(crate) bucket: String,

    /// Do not ask.
    #[arg(long, short)]
    pub(crate) yes: bool,
}

#[derive(Debug, Args)]
pub(crate) struct DigestArguments {
    /// A bucket, or a snapshot as BUCKET--at-NAME.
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
    let minutes = hours.map(|hours| range(hours).ok_or("times of day are written as 22:00-06:00")).transpose()?;
    Ok(Limit { rate: read_size(rate.strip_suffix("/s").unwrap_or(rate))?, minutes })
}
