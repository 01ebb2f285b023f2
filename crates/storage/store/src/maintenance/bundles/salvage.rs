//! Protects the readable members of a bundle that has an unreadable stripe (decision 0048).
//!
//! Such a stripe cannot get parity again, and the bundle cannot be rewritten while a lost member is live. Each readable
//! member of the stripe therefore returns to the mirrored metadata, where it waits to be packed again. The lost members
//! keep the old write, so they remain listed as lost, and are readable again if their shards return.

use std::collections::BTreeSet;

use bytes::Bytes;
use cluster::MetadataReport;
use futures_util::{FutureExt, StreamExt, TryStreamExt, stream};
use meta::command::RestoreMember;
use meta::query::{self, PackedPlace, RepairEntry};
use meta::record::{BundleId, MemberId};
use meta::{Command, View};

use super::Packer;
use crate::error::{Error, Result};
use crate::layout::Layout;
use crate::maintenance::lost_versions::is_member_unreadable;
use crate::read::member::is_compressed;

/// Entries of the repair index that one step examines.
const PAGE_SIZE: usize = 16;

/// Members that are read or proposed concurrently.
const MEMBERS_AT_ONCE: usize = 32;

/// Members return only while the metadata of every node has space to double its size, and at least this many bytes.
/// Metadata without space would stop all writes.
const SPARE_SIZE_MIN: u64 = 16 << 20;

impl Packer {
    /// On the leader, returns the readable members of all unreadable stripes to the metadata.
    ///
    /// # Errors
    ///
    /// `Unavailable` when the metadata cannot be changed, or has too little space.
    pub async fn salvage(&self) -> Result<()> {
        let mut after = None;
        while self.salvage_page(&mut after).await? {}
        Ok(())
    }

    /// Salvages the bundles in the page of the repair index that follows `after`, and advances `after`. Returns whether
    /// another page may follow.
    pub(crate) async fn salvage_page(&self, after: &mut Option<RepairEntry>) -> Result<bool> {
        if !self.store().is_leader() || self.bundling().await?.is_none() {
            return Ok(false);
        }
        let from = after.clone();
        let (last, bundles) = self.store().metadata().query(move |view| damaged_bundles(view, from.as_ref())).await?;
        for bundle in bundles {
            self.salvage_bundle(bundle).await?;
        }
        *after = last;
        Ok(after.is_some())
    }

    async fn salvage_bundle(&self, bundle: BundleId) -> Result<()> {
        let (members, live_count) = self.store().metadata().query(move |view| exposed_members(view, bundle)).await?;
        let read = |(member, place): (MemberId, PackedPlace)| {
            async move { Some((member, self.store().bodies().read_packed(member, place).await.ok()??)) }.boxed()
        };
        let reads: Vec<_> = members.into_iter().map(read).collect();
        let bodies: Vec<Option<(MemberId, Bytes)>> = stream::iter(reads).buffered(MEMBERS_AT_ONCE).collect().await;
        let bodies: Vec<(MemberId, Bytes)> = bodies.into_iter().flatten().collect();
        let has_all = bodies.len() == live_count;
        if bodies.is_empty() {
            return Ok(());
        }
        self.require_space()?;
        let restore = |(member, body): (MemberId, Bytes)| {
            let command = Command::RestoreMember(RestoreMember { member, body: body.into() });
            async move { self.store().metadata().propose(command).await.map(drop) }.boxed()
        };
        let proposals: Vec<_> = bodies.into_iter().map(restore).collect();
        stream::iter(proposals).buffer_unordered(MEMBERS_AT_ONCE).try_collect::<()>().await?;
        if has_all {
            self.rewind().await;
        }
        Ok(())
    }

    fn require_space(&self) -> Result<()> {
        let reports = self.store().cluster().mirrors().reports();
        let is_tight = |report: &MetadataReport| {
            report.is_stalled || report.spare_bytes.is_some_and(|spare| spare < report.stored_bytes.max(SPARE_SIZE_MIN))
        };
        if reports.values().any(is_tight) {
            let reason = "the metadata has no space for the readable objects of a damaged bundle".to_owned();
            return Err(Error::Unavailable { reason });
        }
        Ok(())
    }
}

/// Reads a page of the unreadable stripes. Returns its last entry if there may be more, and the bundles among them.
fn damaged_bundles(
    view: &dyn View,
    after: Option<&RepairEntry>,
) -> meta::Result<(Option<RepairEntry>, BTreeSet<BundleId>)> {
    let mut page = query::repair_queue(view, after, PAGE_SIZE)?;
    page.retain(|entry| entry.spare_shards < 0);
    let mut bundles = BTreeSet::new();
    for entry in &page {
        if let Some(write_id) = query::write_of_layout(view, entry.write_id)? {
            bundles.extend(query::write_entry(view, write_id)?.and_then(|entry| entry.bundle()));
        }
    }
    Ok((if page.len() == PAGE_SIZE { page.pop() } else { None }, bundles))
}

/// Returns the live members in unreadable stripes that may still be readable, and the number of all live members.
fn exposed_members(view: &dyn View, bundle: BundleId) -> meta::Result<(Vec<(MemberId, PackedPlace)>, usize)> {
    let Some(record) = query::bundle(view, bundle)? else { return Ok((Vec::new(), 0)) };
    let (layout, mut members) = (query::bundle_layout(view, &record)?, Vec::new());
    for (position, range) in record.live_ranges() {
        let is_exposed = Layout::of(&layout).stripes(range.clone()).any(|it| layout.spare_shards(it.number) < 0);
        let place = PackedPlace { write_id: record.write_id, layout: layout.clone(), range };
        if is_exposed && (is_compressed(&place) || !is_member_unreadable(&layout, &place.range)) {
            members.push((bundle.member(position), place));
        }
    }
    Ok((members, record.live_ranges().count()))
}
