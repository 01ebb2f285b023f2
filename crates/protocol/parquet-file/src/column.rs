//! [`Column`]: the name and the type of a column, and its values.

use std::borrow::Cow;

/// A top-level column. Its field ID is its position, counted from 1.
///
/// The keys and values of maps get the following IDs, as in a new Iceberg table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Column {
    /// The name.
    pub name: Cow<'static, str>,
    /// The type.
    pub kind: Kind,
    /// Whether each row has a value.
    pub is_required: bool,
}

/// The type of a column.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// UTF-8 text.
    Text,
    /// True or false.
    Boolean,
    /// A signed integer of 64 bits.
    Long,
    /// Microseconds since 1970, without a time zone.
    TimestampMicros,
    /// Milliseconds since 1970, in UTC.
    InstantMillis,
    /// A map from text to text. Its values are never null.
    Map,
}

/// The value of one column in one row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Value<'a> {
    /// No value.
    Null,
    /// A value of [`Kind::Text`].
    Text(Cow<'a, str>),
    /// A value of [`Kind::Boolean`].
    Boolean(bool),
    /// An integer or a time.
    Long(i64),
    /// The entries of a [`Kind::Map`].
    Map(Vec<(&'a str, &'a str)>),
}

impl Column {
    /// Returns a column without nulls.
    pub const fn required(name: &'static str, kind: Kind) -> Self {
        Self { name: Cow::Borrowed(name), kind, is_required: true }
    }

    /// Returns a column that may have nulls.
    pub const fn optional(name: &'static str, kind: Kind) -> Self {
        Self { name: Cow::Borrowed(name), kind, is_required: false }
    }
}

impl<'a> Value<'a> {
    /// Converts optional text.
    pub fn text(text: Option<impl Into<Cow<'a, str>>>) -> Self {
        text.map_or(Self::Null, |text| Self::Text(text.into()))
    }

    /// Converts an optional truth value.
    pub fn boolean(value: Option<bool>) -> Self {
        value.map_or(Self::Null, Self::Boolean)
    }

    /// Converts an optional size or time. It saturates.
    pub fn long(value: Option<u64>) -> Self {
        value.map_or(Self::Null, |value| Self::Long(value.try_into().unwrap_or(i64::MAX)))
    }
}

/// Describes the columns in the notation of Parquet's Java library.
pub fn schema_text(message: &str, columns: &[Column]) -> String {
    let describe = |Column { name, kind, is_required }: &Column| {
        let repetition = if *is_required { "required" } else { "optional" };
        let (physical, rest) = match kind {
            Kind::Text => ("binary", " (STRING);"),
            Kind::Boolean => ("boolean", ";"),
            Kind::Long => ("int64", ";"),
            Kind::TimestampMicros => ("int64", " (TIMESTAMP(MICROS,false));"),
            Kind::InstantMillis => ("int64", " (TIMESTAMP(MILLIS,true));"),
            Kind::Map => (
                "group",
                " (MAP) { repeated group key_value { required binary key (STRING); required binary value (STRING); } }",
            ),
        };
        format!("  {repetition} {physical} {name}{rest}")
    };
    format!("message {message} {{{}}}", columns.iter().map(describe).collect::<String>())
}
