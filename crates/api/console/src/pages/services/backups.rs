//! The last backup of each bucket.

use admin_wire::request;
use admin_wire::services::{Backups, LastBackup};
use axum::response::Response;
use maud::{Html, html};
use replication_wire::protocol::BACKUP_PIN_MILLIS;
use s3_client::{count, number, shell_word};

use crate::failure::Result;
use crate::page_request::PageRequest;
use crate::view::table::{Column, ROWS_SIZE_MAX, paged, table};
use crate::view::text::{span, time_tag};
use crate::view::{Page, Tone, form, hint, snippet};

const COLUMNS: [Column; 3] = [Column::Text("Bucket"), Column::Text("State"), Column::Text("Last backup")];

pub(super) async fn show(request: &PageRequest) -> Result<Response> {
    let Backups { age_seconds_max, mut buckets } = request.api().admin(request::list_backups()).await?;
    let is_recent = |last: &LastBackup| last.age_seconds.is_some() && !last.overdue;
    let (recent, total) = (buckets.iter().filter(|last| is_recent(last)).count() as u64, buckets.len() as u64);
    buckets.retain(|last| last.bucket.contains(request.parameter("search")));
    buckets.sort_by_key(|last| (!last.overdue, is_recent(last)));
    let period = age_seconds_max.min(BACKUP_PIN_MILLIS / 1000);
    let now = request.console.env.clock.now().0;
    let (rows, pager) = paged(request, &buckets, ROWS_SIZE_MAX / 2, |last| row(now, last));
    let commands = format!(
        "stonecrop backup init /mnt/vault --key-file vault.key  # keep a copy of the key elsewhere\n\
         stonecrop backup run /mnt/vault --key-file vault.key --all --endpoint {}",
        shell_word(&request.s3_url())
    );
    Ok(Page::new(request, "Backups").tools(form::search(request, "Bucket name", &[])).render(html! {
        section.card {
            p { "Backed up in the last " (span(period)) ": " (number(recent)) " of " (count(total, "bucket")) "." }
            (table(&COLUMNS, &rows, if total == 0 { "There are no buckets." } else { "No bucket matches." }))
            (pager)
            (hint("The cluster knows of a backup from the snapshot that it pins. It does not check the repository; \
                   “stonecrop backup verify” does."))
        }
        (snippet("Back up all buckets", &commands))
    }))
}

fn row(now: u64, last: &LastBackup) -> Html {
    html! {
        td { (last.bucket) }
        @if let Some(age) = last.age_seconds {
            td { @if last.overdue { (Tone::Bad.badge("Overdue")) } @else { (Tone::Good.badge("Recent")) } }
            td { (span(age)) " ago" small.extra { (time_tag(now.saturating_sub(age.saturating_mul(1000)))) } }
        } @else {
            td { (Tone::Plain.badge("None known")) } td { "–" }
        }
    }
}
