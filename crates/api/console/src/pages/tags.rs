//! Tags of buckets and objects.

use axum::response::Response;
use http::Method;
use maud::{Html, html};
use s3_wire::xml::Writer;

use crate::api::{Call, Xml};
use crate::failure::{Result, optional};
use crate::page_request::PageRequest;
use crate::view::{card, form, hint, pairs};

/// Renders an editor for the tags that `call` fetches.
pub(super) async fn editor(request: &PageRequest, call: Call<'_>) -> Html {
    let document = match optional(call.xml("Tagging").await) {
        Ok(document) => document.unwrap_or_default(),
        Err(failure) if failure.is_denied() => return html! {},
        Err(failure) => return card("Tags", hint(&failure.message)),
    };
    let tags: Vec<_> = document.all("TagSet/Tag").into_iter().map(|tag| (tag.at("Key"), tag.at("Value"))).collect();
    if super::bucket::snapshot_of(request).is_some() || !request.may_submit("tags") {
        return card("Tags", pairs(&tags, "No tags."));
    }
    let fields = html! { (form::pairs("Tag", &tags)) (form::button("tags", "Save tags")) };
    card("Tags", form::post(request, fields))
}

pub(super) async fn save_of_bucket(request: &PageRequest) -> Result<Response> {
    match form::read_pairs(request)[..] {
        [] => request.bucket(Method::DELETE, "tagging")?.run().await?,
        _ => request.bucket(Method::PUT, "tagging")?.body(document(request)).run().await?,
    };
    request.done("The tags were saved.")
}

pub(super) async fn save_of_object(request: &PageRequest) -> Result<Response> {
    request.object(Method::PUT)?.flag("tagging").body(document(request)).run().await?;
    request.done("The tags were saved.")
}

fn document(request: &PageRequest) -> String {
    let mut document = Writer::new("Tagging");
    document.open("TagSet");
    for (name, value) in form::read_pairs(request) {
        document.open("Tag");
        document.text("Key", name);
        document.text("Value", value);
        document.close();
    }
    document.finish()
}
