//! Keeps the key of `MINIO_KMS_SECRET_KEY` in the metadata of a freed MinIO volume, encrypted under the master key.
//!
//! An operator who retires MinIO also deletes its environment file, which may hold the only copy (decision 0099).

use anyhow::Context;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use cluster::Cluster;
use encryption::{KeyFile, MasterKey};
use env::Env;
use store::Store;
use zeroize::Zeroizing;

use crate::keys::{KeyServiceConfig, KeysConfig, envelopes, local_keys};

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

/// Returns `config` with the stored key of MinIO in addition to its own named keys. A Vault excludes all other keys.
///
/// # Errors
///
/// Fails if the key file or the metadata cannot be read.
pub async fn with_minio_key(
    env: &Env,
    cluster: &Cluster,
    masters: &[MasterKey],
    config: &KeysConfig,
) -> anyhow::Result<KeysConfig> {
    let mut config = config.clone();
    let has_vault = matches!(config.service, Some(KeyServiceConfig::Vault { .. }));
    let Some(sealed) = cluster.agree(DOCUMENT, None).await?.filter(|_| !has_vault) else { return Ok(config) };
    // A store whose master key is lost still starts, and reports the objects that need the key.
    if let Ok(text) = envelopes(env, masters, &config, &[])?.tier_key().unseal(&sealed, DOCUMENT) {
        let mut keys = KeyFile::parse(str::from_utf8(&text)?)?.keys;
        keys.extend(local_keys(env, config.service.as_ref())?);
        config.service = Some(KeyServiceConfig::Keys(keys));
    }
    Ok(config)
}
