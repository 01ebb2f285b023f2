//! [`Roots`]: whose certificates count.

use std::io;
use std::sync::Arc;

use env::Clock;
use rustls::crypto::ring;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::{ClientConfig, RootCertStore};

use crate::clock::Time;
use crate::pem::{invalid, tidy};

/// Authorities that may vouch for servers.
#[derive(Clone)]
pub struct Roots(Arc<RootCertStore>);

impl Roots {
    /// No authority: no server with TLS will do.
    pub fn none() -> Self {
        Self(Arc::new(RootCertStore::empty()))
    }

    /// Those that the machine trusts, or the ones in `SSL_CERT_FILE` and `SSL_CERT_DIR` if these are set: so
    /// `rustls-native-certs` does it. Blocks to read them, 300 KB usually.
    pub fn of_system() -> Self {
        let mut store = RootCertStore::empty();
        store.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        Self(Arc::new(store))
    }

    /// These and the ones in `certificates` (PEM).
    ///
    /// # Errors
    ///
    /// [`io::ErrorKind::InvalidData`] if a certificate cannot be read, or there is none.
    pub fn with(&self, certificates: &[u8]) -> io::Result<Self> {
        let mut store = RootCertStore::clone(&self.0);
        let count = store.len();
        for certificate in CertificateDer::pem_slice_iter(&tidy(certificates)?) {
            store.add(certificate.map_err(invalid)?).map_err(invalid)?;
        }
        if store.len() == count {
            return Err(invalid("there is no certificate in it"));
        }
        Ok(Self(Arc::new(store)))
    }

    pub(crate) fn store(&self) -> Arc<RootCertStore> {
        self.0.clone()
    }

    /// How a client greets servers with TLS 1.2 or 1.3 whose certificates are valid by `clock`.
    pub fn config(&self, clock: Arc<dyn Clock>) -> ClientConfig {
        ClientConfig::builder_with_details(Arc::new(ring::default_provider()), Arc::new(Time(clock)))
            .with_safe_default_protocol_versions()
            .expect("ring has the suites of TLS 1.2 and 1.3")
            .with_root_certificates(self.0.clone())
            .with_no_client_auth()
    }
}
