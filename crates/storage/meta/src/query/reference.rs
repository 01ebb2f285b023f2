//! [`Reference`]: what a record references, and what garbage collection retires once no record does.

use bytes::Bytes;
use env::Bug;

use crate::error::{Error, Result};
use crate::keys;
use crate::record::{PartRecord, WriteId, WriteRecord};
use crate::view::{TreeId, View, decode};

const WRITE_TAG: u8 = 1;

/// The id of stored data that records can share.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reference {
    /// The stripes of one write.
    Write(WriteId),
}

impl Reference {
    /// The lowest reference.
    pub const MIN: Self = Self::Write(WriteId(0));

    /// Length of [`Reference::encode`].
    pub const ENCODED_SIZE: usize = 17;

    /// Returns an order-preserving encoding: a tag, then the id as a big-endian number of 128 bits.
    pub fn encode(self) -> [u8; Self::ENCODED_SIZE] {
        let (tag, id) = match self {
            Self::Write(WriteId(id)) => (WRITE_TAG, id),
        };
        let mut encoded = [tag; Self::ENCODED_SIZE];
        encoded[1..].copy_from_slice(&id.to_be_bytes());
        encoded
    }

    /// Decodes the output of [`Reference::encode`]. Returns `None` for any other input.
    pub fn decode(encoded: [u8; Self::ENCODED_SIZE]) -> Option<Self> {
        let [tag, id @ ..] = encoded;
        match tag {
            WRITE_TAG => Some(Self::Write(WriteId(u128::from_be_bytes(id)))),
            _ => None,
        }
    }
}

/// Appends the references of one record to `found`.
pub(super) fn references_of(tree: TreeId, key: &[u8], value: &Bytes, found: &mut Vec<Reference>) -> Result<()> {
    match tree {
        TreeId::Objects(_) if Bug::AnnotationsNotWalked.is_injected() && keys::is_annotation(key) => {}
        TreeId::Uploads(_) if Bug::UploadsNotWalked.is_injected() => {}
        TreeId::Objects(_) if keys::names_writes(key) => {
            let version = super::decode_version(tree, key, value)?;
            found.extend(version.segments().iter().map(|segment| Reference::Write(segment.write_id)));
        }
        TreeId::Uploads(_) if keys::is_part(key) => {
            let part: PartRecord = decode(tree, key, value)?;
            found.push(Reference::Write(part.segment.write_id));
        }
        _ => {}
    }
    Ok(())
}

/// Returns the candidates of garbage collection from `from` on, in ascending order. A candidate must be retired if no
/// record of the same state references it. Items after an error are meaningless.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn candidates(view: &dyn View, from: Reference) -> Result<Box<dyn Iterator<Item = Result<Reference>> + '_>> {
    match from {
        Reference::Write(from) => Ok(Box::new(writes(view, from)?)),
    }
}

/// Merges the candidates in the write index with those among the forwards.
fn writes(view: &dyn View, from: WriteId) -> Result<impl Iterator<Item = Result<Reference>> + '_> {
    let mut first_layouts = entries(view, keys::writes(), &keys::write(from), keys::parse_write)?;
    let mut rewritten = entries(view, keys::forwards(), &keys::forward(from), keys::parse_forward)?;
    let (mut left, mut right) = (first_layouts()?, rewritten()?.filter(|_| !Bug::WalkOverlooksForwards.is_injected()));
    let mut next = move || {
        let Some(next) = left.into_iter().chain(right).min() else { return Ok(None) };
        if left == Some(next) {
            left = first_layouts()?;
        }
        if right == Some(next) {
            right = rewritten()?;
        }
        Ok(Some(Reference::Write(next)))
    };
    Ok(std::iter::from_fn(move || next().transpose()))
}

/// Returns a function that yields the writes whose entries have the key `prefix`, in order, from the key `start` on.
///
/// A retired write is no candidate, because it is already known to be unreferenced. A later layout is none either,
/// because records reference its write.
fn entries<'a>(
    view: &'a dyn View,
    prefix: Vec<u8>,
    start: &[u8],
    parse: fn(&[u8]) -> Option<WriteId>,
) -> Result<impl FnMut() -> Result<Option<WriteId>> + use<'a>> {
    let mut cursor = view.cursor(TreeId::Internal)?;
    cursor.seek(start)?;
    Ok(move || {
        while let Some((key, value)) = cursor.next()?.filter(|(key, _)| key.starts_with(&prefix)) {
            let record: WriteRecord = decode(TreeId::Internal, &key, &value)?;
            if record.is_referenced() || (Bug::LayoutsWalkedAsWrites.is_injected() && !record.is_retired()) {
                return parse(&key).map(Some).ok_or(Error::Inconsistent("malformed key in the write index"));
            }
        }
        Ok(None)
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn encodings_round_trip_and_compare_as_references_do(left: u128, right: u128, shift in 0..128) {
            let [left, right] = [left, right].map(|id| Reference::Write(WriteId(id >> shift)));
            prop_assert_eq!(Reference::decode(left.encode()), Some(left));
            prop_assert_eq!(left.encode().cmp(&right.encode()), left.cmp(&right));
            prop_assert!(Reference::MIN <= left);
        }
    }

    #[test]
    fn an_unknown_tag_is_rejected() {
        assert_eq!(Reference::decode([0; Reference::ENCODED_SIZE]), None);
    }
}
