//! [`Network`]: in-memory connections from an S3 client to one frontend, which a test can cut or delay.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};

use axum::body::{Body, Bytes, to_bytes};
use env::{Env, Listener, Net, NetFuture, Stream};
use futures_util::stream;
use http::{Request, Response, StatusCode};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use replication_client::Peer;
use replication_wire::message;
use replication_wire::protocol::Export;
use s3::Frontend;
use s3_client::{Endpoint, Service};
use tokio::sync::Notify;

use crate::door::{ACCESS_KEY, Door, HOST, SECRET_KEY};

pub const REGION: &str = "us-east-1";
const BUFFER_SIZE: usize = 64 << 10;

/// A network in which every address leads to the same frontend. It opens no socket. Clones share the network.
#[derive(Clone)]
pub struct Network {
    env: Env,
    frontend: Arc<Frontend>,
    /// The number of requests that still succeed. It is negative once the network is cut.
    budget: Arc<AtomicI64>,
    pub next_pin: Arc<Delay>,
    pub faults: Arc<Mutex<Faults>>,
}

/// Faults in the transfer of large objects.
#[derive(Default)]
pub struct Faults {
    /// The number of bytes after which the body of the next streamed version ends.
    pub version_size_max: Option<usize>,
    /// Whether a byte in the middle of the next streamed version is changed.
    pub corrupts_version: bool,
    /// The body size of each streamed version so far.
    pub version_sizes: Vec<usize>,
    /// The number of further requests for a second part whose connection breaks.
    pub broken_part_count: u32,
}

/// The delay of the next request that pins a snapshot.
#[derive(Default)]
pub struct Delay {
    is_armed: AtomicBool,
    begun: Notify,
    ended: Notify,
}

impl Delay {
    /// Polls `work` until it has sent the request, and holds the request until [`Delay::end`].
    pub async fn begin(&self, work: impl Future<Output = ()>) {
        self.is_armed.store(true, Ordering::Relaxed);
        tokio::select! {
            () = work => panic!("no snapshot was pinned"),
            () = self.begun.notified() => {}
        }
    }

    pub fn end(&self) {
        self.ended.notify_one();
    }

    async fn apply(&self, request: Request<Body>) -> Request<Body> {
        if request.uri().query() != Some("stonecrop-export") || !self.is_armed.load(Ordering::Relaxed) {
            return request;
        }
        let (head, body) = request.into_parts();
        let body = to_bytes(body, usize::MAX).await.unwrap();
        if let Export::Hold(..) = message::decode(&body).unwrap() {
            self.is_armed.store(false, Ordering::Relaxed);
            self.begun.notify_one();
            self.ended.notified().await;
        }
        Request::from_parts(head, Body::from(body))
    }
}

impl Network {
    pub fn to(door: &Door) -> Self {
        let budget = Arc::new(AtomicI64::new(i64::MAX));
        Self {
            env: door.env.clone(),
            frontend: door.frontend.clone(),
            budget,
            next_pin: Arc::default(),
            faults: Arc::default(),
        }
    }

    /// Returns an environment that connects through this network.
    pub fn env(&self) -> Env {
        Env { net: Arc::new(self.clone()), ..self.env.clone() }
    }

    /// Returns a client with the root key.
    pub fn service(&self) -> Service {
        Service::new(&self.env(), Endpoint::new(&format!("http://{HOST}"), REGION, ACCESS_KEY, SECRET_KEY).unwrap())
    }

    pub fn peer(&self, bucket: &str) -> Peer {
        Peer { service: self.service(), bucket: bucket.to_owned() }
    }

    /// Lets `count` requests succeed. The next one is executed but loses its response, and no later one is executed.
    pub fn cut_after(&self, count: i64) {
        self.budget.store(count, Ordering::Relaxed);
    }

    /// Restores the network. Returns whether a request has failed since [`Network::cut_after`].
    pub fn reconnect(&self) -> bool {
        self.budget.swap(i64::MAX, Ordering::Relaxed) < 0
    }

    async fn inject_faults(&self, request: Request<Body>) -> io::Result<Request<Body>> {
        let query = request.uri().query().unwrap_or_default();
        let (is_version, is_second_part) = (query == "stonecrop-version", query.contains("partNumber=2"));
        if is_second_part && 0 < self.faults.lock().broken_part_count {
            self.faults.lock().broken_part_count -= 1;
            return Err(io::ErrorKind::ConnectionReset.into());
        }
        if !is_version {
            return Ok(request);
        }
        let (head, body) = request.into_parts();
        let mut bytes = to_bytes(body, usize::MAX).await.map_err(io::Error::other)?.to_vec();
        let (mut faults, middle) = (self.faults.lock(), bytes.len() / 2);
        bytes[middle] ^= u8::from(std::mem::take(&mut faults.corrupts_version));
        let bytes = Bytes::from(bytes);
        faults.version_sizes.push(bytes.len());
        let chunks: Vec<io::Result<Bytes>> = match faults.version_size_max.take() {
            Some(size) => vec![Ok(bytes.slice(..size)), Err(io::ErrorKind::ConnectionReset.into())],
            None => vec![Ok(bytes)],
        };
        Ok(Request::from_parts(head, Body::from_stream(stream::iter(chunks))))
    }

    async fn respond(self, request: Request<Incoming>) -> io::Result<Response<Body>> {
        let request = self.next_pin.apply(request.map(Body::new)).await;
        let request = self.inject_faults(request).await?;
        let budget = self.budget.fetch_sub(1, Ordering::Relaxed);
        if budget < 0 {
            drop(to_bytes(request.into_body(), usize::MAX).await);
        } else {
            let response = Box::pin(self.frontend.handle(None, request)).await;
            if 0 < budget {
                return Ok(response);
            }
        }
        // Fail with status 507, which the client does not retry. After a broken connection it would wait for several
        // backoffs.
        Ok(Response::builder().status(StatusCode::INSUFFICIENT_STORAGE).body(Body::empty()).unwrap())
    }
}

impl Net for Network {
    fn resolve(&self, _host: String, port: u16) -> NetFuture<'static, Vec<SocketAddr>> {
        Box::pin(async move { Ok(vec![(Ipv4Addr::LOCALHOST, port).into()]) })
    }

    fn connect(&self, _address: String) -> NetFuture<'static, Box<dyn Stream>> {
        let ((client, server), network) = (tokio::io::duplex(BUFFER_SIZE), self.clone());
        let service = service_fn(move |request| network.clone().respond(request));
        let connection = http1::Builder::new().serve_connection(TokioIo::new(server), service);
        drop(self.env.spawn.task("connection", Box::pin(async move { drop(connection.await) })));
        Box::pin(async move { Ok(Box::new(client) as Box<dyn Stream>) })
    }

    fn listen(&self, _address: String) -> NetFuture<'static, Box<dyn Listener>> {
        Box::pin(async { Err(io::ErrorKind::Unsupported.into()) })
    }
}
