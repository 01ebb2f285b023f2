//! The `table restore` command, which returns one table or view to its state in a snapshot.

use catalog_client::Name;
use s3_client::{Totals, printable, shell_word};
use s3_wire::extension::snapshots::{ListSnapshots, Selection, TableName};
use s3_wire::snapshots::{Snapshot, SnapshotList};
use serde_json::json;

use super::changes::check_complete;
use super::{RestoreOptions, Snapshots, shown_time};
use crate::bulk::run::Mode;
use crate::services::place::Remote;
use crate::{Error, Result};

impl Snapshots {
    /// Restores a table or a view.
    ///
    /// # Errors
    ///
    /// Fails if a name is invalid, a request fails, or a client has changed the table meanwhile.
    pub(crate) async fn restore_table(&self, bucket: &str, name: &Name, options: &RestoreOptions) -> Result<()> {
        name.split().ok_or(Error::Usage("a table is named as NAMESPACE.NAME"))?;
        let bucket = self.bucket_named(bucket)?;
        let snapshot = match &options.to {
            Some(to) => self.choose_named(&bucket, to).await?,
            None => choose_undo(&bucket, name).await?,
        };
        let restore = options.request(&snapshot, Selection::default(), Some(TableName(name.joined())));
        let event = |status: &str, pages: &Totals| {
            json!({
                "status": status, "action": "restore", "table": name.to_string(), "to": snapshot.name,
                "undo": pages.undo, "keys": pages.keys, "tableFiles": pages.table_files, "warning": pages.warning,
            })
        };
        let what = format!("{name} in {} to {} ({})", bucket.shown(), snapshot.name, shown_time(&snapshot.taken));
        let what = printable(&what);
        // The restore may rename or drop another table, so its changes are listed before the prompt.
        let trial = self.report_changes(&bucket, &mut bucket.preview(&restore), |_| true).await?;
        if let Some(warning) = &trial.warning {
            self.output.notice(&printable(warning));
        }
        if options.mode == Mode::DryRun {
            return self.output.report(&event("would", &trial), || format!("would restore {what}: {}", trial.text()));
        }
        if trial.has_changes() {
            options.consent.confirm(&format!("Restore {what}, with {}?", trial.text()))?;
        }
        let pages = self.apply(&bucket, &restore).await?;
        if let Some(warning) = pages.warning.as_ref().filter(|_| pages.warning != trial.warning) {
            self.output.notice(&printable(warning));
        }
        check_complete(&pages)?;
        self.output.report(&event("success", &pages), || {
            let advice = pages
                .undo
                .as_ref()
                .map(|undo| format!("\nto undo it within 7 days, restore the table with --to {}", shell_word(undo)));
            format!("restored {what}: {}{}", pages.text(), advice.unwrap_or_default())
        })
    }
}

/// Returns the snapshot from before the last restore or merge that has selected the table.
async fn choose_undo(bucket: &Remote, name: &Name) -> Result<Snapshot> {
    let SnapshotList { snapshots, undo, .. } =
        bucket.call(ListSnapshots { undo_table: Some(name.joined()), ..ListSnapshots::default() }).await?;
    let wanted = format!("from before a restore or a merge of {name}");
    let found = snapshots.into_iter().find(|snapshot| Some(&snapshot.name) == undo.as_ref());
    found.ok_or_else(|| Error::NoSnapshot { bucket: bucket.shown(), wanted })
}
