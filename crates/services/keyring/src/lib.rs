//! [`Keyring`]: finds the master key and the root credentials at the start, and keeps them on every disk.
//!
//! The metadata records a fingerprint of each secret. A start uses only a copy with that fingerprint. It generates a
//! secret only if the store never had one. Decision 0007 states the rule.
//! [`MasterKeys`] takes over once the master key has been rotated.

mod credentials;
mod encryption_keys;
mod installers;
mod keys;
mod master;
mod minio_key;
mod missing_keys;
mod root;
mod rotation;
mod secret_file;
mod vault_watch;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::Context;
use cluster::Cluster;
use env::Env;
use futures_util::future::join_all;

use installers::{Installer, Installers};

pub use credentials::{KeyPair, ROOT, RootConfig, current_file, file_of};
pub use keys::{KeyServiceConfig, KeysConfig, MASTER, envelopes, local_keys};
pub use master::{MasterKeyError, MasterKeys, fingerprint as master_fingerprint, stored_master_keys};
pub use minio_key::{keep_minio_key, with_minio_key};
pub use missing_keys::MissingKeys;
pub use root::{IncompleteKeyPair, Origin, RootStart};
pub use rotation::{RootRotator, rotator};
pub use secret_file::{SecretFile, replace_file};
pub use vault_watch::VaultWatch;

/// The secrets of one node.
#[derive(Clone)]
pub struct Keyring {
    env: Env,
    cluster: Arc<Cluster>,
    /// Whether other nodes can join the cluster. They read the secrets from the metadata.
    is_shared: bool,
    installers: Arc<Installers>,
}

/// The recorded fingerprint and the stored copies of one secret.
struct Stored<T> {
    fingerprint: Option<String>,
    /// The secret's copy in the metadata, if there is one, followed by those in the storage directories.
    copies: Vec<T>,
    /// Why a file with a copy of the secret could not be read.
    unreadable: Option<secret_file::Error>,
}

impl<T> Stored<T> {
    /// Returns the first copy of the secret with the recorded fingerprint. Without a recorded fingerprint, any copy
    /// qualifies.
    fn current(&self, kind: &SecretFile<T>) -> Option<&T> {
        let is_current = |copy: &&T| self.fingerprint.as_ref().is_none_or(|it| *it == fingerprint_of(kind, copy));
        self.copies.iter().find(is_current)
    }

    /// Explains why no copy of the secret has the recorded fingerprint. `other` describes what a file holds instead.
    fn absence(&self, kind: &SecretFile<T>, other: &str) -> String {
        match &self.unreadable {
            Some(error) => error.to_string(),
            None if self.copies.is_empty() => format!("no storage directory has {}", kind.file_name),
            None => format!("{} holds {other}", kind.file_name),
        }
    }

    /// Returns whether there is no trace of the secret.
    fn is_blank(&self) -> bool {
        self.fingerprint.is_none() && self.copies.is_empty() && self.unreadable.is_none()
    }
}

impl Keyring {
    /// Creates the keyring. From now on, each disk that enters service receives the secrets that the keyring has found.
    pub fn new(env: Env, cluster: Arc<Cluster>, config: &cluster::ClusterConfig) -> Self {
        let installers = Arc::<Installers>::default();
        let all = installers.clone();
        let install = move |directory: &Path| all.run(directory, |_| true);
        cluster.on_disk_entering_service(Arc::new(move |directory| install(directory).map_err(io::Error::other)));
        Self { env, cluster, is_shared: config.node.is_some(), installers }
    }

    /// Returns the storage directories of this node that are in service.
    pub fn directories(&self) -> Vec<PathBuf> {
        let own = self.cluster.health().disks.into_iter().filter(|disk| disk.node == self.cluster.node());
        own.filter(|disk| disk.state.is_in_service()).map(|disk| disk.path).collect()
    }

    /// Makes `write` store the file `name` on each disk that enters service from now on.
    pub fn keep_on_new_disks(
        &self,
        name: &'static str,
        write: impl Fn(&Path) -> io::Result<()> + Send + Sync + 'static,
    ) {
        let install = move |directory: &Path| {
            let path = directory.join(name);
            write(directory).map_err(|reason| secret_file::Error::Io { what: "key", operation: "write", path, reason })
        };
        self.installers.set(name, Arc::new(install));
    }

    /// Reads a secret's fingerprint, and then its copies. Another node writes the fingerprint last, so the copy in the
    /// metadata is visible by then.
    async fn load<T>(&self, kind: &SecretFile<T>) -> anyhow::Result<Stored<T>> {
        let fingerprint = self.cluster.agree(&fingerprint_document(kind.document), None).await?.map(text);
        let mut stored = Stored { fingerprint, copies: Vec::new(), unreadable: None };
        if let Some(shared) = self.cluster.agree(kind.document, None).await? {
            stored.copies.push(decode(kind, &shared)?);
        }
        for directory in self.directories() {
            match kind.read(&self.env, &directory) {
                Ok(copy) => stored.copies.extend(copy),
                Err(error) => stored.unreadable = Some(error),
            }
        }
        Ok(stored)
    }

