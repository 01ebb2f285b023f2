//! The forms that start, pace and end a shadow.

use admin_wire::request;
use admin_wire::shadows::{NewShadow, Shadow, ShadowPace, ShadowState};
use axum::response::Response;
use iam::Action;
use maud::{Html, html};

use super::link_forms::check_bucket_name;
use crate::failure::Result;
use crate::page_request::PageRequest;
use crate::view::amount::Unit;
use crate::view::{form, hint, url};

pub(super) fn start_dialog(request: &PageRequest) -> Html {
    let fields = html! {
        (form::required("New or empty bucket", "bucket", ""))
        (source_fields(""))
        (form::checkbox("Start paused, because clients still write to the source", "paused", true))
        (hint("ACLs and annotations are not copied. Afterwards, “stonecrop import --dry-run --verify” lists them."))
    };
    html! {
        @if request.may(Action::AdminStartBatchJob) {
            (form::dialog(request, "start", ["Start a shadow", "Start"], fields))
        }
    }
}

/// Renders the buttons of a running shadow.
pub(super) fn controls(request: &PageRequest, shadow: &Shadow) -> Html {
    let rate =
        html! { (Unit::MIB.field("Limit in MiB/s", "rate", shadow.rate)) (hint("Leave it empty for no limit.")) };
    html! {
        @if request.may(Action::AdminStartBatchJob) {
            @if shadow.state == ShadowState::Paused { (form::action(request, "resume", "Resume and finish", &[])) }
            @else { (form::action(request, "pause", "Pause", &[])) }
            (form::dialog(request, "rate", ["Limit the rate", "Save"], rate))
            (form::dialog(request, "start", ["Change address or keys", "Save"], source_fields(&shadow.from)))
        }
        @if request.may(Action::AdminCancelBatchJob) { (form::action(request, "abandon", "Abandon", &[])) }
    }
}

fn source_fields(from: &str) -> Html {
    html! {
        label {
            "Source URL" input type="url" name="from" value=(from) placeholder="https://HOST:9000/BUCKET" required;
        }
        (form::input("Access key", "access-key", ""))
        label { "Secret key" input type="password" name=(form::SECRET_KEY) autocomplete="new-password"; }
        (hint("Use a key of the source that does not expire. Without one, requests are anonymous."))
        (form::input("Region", "region", "us-east-1"))
    }
}

pub(super) async fn start(request: &PageRequest) -> Result<Response> {
    check_bucket_name(request.required("bucket")?)?;
    let given = |name| Some(request.field(name).to_owned()).filter(|text| !text.is_empty());
    let new = NewShadow {
        from: request.required("from")?.to_owned(),
        region: given("region"),
        access_key: given("access-key"),
        secret_key: given(form::SECRET_KEY),
        pace: ShadowPace { paused: request.form.has("paused").then_some(true), rate: None },
    };
    let Shadow { bucket, .. } = request.api().admin(request::begin_shadow(request.required("bucket")?, &new)).await?;
    request.done_at(&url("shadows", &[("bucket", &bucket)]), format!("{bucket} serves the objects of the source."))
}

pub(super) async fn pause(request: &PageRequest) -> Result<Response> {
    pace(request, ShadowPace { paused: Some(true), rate: None }, "The background copy was paused.").await
}

pub(super) async fn resume(request: &PageRequest) -> Result<Response> {
    request.confirm(
        "The shadow ends as soon as everything is copied, and later writes to the source are not migrated. Have all \
         clients stopped writing to the source?",
    )?;
    pace(request, ShadowPace { paused: Some(false), rate: None }, "The background copy was resumed.").await
}

pub(super) async fn limit(request: &PageRequest) -> Result<Response> {
    let rate = Some(Unit::MIB.read(request.field("rate"))?);
    pace(request, ShadowPace { paused: None, rate }, "The rate limit was saved.").await
}

pub(super) async fn abandon(request: &PageRequest) -> Result<Response> {
    request.confirm(format!(
        "End the shadow of {} permanently? Objects that are not yet copied disappear from the bucket, and remain only \
         in the source.",
        request.required("bucket")?
    ))?;
    request.api().admin(request::abandon_shadow(request.required("bucket")?)).await?;
    request.done("The shadow has ended.")
}

async fn pace(request: &PageRequest, pace: ShadowPace, notice: &str) -> Result<Response> {
    request.api().admin(request::pace_shadow(request.required("bucket")?, &pace)).await?;
    request.done(notice)
}
