//! The document of corrupt layouts (`docs/formats/tier.md`). No listing shows them, so it keeps the findings of reads
//! across restarts, and shares them between the nodes.
//!
//! Whenever the document and a node's own findings disagree about a layout, the node reads the chunk again and corrects
//! both. A finding therefore ends on all nodes after a repair on any of them.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use meta::query::{self, LiveWrite};
use meta::record::WriteId;
use meta::{View, level};
use placement::PoolId;

use super::connection_of;
use super::findings::Corruption;
use super::read::is_intact;
use crate::body_store::BodyStore;
use crate::documents::Document;
use crate::error::{Error, Result};
use crate::store::Store;

const DOCUMENT: &str = "tiers/corrupt";
const VERSION: u8 = 1;

/// Maximum number of layouts in the document.
const RECORDED_MAX: usize = 1000;

/// Chunks that one update of the document reads.
const READS_MAX: usize = 32;

/// The bytes of one chunk that has failed authentication, by the id of its layout.
pub(super) type Chunks = BTreeMap<WriteId, Range<u64>>;

/// Returns the version and the content of the document. A document that cannot be decoded counts as empty.
pub(super) fn recorded(view: &dyn View) -> meta::Result<(u64, Chunks)> {
    let document = query::document(view, DOCUMENT)?;
    Ok(document.map(|document| (document.version, decode(&document.value).unwrap_or_default())).unwrap_or_default())
}

/// Returns the live writes that the document or this node knows as corrupt.
pub(crate) async fn corrupt_writes(store: &BodyStore) -> Result<Vec<LiveWrite>> {
    let known = known(store);
    store.metadata.query(move |view| live(view, known.into_keys().chain(recorded(view)?.1.into_keys()).collect())).await
}

/// Reconciles the document with the findings of this node. Only the tiers of the pools in `working` are read.
pub(crate) async fn record_corruptions(store: &Store, working: &BTreeSet<PoolId>) -> Result<()> {
    if store.require_level(level::TIER_CORRUPTIONS).is_err() {
        return Ok(());
    }
    let (bodies, clock) = (store.bodies(), &store.env().clock);
    let ((version, before), known) = (bodies.metadata.query(recorded).await?, known(bodies));
    let mut chunks: Chunks = known.iter().map(|(layout, found)| (*layout, found.bytes.clone())).collect();
    chunks.extend(before.clone());
    let layouts = chunks.keys().copied().collect();
    let writes = bodies.metadata.query(move |view| live(view, layouts)).await?;
    let live_layouts: BTreeSet<WriteId> = writes.iter().map(|write| write.layout.write_id).collect();
    for layout in known.keys().filter(|layout| !live_layouts.contains(*layout)) {
        bodies.tiers.connections.lock().values().for_each(|(_, it)| it.findings.lock().note_repaired(*layout));
    }
    let (mut after, mut read_count) = (before.clone(), 0);
    after.retain(|layout, _| live_layouts.contains(layout));
    for LiveWrite { layout, .. } in &writes {
        let id = layout.write_id;
        let is_in_doubt = match known.get(&id) {
            Some(found) if before.contains_key(&id) => found.expiry <= clock.monotonic(),
            Some(_) => after.len() < RECORDED_MAX,
            None => true,
        };
        let Some(pool) = layout.pool().filter(|pool| working.contains(pool)) else { continue };
        let Some(bytes) = chunks.get(&id).filter(|_| is_in_doubt && read_count < READS_MAX) else { continue };
        read_count += 1;
        if is_intact(bodies, layout, bytes.clone()).await? {
            after.remove(&id);
        } else {
            // An object that is missing by now also needs a finding, or every update would read it.
            let connection = connection_of(bodies, pool).await?;
            connection.findings.lock().note_corrupt(id, bytes.clone(), clock.monotonic());
            after.insert(id, bytes.clone());
        }
    }
    if after == before {
        return Ok(());
    }
    let value = if after.is_empty() { Vec::new() } else { encode(&after) };
    match store.documents().replace(vec![Document { name: DOCUMENT.to_owned(), version, value: value.into() }]).await {
        // The next update starts from the change of the other node.
        Err(Error::ConcurrentChange) => Ok(()),
        replaced => replaced,
    }
}

/// Returns the first corruptions that the reads of this node have found.
fn known(store: &BodyStore) -> BTreeMap<WriteId, Corruption> {
    let connections = store.tiers.connections.lock();
    connections.values().flat_map(|(_, connection)| connection.findings.lock().corruptions(RECORDED_MAX)).collect()
}

/// Returns the writes whose present layouts are among `layouts`.
fn live(view: &dyn View, layouts: BTreeSet<WriteId>) -> meta::Result<Vec<LiveWrite>> {
    let mut writes = Vec::new();
    for layout in layouts {
        if let Some(write_id) = query::write_of_layout(view, layout)? {
            writes.extend(query::live_write(view, write_id)?);
        }
    }
    Ok(writes)
}

fn encode(chunks: &Chunks) -> Vec<u8> {
    postcard::to_vec(&(VERSION, chunks)).expect("plain values always encode")
}

fn decode(bytes: &[u8]) -> Option<Chunks> {
    postcard::from_bytes(bytes.strip_prefix(&[VERSION])?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn golden_corrupt_layouts() {
        let chunks: Chunks = [(WriteId(300), 65_536..100_000)].into();
        assert_eq!(decode(&encode(&chunks)).as_ref(), Some(&chunks));
        let mut samples = golden::Samples::new("document-tier-corruptions");
        samples.add(8, DOCUMENT, encode(&chunks));
        samples.check();
    }
}
