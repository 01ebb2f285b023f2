//! Self-signed certificates: for servers that have no certificate yet, and for ACME challenges.

use std::io;

use rcgen::{CertificateParams, CustomExtension, DnType, ExtendedKeyUsagePurpose, KeyPair};
use rustls::crypto::ring::sign::any_supported_type;
use rustls::pki_types::PrivateKeyDer;
use rustls::sign::CertifiedKey;
use zeroize::Zeroizing;

use crate::certificates::Certificate;
use crate::pem::invalid;

impl Certificate {
    /// Generates a self-signed certificate for `names`. Clients do not trust it by default.
    ///
    /// # Errors
    ///
    /// [`io::ErrorKind::InvalidData`] if a name is invalid.
    pub fn self_signed(names: &[String]) -> io::Result<Self> {
        sign(CertificateParams::new(names).map_err(invalid)?)
    }

    /// Generates a self-signed certificate for `names`, and returns it as PEM, followed by its private key. It is not a
    /// CA, so a client that trusts it trusts no other name. It is valid from 1975 to 4096.
    ///
    /// # Errors
    ///
    /// [`io::ErrorKind::InvalidData`] if a name is invalid.
    pub fn self_signed_pem(common_name: &str, names: &[String]) -> io::Result<Zeroizing<String>> {
        let mut params = CertificateParams::new(names).map_err(invalid)?;
        params.distinguished_name.push(DnType::CommonName, common_name);
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        let key = KeyPair::generate().map_err(invalid)?;
        let certificate = params.self_signed(&key).map_err(invalid)?.pem();
        Ok(Zeroizing::new(certificate + Zeroizing::new(key.serialize_pem()).as_str()))
    }

    /// Generates the TLS-ALPN-01 challenge certificate for `name`. `digest` is the SHA-256 of the key authorization
    /// (RFC 8737 §3).
    ///
    /// # Errors
    ///
    /// [`io::ErrorKind::InvalidData`] if the name is invalid or the digest is not 32 bytes long.
    pub fn acme_challenge(name: &str, digest: &[u8]) -> io::Result<Self> {
        if digest.len() != 32 {
            return Err(invalid("a SHA-256 has 32 bytes"));
        }
        let mut params = CertificateParams::new([name.to_owned()]).map_err(invalid)?;
        params.custom_extensions = vec![CustomExtension::new_acme_identifier(digest)];
        sign(params)
    }
}

fn sign(params: CertificateParams) -> io::Result<Certificate> {
    let key = KeyPair::generate().map_err(invalid)?;
    let signed = params.self_signed(&key).map_err(invalid)?;
    let key = PrivateKeyDer::Pkcs8(key.serialize_der().into());
    let key = any_supported_type(&key).map_err(invalid)?;
    // The key is not checked against the certificate, because webpki rejects the critical extension of RFC 8737.
    Certificate::of(CertifiedKey::new(vec![signed.der().clone()], key))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answers_for_acme_servers_are_made_for_names_and_digests() {
        assert!(Certificate::acme_challenge("s3.example.com", &[1; 32]).is_ok());
        assert!(Certificate::acme_challenge("s3.example.com", &[1; 31]).is_err());
        assert!(Certificate::self_signed(&["a".to_owned(), "b".to_owned()]).unwrap().is_for("b"));
    }
}
