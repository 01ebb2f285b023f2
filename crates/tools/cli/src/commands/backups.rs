//! [`Backups`]: the `stonecrop backup` commands.

use std::path::Path;
use std::time::Duration;

use backup::{
    Key, Point, Repository, RestoreReport, Restored, RunOptions, RunReport, SavedBucket, Storage, Target, Verification,
};
use env::{UnixMillis, UserFiles};
use replication_client::{Failures, Peer};
use replication_wire::protocol::LifecycleRules;
use replication_wire::settings::{LIFECYCLE, TABLE_MAINTENANCE};
use s3_client::{count, printable, size};
use s3_wire::timestamp::{TypedTime, iso_8601};
use serde_json::{Value, json};

use crate::bulk::run::Mode;
use crate::commands::public::closing::is_public;
use crate::commands::sites::contents;
use crate::services::place::{Place, Remote};
use crate::terminal::text::{format_time, time_column};
use crate::{Error, Result, Shell};

/// The maximum number of identities that an error message lists.
const IDENTITIES_NAMED_MAX: usize = 10;
const NONCURRENT_FILES: &str =
    "if the repository's bucket is versioned, the data of pruned restore points remains there as noncurrent versions";

/// The `stonecrop backup` commands for one backup repository.
pub(crate) struct Backups<'a> {
    shell: &'a Shell,
    place: &'a str,
    key_file: &'a Path,
}

/// The options of a restore from a backup.
#[derive(Clone, Debug)]
pub(crate) struct RecoveryOptions {
    /// The buckets to restore. An empty list selects all buckets of the restore point.
    pub(crate) buckets: Vec<String>,
    /// The number of a restore point, or a time. `None` selects the newest point.
    pub(crate) at: Option<String>,
    /// Another bucket name to restore into. It requires that exactly one bucket is restored.
    pub(crate) into: Option<String>,
    /// Whether the lifecycle rules of restored buckets stay enabled.
    pub(crate) keeps_lifecycle: bool,
    /// Whether a restore of a whole restore point includes the identities (accounts, users and policies).
    pub(crate) identities: IdentityChoice,
}

/// Whether a restore of a whole restore point includes the identities (accounts, users and policies).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum IdentityChoice {
    /// Restore the identities, but fail if that could revive a removed identity.
    IfSafe,
    /// Always restore the identities.
    Always,
    /// Restore only the buckets, without the identities.
    Never,
}

/// The result of a backup run that omits versions with SSE-C, as it does below feature level 9.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CustomerKeys {
    /// The run fails, although it adds its restore point.
    Fail,
    /// The user has accepted the omission.
    Skip,
}

impl Shell {
    /// Returns the backup commands for the repository at `place`.
    pub(crate) fn backups<'a>(&'a self, place: &'a str, key_file: &'a Path) -> Backups<'a> {
        Backups { shell: self, place, key_file }
    }

    /// Makes the cluster forget the backups of `buckets`.
    pub(crate) async fn forget_backups(&self, buckets: &[String]) -> Result<()> {
        let service = self.services.main()?;
        for bucket in buckets {
            let peer = Peer { service: service.clone(), bucket: bucket.clone() };
            let event = json!({ "status": "success", "bucket": bucket });
            match peer.forget_backups().await {
                Ok(()) => {
                    self.output.report(&event, || format!("the cluster no longer expects backups of {bucket}"))?
                }
                Err(error) => self.fail(&Error::Refused { place: bucket.clone(), message: error.to_string() }),
            }
        }
        Ok(())
    }
}

