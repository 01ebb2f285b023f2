//! The workload of small objects. Any step may fail, but every body that is read must match its ETag.

use std::time::Duration;

use bytes::Bytes;
use md5::{Digest, Md5};
use store::bucket::{Bucket, NewBucket};
use store::snapshot::{KeySelection, TakeSnapshot};
use store::write::append::Append;
use store::write::rename::RenameRequest;
use store::{BundleSelection, ConversionCursor, Deletion, Error, Etag, PutRequest, Store};

use super::SmallObjects;
use crate::oracle::Violation;
use crate::rng::Rng;
use crate::simulation::client::{read, sleep};
use crate::simulation::door::Node;

pub(super) const BUCKET: &str = "small";
pub(super) const KEYS: [&str; 6] = ["a", "b", "c", "d", "e", "f"];
const SNAPSHOTS_MAX: usize = 2;
/// Timeout for one step. The step may continue after the timeout.
const TIMEOUT: Duration = Duration::from_millis(300);

#[derive(Clone, Copy, Debug)]
enum Step {
    Put,
    Get,
    Delete,
    Rename,
    Append,
    Snapshot,
    RestoreKey,
    Reclaim,
    Convert,
}

impl Step {
    fn draw(rng: &Rng) -> Self {
        use Step::*;
        match rng.below(3) {
            0 => Put,
            1 => rng.pick(&[Put, Put, Get, Get, Reclaim]),
            _ => rng.pick(&[Delete, Rename, Append, Append, Snapshot, RestoreKey, Reclaim, Convert]),
        }
    }
}

impl SmallObjects {
    /// Runs steps until virtual time `until`.
    pub(super) async fn change_objects(&self, until: Duration) -> Result<(), Violation> {
        while turmoil::elapsed() < until {
            let (step, rng) = (Step::draw(&self.rng), Rng::new(self.rng.below(u64::MAX)));
            let visit = self.any_machine().door.visit(move |node| async move { take(&node, step, &rng).await });
            if let Ok(Ok(outcome)) = tokio::time::timeout(TIMEOUT, visit).await {
                self.note(&format!("small objects: {step:?} {outcome:?}"));
                outcome.unwrap_or(Ok(()))?;
            }
            sleep(self.rng.millis(1, 20)).await;
        }
        Ok(())
    }
}

async fn take(node: &Node, step: Step, rng: &Rng) -> Result<Result<(), Violation>, Error> {
    let (store, key) = (&node.store, rng.pick(&KEYS));
    let bucket = &find_or_create(store, BUCKET).await?;
    let snapshots: Vec<Bucket> = store.snapshots().list(bucket).await?.into_iter().map(|it| it.bucket).collect();
    let any = rng.pick(&snapshots.iter().chain([bucket]).collect::<Vec<_>>());
    match step {
        Step::Put => put(store, bucket, key, rng).await?,
        Step::Get => return verify(store, &any.name, key).await,
        Step::Delete => drop(store.delete_object(bucket, Deletion::of(key)).await?),
        Step::Rename => {
            let request = RenameRequest { source: rng.pick(&KEYS).to_owned(), ..RenameRequest::default() };
            store.rename_object(bucket, key, request).await?;
        }
        Step::Append => {
            let append = Append {
                offset: read(store, BUCKET, key).await?.1.len() as u64,
                names_encryption: false,
                expected: None,
            };
            store.append_object(bucket, key, &append, PutRequest::default(), Box::new(Bytes::from("more"))).await?;
        }
        Step::Snapshot if SNAPSHOTS_MAX <= snapshots.len() => store.buckets().delete(&snapshots[0]).await?,
        Step::Snapshot => {
            store.snapshots().take(TakeSnapshot::manual(bucket.id, format!("{:08x}", rng.below(1 << 32)))).await?;
        }
        Step::RestoreKey => {
            let mut plan = store.snapshots().plan_restore(bucket, any, KeySelection::Key(key.to_owned())).await?;
            store.snapshots().carry_out(&mut plan).await?;
        }
        Step::Reclaim => drop(node.maintenance.reclaim(rng.pick(&[BundleSelection::Due, BundleSelection::All])).await?),
        // A conversion would begin bundling in the runs that are meant to do without it.
        Step::Convert if !node.maintenance.packer().report().await?.is_bundling => {}
        Step::Convert => drop(node.maintenance.packer().convert(ConversionCursor::default()).await?),
    }
    Ok(Ok(()))
}

pub(super) async fn find_or_create(store: &Store, name: &str) -> Result<Bucket, Error> {
    if matches!(store.buckets().find(name).await, Err(Error::NoSuchBucket)) {
        store.buckets().create(NewBucket::new(name, "owner")).await?;
    }
    store.buckets().find(name).await
}

/// Stores a unique body. A quarter of the bodies are too small to be members. The others have one size, so that the
/// offset of a member in an old write is that of another member in a new one.
async fn put(store: &Store, bucket: &Bucket, key: &str, rng: &Rng) -> Result<(), Error> {
    let count = if rng.below(4) == 0 { 8 } else { 100 };
    let body = Bytes::from(format!("{:016x}", rng.below(u64::MAX)).repeat(count));
    store.put_object(bucket, key, PutRequest::default(), Box::new(body)).await.map(drop)
}

/// Reads an object, if it exists, and compares it with its ETag. The ETag of an appended object is no digest.
pub(super) async fn verify(store: &Store, bucket: &str, key: &str) -> Result<Result<(), Violation>, Error> {
    match read(store, bucket, key).await {
        Ok((etag @ Etag::Md5(_), body)) if etag != Etag::Md5(Md5::digest(&body).into()) => {
            Ok(Err(Violation(format!("the content of {key} in {bucket} does not match its ETag"))))
        }
        Ok(_) | Err(Error::NoSuchKey) => Ok(Ok(())),
        Err(error) => Err(error),
    }
}
