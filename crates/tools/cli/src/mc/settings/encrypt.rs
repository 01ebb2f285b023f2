//! `mc encrypt`: the default encryption of a bucket.

use clap::Subcommand;
use serde_json::json;

use super::target::Target;
use crate::mc::success;
use crate::settings::encryption::{self, ENCRYPTION, Encryption};
use crate::{Error, Result, Shell};

#[derive(Debug, Subcommand)]
pub(crate) enum Encrypt {
    /// Encrypt new objects by default.
    Set {
        /// Select `sse-s3` or `sse-kms`.
        algorithm: String,
        /// Specify the name of the key for `sse-kms`, and then the bucket as ALIAS/BUCKET.
        #[arg(required = true, value_name = "[KEY] TARGET")]
        words: Vec<String>,
    },
    /// Show the default encryption.
    Info(Target),
    /// Delete the encryption configuration.
    Clear(Target),
}

impl Encrypt {
    pub(super) async fn run(self, shell: &Shell) -> Result<()> {
        match self {
            Self::Set { algorithm, words } => set(shell, &algorithm.to_lowercase(), &words).await,
            Self::Info(target) => info(shell, &target).await,
            Self::Clear(target) => {
                ENCRYPTION.delete(&target.bucket(shell)?).await?;
                let text = format!("Auto encryption configuration has been cleared successfully for {}", target.place);
                success(shell, json!({ "op": "clear", "url": target.place }), &text)
            }
        }
    }
}

async fn set(shell: &Shell, algorithm: &str, words: &[String]) -> Result<()> {
    let (key, place) = match (algorithm, words) {
        ("sse-s3", [place]) => (None, place),
        ("sse-kms", [key, place]) => (Some(key.as_str()), place),
        _ => return Err(Error::Usage("expected `sse-s3 ALIAS/BUCKET` or `sse-kms KEY ALIAS/BUCKET`")),
    };
    encryption::set(&Target { place: place.clone() }.bucket(shell)?, key).await?;
    let text = format!("Auto encryption configuration has been set successfully for {place}");
    success(shell, json!({ "op": "set", "url": place, "encryption": { "algorithm": algorithm } }), &text)
}

async fn info(shell: &Shell, target: &Target) -> Result<()> {
    let Some(Encryption { algorithm, key }) = encryption::read(&target.bucket(shell)?).await? else {
        let message = "The server side encryption configuration was not found";
        return Err(target.unset("ServerSideEncryptionConfigurationNotFoundError", message));
    };
    let mut text = format!("Auto encryption '{}' is enabled", if algorithm == "AES256" { "sse-s3" } else { "sse-kms" });
    let mut fields = json!({ "op": "info", "url": target.place, "encryption": { "algorithm": algorithm } });
    if let Some(key) = key {
        text = format!("{text} with KeyID: {key}");
        fields["encryption"]["keyId"] = key.into();
    }
    success(shell, fields, &text)
}
