//! Mutual TLS (1.3 only, RFC 8446), which authenticates both ends of a connection.

use std::fmt;
use std::sync::Arc;

use env::{Clock, Env, ReadAhead, ReadAheadPool, Stream};
use placement::NodeId;
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, ring, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::time_provider::TimeProvider;
use rustls::version::TLS13;
use rustls::{CertificateError, ClientConfig, DigitallySignedStruct, RootCertStore, ServerConfig, SignatureScheme};
use tokio::sync::watch;
use tokio_rustls::{TlsAcceptor, TlsConnector, client, server};

use super::channel;
use super::timeless::Timeless;
use crate::error::{Error, Result};
use crate::security::{NodeCredentials, fingerprint, node_of_certificate, server_name};

/// Maximum number of encrypted bytes that a connection passes to its socket in one call. With rustls's default of
/// 64 KiB, each call ends with a nearly empty TCP segment.
const SEND_SIZE_MAX: usize = 256 << 10;

/// The socket below the TLS of a pooled connection.
type Socket = ReadAhead<Box<dyn Stream>>;

/// The protocol that a connection carries.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Protocol {
    Http,
    Channel,
}

/// This node's TLS configuration. Its credentials can be replaced while connections are open.
pub(crate) struct Tls {
    env: Env,
    cluster_id: u128,
    read_ahead: ReadAheadPool,
    endpoints: watch::Sender<Endpoints>,
}

/// Observes the replacements of a node's credentials.
pub(super) struct Revocations(watch::Receiver<Endpoints>);

/// The configuration for one set of credentials. It has its own session caches, so no TLS session of an earlier set can
/// be resumed.
struct Endpoints {
    credentials: NodeCredentials,
    acceptor: TlsAcceptor,
    connector: TlsConnector,
    /// A TLS connector that accepts any member of the cluster.
    introducer: TlsConnector,
}

impl Revocations {
    /// Resolves when new credentials do not accept `certificate`.
    pub(super) async fn wait_for(mut self, env: &Env, certificate: Option<CertificateDer<'static>>) {
        while self.0.changed().await.is_ok() {
            if certificate.as_ref().is_some_and(|it| !self.0.borrow().credentials.accepts(env, it)) {
                return;
            }
        }
    }
}

impl Endpoints {
    fn new(env: &Env, credentials: &NodeCredentials) -> Result<Self> {
        let provider = Arc::new(crypto_provider());
        let time = Arc::new(Time(env.clock.clone()));
        let certificate = Arc::new(SingleCertAndKey::from(certified(&provider, credentials)?));
        let mut roots = RootCertStore::empty();
        credentials.authorities().try_for_each(|authority| roots.add(authority)).map_err(unusable)?;
        let roots = Arc::new(roots);

        let clients = WebPkiClientVerifier::builder_with_provider(roots.clone(), provider.clone())
            .allow_unauthenticated()
            .build()
            .map_err(|error| Error::Certificate { reason: error.to_string() })?;
        let mut server = ServerConfig::builder_with_details(provider.clone(), time.clone())
            .with_protocol_versions(&[&TLS13])
            .map_err(unusable)?
            .with_client_cert_verifier(Arc::new(Timeless(clients)))
            .with_cert_resolver(certificate.clone());
        server.alpn_protocols = vec![channel::PROTOCOL.into(), b"http/1.1".into()];
        let servers = WebPkiServerVerifier::builder_with_provider(roots, provider.clone())
            .build()
            .map_err(|error| Error::Certificate { reason: error.to_string() })?;
        let client = |verifier: Arc<dyn ServerCertVerifier>| -> Result<TlsConnector> {
            let config = ClientConfig::builder_with_details(provider.clone(), time.clone())
                .with_protocol_versions(&[&TLS13])
                .map_err(unusable)?
                .dangerous()
                .with_custom_certificate_verifier(verifier)
                .with_client_cert_resolver(certificate.clone());
            Ok(TlsConnector::from(Arc::new(config)))
        };
        let expected = Some(credentials.authorities().map(|authority| fingerprint(&authority)).collect());
        let members = Arc::new(ByFingerprint { expected, provider: provider.clone() });
        Ok(Self {
            credentials: credentials.clone(),
            acceptor: Arc::new(server).into(),
            connector: client(Arc::new(Timeless(servers)))?,
            introducer: client(Arc::new(Timeless(members)))?,
        })
    }
}

