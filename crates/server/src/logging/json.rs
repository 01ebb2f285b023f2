//! [`JsonLines`]: the log's JSON format.

use std::fmt;

use tracing::{Event, Subscriber};
use tracing_subscriber::field::RecordFields;
use tracing_subscriber::fmt::format::{Format, Json, Writer};
use tracing_subscriber::fmt::time::{FormatTime, SystemTime};
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields};
use tracing_subscriber::registry::LookupSpan;

/// The size of a timestamp, in bytes.
const TIMESTAMP_SIZE: usize = "2000-01-01T00:00:00.000000Z".len();

/// Writes the same lines as [`library_format`], which would take a twentieth of the CPU time of a small request.
/// Only the names of an event's own fields `level` and `target` differ.
pub(super) struct JsonLines;

fn library_format() -> Format<Json> {
    Format::default().json().flatten_event(true).with_current_span(false).with_span_list(false)
}

impl<S: Subscriber + for<'a> LookupSpan<'a>> FormatEvent<S, Self> for JsonLines {
    fn format_event(
        &self,
        context: &FmtContext<'_, S, Self>,
        mut writer: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        // Only the library can recover the target of a record from the `log` crate.
        if event.metadata().target() == "log" {
            return library_format().format_event(context, writer, event);
        }
        let mut timestamp = String::with_capacity(TIMESTAMP_SIZE);
        SystemTime.format_time(&mut Writer::new(&mut timestamp))?;
        writer.write_str(&telemetry::json_line(&timestamp, event))
    }
}

/// The lines omit spans, so the fields of a span need no formatting.
impl<'w> FormatFields<'w> for JsonLines {
    fn format_fields<R: RecordFields>(&self, _: Writer<'w>, _: R) -> fmt::Result {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::io;
    use std::sync::Arc;

    use parking_lot::Mutex;

    use super::*;

    #[derive(Default)]
    struct Lines(Mutex<Vec<String>>);

    impl io::Write for &Lines {
        fn write(&mut self, line: &[u8]) -> io::Result<usize> {
            let mut text = String::from_utf8(line.to_vec()).unwrap();
            let start = r#"{"timestamp":""#.len();
            text.replace_range(start..start + TIMESTAMP_SIZE, "");
            self.0.lock().push(text);
            Ok(line.len())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn the_lines_equal_those_of_the_library() {
        let log = || {
            let _span = tracing::info_span!("request", bucket = "b").entered();
            let key = "a\"\\\n\u{1b}ü";
            tracing::info!(target: "s3::access", key, size = 7_u64, offset = -1, ms = 0.5, ok = true, "about {key}");
            let error: &dyn std::error::Error = &io::Error::other(key);
            tracing::warn!(error, debug = ?key, text = %key, absent = None::<u64>, wide = u128::MAX, nan = f64::NAN);
        };
        let [ours, theirs] = [(); 2].map(|()| Arc::new(Lines::default()));
        let builder = |lines: &Arc<Lines>| tracing_subscriber::fmt().with_writer(lines.clone());
        tracing::subscriber::with_default(builder(&ours).fmt_fields(JsonLines).event_format(JsonLines).finish(), log);
        tracing::subscriber::with_default(builder(&theirs).event_format(library_format()).finish(), log);
        assert_eq!(ours.0.lock().len(), 2);
        assert_eq!(*ours.0.lock(), *theirs.0.lock());
    }

    #[test]
    fn a_field_does_not_replace_the_level_or_the_target() {
        let lines = Arc::new(Lines::default());
        let logger = tracing_subscriber::fmt().with_writer(lines.clone()).fmt_fields(JsonLines).event_format(JsonLines);
        tracing::subscriber::with_default(logger.finish(), || tracing::info!(target: "t", level = 8, target = "logs"));
        let expected = r#"{"timestamp":"","level":"INFO","event_level":8,"event_target":"logs","target":"t"}"#;
        assert_eq!(*lines.0.lock(), [format!("{expected}\n")]);
    }
}
