//! Terminal output: colours, tables, progress, prompts, and escaping of untrusted names.
//!
//! The commands for buckets and files print through `output`. The other commands use the functions of this module.
//!
//! Text is always built with colours. [`print()`] strips them for files, pipes and terminals without colour support,
//! and when `NO_COLOR` is set.

mod consent;
pub(crate) mod output;
pub(crate) mod progress;
pub(crate) mod quantity;
mod status_line;
mod table;
pub(crate) mod text;

use std::io::{IsTerminal, Write};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use anstyle::{AnsiColor, Style};
use s3_client::{printable, printable_json};
use serde::Serialize;
use serde_json::Value;

pub use consent::confirm_on_terminal;
pub use quantity::span;
pub use text::format_time;

pub(crate) use consent::Consent;
pub(crate) use status_line::StatusLine;
pub(crate) use table::{Column, Table};

/// Whether standard output already has a complete JSON document. The flag is global because that stream is.
static HAS_DOCUMENT: AtomicBool = AtomicBool::new(false);

/// The style of a piece of text, mostly by severity.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tone {
    /// Healthy.
    Good,
    /// A warning.
    Fair,
    /// Action is required.
    Bad,
    /// Neutral.
    Plain,
    /// A heading.
    Title,
}

impl Tone {
    fn style(self) -> Style {
        match self {
            Self::Good => AnsiColor::Green.on_default(),
            Self::Fair => AnsiColor::Yellow.on_default(),
            Self::Bad => AnsiColor::Red.on_default().bold(),
            Self::Plain => Style::new(),
            Self::Title => Style::new().bold(),
        }
    }

    /// Returns `text` in the colour of this tone.
    pub fn paint(self, text: &str) -> String {
        let style = self.style();
        format!("{style}{text}{style:#}")
    }
}

/// Prints to standard output. Write errors are ignored, because a reader such as `head` may close the pipe.
pub fn print(text: &str) {
    drop(anstream::stdout().write_all(text.as_bytes()));
}

/// Prints a value as indented JSON.
///
/// # Errors
///
/// Fails if the value cannot be serialized.
pub fn print_json(response: &impl Serialize) -> anyhow::Result<()> {
    print(&format!("{}\n", printable_json(&serde_json::to_string_pretty(response)?)));
    HAS_DOCUMENT.store(true, Relaxed);
    Ok(())
}

/// Prints a value as one line of JSON.
///
/// # Errors
///
/// Fails if the value cannot be serialized.
pub fn print_json_line(response: &impl Serialize) -> anyhow::Result<()> {
    print(&format!("{}\n", printable_json(&serde_json::to_string(response)?)));
    Ok(())
}

/// Prints an error in the JSON format that all commands share. After [`print_json`], the error goes to standard error,
/// so that standard output remains one document.
pub fn print_json_error(message: &str) {
    let line = format!("{}\n", printable_json(&json_error(message).to_string()));
    if HAS_DOCUMENT.load(Relaxed) { eprint!("{line}") } else { print(&line) }
}

fn json_error(message: &str) -> Value {
    serde_json::json!({ "status": "error", "error": message })
}

/// Returns whether standard output is a terminal.
pub(crate) fn is_watched() -> bool {
    std::io::stdout().is_terminal()
}

/// Escapes unprintable characters in `text`. Names may contain any character.
pub fn plain(text: &str) -> String {
    printable(text).into_owned()
}

/// Escapes unprintable characters in all string values of a response.
pub(crate) fn plain_response(response: &Value) -> Value {
    match response {
        Value::String(text) => Value::String(plain(text)),
        Value::Array(list) => list.iter().map(plain_response).collect(),
        Value::Object(fields) => {
            Value::Object(fields.iter().map(|(name, field)| (name.clone(), plain_response(field))).collect())
        }
        other => other.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_stay_text() {
        assert_eq!(plain("photos/ä\u{1f600}"), "photos/ä\u{1f600}");
        assert_eq!(plain("a\u{1b}[2Jb\n\u{202e}c"), "a\\u{1b}[2Jb\\n\\u{202e}c");
        let response = serde_json::json!({ "names": ["a\u{9b}2J"] });
        assert_eq!(plain_response(&response), serde_json::json!({ "names": ["a\\u{9b}2J"] }));
        let document = serde_json::to_string_pretty(&response).unwrap();
        let printed = printable_json(&document);
        assert!(!printed.contains('\u{9b}'));
        assert_eq!(serde_json::from_str::<Value>(&printed).unwrap(), response, "JSON parsers read the original name");
    }
}
