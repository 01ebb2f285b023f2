//! The geometry of a stripe: its numbers of data and parity shards.

use std::fmt;
use std::str::FromStr;

use crate::{Error, Result};

/// The numbers of data and parity shards in a stripe. Values are validated on construction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Geometry {
    data_count: u8,
    parity_count: u8,
}

impl Geometry {
    /// Creates a geometry. Returns `None` unless there is at least one data shard and at most 256 shards in total, the
    /// size of GF(2^8).
    ///
    /// One data shard means replication. With no parity shards, blocks are checksummed but not redundant.
    pub fn new(data_count: u8, parity_count: u8) -> Option<Self> {
        let total = u16::from(data_count) + u16::from(parity_count);
        let valid = 0 < data_count && total <= 256;
        valid.then_some(Self { data_count, parity_count })
    }

    /// Returns the number of data shards, which is also the number needed to decode a stripe. It is at least one.
    pub fn data_count(self) -> usize {
        usize::from(self.data_count)
    }

    /// Returns the number of parity shards, which is the number of shards that may be lost.
    pub fn parity_count(self) -> usize {
        usize::from(self.parity_count)
    }

    /// Returns the total number of shards. Data shards have the indices below `data_count`, and parity shards the rest.
    pub fn shard_count(self) -> usize {
        self.data_count() + self.parity_count()
    }
}

impl fmt::Display for Geometry {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}+{}", self.data_count, self.parity_count)
    }
}

impl FromStr for Geometry {
    type Err = Error;

    /// Parses the `Display` format, such as `4+2`.
    fn from_str(text: &str) -> Result<Self> {
        let parse = || {
            let (data, parity) = text.split_once('+')?;
            Self::new(data.parse().ok()?, parity.parse().ok()?)
        };
        parse().ok_or_else(|| Error::Geometry { text: text.to_owned() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn geometry_refuses_what_the_field_cannot_hold() {
        for (data, parity, valid) in [
            (0, 0, false),
            (0, 2, false),
            (1, 0, true),
            (1, 255, true),
            (255, 1, true),
            (255, 2, false),
            (128, 129, false),
        ] {
            assert_eq!(Geometry::new(data, parity).is_some(), valid, "{data}+{parity}");
        }
    }

    #[test]
    fn display_and_parse_are_inverse() {
        for (data, parity) in [(1, 0), (4, 2), (8, 4), (255, 1)] {
            let geometry = Geometry::new(data, parity).unwrap();
            assert_eq!(geometry.to_string().parse(), Ok(geometry));
        }
        for text in ["", "4", "4+", "+2", "0+1", "4+2+1", "256+0", "-1+2", "200+57"] {
            assert_eq!(text.parse::<Geometry>(), Err(Error::Geometry { text: text.to_owned() }));
        }
    }
}
