//! Simulated clients. They run random operations on a few keys, and finally verify all keys.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};
use md5::{Digest, Md5};
use parking_lot::Mutex;
use store::bucket::{Bucket, NewBucket};
use store::list::ListRequest;
use store::multipart::complete_upload::{CompleteRequest, CompletedPart};
use store::multipart::upload::CreateUploadRequest;
use store::speculation::Speculation;
use store::write::body::{Body, StreamBody};
use store::write::put::{ExpectedBody, PutRequest};
use store::{Deletion, Error, Etag, EtagCondition, GetRequest, Precondition, Store};

use super::door::Missed;
use super::history::{Begun, History};
use super::linear::{Condition, Effect};
use super::machine::Machine;
use super::shadow;
use crate::oracle::{Violation, Written};
use crate::rng::Rng;

pub(super) const BUCKET: &str = "world";
/// Number of object keys in use at a time. It is small, so that the simulated clients conflict.
const KEYS: u64 = 5;
/// The maximum size of a body that the S3 frontend writes without a read round.
const SPECULATIVE_SIZE_MAX: usize = 16 << 10;
/// Body sizes around the boundaries of inline bodies, blocks and stripes. No body is empty, so all bodies differ.
pub(super) const SIZES: [usize; 8] = [16, 900, 16_384, 16_385, 65_537, 200_000, 700_001, 1_500_000];
const PART_SIZE: usize = 5 << 20;
/// The request timeout of a client.
const TIMEOUT: Duration = Duration::from_secs(60);

/// The reason that an operation has no result.
enum Failed {
    Missed(Missed),
    TimedOut,
    Store(Error),
}

/// A simulated client.
pub(super) struct Client {
    number: usize,
    machines: Arc<Vec<Arc<Machine>>>,
    history: Arc<Mutex<History>>,
    rng: Rng,
    sequence: u64,
}

impl Client {
    pub(super) fn new(
        number: usize,
        machines: Arc<Vec<Arc<Machine>>>,
        history: Arc<Mutex<History>>,
        seed: u64,
    ) -> Self {
        Self { number, machines, history, rng: Rng::new(seed), sequence: 0 }
    }

    /// Creates the bucket, retrying until it exists.
    pub(super) async fn prepare(&self) {
        loop {
            let created = self
                .visit(|store| async move { store.buckets().create(NewBucket::new(BUCKET, "root")).await.map(drop) });
            if let Ok(()) | Err(Failed::Store(Error::BucketExists)) = created.await {
                return;
            }
            sleep(Duration::from_millis(200)).await;
        }
    }

    /// Runs random operations until virtual time `until`.
    pub(super) async fn work(mut self, until: Duration) -> Result<(), Violation> {
        while turmoil::elapsed() < until {
            sleep(Duration::from_millis(self.rng.below(60))).await;
            let key = self.key();
            match self.rng.below(100) {
                0..22 => self.put(&key, Condition::Always).await?,
                22..30 => self.put(&key, Condition::Absent).await?,
                30..44 => {
                    let version = self.history.lock().some_version(&key, |bound| self.choose_version(bound));
                    self.put(&key, version.map_or(Condition::Absent, Condition::Is)).await?;
                }
                44..54 => self.delete(&key).await?,
                54..82 => drop(self.get(&key).await?),
                82..90 => drop(self.head(&key).await?),
                90..98 => drop(self.list().await?),
                _ => self.multipart(&key).await?,
            }
        }
        Ok(())
    }

    /// Reads all keys and the listing after all faults have ended.
    ///
    /// # Errors
    ///
    /// Returns [`Violation`] if a read is wrong, or still fails at `deadline`.
    pub(super) async fn look(self, deadline: Duration) -> Result<(), Violation> {
        let keys = self.history.lock().keys();
        for key in &keys {
            while !self.get(key).await? {
                if deadline < turmoil::elapsed() {
                    return Err(Violation(format!("{key} is still unreadable after all faults have ended")));
                }
                sleep(Duration::from_millis(500)).await;
            }
        }
        while !self.list().await? {
            if deadline < turmoil::elapsed() {
                return Err(Violation("listing still fails after all faults have ended".to_owned()));
            }
            sleep(Duration::from_millis(500)).await;
        }
        Ok(())
    }

    /// Picks an object key whose history has space for more operations in the linearizability check.
    fn key(&self) -> String {
        let has_shadow = self.machines[0].migration_source.get().is_some();
        let number = self.rng.below(KEYS) + if has_shadow { shadow::first_key(turmoil::elapsed()) } else { 0 };
        let history = self.history.lock();
        let generations = (0_u32..).map(|generation| key_name(number, generation));
        generations.into_iter().find(|key| history.has_space(key)).expect("the range of generations is unbounded")
    }

