//! [`Losses`]: the object bodies that a source cannot read. The target keeps its copies of them (decision 0028).
//!
//! Renaming an object reads no data, so it succeeds for a lost object. The only good copy then has the old name.
//! Appending reads no data either, so that copy may have only the first parts of the lost body.

use std::collections::BTreeSet;

use replication_client::{Error, Peer, Result};
use replication_wire::protocol::{BATCH_COUNT_MAX, Lookup};
use replication_wire::readability::{Depth, Inspection, Position, Readability};
use replication_wire::{Name, Record};
use store::Store;
use store::bucket::Bucket;
use tokio::sync::OnceCell;

/// The failure reason for a version or object that the target keeps, because it may be the only good copy.
pub(crate) const KEPT: &str =
    "the data is kept, because it may be the only intact copy of a version that the sending site cannot read";
/// Maximum number of unreadable object bodies that are tracked. Beyond it, every body is treated as possibly lost.
const BODIES_MAX: usize = 100_000;

/// The source bucket of a replication, local or remote.
#[derive(Clone, Copy)]
pub(crate) enum Origin<'a> {
    Here(&'a Store, &'a Bucket),
    There(&'a Peer),
}

/// The unreadable object bodies of a bucket. The bucket is inspected lazily, on the first query.
pub(crate) struct Losses<'a> {
    origin: Origin<'a>,
    /// The size and the feature of each unreadable object body; `None` if any body may be lost.
    bodies: OnceCell<Option<Bodies>>,
}

type Bodies = BTreeSet<(u64, Feature)>;

/// The attribute that, together with its size, identifies a body under any name.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Feature {
    Etag(String),
    /// The number of parts that the body had before an append. Its ETag of that time is unknown.
    PartCount(usize),
}

impl<'a> Losses<'a> {
    pub(crate) fn of(origin: Origin<'a>) -> Self {
        Self { origin, bodies: OnceCell::new() }
    }

    /// Returns whether replacing the target's version `had` by `new`, or removing it, would drop a copy of a body that
    /// the source has lost.
    pub(crate) async fn forbid(&self, had: &Record, new: Option<&Record>) -> Result<bool> {
        if body(had).is_none_or(|had| new.and_then(body) == Some(had)) {
            return Ok(false);
        }
        Ok(self.bodies().await?.is_none_or(|bodies| is_among(had, bodies)))
    }

    /// Returns whether a body that the source has lost may have this size. ETags are not compared, because a plain S3
    /// target computes its own.
    pub(crate) async fn include_size(&self, size: u64) -> Result<bool> {
        let first = (size, Feature::Etag(String::new()));
        let has_size = |bodies: &Bodies| bodies.range(&first..).next().is_some_and(|it| it.0 == size);
        Ok(self.bodies().await?.is_none_or(has_size))
    }

    async fn bodies(&self) -> Result<Option<&Bodies>> {
        Ok(self.bodies.get_or_try_init(|| Box::pin(self.origin.lost_bodies())).await?.as_ref())
    }
}

impl Origin<'_> {
    async fn lost_bodies(self) -> Result<Option<Bodies>> {
        let mut bodies = Bodies::new();
        let mut position = self.has_losses().await?.then(Position::default);
        while let Some(current) = position {
            let Some(Inspection { unreadable, next }) = self.inspect(&current).await? else { return Ok(None) };
            let names = Vec::from_iter(unreadable.into_iter().map(|(name, _)| name));
            let mut rest = names.as_slice();
            while !rest.is_empty() {
                let found = self.look_up(&rest[..rest.len().min(BATCH_COUNT_MAX)]).await?;
                rest = &rest[found.len()..];
                for Lookup { record, .. } in found {
                    // If an unreadable version is gone, any body may be lost: the version may have been renamed since
                    // its inspection.
                    let Some(record) = record.filter(|_| bodies.len() < BODIES_MAX) else { return Ok(None) };
                    bodies.extend(body(&record).into_iter().chain(earlier_bodies(&record)));
                }
            }
            position = next;
        }
        Ok(Some(bodies))
    }

    /// Completes the bucket's cached check for unreadable versions, and returns whether it found any. An older release
    /// reports none.
    async fn has_losses(self) -> Result<bool> {
        loop {
            let response = match self {
                Self::Here(store, bucket) => Some(store.records().readability(bucket).await.map_err(Error::of_source)?),
                Self::There(peer) => peer.readability().await?,
            };
            match response {
                Some(Readability::Inspecting) => {}
                Some(Readability::Unreadable(_)) => return Ok(true),
                Some(Readability::Readable) | None => return Ok(false),
            }
        }
    }

    async fn inspect(self, position: &Position) -> Result<Option<Inspection>> {
        match self {
            Self::Here(store, bucket) => {
                store.records().inspect(bucket, position, Depth::Index).await.map(Some).map_err(Error::of_source)
            }
            Self::There(peer) => peer.inspect(position, Depth::Index).await,
        }
    }

    /// Looks up the first few versions in `names`, at least one.
    async fn look_up(self, names: &[Name]) -> Result<Vec<Lookup>> {
        match self {
            Self::Here(store, bucket) => {
                store.records().look_up(bucket, None, names.to_vec()).await.map_err(Error::of_source)
            }
            Self::There(peer) => peer.look_up(None, names).await,
        }
    }
}

fn body(record: &Record) -> Option<(u64, Feature)> {
    record.object.as_ref().map(|object| (object.content.size, Feature::Etag(object.content.etag.clone())))
}

/// Returns the bodies that a version may have had before appends. Only a null version can have been appended to.
fn earlier_bodies(record: &Record) -> Vec<(u64, Feature)> {
    let Some(object) = record.object.as_ref().filter(|_| record.name.id.is_none()) else { return Vec::new() };
    let (mut bodies, mut size) = (Vec::new(), 0_u64);
    for part in &object.content.parts {
        size = size.saturating_add(part.size);
        bodies.push((size, Feature::PartCount(bodies.len() + 1)));
    }
    bodies.pop();
    bodies
}

fn is_among(record: &Record, bodies: &Bodies) -> bool {
    let content = record.object.as_ref().map(|object| &object.content);
    let by_parts = content.map(|content| (content.size, Feature::PartCount(content.parts.len().max(1))));
    body(record).into_iter().chain(by_parts).any(|body| bodies.contains(&body))
}

#[cfg(test)]
mod tests {
    use replication_wire::{Content, Object, Part};

    use super::*;
    use crate::samples::record;

    fn object(size: u64, part_sizes: &[u64]) -> Record {
        let parts = (1..).zip(part_sizes).map(|(number, &size)| Part { number, size, checksum: None }).collect();
        let content = Content { size, parts, etag: format!("{size}{part_sizes:?}"), ..Content::default() };
        Record { object: Some(Object { content, ..Object::default() }), ..record("key", 1) }
    }

    #[test]
    fn the_states_of_a_lost_object_before_its_appends_are_protected() {
        let lost = object(60, &[10, 20, 30]);
        let bodies = Bodies::from_iter(body(&lost).into_iter().chain(earlier_bodies(&lost)));
        assert!([object(10, &[]), object(30, &[10, 20]), lost].iter().all(|copy| is_among(copy, &bodies)));
        assert!(![object(20, &[]), object(30, &[]), object(60, &[])].iter().any(|other| is_among(other, &bodies)));
    }
}
