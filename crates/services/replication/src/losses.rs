//! [`Losses`]: the bodies that a source cannot read, and whose copies its target therefore keeps (decision 0036).
//!
//! Renaming an object reads no data, so it succeeds for a lost one. The only good copy then has the old name.

use std::collections::BTreeSet;

use replication_client::{Error, Peer, Result};
use replication_wire::protocol::{BATCH_COUNT_MAX, Lookup};
use replication_wire::readability::{Depth, Inspection, Position, Readability};
use replication_wire::{Name, Record};
use store::Store;
use store::bucket::Bucket;
use tokio::sync::OnceCell;

/// Why a version or an object stays at the target.
pub(crate) const KEPT: &str =
    "it is kept, because it may be the only good copy of a version that the sender cannot read";
/// Most bodies that are remembered.
const BODIES_MAX: usize = 100_000;

/// The bucket that sends.
#[derive(Clone, Copy)]
pub(crate) enum Origin<'a> {
    Here(&'a Store, &'a Bucket),
    There(&'a Peer),
}

/// The unreadable bodies of a bucket. The first question inspects it.
pub(crate) struct Losses<'a> {
    origin: Origin<'a>,
    /// Sizes and entity tags; `None` if any body may be among them.
    bodies: OnceCell<Option<Bodies>>,
}

type Bodies = BTreeSet<(u64, String)>;

impl<'a> Losses<'a> {
    pub(crate) fn of(origin: Origin<'a>) -> Self {
        Self { origin, bodies: OnceCell::new() }
    }

    /// Whether replacing `had` by `new`, or removing it, would drop a copy of a lost body.
    pub(crate) async fn forbid(&self, had: &Record, new: Option<&Record>) -> Result<bool> {
        let Some(dropped) = body(had).filter(|had| new.and_then(body).as_ref() != Some(had)) else { return Ok(false) };
        Ok(self.bodies().await?.is_none_or(|bodies| bodies.contains(&dropped)))
    }

    /// Whether a lost body has this size. A plain target computes entity tags of its own.
    pub(crate) async fn include_size(&self, size: u64) -> Result<bool> {
        let has_size = |bodies: &Bodies| bodies.range((size, String::new())..).next().is_some_and(|it| it.0 == size);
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
                    // A version that is gone may have been renamed since its inspection.
                    let Some(record) = record.filter(|_| bodies.len() < BODIES_MAX) else { return Ok(None) };
                    bodies.extend(body(&record));
                }
            }
            position = next;
        }
        Ok(Some(bodies))
    }

    /// Completes the bucket's cached inspection. An older release reports no losses.
    async fn has_losses(self) -> Result<bool> {
        loop {
            let answer = match self {
                Self::Here(store, bucket) => Some(store.records().readability(bucket).await.map_err(Error::of_source)?),
                Self::There(peer) => peer.readability().await?,
            };
            match answer {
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

    /// The first of `names`, at least one.
    async fn look_up(self, names: &[Name]) -> Result<Vec<Lookup>> {
        match self {
            Self::Here(store, bucket) => {
                store.records().look_up(bucket, None, names.to_vec()).await.map_err(Error::of_source)
            }
            Self::There(peer) => peer.look_up(None, names).await,
        }
    }
}

fn body(record: &Record) -> Option<(u64, String)> {
    record.object.as_ref().map(|object| (object.content.size, object.content.etag.clone()))
}
