//! Counts the layouts at tiers for the report of key usage. All of them need the master key.

use std::collections::BTreeMap;

use encryption::MASTER_KEY_NAME;
use meta::query;
use meta::record::{Coding, WriteId};

use super::objects::folder;
use crate::error::{Error, Result};
use crate::keys::ObjectKeys;
use crate::snapshot::KeyUsage;
use crate::store::Store;

/// The first cursor of [`key_usage`], and the prefix of all others. No bucket name starts with it.
pub(crate) const KEY_USAGE_CURSOR: &str = "/";

/// Entries of the index that one call reads.
const PAGE_SIZE: usize = 4096;

/// Returns one row for each tier that has layouts in one page of the index, and the next cursor. A row counts writes.
///
/// # Errors
///
/// `InvalidRequest` for a malformed cursor; `Unavailable` if the metadata cannot be read.
pub(crate) async fn key_usage(
    store: &Store,
    keys: &ObjectKeys,
    cursor: &str,
) -> Result<(Vec<KeyUsage>, Option<String>)> {
    let position = cursor.strip_prefix(KEY_USAGE_CURSOR).filter(|position| !position.is_empty());
    let after = position.map(|position| u128::from_str_radix(position, 16).map(WriteId)).transpose();
    let after =
        after.map_err(|_| Error::InvalidRequest("The cursor is invalid. Use a cursor that this server returned"))?;
    let key = keys.clone();
    let count = store.metadata().query(move |view| {
        let classes = query::classes(view)?;
        if classes.pools.keys().all(|pool| classes.tier(*pool).is_none()) {
            return Ok((Vec::new(), None));
        }
        let (writes, next) = query::live_writes(view, after, PAGE_SIZE)?;
        let mut rows = BTreeMap::new();
        for layout in writes.iter().map(|write| &write.layout) {
            let Coding::Tier(at_tier) = &layout.coding else { continue };
            let Some(tier) = classes.tier(at_tier.pool) else { continue };
            let row = rows.entry(&tier.url).or_insert_with(|| empty_row(&tier.url));
            let cipher = key.tier_key().map(|key| key.layout_cipher(&at_tier.wrapped_key, layout.write_id.0));
            row.versions += 1;
            row.unreadable += u64::from(!matches!(cipher, Ok(Ok(_))));
        }
        Ok((rows.into_values().collect(), next.map(|next| format!("{KEY_USAGE_CURSOR}{}", folder(next)))))
    });
    count.await
}

fn empty_row(url: &str) -> KeyUsage {
    KeyUsage { key: MASTER_KEY_NAME.to_owned(), bucket: url.to_owned(), kind: "tier", versions: 0, unreadable: 0 }
}
