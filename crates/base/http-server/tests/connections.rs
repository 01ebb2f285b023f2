//! Connection-level tests with misbehaving and slow clients.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::{Body, Bytes, to_bytes};
use axum::extract::Request;
use axum::routing::{any, get};
use env::{Env, ManualClock, Task, UnixMillis};
use http::StatusCode;
use http_server::{Limits, serve};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

/// A server on a free port of the loopback interface.
struct Server {
    address: SocketAddr,
    shutdown: CancellationToken,
    task: Task,
}

impl Server {
    async fn start(env: &Env, router: Router, limits: Limits) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let shutdown = CancellationToken::new();
        let (env_of_server, token) = (env.clone(), shutdown.clone());
        let run = async move { serve(&env_of_server, listener, None, router, limits, token).await };
        let task = env.spawn.task("server", Box::pin(run));
        Self { address, shutdown, task }
    }

    async fn connect(&self) -> TcpStream {
        TcpStream::connect(self.address).await.unwrap()
    }

    /// Sends `bytes` and reads until the server closes the connection.
    async fn exchange(&self, bytes: &[u8]) -> String {
        let mut stream = self.connect().await;
        stream.write_all(bytes).await.unwrap();
        read_to_end(&mut stream).await
    }

    async fn stop(self) {
        self.shutdown.cancel();
        self.task.join().await.unwrap();
    }
}

async fn read_to_end(stream: &mut TcpStream) -> String {
    let mut bytes = Vec::new();
    // A read error is ignored, because a connection that was reset has also ended.
    let _ = stream.read_to_end(&mut bytes).await;
    String::from_utf8(bytes).unwrap()
}

/// Returns a router that responds with the size of the request body.
fn counting() -> Router {
    async fn count(request: Request) -> (StatusCode, String) {
        match to_bytes(request.into_body(), usize::MAX).await {
            Ok(bytes) => (StatusCode::OK, format!("{} bytes", bytes.len())),
            Err(_) => (StatusCode::BAD_REQUEST, "broken body".to_owned()),
        }
    }
    Router::new().fallback(any(count))
}

/// Returns the real environment with a clock whose timers expire immediately.
fn env_without_delays() -> Env {
    Env { clock: Arc::new(ManualClock::new(UnixMillis(0))), ..Env::real() }
}

#[tokio::test]
async fn ambiguous_and_malformed_requests_are_refused() {
    let server = Server::start(&Env::real(), counting(), Limits::default()).await;
    for request in [
        "GET / HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\nab",
        "GET / HTTP/1.1\r\nHost: a\r\nContent-Length: -1\r\n\r\n",
        "GET / HTTP/1.1\r\nHost: a\r\nContent-Length: \r\n\r\n",
        "GET / HTTP/1.1\r\nHost: a\r\nContent-Length: +1\r\n\r\na",
        "GET / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: gzip\r\n\r\n",
        "GET / HTTP/1.1\r\nHost: a\r\nX-Folded: a\r\n b\r\n\r\n",
        "GET / HTTP/1.1\r\nHost : a\r\n\r\n",
        "GET\r\n\r\n",
    ] {
        let response = server.exchange(request.as_bytes()).await;
        assert!(response.starts_with("HTTP/1.1 400"), "{request:?}: {response:?}");
    }
    server.stop().await;
}

#[tokio::test]
async fn a_smuggled_second_request_is_not_read() {
    let server = Server::start(&Env::real(), counting(), Limits::default()).await;
    for headers in
        ["Content-Length: 5\r\nTransfer-Encoding: chunked", "Transfer-Encoding: chunked\r\nContent-Length: 5"]
    {
        let request = format!(
            "POST / HTTP/1.1\r\nHost: a\r\n{headers}\r\n\r\n0\r\n\r\nGET /smuggled HTTP/1.1\r\nHost: a\r\n\r\n"
        );
        let response = server.exchange(request.as_bytes()).await;
        assert_eq!(response.matches("HTTP/1.1").count(), 1, "{headers}: {response:?}");
        assert!(response.contains("0 bytes"), "{headers}: {response:?}");
    }
    server.stop().await;
}

