//! The server's TLS certificates. They are read from files and reloaded on change, generated, or issued by ACME.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use admin_wire::activity;
use anyhow::{Context, bail};
use env::{Env, Files, read_text};
use https::{Certificate, Certificates, Roots};
use jobs::JobHandle;
use keyring::Keyring;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio_rustls::TlsAcceptor;
use zeroize::Zeroizing;

use crate::acme::AcmeCertificate;
use crate::config::{AUTHORITIES_DIRECTORY, AcmeConfig, CertificateFiles, CertificateSource, TlsConfig};
use crate::self_signed::SelfSigned;

/// Interval between reloads of the certificate files. Certificates are normally renewed days before they expire.
const PERIOD: Duration = Duration::from_secs(10);

/// The file names in a certificate directory, as in MinIO.
const CERTIFICATE: &str = "public.crt";
const KEY: &str = "private.key";

/// A certificate and its private key, as PEM text.
#[derive(PartialEq, Eq)]
struct Pair {
    /// The path of the certificate file.
    path: PathBuf,
    certificate: Zeroizing<String>,
    key: Zeroizing<String>,
}

/// The server's certificates and their source.
pub struct KeptCertificates {
    shown: Arc<Certificates>,
    source: Source,
    /// The CAs that sign client certificates.
    client_authorities: Option<Roots>,
    /// The SIGHUP handler. Without it, the signal would terminate the process.
    hangup: Signal,
}

enum Source {
    Files(ReadFiles),
    Acme(AcmeConfig),
    SelfSigned(SelfSigned),
}

impl KeptCertificates {
    /// Reads the files that `config` names. With ACME, a self-signed certificate is served until one is issued.
    ///
    /// # Errors
    ///
    /// Fails if a file cannot be read or is invalid.
    pub fn open(env: &Env, config: &TlsConfig, disks: &[PathBuf]) -> anyhow::Result<Self> {
        let hangup = signal(SignalKind::hangup()).context("cannot install a signal handler")?;
        let (certificates, source) = match &config.certificates {
            CertificateSource::Files(config) => {
                let read = read(env.files.as_ref(), config)?;
                (parse(&read)?, Source::Files(ReadFiles { config: config.clone(), read }))
            }
            CertificateSource::SelfSigned(hosts) => {
                let generated = SelfSigned::open(env, hosts, disks)?;
                (vec![generated.certificate.clone()], Source::SelfSigned(generated))
            }
            CertificateSource::Acme(config) => {
                (vec![Certificate::self_signed(&config.domains)?], Source::Acme(config.clone()))
            }
        };
        let read_roots = |path: &PathBuf| {
            let roots = Roots::none().with(read_text(env.files.as_ref(), path)?.as_bytes());
            roots.with_context(|| format!("cannot use the client CA certificates in {path:?}"))
        };
        let client_authorities = config.client_authorities.as_ref().map(read_roots).transpose()?;
        Ok(Self { shown: Arc::new(Certificates::new(certificates)), source, client_authorities, hangup })
    }

    /// Returns a TLS acceptor that uses these certificates.
    ///
    /// # Errors
    ///
    /// Fails if the system provides no random numbers.
    pub fn acceptor(&self, env: &Env) -> anyhow::Result<TlsAcceptor> {
        Ok(TlsAcceptor::from(self.shown.clone().config(env.clock.clone(), self.client_authorities.as_ref())?))
    }

    /// Reloads or renews the certificates until the future is dropped. Generated keys are stored on the disks of
    /// `keyring`.
    pub async fn follow(self, env: Env, job: JobHandle, keyring: Keyring) {
        let Self { shown, source, hangup, .. } = self;
        match source {
            Source::Files(files) => files.follow(env, job, shown, hangup).await,
            Source::SelfSigned(generated) => {
                while job.report(generated.keep(&env, &shown, &keyring).await).is_none() {
                    env.clock.sleep(PERIOD).await;
                }
                std::future::pending::<()>().await;
            }
            Source::Acme(config) => AcmeCertificate { env, config, shown, keyring }.follow(job).await,
        }
    }
}

/// Stores a self-signed certificate before the node is ready, and returns the file for clients. After a failure,
/// [`KeptCertificates::follow`] retries and reports the error.
pub async fn store_generated(kept: Option<&KeptCertificates>, env: &Env, keyring: &Keyring) -> Option<PathBuf> {
    let KeptCertificates { source: Source::SelfSigned(generated), shown, .. } = kept? else { return None };
    generated.keep(env, shown, keyring).await.ok()
}

/// Returns a function through which the admin API lists the current certificates.
pub fn reader(kept: Option<&KeptCertificates>) -> Arc<dyn Fn() -> Vec<activity::Certificate> + Send + Sync> {
    let Some(kept) = kept else { return Arc::new(Vec::new) };
    let (certificates, acme) = (kept.shown.clone(), matches!(kept.source, Source::Acme(_)));
    let generated = matches!(kept.source, Source::SelfSigned(_));
    let describe = move |one: &Certificate| activity::Certificate {
        names: one.subjects(),
        renewal_due: one.renewal_due().0,
        expires: one.expires().0,
        acme,
        generated,
    };
    Arc::new(move || certificates.shown().iter().map(describe).collect())
}

