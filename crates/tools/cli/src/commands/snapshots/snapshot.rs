//! The `snapshot` commands: create, list, lock, expire, schedule and delete.

use std::time::Duration;

use catalog_client::Name;
use replication_wire::protocol::SnapshotPin;
use s3_client::{count, number, printable, shell_word, size};
use s3_wire::extension::snapshots::{ExpireSnapshot, ListSnapshots, LockSnapshot, ScheduleSnapshots, TakeSnapshot};
use s3_wire::extension::{Expiry, Seconds};
use s3_wire::snapshots::{Snapshot, SnapshotList, UNDO, UnfinishedRun};
use s3_wire::timestamp;
use serde_json::json;

use super::{Snapshots, listed_time, refused, shown_time, snapshots_of};
use crate::bulk::run::Mode;
use crate::services::place::Remote;
use crate::settings::lock::transition_warning;
use crate::terminal::Consent;
use crate::{Error, Result};

const LOCK_QUESTION: &str =
    "A locked snapshot cannot be deleted, and its space cannot be freed, until the lock expires. Lock?";

impl Snapshots {
    /// Takes a snapshot. Its name defaults to its timestamp.
    ///
    /// # Errors
    ///
    /// Fails if a name is invalid or a request fails.
    pub(crate) async fn take_snapshot(
        &self,
        bucket: &str,
        name: Option<String>,
        (lock, expire): (Option<Duration>, Option<Duration>),
        consent: Consent,
    ) -> Result<()> {
        let bucket = self.bucket_named(bucket)?;
        if lock.is_some() {
            self.confirm_lock(&bucket, consent).await?;
        }
        let request = TakeSnapshot { name, lock: lock.map(Seconds::from), expire: expire.map(Seconds::from) };
        self.report_snapshot(&bucket.call(request).await?)
    }

    /// Lists the snapshots of one bucket, or of all buckets of a service. A bucket that fails does not end the list.
    pub(crate) async fn list(&self, name: Option<&str>) -> Result<()> {
        let Some(buckets) = self.all_buckets(name).await? else {
            return self.list_snapshots(name.unwrap_or_default()).await;
        };
        let mut is_empty = true;
        for bucket in buckets {
            match sized_snapshots(&bucket).await {
                Ok(list) if list.snapshots.is_empty() => continue,
                Ok(list) => {
                    if !self.output.is_json() {
                        let gap = if is_empty { "" } else { "\n" };
                        self.output.write(format!("{gap}{}:\n", printable(&bucket.shown())).as_bytes())?;
                    }
                    self.report_snapshots(&bucket, &list)?;
                }
                Err(error) => self.output.fail(&error),
            }
            is_empty = false;
        }
        if is_empty {
            self.output.notice("no bucket has snapshots");
        }
        Ok(())
    }

    /// Lists the snapshots of a bucket, the oldest first.
    ///
    /// # Errors
    ///
    /// Fails if a name is invalid or a request fails.
    pub(crate) async fn list_snapshots(&self, bucket: &str) -> Result<()> {
        let bucket = self.bucket_named(bucket)?;
        self.report_snapshots(&bucket, &sized_snapshots(&bucket).await?)
    }

    fn report_snapshots(&self, bucket: &Remote, list: &SnapshotList) -> Result<()> {
        let SnapshotList { snapshots, unfinished, .. } = list;
        let width = snapshots.iter().map(|snapshot| snapshot.name.len()).fold("NAME".len(), usize::max);
        let row = |[name, taken, objects, frees, term]: [&str; 5]| {
            format!("{:width$}  {taken:20}  {objects:>11}  {frees:>11}  {term}", printable(name))
        };
        if !self.output.is_json() {
            let title = row(["NAME", "TAKEN (UTC)", "OBJECTS", "FREES UP TO", "KEPT"]);
            let title = if snapshots.is_empty() { format!("{} has no snapshots", bucket.shown()) } else { title };
            self.output.write(format!("{title}\n").as_bytes())?;
        }
        for snapshot in snapshots {
            let [objects, frees] =
                [snapshot.objects.map(number), snapshot.frees.map(size)].map(|text| text.unwrap_or("?".to_owned()));
            self.output.report(snapshot, || {
                row([&snapshot.name, &listed_time(&snapshot.taken), &objects, &frees, &term(snapshot)])
            })?;
        }
        unfinished.iter().for_each(|run| self.output.notice(&unfinished_text(bucket, run)));
        Ok(())
    }

    /// Locks a snapshot against deletion for `span` from now.
    ///
    /// # Errors
    ///
    /// Fails if a name is invalid or a request fails.
    pub(crate) async fn lock_snapshot(
        &self,
        bucket: &str,
        name: String,
        span: Duration,
        consent: Consent,
    ) -> Result<()> {
        let bucket = self.bucket_named(bucket)?;
        self.confirm_lock(&bucket, consent).await?;
        self.report_snapshot(&bucket.call(LockSnapshot { name, period: span.into() }).await?)
    }

