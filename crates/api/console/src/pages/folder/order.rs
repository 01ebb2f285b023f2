//! [`Order`]: the sort order of a listing, and the column headings that change it.

use maud::{Html, html};

use crate::api::listing::{Entry, Kind};
use crate::page_request::PageRequest;
use crate::view::url;

/// The value of the parameter `sort`, the heading and the class of each column. A minus sign reverses the order.
const COLUMNS: [(&str, &str, &str); 3] =
    [("name", "Name", ""), ("size", "Size", "number"), ("date", "Modified", "date")];

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Order {
    column: &'static str,
    is_descending: bool,
}

impl Order {
    /// The order of S3's listings, which needs no sorting.
    pub(super) const LISTED: Self = Self { column: "name", is_descending: false };

    pub(super) fn of(request: &PageRequest) -> Self {
        let sort = request.parameter("sort");
        let column = COLUMNS.into_iter().find(|(column, ..)| *column == sort.trim_start_matches('-'));
        column.map_or(Self::LISTED, |(column, ..)| Self { column, is_descending: sort.starts_with('-') })
    }

    /// Sorts `entries`. Folders have neither a size nor a date, and come first in those orders.
    pub(super) fn sort(self, entries: &mut [Entry]) {
        entries.sort_by(|one, other| {
            let (low, high) = if self.is_descending { (other, one) } else { (one, other) };
            let folders_first = (one.kind != Kind::Folder).cmp(&(other.kind != Kind::Folder));
            match self.column {
                "size" => folders_first.then(low.size.cmp(&high.size)),
                "date" => folders_first.then(low.modified.cmp(&high.modified)),
                _ => low.key.cmp(&high.key),
            }
        });
    }

    /// Renders the headings. The first click shows the largest or the newest objects first.
    pub(super) fn headings(self, request: &PageRequest) -> Html {
        let kept = ["bucket", "prefix", "search", "deleted"].map(|name| (name, request.parameter(name)));
        let direction = if self.is_descending { "descending" } else { "ascending" };
        html! {
            @for (column, title, class) in COLUMNS {
                @let descends = if column == self.column { !self.is_descending } else { column != "name" };
                @let sort = format!("{}{column}", if descends { "-" } else { "" });
                th class=(class) aria-sort=[(column == self.column).then_some(direction)] {
                    a href=(url("objects", &[&kept[..], &[("sort", &sort)]].concat())) { (title) }
                }
            }
        }
    }
}
