//! The `restore` command, which returns a bucket, a folder or a key to its state in a snapshot.

use std::time::Duration;

use env::UnixMillis;
use env::units::read_duration;
use s3_client::{Operation, Totals, count, printable, shell_word};
use s3_wire::extension::snapshots::{ListSnapshots, Restore, Selection, Step, TableName};
use s3_wire::snapshots::{RemovedVersions, Snapshot, SnapshotList, UNDO};
use s3_wire::timestamp::{self, TypedTime};
use serde_json::json;

use super::changes::check_complete;
use super::{Snapshots, refused, shown_time, snapshots_of};
use crate::bulk::age::Moment;
use crate::bulk::run::Mode;
use crate::services::place::Remote;
use crate::terminal::Consent;
use crate::terminal::text::format_time;
use crate::{Error, Result};

/// The time limit for counting the keys that a restore would change, for its confirmation prompt.
const COUNTING_TIME: Duration = Duration::from_secs(1);

/// The options of a restore from a snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RestoreOptions {
    /// The state to restore: the name of a snapshot, or a time in UTC. `None` selects the state before the last restore
    /// or merge.
    pub(crate) to: Option<String>,
    /// Whether the bucket's lifecycle rules stay enabled after the restore.
    pub(crate) keeps_lifecycle: bool,
    /// Whether objects are restored although their encryption key or too many shards are missing.
    pub(crate) allows_unreadable: bool,
    /// Whether unencrypted objects are added to a bucket with a default encryption.
    pub(crate) allows_unencrypted: bool,
    /// Whether this is a dry run.
    pub(crate) mode: Mode,
    /// Whether to prompt for confirmation.
    pub(crate) consent: Consent,
}

impl RestoreOptions {
    /// Returns the request that restores `keys`, or only `table`, to `snapshot`.
    pub(super) fn request(&self, snapshot: &Snapshot, keys: Selection, table: Option<TableName>) -> Operation {
        let Self { keeps_lifecycle, allows_unreadable, allows_unencrypted, .. } = *self;
        let step = Step { allows_unreadable, allows_unencrypted, ..Step::default() };
        Operation::Restore(Restore { to: snapshot.name.clone(), keys, table, keeps_lifecycle, step })
    }
}

impl Snapshots {
    /// Restores a bucket, all keys below a name that ends in a slash, or one key.
    ///
    /// # Errors
    ///
    /// Fails if a name is invalid or a request fails.
    pub(crate) async fn restore(&self, target: &str, options: &RestoreOptions) -> Result<()> {
        let target = self.keys_named(target)?;
        let snapshot = match &options.to {
            Some(to) => self.choose_named(&target, to).await?,
            None => self.choose_undo(&target).await?,
        };
        let restore = options.request(&snapshot, Selection::of(&target.key), None);
        let earlier = target.with_bucket(&snapshot.bucket).at(&target.key);
        let what = format!("{} to {} ({})", target.shown(), snapshot.name, shown_time(&snapshot.taken));
        let what = printable(&what);
        let checked = self.check_restore(&target, &restore).await;
        // Only the dry run knows which files of tables stay. It lists no changes for an atomic restore.
        let is_listed = matches!(&checked, Ok(Some(trial)) if !trial.is_atomic);
        let mut diff = earlier.diff_from(&target.bucket);
        if options.mode == Mode::DryRun {
            let (bucket, mut run) = if is_listed { (&target, target.preview(&restore)) } else { (&earlier, diff) };
            let listed = self.report_changes(bucket, &mut run, |_| true).await?;
            let removed = match checked {
                // In a dry run a refusal is only a notice, so that a user who may only list versions can still see what
                // a restore would change.
                Err(Error::Refused { message, .. }) => {
                    self.output.notice(&format!("the restore would be rejected: {}", printable(&message)));
                    None
                }
                checked => checked?.and_then(|trial| trial.removed_versions),
            };
            let event = json!({
                "status": "would", "action": "restore", "to": snapshot.name, "keys": listed.keys, "removedVersions": removed,
            });
            return self
                .output
                .report(&event, || format!("would restore {what}: {}{}", listed.text(), removal(removed)));
        }
        let trial = checked?;
        if options.consent == Consent::Ask {
            let removed = removal(trial.as_ref().and_then(|trial| trial.removed_versions));
            if !is_listed {
                diff.continue_for(COUNTING_TIME, drop).await.map_err(|error| refused(&earlier, error))?;
            }
            let counted = trial.filter(|_| is_listed).unwrap_or(diff.totals);
            options.consent.confirm(&format!(
                "Restore {what}, with {}{}{removed}?",
                counted.bound(),
                counted.text()
            ))?;
        }
        self.restore_to(&target, &snapshot.name, &what, &restore).await
    }

