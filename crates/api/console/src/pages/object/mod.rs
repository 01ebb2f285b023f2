//! The page of one object or object version.

pub(super) mod download;
mod encoding;
pub(super) mod lock;
mod media;
pub(super) mod metadata;
mod preview;
pub(super) mod routes;
pub(super) mod share;
pub(super) mod storage;
pub(crate) mod upload;
pub(super) mod versions;

use axum::response::Response;
use http::{HeaderMap, Method};
use maud::{Html, html};
use s3_client::{count, printable, shell_word, size};

use super::{bucket, tags};
use crate::api::Call;
use crate::failure::{Result, optional};
use crate::guard;
use crate::page_request::PageRequest;
use crate::view::text::{date, short};
use crate::view::{card, form, hint, snippet, url};

/// The headers that the page of an object displays, if the object has them.
const DETAILS: [(&str, &str); 5] = [
    ("Type", "content-type"),
    ("Encoding", "content-encoding"),
    ("ETag", "etag"),
    ("Version", "x-amz-version-id"),
    ("Encryption", "x-amz-server-side-encryption"),
];

/// The headers of a HeadObject response.
pub(super) struct Head(pub(super) HeaderMap);

impl Head {
    pub(super) async fn read(call: Call<'_>) -> Result<Self> {
        Ok(Self(call.send().await?.into_parts().0.headers))
    }

    /// Returns the value of a header, or an empty string.
    pub(super) fn get(&self, name: &str) -> &str {
        self.0.get(name).and_then(|value| str::from_utf8(value.as_bytes()).ok()).unwrap_or_default()
    }

    pub(super) fn size(&self) -> u64 {
        self.get("content-length").parse().unwrap_or_default()
    }

    /// Copies the named headers to `call`, if the object has them.
    pub(super) fn keep<'a>(&self, names: &[&str], call: Call<'a>) -> Call<'a> {
        names
            .iter()
            .filter(|name| self.0.contains_key(**name))
            .fold(call, |call, name| call.header(name, self.get(name)))
    }
}

/// Returns the URL of `page` for the same object and version.
fn link(request: &PageRequest, page: &str) -> String {
    url(page, &["bucket", "key", "version"].map(|name| (name, request.parameter(name))))
}

pub(super) fn file_name(key: &str) -> &str {
    key.rsplit('/').find(|name| !name.trim().is_empty()).unwrap_or("unnamed")
}

pub(super) async fn show(request: &PageRequest) -> Result<Response> {
    let (name, key) = (request.required("bucket")?, request.required("key")?);
    let versions = versions::card(request).await?;
    let is_current = bucket::snapshot_of(request).is_none() && request.parameter("version").is_empty();
    let (tools, content) = match optional(Head::read(request.object(Method::HEAD)?).await) {
        Ok(Some(head)) => {
            let tools = html! {
                @for (action, label) in [("delete", "Delete"), ("rename", "Rename"), ("move", "Move")] {
                    @if is_current { (form::action(request, action, label, &[])) }
                }
                @if request.parameter("version").is_empty() { (form::action(request, "copy", "Copy", &[])) }
                (share::dialog(request))
                a.button.primary href=(link(request, "download")) { "Download" }
            };
            (tools, content(request, &head).await?)
        }
        Ok(None) if versions.is_none() => return Err(super::missing("object")),
        Ok(None) => (
            html! { @if is_current { (form::post(request, form::primary("undelete", "Undelete"))) } },
            html! { p.notice.fair { "This object is deleted." } },
        ),
        Err(failure) => (html! {}, hint(&format!("This object cannot be read. {}", failure.message))),
    };
    let page = bucket::page(request).render(html! {
        .split { div { (bucket::crumbs(name, key)) h2.title { (short(file_name(key), 1024)) } } .tools { (tools) } }
        (content)
        (versions.unwrap_or_default())
    });
    Ok(guard::allow_media(request, page))
}

async fn content(request: &PageRequest, head: &Head) -> Result<Html> {
    Ok(html! {
        .columns {
            (card("Preview", preview::of(request, head).await.unwrap_or_else(|failure| hint(&failure.message))))
            (card("Details", details(request, head)))
            (tags::editor(request, request.object(Method::GET)?.flag("tagging")).await)
            (card("Metadata", metadata::editor(request, head)))
        }
        (storage::card(request, head))
        (lock::card(request, head).await?)
    })
}

fn details(request: &PageRequest, head: &Head) -> Html {
    let address = format!("s3://{}/{}", request.parameter("bucket"), request.parameter("key"));
    html! {
        dl {
            dt { "Size" } dd { (size(head.size())) " (" (count(head.size(), "byte")) ")" }
            dt { "Modified" } dd { (date(head.get("last-modified"))) }
            @if let Some(day) = head.get("x-amz-expiration").split('"').nth(1) { dt { "Expires" } dd { (date(day)) } }
            @for (label, name) in DETAILS {
                @if !head.get(name).is_empty() { dt { (label) } dd { (short(head.get(name), 200)) } }
            }
        }
        @if request.parameter("version").is_empty() && printable(&address) == address {
            (snippet("aws CLI", &format!("aws s3 cp {} .", shell_word(&address))))
        }
    }
}
