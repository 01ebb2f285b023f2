//! The bucket settings that a source offers to its replica, and the replica's record of them.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::protocol::{Settings, Versioning};

/// The kind of the bucket policy.
pub const POLICY: u8 = 1;
/// The kind of the bucket's ACL.
pub const ACL: u8 = 4;
/// The kind of the default encryption.
pub const ENCRYPTION: u8 = 23;
/// The kind of the lifecycle rules.
pub const LIFECYCLE: u8 = 21;
/// The kind of the configuration that holds an [`Inheritance`].
pub const INHERITANCE: u8 = 47;
/// The pseudo-kind of the default retention, which is not stored as a configuration document.
pub const RETENTION: u8 = 254;
/// The pseudo-kind of the quota, which is not stored as a configuration document.
pub const QUOTA: u8 = 255;

/// The settings that are replicated and backed up, with their names. Those that restrict access come first.
pub const KINDS: [(u8, &str); 17] = [
    (2, "public access block"),
    (3, "object ownership"),
    (5, "tags"),
    (27, "ABAC"),
    (7, "request payment"),
    (POLICY, "policy"),
    (ACL, "ACL"),
    (ENCRYPTION, "default encryption"),
    (RETENTION, "default retention"),
    (QUOTA, "quota"),
    (6, "CORS"),
    (24, "logging"),
    (25, "website"),
    (26, "acceleration"),
    (28, "default storage class"),
    (29, "snapshot schedule"),
    (LIFECYCLE, "lifecycle rules"),
];

/// The suffix of a [`Difference`]'s note if the replica lacks a Deny statement of its source's policy.
pub const DENIALS_MISSING: &str = "Deny statements of the source are not in force";
/// The suffix of a pending [`Difference`]'s note if the missing Deny statement will be applied at promotion.
pub const DENIALS_DEFERRED: &str = "Deny statements of the source take effect only with the promotion";

/// The value of one setting.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Value {
    /// A configuration document, in its stored form.
    Document(String),
    /// As in [`Settings::retention`].
    Retention((bool, bool, u32)),
    /// As in [`Settings::quota`].
    Quota((Option<u64>, Option<u64>)),
}

/// Settings by their [`KINDS`].
pub type Values = BTreeMap<u8, Value>;

/// The settings of a source or a backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Offer {
    /// The name of the source bucket, which its policy refers to.
    pub bucket: String,
    /// The versioning state of the source.
    pub versioning: Versioning,
    /// The settings.
    pub settings: Settings,
    /// The names of the source's settings that are not replicated.
    pub omitted: Vec<String>,
}

/// A replica's stored record of its inherited settings.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Inheritance {
    /// The source id of the binding that this record belongs to.
    pub source: u128,
    /// The last offer of that source.
    pub offer: Option<Offer>,
    /// The [stamps](Value::stamp) of the values that an offer may replace. Any other value is the replica's own.
    pub adopted: BTreeSet<[u8; 16]>,
    /// The replica's own settings that would obstruct the source. Promotion reinstates those that the offer lacks.
    pub set_aside: Values,
    /// Whether the next offer also replaces the replica's own settings.
    pub is_takeover: bool,
    /// Whether the record is also valid while the bucket is not bound: around a claim, and during a promotion.
    pub outlasts_binding: bool,
}

/// The differences between the settings of a replica and those of its source.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Comparison {
    /// The [stamp](Offer::stamp) of the offer that the replica has.
    pub stamp: Option<[u8; 16]>,
    /// The settings that change with the promotion, and those that differ afterwards.
    pub differences: Vec<Difference>,
}

/// One setting of a [`Comparison`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Difference {
    /// The name of the setting.
    pub setting: String,
    /// Whether promotion will apply the source's value.
    pub is_pending: bool,
    /// The reason for the difference, or a remark about the pending value. May be empty.
    pub note: String,
}

impl Settings {
    /// Returns all settings that are present, by kind.
    pub fn values(&self) -> Values {
        let documents = self.configurations.iter().map(|(kind, text)| (*kind, Value::Document(text.clone())));
        let retention = self.retention.map(|retention| (RETENTION, Value::Retention(retention)));
        let quota = self.quota.filter(|quota| *quota != (None, None)).map(|quota| (QUOTA, Value::Quota(quota)));
        documents.chain(retention).chain(quota).collect()
    }
}

impl Inheritance {
    /// Returns the offer for a downstream replica (chained replication). It is the offer of this replica's source,
    /// overridden by the values in `own` that were set locally.
    pub fn forward(self, mut own: Offer) -> Offer {
        let Some(source) = self.offer else {
            own.omitted.push("the settings of the first source".to_owned());
            return own;
        };
        let mut values = own.settings.values();
        values.retain(|kind, value| !self.adopted.contains(&value.stamp(*kind)));
        // A policy refers to its bucket by name, and an ACL to its owner.
        let bucket = if values.contains_key(&POLICY) { own.bucket } else { source.bucket };
        let owner = if values.contains_key(&ACL) { own.settings.owner } else { source.settings.owner };
        let mut settings = Settings { owner, region: own.settings.region, ..source.settings };
        for (kind, value) in values {
            match value {
                Value::Document(text) => drop(settings.configurations.insert(kind, text)),
                Value::Retention(retention) => settings.retention = Some(retention),
                Value::Quota(quota) => settings.quota = Some(quota),
            }
        }
        let omitted = BTreeSet::from_iter(source.omitted.into_iter().chain(own.omitted)).into_iter().collect();
        Offer { bucket, versioning: own.versioning, settings, omitted }
    }
}

impl Value {
    /// Returns a hash of this value together with its `kind`.
    pub fn stamp(&self, kind: u8) -> [u8; 16] {
        stamp(&(kind, self))
    }
}

impl Offer {
    /// Returns a hash of the whole offer.
    pub fn stamp(&self) -> [u8; 16] {
        stamp(self)
    }
}

fn stamp(value: &impl Serialize) -> [u8; 16] {
    let encoded = postcard::to_stdvec(value).expect("settings are plain values");
    *blake3::hash(&encoded).as_bytes().first_chunk().expect("hashes have 32 bytes")
}
