//! Settings for encryption keys other than the server's master key.

use std::path::PathBuf;

use clap::Args;
use encryption::{KeyFile, KeyName};
use keyring::{KeyServiceConfig, KeysConfig};
use serde::Deserialize;
use zeroize::Zeroizing;

use super::Error;

#[derive(Debug, Default, Args, Deserialize)]
#[command(next_help_heading = "Encryption")]
#[serde(default)]
pub(super) struct EncryptionSettings {
    /// Read the named keys for SSE-KMS (`aws:kms`) from this file.
    ///
    /// `stonecrop key create` creates the file and adds keys. This setting cannot be combined with --kms-vault-address.
    #[arg(long, value_name = "FILE", env = "STONECROP_KEY_FILE", conflicts_with = "kms_vault_address")]
    key_file: Option<PathBuf>,

    /// Use the transit engine of this Vault or OpenBao server for SSE-KMS (`aws:kms`), instead of a key file.
    ///
    /// The URL is `http://HOST:PORT` or `https://HOST:PORT`. Requires --kms-vault-token-file.
    #[arg(long, value_name = "URL", env = "STONECROP_KMS_VAULT_ADDRESS")]
    kms_vault_address: Option<String>,

    /// Read the token for the Vault server that holds the SSE-KMS keys from this file.
    #[arg(long, value_name = "FILE", env = "STONECROP_KMS_VAULT_TOKEN_FILE")]
    kms_vault_token_file: Option<PathBuf>,

    /// Set the mount path of Vault's transit engine [default: transit].
    #[arg(long, value_name = "PATH", env = "STONECROP_KMS_VAULT_MOUNT")]
    kms_vault_mount: Option<String>,

    /// Verify Vault's TLS certificate with the CA certificates (PEM) in this file.
    #[arg(long, value_name = "FILE", env = "STONECROP_KMS_VAULT_CA_FILE")]
    kms_vault_ca_file: Option<PathBuf>,

    /// Use this key of --key-file or Vault for SSE-S3, and for SSE-KMS without a key id [default: the master key, which
    /// the first start generates].
    #[arg(long, value_name = "NAME", env = "STONECROP_SSE_S3_KEY")]
    sse_s3_key: Option<String>,

    /// Declare the encryption key or root secret key with this fingerprint lost, and start with another one.
    ///
    /// Objects that were encrypted with a lost key stay unreadable. For a lost root secret key, the access keys of all
    /// users are deleted, and the secret keys for replication targets and migration sources must be set again. The
    /// server prints the fingerprint when it refuses to start. Repeat the flag, or separate several fingerprints with
    /// commas.
    #[arg(long, value_name = "FINGERPRINT", env = "STONECROP_REPLACE_LOST_KEY", value_delimiter = ',')]
    replace_lost_key: Option<Vec<String>>,

    /// The value of `MINIO_KMS_SECRET_KEY`, as `NAME:BASE64`. It cannot be combined with other named keys.
    #[arg(skip)]
    #[serde(skip)]
    pub(super) key_of_minio: Option<Zeroizing<String>>,
}

impl EncryptionSettings {
    pub(super) fn check(mut self) -> Result<KeysConfig, Error> {
        let s3_key = self.sse_s3_key.take();
        let (key, lost_keys) = (self.key_of_minio.take(), self.replace_lost_key.take().unwrap_or_default());
        if let Some(key) = key {
            if self.key_file.is_some() || self.kms_vault_address.is_some() {
                return Err(Error::UnappliedProtection {
                    name: "MINIO_KMS_SECRET_KEY".to_owned(),
                    remedy: "it cannot be combined with a key file or Vault. Add its key to the key file as \
                             \"NAME\" = \"KEY\", and set the default key with --sse-s3-key",
                });
            }
            return Ok(KeysConfig { lost_keys, ..check_key_of_minio(&key, s3_key)? });
        }
        let service = self.check_service()?;
        let named = |name: &String| service.is_some() && KeyName::parse(name).is_ok();
        match s3_key {
            Some(name) if !named(&name) => {
                Err(Error::value("--sse-s3-key takes the name of a key in --key-file or in Vault", name))
            }
            s3_key => Ok(KeysConfig { service, s3_key, lost_keys }),
        }
    }

    /// Validates the source of named keys: either a key file, or a Vault with an address and a token.
    fn check_service(self) -> Result<Option<KeyServiceConfig>, Error> {
        let (mount, authorities) = (self.kms_vault_mount, self.kms_vault_ca_file);
        match (self.key_file, self.kms_vault_address, self.kms_vault_token_file) {
            (Some(_), Some(_), _) => Err(Error::Together(
                "--key-file and --kms-vault-address cannot be combined: choose one source of named keys",
            )),
            (None, Some(address), Some(token_file)) => {
                let mount = mount.unwrap_or_else(|| "transit".to_owned());
                Ok(Some(KeyServiceConfig::Vault { address, mount, token_file, authorities }))
            }
            (file, None, None) if mount.is_none() && authorities.is_none() => Ok(file.map(KeyServiceConfig::File)),
            _ => Err(Error::Together(
                "the Vault settings are incomplete: set both --kms-vault-address and --kms-vault-token-file",
            )),
        }
    }
}

/// Parses `MINIO_KMS_SECRET_KEY`. As in MinIO, its key is used whenever no other key is named.
fn check_key_of_minio(value: &str, s3_key: Option<String>) -> Result<KeysConfig, Error> {
    let refused = Error::Together(
        "MINIO_KMS_SECRET_KEY takes NAME:KEY with 32 bytes in Base64. Alternatively, create a key with \
         `stonecrop key create NAME --key-file FILE`, and pass the file with --key-file",
    );
    let Some((name, key)) = value.trim().split_once(':') else { return Err(refused) };
    let text = Zeroizing::new(format!("[keys]\n\"{name}\" = \"{key}\"\n"));
    match KeyFile::parse(&text) {
        Ok(file) if file.keys.len() == 1 => match s3_key {
            Some(other) if other != name => {
                Err(Error::value("--sse-s3-key must match the key name in MINIO_KMS_SECRET_KEY", other))
            }
            _ => {
                let (service, s3_key) = (Some(KeyServiceConfig::Keys(file.keys)), Some(name.to_owned()));
                Ok(KeysConfig { service, s3_key, lost_keys: Vec::new() })
            }
        },
        _ => Err(refused),
    }
}
