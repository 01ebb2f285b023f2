//! The bucket settings that a source offers to its replica, and the replica's record of them.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::SetDigest;
use crate::protocol::{Settings, Versioning};

/// The number that identifies the bucket policy among the kinds of bucket settings.
pub const POLICY: u8 = 1;
/// The kind of the object ownership.
pub const OWNERSHIP: u8 = 3;
/// The kind of the bucket tags.
pub const TAGS: u8 = 5;
/// The kind of the ABAC status.
pub const ABAC: u8 = 27;
/// The number that identifies the ACL among the kinds of bucket settings.
pub const ACL: u8 = 4;
/// The number that identifies the default encryption among the kinds of bucket settings.
pub const ENCRYPTION: u8 = 23;
/// The number that identifies the lifecycle rules among the kinds of bucket settings.
pub const LIFECYCLE: u8 = 21;
/// The number that identifies the notification rules among the kinds of bucket settings.
pub const NOTIFICATIONS: u8 = 42;
/// The number that identifies the inventories among the kinds of bucket settings.
pub const INVENTORIES: u8 = 46;
/// The number that identifies the settings of table maintenance among the kinds of bucket settings.
pub const TABLE_MAINTENANCE: u8 = 48;
/// The number that identifies the configuration of metadata tables among the kinds of bucket settings.
pub const METADATA_TABLES: u8 = 49;
/// The number that identifies the [`Inheritance`] record among the kinds of bucket configurations.
pub const INHERITANCE: u8 = 47;
/// The number that identifies the origins of a fork among the kinds of bucket settings.
pub const ORIGINS: u8 = 60;
/// The number that stands for the default retention among bucket settings. It is not stored as a configuration
/// document.
pub const RETENTION: u8 = 254;
/// The number that stands for the quota among bucket settings. It is not stored as a configuration document.
pub const QUOTA: u8 = 255;

/// The settings that are replicated and backed up, with their names. Those that restrict access come first.
pub const KINDS: [(u8, &str); 22] = [
    (2, "public access block"),
    (3, "object ownership"),
    (TAGS, "tags"),
    (ABAC, "ABAC"),
    (7, "request payment"),
    (ORIGINS, "restrictions of origins"),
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
    (NOTIFICATIONS, "notification rules"),
    (INVENTORIES, "inventories"),
    (TABLE_MAINTENANCE, "table maintenance"),
    (METADATA_TABLES, "metadata tables"),
];

/// The settings that start work for the bucket. Release 0.7 ignores them in a backup or an [`Offer`].
pub const SERVICES: [u8; 4] = [NOTIFICATIONS, INVENTORIES, TABLE_MAINTENANCE, METADATA_TABLES];

/// All other kinds of bucket configuration, each with the reason why no copy of the bucket has it (decision 0028).
pub const LOCAL_KINDS: [(u8, &str); 9] = [
    (22, "it is compiled from the lifecycle rules"),
    (40, "a migration ends, and has the credentials of its source"),
    (41, "it is the progress of a migration"),
    (43, "it is compiled from the notification rules and the readers of events"),
    (44, "a copy with the replication rules would overwrite the replicas of the original"),
    (INHERITANCE, "it is the state of a replica"),
    (50, "it describes the backups of this bucket"),
    (55, "it describes the last import into this bucket"),
    (57, "it describes the past of this bucket"),
];

/// Returns whether `kind` is in [`KINDS`] or in [`LOCAL_KINDS`], as every kind of bucket configuration must be.
pub const fn is_listed(kind: u8) -> bool {
    contains(&KINDS, kind) || contains(&LOCAL_KINDS, kind)
}

const fn contains(kinds: &[(u8, &str)], kind: u8) -> bool {
    match kinds {
        [] => false,
        [first, rest @ ..] => first.0 == kind || contains(rest, kind),
    }
}

/// The suffix of a [`Difference`]'s note if the replica lacks a Deny statement of its source's policy.
pub const DENIALS_MISSING: &str = "Deny statements of the source are not in force";
/// The suffix of a pending [`Difference`]'s note if the missing Deny statement will be applied at promotion.
pub const DENIALS_DEFERRED: &str = "Deny statements of the source take effect only with the promotion";
/// The entry of [`Offer::omitted`], and the name of the resulting [`Difference`], if the source omits SSE-C versions.
pub const SSE_C_OBJECTS: &str = "SSE-C objects";

