//! [`JsonWriter`]: serializes values as JSON.

use super::{Number, Value};
use crate::error::Result;
use crate::memory::check_record_size;

/// Appends JSON to a string, and fails as soon as the appended text exceeds the record size limit.
pub(crate) struct JsonWriter<'a> {
    text: &'a mut String,
    start: usize,
}

impl<'a> JsonWriter<'a> {
    pub(crate) fn new(text: &'a mut String) -> Self {
        Self { start: text.len(), text }
    }

    pub(crate) fn field(&mut self, name: &str, value: &Value) -> Result<()> {
        self.string(name);
        self.text.push(':');
        self.value(value)
    }

    pub(crate) fn value(&mut self, value: &Value) -> Result<()> {
        match value {
            Value::Missing | Value::Null => self.text.push_str("null"),
            // JSON has no infinity or NaN, so these floats are written as strings.
            Value::Number(Number::Float(number)) if !number.is_finite() => self.string(&value.to_text()?),
            Value::Bool(_) | Value::Number(_) | Value::Numeral(_) => self.text.push_str(&value.to_text()?),
            Value::Text(_) | Value::Timestamp(_) => self.string(&value.to_text()?),
            Value::List(items) => self.sequence(['[', ']'], items, Self::value)?,
            Value::Struct(fields) => self.sequence(['{', '}'], fields, |own, (name, item)| own.field(name, item))?,
        }
        check_record_size(self.text.len() - self.start)
    }

    fn sequence<T>(&mut self, brackets: [char; 2], items: &[T], write: fn(&mut Self, &T) -> Result<()>) -> Result<()> {
        self.text.push(brackets[0]);
        for (index, item) in items.iter().enumerate() {
            self.text.push_str(if index == 0 { "" } else { "," });
            write(self, item)?;
        }
        self.text.push(brackets[1]);
        Ok(())
    }

    fn string(&mut self, text: &str) {
        self.text.push_str(&serde_json::to_string(text).expect("a string serializes to JSON"));
    }
}