#[tokio::test]
async fn a_head_that_is_too_large_is_refused() {
    let server = Server::start(&Env::real(), counting(), Limits::default()).await;
    let long = format!("GET / HTTP/1.1\r\nHost: a\r\nX-Long: {}\r\n\r\n", "a".repeat(40_000));
    assert!(server.exchange(long.as_bytes()).await.starts_with("HTTP/1.1 431"));
    let many = format!("GET / HTTP/1.1\r\nHost: a\r\n{}\r\n", "X-Many: a\r\n".repeat(200));
    assert!(server.exchange(many.as_bytes()).await.starts_with("HTTP/1.1 431"));
    server.stop().await;
}

#[tokio::test]
async fn a_head_that_never_ends_is_cut_off() {
    let limits = Limits { header_timeout: Duration::from_millis(20), ..Limits::default() };
    let server = Server::start(&Env::real(), counting(), limits).await;
    let response = server.exchange(b"GET / HTTP/1.1\r\nHost: a\r\nX-Slow: ").await;
    assert!(!response.contains("200"), "{response:?}");
    server.stop().await;
}

#[tokio::test]
async fn pipelined_requests_are_answered_in_order() {
    let server = Server::start(&Env::real(), counting(), Limits::default()).await;
    let request = "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n\r\naPOST / HTTP/1.1\r\nHost: a\r\nContent-Length: \
                   2\r\nConnection: close\r\n\r\nab";
    let response = server.exchange(request.as_bytes()).await;
    let (first, second) = (response.find("1 bytes").unwrap(), response.find("2 bytes").unwrap());
    assert!(first < second);
    server.stop().await;
}

#[tokio::test]
async fn a_body_is_asked_for_only_when_it_is_read() {
    let router = counting().route("/refused", any(|| async { StatusCode::FORBIDDEN }));
    let server = Server::start(&Env::real(), router, Limits::default()).await;
    let head = |path| format!("PUT {path} HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\nExpect: 100-continue\r\n\r\n");

    let mut stream = server.connect().await;
    stream.write_all(head("/").as_bytes()).await.unwrap();
    let mut interim = [0; 25];
    stream.read_exact(&mut interim).await.unwrap();
    assert_eq!(&interim, b"HTTP/1.1 100 Continue\r\n\r\n");
    drop(stream);

    let refused = server.exchange(head("/refused").as_bytes()).await;
    assert!(refused.starts_with("HTTP/1.1 403"), "{refused:?}");
    server.stop().await;
}

#[tokio::test]
async fn a_client_that_is_refused_while_it_sends_gets_the_answer() {
    let router = Router::new().fallback(any(|| async { (StatusCode::FORBIDDEN, "refused") }));
    let server = Server::start(&Env::real(), router, Limits::default()).await;
    let mut stream = server.connect().await;
    stream.write_all(b"PUT / HTTP/1.1\r\nHost: a\r\nContent-Length: 16777216\r\n\r\n").await.unwrap();
    stream.write_all(&vec![0; 16 << 20]).await.unwrap();
    let response = read_to_end(&mut stream).await;
    assert!(response.contains("403") && response.ends_with("refused"), "{response:?}");
    drop(stream);
    server.stop().await;
}

/// Returns a router that responds with `size` bytes.
fn large(size: usize) -> Router {
    let handler = move || async move {
        let chunk = Bytes::from(vec![0; 1 << 16]);
        let chunks = std::iter::repeat_n(chunk, size >> 16).map(Ok::<_, std::io::Error>);
        Body::from_stream(futures_util::stream::iter(chunks))
    };
    Router::new().route("/", get(handler))
}

const GET: &[u8] = b"GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n";

