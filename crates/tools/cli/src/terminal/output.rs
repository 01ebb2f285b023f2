//! [`Output`]: prints the results and errors of a command, as text or JSON.

use std::io::{IsTerminal, Write, stderr, stdout};
use std::sync::atomic::{AtomicU64, Ordering};

use indicatif::{ProgressBar, ProgressStyle};
use parking_lot::{Mutex, MutexGuard};
use s3_client::printable_json;
use serde::Serialize;

use crate::{Error, Result};

/// Writes results to standard output, one per line. Errors and progress go to standard error.
pub(crate) struct Output {
    form: Form,
    /// The progress bar in the last line of the terminal.
    bar: Mutex<Option<ProgressBar>>,
    failures: AtomicU64,
    has_progress: bool,
    dialect: Option<Box<dyn Dialect>>,
}

/// The wording of another client, which replaces Stonecrop's.
pub(crate) trait Dialect: Send + Sync {
    /// Formats an error.
    fn failure(&self, error: &Error) -> Message;

    /// Formats a result, given Stonecrop's JSON for it. `None` prints nothing.
    fn result(&self, topic: Topic, event: serde_json::Value) -> Option<Message>;
}

/// The kinds of results that a [`Dialect`] formats.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Topic {
    Copy,
    CopyTotals,
    /// The upload of standard input, which follows its totals.
    Stream,
    Deletion,
    DeletionTotals,
    NewBucket,
    RemovedBucket,
    Difference,
}

/// One result or error in both output formats.
pub(crate) struct Message {
    pub(crate) json: serde_json::Value,
    pub(crate) text: String,
}

/// The output format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Form {
    /// Text for people.
    Text,
    /// Print results as one JSON object per line.
    Json,
}

impl Output {
    /// Creates an output with this format.
    pub(crate) fn new(form: Form) -> Self {
        Self { form, bar: Mutex::new(None), failures: AtomicU64::new(0), has_progress: true, dialect: None }
    }

    /// Disables the progress bar.
    pub(crate) fn without_progress(self) -> Self {
        Self { has_progress: false, ..self }
    }

    /// Selects the wording of another client.
    pub(crate) fn in_dialect(self, dialect: impl Dialect + 'static) -> Self {
        Self { dialect: Some(Box::new(dialect)), ..self }
    }

    pub(crate) fn is_json(&self) -> bool {
        self.form == Form::Json
    }

    /// Returns whether a progress bar should be shown: the format is text and standard error is a terminal.
    pub(crate) fn is_watched(&self) -> bool {
        self.has_progress && self.form == Form::Text && stderr().is_terminal()
    }

    /// Prints one result: `event` in JSON format, or `text` otherwise.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Pipe`] if standard output is closed.
    pub(crate) fn report(&self, event: &impl Serialize, text: impl FnOnce() -> String) -> Result<()> {
        let line = match self.form {
            Form::Text => text(),
            Form::Json => {
                let document = serde_json::to_string(event).expect("events are plain values, which always serialize");
                printable_json(&document).into_owned()
            }
        };
        self.write(format!("{line}\n").as_bytes())
    }

    /// Prints one result like [`Output::report`], in the dialect if there is one.
    pub(crate) fn report_as(&self, topic: Topic, event: &impl Serialize, text: impl FnOnce() -> String) -> Result<()> {
        let Some(dialect) = &self.dialect else { return self.report(event, text) };
        let message = dialect.result(topic, serde_json::json!(event));
        message.map_or(Ok(()), |Message { json, text }| self.report(&json, || text))
    }

    /// Writes raw bytes to standard output.
    ///
    /// # Errors
    ///
    /// Fails like [`Output::report`].
    pub(crate) fn write(&self, bytes: &[u8]) -> Result<()> {
        let _bar = self.clear_bar();
        stdout().write_all(bytes).map_err(Error::Pipe)
    }

    /// Reports the failure of one item. The command continues, and exits with an error at the end.
    pub(crate) fn fail(&self, error: &Error) {
        self.count_failure();
        self.warn(error);
    }

    /// Makes the command exit with an error at the end, without a message.
    pub(crate) fn count_failure(&self) {
        self.failures.fetch_add(1, Ordering::Relaxed);
    }

    /// Prints an error that does not affect the exit code.
    pub(crate) fn warn(&self, error: &Error) {
        let Message { json, text } = match &self.dialect {
            Some(dialect) => dialect.failure(error),
            None => Message { json: super::json_error(&error.to_string()), text: format!("stonecrop: {error}") },
        };
        if self.is_json() {
            // JSON errors go to standard output, so that programs read one stream. If that stream is closed, printing
            // the next result ends the command.
            let _ = self.report(&json, String::new);
        } else {
            self.write_error(&text);
        }
    }

    /// Prints a message to standard error without counting a failure.
    pub(crate) fn notice(&self, text: &str) {
        self.write_error(&format!("stonecrop: {text}"));
    }

    fn write_error(&self, line: &str) {
        let _bar = self.clear_bar();
        // A closed standard error is ignored.
        let _ = writeln!(stderr(), "{line}");
    }

    /// Redraws the progress bar, with `text` truncated to the width of the terminal.
    pub(crate) fn draw(&self, done: u64, all: Option<u64>, text: String) {
        let mut bar = self.bar.lock();
        let bar = bar.get_or_insert_with(|| {
            let style = ProgressStyle::with_template("[{bar:10}] {wide_msg}").expect("the template is valid");
            ProgressBar::no_length().with_style(style.progress_chars("=> "))
        });
        if let Some(all) = all {
            bar.set_length(all);
        }
        bar.set_position(done);
        bar.set_message(text);
    }

    /// Erases the progress bar. It is not redrawn while the returned guard is held.
    pub(crate) fn clear_bar(&self) -> MutexGuard<'_, Option<ProgressBar>> {
        let mut bar = self.bar.lock();
        if let Some(bar) = bar.take() {
            bar.finish_and_clear();
        }
        bar
    }

    /// Returns the number of failures so far.
    pub(crate) fn failures(&self) -> u64 {
        self.failures.load(Ordering::Relaxed)
    }
}
