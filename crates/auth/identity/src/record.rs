//! The stored records of identity documents (`docs/formats/identities.md`).

use std::collections::{BTreeMap, BTreeSet};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::dialect::PolicyText;
use crate::error::{Error, Result};
use crate::holder::Status;
use crate::version;

/// The name of the stamp document. Every identity transaction rewrites it, so its version identifies the state of all
/// identities.
pub(crate) const STAMP: &str = "iam/stamp";

/// The name of the seal document, which holds the wrapped key that encrypts secrets.
pub(crate) const SEAL: &str = "iam/seal";

/// A kind of identity record, such as a user or role, that is stored per account.
pub(crate) trait Record: Serialize + DeserializeOwned {
    /// The kind of record, as the component of its document name that follows `iam/`.
    const KIND: &'static str;
}

/// Returns the name of the document that stores the identity record `name` of an account.
pub(crate) fn document_name<R: Record>(account: &str, name: &str) -> String {
    format!("iam/{}/{account}/{name}", R::KIND)
}

/// Serializes an identity record as a version byte followed by JSON.
pub(crate) fn encode(record: &impl Serialize) -> Vec<u8> {
    let mut bytes = vec![version::of(&serde_json::to_value(record).expect("records have only string keys"))];
    serde_json::to_writer(&mut bytes, record).expect("records have only string keys");
    bytes
}

/// Parses the identity record in the document `name`.
///
/// # Errors
///
/// [`Error::Damaged`], also for a newer format version.
pub(crate) fn decode<R: DeserializeOwned>(name: &str, bytes: &[u8]) -> Result<R> {
    let record = match bytes {
        [version::BASIC | version::EXTENDED, json @ ..] => serde_json::from_slice(json).ok(),
        _ => None,
    };
    record.ok_or_else(|| Error::Damaged { name: name.to_owned() })
}

/// An access key.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct KeyRecord {
    pub(crate) id: String,
    /// The secret access key, encrypted under the sealing key with the access key ID as associated data, in base64.
    pub(crate) sealed: String,
    pub(crate) active: bool,
    /// The creation time of the access key, in milliseconds since the Unix epoch like all timestamps in identity
    /// records.
    pub(crate) created: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) expires: Option<u64>,
    /// The policy that restricts the key to a part of its owner's permissions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) policy: Option<PolicyText>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) name: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) description: Option<String>,
}

/// The owner of an access key. The document is keyed by the access key ID alone.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct KeyOwner {
    /// The 12-digit account ID.
    pub(crate) account: String,
    /// The case-folded user name, or `None` for the account's root user.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) user: Option<String>,
}

impl KeyOwner {
    pub(crate) fn document_name(access_key: &str) -> String {
        format!("iam/key/{access_key}")
    }
}

/// The stored record of an account. Its document is keyed by the 12-digit account ID.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct AccountRecord {
    pub(crate) canonical_id: String,
    pub(crate) name: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) email: Option<String>,
    pub(crate) created: u64,
    /// The access keys of the root user.
    #[serde(default)]
    pub(crate) keys: Vec<KeyRecord>,
}

impl AccountRecord {
    pub(crate) const PREFIX: &'static str = "iam/account/";

    pub(crate) fn document_name(account: &str) -> String {
        format!("{}{account}", Self::PREFIX)
    }
}

/// The policies of a user, group or role.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Grants {
    /// Inline policy documents, by policy name.
    #[serde(default)]
    pub(crate) inline: BTreeMap<String, String>,
    /// The ARNs of the attached managed policies.
    #[serde(default)]
    pub(crate) attached: BTreeSet<String>,
}

/// The stored record of a user. Its document is keyed by the case-folded name.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct UserRecord {
    pub(crate) name: String,
    pub(crate) path: String,
    pub(crate) id: String,
    pub(crate) created: u64,
    #[serde(default)]
    pub(crate) tags: BTreeMap<String, String>,
    /// The case-folded names of the user's groups.
    #[serde(default)]
    pub(crate) groups: BTreeSet<String>,
    #[serde(default)]
    pub(crate) grants: Grants,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) boundary: Option<String>,
    #[serde(default)]
    pub(crate) keys: Vec<KeyRecord>,
    #[serde(default, skip_serializing_if = "Status::is_enabled")]
    pub(crate) status: Status,
}

