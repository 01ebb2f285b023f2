//! The pages that list and edit rate limits.

use admin_wire::limits::{LimitScope, RateLimit, RateLimitChange, RateLimits};
use admin_wire::request;
use axum::response::Response;
use env::size_text;
use maud::{Html, html};
use s3_client::count;

use super::active_keys;
use crate::failure::{Failure, Result};
use crate::page_request::PageRequest;
use crate::view::amount::Unit;
use crate::view::table::{Column, ROWS_SIZE_MAX, paged, table};
use crate::view::text::short;
use crate::view::{Page, Tone, card, form, hint, url};

const COLUMNS: [Column; 3] = [Column::Text("Applies to"), Column::Number("Reads/s"), Column::Number("Writes/s")];
const SCOPES: [(&str, &str); 3] = [("key", "Access key"), ("account", "Account"), ("bucket", "Bucket")];

pub(crate) async fn list(request: &PageRequest) -> Result<Response> {
    let RateLimits { limits } = request.api().admin(request::list_limits()).await?;
    let active = request.api().admin(request::active_keys()).await?;
    // The tables of the active keys take the rest of the page's size.
    let (rows, pager) = paged(request, &limits, ROWS_SIZE_MAX / 2, |limit| row(request, limit));
    let fields = html! {
        (form::select("Applies to", "scope", "", &SCOPES))
        (form::required("Access key ID or name", "name", ""))
        (rate_fields(None))
        (hint("Fill in at least one rate. The rates apply to the whole cluster."))
    };
    let page = Page::new(request, "Rate limits").tools(form::dialog(request, "add", ["New limit", "Save"], fields));
    Ok(page.render(html! {
        (card("Limits", html! { (table(&COLUMNS, &rows, "No key, account or bucket has a rate limit.")) (pager) }))
        .stack id="active" data-live { (active_keys::cards(request, &active)) }
    }))
}

fn row(request: &PageRequest, limit: &RateLimit) -> Html {
    let scope = limit.scope.as_str();
    let rates = |requests: Option<u64>, bytes: Option<u64>| {
        html! {
            td.number {
                @if let Some(requests) = requests { div { (count(requests, "request")) } }
                @if let Some(bytes) = bytes { div { (size_text(bytes)) } }
                @if requests.or(bytes).is_none() { small { "no limit" } }
            }
        }
    };
    html! {
        td {
            (link(request, &limit.scope, &limit.name))
            @if !limit.exists { " " (Tone::Fair.badge("deleted")) }
            small {
                (label(scope).unwrap_or(scope))
                @if let Some(account) = &limit.account { " of " (owner(account, limit.user.as_deref())) }
            }
        }
        (rates(limit.read_requests, limit.read_bytes))
        (rates(limit.write_requests, limit.write_bytes))
    }
}

/// Renders the name of a subject, as a link to its form if the user may change limits.
pub(super) fn link(request: &PageRequest, scope: &LimitScope, name: &str) -> Html {
    let (target, name) = (url("limit", &[("scope", scope.as_str()), ("name", name)]), short(name, 64));
    html! { @if request.may_open("limit") { a href=(target) { (name) } } @else { (name) } }
}

/// Renders the owner of an access key.
pub(super) fn owner(account: &str, user: Option<&str>) -> Html {
    html! { (short(user.unwrap_or("root user"), 64)) ", account " (short(account, 64)) }
}

fn label(scope: &str) -> Option<&'static str> {
    SCOPES.iter().find(|(own, _)| *own == scope).map(|(_, label)| *label)
}

pub(crate) async fn show(request: &PageRequest) -> Result<Response> {
    let (scope, name) = (request.required("scope")?, request.required("name")?);
    let kind = label(scope).ok_or_else(|| Failure::invalid("The scope must be key, account or bucket."))?;
    let RateLimits { limits } = request.api().admin(request::list_limits()).await?;
    let limit = limits.iter().find(|limit| limit.scope.as_str() == scope && limit.name == name);
    let is_deleted = limit.is_some_and(|limit| !limit.exists);
    let fields = html! {
        h2 { (kind) " " (short(name, 200)) }
        @if is_deleted {
            p.notice.fair { "This " (scope) " was deleted. Its limits end when its name passes to another owner." }
        }
        (rate_fields(limit))
        (hint("An empty field means no limit. Excess requests are rejected, and transfers are slowed down."))
        .tools {
            @if request.may_submit("save") && !is_deleted { (form::primary("save", "Save")) }
            a.button href=(url("limits", &[])) { "Cancel" }
        }
    };
    let remove = html! { @if limit.is_some() { (form::action(request, "delete", "Remove", &[])) } };
    let page = Page::new(request, "Edit rate limits").tools(remove);
    Ok(page.render(html! { section.card { (form::post(request, fields)) } }))
}

fn rate_fields(limit: Option<&RateLimit>) -> Html {
    let [reads, writes, read_bytes, write_bytes] =
        limit.map_or([None; 4], |it| [it.read_requests, it.write_requests, it.read_bytes, it.write_bytes]);
    let text = |rate: Option<u64>| rate.map(|rate| rate.to_string()).unwrap_or_default();
    html! {
        .row {
            (form::number("Read requests/s", "read-requests", &text(reads)))
            (Unit::MIB.field("Read MiB/s", "read-bytes", read_bytes))
        }
        .row {
            (form::number("Write requests/s", "write-requests", &text(writes)))
            (Unit::MIB.field("Write MiB/s", "write-bytes", write_bytes))
        }
    }
}

pub(crate) async fn save(request: &PageRequest) -> Result<Response> {
    let bytes = |name| Some(request.field(name)).filter(|text| !text.is_empty()).map(|text| Unit::MIB.read(text));
    let rates = [
        request.number("read-requests")?,
        request.number("write-requests")?,
        bytes("read-bytes").transpose()?,
        bytes("write-bytes").transpose()?,
    ];
    // The dialog for a new limit does not show existing rates, so its empty fields must not remove them.
    let [read_requests, write_requests, read_bytes, write_bytes] = match request.field("do") {
        "add" if rates == [None; 4] => return Err(Failure::invalid("Fill in at least one rate.")),
        "add" => rates.map(|rate| rate.map(Some)),
        _ => rates.map(Some),
    };
    let change = RateLimitChange { read_requests, write_requests, read_bytes, write_bytes };
    request.api().admin(request::set_limit(request.required("scope")?, subject(request)?, &change)).await?;
    request.done_at(&url("limits", &[]), "The limits were saved.")
}

pub(crate) async fn delete(request: &PageRequest) -> Result<Response> {
    let (scope, name) = (request.required("scope")?, request.required("name")?);
    request.confirm(format!("Remove all rate limits of the {scope} {name}?"))?;
    request.api().admin(request::delete_limit(scope, subject(request)?)).await?;
    request.done_at(&url("limits", &[]), "The limits were removed.")
}

fn subject(request: &PageRequest) -> Result<&str> {
    let name = request.required("name")?;
    if name.contains('/') {
        return Err(Failure::invalid("Enter an access key ID, an account name or a bucket name, without a slash."));
    }
    Ok(name)
}
