//! [`Values`]: decodes the values of a Parquet page from any encoding to the bytes of their plain encoding.

use bytes::{Buf, Bytes};

use super::integers::{Deltas, Packed, Runs, take, take_sized};
use super::leaf::Physical;

/// Variants of `Encoding`.
const PLAIN: i64 = 0;
const PLAIN_DICTIONARY: i64 = 2;
pub(super) const RLE: i64 = 3;
const DELTA_BINARY_PACKED: i64 = 5;
const DELTA_LENGTH_BYTE_ARRAY: i64 = 6;
const DELTA_BYTE_ARRAY: i64 = 7;
const RLE_DICTIONARY: i64 = 8;
const BYTE_STREAM_SPLIT: i64 = 9;

pub(super) enum Values {
    Plain { input: Bytes, size: Option<usize> },
    Bits(Packed),
    BitRuns(Runs),
    Indexes(Runs),
    Deltas { deltas: Deltas, size: usize },
    Strings { prefixes: Option<Box<Deltas>>, lengths: Deltas, input: Bytes },
    Split { input: Bytes, count: usize, index: usize },
}

/// The dictionary of a Parquet column chunk: the values that [`Values::Indexes`] refer to.
#[derive(Default)]
pub(super) struct Dictionary {
    page: Bytes,
    size: Option<usize>,
    /// The offset of each value in the dictionary page, if values have variable size. This list is never larger than
    /// the page.
    starts: Vec<u32>,
}

impl Values {
    pub(super) fn new(encoding: i64, physical: Physical, mut input: Bytes) -> Option<Self> {
        let size = physical.size();
        Some(match (encoding, physical) {
            // A page that contains only nulls may lack even the header of its encoding.
            _ if input.is_empty() => Self::Plain { input, size },
            (PLAIN, Physical::Boolean) => Self::Bits(Packed::new(&mut input, 1, u32::MAX.into())?),
            (RLE, Physical::Boolean) => Self::BitRuns(Runs::new(take_sized(&mut input)?, 1)),
            (_, Physical::Boolean) => return None,
            (PLAIN, _) => Self::Plain { input, size },
            (PLAIN_DICTIONARY | RLE_DICTIONARY, _) => {
                let width = input.try_get_u8().ok()?;
                Self::Indexes(Runs::new(input, width))
            }
            (DELTA_BINARY_PACKED, Physical::Int(size)) => Self::Deltas { deltas: Deltas::new(&mut input)?, size },
            (DELTA_LENGTH_BYTE_ARRAY | DELTA_BYTE_ARRAY, Physical::Bytes(_)) => {
                let prefixes = if encoding == DELTA_BYTE_ARRAY { Some(Deltas::new(&mut input)?.into()) } else { None };
                Self::Strings { prefixes, lengths: Deltas::new(&mut input)?, input }
            }
            (BYTE_STREAM_SPLIT, _) if input.len().is_multiple_of(size?) => {
                Self::Split { count: input.len() / size?, input, index: 0 }
            }
            _ => return None,
        })
    }

    /// Decodes the page's next value into `value`, which must still hold the previous value.
    pub(super) fn next(&mut self, dictionary: &Dictionary, value: &mut Vec<u8>) -> Option<()> {
        let kept = if let Self::Strings { prefixes: Some(prefixes), .. } = self { prefixes.next_size()? } else { 0 };
        value.truncate(value.get(..kept)?.len());
        match self {
            Self::Plain { input, size: Some(size) } => value.extend_from_slice(&take(input, *size)?),
            Self::Plain { input, size: None } => value.extend_from_slice(&take_sized(input)?),
            Self::Bits(bits) => value.push(bits.next()?.try_into().ok()?),
            Self::BitRuns(bits) => value.push(bits.next()?.try_into().ok()?),
            Self::Indexes(indexes) => value.extend_from_slice(dictionary.get(indexes.next()?.try_into().ok()?)?),
            Self::Deltas { deltas, size } => value.extend_from_slice(&deltas.next()?.to_le_bytes()[..*size]),
            Self::Strings { lengths, input, .. } => value.extend_from_slice(&take(input, lengths.next_size()?)?),
            Self::Split { input, count, index } if *index < *count => {
                value.extend(input[*index..].iter().step_by(*count));
                *index += 1;
            }
            Self::Split { .. } => return None,
        }
        Some(())
    }
}

impl Dictionary {
    pub(super) fn new(physical: Physical, page: Bytes) -> Option<Self> {
        let (size, mut starts, mut rest) = (physical.size(), Vec::new(), page.clone());
        while size.is_none() && !rest.is_empty() {
            starts.push((page.len() - rest.len()).try_into().ok()?);
            take_sized(&mut rest)?;
        }
        starts.shrink_to_fit();
        Some(Self { page, size, starts })
    }

    fn get(&self, index: usize) -> Option<&[u8]> {
        if let Some(size) = self.size {
            return self.page.get(index.checked_mul(size)?..)?.get(..size);
        }
        let (size, rest) = self.page[*self.starts.get(index)? as usize..].split_first_chunk()?;
        rest.get(..u32::from_le_bytes(*size) as usize)
    }
}
