//! [`Report`]: the table of differences, which is printed row by row, and the counters of an import.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use parking_lot::Mutex;
use s3_client::{count, number, printable, size};
use serde::Serialize;

use crate::bulk::run::Mode;
use crate::commands::import::ImportOptions;
use crate::terminal::progress::Progress;
use crate::{Result, Shell};

/// The kind of a difference between the source and the target of an import.
#[derive(Clone, Copy)]
pub(super) enum Kind {
    /// Only the migration source has the reported item, such as a version or a setting.
    Missing,
    /// Only the import's target has the reported item, such as a version or a setting.
    Extra,
    /// The source and the target both have the reported item, with different values.
    Differs,
}

/// The output and the counters of an import.
pub(super) struct Report {
    shell: Shell,
    progress: Arc<Progress>,
    begun: Duration,
    rows: Mutex<u64>,
    /// The numbers of versions that were copied, that were deleted, and that both stores have at the end.
    pub(super) copied: AtomicU64,
    pub(super) deleted: AtomicU64,
    pub(super) same: AtomicU64,
    /// The number of versions that both stores have, but with different IDs.
    pub(super) changed_ids: AtomicU64,
    /// The number of identities that the source and the target both have at the end of the import.
    pub(super) identities: AtomicU64,
    /// Whether a key has changed while it was copied, or may have lost a copied version.
    pub(super) needs_another_pass: AtomicBool,
}

#[derive(Serialize)]
struct Row<'a> {
    status: &'static str,
    kind: &'static str,
    subject: &'a str,
    detail: &'a str,
}

#[derive(Serialize)]
struct Summary {
    status: &'static str,
    copied: u64,
    deleted: u64,
    same: u64,
    changed_ids: u64,
    identities: u64,
    differences: u64,
    failed: u64,
    unverified: u64,
    transferred: u64,
    resumed: u64,
    seconds: f64,
}

impl Report {
    pub(super) fn new(shell: &Shell, progress: Arc<Progress>) -> Self {
        let (rows, copied, deleted, same, changed_ids, identities, needs_another_pass) = Default::default();
        let (shell, begun) = (shell.clone(), shell.env.clock.monotonic());
        Self { shell, progress, begun, rows, copied, deleted, same, changed_ids, identities, needs_another_pass }
    }

    /// Adds a row to the import's table of differences.
    pub(super) fn row(&self, kind: Kind, subject: &str, detail: &str) -> Result<()> {
        let kind = match kind {
            Kind::Missing => "missing",
            Kind::Extra => "extra",
            Kind::Differs => "differs",
        };
        let line = |kind, subject, detail| format!("{kind:<10}  {:<40}  {}", printable(subject), printable(detail));
        let mut rows = self.rows.lock();
        *rows += 1;
        self.shell.output.report(&Row { status: "difference", kind, subject, detail }, || {
            let title = if *rows == 1 { line("DIFFERENCE", "ITEM", "DETAIL") + "\n" } else { String::new() };
            title + &line(kind, subject, detail)
        })
    }

    /// Prints the progress, unless the count still equals `told`, the last count printed.
    pub(super) fn report_progress(&self, told: &mut Option<u64>) -> Result<()> {
        let summary = self.summary("progress");
        let done = summary.copied + summary.deleted;
        if told.replace(done) == Some(done) { Ok(()) } else { self.shell.output.report(&summary, || summary.work()) }
    }

    /// Prints the summary, and returns the number of differences.
    pub(super) fn finish(&self, options: &ImportOptions) -> Result<u64> {
        let summary = self.summary("summary");
        self.shell.output.report(&summary, || {
            let work = if options.mode == Mode::DryRun { "nothing was changed".to_owned() } else { summary.work() };
            let (same, identities) = (count(summary.same, "version"), number(summary.identities));
            let is_partial = 0 < summary.same && !options.verifies;
            let scope = if is_partial { " (--verify also compares bytes, metadata and tags)" } else { "" };
            let ids = match summary.changed_ids {
                0 => String::new(),
                changed => format!("; the source's version IDs do not work for {}", count(changed, "version")),
            };
            format!(
                "{work}\nboth stores have {same} and {identities} identities: {}{scope}{ids}",
                count(summary.differences, "difference")
            )
        })?;
        Ok(summary.differences)
    }

    fn summary(&self, status: &'static str) -> Summary {
        let counts = [&self.copied, &self.deleted, &self.same, &self.identities];
        let [copied, deleted, same, identities] = counts.map(|count| count.load(Relaxed));
        let (differences, failed, (transferred, resumed)) =
            (*self.rows.lock(), self.shell.failures(), self.progress.bytes());
        let seconds = (self.shell.env.clock.monotonic() - self.begun).as_secs_f64();
        let unverified = self.progress.unverified.load(Relaxed);
        Summary {
            status,
            copied,
            deleted,
            same,
            changed_ids: self.changed_ids.load(Relaxed),
            identities,
            differences,
            failed,
            unverified,
            transferred,
            resumed,
            seconds,
        }
    }
}

impl Summary {
    fn work(&self) -> String {
        let mut text =
            format!("{} copied, {} in {:.1} s", count(self.copied, "version"), size(self.transferred), self.seconds);
        let others = [
            (self.deleted, "deleted"),
            (self.failed, "failed"),
            (self.unverified, "not verified because no digest is available"),
        ];
        let others = others.into_iter().filter(|(count, _)| 0 < *count);
        text.extend(others.map(|(count, what)| format!(", {} {what}", number(count))));
        text
    }
}
