//! The retention and the legal hold of a version.

use axum::response::Response;
use http::Method;
use maud::{Markup, html};
use s3_wire::xml::Writer;

use super::Head;
use crate::failure::Result;
use crate::pages::bucket;
use crate::view::text::date;
use crate::view::{self, form};
use crate::visit::Visit;

pub(crate) const MODES: [(&str, &str); 3] = [("", "None"), ("GOVERNANCE", "Governance"), ("COMPLIANCE", "Compliance")];

/// Renders the lock settings, or nothing for a snapshot or a bucket without object lock.
pub(super) async fn card(visit: &Visit, head: &Head) -> Result<Markup> {
    let [mode, until, hold] =
        ["mode", "retain-until-date", "legal-hold"].map(|name| head.get(&format!("x-amz-object-lock-{name}")));
    let has_lock =
        !mode.is_empty() || !hold.is_empty() || visit.bucket(Method::GET, "object-lock")?.run().await.is_ok();
    if !has_lock || bucket::snapshot_of(visit).is_some() {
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
                    (form::dialog(visit, "retention", ["Set retention", "Save"], retention))
                    (form::action(visit, "hold", label, &[("status", status)]))
                }
            }
        },
    ))
}

pub(crate) async fn retain(visit: &Visit) -> Result<Response> {
    let (mode, mut document) = (visit.field("mode"), Writer::new("Retention"));
    if !mode.is_empty() {
        document.text("Mode", mode);
        document.text("RetainUntilDate", &format!("{}T23:59:59Z", visit.required("day")?));
    }
    if mode == "COMPLIANCE" {
        visit.confirm(format!(
            "This version cannot be deleted until the end of {} (UTC), and the retention cannot be shortened. Lock it?",
            visit.field("day")
        ))?;
    }
    let call = visit.object(Method::PUT)?.flag("retention").body(document.finish());
    if visit.form.has("bypass") { call.header("x-amz-bypass-governance-retention", "true") } else { call }
        .run()
        .await?;
    visit.done("The retention was saved.")
}

pub(crate) async fn hold(visit: &Visit) -> Result<Response> {
    let mut document = Writer::new("LegalHold");
    document.text("Status", visit.required("status")?);
    visit.object(Method::PUT)?.flag("legal-hold").body(document.finish()).run().await?;
    visit.done("The legal hold was updated.")
}
