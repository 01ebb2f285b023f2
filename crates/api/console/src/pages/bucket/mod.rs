//! The bucket pages, and their shared tabs and breadcrumbs.

pub(super) mod access;
pub(super) mod changes;
pub(super) mod document;
mod forks;
pub(super) mod list;
mod merge;
mod restore;
pub(super) mod routes;
mod rules;
pub(super) mod run;
pub(super) mod settings;
mod share;
pub(super) mod time;

use maud::{Html, html};
use replication_wire::protocol::SnapshotPin;

use crate::page_request::PageRequest;
use crate::view::text::short;
use crate::view::{Page, Tone, url};

const TABLE_PAGES: &[&str] = &["tables", "table", "view", "table-maintenance", "table-restore"];
/// The label of each tab of a bucket, and the pages that belong to it.
const TABS: [(&str, &[&str]); 8] = [
    ("Objects", &["objects", "object", "search", "unfinished", "share-folder"]),
    ("Tables", TABLE_PAGES),
    ("Snapshots", &["time", "changes", "run"]),
    ("Forks", &["forks", "merge"]),
    ("Replication", &["bucket-replication"]),
    ("Events", &["events"]),
    ("Access", &["access"]),
    ("Settings", &["settings", "document", "lifecycle", "cors"]),
];
/// The separator between a bucket name and a snapshot name.
pub(super) const AT: &str = "--at-";
/// Maximum number of breadcrumb links. `CRUMBS_SIZE_MAX` limits the total bytes of their prefixes.
const CRUMBS_MAX: usize = 5;
const CRUMBS_SIZE_MAX: usize = 1024;

/// Returns the bucket name and snapshot name if the page shows a snapshot.
pub(super) fn snapshot_of(request: &PageRequest) -> Option<(&str, &str)> {
    request.parameter("bucket").rsplit_once(AT)
}

/// Returns a page layout with the bucket's name and tabs.
pub(super) fn page(request: &PageRequest) -> Page<'_> {
    let snapshot = snapshot_of(request);
    let bucket = snapshot.map_or(request.parameter("bucket"), |(bucket, _)| bucket);
    let is_of_tables = TABLE_PAGES.contains(&request.page());
    let current = if snapshot.is_some() && !is_of_tables { "time" } else { request.page() };
    Page::new(request, bucket).tabs(html! {
        nav.tabs aria-label="Bucket" {
            @for (label, pages) in TABS.into_iter().filter(|(_, pages)| request.may_open(pages[0])) {
                @let current = pages.contains(&current).then_some("page");
                a href=(url(pages[0], &[("bucket", bucket)])) aria-current=[current] { (label) }
            }
        }
        @if let Some((_, name)) = snapshot {
            @let scope = ["prefix", "key"].map(|name| (name, request.parameter(name)));
            p.notice.fair {
                "You are viewing " strong { (short(&time::in_words(name), 80)) } ", which is read-only. "
                @if !is_of_tables && request.may_open("changes") {
                    a href=(url("changes", &[("bucket", bucket), ("snapshot", name), scope[0], scope[1]])) {
                        "Compare and restore"
                    }
                    @if request.may_open("tables") {
                        " · " a href=(url("tables", &[("bucket", request.parameter("bucket"))])) { "Show its tables" }
                    }
                }
            }
        }
    })
}

/// Renders breadcrumb links to the bucket and to the nearest parent folders of `path`.
pub(super) fn crumbs(bucket: &str, path: &str) -> Html {
    let ends: Vec<usize> = path.match_indices('/').map(|(at, _)| at).collect();
    let shown = (CRUMBS_SIZE_MAX / path.len().max(1)).clamp(1, CRUMBS_MAX);
    let pinned = bucket.rsplit_once(AT).filter(|(_, name)| SnapshotPin::is_name(name));
    let root = pinned.map_or_else(|| bucket.to_owned(), |(live, _)| format!("{live} (pinned snapshot)"));
    let skipped = ends.len().saturating_sub(shown);
    html! {
        nav.crumbs aria-label="Folders" {
            a href=(url("objects", &[("bucket", bucket)])) { (short(&root, 120)) }
            @if 0 < skipped { span { "…" } }
            @for &end in &ends[skipped..] {
                @let name = path[..end].rsplit('/').next().filter(|name| !name.trim().is_empty());
                a href=(url("objects", &[("bucket", bucket), ("prefix", &path[..=end])])) {
                    (short(name.unwrap_or("(no name)"), 60))
                }
            }
        }
    }
}

/// Labels a bucket by its policy status, and by whether it honours public ACLs. No listing shows object ACLs.
fn openness(is_public: Option<bool>, public_acls: Option<bool>) -> Html {
    match (is_public, public_acls) {
        (Some(true), _) => Tone::Fair.badge("Public"),
        (Some(false), Some(false)) => Tone::Plain.badge("Private"),
        (Some(false), _) => Tone::Plain.badge("May be public"),
        (None, _) => html! {},
    }
}
