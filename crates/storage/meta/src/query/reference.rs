//! [`Reference`]: what a record references, and what garbage collection retires once no record does.

use bytes::Bytes;
use env::Bug;

use crate::error::{Error, Result};
use crate::keys;
use crate::record::{BundleRecord, MemberId, PartRecord, VersionRecord, WriteId, WriteRecord};
use crate::view::{TreeId, View, decode};

const WRITE_TAG: u8 = 1;
const MEMBER_TAG: u8 = 2;

/// The id of stored data that records can share.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reference {
    /// The stripes of one write.
    Write(WriteId),
    /// The body of a small object, in a bundle or waiting for one.
    Member(MemberId),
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
            Self::Member(MemberId(number)) => (MEMBER_TAG, u128::from(number)),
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
            MEMBER_TAG => Some(Self::Member(MemberId(u128::from_be_bytes(id).try_into().ok()?))),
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
            if let VersionRecord::Object(object) = version {
                found.extend(object.member().map(Reference::Member));
            }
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
        Reference::Write(from) => Ok(Box::new(writes(view, from)?.chain(members(view, MemberId(0))?))),
        Reference::Member(from) => Ok(Box::new(members(view, from)?)),
    }
}

/// Merges the waiting members with the live members of the packed bundles.
fn members(view: &dyn View, from: MemberId) -> Result<impl Iterator<Item = Result<Reference>> + '_> {
    const MALFORMED: Error = Error::Inconsistent("malformed key of a bundle or a member");
    let (mut waiting, mut bundles) = (view.cursor(TreeId::Internal)?, view.cursor(TreeId::Internal)?);
    waiting.seek(&keys::waiting(from))?;
    bundles.seek(&keys::bundle(from.bundle()))?;
    let next_waiting = move || {
        let record = waiting.next()?.filter(|(key, _)| key.starts_with(&keys::WAITING));
        record.map(|(key, _)| keys::parse_waiting(&key).ok_or(MALFORMED)).transpose()
    };
    let mut rest = Vec::new().into_iter();
    let next_packed = move || loop {
        if let Some(member) = rest.find(|member| from <= *member) {
            return Ok(Some(member));
        }
        let Some((key, value)) = bundles.next()?.filter(|(key, _)| key.starts_with(&keys::BUNDLES)) else {
            return Ok(None);
        };
        let (bundle, record): (_, BundleRecord) =
            (keys::parse_bundle(&key).ok_or(MALFORMED)?, decode(TreeId::Internal, &key, &value)?);
        rest = Vec::from_iter(record.live_ranges().map(|(position, _)| bundle.member(position))).into_iter();
    };
    Ok(merge(next_waiting, next_packed)?.map(|member| member.map(Reference::Member)))
}

/// Merges the candidates in the write index with those among the forwards.
fn writes(view: &dyn View, from: WriteId) -> Result<impl Iterator<Item = Result<Reference>> + '_> {
    let first_layouts = entries(view, keys::writes(), &keys::write(from), keys::parse_write)?;
    let mut rewritten = entries(view, keys::forwards(), &keys::forward(from), keys::parse_forward)?;
    let rewritten = move || Ok(rewritten()?.filter(|_| !Bug::WalkOverlooksForwards.is_injected()));
    Ok(merge(first_layouts, rewritten)?.map(|write| write.map(Reference::Write)))
}

/// Merges two ascending sequences. An item that both have appears once.
fn merge<T: Copy + Ord>(
    mut next_left: impl FnMut() -> Result<Option<T>>,
    mut next_right: impl FnMut() -> Result<Option<T>>,
) -> Result<impl Iterator<Item = Result<T>>> {
    let (mut left, mut right) = (next_left()?, next_right()?);
    let mut next = move || {
        let Some(next) = left.into_iter().chain(right).min() else { return Ok(None) };
        if left == Some(next) {
            left = next_left()?;
        }
        if right == Some(next) {
            right = next_right()?;
        }
        Ok(Some(next))
    };
    Ok(std::iter::from_fn(move || next().transpose()))
}

/// Returns a function that yields the writes whose entries have the key `prefix`, in order, from the key `start` on.
///
/// A retired write is no candidate, because it is already known to be unreferenced. A later layout is none either,
/// because records reference its write. Nor is the write of a bundle, which goes with the bundle's last member.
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
            let is_of_records =
                record.is_referenced() && (record.bundle().is_none() || Bug::BundlesNotWalked.is_injected());
            if is_of_records || (Bug::LayoutsWalkedAsWrites.is_injected() && !record.is_retired()) {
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

        #[test]
        fn members_round_trip_and_follow_all_writes(number: u64, write: u128) {
            let (member, write) = (Reference::Member(MemberId(number)), Reference::Write(WriteId(write)));
            prop_assert_eq!(Reference::decode(member.encode()), Some(member));
            prop_assert!(write < member && write.encode() < member.encode());
        }
    }

    #[test]
    fn an_unknown_tag_is_rejected() {
        assert_eq!(Reference::decode([0; Reference::ENCODED_SIZE]), None);
    }
}
