//! Tags of buckets and objects.

use axum::response::Response;
use http::Method;
use maud::{Markup, html};
use s3_wire::xml::Writer;

use crate::api::{Call, Xml};
use crate::failure::{Result, optional};
use crate::view::{card, form, hint, pairs};
use crate::visit::Visit;

/// Renders an editor for the tags that `call` fetches.
pub(super) async fn editor(visit: &Visit, call: Call<'_>) -> Markup {
    let document = match optional(call.xml("Tagging").await) {
        Ok(document) => document.unwrap_or_default(),
        Err(failure) => return card("Tags", hint(&failure.message)),
    };
    let tags: Vec<_> = document.all("TagSet/Tag").into_iter().map(|tag| (tag.at("Key"), tag.at("Value"))).collect();
    if super::bucket::snapshot_of(visit).is_some() {
        return card("Tags", pairs(&tags, "No tags."));
    }
    let fields = html! { (form::pairs("Tag", &tags)) (form::button("tags", "Save tags")) };
    card("Tags", form::post(visit, fields))
}

pub(super) async fn save_of_bucket(visit: &Visit) -> Result<Response> {
    match form::read_pairs(visit)[..] {
        [] => visit.bucket(Method::DELETE, "tagging")?.run().await?,
        _ => visit.bucket(Method::PUT, "tagging")?.body(document(visit)).run().await?,
    };
    visit.done("The tags were saved.")
}

pub(super) async fn save_of_object(visit: &Visit) -> Result<Response> {
    visit.object(Method::PUT)?.flag("tagging").body(document(visit)).run().await?;
    visit.done("The tags were saved.")
}

fn document(visit: &Visit) -> String {
    let mut document = Writer::new("Tagging");
    document.open("TagSet");
    for (name, value) in form::read_pairs(visit) {
        document.open("Tag");
        document.text("Key", name);
        document.text("Value", value);
        document.close();
    }
    document.finish()
}
