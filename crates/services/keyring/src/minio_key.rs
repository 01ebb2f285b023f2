//! Keeps the key of `MINIO_KMS_SECRET_KEY` in the metadata of a freed MinIO volume, encrypted under the master key.
//!
//! An operator who retires MinIO also deletes its environment file, which may hold the only copy (decision 0099).

use anyhow::Context;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use cluster::Cluster;
use encryption::{KeyFile, MasterKey};
use store::Store;
use zeroize::Zeroizing;

use crate::Keyring;
use crate::keys::{KeyServiceConfig, KeysConfig, envelopes};

const DOCUMENT: &str = "minio-key";

/// Stores the key that `config` has from `MINIO_KMS_SECRET_KEY`. The keys of a key file or a Vault are never stored.
/// Durable on return.
///
/// # Errors
///
/// Fails if the metadata cannot be changed.
pub async fn keep_minio_key(cluster: &Cluster, store: &Store, config: &KeysConfig) -> anyhow::Result<()> {
    let Some(KeyServiceConfig::Keys(keys)) = &config.service else { return Ok(()) };
    let mut text = Zeroizing::new("[keys]\n".to_owned());
    for (name, key) in keys {
        let key = Zeroizing::new(STANDARD.encode(key.expose()));
        text.extend(["\"", name.as_str(), "\" = \"", key.as_str(), "\"\n"]);
    }
    let sealed = store.keys().envelopes()?.tier_key().seal(text.as_bytes(), DOCUMENT);
    cluster.set_agreed(DOCUMENT, sealed).await.context("cannot store the key of MINIO_KMS_SECRET_KEY")
}

impl Keyring {
    /// Returns `config` with the stored key of MinIO, if it has no other source of named keys.
    pub(crate) async fn with_minio_key(
        &self,
        masters: &[MasterKey],
        config: &KeysConfig,
    ) -> anyhow::Result<KeysConfig> {
        let mut config = config.clone();
        let Some(sealed) = self.cluster.agree(DOCUMENT, None).await?.filter(|_| config.service.is_none()) else {
            return Ok(config);
        };
        // A store whose master key is lost still starts, and reports the objects that need the key.
        if let Ok(text) = envelopes(&self.env, masters, &config, &[])?.tier_key().unseal(&sealed, DOCUMENT) {
            config.service = Some(KeyServiceConfig::Keys(KeyFile::parse(str::from_utf8(&text)?)?.keys));
        }
        Ok(config)
    }
}
