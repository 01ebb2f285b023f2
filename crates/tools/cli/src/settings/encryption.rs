//! The default encryption of a bucket.

use super::Setting;
use crate::Result;
use crate::services::place::Remote;

pub(crate) const ENCRYPTION: Setting = Setting {
    subresource: "encryption",
    root: "ServerSideEncryptionConfiguration",
    unset_codes: &["ServerSideEncryptionConfigurationNotFoundError"],
};

const DEFAULT: &str = "Rule/ApplyServerSideEncryptionByDefault";

/// The encryption of new objects whose upload requests none.
pub(crate) struct Encryption {
    /// `AES256` for SSE-S3, or `aws:kms` for SSE-KMS.
    pub(crate) algorithm: String,
    pub(crate) key: Option<String>,
}

pub(crate) async fn read(bucket: &Remote) -> Result<Option<Encryption>> {
    Ok(ENCRYPTION.read(bucket).await?.find(DEFAULT).map(|default| Encryption {
        algorithm: default.text_at("SSEAlgorithm").to_owned(),
        key: Some(default.text_at("KMSMasterKeyID").to_owned()).filter(|key| !key.is_empty()),
    }))
}

/// Selects SSE-KMS with `key`, or SSE-S3 without a key. Other fields, such as blocked encryption types, are preserved.
pub(crate) async fn set(bucket: &Remote, key: Option<&str>) -> Result<()> {
    let mut configuration = ENCRYPTION.read(bucket).await?;
    let default = configuration.entry(DEFAULT);
    default.set("SSEAlgorithm", if key.is_some() { "aws:kms" } else { "AES256" });
    default.remove("KMSMasterKeyID");
    if let Some(key) = key {
        default.set("KMSMasterKeyID", key);
    }
    ENCRYPTION.write(bucket, &configuration).await
}
