//! [`Divergence`]: the keys of which a target serves another current version than its source.
//!
//! A target may keep a version that the source has deleted. If that version is the newest of its key, it hides the
//! source's current object. Only a change of a key at the source can cause or end this, so a round compares the keys
//! that have changed and those that were listed before.

use canonical::protocol::{BATCH_COUNT_MAX, Hold};
use canonical::{Page, Span};
use peer::Peer;
use serde::{Deserialize, Serialize};
use store::Store;

use crate::error::Result;
use crate::link::Link;
use crate::source::Selection;
use crate::stored::Stored;

/// Most keys that are listed.
const KEYS_MAX: usize = 100;

/// The result for one base of a link. A link whose target has exactly the source's versions has none.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Divergence {
    /// The source's snapshot of that base. An older release moves the base without updating this record.
    pub(crate) base: Hold,
    pub(crate) keys: Vec<String>,
    /// Whether keys may have been left out.
    pub(crate) has_more: bool,
}

impl Divergence {
    /// The name of the document that belongs to the link with this name.
    pub(crate) fn name(link: &str) -> String {
        link.replacen(Link::PREFIX, "sites/divergence/", 1)
    }

    pub(crate) async fn find(store: &Store, link: &str) -> Result<Option<Stored<Self>>> {
        Stored::find(store, &Self::name(link)).await
    }

    /// Whether `found` tells if any key diverges at `base`. If not, the next round compares from the beginning.
    pub(crate) fn is_known(found: Option<&Self>, base: Hold, is_exact: bool) -> bool {
        found.map_or(is_exact, |found| found.base == base && !(found.keys.is_empty() && found.has_more))
    }

    /// Compares the keys of `previous`, and those that `source` has changed, in the snapshots of both sides. Returns
    /// `None` if the target is of an older release.
    pub(crate) async fn compare(
        source: &Selection<'_>,
        target: &Peer,
        (here, there): (Hold, Hold),
        previous: Option<&Self>,
    ) -> Result<Option<Self>> {
        let records = source.store.records();
        let mut found = Self { base: here, keys: Vec::new(), has_more: previous.is_some_and(|it| it.has_more) };
        let mut keys = previous.map(|previous| previous.keys.clone()).unwrap_or_default();
        let mut span = Some(source.span.clone());
        loop {
            for batch in keys.chunks(BATCH_COUNT_MAX) {
                let Some(theirs) = target.current(there, batch).await? else { return Ok(None) };
                let ours = records.current(source.bucket, here, batch.to_vec()).await?;
                // A key that the source has deleted may stay at the target: the rules ask for that.
                for (ours, theirs) in ours.into_iter().zip(theirs) {
                    let Some(ours) = ours.filter(|ours| theirs.as_ref() != Some(ours)) else { continue };
                    if found.keys.len() == KEYS_MAX {
                        return Ok(Some(Self { has_more: true, ..found }));
                    }
                    if !found.keys.contains(&ours.key) {
                        found.keys.push(ours.key);
                    }
                }
            }
            let Some(rest) = span else { return Ok(Some(found)) };
            let Page { changes, next } = records.changes(source.bucket, rest.clone()).await?;
            keys = changes.iter().filter_map(|change| Some(change.name()?.key.clone())).collect();
            keys.dedup();
            keys.retain(|key| source.rules.of_key(key).is_some());
            span = next.map(|next| Span { after: Some(next), ..rest });
        }
    }
}
