//! The placeholders of `mc find --print` and `--exec`.

use std::process::{Command, Stdio};

use http::Method;

use super::text;
use crate::bulk::entries::Entry;
use crate::commands::share::VALID_MAX;
use crate::services::place::Place;
use crate::{Error, Result};

/// Runs `command` for one match. The command is split into words first, so a key cannot add arguments.
pub(super) fn execute(command: &str, entry: &Entry, key: &str) -> Result<()> {
    let words = shlex::split(command).unwrap_or_default();
    let words = words.iter().map(|word| fill(word, entry, key)).collect::<Result<Vec<_>>>()?;
    let (program, arguments) = words.split_first().ok_or(Error::Usage("--exec is empty or has an open quote"))?;
    let status = Command::new(program).args(arguments).stdin(Stdio::null()).status();
    match status.map_err(Error::file("run", program))? {
        status if status.success() => Ok(()),
        status => Err(Error::Refused { place: key.to_owned(), message: format!("{program} failed with {status}") }),
    }
}

/// Replaces the placeholders in `format`, in one pass. A name in quotes, as in `{"base"}`, quotes the value.
pub(super) fn fill(format: &str, entry: &Entry, key: &str) -> Result<String> {
    let mut pieces = format.split('{');
    let mut result = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let (name, rest) = piece.split_once('}').unwrap_or(("{", ""));
        let quoted = name.strip_prefix('"').and_then(|name| name.strip_suffix('"'));
        result += &match value(quoted.unwrap_or(name), entry, key)? {
            Some(value) if quoted.is_some() => format!("{}{rest}", serde_json::Value::from(value)),
            Some(value) => value + rest,
            None => format!("{{{piece}"),
        };
    }
    Ok(result)
}

fn value(name: &str, Entry { place, object, .. }: &Entry, key: &str) -> Result<Option<String>> {
    Ok(Some(match (name, place) {
        ("", _) => key.to_owned(),
        ("base", _) => base(key).to_owned(),
        ("dir", _) => key.rsplit_once('/').map_or(".", |(folder, _)| folder).to_owned(),
        ("size", _) => text::size(object.size),
        ("time", _) => text::date(object.modified),
        ("version", _) => object.version_id().unwrap_or_default().to_owned(),
        ("url", Place::Remote(remote)) => {
            let url = remote.service.presign(Method::GET, &remote.bucket, &remote.key, object.version_id(), VALID_MAX);
            url.map_err(remote.error())?
        }
        ("url", Place::Local(_)) => return Err(Error::NoPlace { name: key.to_owned() }),
        _ => return Ok(None),
    }))
}

/// Returns the last part of a path, without a trailing slash.
pub(super) fn base(path: &str) -> &str {
    path.trim_end_matches('/').rsplit('/').next().unwrap_or(path)
}
