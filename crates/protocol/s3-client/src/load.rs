//! A load generator: sends many requests of one kind over several connections, and measures their latency.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use env::Env;
use futures_util::future::BoxFuture;
use http::Method;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Serialize;
use tokio::sync::mpsc;

use crate::load_bodies::Bodies;
use crate::{Connection, Endpoint, Error, Keep, Result};

/// The operation that a benchmark repeats. Object `n` has the key `prefix/n`, zero-padded.
///
/// Each object is used once, starting at 0. With a duration, the load runs until that has elapsed: writes continue with
/// further objects, and reads pick existing objects repeatedly.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    /// Creates the benchmark's bucket, with one request.
    CreateBucket,
    /// Writes object `n`.
    Put,
    /// Reads one whole benchmark object.
    Get,
    /// Requests the headers of one benchmark object.
    Head,
    /// Lists the next 1000 keys of the prefix; each connection starts over at the end.
    List,
    /// Deletes object `n`.
    Delete,
    /// Writes one benchmark object as a multipart upload.
    Multipart {
        /// Size of all parts but the last, in bytes.
        part_size: usize,
    },
}

/// The parameters of a benchmark run.
#[derive(Clone, Debug)]
pub struct Load {
    /// The operation that the benchmark repeats.
    pub operation: Operation,
    /// The bucket that the benchmark uses.
    pub bucket: String,
    /// The key prefix.
    pub prefix: String,
    /// Size of each object, in bytes.
    pub object_size: usize,
    /// The total number of operations. If the benchmark is limited by time, the number of existing objects.
    pub count: u64,
    /// How long the benchmark runs, if it is limited by time.
    pub duration: Option<Duration>,
    /// The number of concurrent connections.
    pub concurrency: usize,
}

impl Load {
    /// Returns the number of the object for operation `number`, or `None` when the benchmark is finished.
    fn object(&self, number: u64, elapsed: Duration) -> Option<u64> {
        let is_over = match (self.duration, self.operation) {
            (Some(duration), Operation::Delete) => duration <= elapsed || self.count <= number,
            (Some(duration), _) => duration <= elapsed,
            (None, _) => self.count <= number,
        };
        let is_repeated = self.duration.is_some() && matches!(self.operation, Operation::Get | Operation::Head);
        // Fibonacci hashing gives an order that a server cannot predict (Knuth, volume 3, 6.4).
        let any = |number: u64| (number.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 20) % self.count.max(1);
        (!is_over).then(|| if is_repeated { any(number) } else { number })
    }
}

/// The results of a benchmark run. Latencies are measured at the client and cover whole operations.
#[derive(Debug, Serialize)]
pub struct Report {
    /// The number of completed operations.
    pub operations: u64,
    /// The bytes of object data transferred, in either direction.
    pub bytes: u64,
    /// The time from the first request to the last response.
    pub seconds: f64,
    /// The median latency.
    pub p50_milliseconds: f64,
    /// The 99th percentile of the latency.
    pub p99_milliseconds: f64,
    /// The total size of the response bodies, which is of interest for listings.
    pub answer_bytes: u64,
}

/// Runs `load` against `endpoint` and waits for it to finish.
///
/// # Errors
///
/// The first failure of any request ends the whole load.
pub fn run<'a>(env: &'a Env, endpoint: &'a Endpoint, load: &'a Load) -> BoxFuture<'a, Result<Report>> {
    // Boxing the future makes this crate compile the load generator, at its own optimisation level (decision 0034).
    Box::pin(measure(env, endpoint, load))
}

