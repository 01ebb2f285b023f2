//! Access key management. A user's page shows that user's keys, and the keys page shows those of the logged-in user.

use axum::response::Response;
use maud::{Markup, html};
use s3_wire::xml::Element;

use super::USER;
use crate::api::{Parameters, Xml};
use crate::failure::{Result, permitted};
use crate::page_request::PageRequest;
use crate::pages::connect;
use crate::view::table::{Column, table};
use crate::view::text::{date, name};
use crate::view::{self, Page, Tone, form, hint, snippet};

const COLUMNS: [Column; 4] =
    [Column::Text("Access key"), Column::Extra("Created"), Column::Extra("Last used"), Column::Controls("Actions")];

async fn call(request: &PageRequest, action: &str, parameters: Parameters<'_>) -> Result<Element> {
    if request.page() == USER.page {
        USER.call(request, action, parameters).await
    } else {
        request.api().iam(action, parameters).await
    }
}

pub(crate) async fn show(request: &PageRequest) -> Result<Response> {
    let session = request.session()?;
    let keys = if session.keys.session_token.is_some() { None } else { permitted(card(request).await)? };
    Ok(Page::new(request, "My keys").render(html! {
        (hint(&format!("Logged in as {}", session.arn)))
        (keys.unwrap_or_default())
        (snippet("Temporary credentials for a terminal", &format!("stonecrop login {}", request.origin())))
    }))
}

pub(super) async fn card(request: &PageRequest) -> Result<Markup> {
    let (listed, mut rows) = (call(request, "ListAccessKeys", &[]).await?, Vec::new());
    for key in listed.all("*/*/member") {
        let used = request.api().iam("GetAccessKeyLastUsed", &[("AccessKeyId", key.at("AccessKeyId"))]).await;
        rows.push(row(request, key, used.unwrap_or_default().at("*/*/LastUsedDate")));
    }
    let period = form::number("Days until expiry (empty for no expiry)", "period", "");
    Ok(view::card(
        "Access keys",
        html! {
            (table(&COLUMNS, &rows, "No access keys have been created."))
            .tools { (form::dialog(request, "create-key", ["New key", "Create"], period)) }
        },
    ))
}

fn row(request: &PageRequest, key: &Element, used: &str) -> Markup {
    let (id, status) = (key.at("AccessKeyId"), key.at("Status"));
    let (tone, label, other) =
        if status == "Active" { (Tone::Good, "Disable", "Inactive") } else { (Tone::Plain, "Enable", "Active") };
    let buttons = html! {
        (form::hidden(&[("key", id), ("status", other)]))
        (form::button("switch-key", label)) (form::button("delete-key", "Delete"))
    };
    html! {
        td { code { (name(id)) } " " (tone.badge(status)) }
        td.extra { (date(key.at("CreateDate"))) }
        td.extra { (date(used)) }
        td { (form::post(request, buttons)) }
    }
}

pub(crate) async fn create(request: &PageRequest) -> Result<Response> {
    let seconds = request.number("period")?.map(|days| days.saturating_mul(86_400).to_string()).unwrap_or_default();
    let key = call(request, "CreateAccessKey", &[("DurationSeconds", &seconds)]).await?;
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
