//! Settings for encryption keys other than the server's master key.

use std::collections::BTreeMap;
use std::path::PathBuf;

use clap::Args;
use encryption::{DataKey, KeyFile, KeyName};
use serde::Deserialize;
use zeroize::Zeroizing;

use super::Error;

#[derive(Debug, Default, Args, Deserialize)]
#[command(next_help_heading = "Encryption")]
#[serde(default)]
pub(super) struct EncryptionSettings {
    /// Named keys for encryption with `aws:kms`, as `stonecrop key create` makes them.
    #[arg(long, value_name = "FILE", env = "STONECROP_KEY_FILE", conflicts_with = "kms_vault_address")]
    key_file: Option<PathBuf>,

    /// Vault (or OpenBao) whose transit engine has the keys for `aws:kms`, `http://HOST:PORT` or `https://HOST:PORT`.
    #[arg(long, value_name = "URL", env = "STONECROP_KMS_VAULT_ADDRESS")]
    kms_vault_address: Option<String>,

    /// File with the token for the Vault.
    #[arg(long, value_name = "FILE", env = "STONECROP_KMS_VAULT_TOKEN_FILE")]
    kms_vault_token_file: Option<PathBuf>,

    /// Where the transit engine is mounted [default: transit].
    #[arg(long, value_name = "PATH", env = "STONECROP_KMS_VAULT_MOUNT")]
    kms_vault_mount: Option<String>,

    /// Certificates (PEM) of the authorities that vouch for a Vault with `https`.
    #[arg(long, value_name = "FILE", env = "STONECROP_KMS_VAULT_CA_FILE")]
    kms_vault_ca_file: Option<PathBuf>,

    /// Named key for SSE-S3, and for `aws:kms` without a key id [default: the master key].
    #[arg(long, value_name = "NAME", env = "STONECROP_SSE_S3_KEY")]
    sse_s3_key: Option<String>,

    /// Declare the key or root secret with this fingerprint lost, and start with another one. Objects that a lost key
    /// encrypts stay unreadable. For a lost root secret, the access keys of all users are deleted. A refused start
    /// prints the fingerprint.
    #[arg(long, value_name = "FINGERPRINT", env = "STONECROP_REPLACE_LOST_KEY", value_delimiter = ',')]
    replace_lost_key: Option<Vec<String>>,

    /// `NAME:BASE64`, the one key of a MinIO, where no other keys are named.
    #[arg(skip)]
    #[serde(skip)]
    pub(super) key_of_minio: Option<Zeroizing<String>>,
}

/// The configuration of encryption keys other than the master key.
#[derive(Clone, Debug, Default)]
pub(crate) struct KeysConfig {
    /// The source of named keys, if any.
    pub(crate) service: Option<KeyServiceConfig>,
    /// The named key of SSE-S3.
    pub(crate) s3_key: Option<String>,
    /// The fingerprints of the keys that the operator has declared lost.
    pub(crate) lost_keys: Vec<String>,
}

/// A source of named keys.
#[derive(Clone, Debug)]
pub(crate) enum KeyServiceConfig {
    /// A file of keys.
    File(PathBuf),
    /// Keys that are given directly.
    Keys(BTreeMap<KeyName, DataKey>),
    /// The transit engine of a Vault.
    Vault { address: String, mount: String, token_file: PathBuf, authorities: Option<PathBuf> },
}

impl EncryptionSettings {
    pub(super) fn check(mut self) -> Result<KeysConfig, Error> {
        let s3_key = self.sse_s3_key.take();
        let (key, lost_keys) = (self.key_of_minio.take(), self.replace_lost_key.take().unwrap_or_default());
        if let Some(key) = key {
            if self.key_file.is_some() || self.kms_vault_address.is_some() {
                return Err(Error::UnappliedProtection {
                    name: "MINIO_KMS_SECRET_KEY".to_owned(),
                    remedy: "it cannot be used beside a key file or a Vault. Add its key to the key file as \
                             \"NAME\" = \"KEY\", and name a key with --sse-s3-key",
                });
            }
            return Ok(KeysConfig { lost_keys, ..check_key_of_minio(&key, s3_key)? });
        }
        let service = self.check_service()?;
        let named = |name: &String| service.is_some() && KeyName::parse(name).is_ok();
        match s3_key {
            Some(name) if !named(&name) => {
                Err(Error::value("--sse-s3-key takes the name of a key of --key-file or of the Vault", name))
            }
            s3_key => Ok(KeysConfig { service, s3_key, lost_keys }),
        }
    }

    /// Validates the source of named keys: either a key file, or a Vault with an address and a token.
    fn check_service(self) -> Result<Option<KeyServiceConfig>, Error> {
        let (mount, authorities) = (self.kms_vault_mount, self.kms_vault_ca_file);
        match (self.key_file, self.kms_vault_address, self.kms_vault_token_file) {
            (Some(_), Some(_), _) => Err(Error::Together(
                "named keys are in a key file (--key-file) or in a Vault (--kms-vault-address): choose one of them",
            )),
            (None, Some(address), Some(token_file)) => {
                let mount = mount.unwrap_or_else(|| "transit".to_owned());
                Ok(Some(KeyServiceConfig::Vault { address, mount, token_file, authorities }))
            }
            (file, None, None) if mount.is_none() && authorities.is_none() => Ok(file.map(KeyServiceConfig::File)),
            _ => Err(Error::Together(
                "a Vault needs --kms-vault-address and --kms-vault-token-file; \
                 the other --kms-vault flags are about it",
            )),
        }
    }
}

/// Parses `MINIO_KMS_SECRET_KEY`. As in MinIO, its key is used whenever no other key is named.
fn check_key_of_minio(value: &str, s3_key: Option<String>) -> Result<KeysConfig, Error> {
    let refused = Error::Together(
        "MINIO_KMS_SECRET_KEY takes NAME:KEY with 32 bytes in Base64; or make a key with \
         `stonecrop key create NAME --key-file FILE`, and name the file with --key-file",
    );
    let Some((name, key)) = value.trim().split_once(':') else { return Err(refused) };
    let text = Zeroizing::new(format!("[keys]\n\"{name}\" = \"{key}\"\n"));
    match KeyFile::parse(&text) {
        Ok(file) if file.keys.len() == 1 => match s3_key {
            Some(other) if other != name => {
                Err(Error::value("--sse-s3-key takes the key of MINIO_KMS_SECRET_KEY", other))
            }
            _ => {
                let (service, s3_key) = (Some(KeyServiceConfig::Keys(file.keys)), Some(name.to_owned()));
                Ok(KeysConfig { service, s3_key, lost_keys: Vec::new() })
            }
        },
        _ => Err(refused),
    }
}
