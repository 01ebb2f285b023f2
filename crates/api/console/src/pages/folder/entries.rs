//! The table of a listing or a search result, with the buttons for its selection.

use maud::{Html, html};
use s3_client::size;
use s3_wire::uri::encode;

use crate::api::listing::{Entry, Kind};
use crate::page_request::PageRequest;
use crate::pages::bucket;
use crate::view::table::{ROWS_SIZE_MAX, fitting};
use crate::view::text::{date, short};
use crate::view::{Icon, Tone, form, url};

pub(super) const ROWS_MAX: usize = 100;
/// About this many links of a page repeat its prefix.
const LINKS_COUNT: usize = 14;

/// Returns the rows of the leading `entries` that fit on a page.
pub(super) fn rows(request: &PageRequest, entries: &[Entry]) -> Vec<Html> {
    let size = |name| encode(request.parameter(name)).to_string().len();
    let size_max = ROWS_SIZE_MAX.saturating_sub(LINKS_COUNT * (size("prefix") + size("search")) + 3 * size("after"));
    fitting(entries.iter().take(ROWS_MAX).enumerate().map(|(index, entry)| row(request, index, entry)), size_max)
}

/// Renders `rows` as a form, or the sentence `empty` if there are none.
pub(super) fn table(request: &PageRequest, headings: &Html, rows: &[Html], empty: &str) -> Html {
    if rows.is_empty() {
        return html! { p.empty { (empty) } };
    }
    let is_offered = |action| match action {
        "copy" => true,
        "undelete" if request.parameter("deleted").is_empty() => false,
        _ => bucket::snapshot_of(request).is_none(),
    };
    let actions =
        [("copy", "Copy"), ("move", "Move"), ("rename", "Rename"), ("undelete", "Undelete"), ("delete", "Delete")];
    form::post(
        request,
        html! {
            table {
                thead { tr { th.controls { span.unseen { "Selection" } } (headings) } }
                tbody { @for row in rows { tr { (row) } } }
            }
            .tools.selection {
                label.check { input type="checkbox" data-all; "Select all" }
                @if request.may_submit("zip") { button name="do" value="zip" data-download { "Download" } }
                @for (action, label) in actions {
                    @if is_offered(action) && request.may_submit(action) { (form::button(action, label)) }
                }
            }
        },
    )
}

fn row(request: &PageRequest, index: usize, Entry { kind, key, size: bytes, modified, .. }: &Entry) -> Html {
    let [bucket, deleted, sort] = ["bucket", "deleted", "sort"].map(|name| (name, request.parameter(name)));
    let name = key.strip_prefix(super::prefix(request)).filter(|name| !name.trim().is_empty());
    let (icon, field, link) = match kind {
        Kind::Folder => (Icon::FOLDER, "folder", url("objects", &[bucket, ("prefix", key), deleted, sort])),
        _ => (Icon::of_file(key), "object", url("object", &[bucket, ("key", key)])),
    };
    html! {
        // The object key in the form is percent-encoded, because browsers normalize line breaks in form values.
        td { input type="checkbox" name=(field) value=(encode(key)) aria-labelledby={ "k" (index) }; }
        td { a.entry id={ "k" (index) } href=(link) { (icon) (short(name.unwrap_or("(no name)"), 200)) } }
        td.number {
            @if *kind == Kind::Object { (size(*bytes)) }
            @if *kind == Kind::DeleteMarker { (Tone::Bad.badge("Deleted")) }
        }
        td.date { @if *kind != Kind::Folder { (date(modified)) } }
    }
}
