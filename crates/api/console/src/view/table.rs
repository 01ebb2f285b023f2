//! Tables and pagination.

use maud::{Markup, html};

use super::url;
use crate::visit::Visit;

/// Most bytes in the rows of a page. With the longest keys, the frame and the assets it stays under 100 KiB.
pub(crate) const ROWS_SIZE_MAX: usize = 44 << 10;

/// A column with its heading.
#[derive(Clone, Copy)]
pub(crate) enum Column {
    Text(&'static str),
    /// Aligned to the right; its cells have the class `number`.
    Number(&'static str),
    /// Left out on a phone; its cells have the class `extra`.
    Extra(&'static str),
    /// Buttons or checkboxes, whose heading is for screen readers.
    Controls(&'static str),
}

/// As many of `rows` as fit into `size_max` bytes, and at least one.
pub(crate) fn fitting(rows: impl IntoIterator<Item = Markup>, size_max: usize) -> Vec<Markup> {
    let mut size = 0;
    let fits = |row: &Markup| {
        size += row.0.len();
        size <= size_max.max(row.0.len())
    };
    rows.into_iter().take_while(fits).collect()
}

/// A table of `rows`, each of which is cells; the sentence `empty` if there are none.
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

/// The address of this page with another parameter `after`.
pub(crate) fn after(visit: &Visit, after: &str) -> String {
    let kept = visit.query.pairs().iter().filter(|(name, _)| name != "after");
    let parameters: Vec<_> =
        kept.map(|(name, value)| (name.as_str(), value.as_str())).chain([("after", after)]).collect();
    url(visit.page(), &parameters)
}

/// Links to the first page, and to the one after `last` if there is one.
pub(crate) fn pager(visit: &Visit, last: Option<&str>) -> Markup {
    html! {
        .tools.pager {
            @if !visit.parameter("after").is_empty() { a.button href=(after(visit, "")) { "First page" } }
            @if let Some(last) = last.filter(|last| !last.is_empty()) {
                a.button href=(after(visit, last)) rel="next" { "Next page" }
            }
        }
    }
}

/// One page of a list that an API gives whole, and its pager. `after` counts rows.
pub(crate) fn paged<T>(visit: &Visit, all: &[T], size_max: usize, row: impl Fn(&T) -> Markup) -> (Vec<Markup>, Markup) {
    let start = visit.parameter("after").parse().unwrap_or(0).min(all.len());
    let rows = fitting(all[start..].iter().map(row), size_max);
    let next = Some(start + rows.len()).filter(|end| *end < all.len()).map(|end| end.to_string());
    (rows, pager(visit, next.as_deref()))
}
