//! Settings for the server's TLS certificates.

use std::path::{Path, PathBuf};

use certificates::{AcmeConfig, CertificateFiles, CertificateSource, LETS_ENCRYPT, TlsConfig};
use clap::Args;
use env::Files;
use serde::Deserialize;

use super::Error;
use super::clients::{check_domains, check_host};

const SEVERAL_SOURCES: Error = Error::Together(
    "several certificate sources are set: choose one of --certs-dir, --tls-cert with --tls-key, --tls-self-signed, or \
     --tls-acme",
);

#[derive(Debug, Default, Args, Deserialize)]
#[command(next_help_heading = "TLS")]
#[serde(default)]
pub(super) struct TlsSettings {
    /// Serve HTTPS with the certificate (PEM) in this file.
    ///
    /// The file contains the server certificate, followed by any intermediate CA certificates. The S3 and admin
    /// addresses then serve only HTTPS. Requires --tls-key.
    #[arg(long, value_name = "FILE", env = "STONECROP_TLS_CERT")]
    tls_cert: Option<PathBuf>,

    /// Read the private key (PEM) of --tls-cert from this file.
    #[arg(long, value_name = "FILE", env = "STONECROP_TLS_KEY")]
    tls_key: Option<PathBuf>,

    /// Serve HTTPS with the certificates in this directory, instead of --tls-cert and --tls-key [default:
    /// ~/.minio/certs, if it has `public.crt` and no other certificate is configured].
    ///
    /// The directory contains `public.crt` and `private.key`. Each subdirectory can contain such a pair for other host
    /// names. The CA certificates in the subdirectory `CAs` are trusted for outgoing connections. `off` ignores the
    /// default directory.
    #[arg(long, value_name = "DIR", env = "STONECROP_CERTS_DIR")]
    certs_dir: Option<PathBuf>,

    /// Serve HTTPS with a generated certificate for this host name or IP address, such as `nas.local`.
    ///
    /// The certificate also covers `localhost`, and is kept across restarts. Clients must trust the file
    /// `self-signed.crt` of a storage directory. Repeat the flag, or separate several hosts with commas.
    #[arg(long, value_name = "HOST", env = "STONECROP_TLS_SELF_SIGNED", value_delimiter = ',')]
    tls_self_signed: Option<Vec<String>>,

    /// Accept client certificates signed by the CAs (PEM) in this file for AssumeRoleWithCertificate.
    ///
    /// The common name of a client certificate is the name of the client's policy. Requires a server certificate.
    #[arg(long, value_name = "FILE", env = "STONECROP_TLS_CLIENT_CA")]
    tls_client_ca: Option<PathBuf>,

    /// Serve HTTPS with a certificate from Let's Encrypt for this domain name. By setting this, you accept its terms of
    /// service.
    ///
    /// The name must reach this server on port 443. The certificate is renewed automatically. Until the first one is
    /// issued, the server uses a self-signed certificate. Repeat the flag, or separate several names with commas.
    #[arg(long, value_name = "DOMAIN", env = "STONECROP_TLS_ACME", value_delimiter = ',')]
    tls_acme: Option<Vec<String>>,

    /// Set the contact email address of the ACME account that obtains the certificates for --tls-acme.
    #[arg(long, value_name = "ADDRESS", env = "STONECROP_TLS_ACME_EMAIL")]
    tls_acme_email: Option<String>,

    /// Obtain the certificates for --tls-acme from the ACME server with this directory URL [default: Let's Encrypt].
    #[arg(long, value_name = "URL", env = "STONECROP_TLS_ACME_DIRECTORY")]
    tls_acme_directory: Option<String>,
}

impl TlsSettings {
    /// Selects MinIO's default certificate directory, if it has a certificate and no setting names one. Returns that
    /// directory.
    pub(super) fn use_those_of_minio(&mut self, home: &Path, files: &dyn Files) -> Option<PathBuf> {
        let is_named = self.tls_cert.is_some()
            || self.tls_key.is_some()
            || self.certs_dir.is_some()
            || self.tls_acme.is_some()
            || self.tls_self_signed.is_some();
        let directory = home.join(".minio/certs");
        // An inaccessible certificate directory counts as absent: MinIO cannot have used it under this user either.
        if is_named || !files.exists(&directory.join("public.crt")).unwrap_or(false) {
            return None;
        }
        self.certs_dir = Some(directory.clone());
        Some(directory)
    }

    /// Validates the TLS settings. Returns `None` if TLS is off.
    pub(super) fn check(mut self) -> Result<Option<TlsConfig>, Error> {
        let client_authorities = self.tls_client_ca.take();
        self.certs_dir.take_if(|directory| directory.as_os_str() == "off");
        let source = match (self.tls_self_signed.take(), self.check_source()?) {
            (None, source) => source,
            (Some(hosts), None) => Some(CertificateSource::SelfSigned(check_self_signed(&hosts)?)),
            (Some(_), Some(_)) => return Err(SEVERAL_SOURCES),
        };
        match source {
            None if client_authorities.is_some() => Err(Error::Together(
                "--tls-client-ca needs a server certificate: set --tls-cert, --certs-dir or --tls-acme",
            )),
            certificates => Ok(certificates.map(|certificates| TlsConfig { certificates, client_authorities })),
        }
    }

    fn check_source(self) -> Result<Option<CertificateSource>, Error> {
        let files = |files| Ok(Some(CertificateSource::Files(files)));
        match (self.tls_cert, self.tls_key, self.certs_dir, self.tls_acme) {
            (None, None, None, Some(domains)) => {
                let domains = check_domains("--tls-acme takes a DNS name such as s3.example.com", Some(domains))?;
                let directory = self.tls_acme_directory.unwrap_or_else(|| LETS_ENCRYPT.to_owned());
                Ok(Some(CertificateSource::Acme(AcmeConfig { domains, email: self.tls_acme_email, directory })))
            }
            (_, _, _, None) if self.tls_acme_email.is_some() || self.tls_acme_directory.is_some() => {
                Err(Error::Together("--tls-acme-email and --tls-acme-directory need --tls-acme DOMAIN"))
            }
            (None, None, None, None) => Ok(None),
            (Some(certificate), Some(key), None, None) => files(CertificateFiles::Pair { certificate, key }),
            (None, None, Some(directory), None) => files(CertificateFiles::Directory(directory)),
            (_, _, None, None) => Err(Error::Together("TLS needs both --tls-cert and --tls-key")),
            _ => Err(SEVERAL_SOURCES),
        }
    }
}

/// Returns the names of a generated certificate: `hosts`, and the loopback addresses for local commands.
fn check_self_signed(hosts: &[String]) -> Result<Vec<String>, Error> {
    let takes = "--tls-self-signed takes names or IP addresses without a port, such as nas.local or *.nas.local";
    let check = |host: &str| match host.trim().strip_prefix("*.").filter(|domain| domain.contains('.')) {
        Some(domain) => check_host(takes, domain).map(|domain| format!("*.{domain}")),
        None => check_host(takes, host),
    };
    hosts.iter().map(String::as_str).chain(["localhost", "127.0.0.1", "::1"]).map(check).collect()
}
