//! [`Output`]: encodes results as CSV or JSON, and batches them into events.

use s3_wire::xml::Writer;

use crate::error::Result;
use crate::event;
use crate::memory::check_record_size;
use crate::query::{Dialect, OutputFormat, Query};
use crate::session::Session;
use crate::value::{JsonWriter, Value};

/// Result records are sent once there are this many bytes of them. An event holds whole records.
const BATCH_SIZE: usize = 64 << 10;

/// The number of input bytes after which progress is reported and the buffered records are sent.
const PROGRESS_STEP: u64 = 16 << 20;

pub(crate) struct Output<'a> {
    session: &'a Session<'a>,
    query: &'a Query,
    batch: String,
    returned: u64,
    progress_due: u64,
}

/// A result record that is being written to the output.
pub(crate) struct Record<'a> {
    format: &'a OutputFormat,
    batch: &'a mut String,
    start: usize,
    is_empty: bool,
}

impl<'a> Output<'a> {
    pub(crate) fn new(session: &'a Session<'a>, query: &'a Query) -> Self {
        Self { session, query, batch: String::new(), returned: 0, progress_due: PROGRESS_STEP }
    }

    pub(crate) fn record(&mut self) -> Record<'_> {
        Record { format: &self.query.output, start: self.batch.len(), batch: &mut self.batch, is_empty: true }
    }

    /// Sends a progress event or the buffered records if they are due.
    pub(crate) fn keep_up(&mut self) -> Result<()> {
        if self.progress_due <= self.session.processed.get() {
            self.send_progress()?;
        }
        if self.batch.len() < BATCH_SIZE { Ok(()) } else { self.send_records() }
    }

    pub(crate) fn finish(mut self) -> Result<()> {
        self.send_progress()?;
        self.send_counts("Stats")?;
        self.session.host.send(event::without_payload("End"))
    }

    fn send_records(&mut self) -> Result<()> {
        if self.batch.is_empty() {
            return Ok(());
        }
        let message = event::with_payload("Records", "application/octet-stream", &self.batch);
        self.returned += self.batch.len() as u64;
        self.batch.clear();
        self.session.host.send(message)
    }

    fn send_progress(&mut self) -> Result<()> {
        self.progress_due = self.session.processed.get() + PROGRESS_STEP;
        self.send_records()?;
        if self.query.reports_progress { self.send_counts("Progress") } else { Ok(()) }
    }

    fn send_counts(&self, name: &'static str) -> Result<()> {
        let mut document = Writer::without_namespace(name);
        document.value("BytesScanned", self.session.scanned.get());
        document.value("BytesProcessed", self.session.processed.get());
        document.value("BytesReturned", self.returned);
        self.session.host.send(event::with_payload(name, "text/xml", &document.finish()))
    }
}

impl Record<'_> {
    pub(crate) fn add(&mut self, name: &str, value: &Value) -> Result<()> {
        match self.format {
            OutputFormat::Json { .. } if matches!(value, Value::Missing) => return Ok(()),
            OutputFormat::Json { .. } => {
                self.batch.push(if self.is_empty { '{' } else { ',' });
                JsonWriter::new(self.batch).field(name, value)?;
            }
            OutputFormat::Csv { dialect, always_quotes } => {
                self.batch.push_str(if self.is_empty { "" } else { &dialect.field_delimiter });
                let text = value.to_text()?;
                if !dialect.quote.is_empty() && (*always_quotes || needs_quotes(dialect, &text)) {
                    self.batch.push_str(&quoted(dialect, &text));
                } else {
                    self.batch.push_str(&text);
                }
            }
        }
        self.is_empty = false;
        check_record_size(self.batch.len() - self.start)
    }

    pub(crate) fn end(self) {
        match self.format {
            OutputFormat::Json { record_delimiter } => {
                self.batch.extend([if self.is_empty { "{}" } else { "}" }, record_delimiter]);
            }
            OutputFormat::Csv { dialect, .. } => self.batch.push_str(&dialect.record_delimiter),
        }
    }
}

fn needs_quotes(dialect: &Dialect, text: &str) -> bool {
    let special = [&dialect.field_delimiter, &dialect.record_delimiter, &dialect.quote, "\r\n"];
    special.iter().flat_map(|mark| mark.chars()).any(|character| text.contains(character))
}

fn quoted(Dialect { quote, escape, .. }: &Dialect, text: &str) -> String {
    let mut quoted = quote.clone();
    for character in text.chars() {
        if quote.starts_with(character) || escape.starts_with(character) {
            quoted.push_str(escape);
        }
        quoted.push(character);
    }
    quoted + quote
}
