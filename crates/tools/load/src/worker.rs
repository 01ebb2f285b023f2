//! One connection of the load generator.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use env::Env;
use http::Method;
use s3_client::{Call, Connection, Endpoint, Error, Keep, Response, Result};
use s3_wire::uri::encode;

use super::bodies::Bodies;
use super::{Load, Operation};

/// Sends operations over one connection until the load is finished.
pub(super) struct Worker {
    load: Load,
    connection: Connection,
    bodies: Bodies,
    /// The continuation token of the next page; `None` at the start of a listing.
    list_from: Option<String>,
    /// The path of the last object that a mixed load wrote.
    written: String,
    done: Done,
}

/// The completed operations of one or more connections.
#[derive(Default)]
pub(super) struct Done {
    pub(super) latencies: Vec<Duration>,
    /// The bytes of object data in either direction.
    pub(super) bytes: u64,
    pub(super) answer_bytes: u64,
}

impl Worker {
    pub(super) fn new(load: Load, connection: Connection, bodies: Bodies) -> Self {
        Self { load, connection, bodies, list_from: None, written: String::new(), done: Done::default() }
    }

    /// Performs the operations whose numbers it draws from `next`. The whole load started at `load_started`.
    pub(super) async fn run(mut self, env: Env, next: Arc<AtomicU64>, load_started: Duration) -> Result<Done> {
        loop {
            let started = env.clock.monotonic();
            let number = next.fetch_add(1, Ordering::Relaxed);
            let Some(object) = self.load.object(number, started - load_started) else { return Ok(self.done) };
            self.done.answer_bytes += self.operate(number, object).await?;
            self.done.latencies.push(env.clock.monotonic() - started);
        }
    }

    /// Performs operation `number` on `object` and returns the size of the response body, in bytes.
    async fn operate(&mut self, number: u64, object: u64) -> Result<u64> {
        let Load { bucket, prefix, object_size, .. } = &self.load;
        let path = Endpoint::object_path(bucket, &format!("{prefix}/{object:08}"));
        let call = match self.load.operation {
            Operation::CreateBucket => Call::new(Method::PUT, format!("/{bucket}")),
            Operation::Put => self.bodies.attach(Call::new(Method::PUT, path), number, *object_size)?,
            Operation::Get => Call::new(Method::GET, path),
            Operation::Range { size } => {
                let start = self.load.range_start(number, size);
                Call::new(Method::GET, path).with_header("range", &format!("bytes={start}-{}", start + size - 1))?
            }
            Operation::Head => Call::new(Method::HEAD, path),
            Operation::List => return self.list().await,
            Operation::Delete => Call::new(Method::DELETE, path),
            Operation::Multipart { .. } => return self.multipart(number, &path).await,
            Operation::Mixed => self.mixed_call(number, path)?,
        };
        Ok(self.transfer(call).await?.body_size)
    }

    /// Sends a request, and counts its body and that of the response as object data.
    async fn transfer(&mut self, call: Call) -> Result<Response> {
        let response = self.connection.transfer(&call).await?;
        self.done.bytes += if call.method == Method::GET { response.body_size } else { call.body.len() as u64 };
        Ok(response)
    }

    /// Returns the next request of a cycle of 20. Each DELETE removes the object of the preceding PUT.
    fn mixed_call(&mut self, number: u64, path: String) -> Result<Call> {
        Ok(match self.done.latencies.len() % 20 {
            0 | 7 | 14 => {
                self.written = format!("{path}-{number}");
                self.bodies.attach(Call::new(Method::PUT, &self.written), number, self.load.object_size)?
            }
            10 | 19 => Call::new(Method::DELETE, &self.written),
            2 | 5 | 8 | 12 | 15 | 17 => Call::new(Method::HEAD, path),
            _ => Call::new(Method::GET, path),
        })
    }

    async fn list(&mut self) -> Result<u64> {
        let Load { bucket, prefix, .. } = &self.load;
        let prefix = encode(prefix);
        let mut path = format!("/{bucket}?list-type=2&max-keys=1000&prefix={prefix}%2F");
        if let Some(token) = self.list_from.take() {
            path.push_str(&format!("&continuation-token={}", encode(&token)));
        }
        let response = self.connection.send(Method::GET, &path, Bytes::new(), Keep::Body).await?;
        self.list_from = element(&response.body, "NextContinuationToken");
        Ok(response.body_size)
    }

    async fn multipart(&mut self, operation: u64, path: &str) -> Result<u64> {
        let response = self.connection.send(Method::POST, &format!("{path}?uploads"), Bytes::new(), Keep::Body).await?;
        let upload_id = element(&response.body, "UploadId")
            .ok_or(Error::InvalidResponse { operation: "CreateMultipartUpload", what: "UploadId" })?;
        let mut listed = String::new();
        let sizes = self.load.body_sizes();
        let first_serial = operation * sizes.len() as u64;
        for (size, position) in sizes.zip(0..) {
            let number = position + 1;
            let part_path = format!("{path}?partNumber={number}&uploadId={upload_id}");
            let call = self.bodies.attach(Call::new(Method::PUT, part_path), first_serial + position, size)?;
            let response = self.transfer(call).await?;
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
