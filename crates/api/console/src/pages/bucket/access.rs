//! The access page of a bucket: its policy and its Block Public Access settings.

use axum::response::Response;
use http::Method;
use iam::Policy;
use maud::{Html, html};
use s3_client::configuration::anonymous;
use s3_client::hex_md5;
use s3_wire::xml::Writer;

use super::{settings, share};
use crate::api::Xml;
use crate::failure::{Result, optional, permitted};
use crate::page_request::PageRequest;
use crate::pages::policy::{self, template};
use crate::view::{form, url};

const BLOCK: &str = "PublicAccessBlockConfiguration";
const BLOCKS: [(&str, &str); 4] = [
    ("BlockPublicPolicy", "Block new public policies"),
    ("RestrictPublicBuckets", "Block anonymous and cross-account access if the policy is public"),
    ("BlockPublicAcls", "Block new public ACLs"),
    ("IgnorePublicAcls", "Ignore public ACLs"),
];

pub(crate) async fn show(request: &PageRequest) -> Result<Response> {
    let bucket = request.required("bucket")?;
    let proposed = template::of_bucket(request.parameter("template"), bucket);
    let draft = request.form.has("document").then(|| request.field("document").to_owned()).or(proposed);
    let stored =
        permitted(optional(request.bucket(Method::GET, "policy")?.text().await))?.map(Option::unwrap_or_default);
    // A draft keeps the digest of the policy from which it has started.
    let digest = match request.field("digest") {
        "" => stored.as_ref().map(|stored| hex_md5(stored.as_bytes())).unwrap_or_default(),
        sent => sent.to_owned(),
    };
    let controls = html! {
        (form::hidden(&[("digest", &digest)]))
        p.hint.tools {
            "Templates:"
            @for (name, label) in template::OF_BUCKETS {
                a href=(url("access", &[("bucket", bucket), ("template", name)])) { (label) }
            }
        }
        @if draft.is_some() { p.notice.fair { "This is a draft. Saving it replaces the whole policy." } }
        @if request.may_submit("save") { (form::primary("save", "Save policy")) }
    };
    let shares = anonymous::parse(stored.as_deref().map(str::as_bytes)).unwrap_or_default();
    let status = request.bucket(Method::GET, "policyStatus")?.xml("PolicyStatus").await;
    let is_public = status.ok().map(|status| status.at("IsPublic") == "true");
    let public_acls = honours_public_acls(request).await.ok();
    let (blocks, ownership) = (blocks(request).await, settings::OWNERSHIP.card(request).await);
    Ok(super::page(request).tools(super::openness(is_public, public_acls)).render(html! {
        .tools {
            @for (page, label) in [("connect", "Create a key for this bucket"), ("share-folder", "Share this bucket")] {
                @if request.may_open(page) { a.button href=(url(page, &[("bucket", bucket)])) { (label) } }
            }
        }
        (share::list(bucket, &shares))
        @if let Some(document) = draft.or(stored) {
            (policy::editor(request, &document, Policy::of_bucket(&document, bucket), controls))
        }
        .columns { (settings::card(request, "Block public access", blocks)) (ownership) }
    }))
}

async fn honours_public_acls(request: &PageRequest) -> Result<bool> {
    if settings::read(request, "publicAccessBlock", BLOCK).await?.at("IgnorePublicAcls") == "true" {
        return Ok(false);
    }
    let controls = settings::read(request, "ownershipControls", "OwnershipControls").await?;
    Ok(controls.at("Rule/ObjectOwnership") != "BucketOwnerEnforced")
}

async fn blocks(request: &PageRequest) -> Result<Html> {
    let set = settings::read(request, "publicAccessBlock", BLOCK).await?;
    Ok(html! {
        @for (name, label) in BLOCKS { (form::checkbox(label, name, set.at(name) == "true")) }
        @if request.may_submit("block") { (form::button("block", "Save")) }
    })
}

pub(crate) async fn save(request: &PageRequest) -> Result<Response> {
    let (bucket, document) = (request.required("bucket")?, request.field("document"));
    let page = url("access", &[("bucket", bucket)]);
    // The form of a user who may not read the policy has no digest.
    let change = |method| match request.field("digest") {
        "" => request.bucket(method, "policy"),
        digest => request.bucket(method, "policy").map(|call| call.replacing(digest)),
    };
    if document.is_empty() {
        request.confirm("Remove the policy of this bucket?")?;
        change(Method::DELETE)?.run().await?;
        return request.done_at(&page, "The policy was removed.");
    }
    if Policy::of_bucket(document, bucket).is_ok_and(|policy| policy.is_public()) {
        request.confirm(format!("This policy opens {bucket} to anyone who can reach the server. Save it?"))?;
    }
    change(Method::PUT)?.body(document.to_owned()).run().await?;
    request.done_at(&page, "The policy was saved.")
}

pub(crate) async fn block(request: &PageRequest) -> Result<Response> {
    let mut document = Writer::new(BLOCK);
    BLOCKS.iter().for_each(|(name, _)| document.value(name, request.form.has(name)));
    settings::write(request, "publicAccessBlock", document).await
}
