//! [`Output`]: what a command says, to people or to programs.

use std::io::{IsTerminal, Write, stderr, stdout};
use std::sync::atomic::{AtomicU64, Ordering};

use indicatif::{ProgressBar, ProgressStyle};
use parking_lot::{Mutex, MutexGuard};
use s3_client::printable_json;
use serde::Serialize;

use crate::{Error, Result};

/// Results go to standard output, a line each; what went wrong and how far the work is to standard error.
pub struct Output {
    form: Form,
    /// The progress bar in the last line of the terminal.
    bar: Mutex<Option<ProgressBar>>,
    failures: AtomicU64,
}

/// For whom results are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    /// Text for people.
    Text,
    /// One JSON object a line.
    Json,
}

#[derive(Serialize)]
struct Failure<'a> {
    status: &'static str,
    error: &'a str,
}

impl Output {
    /// Writes results in this form.
    pub fn new(form: Form) -> Self {
        Self { form, bar: Mutex::new(None), failures: AtomicU64::new(0) }
    }

    pub(crate) fn is_json(&self) -> bool {
        self.form == Form::Json
    }

    /// Whether somebody watches who wants to know how far the work is.
    pub(crate) fn is_watched(&self) -> bool {
        self.form == Form::Text && stderr().is_terminal()
    }

    /// Writes one result: `event` for programs, `text` for people.
    ///
    /// # Errors
    ///
    /// [`Error::Pipe`] when nobody reads it any more.
    pub(crate) fn tell(&self, event: &impl Serialize, text: impl FnOnce() -> String) -> Result<()> {
        let line = match self.form {
            Form::Text => text(),
            Form::Json => {
                let document = serde_json::to_string(event).expect("events are plain values, which always encode");
                printable_json(&document).into_owned()
            }
        };
        self.write(format!("{line}\n").as_bytes())
    }

    /// Writes bytes as they are.
    ///
    /// # Errors
    ///
    /// As [`Output::tell`].
    pub(crate) fn write(&self, bytes: &[u8]) -> Result<()> {
        let _bar = self.clear_bar();
        stdout().write_all(bytes).map_err(Error::Pipe)
    }

    /// Says what went wrong with one of many things; the command goes on, and fails in the end.
    pub(crate) fn fail(&self, error: &Error) {
        self.failures.fetch_add(1, Ordering::Relaxed);
        let text = error.to_string();
        if self.is_json() {
            // Programs read one stream. If it is closed, the next result ends the command.
            let _ = self.tell(&Failure { status: "error", error: &text }, String::new);
        } else {
            self.notice(&text);
        }
    }

    /// Says something that is no failure.
    pub(crate) fn notice(&self, text: &str) {
        let _bar = self.clear_bar();
        // Nobody reads: nobody misses it.
        let _ = writeln!(stderr(), "stonecrop: {text}");
    }

    /// Draws the progress bar anew, with `text` cut to the terminal's width.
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

    /// Takes the bar away; none is drawn while the result is held.
    pub(crate) fn clear_bar(&self) -> MutexGuard<'_, Option<ProgressBar>> {
        let mut bar = self.bar.lock();
        if let Some(bar) = bar.take() {
            bar.finish_and_clear();
        }
        bar
    }

    /// How many things went wrong so far.
    pub fn failures(&self) -> u64 {
        self.failures.load(Ordering::Relaxed)
    }
}
