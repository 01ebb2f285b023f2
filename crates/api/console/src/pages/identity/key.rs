//! The page of one access key, with its name, description, expiry and policy.

use axum::response::Response;
use maud::html;
use s3_wire::uri::decode;
use s3_wire::xml::Element;

use super::{USER, keys, policies};
use crate::api::Xml;
use crate::failure::Result;
use crate::page_request::PageRequest;
use crate::pages::{missing, policy};
use crate::view::text::date;
use crate::view::{Page, form, hint};

fn find<'a>(listed: &'a Element, id: &str) -> Result<&'a Element> {
    listed.all("*/*/member").into_iter().find(|key| key.at("AccessKeyId") == id).ok_or_else(|| missing("access key"))
}

pub(crate) async fn show(request: &PageRequest) -> Result<Response> {
    let (id, listed) = (request.required("key")?, keys::list(request).await?);
    let key = find(&listed, id)?;
    let (stored, dialect) = (decode(key.at("PolicyDocument"))?, key.at("PolicyDialect"));
    let document = if request.form.has("document") { request.field("document") } else { &stored };
    let expires = key.at("ExpirationDate");
    let controls = html! {
        (hint(keys::POLICY_HINT))
        (policies::dialect_hint(dialect))
        (form::input("Name", "name", key.at("KeyName")))
        (form::input("Description", "description", key.at("Description")))
        p { @if expires.is_empty() { "The key does not expire." } @else { "Expiry: " (date(expires)) } }
        (form::number("Days until expiry (empty for no change)", "period", ""))
        @if !expires.is_empty() { (form::checkbox("Never expire", "permanent", false)) }
        @if request.may_submit("save") { (form::primary("save", "Save key")) }
    };
    let owner = html! { @if request.query.has(USER.page) { (USER.link(request, request.parameter(USER.page))) } };
    let editor = policy::editor(request, document, policies::parse(document, dialect), controls);
    Ok(Page::new(request, id).tools(owner).render(editor))
}

pub(crate) async fn save(request: &PageRequest) -> Result<Response> {
    let (id, listed) = (request.required("key")?, keys::list(request).await?);
    if request.field("document").is_empty() && !find(&listed, id)?.at("PolicyDocument").is_empty() {
        request.confirm("Remove the policy? The key will have all permissions of its user.")?;
    }
    let seconds = if request.form.has("permanent") { Some(String::new()) } else { keys::lifetime(request)? };
    let mut parameters = keys::settings(request);
    parameters.push(("AccessKeyId", id));
    parameters.extend(seconds.as_deref().map(|seconds| ("DurationSeconds", seconds)));
    keys::call(request, "UpdateAccessKey", &parameters).await?;
    request.done("The key was saved.")
}
