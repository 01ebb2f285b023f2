//! Serialization of JSON, without white space.

use std::fmt::Write;

use super::{Json, Object};

impl Object<'_> {
    pub(crate) fn to_text(&self) -> String {
        let mut text = String::with_capacity(self.size());
        self.write(&mut text);
        text
    }

    /// Returns an upper bound of the text's size, so that a large buffer never doubles.
    fn size(&self) -> usize {
        2 + self.members().iter().map(|(name, value)| string_size(name) + value.size() + 2).sum::<usize>()
    }

    fn write(&self, text: &mut String) {
        text.push('{');
        for (index, (name, value)) in self.members().iter().enumerate() {
            if 0 < index {
                text.push(',');
            }
            write_string(text, name);
            text.push(':');
            value.write(text);
        }
        text.push('}');
    }
}

impl Json<'_> {
    fn size(&self) -> usize {
        match self {
            Self::Null | Self::Bool(_) | Self::Integer(_) => "-9223372036854775808".len(),
            Self::Number(number) => number.len(),
            Self::String(string) => string_size(string),
            Self::Array(elements) => 2 + elements.iter().map(|element| element.size() + 1).sum::<usize>(),
            Self::Object(object) => object.size(),
            Self::Raw(raw) => raw.len(),
        }
    }

    fn write(&self, text: &mut String) {
        match self {
            Self::Null => text.push_str("null"),
            Self::Bool(value) => text.push_str(if *value { "true" } else { "false" }),
            Self::Integer(value) => write!(text, "{value}").expect("writing to a string succeeds"),
            Self::Number(number) => text.push_str(number),
            Self::String(string) => write_string(text, string),
            Self::Array(elements) => {
                text.push('[');
                for (index, element) in elements.iter().enumerate() {
                    if 0 < index {
                        text.push(',');
                    }
                    element.write(text);
                }
                text.push(']');
            }
            Self::Object(object) => object.write(text),
            Self::Raw(raw) => text.push_str(raw),
        }
    }
}

fn string_size(string: &str) -> usize {
    escaped(string).map_or(string.len() + 2, |quoted| quoted.len())
}

fn write_string(text: &mut String, string: &str) {
    match escaped(string) {
        Some(quoted) => text.push_str(&quoted),
        None => text.extend(["\"", string, "\""]),
    }
}

/// Quotes a string if it needs escapes.
fn escaped(string: &str) -> Option<String> {
    // The loop has no early exit, so that the compiler vectorizes it.
    let is_needed = string.bytes().fold(false, |found, byte| found | (byte < b' ') | (byte == b'"') | (byte == b'\\'));
    is_needed.then(|| serde_json::to_string(string).expect("every string can be serialized"))
}
