//! Keys of bundles and of waiting members in the internal tree.

use crate::record::{BundleId, MemberId};

/// Key prefix in the internal tree: the packed bundles.
pub(crate) const BUNDLES: [u8; 1] = [0x64];
/// Key prefix in the internal tree: the bodies of the members that wait to be packed.
pub(crate) const WAITING: [u8; 1] = [0x65];

/// Returns the key of a packed bundle.
pub(crate) fn bundle(bundle: BundleId) -> Vec<u8> {
    [&BUNDLES[..], &bundle.0.to_be_bytes()].concat()
}

/// Parses a key from [`bundle`] into the number of the bundle.
pub(crate) fn parse_bundle(key: &[u8]) -> Option<BundleId> {
    Some(BundleId(u64::from_be_bytes(key.strip_prefix(&BUNDLES)?.try_into().ok()?)))
}

/// Returns the key of the body of a waiting member.
pub(crate) fn waiting(member: MemberId) -> Vec<u8> {
    [&WAITING[..], &member.0.to_be_bytes()].concat()
}

/// Parses a key from [`waiting`] into the number of the member.
pub(crate) fn parse_waiting(key: &[u8]) -> Option<MemberId> {
    Some(MemberId(u64::from_be_bytes(key.strip_prefix(&WAITING)?.try_into().ok()?)))
}

/// Returns the key prefix of the waiting members of one bundle.
pub(crate) fn waiting_in(bundle: BundleId) -> Vec<u8> {
    let mut key = waiting(bundle.member(0));
    key.pop();
    key
}