    /// Returns the snapshot that `--to` selects.
    pub(super) async fn choose_named(&self, target: &Remote, to: &str) -> Result<Snapshot> {
        let snapshots = snapshots_of(target).await?.snapshots;
        // `1d` and `yesterday` are also valid names, which take precedence.
        let is_name = snapshots.iter().any(|snapshot| snapshot.name == to);
        let time = read_time(to, self.env.clock.now()).filter(|_| !is_name);
        choose(target, snapshots, Some(to), time)
    }

    /// Returns the snapshot from before the last restore or merge that included any of the keys of `target`.
    async fn choose_undo(&self, target: &Remote) -> Result<Snapshot> {
        if !target.key.is_empty() {
            let (undo_key, undo_prefix) = match Selection::of(&target.key) {
                Selection::Key(key) => (Some(key), None),
                Selection::Page(page) => (None, page.prefix),
            };
            match target.call(ListSnapshots { undo_key, undo_prefix, ..ListSnapshots::default() }).await {
                Ok(SnapshotList { undo: None, .. }) => {
                    let wanted = format!("from before a restore or a merge of {}", target.key);
                    return Err(Error::NoSnapshot { bucket: target.at("").shown(), wanted });
                }
                Ok(SnapshotList { snapshots, undo, .. }) => return choose(target, snapshots, undo.as_deref(), None),
                Err(error) if is_unknown_parameter(&error) => {
                    self.output.notice("the server cannot report which keys the last restore or merge changed");
                }
                Err(error) => return Err(error),
            }
        }
        let SnapshotList { snapshots, undo, .. } = snapshots_of(target).await?;
        choose(target, snapshots, undo.as_deref(), None)
    }

    /// Runs a dry run of the whole paginated restore on the server, so that no page is refused after an earlier one has
    /// changed keys. Returns its totals, unless the server has no dry run.
    async fn check_restore(&self, target: &Remote, restore: &Operation) -> Result<Option<Totals>> {
        match self.report_changes(target, &mut target.preview(restore), |_| false).await {
            Err(error) if is_unknown_parameter(&error) => {
                self.output.notice("the server cannot check the quota and the encryption keys before a restore");
                Ok(None)
            }
            checked => {
                let trial = checked?;
                if let Some(warning) = trial.warning.as_ref().filter(|_| !trial.is_atomic) {
                    self.output.notice(&printable(warning));
                }
                Ok(Some(trial))
            }
        }
    }

    async fn restore_to(&self, target: &Remote, name: &str, what: &str, restore: &Operation) -> Result<()> {
        let done = self.apply(target, restore).await?;
        if done.is_response_lost {
            self.output.notice("the response was lost: check whether the lifecycle rules were disabled");
        }
        let Totals { is_atomic: atomic, is_lifecycle_disabled: lifecycle_disabled, ref undo, ref warning, .. } = done;
        let event = json!({
            "status": "success", "action": "restore", "to": name, "undo": undo, "atomic": atomic,
            "lifecycleDisabled": lifecycle_disabled, "keys": (!atomic).then_some(done.keys), "warning": warning,
        });
        // The restore has succeeded even if the snapshots cannot be listed.
        let listed = if atomic { snapshots_of(target).await.ok() } else { None };
        let mut snapshots = listed.iter().flat_map(|list| &list.snapshots);
        let is_lasting = snapshots.any(|it| Some(&it.name) == undo.as_ref() && it.expires.is_none());
        self.output.report(&event, || {
            let how = if atomic { "objects have their original modification times".to_owned() } else { done.text() };
            let mut text = format!("restored {what}: {how}");
            if lifecycle_disabled {
                text.push_str(
                    "\nthe bucket's lifecycle rules are now disabled, because they would expire old objects again",
                );
            }
            text.extend(warning.iter().map(|warning| format!("\nwarning: {}", printable(warning))));
            if let Some(undo) = undo.as_ref().filter(|_| is_lasting) {
                let (bucket, undo) = (shell_word(&target.shown()), shell_word(undo));
                text.push_str(&format!(
                    "\nthe snapshot {undo} keeps the removed versions until you delete it\nto undo the restore: \
                     stonecrop restore {bucket} --to {undo}"
                ));
            } else if let Some(undo) = undo {
                text.push_str(&undo_advice(target, undo));
            } else if matches!(Selection::of(&target.key), Selection::Key(_)) {
                text.push_str("\nto restore all keys under a prefix, end the prefix with a slash");
            }
            text
        })?;
        check_complete(&done)
    }
}