impl Tls {
    /// Creates the TLS configuration from `credentials`.
    ///
    /// # Errors
    ///
    /// [`Error::Certificate`] when the node's key or certificates cannot be used.
    pub(crate) fn new(env: &Env, credentials: &NodeCredentials) -> Result<Self> {
        Ok(Self {
            env: env.clone(),
            cluster_id: credentials.cluster_id,
            read_ahead: ReadAheadPool::new(env.buffers.clone()),
            endpoints: watch::Sender::new(Endpoints::new(env, credentials)?),
        })
    }

    /// Returns whether this node accepts the CA with the certificate `authority`.
    pub(super) fn trusts(&self, authority: &[u8]) -> bool {
        self.endpoints.borrow().credentials.authorities().any(|it| *it == *authority)
    }

    /// Subscribes to later replacements of the credentials. Call it before the handshake, so that none is missed.
    pub(super) fn revocations(&self) -> Revocations {
        Revocations(self.endpoints.subscribe())
    }

    /// Uses the certificate and the CAs of `credentials` for new connections.
    ///
    /// # Errors
    ///
    /// [`Error::Certificate`] when it cannot be used. The previous certificate then stays in use.
    pub(crate) fn renew(&self, credentials: &NodeCredentials) -> Result<()> {
        self.endpoints.send_replace(Endpoints::new(&self.env, credentials)?);
        Ok(())
    }

    /// Performs the client handshake. The peer must present the certificate of `node`.
    pub(super) async fn connect(
        &self,
        node: NodeId,
        protocol: Protocol,
        stream: Box<dyn Stream>,
    ) -> std::io::Result<client::TlsStream<Socket>> {
        let (name, socket) = (server_name(self.cluster_id, node), self.read_ahead.wrap(stream));
        let wanted = (protocol == Protocol::Channel).then_some(channel::PROTOCOL.as_bytes());
        let connector = self.endpoints.borrow().connector.clone();
        let connector = connector.with_alpn(Vec::from_iter(wanted.map(<[u8]>::to_vec)));
        let mut stream = connector.connect(name, socket).await?;
        let (_, session) = stream.get_mut();
        if session.alpn_protocol() != wanted {
            return Err(std::io::Error::other("the node does not accept channels"));
        }
        session.set_buffer_limit(Some(SEND_SIZE_MAX));
        Ok(stream)
    }

    /// Performs the client handshake with any member of the cluster.
    pub(super) async fn introduce(
        &self,
        stream: Box<dyn Stream>,
    ) -> std::io::Result<client::TlsStream<Box<dyn Stream>>> {
        let introducer = self.endpoints.borrow().introducer.clone();
        introducer.connect(any_member(), stream).await
    }

    /// Performs the server handshake. The returned node is `None` if the client has no certificate of the cluster.
    pub(crate) async fn accept(
        &self,
        stream: Box<dyn Stream>,
    ) -> std::io::Result<(Option<NodeId>, server::TlsStream<Socket>)> {
        let socket = self.read_ahead.wrap(stream);
        let acceptor = self.endpoints.borrow().acceptor.clone();
        let stream = acceptor.accept_with(socket, |session| session.set_buffer_limit(Some(SEND_SIZE_MAX))).await?;
        let (_, connection) = stream.get_ref();
        let certificate = connection.peer_certificates().and_then(<[_]>::first);
        let node = certificate.and_then(|certificate| node_of_certificate(certificate, self.cluster_id));
        Ok((node, stream))
    }
}

/// Performs the client handshake without a client certificate. If `expected` is set, the peer's certificate authority
/// must have that fingerprint. Returns the stream and the authority's fingerprint.
pub(crate) async fn connect_as_stranger(
    env: &Env,
    expected: Option<[u8; 32]>,
    stream: Box<dyn Stream>,
) -> std::io::Result<(client::TlsStream<Box<dyn Stream>>, [u8; 32])> {
    let provider = Arc::new(crypto_provider());
    let verifier = ByFingerprint { expected: expected.map(|one| vec![one]), provider: provider.clone() };
    let verifier = Arc::new(Timeless(Arc::new(verifier)));
    let config = ClientConfig::builder_with_details(provider, Arc::new(Time(env.clock.clone())))
        .with_protocol_versions(&[&TLS13])
        .map_err(std::io::Error::other)?
        .dangerous()
        .with_custom_certificate_verifier(verifier)
        .with_no_client_auth();
    let stream = TlsConnector::from(Arc::new(config)).connect(any_member(), stream).await?;
    // The peer has always shown a CA certificate here, because the verifier accepts no peer without one.
    let shown = stream.get_ref().1.peer_certificates().and_then(<[_]>::last);
    let authority = shown.map(|certificate| fingerprint(certificate)).unwrap_or_default();
    Ok((stream, expected.unwrap_or(authority)))
}

