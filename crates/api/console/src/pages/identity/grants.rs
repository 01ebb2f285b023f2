//! The policies of a user, group or role, both attached and inline.

use axum::response::Response;
use maud::{Html, html};

use super::{Holder, policies};
use crate::api::Xml;
use crate::failure::{Result, permitted};
use crate::page_request::PageRequest;
use crate::pages::missing;
use crate::view::text::name;
use crate::view::{self, Icon, Tone, form, url};

pub(super) async fn card(request: &PageRequest) -> Result<Html> {
    let holder = Holder::of(request);
    let attached = holder.call(request, "ListAttached_Policies", &[]).await?;
    let inline = holder.call(request, "List_Policies", &[]).await?;
    let all = permitted(request.api().iam("ListPolicies", &[]).await)?.unwrap_or_default();
    let field = form::suggesting("Policy", "policy", "", &all.texts("*/*/member/PolicyName"));
    Ok(view::card(
        "Policies",
        html! {
            @for arn in attached.texts("*/*/member/PolicyArn") {
                .split {
                    (policies::link(request, arn))
                    (form::action(request, "detach", "Detach", &[("policy", arn)]))
                }
            }
            @for own in inline.texts("*/*/member") {
                .split {
                    a.entry href=(url("policy", &[(holder.page, request.parameter(holder.page)), ("inline", own)])) {
                        (Icon::SHIELD) (name(own)) (Tone::Plain.badge("Inline"))
                    }
                    (form::action(request, "delete-inline", "Delete", &[("policy", own)]))
                }
            }
            @if attached.all("*/*/member").is_empty() && inline.all("*/*/member").is_empty() {
                (view::hint("No policies are attached."))
            }
            @if request.may_submit("attach") {
                (form::post(request, html! { .row { (field) (form::button("attach", "Attach")) } }))
            }
        },
    ))
}

/// Returns the ARN of the managed policy with this name or ARN. The account's own policy hides a built-in one.
async fn find(request: &PageRequest, wanted: &str) -> Result<String> {
    if wanted.starts_with("arn:") {
        return Ok(wanted.to_owned());
    }
    match find_in(request, "Local", wanted).await? {
        Some(own) => Ok(own),
        None => find_in(request, "AWS", wanted).await?.ok_or_else(|| missing("policy")),
    }
}

async fn find_in(request: &PageRequest, scope: &str, wanted: &str) -> Result<Option<String>> {
    let mut marker = String::new();
    loop {
        let page =
            request.api().iam("ListPolicies", &[("Scope", scope), ("MaxItems", "1000"), ("Marker", &marker)]).await?;
        if let Some(found) =
            page.all("*/*/member").into_iter().find(|one| one.at("PolicyName").eq_ignore_ascii_case(wanted))
        {
            return Ok(Some(found.at("Arn").to_owned()));
        }
        marker = page.at("*/Marker").to_owned();
        if marker.is_empty() {
            return Ok(None);
        }
    }
}

pub(crate) async fn attach(request: &PageRequest) -> Result<Response> {
    let arn = find(request, request.required("policy")?).await?;
    Holder::of(request).call(request, "Attach_Policy", &[("PolicyArn", &arn)]).await?;
    request.done("The policy was attached.")
}

pub(crate) async fn detach(request: &PageRequest) -> Result<Response> {
    Holder::of(request).call(request, "Detach_Policy", &[("PolicyArn", request.required("policy")?)]).await?;
    request.done("The policy was detached.")
}

pub(crate) async fn delete_inline(request: &PageRequest) -> Result<Response> {
    let policy = request.required("policy")?;
    request.confirm(format!("Delete the inline policy {policy}?"))?;
    Holder::of(request).call(request, "Delete_Policy", &[("PolicyName", policy)]).await?;
    request.done("The policy was deleted.")
}

pub(super) async fn clear(request: &PageRequest, holder: Holder) -> Result<()> {
    holder.clear(request, ["ListAttached_Policies", "PolicyArn", "Detach_Policy"]).await?;
    holder.clear(request, ["List_Policies", "PolicyName", "Delete_Policy"]).await
}
