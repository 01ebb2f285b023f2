//! A workload that stores, copies, transitions and restores objects of all storage classes.
//!
//! Any step may fail. Each object states its content in its metadata, so every read is verified.

use std::collections::BTreeMap;

use bytes::Bytes;
use encryption::Protection;
use env::UnixMillis;
use futures_util::TryStreamExt;
use meta::level;
use meta::lifecycle::{TransitionRule, TransitionTime};
use store::bucket::{Bucket, NewBucket};
use store::class::StorageClass;
use store::lifecycle::{Lifecycle, LifecycleRule, rules};
use store::multipart::complete_upload::{CompleteRequest, CompletedPart};
use store::multipart::upload::CreateUploadRequest;
use store::write::copy::{CopyRequest, CopySource};
use store::write::put::{ExpectedBody, PutRequest};
use store::{Deletion, Error, GetRequest, ObjectReader, ReadConditions, Store};

use super::operator::{COLD, WARM, any_class};
use super::{ClassWorkload, scenarios};
use crate::oracle::{Violation, Written};
use crate::rng::Rng;
use crate::simulation::client::{BUCKET, sleep};
use crate::simulation::machine::LIFECYCLE_DAY;

/// The buckets that are not forks. In them, no object's data is colder than the class in its record.
pub(super) const ORIGINS: [&str; 2] = ["archive", "aging"];
const FORK: &str = "archive-fork";
const KEYS: [&str; 4] = ["a", "b", "c", "d"];
/// The name of the user metadata that states an object's content.
pub(super) const SEQUENCE: &str = "sequence";

#[derive(Clone, Copy, Debug)]
enum Step {
    Put,
    Upload,
    Copy,
    /// A copy that shares the write of its source, and whose bucket then gets a transition rule.
    CopyAndAge,
    Delete,
    Read,
    SetRules,
    Restore,
    Remove,
}

impl ClassWorkload {
    /// Runs random steps, and returns the first wrong result.
    pub(super) async fn archive(&self) -> Violation {
        use Step::*;
        loop {
            let steps = [Put, Put, Put, Upload, Copy, Copy, CopyAndAge, Delete, Read, Read, SetRules, Restore, Remove];
            let step = self.rng.pick(&steps);
            let rng = Rng::new(self.rng.below(u64::MAX));
            let outcome = self.visit(move |node| async move { take(&node.store, step, &rng).await }).await;
            self.note(&format!("archivist: {step:?} {outcome:?}"));
            if let Some(Ok(Err(violation))) = outcome {
                return violation;
            }
            sleep(self.rng.millis(1, 40)).await;
        }
    }
}

/// Runs a step in one of the buckets. If the bucket is missing, creates it instead.
async fn take(store: &Store, step: Step, rng: &Rng) -> Result<Result<(), Violation>, Error> {
    // Writes from before this level have no class.
    store.require_level(level::CLASSES)?;
    let any_name = || rng.pick(&[ORIGINS[0], ORIGINS[0], ORIGINS[1], ORIGINS[1], FORK]);
    let (name, key) = (any_name(), rng.pick(&KEYS));
    let bucket = match store.buckets().find(name).await {
        Err(Error::NoSuchBucket) => return create(store, name, rng).await.map(Ok),
        found => found?,
    };
    let storage_class = any_class(rng);
    let protection = (rng.below(3) == 0).then_some(Protection::S3);
    let (user_metadata, body) = content(rng.below(1 << 32), rng.pick(&[17_000, 17_000, 300_000]));
    match step {
        Step::Put => {
            let request = PutRequest { storage_class, protection, user_metadata, ..PutRequest::default() };
            store.put_object(&bucket, key, request, Box::new(body)).await?;
        }
        Step::Upload => {
            let request = CreateUploadRequest { storage_class, protection, user_metadata, ..Default::default() };
            upload(store, (&bucket, key), request, body).await?;
        }
        Step::Copy => copy(store, (any_name(), rng.pick(&KEYS)), (&bucket, key), storage_class).await?,
        Step::CopyAndAge if name != FORK => {
            let aging = store.buckets().find(ORIGINS[1]).await?;
            store.buckets().set_lifecycle(&aging, None).await?;
            let request = PutRequest { user_metadata, ..PutRequest::default() };
            store.put_object(&bucket, key, request, Box::new(body)).await?;
            copy(store, (name, key), (&aging, rng.pick(&KEYS)), None).await?;
            store.buckets().set_lifecycle(&aging, Some(transition_to(rng.pick(&[WARM, COLD])))).await?;
        }
        Step::Delete => drop(store.delete_object(&bucket, Deletion::of(key)).await?),
        Step::Read => return verify(store.get_object(&bucket, key, GetRequest::default()).await?).await,
        Step::SetRules if name != ORIGINS[0] => {
            let class = rng.pick(&[None, Some(WARM), Some(COLD), Some(COLD)]);
            store.buckets().set_lifecycle(&bucket, class.map(transition_to)).await?;
        }
        Step::Restore => drop(store.object_settings().restore(&bucket, key, None, 1).await?),
        Step::Remove if name == FORK => store.buckets().remove(&bucket).await?,
        Step::CopyAndAge | Step::SetRules | Step::Remove => {}
    }
    Ok(Ok(()))
}

