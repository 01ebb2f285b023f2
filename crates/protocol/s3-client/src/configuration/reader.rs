//! Parses the JSON or XML text of a configuration.

use std::fmt;

use serde::de::{Deserialize, Deserializer, Error as _, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Value};

use super::Node;
use super::schema::Field;

/// Parses JSON or XML, and validates it against `schema`.
pub(super) fn parse_document(text: &str, schema: &Field) -> Result<Node, String> {
    let document = if text.trim_start().starts_with('<') {
        let malformed = || format!("expected well-formed XML with the root element {}", schema.name);
        Node::parse(text.as_bytes(), schema.name).ok_or_else(malformed)
    } else {
        schema.decode(&parse_json(text)?)
    };
    schema.validate(document?)
}

/// Parses JSON. A repeated key is an error, because one of its values would be lost.
///
/// # Errors
///
/// Returns the reason why the text is invalid, for display.
pub fn parse_json(text: &str) -> Result<Value, String> {
    serde_json::from_str(text).map(|UniqueKeys(value)| value).map_err(|error| {
        let line = text.lines().nth(error.line().saturating_sub(1)).unwrap_or_default().trim_start();
        let advice = match line.chars().next() {
            Some('`') => ": remove the Markdown code fence",
            Some('/' | '#') => ": JSON does not allow comments",
            _ => "",
        };
        format!("invalid JSON: {error}{advice}")
    })
}

/// A JSON value in which no object has a key twice.
struct UniqueKeys(Value);

struct UniqueKeysVisitor;

impl<'de> Deserialize<'de> for UniqueKeys {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(UniqueKeysVisitor).map(Self)
    }
}

impl<'de> Visitor<'de> for UniqueKeysVisitor {
    type Value = Value;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a JSON value")
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_i64<E>(self, value: i64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_u64<E>(self, value: u64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_f64<E>(self, value: f64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_str<E>(self, value: &str) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Value, A::Error> {
        let mut list = Vec::new();
        while let Some(UniqueKeys(item)) = items.next_element()? {
            list.push(item);
        }
        Ok(list.into())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Value, A::Error> {
        let mut object = Map::new();
        while let Some((key, UniqueKeys(value))) = entries.next_entry::<String, _>()? {
            if object.insert(key.clone(), value).is_some() {
                return Err(A::Error::custom(format!("{key} is repeated")));
            }
        }
        Ok(object.into())
    }
}
