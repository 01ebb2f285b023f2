//! Tests the client against a TLS server whose certificate is signed by a CA that the test creates.

#![expect(clippy::unwrap_used, reason = "a test fails where it panics")]

use std::sync::Arc;

use bytes::Bytes;
use env::{Env, Listener, Task};
use http::Method;
use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair};
use rustls::ServerConfig;
use rustls::pki_types::PrivateKeyDer;
use s3_client::{Connection, Endpoint, Error, Keep};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio_rustls::TlsAcceptor;

/// Returns a CA certificate (PEM), and a server at 127.0.0.1 whose certificate that CA has signed.
fn authority_and_server() -> (String, TlsAcceptor) {
    let key = KeyPair::generate().unwrap();
    let mut parameters = CertificateParams::default();
    parameters.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let authority = parameters.self_signed(&key).unwrap();
    let issuer = Issuer::from_params(&parameters, &key);
    let server_key = KeyPair::generate().unwrap();
    let server = CertificateParams::new(["127.0.0.1".to_owned()]).unwrap().signed_by(&server_key, &issuer).unwrap();
    let config = ServerConfig::builder_with_provider(Arc::new(https::crypto_provider()))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![server.der().clone()], PrivateKeyDer::Pkcs8(server_key.serialize_der().into()))
        .unwrap();
    (authority.pem(), TlsAcceptor::from(Arc::new(config)))
}

/// Responds to every request with its request line.
fn serve(env: &Env, mut listener: Box<dyn Listener>, acceptor: TlsAcceptor) -> Task {
    let answering = async move {
        while let Ok((stream, _)) = listener.accept().await {
            // A client that does not trust the certificate closes the connection.
            let Ok(mut stream) = acceptor.accept(stream).await else { continue };
            let mut request = Vec::new();
            while let Ok(byte) = stream.read_u8().await {
                request.push(byte);
                if request.ends_with(b"\r\n\r\n") {
                    let text = String::from_utf8(std::mem::take(&mut request)).unwrap();
                    let line = text.lines().next().unwrap();
                    let response = format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{line}", line.len());
                    stream.write_all(response.as_bytes()).await.unwrap();
                    stream.flush().await.unwrap();
                }
            }
        }
    };
    env.spawn.task("server", Box::pin(answering))
}

#[tokio::test]
async fn a_server_with_tls_is_asked_if_its_authority_is_trusted() {
    let env = Env::real();
    let listener = env.net.listen("127.0.0.1:0".to_owned()).await.unwrap();
    let address = listener.local_address().unwrap();
    let (authority, acceptor) = authority_and_server();
    let _server = serve(&env, listener, acceptor);

    let endpoint = Endpoint::new(&format!("https://{address}/"), "us-east-1", "key", "secret").unwrap();
    let Err(error) = Connection::open(&env, &endpoint).await else { panic!("an authority that nobody knows counts") };
    assert!(error.is_untrusted(), "{error:?}");

    let endpoint = endpoint.trust(authority.as_bytes()).unwrap();
    let mut connection = Connection::open(&env, &endpoint).await.unwrap();
    for path in ["/a", "/b?c=d"] {
        let response = connection.send(Method::GET, path, Bytes::new(), Keep::Body).await.unwrap();
        assert_eq!(response.body, format!("GET {path} HTTP/1.1"));
    }
}

#[test]
fn what_is_no_endpoint_or_no_certificate_is_refused() {
    let endpoint = |url| Endpoint::new(url, "us-east-1", "key", "secret");
    for url in ["", "127.0.0.1:9000", "ftp://127.0.0.1:9000", "https://", "http://127.0.0.1:9000/bucket", "http://a?b"]
    {
        assert!(matches!(endpoint(url), Err(Error::Endpoint { .. })), "{url}");
    }
    for certificates in ["", "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"] {
        let refused = endpoint("http://127.0.0.1:9000").unwrap().trust(certificates.as_bytes());
        assert!(matches!(refused, Err(Error::Certificates { .. })), "{certificates}");
    }
}
