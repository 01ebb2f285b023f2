//! [`Binding`]: whose replica a bucket is.

use serde::{Deserialize, Serialize};

use crate::codec::{Input, Value};
use crate::error::CodecError;

/// Says who alone may change the versions of a bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Binding {
    /// A random number that the source keeps.
    pub source: u128,
    /// Rises with each state that the source begins to send, and shuts out the writes of the one before.
    pub round: u64,
}

impl Value for Binding {
    fn write(&self, out: &mut Vec<u8>) {
        self.source.write(out);
        self.round.write(out);
    }

    fn read(input: &mut Input<'_>) -> Result<Self, CodecError> {
        Ok(Self { source: u128::read(input)?, round: u64::read(input)? })
    }
}
