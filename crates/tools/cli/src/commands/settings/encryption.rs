//! `stonecrop encryption`.

use serde_json::json;

use super::{bucket, report};
use crate::arguments::With;
use crate::arguments::settings::EncryptionCommand;
use crate::settings::encryption::{self, ENCRYPTION, Encryption};
use crate::{Result, Shell};

pub(crate) async fn run(shell: &Shell, command: EncryptionCommand) -> Result<()> {
    let bucket = match command {
        EncryptionCommand::Status(With { own, .. }) => bucket(shell, &own.bucket)?,
        EncryptionCommand::Set(With { own, .. }) => {
            let bucket = bucket(shell, &own.bucket)?;
            encryption::set(&bucket, own.key.as_deref()).await?;
            bucket
        }
        EncryptionCommand::Delete(With { own, .. }) => {
            let bucket = bucket(shell, &own.bucket)?;
            ENCRYPTION.delete(&bucket).await?;
            bucket
        }
    };
    // A service can have a default of its own, so the state is also read after a deletion.
    let Some(Encryption { algorithm, key }) = encryption::read(&bucket).await? else {
        return report(shell, &bucket, json!({ "algorithm": null, "keyId": null }), "no default encryption");
    };
    let kind = if algorithm == "AES256" { "SSE-S3" } else { "SSE-KMS" };
    let named = key.as_ref().map(|key| format!(" and the key {key}")).unwrap_or_default();
    let text = format!("new objects are encrypted with {kind}{named}");
    report(shell, &bucket, json!({ "algorithm": algorithm, "keyId": key }), &text)
}
