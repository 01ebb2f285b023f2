//! `mc stat` for a bucket: a summary of its settings.

use bytes::Bytes;
use s3_wire::xml::Element;
use serde_json::json;

use super::success;
use crate::commands::public::{Openness, levels};
use crate::services::REGION;
use crate::services::place::Remote;
use crate::{Result, Shell};

pub(super) async fn report(shell: &Shell, bucket: &Remote) -> Result<()> {
    if !bucket.service.has_bucket(&bucket.bucket).await.map_err(bucket.error())? {
        // The response to HEAD has no body, so another request obtains the server's error.
        document(bucket, "location").await?;
        return Err(crate::Error::Nothing { name: bucket.shown() });
    }
    let versioning = Setting::read(bucket, "versioning", "VersioningConfiguration").await?.text("Status");
    let location = Setting::read(bucket, "location", "LocationConstraint").await?.text("LocationConstraint");
    let location = if location.is_empty() { REGION } else { &location };
    let encryption = Setting::read(bucket, "encryption", "ServerSideEncryptionConfiguration").await?;
    let (algorithm, key) = (encryption.text("SSEAlgorithm"), encryption.text("KMSMasterKeyID"));
    let lock = Setting::read(bucket, "object-lock", "ObjectLockConfiguration").await?;
    let periods = ["Days", "Years"].map(|unit| (lock.text(unit), unit.to_ascii_uppercase()));
    let validity: String =
        periods.into_iter().filter(|(count, _)| !count.is_empty()).map(|(count, unit)| count + &unit).collect();
    let policy = document(bucket, "policy").await?.map(|policy| String::from_utf8_lossy(&policy).into_owned());
    let rows = [
        ("Encryption", algorithm.as_str()),
        ("Versioning", if versioning.is_empty() { "Un-versioned" } else { &versioning }),
        ("RetentionMode", &lock.text("Mode")),
        ("Retention Until Date", &validity),
        ("Location", location),
        ("Anonymous", if policy.is_some() { "Enabled" } else { "Disabled" }),
        ("ILM", if document(bucket, "lifecycle").await?.is_some() { "Enabled" } else { "Disabled" }),
    ];
    let mut text = format!("Name      : {}\nSize      : N/A\nType      : folder\n\nProperties:\n", bucket.bucket);
    text.extend(rows.iter().filter(|(_, value)| !value.is_empty()).map(|(name, value)| format!("  {name}: {value}\n")));
    let fields = json!({
        "name": format!("{}/", bucket.bucket),
        "type": "bucket",
        "versioning": if versioning.is_empty() { "off".to_owned() } else { versioning.to_ascii_lowercase() },
        "Versioning": { "status": versioning },
        "Encryption": if algorithm.is_empty() { json!({}) } else { json!({ "algorithm": algorithm, "keyId": key }) },
        "ObjectLock": { "enabled": lock.text("ObjectLockEnabled"), "mode": lock.text("Mode"), "validity": validity },
        "Policy": policy.map_or(json!({ "type": "none" }), |policy| json!({ "type": policy_kind(&policy, bucket), "policy": policy })),
        "location": location,
    });
    success(shell, fields, &text)
}

fn policy_kind(policy: &str, bucket: &Remote) -> &'static str {
    let policy: serde_json::Value = serde_json::from_str(policy).unwrap_or_default();
    match levels::level_of(&policy, bucket) {
        Openness::ReadOnly => "readonly",
        Openness::WriteOnly => "writeonly",
        Openness::ReadWrite => "readwrite",
        _ => "custom",
    }
}

/// Reads a setting. As in `mc`, a setting that the caller may not read counts as absent.
async fn document(bucket: &Remote, name: &str) -> Result<Option<Bytes>> {
    match bucket.service.bucket_document(&bucket.bucket, name).await {
        Err(error) if error.has_code(&["AccessDenied", "NotImplemented"]) => Ok(None),
        found => found.map_err(bucket.error()),
    }
}

struct Setting(Option<Element>);

impl Setting {
    async fn read(bucket: &Remote, name: &str, root: &str) -> Result<Self> {
        Ok(Self(document(bucket, name).await?.and_then(|document| Element::parse(&document, root).ok())))
    }

    /// Returns the text of an element at any depth, or an empty string.
    fn text(&self, name: &str) -> String {
        let mut pending = Vec::from_iter(&self.0);
        while let Some(element) = pending.pop() {
            if element.name() == name {
                return element.text().to_owned();
            }
            pending.extend(element.all_children());
        }
        String::new()
    }
}
