//! The configuration file: TOML, with the names of the settings as keys.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use env::Files;
use serde::Deserialize;
use serde::de::IgnoredAny;

use super::{Error, Settings};

/// Maximum size of the configuration file, in bytes. A larger file is refused, in case a device or a log is given by
/// mistake.
const FILE_SIZE_MAX: u64 = 1024 * 1024;

/// Reads the configuration file at `path`. Returns its settings and the names of those that it sets.
pub(super) fn read(path: &Path, files: &dyn Files) -> Result<(Settings, BTreeSet<String>), Error> {
    let read_error = |source| Error::Read { path: path.to_owned(), source };
    let file = files.open(path, env::OpenMode::Read).map_err(read_error)?;
    let size = file.size().map_err(read_error)?;
    if FILE_SIZE_MAX < size {
        return Err(read_error(std::io::Error::other("the file is larger than 1 MiB")));
    }
    let mut bytes = vec![0; usize::try_from(size).unwrap_or(0)];
    file.read_exact_at(&mut bytes, 0).map_err(read_error)?;
    if matches!(bytes[..], [0xFF, 0xFE, ..] | [0xFE, 0xFF, ..] | [_, 0, ..] | [0, _, ..]) {
        return Err(Error::Utf16 { path: path.to_owned() });
    }
    parse(&bytes)
        .map_err(|source| Error::Parse { path: path.to_owned(), source: Box::new(without_urls(source, &bytes)) })
}

/// Removes URLs from a parse error. The parser quotes the faulty line, and a target URL may contain a password.
fn without_urls(error: toml::de::Error, bytes: &[u8]) -> toml::de::Error {
    if !error.to_string().contains("://") {
        return error;
    }
    let start = error.span().map_or(0, |span| span.start);
    let line = 1 + bytes.iter().take(start).filter(|byte| **byte == b'\n').count();
    let reason = if error.message().contains("://") { "the value has the wrong type" } else { error.message() };
    serde::de::Error::custom(format!("line {line} (not shown because it contains a URL): {reason}"))
}

/// Parses the configuration file once per group of settings. `serde` could flatten the groups, but its errors would
/// then lack line numbers.
fn parse(bytes: &[u8]) -> Result<(Settings, BTreeSet<String>), toml::de::Error> {
    let keys: BTreeMap<Key, IgnoredAny> = toml::from_slice(bytes)?;
    let settings = Settings {
        basic: toml::from_slice(bytes)?,
        clients: toml::from_slice(bytes)?,
        tls: toml::from_slice(bytes)?,
        memory: toml::from_slice(bytes)?,
        background: toml::from_slice(bytes)?,
        nodes: toml::from_slice(bytes)?,
        encryption: toml::from_slice(bytes)?,
        log: toml::from_slice(bytes)?,
        observers: toml::from_slice(bytes)?,
        targets: toml::from_slice(bytes)?,
        login: toml::from_slice(bytes)?,
        root: toml::from_slice(bytes)?,
        first_start: toml::from_slice(bytes)?,
        volume: toml::from_slice(bytes)?,
    };
    Ok((settings, keys.into_keys().map(|Key(name)| name).collect()))
}

/// A key of the configuration file, which must name a setting. Other keys are refused, so that a misspelt one is
/// noticed.
#[derive(PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(try_from = "String")]
struct Key(String);

impl TryFrom<String> for Key {
    type Error = String;

    fn try_from(name: String) -> Result<Self, String> {
        let names = Settings::names();
        if names.contains(&name) {
            return Ok(Self(name));
        }
        Err(format!("unknown field `{name}`, expected one of `{}`", names.join("`, `")))
    }
}
