//! [`Value`]: the SQL values of rows and expressions, with conversions and comparisons.

mod json_writer;
mod number;
mod timestamp;
mod timestamp_pattern;

use std::borrow::Cow;
use std::cmp::Ordering;
use std::rc::Rc;

pub(crate) use json_writer::JsonWriter;
pub(crate) use number::{Arithmetic, Number};
pub(crate) use timestamp::{DatePart, Timestamp};

use crate::error::{Code, Error, Result, excerpt};

/// An SQL value. Clones share their content.
#[derive(Clone, Debug)]
pub(crate) enum Value {
    /// SQL's `MISSING`: the value at a path that does not exist in the row.
    Missing,
    Null,
    Bool(bool),
    Number(Number),
    /// A number that is kept as its source text, so that selecting it loses no digits.
    Numeral(Rc<str>),
    Text(Rc<str>),
    Timestamp(Timestamp),
    List(Rc<[Value]>),
    Struct(Rc<[(Rc<str>, Value)]>),
}

/// The target type of a `CAST`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Type {
    Bool,
    Int,
    Decimal,
    Float,
    String,
    Timestamp,
}

impl Value {
    pub(crate) fn int(number: impl Into<i64>) -> Self {
        Self::Number(Number::Int(number.into()))
    }

    pub(crate) fn of_truth(truth: Option<bool>) -> Self {
        truth.map_or(Self::Null, Self::Bool)
    }

    pub(crate) fn is_unknown(&self) -> bool {
        matches!(self, Self::Missing | Self::Null)
    }

    /// Converts the value to a truth value. `None` means unknown.
    pub(crate) fn truth(&self) -> Result<Option<bool>> {
        if self.is_unknown() { Ok(None) } else { self.as_bool().map(Some).ok_or_else(|| self.is_no("BOOL")) }
    }

    pub(crate) fn to_number(&self) -> Result<Number> {
        self.as_number().ok_or_else(|| self.is_no("a number"))
    }

    pub(crate) fn to_int(&self) -> Result<i64> {
        Ok(self.to_number()?.to_int().ok_or(Code::IntegerOverflow)?)
    }

    pub(crate) fn to_timestamp(&self) -> Result<Timestamp> {
        self.as_timestamp().ok_or_else(|| self.is_no("TIMESTAMP"))
    }

    /// Formats the value as a CSV field. `NULL` and `MISSING` are empty, and nested values are JSON.
    pub(crate) fn to_text(&self) -> Result<Cow<'_, str>> {
        Ok(match self {
            Self::Missing | Self::Null => "".into(),
            Self::Bool(truth) => truth.to_string().into(),
            Self::Number(number) => number.to_string().into(),
            Self::Numeral(text) | Self::Text(text) => Cow::Borrowed(text),
            Self::Timestamp(timestamp) => timestamp.to_string().into(),
            Self::List(_) | Self::Struct(_) => {
                let mut text = String::new();
                JsonWriter::new(&mut text).value(self)?;
                text.into()
            }
        })
    }

    pub(crate) fn cast(&self, target: Type) -> Result<Self> {
        Ok(match (target, self) {
            (Type::Int | Type::Decimal | Type::Float, Self::Bool(truth)) => Self::int(*truth).cast(target)?,
            (Type::Bool, _) => match self.as_number() {
                Some(number) => Self::Bool(number.to_float() != 0.0),
                None => Self::of_truth(self.truth()?),
            },
            (Type::Int, _) => Self::int(self.to_int()?),
            (Type::Decimal, _) => {
                Self::Number(Number::Decimal(self.to_number()?.to_decimal().ok_or_else(|| self.is_no("DECIMAL"))?))
            }
            (Type::Float, _) => Self::Number(Number::Float(self.to_number()?.to_float())),
            (Type::String, _) => Self::Text(self.to_text()?.into()),
            (Type::Timestamp, _) => Self::Timestamp(self.to_timestamp()?),
        })
    }

    /// Compares two values. Text is converted to the type of the other operand. Returns `None` if they are not
    /// comparable.
    pub(crate) fn compare(&self, other: &Self) -> Option<Ordering> {
        match (self, other) {
            (Self::Text(left), Self::Text(right)) => Some(left.cmp(right)),
            (Self::Bool(_), _) | (_, Self::Bool(_)) => Some(self.as_bool()?.cmp(&other.as_bool()?)),
            (Self::Timestamp(_), _) | (_, Self::Timestamp(_)) => {
                Some(self.as_timestamp()?.compare(other.as_timestamp()?))
            }
            _ => self.as_number()?.compare(other.as_number()?),
        }
    }

    /// Evaluates `=`. `None` means unknown.
    pub(crate) fn equals(&self, other: &Self) -> Option<bool> {
        let is_known = !self.is_unknown() && !other.is_unknown();
        is_known.then(|| self.compare(other).map_or_else(|| self.is_same(other), Ordering::is_eq))
    }

    /// Tests for equality without converting text. `NULL` and `MISSING` equal themselves and each other.
    pub(crate) fn is_same(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Missing | Self::Null, _) => other.is_unknown(),
            (Self::Text(left), Self::Text(right)) => left == right,
            (Self::Text(_), _) | (_, Self::Text(_)) => false,
            (Self::List(left), Self::List(right)) => {
                left.len() == right.len() && left.iter().zip(right.iter()).all(|(left, right)| left.is_same(right))
            }
            (Self::Struct(left), Self::Struct(right)) if left.len() == right.len() => {
                let [left, right] = [left, right].map(|fields| {
                    let mut fields = Vec::from_iter(fields.iter());
                    fields.sort_by_key(|(name, _)| name);
                    fields
                });
                left.iter().zip(right).all(|(left, right)| left.0 == right.0 && left.1.is_same(&right.1))
            }
            _ => self.compare(other) == Some(Ordering::Equal),
        }
    }

    fn as_bool(&self) -> Option<bool> {
        match self {
            Self::Bool(truth) => Some(*truth),
            Self::Text(text) => text.trim().to_ascii_lowercase().parse().ok(),
            _ => None,
        }
    }

    fn as_number(&self) -> Option<Number> {
        match self {
            Self::Number(number) => Some(*number),
            Self::Numeral(text) | Self::Text(text) => Number::parse(text.trim()),
            _ => None,
        }
    }

    fn as_timestamp(&self) -> Option<Timestamp> {
        match self {
            Self::Timestamp(timestamp) => Some(*timestamp),
            Self::Text(text) => Timestamp::parse(text.trim()),
            _ => None,
        }
    }

    fn is_no(&self, wanted: &str) -> Error {
        let shown = excerpt(&self.to_text().unwrap_or_default());
        Error::with_message(Code::CastFailed, format!("Cannot convert {shown} to {wanted}."))
    }
}
