//! Restores a bucket: it is a replica of the repository until its digest is that of the backup.

use std::collections::BTreeMap;

use bytes::Bytes;
use canonical::protocol::{Binding, Claim, Cluster, Excerpt, LifecycleRules, Receive};
use canonical::{Change, Name, Page, Record, Span};
use client::Service;
use futures_util::future::join_all;
use futures_util::{StreamExt, stream};
use parking_lot::Mutex;
use peer::{Bytestream, Failures, Mirror, Peer, Source, ask_cluster};

use crate::error::{Error, Result};
use crate::point::{Entry, Index, Point, SavedBucket};
use crate::repository::{READS_AT_ONCE, Repository};

/// Chunks of one object that are read ahead.
const CHUNKS_AT_ONCE: usize = 2;

/// As what a bucket comes back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    /// As itself, with its owner, settings and access control lists.
    Original(LifecycleRules),
    /// As a private bucket of the caller with the same versions.
    Copy,
}

/// How a restore has ended.
#[derive(Debug)]
pub enum Restored {
    /// The bucket has the digest of the backup.
    Proven,
    /// It had that before.
    AlreadyThere,
    /// It lacks something, and stays read-only.
    Incomplete(Failures),
}

/// A saved bucket as the source of a mirror.
struct Saved<'a> {
    repository: &'a Repository,
    index: &'a Index,
    target: Target,
    /// Those of the last page that the mirror has asked for.
    entries: Mutex<BTreeMap<Name, Entry>>,
    /// Why pages cannot be read, by their last keys.
    lost: Mutex<BTreeMap<String, String>>,
}

impl Repository {
    /// Adds the identities of a point to a cluster, all or none.
    ///
    /// # Errors
    ///
    /// [`Error::Cluster`] if one is there and differs.
    pub async fn restore_identities(&self, point: &Point, cluster: &Service) -> Result<()> {
        let Some(blob) = &point.identities else { return Ok(()) };
        Ok(ask_cluster(cluster, &Cluster::PutIdentities(None, self.read(blob).await?)).await?)
    }

    /// Fills a bucket that is missing or empty, or goes on with one whose restore did not end.
    ///
    /// # Errors
    ///
    /// [`Error::Occupied`], and as the cluster or the storage fails.
    pub async fn restore(&self, saved: &SavedBucket, bucket: &Peer, target: Target) -> Result<Restored> {
        let index = &self.read::<Index>(&saved.index).await?;
        create(bucket, index, target).await?;
        let is_whole =
            async || Ok::<_, Error>(bucket.sum(Span::default()).await?.digest().digest == saved.digest.digest);
        let (source, expected) = (u128::from(self.holder), bucket.describe().await?.binding);
        let is_free = match expected {
            Some(found) => found.source == source,
            None => bucket.changes(&Span::default()).await?.is_empty(),
        };
        if !is_free {
            return if is_whole().await? { Ok(Restored::AlreadyThere) } else { Err(Error::Occupied) };
        }
        let binding = Binding { source, round: expected.map_or(1, |found| found.round.saturating_add(1)) };
        bucket
            .order(&Receive::Claim(Claim { expected, binding, versioning: index.versioning, overwrites: false }))
            .await?;
        if target != Target::Copy {
            bucket.order(&Receive::Protect(index.settings.clone())).await?;
        }
        let source = Saved { repository: self, index, target, entries: Mutex::default(), lost: Mutex::default() };
        let mut failures =
            Mirror { env: &self.env, source: &source, target: bucket, binding, base: None }.send().await?;
        if !is_whole().await? {
            source.lost.lock().iter().for_each(|(key, reason)| failures.add(key, reason));
            return Ok(Restored::Incomplete(failures));
        }
        let last = if let Target::Original(rules) = target {
            Receive::Finish(index.settings.clone(), rules)
        } else {
            Receive::Promote
        };
        bucket.order(&last).await?;
        Ok(Restored::Proven)
    }
}

async fn create(bucket: &Peer, index: &Index, target: Target) -> peer::Result<()> {
    let Peer { service, bucket: name } = bucket;
    match target {
        Target::Original(_) => ask_cluster(service, &Cluster::CreateBucket(name.clone(), index.settings.clone())).await,
        Target::Copy if service.has_bucket(name).await? => Ok(()),
        Target::Copy => Ok(service.create_bucket(name, http::HeaderMap::new()).await?),
    }
}

impl Source for Saved<'_> {
    async fn page(&self, after: Option<Name>) -> peer::Result<Page> {
        let rest = &self.index.pages[self.index.pages.partition_point(|page| Some(&page.last) <= after.as_ref())..];
        let (pages, rest) = rest.split_at(rest.len().min(READS_AT_ONCE));
        let reads: Vec<_> = pages.iter().map(|page| self.repository.read::<Vec<Entry>>(&page.blob)).collect();
        let (reads, mut entries) = (join_all(reads).await, BTreeMap::new());
        for (page, read) in pages.iter().zip(reads) {
            match read {
                Ok(read) => entries.extend(read.into_iter().map(|entry| (entry.record.name.clone(), entry))),
                Err(error @ Error::Damaged { .. }) => {
                    self.lost
                        .lock()
                        .insert(page.last.key.clone(), format!("with up to 127 versions before it: {error}"));
                }
                Err(error) => return Err(peer::Error::of_source(error)),
            }
        }
        let changes =
            entries.values().map(|entry| Change { before: None, after: Some(entry.record.clone()) }).collect();
        *self.entries.lock() = entries;
        Ok(Page { changes, next: pages.last().filter(|_| !rest.is_empty()).map(|page| page.last.clone()) })
    }

    async fn find(&self, name: &Name) -> peer::Result<Option<Record>> {
        Ok(self.entries.lock().get(name).map(|entry| entry.record.clone()))
    }

    fn read(&self, Excerpt { name, piece, .. }: Excerpt) -> Bytestream {
        let blob = self.entries.lock().get(&name).and_then(|entry| entry.pieces.get(&piece).cloned());
        let repository = self.repository.clone();
        let read = move |chunk| {
            let repository = repository.clone();
            async move { repository.read_chunk(chunk).await.map(Bytes::from).map_err(peer::Error::of_source) }
        };
        stream::iter(blob.unwrap_or_default()).map(read).buffered(CHUNKS_AT_ONCE).boxed()
    }

    /// What an earlier attempt has restored from a page that is lost by now stays.
    fn removes(&self, _: &Name) -> bool {
        self.lost.lock().is_empty()
    }

    fn has_acls(&self) -> bool {
        self.target != Target::Copy
    }
}
