//! The role list and the page of one role.

use axum::response::Response;
use iam::Policy;
use maud::{Html, html};
use s3_client::count;
use s3_wire::uri::decode;
use s3_wire::xml::Element;

use super::{ROLE, grants, page_of, trust};
use crate::api::Xml;
use crate::failure::{Result, permitted};
use crate::page_request::PageRequest;
use crate::pages::policy;
use crate::view::table::{Column, pager, table};
use crate::view::text::{date, short};
use crate::view::{self, Page, card, form, hint, snippet, url};

const COLUMNS: [Column; 3] = [Column::Text("Name"), Column::Text("Maximum session"), Column::Extra("Created")];
const HOUR_SECONDS: u64 = 3600;
const SESSION_HOURS_MAX: u64 = 12;

pub(crate) async fn list(request: &PageRequest) -> Result<Response> {
    let listed = request.api().iam("ListRoles", &page_of(request)).await?;
    let row = |role: &Element| {
        html! {
            td { (ROLE.link(request, role.at("RoleName"))) small { (short(role.at("Description"), 100)) } }
            td { (duration(role.at("MaxSessionDuration"))) }
            td.extra { (date(role.at("CreateDate"))) }
        }
    };
    let rows: Vec<_> = listed.all("*/*/member").into_iter().map(row).collect();
    let fields = html! { (form::required("Role name", ROLE.page, "")) (trust::fields()) };
    let creator = form::dialog(request, "create", ["New role", "Create"], fields);
    Ok(Page::new(request, "Roles").tools(creator).render(html! {
        (hint("A user or application assumes a role to get temporary credentials with the role's permissions."))
        section.card { (table(&COLUMNS, &rows, "No roles yet.")) (pager(request, Some(listed.at("*/Marker")))) }
    }))
}

/// Formats a number of seconds in the largest unit that is exact.
fn duration(seconds: &str) -> String {
    let seconds: u64 = seconds.parse().unwrap_or_default();
    let exact =
        [(HOUR_SECONDS, "hour"), (60, "minute")].into_iter().find(|(length, _)| seconds.is_multiple_of(*length));
    let (length, unit) = exact.unwrap_or((1, "second"));
    count(seconds / length, unit)
}

pub(crate) async fn create(request: &PageRequest) -> Result<Response> {
    let document = trust::document(request).await?;
    ROLE.call(request, "CreateRole", &[("AssumeRolePolicyDocument", &document)]).await?;
    let page = url(ROLE.page, &[(ROLE.page, request.required(ROLE.page)?)]);
    request.done_at(&page, "The role was created. Attach a policy to give it permissions.")
}

pub(crate) async fn show(request: &PageRequest) -> Result<Response> {
    let role = ROLE.call(request, "GetRole", &[]).await?;
    let stored = decode(role.at("*/Role/AssumeRolePolicyDocument"))?;
    let document = if request.form.has("document") { request.field("document") } else { &stored };
    let boundary = role.at("*/Role/*/PermissionsBoundaryArn");
    let policies = permitted(grants::card(request).await)?.unwrap_or_default();
    let save = html! { @if request.may_submit("trust") { (form::primary("trust", "Save trust policy")) } };
    let deletion = form::action(request, "delete", "Delete role", &[]);
    Ok(Page::new(request, role.at("*/Role/RoleName")).tools(deletion).render(html! {
        (snippet("Role ARN", role.at("*/Role/Arn")))
        @if !boundary.is_empty() { (hint(&format!("Permissions boundary: {boundary}"))) }
        .columns { (policies) (card("Settings", settings(request, &role))) }
        div { h2 { "Trust policy" } (hint("The trust policy specifies who may assume the role.")) }
        (policy::editor(request, document, Policy::of_role(document), save))
    }))
}

fn settings(request: &PageRequest, role: &Element) -> Html {
    let (description, seconds) = (role.at("*/Role/Description"), role.at("*/Role/MaxSessionDuration"));
    if !request.may_submit("save") {
        return view::pairs(&[("Description", description), ("Maximum session duration", &duration(seconds))], "");
    }
    let mut values: Vec<_> = (1..=SESSION_HOURS_MAX).map(|hours| (hours * HOUR_SECONDS).to_string()).collect();
    if !values.iter().any(|value| value == seconds) {
        values.insert(0, seconds.to_owned());
    }
    let labels: Vec<_> = values.iter().map(|value| duration(value)).collect();
    let options: Vec<_> = values.iter().zip(&labels).map(|(value, label)| (value.as_str(), label.as_str())).collect();
    let fields = html! {
        (form::input("Description", "description", description))
        (form::select("Maximum session duration", "duration", seconds, &options))
        (form::button("save", "Save settings"))
    };
    form::post(request, fields)
}

pub(crate) async fn save(request: &PageRequest) -> Result<Response> {
    let settings =
        [("Description", request.field("description")), ("MaxSessionDuration", request.required("duration")?)];
    ROLE.call(request, "UpdateRole", &settings).await?;
    request.done("The settings were saved. Existing sessions keep their expiry.")
}

pub(crate) async fn save_trust(request: &PageRequest) -> Result<Response> {
    let document = request.required("document")?;
    if Policy::of_role(document).is_ok_and(|policy| policy.is_public()) {
        request.confirm("This policy lets identities of any account assume the role. Save it?")?;
    }
    ROLE.call(request, "UpdateAssumeRolePolicy", &[("PolicyDocument", document)]).await?;
    request.done("The trust policy was saved. Existing sessions stay valid until they expire.")
}

pub(crate) async fn delete(request: &PageRequest) -> Result<Response> {
    if !ROLE.try_delete(request, "sessions and inline policies").await? {
        grants::clear(request, ROLE).await?;
        ROLE.call(request, "DeleteRole", &[]).await?;
    }
    request.done_at("/console/roles", "The role was deleted.")
}
