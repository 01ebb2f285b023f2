//! Hybrid logical clock (HLC) timestamps, which the state machine assigns to records.

use std::fmt;

use env::UnixMillis;
use serde::{Deserialize, Serialize};

use crate::codec::{Input, Value};
use crate::error::CodecError;

/// The number of timestamp bits that count events within one millisecond.
const COUNTER_BITS: u32 = 16;

/// A hybrid logical clock timestamp: 48 bits of milliseconds since 1970, followed by a 16-bit counter.
///
/// Commands use `Hlc::ZERO` as a placeholder where apply assigns the timestamp.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Hlc(u64);

impl Hlc {
    /// The timestamp before every event.
    pub const ZERO: Self = Self(0);

    /// Returns the first timestamp of a millisecond. Milliseconds beyond 48 bits (year 10889) saturate.
    pub fn from_millis(time: UnixMillis) -> Self {
        let millis = time.0.min(u64::MAX >> COUNTER_BITS);
        Self(millis << COUNTER_BITS)
    }

    /// Creates a timestamp from its 64 bits.
    pub const fn from_bits(bits: u64) -> Self {
        Self(bits)
    }

    /// Returns the 64 bits, which sort in the same order as the timestamps.
    pub const fn bits(self) -> u64 {
        self.0
    }

    /// Returns the wall-clock component of the timestamp.
    pub const fn millis(self) -> UnixMillis {
        UnixMillis(self.0 >> COUNTER_BITS)
    }

    /// Returns the next timestamp.
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }

    /// Returns the previous timestamp.
    #[must_use]
    pub const fn previous(self) -> Self {
        Self(self.0.saturating_sub(1))
    }

    /// Returns the timestamp with the same counter in the millisecond `time`.
    #[must_use]
    pub(crate) fn moved_to(self, time: UnixMillis) -> Self {
        let counter = self.0 & ((1 << COUNTER_BITS) - 1);
        Self(Self::from_millis(time).0 | counter)
    }

    /// Returns the first timestamp of the next millisecond.
    #[must_use]
    pub fn next_millisecond(self) -> Self {
        Self::from_millis(UnixMillis(self.millis().0 + 1))
    }
}

/// Formats a version id or upload id, which consists of a timestamp and a site number, as 20 hex digits.
pub(super) fn format_stamp(time: Hlc, site: u16, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
    write!(formatter, "{:016x}{site:04x}", time.bits())
}

/// Parses the output of [`format_stamp`]. Returns `None` for any other text.
pub(super) fn parse_stamp(text: &str) -> Option<(Hlc, u16)> {
    let canonical = text.len() == 20 && text.bytes().all(|digit| matches!(digit, b'0'..=b'9' | b'a'..=b'f'));
    if !canonical {
        return None;
    }
    let time = Hlc::from_bits(u64::from_str_radix(&text[..16], 16).ok()?);
    Some((time, u16::from_str_radix(&text[16..], 16).ok()?))
}

impl Value for Hlc {
    fn write(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.0.to_be_bytes());
    }

    fn read(input: &mut Input<'_>) -> Result<Self, CodecError> {
        input.array().map(|bits| Self(u64::from_be_bytes(bits)))
    }
}
