//! The pages for identity policies: managed policies, and inline policies of users, groups and roles.

use axum::response::Response;
use iam::{Action, Policy, PolicyError, PolicyLimit};
use maud::{Html, html};
use s3_wire::uri::decode;
use s3_wire::xml::Element;

use super::{GROUP, Holder, ROLE, USER, entry, page_of};
use crate::api::Xml;
use crate::failure::{Failure, Result, permitted};
use crate::page_request::PageRequest;
use crate::pages::policy::{self, template};
use crate::view::table::{Column, pager, table};
use crate::view::text::{name, short};
use crate::view::{Icon, Page, Tone, card, form, hint, url};

/// Maximum number of versions that IAM keeps of a policy.
const VERSIONS_MAX: usize = 5;

/// The value of the IAM field `PolicyDialect` for a policy that follows MinIO's rules.
const MINIO: &str = "MinIO";

/// The policy being edited.
#[derive(Clone, Copy)]
enum Subject<'a> {
    New,
    Managed { arn: &'a str },
    Inline { holder: Holder, name: &'a str },
}

impl<'a> Subject<'a> {
    fn of(request: &'a PageRequest) -> Self {
        match (request.parameter("arn"), request.parameter("inline")) {
            ("", "") => Self::New,
            ("", name) => Self::Inline { holder: Holder::of(request), name },
            (arn, _) => Self::Managed { arn },
        }
    }

    /// Returns the stored document and the name of its dialect, which is empty by default.
    async fn document(self, request: &PageRequest) -> Result<(String, String)> {
        Ok(match self {
            Self::New => (template::read("my-bucket"), String::new()),
            Self::Inline { holder, name } => {
                let policy = holder.call(request, "Get_Policy", &[("PolicyName", name)]).await?;
                (decode(policy.at("*/PolicyDocument"))?, String::new())
            }
            Self::Managed { arn } => {
                let policy = request.api().iam("GetPolicy", &[("PolicyArn", arn)]).await?;
                let version = [("PolicyArn", arn), ("VersionId", policy.at("*/Policy/DefaultVersionId"))];
                let version = request.api().iam("GetPolicyVersion", &version).await?;
                (decode(version.at("*/*/Document"))?, version.at("*/*/PolicyDialect").to_owned())
            }
        })
    }
}

pub(super) fn parse(document: &str, dialect: &str) -> std::result::Result<Policy, PolicyError> {
    if dialect == MINIO { Policy::of_minio(document) } else { Policy::of_identity(document, PolicyLimit::Managed) }
}

pub(super) fn dialect_hint(dialect: &str) -> Html {
    html! { @if dialect == MINIO { (hint("This policy is evaluated by MinIO's rules. Saving it keeps these rules.")) } }
}

fn name_of(arn: &str) -> &str {
    arn.rsplit('/').next().unwrap_or(arn)
}

fn is_builtin(arn: &str) -> bool {
    arn.starts_with("arn:aws:iam::aws:")
}

pub(super) fn link(request: &PageRequest, arn: &str) -> Html {
    let address = request.may(Action::GetPolicy).then(|| url("policy", &[("arn", arn)]));
    entry(address, html! { (Icon::SHIELD) (name(name_of(arn))) })
}

pub(crate) async fn list(request: &PageRequest) -> Result<Response> {
    let listed = request.api().iam("ListPolicies", &page_of(request)).await?;
    let row = |policy: &Element| {
        html! {
            td { (link(request, policy.at("Arn"))) small { (short(policy.at("Description"), 120)) } }
            td.number {
                @if is_builtin(policy.at("Arn")) { (Tone::Plain.badge("Built in")) }
                @else { (Tone::Good.badge("Custom")) }
            }
        }
    };
    let rows: Vec<_> = listed.all("*/*/member").into_iter().map(row).collect();
    let creator = html! { @if request.may_submit("create") { a.button href="/console/policy" { "New policy" } } };
    Ok(Page::new(request, "Policies").tools(creator).render(html! {
        section.card {
            (table(&[Column::Text("Name"), Column::Number("Kind")], &rows, "No more policies."))
            (pager(request, Some(listed.at("*/Marker"))))
        }
    }))
}

pub(crate) async fn show(request: &PageRequest) -> Result<Response> {
    let subject = Subject::of(request);
    let (stored, dialect) = subject.document(request).await?;
    let document = if request.form.has("document") { request.field("document").to_owned() } else { stored };
    let save = html! { @if request.may_submit("save") { (form::primary("save", "Save policy")) } };
    let (title, controls, holders) = match subject {
        Subject::New => ("New policy", html! { (form::required("Name", "name", request.field("name"))) (save) }, None),
        Subject::Inline { holder, name } => (name, save, Some(holder.link(request, request.parameter(holder.page)))),
        Subject::Managed { arn } => {
            let controls = html! {
                @if is_builtin(arn) { (hint("A built-in policy cannot be changed.")) }
                @else {
                    .tools { (save) @if request.may_submit("delete") { (form::button("delete", "Delete policy")) } }
                }
            };
            (name_of(arn), controls, permitted(holders(request, arn).await)?)
        }
    };
    Ok(Page::new(request, title).render(html! {
        (dialect_hint(&dialect))
        (policy::editor(request, &document, parse(&document, &dialect), controls))
        @if let Some(holders) = holders { (card("Attached to", holders)) }
    }))
}

async fn holders(request: &PageRequest, arn: &str) -> Result<Html> {
    let [size, marker] = page_of(request);
    let listed = request.api().iam("ListEntitiesForPolicy", &[("PolicyArn", arn), size, marker]).await?;
    Ok(html! {
        @for holder in [GROUP, USER, ROLE] {
            @for own in listed.texts(&format!("*/*/member/{}", holder.parameter)) { (holder.link(request, own)) }
        }
        @if listed.all("*/*/member").is_empty() { p { "No users, groups or roles." } }
        (hint("The policy also applies to external logins whose OIDC claim, certificate or LDAP group selects it."))
        (pager(request, Some(listed.at("*/Marker"))))
    })
}

pub(crate) async fn save(request: &PageRequest) -> Result<Response> {
    let (api, document) = (request.api(), ("PolicyDocument", request.required("document")?));
    match Subject::of(request) {
        Subject::New => {
            let created = api.iam("CreatePolicy", &[("PolicyName", request.required("name")?), document]).await?;
            return request.done_at(&url("policy", &[("arn", created.at("*/Policy/Arn"))]), "The policy was created.");
        }
        Subject::Inline { holder, name } => {
            holder.call(request, "Put_Policy", &[("PolicyName", name), document]).await?
        }
        Subject::Managed { arn } => {
            let (_, dialect) = Subject::Managed { arn }.document(request).await?;
            parse(document.1, &dialect).map_err(|error| Failure::invalid(error.to_string()))?;
            let old = old_versions(request, arn).await?;
            if VERSIONS_MAX <= old.len() + 1 {
                request.confirm("A policy can have at most five versions. Delete the oldest version and save?")?;
                delete_version(request, arn, &old[0]).await?;
            }
            let version = [("PolicyArn", arn), document, ("PolicyDialect", &dialect), ("SetAsDefault", "true")];
            api.iam("CreatePolicyVersion", &version).await?
        }
    };
    request.done("The policy was saved.")
}

/// Returns the ids of a managed policy's non-default versions, oldest first.
async fn old_versions(request: &PageRequest, arn: &str) -> Result<Vec<String>> {
    let listed = request.api().iam("ListPolicyVersions", &[("PolicyArn", arn)]).await?;
    let old = listed.all("*/*/member").into_iter().filter(|version| version.at("IsDefaultVersion") != "true");
    let mut ids: Vec<_> = old.map(|version| version.at("VersionId").to_owned()).collect();
    ids.sort_by_key(|id| id.trim_start_matches('v').parse::<u64>().ok());
    Ok(ids)
}

async fn delete_version(request: &PageRequest, arn: &str, id: &str) -> Result<Element> {
    request.api().iam("DeletePolicyVersion", &[("PolicyArn", arn), ("VersionId", id)]).await
}

pub(crate) async fn delete(request: &PageRequest) -> Result<Response> {
    let (api, arn) = (request.api(), request.required("arn")?);
    if !api.iam("ListEntitiesForPolicy", &[("PolicyArn", arn)]).await?.all("*/*/member").is_empty() {
        return Err(Failure::invalid("Detach the policy from all users, groups and roles first."));
    }
    request.confirm(format!("Delete the policy {} and all its versions?", name_of(arn)))?;
    for id in old_versions(request, arn).await? {
        delete_version(request, arn, &id).await?;
    }
    api.iam("DeletePolicy", &[("PolicyArn", arn)]).await?;
    request.done_at("/console/policies", "The policy was deleted.")
}
