//! Reads configuration files in JSON or XML.

use std::io::{Read, stdin};
use std::path::Path;

use env::UserFiles;
use s3_client::printable;

use crate::{Error, Result};

/// Maximum size of a configuration file. A lifecycle configuration has up to 1000 rules.
const FILE_SIZE_MAX: usize = 4 << 20;

/// Reads a file in UTF-8 or UTF-16. The path `-` is standard input.
pub(crate) fn read_text(path: &Path) -> Result<String> {
    let source: Box<dyn Read> = if path == Path::new("-") {
        Box::new(stdin())
    } else {
        Box::new(UserFiles.open(path).map_err(Error::file("open", path))?)
    };
    let mut bytes = Vec::new();
    source.take(FILE_SIZE_MAX as u64 + 1).read_to_end(&mut bytes).map_err(Error::file("read", path))?;
    if FILE_SIZE_MAX < bytes.len() {
        return Err(invalid(path, "the file is larger than 4 MiB"));
    }
    match s3_wire::read_text(&bytes).as_deref() {
        None => Err(invalid(path, "the file is not UTF-8 or UTF-16 text")),
        Some(text) if text.trim().is_empty() => Err(invalid(path, "the file is empty")),
        Some(text) => Ok(text.to_owned()),
    }
}

/// Reads a file and parses its text with `parse`.
pub(super) fn read_with<T>(path: &Path, parse: fn(&str) -> std::result::Result<T, String>) -> Result<T> {
    parse(&read_text(path)?).map_err(|reason| invalid(path, &reason))
}

fn invalid(path: &Path, reason: &str) -> Error {
    let path = if path == Path::new("-") { Path::new("standard input") } else { path };
    Error::Settings { path: path.to_owned(), reason: printable(reason).into_owned() }
}
