//! The lists on the page of a table or a view. The page has the start of each. The parameter `list` selects one, which
//! is then paginated.

use catalog_client::{Description, Field, Snapshot};
use maud::{Html, html};
use s3_client::number;

use super::{or_dash, time_or_dash};
use crate::page_request::PageRequest;
use crate::view::table::Column::{self, Extra, Number, Text};
use crate::view::table::{ROWS_SIZE_MAX, fitting, paged, table};
use crate::view::text::short;
use crate::view::{Tone, hint, url};

/// The number of levels of a nested type that are indented. Deeper fields show their level as a number.
const INDENTS_MAX: usize = 6;

struct Section {
    name: &'static str,
    title: &'static str,
    columns: &'static [Column],
    /// The number of rows on the page with all lists.
    rows_max: usize,
}

const SCHEMA: Section = Section {
    name: "schema",
    title: "Schema",
    columns: &[Text("Column"), Text("Type"), Number("Required")],
    rows_max: 50,
};
const HISTORY: Section = Section {
    name: "history",
    title: "Iceberg snapshots",
    columns: &[Text("Created"), Extra("Snapshot"), Text("Operation"), Number("Rows"), Number("Size")],
    rows_max: 10,
};
const REFERENCES: Section = Section {
    name: "references",
    title: "Branches and tags",
    columns: &[Text("Name"), Text("Type"), Number("Snapshot")],
    rows_max: 10,
};
const PROPERTIES: Section =
    Section { name: "properties", title: "Properties", columns: &[Text("Name"), Text("Value")], rows_max: 20 };

/// Returns whether the page shows only one list.
pub(super) fn is_single(request: &PageRequest) -> bool {
    [SCHEMA, HISTORY, REFERENCES, PROPERTIES].iter().any(|section| section.name == request.parameter("list"))
}

pub(super) fn all(request: &PageRequest, entry: &Description) -> Html {
    let mut fields = Vec::new();
    flatten(&entry.columns, 0, &mut fields);
    let (current, kept) = (entry.current.as_ref().map(Snapshot::id), entry.history.len() as u64);
    html! {
        (SCHEMA.render(request, &fields, |&(depth, field)| field_row(depth, field)))
        (HISTORY.render(request, &entry.history, |snapshot| snapshot_row(snapshot, current.as_deref())))
        @if request.parameter("list") == HISTORY.name && Some(kept) < entry.snapshot_count {
            (hint(&format!("Only the {} latest snapshots are listed.", number(kept))))
        }
        (REFERENCES.render(request, &entry.references, |[name, kind, id]| html! {
            td { (short(name, 200)) } td.word { (or_dash(kind)) } td.number { (or_dash(id)) }
        }))
        (PROPERTIES.render(request, &entry.properties, |[name, value]| html! {
            td.half { (short(name, 200)) } td { (short(value, 500)) }
        }))
    }
}

impl Section {
    fn render<T>(&self, request: &PageRequest, all: &[T], row: impl Fn(&T) -> Html) -> Html {
        let [bucket, name] = ["bucket", "name"].map(|name| (name, request.parameter(name)));
        let address = |list| url(request.page(), &[bucket, name, ("list", list)]);
        let (link, (rows, pager)) = if request.parameter("list") == self.name {
            (
                html! { a href=(address("")) { "Back to the " (request.page()) } },
                paged(request, all, ROWS_SIZE_MAX, row),
            )
        } else if is_single(request) || all.is_empty() {
            return html! {};
        } else {
            let rows = fitting(all.iter().take(self.rows_max).map(row), ROWS_SIZE_MAX / 5);
            (html! { @if rows.len() < all.len() { a href=(address(self.name)) { "Show more" } } }, (rows, html! {}))
        };
        html! { section.card { .split { h2 { (self.title) } (link) } (table(self.columns, &rows, "None.")) (pager) } }
    }
}

/// Lists `fields` and their parts in depth-first order, each with its depth.
fn flatten<'a>(fields: &'a [Field], depth: usize, all: &mut Vec<(usize, &'a Field)>) {
    for field in fields {
        all.push((depth, field));
        flatten(&field.children, depth + 1, all);
    }
}

fn field_row(depth: usize, field: &Field) -> Html {
    let name = html! {
        (short(&field.name, 200))
        @if 0 < depth { small.unseen[depth <= INDENTS_MAX] { " level " (depth + 1) } }
        @if !field.comment.is_empty() { small { (short(&field.comment, 300)) } }
    };
    html! {
        td.half { ((0..depth.min(INDENTS_MAX)).fold(name, |inner, _| html! { .nested { (inner) } })) }
        td { code { (or_dash(&field.kind)) } }
        td.number { @if field.is_required { "Yes" } @else { "No" } }
    }
}

fn snapshot_row(snapshot: &Snapshot, current: Option<&str>) -> Html {
    let (id, totals) = (snapshot.id(), snapshot.totals());
    html! {
        td {
            (time_or_dash(snapshot.created()))
            @if current == Some(id.as_str()) { " " (Tone::Good.badge("Current")) }
        }
        td.extra { (or_dash(&id)) }
        td { (or_dash(&totals.operation)) }
        td.number { (or_dash(&totals.records)) }
        td.number { (or_dash(&totals.size)) }
    }
}
