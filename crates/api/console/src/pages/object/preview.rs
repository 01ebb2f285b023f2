//! Object previews: an image, a video, audio, a PDF document, or the start of a text or table.
//! HTML is shown as plain text.

use csv_core::{ReadFieldResult, ReaderBuilder};
use http::Method;
use maud::{Html, html};

use super::{Head, encoding, link, media};
use crate::failure::Result;
use crate::page_request::PageRequest;
use crate::view::hint;
use crate::view::table::fitting;
use crate::view::text::{lines, short};

const PICTURE_SIZE_MAX: u64 = 32 << 20;
/// Maximum bytes read for a text preview, and maximum bytes of the resulting HTML.
const TEXT_SIZE_MAX: usize = 16 << 10;
const COLUMNS_MAX: usize = 30;

fn is_of_kind(key: &str, head: &Head, (extension, kind): (&str, &str)) -> bool {
    head.get("content-type").starts_with(kind) || media::has_extension(key, extension)
}

pub(super) async fn of(request: &PageRequest, head: &Head) -> Result<Html> {
    let key = request.parameter("key");
    if head.size() == 0 {
        return Ok(html! { p.empty { "This object is empty." } });
    }
    match media::type_of(key, head) {
        Some(kind) if !kind.starts_with("image/") => return media::player(request, kind).await,
        Some(_) if head.size() <= PICTURE_SIZE_MAX => {
            return Ok(html! { img.preview src=(link(request, "download")) alt="Image preview of the object"; });
        }
        _ => {}
    }
    let bytes = request.object(Method::GET)?.header("range", &format!("bytes=0-{}", TEXT_SIZE_MAX - 1)).run().await?;
    let Some((text, choice)) = encoding::decode(request, head, &bytes) else {
        return Ok(html! { p.empty { "No preview is available for this file type." } });
    };
    let is_table =
        [("csv", "text/csv"), ("tsv", "text/tab-separated")].into_iter().any(|kind| is_of_kind(key, head, kind));
    let all = if is_table { rows(&text) } else { pieces(&text) };
    let count = all.len();
    let shown = fitting(all, TEXT_SIZE_MAX);
    Ok(html! {
        .preview tabindex="0" role="region" aria-label="Content" {
            @if is_table { table { @for row in &shown { (row) } } } @else { pre { @for piece in &shown { (piece) } } }
        }
        @if shown.len() < count || (bytes.len() as u64) < head.size() {
            (hint("The preview is truncated. Download the object to see all of it."))
        }
        (choice)
    })
}

fn pieces(text: &str) -> Vec<Html> {
    let characters: Vec<char> = lines(text).chars().collect();
    characters.chunks(256).map(|piece| html! { (String::from_iter(piece)) }).collect()
}

fn rows(text: &str) -> Vec<Html> {
    let row = |(index, cells): (usize, &Vec<String>)| {
        html! {
            tr {
                @for cell in cells.iter().take(COLUMNS_MAX) {
                    @if index == 0 { th { (short(cell, 80)) } } @else { td { (short(cell, 80)) } }
                }
                @if COLUMNS_MAX < cells.len() { td { "…" } }
            }
        }
    };
    records(text).iter().enumerate().map(row).collect()
}

/// Parses CSV. The delimiter is the most frequent of tab, semicolon and comma in the first line.
fn records(text: &str) -> Vec<Vec<String>> {
    let first = text.lines().next().unwrap_or_default();
    let delimiter = b"\t;,".iter().max_by_key(|delimiter| first.matches(char::from(**delimiter)).count());
    let mut reader = ReaderBuilder::new().delimiter(*delimiter.unwrap_or(&b',')).build();
    let (mut rest, mut field, mut filled) = (text.as_bytes(), vec![0; text.len() + 1], 0);
    let (mut records, mut record) = (Vec::new(), Vec::new());
    loop {
        let (result, read, written) = reader.read_field(rest, &mut field[filled..]);
        (rest, filled) = (&rest[read..], filled + written);
        match result {
            ReadFieldResult::InputEmpty => {}
            ReadFieldResult::Field { record_end } => {
                record.push(String::from_utf8_lossy(&field[..std::mem::take(&mut filled)]).into_owned());
                records.extend(record_end.then(|| std::mem::take(&mut record)));
            }
            ReadFieldResult::End | ReadFieldResult::OutputFull => return records,
        }
    }
}