    /// Sets a snapshot to expire after `span` from now. `None` removes the expiry.
    ///
    /// # Errors
    ///
    /// Fails if a name is invalid or a request fails.
    pub(crate) async fn expire_snapshot(
        &self,
        bucket: &str,
        name: String,
        span: Option<Duration>,
        consent: Consent,
    ) -> Result<()> {
        let bucket = self.bucket_named(bucket)?;
        if span.is_some() {
            consent.confirm(&format!(
                "The snapshot {name} of {} will be permanently deleted when it expires. Continue?",
                bucket.shown()
            ))?;
        }
        self.report_snapshot(&bucket.call(ExpireSnapshot { name, period: Expiry(span.map(Seconds::from)) }).await?)
    }

    /// Sets the snapshot schedule of a bucket if `rules` is not empty, and prints the schedule.
    ///
    /// # Errors
    ///
    /// Fails if a name is invalid or a request fails.
    pub(crate) async fn schedule_snapshots(&self, bucket: &str, rules: &[String], consent: Consent) -> Result<()> {
        let (bucket, rules) = (self.bucket_named(bucket)?, rules.join(" "));
        let SnapshotList { snapshots, mut schedule, .. } = snapshots_of(&bucket).await?;
        if !rules.is_empty() && schedule.as_ref() != Some(&rules) {
            if rules != "off" && snapshots.iter().any(|snapshot| snapshot.kind == "scheduled") {
                consent.confirm("Scheduled snapshots that the new rules do not keep will be deleted. Continue?")?;
            }
            if rules.contains("lock:") {
                self.confirm_lock(&bucket, consent).await?;
            }
            bucket.call(ScheduleSnapshots { rules: rules.clone() }).await?;
            schedule = Some(rules).filter(|rules| rules != "off");
        }
        self.output.report(&json!({ "bucket": bucket.bucket, "schedule": schedule }), || match &schedule {
            Some(rules) => format!("{} has the schedule {}", bucket.shown(), printable(rules)),
            None => format!("{} has no schedule", bucket.shown()),
        })
    }

    /// Deletes the snapshots with these names, or the unlocked manual and scheduled snapshots of at least this age.
    ///
    /// # Errors
    ///
    /// Fails if a name is invalid or a request fails.
    pub(crate) async fn delete_snapshots(
        &self,
        bucket: &str,
        (names, age): (&[String], Option<Duration>),
        mode: Mode,
        consent: Consent,
    ) -> Result<()> {
        let bucket = self.bucket_named(bucket)?;
        let mut snapshots = sized_snapshots(&bucket).await?.snapshots;
        if let Some(name) = names.iter().find(|name| !snapshots.iter().any(|snapshot| snapshot.name == **name)) {
            return Err(Error::NoSnapshot { bucket: bucket.shown(), wanted: name.clone() });
        }
        let now = self.env.clock.now();
        let is_old = |snapshot: &Snapshot| {
            let since =
                timestamp::parse_any(&snapshot.taken).map(|taken| Duration::from_millis(now.0.saturating_sub(taken.0)));
            age.is_some() && age <= since && snapshot.locked_until.is_none()
        };
        snapshots.retain(|snapshot| names.contains(&snapshot.name) || is_old(snapshot));
        snapshots.retain(|snapshot| {
            let purpose = purpose(snapshot).filter(|_| !names.contains(&snapshot.name));
            purpose
                .inspect(|purpose| self.output.notice(&format!("keeping {}: {purpose}", printable(&snapshot.name))))
                .is_none()
        });
        if snapshots.is_empty() {
            self.output.notice("no unlocked manual or scheduled snapshot is that old");
        } else if mode == Mode::Act {
            consent.confirm(&format!(
                "Permanently delete {} of {}?",
                count(snapshots.len() as u64, "snapshot"),
                bucket.shown()
            ))?;
        }
        self.delete_each(&bucket, &snapshots, mode).await
    }

