//! Settings for background work.

use std::time::Duration;

use clap::Args;
use cluster::Provenance;
use env::units::{read_rate, read_seconds};
use s3_client::ETags;
use serde::Deserialize;
use store::snapshot::Schedule;
use store::{StoreConfig, UploadExpiry};

use super::{Error, whole_number};

const DAY_SECONDS: u32 = 86_400;

/// The lowest repair rate, in bytes per second. A smaller number probably lacks its unit.
const REPAIR_RATE_MIN: u64 = 1 << 20;

#[derive(Debug, Default, Args, Deserialize)]
#[command(next_help_heading = "Background work")]
#[serde(default)]
pub(super) struct BackgroundSettings {
    /// Scrub each disk once in this many days, 1 to 365 [default: 14].
    ///
    /// Scrubbing rereads all data to detect corruption.
    #[arg(long, value_name = "DAYS", env = "STONECROP_SCRUB_DAYS", value_parser = whole_number)]
    scrub_days: Option<u32>,

    /// Keep unreferenced shards, and deleted data at tiers, for this much running time, up to 365d [default: 7d].
    ///
    /// Until then, a start on outdated metadata or on a clone of the store destroys none of that data. The shards of
    /// deleted objects are freed at once, and a disk that fills up ends the wait. 0 turns the protection off. Use the
    /// same value on all nodes.
    #[arg(long, value_name = "TIME", env = "STONECROP_QUARANTINE")]
    quarantine: Option<String>,

    /// Limit repair to this size per second, such as 500MiB [default: by the hardware, none while idle].
    ///
    /// The minimum is 1MiB. The limit is per node, and also applies to rebuilding and rebalancing. It does not apply to
    /// stripes that cannot lose another shard.
    #[arg(long, value_name = "SIZE", env = "STONECROP_REPAIR_RATE")]
    repair_rate: Option<String>,

    /// Set the snapshot schedule for buckets without their own, such as "hourly:24 daily:30" [default: off].
    ///
    /// `daily:30` keeps the first snapshot of each of the last 30 days that have one. Scheduled snapshots that no rule
    /// keeps are deleted, also after a change of the rules, except the newest and locked ones. An unchanged bucket gets
    /// no new snapshot, unless the schedule locks snapshots. The schedule does not apply to forks (writable copies of
    /// buckets). Use the same value on all nodes, because the leader's value applies.
    #[arg(long, value_name = "RULES", env = "STONECROP_SNAPSHOTS")]
    snapshots: Option<String>,

    /// Warn when the newest backup of a bucket is older than this, such as 26h [default: 8d].
    ///
    /// The range is 1s to 35d. `off` disables the warning. If an age is set, the server
    /// also warns while no bucket has a backup. Use the same value on all nodes.
    #[arg(long, value_name = "TIME", env = "STONECROP_BACKUP_MAX_AGE")]
    backup_max_age: Option<String>,

    /// Set the length of a day for lifecycle rules, inventories and event retention, in seconds [default: 86400].
    ///
    /// The range is 1 to 86400. Use a shorter day only for testing, because lifecycle rules then delete objects sooner.
    /// A bucket's rules keep the day length with which they were set, even after a restart with another value.
    #[arg(long, value_name = "SECONDS", env = "STONECROP_LIFECYCLE_DAY", value_parser = whole_number)]
    lifecycle_day: Option<u32>,

    /// Abort incomplete multipart uploads this long after their creation, such as 7d [default: off].
    ///
    /// The setting applies to all buckets and to existing uploads, even if they still
    /// receive parts. Use the same value on all nodes, because the leader's value applies.
    #[arg(long, value_name = "TIME", env = "STONECROP_UPLOAD_EXPIRY")]
    upload_expiry: Option<String>,

    /// Search for expired uploads at this interval [default: a tenth of `--upload-expiry`, from 1s to 1h].
    #[arg(long, value_name = "TIME", env = "STONECROP_UPLOAD_EXPIRY_INTERVAL")]
    upload_expiry_interval: Option<String>,

    /// Deliver buffered server access logs to their target bucket after this many seconds, 1 to 86400 [default: 300].
    ///
    /// A large buffer is delivered sooner.
    #[arg(long, value_name = "SECONDS", env = "STONECROP_ACCESS_LOG_DELIVERY", value_parser = whole_number)]
    access_log_delivery: Option<u32>,

    /// Accept replicated and restored version ids that are up to this many hours in the future [default: 1].
    ///
    /// The minimum is 1. The limit applies only below feature level 8, where a future id permanently advances the clock
    /// that issues the version ids of all buckets.
    #[arg(long, value_name = "HOURS", env = "STONECROP_VERSION_ID_LEAD_HOURS", value_parser = whole_number)]
    version_id_lead_hours: Option<u32>,

    /// Do not verify objects that shadow buckets read from their migration source against the source's ETags.
    ///
    /// A shadow bucket serves the objects of a bucket in another store while it copies them. Use this if the source's
    /// ETags are not MD5 digests, as with `minio server --no-compat`.
    #[arg(long, env = "STONECROP_SHADOW_OPAQUE_ETAGS")]
    shadow_opaque_etags: bool,

    /// Mark the store as a copy of another, so that it neither replicates nor deletes data at the shared tiers.
    ///
    /// Use this for a clone of a virtual machine or of a volume. A copy of the files is detected without the flag. The
    /// mark persists until `stonecrop admin metadata claim`.
    #[arg(long, env = "STONECROP_COPY")]
    copy: bool,
}

