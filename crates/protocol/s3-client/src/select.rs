//! SelectObjectContent: the request, and the event stream of its response.

use std::collections::BTreeMap;

use bytes::{Bytes, BytesMut};
use crc_fast::{CrcAlgorithm, checksum};
use http::{Method, StatusCode};
use s3_wire::xml::Writer;

use crate::replicas::detail_path;
use crate::sign::Call;
use crate::{Download, Error, ObjectName, Result, Service};

/// The maximum size of one event, and of one record.
const SIZE_MAX: usize = 16 << 20;

const OPERATION: &str = "SelectObjectContent";

/// The format of the queried object.
#[derive(Clone, Copy)]
pub enum Format<'a> {
    /// CSV without comment lines. Quoted fields may contain line breaks.
    Csv {
        /// Whether the first line names the columns.
        has_header: bool,
        /// The field delimiter.
        delimiter: &'a str,
    },
    /// A JSON document.
    Json,
    /// One JSON value per line.
    JsonLines,
    /// Apache Parquet.
    Parquet,
}

/// The result of a query. Dropping it ends the query.
pub struct Records {
    download: Download,
    /// Received bytes that are not decoded yet.
    events: BytesMut,
    /// Decoded records that are not returned yet. A record can span events.
    lines: BytesMut,
    has_ended: bool,
}

impl Records {
    /// Starts a query whose records are JSON. `compression` is `NONE`, `GZIP` or `BZIP2`.
    ///
    /// # Errors
    ///
    /// Same as [`Service::buckets`].
    pub async fn query(
        service: &Service,
        name: ObjectName<'_>,
        sql: &str,
        format: Format<'_>,
        compression: &str,
    ) -> Result<Self> {
        let call = Call::new(Method::POST, detail_path(name, "select&select-type=2"));
        let download = service.pool.download(&call.with_document(request(sql, format, compression))?).await?;
        Ok(Self { download, events: BytesMut::new(), lines: BytesMut::new(), has_ended: false })
    }

    /// Returns the next record, or `None` once the server has confirmed that the result is complete.
    ///
    /// # Errors
    ///
    /// [`Error::Refused`] if the query fails; [`Error::InvalidResponse`] if the stream is damaged or incomplete.
    pub async fn next(&mut self) -> Result<Option<Bytes>> {
        loop {
            if let Some(end) = self.lines.iter().position(|byte| *byte == b'\n') {
                return Ok(Some(self.lines.split_to(end + 1).freeze().slice(..end)));
            }
            if self.has_ended {
                return if self.lines.is_empty() { Ok(None) } else { Err(damaged()) };
            }
            while !self.take_event()? {
                self.events.extend_from_slice(&self.download.next().await?.ok_or_else(damaged)?);
            }
        }
    }

    /// Decodes one event. Returns false if it has not been received completely.
    fn take_event(&mut self) -> Result<bool> {
        let Some(size) = self.events.first_chunk().map(|size| u32::from_be_bytes(*size) as usize) else {
            return Ok(false);
        };
        if SIZE_MAX < size.max(self.lines.len()) {
            return Err(damaged());
        }
        if self.events.len() < size {
            return Ok(false);
        }
        let event = self.events.split_to(size);
        let (headers, payload) = decode_event(&event).ok_or_else(damaged)?;
        let header = |name: &str| headers.get(name).copied().unwrap_or_default();
        match (header(":message-type"), header(":event-type")) {
            ("error", _) => {
                let mut error = Writer::without_namespace("Error");
                error.message("Code", header(":error-code"));
                error.message("Message", header(":error-message"));
                return Err(Error::refused(
                    Method::POST,
                    OPERATION.to_owned(),
                    StatusCode::BAD_REQUEST,
                    error.finish().as_bytes(),
                ));
            }
            (_, "Records") => self.lines.extend_from_slice(payload),
            (_, "End") => self.has_ended = true,
            _ => {}
        }
        Ok(true)
    }
}

/// Verifies an event's checksum, and returns its headers and its payload.
fn decode_event(event: &[u8]) -> Option<(BTreeMap<&str, &str>, &[u8])> {
    /// The type code of a string, which all headers of this operation have.
    const STRING: u8 = 7;
    let (covered, sum) = event.split_last_chunk()?;
    if checksum(CrcAlgorithm::Crc32IsoHdlc, covered) != u64::from(u32::from_be_bytes(*sum)) {
        return None;
    }
    // The prelude has the total size, the size of the headers and their checksum, of four bytes each.
    let headers_size = u32::from_be_bytes(*covered.get(4..)?.first_chunk()?) as usize;
    let (mut unread, payload) = covered.get(12..)?.split_at_checked(headers_size)?;
    let mut headers = BTreeMap::new();
    while let Some((size, rest)) = unread.split_first() {
        let (name, rest) = rest.split_at_checked(usize::from(*size))?;
        let (size, rest) = rest.strip_prefix(&[STRING])?.split_first_chunk()?;
        let (value, rest) = rest.split_at_checked(usize::from(u16::from_be_bytes(*size)))?;
        headers.insert(str::from_utf8(name).ok()?, str::from_utf8(value).ok()?);
        unread = rest;
    }
    Some((headers, payload))
}

fn request(sql: &str, format: Format<'_>, compression: &str) -> String {
    let mut request = Writer::new("SelectObjectContentRequest");
    request.text("Expression", sql);
    request.text("ExpressionType", "SQL");
    request.open("InputSerialization");
    request.text("CompressionType", compression);
    match format {
        Format::Csv { has_header, delimiter } => {
            request.open("CSV");
            request.text("FileHeaderInfo", if has_header { "USE" } else { "NONE" });
            request.text("FieldDelimiter", delimiter);
            request.text("Comments", "");
            request.text("AllowQuotedRecordDelimiter", "true");
        }
        Format::Json | Format::JsonLines => {
            request.open("JSON");
            request.text("Type", if matches!(format, Format::Json) { "DOCUMENT" } else { "LINES" });
        }
        Format::Parquet => request.open("Parquet"),
    }
    request.close();
    request.close();
    request.open("OutputSerialization");
    request.text("JSON", "");
    request.close();
    request.finish()
}

fn damaged() -> Error {
    Error::InvalidResponse { operation: OPERATION, what: "a complete and valid event stream" }
}