    /// Stores `secret`, unless another node has stored one first. Returns the secret that all nodes use.
    async fn adopt<T: Clone + Send + Sync + 'static>(
        &self,
        kind: &'static SecretFile<T>,
        secret: T,
    ) -> anyhow::Result<T> {
        let proposal = self.is_shared.then(|| (kind.encode)(&secret).into_bytes());
        let secret = match self.cluster.agree(kind.document, proposal).await? {
            Some(shared) => decode(kind, &shared)?,
            None => secret,
        };
        self.install(kind, secret.clone()).await?;
        let fingerprint = fingerprint_of(kind, &secret).into_bytes();
        self.cluster.agree(&fingerprint_document(kind.document), Some(fingerprint)).await?;
        Ok(secret)
    }

    /// Stores `secret` in place of the current one. An interrupted call can be repeated.
    async fn replace<T: Clone + Send + Sync + 'static>(
        &self,
        kind: &'static SecretFile<T>,
        secret: &T,
    ) -> anyhow::Result<()> {
        self.install(kind, secret.clone()).await?;
        if self.is_shared || self.cluster.agree(kind.document, None).await?.is_some() {
            self.cluster.set_agreed(kind.document, (kind.encode)(secret).into_bytes()).await?;
        }
        self.set_fingerprint(kind.document, &fingerprint_of(kind, secret)).await
    }

    async fn set_fingerprint(&self, name: &str, fingerprint: &str) -> anyhow::Result<()> {
        Ok(self.cluster.set_agreed(&fingerprint_document(name), fingerprint.into()).await?)
    }

    /// Writes `secret` to all directories in service, and later to each one that enters service. One failing disk does
    /// not stop a start, so a single copy is enough.
    async fn install<T: Send + Sync + 'static>(&self, kind: &'static SecretFile<T>, secret: T) -> anyhow::Result<()> {
        let env = self.env.clone();
        let install: Installer = Arc::new(move |directory| kind.install(&env, directory, &secret));
        let (written, errors) = self.write_everywhere(kind.file_name, install).await;
        for error in &errors {
            tracing::warn!(%error, "cannot write one copy of the {}", kind.what);
        }
        // A cluster node may start even if its disks are all full, because it still has the secret's copy in the
        // metadata.
        anyhow::ensure!(self.is_shared || 0 < written, "cannot write the {} to any disk", kind.what);
        Ok(())
    }

    /// Makes `install` the installer of the file `name`, and runs it for all directories in service. Returns the number
    /// of successes, and the errors.
    async fn write_everywhere(&self, name: &str, install: Installer) -> (usize, Vec<secret_file::Error>) {
        // No disk misses the secret: one that enters service is listed as in service before its hook reads the
        // installers.
        self.installers.set(name, install);
        let write = |directory: PathBuf| {
            let (installers, name) = (self.installers.clone(), name.to_owned());
            self.env.blocking(move || installers.run(&directory, |file| file == name).err())
        };
        let outcomes = join_all(self.directories().into_iter().map(write)).await;
        let count = outcomes.len();
        let errors: Vec<_> = outcomes.into_iter().flatten().collect();
        (count - errors.len(), errors)
    }
}

fn decode<T>(kind: &SecretFile<T>, bytes: &[u8]) -> anyhow::Result<T> {
    (kind.decode)(bytes).with_context(|| format!("cannot read the {} in the metadata", kind.what))
}

fn text(bytes: Vec<u8>) -> String {
    String::from_utf8_lossy(&bytes).into_owned()
}

fn fingerprint_document(name: &str) -> String {
    format!("fingerprint/{name}")
}

fn fingerprint_of<T>(kind: &SecretFile<T>, secret: &T) -> String {
    fingerprint((kind.encode)(secret).as_bytes())
}

/// Returns 16 hexadecimal digits that identify a secret and do not reveal it.
fn fingerprint(secret: &[u8]) -> String {
    hex::encode(&blake3::derive_key("stonecrop key fingerprint 1", secret)[..8])
}

#[cfg(test)]
mod tests {
    use encryption::MasterKey;

    use super::*;
    use crate::keys::MASTER;

    #[test]
    fn only_a_copy_with_the_recorded_fingerprint_is_current() {
        let [one, other, third] = [(); 3].map(|()| (MASTER.generate)(&Env::real()));
        let current = |recorded: Option<&MasterKey>| {
            let fingerprint = recorded.map(|key| fingerprint_of(&MASTER, key));
            let stored = Stored { fingerprint, copies: vec![one.clone(), other.clone()], unreadable: None };
            stored.current(&MASTER).map(MasterKey::encode)
        };
        assert_eq!(current(None), Some(one.encode()));
        assert_eq!(current(Some(&other)), Some(other.encode()));
        assert_eq!(current(Some(&third)), None);
    }

    #[test]
    fn golden_fingerprints() {
        let key = MasterKey::parse("AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=").unwrap();
        let mut samples = golden::Samples::new("document-fingerprint");
        samples.add(7, &fingerprint_document(MASTER.document), fingerprint_of(&MASTER, &key));
        samples.add(7, &fingerprint_document("key/photos"), fingerprint(&[7; 32]));
        samples.check();
    }
}
