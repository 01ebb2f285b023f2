//! The storage class of a version, and RestoreObject.

use axum::response::Response;
use http::Method;
use maud::{Html, html};
use s3_wire::xml::Writer;

use super::Head;
use crate::failure::Result;
use crate::page_request::PageRequest;
use crate::pages::bucket;
use crate::view::text::{date, short};
use crate::view::{self, form, hint};

/// The number of days that the form proposes.
const DAYS_DEFAULT: &str = "7";

/// Renders the storage class and the state of a restore. Renders nothing if the object has neither header.
pub(super) fn card(request: &PageRequest, head: &Head) -> Html {
    let (class, restore) = (head.get("x-amz-storage-class"), head.get("x-amz-restore"));
    if class.is_empty() && restore.is_empty() {
        return html! {};
    }
    let fields = html! {
        (hint("A restore copies data from a remote tier to the local disks. Classes on disks need none."))
        (form::number("Days", "days", DAYS_DEFAULT))
    };
    // The header has the form `ongoing-request="false", expiry-date="DATE"`.
    let mut values = restore.split('"').skip(1).step_by(2);
    let state = html! {
        @if !class.is_empty() { "Storage class " (short(class, 200)) ". " }
        @match (values.next(), values.next()) {
            (Some("true"), _) => "A restore is running.",
            (Some(_), Some(end)) => { "Restored to the local disks until " (date(end)) "." },
            (Some(_), None) => "The data is on the local disks.",
            (None, _) => {},
        }
    };
    view::card(
        "Storage",
        html! {
            .split {
                p { (state) }
                @if bucket::snapshot_of(request).is_none() {
                    .tools { (form::dialog(request, "restore", ["Restore from the tier", "Start the restore"], fields)) }
                }
            }
        },
    )
}

pub(crate) async fn restore(request: &PageRequest) -> Result<Response> {
    let mut document = Writer::new("RestoreRequest");
    document.text("Days", request.required("days")?);
    request.object(Method::POST)?.flag("restore").body(document.finish()).run().await?;
    request.done("The restore was requested.")
}
