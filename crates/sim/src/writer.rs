//! A sequential client that operates on its own keys.

use bytes::Bytes;
use futures_util::TryStreamExt;
use store::bucket::Bucket;
use store::list::ListRequest;
use store::multipart::complete_upload::{CompleteRequest, CompletedPart};
use store::multipart::upload::CreateUploadRequest;
use store::read::get::GetRequest;
use store::write::copy::{CopyRequest, CopySource};
use store::write::put::{ExpectedBody, PutRequest};
use store::{Deletion, Error, Store};

use crate::oracle::{Oracle, State, Violation, Written};
use crate::rng::Rng;

/// The bucket that all writers use.
pub(crate) const BUCKET: &str = "disasters";

const KEYS: u64 = 10;
/// Body sizes around the boundaries of inline bodies, blocks and small stripes.
const SIZES: [usize; 8] = [0, 1, 900, 16_384, 16_385, 65_537, 200_000, 700_001];
const PART_SIZE: usize = 5 << 20;

/// A sequential client that operates on its own keys and records every response.
pub struct Writer {
    name: u64,
    rng: Rng,
    oracle: Oracle,
    sequence: u64,
    acknowledged: u64,
}

enum Operation {
    Put,
    Delete,
    Copy,
    Multipart,
}

impl Writer {
    /// Creates writer number `name`, whose random choices derive from `seed`.
    pub fn new(name: u64, seed: u64) -> Self {
        Self { name, rng: Rng::new(seed), oracle: Oracle::default(), sequence: 0, acknowledged: 0 }
    }

    /// Returns the number of operations that the store has acknowledged.
    pub fn acknowledged(&self) -> u64 {
        self.acknowledged
    }

    /// Runs up to `operations_max` operations. Stops at the first error, such as that of a power cut.
    pub async fn work(&mut self, store: &Store, operations_max: u64) {
        for _ in 0..operations_max {
            if self.operate(store).await.is_err() {
                return;
            }
            self.acknowledged += 1;
        }
    }

    async fn operate(&mut self, store: &Store) -> Result<(), Error> {
        let key = format!("{}/{}", self.name, self.rng.below(KEYS));
        let operation = match self.rng.below(40) {
            0 => Operation::Multipart,
            1..=5 => Operation::Copy,
            6..=12 => Operation::Delete,
            _ => Operation::Put,
        };
        let state = match operation {
            Operation::Put => self.put(store, &key).await?,
            Operation::Delete => self.delete(store, &key).await?,
            Operation::Copy => self.copy(store, &key).await?,
            Operation::Multipart => self.multipart(store, &key).await?,
        };
        self.oracle.acknowledge(&key, state);
        Ok(())
    }

    fn fresh(&mut self, size: usize) -> Written {
        self.sequence += 1;
        Written { writer: self.name, sequence: self.sequence, size }
    }

    async fn put(&mut self, store: &Store, key: &str) -> Result<State, Error> {
        let size = self.rng.pick(&SIZES);
        let written = self.fresh(size);
        self.oracle.begin(key, Some(written));
        store.put_object(&bucket(store).await?, key, PutRequest::default(), Box::new(written.content())).await?;
        Ok(Some(written))
    }

    async fn delete(&mut self, store: &Store, key: &str) -> Result<State, Error> {
        self.oracle.begin(key, None);
        store.delete_object(&bucket(store).await?, Deletion::of(key)).await?;
        Ok(None)
    }

    async fn copy(&mut self, store: &Store, key: &str) -> Result<State, Error> {
        let Some((source, written)) = self.oracle.existing(|bound| self.rng.below(bound)) else {
            return self.put(store, key).await;
        };
        self.oracle.begin(key, Some(written));
        let bucket = bucket(store).await?;
        let source = CopySource {
            bucket: bucket.clone(),
            key: source,
            version: None,
            conditions: Default::default(),
            customer_key: None,
        };
        store.copy_object(&source, &bucket, key, CopyRequest::default()).await?;
        Ok(Some(written))
    }

    async fn multipart(&mut self, store: &Store, key: &str) -> Result<State, Error> {
        let written = self.fresh(PART_SIZE + 1000);
        let content = written.content();
        let bucket = bucket(store).await?;
        let upload = store.uploads().create(&bucket, key, CreateUploadRequest::default()).await?;
        let mut parts = Vec::new();
        for (number, piece) in [(1, content.slice(..PART_SIZE)), (2, content.slice(PART_SIZE..))] {
            let part =
                store.uploads().put_part(&bucket, &upload.id, number, ExpectedBody::default(), Box::new(piece)).await?;
            parts.push(CompletedPart { number, etag: part.etag.to_string(), checksum: None });
        }
        self.oracle.begin(key, Some(written));
        store.uploads().complete(&bucket, &upload.id, CompleteRequest { parts, ..CompleteRequest::default() }).await?;
        Ok(Some(written))
    }

    /// Reads every key and the listing, and compares both with the acknowledged operations. Returns the number of keys
    /// read.
    ///
    /// # Errors
    ///
    /// Returns a [`Violation`] that names the key and the mismatch.
    pub async fn verify(&mut self, store: &Store) -> Result<u64, Violation> {
        let failed = |what: &str, error: Error| Violation(format!("{what} cannot be read: {error:?}"));
        let prefix = format!("{}/", self.name);
        let request = ListRequest { prefix, limit: 1000, ..ListRequest::default() };
        let bucket = bucket(store).await.map_err(|error| failed("the bucket", error))?;
        let page = store.listings().objects(&bucket, &request).await.map_err(|error| failed("the listing", error))?;
        let listed: Vec<String> = page.objects.into_iter().map(|object| object.key).collect();
        let keys = self.oracle.keys();
        for key in &keys {
            let body = match store.get_object(&bucket, key, GetRequest::default()).await {
                Ok(reader) => Some(collect(reader.body).await.map_err(|error| failed(key, error))?),
                Err(Error::NoSuchKey) => None,
                Err(error) => return Err(failed(key, error)),
            };
            if body.is_some() != listed.contains(key) {
                return Err(Violation(format!("{key}: the listing does not match the object")));
            }
            self.oracle.found(key, body.as_ref())?;
        }
        if let Some(stray) = listed.iter().find(|key| !keys.contains(key)) {
            return Err(Violation(format!("{stray} was never written")));
        }
        Ok(keys.len() as u64)
    }
}

async fn collect(body: store::read::get::ObjectBody) -> Result<Bytes, Error> {
    let whole = body.try_fold(Vec::new(), |mut whole, chunk| async move {
        whole.extend_from_slice(&chunk);
        Ok(whole)
    });
    Ok(whole.await?.into())
}

async fn bucket(store: &Store) -> Result<Bucket, Error> {
    store.buckets().find(BUCKET).await
}
