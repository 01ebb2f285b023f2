//! Tables and pagination.

use maud::{Markup, html};

use super::url;
use crate::page_request::PageRequest;

/// Maximum size of the table rows of a console page, in bytes. This keeps a page under 100 KiB, including the longest
/// keys, the layout and the assets.
pub(crate) const ROWS_SIZE_MAX: usize = 44 << 10;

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

/// Returns the leading `rows` that fit into `size_max` bytes. The first row is always included.
pub(crate) fn fitting(rows: impl IntoIterator<Item = Markup>, size_max: usize) -> Vec<Markup> {
    let mut size = 0;
    let fits = |row: &Markup| {
        size += row.0.len();
        size <= size_max.max(row.0.len())
    };
    rows.into_iter().take_while(fits).collect()
}

/// Renders a table, or the sentence `empty` if there are no rows. Each of `rows` holds the cells of one row.
pub(crate) fn table(columns: &[Column], rows: &[Markup], empty: &str) -> Markup {
    html! {
        @if rows.is_empty() { p.empty { (empty) } }
        @else { table { (head(columns)) tbody { @for row in rows { tr { (row) } } } } }
    }
}

pub(crate) fn head(columns: &[Column]) -> Markup {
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
    let kept = request.query.pairs().iter().filter(|(name, _)| name != "after");
    let parameters: Vec<_> =
        kept.map(|(name, value)| (name.as_str(), value.as_str())).chain([("after", after)]).collect();
    url(request.page(), &parameters)
}

/// Renders links to the first page and, if `last` is given, to the page after it.
pub(crate) fn pager(request: &PageRequest, last: Option<&str>) -> Markup {
    html! {
        .tools.pager {
            @if !request.parameter("after").is_empty() { a.button href=(after(request, "")) { "First page" } }
            @if let Some(last) = last.filter(|last| !last.is_empty()) {
                a.button href=(after(request, last)) rel="next" { "Next page" }
            }
        }
    }
}

/// Paginates a list that an API returns in full. Returns the rows and the pager. `after` is a row offset.
pub(crate) fn paged<T>(
    request: &PageRequest,
    all: &[T],
    size_max: usize,
    row: impl Fn(&T) -> Markup,
) -> (Vec<Markup>, Markup) {
    let start = request.parameter("after").parse().unwrap_or(0).min(all.len());
    let rows = fitting(all[start..].iter().map(row), size_max);
    let next = Some(start + rows.len()).filter(|end| *end < all.len()).map(|end| end.to_string());
    (rows, pager(request, next.as_deref()))
}
