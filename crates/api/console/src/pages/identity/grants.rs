//! The policies of a user or group, both attached and inline.

use axum::response::Response;
use maud::{Markup, html};

use super::{Holder, policies};
use crate::api::Xml;
use crate::failure::{Result, permitted};
use crate::pages::missing;
use crate::view::text::name;
use crate::view::{self, Icon, Tone, form, url};
use crate::visit::Visit;

pub(super) async fn card(visit: &Visit) -> Result<Markup> {
    let holder = Holder::of(visit);
    let attached = holder.call(visit, "ListAttached_Policies", &[]).await?;
    let inline = holder.call(visit, "List_Policies", &[]).await?;
    let all = permitted(visit.api().iam("ListPolicies", &[]).await)?.unwrap_or_default();
    let field = form::suggesting("Policy", "policy", "", &all.texts("*/*/member/PolicyName"));
    Ok(view::card(
        "Policies",
        html! {
            @for arn in attached.texts("*/*/member/PolicyArn") {
                .split { (policies::link(arn)) (form::action(visit, "detach", "Detach", &[("policy", arn)])) }
            }
            @for own in inline.texts("*/*/member") {
                .split {
                    a.entry href=(url("policy", &[(holder.page, visit.parameter(holder.page)), ("inline", own)])) {
                        (Icon::SHIELD) (name(own)) (Tone::Plain.badge("Inline"))
                    }
                    (form::action(visit, "delete-inline", "Delete", &[("policy", own)]))
                }
            }
            (form::post(visit, html! { .row { (field) (form::button("attach", "Attach")) } }))
        },
    ))
}

/// Returns the ARN of the managed policy with this name or ARN.
async fn find(visit: &Visit, wanted: &str) -> Result<String> {
    if wanted.starts_with("arn:") {
        return Ok(wanted.to_owned());
    }
    let mut marker = String::new();
    loop {
        let page = visit.api().iam("ListPolicies", &[("MaxItems", "1000"), ("Marker", &marker)]).await?;
        if let Some(found) =
            page.all("*/*/member").into_iter().find(|one| one.at("PolicyName").eq_ignore_ascii_case(wanted))
        {
            return Ok(found.at("Arn").to_owned());
        }
        marker = page.at("*/Marker").to_owned();
        if marker.is_empty() {
            return Err(missing("policy"));
        }
    }
}

pub(crate) async fn attach(visit: &Visit) -> Result<Response> {
    let arn = find(visit, visit.required("policy")?).await?;
    Holder::of(visit).call(visit, "Attach_Policy", &[("PolicyArn", &arn)]).await?;
    visit.done("The policy was attached.")
}

pub(crate) async fn detach(visit: &Visit) -> Result<Response> {
    Holder::of(visit).call(visit, "Detach_Policy", &[("PolicyArn", visit.required("policy")?)]).await?;
    visit.done("The policy was detached.")
}

pub(crate) async fn delete_inline(visit: &Visit) -> Result<Response> {
    let policy = visit.required("policy")?;
    visit.confirm(format!("Delete the inline policy {policy}?"))?;
    Holder::of(visit).call(visit, "Delete_Policy", &[("PolicyName", policy)]).await?;
    visit.done("The policy was deleted.")
}

pub(super) async fn clear(visit: &Visit, holder: Holder) -> Result<()> {
    holder.clear(visit, ["ListAttached_Policies", "PolicyArn", "Detach_Policy"]).await?;
    holder.clear(visit, ["List_Policies", "PolicyName", "Delete_Policy"]).await
}
