//! The page that lists the background jobs of all nodes.

use admin_wire::jobs::{ClusterJobs, Job};
use admin_wire::request;
use axum::response::Response;
use maud::{Html, html};

use crate::failure::Result;
use crate::page_request::PageRequest;
use crate::view::table::{Column, ROWS_SIZE_MAX, paged, table};
use crate::view::text::{short, time_tag};
use crate::view::{Page, Tone, card, hint};

const COLUMNS: [Column; 6] = [
    Column::Text("Job"),
    Column::Number("Node"),
    Column::Text("State"),
    Column::Extra("Last start"),
    Column::Extra("Last success"),
    Column::Extra("Last error"),
];

pub(crate) async fn show(request: &PageRequest) -> Result<Response> {
    let ClusterJobs { mut jobs, silent } = request.api().admin(request::list_jobs()).await?;
    jobs.sort_by_key(|job| (!job.failing, job.failures == 0));
    let (rows, pager) = paged(request, &jobs, ROWS_SIZE_MAX, row);
    Ok(Page::new(request, "Jobs").render(html! {
        @for node in &silent { (hint(&format!("The jobs of node {} are unknown: {}.", node.node, node.error))) }
        (card("Background jobs", html! { (table(&COLUMNS, &rows, "No node has reported a job.")) (pager) }))
    }))
}

fn row(job: &Job) -> Html {
    let tone = match (job.failing, job.failures) {
        (true, _) => Tone::Bad,
        (false, 0) => Tone::Plain,
        (false, _) => Tone::Fair,
    };
    let time = |time: Option<u64>| time.map(time_tag).unwrap_or_default();
    html! {
        td { (job.name) }
        td.number { (job.node) }
        td { (tone.badge(job.condition())) @if 0 < job.failures { small { "Consecutive failures: " (job.failures) } } }
        td.extra { (time(job.last_start)) }
        td.extra { (time(job.last_success)) }
        td.extra { (time(job.last_error_time)) @if let Some(error) = &job.last_error { small { (short(error, 400)) } } }
    }
}
