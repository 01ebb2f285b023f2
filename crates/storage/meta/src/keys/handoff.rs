//! Keys of the handoff index, in the internal tree.

use placement::GroupId;

use crate::record::WriteId;

/// Key prefix in the internal tree: stripes that have shards on handoff disks.
pub(crate) const HANDOFFS: [u8; 1] = [0x66];

/// Returns the key of a stripe in the handoff index. Keys sort by recorded placement group, layout and stripe.
pub(crate) fn handoff(group: GroupId, layout: WriteId, stripe: u32) -> Vec<u8> {
    [&HANDOFFS[..], &group.0.to_be_bytes(), &layout.0.to_be_bytes(), &stripe.to_be_bytes()].concat()
}

/// Parses a key from [`handoff`] into that function's arguments.
pub(crate) fn parse_handoff(key: &[u8]) -> Option<(GroupId, WriteId, u32)> {
    let (group, rest) = key.strip_prefix(&HANDOFFS)?.split_first_chunk()?;
    let (layout, stripe) = rest.split_first_chunk()?;
    let stripe = u32::from_be_bytes(stripe.try_into().ok()?);
    Some((GroupId(u32::from_be_bytes(*group)), WriteId(u128::from_be_bytes(*layout)), stripe))
}
