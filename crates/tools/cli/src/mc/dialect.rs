//! [`McDialect`]: the output of `mc` for results and errors.

use s3_client::{Refusal, printable};
use serde_json::{Value, json};

use super::globals::Globals;
use super::results::Results;
use crate::terminal::output::{Dialect, Message, Topic};
use crate::{Error, Result, Shell};

/// Prints one result: the object `fields` with `"status": "success"` for `--json`, and `text` otherwise. Unprintable
/// characters other than line breaks and tabs are escaped.
pub(super) fn success(shell: &Shell, mut fields: Value, text: &str) -> Result<()> {
    fields["status"] = "success".into();
    let escaped = |line: &str| line.split('\t').map(printable).collect::<Vec<_>>().join("\t");
    shell.output.report(&fields, || text.split('\n').map(escaped).collect::<Vec<_>>().join("\n"))
}

/// Adds the keys of Stonecrop's result `native` to the `fields` of `mc`, also in nested objects. Released scripts read
/// these keys. For a key that both have, the value of `mc` applies.
pub(super) fn with_native(mut fields: Value, native: Value) -> Value {
    if let (Value::Object(fields), Value::Object(native)) = (&mut fields, native) {
        for (key, value) in native {
            match fields.get_mut(&key) {
                Some(own) => *own = with_native(own.take(), value),
                None => drop(fields.insert(key, value)),
            }
        }
    }
    fields
}

/// Formats the results and errors of one command as `mc` does.
pub(super) struct McDialect {
    /// The command with its subcommands, such as `alias set`.
    command: String,
    has_details: bool,
    results: Results,
}

impl McDialect {
    pub(super) fn new(command: String, globals: &Globals) -> Self {
        Self { command, has_details: globals.debug, results: Results::default() }
    }
}

impl Dialect for McDialect {
    fn result(&self, topic: Topic, event: Value) -> Option<Message> {
        self.results.translate(&self.command, topic, event)
    }

    fn failure(&self, error: &Error) -> Message {
        let (place, cause, fields) = match refusal(error) {
            Some((place, Refusal { code, message })) => {
                let is_missing = matches!(code.as_str(), "NoSuchKey" | "NotFound");
                let cause = if is_missing { "Object does not exist" } else { &message };
                let cause = if cause.is_empty() { &code } else { cause };
                (format!(" for `{place}`"), cause.to_owned(), json!({ "Code": code, "Message": message }))
            }
            None if matches!(error, Error::Exists { .. }) => {
                (String::new(), format!("Overwrite not allowed: {error}"), json!({}))
            }
            None => (String::new(), error.to_string(), json!({})),
        };
        let message = format!("Unable to run `{}`{place}.", self.command);
        let details = if self.has_details { format!(" {error:?}") } else { String::new() };
        let text = printable(&format!("mc: <ERROR> {message} {}.{details}", cause.trim_end_matches('.'))).into_owned();
        let mut error = json!({ "message": message, "cause": { "message": cause, "error": fields }, "type": "fatal" });
        if self.has_details {
            error["trace"] = json!([details.trim()]);
        }
        Message { json: json!({ "status": "error", "error": error }), text }
    }
}

/// Returns the location and the S3 error that `mc` would report. Scripts search for these codes and messages.
fn refusal(error: &Error) -> Option<(&str, Refusal)> {
    let (place, code, message) = match error {
        Error::Service { place, source } => return Some((place, source.refusal()?)),
        Error::Nothing { name } => (name, "NoSuchKey", "The specified key does not exist."),
        Error::BucketExists { name } => (
            name,
            "BucketAlreadyOwnedByYou",
            "Your previous request to create the named bucket succeeded and you already own it.",
        ),
        Error::Unset { place, code, message } => (place, *code, *message),
        _ => return None,
    };
    Some((place, Refusal { code: code.to_owned(), message: message.to_owned() }))
}
