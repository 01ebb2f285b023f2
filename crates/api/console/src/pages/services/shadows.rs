//! The list of shadows, and the progress of the one that the parameter `bucket` names.

use admin_wire::request;
use admin_wire::services::Shadows;
use admin_wire::shadows::{Shadow, ShadowPass, ShadowState};
use axum::response::Response;
use maud::{Html, html};
use s3_client::{count, number, size};

use super::shadow_forms;
use crate::failure::Result;
use crate::page_request::PageRequest;
use crate::view::table::{Column, ROWS_SIZE_MAX, fitting, paged, table};
use crate::view::text::short;
use crate::view::{Page, Tone, card, url};

const COLUMNS: [Column; 3] = [Column::Text("Bucket"), Column::Text("State"), Column::Extra("Progress")];
const NONE: &str = "No shadows. A shadow migrates a bucket from another S3 service: it serves the objects at once, \
                    and copies them in the background.";

pub(super) async fn show(request: &PageRequest) -> Result<Response> {
    if !request.parameter("bucket").is_empty() {
        return show_one(request).await;
    }
    let Shadows { mut shadows } = request.api().admin(request::list_shadows()).await?;
    shadows.sort_by_key(|shadow| !is_running(shadow));
    let (rows, pager) = paged(request, &shadows, ROWS_SIZE_MAX, row);
    Ok(Page::new(request, "Migration").tools(shadow_forms::start_dialog(request)).render(html! {
        section.card id="shadows" data-live { (table(&COLUMNS, &rows, NONE)) (pager) }
    }))
}

async fn show_one(request: &PageRequest) -> Result<Response> {
    let shadow = request.api().admin(request::shadow_status(request.required("bucket")?)).await?;
    let (tone, name, meaning) = state(&shadow);
    Ok(Page::new(request, &format!("Shadow of {}", shadow.bucket)).render(html! {
        .stack id="shadow" data-live {
            section.card {
                p { (tone.badge(name)) " " (meaning) }
                @if let Some(error) = &shadow.error { p.notice.bad { (short(error, 600)) } }
                dl {
                    dt { "Source" } dd { (short(&shadow.from, 200)) }
                    @if let Some(rate) = shadow.rate { dt { "Rate limit" } dd { (size(rate)) "/s" } }
                }
                .tools {
                    @if request.may_open("objects") {
                        a.button href=(url("objects", &[("bucket", &shadow.bucket)])) { "Browse" }
                    }
                    @if is_running(&shadow) { (shadow_forms::controls(request, &shadow)) }
                }
            }
            @if 0 < shadow.current.keys { (card("Current pass", pass(&shadow.current))) }
            @if let Some(previous) = &shadow.previous { (card("Last complete pass", pass(previous))) }
        }
    }))
}

fn row(shadow: &Shadow) -> Html {
    let (tone, name, _) = state(shadow);
    let pass = shadow.previous.as_ref().filter(|_| shadow.current.keys == 0).unwrap_or(&shadow.current);
    html! {
        td {
            a href=(url("shadows", &[("bucket", &shadow.bucket)])) { (shadow.bucket) }
            small { "from " (short(&shadow.from, 200)) }
        }
        td { (tone.badge(name)) }
        td.extra { (count(pass.keys, "key")) " (" (size(pass.bytes)) ") checked, " (number(pass.failed)) " failed" }
    }
}

fn pass(pass: &ShadowPass) -> Html {
    let problems =
        pass.problems.iter().map(|it| html! { li { (short(&it.key, 200)) small { (short(&it.reason, 400)) } } });
    html! {
        dl {
            dt { "Checked" } dd {
                (count(pass.keys, "key")) ", " (count(pass.versions, "version")) ", " (size(pass.bytes))
            }
            dt { "Copied in this pass" } dd { (count(pass.copied, "key")) }
            dt { "Failed" } dd { (count(pass.failed, "key")) }
            dt { "Written on both sides" } dd { (count(pass.conflicts, "key")) }
        }
        ul { @for problem in fitting(problems, ROWS_SIZE_MAX / 2) { (problem) } }
    }
}

fn is_running(shadow: &Shadow) -> bool {
    matches!(shadow.state, ShadowState::Copying | ShadowState::Paused)
}

/// Returns the tone, the name and the meaning of the state.
fn state(shadow: &Shadow) -> (Tone, &'static str, &'static str) {
    let has_failures = shadow.previous.iter().chain([&shadow.current]).any(|pass| 0 < pass.failed);
    match shadow.state {
        ShadowState::Complete if shadow.previous.as_ref().is_some_and(|pass| 0 < pass.conflicts) => (
            Tone::Fair,
            "Complete, with conflicts",
            "The bucket has all objects of the source, except for keys that were written on both sides.",
        ),
        ShadowState::Complete => {
            (Tone::Good, "Complete", "The bucket has all objects of the source, which is no longer queried.")
        }
        ShadowState::Abandoned => (Tone::Fair, "Abandoned", "The source is no longer queried. Objects may be missing."),
        ShadowState::Paused => (
            Tone::Fair,
            "Paused",
            "Only objects that clients request are copied. Point all clients at this cluster, then resume.",
        ),
        _ if has_failures || shadow.error.is_some() => {
            (Tone::Bad, "Failing", "The copy is retried. The shadow cannot finish until it succeeds.")
        }
        _ => (Tone::Plain, "Copying", "The shadow finishes by itself when a complete pass finds nothing missing."),
    }
}
