//! [`Certificates`]: the TLS server certificates, selected by server name indication (SNI).
//!
//! This module relies on behaviour checked in the source of rustls 0.23.46. The certificate is selected in each full
//! handshake, so replacing it does not affect existing connections. A resumed session needs no certificate.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use env::{Clock, UnixMillis};
use parking_lot::RwLock;
use rustls::ServerConfig;
use rustls::crypto::ring;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::server::{ClientHello, ResolvesServerCert, WebPkiClientVerifier};
use rustls::sign::CertifiedKey;
use webpki::EndEntityCert;

use crate::clock::Time;
use crate::pem::{invalid, tidy};
use crate::{Roots, x509};

/// The ALPN protocol of the ACME TLS-ALPN-01 challenge (RFC 8737 §6.2).
const ACME_PROTOCOL: &[u8] = b"acme-tls/1";

/// A certificate with its private key and its chain of intermediate CA certificates.
#[derive(Clone, Debug)]
pub struct Certificate {
    key: Arc<CertifiedKey>,
    begins: UnixMillis,
    expires: UnixMillis,
}

impl Certificate {
    /// Parses a certificate chain and the private key of its first certificate, both in PEM.
    ///
    /// # Errors
    ///
    /// [`io::ErrorKind::InvalidData`] if either is invalid, or if the key does not match the certificate.
    pub fn read(chain: &[u8], key: &[u8]) -> io::Result<Self> {
        let chain: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&tidy(chain)?).collect();
        let chain = chain.map_err(|error| invalid(format!("the certificate cannot be read: {error}")))?;
        if chain.is_empty() {
            return Err(invalid("the certificate file contains no certificate"));
        }
        let key = read_key(key)?;
        let checked = CertifiedKey::from_der(chain, key, &crate::crypto_provider());
        Self::of(checked.map_err(|error| match error {
            rustls::Error::InconsistentKeys(_) => invalid("the private key does not match the certificate"),
            error => invalid(format!("the certificate and private key cannot be used: {error}")),
        })?)
    }

    /// Wraps a certificate and a key that are known to match.
    pub(crate) fn of(key: CertifiedKey) -> io::Result<Self> {
        let fields = key.cert.first().and_then(|certificate| x509::read(certificate));
        let fields = fields.ok_or_else(|| invalid("the certificate's validity period cannot be read"))?;
        Ok(Self { key: Arc::new(key), begins: fields.begins, expires: fields.expires })
    }

    /// Returns the expiry time of the certificate.
    pub fn expires(&self) -> UnixMillis {
        self.expires
    }

    /// Returns the time at which to renew the certificate, which is when a third of its validity period remains.
    pub fn renewal_due(&self) -> UnixMillis {
        UnixMillis(self.expires.0 - self.expires.0.saturating_sub(self.begins.0) / 3)
    }

    /// Returns the certificate's DNS names, or its common name if it has none.
    pub fn subjects(&self) -> Vec<String> {
        let Some(own) = self.key.cert.first() else { return Vec::new() };
        let parsed = EndEntityCert::try_from(own);
        let names: Vec<String> = parsed.iter().flat_map(|own| own.valid_dns_names()).map(str::to_owned).collect();
        if names.is_empty() { x509::read(own).and_then(|own| own.common_name).into_iter().collect() } else { names }
    }

    /// Returns whether the certificate is valid for the name `server`.
    pub fn is_for(&self, server: &str) -> bool {
        ServerName::try_from(server).is_ok_and(|server| self.names(&server))
    }

    fn names(&self, server: &ServerName<'_>) -> bool {
        let parsed = self.key.cert.first().and_then(|certificate| EndEntityCert::try_from(certificate).ok());
        parsed.is_some_and(|certificate| certificate.verify_is_valid_for_subject_name(server).is_ok())
    }
}

fn read_key(text: &[u8]) -> io::Result<PrivateKeyDer<'static>> {
    let text = tidy(text)?;
    PrivateKeyDer::from_pem_slice(&text).map_err(|error| {
        let is_encrypted = text.windows(9).any(|word| word == b"ENCRYPTED");
        match error {
            _ if is_encrypted => invalid("the private key is encrypted: store it without a password"),
            rustls::pki_types::pem::Error::NoItemsFound => invalid("the key file contains no private key"),
            error => invalid(format!("the private key cannot be read: {error}")),
        }
    })
}

/// The TLS certificates of a running server. They can be replaced at any time.
#[derive(Debug)]
pub struct Certificates {
    shown: RwLock<Vec<Certificate>>,
    /// The TLS-ALPN-01 challenge certificates, by lowercase server name.
    acme_challenges: RwLock<BTreeMap<String, Certificate>>,
}

impl Certificates {
    /// Creates a server's set of TLS certificates. The first one is the default for clients whose SNI is absent or
    /// matches no certificate.
    pub fn new(certificates: Vec<Certificate>) -> Self {
        Self { shown: RwLock::new(certificates), acme_challenges: RwLock::default() }
    }

    /// Returns the TLS certificates that the server currently presents.
    pub fn shown(&self) -> Vec<Certificate> {
        self.shown.read().clone()
    }

    /// Replaces the server's TLS certificates, starting with the next handshake.
    pub fn replace(&self, certificates: Vec<Certificate>) {
        *self.shown.write() = certificates;
    }