/// The value of one bucket setting.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Value {
    /// A configuration document, in its stored form.
    Document(String),
    /// As in [`Settings::retention`].
    Retention((bool, bool, u32)),
    /// As in [`Settings::quota`].
    Quota((Option<u64>, Option<u64>)),
}

/// Bucket settings, keyed by their numbers in [`KINDS`].
pub type Values = BTreeMap<u8, Value>;

/// The bucket settings that a replication source or a backup offers to a replica.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Offer {
    /// The name of the source bucket, which its policy refers to.
    pub bucket: String,
    /// The versioning state of the source.
    pub versioning: Versioning,
    /// The settings.
    pub settings: Settings,
    /// The names of the source's settings that the replica may lack: those that `settings` omits, and the
    /// [`SERVICES`] and [`ORIGINS`], so that older releases report them. It can also have [`SSE_C_OBJECTS`].
    pub omitted: Vec<String>,
}

/// A replica's stored record of its inherited settings.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Inheritance {
    /// The id of the replication source that the replica was bound to when it stored these inherited settings.
    pub source: u128,
    /// The bucket settings that the replication source offered last.
    pub offer: Option<Offer>,
    /// The hashes ([stamps](Value::stamp)) of the replica's settings that its source may replace. Any other value is
    /// the replica's own.
    pub adopted: BTreeSet<[u8; 16]>,
    /// The replica's own settings that are suspended because they would obstruct the source. Promotion reinstates those
    /// that the source did not offer.
    pub set_aside: Values,
    /// Whether the next settings that the source offers also replace the replica's own settings.
    pub is_takeover: bool,
    /// Whether the inherited settings are also valid while the bucket is not bound to a source: around the source's
    /// claim of the bucket, and during a promotion.
    pub outlasts_binding: bool,
}

/// The differences between the settings of a replica and those of its source.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Comparison {
    /// The hash ([stamp](Offer::stamp)) of the source's settings that the replica has received.
    pub stamp: Option<[u8; 16]>,
    /// The settings that change when the replica is promoted, and those that differ from the source's afterwards.
    pub differences: Vec<Difference>,
}

/// One bucket setting that differs between a replica and its source, as listed in a [`Comparison`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Difference {
    /// The name of the setting.
    pub setting: String,
    /// Whether promotion will apply the source's value.
    pub is_pending: bool,
    /// The reason why the setting differs, or a remark about the value that promotion will apply. May be empty.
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
    /// Returns the settings to offer to a downstream replica (chained replication): those of this replica's source,
    /// overridden by the values in `own` that were set locally.
    pub fn forward(self, mut own: Offer) -> Offer {
        let Some(source) = self.offer else {
            own.omitted.push("the settings of the first source".to_owned());
            return own;
        };
        let mut values = own.settings.values();
        values.retain(|kind, value| !self.adopted.contains(&value.stamp(*kind)));
        // A policy refers to its bucket by name, and an ACL to its owner, so each keeps the name or owner of its
        // origin.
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
    /// Returns a hash of this setting's value together with its `kind`.
    pub fn stamp(&self, kind: u8) -> [u8; 16] {
        stamp(&(kind, self))
    }
}

impl Offer {
    /// Adds [`SSE_C_OBJECTS`] to the omissions if the `replicated` state has such versions. The replica has no other
    /// trace of them, and its promotion cannot ask the source.
    #[must_use]
    pub fn with_omissions(mut self, replicated: Option<&SetDigest>) -> Self {
        if replicated.is_some_and(SetDigest::has_skipped) && !self.omitted.iter().any(|name| name == SSE_C_OBJECTS) {
            self.omitted.push(SSE_C_OBJECTS.to_owned());
        }
        self
    }

    /// Returns a hash of everything that the source offers to its replica.
    pub fn stamp(&self) -> [u8; 16] {
        stamp(self)
    }
}

impl Comparison {
    /// Removes the entry for [`SSE_C_OBJECTS`], which is no setting, and returns the warning that it stands for.
    pub fn take_warning(&mut self) -> Option<String> {
        let index = self.differences.iter().position(|difference| difference.setting == SSE_C_OBJECTS)?;
        self.differences.remove(index);
        let warning = "the source has objects with customer-provided keys (SSE-C), which are not replicated \
                       below feature level 9. This bucket lacks them, and may serve older versions of their keys";
        Some(warning.to_owned())
    }
}

fn stamp(value: &impl Serialize) -> [u8; 16] {
    let encoded = postcard::to_vec(value).expect("settings are plain values");
    *blake3::hash(&encoded).as_bytes().first_chunk().expect("hashes have 32 bytes")
}