async fn measure(env: &Env, endpoint: &Endpoint, load: &Load) -> Result<Report> {
    let mut nonce = [0; 8];
    env.entropy.fill(&mut nonce);
    let bodies = Bodies::new(body_size(load), load.concurrency, u64::from_le_bytes(nonce));
    let next = Arc::new(AtomicU64::new(0));
    let puts = Arc::new(AtomicU64::new(0));
    let (sender, mut receiver) = mpsc::channel(load.concurrency);
    let started = env.clock.monotonic();
    for _ in 0..load.concurrency {
        let worker = Worker {
            env: env.clone(),
            connection: Connection::open(env, endpoint).await?,
            load: load.clone(),
            bodies: bodies.clone(),
            puts: puts.clone(),
            next: next.clone(),
            list_from: None,
            started,
        };
        let sender = sender.clone();
        env.spawn.task(
            "load-worker",
            Box::pin(async move {
                // A failed send can be ignored: the receiver goes away only when another worker failed first.
                let _ = sender.send(worker.run().await).await;
            }),
        );
    }
    drop(sender);
    let mut latencies = Vec::new();
    let mut answer_bytes = 0;
    while let Some(outcome) = receiver.recv().await {
        let done = outcome?;
        latencies.extend(done.latencies);
        answer_bytes += done.answer_bytes;
    }
    let seconds = (env.clock.monotonic() - started).as_secs_f64();
    Ok(report(load, latencies, seconds, answer_bytes))
}

fn report(load: &Load, mut latencies: Vec<Duration>, seconds: f64, answer_bytes: u64) -> Report {
    latencies.sort_unstable();
    let at = |percent: usize| {
        let position = (latencies.len() * percent / 100).min(latencies.len().saturating_sub(1));
        latencies.get(position).map_or(0.0, |latency| latency.as_secs_f64() * 1000.0)
    };
    let operations = latencies.len() as u64;
    let bytes = match load.operation {
        Operation::Put | Operation::Multipart { .. } => operations * load.object_size as u64,
        Operation::Get => answer_bytes,
        Operation::CreateBucket | Operation::Head | Operation::List | Operation::Delete => 0,
    };
    Report { operations, bytes, seconds, p50_milliseconds: at(50), p99_milliseconds: at(99), answer_bytes }
}

/// Returns the size of the largest request body of `load`, in bytes. All parts of an upload share one buffer, so
/// objects can be larger than the available memory.
fn body_size(load: &Load) -> usize {
    match load.operation {
        Operation::Put => load.object_size,
        Operation::Multipart { part_size } => part_size.min(load.object_size),
        Operation::CreateBucket | Operation::Get | Operation::Head | Operation::List | Operation::Delete => 0,
    }
}

struct Worker {
    env: Env,
    connection: Connection,
    load: Load,
    bodies: Bodies,
    /// The number of PUTs that all workers have started.
    puts: Arc<AtomicU64>,
    next: Arc<AtomicU64>,
    /// The continuation token of the next page; `None` at the start of a listing.
    list_from: Option<String>,
    /// The start time of the whole benchmark run.
    started: Duration,
}

#[derive(Default)]
struct Done {
    latencies: Vec<Duration>,
    answer_bytes: u64,
}

impl Worker {
    async fn run(mut self) -> Result<Done> {
        let mut done = Done::default();
        loop {
            let started = self.env.clock.monotonic();
            let number = self.next.fetch_add(1, Ordering::Relaxed);
            let Some(object) = self.load.object(number, started - self.started) else { return Ok(done) };
            done.answer_bytes += self.operate(object).await?;
            done.latencies.push(self.env.clock.monotonic() - started);
        }
    }

    /// Performs operation `number` and returns the size of the response body, in bytes.
    async fn operate(&mut self, number: u64) -> Result<u64> {
        let Load { bucket, prefix, .. } = &self.load;
        let path = Endpoint::object_path(bucket, &format!("{prefix}/{number:08}"));
        let (method, path, body) = match self.load.operation {
            Operation::CreateBucket => (Method::PUT, format!("/{bucket}"), Bytes::new()),
            Operation::Put => {
                let (body, content_md5) = self.bodies.distinct(self.puts.fetch_add(1, Ordering::Relaxed));
                return Ok(self.connection.put(&path, body, &content_md5).await?.body_size);
            }
            Operation::Get => (Method::GET, path, Bytes::new()),
            Operation::Head => (Method::HEAD, path, Bytes::new()),
            Operation::List => return self.list().await,
            Operation::Delete => (Method::DELETE, path, Bytes::new()),
            Operation::Multipart { part_size } => return self.multipart(&path, part_size).await,
        };
        Ok(self.connection.send(method, &path, body, Keep::Nothing).await?.body_size)
    }