    /// Replaces the ACME challenge certificates with `challenges`, keyed by server name, starting with the next
    /// handshake.
    pub fn set_acme_challenges(&self, challenges: BTreeMap<String, Certificate>) {
        *self.acme_challenges.write() = challenges;
    }

    /// Builds a server configuration for TLS 1.2 and 1.3 with these certificates. If `clients` is given, a client may
    /// optionally present a certificate signed by one of those CAs.
    ///
    /// # Errors
    ///
    /// Fails if `clients` has no trust anchor, or if the system provides no random numbers.
    pub fn config(self: Arc<Self>, clock: Arc<dyn Clock>, clients: Option<&Roots>) -> io::Result<Arc<ServerConfig>> {
        let provider = Arc::new(crate::crypto_provider());
        let builder = ServerConfig::builder_with_details(provider.clone(), Arc::new(Time(clock)));
        let versions = builder.with_safe_default_protocol_versions().expect("ring has the suites of TLS 1.2 and 1.3");
        let greeting = match clients {
            None => versions.with_no_client_auth(),
            Some(roots) => {
                let verifier = WebPkiClientVerifier::builder_with_provider(roots.store(), provider);
                let verifier = verifier.allow_unauthenticated().build().map_err(io::Error::other)?;
                versions.with_client_cert_verifier(verifier)
            }
        };
        let mut config = greeting.with_cert_resolver(self);
        config.alpn_protocols = vec![b"http/1.1".to_vec(), ACME_PROTOCOL.to_vec()];
        // With session tickets, a client that opens a connection per request needs only one full handshake.
        config.ticketer = ring::Ticketer::new().map_err(io::Error::other)?;
        Ok(Arc::new(config))
    }
}

impl ResolvesServerCert for Certificates {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        if hello.alpn().is_some_and(|mut spoken| spoken.any(|protocol| protocol == ACME_PROTOCOL)) {
            let name = hello.server_name()?.to_ascii_lowercase();
            return self.acme_challenges.read().get(&name).map(|one| one.key.clone());
        }
        let certificates = self.shown.read();
        // Certificates whose key type the client does not support are skipped.
        let mut usable =
            certificates.iter().filter(|one| one.key.key.choose_scheme(hello.signature_schemes()).is_some());
        let server = hello.server_name().and_then(|name| ServerName::try_from(name).ok());
        let named = server.and_then(|server| usable.clone().find(|one| one.names(&server)));
        named.or_else(|| usable.next()).map(|one| one.key.clone())
    }
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, KeyPair, date_time_ymd};

    use super::*;

    /// Returns a certificate and key for `names`, valid until `year`.
    fn issue(names: &[&str], year: i32) -> (String, String) {
        let key = KeyPair::generate().unwrap();
        let mut params =
            CertificateParams::new(names.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>()).unwrap();
        params.not_after = date_time_ymd(year, 1, 1);
        (params.self_signed(&key).unwrap().pem(), key.serialize_pem())
    }

    fn read((chain, key): &(String, String)) -> Certificate {
        Certificate::read(chain.as_bytes(), key.as_bytes()).unwrap()
    }

    #[test]
    fn the_end_of_a_certificate_is_read_before_and_after_2050() {
        // X.509 encodes dates before 2050 with a two-digit year and later ones with four digits, so both forms are
        // tested.
        assert_eq!(read(&issue(&["a"], 2049)).expires(), UnixMillis(2_493_072_000_000));
        assert_eq!(read(&issue(&["a"], 2051)).expires(), UnixMillis(2_556_144_000_000));
    }

    #[test]
    fn a_certificate_is_for_the_names_in_it() {
        let certificate = read(&issue(&["s3.example.com", "*.s3.example.com"], 2049));
        for (name, expected) in [("s3.example.com", true), ("photos.s3.example.com", true), ("example.com", false)] {
            assert_eq!(certificate.names(&ServerName::try_from(name).unwrap()), expected, "{name}");
        }
    }

    #[test]
    fn renewal_is_due_when_a_third_of_the_time_is_left() {
        let key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::new(["a".to_owned()]).unwrap();
        (params.not_before, params.not_after) = (date_time_ymd(2040, 1, 1), date_time_ymd(2040, 1, 31));
        let certificate = read(&(params.self_signed(&key).unwrap().pem(), key.serialize_pem()));
        assert_eq!(certificate.expires().0 - certificate.renewal_due().0, 10 * 86_400_000);
        assert!(certificate.is_for("A") && !certificate.is_for("b"));
    }

    #[test]
    fn what_cannot_be_used_is_named() {
        let (chain, key) = issue(&["a"], 2049);
        let (_, other) = issue(&["a"], 2049);
        let label = "ENCRYPTED PRIVATE KEY";
        let encrypted = format!("-----BEGIN {label}-----\nAAAA\n-----END {label}-----\n");
        let cases = [
            (chain.as_str(), other.as_str(), "does not match the certificate"),
            (&chain, &chain, "no private key"),
            (&key, &key, "no certificate"),
            (&chain, &encrypted, "without a password"),
            ("", &key, "no certificate"),
        ];
        for (chain, key, expected) in cases {
            let error = Certificate::read(chain.as_bytes(), key.as_bytes()).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
        let both = format!("{key}\r\n{chain}");
        assert!(Certificate::read(both.as_bytes(), both.as_bytes()).is_ok(), "one file may have both");
    }
}
