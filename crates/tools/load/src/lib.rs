//! A load generator: sends many requests of one kind over several connections, and measures their latency.

mod bodies;
mod worker;

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use env::Env;
use futures_util::future::BoxFuture;
use s3_client::{Connection, Endpoint, Result};
use serde::Serialize;
use tokio::sync::mpsc;

use bodies::Bodies;
use worker::{Done, Worker};

/// 2^64 divided by the golden ratio. Its multiples are spread evenly, in an order that a server does not predict
/// (Fibonacci hashing; Knuth, volume 3, 6.4).
const GOLDEN: u64 = 0x9e37_79b9_7f4a_7c15;

/// Maximum number of signed bodies that are hashed before the load starts.
const PREPARED_MAX: usize = 1 << 20;

/// The operation that a benchmark repeats. Object `n` has the key `prefix/n`, zero-padded.
///
/// Objects are used in order, starting at 0. With a duration, the load runs until that has elapsed: writes continue
/// with further objects, and reads pick existing objects repeatedly.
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
    /// Reads one range of a benchmark object. The ranges of an object are spread evenly over it.
    Range {
        /// Size of each range in bytes, at least 1.
        size: u64,
    },
    /// Sends 45% GET, 30% HEAD, 15% PUT and 10% DELETE. It deletes only objects that it wrote.
    Mixed,
}

/// The protection of the bodies that a benchmark sends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Payload {
    /// `Content-MD5`, which buckets with object lock require. Bodies differ in their last bytes only, so that the rest
    /// is hashed once.
    Md5,
    /// No digest. Bodies differ in every 4 KiB.
    Unsigned,
    /// The signature covers the body's SHA-256. Bodies differ in every 4 KiB.
    Signed,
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
    /// The total number of operations. If the benchmark is limited by time, it limits only deletions.
    pub count: u64,
    /// The number of existing objects that reads choose from.
    pub objects: u64,
    /// The protection of written bodies.
    pub payload: Payload,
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
        let reads =
            matches!(self.operation, Operation::Get | Operation::Head | Operation::Range { .. } | Operation::Mixed);
        (!is_over).then(|| match (reads, self.duration) {
            (false, _) => number,
            (true, None) => number % self.objects.max(1),
            (true, Some(_)) => (number.wrapping_mul(GOLDEN) >> 20) % self.objects.max(1),
        })
    }

    /// Returns the offset of the range of `size` bytes that operation `number` reads.
    fn range_start(&self, number: u64, size: u64) -> u64 {
        let objects = self.objects.max(1);
        let fraction = (number / objects + number % objects).wrapping_mul(GOLDEN);
        let starts = (self.object_size as u64).saturating_sub(size) + 1;
        ((u128::from(fraction) * u128::from(starts)) >> 64) as u64
    }

    /// Returns the sizes of the bodies that one written object consists of, the largest first.
    fn body_sizes(&self) -> impl ExactSizeIterator<Item = usize> + use<> {
        let size = self.object_size;
        let (count, step) = match self.operation {
            Operation::Put | Operation::Mixed => (1, size),
            Operation::Multipart { part_size } => (size.div_ceil(part_size), part_size),
            _ => (0, 0),
        };
        (0..count).map(move |position| step.min(size - position * step))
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
    // Boxing the future makes this crate compile the load generator, at its own optimisation level (decision 0001).
    Box::pin(measure(env, endpoint, load))
}

async fn measure(env: &Env, endpoint: &Endpoint, load: &Load) -> Result<Report> {
    let bodies = bodies_of(env, load);
    let mut workers = Vec::new();
    for _ in 0..load.concurrency {
        workers.push(Worker::new(load.clone(), Connection::open(env, endpoint).await?, bodies.clone()));
    }
    let next = Arc::new(AtomicU64::new(0));
    let (sender, mut receiver) = mpsc::channel(load.concurrency);
    let started = env.clock.monotonic();
    for worker in workers {
        let (sender, running) = (sender.clone(), worker.run(env.clone(), next.clone(), started));
        // A failed send can be ignored: the receiver goes away only when another worker failed first.
        env.spawn.task("load-worker", Box::pin(async move { drop(sender.send(running.await).await) }));
    }
    drop(sender);
    let mut all = Done::default();
    while let Some(outcome) = receiver.recv().await {
        let done = outcome?;
        all.latencies.extend(done.latencies);
        all.bytes += done.bytes;
        all.answer_bytes += done.answer_bytes;
    }
    Ok(report(all, (env.clock.monotonic() - started).as_secs_f64()))
}

/// Returns the source of the load's bodies. The parts of an upload share one buffer, so objects can exceed the memory.
fn bodies_of(env: &Env, load: &Load) -> Bodies {
    let mut nonce = [0; 8];
    env.entropy.fill(&mut nonce);
    let size_max = load.body_sizes().next().unwrap_or(0);
    let mut bodies = Bodies::new(size_max, load.payload, load.concurrency, u64::from_le_bytes(nonce));
    if load.payload == Payload::Signed && load.duration.is_none() {
        bodies.prepare((0..load.count).flat_map(|_| load.body_sizes()).take(PREPARED_MAX));
    }
    bodies
}

fn report(Done { mut latencies, bytes, answer_bytes }: Done, seconds: f64) -> Report {
    latencies.sort_unstable();
    let at = |percent: usize| {
        let position = (latencies.len() * percent / 100).min(latencies.len().saturating_sub(1));
        latencies.get(position).map_or(0.0, |latency| latency.as_secs_f64() * 1000.0)
    };
    let operations = latencies.len() as u64;
    Report { operations, bytes, seconds, p50_milliseconds: at(50), p99_milliseconds: at(99), answer_bytes }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn load(operation: Operation, object_size: usize) -> Load {
        let (bucket, prefix) = ("bucket".to_owned(), "prefix".to_owned());
        Load {
            operation,
            bucket,
            prefix,
            object_size,
            count: 1,
            objects: 3,
            payload: Payload::Md5,
            duration: None,
            concurrency: 1,
        }
    }

    #[test]
    fn no_more_than_one_part_is_held_in_memory() {
        let sizes = |operation, size| Vec::from_iter(load(operation, size).body_sizes());
        assert_eq!(sizes(Operation::Multipart { part_size: 8 }, 20), [8, 8, 4]);
        assert_eq!(sizes(Operation::Multipart { part_size: 8 }, 5), [5]);
        assert_eq!(sizes(Operation::Put, 20), [20]);
        assert!(sizes(Operation::Get, 20).is_empty());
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
    fn the_ranges_of_an_object_lie_far_apart_and_within_it() {
        let ranges = Load { objects: 5, ..load(Operation::Range { size: 100 }, 16_000) };
        let mut starts: Vec<u64> = (0..16).map(|round| ranges.range_start(round * 5 + 3, 100)).collect();
        starts.sort_unstable();
        assert!(starts.windows(2).all(|pair| pair[0] + 400 < pair[1]) && starts[15] + 100 <= 16_000, "{starts:?}");
    }
}
