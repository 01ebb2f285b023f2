//! [`Bucket`]: the settings in the object `.minio.sys/buckets/NAME/.metadata.bin`.
//!
//! The object is the format and the version, each the little-endian `u16` 1, and a MessagePack map of S3 documents.

use std::collections::BTreeMap;

use crate::msgpack::Value;
use crate::{Finding, FindingKind, Version};

/// The fields of the map, and their file names in MinIO's bucket export.
const DOCUMENTS: [(&str, &str); 9] = [
    ("EncryptionConfigXML", ENCRYPTION),
    ("LifecycleConfigXML", "lifecycle.xml"),
    ("NotificationConfigXML", "notification.xml"),
    ("ObjectLockConfigXML", OBJECT_LOCK),
    ("PolicyConfigJSON", POLICY),
    ("QuotaConfigJSON", "quota.json"),
    ("ReplicationConfigXML", "replication.xml"),
    ("TaggingConfigXML", "tagging.xml"),
    ("VersioningConfigXML", VERSIONING),
];
const VERSIONING: &str = "versioning.xml";
const ENABLED: &[u8] = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
const POLICY: &str = "policy.json";
const ENCRYPTION: &str = "bucket-encryption.xml";
const SSE_S3: &[u8] = b"<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault>\
    <SSEAlgorithm>AES256</SSEAlgorithm></ApplyServerSideEncryptionByDefault></Rule>\
    </ServerSideEncryptionConfiguration>";
const OBJECT_LOCK: &str = "object-lock.xml";
const LOCKED: &[u8] =
    b"<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>";

/// A bucket and its settings.
#[derive(Clone, Debug)]
pub struct Bucket {
    /// The name of the bucket.
    pub name: String,
    /// The settings that the bucket has, by their file names in MinIO's bucket export, such as `policy.json`.
    pub documents: BTreeMap<&'static str, Vec<u8>>,
    /// The settings that `documents` omits or changes.
    pub findings: Vec<Finding>,
    /// Whether the directory has neither settings nor versions, as after `mkdir`.
    pub(crate) is_bare: bool,
}

/// The most that the contents of a bucket require of its settings.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Usage {
    Nothing,
    Objects,
    Versions,
    Locks,
}

impl Usage {
    pub(crate) fn of(Version { id, is_marker, headers, .. }: &Version) -> Self {
        let is_held = headers.get("x-amz-object-lock-legal-hold").is_some_and(|hold| hold.eq_ignore_ascii_case("ON"));
        if is_held || headers.contains_key("x-amz-object-lock-mode") {
            Self::Locks
        } else if *is_marker || id != "null" {
            Self::Versions
        } else {
            Self::Objects
        }
    }
}

impl Bucket {
    /// Returns a bucket without settings.
    pub(crate) fn new(name: &str) -> Self {
        Self { name: name.to_owned(), documents: BTreeMap::new(), findings: Vec::new(), is_bare: false }
    }

    /// Returns a bucket with the settings that keep all its versions and locks.
    pub(crate) fn with_lost_settings(name: &str, usage: Usage) -> Self {
        let mut bucket = Self::new(name);
        bucket.documents.insert(VERSIONING, ENABLED.to_vec());
        if usage == Usage::Locks {
            bucket.documents.insert(OBJECT_LOCK, LOCKED.to_vec());
            bucket.omit("the settings are absent or unreadable; object lock is enabled, without a default retention");
        } else {
            bucket.omit("the settings are absent or unreadable; versioning is enabled, so that all versions are kept");
        }
        bucket
    }

    /// Returns `None` if the settings are malformed.
    pub(crate) fn decode(name: &str, bytes: &[u8]) -> Option<Self> {
        let mut bucket = Self { documents: documents(bytes)?, ..Self::new(name) };
        // An import would report these two settings too, but only after it has copied all objects.
        if bucket.documents.remove("replication.xml").is_some() {
            bucket.omit("the replication rules refer to MinIO's remote targets");
        }
        let versioning = String::from_utf8_lossy(bucket.documents.get(VERSIONING).map_or(&[], Vec::as_slice));
        let has_exclusions = versioning.contains("<ExcludedPrefixes>") || versioning.contains("<ExcludeFolders>true");
        if has_exclusions && versioning.contains("<Status>Enabled<") {
            bucket.omit("prefixes and folders cannot be excluded from versioning");
            bucket.documents.insert(VERSIONING, ENABLED.to_vec());
        }
        // MinIO's bucket policies are for anonymous clients, which S3 does not allow to read objects with SSE-KMS.
        let encryption = String::from_utf8_lossy(bucket.documents.get(ENCRYPTION).map_or(&[], Vec::as_slice));
        if encryption.contains(">aws:kms<") && bucket.documents.contains_key(POLICY) {
            let detail = "the default encryption becomes SSE-S3, so that anonymous clients can read new objects";
            bucket.findings.push(Finding::new(FindingKind::Kms, name, detail));
            bucket.documents.insert(ENCRYPTION, SSE_S3.to_vec());
        }
        Some(bucket)
    }

    pub(crate) fn omit(&mut self, detail: &str) {
        self.findings.push(Finding::new(FindingKind::Setting, &self.name, detail));
    }
}

fn documents(bytes: &[u8]) -> Option<BTreeMap<&'static str, Vec<u8>>> {
    let map = Value::decode(&mut bytes.strip_prefix(&[1, 0, 1, 0])?)?;
    map.get("Name")?;
    let mut documents = BTreeMap::new();
    for (field, file) in DOCUMENTS {
        if let Some(value) = map.get(field) {
            documents.insert(file, value.bytes()?.to_vec());
        }
    }
    documents.retain(|_, document| !document.is_empty());
    Some(documents)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stored(field: &str, document: &str) -> Vec<u8> {
        let text = |text: &str| [&[0xd9, u8::try_from(text.len()).unwrap()], text.as_bytes()].concat();
        [vec![1, 0, 1, 0, 0x82], text("Name"), text("logs"), text(field), text(document)].concat()
    }

    #[test]
    fn a_setting_that_cannot_be_kept_is_an_omission() {
        let excluding = "<Status>Enabled</Status><ExcludedPrefixes><Prefix>a</Prefix></ExcludedPrefixes>";
        for (bytes, word, kept) in [
            (stored("VersioningConfigXML", excluding), "excluded", &[ENABLED][..]),
            (stored("ReplicationConfigXML", "<Rule/>"), "replication", &[]),
            (stored("PolicyConfigJSON", "{}")[..20].to_vec(), "unreadable", &[ENABLED]),
        ] {
            let bucket =
                Bucket::decode("logs", &bytes).unwrap_or_else(|| Bucket::with_lost_settings("logs", Usage::Objects));
            assert!(matches!(&bucket.findings[..], [one] if one.kind.is_omission() && one.detail.contains(word)));
            assert_eq!(Vec::from_iter(bucket.documents.into_values()), kept, "{word}");
        }
    }
}
