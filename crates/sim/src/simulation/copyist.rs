//! [`Copyist`]: a workload that adds and removes references to writes with every operation that can do so.
//!
//! It uses two buckets with two keys each, so that its steps conflict. Any step may fail. The invariant in
//! [`references`] is checked after each step, and all objects must have their content at the end.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use md5::{Digest, Md5};
use parking_lot::Mutex;
use store::annotation::{AnnotationRequest, AnnotationTarget};
use store::bucket::{Bucket, NewBucket, deleted};
use store::multipart::upload::{CreateUploadRequest, ListUploadsRequest, UploadId};
use store::snapshot::{KeySelection, TakeSnapshot};
use store::write::copy::{CopyRequest, CopySource};
use store::write::put::{ExpectedBody, PutRequest};
use store::{BundleSelection, Deletion, Error, Etag, ReadConditions, Store};

use super::client::{read, sleep};
use super::history::History;
use super::machine::Machine;
use super::{LOOK_PERIOD, references};
use crate::oracle::Violation;
use crate::rng::Rng;

/// The name prefix of the copy workload's buckets.
const PREFIX: &str = "copies-";
const KEYS: [&str; 2] = ["a", "b"];
/// A body size that is slightly too large to be stored inline in the metadata.
const BODY_SIZE: usize = 17_000;
/// Timeout for one step of the copy workload. The step may continue after the timeout.
const TIMEOUT: Duration = Duration::from_millis(500);

#[derive(Clone, Copy, Debug)]
enum Step {
    Put,
    Delete,
    Annotate,
    Copy,
    PutPart,
    CopyPart,
    Take,
    Drop,
    Restore,
    RestoreKey,
    Remove,
}

impl Step {
    fn draw(rng: &Rng) -> Self {
        use Step::*;
        match rng.below(2) {
            0 => rng.pick(&[Put, Put, Put, Delete, Drop, Restore]),
            _ => rng
                .pick(&[Annotate, Copy, Copy, PutPart, CopyPart, Take, Drop, Restore, RestoreKey, RestoreKey, Remove]),
        }
    }
}

/// The copy workload.
pub(super) struct Copyist {
    pub(super) machines: Arc<Vec<Arc<Machine>>>,
    pub(super) history: Arc<Mutex<History>>,
    pub(super) rng: Rng,
}

impl Copyist {
    /// Runs steps of the copy workload until virtual time `until`, and triggers garbage collection scans between them.
    pub(super) async fn work(&self, until: Duration) -> Result<(), Violation> {
        while turmoil::elapsed() < until {
            let (step, rng) = (Step::draw(&self.rng), Rng::new(self.rng.below(u64::MAX)));
            let visit = self.any_machine().door.visit(move |node| async move {
                let outcome = take(&node.store, step, &rng).await;
                references::check(&node).map(|()| outcome)
            });
            if let Ok(Ok(outcome)) = tokio::time::timeout(TIMEOUT, visit).await {
                let now = turmoil::sim_elapsed().unwrap_or_default();
                self.history.lock().note(now, &format!("copyist: {step:?} {outcome:?}"));
                drop(outcome?);
            }
            let rest = self.rng.millis(1, 20);
            if self.rng.below(8) == 0 {
                let order = self
                    .any_machine()
                    .door
                    .visit(|node| async move { node.maintenance.reclaim(BundleSelection::Due).await });
                let _ = tokio::time::timeout(rest, order).await;
            }
            sleep(rest).await;
        }
        Ok(())
    }

    /// Verifies and deletes all remaining data of the copy workload after all faults have ended.
    pub(super) async fn look(&self, deadline: Duration) -> Result<(), Violation> {
        loop {
            match self.any_machine().door.visit(|node| async move { read_and_remove(&node.store).await }).await {
                Ok(Ok(found)) => return found,
                failed if deadline < turmoil::elapsed() => {
                    return Err(Violation(format!("the copies cannot be read and removed: {failed:?}")));
                }
                _ => sleep(LOOK_PERIOD).await,
            }
        }
    }

    fn any_machine(&self) -> &Machine {
        self.rng.pick(&self.machines.iter().map(Arc::as_ref).collect::<Vec<_>>())
    }
}

/// Returns the copy workload's buckets, each preceded by its snapshots. Deleted buckets contribute only their
/// snapshots.
async fn states(store: &Store) -> Result<Vec<Bucket>, Error> {
    let mut states = Vec::new();
    for prefix in [format!("{}{PREFIX}", deleted::PREFIX), PREFIX.to_owned()] {
        for bucket in store.buckets().list(&prefix, None, 1000).await? {
            states.extend(store.snapshots().list(&bucket).await?.into_iter().map(|snapshot| snapshot.bucket));
            states.extend((!bucket.is_deleted()).then_some(bucket));
        }
    }
    Ok(states)
}

