//! A JSON tree that borrows from its text.
//!
//! Unlike `serde_json::Value`, it keeps all digits of a number, and its size can be predicted from the text. Members
//! are sorted by name, so equal trees have equal text.

mod memory;
mod object;
mod read;
mod write;

use std::borrow::Cow;

pub use memory::memory_to_parse;
pub(crate) use object::Object;

use crate::error::{Result, invalid};

pub(crate) const DEPTH_MAX: usize = 64;
/// The longest member name that Jackson, the parser of the Java library, accepts.
pub(crate) const NAME_SIZE_MAX: usize = 50_000;
/// The top-level arrays that make metadata large. Only one of their elements is held as a tree at a time.
const LONG_ARRAYS: [&str; 5] = ["snapshots", "snapshot-log", "metadata-log", "schemas", "statistics"];

#[derive(Clone, Debug)]
pub(crate) enum Json<'a> {
    Null,
    Bool(bool),
    Integer(i64),
    /// A number that has a fraction or an exponent, or exceeds 64 bits.
    Number(&'a str),
    String(Cow<'a, str>),
    Array(Vec<Json<'a>>),
    Object(Object<'a>),
    /// The text of a valid value.
    Raw(Cow<'a, str>),
}

impl<'a> Json<'a> {
    pub(crate) fn string(text: &'a str) -> Self {
        Self::String(text.into())
    }

    pub(crate) fn raw(text: &'a str) -> Self {
        Self::Raw(text.into())
    }

    /// Converts the value to an object without null members, most of which the Java library cannot load.
    pub(crate) fn into_object(self, name: &str) -> Result<Object<'a>> {
        match self {
            Self::Object(mut object) => {
                object.remove_nulls();
                Ok(object)
            }
            Self::Raw(Cow::Borrowed(text)) => Self::parse(text)?.into_object(name),
            _ => Err(invalid!("expected an object in {name}")),
        }
    }

    /// Does the same as [`Self::into_object`], in place.
    pub(crate) fn object_mut(&mut self, name: &str) -> Result<&mut Object<'a>> {
        let Self::Object(object) = self else { return Err(invalid!("expected an object in {name}")) };
        object.remove_nulls();
        Ok(object)
    }

    pub(crate) fn depth(&self) -> usize {
        match self {
            Self::Array(elements) => 1 + elements.iter().map(Self::depth).max().unwrap_or(0),
            Self::Object(object) => 1 + object.members().iter().map(|(_, value)| value.depth()).max().unwrap_or(0),
            _ => 0,
        }
    }

    pub(crate) fn as_str(&self, name: &str) -> Result<&str> {
        if let Self::String(text) = self { Ok(text) } else { Err(invalid!("expected a string in {name}")) }
    }

    pub(crate) fn as_long(&self, name: &str) -> Result<i64> {
        if let Self::Integer(value) = self { Ok(*value) } else { Err(invalid!("expected a 64-bit integer in {name}")) }
    }

    pub(crate) fn as_int(&self, name: &str) -> Result<i64> {
        match self {
            Self::Integer(value) if i32::try_from(*value).is_ok() => Ok(*value),
            _ => Err(invalid!("expected a 32-bit integer in {name}")),
        }
    }
}
