//! The pages for identity policies: managed policies, and inline policies of users and groups.

use axum::response::Response;
use iam::{Policy, PolicyLimit};
use maud::{Markup, html};
use s3_wire::uri::decode;
use s3_wire::xml::Element;

use super::{GROUP, Holder, USER, page_of};
use crate::api::Xml;
use crate::failure::{Failure, Result, permitted};
use crate::pages::policy::{self, template};
use crate::view::table::{Column, pager, table};
use crate::view::text::name;
use crate::view::{Icon, Page, Tone, card, form, hint, url};
use crate::visit::Visit;

/// Maximum number of versions that IAM keeps of a policy.
const VERSIONS_MAX: usize = 5;

/// The policy being edited.
#[derive(Clone, Copy)]
enum Subject<'a> {
    New,
    Managed { arn: &'a str },
    Inline { holder: Holder, name: &'a str },
}

impl<'a> Subject<'a> {
    fn of(visit: &'a Visit) -> Self {
        match (visit.parameter("arn"), visit.parameter("inline")) {
            ("", "") => Self::New,
            ("", name) => Self::Inline { holder: Holder::of(visit), name },
            (arn, _) => Self::Managed { arn },
        }
    }

    async fn document(self, visit: &Visit) -> Result<String> {
        Ok(match self {
            Self::New => template::read("my-bucket"),
            Self::Inline { holder, name } => {
                decode(holder.call(visit, "Get_Policy", &[("PolicyName", name)]).await?.at("*/PolicyDocument"))?
            }
            Self::Managed { arn } => {
                let policy = visit.api().iam("GetPolicy", &[("PolicyArn", arn)]).await?;
                let version = [("PolicyArn", arn), ("VersionId", policy.at("*/Policy/DefaultVersionId"))];
                decode(visit.api().iam("GetPolicyVersion", &version).await?.at("*/*/Document"))?
            }
        })
    }
}

fn name_of(arn: &str) -> &str {
    arn.rsplit('/').next().unwrap_or(arn)
}

fn is_builtin(arn: &str) -> bool {
    arn.starts_with("arn:aws:iam::aws:")
}

pub(super) fn link(arn: &str) -> Markup {
    html! { a.entry href=(url("policy", &[("arn", arn)])) { (Icon::SHIELD) (name(name_of(arn))) } }
}

pub(crate) async fn list(visit: &Visit) -> Result<Response> {
    let listed = visit.api().iam("ListPolicies", &page_of(visit)).await?;
    let row = |policy: &Element| {
        html! {
            td { (link(policy.at("Arn"))) }
            td.number {
                @if is_builtin(policy.at("Arn")) { (Tone::Plain.badge("Built in")) }
                @else { (Tone::Good.badge("Custom")) }
            }
        }
    };
    let rows: Vec<_> = listed.all("*/*/member").into_iter().map(row).collect();
    Ok(Page::new(visit, "Policies").tools(html! { a.button href="/console/policy" { "New policy" } }).render(html! {
        section.card {
            (table(&[Column::Text("Name"), Column::Number("Kind")], &rows, "No more policies."))
            (pager(visit, Some(listed.at("*/Marker"))))
        }
    }))
}

pub(crate) async fn show(visit: &Visit) -> Result<Response> {
    let subject = Subject::of(visit);
    let document =
        if visit.form.has("document") { visit.field("document").to_owned() } else { subject.document(visit).await? };
    let save = form::primary("save", "Save policy");
    let (title, controls, holders) = match subject {
        Subject::New => ("New policy", html! { (form::required("Name", "name", visit.field("name"))) (save) }, None),
        Subject::Inline { holder, name } => (name, save, Some(holder.link(visit.parameter(holder.page)))),
        Subject::Managed { arn } => {
            let controls = html! {
                @if is_builtin(arn) { (hint("A built-in policy cannot be changed.")) }
                @else { .tools { (save) (form::button("delete", "Delete policy")) } }
            };
            (name_of(arn), controls, permitted(holders(visit, arn).await)?)
        }
    };
    Ok(Page::new(visit, title).render(html! {
        (policy::editor(visit, &document, Policy::of_identity(&document, PolicyLimit::Managed), controls))
        @if let Some(holders) = holders { (card("Attached to", holders)) }
    }))
}

async fn holders(visit: &Visit, arn: &str) -> Result<Markup> {
    let [size, marker] = page_of(visit);
    let listed = visit.api().iam("ListEntitiesForPolicy", &[("PolicyArn", arn), size, marker]).await?;
    Ok(html! {
        @for holder in [GROUP, USER] {
            @for own in listed.texts(&format!("*/*/member/{}", holder.parameter)) { (holder.link(own)) }
        }
        @for role in listed.texts("*/*/member/RoleName") { p { "Role " (name(role)) } }
        @if listed.all("*/*/member").is_empty() { p { "No users, groups or roles." } }
        (hint("The policy also applies to external logins whose OIDC claim, LDAP group or certificate names it."))
        (pager(visit, Some(listed.at("*/Marker"))))
    })
}

pub(crate) async fn save(visit: &Visit) -> Result<Response> {
    let (api, document) = (visit.api(), ("PolicyDocument", visit.required("document")?));
    match Subject::of(visit) {
        Subject::New => {
            let created = api.iam("CreatePolicy", &[("PolicyName", visit.required("name")?), document]).await?;
            return visit.done_at(&url("policy", &[("arn", created.at("*/Policy/Arn"))]), "The policy was created.");
        }
        Subject::Inline { holder, name } => holder.call(visit, "Put_Policy", &[("PolicyName", name), document]).await?,
        Subject::Managed { arn } => {
            Policy::of_identity(document.1, PolicyLimit::Managed)
                .map_err(|error| Failure::invalid(error.to_string()))?;
            let old = old_versions(visit, arn).await?;
            if VERSIONS_MAX <= old.len() + 1 {
                visit.confirm("A policy can have at most five versions. Delete the oldest version and save?")?;
                delete_version(visit, arn, &old[0]).await?;
            }
            api.iam("CreatePolicyVersion", &[("PolicyArn", arn), document, ("SetAsDefault", "true")]).await?
        }
    };
    visit.done("The policy was saved.")
}

/// Returns the ids of the non-default versions, oldest first.
async fn old_versions(visit: &Visit, arn: &str) -> Result<Vec<String>> {
    let listed = visit.api().iam("ListPolicyVersions", &[("PolicyArn", arn)]).await?;
    let old = listed.all("*/*/member").into_iter().filter(|version| version.at("IsDefaultVersion") != "true");
    let mut ids: Vec<_> = old.map(|version| version.at("VersionId").to_owned()).collect();
    ids.sort_by_key(|id| id.trim_start_matches('v').parse::<u64>().ok());
    Ok(ids)
}

async fn delete_version(visit: &Visit, arn: &str, id: &str) -> Result<Element> {
    visit.api().iam("DeletePolicyVersion", &[("PolicyArn", arn), ("VersionId", id)]).await
}

pub(crate) async fn delete(visit: &Visit) -> Result<Response> {
    let (api, arn) = (visit.api(), visit.required("arn")?);
    if !api.iam("ListEntitiesForPolicy", &[("PolicyArn", arn)]).await?.all("*/*/member").is_empty() {
        return Err(Failure::invalid("Detach the policy from all users, groups and roles first."));
    }
    visit.confirm(format!("Delete the policy {} and all its versions?", name_of(arn)))?;
    for id in old_versions(visit, arn).await? {
        delete_version(visit, arn, &id).await?;
    }
    api.iam("DeletePolicy", &[("PolicyArn", arn)]).await?;
    visit.done_at("/console/policies", "The policy was deleted.")
}
