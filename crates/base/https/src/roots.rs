//! [`Roots`]: the trusted certificate authorities (CAs).

use std::io;
use std::sync::Arc;

use env::Clock;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::{ClientConfig, RootCertStore};

use crate::clock::Time;
use crate::pem::{invalid, tidy};
use crate::server_verifier::ServerVerifier;

/// The trust anchors for verifying TLS servers. A server may also present one of these certificates as its own.
#[derive(Clone)]
pub struct Roots {
    anchors: Arc<RootCertStore>,
    certificates: Arc<[CertificateDer<'static>]>,
    accepts_any: bool,
}

impl Roots {
    /// Returns an empty set of trust anchors, with which every TLS server is rejected.
    pub fn none() -> Self {
        Self { anchors: Arc::new(RootCertStore::empty()), certificates: Arc::default(), accepts_any: false }
    }

    /// Accepts every certificate, for `--insecure`. The connection is encrypted, but the server is not authenticated.
    pub fn insecure() -> Self {
        Self { accepts_any: true, ..Self::none() }
    }

    /// Loads the system's trust store with `rustls-native-certs`. `SSL_CERT_FILE` and `SSL_CERT_DIR` replace it if they
    /// are set. Blocks while reading, typically 300 KB.
    pub fn of_system() -> Self {
        let (mut anchors, certificates) = (RootCertStore::empty(), rustls_native_certs::load_native_certs().certs);
        anchors.add_parsable_certificates(certificates.iter().cloned());
        Self { anchors: Arc::new(anchors), certificates: certificates.into(), accepts_any: false }
    }

    /// Returns a copy of the trust anchors that also includes `certificates` (PEM).
    ///
    /// # Errors
    ///
    /// [`io::ErrorKind::InvalidData`] if a certificate cannot be read, or there is none.
    pub fn with(&self, certificates: &[u8]) -> io::Result<Self> {
        let (mut anchors, mut all) = (RootCertStore::clone(&self.anchors), self.certificates.to_vec());
        for certificate in CertificateDer::pem_slice_iter(&tidy(certificates)?) {
            let certificate = certificate.map_err(invalid)?;
            anchors.add(certificate.clone()).map_err(invalid)?;
            all.push(certificate);
        }
        if all.len() == self.certificates.len() {
            return Err(invalid("no PEM certificate was found"));
        }
        Ok(Self { anchors: Arc::new(anchors), certificates: all.into(), accepts_any: self.accepts_any })
    }

    pub(crate) fn store(&self) -> Arc<RootCertStore> {
        self.anchors.clone()
    }

    /// Builds a client configuration for TLS 1.2 and 1.3 that checks certificate validity against `clock`.
    pub fn config(&self, clock: Arc<dyn Clock>) -> ClientConfig {
        let provider = crate::crypto_provider();
        let algorithms = provider.signature_verification_algorithms;
        let Self { anchors, certificates: named, accepts_any } = self.clone();
        let verifier = ServerVerifier { anchors, named, accepts_any, algorithms };
        ClientConfig::builder_with_details(Arc::new(provider), Arc::new(Time(clock)))
            .with_safe_default_protocol_versions()
            .expect("ring has the suites of TLS 1.2 and 1.3")
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier))
            .with_no_client_auth()
    }
}
