//! Keeps the TLS certificates of the S3 port and the admin port current.
//!
//! [`KeptCertificates`] reloads them from files, generates one (`self_signed`), or has one issued (`acme`). The
//! storage directories of the `keyring` hold generated keys.

mod acme;
mod config;
mod kept;
mod self_signed;

pub use config::{AUTHORITIES_DIRECTORY, AcmeConfig, CertificateFiles, CertificateSource, LETS_ENCRYPT, TlsConfig};
pub use kept::{KeptCertificates, reader, store_generated};
