//! Keys of a paired bucket's receipts, which record the versions that the current replication pass has written.

use super::{TERMINATOR, escaped, push_stamp};
use crate::record::VersionName;

const RECEIPT: u8 = 0x70;

/// Returns the key of a version's receipt. Receipts sort in the order in which a pass writes them, so the tree grows at
/// its end.
pub(crate) fn receipt(key: &str, name: VersionName) -> Vec<u8> {
    let mut tree_key = escaped(RECEIPT, key.as_bytes());
    tree_key.extend_from_slice(&TERMINATOR);
    if let Some(id) = name.id() {
        push_stamp(id.committed, id.site, &mut tree_key);
    }
    tree_key
}
