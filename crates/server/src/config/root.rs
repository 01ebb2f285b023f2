//! Settings of the root user's credentials.

use std::path::PathBuf;

use clap::Args;
use env::Files;
use iam::SecretKey;
use keyring::{KeyPair, RootConfig};
use serde::Deserialize;

use super::{Error, secret};

#[derive(Clone, Debug, Default, Args, Deserialize)]
#[command(next_help_heading = "Root credentials")]
#[serde(default)]
pub(super) struct RootSettings {
    /// Set the access key of the root user [default: generated at the first start].
    ///
    /// Set it together with the secret key. It has 3 to 128 letters, digits or the characters `_-.@+`. Configured
    /// credentials that differ from the generated ones replace them, and are then required at every start.
    #[arg(long, value_name = "KEY", env = "STONECROP_ACCESS_KEY", hide_env_values = true)]
    access_key: Option<String>,

    /// Read the root access key from this file, such as a container secret, unless --access-key is set.
    #[arg(long, value_name = "FILE", env = "STONECROP_ACCESS_KEY_FILE")]
    access_key_file: Option<PathBuf>,

    /// Set the secret key of the root user [default: generated at the first start].
    ///
    /// It has 8 to 128 printable ASCII characters, without spaces. To change it, also set --previous-secret-key for one
    /// start. Prefer the environment variable, because other users of the machine can read flags.
    #[arg(long, value_name = "SECRET", env = "STONECROP_SECRET_KEY", hide_env_values = true)]
    secret_key: Option<String>,

    /// Read the root secret key from this file, unless --secret-key is set.
    #[arg(long, value_name = "FILE", env = "STONECROP_SECRET_KEY_FILE")]
    secret_key_file: Option<PathBuf>,

    /// Supply the previous root secret key at the first start with a new one.
    ///
    /// The server needs it to decrypt the secret keys of other users. See docs/use/root-secret.md.
    #[arg(long, value_name = "SECRET", env = "STONECROP_PREVIOUS_SECRET_KEY", hide_env_values = true)]
    previous_secret_key: Option<String>,

    /// Read the previous root secret key from this file, unless --previous-secret-key is set.
    #[arg(long, value_name = "FILE", env = "STONECROP_PREVIOUS_SECRET_KEY_FILE")]
    previous_secret_key_file: Option<PathBuf>,

    /// See [`RootConfig::names`].
    #[arg(skip)]
    #[serde(skip)]
    pub(super) names: String,
}

impl RootSettings {
    pub(super) fn check(self, files: &dyn Files) -> Result<RootConfig, Error> {
        let unusable = |reason| Error::KeyPair { names: self.names.clone(), reason };
        let access_key = secret(files, self.access_key, self.access_key_file)?;
        let secret_key = secret(files, self.secret_key, self.secret_key_file)?;
        let previous_secret_key = secret(files, self.previous_secret_key, self.previous_secret_key_file)?;
        let (credentials, lone_secret) = match (access_key, secret_key) {
            (None, secret_key) => (None, secret_key.as_deref().map(SecretKey::parse).transpose().map_err(unusable)?),
            (Some(access_key), Some(secret_key)) => {
                (Some(KeyPair::parse(&access_key, &secret_key).map_err(unusable)?), None)
            }
            (Some(_), None) => return Err(keyring::IncompleteKeyPair { names: self.names.clone() }.into()),
        };
        let unusable = |reason| Error::KeyPair { names: "--previous-secret-key".to_owned(), reason };
        let previous_secret = previous_secret_key.as_deref().map(SecretKey::parse).transpose().map_err(unusable)?;
        Ok(RootConfig { credentials, lone_secret, previous_secret, names: self.names })
    }
}
