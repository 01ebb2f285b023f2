//! The sources of the server's certificates.

use std::path::PathBuf;

/// The subdirectory of the certificate directory that holds the CAs.
pub const AUTHORITIES_DIRECTORY: &str = "CAs";

/// The directory URL of Let's Encrypt.
pub const LETS_ENCRYPT: &str = instant_acme::LetsEncrypt::Production.url();

/// The TLS configuration for client connections.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsConfig {
    /// The source of the certificates.
    pub certificates: CertificateSource,
    /// The file with the CAs that sign client certificates.
    pub client_authorities: Option<PathBuf>,
}

/// The source of the server's certificates.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CertificateSource {
    /// The certificates are read from files that the operator provides.
    Files(CertificateFiles),
    /// An ACME server.
    Acme(AcmeConfig),
    /// The server generates a certificate for these hosts.
    SelfSigned(Vec<String>),
}

/// The location of the certificate files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CertificateFiles {
    /// One certificate and its key.
    Pair {
        /// The file with the certificate chain.
        certificate: PathBuf,
        /// The file with the private key.
        key: PathBuf,
    },
    /// A directory with one or more certificates.
    Directory(PathBuf),
}

/// The ACME server and the domains to request a certificate for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AcmeConfig {
    /// The domains of the certificate.
    pub domains: Vec<String>,
    /// The contact address of the account.
    pub email: Option<String>,
    /// The directory URL of the ACME server.
    pub directory: String,
}
