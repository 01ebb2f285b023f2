//! Name resolution and connection setup, restricted to the addresses that `Reach` allows.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use env::{Net, Stream};
use http::Uri;
use hyper::rt::{Read, ReadBufCursor, Write};
use hyper_util::client::legacy::connect::{Connected, Connection};
use hyper_util::rt::TokioIo;

use crate::Reach;

/// Connects to the first address of `server` that `reach` allows and that accepts the connection.
pub(crate) async fn connect(net: Arc<dyn Net>, reach: Reach, server: Uri) -> io::Result<Socket> {
    let is_encrypted = server.scheme_str() == Some("https");
    if reach == Reach::Public && !is_encrypted {
        return Err(refused("only https is allowed"));
    }
    let (host, port) = host_and_port(&server, if is_encrypted { 443 } else { 80 })
        .ok_or_else(|| io::Error::new(io::ErrorKind::InvalidInput, "the address has no host or has an invalid port"))?;
    Ok(Socket(TokioIo::new(reach.connect(net.as_ref(), &host, port).await?)))
}

impl Reach {
    /// Resolves `host`, and returns those of its addresses that this address policy allows.
    ///
    /// # Errors
    ///
    /// [`io::ErrorKind::PermissionDenied`] if no address is allowed, and any resolver error.
    pub async fn resolve(self, net: &dyn Net, host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
        let mut addresses = net.resolve(host.to_owned(), port).await?;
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
    pub async fn connect(self, net: &dyn Net, host: &str, port: u16) -> io::Result<Box<dyn Stream>> {
        let mut outcome = Err(io::ErrorKind::NotConnected.into());
        for address in self.resolve(net, host, port).await? {
            outcome = net.connect(address.to_string()).await;
            if outcome.is_ok() {
                break;
            }
        }
        outcome
    }
}

fn refused(reason: &str) -> io::Error {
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
