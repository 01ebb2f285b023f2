//! The `fork`, `merge`, `du --own` and `rb --with-objects` commands.

use s3_client::{Operation, count, number, printable, shell_word};
use s3_wire::extension::snapshots::{Fork, Merge, RemoveBucket, Selection, Step, Winner};
use serde_json::json;

use super::Snapshots;
use super::changes::{check_complete, is_left};
use super::restore::undo_advice;
use crate::bulk::run::Mode;
use crate::commands::tables::{OTHER_HOME, has_other_home};
use crate::commands::usage::FolderSizes;
use crate::services::place::{Place, Remote};
use crate::terminal::Consent;
use crate::{Error, Result};

/// The options of a merge.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct MergeOptions {
    /// The side that wins a conflict: `source`, `target`, `newest`, or one of the two buckets.
    pub(crate) conflicts: Option<String>,
    /// The prefix of the keys and table locations to merge.
    pub(crate) prefix: Option<String>,
    /// Whether objects are merged although their encryption key or too many shards are missing.
    pub(crate) allows_unreadable: bool,
    /// Whether unencrypted objects are added to a bucket with a default encryption.
    pub(crate) allows_unencrypted: bool,
    /// Whether this is a dry run.
    pub(crate) mode: Mode,
    /// Whether to prompt for confirmation.
    pub(crate) consent: Consent,
}

impl Snapshots {
    /// Creates a fork of `source`, or of its snapshot `at`.
    ///
    /// # Errors
    ///
    /// Fails if a name is invalid or a request fails.
    pub(crate) async fn fork(&self, source: &str, fork: &str, at: Option<&str>) -> Result<()> {
        let (mut source, fork) = self.buckets_named(source, fork)?;
        if let Some(name) = at {
            source.bucket = format!("{}--at-{name}", source.bucket);
        }
        source.call(Fork { to: fork.bucket.clone() }).await?;
        if has_other_home(&fork).await {
            self.output.notice(OTHER_HOME);
        }
        let event = json!({ "status": "success", "action": "fork", "source": source.bucket, "bucket": fork.bucket });
        self.output.report(&event, || format!("created {} as a fork of {}", fork.shown(), source.shown()))
    }

    /// Prints the usage like `du`, but only of the current objects that each fork has not inherited.
    ///
    /// # Errors
    ///
    /// Fails if a name is invalid, the snapshot `forked` does not exist, or a request fails.
    pub(crate) async fn own_usage(&self, forks: &[String], depth: usize) -> Result<()> {
        for fork in forks {
            let (fork, mut folders) = (self.keys_named(fork)?.as_folder(), FolderSizes::new(depth));
            let mut pages = fork.diff_from(&format!("{}--at-forked", fork.bucket));
            while let Some(changes) = fork.next_of(&mut pages).await? {
                // Count only rewritten objects. A change has equal `before` and `after` if only tags or similar
                // attributes differ.
                for change in changes.iter().filter(|change| change.before != change.after) {
                    if let (Some(object), Some(name)) = (&change.after, change.key.strip_prefix(&fork.key)) {
                        folders.add(name, object.size);
                    }
                }
            }
            folders.report(&self.output, &Place::Remote(fork))?;
        }
        Ok(())
    }

    /// Merges the changes of a fork into `target`.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Conflicts`] if there are conflicts and no winning side was chosen. Also fails if a name is
    /// invalid or a request fails.
    pub(crate) async fn merge(&self, fork: &str, target: &str, options: MergeOptions) -> Result<()> {
        let MergeOptions { conflicts, prefix, allows_unreadable, allows_unencrypted, mode, consent } = options;
        let (fork, target) = self.buckets_named(fork, target)?;
        let winner = |name: String| {
            let of_bucket =
                (name == fork.bucket).then_some(Winner::Source).or((name == target.bucket).then_some(Winner::Target));
            let usage = Error::Usage("--conflicts must be source, target, newest, or the name of either bucket");
            Winner::named(&name).or(of_bucket).ok_or(usage)
        };
        let merge = Operation::Merge(Merge {
            from: fork.bucket.clone(),
            conflicts: conflicts.map(winner).transpose()?,
            keys: Selection::below(prefix.as_deref().unwrap_or_default()),
            step: Step { allows_unreadable, allows_unencrypted, ..Step::default() },
        });
        let what = format!("{} into {}", fork.shown(), target.shown());
        let wanted = if mode == Mode::DryRun { |_: &_| true } else { is_left };
        let trial = self.report_changes(&target, &mut target.preview(&merge), wanted).await?;
        let tally = trial.keys;
        if let Some(warning) = &trial.warning {
            self.output.notice(&printable(warning));
        }
        if mode == Mode::DryRun {
            let event = json!({ "status": "would", "action": "merge", "keys": tally, "tableFiles": trial.table_files });
            return self.output.report(&event, || {
                format!("would merge {what}: {}, {}", trial.text(), count(tally.conflicts, "conflict"))
            });
        }
        if let keys @ 1.. = tally.conflicts {
            return Err(Error::Conflicts { keys });
        }
        if 0 < tally.changed() {
            consent.confirm(&format!("Merge {what}, with {}?", trial.text()))?;
        }
        let pages = self.apply(&target, &merge).await?;
        if let Some(warning) = pages.warning.as_ref().filter(|_| pages.warning != trial.warning) {
            self.output.notice(&printable(warning));
        }
        let event = json!({
            "status": "success", "action": "merge", "undo": pages.undo, "keys": pages.keys, "tableFiles": pages.table_files,
            "warning": pages.warning.as_ref().or(trial.warning.as_ref()),
        });
        self.output.report(&event, || {
            let mut text = format!("merged {what}: {}, {} kept", pages.text(), number(pages.keys.kept));
            text.extend(pages.undo.as_deref().map(|undo| merge_undo_advice(&target, prefix.as_deref(), undo)));
            text
        })?;
        check_complete(&pages)
    }

    /// Removes buckets with all their objects. Each removal is atomic.
    ///
    /// # Errors
    ///
    /// Fails if a name is invalid or a request fails.
    pub(crate) async fn remove_with_objects(&self, buckets: &[String], consent: Consent) -> Result<()> {
        let buckets: Result<Vec<_>> = buckets.iter().map(|bucket| self.bucket_named(bucket)).collect();
        for bucket in buckets? {
            consent.confirm(&format!("Permanently delete {} and all its objects?", bucket.shown()))?;
            bucket.call(RemoveBucket {}).await?;
            let event = json!({ "status": "success", "action": "remove", "bucket": bucket.bucket });
            self.output.report(&event, || format!("removed {}", bucket.shown()))?;
        }
        Ok(())
    }
}

/// Explains how to undo the merge of `prefix`. A restore selects whole folders, so it cannot select every prefix.
fn merge_undo_advice(target: &Remote, prefix: Option<&str>, undo: &str) -> String {
    match prefix.unwrap_or_default() {
        folder if folder.is_empty() || folder.ends_with('/') => undo_advice(&target.at(folder), undo),
        _ => format!("\nto undo it within 7 days, restore each merged table or key with --to {}", shell_word(undo)),
    }
}
