//! Reads configuration files in JSON or XML.

use std::fmt;
use std::io::{Read, stdin};
use std::path::Path;

use env::UserFiles;
use s3_client::printable;
use serde::de::{Deserialize, Deserializer, Error as _, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Value};

use super::Node;
use super::schema::Field;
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

/// Reads a JSON or XML file, and validates it against `schema`.
pub(super) fn read_document(path: &Path, schema: &Field) -> Result<Node> {
    let text = read_text(path)?;
    let document = if text.trim_start().starts_with('<') {
        let malformed = || format!("expected well-formed XML with the root element {}", schema.name);
        Node::parse(text.as_bytes(), schema.name).ok_or_else(malformed)
    } else {
        schema.decode(&parse_json(path, &text)?)
    };
    document.and_then(|document| schema.validate(document)).map_err(|reason| invalid(path, &reason))
}

/// Parses the JSON text of the file at `path`. A repeated key is an error, because one of its values would be lost.
pub(super) fn parse_json(path: &Path, text: &str) -> Result<Value> {
    let parsed = serde_json::from_str(text).map(|UniqueKeys(value)| value);
    parsed.map_err(|error| invalid(path, &format!("invalid JSON: {error}")))
}

pub(super) fn invalid(path: &Path, reason: &str) -> Error {
    let path = if path == Path::new("-") { Path::new("standard input") } else { path };
    Error::Settings { path: path.to_owned(), reason: printable(reason).into_owned() }
}

/// A JSON value in which no object has a key twice.
struct UniqueKeys(Value);

struct UniqueKeysVisitor;

impl<'de> Deserialize<'de> for UniqueKeys {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> std::result::Result<Self, D::Error> {
        deserializer.deserialize_any(UniqueKeysVisitor).map(Self)
    }
}

impl<'de> Visitor<'de> for UniqueKeysVisitor {
    type Value = Value;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a JSON value")
    }

    fn visit_unit<E>(self) -> std::result::Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_bool<E>(self, value: bool) -> std::result::Result<Value, E> {
        Ok(value.into())
    }

    fn visit_i64<E>(self, value: i64) -> std::result::Result<Value, E> {
        Ok(value.into())
    }

    fn visit_u64<E>(self, value: u64) -> std::result::Result<Value, E> {
        Ok(value.into())
    }

    fn visit_f64<E>(self, value: f64) -> std::result::Result<Value, E> {
        Ok(value.into())
    }

    fn visit_str<E>(self, value: &str) -> std::result::Result<Value, E> {
        Ok(value.into())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> std::result::Result<Value, A::Error> {
        let mut list = Vec::new();
        while let Some(UniqueKeys(item)) = items.next_element()? {
            list.push(item);
        }
        Ok(list.into())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> std::result::Result<Value, A::Error> {
        let mut object = Map::new();
        while let Some((key, UniqueKeys(value))) = entries.next_entry::<String, _>()? {
            if object.insert(key.clone(), value).is_some() {
                return Err(A::Error::custom(format!("{key} is repeated")));
            }
        }
        Ok(object.into())
    }
}