/// The certificate files and their last usable contents.
struct ReadFiles {
    config: CertificateFiles,
    /// The contents of the certificate files that are being served.
    read: Vec<Pair>,
}

impl ReadFiles {
    /// Reloads the certificate files periodically, and immediately on SIGHUP. An unusable file is logged once, and the
    /// previous certificates stay in use. Never returns.
    async fn follow(mut self, env: Env, job: JobHandle, shown: Arc<Certificates>, mut hangup: Signal) {
        loop {
            tokio::select! {
                () = env.clock.sleep(PERIOD) => {}
                _ = hangup.recv() => {}
            }
            job.report(self.reload(&env, &shown).await.context("still serving the previous certificates"));
        }
    }

    async fn reload(&mut self, env: &Env, shown: &Certificates) -> anyhow::Result<()> {
        let (files, config) = (env.files.clone(), self.config.clone());
        let read = env.blocking(move || read(files.as_ref(), &config)).await?;
        if read != self.read {
            shown.replace(parse(&read)?);
            self.read = read;
            tracing::info!("reloaded the certificates");
        }
        Ok(())
    }
}

fn read(files: &dyn Files, config: &CertificateFiles) -> anyhow::Result<Vec<Pair>> {
    let pair = |certificate: &Path, key: &Path| {
        anyhow::Ok(Pair {
            path: certificate.to_owned(),
            certificate: read_text(files, certificate)?,
            key: read_text(files, key)?,
        })
    };
    let directory = match config {
        CertificateFiles::Pair { certificate, key } => return Ok(vec![pair(certificate, key)?]),
        CertificateFiles::Directory(directory) => directory,
    };
    let mut names = files.list(directory).with_context(|| format!("cannot read {directory:?}"))?;
    names.sort_unstable();
    // Skip names that start with a dot: mounted secrets duplicate all files in such directories.
    let inner = names.iter().filter(|name| !name.starts_with('.') && *name != AUTHORITIES_DIRECTORY);
    let inner = inner.map(|name| directory.join(name));
    let mut pairs = Vec::new();
    for place in std::iter::once(directory.clone()).chain(inner) {
        let certificate = place.join(CERTIFICATE);
        if files.exists(&certificate).unwrap_or(false) {
            pairs.push(pair(&certificate, &place.join(KEY))?);
        }
    }
    if pairs.is_empty() {
        bail!("{directory:?} and its subdirectories contain no {CERTIFICATE} with a {KEY}");
    }
    Ok(pairs)
}

/// Parses the certificates in `pairs`, and updates the expiry metric.
fn parse(pairs: &[Pair]) -> anyhow::Result<Vec<Certificate>> {
    let certificates = pairs.iter().map(|pair| {
        let read = Certificate::read(pair.certificate.as_bytes(), pair.key.as_bytes());
        read.with_context(|| format!("cannot use the certificate {:?}", pair.path))
    });
    let certificates: Vec<Certificate> = certificates.collect::<anyhow::Result<_>>()?;
    report_expiry(&certificates);
    Ok(certificates)
}

/// Sets the expiry metric to the earliest expiry among `certificates`.
pub(crate) fn report_expiry(certificates: &[Certificate]) {
    if let Some(first) = certificates.iter().map(Certificate::expires).min() {
        #[expect(clippy::cast_precision_loss, reason = "a date in seconds")]
        metrics::gauge!("stonecrop_certificate_expires_seconds").set((first.0 / 1000) as f64);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_has_a_certificate_for_each_name() {
        let (root, env) = (tempfile::tempdir().unwrap(), Env::real());
        let write = |name: &str| {
            let path = root.path().join(name);
            env.files.create_directories(path.parent().unwrap()).unwrap();
            env.files.open(&path, env::OpenMode::CreateNew).unwrap().write_all_at(&[name.as_bytes()], 0).unwrap();
        };
        let config = CertificateFiles::Directory(root.path().to_owned());
        let read = || read(env.files.as_ref(), &config);
        assert!(read().err().unwrap().to_string().contains("no public.crt"));
        for name in ["b.example/public.crt", "b.example/private.key", "CAs/public.crt", "..data/public.crt", "note.txt"]
        {
            write(name);
        }
        assert_eq!(read().unwrap().len(), 1);
        write("public.crt");
        assert!(read().err().unwrap().to_string().contains("private.key"), "a certificate without its key is an error");
        write("private.key");
        let paths: Vec<PathBuf> = read().unwrap().into_iter().map(|pair| pair.path).collect();
        assert_eq!(paths, [root.path().join("public.crt"), root.path().join("b.example/public.crt")]);
    }
}
