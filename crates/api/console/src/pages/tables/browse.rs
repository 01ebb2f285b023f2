//! The Tables tab: lists the namespaces, the tables and the views of one namespace, in that order.

use axum::response::Response;
use catalog_client::{Listing, Name, Route};
use maud::{Html, html};

use super::{connect, crumbs, fetch, parse, render};
use crate::failure::{Failure, Result, permitted};
use crate::page_request::PageRequest;
use crate::pages::bucket::{snapshot_of, time};
use crate::view::table::{Column, ROWS_SIZE_MAX, fitting, pager, table};
use crate::view::text::short;
use crate::view::{Icon, card, form, hint, url};

const KINDS: [&str; 3] = ["namespace", "table", "view"];
const PAGE_SIZE: usize = 100;
/// Maximum number of bucket snapshots that are offered.
const SNAPSHOTS_MAX: usize = 30;
const NO_CATALOG: &str = "No tables. Every bucket is an Apache Iceberg warehouse. A client such as PyIceberg, DuckDB \
                          or Spark creates its namespaces and tables.";

/// One page of the listing.
#[derive(Default)]
struct Rows {
    rows: Vec<Html>,
    /// The parameter `after` of the next page: a kind, a dot and the catalog's token.
    next: Option<String>,
    /// The kinds that the user may not list, in the plural.
    denied: Vec<String>,
}

pub(super) async fn show(request: &PageRequest) -> Result<Response> {
    let bucket = request.required("bucket")?;
    let namespace = request.query.get_non_empty("namespace").map(parse).transpose()?.unwrap_or_default();
    let listed = fitting_page(request, &namespace).await;
    let is_start = namespace.0.is_empty() && request.parameter("after").is_empty();
    let is_empty = is_start && listed.as_ref().is_ok_and(|it| it.rows.is_empty() && it.denied.is_empty());
    let settings = listed.is_ok().then(|| connect::settings(request));
    let earlier = earlier_states(request).await;
    let empty = if is_start { NO_CATALOG } else { "No namespaces, tables or views." };
    render(request, listed.map(|rows| listing(request, &rows, empty)), |listing| {
        html! {
            section.card {
                .split {
                    (crumbs(request, &namespace.0))
                    @if snapshot_of(request).is_none() && request.may_open("table-maintenance") {
                        a.button href=(url("table-maintenance", &[("bucket", bucket)])) { "Maintenance" }
                    }
                }
                (listing)
            }
            @if let Some(earlier) = earlier { (card("Earlier and dropped tables", earlier)) }
            @if let Some(settings) = settings {
                section.card { details open[is_empty] { summary { strong { "Connect a client" } } (settings) } }
            }
        }
    })
}

fn listing(request: &PageRequest, Rows { rows, next, denied }: &Rows, empty: &str) -> Html {
    html! {
        @if denied.is_empty() || !rows.is_empty() {
            (table(&[Column::Text("Name"), Column::Text("Type")], rows, empty))
        }
        (pager(request, next.as_deref()))
        @if !denied.is_empty() {
            (hint(&format!("You do not have permission to list {} here.", denied.join(" or "))))
            form.row {
                (form::hidden(&[("bucket", request.parameter("bucket"))]))
                (form::required("Namespace to open", "namespace", ""))
                button { "Open" }
            }
        }
    }
}

/// Tokens are opaque, so a page with too many long names is requested again with a lower limit.
async fn fitting_page(request: &PageRequest, namespace: &Name) -> Result<Rows> {
    let page = list(request, namespace, PAGE_SIZE).await?;
    let count = fitting(page.rows.iter().cloned(), ROWS_SIZE_MAX).len();
    if count < page.rows.len() { list(request, namespace, count).await } else { Ok(page) }
}

async fn list(request: &PageRequest, namespace: &Name, limit: usize) -> Result<Rows> {
    let kinds = if namespace.0.is_empty() { &KINDS[..1] } else { &KINDS[..] };
    let (first, mut token) = request.parameter("after").split_once('.').unwrap_or((KINDS[0], ""));
    let start = kinds.iter().position(|kind| *kind == first);
    let mut page = Rows::default();
    for kind in &kinds[start.ok_or_else(|| Failure::invalid("The position in the list is not valid."))?..] {
        // On a full page, one more name shows whether there is a next page.
        let room = limit.saturating_sub(page.rows.len());
        let route = Route::list(kind, namespace, std::mem::take(&mut token), room.max(1));
        let Some(listed) = permitted(fetch(request, route).await)? else {
            page.denied.push(format!("{kind}s"));
            continue;
        };
        let Listing { names, next } = Listing::of(&listed);
        page.rows.extend(names.iter().take(room).map(|name| row(request, kind, namespace, name)));
        if let Some(token) = (room < names.len()).then(String::new).or(next) {
            page.next = Some(format!("{kind}.{token}"));
            break;
        }
    }
    Ok(page)
}

fn row(request: &PageRequest, kind: &str, namespace: &Name, name: &str) -> Html {
    let (page, parameter, icon, label) = match kind {
        "namespace" => ("tables", "namespace", Icon::FOLDER, "Namespace"),
        "table" => ("table", "name", Icon::TABLE, "Table"),
        _ => ("view", "name", Icon::CODE, "View"),
    };
    let full_name = namespace.child(name).to_string();
    let address = url(page, &[("bucket", request.parameter("bucket")), (parameter, &full_name)]);
    html! {
        td {
            @if request.may_open(page) { a.entry href=(address) { (icon) (short(name, 200)) } }
            @else { span.entry { (icon) (short(name, 200)) } }
        }
        td.date { (label) }
    }
}

/// Renders a form that opens the same namespace in a bucket snapshot, if the user can list any.
async fn earlier_states(request: &PageRequest) -> Option<Html> {
    if snapshot_of(request).is_some() || !request.may_open("time") {
        return None;
    }
    let all = time::snapshots(request).await.ok().filter(|list| !list.snapshots.is_empty())?.snapshots;
    let labels = Vec::from_iter(all.iter().take(SNAPSHOTS_MAX).map(time::label));
    let options = Vec::from_iter(all.iter().zip(&labels).map(|(it, label)| (it.bucket.as_str(), label.as_str())));
    Some(html! {
        form.row {
            (form::select("Bucket snapshot", "bucket", "", &options))
            (form::hidden(&[("namespace", request.parameter("namespace"))]))
            button { "Browse" }
        }
        p.hint {
            "A bucket snapshot has all tables of its time."
            @if request.may_open("table-restore") { " Open a table in it to restore that table." }
            @if SNAPSHOTS_MAX < all.len() { " The Snapshots tab has the older snapshots." }
        }
    })
}
