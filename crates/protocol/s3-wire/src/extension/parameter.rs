//! [`Parameter`]: the values that a query carries.

use std::time::Duration;

use crate::uri::Query;
use crate::{Error, Result};

/// A value of one query parameter, or a group of such values. A group ignores `name`.
pub trait Parameter: Sized {
    /// Returns whether the parameter `found` belongs to the value.
    fn claims(name: &str, found: &str) -> bool {
        name == found
    }

    fn read(name: &'static str, query: &Query) -> Result<Self>;

    fn write(&self, name: &'static str, pairs: &mut Vec<(&'static str, String)>);
}

/// A value with a text form. It is a required parameter, and an optional one in an `Option`.
pub trait Text: Sized {
    fn decode(name: &'static str, text: &str) -> Result<Self>;

    fn encode(&self) -> String;
}

pub(super) fn missing(name: &'static str) -> Error {
    Error::invalid_argument(format!("The parameter {name} is missing"), name, "")
}

impl<T: Text> Parameter for T {
    fn read(name: &'static str, query: &Query) -> Result<Self> {
        T::decode(name, query.get_non_empty(name).ok_or_else(|| missing(name))?)
    }

    fn write(&self, name: &'static str, pairs: &mut Vec<(&'static str, String)>) {
        pairs.push((name, self.encode()));
    }
}

impl<T: Text> Parameter for Option<T> {
    fn read(name: &'static str, query: &Query) -> Result<Self> {
        query.get(name).map(|text| T::decode(name, text)).transpose()
    }

    fn write(&self, name: &'static str, pairs: &mut Vec<(&'static str, String)>) {
        pairs.extend(self.as_ref().map(|value| (name, value.encode())));
    }
}

/// A flag, which has no value.
impl Parameter for bool {
    fn read(name: &'static str, query: &Query) -> Result<Self> {
        match query.get_non_empty(name) {
            Some(value) => Err(Error::invalid_argument(format!("The parameter {name} takes no value"), name, value)),
            None => Ok(query.has(name)),
        }
    }

    fn write(&self, name: &'static str, pairs: &mut Vec<(&'static str, String)>) {
        pairs.extend(self.then(|| (name, String::new())));
    }
}

impl Text for String {
    fn decode(_: &'static str, text: &str) -> Result<Self> {
        Ok(text.to_owned())
    }

    fn encode(&self) -> String {
        self.clone()
    }
}

/// The size of a page, from 1 to [`Limit::MAX`]. A request may ask for more.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limit(pub u16);

impl Limit {
    /// The largest page, which is also the default.
    pub const MAX: Self = Self(1000);
}

impl Text for Limit {
    fn decode(name: &'static str, text: &str) -> Result<Self> {
        Ok(Self(crate::uri::read_limit(name, text, Self::MAX.0)?.max(1)))
    }

    fn encode(&self) -> String {
        self.0.to_string()
    }
}

/// The period of a snapshot's lock or expiry, from 1 second to 100 years.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Seconds(pub u64);

impl Seconds {
    const MAX: u64 = 36_500 * 86_400;

    /// Returns the period in milliseconds.
    pub fn millis(self) -> u64 {
        self.0.saturating_mul(1000)
    }
}

impl From<Duration> for Seconds {
    fn from(period: Duration) -> Self {
        Self(period.as_secs())
    }
}

impl Text for Seconds {
    fn decode(name: &'static str, text: &str) -> Result<Self> {
        let seconds = text.parse().ok().filter(|seconds| (1..=Self::MAX).contains(seconds));
        let message = "The duration must be given in seconds, from 1 second to 100 years";
        seconds.map(Self).ok_or_else(|| Error::invalid_argument(message, name, text))
    }

    fn encode(&self) -> String {
        self.0.to_string()
    }
}

/// The time until a snapshot is deleted. `None` keeps it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Expiry(pub Option<Seconds>);

impl Text for Expiry {
    fn decode(name: &'static str, text: &str) -> Result<Self> {
        (text != "never").then(|| Seconds::decode(name, text)).transpose().map(Self)
    }

    fn encode(&self) -> String {
        self.0.map_or("never".to_owned(), |seconds| seconds.encode())
    }
}
