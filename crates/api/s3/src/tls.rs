//! The begin of a connection with TLS.

use std::io;

use env::Clock;
use https::ClientCertificate;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use tokio_util::either::Either;
use tokio_util::sync::CancellationToken;

use crate::connection::{StallGuard, linger};

/// What requests come over, without TLS or with it.
pub(crate) type Wire = Either<StallGuard, TlsStream<StallGuard>>;

/// The first byte of a client that speaks TLS (RFC 8446 §5.1). No request begins with it.
const HANDSHAKE: u8 = 22;

/// What a client is told that does not. SDKs show the message.
const HTTPS_ONLY: &str = "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<Error><Code>InvalidRequest</Code>\
    <Message>This server speaks HTTPS only: begin its address with https://</Message></Error>";

/// Who the client has proved to be, if it has.
pub(crate) fn client_certificate(wire: &Wire) -> Option<ClientCertificate> {
    match wire {
        Either::Left(_) => None,
        Either::Right(stream) => ClientCertificate::read(stream.get_ref().1.peer_certificates()?.first()?),
    }
}

/// Does the handshake with a client that has just connected. `guard` watches over the connection below.
///
/// # Errors
///
/// When the client goes away, speaks plain HTTP, or agrees to none of the server's certificates and ciphers.
pub(crate) async fn greet(
    acceptor: &TlsAcceptor,
    stream: TcpStream,
    guard: impl FnOnce(TcpStream) -> StallGuard,
    clock: &dyn Clock,
    shutdown: &CancellationToken,
) -> io::Result<TlsStream<StallGuard>> {
    let mut first = [0];
    match (stream.peek(&mut first).await?, first) {
        (0, _) => Err(io::ErrorKind::UnexpectedEof.into()),
        (_, [HANDSHAKE]) => {
            let mut stream = acceptor.accept(guard(stream)).await?;
            if stream.get_ref().1.alpn_protocol() == Some(b"acme-tls/1") {
                // It has seen the certificate, and asks nothing (RFC 8737 §3).
                stream.shutdown().await?;
                return Err(io::Error::other("an ACME server has looked at the certificate"));
            }
            Ok(stream)
        }
        _ => {
            let mut stream = guard(stream);
            let head = "HTTP/1.1 400 Bad Request\r\nConnection: close\r\nContent-Type: application/xml";
            let answer = format!("{head}\r\nContent-Length: {}\r\n\r\n{HTTPS_ONLY}", HTTPS_ONLY.len());
            stream.write_all(answer.as_bytes()).await?;
            linger(stream, clock, shutdown).await;
            Err(io::Error::new(io::ErrorKind::InvalidData, "the client speaks plain HTTP"))
        }
    }
}
