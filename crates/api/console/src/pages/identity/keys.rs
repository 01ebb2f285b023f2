//! Access key management. A user's page shows that user's keys, and the keys page shows those of the logged-in user.

use axum::response::Response;
use maud::{Html, html};
use s3_client::shell_word;
use s3_wire::xml::Element;

use super::{USER, page_of};
use crate::api::{Parameters, Xml};
use crate::failure::{Result, permitted};
use crate::page_request::PageRequest;
use crate::pages::connect;
use crate::view::table::{Column, pager, table};
use crate::view::text::{date, name, short};
use crate::view::{self, Page, Tone, form, hint, snippet, url};

pub(super) const POLICY_HINT: &str =
    "A request needs the permission of both this policy and the key's user. Leave it empty for no restriction.";

const COLUMNS: [Column; 5] = [
    Column::Text("Access key"),
    Column::Extra("Created"),
    Column::Extra("Expires"),
    Column::Extra("Last used"),
    Column::Controls("Actions"),
];

pub(super) async fn call(request: &PageRequest, action: &str, parameters: Parameters<'_>) -> Result<Element> {
    if request.page() == USER.page || request.page() == "key" && request.query.has(USER.page) {
        USER.call(request, action, parameters).await
    } else {
        request.api().iam(action, parameters).await
    }
}

pub(super) async fn list(request: &PageRequest) -> Result<Element> {
    call(request, "ListAccessKeys", &page_of(request)).await
}

pub(crate) async fn show(request: &PageRequest) -> Result<Response> {
    let session = request.session()?;
    let keys = if session.keys.session_token.is_some() { None } else { permitted(card(request).await)? };
    Ok(Page::new(request, "My keys").render(html! {
        (hint(&format!("Logged in as {}", session.arn)))
        (keys.unwrap_or_default())
        (snippet("Temporary credentials for a terminal", &format!("stonecrop login {}", shell_word(&request.origin()))))
    }))
}

pub(super) async fn card(request: &PageRequest) -> Result<Html> {
    let (listed, mut rows) = (list(request).await?, Vec::new());
    for key in listed.all("*/*/member") {
        let used = request.api().iam("GetAccessKeyLastUsed", &[("AccessKeyId", key.at("AccessKeyId"))]).await;
        rows.push(row(request, key, used.unwrap_or_default().at("*/*/LastUsedDate")));
    }
    let fields = html! {
        (form::input("Name (optional)", "name", ""))
        (form::input("Description (optional)", "description", ""))
        (form::number("Days until expiry (empty for no expiry)", "period", ""))
        details {
            summary { "Restrict the key" }
            .stack { (hint(POLICY_HINT)) (form::editor("Restrictions (JSON)", "")) }
        }
    };
    Ok(view::card(
        "Access keys",
        html! {
            (table(&COLUMNS, &rows, "No access keys have been created."))
            (pager(request, Some(listed.at("*/Marker"))))
            .tools { (form::dialog(request, "create-key", ["New key", "Create"], fields)) }
        },
    ))
}

fn row(request: &PageRequest, key: &Element, used: &str) -> Html {
    let (id, status) = (key.at("AccessKeyId"), key.at("Status"));
    let (tone, label, other) =
        if status == "Active" { (Tone::Good, "Disable", "Inactive") } else { (Tone::Plain, "Enable", "Active") };
    let buttons = html! {
        (form::hidden(&[("key", id), ("status", other)]))
        @if request.may_submit("switch-key") { (form::button("switch-key", label)) }
        @if request.may_submit("delete-key") { (form::button("delete-key", "Delete")) }
    };
    let user = if request.page() == USER.page { request.parameter(USER.page) } else { "" };
    let link = url("key", &[("user", user), ("key", id), ("after", request.parameter("after"))]);
    html! {
        td {
            a href=(link) { code { (name(id)) } } " " (tone.badge(status))
            @if !key.at("PolicyDocument").is_empty() { " " (Tone::Plain.badge("Restricted")) }
            small { (short(key.at("KeyName"), 100)) }
        }
        td.extra { (date(key.at("CreateDate"))) }
        td.extra { (date(key.at("ExpirationDate"))) }
        td.extra { (date(used)) }
        td { (form::post(request, buttons)) }
    }
}

/// Returns the lifetime in the submitted form, in seconds.
pub(super) fn lifetime(request: &PageRequest) -> Result<Option<String>> {
    Ok(request.number("period")?.map(|days| days.saturating_mul(86_400).to_string()))
}

/// Returns the IAM parameters for the name, description and policy in the submitted form.
pub(super) fn settings(request: &PageRequest) -> Vec<(&str, &str)> {
    let fields = [("KeyName", "name"), ("Description", "description"), ("PolicyDocument", "document")];
    fields.into_iter().map(|(parameter, field)| (parameter, request.field(field))).collect()
}

pub(crate) async fn create(request: &PageRequest) -> Result<Response> {
    let (seconds, mut parameters) = (lifetime(request)?.unwrap_or_default(), settings(request));
    parameters.push(("DurationSeconds", &seconds));
    let key = call(request, "CreateAccessKey", &parameters).await?;
    Ok(connect::reveal(request, connect::pair(&key), "", &request.here()))
}

pub(crate) async fn switch(request: &PageRequest) -> Result<Response> {
    let (key, status) = (request.required("key")?, request.required("status")?);
    if key == request.session()?.keys.access_key {
        request.confirm(
            "You are logged in with this key. Disabling it ends your session and prevents new logins. Disable it?",
        )?;
    }
    call(request, "UpdateAccessKey", &[("AccessKeyId", key), ("Status", status)]).await?;
    request.done(format!("The key {key} is {}.", status.to_lowercase()))
}

pub(crate) async fn delete(request: &PageRequest) -> Result<Response> {
    let key = request.required("key")?;
    request.confirm(format!("Delete the key {key}? Applications that use it will lose access."))?;
    call(request, "DeleteAccessKey", &[("AccessKeyId", key)]).await?;
    request.done("The key was deleted.")
}
