//! Tests [`Client`] against local servers, and against a mock network that records connection attempts.

#![expect(clippy::unwrap_used, reason = "a test fails where it panics")]

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use env::{Env, Listener, ManualClock, Net, NetFuture, Stream, UnixMillis};
use http::{Request, Response, StatusCode};
use https::{Client, Limits, Proxies, Reach, Roots};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

const LIMITS: Limits = Limits { time: Duration::from_secs(60), size: 16 };

async fn listen(env: &Env) -> (Box<dyn Listener>, SocketAddr) {
    let listener = env.net.listen("127.0.0.1:0".to_owned()).await.unwrap();
    let address = listener.local_address().unwrap();
    (listener, address)
}

/// Accepts one request and responds with `response`. Returns the request.
async fn respond_once(mut listener: Box<dyn Listener>, response: &str) -> String {
    let (mut stream, _) = listener.accept().await.unwrap();
    let mut request = Vec::new();
    while !request.ends_with(b"\r\n\r\n") {
        request.push(stream.read_u8().await.unwrap());
    }
    stream.write_all(response.as_bytes()).await.unwrap();
    String::from_utf8(request).unwrap()
}

async fn fetch(env: &Env, reach: Reach, address: &str) -> io::Result<Response<Bytes>> {
    let request = Request::get(address).body(Bytes::new()).unwrap();
    Client::new(env, reach, &Roots::none()).fetch(request, LIMITS).await
}

#[tokio::test]
async fn a_redirection_is_an_answer() {
    let env = Env::real();
    let (listener, address) = listen(&env).await;
    let response = format!("HTTP/1.1 302 x\r\nlocation: http://{address}/b\r\ncontent-length: 4\r\n\r\nbody");
    let url = format!("http://name:word@{address}/a?b=c");
    let (request, response) = tokio::join!(respond_once(listener, &response), fetch(&env, Reach::Everywhere, &url));
    let response = response.unwrap();
    assert_eq!((response.status(), response.body().as_ref()), (StatusCode::FOUND, b"body".as_slice()));
    let agent = concat!("user-agent: stonecrop/", env!("CARGO_PKG_VERSION"));
    assert_eq!(request, format!("GET /a?b=c HTTP/1.1\r\nhost: {address}\r\n{agent}\r\n\r\n"));
}

#[tokio::test]
async fn an_answer_has_its_limits() {
    let env = Env::real();
    let (listener, address) = listen(&env).await;
    let url = format!("http://{address}/");
    let long = "HTTP/1.1 200 x\r\ncontent-length: 17\r\n\r\n12345678901234567";
    let (_, response) = tokio::join!(respond_once(listener, long), fetch(&env, Reach::Everywhere, &url));
    assert!(response.is_err());

    // With this clock, every timeout expires immediately.
    let without_delays = Env { clock: Arc::new(ManualClock::new(UnixMillis(0))), ..env.clone() };
    let (_silent, address) = listen(&env).await;
    let response = fetch(&without_delays, Reach::Everywhere, &format!("http://{address}/")).await;
    assert_eq!(response.unwrap_err().kind(), io::ErrorKind::TimedOut);
}

/// A mock network that resolves every name to `addresses`, and records connection attempts without connecting.
struct Notes {
    addresses: Vec<SocketAddr>,
    connected: Mutex<Vec<String>>,
}

impl Net for Notes {
    fn resolve(&self, _: String, _: u16) -> NetFuture<'static, Vec<SocketAddr>> {
        Box::pin(std::future::ready(Ok(self.addresses.clone())))
    }

    fn connect(&self, address: String) -> NetFuture<'static, Box<dyn Stream>> {
        self.connected.lock().unwrap().push(address);
        Box::pin(std::future::ready(Err(io::ErrorKind::ConnectionRefused.into())))
    }

    fn listen(&self, _: String) -> NetFuture<'static, Box<dyn Listener>> {
        Box::pin(std::future::ready(Err(io::ErrorKind::Unsupported.into())))
    }
}

#[tokio::test]
async fn only_addresses_within_reach_are_connected_to() {
    // The public address is in an unallocated block, so it belongs to no real host.
    let (private, public) = ("[fd00::1]:443", "[3000::1]:443");
    let cases = [
        (Reach::Public, "https://name/", vec![public]),
        (Reach::Public, "http://name/", vec![]),
        (Reach::Everywhere, "http://name/", vec![private, public]),
    ];
    for (reach, url, expected) in cases {
        let addresses = [private, public].map(|address| address.parse().unwrap()).to_vec();
        let notes = Arc::new(Notes { addresses, connected: Mutex::default() });
        let env = Env { net: notes.clone(), ..Env::real() };
        assert!(fetch(&env, reach, url).await.is_err());
        assert_eq!(*notes.connected.lock().unwrap(), expected, "{reach:?} {url}");
    }
}

/// A mock network in which every name has two addresses. The first never responds.
#[derive(Default)]
struct HalfDead {
    dialled: Mutex<Vec<String>>,
}

impl Net for HalfDead {
    fn resolve(&self, _: String, port: u16) -> NetFuture<'static, Vec<SocketAddr>> {
        Box::pin(async move { Ok(vec![([127, 0, 0, 2], port).into(), ([127, 0, 0, 3], port).into()]) })
    }

    fn connect(&self, address: String) -> NetFuture<'static, Box<dyn Stream>> {
        self.dialled.lock().unwrap().push(address.clone());
        if address.starts_with("127.0.0.2") {
            return Box::pin(std::future::pending());
        }
        Box::pin(async { Ok(Box::new(tokio::io::empty()) as Box<dyn Stream>) })
    }

    fn listen(&self, _: String) -> NetFuture<'static, Box<dyn Listener>> {
        unreachable!("clients do not listen")
    }
}

#[tokio::test]
async fn a_silent_address_does_not_hide_the_next() {
    let net = Arc::new(HalfDead::default());
    let client = Client::new(&Env { net: net.clone(), ..Env::real() }, Reach::Private, &Roots::none());
    client.connect(&"http://store.test".parse().unwrap()).await.unwrap();
    assert_eq!(*net.dialled.lock().unwrap(), ["127.0.0.2:80", "127.0.0.3:80"]);
}

#[tokio::test]
async fn a_proxy_is_never_asked_for_a_forbidden_address() {
    let net = Arc::new(HalfDead::default());
    let proxies = Proxies::from_variables(&[("HTTPS_PROXY".to_owned(), "proxy.test:3128".to_owned())].into());
    let client = Client::new(&Env { net: net.clone(), ..Env::real() }, Reach::Public, &Roots::none()).through(proxies);
    let error = client.connect(&"https://store.test".parse().unwrap()).await.unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::PermissionDenied);
    assert!(net.dialled.lock().unwrap().is_empty());
}
