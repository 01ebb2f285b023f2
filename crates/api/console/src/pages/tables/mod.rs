//! The pages of a bucket's Iceberg catalog. The parameters `namespace` and `name` hold dotted names, as the command
//! line takes them.

mod browse;
mod connect;
mod dry_run;
mod entry;
mod maintenance;
mod restore;
pub(super) mod routes;
mod sections;

use axum::response::{IntoResponse, Response};
use catalog_client::{DELEGATION, Description, Name, Route};
use maud::{Html, html};
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::bucket;
use crate::failure::{Failure, Result};
use crate::page_request::PageRequest;
use crate::view::text::{short, time_tag};
use crate::view::url;

/// The number of metadata files that a node parses for the console at once.
pub(crate) const PARSERS_MAX: usize = 2;
/// Maximum size of the response to a load request, in bytes. The catalog reads metadata files of up to 64 MiB.
const LOADED_SIZE_MAX: usize = 65 << 20;
/// The limits of a name in the catalog. They also bound the size of the breadcrumbs.
const LEVELS_MAX: usize = 9;
const NAME_SIZE_MAX: usize = 1024;

fn parse(text: &str) -> Result<Name> {
    let name = Name::parse(text).map_err(|reason| Failure::invalid(format!("The name is not valid: {reason}.")))?;
    if NAME_SIZE_MAX < text.len() || LEVELS_MAX < name.0.len() {
        return Err(Failure::invalid("The name is too long."));
    }
    Ok(name)
}

/// Checks the name of a warehouse. The catalog also accepts URLs and ARNs, which the other pages and the client
/// settings do not.
fn warehouse(bucket: &str) -> Result<&str> {
    if bucket.contains('/') { Err(Failure::invalid("The bucket name is not valid.")) } else { Ok(bucket) }
}

/// Sends a request to the catalog of the page's bucket.
async fn fetch<T: DeserializeOwned>(request: &PageRequest, route: Route<T>) -> Result<T> {
    let body = request.api().prepared(route.call(warehouse(request.required("bucket")?)?)).run().await?;
    serde_json::from_slice(&body).map_err(|_| Failure::unreadable())
}

/// Returns the request that loads an entry. `kind` is `table` or `view`.
fn route(kind: &str, name: &Name) -> Result<Route<Value>> {
    let (namespace, last) = name.split().ok_or_else(|| Failure::invalid("The name must be NAMESPACE.NAME."))?;
    Ok(Route::load(kind, &namespace, last))
}

async fn load(request: &PageRequest, bucket: &str, kind: &str, name: &Name) -> Result<Description> {
    // A fork or a snapshot requires a form of delegation. This one returns no secret key.
    let call = request.api().prepared(route(kind, name)?.call(warehouse(bucket)?));
    let body = call.header(DELEGATION, "remote-signing").send().await?.into_body();
    let body = axum::body::to_bytes(body, LOADED_SIZE_MAX).await.map_err(|_| Failure::unreadable())?;
    let permit = request.console.table_parsers.clone().acquire_owned().await;
    let parsed = request.console.env.blocking(move || {
        let _permit = permit;
        serde_json::from_slice(&body)
    });
    parsed.await.map_err(|_| Failure::unreadable())
}

/// Renders an error that concerns only a part of a page. The end of the session concerns the whole page.
fn complaint(failure: Failure) -> Result<Html> {
    if failure.is_logged_out() {
        return Err(failure);
    }
    Ok(html! { p.notice.bad { (short(&failure.message, 1000)) } })
}

/// Renders a page of the bucket. If `content` has failed, the page has the error's status and keeps its `frame`.
fn render(request: &PageRequest, content: Result<Html>, frame: impl FnOnce(Html) -> Html) -> Result<Response> {
    let status = content.as_ref().err().map(|failure| failure.status).unwrap_or_default();
    Ok((status, bucket::page(request).render(frame(content.or_else(complaint)?))).into_response())
}

/// Renders links to the warehouse and to each level of a namespace.
fn crumbs(request: &PageRequest, levels: &[String]) -> Html {
    let bucket = request.parameter("bucket");
    let link = |levels: &[String]| {
        let namespace = Name(levels.to_vec()).to_string();
        request.may_open("tables").then(|| url("tables", &[("bucket", bucket), ("namespace", &namespace)]))
    };
    html! {
        nav.crumbs aria-label="Namespaces" {
            a href=[link(&[])] { (short(bucket, 120)) }
            @for (index, level) in levels.iter().enumerate() { a href=[link(&levels[..=index])] { (short(level, 60)) } }
        }
    }
}

fn or_dash(text: &str) -> Html {
    short(if text.is_empty() { "–" } else { text }, 60)
}

fn time_or_dash(millis: Option<u64>) -> Html {
    millis.map_or_else(|| or_dash(""), time_tag)
}