async fn create(store: &Store, name: &str, rng: &Rng) -> Result<(), Error> {
    let new = NewBucket::new(name, "owner");
    if name != FORK {
        return store.buckets().create(new).await.map(drop);
    }
    store.snapshots().fork(&store.buckets().find(rng.pick(&ORIGINS)).await?, new).await
}

/// Returns a body of `size` bytes, and the user metadata that identifies it.
pub(super) fn content(sequence: u64, size: usize) -> (BTreeMap<String, String>, Bytes) {
    ([(SEQUENCE.to_owned(), sequence.to_string())].into(), Written { writer: 0, sequence, size }.content())
}

/// Returns lifecycle rules that move every object to `class` at once.
fn transition_to(class: StorageClass) -> Lifecycle {
    let transitions = vec![TransitionRule { time: TransitionTime::Date(UnixMillis(0)), class, size_min: 0 }];
    let rule = LifecycleRule { transitions, ..LifecycleRule::default() };
    Lifecycle { document: Vec::new(), rules: rules(LIFECYCLE_DAY, vec![rule]) }
}

async fn copy(
    store: &Store,
    (source_name, source_key): (&str, &str),
    (bucket, key): (&Bucket, &str),
    storage_class: Option<String>,
) -> Result<(), Error> {
    let (from, conditions) = (store.buckets().find(source_name).await?, ReadConditions::default());
    let source = CopySource { bucket: from, key: source_key.to_owned(), version: None, conditions, customer_key: None };
    store.copy_object(&source, bucket, key, CopyRequest { storage_class, ..CopyRequest::default() }).await.map(drop)
}

async fn upload(
    store: &Store,
    (bucket, key): (&Bucket, &str),
    request: CreateUploadRequest,
    body: Bytes,
) -> Result<(), Error> {
    let upload = store.uploads().create(bucket, key, request).await?;
    let part = store.uploads().put_part(bucket, &upload.id, 1, ExpectedBody::default(), Box::new(body)).await?;
    let parts = vec![CompletedPart { number: 1, etag: part.etag.to_string(), checksum: None }];
    store
        .uploads()
        .complete(bucket, &upload.id, CompleteRequest { parts, ..CompleteRequest::default() })
        .await
        .map(drop)
}

/// Reads a body to its end, and compares it with the content that the object states.
pub(super) async fn verify(reader: ObjectReader) -> Result<Result<(), Violation>, Error> {
    let sequence = reader.object.user_metadata.get(SEQUENCE).and_then(|text| text.parse().ok()).unwrap_or_default();
    let (_, expected) = content(sequence, usize::try_from(reader.object.size).expect("test objects are small"));
    let chunks: Vec<Bytes> = reader.body.try_collect().await?;
    let is_right = chunks.concat() == expected;
    Ok(if is_right { Ok(()) } else { Err(Violation(format!("an object of {} bytes has wrong bytes", expected.len()))) })
}

/// Verifies every object of the workload and of the scenarios.
pub(super) async fn verify_all(store: &Store) -> Result<Result<(), Violation>, Error> {
    let archived = [ORIGINS[0], ORIGINS[1], FORK].map(|name| KEYS.map(|key| (name, key))).concat();
    for (name, key) in archived.into_iter().chain(scenarios::KEYS.map(|key| (BUCKET, key))) {
        let read = async { store.get_object(&store.buckets().find(name).await?, key, GetRequest::default()).await };
        let verified = match read.await {
            Err(Error::NoSuchBucket | Error::NoSuchKey) => continue,
            reader => verify(reader?).await?,
        };
        if verified.is_err() {
            return Ok(verified);
        }
    }
    Ok(Ok(()))
}
