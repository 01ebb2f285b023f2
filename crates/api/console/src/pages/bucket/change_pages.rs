//! [`ChangePages`]: requests the pages of a diff, a restore or a merge, and sums them up.

use std::time::Duration;

use s3_client::Tally;
use s3_wire::snapshots::{Change, ChangePage, RemovedVersions};

use crate::api::Call;
use crate::failure::Result;
use crate::page_request::PageRequest;

/// The cursor and the totals of a paginated operation.
#[derive(Default)]
pub(super) struct ChangePages {
    /// The key after which the next page starts.
    pub(super) after: String,
    checked: String,
    pub(super) has_ended: bool,
    pub(super) tally: Tally,
    pub(super) is_atomic: bool,
    pub(super) is_lifecycle_disabled: bool,
    pub(super) undo: Option<String>,
    pub(super) warning: Option<String>,
    pub(super) removed_versions: Option<RemovedVersions>,
}

impl ChangePages {
    pub(super) fn starting_after(key: &str) -> Self {
        Self { after: key.to_owned(), ..Self::default() }
    }

    /// Requests pages with `call` until the last one, or until `time_max` has passed. `visit` receives each key.
    pub(super) async fn run<'a>(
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
            (self.after, self.checked) = (page.next.unwrap_or_default(), page.checked.unwrap_or_default());
            self.is_atomic |= page.atomic;
            self.is_lifecycle_disabled |= page.lifecycle_disabled;
            self.undo = page.undo.or(self.undo.take());
            self.warning = self.warning.take().or(page.warning);
            self.removed_versions = self.removed_versions.or(page.removed_versions);
            for change in page.changes {
                self.tally.add(&change);
                visit(change);
            }
            if self.has_ended || time_max <= clock.monotonic() - start {
                return Ok(());
            }
        }
    }

    /// Formats the numbers of added, replaced and deleted keys.
    pub(super) fn counts(&self) -> String {
        format!("{}{}", if self.has_ended { "" } else { "at least " }, self.tally.text())
    }

    /// Returns the server's warning as a sentence with a leading space, or an empty string.
    pub(super) fn warning_text(&self) -> String {
        self.warning.as_ref().map(|text| format!(" Warning: {}.", text.trim_end_matches('.'))).unwrap_or_default()
    }
}