impl BackgroundSettings {
    pub(super) fn shadow_etags(&self) -> ETags {
        if self.shadow_opaque_etags { ETags::Opaque } else { ETags::Digests }
    }

    pub(super) fn check(self, store: &mut StoreConfig, s3: &mut s3::Config) -> Result<(), Error> {
        store.provenance = if self.copy { Provenance::Copy } else { Provenance::Detected };
        store.scrub_period = check_scrub_days(self.scrub_days.unwrap_or(14))?;
        store.quarantine = self.quarantine.as_deref().map_or(Ok(store.quarantine), check_quarantine)?;
        store.repair_rate = self.repair_rate.as_deref().map(check_repair_rate).transpose()?;
        store.snapshots = check_schedule(self.snapshots.as_deref().unwrap_or_default())?;
        store.backup_age_max = self.backup_max_age.as_deref().map(check_backup_age).transpose()?;
        let takes = "--lifecycle-day takes 1 to 86400 seconds";
        store.lifecycle_day = check_part_of_day(takes, self.lifecycle_day.unwrap_or(DAY_SECONDS))?;
        s3.lifecycle_day = store.lifecycle_day;
        store.upload_expiry =
            check_upload_expiry(self.upload_expiry.as_deref(), self.upload_expiry_interval.as_deref())?;
        let takes = "--access-log-delivery takes 1 to 86400 seconds";
        s3.bucket_log_delivery = check_part_of_day(takes, self.access_log_delivery.unwrap_or(300))?;
        store.version_id_lead_max = check_lead_hours(self.version_id_lead_hours.unwrap_or(1))?;
        Ok(())
    }
}

fn check_quarantine(text: &str) -> Result<Duration, Error> {
    const TAKES: &str = "--quarantine takes 0, or a duration of up to 365d such as 7d";
    let is_valid = |span: &Duration| span.as_secs() <= 365 * u64::from(DAY_SECONDS);
    read_seconds(text).ok().filter(is_valid).ok_or_else(|| Error::value(TAKES, text))
}

fn check_repair_rate(text: &str) -> Result<u64, Error> {
    const TAKES: &str = "--repair-rate takes a size per second of at least 1MiB, such as 500MiB";
    read_rate(text).ok().filter(|rate| REPAIR_RATE_MIN <= *rate).ok_or_else(|| Error::value(TAKES, text))
}

fn check_schedule(rules: &str) -> Result<Option<Schedule>, Error> {
    const TAKES: &str =
        "--snapshots takes off, or rules such as \"hourly:24 daily:30\" that keep at most 1800 snapshots";
    match rules.trim() {
        "" | "off" => Ok(None),
        _ => Schedule::parse(&rules.replace(',', " ")).map(Some).map_err(|_| Error::value(TAKES, rules)),
    }
}

fn check_backup_age(text: &str) -> Result<Duration, Error> {
    const TAKES: &str = "--backup-max-age takes off, or a duration from 1s to 35d such as 26h";
    // Below feature level 8, the cluster forgets a backup after 35 days.
    let is_valid = |age: &Duration| (1..=35 * u64::from(DAY_SECONDS)).contains(&age.as_secs());
    if text == "off" {
        return Ok(Duration::MAX);
    }
    read_seconds(text).ok().filter(is_valid).ok_or_else(|| Error::value(TAKES, text))
}

fn check_upload_expiry(age: Option<&str>, interval: Option<&str>) -> Result<Option<UploadExpiry>, Error> {
    const AGE_TAKES: &str = "--upload-expiry takes off, or a duration of at least 1s such as 7d";
    const INTERVAL_TAKES: &str = "--upload-expiry-interval needs --upload-expiry, and takes a duration of at least 1s";
    let read = |takes, text: &str| {
        read_seconds(text).ok().filter(|span| !span.is_zero()).ok_or_else(|| Error::value(takes, text))
    };
    let age = match (age, interval) {
        (None, Some(interval)) => return Err(Error::value(INTERVAL_TAKES, interval)),
        (None | Some("off"), _) => return Ok(None),
        (Some(age), _) => read(AGE_TAKES, age)?,
    };
    let default = (age / 10).clamp(Duration::from_secs(1), Duration::from_secs(3600));
    let interval = interval.map_or(Ok(default), |interval| read(INTERVAL_TAKES, interval))?;
    Ok(Some(UploadExpiry { age, interval }))
}

fn check_scrub_days(days: u32) -> Result<Duration, Error> {
    let valid = (1..=365).contains(&days);
    let period = Duration::from_secs(u64::from(days) * u64::from(DAY_SECONDS));
    if valid { Ok(period) } else { Err(Error::value("--scrub-days takes 1 to 365", days)) }
}

fn check_lead_hours(hours: u32) -> Result<Duration, Error> {
    let lead = Duration::from_secs(u64::from(hours) * 3600);
    if 0 < hours { Ok(lead) } else { Err(Error::value("--version-id-lead-hours takes at least 1", hours)) }
}

fn check_part_of_day(takes: &'static str, seconds: u32) -> Result<Duration, Error> {
    let valid = (1..=DAY_SECONDS).contains(&seconds);
    if valid { Ok(Duration::from_secs(u64::from(seconds))) } else { Err(Error::value(takes, seconds)) }
}
