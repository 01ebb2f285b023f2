//! [`ClientCertificate`]: the identity that a client has proved with a TLS certificate.

use env::UnixMillis;

use crate::x509;

/// The fields of a client's certificate that are used for authentication.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientCertificate {
    /// The common name of the client certificate's subject.
    pub name: String,
    /// The expiry time of the certificate.
    pub expires: UnixMillis,
}

impl ClientCertificate {
    /// Parses an already verified certificate (DER). Returns `None` unless it has exactly one common name.
    pub fn read(certificate: &[u8]) -> Option<Self> {
        let fields = x509::read(certificate)?;
        Some(Self { name: fields.common_name?, expires: fields.expires })
    }
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, DistinguishedName, DnType, KeyPair, date_time_ymd};

    use super::*;

    #[test]
    fn a_client_is_called_by_its_one_common_name() {
        let name = |names: &[(DnType, &str)]| {
            let mut params = CertificateParams::new(["host".to_owned()]).unwrap();
            params.not_after = date_time_ymd(2049, 1, 1);
            params.distinguished_name = DistinguishedName::new();
            for (kind, name) in names {
                params.distinguished_name.push(kind.clone(), *name);
            }
            let signed = params.self_signed(&KeyPair::generate().unwrap()).unwrap();
            let read = ClientCertificate::read(signed.der())?;
            assert_eq!(read.expires, UnixMillis(2_493_072_000_000));
            Some(read.name)
        };
        let (common, unit) = (DnType::CommonName, DnType::OrganizationalUnitName);
        assert_eq!(name(&[(unit.clone(), "team"), (common, "müsli")]).as_deref(), Some("müsli"));
        assert_eq!(name(&[(unit, "team")]), None);
        assert_eq!(ClientCertificate::read(b"0"), None);
    }
}
