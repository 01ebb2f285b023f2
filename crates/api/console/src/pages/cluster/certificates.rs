//! The page that lists the TLS certificates of this node.

use admin_wire::activity::{Certificate, Certificates};
use admin_wire::request;
use axum::response::Response;
use maud::{Html, html};

use crate::failure::Result;
use crate::page_request::PageRequest;
use crate::view::table::{Column, ROWS_SIZE_MAX, paged, table};
use crate::view::text::{short, span, time_tag};
use crate::view::{Page, Tone, card, hint, snippet};

const COLUMNS: [Column; 4] =
    [Column::Text("Names"), Column::Text("State"), Column::Extra("Expires"), Column::Extra("Renewal")];

pub(crate) async fn show(request: &PageRequest) -> Result<Response> {
    let Certificates { certificates } = request.api().admin(request::certificates()).await?;
    let now = request.console.env.clock.now().0;
    let (rows, pager) = paged(request, &certificates, ROWS_SIZE_MAX, |certificate| row(certificate, now));
    Ok(Page::new(request, "Certificates").render(html! {
        (card("Server certificates", html! {
            (table(&COLUMNS, &rows, "This node serves plain HTTP. To enable TLS, use one of these commands."))
            (pager)
            @if rows.is_empty() {
                (snippet("From Let's Encrypt", "stonecrop server --address :443 --tls-acme s3.example.com DISK..."))
                (snippet("Self-signed", "stonecrop server --tls-self-signed nas.local DISK..."))
                (snippet("From files", "stonecrop server --tls-cert public.crt --tls-key private.key DISK..."))
            }
        }))
        (hint("Certificates for connections between nodes are issued and renewed automatically."))
    }))
}

fn row(Certificate { names, renewal_due, expires, acme, generated }: &Certificate, now: u64) -> Html {
    let tone = if now < *renewal_due { Tone::Good } else { Tone::Fair };
    html! {
        td { (short(&names.join(", "), 500)) }
        td {
            @if now < *expires { (tone.badge(&format!("{} left", span((expires - now) / 1000)))) }
            @else { (Tone::Bad.badge("Expired")) }
        }
        td.extra { (time_tag(*expires)) }
        td.extra {
            @if *acme { "By ACME, from " (time_tag(*renewal_due)) }
            @else if *generated { "Not needed" }
            @else { "Replace the files (no restart needed)" }
        }
    }
}
