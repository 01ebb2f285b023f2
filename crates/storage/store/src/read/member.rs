//! Reads members: the bodies of small objects in bundles.
//!
//! The packer can move a member at any time, and the old write is deleted without waiting for readers. A failed read
//! therefore looks the member up again. Each member has a checksum that is keyed by its number, so a read at a wrong
//! offset cannot return the bytes of another object.

use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use env::{Bug, CoveragePoint, Mishap};
use erasure::BLOCK_SIZE;
use meta::View;
use meta::query::{self, MemberPlace, PackedPlace};
use meta::record::{BundleId, BundleRecord, MEMBER_CHECKSUM_SIZE, MemberId, Segment};

use crate::body_store::BodyStore;
use crate::error::{Error, Result};
use crate::layout::Layout;
use crate::read::compressed::slice;
use crate::read::stored::{CacheUse, memory_size, read_range};

/// The size of a member's checksum, in bytes.
const CHECKSUM_SIZE: usize = 16;
const _: () = assert!(CHECKSUM_SIZE as u64 == MEMBER_CHECKSUM_SIZE);

/// The start of the key of a member's checksum: a tag and the version of the format.
const KEY_PREFIX: [u8; 3] = *b"SM\x01";

/// The duration of [`Mishap::ReaderPaused`]. A bundle can be replaced and deleted in this time.
const SIMULATED_PAUSE: Duration = Duration::from_secs(3);

/// Returns the checksum that precedes a member in its bundle.
pub(crate) fn checksum(member: MemberId, body: &[u8]) -> [u8; CHECKSUM_SIZE] {
    let mut key = [0; blake3::KEY_LEN];
    key[..3].copy_from_slice(&KEY_PREFIX);
    key[3..11].copy_from_slice(&member.0.to_be_bytes());
    *blake3::keyed_hash(&key, body).as_bytes().first_chunk().expect("a hash has 32 bytes")
}

/// Verifies the checksum and the body in `pieces`, and returns the body in a buffer of its own.
///
/// # Errors
///
/// `Undecodable` when the bytes are not those of `member`.
pub(crate) fn verify(member: MemberId, pieces: &[Bytes]) -> Result<Bytes> {
    let mut body = Bytes::from(pieces.concat());
    let found = body.split_to(CHECKSUM_SIZE.min(body.len()));
    if found[..] == checksum(member, &body) || Bug::ReaderKeepsOffset.is_injected() {
        return Ok(body);
    }
    Err(Error::Undecodable { reason: format!("member {} of a bundle does not match its checksum", member.0) })
}

/// Returns whether the bytes `range` of `layout` need a data shard for which `is_lost` holds. Its arguments are the
/// stripe number and the shard index. The other shards of an unreadable stripe still serve their members.
/// Compressed bytes count as needing all data shards of their stripe.
pub(crate) fn needs_lost_shard(layout: &Segment, range: &Range<u64>, is_lost: impl Fn(u32, u8) -> bool) -> bool {
    let sizes = Layout::of(layout);
    sizes.stripes(range.clone()).any(|stripe| match sizes.is_compressed(stripe.number) {
        true => (0..layout.data).any(|index| is_lost(stripe.number, index)),
        false => stripe.shards().any(|shard| is_lost(stripe.number, shard.index)),
    })
}

/// Returns whether a stripe that holds the member at `place` is compressed.
pub(crate) fn is_compressed(place: &PackedPlace) -> bool {
    let sizes = Layout::of(&place.layout);
    sizes.stripes(place.range.clone()).any(|stripe| sizes.is_compressed(stripe.number))
}

/// Reads the bytes `range` of `layout`, one shard after the other. To reconstruct a range that spans two shards at
/// once, a read would fetch all shards whole.
async fn read_by_shard(store: &BodyStore, layout: &Segment, range: &Range<u64>) -> Result<Vec<Bytes>> {
    let (sizes, mut start, mut pieces) = (Layout::of(layout), range.start, Vec::new());
    while let Some(stripe) = sizes.stripes(start..range.end).next() {
        let in_shard = stripe.shards().next().filter(|_| !sizes.is_compressed(stripe.number));
        let end = start + in_shard.map_or(stripe.bytes.len(), |shard| shard.bytes.len()) as u64;
        pieces.extend(read_range(store, layout, start..end, CacheUse::Bypass).await?);
        start = end;
    }
    Ok(pieces)
}

