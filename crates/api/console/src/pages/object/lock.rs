//! The retention and the legal hold of a version.

use axum::response::Response;
use http::Method;
use maud::{Html, html};
use s3_wire::xml::Writer;

use super::Head;
use crate::failure::Result;
use crate::page_request::PageRequest;
use crate::pages::bucket;
use crate::view::text::date;
use crate::view::{self, form};

pub(crate) const MODES: [(&str, &str); 3] = [("", "None"), ("GOVERNANCE", "Governance"), ("COMPLIANCE", "Compliance")];

/// Renders the lock settings, or nothing for a snapshot or a bucket without object lock.
pub(super) async fn card(request: &PageRequest, head: &Head) -> Result<Html> {
    let [mode, until, hold] =
        ["mode", "retain-until-date", "legal-hold"].map(|name| head.get(&format!("x-amz-object-lock-{name}")));
    let has_lock =
        !mode.is_empty() || !hold.is_empty() || request.bucket(Method::GET, "object-lock")?.run().await.is_ok();
    if !has_lock || bucket::snapshot_of(request).is_some() {
        return Ok(html! {});
    }
    let (label, status) = if hold == "ON" { ("Remove legal hold", "OFF") } else { ("Place legal hold", "ON") };
    let retention = html! {
        (form::select("Retention mode", "mode", mode, &MODES))
        label { "Last day of retention (UTC)" input type="date" name="day" value=[until.get(..10)]; }
        (form::checkbox("Bypass governance retention", "bypass", false))
    };
    Ok(view::card(
        "Lock",
        html! {
            .split {
                p {
                    @if mode.is_empty() { "No retention. " }
                    @else { "Retained in " (mode.to_lowercase()) " mode until " (date(until)) ". " }
                    @if hold == "ON" { "Under legal hold." } @else { "No legal hold." }
                }
                .tools {
                    (form::dialog(request, "retention", ["Set retention", "Save"], retention))
                    (form::action(request, "hold", label, &[("status", status)]))
                }
            }
        },
    ))
}

pub(crate) async fn retain(request: &PageRequest) -> Result<Response> {
    let (mode, mut document) = (request.field("mode"), Writer::new("Retention"));
    if !mode.is_empty() {
        document.text("Mode", mode);
        document.text("RetainUntilDate", &format!("{}T23:59:59Z", request.required("day")?));
    }
    if mode == "COMPLIANCE" {
        request.confirm(format!(
            "This version cannot be deleted until the end of {} (UTC), and the retention cannot be shortened. Lock it?",
            request.field("day")
        ))?;
    }
    let call = request.object(Method::PUT)?.flag("retention").body(document.finish());
    if request.form.has("bypass") { call.header("x-amz-bypass-governance-retention", "true") } else { call }
        .run()
        .await?;
    request.done("The retention was saved.")
}

pub(crate) async fn hold(request: &PageRequest) -> Result<Response> {
    let mut document = Writer::new("LegalHold");
    document.text("Status", request.required("status")?);
    request.object(Method::PUT)?.flag("legal-hold").body(document.finish()).run().await?;
    request.done("The legal hold was updated.")
}
