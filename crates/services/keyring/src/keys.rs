//! Encryption keys: the master key, which the first start generates, and the named keys that the operator configures.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use anyhow::Context;
use encryption::{
    DataKey, EnvelopeConfig, Envelopes, KeyFile, KeyName, KeyService, LocalKeys, MasterKey, Vault, VaultConfig,
};
use env::{Env, read_text};
use serde::{Deserialize, Serialize};

use crate::secret_file::SecretFile;

/// The configuration of encryption keys other than the master key.
#[derive(Clone, Debug, Default)]
pub struct KeysConfig {
    /// The source of named keys, if any.
    pub service: Option<KeyServiceConfig>,
    /// The named encryption key that SSE-S3 uses.
    pub s3_key: Option<String>,
    /// The fingerprints of the keys that the operator has declared lost.
    pub lost_keys: Vec<String>,
}

/// A source of the named encryption keys, which SSE-KMS and optionally SSE-S3 use.
#[derive(Clone, Debug)]
pub enum KeyServiceConfig {
    /// The named keys are read from a key file.
    File(PathBuf),
    /// The named keys are given directly in the configuration.
    Keys(BTreeMap<KeyName, DataKey>),
    /// The named keys are in the transit engine of a Vault server.
    Vault {
        /// The URL of the server.
        address: String,
        /// The mount path of the transit engine.
        mount: String,
        /// The file with the token.
        token_file: PathBuf,
        /// The file with the CA certificates of the server.
        authorities: Option<PathBuf>,
    },
}

/// The master key, which is used when no named key is requested.
pub static MASTER: SecretFile<MasterKey> = SecretFile {
    what: "master encryption key",
    file_name: "encryption-key.toml",
    document: "encryption-key",
    preserves_other_values: true,
    generate: |env| MasterKey::generate(env.entropy.as_ref()),
    encode,
    decode,
};

#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
struct MasterKeyFile {
    master_key: String,
}

fn encode(key: &MasterKey) -> String {
    let file = MasterKeyFile { master_key: key.encode().as_str().to_owned() };
    toml::to_string(&file).expect("a string always encodes as TOML")
}

fn decode(bytes: &[u8]) -> Option<MasterKey> {
    let file: MasterKeyFile = toml::from_slice(bytes).ok()?;
    MasterKey::parse(&file.master_key).ok()
}

/// Builds the envelope encryption that wraps object keys. The CAs in `authorities` (PEM) are trusted for a Vault
/// without its own CA file. The first of `masters` is the active master key.
///
/// # Errors
///
/// Fails if a file or setting in `config` is unusable.
pub fn envelopes(
    env: &Env,
    masters: &[MasterKey],
    config: &KeysConfig,
    authorities: &[u8],
) -> anyhow::Result<Arc<Envelopes>> {
    let service = config.service.as_ref().map(|service| open_service(env, service, authorities)).transpose()?;
    let s3_key = config.s3_key.as_deref().map(KeyName::parse).transpose()?;
    let envelopes = Envelopes::new(env, EnvelopeConfig { master: masters[0].clone(), service, s3_key });
    envelopes.set_master_keys(masters);
    Ok(Arc::new(envelopes))
}

fn open_service(env: &Env, config: &KeyServiceConfig, shared: &[u8]) -> anyhow::Result<Arc<dyn KeyService>> {
    match config {
        KeyServiceConfig::File(_) | KeyServiceConfig::Keys(_) => {
            Ok(Arc::new(LocalKeys::new(local_keys(env, Some(config))?, env.entropy.clone())))
        }
        KeyServiceConfig::Vault { address, mount, token_file, authorities } => {
            let authorities = authorities.as_ref().map(|path| read_text(env.files.as_ref(), path)).transpose()?;
            let shared = (!shared.is_empty()).then(|| shared.to_vec());
            let authorities = authorities.map(|text| text.as_bytes().to_vec()).or(shared);
            let (address, mount, token_file) = (address.clone(), mount.clone(), token_file.clone());
            let config = VaultConfig { address, mount, token_file, authorities };
            Ok(Arc::new(Vault::new(env, config).context("cannot use the Vault settings")?))
        }
    }
}

/// Returns the named keys that this node holds itself. The keys of a Vault never leave the Vault.
///
/// # Errors
///
/// Fails if the key file cannot be read.
pub fn local_keys(env: &Env, config: Option<&KeyServiceConfig>) -> anyhow::Result<BTreeMap<KeyName, DataKey>> {
    match config {
        Some(KeyServiceConfig::File(path)) => {
            let text = read_text(env.files.as_ref(), path)?;
            Ok(KeyFile::parse(&text).with_context(|| format!("cannot use the key file {path:?}"))?.keys)
        }
        Some(KeyServiceConfig::Keys(keys)) => Ok(keys.clone()),
        Some(KeyServiceConfig::Vault { .. }) | None => Ok(BTreeMap::new()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_master_key_is_read_as_it_was_written() {
        let key = (MASTER.generate)(&Env::real());
        let read = decode(encode(&key).as_bytes()).unwrap();
        assert_eq!(*read.encode(), *key.encode());
        assert!(decode(b"master_key = 'short'").is_none());
    }

    #[test]
    fn golden_master_key() {
        let key = MasterKey::parse("AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=").unwrap();
        let mut samples = golden::Samples::new("file-master-key");
        samples.add(1, MASTER.file_name, encode(&key));
        samples.check();
    }
}
