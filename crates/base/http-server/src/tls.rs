//! The TLS handshake of incoming connections.

use std::io;

use env::{Clock, ReadAhead};
use https::ClientCertificate;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use tokio_util::either::Either;
use tokio_util::sync::CancellationToken;

use crate::connection::{StallGuard, linger};

/// A client connection, with or without TLS.
pub(crate) type Wire = Either<StallGuard, TlsStream<ReadAhead<StallGuard>>>;

/// The first byte of a TLS handshake (RFC 8446 §5.1). No HTTP request starts with it.
pub(crate) const HANDSHAKE: u8 = 22;

/// The response body for a client that uses plain HTTP on the TLS port. SDKs display the message.
const HTTPS_ONLY: &str = "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<Error><Code>InvalidRequest</Code>\
    <Message>This server accepts only HTTPS: use an endpoint URL that starts with https://</Message>\
    <StonecropReason>HttpsRequired</StonecropReason></Error>";

/// Returns the client's TLS certificate, if it presented one.
pub(crate) fn client_certificate(wire: &Wire) -> Option<ClientCertificate> {
    match wire {
        Either::Left(_) => None,
        Either::Right(stream) => ClientCertificate::read(stream.get_ref().1.peer_certificates()?.first()?),
    }
}

/// Performs the TLS handshake with a new client. `guard` wraps the underlying TCP stream.
///
/// # Errors
///
/// Fails if the client disconnects, or accepts none of the server's certificates and ciphers. Plain HTTP fails with
/// [`io::ErrorKind::Unsupported`].
pub(crate) async fn greet(
    acceptor: &TlsAcceptor,
    stream: TcpStream,
    guard: impl FnOnce(TcpStream) -> ReadAhead<StallGuard>,
    clock: &dyn Clock,
    shutdown: &CancellationToken,
) -> io::Result<TlsStream<ReadAhead<StallGuard>>> {
    let mut first = [0];
    match (stream.peek(&mut first).await?, first) {
        (0, _) => Err(io::ErrorKind::UnexpectedEof.into()),
        (_, [HANDSHAKE]) => {
            let mut stream = acceptor.accept(guard(stream)).await?;
            if stream.get_ref().1.alpn_protocol() == Some(b"acme-tls/1") {
                // Close the connection, because an ACME validator only inspects the certificate and sends no request
                // (RFC 8737 §3).
                stream.shutdown().await?;
                return Err(io::Error::other("the connection was an ACME validation"));
            }
            Ok(stream)
        }
        _ => {
            let mut stream = guard(stream);
            let head = "HTTP/1.1 400 Bad Request\r\nConnection: close\r\nContent-Type: application/xml";
            let response = format!("{head}\r\nContent-Length: {}\r\n\r\n{HTTPS_ONLY}", HTTPS_ONLY.len());
            stream.write_all(response.as_bytes()).await?;
            linger(stream, clock, shutdown).await;
            Err(io::Error::new(io::ErrorKind::Unsupported, "the client sent plain HTTP"))
        }
    }
}