/// Returns a placeholder server name, which is not checked against the certificate.
fn any_member() -> ServerName<'static> {
    ServerName::try_from("join.stonecrop.internal").expect("a DNS name")
}

/// Returns whether [`connect_as_stranger`] failed because the peer belongs to another cluster.
pub(crate) fn is_of_another_cluster(error: &std::io::Error) -> bool {
    let cause = error.get_ref().and_then(|cause| cause.downcast_ref::<rustls::Error>());
    cause == Some(&rustls::Error::InvalidCertificate(CertificateError::UnknownIssuer))
}

/// Returns this node's key and certificate chain. The chain includes the CA certificate, which joining nodes need.
fn certified(provider: &CryptoProvider, credentials: &NodeCredentials) -> Result<Arc<CertifiedKey>> {
    let chain = [&credentials.certificate, &credentials.authority].map(|der| CertificateDer::from(der.clone()));
    let certified = CertifiedKey::from_der(chain.to_vec(), credentials.key.for_tls(), provider).map_err(unusable)?;
    Ok(Arc::new(certified))
}

fn unusable(error: rustls::Error) -> Error {
    Error::Certificate { reason: error.to_string() }
}

/// Supplies the environment's wall clock to TLS.
struct Time(Arc<dyn Clock>);

impl fmt::Debug for Time {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("Time")
    }
}

impl TimeProvider for Time {
    fn current_time(&self) -> Option<UnixTime> {
        Some(UnixTime::since_unix_epoch(std::time::Duration::from_millis(self.0.now().0)))
    }
}

/// Accepts any node whose certificate is signed by a CA with an expected fingerprint. Without an expected
/// fingerprint, it trusts the last certificate of the peer's chain as the CA.
#[derive(Debug)]
struct ByFingerprint {
    expected: Option<Vec<[u8; 32]>>,
    provider: Arc<CryptoProvider>,
}

impl ServerCertVerifier for ByFingerprint {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> std::result::Result<ServerCertVerified, rustls::Error> {
        let wrong = || rustls::Error::General("the peer's certificate is not valid".to_owned());
        let authority = match &self.expected {
            Some(expected) => intermediates.iter().find(|certificate| expected.contains(&fingerprint(certificate))),
            None => intermediates.last(),
        };
        let authority = authority.ok_or(rustls::Error::InvalidCertificate(CertificateError::UnknownIssuer))?;
        let anchor = webpki::anchor_from_trusted_cert(authority).map_err(|_| wrong())?;
        let certificate = webpki::EndEntityCert::try_from(end_entity).map_err(|_| wrong())?;
        let algorithms = self.provider.signature_verification_algorithms.all;
        let usage = webpki::KeyUsage::server_auth();
        let anchors = [anchor];
        let verified = certificate.verify_for_usage(algorithms, &anchors, &[], now, usage, None, None);
        match verified {
            Ok(_) => Ok(ServerCertVerified::assertion()),
            Err(webpki::Error::CertExpired { time, not_after }) => {
                Err(rustls::Error::InvalidCertificate(CertificateError::ExpiredContext { time, not_after }))
            }
            Err(webpki::Error::CertNotValidYet { time, not_before }) => {
                Err(rustls::Error::InvalidCertificate(CertificateError::NotValidYetContext { time, not_before }))
            }
            Err(_) => Err(wrong()),
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> std::result::Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls12_signature(message, certificate, signed, &self.provider.signature_verification_algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> std::result::Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature(message, certificate, signed, &self.provider.signature_verification_algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}

/// Returns the cryptographic algorithms of TLS connections.
#[expect(deprecated, reason = "the provider with post-quantum algorithms would add a second, large C library")]
fn crypto_provider() -> CryptoProvider {
    ring::default_provider()
}