/// Runs a step of the copy workload in one of its buckets. If the bucket is missing, creates it instead.
async fn take(store: &Store, step: Step, rng: &Rng) -> Result<(), Error> {
    let states = states(store).await?;
    let any = |is_wanted: &dyn Fn(&Bucket) -> bool| {
        let wanted: Vec<&Bucket> = states.iter().filter(|state| is_wanted(state)).collect();
        if wanted.is_empty() { Err(Error::NoSuchBucket) } else { Ok(rng.pick(&wanted)) }
    };
    // Prefer a live bucket as the source, because data in a snapshot stays referenced anyway.
    let may_be_snapshot = rng.below(4) == 0;
    let from = any(&|state| may_be_snapshot || state.snapshot_of.is_none());
    let name = format!("{PREFIX}{}", rng.below(2));
    let Ok(bucket) = any(&|state| state.name == name) else {
        return match from {
            Ok(from) if rng.below(4) != 0 => store.snapshots().fork(from, NewBucket::new(&name, "owner")).await,
            _ => store.buckets().create(NewBucket::new(&name, "owner")).await.map(drop),
        };
    };
    let (key, unique) = (rng.pick(&KEYS), format!("{:08x}", rng.below(1 << 32)));
    let body = Box::new(Bytes::from(unique.repeat(BODY_SIZE / unique.len())));
    let (source_key, conditions) = (rng.pick(&KEYS).to_owned(), ReadConditions::default());
    let source = CopySource { bucket: from?.clone(), key: source_key, version: None, conditions, customer_key: None };
    let (snapshot, own) =
        (any(&|state| state.snapshot_of.is_some()), any(&|state| state.snapshot_of == Some(bucket.id)));
    match step {
        Step::Put => store.put_object(bucket, key, PutRequest::default(), body).await.map(drop),
        Step::Delete => store.delete_object(bucket, Deletion::of(key)).await.map(drop),
        Step::Annotate => {
            let target = AnnotationTarget { key: key.to_owned(), version: None, name: "note".to_owned() };
            store.annotations().put(bucket, target, AnnotationRequest::default(), body).await.map(drop)
        }
        Step::Copy => store.copy_object(&source, bucket, key, CopyRequest::default()).await.map(drop),
        Step::PutPart => store
            .uploads()
            .put_part(bucket, &upload(store, bucket).await?, 1, ExpectedBody::default(), body)
            .await
            .map(drop),
        Step::CopyPart => {
            store.uploads().copy_part(&source, None, bucket, &upload(store, bucket).await?, 1).await.map(drop)
        }
        Step::Take => store.snapshots().take(TakeSnapshot::manual(bucket.id, unique)).await,
        Step::Drop => store.buckets().delete(snapshot?).await,
        Step::Restore => store.snapshots().restore(bucket, own?, &unique, None).await,
        Step::RestoreKey => {
            let mut plan =
                store.snapshots().plan_restore(bucket, &source.bucket, KeySelection::Key(source.key)).await?;
            store.snapshots().carry_out(&mut plan).await
        }
        Step::Remove => store.buckets().remove(bucket).await,
    }
}

/// Returns the bucket's single multipart upload, creating it if needed. The upload is never completed.
async fn upload(store: &Store, bucket: &Bucket) -> Result<UploadId, Error> {
    let first = ListUploadsRequest { limit: 1, ..ListUploadsRequest::default() };
    match store.uploads().list(bucket, &first).await?.uploads.pop() {
        Some(upload) => Ok(upload.id),
        None => Ok(store.uploads().create(bucket, KEYS[0], CreateUploadRequest::default()).await?.id),
    }
}

async fn read_and_remove(store: &Store) -> Result<Result<(), Violation>, Error> {
    for state in states(store).await? {
        for key in KEYS {
            match read(store, &state.name, key).await {
                Ok((etag, body)) if etag != Etag::Md5(Md5::digest(&body).into()) => {
                    return Ok(Err(Violation(format!(
                        "the content of {key} in {} does not match its ETag",
                        state.name
                    ))));
                }
                Ok(_) | Err(Error::NoSuchKey) => {}
                Err(error) => return Err(error),
            }
        }
        let removed = match state.snapshot_of {
            Some(_) => store.buckets().delete(&state).await,
            None => store.buckets().remove(&state).await,
        };
        if !matches!(removed, Err(Error::UpgradeUnfinished)) {
            removed?;
        }
    }
    Ok(Ok(()))
}