impl UserRecord {
    /// Returns an enabled user under the path `/`, without keys, groups or policies.
    pub(crate) fn new(name: String, id: String, created: u64) -> Self {
        let (tags, groups, grants, boundary, keys, status) = Default::default();
        Self { name, path: "/".to_owned(), id, created, tags, groups, grants, boundary, keys, status }
    }
}

/// The stored record of a group. Its document is keyed by the case-folded name.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct GroupRecord {
    pub(crate) name: String,
    pub(crate) path: String,
    pub(crate) id: String,
    pub(crate) created: u64,
    /// The case-folded names of the members. Each member's record also lists the group.
    #[serde(default)]
    pub(crate) members: BTreeSet<String>,
    #[serde(default)]
    pub(crate) grants: Grants,
    #[serde(default, skip_serializing_if = "Status::is_enabled")]
    pub(crate) status: Status,
}

impl GroupRecord {
    /// Returns an enabled group under the path `/`, without members or policies.
    pub(crate) fn new(name: String, id: String, created: u64) -> Self {
        let (members, grants, status) = Default::default();
        Self { name, path: "/".to_owned(), id, created, members, grants, status }
    }
}

/// The stored record of a role. Its document is keyed by the case-folded name.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct RoleRecord {
    pub(crate) name: String,
    pub(crate) path: String,
    pub(crate) id: String,
    pub(crate) created: u64,
    /// The trust policy.
    pub(crate) trust: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) description: Option<String>,
    pub(crate) session_seconds_max: u32,
    #[serde(default)]
    pub(crate) tags: BTreeMap<String, String>,
    #[serde(default)]
    pub(crate) grants: Grants,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) boundary: Option<String>,
}

/// The stored record of a managed policy. Its document is keyed by the case-folded name.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct PolicyRecord {
    pub(crate) name: String,
    pub(crate) path: String,
    pub(crate) id: String,
    pub(crate) created: u64,
    pub(crate) updated: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) description: Option<String>,
    #[serde(default)]
    pub(crate) tags: BTreeMap<String, String>,
    /// The versions of the managed policy, by version number.
    pub(crate) versions: BTreeMap<u32, VersionRecord>,
    /// The number of the policy's default version.
    pub(crate) default: u32,
    /// The highest version number that the policy has been assigned so far.
    pub(crate) newest: u32,
    /// The number of users, groups and roles that the policy is attached to.
    #[serde(default)]
    pub(crate) attachments: u32,
    /// The number of users and roles that use the policy as their permissions boundary.
    #[serde(default)]
    pub(crate) boundaries: u32,
}

/// One version of a managed policy.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct VersionRecord {
    pub(crate) created: u64,
    #[serde(flatten)]
    pub(crate) text: PolicyText,
}

/// The stored record of an identity provider. Its document is keyed by the issuer URL without its scheme.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct ProviderRecord {
    pub(crate) url: String,
    pub(crate) created: u64,
    #[serde(default)]
    pub(crate) client_ids: Vec<String>,
    #[serde(default)]
    pub(crate) thumbprints: Vec<String>,
    #[serde(default)]
    pub(crate) tags: BTreeMap<String, String>,
}

/// The last use of an access key. The document is keyed by the access key ID. Writing it does not change the stamp, the
/// version number of all identities.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct UseRecord {
    pub(crate) at: u64,
    pub(crate) service: String,
    pub(crate) region: String,
}

impl UseRecord {
    pub(crate) fn document_name(access_key: &str) -> String {
        format!("iam/used/{access_key}")
    }
}

macro_rules! kinds {
    ($($record:ident $kind:literal;)*) => {
        $(impl Record for $record { const KIND: &'static str = $kind; })*
    };
}

kinds! {
    UserRecord "user";
    GroupRecord "group";
    RoleRecord "role";
    PolicyRecord "policy";
    ProviderRecord "provider";
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_of_another_format_are_refused() {
        let owner = KeyOwner { account: "123456789012".to_owned(), user: None };
        let mut bytes = encode(&owner);
        assert_eq!(decode::<KeyOwner>("iam/key/k", &bytes).unwrap(), owner);
        bytes[0] = 3;
        assert!(matches!(decode::<KeyOwner>("iam/key/k", &bytes), Err(Error::Damaged { name }) if name == "iam/key/k"));
        assert!(decode::<KeyOwner>("iam/key/k", b"").is_err());
    }
}
