//! The access page of a bucket: its policy and its Block Public Access settings.

use axum::response::Response;
use http::Method;
use iam::Policy;
use maud::{Markup, html};
use s3_wire::xml::Writer;

use super::settings;
use crate::api::Xml;
use crate::failure::{Result, optional};
use crate::pages::policy::{self, template};
use crate::view::{form, url};
use crate::visit::Visit;

const BLOCK: &str = "PublicAccessBlockConfiguration";
const BLOCKS: [(&str, &str); 4] = [
    ("BlockPublicPolicy", "Block new public policies"),
    ("RestrictPublicBuckets", "Block anonymous and cross-account access if the policy is public"),
    ("BlockPublicAcls", "Block new public ACLs"),
    ("IgnorePublicAcls", "Ignore public ACLs"),
];

pub(crate) async fn show(visit: &Visit) -> Result<Response> {
    let bucket = visit.required("bucket")?;
    let proposed = template::of_bucket(visit.parameter("template"), bucket);
    let draft = visit.form.has("document").then(|| visit.field("document").to_owned()).or(proposed);
    let controls = html! {
        p.hint.tools {
            "Templates:"
            @for (name, label) in template::OF_BUCKETS {
                a href=(url("access", &[("bucket", bucket), ("template", name)])) { (label) }
            }
        }
        @if draft.is_some() { p.notice.fair { "This is a draft. Saving it replaces the whole policy." } }
        (form::primary("save", "Save policy"))
    };
    let document = match draft {
        Some(draft) => draft,
        None => optional(visit.bucket(Method::GET, "policy")?.text().await)?.unwrap_or_default(),
    };
    let status = visit.bucket(Method::GET, "policyStatus")?.xml("PolicyStatus").await;
    let is_public = status.ok().map(|status| status.at("IsPublic") == "true");
    let (blocks, ownership) = (blocks(visit).await, settings::OWNERSHIP.card(visit).await);
    Ok(super::page(visit).tools(super::openness(is_public)).render(html! {
        (policy::editor(visit, &document, Policy::of_bucket(&document, bucket), controls))
        .columns { (settings::card(visit, "Block public access", blocks)) (ownership) }
    }))
}

async fn blocks(visit: &Visit) -> Result<Markup> {
    let set = settings::read(visit, "publicAccessBlock", BLOCK).await?;
    Ok(html! {
        @for (name, label) in BLOCKS { (form::checkbox(label, name, set.at(name) == "true")) }
        (form::button("block", "Save"))
    })
}

pub(crate) async fn save(visit: &Visit) -> Result<Response> {
    let (bucket, document) = (visit.required("bucket")?, visit.field("document"));
    let page = url("access", &[("bucket", bucket)]);
    if document.is_empty() {
        visit.confirm("Remove the policy of this bucket?")?;
        visit.bucket(Method::DELETE, "policy")?.run().await?;
        return visit.done_at(&page, "The policy was removed.");
    }
    if Policy::of_bucket(document, bucket).is_ok_and(|policy| policy.is_public()) {
        visit.confirm(format!("This policy opens {bucket} to anyone who can reach the server. Save it?"))?;
    }
    visit.bucket(Method::PUT, "policy")?.body(document.to_owned()).run().await?;
    visit.done_at(&page, "The policy was saved.")
}

pub(crate) async fn block(visit: &Visit) -> Result<Response> {
    let mut document = Writer::new(BLOCK);
    BLOCKS.iter().for_each(|(name, _)| document.value(name, visit.form.has(name)));
    settings::write(visit, "publicAccessBlock", document).await
}
