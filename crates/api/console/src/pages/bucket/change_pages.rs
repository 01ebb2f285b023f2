//! [`ChangePages`]: requests the pages of a diff, a restore or a merge, and sums them up.

use std::time::Duration;

use http::StatusCode;
use s3_client::{Tally, count};
use s3_wire::snapshots::{Change, ChangePage, RemovedVersions};

use super::time;
use crate::api::Call;
use crate::failure::{Failure, Result};
use crate::page_request::PageRequest;

/// The cursor and the totals of a paginated operation.
#[derive(Default)]
pub(crate) struct ChangePages {
    /// The key after which the next page starts.
    pub(crate) after: String,
    checked: String,
    pub(crate) has_ended: bool,
    pub(crate) tally: Tally,
    /// The part of `tally` that counts tables, views and namespaces.
    pub(crate) entries: Tally,
    /// The number of copied files of tables, which `tally` omits.
    pub(crate) table_files: u64,
    pub(crate) is_atomic: bool,
    pub(crate) is_lifecycle_disabled: bool,
    undo: Option<String>,
    /// The noun for the selection, unless it is the whole bucket. Restoring all of the undo snapshot would revert more.
    part: Option<&'static str>,
    pub(crate) warning: Option<String>,
    pub(crate) removed_versions: Option<RemovedVersions>,
}

impl ChangePages {
    pub(crate) fn starting_after(key: &str) -> Self {
        Self { after: key.to_owned(), ..Self::default() }
    }

    /// Requests pages with `call` until the last one, or until `time_max` has passed. `visit` receives each key.
    pub(crate) async fn run<'a>(
        &mut self,
        request: &PageRequest,
        time_max: Duration,
        call: impl Fn() -> Result<Call<'a>>,
        mut visit: impl FnMut(Change),
    ) -> Result<()> {
        let clock = &request.console.env.clock;
        let start = clock.monotonic();
        loop {
            let page: ChangePage = call()?.with(&[("after", &self.after), ("checked", &self.checked)]).json().await?;
            self.has_ended = page.next.is_none() && page.checked.is_none();
            self.warning = page.warning_after(self.warning.take());
            (self.after, self.checked) = (page.next.unwrap_or_default(), page.checked.unwrap_or_default());
            self.is_atomic |= page.atomic;
            self.is_lifecycle_disabled |= page.lifecycle_disabled;
            self.undo = page.undo.or(self.undo.take());
            self.removed_versions = self.removed_versions.or(page.removed_versions);
            self.table_files += page.table_files;
            for change in page.changes {
                if change.entry.is_some() {
                    self.entries.add(&change);
                }
                self.tally.add(&change);
                visit(change);
            }
            if self.has_ended || time_max <= clock.monotonic() - start {
                return Ok(());
            }
        }
    }

    /// Runs the `operation`, which is "merge" or "restore". Fails unless it is complete. The error then says whether
    /// the bucket has changed, and how to continue or undo the operation.
    pub(crate) async fn apply<'a>(
        request: &PageRequest,
        operation: &str,
        time_max: Duration,
        call: impl Fn() -> Result<Call<'a>>,
    ) -> Result<Self> {
        let (undo, mut pages) = (format!("before-{operation}-{:.12}", request.console.random_token()), Self::default());
        pages.part = match request.page() {
            "table-restore" => Some("name"),
            _ => ["key", "prefix"].into_iter().find(|name| !request.parameter(name).is_empty()),
        };
        let outcome = pages.run(request, time_max, || Ok(call()?.with(&[("undo", &undo)])), drop).await;
        if pages.is_atomic || 0 < pages.tally.changed() + pages.table_files {
            pages.undo.get_or_insert_with(|| undo.clone());
        }
        let reason = match (outcome, pages.tally.skipped + pages.tally.conflicts) {
            (Err(failure), _) => {
                if pages.undo.is_none() {
                    // A page that fails may have changed keys. The server takes the undo snapshot before the first one.
                    match time::snapshots(request).await {
                        Ok(list) if list.snapshots.iter().any(|it| it.name == undo) => pages.undo = list.undo,
                        Err(_) if failure.status.is_server_error() => {}
                        _ => return Err(failure),
                    }
                }
                format!("Some objects may have changed. {}", failure.message.trim_end_matches('.'))
            }
            (Ok(()), _) if !pages.has_ended => {
                format!("It reached the console's time limit, with {}", pages.tally.text())
            }
            (Ok(()), 0) => return Ok(pages),
            (Ok(()), left) => format!("It skipped {} that changed while it ran", count(left, "key")),
        };
        let remarks = pages.undo_text() + &pages.warning_text();
        let message = format!("The {operation} is incomplete. {reason}. Repeat it to continue.{remarks}");
        Err(Failure::new(StatusCode::CONFLICT, message))
    }

    /// Returns how to undo the operation as a sentence with a leading space, or an empty string.
    pub(crate) fn undo_text(&self) -> String {
        let part = self.part.map(|part| format!("the same {part} from ")).unwrap_or_default();
        self.undo.as_ref().map(|undo| format!(" To undo this, restore {part}the snapshot {undo}.")).unwrap_or_default()
    }

    /// Formats the numbers of added, replaced and deleted keys.
    pub(crate) fn counts(&self) -> String {
        format!("{}{}", if self.has_ended { "" } else { "at least " }, self.tally.text())
    }

    /// Returns the server's warning as a sentence with a leading space, or an empty string.
    pub(crate) fn warning_text(&self) -> String {
        self.warning.as_ref().map(|text| format!(" Warning: {}.", text.trim_end_matches('.'))).unwrap_or_default()
    }
}