impl Backups<'_> {
    /// Creates the backup repository. Also creates the key file if it does not exist.
    pub(crate) async fn init(&self) -> Result<()> {
        let (env, storage, is_new) = (&self.shell.env, self.storage()?, UserFiles.stat(self.key_file).is_err());
        let create = async {
            if !storage.is_empty().await? {
                return Err(backup::Error::NotEmpty);
            }
            let key = if is_new { Key::create(env, self.key_file)? } else { Key::read(self.key_file)? };
            Repository::create(env, &storage, &key).await
        };
        create.await.map_err(self.failed())?;
        self.shell.output.report(&json!({ "status": "success", "repository": self.place, "newKey": is_new }), || {
            format!(
                "created the repository {}\nkeep a copy of {:?} in another location: nothing can be restored without \
                 it",
                self.place, self.key_file
            )
        })
    }

    /// Adds a restore point. With a `period`, repeats at that interval until the process is killed.
    pub(crate) async fn run(
        &self,
        options: &RunOptions,
        customer_keys: CustomerKeys,
        period: Option<Duration>,
    ) -> Result<()> {
        // Open the repository once first, so that a wrong location or key ends the command even if backups are
        // periodic.
        self.open().await?;
        let (cluster, clock) = (self.shell.services.main()?, &self.shell.env.clock);
        loop {
            let started = clock.monotonic();
            // Reopen the repository for each backup, because its disk may have been unmounted or exchanged since the
            // last one.
            let run = async { self.open().await?.run(&cluster, options).await.map_err(self.failed()) };
            match run.await {
                Ok(RunReport { point, added, failures, omitted }) => {
                    self.report_failures("", &failures);
                    if customer_keys == CustomerKeys::Fail {
                        self.report_customer_keys(&point);
                    }
                    let mut event = point_json(&point);
                    event["added"] = added.into();
                    let omitted = omitted.map(|own| format!("{}/{}", own.bucket, own.prefix));
                    event["omitted"] = json!(omitted);
                    self.shell.output.report(&event, || {
                        let omitted =
                            omitted.map(|it| format!("\nomitted the repository's own files in {}", printable(&it)));
                        format!("{}{}\nadded {}", point_text(&point), omitted.unwrap_or_default(), size(added))
                    })?;
                }
                Err(error) => self.shell.fail(&error),
            }
            let Some(period) = period else { return Ok(()) };
            clock.sleep(period.max(Duration::from_secs(1)).saturating_sub(clock.monotonic() - started)).await;
        }
    }

    /// Lists the restore points.
    pub(crate) async fn list(&self) -> Result<()> {
        let points = self.points(&self.open().await?).await?;
        points.iter().try_for_each(|point| self.shell.output.report(&point_json(point), || point_text(point)))
    }

    /// Lists the restore points that hold the data of `place`, which is `BUCKET/KEY` or `BUCKET/FOLDER/`.
    pub(crate) async fn locate(&self, place: &str) -> Result<()> {
        let place = place.strip_prefix("s3://").unwrap_or(place);
        let (bucket, key) = place.split_once('/').unwrap_or((place, ""));
        let repository = self.open().await?;
        let (points, mut search, mut found) = (self.points(&repository).await?, repository.search(key), 0);
        if !points.iter().any(|point| point.buckets.contains_key(bucket)) {
            let message = format!("no restore point contains a bucket named {}", printable(bucket));
            return Err(Error::Refused { place: self.place.to_owned(), message });
        }
        for point in &points {
            let Some(saved) = point.buckets.get(bucket) else { continue };
            match search.versions_in(saved).await {
                Ok(0) => {}
                Ok(versions) => {
                    found += 1;
                    let taken = UnixMillis(point.taken);
                    let event = json!({ "point": point.number, "taken": iso_8601(taken), "versions": versions });
                    let text =
                        || format!("point {}  {}  {}", point.number, time_column(taken), count(versions, "version"));
                    self.shell.output.report(&event, text)?;
                }
                Err(error) => self.fail(&format!("point {}", point.number), &error.to_string()),
            }
        }
        if repository.keeps_deleted_files().await != Some(false) {
            self.shell.output.notice(NONCURRENT_FILES);
        }
        let event = json!({ "status": "summary", "points": found });
        self.shell.output.report(&event, || format!("found in {}", count(found, "restore point")))
    }

    /// Verifies all restore points, and reads `percent` of their data.
    pub(crate) async fn verify(&self, percent: u8) -> Result<()> {
        let Verification { points, read, problems } =
            self.open().await?.verify(percent).await.map_err(self.failed())?;
        problems.iter().for_each(|problem| self.fail(self.place, problem));
        let event = json!({ "status": "summary", "points": points, "read": read, "problems": problems.len() });
        self.shell.output.report(&event, || {
            let (points, problems) = (count(points as u64, "restore point"), count(problems.len() as u64, "problem"));
            let sample = if percent < 100 { format!(" (a sample of {percent}%)") } else { String::new() };
            format!("{points} checked, {} of objects read{sample}, {problems}", size(read))
        })
    }

    /// Deletes the restore points for which `keeps` returns false.
    pub(crate) async fn prune(&self, keeps: impl Fn(&[UnixMillis]) -> Vec<bool>, mode: Mode) -> Result<()> {
        let repository = self.open().await?;
        let pruning = repository.plan_pruning(keeps).await.map_err(self.failed())?;
        if mode == Mode::Act {
            if !pruning.removed.is_empty() {
                let (points, freed) = (count(pruning.removed.len() as u64, "restore point"), size(pruning.freed));
                let (place, kept) = (self.place, pruning.kept);
                self.shell
                    .consent
                    .confirm(&format!("Permanently delete {points} ({freed}) from {place}, and keep {kept}?"))?;
            }
            repository.prune(&pruning).await.map_err(self.failed())?;
        }
        let (status, verb) = if mode == Mode::Act { ("success", "deleted") } else { ("would", "would delete") };
        let is_versioned = repository.keeps_deleted_files().await;
        if is_versioned.is_none() {
            self.shell.output.notice(NONCURRENT_FILES);
        }
        let (freed, noncurrent) = if is_versioned == Some(true) { (0, pruning.freed) } else { (pruning.freed, 0) };
        let mut event = json!({ "status": status, "removed": pruning.removed, "kept": pruning.kept });
        (event["freed"], event["noncurrent"]) = (freed.into(), noncurrent.into());
        let (removed, kept) = (count(pruning.removed.len() as u64, "restore point"), pruning.kept);
        self.shell.output.report(&event, || match noncurrent {
            0 => format!("{verb} {removed} and {}; {kept} kept", size(freed)),
            _ => format!(
                "{verb} {removed}; {kept} kept\nthe repository's bucket is versioned, so {} will remain in use until \
                 you or a lifecycle rule delete the noncurrent versions",
                size(noncurrent)
            ),
        })
    }

    /// Restores the selected buckets, or the whole content of a restore point.
    pub(crate) async fn restore(&self, options: &RecoveryOptions) -> Result<()> {
        if options.into.is_some() && options.buckets.len() != 1 {
            return Err(Error::Usage("--into requires exactly one bucket"));
        }
        let (repository, service) = (self.open().await?, self.shell.services.main()?);
        let point = self.choose(self.points(&repository).await?, options)?;
        if options.identities == IdentityChoice::Always && !point.has_identities() {
            let message =
                format!("restore point {} contains no identities: only `backup run --all` saves them", point.number);
            return Err(Error::Refused { place: self.place.to_owned(), message });
        }
        if options.buckets.is_empty() && options.identities == IdentityChoice::IfSafe {
            refuse_revival(&repository.revived_identities(&point, &service).await.map_err(self.failed())?)?;
        }
        let (number, taken) = (point.number, format_time(UnixMillis(point.taken)));
        self.shell.output.notice(&format!("restoring point {number}, taken {taken}, to {}", service.endpoint()));
        if 0 < point.failed {
            self.fail(self.place, "the backup run that created this restore point could not read all data");
        }
        if options.buckets.is_empty() && point.has_identities() && options.identities != IdentityChoice::Never {
            let event = json!({ "status": "success", "identities": true });
            match repository.restore_identities(&point, &service).await {
                Ok(()) => self.shell.output.report(&event, || "restored the identities".to_owned())?,
                Err(error) => self.fail("the identities", &error.to_string()),
            }
        }
        let rules = if options.keeps_lifecycle { LifecycleRules::Kept } else { LifecycleRules::Disabled };
        let target = if options.into.is_some() { Target::Copy } else { Target::Original(rules) };
        for (name, saved) in
            point.buckets.iter().filter(|(name, _)| options.buckets.is_empty() || options.buckets.contains(name))
        {
            let bucket = Peer { service: service.clone(), bucket: options.into.as_ref().unwrap_or(name).clone() };
            let remote = Remote::new(service.clone(), "s3://".to_owned(), &bucket.bucket);
            let is_private = async || matches!(is_public(&remote).await, Ok(Some(false)));
            match repository.restore((name, saved), &bucket, target, is_private).await {
                Ok(report) => self.report_restore(&bucket, (number, saved), target, report).await?,
                Err(error) => self.fail(&bucket.bucket, &error.to_string()),
            }
        }
        if options.buckets.is_empty() {
            self.shell
                .output
                .notice("a backup has no sites, replication rules or rate limits: set them again if needed");
        }
        Ok(())
    }

    /// Reports the restore of `bucket` from the restore point with this number, and the effects on the bucket's
    /// settings.
    async fn report_restore(
        &self,
        bucket: &Peer,
        (number, saved): (u64, &SavedBucket),
        target: Target,
        RestoreReport { restored, was_filled, missing_key, was_reencrypted, replaced_keys, refused_settings }: RestoreReport,
    ) -> Result<()> {
        let name = &bucket.bucket;
        self.report_restored(name, (number, saved), restored)?;
        let disables_rules = was_filled && target != Target::Original(LifecycleRules::Kept);
        if disables_rules && let Ok(settings) = bucket.settings().await {
            if settings.configurations.contains_key(&LIFECYCLE) {
                self.shell.output.notice(&format!("the lifecycle rules of {name} are disabled"));
            }
            let maintenance = settings.configurations.get(&TABLE_MAINTENANCE);
            if maintenance.and_then(|text| text.parse::<Value>().ok()).is_some_and(|it| it["enabled"] == false) {
                self.shell.output.notice(&format!("the table maintenance of {name} is off"));
            }
        }
        for (setting, saved) in refused_settings {
            let saved = printable(&saved);
            let message = if was_filled {
                format!(
                    "the {setting} could not be restored. The cluster may lack a target or destination, or run an \
                     older release; its log has the reason. Set this saved value again: {saved}"
                )
            } else {
                format!(
                    "the bucket lacks the saved {setting}, and a restore adds no setting to a bucket that has objects. \
                     Review this saved value, and set it again if needed: {saved}"
                )
            };
            self.fail(name, &message);
        }
        if was_reencrypted {
            self.shell.output.notice(&format!(
                "some encrypted objects of {name} now have its default encryption, or else SSE-S3. If release 0.7 or \
                 older saved or received SSE-KMS objects, encrypt them again: SSE-S3 does not stop anonymous readers"
            ));
        }
        for key in replaced_keys {
            self.shell.output.notice(&format!(
                "this cluster cannot use the key {}. Its objects in {name} have SSE-KMS with the bucket's default key, \
                 or else the managed key",
                printable(&key)
            ));
        }
        if let Some(key) = missing_key {
            let message = format!(
                "the bucket rejects new objects, because its default encryption uses the key {}, which is unavailable \
                 on this cluster. Add the key, or change the default encryption",
                printable(&key)
            );
            self.fail(name, &message);
        }
        Ok(())
    }

    /// Returns the newest restore point up to `--at` that contains the selected buckets. If no bucket is selected, a
    /// backup of all buckets takes precedence over partial ones.
    fn choose(&self, mut points: Vec<Point>, RecoveryOptions { buckets, at, .. }: &RecoveryOptions) -> Result<Point> {
        if let Some(number) = at.as_ref().and_then(|at| at.parse::<u64>().ok()) {
            points.retain(|point| point.number == number);
        } else if let Some(at) = at {
            let time = TypedTime::parse(at).map(TypedTime::end).ok_or(Error::Usage(
                "--at requires a restore point number, a date, or a time such as \"2026-12-18 14:55\"",
            ))?;
            points.retain(|point| point.taken / 1000 <= time.0 / 1000);
        }
        points.retain(|point| buckets.iter().all(|bucket| point.buckets.contains_key(bucket)));
        let filled = points.iter().rfind(|point| !point.buckets.is_empty()).map(|point| point.number);
        let newest = points.into_iter().max_by_key(|point| buckets.is_empty() && point.selection.is_empty());
        let message = match (newest, filled) {
            (None, _) => "no such restore point: `stonecrop backup list` shows the points and their buckets".to_owned(),
            // Refuse a restore point without buckets if another has some: it may be a backup of an empty replacement
            // cluster.
            (Some(point), Some(filled)) if point.buckets.is_empty() => {
                format!(
                    "restore point {} contains no buckets, but restore point {filled} does: select a restore point \
                     with --at",
                    point.number
                )
            }
            (Some(point), _) => return Ok(point),
        };
        Err(Error::Refused { place: self.place.to_owned(), message })
    }

    fn report_restored(&self, bucket: &str, (number, saved): (u64, &SavedBucket), restored: Restored) -> Result<()> {
        let digest = &saved.digest;
        let is_verified = !matches!(restored, Restored::Compared);
        let repaired = if let Restored::Repaired(repaired) = restored { repaired } else { 0 };
        let (status, verb) = match restored {
            Restored::Verified => ("success", "restored"),
            Restored::AlreadyThere => ("unchanged", "found"),
            Restored::Repaired(_) => ("success", "repaired"),
            Restored::Compared => ("success", "compared"),
            Restored::Kept { repaired, unreadable, .. } if unreadable.count == 0 => {
                let event = json!({ "status": "success", "bucket": bucket, "proven": false, "repaired": repaired });
                let repaired = count(repaired, "version");
                let text = || format!("repaired {repaired} of {bucket}; its changes since the backup were kept");
                return self.shell.output.report(&event, text);
            }
            Restored::Kept { repaired, unreadable, is_same } => {
                self.report_failures(&format!("{bucket}/"), &unreadable);
                let (repaired, left) = (count(repaired, "version"), count(unreadable.count, "version"));
                let differs = if is_same { "" } else { "; its changes since the backup were kept" };
                self.fail(bucket, &format!("repaired {repaired}; {left} cannot be read{differs}"));
                return Ok(());
            }
            Restored::Incomplete(failures, settings) => {
                self.report_failures(&format!("{bucket}/"), &failures);
                if !settings.is_empty() {
                    self.fail(bucket, &format!("these settings are not restored yet: {}", settings.join(", ")));
                }
                let advice = format!(
                    "run the restore again with --at {number}, or accept the partial restore with `stonecrop \
                     replicate promote`"
                );
                self.fail(bucket, &format!("the bucket is incomplete and read-only: {advice}"));
                return Ok(());
            }
        };
        let mut event = json!({ "status": status, "bucket": bucket, "digest": digest.digest });
        (event["proven"], event["repaired"]) = (is_verified.into(), repaired.into());
        let what = if 0 < repaired { format!("{} of ", count(repaired, "version")) } else { String::new() };
        let claim = if is_verified {
            "proven"
        } else {
            "but the cluster runs an older release, which cannot report unreadable versions"
        };
        self.shell.output.report(&event, || {
            format!("{verb} {what}{bucket}: {}, digest {:.16}, {claim}", contents(digest), digest.digest)
        })
    }

    fn report_customer_keys(&self, point: &Point) {
        for (bucket, saved) in point.buckets.iter().filter(|(_, saved)| 0 < saved.digest.skipped) {
            let message = format!(
                "the backup lacks {} with a customer-provided key (SSE-C). Upgrade the cluster and finish the \
                 upgrade, or pass --without-sse-c to accept that",
                count(saved.digest.skipped, "version")
            );
            self.fail(bucket, &message);
        }
    }

    fn report_failures(&self, prefix: &str, Failures { count, named }: &Failures) {
        named.iter().for_each(|(key, reason)| self.fail(&format!("{prefix}{key}"), reason));
        if let more @ 1.. = count - named.len() as u64 {
            self.fail(self.place, &format!("{more} more failed"));
        }
    }

    async fn points(&self, repository: &Repository) -> Result<Vec<Point>> {
        let points = repository.points().await.map_err(self.failed())?;
        points.damaged.iter().for_each(|error| self.fail(self.place, &error.to_string()));
        Ok(points.intact)
    }

    async fn open(&self) -> Result<Repository> {
        let key = Key::read(self.key_file).map_err(self.failed())?;
        Repository::open(&self.shell.env, self.storage()?, &key).await.map_err(self.failed())
    }

    fn storage(&self) -> Result<Storage> {
        match Place::parse(&self.shell.services, self.place)? {
            Place::Local(_) if self.place.is_empty() || self.place.contains("://") => {
                Err(Error::Usage("a repository must be a directory, s3://BUCKET/FOLDER or ALIAS/BUCKET/FOLDER"))
            }
            Place::Local(path) => Ok(Storage::Directory(self.shell.env.clone(), path)),
            Place::Remote(remote) => {
                let folder = remote.in_bucket()?.as_folder();
                Ok(Storage::Bucket(folder.service, folder.bucket, folder.key))
            }
        }
    }

    fn fail(&self, place: &str, message: &str) {
        self.shell.fail(&Error::Refused { place: place.to_owned(), message: message.to_owned() });
    }

    fn failed(&self) -> impl FnOnce(backup::Error) -> Error {
        |error| {
            let place = if matches!(error, backup::Error::Cluster(_)) { "the cluster" } else { self.place };
            Error::Refused { place: place.to_owned(), message: error.to_string() }
        }
    }
}