#[tokio::test]
async fn a_client_may_pause_and_gets_the_rest() {
    let size = 64 << 20;
    let limits = Limits { pauses_max: 2, ..Limits::default() };
    let server = Server::start(&env_without_delays(), large(size), limits).await;
    let mut paused = Vec::new();
    for _ in 0..2 {
        let mut stream = server.connect().await;
        stream.write_all(GET).await.unwrap();
        stream.read_exact(&mut [0; 100]).await.unwrap();
        paused.push(stream);
    }
    // Timers expire immediately, so the server treats both clients as paused by the time this request completes.
    assert!(server.exchange(b"GET /none HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n").await.contains("404"));
    for mut stream in paused {
        let mut rest = Vec::new();
        stream.read_to_end(&mut rest).await.unwrap();
        assert!(size <= rest.len(), "{} bytes", rest.len());
    }
    server.stop().await;
}

#[tokio::test]
async fn a_client_that_takes_no_bytes_is_dropped_when_too_many_pause() {
    let limits = Limits { pauses_max: 0, ..Limits::default() };
    let server = Server::start(&env_without_delays(), large(1 << 30), limits).await;
    let mut stream = server.connect().await;
    stream.write_all(GET).await.unwrap();
    // The server drops the stalled client by itself, so that its shutdown does not wait for that client.
    let mut received = Vec::new();
    let ended = stream.read_to_end(&mut received).await;
    assert!(ended.is_err() || received.len() < 1 << 30);
    server.stop().await;
}

#[tokio::test]
async fn a_connection_beyond_the_limit_waits_for_its_turn() {
    let limits = Limits { connections_max: 1, ..Limits::default() };
    let server = Server::start(&Env::real(), counting(), limits).await;
    let mut first = server.connect().await;
    let mut second = server.connect().await;
    second.write_all(b"GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n").await.unwrap();
    first.write_all(b"GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n").await.unwrap();
    assert!(read_to_end(&mut first).await.contains("200"));
    assert!(read_to_end(&mut second).await.contains("200"));
    server.stop().await;
}

#[tokio::test]
async fn shutting_down_waits_for_requests_and_not_for_idle_connections() {
    let (entered, release) = (Arc::new(Notify::new()), Arc::new(Notify::new()));
    let (at_handler, go_on) = (entered.clone(), release.clone());
    let slow = move || async move {
        at_handler.notify_one();
        go_on.notified().await;
        "done"
    };
    let router = Router::new().route("/", get(slow));
    let server = Server::start(&Env::real(), router, Limits::default()).await;
    let mut idle = server.connect().await;
    let mut busy = server.connect().await;
    busy.write_all(b"GET / HTTP/1.1\r\nHost: a\r\n\r\n").await.unwrap();
    entered.notified().await;
    server.shutdown.cancel();
    assert_eq!(read_to_end(&mut idle).await, "");
    release.notify_one();
    assert!(read_to_end(&mut busy).await.ends_with("done"));
    server.task.join().await.unwrap();
}

#[tokio::test]
async fn a_connection_accepted_before_a_shutdown_gets_its_first_response() {
    const REQUEST: &[u8] = b"GET / HTTP/1.1\r\nHost: a\r\n\r\n";
    let limits = Limits { first_request_timeout: Duration::from_secs(3600), ..Limits::default() };
    let server = Server::start(&Env::real(), counting(), limits).await;
    let mut new = server.connect().await;
    // Connections are accepted in order, so a response on `used` shows that `new` has been accepted too.
    let mut used = server.connect().await;
    used.write_all(REQUEST).await.unwrap();
    used.read_u8().await.unwrap();
    server.shutdown.cancel();
    read_to_end(&mut used).await;
    new.write_all(REQUEST).await.unwrap();
    assert!(read_to_end(&mut new).await.starts_with("HTTP/1.1 200"));
    server.task.join().await.unwrap();
}

#[tokio::test]
async fn a_server_that_shuts_down_leaves_queued_connections_to_its_successor() {
    let (env, shutdown) = (Env::real(), CancellationToken::new());
    shutdown.cancel();
    // Repeat the test, because a server that chose randomly between a queued connection and the shutdown would accept
    // only one connection in four.
    for _ in 0..64 {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap().into_std().unwrap();
        let first = TcpListener::from_std(listener.try_clone().unwrap()).unwrap();
        let _client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        tokio::task::yield_now().await;
        serve(&env, first, None, counting(), Limits::default(), shutdown.clone()).await;
        listener.accept().unwrap();
    }
}
