//! Log events as lines of JSON. Every request has one, so the encoder writes straight into one buffer.
//!
//! The encoder is in this crate because release builds optimise the server's crate only at level 1 (decision 0001).

use std::fmt;

use serde::Serialize;
use tracing::Event;
use tracing::field::{Field, Visit};

/// A size that holds the line of a usual request, in bytes.
const LINE_SIZE_USUAL: usize = 640;

/// Returns `event` as one flat JSON object and a line feed: `timestamp`, `level`, the event's fields, and `target`.
/// A field with one of these three names gets the prefix `event_`, so that no key occurs twice.
pub fn json_line(timestamp: &str, event: &Event<'_>) -> String {
    let mut line = Line(Vec::with_capacity(LINE_SIZE_USUAL));
    line.add("timestamp", timestamp);
    line.add("level", event.metadata().level().as_str());
    event.record(&mut line);
    line.add("target", event.metadata().target());
    line.0.extend_from_slice(b"}\n");
    // JSON is UTF-8.
    String::from_utf8(line.0).unwrap_or_default()
}

/// An object that lacks its closing brace.
struct Line(Vec<u8>);

impl Line {
    fn add_field(&mut self, field: &Field, value: impl Serialize) {
        match field.name() {
            name @ ("timestamp" | "level" | "target") => self.add(&format!("event_{name}"), value),
            name => self.add(name, value),
        }
    }

    fn add(&mut self, name: &str, value: impl Serialize) {
        self.0.push(if self.0.is_empty() { b'{' } else { b',' });
        // Neither a scalar nor a vector causes an error.
        let _ = serde_json::to_writer(&mut self.0, name);
        self.0.push(b':');
        let _ = serde_json::to_writer(&mut self.0, &value);
    }
}

impl Visit for Line {
    fn record_f64(&mut self, field: &Field, value: f64) {
        self.add_field(field, value);
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        self.add_field(field, value);
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.add_field(field, value);
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.add_field(field, value);
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.add_field(field, value);
    }

    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        self.add_field(field, format_args!("{value:?}"));
    }
}
