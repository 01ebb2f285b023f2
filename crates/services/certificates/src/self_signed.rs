//! [`SelfSigned`]: the certificate of `--tls-self-signed`, which every storage directory keeps (decision 0024).
//!
//! The listeners need a certificate before the disks are open, but only a formatted disk may get files. A new
//! certificate is therefore served from memory, and stored when the node has started.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow};
use env::{Env, Files, UserFiles, read_text};
use https::{Certificate, Certificates};
use keyring::{Keyring, replace_file};
use zeroize::Zeroizing;

/// The file with the certificate and its private key. One file cannot be torn between the two.
const SECRET: &str = "self-signed-key.pem";
/// The file with the certificate alone, for clients.
const PUBLIC: &str = "self-signed.crt";

/// A generated certificate.
#[derive(Clone)]
pub(crate) struct SelfSigned {
    pub(crate) certificate: Certificate,
    hosts: Vec<String>,
    /// The content of [`SECRET`].
    pem: Zeroizing<String>,
}

impl SelfSigned {
    /// Reads a certificate for `hosts` from `directories`, or generates one. Writes nothing.
    pub(crate) fn open(env: &Env, hosts: &[String], directories: &[PathBuf]) -> anyhow::Result<Self> {
        if let Some(stored) = Self::find(env.files.as_ref(), hosts, directories) {
            return Ok(stored);
        }
        // OpenSSL looks up trusted certificates by their subject, so those of two nodes must differ in it.
        let subject = format!("Stonecrop {:016x}", env.random_u128() >> 64);
        Self::parse(hosts, Certificate::self_signed_pem(&subject, hosts)?)
            .context("cannot generate a certificate for the hosts of --tls-self-signed")
    }

    /// Writes the certificate to all disks that are in service or enter it later. Returns the path of one copy for
    /// clients.
    pub(crate) async fn keep(&self, env: &Env, shown: &Certificates, keyring: &Keyring) -> anyhow::Result<PathBuf> {
        let (chosen, path) = self.store(env, &keyring.directories()).await;
        shown.replace(vec![chosen.certificate.clone()]);
        let files = env.files.clone();
        keyring.keep_on_new_disks(SECRET, move |directory| {
            chosen.write(files.as_ref(), directory).map(drop).map_err(std::io::Error::other)
        });
        path
    }

    /// Writes the certificate to the `directories` that lack it. Returns the certificate to serve, and its path.
    ///
    /// A stored certificate takes precedence, because its disk may have appeared during the start.
    async fn store(&self, env: &Env, directories: &[PathBuf]) -> (Self, anyhow::Result<PathBuf>) {
        let (own, files, directories) = (self.clone(), env.files.clone(), directories.to_vec());
        let store = move || {
            let chosen = Self::find(files.as_ref(), &own.hosts, &directories).unwrap_or(own);
            let written = directories.iter().map(|directory| chosen.write(files.as_ref(), directory));
            let path = written.reduce(Result::or);
            (chosen, path.unwrap_or_else(|| Err(anyhow!("no disk is available for the self-signed certificate"))))
        };
        env.blocking(store).await
    }

    fn find(files: &dyn Files, hosts: &[String], directories: &[PathBuf]) -> Option<Self> {
        directories.iter().find_map(|directory| Self::parse(hosts, read_text(files, &directory.join(SECRET)).ok()?))
    }

    /// Returns `None` unless `pem` is intact and covers all `hosts`.
    fn parse(hosts: &[String], pem: Zeroizing<String>) -> Option<Self> {
        let certificate = Certificate::read(pem.as_bytes(), pem.as_bytes()).ok()?;
        let covers_all = hosts.iter().all(|host| certificate.is_for(host) || certificate.subjects().contains(host));
        covers_all.then(|| Self { certificate, hosts: hosts.to_vec(), pem })
    }

    fn write(&self, files: &dyn Files, directory: &Path) -> anyhow::Result<PathBuf> {
        let (public, _) = self.pem.split_once("\n-----BEGIN").context("the private key must follow the certificate")?;
        for (name, content) in [(SECRET, self.pem.as_str()), (PUBLIC, format!("{public}\n").as_str())] {
            let path = directory.join(name);
            if !read_text(files, &path).is_ok_and(|stored| stored.as_str() == content) {
                replace_file(files, directory, name, content.as_bytes())
                    .with_context(|| format!("cannot write {path:?}"))?;
                tracing::info!(path = %path.display(), "stored the self-signed certificate");
            }
        }
        let path = std::path::absolute(directory.join(PUBLIC))?;
        // Clients run as other users. A failure is ignored, because some network file systems have fixed permissions.
        let _ = UserFiles.open(&path).and_then(|file| file.set_permissions(Permissions::from_mode(0o644)));
        Ok(path)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_certificate_changes_only_for_a_new_host() {
        let (env, roots) = (Env::real(), [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()]);
        let disks = roots.each_ref().map(|root| root.path().to_owned());
        let start = async |hosts: &str, mounted: &[PathBuf]| {
            let hosts: Vec<String> = hosts.split(',').map(str::to_owned).collect();
            let opened = SelfSigned::open(&env, &hosts, mounted).unwrap();
            let path = opened.store(&env, &disks).await.1.unwrap();
            read_text(env.files.as_ref(), &path).unwrap().to_string()
        };
        let first = start("nas.test,*.nas.test,::1", &disks).await;
        assert!(first.ends_with("END CERTIFICATE-----\n") && !first.contains("PRIVATE KEY"));
        assert_eq!(start("nas.test,*.nas.test,::1", &[]).await, first, "the disks appear late");
        replace_file(env.files.as_ref(), &disks[0], SECRET, b"damaged").unwrap();
        assert_eq!(start("nas.test", &disks).await, first);
        assert_ne!(start("nas.test,192.0.2.7", &disks).await, first);
    }
}
