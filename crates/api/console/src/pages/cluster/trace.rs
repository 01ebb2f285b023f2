//! The live trace of requests that all nodes complete. With `after`, the page waits for new requests, and the script
//! polls it (long polling).

use admin_wire::query::ClusterTraceQuery;
use admin_wire::request;
use admin_wire::trace::{TracedRequest, interleave};
use axum::response::Response;
use env::UnixMillis;
use maud::{Html, html};
use s3_client::{count, size};
use s3_wire::timestamp;

use super::nodes;
use crate::failure::{Failure, Result};
use crate::page_request::PageRequest;
use crate::view::table::{Column, ROWS_SIZE_MAX, after, fitting, head};
use crate::view::text::{milliseconds, short};
use crate::view::{Page, Tone, form};

const COLUMNS: [Column; 5] = [
    Column::Extra("Time (UTC)"),
    Column::Text("Status"),
    Column::Text("Request"),
    Column::Extra("Client"),
    Column::Number("Duration"),
];

pub(crate) async fn show(request: &PageRequest) -> Result<Response> {
    let slower = request.given("slower").map_or(Ok(0), |millis| millis.parse());
    let query = ClusterTraceQuery {
        after: request.given("after"),
        errors: request.parameter("errors") == "true",
        bucket: request.given("bucket"),
        slower: slower.map_err(|_| Failure::invalid("The duration must be a whole number of milliseconds."))?,
    };
    let trace = request.api().admin(request::cluster_trace(&query)).await?;
    let requests = interleave(&trace.nodes);
    let rows = fitting(requests.iter().rev().map(|(node, request)| row(*node, request)), ROWS_SIZE_MAX);
    let missed = trace.nodes.iter().map(|node| node.missed).sum::<u64>() + (requests.len() - rows.len()) as u64;
    let next = after(request, &trace.next);
    Ok(Page::new(request, "Live trace").render(html! {
        section.card {
            form.row {
                (form::input("Bucket", "bucket", request.parameter("bucket")))
                (form::number("Slower than (ms)", "slower", request.parameter("slower")))
                (form::checkbox("Errors only", "errors", request.query.has("errors")))
                button { "Filter" }
            }
        }
        section.card {
            .split {
                .stack id="coverage" data-live {
                    p.hint { "Live requests on " (nodes::coverage(trace.nodes.len(), &trace.silent)) ", newest first." }
                    (nodes::omitted(&trace.silent))
                }
                (form::checkbox("Pause", "pause", false))
            }
            noscript { a href=(next) { "Show new requests" } }
            table {
                (head(&COLUMNS))
                tbody id="trace" data-next=(next) {
                    @for row in &rows { (row) }
                    @if 0 < missed { tr { td.hint colspan="5" { (count(missed, "request")) " not shown" } } }
                }
            }
        }
    }))
}

fn row(node: u64, request: &TracedRequest) -> Html {
    let (tone, status) = match request.status {
        Some(status @ ..400) => (Tone::Good, status.to_string()),
        Some(status @ ..500) => (Tone::Fair, status.to_string()),
        Some(status) => (Tone::Bad, status.to_string()),
        None => (Tone::Plain, "none".to_owned()),
    };
    let text = |text: &Option<String>| short(text.as_deref().unwrap_or_default(), 200);
    html! {
        tr {
            td.extra { (timestamp::iso_8601(UnixMillis(request.ended)).get(11..23).unwrap_or_default()) }
            td { (tone.badge(&status)) small { "Node\u{a0}" (node) } }
            td {
                strong { (request.operation) } " " (text(&request.error_code))
                small { (text(&request.bucket)) @if request.key.is_some() { "/" (text(&request.key)) } }
            }
            td.extra { (text(&request.access_key)) small { (text(&request.remote)) } }
            td.number { (milliseconds(request.milliseconds)) small { (size(request.received + request.sent)) } }
        }
    }
}
