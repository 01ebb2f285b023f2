//! [`ServerVerifier`]: validates a server's certificate chain, or accepts a certificate that the operator trusts
//! directly.
//!
//! `openssl req -x509` and MinIO's `certgen` mark a self-signed server certificate as a CA (`CA:TRUE`). webpki rejects
//! such a server certificate, even if it is a trust anchor. OpenSSL and Go accept it.

use std::sync::Arc;

use env::UnixMillis;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};

use crate::x509;

/// The verifier of TLS server certificates. It checks the name, the validity period and the handshake signature, even
/// for a directly trusted certificate.
#[derive(Debug)]
pub(crate) struct ServerVerifier {
    pub(crate) anchors: Arc<RootCertStore>,
    /// Directly trusted certificates, which need no chain when a server presents exactly these bytes.
    pub(crate) named: Arc<[CertificateDer<'static>]>,
    /// Whether every server certificate is accepted, so that only the handshake signature is checked.
    pub(crate) accepts_any: bool,
    pub(crate) algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if self.accepts_any {
            return Ok(ServerCertVerified::assertion());
        }
        let parsed = ParsedCertificate::try_from(certificate)?;
        if self.named.iter().any(|named| named.as_ref() == certificate.as_ref()) {
            check_validity(certificate, UnixMillis(now.as_secs() * 1000))?;
        } else {
            verify_server_cert_signed_by_trust_anchor(&parsed, &self.anchors, intermediates, now, self.algorithms.all)
                .map_err(as_unknown_issuer)?;
        }
        verify_server_name(&parsed, name)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

/// Reports an untrusted self-signed CA certificate as `UnknownIssuer`. rustls has no error variant for this case.
fn as_unknown_issuer(error: Error) -> Error {
    let is_ca = error.to_string().contains("CaUsedAsEndEntity");
    if is_ca { CertificateError::UnknownIssuer.into() } else { error }
}

fn check_validity(certificate: &[u8], now: UnixMillis) -> Result<(), CertificateError> {
    let fields = x509::read(certificate).ok_or(CertificateError::BadEncoding)?;
    if now < fields.begins {
        return Err(CertificateError::NotValidYet);
    }
    if fields.expires < now { Err(CertificateError::Expired) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair, date_time_ymd};

    use super::*;

    /// Returns a self-signed CA certificate for `store.test` that is valid during 2030.
    fn certificate() -> CertificateDer<'static> {
        let mut parameters = CertificateParams::new(["store.test".to_owned()]).unwrap();
        parameters.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        (parameters.not_before, parameters.not_after) = (date_time_ymd(2030, 1, 1), date_time_ymd(2031, 1, 1));
        parameters.self_signed(&KeyPair::generate().unwrap()).unwrap().der().clone()
    }

    #[test]
    fn a_named_certificate_is_accepted_only_for_its_name_and_period() {
        let (named, other) = (certificate(), certificate());
        let mut anchors = RootCertStore::empty();
        anchors.add(named.clone()).unwrap();
        let algorithms = crate::crypto_provider().signature_verification_algorithms;
        let verifier = ServerVerifier {
            anchors: Arc::new(anchors),
            named: [named.clone()].into(),
            accepts_any: false,
            algorithms,
        };
        for (presented, name, year, is_accepted) in [
            (&named, "store.test", 2030, true),
            (&named, "other.test", 2030, false),
            (&named, "store.test", 2029, false),
            (&named, "store.test", 2031, false),
            (&other, "store.test", 2030, false),
        ] {
            let now = Duration::from_secs(date_time_ymd(year, 6, 1).unix_timestamp().unsigned_abs());
            let (name, now) = (ServerName::try_from(name).unwrap(), UnixTime::since_unix_epoch(now));
            let verified = verifier.verify_server_cert(presented, &[], &name, &[], now);
            assert_eq!(verified.is_ok(), is_accepted, "{name:?} in {year}: {verified:?}");
        }
    }
}
