//! Access key management. A user's page shows that user's keys, and the keys page shows those of the logged-in user.

use axum::response::Response;
use maud::{Markup, html};
use s3_wire::xml::Element;

use super::USER;
use crate::api::{Parameters, Xml};
use crate::failure::{Result, permitted};
use crate::pages::connect;
use crate::view::table::{Column, table};
use crate::view::text::{date, name};
use crate::view::{self, Page, Tone, form, hint, snippet};
use crate::visit::Visit;

const COLUMNS: [Column; 4] =
    [Column::Text("Access key"), Column::Extra("Created"), Column::Extra("Last used"), Column::Controls("Actions")];

async fn call(visit: &Visit, action: &str, parameters: Parameters<'_>) -> Result<Element> {
    if visit.page() == USER.page {
        USER.call(visit, action, parameters).await
    } else {
        visit.api().iam(action, parameters).await
    }
}

pub(crate) async fn show(visit: &Visit) -> Result<Response> {
    let session = visit.session()?;
    let keys = if session.keys.session_token.is_some() { None } else { permitted(card(visit).await)? };
    Ok(Page::new(visit, "My keys").render(html! {
        (hint(&format!("Logged in as {}", session.arn)))
        (keys.unwrap_or_default())
        (snippet("Temporary credentials for a terminal", &format!("stonecrop login {}", visit.origin())))
    }))
}

pub(super) async fn card(visit: &Visit) -> Result<Markup> {
    let (listed, mut rows) = (call(visit, "ListAccessKeys", &[]).await?, Vec::new());
    for key in listed.all("*/*/member") {
        let used = visit.api().iam("GetAccessKeyLastUsed", &[("AccessKeyId", key.at("AccessKeyId"))]).await;
        rows.push(row(visit, key, used.unwrap_or_default().at("*/*/LastUsedDate")));
    }
    let period = form::number("Days until expiry (empty for no expiry)", "period", "");
    Ok(view::card(
        "Access keys",
        html! {
            (table(&COLUMNS, &rows, "No access keys have been created."))
            .tools { (form::dialog(visit, "create-key", ["New key", "Create"], period)) }
        },
    ))
}

fn row(visit: &Visit, key: &Element, used: &str) -> Markup {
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
        td { (form::post(visit, buttons)) }
    }
}

pub(crate) async fn create(visit: &Visit) -> Result<Response> {
    let seconds = visit.number("period")?.map(|days| days.saturating_mul(86_400).to_string()).unwrap_or_default();
    let key = call(visit, "CreateAccessKey", &[("DurationSeconds", &seconds)]).await?;
    Ok(connect::reveal(visit, connect::pair(&key), "", &visit.here()))
}

pub(crate) async fn switch(visit: &Visit) -> Result<Response> {
    let (key, status) = (visit.required("key")?, visit.required("status")?);
    if key == visit.session()?.keys.access_key {
        visit.confirm(
            "You are logged in with this key. Disabling it ends your session and prevents new logins. Disable it?",
        )?;
    }
    call(visit, "UpdateAccessKey", &[("AccessKeyId", key), ("Status", status)]).await?;
    visit.done(format!("The key {key} is {}.", status.to_lowercase()))
}

pub(crate) async fn delete(visit: &Visit) -> Result<Response> {
    let key = visit.required("key")?;
    visit.confirm(format!("Delete the key {key}? Applications that use it will lose access."))?;
    call(visit, "DeleteAccessKey", &[("AccessKeyId", key)]).await?;
    visit.done("The key was deleted.")
}
