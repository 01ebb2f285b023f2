//! Name resolution and connection setup, restricted to the addresses that `Reach` allows.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use env::{Env, Net, Stream};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use http::Uri;
use hyper::rt::{Read, ReadBufCursor, Write};
use hyper_util::client::legacy::connect::{Connected, Connection};
use hyper_util::rt::TokioIo;

use crate::Reach;

/// The connection timeout of one address.
const ADDRESS_TIME_MAX: Duration = Duration::from_secs(20);

/// The time after which the next address is tried in parallel (Happy Eyeballs, RFC 8305 §5).
const ATTEMPT_DELAY: Duration = Duration::from_millis(250);

/// Connects to the first address of `server` that `reach` allows and that accepts the connection.
pub(crate) async fn connect(env: Env, reach: Reach, server: Uri) -> io::Result<Socket> {
    let (host, port) = address_of(&server)?;
    Ok(Socket(TokioIo::new(reach.connect(&env, &host, port).await?)))
}

/// Returns the host of `server`, and its port or the default port of its scheme.
pub(crate) fn address_of(server: &Uri) -> io::Result<(String, u16)> {
    host_and_port(server, if server.scheme_str() == Some("https") { 443 } else { 80 })
        .ok_or_else(|| io::Error::new(io::ErrorKind::InvalidInput, "the address has no host or has an invalid port"))
}

/// Returns the name to resolve for `host`. Subdomains of `localhost` are loopback names (RFC 6761 §6.3), but not every
/// resolver knows that.
pub(crate) fn lookup_name(host: &str) -> &str {
    if host.ends_with(".localhost") { "localhost" } else { host }
}

/// Runs `attempt` for each address, with staggered starts and a timeout each. Returns the first success, or else the
/// last error.
pub(crate) async fn first_success<T, F: Future<Output = io::Result<T>>>(
    env: &Env,
    addresses: Vec<SocketAddr>,
    attempt: impl Fn(SocketAddr) -> F,
) -> io::Result<T> {
    let (mut waiting, mut running) = (addresses.into_iter(), FuturesUnordered::new());
    let mut failure = io::ErrorKind::NotConnected.into();
    loop {
        if let Some(address) = waiting.next() {
            running.push(within(env, ADDRESS_TIME_MAX, attempt(address)));
        }
        tokio::select! {
            biased;
            outcome = running.next() => match outcome {
                Some(Ok(connection)) => return Ok(connection),
                Some(Err(error)) => failure = error,
                None => return Err(failure),
            },
            () = env.clock.sleep(ATTEMPT_DELAY), if 0 < waiting.len() => {}
        }
    }
}

/// Awaits `work` with a timeout.
pub(crate) async fn within<T>(env: &Env, time: Duration, work: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    env::timeout(&*env.clock, time, work)
        .await
        .unwrap_or_else(|| Err(io::Error::new(io::ErrorKind::TimedOut, "timed out waiting for the server")))
}

impl Reach {
    /// Resolves `host`, and returns those of its addresses that this address policy allows.
    ///
    /// # Errors
    ///
    /// [`io::ErrorKind::PermissionDenied`] if no address is allowed, and any resolver error.
    pub async fn resolve(self, net: &dyn Net, host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
        let mut addresses = net.resolve(lookup_name(host).to_owned(), port).await?;
        addresses.retain(|address| self.includes(address.ip()));
        match self {
            _ if !addresses.is_empty() => Ok(addresses),
            Self::Private => Err(refused("link-local and metadata addresses are refused")),
            Self::Public | Self::Everywhere => Err(refused("the host has no public internet address")),
        }
    }

    /// Connects to the first allowed address of `host` that accepts the connection. The name is resolved only once,
    /// which prevents DNS rebinding between the check and the connection.
    ///
    /// # Errors
    ///
    /// As [`Reach::resolve`], and any network error.
    pub async fn connect(self, env: &Env, host: &str, port: u16) -> io::Result<Box<dyn Stream>> {
        let addresses = self.resolve(env.net.as_ref(), host, port).await?;
        first_success(env, addresses, |address| env.net.connect(address.to_string())).await
    }
}

pub(crate) fn refused(reason: &str) -> io::Error {
    io::Error::new(io::ErrorKind::PermissionDenied, reason)
}

/// Returns the host of `server` without IPv6 brackets, and its port, or `default` if the URL has none.
fn host_and_port(server: &Uri, default: u16) -> Option<(String, u16)> {
    let host = server.host().filter(|host| !host.is_empty())?;
    let port = server.authority()?.as_str().rsplit('@').next()?.strip_prefix(host)?;
    // `Uri` reports an invalid port as absent, so the port is parsed here.
    let port = if port.is_empty() { default } else { port.strip_prefix(':')?.parse().ok()? };
    Some((host.trim_matches(['[', ']']).to_owned(), port))
}

/// Adapts an `env` stream to hyper-util's `Connection` trait, with default connection metadata.
pub(crate) struct Socket(TokioIo<Box<dyn Stream>>);

impl Socket {
    /// Wraps a connection to a proxy, which may have its own TLS layer.
    pub(crate) fn over(transport: impl Read + Write + Send + Unpin + 'static) -> Self {
        Self(TokioIo::new(Box::new(TokioIo::new(transport))))
    }
}

impl Connection for Socket {
    fn connected(&self) -> Connected {
        Connected::new()
    }
}

impl Read for Socket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: ReadBufCursor<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(context, buffer)
    }
}

impl Write for Socket {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(context)
    }

    fn is_write_vectored(&self) -> bool {
        self.0.is_write_vectored()
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write_vectored(context, slices)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_name_host_and_port() {
        for (address, expected) in [
            ("https://a.example/x:1", Some(("a.example", 443))),
            ("https://1:1", Some(("1", 1))),
            ("https://name:word@a.example:8443", Some(("a.example", 8443))),
            ("https://[::1]:9000", Some(("::1", 9000))),
            ("https://[::1]", Some(("::1", 443))),
            ("https://a.example:65536", None),
            ("/path", None),
        ] {
            let found = host_and_port(&address.parse().unwrap(), 443);
            assert_eq!(found, expected.map(|(host, port)| (host.to_owned(), port)), "{address}");
        }
    }
}