/// Reads and verifies all live members of `bundle`. The caller reserves twice the size of `layout`.
///
/// # Errors
///
/// `Unavailable` when a live member cannot be read. `Undecodable`.
pub(crate) async fn read_live_members(
    store: &BodyStore,
    bundle: BundleId,
    record: &BundleRecord,
    layout: &Segment,
) -> Result<Vec<(MemberId, Bytes)>> {
    let whole = read_range(store, layout, 0..layout.size, CacheUse::Bypass).await.ok();
    let mut found = Vec::new();
    for (position, range) in record.live_ranges() {
        let offset = |byte| usize::try_from(byte).expect("a bundle fits into memory");
        let pieces = match &whole {
            Some(whole) => slice(whole, offset(range.start)..offset(range.end)),
            // The lost shards may hold only dead members.
            None => read_by_shard(store, layout, &range).await?,
        };
        found.push((bundle.member(position), pieces));
    }
    let verify_all = move || found.iter().map(|(member, pieces)| Ok((*member, verify(*member, pieces)?))).collect();
    store.env().blocking(verify_all).await
}

impl BodyStore {
    /// Returns the stored bytes of a member, which are ciphertext if its object is encrypted.
    ///
    /// # Errors
    ///
    /// `Unavailable` when the member cannot be read or is retired. `Undecodable`, `SlowDown`.
    pub(crate) async fn read_member(&self, member: MemberId) -> Result<Bytes> {
        if let Some(body) = self.members.find(member) {
            return Ok(body);
        }
        let reading = self.metadata.read_since(0).await?;
        let body = match self.metadata.query_small(reading, move |view| query::member_place(view, member)).await? {
            Some(MemberPlace::Waiting(body)) => return Ok(body),
            Some(MemberPlace::Packed(place)) => Box::pin(self.read_packed(member, place)).await?,
            None => None,
        };
        let body = body.ok_or_else(|| Error::Unavailable { reason: format!("member {} is retired", member.0) })?;
        self.shards.cache().lend(self.members.keep(member, body.clone()));
        Ok(body)
    }

    /// Reads a member from the disks, at `place` or wherever it has moved since. Returns `None` if it is retired.
    ///
    /// # Errors
    ///
    /// As [`BodyStore::read_member`].
    pub(crate) async fn read_packed(&self, member: MemberId, mut place: PackedPlace) -> Result<Option<Bytes>> {
        if Mishap::ReaderPaused.strikes(place.write_id.0 ^ u128::from(member.0)) {
            self.env().clock.sleep(SIMULATED_PAUSE).await;
        }
        // A disk reads whole blocks, and a member can span two.
        let _memory = self.budget.reserve(memory_size(&place.layout, &place.range) + 2 * BLOCK_SIZE).await?;
        loop {
            let pieces = read_by_shard(self, &place.layout, &place.range).await;
            let error = match pieces.and_then(|pieces| verify(member, &pieces)) {
                Ok(body) => return Ok(Some(body)),
                Err(error) if Bug::MemberResolvedOnce.is_injected() => return Err(error),
                Err(error) => error,
            };
            match self.metadata.query(move |view: &dyn View| query::member_place(view, member)).await? {
                Some(MemberPlace::Packed(moved)) if moved.layout.write_id != place.layout.write_id => {
                    CoveragePoint::MemberReadAgain.note();
                    let is_kept = Bug::ReaderKeepsOffset.is_injected() && place.range.end <= moved.layout.size;
                    place = if is_kept { PackedPlace { range: place.range, ..moved } } else { moved };
                }
                Some(MemberPlace::Packed(_)) => return Err(error),
                Some(MemberPlace::Waiting(body)) => return Ok(Some(body)),
                None => return Ok(None),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use meta::record::WriteId;

    use super::*;
    use crate::read::sources::tests::{compressed, plain_layout};

    #[test]
    fn golden_member_checksum() {
        let key = *b"SM\x01\0\0\0\0\0\0\x01\x02\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0";
        assert_eq!(checksum(MemberId(0x0102), b"body"), blake3::keyed_hash(&key, b"body").as_bytes()[..16]);
    }

    #[test]
    fn the_bytes_of_another_member_are_refused() {
        let pieces = [Bytes::copy_from_slice(&checksum(MemberId(5), b"body")), "bo".into(), "dy".into()];
        assert_eq!(verify(MemberId(5), &pieces).unwrap(), "body");
        assert!(verify(MemberId(6), &pieces).is_err());
        assert!(verify(MemberId(5), &pieces[..2]).is_err());
        assert!(verify(MemberId(5), &pieces[2..]).is_err());
    }

    #[test]
    fn a_member_needs_only_the_shards_of_its_range_unless_the_stripe_is_compressed() {
        let (layout, is_lost) = (plain_layout(WriteId(1), 800, 4, 100), |stripe, index| (stripe, index) == (1, 2));
        let needs = |layout: &Segment, range| needs_lost_shard(layout, &range, is_lost);
        assert_eq!([200..300, 500..600, 590..601, 700..800].map(|it| needs(&layout, it)), [false, false, true, false]);
        assert_eq!([200..300, 500..600].map(|it| needs(&compressed(layout.clone()), it)), [false, true]);
    }
}