    async fn list(&mut self) -> Result<u64> {
        let Load { bucket, prefix, .. } = &self.load;
        let prefix = utf8_percent_encode(prefix, NON_ALPHANUMERIC);
        let mut path = format!("/{bucket}?list-type=2&max-keys=1000&prefix={prefix}%2F");
        if let Some(token) = self.list_from.take() {
            path.push_str(&format!("&continuation-token={}", utf8_percent_encode(&token, NON_ALPHANUMERIC)));
        }
        let response = self.connection.send(Method::GET, &path, Bytes::new(), Keep::Body).await?;
        self.list_from = element(&response.body, "NextContinuationToken");
        Ok(response.body_size)
    }

    async fn multipart(&mut self, path: &str, part_size: usize) -> Result<u64> {
        let response = self.connection.send(Method::POST, &format!("{path}?uploads"), Bytes::new(), Keep::Body).await?;
        let upload_id = element(&response.body, "UploadId")
            .ok_or(Error::InvalidResponse { operation: "CreateMultipartUpload", what: "UploadId" })?;
        let mut listed = String::new();
        for (position, start) in (0..self.load.object_size).step_by(part_size).enumerate() {
            let part = self.bodies.part(part_size.min(self.load.object_size - start));
            let number = position + 1;
            let part_path = format!("{path}?partNumber={number}&uploadId={upload_id}");
            let response = self.connection.send(Method::PUT, &part_path, part, Keep::Nothing).await?;
            let etag = response.headers.get("etag").and_then(|etag| etag.to_str().ok());
            let etag = etag.ok_or(Error::InvalidResponse { operation: "UploadPart", what: "ETag" })?;
            listed.push_str(&format!("<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag></Part>"));
        }
        let document = format!("<CompleteMultipartUpload>{listed}</CompleteMultipartUpload>");
        let complete = format!("{path}?uploadId={upload_id}");
        let response = self.connection.send(Method::POST, &complete, document.into(), Keep::Body).await?;
        element(&response.body, "ETag")
            .ok_or(Error::InvalidResponse { operation: "CompleteMultipartUpload", what: "ETag" })?;
        Ok(response.body_size)
    }
}

/// Returns the text of the first element `name` in a response. It does not unescape, which suffices for identifiers.
fn element(body: &[u8], name: &str) -> Option<String> {
    let text = std::str::from_utf8(body).ok()?;
    let (_, rest) = text.split_once(&format!("<{name}>"))?;
    let (value, _) = rest.split_once(&format!("</{name}>"))?;
    Some(value.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn load(operation: Operation, object_size: usize) -> Load {
        let (bucket, prefix) = ("bucket".to_owned(), "prefix".to_owned());
        Load { operation, bucket, prefix, object_size, count: 1, duration: None, concurrency: 1 }
    }

    #[test]
    fn no_more_than_one_part_is_held_in_memory() {
        assert_eq!(body_size(&load(Operation::Multipart { part_size: 8 }, 20)), 8);
        assert_eq!(body_size(&load(Operation::Multipart { part_size: 8 }, 5)), 5);
        assert_eq!(body_size(&load(Operation::Put, 20)), 20);
        assert_eq!(body_size(&load(Operation::Get, 20)), 0);
    }

    #[test]
    fn with_a_duration_reads_repeat_and_writes_go_on() {
        let seconds = Duration::from_secs;
        let timed = |operation| Load { count: 3, duration: Some(seconds(5)), ..load(operation, 1) };
        let objects =
            |load: &Load| -> Vec<u64> { (0..30).map_while(|number| load.object(number, seconds(4))).collect() };
        let read = objects(&timed(Operation::Get));
        assert_eq!(read.len(), 30);
        assert!((0..3).all(|object| read.contains(&object)) && read.iter().all(|&object| object < 3));
        assert_eq!(objects(&timed(Operation::Put)), Vec::from_iter(0..30));
        assert_eq!(objects(&timed(Operation::Delete)), [0, 1, 2]);
        assert_eq!(timed(Operation::Put).object(0, seconds(5)), None);
        assert_eq!(objects(&load(Operation::Get, 1)), [0]);
    }

    #[test]
    fn downloaded_bytes_are_those_that_came() {
        let latencies = || vec![Duration::from_millis(1); 2];
        assert_eq!(report(&load(Operation::Get, 100), latencies(), 1.0, 150).bytes, 150);
        assert_eq!(report(&load(Operation::Put, 100), latencies(), 1.0, 0).bytes, 200);
    }
}
