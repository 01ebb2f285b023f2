//! Tables and pagination.

use maud::{Html, html};
use s3_wire::uri::encode;

use super::url;
use crate::page_request::PageRequest;

/// Maximum size of the table rows of a console page, in bytes. This keeps a page under 100 KiB, including the longest
/// keys, the layout and the assets.
pub(crate) const ROWS_SIZE_MAX: usize = 40 << 10;
/// Maximum encoded size of the positions of earlier pages in a URL, in bytes. The latest one is always kept.
const TRAIL_SIZE_MAX: usize = 2000;

/// A table column with its heading.
#[derive(Clone, Copy)]
pub(crate) enum Column {
    Text(&'static str),
    /// A table column that is aligned to the right. Its cells have the class `number`.
    Number(&'static str),
    /// A table column that is hidden on small screens. Its cells have the class `extra`.
    Extra(&'static str),
    /// A table column of buttons or checkboxes. The heading is visible only to screen readers.
    Controls(&'static str),
}

/// Returns the size of `html` in bytes.
pub(crate) fn html_size(html: &Html) -> usize {
    html.clone().into_string().len()
}

/// Returns the leading `rows` that fit into `size_max` bytes. The first row is always included.
pub(crate) fn fitting(rows: impl IntoIterator<Item = Html>, size_max: usize) -> Vec<Html> {
    let mut size = 0;
    let fits = |row: &Html| {
        let row_size = html_size(row);
        size += row_size;
        size <= size_max.max(row_size)
    };
    rows.into_iter().take_while(fits).collect()
}

/// Renders a table, or the sentence `empty` if there are no rows. Each of `rows` holds the cells of one row.
pub(crate) fn table(columns: &[Column], rows: &[Html], empty: &str) -> Html {
    html! {
        @if rows.is_empty() { p.empty { (empty) } }
        @else { table { (head(columns)) tbody { @for row in rows { tr { (row) } } } } }
    }
}

pub(crate) fn head(columns: &[Column]) -> Html {
    html! {
        thead { tr {
            @for column in columns {
                @match column {
                    Column::Text(title) => th { (title) },
                    Column::Number(title) => th.number { (title) },
                    Column::Extra(title) => th.extra { (title) },
                    Column::Controls(title) => th.controls { span.unseen { (title) } },
                }
            }
        } }
    }
}

/// Returns the URL of this page with a new `after` parameter.
pub(crate) fn after(request: &PageRequest, after: &str) -> String {
    position_url(request, &[], after)
}

/// The APIs list only forwards, so the parameters `back` hold the `trail` of earlier positions. Each starts with a
/// dot, because the position of the first page is empty.
fn position_url(request: &PageRequest, trail: &[&str], after: &str) -> String {
    let mut size = 0;
    let start = trail.iter().rposition(|position| {
        size += "&back=".len() + encode(position).to_string().len();
        TRAIL_SIZE_MAX < size
    });
    let trail = &trail[start.map_or(0, |start| (start + 1).min(trail.len() - 1))..];
    let pairs = request.query.pairs().iter().map(|(name, value)| (name.as_str(), value.as_str()));
    let kept = pairs.filter(|(name, _)| !matches!(*name, "after" | "back"));
    let position = trail.iter().map(|position| ("back", *position)).chain([("after", after)]);
    url(request.page(), &kept.chain(position).collect::<Vec<_>>())
}

/// Renders links to the first and the previous page and, if `last` is given, to the page after it.
pub(crate) fn pager(request: &PageRequest, last: Option<&str>) -> Html {
    labelled_pager(request, last, "Next page")
}

/// Renders a [`pager`] whose link to the next page has the text `label`.
pub(crate) fn labelled_pager(request: &PageRequest, last: Option<&str>, label: &str) -> Html {
    let earlier = request.query.pairs().iter().filter(|(name, _)| name == "back");
    let own = format!(".{}", request.parameter("after"));
    let trail: Vec<&str> = earlier.map(|(_, position)| position.as_str()).chain([own.as_str()]).collect();
    html! {
        .tools.pager {
            @if !request.parameter("after").is_empty() { a.button href=(after(request, "")) { "First page" } }
            @if let [rest @ .., previous, _] = &trail[..] {
                @let previous = position_url(request, rest, previous.strip_prefix('.').unwrap_or_default());
                a.button href=(previous) rel="prev" { "Previous page" }
            }
            @if let Some(last) = last.filter(|last| !last.is_empty()) {
                a.button href=(position_url(request, &trail, last)) rel="next" { (label) }
            }
        }
    }
}

/// Paginates a list that an API returns in full. Returns the rows and the pager. `after` is a row offset.
pub(crate) fn paged<T>(
    request: &PageRequest,
    all: &[T],
    size_max: usize,
    row: impl Fn(&T) -> Html,
) -> (Vec<Html>, Html) {
    let start = request.parameter("after").parse().unwrap_or(0).min(all.len());
    let rows = fitting(all[start..].iter().map(row), size_max);
    let next = Some(start + rows.len()).filter(|end| *end < all.len()).map(|end| end.to_string());
    (rows, pager(request, next.as_deref()))
}
