//! The origins of a fork. The server writes this configuration when it creates the fork, and no request shows it.

use s3_wire::{ErrorCode, Result};

use crate::Document;

/// The names of the buckets that a fork descends from, the oldest first. They stay when such a bucket is deleted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Origins(pub Vec<String>);

impl Document for Origins {
    const KIND: u8 = 60;
    const SIZE_MAX: usize = 64 * 1024;

    fn parse(body: &[u8], _: &str) -> Result<Self> {
        let text = str::from_utf8(body).map_err(|_| ErrorCode::InvalidRequest)?;
        Ok(Self(text.lines().map(str::to_owned).collect()))
    }

    fn write(&self) -> String {
        self.0.join("\n")
    }
}