/// Stops a restore that would add `identities` to a cluster that is in use.
fn refuse_revival(identities: &[String]) -> Result<()> {
    if identities.is_empty() {
        return Ok(());
    }
    let (named, others) = identities.split_at(identities.len().min(IDENTITIES_NAMED_MAX));
    let more = if others.is_empty() { String::new() } else { format!(" and {} more", others.len()) };
    let message = format!(
        "nothing was restored, because the backup contains identities that may have been removed on purpose: \
         {}{more}. Pass --with-identities to restore them with their saved access keys, or --without-identities to \
         restore only the buckets",
        printable(&named.join(", "))
    );
    Err(Error::Refused { place: "the cluster".to_owned(), message })
}

fn point_json(point: &Point) -> Value {
    let bucket = |(name, saved): (&String, &SavedBucket)| {
        let mut value = json!(saved.digest);
        value["taken"] = iso_8601(UnixMillis(saved.taken)).into();
        (name.clone(), value)
    };
    let (taken, buckets) =
        (iso_8601(UnixMillis(point.taken)), Value::Object(point.buckets.iter().map(bucket).collect()));
    json!({ "point": point.number, "taken": taken, "identities": point.has_identities(), "failed": point.failed, "buckets": buckets })
}

fn point_text(point: &Point) -> String {
    let mut text = format!("point {}  {}", point.number, time_column(UnixMillis(point.taken)));
    text.push_str(if point.has_identities() { "  all buckets and identities" } else { "" });
    text.extend((0 < point.failed).then(|| format!("  INCOMPLETE: {}", count(point.failed, "failure"))));
    for (name, SavedBucket { taken, digest, .. }) in &point.buckets {
        text.push_str(&format!("\n  {:.16}  {}  {}", digest.digest, printable(name), contents(digest)));
        text.extend((*taken != point.taken).then(|| format!(", as of {}", format_time(UnixMillis(*taken)))));
    }
    text
}
