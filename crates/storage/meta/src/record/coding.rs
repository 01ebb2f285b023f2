//! The ways in which the bytes of a layout are stored.

use placement::PoolId;

use super::IntentEpoch;
use crate::codec::{Input, Value, write_prefixed, write_varint};
use crate::error::CodecError;

/// The way in which the bytes of a layout are stored.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Coding {
    /// Each stripe is split into Reed–Solomon shards as it is.
    #[default]
    Plain,
    /// Stripes are compressed before they are split into Reed–Solomon shards.
    Compressed {
        /// The stored size of each stripe, in bytes. It equals the plain size if the stripe is not compressed.
        stored_sizes: Vec<u32>,
    },
    /// The bytes are stored in objects of a tier. The manifest has no stripes.
    Tier(TierLayout),
    /// The manifest has a code that this release does not know. No command commits such a manifest.
    Unknown(u8),
}

/// The location and key of a layout at a tier.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TierLayout {
    /// The pool of the tier.
    pub pool: PoolId,
    /// The intent epoch of the upload, which is part of the names of its objects.
    pub intent_epoch: IntentEpoch,
    /// The key that encrypts the objects, wrapped by a master key. It is opaque to this crate.
    pub wrapped_key: Vec<u8>,
}

impl Coding {
    /// Returns the code that identifies the coding in a manifest.
    pub(super) fn code(&self) -> u8 {
        match self {
            Self::Plain => 0,
            Self::Compressed { .. } => 1,
            Self::Tier(_) => 2,
            Self::Unknown(code) => *code,
        }
    }

    /// Appends the parameters of the coding, which end a manifest.
    pub(super) fn write_parameters(&self, out: &mut Vec<u8>) {
        match self {
            Self::Plain | Self::Unknown(_) => {}
            Self::Compressed { stored_sizes } => {
                write_varint(stored_sizes.len() as u64, out);
                stored_sizes.iter().for_each(|size| write_varint(u64::from(*size), out));
            }
            Self::Tier(tier) => {
                tier.pool.write(out);
                write_varint(tier.intent_epoch.0, out);
                write_prefixed(&tier.wrapped_key, out);
            }
        }
    }

    /// Reads the parameters of the coding that `code` identifies.
    pub(super) fn read(code: u8, input: &mut Input<'_>) -> Result<Self, CodecError> {
        Ok(match code {
            0 => Self::Plain,
            1 => {
                let sizes = (0..input.count(1)?).map(|_| input.narrow("stored size of a stripe"));
                Self::Compressed { stored_sizes: sizes.collect::<Result<_, _>>()? }
            }
            2 => Self::Tier(TierLayout {
                pool: PoolId::read(input)?,
                intent_epoch: IntentEpoch(input.varint()?),
                wrapped_key: input.prefixed()?.to_vec(),
            }),
            _ => Self::Unknown(code),
        })
    }
}