/// Returns the line that explains how to undo a restore or a merge. It names the snapshot, so it stays valid after
/// later restores.
pub(super) fn undo_advice(target: &Remote, undo: &str) -> String {
    let keys = shell_word(&target.shown());
    format!("\nto undo it within 7 days: stonecrop restore {keys} --to {}", shell_word(undo))
}

/// Returns the warning that follows the counts of changed keys if a restore would also remove versions.
fn removal(removed: Option<RemovedVersions>) -> String {
    match removed {
        None | Some(RemovedVersions { count: 0, exact: true }) => String::new(),
        Some(removed) => {
            format!(", {}{} removed", if removed.exact { "" } else { "at least " }, count(removed.count, "version"))
        }
    }
}

/// Returns whether this is the error with which release 0.6 rejects an unknown parameter.
fn is_unknown_parameter(error: &Error) -> bool {
    matches!(error, Error::Service { source, .. } if source.refusal().is_some_and(|it| it.code == "InvalidArgument"))
}

/// Returns the snapshot called `to`, or the last one up to `time`. Without `to`, returns the newest undo snapshot,
/// because release 0.6 does not name one for `--undo`.
fn choose(bucket: &Remote, snapshots: Vec<Snapshot>, to: Option<&str>, time: Option<UnixMillis>) -> Result<Snapshot> {
    let mut snapshots = snapshots.into_iter().rev();
    let (found, wanted) = match (to, time) {
        (None, _) => (snapshots.find(|snapshot| snapshot.kind == UNDO), "from before a restore or a merge".to_owned()),
        (Some(name), None) => {
            (snapshots.find(|snapshot| snapshot.name == name || snapshot.bucket == name), name.to_owned())
        }
        (_, Some(time)) => {
            // Compare snapshot times in whole seconds, because that is how listings show them.
            let is_earlier = |taken: UnixMillis| taken.0 / 1000 <= time.0 / 1000;
            let mut snapshots = snapshots.filter(|snapshot| !snapshot.is_internal());
            let found = snapshots.find(|snapshot| timestamp::parse_any(&snapshot.taken).is_some_and(is_earlier));
            // `--rewind` takes a date for the start of its day, so the advice spells the time.
            let rewind = format!("cp --recursive --rewind {}", timestamp::iso_8601_seconds(time));
            let advice = format!("see `stonecrop snapshot list`, or use `{rewind}` for a versioned bucket");
            (found, format!("from {} or earlier: {advice}", format_time(time)))
        }
    };
    found.ok_or_else(|| Error::NoSnapshot { bucket: bucket.at("").shown(), wanted })
}

/// Parses a time, an age such as `1d`, or a date or `yesterday`, which stand for the end of that day in UTC.
fn read_time(text: &str, now: UnixMillis) -> Option<UnixMillis> {
    const DAY_MILLIS: u64 = 86_400_000;
    match read_duration(text) {
        Ok(age) if text.ends_with(char::is_alphabetic) => Some(Moment::Ago(age).time(now)),
        _ if text == "yesterday" => (now.0 - now.0 % DAY_MILLIS).checked_sub(1).map(UnixMillis),
        _ => TypedTime::parse(text).map(TypedTime::end),
    }
}
