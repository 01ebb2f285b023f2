//! The tools that read one object: `stat_object`, `read_object` and `select_object`.

use std::ops::Range;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use s3_client::select::{Format, Records};
use s3_client::{Description, ObjectName};
use s3_wire::timestamp::iso_8601;
use serde_json::{Value, json};

use super::{Workspace, expected_etag};
use crate::page::{PAYLOAD_SIZE_MAX, Page, with_continuation};
use crate::schema::Arguments;
use crate::{Error, Result};

pub(crate) async fn stat_object(workspace: &Workspace, arguments: &Arguments) -> Result<Value> {
    let found = workspace.service.head_explained(workspace.object(arguments)).await?;
    let mut headers = json!({});
    for (name, value) in &found.attributes() {
        headers[name.as_str()] = workspace.redact_text(value.as_bytes()).into();
    }
    Ok(json!({ "size": found.size, "etag": found.etag, "modified": iso_8601(found.modified), "headers": headers }))
}

pub(crate) async fn read_object(workspace: &Workspace, arguments: &Arguments) -> Result<Value> {
    let (name, offset) = (workspace.object(arguments), arguments.integer("offset"));
    let found = head_unchanged(workspace, name, expected_etag(arguments)).await?;
    if found.size < offset {
        return Err(Error::argument("offset", &format!("the object has only {} bytes", found.size)));
    }
    let end = found.size.min(offset + arguments.integer("length"));
    // The margin reveals a secret that is only partly in the range.
    let margin = workspace.service.endpoint().secrets().iter().map(String::len).max().unwrap_or(0) as u64;
    let start = offset.saturating_sub(margin);
    let stored = fetch(workspace, name, start..found.size.min(end + margin), &found.etag).await?;
    let mut shown = stored.clone();
    workspace.redact(&mut shown);
    let [first, last] = [offset, end].map(|position| usize::try_from(position - start).expect("reads are bounded"));
    let is_within_text = 0 < offset && arguments.text("encoding") == "utf-8";
    let skipped = if is_within_text { partial_character_size(&shown[first..last]) } else { 0 };
    let (first, offset) = (first + skipped, offset + skipped as u64);
    let bytes = &shown[first..last];
    let text = leading_text(bytes).filter(|text| end < found.size || text.len() == bytes.len()).map(fit);
    let (encoding, content, length) = match (arguments.text("encoding"), text) {
        ("utf-8", None) => return Err(Error::argument("encoding", "the range is not valid UTF-8; use base64")),
        ("base64", _) | (_, None) => ("base64", STANDARD.encode(bytes), bytes.len()),
        (_, Some(text)) => ("utf-8", text.to_owned(), text.len()),
    };
    let result = json!({
        "size": found.size, "etag": found.etag, "offset": offset, "length": length,
        "encoding": encoding, "content": content, "redacted": !stored[first..].starts_with(&bytes[..length]),
    });
    let end = offset + length as u64;
    Ok(with_continuation(result, (end < found.size).then(|| json!({ "offset": end, "if_match": found.etag }))))
}

pub(crate) async fn select_object(workspace: &Workspace, arguments: &Arguments) -> Result<Value> {
    let compression = arguments.optional_text("compression").unwrap_or("none").to_uppercase();
    let (name, format) = (workspace.object(arguments), input_format(arguments)?);
    let etag = head_unchanged(workspace, name, expected_etag(arguments)).await?.etag;
    let mut records = Records::query(&workspace.service, name, arguments.text("sql"), format, &compression).await?;
    let (skip, mut page, mut count) = (arguments.integer("skip"), Page::new(arguments.integer("limit")), 0_u64);
    while let Some(record) = records.next().await? {
        count += 1;
        // A record stays a string, because parsing it would round its decimals and reorder its columns.
        if skip < count && !page.push(count.into(), workspace.redact_text(&record).into()) {
            if count == skip + 1 {
                let advice = format!("select fewer columns, or omit this record with skip={count}");
                return Err(Error::TooLarge { advice });
            }
            break;
        }
    }
    drop(records);
    if let Some(expected) = expected_etag(arguments) {
        // Select has no precondition, so the object may have changed between the first check and the query.
        head_unchanged(workspace, name, Some(expected)).await?;
    }
    let mut result = page.finish("records", "skip");
    if let Some(next) = result.get_mut("next") {
        next["if_match"] = etag.into();
    }
    Ok(result)
}

async fn head_unchanged(workspace: &Workspace, name: ObjectName<'_>, etag: Option<&str>) -> Result<Description> {
    let found = workspace.service.head_explained(name).await?;
    if etag.is_some_and(|etag| etag != found.etag) {
        return Err(Error::argument("if_match", "the object has changed; read it again from the start"));
    }
    Ok(found)
}

fn input_format(arguments: &Arguments) -> Result<Format<'_>> {
    match (arguments.text("format"), arguments.flag("csv_header"), arguments.optional_text("csv_delimiter")) {
        ("csv", header, delimiter) => {
            Ok(Format::Csv { has_header: header.unwrap_or(true), delimiter: delimiter.unwrap_or(",") })
        }
        ("json", None, None) => Ok(Format::Json),
        ("json-lines", None, None) => Ok(Format::JsonLines),
        ("parquet", None, None) => Ok(Format::Parquet),
        _ => Err(Error::argument("format", "csv_header and csv_delimiter require the format csv")),
    }
}

/// Reads exactly `range`, and stops early if the service sends more.
async fn fetch(workspace: &Workspace, name: ObjectName<'_>, range: Range<u64>, etag: &str) -> Result<Vec<u8>> {
    let (size, mut bytes) = (range.end - range.start, Vec::new());
    if 0 < size {
        let (_, mut download) = workspace.service.get(name, Some(range), Some(etag)).await?;
        while bytes.len() as u64 <= size
            && let Some(chunk) = download.next().await?
        {
            bytes.extend_from_slice(&chunk);
        }
    }
    if bytes.len() as u64 == size { Ok(bytes) } else { Err(Error::response("GetObject", "the requested range")) }
}

/// Counts the leading bytes that continue an earlier character in UTF-8.
fn partial_character_size(bytes: &[u8]) -> usize {
    bytes.iter().take(3).take_while(|byte| matches!(byte, 0x80..=0xbf)).count()
}

/// Returns `bytes` as text, without an incomplete last character.
fn leading_text(bytes: &[u8]) -> Option<&str> {
    match str::from_utf8(bytes) {
        Err(error) if error.error_len().is_none() && 0 < error.valid_up_to() => {
            leading_text(&bytes[..error.valid_up_to()])
        }
        text => text.ok(),
    }
}

/// Shortens text until it fits a result with its JSON escapes.
fn fit(mut text: &str) -> &str {
    while PAYLOAD_SIZE_MAX < Value::from(text).to_string().len() {
        text = &text[..text.floor_char_boundary(text.len() / 2)];
    }
    text
}
