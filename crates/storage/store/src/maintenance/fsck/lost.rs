//! Names the objects whose stripes a check has found to be lost.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use meta::record::WriteId;
use meta::{View, query};

use super::{LostShards, PROBLEMS_MAX};
use crate::error::Result;
use crate::maintenance::lost_versions::{Data, VersionCursor, describe_write, scan_page, without_readable};
use crate::read::member::needs_lost_shard;
use crate::store::Store;

/// The layouts that have lost stripes, and the writes that they belong to.
struct Losses {
    layouts: BTreeMap<WriteId, LostShards>,
    writes: BTreeSet<WriteId>,
}

impl Losses {
    fn affects(&self, data: &Data) -> bool {
        let Some((_, place)) = &data.member else { return self.writes.contains(&data.write_id) };
        self.layouts.get(&place.layout.write_id).is_some_and(|lost| {
            needs_lost_shard(&place.layout, &place.range, |stripe, index| lost.contains(&(stripe, index)))
        })
    }
}

/// Describes the versions that reference the write of one of `layouts`, and the writes that no version in a bucket
/// references.
pub(super) async fn lost_objects(store: &Store, layouts: BTreeMap<WriteId, LostShards>) -> Result<Vec<String>> {
    let describe = move |view: &dyn View| {
        let (mut writes, mut names) = (BTreeSet::new(), BTreeSet::new());
        for layout in layouts.keys() {
            writes.extend(query::write_of_layout(view, *layout)?);
        }
        for write_id in &writes {
            names.insert(describe_write(view, *write_id)?);
        }
        Ok((Arc::new(Losses { layouts, writes }), names))
    };
    let (losses, described) = store.metadata().query(describe).await?;
    let (mut names, mut cursor) = (BTreeSet::new(), (!losses.writes.is_empty()).then(VersionCursor::default));
    while let Some(after) = cursor.take().filter(|_| names.len() < PROBLEMS_MAX) {
        let losses = losses.clone();
        let scan = move |view: &dyn View| scan_page(view, after, &mut |data| Ok(losses.affects(data)));
        let (hits, next) = store.metadata().query(scan).await?;
        names.extend(without_readable(store, hits).await.iter().map(ToString::to_string));
        cursor = next;
    }
    names.extend(described);
    Ok(names.into_iter().collect())
}