    /// Picks one of `count` versions for a precondition. It prefers the newest, which may be the current version.
    fn choose_version(&self, count: u64) -> u64 {
        if self.rng.below(4) == 0 { self.rng.below(count) } else { count - 1 }
    }

    async fn visit<T, F>(&self, work: impl FnOnce(Store) -> F + Send + 'static) -> Result<T, Failed>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, Error>> + Send + 'static,
    {
        let machine = self.rng.below(self.machines.len() as u64);
        let machine = &self.machines[usize::try_from(machine).expect("an index fits")];
        match tokio::time::timeout(TIMEOUT, machine.door.visit(|node| work(node.store))).await {
            Ok(Ok(result)) => result.map_err(Failed::Store),
            Ok(Err(missed)) => Err(Failed::Missed(missed)),
            Err(_) => Err(Failed::TimedOut),
        }
    }

    fn fresh(&mut self, size: usize) -> Written {
        self.sequence += 1;
        Written { writer: self.number as u64, sequence: self.sequence, size }
    }

    fn begin(&self, key: &str, effect: Effect) -> Begun {
        let mut history = self.history.lock();
        history.note(now(), &format!("client {} {key} {effect:?}", self.number));
        history.begin(key, effect)
    }

    /// Records the outcome of a write that started with `effect`.
    fn end_write<T>(&self, begun: &Begun, effect: Effect, result: &Result<T, Failed>) -> Result<(), Violation> {
        let mut history = self.history.lock();
        let Effect::Write { condition, .. } = effect else { unreachable!("the effect of a write is `Effect::Write`") };
        let outcome = match result {
            Ok(_) => {
                history.end(begun, effect);
                "done".to_owned()
            }
            Err(Failed::Store(Error::PreconditionFailed { .. } | Error::NoSuchKey)) => {
                if condition == Condition::Always {
                    return Err(Violation("an unconditional write failed a precondition".to_owned()));
                }
                history.end(begun, Effect::Refused { condition });
                "refused".to_owned()
            }
            // A "disk full" error guarantees that nothing was stored.
            Err(Failed::Missed(Missed::Refused) | Failed::Store(Error::DiskFull)) => {
                history.forget(begun);
                "rejected".to_owned()
            }
            Err(Failed::Store(error)) => format!("unknown: {error}"),
            Err(Failed::Missed(Missed::Lost)) => "lost".to_owned(),
            Err(Failed::TimedOut) => "timed out".to_owned(),
        };
        history.note(now(), &format!("client {} {outcome}", self.number));
        Ok(())
    }

    async fn put(&mut self, key: &str, condition: Condition) -> Result<(), Violation> {
        let size = self.rng.pick(&SIZES);
        let written = self.fresh(size);
        let content = written.content();
        let etag = Etag::Md5(Md5::digest(&content).into());
        let version = self.history.lock().add_version(key, written, etag.clone());
        let effect = Effect::Write { version: Some(version), condition };
        let request = PutRequest { condition: self.precondition(key, condition), ..PutRequest::default() };
        let replayable = (content.len() <= SPECULATIVE_SIZE_MAX && self.rng.below(2) == 0).then(|| content.clone());
        let body = self.body(content);
        let begun = self.begin(key, effect);
        let owned = key.to_owned();
        let put = self.visit(|store| async move {
            if let Some(content) = replayable {
                let expected = ExpectedBody { size: Some(content.len() as u64), ..ExpectedBody::default() };
                let request = PutRequest { expected, ..request.clone() };
                let put =
                    async { store.put_object(&local_bucket(&store).await?, &owned, request, Box::new(content)).await };
                if let Some(result) = speculate(&store, put).await? {
                    return Ok(result);
                }
            }
            store.put_object(&bucket(&store).await?, &owned, request, body).await
        });
        let result = put.await;
        self.end_write(&begun, effect, &result)?;
        match result {
            Ok(result) if result.etag != etag => Err(Violation(format!("{key}: the response has the wrong ETag"))),
            _ => Ok(()),
        }
    }

    /// Wraps `content` in a body that sometimes stalls halfway.
    fn body(&self, content: Bytes) -> Box<dyn Body> {
        if self.rng.below(6) != 0 {
            return Box::new(content);
        }
        stalled_body(content, sleep(self.rng.millis(200, 4000)))
    }

    fn precondition(&self, key: &str, condition: Condition) -> Precondition {
        match condition {
            Condition::Always => Precondition::default(),
            Condition::Absent => Precondition { if_none_match: Some(EtagCondition::Any), ..Precondition::default() },
            Condition::Is(version) => {
                let (_, etag) = self.history.lock().written(key, version);
                Precondition { if_match: Some(EtagCondition::OneOf(vec![etag])), ..Precondition::default() }
            }
        }
    }

    async fn delete(&self, key: &str) -> Result<(), Violation> {
        let effect = Effect::Write { version: None, condition: Condition::Always };
        let begun = self.begin(key, effect);
        let owned = key.to_owned();
        let result = self.visit(|store| async move {
            let delete = async { store.delete_object(&local_bucket(&store).await?, Deletion::of(&owned)).await };
            if let Some(deleted) = speculate(&store, delete).await? {
                return Ok(deleted);
            }
            store.delete_object(&bucket(&store).await?, Deletion::of(&owned)).await
        });
        self.end_write(&begun, effect, &result.await)
    }

    async fn multipart(&mut self, key: &str) -> Result<(), Violation> {
        let written = self.fresh(PART_SIZE + 1000);
        let content = written.content();
        let pieces = [content.slice(..PART_SIZE), content.slice(PART_SIZE..)];
        let digests = pieces.each_ref().map(|piece| <[u8; 16]>::from(Md5::digest(piece)));
        let etag = Etag::Multipart { md5: Md5::digest(digests.concat()).into(), part_count: 2 };
        let version = self.history.lock().add_version(key, written, etag);
        let effect = Effect::Write { version: Some(version), condition: Condition::Always };
        let begun = self.begin(key, effect);
        let owned = key.to_owned();
        let repeats = self.rng.below(2) == 0;
        let result = self.visit(move |store| async move { upload(&store, &owned, pieces, repeats).await }).await;
        self.end_write(&begun, effect, &result)?;
        match result {
            Ok(Completed::Forgotten) => {
                Err(Violation(format!("{key}: the server has no record of a completed upload")))
            }
            _ => Ok(()),
        }
    }

    /// Reads a key, and returns whether there was a response.
    async fn get(&self, key: &str) -> Result<bool, Violation> {
        let begun = self.begin(key, Effect::Read(None));
        let owned = key.to_owned();
        let result = self.visit(|store| async move { read(&store, BUCKET, &owned).await });
        let found = match result.await {
            Ok((etag, body)) => {
                let history = self.history.lock();
                let version = history.version_of(key, &etag)?;
                let (written, _) = history.written(key, version);
                if written.content() != body {
                    return Err(Violation(format!("{key}: the {} bytes read do not match {written:?}", body.len())));
                }
                Ok(Some(version))
            }
            Err(Failed::Store(Error::NoSuchKey | Error::KeyDeleted(_))) => Ok(None),
            Err(failed) => Err(failed),
        };
        Ok(self.end_read(&begun, found))
    }

    async fn head(&self, key: &str) -> Result<bool, Violation> {
        let begun = self.begin(key, Effect::Read(None));
        let owned = key.to_owned();
        let result =
            self.visit(
                |store| async move { store.head_range(&bucket(&store).await?, &owned, GetRequest::default()).await },
            );
        let found = match result.await {
            Ok(selection) => Ok(Some(self.history.lock().version_of(key, &selection.object.etag)?)),
            Err(Failed::Store(Error::NoSuchKey | Error::KeyDeleted(_))) => Ok(None),
            Err(failed) => Err(failed),
        };
        Ok(self.end_read(&begun, found))
    }

    fn end_read(&self, begun: &Begun, found: Result<Option<u32>, Failed>) -> bool {
        let mut history = self.history.lock();
        let outcome = match &found {
            Ok(found) => {
                history.end(begun, Effect::Read(*found));
                format!("found {found:?}")
            }
            Err(failed) => {
                history.forget(begun);
                match failed {
                    Failed::Store(error) => format!("read failed: {error}"),
                    Failed::Missed(_) | Failed::TimedOut => "read failed".to_owned(),
                }
            }
        };
        history.note(now(), &format!("client {} {outcome}", self.number));
        found.is_ok()
    }

    /// Lists the bucket, which counts as a read of every key. Returns whether there was a response.
    async fn list(&self) -> Result<bool, Violation> {
        let keys = self.history.lock().keys();
        let begun: Vec<(String, Begun)> = {
            let open = keys.into_iter().filter(|key| self.history.lock().has_space(key));
            open.map(|key| (key.clone(), self.history.lock().begin(&key, Effect::Read(None)))).collect()
        };
        self.history.lock().note(now(), &format!("client {} lists", self.number));
        let request = ListRequest { limit: 1000, ..ListRequest::default() };
        let result =
            self.visit(|store| async move { store.listings().objects(&bucket(&store).await?, &request).await }).await;
        let Ok(page) = result else {
            begun.iter().for_each(|(_, begun)| self.history.lock().forget(begun));
            self.history.lock().note(now(), &format!("client {} failed to list", self.number));
            return Ok(false);
        };
        let mut history = self.history.lock();
        let mut found = Vec::new();
        for object in &page.objects {
            found.push((object.key.clone(), history.version_of(&object.key, &object.etag)?));
        }
        if !found.is_sorted() {
            return Err(Violation("a listing is not sorted".to_owned()));
        }
        for (key, begun) in &begun {
            let version = found.iter().find(|(found, _)| found == key).map(|(_, version)| *version);
            history.end(begun, Effect::Read(version));
        }
        history.note(now(), &format!("client {} listed {found:?}", self.number));
        Ok(true)
    }
}

/// Returns a body that stalls halfway until `pause` has ended.
pub(super) fn stalled_body(mut content: Bytes, pause: impl Future<Output = ()> + Send + 'static) -> Box<dyn Body> {
    let begin = content.split_to(content.len() / 2);
    let end = stream::once(async move {
        pause.await;
        Ok(content)
    });
    Box::new(StreamBody(stream::iter([Ok(begin)]).chain(end).boxed()))
}

pub(super) fn key_name(number: u64, generation: u32) -> String {
    format!("key-{number}-{generation:03}")
}

/// Returns the elapsed time of the whole simulation. `turmoil::elapsed` starts at zero for each client.
fn now() -> Duration {
    turmoil::sim_elapsed().unwrap_or_default()
}

#[expect(clippy::disallowed_methods, reason = "tokio's time is simulated here")]
pub(super) async fn sleep(span: Duration) {
    tokio::time::sleep(span).await;
}

/// The result of repeating the completion of a multipart upload.
enum Completed {
    Known,
    Forgotten,
}

/// Performs a multipart upload. With `repeats`, completes it twice, like a client that missed the response.
async fn upload(store: &Store, key: &str, pieces: [Bytes; 2], repeats: bool) -> Result<Completed, Error> {
    let bucket = bucket(store).await?;
    let upload = store.uploads().create(&bucket, key, CreateUploadRequest::default()).await?;
    let mut parts = Vec::new();
    for (number, piece) in (1..).zip(pieces) {
        let part =
            store.uploads().put_part(&bucket, &upload.id, number, ExpectedBody::default(), Box::new(piece)).await?;
        parts.push(CompletedPart { number, etag: part.etag.to_string(), checksum: None });
    }
    let request = CompleteRequest { parts, ..CompleteRequest::default() };
    store.uploads().complete(&bucket, &upload.id, request.clone()).await?;
    let again = if repeats { store.uploads().complete(&bucket, &upload.id, request).await.err() } else { None };
    Ok(if let Some(Error::NoSuchUpload) = again { Completed::Forgotten } else { Completed::Known })
}

/// Runs `write` without a read round. Returns `None` if it has had no effect, and must run in the usual way.
async fn speculate<T>(store: &Store, write: impl Future<Output = Result<T, Error>>) -> Result<Option<T>, Error> {
    let Some(speculation) = store.speculate() else { return Ok(None) };
    speculation.run(Box::pin(write)).await?.transpose()
}

/// Looks up the bucket within a speculation.
async fn local_bucket(store: &Store) -> Result<Bucket, Error> {
    store.buckets().find_since(BUCKET, Speculation::ANY_INDEX).await
}

/// Looks up the bucket for each request, as the S3 frontend does.
async fn bucket(store: &Store) -> Result<Bucket, Error> {
    store.buckets().find(BUCKET).await
}

/// Reads an object from the named bucket or snapshot.
pub(super) async fn read(store: &Store, bucket: &str, key: &str) -> Result<(Etag, Bytes), Error> {
    let reader = store.get_object(&store.buckets().find(bucket).await?, key, GetRequest::default()).await?;
    let whole = reader.body.try_fold(Vec::new(), |mut whole, chunk| async move {
        whole.extend_from_slice(&chunk);
        Ok(whole)
    });
    Ok((reader.object.etag, whole.await?.into()))
}
