//! The HTTP server for `/metrics`.

use std::convert::Infallible;
use std::future::{pending, ready};
use std::time::Duration;

use env::{Env, Listener, Stream};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use http::{Request, Response, StatusCode, header};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;

const CONNECTIONS_MAX: usize = 32;
const CONNECTION_TIME_MAX: Duration = Duration::from_secs(5);

/// The pause after a failed `accept`, as when the process has no free file descriptor.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Serves `page` until the future is dropped. Without a listener, it only waits.
pub(crate) async fn serve(env: &Env, listener: Option<Box<dyn Listener>>, page: &dyn Fn() -> String) -> Infallible {
    let Some(mut listener) = listener else { pending::<Infallible>().await };
    let mut connections = FuturesUnordered::new();
    loop {
        tokio::select! {
            accepted = listener.accept(), if connections.len() < CONNECTIONS_MAX => match accepted {
                Ok((stream, _)) => connections.push(respond(env, stream, page)),
                Err(_) => env.clock.sleep(ACCEPT_PAUSE).await,
            },
            _ = connections.next(), if !connections.is_empty() => {}
        }
    }
}

async fn respond(env: &Env, stream: Box<dyn Stream>, page: &dyn Fn() -> String) {
    let service = service_fn(|request: Request<Incoming>| {
        let response = Response::builder().header(header::CONTENT_TYPE, "text/plain; version=0.0.4");
        ready(match request.uri().path() {
            "/metrics" => response.body(page()),
            _ => response.status(StatusCode::NOT_FOUND).body("The metrics are at /metrics.\n".to_owned()),
        })
    });
    let connection = http1::Builder::new().keep_alive(false).serve_connection(TokioIo::new(stream), service);
    tokio::select! {
        _ = connection => {}
        () = env.clock.sleep(CONNECTION_TIME_MAX) => {}
    }
}