    async fn delete_each(&self, bucket: &Remote, snapshots: &[Snapshot], mode: Mode) -> Result<()> {
        let mut gone = Vec::new();
        let (status, verb) = if mode == Mode::Act { ("success", "deleted") } else { ("would", "would delete") };
        for listed in snapshots {
            let snapshot = bucket.with_bucket(&listed.bucket);
            if mode == Mode::Act
                && let Err(error) = snapshot.service.delete_bucket(&snapshot.bucket).await
            {
                self.output.fail(&refused(&snapshot, error));
                continue;
            }
            let event = json!({ "status": status, "action": "delete", "bucket": snapshot.bucket });
            self.output.report(&event, || format!("{verb} {}", printable(&snapshot.shown())))?;
            gone.push(listed);
        }
        let frees = match gone[..] {
            [one] => one.frees.or(one.holds),
            _ => gone.iter().map(|snapshot| snapshot.holds).sum(),
        };
        if let Some(bytes @ 1..) = frees.filter(|_| !self.output.is_json()) {
            let will = if mode == Mode::Act { "will" } else { "would" };
            let when = "within minutes, or within a day on a large cluster; run `stonecrop reclaim` to start garbage \
                 collection now";
            self.output.write(format!("up to {} {will} be freed {when}\n", size(bytes)).as_bytes())?;
        }
        Ok(())
    }

    async fn confirm_lock(&self, bucket: &Remote, consent: Consent) -> Result<()> {
        if let Some(warning) = transition_warning(bucket).await {
            self.output.notice(&warning);
        }
        consent.confirm(LOCK_QUESTION)
    }

    fn report_snapshot(&self, snapshot: &Snapshot) -> Result<()> {
        let (name, taken) = (printable(&snapshot.bucket), shown_time(&snapshot.taken));
        self.output.report(snapshot, || format!("{name}: taken {taken}, kept {}", term(snapshot)))
    }
}

async fn sized_snapshots(bucket: &Remote) -> Result<SnapshotList> {
    bucket.call(ListSnapshots { has_sizes: true, ..ListSnapshots::default() }).await
}

/// Returns why a snapshot is not deleted for its age, unless it is a manual or a scheduled one.
fn purpose(snapshot: &Snapshot) -> Option<&'static str> {
    match snapshot.kind.as_str() {
        _ if SnapshotPin::is_name(&snapshot.name) => Some("a replication or a backup has pinned it"),
        _ if snapshot.is_internal() => Some("an inventory is reading it"),
        "manual" | "scheduled" => None,
        UNDO if snapshot.expires.is_none() => Some("it may have the only copy of replaced versions; delete it by name"),
        UNDO => Some("it undoes a restore or a merge until it expires"),
        _ => Some("merges need it"),
    }
}

/// Explains how to continue and how to undo a restore or a merge.
fn unfinished_text(bucket: &Remote, run: &UnfinishedRun) -> String {
    let UnfinishedRun { to, from, prefix, key, table, undo } = run;
    let path = key.as_ref().unwrap_or(prefix);
    let restore = |to: &str| match table {
        Some(levels) => {
            let name = shell_word(&Name(levels.clone()).to_string());
            format!("stonecrop table restore {} {name} --to {}", shell_word(&bucket.shown()), shell_word(to))
        }
        // The command takes a name for a prefix only if it ends in a slash.
        None if key.is_some() == (path.is_empty() || path.ends_with('/')) => {
            format!("in the console, restore the same keys ({}) to the snapshot {to}", shell_word(path))
        }
        None => format!("stonecrop restore {} --to {}", shell_word(&bucket.at(path).shown()), shell_word(to)),
    };
    let merge = |from: &str| {
        let only = if prefix.is_empty() { String::new() } else { format!(" --prefix={}", shell_word(prefix)) };
        format!(
            "stonecrop merge {} {}{only}",
            shell_word(&bucket.with_bucket(from).shown()),
            shell_word(&bucket.shown())
        )
    };
    let (kind, again) = match (to, from) {
        (Some(to), _) => ("restore", restore(to)),
        (_, Some(_)) if key.is_some() => ("merge", format!("repeat the request for the key {}", shell_word(path))),
        (_, Some(from)) => ("merge", merge(from)),
        _ => ("restore or merge", "impossible, because its source was deleted".to_owned()),
    };
    let caveat = if table.is_some() { " (if the table was purged, continue first)" } else { "" };
    let lines = [
        format!("a {kind} in {} is in progress or was interrupted", bucket.shown()),
        format!("  to continue it, add the options that it had: {again}"),
        format!("  to undo it and all later changes{caveat}: {}", restore(undo)),
    ];
    lines.map(|line| printable(&line).into_owned()).join("\n")
}

/// Describes how long a snapshot is kept.
fn term(snapshot: &Snapshot) -> String {
    let kept = match (&snapshot.expires, snapshot.kind.as_str()) {
        (Some(expires), _) => format!("until {}", shown_time(expires)),
        (None, "scheduled") => "by the schedule".to_owned(),
        (None, "fork-base") => "as long as the fork exists".to_owned(),
        (None, _) => "until it is deleted".to_owned(),
    };
    match &snapshot.locked_until {
        Some(until) => format!("{kept}, locked until {}", shown_time(until)),
        None => kept,
    }
}
