//! Finds the present layout of a write.
//!
//! A record keeps the manifest that it was committed with. The rewriter can replace that layout at any time, and
//! deletes its shards without waiting for readers. A reader therefore looks up the write's forward when it starts, and
//! again after a failed read. A layout is never put into a record, because the keys of parts and the ids of bodies
//! derive from the write id in the record's manifest.

use std::collections::BTreeSet;

use env::Bug;
use meta::View;
use meta::query::{self, Manifests};
use meta::record::{Segment, WriteId};

use crate::body_store::BodyStore;
use crate::error::Result;
use crate::read::sources::Sources;
use crate::shards::Stripe;

/// Maximum number of forwards that are looked up on the async reactor.
const INLINE_LOOKUPS_MAX: usize = 16;

/// Looks up the present layouts of writes in one view, by the ids that records have.
pub(crate) struct PresentLayouts<'a> {
    view: &'a dyn View,
    manifests: Manifests<'a>,
    /// Whether a storage class was ever set. No forward exists before that.
    has_forwards: bool,
}

impl<'a> PresentLayouts<'a> {
    /// Creates a lookup for `view`.
    pub(crate) fn of(view: &'a dyn View) -> meta::Result<Self> {
        Ok(Self { view, manifests: Manifests::of(view), has_forwards: !query::classes(view)?.is_initial() })
    }

    /// Returns the manifest of a write's present layout, or `None` if the write index does not have the write.
    pub(crate) fn find(&mut self, write_id: WriteId) -> meta::Result<Option<Segment>> {
        if self.has_forwards
            && let Some(layout) = query::forwarded_layout(self.view, write_id)?
        {
            return Ok(Some(layout));
        }
        Ok(self.manifests.find(write_id)?.cloned())
    }

    /// Returns the present layout of a record's segment, or the segment itself if the write index does not have it.
    pub(crate) fn resolve(&mut self, segment: &Segment) -> meta::Result<Segment> {
        Ok(self.find(segment.write_id)?.unwrap_or_else(|| segment.clone()))
    }
}

impl BodyStore {
    /// Gives each of `sources` the layout that its forward names in this node's newest view. A layout that is already
    /// outdated causes a failed read, after which [`BodyStore::replacement`] finds the present one.
    pub(crate) async fn follow_forwards(&self, sources: &mut Sources) -> Result<()> {
        if self.shards.cluster().topology().classes().is_initial() || Bug::ReaderTrustsRecord.is_injected() {
            return Ok(());
        }
        let (writes, reading) = (sources.writes(), self.metadata.read_since(0).await?);
        let is_small = writes.len() <= INLINE_LOOKUPS_MAX;
        let look_up = move |view: &dyn View| -> meta::Result<Vec<Option<Segment>>> {
            writes.iter().map(|write_id| query::forwarded_layout(view, *write_id)).collect()
        };
        let layouts = match is_small {
            true => self.metadata.query_small(reading, look_up).await?,
            false => self.metadata.query_on(reading, look_up).await?,
        };
        for (position, layout) in layouts.into_iter().enumerate() {
            if let Some(layout) = layout {
                sources.set_layout(position, layout)?;
            }
        }
        Ok(())
    }

    /// Returns the present layout of a write if the rewriter has replaced its layout `layout_id`.
    pub(crate) async fn replacement(&self, write_id: WriteId, layout_id: WriteId) -> Result<Option<Segment>> {
        self.metadata.query(move |view| replacement(view, write_id, layout_id)).await
    }

    /// Returns those of `layouts` that the rewriter has replaced. Each is a pair of a write id and a layout id.
    pub(crate) async fn replaced_among(&self, layouts: BTreeSet<(WriteId, WriteId)>) -> Result<BTreeSet<WriteId>> {
        let look_up = move |view: &dyn View| {
            let mut replaced = BTreeSet::new();
            for (write_id, layout_id) in layouts {
                replaced.extend(replacement(view, write_id, layout_id)?.map(|_| layout_id));
            }
            Ok(replaced)
        };
        self.metadata.query(look_up).await
    }

    /// Returns the current manifest of the same layout, if it gives other shard locations for stripe `number`.
    pub(crate) async fn newer_manifest(&self, layout: &Segment, number: u32) -> Result<Option<Segment>> {
        let layout_id = layout.write_id;
        let current = self.metadata.query(move |view| query::segment_of(view, layout_id)).await?;
        Ok(current.filter(|current| !Stripe::of(current, number).is_where(&Stripe::of(layout, number))))
    }
}

fn replacement(view: &dyn View, write_id: WriteId, layout_id: WriteId) -> meta::Result<Option<Segment>> {
    Ok(query::forwarded_layout(view, write_id)?.filter(|present| present.write_id != layout_id))
}
