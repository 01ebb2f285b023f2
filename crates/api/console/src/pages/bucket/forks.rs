//! The list of a bucket's relatives, and the creation and deletion of forks.

use axum::response::Response;
use http::Method;
use maud::{Html, html};
use s3_wire::extension::RELATED_TO;
use s3_wire::extension::snapshots::{Fork, RemoveBucket};
use s3_wire::snapshots::SnapshotList;
use s3_wire::xml::Element;

use super::time;
use crate::api::Xml;
use crate::failure::{Failure, Result, permitted};
use crate::page_request::PageRequest;
use crate::view::table::pager;
use crate::view::text::date;
use crate::view::{Icon, Tone, form, hint, url};

const PAGE_SIZE: &str = "25";
/// Maximum number of snapshots that are offered as the source of a fork.
const SOURCES_MAX: usize = 50;

pub(crate) async fn show(request: &PageRequest) -> Result<Response> {
    let bucket = request.required("bucket")?;
    let own = time::snapshots(request).await?;
    let after = ("continuation-token", request.parameter("after"));
    let page = [(RELATED_TO, bucket), ("max-buckets", PAGE_SIZE), after];
    let listed = permitted(request.api().bucket(Method::GET, "").with(&page).xml("ListAllMyBucketsResult").await)?;
    let mut items = Vec::new();
    for relative in listed.as_ref().map(|listed| listed.all("Buckets/Bucket")).unwrap_or_default() {
        if relative.at("Name") != bucket {
            items.push(item(request, relative, forked_at(&own)).await);
        }
    }
    Ok(super::page(request).tools(creator(request, &own)).render(html! {
        (hint("A fork is a writable copy of a bucket. Only its changes use space, and they can be merged back."))
        @if let Some(taken) = forked_at(&own) {
            section.card.split {
                p { "This bucket is a fork, created " (date(taken)) "." }
                .tools {
                    a.button href=(url("changes", &[("bucket", bucket), ("snapshot", time::FORKED)])) { "Show changes" }
                    (form::action(request, "delete", "Delete this fork", &[]))
                }
            }
        }
        @if let Some(listed) = &listed {
            @if items.is_empty() { p.empty { "No forks or other related buckets." } }
            @for item in items { (item) }
            (pager(request, Some(listed.at("ContinuationToken"))))
        } @else {
            section.card {
                (hint("You do not have permission to list buckets. Enter the name of a fork."))
                form.row action="/console/merge" {
                    (form::hidden(&[("bucket", bucket)]))
                    (form::required("Fork to merge", "from", ""))
                    button { "Preview merge" }
                }
            }
        }
    }))
}

/// Returns the time at which a bucket was forked, if it still has the snapshot from that time.
fn forked_at(list: &SnapshotList) -> Option<&str> {
    let base = list.snapshots.iter().find(|it| it.name == time::FORKED && it.kind == time::FORK_BASE);
    base.map(|snapshot| snapshot.taken.as_str())
}

async fn item(request: &PageRequest, relative: &Element, own_fork_time: Option<&str>) -> Html {
    let (bucket, name, created) = (request.parameter("bucket"), relative.at("Name"), relative.at("CreationDate"));
    let base = format!("{name}{}{}", super::AT, time::FORKED);
    let is_fork = request.api().bucket(Method::HEAD, &base).run().await.is_ok();
    // The usual direction of a merge is from the newer bucket into the older one.
    let (source, target) = if own_fork_time.is_some_and(|own| created < own) { (bucket, name) } else { (name, bucket) };
    html! {
        section.card.split {
            div {
                .tools {
                    h2 { a.entry href=(url("objects", &[("bucket", name)])) { (Icon::BUCKET) (name) } }
                    (Tone::Plain.badge(if is_fork { "Fork" } else { "Related" }))
                }
                p.hint { "Created " (date(created)) }
            }
            .tools {
                @if is_fork { a.button href=(url("forks", &[("bucket", name)])) { "Manage" } }
                @if target != bucket || request.may_open("merge") {
                    a.button href=(url("merge", &[("bucket", target), ("from", source)])) { "Preview merge" }
                }
            }
        }
    }
}

fn creator(request: &PageRequest, list: &SnapshotList) -> Html {
    let snapshots = &list.snapshots[..list.snapshots.len().min(SOURCES_MAX)];
    let fields = html! {
        (form::required("Name of the fork", "name", ""))
        (time::select("State to copy", "source", "", snapshots))
        (hint("A fork inherits the objects, versioning, default encryption, and restrictions of access."))
    };
    form::dialog(request, "create", ["New fork", "Create"], fields)
}

pub(crate) async fn create(request: &PageRequest) -> Result<Response> {
    create_from(request, request.required("source").or_else(|_| request.required("bucket"))?).await
}

/// Forks the bucket or snapshot `source` under the name in the form.
pub(super) async fn create_from(request: &PageRequest, source: &str) -> Result<Response> {
    let name = request.required("name")?;
    request.api().call(source, Fork { to: name.to_owned() }).await?;
    request.done_at(&url("objects", &[("bucket", name)]), format!("The fork {name} was created."))
}

pub(crate) async fn delete(request: &PageRequest) -> Result<Response> {
    let name = request.required("bucket")?;
    if forked_at(&time::snapshots(request).await?).is_none() {
        return Err(Failure::invalid("This bucket is not a fork."));
    }
    request.confirm(format!(
        "Permanently delete {name} and all its objects? Changes that were not merged are lost, and buckets that were \
         forked from it may lose their merge base."
    ))?;
    request.call(RemoveBucket {}).await?;
    request.done_at("/console/buckets", format!("The fork {name} was deleted."))
}
